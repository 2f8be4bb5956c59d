//! Garbage collection of old row versions, and what delays it.

pub(crate) mod aside;
pub(crate) mod collection;
pub(crate) mod holds;
pub(crate) mod horizon_clock;
