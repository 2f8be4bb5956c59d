//! Commands that work with the data of one service.

pub(super) mod batch_jobs;
pub(super) mod buckets;
pub(super) mod key_history;
pub(super) mod keys;
pub(super) mod sequence;
pub(super) mod slots;
pub(super) mod topics;
pub(super) mod workflows;
