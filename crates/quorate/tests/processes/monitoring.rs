//! What operators see of running nodes: metrics, logs, traces and the console.

pub(crate) mod console;
pub(crate) mod metrics;
pub(crate) mod service_pages;
pub(crate) mod slow_requests;
pub(crate) mod traces;
