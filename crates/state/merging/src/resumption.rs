//! Resumption: a start goes on in the origin of the one before it, if it can tell that its disk has
//! all changes of that origin which exist. Otherwise each start would add a pair to every vector,
//! and a sum to every counter that it increments, for good.
//!
//! Nothing on the disk can tell that, since it may be an older copy or have lost its last batch. So
//! all other members must have said what they have. A start that writes earlier takes a new origin.
//!
//! Assumes that no answer of the earlier process still waits at a member that has answered this
//! one. And that none holds later changes of the origin by an unfinished comparison, which its
//! vector leaves out. Both matter only if the disk has lost the changes in question.

use crate::merger::Merger;
use leaderless::{Dot, Vector};

impl Merger {
    /// The last change of the origin in which this member wrote last, if only one is unended.
    pub(crate) fn last_own_change(&self) -> Option<Dot> {
        let [origin] = self.unended().collect::<Vec<_>>()[..] else { return None };
        Some(Dot { origin, number: self.seen.of(origin) })
    }

    /// Whether it is still open in which origin this start writes.
    #[must_use]
    pub fn may_resume(&self) -> bool {
        self.resumable.is_some() && self.seen.of(self.start.origin) == 0
    }

    /// This start takes a new origin, whatever the others have.
    pub fn forgo_resumption(&mut self) {
        self.resumable = None;
    }

    /// Resumes if that is safe. `others` is what each other member has told this process.
    pub fn try_to_resume(&mut self, others: &[&Vector]) {
        // What is not merged yet may end the origin.
        let is_current = self.is_ready()
            && self.is_whole()
            && others.iter().all(|other| self.seen.covers(other));
        if self.may_resume()
            && is_current
            && let Some(opened) = self.resumable.take()
            && self.last_own_change() == Some(opened)
        {
            self.start.origin = opened.origin;
        }
    }
}
