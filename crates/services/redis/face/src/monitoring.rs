//! What operators see of requests: statistics, the slow log and traces.

pub(crate) mod call_spans;
pub(crate) mod call_statistics;
pub(crate) mod slow_log;
pub(crate) mod statistics;
