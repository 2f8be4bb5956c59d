//! The etcd face: serves stock etcd clients on one port, over gRPC and plain HTTP/1.1.
//!
//! Begin with `front_end.rs`, which accepts connections. `dispatch.rs` routes each call to its
//! service.
//!
//! ```text
//! listener ─▶ front_end ─▶ dispatch ─┬─▶ the services: keyspace, watch, lease, lock and so on
//!                                    ├─▶ operator_routes: members, users, shards and so on
//! (one per runtime)                  └─▶ http_endpoints: /version /health /livez /readyz /metrics
//! ```
//! Runtimes share nothing: a connection stays on the runtime that accepted it.
//! docs/reference/etcd.md lists what is supported. Not here: the meaning of a command (`store`).
//! `wire` validates and translates messages and has the error texts.

#![forbid(unsafe_code)]

mod admission;
mod audit;
mod call_meters;
mod connection_settings;
mod deadline;
mod dispatch;
mod front_end;
mod health_service;
mod http_endpoints;
mod json_gateway;
mod key_pages;
mod key_watch;
mod keyspace_service;
mod large_reply;
mod lease_renewals;
mod lease_service;
mod limits;
mod locks;
mod maintenance_service;
mod operator_routes;
mod probe;
mod range_call;
mod range_deletions;
mod read_budget;
mod reading;
pub mod refusal;
mod request_body;
mod streamed_reply;
mod tokens;
mod users;
mod watch_service;
pub mod wire;

#[cfg(test)]
mod tests;

pub use admission::Admitted;
pub use call_meters::LONG_POLLS;
pub use connection_settings::connection_builder;
pub use deadline::Deadline;
pub use front_end::EtcdFace;
pub use json_gateway::services as described_services;
pub use key_pages::CONSOLE;
pub use operator_routes::{OperatorRoutes, Route, Routes};
pub use request_body::RequestBody;
pub use tokens::TokenSettings;
pub use users::access_guard::guarded_calls;
pub use users::authentication::{AuthSettings, Authentication};
pub use users::login::{Login, Secret};
