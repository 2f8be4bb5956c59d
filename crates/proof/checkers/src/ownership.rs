//! Ownership: shards that groups hand to each other.
//!
//! Rules: a shard has at most one owner. A new owner begins with exactly what the last one had when
//! it stopped: the same records, the same clock, and no lower stamp. The newest copy is not deleted
//! before another group owns the shard. In the end each shard has an owner, and no other copy.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A shard at the moment at which its owner begins or stops.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// By their names, without what depends on the group.
    pub records: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The shard's own time. A later one lets keys expire early, an earlier one too late.
    pub clock: u64,
    /// No record has a higher version, and later changes get higher ones.
    pub stamp: u64,
}

/// What the groups have logged, in an order that respects cause and effect.
#[derive(Clone, Debug, Default)]
pub struct Ownership {
    shards: BTreeMap<u32, Shard>,
}

#[derive(Clone, Debug, Default)]
struct Shard {
    owner: Option<u32>,
    /// The last owner and what it had, while there is none.
    stopped: Option<(u32, Contents)>,
    /// The groups with anything of it.
    copies: BTreeSet<u32>,
}

/// A broken rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The number of the shard.
    pub shard: u32,
    /// The group whose step breaks the rule.
    pub group: u32,
    /// What is wrong.
    pub fault: Fault,
}

/// What is wrong with a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// This other group still owns it.
    SecondOwner(u32),
    /// The record with this name is not as the last owner had it.
    RecordDiffers(Vec<u8>),
    /// The clock has stopped at the first time, and goes on at the second.
    ClockJumps(u64, u64),
    /// The stamps have reached the first number, and go on from the second.
    StampsRegress(u64, u64),
    /// The group deletes the newest copy.
    Deleted,
    /// In the end, the group has a copy that it does not own.
    Leftover,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "shard {} in group {}: ", self.shard, self.group)?;
        match &self.fault {
            Fault::SecondOwner(other) => write!(f, "group {other} still owns it"),
            Fault::RecordDiffers(name) => {
                write!(f, "the record {} is not as the last owner had it", name.escape_ascii())
            }
            Fault::ClockJumps(from, to) => write!(f, "its clock jumps from {from} to {to}"),
            Fault::StampsRegress(from, to) => write!(f, "its stamps go back from {from} to {to}"),
            Fault::Deleted => f.write_str("the newest copy is deleted"),
            Fault::Leftover => f.write_str("a copy is left that the group does not own"),
        }
    }
}

impl Ownership {
    /// A group begins to receive a shard.
    pub fn expects(&mut self, shard: u32, group: u32) {
        self.shards.entry(shard).or_default().copies.insert(group);
    }

    /// A group begins to serve a shard.
    ///
    /// # Errors
    /// See the rules above.
    pub fn owns(&mut self, shard: u32, group: u32, now: &Contents) -> Result<(), Violation> {
        let known = self.shards.entry(shard).or_default();
        known.copies.insert(group);
        let fault = match (known.owner.replace(group), known.stopped.take()) {
            (Some(other), _) => Some(Fault::SecondOwner(other)),
            (None, Some((_, before))) => difference(&before, now),
            (None, None) => None,
        };
        fault.map_or(Ok(()), |fault| Err(Violation { shard, group, fault }))
    }

    /// The owner stops serving a shard, and keeps its copy.
    pub fn stops(&mut self, shard: u32, group: u32, contents: Contents) {
        let known = self.shards.entry(shard).or_default();
        (known.owner, known.stopped) = (None, Some((group, contents)));
    }

    /// A group deletes what it has of a shard.
    ///
    /// # Errors
    /// If no other group has taken the shard over.
    pub fn deletes(&mut self, shard: u32, group: u32) -> Result<(), Violation> {
        let known = self.shards.entry(shard).or_default();
        known.copies.remove(&group);
        match known.owner.or(known.stopped.as_ref().map(|(last, _)| *last)) == Some(group) {
            true => Err(Violation { shard, group, fault: Fault::Deleted }),
            false => Ok(()),
        }
    }

    /// All moves have had time to end.
    ///
    /// # Errors
    /// If a group has a copy that it does not own.
    pub fn ended(&self) -> Result<(), Violation> {
        for (shard, known) in &self.shards {
            if let Some(group) = known.copies.iter().find(|group| Some(**group) != known.owner) {
                return Err(Violation { shard: *shard, group: *group, fault: Fault::Leftover });
            }
        }
        Ok(())
    }
}

fn difference(before: &Contents, now: &Contents) -> Option<Fault> {
    let mut names = before.records.keys().chain(now.records.keys());
    match names.find(|name| before.records.get(*name) != now.records.get(*name)) {
        Some(name) => Some(Fault::RecordDiffers(name.clone())),
        None if now.clock != before.clock => Some(Fault::ClockJumps(before.clock, now.clock)),
        None if now.stamp < before.stamp => Some(Fault::StampsRegress(before.stamp, now.stamp)),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contents() -> Contents {
        Contents { records: [(b"k".to_vec(), b"v".to_vec())].into(), clock: 50, stamp: 9 }
    }

    /// Group 1 has stopped, and group 2 expects the shard.
    fn fenced() -> Ownership {
        let mut ownership = Ownership::default();
        assert_eq!(ownership.owns(7, 1, &Contents::default()), Ok(()));
        ownership.expects(7, 2);
        ownership.stops(7, 1, contents());
        ownership
    }

    fn fault(checked: Result<(), Violation>) -> Option<Fault> {
        checked.err().map(|violation| violation.fault)
    }

    #[test]
    fn a_move_ends_with_one_copy() {
        let mut ownership = fenced();
        assert_eq!(ownership.owns(7, 2, &contents()), Ok(()));
        assert_eq!(fault(ownership.ended()), Some(Fault::Leftover));
        assert_eq!(ownership.deletes(7, 1).and(ownership.ended()), Ok(()));
        assert_eq!(fault(ownership.owns(7, 1, &contents())), Some(Fault::SecondOwner(2)));
    }

    #[test]
    fn a_new_owner_must_go_on_where_the_last_one_stopped() {
        let wrong = [
            (
                Contents { records: BTreeMap::new(), ..contents() },
                Fault::RecordDiffers(b"k".into()),
            ),
            (Contents { clock: 51, ..contents() }, Fault::ClockJumps(50, 51)),
            (Contents { stamp: 8, ..contents() }, Fault::StampsRegress(9, 8)),
        ];
        for (now, expected) in wrong {
            assert_eq!(fault(fenced().owns(7, 2, &now)), Some(expected));
        }
    }

    #[test]
    fn only_the_incomplete_copy_may_go_before_the_takeover() {
        assert_eq!(fenced().deletes(7, 2), Ok(()));
        assert_eq!(fault(fenced().deletes(7, 1)), Some(Fault::Deleted));
    }
}
