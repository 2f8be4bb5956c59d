//! Reads, which any member answers from its records: histories, descriptions and lists.

pub mod batch_reading;
pub mod census;
pub mod deployment_reading;
pub(crate) mod filter_literals;
pub mod finished_runs;
pub(crate) mod history_sizes;
pub mod operator_reading;
pub(crate) mod paging;
pub mod queue_reading;
pub mod reading;
pub mod schedule_reading;
pub(crate) mod visibility;
pub(crate) mod visibility_filter;
pub mod worker_reading;
