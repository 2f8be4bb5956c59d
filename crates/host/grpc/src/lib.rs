//! What the gRPC faces share: connections, their limits, and compression.
//!
//! Not here: any service.
#![forbid(unsafe_code)]

mod client_connection;
mod compression;
mod connection_settings;
mod lenient_authority;
pub mod limits;

pub use client_connection::serve;
pub use compression::answer_in_kind;
pub use connection_settings::connection_builder;
