//! Shadow Groups: the judge applies the committed entries of each group itself, one at a time. So
//! it sees a range exactly at its fence and at its takeover (`checkers::ownership`).

use super::{TAGS, kind, range_of};
use crate::cluster::witness::Violation;
use crate::mark::{Mark, Marks};
use crate::workloads::Committed;
use crate::workloads::backups::restored_member::restored_from;
use crate::workloads::redis::check_bytes;
use checkers::ownership::{self, Contents, Ownership};
use clocks::GroupId;
use consensus::{Entry, Payload};
use redis_commands::Layout;
use redis_commands::ranges::{self, Phase, RangeRecord};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::{
    Content, Engine, Envelope, MemEngine, Parcel, StateMachine, StoreLimits, ToApply, after_prefix,
};
use structures::{Command, Reader, Space};

const SOUND: &str = "memory does not fail";

#[derive(Default)]
pub(super) struct ShadowGroups {
    /// Those of the members, so that the same sessions expire.
    pub(super) limits: StoreLimits,
    groups: BTreeMap<GroupId, Shadow>,
    ownership: Ownership,
}

struct Shadow {
    engine: Arc<dyn Engine>,
    machine: StateMachine,
    /// As of the last entry.
    records: BTreeMap<u8, RangeRecord>,
}

fn violation(checked: Result<(), ownership::Violation>) -> Result<(), Violation> {
    let invariant = "a range has one owner, and moves whole";
    checked.map_err(|violation| Violation { invariant, detail: violation.to_string() })
}

impl ShadowGroups {
    pub(super) fn apply(
        &mut self,
        committed: &Committed<'_>,
        marks: &mut Marks,
    ) -> Result<(), Violation> {
        let (group, limits) = (committed.group, self.limits);
        let shadow = self.groups.entry(group).or_insert_with(|| {
            let engine: Arc<dyn Engine> = Arc::new(MemEngine::default());
            let machine = StateMachine::open(Arc::clone(&engine), group, kind(), limits);
            Shadow { engine, machine: machine.expect(SOUND), records: BTreeMap::new() }
        });
        for entry in committed.entries {
            let content = match &entry.payload {
                Payload::Command(command) => Content::Command(command.clone()),
                Payload::Barrier | Payload::Membership(_) => Content::Barrier,
            };
            shadow.machine.apply(vec![ToApply { position: entry.position, content }]).expect(SOUND);
            for range in changed_ranges(entry) {
                let reader = Reader::open(&shadow.engine, group).expect(SOUND);
                let after = ranges::record(&reader, range).expect(SOUND);
                let before = shadow.records.insert(range, after).unwrap_or_default();
                let step = Step { group, range, before, after };
                violation(step.tell(&mut self.ownership, &reader))?;
                if step.mark() == Some(Mark::RangeMoved) && TAGS.map(range_of).contains(&range) {
                    check_bytes(&reader, Layout::Ranges)?;
                }
                step.mark().into_iter().for_each(|mark| marks.reach(mark));
            }
        }
        Ok(())
    }

    /// Converts the groups as the members of a restored cluster have.
    pub(super) fn refound(&mut self, cut: &archive::Cut) {
        for (group, shadow) in &mut self.groups {
            shadow.machine.refound(&Parcel::new(restored_from(cut, *group))).expect(SOUND);
        }
    }

    pub(super) fn has_deadlines(&self) -> bool {
        self.groups.iter().any(|(group, shadow)| {
            let reader = Reader::open(&shadow.engine, *group).expect(SOUND);
            let space = [Space::Deadlines as u8];
            let wakes = reader.scan(&space, &after_prefix(&space)).next().is_some();
            wakes
                || ranges::counts(&reader).expect(SOUND).values().any(|counts| counts.expiring > 0)
        })
    }

    pub(super) fn ended(&self) -> Result<(), Violation> {
        violation(self.ownership.ended())
    }
}

/// The ranges whose own records an entry may have changed. These are counters, named by a tag and
/// the range.
fn changed_ranges(entry: &Entry) -> BTreeSet<u8> {
    let Payload::Command(command) = &entry.payload else { return BTreeSet::new() };
    let command = Envelope::decode(command.clone()).and_then(|sent| Command::decode(sent.command));
    let Ok(Command::Decision(decision)) = command else { return BTreeSet::new() };
    let of_range = |(name, _): &structures::Change| match name[..] {
        [space, _, range] if space == Space::Counters as u8 => Some(range),
        _ => None,
    };
    decision.changes.iter().filter_map(of_range).collect()
}

/// What one entry has made of a range.
struct Step {
    group: GroupId,
    range: u8,
    before: RangeRecord,
    after: RangeRecord,
}

impl Step {
    fn tell(&self, ownership: &mut Ownership, reader: &Reader) -> Result<(), ownership::Violation> {
        let (shard, group) = (self.range.into(), self.group.0);
        match (self.before.is_served(), self.after.phase) {
            (_, Phase::Absent { .. }) if self.before.is_absent() => {}
            (_, Phase::Absent { .. }) => ownership.deletes(shard, group)?,
            (_, Phase::Arriving { .. }) if self.before.is_complete() => {
                ownership.deletes(shard, group)?
            }
            (_, Phase::Arriving { .. }) => ownership.expects(shard, group),
            (true, Phase::Fenced { .. }) => ownership.stops(shard, group, self.contents(reader)),
            (false, Phase::Owned | Phase::Leaving { .. }) => {
                ownership.owns(shard, group, &self.contents(reader))?;
            }
            (true, Phase::Owned | Phase::Leaving { .. }) | (false, Phase::Fenced { .. }) => {}
        }
        Ok(())
    }

    fn mark(&self) -> Option<Mark> {
        match (self.before.phase, self.after.phase) {
            (Phase::Arriving { .. }, Phase::Owned) => Some(Mark::RangeMoved),
            (Phase::Fenced { .. }, Phase::Owned) => Some(Mark::RangeRepaired),
            (Phase::Arriving { .. }, Phase::Arriving { .. })
                if self.before.attempt != self.after.attempt =>
            {
                Some(Mark::RangeCopiedAgain)
            }
            _ => None,
        }
    }

    /// The records of the range, without those of deleted structures, which members remove at their
    /// own pace.
    fn contents(&self, reader: &Reader) -> Contents {
        let progress = reader.progress();
        let (clock, stamp) =
            (self.after.clock_ms(progress.time_ms), self.after.stamp(progress.number));
        // Most ranges are never used, and finding their database takes a look at all of them.
        if self.after.is_new && self.after.since == 1 && self.after.is_served() {
            return Contents { records: BTreeMap::new(), clock, stamp };
        }
        let counts = ranges::counts(reader).expect(SOUND)[&self.range];
        let in_space = |space: Space| -> Vec<(Vec<u8>, Vec<u8>)> {
            let prefix = [&[space as u8][..], &counts.database.to_be_bytes()].concat();
            let pairs = reader.scan(&prefix, &after_prefix(&prefix)).map(|pair| pair.expect(SOUND));
            pairs.map(|(name, value)| (name[prefix.len()..].to_vec(), value.to_vec())).collect()
        };
        let deleted = in_space(Space::Deleted);
        let mut records = BTreeMap::new();
        for space in [Space::Keys, Space::Elements, Space::Order] {
            for (name, value) in in_space(space) {
                if space == Space::Keys || !deleted.iter().any(|(gone, _)| name.starts_with(gone)) {
                    records.insert([&[space as u8][..], &name].concat(), value);
                }
            }
        }
        records.insert(b"counts".into(), format!("{} {}", counts.keys, counts.expiring).into());
        Contents { records, clock, stamp }
    }
}
