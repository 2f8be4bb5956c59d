//! The benchmark beside etcd: its loads, measurements, targets and report.

pub(super) mod comparisons;
pub(super) mod contestant;
pub(super) mod failover;
pub(super) mod figures;
pub(super) mod measurement;
pub(super) mod report;
pub(super) mod resident_memory;
pub(super) mod results;
pub(super) mod rows;
pub(super) mod targets;
