//! Records: producing, fetching, checking and compacting them.

pub(crate) mod fetch_service;
pub(crate) mod fetch_session;
pub(crate) mod first_batches;
pub(crate) mod log_compaction;
pub(crate) mod nearby_replica;
pub(crate) mod newest_record;
pub(crate) mod partition_watch;
pub(crate) mod produce_burst;
pub(crate) mod produce_service;
pub(crate) mod record_check;
pub(crate) mod retention;
