//! Groups with members of the classic and of the consumer protocol.

mod client;
mod model;
mod rules;
mod server;
