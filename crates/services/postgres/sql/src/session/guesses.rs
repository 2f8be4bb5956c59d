//! Guesses: the host's side of a first run in a stale snapshot (`context::locking`).

use super::{Session, Task};
use crate::context::locks_rows;
use crate::settings::Isolation;

impl Session {
    /// Whether [`Answer::StaleSnapshot`](crate::Answer) may answer the last
    /// [`Need::Snapshot`](crate::Need).
    pub fn may_guess_locks(&self) -> bool {
        self.context.locks.may_guess()
    }

    /// Whether the request that was just started will [accept](Session::may_guess_locks) a stale
    /// snapshot, as far as that is known before it runs.
    pub fn expects_guess(&self) -> bool {
        let Some(Task::Extended { request, done: 0 }) = &self.task else { return false };
        self.bound_by_batch(request).is_some_and(|statement| locks_rows(&statement.command))
            && (self.block.is_none()
                || self.context.transaction.isolation == Isolation::ReadCommitted)
    }

    /// Whether the last [`Need::ClusterLocks`](crate::Need) comes from a stale snapshot. The host
    /// need not get an answer: the statement asks again.
    pub fn asks_for_guessed_locks(&self) -> bool {
        self.context.locks.asks_for_guess()
    }

    /// Whether the statement needs a new snapshot before it reads on.
    pub fn lacks_snapshot(&self) -> bool {
        self.context.lacks_snapshot()
    }
}
