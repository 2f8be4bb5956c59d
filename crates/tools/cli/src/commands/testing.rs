//! Commands that test or measure a cluster.

pub(super) mod bench;
pub(super) mod chaos;
pub(super) mod failover;
pub(super) mod lab;
