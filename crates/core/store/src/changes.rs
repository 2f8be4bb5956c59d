//! Changes: what the last batch of entries has changed, in the terms that clients wait for.
//!
//! A machine names a [`Subject`] for each partition or key that it changes, and the host wakes only
//! the clients that wait for one of them. Invariant: nothing is left out. A batch with too many
//! subjects says that it has changed everything.

use crate::limits::CHANGED_SUBJECTS_MAX;
use clocks::LogIndex;

/// Something in a group that clients can wait for: an id, or the hash of a name. If two things
/// share one, clients only look in vain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject(pub u64);

/// The subjects of the entries after one index, up to the applied one.
#[derive(Debug, Default)]
pub struct Changes {
    since: LogIndex,
    subjects: Vec<Subject>,
    is_everything: bool,
}

impl Changes {
    /// An empty list for the entries after `since`, in the memory of this one.
    pub(crate) fn restarted(mut self, since: LogIndex) -> Changes {
        self.subjects.clear();
        Changes { since, subjects: self.subjects, is_everything: false }
    }

    pub fn add(&mut self, subject: Subject) {
        if self.subjects.len() >= CHANGED_SUBJECTS_MAX {
            self.add_everything();
        } else if self.subjects.last() != Some(&subject) {
            self.subjects.push(subject);
        }
    }

    pub fn add_everything(&mut self) {
        self.is_everything = true;
    }

    /// What has changed after the entry `seen`, with repetitions. `None` if it may be anything,
    /// also because other batches or a snapshot lie in between.
    #[must_use]
    pub fn after(&self, seen: LogIndex) -> Option<&[Subject]> {
        (seen == self.since && !self.is_everything).then_some(&self.subjects[..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_or_too_many_subjects_stand_for_everything() {
        let mut changes = Changes::default().restarted(5);
        (0..CHANGED_SUBJECTS_MAX as u64).for_each(|id| changes.add(Subject(id)));
        assert_eq!(changes.after(5).map(<[Subject]>::len), Some(CHANGED_SUBJECTS_MAX));
        assert_eq!(changes.after(4), None);
        changes.add(Subject(0));
        assert_eq!(changes.after(5), None);
        assert_eq!(changes.restarted(6).after(6), Some(&[][..]));
    }
}
