//! Surroundings: what a member has beside the records when it only reads.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// By default, it has nothing: deadlines are counted from the last logged time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Surroundings<'a> {
    /// Time since this member has applied the group's last entry, in milliseconds.
    pub since_applied_ms: u64,
    /// The date, in milliseconds.
    pub wall_ms: u64,
    /// For commands that answer by chance.
    pub seed: u64,
    /// The calls are a transaction, which cannot be read one by one if its answers are large.
    pub is_transaction: bool,
    /// Once it is set, the reading ends soon, and its result means nothing.
    pub stop: Option<&'a Arc<AtomicBool>>,
}
