//! Abandoned locks: those that a program has taken in a block whose error it then caught.
//!
//! They end with the statement, and not at once: a restarted run would have to ask for them again.
//! Invariant: a lock that the run has also needed outside such a block stays.

use std::ops::Range;

use super::Context;

/// When a run came to a lock. The numbers of a session only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LockUse(u64);

#[derive(Default)]
pub(super) struct LockUses {
    next: LockUse,
    first_of_run: LockUse,
    /// Those of the run's failed blocks, ascending and disjoint.
    abandoned: Vec<Range<LockUse>>,
}

impl LockUses {
    pub(super) fn begin_run(&mut self) {
        self.first_of_run = self.next;
        self.abandoned.clear();
    }

    /// The run needs a lock. Returns its first use that still counts.
    pub(super) fn note(&mut self, earlier: Option<LockUse>) -> LockUse {
        let counts = |used: &LockUse| *used >= self.first_of_run && !self.is_abandoned(*used);
        earlier.filter(counts).unwrap_or_else(|| {
            self.next.0 += 1;
            LockUse(self.next.0 - 1)
        })
    }

    pub(super) fn has_abandoned(&self) -> bool {
        !self.abandoned.is_empty()
    }

    pub(super) fn is_abandoned(&self, used: LockUse) -> bool {
        let place = self.abandoned.partition_point(|block| block.end <= used);
        self.abandoned.get(place).is_some_and(|block| block.contains(&used))
    }
}

impl Context {
    /// For a block that begins now.
    pub(crate) fn next_lock_use(&self) -> LockUse {
        self.shared_locks.uses.next
    }

    /// That block has failed, and its handler runs.
    pub(crate) fn abandon_locks_since(&mut self, start: LockUse) {
        let uses = &mut self.shared_locks.uses;
        if start < uses.next {
            uses.abandoned.truncate(uses.abandoned.partition_point(|inner| inner.start < start));
            uses.abandoned.push(start..uses.next);
        }
    }
}
