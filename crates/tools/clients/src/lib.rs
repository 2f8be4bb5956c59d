//! Connections to a cluster in each protocol, with TLS and login, and the certificates of
//! clusters.
//!
//! It uses only the clients' protocols, so it also reaches a stock etcd. Not here: what to ask
//! (`admin`).

pub mod certificate_authority;
pub mod client_access;
pub mod client_protocols;
pub mod committed_records;
pub mod first_answering;
pub mod http_connection;
pub mod kafka_connection;
pub mod local_certificates;
pub mod member_client;
pub mod record_batch;
pub mod redis_connection;
pub mod s3_connection;
mod scram;
pub mod sql_connection;
pub mod temporal_connection;
pub mod utc_time;
