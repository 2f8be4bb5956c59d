//! Clients: their ports, TLS, logins and rights, and the way of their requests through the node.

pub(crate) mod access;
pub(crate) mod applied_lease_clock;
pub(crate) mod client_port;
pub(crate) mod connection_limit;
pub(crate) mod face_addresses;
pub(crate) mod flow;
pub(crate) mod foreign_pages;
pub(crate) mod leased_reads;
pub(crate) mod mailbox;
pub(crate) mod not_ready;
pub(crate) mod pending_replies;
pub(crate) mod proxy_protocol;
pub(crate) mod request_budget;
pub(crate) mod scram;
pub(crate) mod seal;
mod submission;
pub(crate) mod tls;
pub(crate) mod waiters;
pub(crate) mod watch_streams;
