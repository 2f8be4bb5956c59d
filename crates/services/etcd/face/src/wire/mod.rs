//! The messages of the etcd v3 protocol. Translates requests into commands, ranges and watches of
//! `store`, and its answers into what clients of etcd 3.6 expect, with the exact error texts.
//!
//! Not here: sockets, deadlines and services (the modules beside this one), the meaning of commands
//! (`store`).

pub mod errors;
pub mod keyspace_reply;
pub mod keyspace_request;
pub mod lease;
pub mod limits;
pub mod lock;
pub mod overlap;
pub mod watch;

pub use errors::{Code, ProtocolError};
pub use etcd_api::{etcdserverpb as pb, mvccpb};

/// The version of etcd whose behaviour this face has. Clients parse it: kube-apiserver turns off
/// progress requests below 3.4.31, and Patroni requires integers.
pub const SERVED_VERSION: &str = "3.6.14";

/// The corresponding cluster version.
pub const SERVED_CLUSTER_VERSION: &str = "3.6.0";
