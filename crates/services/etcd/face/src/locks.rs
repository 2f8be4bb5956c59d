//! Locks and elections, which are queues of keys with leases.

pub(crate) mod election_service;
pub(crate) mod lock_queue;
pub(crate) mod lock_service;
