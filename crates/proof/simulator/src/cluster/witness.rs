//! The witness sees every member from inside and outside at once: what was committed, and which
//! state followed from it.
//!
//! White-box checks are linear and online, so that a violation is found where it happens and not at
//! the end of a run (TigerBeetle's state checker, FoundationDB's workload checks). Invariants:
//! members agree on every committed entry and on the state after it; a term has one leader.

use crate::cluster::network::Slot;
use checkers::agreement::{self, Agreement};
use clocks::{GroupId, LogIndex, Term};
use consensus::{Entry, Payload};
use determinism::TraceHash;
use std::collections::BTreeMap;

/// A broken invariant and what was seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation {
    /// Which, in a few words.
    pub(crate) invariant: &'static str,
    /// What was seen.
    pub(crate) detail: String,
}

/// The result of a check that has failed.
pub(crate) fn violation(invariant: &'static str, detail: String) -> Result<(), Violation> {
    Err(Violation { invariant, detail })
}

/// All that members showed so far.
#[derive(Default)]
pub(crate) struct Witness {
    agreement: Agreement,
    /// The last index handed to the applier in this life of the process.
    handed: BTreeMap<(Slot, GroupId), LogIndex>,
    /// The last snapshot installed in this life: what it includes may be handed over late, and is
    /// skipped.
    installed: BTreeMap<(Slot, GroupId), LogIndex>,

    elections: u64,
    /// The consistent core's last index that any member showed, and the feature level there.
    level: (LogIndex, u32),
}

impl Witness {
    /// A new cluster begins with the converted state of this one.
    pub(crate) fn refounded(&mut self) {
        *self = Witness { elections: self.elections, level: self.level, ..Witness::default() };
    }

    /// A process restarts.
    pub(crate) fn restarted(&mut self, slot: Slot) {
        self.handed.retain(|(other, _), _| *other != slot);
        self.installed.retain(|(other, _), _| *other != slot);
    }

    /// The machine has no member any more.
    pub(crate) fn left(&mut self, slot: Slot, groups: &[GroupId]) {
        self.restarted(slot);
        groups.iter().for_each(|group| self.agreement.leave(slot as u64, u64::from(group.0)));
    }

    /// A member installed a snapshot: what it is handed next may lie further on.
    pub(crate) fn snapshot_installed(&mut self, slot: Slot, group: GroupId, index: LogIndex) {
        self.handed.insert((slot, group), index);
        self.installed.insert((slot, group), index);
    }

    /// A member leads a group in a term, with this last entry in its log.
    pub(crate) fn leader(
        &mut self,
        slot: Slot,
        group: GroupId,
        term: Term,
        last: LogIndex,
    ) -> Result<(), Violation> {
        self.elections += 1;
        let (node, group) = (slot as u64, u64::from(group.0));
        agreed(self.agreement.leader(node, group, term.0, (last, term.0)))
    }

    /// A member stands at this index of the consistent core, with this feature level.
    pub(crate) fn level_at(
        &mut self,
        slot: Slot,
        index: LogIndex,
        level: u32,
    ) -> Result<(), Violation> {
        let (last, highest) = self.level;
        if index >= last && level < highest {
            let detail = format!(
                "node {node} is at level {level} at index {index}, it was {highest} at {last}",
                node = slot + 1
            );
            return violation("the feature level never falls", detail);
        }
        self.level = self.level.max((index, level));
        Ok(())
    }

    /// The highest feature level that any member showed.
    #[must_use]
    pub(crate) fn level(&self) -> u32 {
        self.level.1
    }

    /// Number of leaderships so far.
    #[must_use]
    pub(crate) fn elections(&self) -> u64 {
        self.elections
    }

    /// Entries and states that more than one member reported.
    #[must_use]
    pub(crate) fn compared(&self) -> (u64, u64) {
        let summary = self.agreement.summary();
        (summary.entries_compared, summary.states_compared)
    }

    /// A member hands these entries to its applier, as committed.
    pub(crate) fn committed(
        &mut self,
        slot: Slot,
        group: GroupId,
        entries: &[Entry],
    ) -> Result<(), Violation> {
        for entry in entries {
            let index = entry.position.index;
            let installed = self.installed.get(&(slot, group)).copied().unwrap_or(0);
            if index > installed {
                let before = self.handed.insert((slot, group), index);
                if before.is_some_and(|before| index != before + 1) {
                    let detail =
                        format!("node {node} {group}: {index} after {before:?}", node = slot + 1);
                    return violation("entries are applied in order", detail);
                }
            }
            let (node, group) = (slot as u64, u64::from(group.0));
            let (term, digest) = (entry.position.term.0, digest(&entry.payload));
            agreed(self.agreement.committed(node, group, index, term, digest))?;
        }
        Ok(())
    }

    /// A member has this state after applying `index`.
    pub(crate) fn state(
        &mut self,
        slot: Slot,
        group: GroupId,
        index: LogIndex,
        hash: u64,
    ) -> Result<(), Violation> {
        agreed(self.agreement.applied(slot as u64, u64::from(group.0), index, hash))
    }
}

fn agreed(result: Result<(), agreement::Violation>) -> Result<(), Violation> {
    result.map_err(|violation| Violation {
        invariant: "members agree",
        detail: violation.to_string(),
    })
}

fn digest(payload: &Payload) -> u64 {
    let mut hash = TraceHash::default();
    match payload {
        Payload::Barrier => hash.number(0),
        Payload::Command(command) => {
            hash.number(1);
            hash.bytes(command);
        }
        Payload::Membership(membership) => {
            hash.number(2);
            for members in [&membership.voters, &membership.outgoing, &membership.learners] {
                hash.number(members.len() as u64);
                members.iter().for_each(|member| hash.number(member.0));
            }
        }
    }
    hash.value()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use clocks::LogPosition;

    const GROUP: GroupId = GroupId(1);

    fn entry(index: u64, term: u64, command: &'static [u8]) -> Entry {
        let position = LogPosition::new(Term(term), index);
        Entry { position, payload: Payload::Command(Bytes::from_static(command)) }
    }

    #[test]
    fn two_leaders_of_a_term_are_seen() {
        let mut witness = Witness::default();
        witness.leader(0, GROUP, Term(1), 0).unwrap();
        witness.leader(1, GROUP, Term(2), 0).unwrap();
        assert!(witness.leader(1, GROUP, Term(1), 0).is_err());
    }

    #[test]
    fn diverging_and_skipped_entries_are_seen() {
        let mut witness = Witness::default();
        witness.committed(0, GROUP, &[entry(1, 1, b"a"), entry(2, 1, b"b")]).unwrap();
        witness.committed(1, GROUP, &[entry(1, 1, b"a")]).unwrap();
        assert!(witness.committed(1, GROUP, &[entry(2, 1, b"c")]).is_err());
        assert!(witness.committed(0, GROUP, &[entry(4, 1, b"d")]).is_err());
        witness.restarted(0);
        witness.committed(0, GROUP, &[entry(2, 1, b"b")]).unwrap();
        witness.snapshot_installed(0, GROUP, 9);
        witness.committed(0, GROUP, &[entry(3, 1, b"c"), entry(10, 1, b"j")]).unwrap();
        assert!(witness.committed(0, GROUP, &[entry(12, 1, b"l")]).is_err());
    }

    #[test]
    fn diverging_states_are_seen() {
        let mut witness = Witness::default();
        witness.state(0, GROUP, 7, 1).unwrap();
        witness.state(1, GROUP, 7, 1).unwrap();
        assert!(witness.state(2, GROUP, 7, 2).is_err());
    }
}
