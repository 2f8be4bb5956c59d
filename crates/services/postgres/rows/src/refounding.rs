//! Refounding: makes the groups agree when a backup or a single member becomes a new cluster.
//!
//! Their states are from slightly different moments, so one group can have a transaction that
//! another one lacks. Then all groups go back to the last timestamp at which they agree. Older
//! versions are still there, since this is only moments ago. A transaction that a group has only
//! prepared stays so: the new cluster ends it as the deciding group says.

use crate::commit::{Holder, Timestamp};
use crate::conflict_check::RecentChanges;
use crate::garbage::collection::{self, Change};
use crate::key_layout::{self, ASIDE, DECISIONS, NOW, PIECES};
use crate::reader::{Committed, Reader};
use crate::row_counts::storage_of;
use crate::row_machine::RowMachine;
use crate::shards::shard_table::{Place, Shard, ShardTable};
use crate::span::Span;
use crate::two_phase::held_transactions::Held;
use crate::two_phase::participant::Decision;
use crate::version::Version;
use bytes::Bytes;
use clocks::GroupId;
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet};
use store::{Batch, EngineSnapshot, PREFIX_LENGTH, Stop, StoreFailure, as_slices};

/// What one group has to change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refounding {
    /// The last transactions that stay. `None`: all do.
    pub until: Option<Timestamp>,
    /// Shards whose move the groups remember differently.
    pub places: Vec<(Span, Place)>,
}

/// Compares all groups with rows, and returns what each has to change. The states of `lost` groups
/// are gone: they go on empty, and say nothing about transactions.
///
/// # Errors
/// If the engine fails.
pub fn refounding(
    groups: &[(GroupId, Reader)],
    lost: &[(GroupId, Reader)],
) -> Result<Vec<(GroupId, Refounding)>, StoreFailure> {
    let until = Comparison::of(groups)?.until()?;
    let readers = || groups.iter().map(|(_, reader)| reader);
    // Older versions may be gone if a group was idle for long.
    let until = until.filter(|until| readers().all(|reader| reader.horizon() <= *until));
    let corrections = corrections(groups.iter().chain(lost))?.into_iter();
    Ok(corrections.map(|(group, places)| (group, Refounding { until, places })).collect())
}

/// Whether a new cluster can begin with all groups as they are.
///
/// # Errors
/// If the engine fails.
pub fn agree(groups: &[(GroupId, Reader)]) -> Result<bool, StoreFailure> {
    // The first group names the others. One that was founded just now may be missing.
    let mut named = groups.iter().flat_map(|(_, reader)| reader.groups());
    let is_known = |group: &GroupId| groups.iter().any(|(known, _)| known == group);
    if !named.all(is_known) || Comparison::of(groups)?.until()?.is_some() {
        return Ok(false);
    }
    Ok(corrections(groups.iter())?.iter().all(|(_, places)| places.is_empty()))
}

/// What a revived group may lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostTail {
    pub group: GroupId,
    /// It has, or will learn, all its commits up to this timestamp.
    pub complete_until: Timestamp,
    /// Another group may have its part of a later one.
    pub is_torn: bool,
}

/// Compares fenced groups. Only those that were revived can lack something.
///
/// # Errors
/// If the engine fails.
pub fn lost_tails(groups: &[(GroupId, Reader)]) -> Result<Vec<LostTail>, StoreFailure> {
    let comparison = Comparison::of(groups)?;
    let tail = |(group, reader): &(GroupId, Reader)| {
        // An abort proves nothing: a decider that has forgotten a commit answers with one.
        let is_open = |held: &&Held| {
            comparison.committed.iter().all(|one| one.transaction != held.holder.transaction)
                && !planted(Bug::RevivedPartsIgnored)
        };
        let open = || comparison.held[group].iter().filter(is_open);
        let limits = open().map(|held| Timestamp(held.prepared.0 - 1));
        LostTail {
            group: *group,
            complete_until: limits.fold(reader.clock(), Timestamp::min),
            is_torn: comparison.lacks_a_commit(*group, reader.clock())
                || open().any(|held| comparison.may_have_lost_decision(*group, held)),
        }
    };
    let revived =
        groups.iter().filter(|(_, one)| one.fence().is_some_and(|fence| fence.is_revived));
    Ok(revived.map(tail).collect())
}

/// What the groups know about their common transactions. Each state is from another moment.
///
/// A group whose clock has reached a commit has prepared its part, since a transaction commits at a
/// later timestamp than any that a participant had reached before.
struct Comparison<'a> {
    groups: &'a [(GroupId, Reader)],
    held: BTreeMap<GroupId, Vec<Held>>,
    committed: Vec<Committed>,
}

impl Comparison<'_> {
    fn of(groups: &[(GroupId, Reader)]) -> Result<Comparison<'_>, StoreFailure> {
        let (mut held, mut committed) = (BTreeMap::new(), Vec::new());
        for (group, reader) in groups {
            held.insert(*group, reader.parts()?);
            committed.extend(reader.committed()?);
        }
        Ok(Comparison { groups, held, committed })
    }

    /// The last timestamp up to which no group lacks anything. `None`: nothing is lacking at all.
    fn until(&self) -> Result<Option<Timestamp>, StoreFailure> {
        let mut until = None;
        for (group, reader) in self.groups {
            let mut limits = Vec::new();
            if self.lacks_a_commit(*group, reader.clock()) {
                limits.push(reader.clock());
            }
            for held in &self.held[group] {
                if self.may_be_committed(*group, held)? {
                    limits.push(Timestamp(held.prepared.0 - 1));
                }
            }
            until = until.into_iter().chain(limits).min();
        }
        Ok(until)
    }

    /// Whether another group knows a later commit of which this one has neither a part nor the
    /// decision.
    fn lacks_a_commit(&self, group: GroupId, clock: Timestamp) -> bool {
        let mut others = self.groups.iter().filter(|(other, _)| *other != group);
        let mut committed = self.committed.iter();
        committed.any(|committed| {
            committed.at > clock
                && committed.participants.contains(&group)
                && !self.holds(group, committed.transaction)
        }) || others
            .any(|(_, other)| other.forgotten_for(group) > clock || other.decided_by(group) > clock)
    }

    fn holds(&self, group: GroupId, transaction: u128) -> bool {
        let held = self.held.get(&group).into_iter().flatten();
        held.into_iter().any(|held| held.holder.transaction == transaction)
    }

    /// Whether another group may have committed a transaction that this one holds, although no
    /// decision is there that the new cluster would find.
    fn may_be_committed(&self, group: GroupId, held: &Held) -> Result<bool, StoreFailure> {
        let Holder { transaction, decided_in, .. } = held.holder;
        let decider = self.groups.iter().find(|(other, _)| *other == decided_in);
        let Some((_, decider)) = decider else { return Ok(false) };
        Ok(!decider.has_decided(transaction)? && self.may_have_lost_decision(group, held))
    }

    /// Whether the decision on a part that this group holds may be forgotten or lost.
    fn may_have_lost_decision(&self, group: GroupId, held: &Held) -> bool {
        let Holder { transaction, decided_in, .. } = held.holder;
        if group != decided_in {
            let mut decider = self.groups.iter().filter(|(other, _)| *other == decided_in);
            let forgotten = decider.any(|(_, one)| one.forgotten_for(group) >= held.prepared);
            return forgotten && !self.holds(decided_in, transaction);
        }
        // The decider itself is behind if a participant was told something.
        let mut told = self.groups.iter().filter(|(other, _)| {
            *other != group && held.participants.contains(other) && !self.holds(*other, transaction)
        });
        told.any(|(_, participant)| participant.decided_by(group) >= held.prepared)
    }
}

type Corrections = Vec<(GroupId, Vec<(Span, Place)>)>;

/// For each group, the shards whose move the groups remember differently.
fn corrections<'a>(
    groups: impl Iterator<Item = &'a (GroupId, Reader)>,
) -> Result<Corrections, StoreFailure> {
    let tables = groups.map(|(group, reader)| Ok((*group, reader.shards()?)));
    let mut tables = tables.collect::<Result<Vec<_>, StoreFailure>>()?;
    tables.sort_by_key(|(group, _)| *group);
    let of_group = |(group, table): &(GroupId, ShardTable)| {
        let places = table.iter().filter_map(|shard| corrected(*group, shard, &tables));
        (*group, places.collect())
    };
    Ok(tables.iter().map(of_group).collect())
}

/// The place of a shard that another group does not confirm.
fn corrected(
    group: GroupId,
    Shard { span, place }: Shard,
    tables: &[(GroupId, ShardTable)],
) -> Option<(Span, Place)> {
    let others = || tables.iter().filter(|(other, _)| *other != group);
    let corrected = match place {
        // The rows had arrived only after the other group's state was saved: they move again.
        Place::Away { to, since, has_arrived: true } => {
            let (_, there) = others().find(|(other, _)| *other == to)?;
            let lacks = !there.had_after(&span, since);
            lacks.then_some(Place::Away { to, since, has_arrived: false })?
        }
        // They departed only after the other group's state was saved: it still has them.
        Place::Here { .. } => {
            let leads_here = |(_, place): &(Span, Option<Place>)| {
                place.is_some_and(|place| place.leads_to(group))
            };
            let is_sent = others().any(|(_, table)| table.pieces(&span).iter().any(leads_here));
            let is_first = tables.first().is_some_and(|(first, _)| *first == group);
            (!is_sent && !is_first).then_some(Place::Arriving { id: 0, gone: None })?
        }
        _ => return None,
    };
    Some((span, corrected))
}

impl RowMachine {
    pub(crate) fn become_new(
        &mut self,
        batch: &mut Batch,
        refounding: &Refounding,
    ) -> Result<(), StoreFailure> {
        for (span, place) in &refounding.places {
            self.shards.set(batch, span, *place);
            self.main.places += 1;
        }
        self.stages.discard_after(batch, refounding.until);
        self.holds.end_all(batch);
        if let Some(until) = refounding.until {
            self.go_back(batch, until)?;
        }
        Ok(())
    }

    /// Takes back all transactions after a timestamp, and what was prepared after it.
    fn go_back(&mut self, batch: &mut Batch, until: Timestamp) -> Result<(), StoreFailure> {
        let group = batch.layout.group;
        let corrupt = |record| StoreFailure::CorruptState { group, record };
        let (mut lists, mut published) = (Vec::new(), Vec::new());
        let bounds = key_layout::changes_after(batch.layout, until);
        let (from, to) = as_slices(&bounds);
        for pair in batch.overlay.scan_back(from, to) {
            let (key, record) = pair?;
            published.extend(collection::read_publication(&record));
            let changes = collection::read_changes(&key, record);
            lists.push((key, changes.map_err(|_| corrupt("a list of changes"))?));
        }
        let mut storages = BTreeSet::new();
        for (key, (at, changes)) in lists {
            for change in changes {
                storages.insert(storage_of(&change.key));
                self.take_back(batch, at, &change)?;
            }
            batch.overlay.delete(key);
        }
        for storage in published {
            storages.insert(storage_of(&storage.start));
            self.take_back_publication(batch, &storage)?;
        }
        storages.into_iter().for_each(|storage| self.counts.write(batch, storage));
        // What is prepared earlier can still be decided, or is decided.
        for transaction in self.held.prepared_after(until) {
            let released = self.held.release(batch, transaction);
            released.map_err(|stop| match stop {
                Stop::Failed(failure) => failure,
                _ => corrupt("a held transaction"),
            })?;
        }
        self.main.held = self.held.len() as u32;
        let bounds = batch.layout.space_bounds(DECISIONS);
        let (from, to) = as_slices(&bounds);
        let decisions = batch.overlay.scan(from, to).collect::<Result<Vec<_>, _>>()?;
        for (key, record) in decisions {
            let decision = Decision::decode(record).map_err(|_| corrupt("a decision"))?;
            if matches!(decision, Decision::Committed { at, .. } if at > until) {
                batch.overlay.delete(key);
            }
        }
        // Later departures have later timestamps.
        self.main.clock = until.max(self.shards.last_departure());
        self.main.shared = self.main.shared.min(until);
        self.main.aside_until = self.main.aside_until.min(until);
        self.forget_time_marks(batch)?;
        // The first group may have been saved before the counter came so far.
        self.main.stamps.known = Timestamp(0);
        let common = self.main.decided.values_mut().chain(self.main.forgotten.values_mut());
        common.for_each(|at| *at = until.min(*at));
        self.recent = RecentChanges::from(self.main.clock);
        batch.hash.note("back", &until.0.to_be_bytes());
        Ok(())
    }

    /// Removes the ingested rows of a storage, after the later changes of them were taken back.
    fn take_back_publication(
        &mut self,
        batch: &mut Batch,
        storage: &Span,
    ) -> Result<(), StoreFailure> {
        let corrupt = |_| StoreFailure::CorruptState { group: batch.layout.group, record: "a row" };
        let mut keys = Vec::new();
        for space in [NOW, PIECES, ASIDE] {
            let bounds = key_layout::in_space(batch.layout, space, storage);
            let (from, to) = as_slices(&bounds);
            for pair in batch.overlay.scan(from, to) {
                let (key, record) = pair?;
                let size = Version::newest(&key, record).map_err(corrupt)?.size();
                self.counts.change(&key[PREFIX_LENGTH..], size, None);
                keys.push(key);
            }
        }
        keys.into_iter().for_each(|key| batch.overlay.delete(key));
        Ok(())
    }

    /// Gives a row back the version that was replaced.
    fn take_back(
        &mut self,
        batch: &mut Batch,
        at: Timestamp,
        change: &Change,
    ) -> Result<(), StoreFailure> {
        let group = batch.layout.group;
        let corrupt = |_| StoreFailure::CorruptState { group, record: "a row" };
        let now = key_layout::now(batch.layout, &change.key);
        let newest = self.newest_version(batch, &change.key, &now)?;
        // The rows of an old copy may be gone.
        let Some(newest) = newest.filter(|newest| newest.at == at) else { return Ok(()) };
        self.clear_aside(batch, &change.key, &newest);
        let past = key_layout::past(batch.layout, &change.key, change.replaced);
        let before = match change.replaced {
            Timestamp(0) => None,
            _ => batch.overlay.get(&past)?,
        };
        let value = |version: &Version| version.value.as_ref().map(Bytes::len);
        let restored = before.clone().map(Version::decode).transpose().map_err(corrupt)?;
        self.counts.change(&change.key, value(&newest), restored.as_ref().and_then(value));
        self.follow_pledge(&change.key, restored.as_ref().and_then(|it| it.value.as_ref()));
        match before {
            Some(before) => {
                batch.overlay.delete(past);
                batch.overlay.put(now, before);
            }
            None => batch.overlay.delete(now),
        }
        Ok(())
    }
}
