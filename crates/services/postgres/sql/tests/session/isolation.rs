//! Concurrent transactions: what they see, and how they end.

pub(crate) mod concurrency;
pub(crate) mod snapshot_isolation;
pub(crate) mod transactions;
pub(crate) mod witnesses;
