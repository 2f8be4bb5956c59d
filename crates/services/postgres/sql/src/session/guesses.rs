//! Guesses: the host's side of a first run in a stale snapshot (`context::guessed_locks`).

use std::sync::Arc;

use sql_transactions::RowSnapshot;

use super::{Session, Task};
use crate::context::{Isolation, locks_rows};

impl Session {
    /// Whether [`Session::provide_stale_snapshot`] may answer the last
    /// [`Need::Snapshot`](crate::Need).
    pub fn may_guess_locks(&self) -> bool {
        self.autonomous.is_none() && self.context.may_guess()
    }

    /// Whether the request that was just started will [accept](Session::may_guess_locks) a stale
    /// snapshot, as far as that is known before it runs.
    pub fn expects_guess(&self) -> bool {
        let Some(Task::Extended { request, done: 0 }) = &self.task else { return false };
        self.bound_by_batch(request).is_some_and(|statement| locks_rows(&statement.command))
            && (self.block.is_none()
                || self.context.transaction.isolation == Isolation::ReadCommitted)
    }

    /// A snapshot of any age, whose reads may fail. The statement only learns its locks from it,
    /// and then asks for a snapshot again.
    pub fn provide_stale_snapshot(&mut self, snapshot: Arc<dyn RowSnapshot>) {
        self.context.begin_guess(snapshot);
    }

    /// Whether the last [`Need::ClusterLocks`](crate::Need) comes from a stale snapshot. The host
    /// need not get an answer: the statement asks again.
    pub fn asks_for_guessed_locks(&self) -> bool {
        self.context.asks_for_guess()
    }

    /// Whether the statement needs a new snapshot before it reads on.
    pub fn lacks_snapshot(&self) -> bool {
        self.context.lacks_snapshot()
    }
}
