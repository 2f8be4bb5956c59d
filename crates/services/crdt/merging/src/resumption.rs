//! Resumption: a start goes on in the origin of the one before it, if it can tell that its disk has
//! all changes of that origin which exist. Otherwise each start would add a pair to every vector,
//! and a sum to every counter that it increments, for good.
//!
//! Nothing on the disk can tell that, since it may be an older copy or have lost its last batch. So
//! all other members must have said what they have, and that they know of no later change of the
//! origin: a vector leaves out what an unfinished comparison has brought. A start that writes
//! earlier takes a new origin.
//!
//! Assumes that no answer of the earlier process still waits at a member that has answered this
//! one. That matters only if the disk has lost the changes in that answer.

use crate::merger::Merger;
use crdt_leaderless::{Dot, Vector};

impl Merger {
    /// The last change of the origin in which this member wrote last, if only one is unended.
    pub(crate) fn last_own_change(&self) -> Option<Dot> {
        let [origin] = self.unended().collect::<Vec<_>>()[..] else { return None };
        Some(Dot { origin, number: self.seen.of(origin) })
    }

    /// The change after which this start may go on, while it is open in which origin it writes.
    #[must_use]
    pub fn resumable_after(&self) -> Option<Dot> {
        self.resumable.filter(|_| self.seen.of(self.start.origin) == 0)
    }

    /// This start takes a new origin, whatever the others have.
    pub fn forgo_resumption(&mut self) {
        self.resumable = None;
    }

    /// Resumes if that is safe. `others` is what each other member has told this process. All have
    /// confirmed that the origin ends where this disk has it.
    pub fn try_to_resume(&mut self, others: &[&Vector]) {
        // What is not merged yet may end the origin.
        let is_current = self.is_ready()
            && self.is_whole()
            && others.iter().all(|other| self.seen.covers(other));
        if self.resumable_after().is_some()
            && is_current
            && let Some(opened) = self.resumable.take()
            && self.last_own_change() == Some(opened)
        {
            self.start.origin = opened.origin;
        }
    }
}
