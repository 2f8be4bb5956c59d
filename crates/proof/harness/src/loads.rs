//! Clients that put load on a cluster and record what they see, for `chaos` and `failover`.

pub(crate) mod application_lines;
pub(crate) mod application_load;
pub(crate) mod available_load;
pub(crate) mod cluster_observer;
pub(crate) mod lease_holders;
pub(crate) mod partition_reader;
pub(crate) mod region_probe;
pub(crate) mod register_load;
pub(crate) mod service_log;
pub(crate) mod slot_load;
pub(crate) mod structure_load;
pub(crate) mod table_load;
pub(crate) mod topic_load;
pub(crate) mod topic_records;
pub(crate) mod watch_recorder;
pub(crate) mod workflow_load;

pub(crate) mod file_load;
mod kafka_routes;
mod pipeline_load;
mod record_producer;
mod transaction_producer;
mod waiting_load;

pub(crate) use load::{client_load, open_loop};
