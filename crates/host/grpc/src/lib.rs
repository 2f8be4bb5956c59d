//! The HTTP server of all client ports, and what the gRPC faces share: connections, their limits,
//! and compression.
//!
//! Not here: any service.
#![forbid(unsafe_code)]

mod client_connection;
mod compression;
mod connection_settings;
mod header_filter;
mod header_spelling;
mod http_connection;
mod huffman;
mod lenient_authority;
pub mod limits;
mod unavailable;

pub use client_connection::serve;
pub use compression::answer_in_kind;
pub use connection_settings::connection_builder;
pub use header_spelling::HeaderSpelling;
pub use http_connection::{Answer, Handler, HttpConnection, Socket};
pub use tonic::body::Body as BoxedBody;
pub use unavailable::turn_away;
