//! Ledger: the writes that were acknowledged, and their comparison with what the members hold.
//!
//! Each write stores a number of its own, where a later write does not hide it: in the history of
//! a key, or as an element of a set. A write without an answer may take effect or not, so it is in
//! no ledger.

use std::collections::BTreeSet;
use std::ops::Add;

use serde::Serialize;

/// An acknowledged write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Write {
    pub(super) number: u64,
    /// 0 in an available database.
    pub(super) revision: u64,
}

/// The writes of one lane that one member holds.
#[derive(Clone, Debug, Default)]
pub(super) struct Holdings {
    pub(super) numbers: BTreeSet<u64>,
    /// A compaction has dropped the history below this revision.
    pub(super) compacted: u64,
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Tally {
    pub(super) compared: usize,
    /// Of these, writes that at least one member lacks.
    pub(super) lost: usize,
}

impl Tally {
    /// Compares the writes with what each member holds. Compacted ones are left out.
    pub(super) fn of(writes: &[Write], members: &[Holdings]) -> Tally {
        let compacted = members.iter().map(|member| member.compacted).max();
        let Some(compacted) = compacted else { return Tally::default() };
        let compared = writes.iter().filter(|write| write.revision >= compacted);
        let is_lost = |write: &&Write| members.iter().any(|it| !it.numbers.contains(&write.number));
        Tally { compared: compared.clone().count(), lost: compared.filter(is_lost).count() }
    }
}

impl Add for Tally {
    type Output = Tally;

    fn add(self, other: Tally) -> Tally {
        Tally { compared: self.compared + other.compared, lost: self.lost + other.lost }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally(members: &[&[u64]], compacted: u64) -> (usize, usize) {
        let writes = [1, 2, 3, 5].map(|number| Write { number, revision: 10 + number });
        let held = |held: &&[u64]| Holdings { numbers: held.iter().copied().collect(), compacted };
        let tally = Tally::of(&writes, &members.iter().map(held).collect::<Vec<_>>());
        (tally.compared, tally.lost)
    }

    #[test]
    fn a_write_that_one_member_lacks_is_lost() {
        assert_eq!(tally(&[&[1, 2, 3, 5], &[1, 2, 3, 5]], 0), (4, 0));
        assert_eq!(tally(&[&[1, 2, 3, 5], &[1, 3, 5]], 0), (4, 1));
        assert_eq!(tally(&[&[1, 3], &[1, 3, 5]], 0), (4, 2), "each counts once");
    }

    #[test]
    fn a_write_without_an_answer_makes_up_for_no_loss() {
        assert_eq!(tally(&[&[1, 2, 3, 4, 5]], 0), (4, 0));
        assert_eq!(tally(&[&[1, 2, 3, 4]], 0), (4, 1));
    }

    #[test]
    fn what_cannot_be_read_is_not_counted_as_compared() {
        assert_eq!(tally(&[&[3, 5]], 13), (2, 0));
        assert_eq!(tally(&[&[5]], 13), (2, 1));
        assert_eq!(tally(&[], 0), (0, 0));
    }
}
