//! Sharding: measures ranges of rows, and moves them between groups by load or size.

pub(crate) mod balancer;
pub(crate) mod range_sizes;
pub(crate) mod shard_moves;
pub(crate) mod size_balancer;
