//! Clusters under injected faults, and their recovery.

pub(crate) mod break_it;
pub(crate) mod chaos;
pub(crate) mod disaster_recovery;
pub(crate) mod failover;
pub(crate) mod users_after_crash;
