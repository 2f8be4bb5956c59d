//! Repair: gives a range exactly one owner, whatever its groups have of it.
//!
//! After a restore, a forced new cluster or a revived group, the groups are at different moments of
//! their history. One rule serves all of them: the complete copy of the latest move goes on. If
//! there is none, the range begins empty, and the map names it as lost. New ranges begin this way.
//!
//! 1. Every group seals the range. No step of an earlier move is taken after that.
//! 2. The group with the best copy reopens it, and the others drop theirs.
//! 3. The map gets the owner.
//!
//! Sealed copies do not change, so two controllers choose the same one. A repair is also safe in a
//! sound cluster: it only pauses the range.

use crate::groups::{self, CORE, Unserved, catch_up, change_map, slot_groups, take_steps};
use crate::limits::MAP_TIMEOUT;
use clocks::GroupId;
use cluster::{RangePlace, Settled, SlotCommand, SlotMap};
use redis_commands::ranges::{self, RangeRecord, Step, slots_of};
use std::collections::{BTreeMap, BTreeSet};
use store::StoreFailure;
use structures::Reader;
use tasks::{Host, join};

/// Carries out the repairs that the map lists.
pub(crate) async fn repair(host: &dyn Host, map: &SlotMap) -> Result<(), Unserved> {
    let mut repairs: BTreeMap<u64, Vec<u8>> = BTreeMap::new();
    for (range, place) in map.places() {
        place
            .repair()
            .into_iter()
            .for_each(|number| repairs.entry(number).or_default().push(range));
    }
    for (number, ranges) in repairs {
        repair_ranges(host, map, number, ranges).await?;
    }
    Ok(())
}

type Steps = BTreeMap<GroupId, Vec<(u8, Step)>>;

/// What the groups have of the ranges after these steps, by range.
async fn take_all(
    host: &dyn Host,
    steps: Steps,
) -> Result<BTreeMap<u8, Vec<(GroupId, RangeRecord)>>, Unserved> {
    let in_group = |(group, steps): (GroupId, Vec<(u8, Step)>)| async move {
        let ranges: Vec<u8> = steps.iter().map(|(range, _)| *range).collect();
        (group, ranges, take_steps(host, group, false, steps).await)
    };
    let mut records: BTreeMap<u8, Vec<_>> = BTreeMap::new();
    for (group, ranges, stepped) in
        join::all(steps.into_iter().map(in_group).collect::<Vec<_>>()).await
    {
        for (range, stepped) in ranges.into_iter().zip(stepped?) {
            records.entry(range).or_default().push((group, stepped.record));
        }
    }
    Ok(records)
}

async fn repair_ranges(
    host: &dyn Host,
    map: &SlotMap,
    number: u64,
    ranges: Vec<u8>,
) -> Result<(), Unserved> {
    let seals: Vec<_> = ranges.iter().map(|range| (*range, Step::Seal { number })).collect();
    let in_all = slot_groups(host)?.into_iter().map(|group| (group, seals.clone())).collect();
    let sealed = take_all(host, in_all).await?;
    let highest = sealed.values().flatten().map(|(_, record)| record.attempt.number).max();
    if let Some(above) = highest.filter(|highest| *highest > number) {
        return renumber(host, number, ranges, above).await;
    }
    let (mut reopened, mut dropped) = (Steps::new(), Steps::new());
    for (range, records) in sealed {
        let complete = records.iter().filter(|(_, record)| record.is_complete());
        let best = complete.clone().max_by_key(|(group, record)| (record.since, *group));
        let to = best.map_or(map.place(range).owner, |(group, _)| *group);
        reopened.entry(to).or_default().push((range, Step::Reopen { number }));
        for (other, _) in complete.filter(|(group, _)| *group != to) {
            dropped.entry(*other).or_default().push((range, Step::Drop { number, to }));
        }
    }
    let (mut settled, mut lost) = (Vec::new(), Vec::new());
    for (range, records) in take_all(host, reopened).await? {
        let (owner, record) = records[0];
        if record.since != number || !record.is_complete() {
            return Err(Unserved::Superseded);
        }
        if record.is_new && map.place(range).since > 0 {
            lost.push(range);
        }
        settled.push(Settled { range, owner, is_new: record.is_new });
    }
    for run in lost.chunk_by(|range, next| next - range == 1) {
        let (first, last) = (*slots_of(run[0]).start(), *slots_of(run[run.len() - 1]).end());
        tracing::error!("no group has the keys of the slots {first}-{last}: they begin empty");
    }
    take_all(host, dropped).await?;
    Ok(change_map(host, SlotCommand::Settle { number, ranges: settled }).await?)
}

/// A group knows a higher number than this repair. Either the repair is over, or group 0 has lost
/// a part of its history.
async fn renumber(
    host: &dyn Host,
    number: u64,
    mut ranges: Vec<u8>,
    above: u64,
) -> Result<(), Unserved> {
    host.barrier_within(CORE, MAP_TIMEOUT).await?;
    let map = groups::map(host)?;
    ranges.retain(|range| map.as_ref().and_then(|map| map.place(*range).repair()) == Some(number));
    if !ranges.is_empty() {
        change_map(host, SlotCommand::Doubt { ranges, above }).await?;
    }
    Ok(())
}

/// Has those ranges repaired in which a group disagrees with the map. A group that was revived from
/// an old copy may lack a range, or have one that has left. Each new leader checks this.
pub(crate) async fn audit(host: &dyn Host, group: GroupId) -> Result<(), Unserved> {
    host.barrier_within(CORE, MAP_TIMEOUT).await?;
    let Some(map) = groups::map(host)? else { return Ok(()) };
    catch_up(host, group).await?;
    let records = host.read(move |engine| ranges::records(&Reader::open(engine, group)?)).await;
    let records = records.ok_or(Unserved::Superseded)??;
    let is_wrong = |(range, place): &(u8, &RangePlace)| {
        disagrees(place, group, &records.get(range).copied().unwrap_or_default())
    };
    let ranges: Vec<u8> = map.places().filter(is_wrong).map(|(range, _)| range).collect();
    if !ranges.is_empty() {
        tracing::warn!(%group, ranges = ranges.len(), "a group disagrees with the map of slots");
        change_map(host, SlotCommand::Doubt { ranges, above: 0 }).await?;
    }
    Ok(())
}

/// The record is read after the map, so it may know of later moves.
fn disagrees(place: &RangePlace, group: GroupId, record: &RangeRecord) -> bool {
    if place.repair().is_some() {
        return false;
    }
    if group == place.owner {
        let has_arrived = record.since == place.since && record.is_complete();
        return !has_arrived && record.attempt.number <= place.since;
    }
    let is_source = place.moving().is_some_and(|moving| moving.from == group);
    !is_source && !record.is_absent() && record.since <= place.since
}

/// The ranges that have had keys, and of which none of these groups has a complete copy.
///
/// # Errors
/// If a state cannot be read.
pub fn without_copy(map: &SlotMap, groups: &[Reader]) -> Result<Vec<u8>, StoreFailure> {
    let mut complete = BTreeSet::new();
    for reader in groups {
        let records = ranges::records(reader)?.into_iter();
        complete.extend(records.filter(|(_, record)| record.is_complete()).map(|(range, _)| range));
    }
    let begun = map.places().filter(|(_, place)| place.since > 0).map(|(range, _)| range);
    Ok(begun.filter(|range| !complete.contains(range)).collect())
}
