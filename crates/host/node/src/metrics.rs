//! What operators see of a node: metrics, traces, slow requests, reports and the admin port.

pub(crate) mod admin;
mod admission_metrics;
pub(crate) mod call_meters;
pub(crate) mod call_traces;
mod certificate_expiry;
pub(crate) mod front_ends;
mod group_gauges;
mod headroom_gauges;
pub(crate) mod log_throttle;
pub(crate) mod member_report;
pub(crate) mod meters;
pub(crate) mod metric_family;
pub(crate) mod metrics_text;
pub(crate) mod panic_log;
pub(crate) mod process_gauges;
pub(crate) mod readiness;
pub(crate) mod request_trace;
pub(crate) mod size_histogram;
pub(crate) mod slow_requests;
pub(crate) mod stage_marks;
