//! Timeline: when each entry was appended and committed, to check cuts against their definition.
//!
//! Both moments are those at which a log machine first shows it. Nothing here knows of holds.

use super::{CORE, SOUND};
use crate::cluster::witness::{Violation, violation};
use crate::cluster::world::World;
use crate::workloads::Committed;
use crate::workloads::available::archived_copy::AVAILABLE;
use archive::{GroupAtCut, Position};
use clocks::{GroupId, LogIndex, Term};
use consensus::Entry;
use determinism::Instant;
use replica::LogMarks;
use std::collections::BTreeMap;

pub(super) const ONLY_COMMITTED: &str = "a backup holds only committed entries";

/// The positions of a cut, by group.
pub(super) type Groups = BTreeMap<u32, GroupAtCut>;

/// One event of the world. Several can have the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Moment {
    pub(super) event: u64,
    pub(super) at: Instant,
}

impl Moment {
    const NEVER: Moment = Moment { event: u64::MAX, at: Instant(u64::MAX) };

    pub(super) fn now(world: &World) -> Moment {
        Moment { event: world.counts.events, at: world.heap.now() }
    }
}

#[derive(Default)]
pub(super) struct Timeline {
    groups: BTreeMap<u32, GroupTimeline>,
    /// The lowest index at which group 0 has listed each founded group.
    founded: BTreeMap<u32, LogIndex>,
}

#[derive(Default)]
struct GroupTimeline {
    /// When the log of a term's leader first ended at an index.
    appended: BTreeMap<Position, Moment>,
    /// Each rise of the highest high-water mark.
    committed: Vec<(LogIndex, Moment)>,
    entries: Vec<Entry>,
}

impl GroupTimeline {
    fn committed_at(&self, index: LogIndex) -> Moment {
        let first = self.committed.partition_point(|(mark, _)| *mark < index);
        self.committed.get(first).map_or(Moment::NEVER, |(_, moment)| *moment)
    }
}

impl Timeline {
    /// A member shows its marks. `led` is the term in which it leads the group.
    pub(super) fn on_marks(
        &mut self,
        group: GroupId,
        marks: &LogMarks,
        led: Option<Term>,
        now: Moment,
    ) {
        let own = self.groups.entry(group.0).or_default();
        if let Some(Term(term)) = led {
            own.appended.entry(Position { term, index: marks.last }).or_insert(now);
        }
        if marks.committed > own.committed.last().map_or(0, |(mark, _)| *mark) {
            own.committed.push((marks.committed, now));
        }
    }

    pub(super) fn on_entries(&mut self, committed: &Committed<'_>) {
        let own = self.groups.entry(committed.group.0).or_default();
        own.entries.extend_from_slice(committed.entries);
    }

    pub(super) fn on_core(&mut self, core: &cluster::Reader) {
        for group in core.groups().expect(SOUND).keys() {
            let index = self.founded.entry(group.0).or_insert(LogIndex::MAX);
            *index = core.applied().index.min(*index);
        }
    }

    /// The committed entries up to an index that some member has applied.
    pub(super) fn entries(&self, group: u32, through: LogIndex) -> &[Entry] {
        let entries = self.groups.get(&group).map_or(&[][..], |own| &own.entries);
        &entries[..entries.partition_point(|entry| entry.position.index <= through)]
    }

    pub(super) fn check_committed(&self, group: u32, at: Position) -> Result<(), Violation> {
        let is_committed = |own: &GroupTimeline| own.committed_at(at.index) < Moment::NEVER;
        let known = self.entries(group, at.index).last().map(|entry| entry.position);
        let is_other = known.is_some_and(|known| known.index == at.index && at != known.into());
        if is_other || !self.groups.get(&group).is_some_and(is_committed) {
            return violation(ONLY_COMMITTED, format!("group {group} has not committed {at:?}"));
        }
        Ok(())
    }

    /// When the last entry of a cut was committed.
    pub(super) fn last_included(&self, cut: &Groups) -> Moment {
        let of_group = |(group, at): (&u32, &GroupAtCut)| {
            Some(self.groups.get(group)?.committed_at(at.position.index))
        };
        cut.iter().filter_map(of_group).max().unwrap_or_default()
    }

    /// When the first entry was committed that a cut lacks, and its group.
    pub(super) fn first_excluded(&self, cut: &Groups) -> (Moment, u32) {
        let of_group = |(group, own): (&u32, &GroupTimeline)| {
            (own.committed_at(cut.get(group).map_or(0, |at| at.position.index) + 1), *group)
        };
        self.groups.iter().map(of_group).min().unwrap_or((Moment::NEVER, CORE.0))
    }

    pub(super) fn check_cut(&self, cut: &Groups, begun: Moment) -> Result<(), Violation> {
        let core = cut.get(&CORE.0).map_or(0, |at| at.position.index);
        let mut listed = self.founded.iter().filter(|(_, index)| **index <= core);
        if let Some((group, _)) = listed.find(|(group, _)| !cut.contains_key(group)) {
            return violation("a cut has all groups", format!("{cut:?} lacks group {group}"));
        }
        let (excluded, lacking) = self.first_excluded(cut);
        let lacks = || format!("{cut:?} lacks what group {lacking} committed at {excluded:?}");
        if excluded < begun {
            let detail = format!("{}, and began at {begun:?}", lacks());
            return violation("a cut has what was committed before it", detail);
        }
        for (&group, at) in cut.iter().filter(|(group, _)| **group != AVAILABLE.0) {
            self.check_committed(group, at.position)?;
            let appended = self.groups[&group].appended.range(at.position..).next();
            let (_, appended) = appended.expect("a leader has named it");
            if excluded <= *appended {
                let detail = format!("{}, but has {appended:?} of group {group}", lacks());
                return violation("a cut is one instant", detail);
            }
        }
        Ok(())
    }
}
