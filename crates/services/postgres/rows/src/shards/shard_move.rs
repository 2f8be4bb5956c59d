//! Key-Range Partitions: rows move from one group to another while transactions use them.
//!
//! The mover sends these commands; each can be repeated, by the same mover or by another one:
//!
//! 1. The new group *expects* the rows, and the mover brings a copy. Transactions go on at the old
//!    group, so the mover brings what has changed since, until that is little.
//! 2. The old group lets the rows *depart*: it takes no new transaction on them. This entry is the
//!    moment of the move, and its timestamp names the move from then on. What is prepared there by
//!    then is resolved there.
//! 3. The mover brings the last changes, and the new group *owns* the rows.
//! 4. The old group removes its copy once no transaction can read it.
//!
//! Rows keep their timestamps and their older versions, so readers do not notice the move, and
//! commits are checked against changes from before it.
//!
//! A mover can be late by several moves. So a group compares the timestamp of the departure with
//! that of its own last one: rows that came and went on do not come again.
//!
//! Invariants: at most one group takes transactions on a row. The old copy stays until the new
//! group owns the rows. A row's departures have growing timestamps. No row that arrives is newer
//! than the group's clock, so a later commit has a list of changes of its own.

use crate::command::Outcome;
use crate::commit::Timestamp;
use crate::conflict_check::RecentChanges;
use crate::garbage::collection::Change;
use crate::key_layout;
use crate::limits::{self, FIXED_STORAGES, GROUPS_MAX, SHARDS_MAX};
use crate::pledges::is_pledge;
use crate::row_machine::RowMachine;
use crate::shards::shard_command::{MovedRow, ShardCommand, StorageCount};
use crate::shards::shard_table::Place;
use crate::span::Span;
use crate::version::Version;
use bytes::Bytes;
use std::collections::BTreeMap;
use store::{Batch, EngineSnapshot, Stop, as_slices};

impl RowMachine {
    pub(crate) fn shard(
        &mut self,
        batch: &mut Batch,
        command: ShardCommand,
    ) -> Result<Outcome, Stop> {
        match command {
            ShardCommand::Join(group) => {
                if !self.main.groups.contains(&group) {
                    if self.main.groups.len() >= GROUPS_MAX {
                        return Ok(Outcome::Elsewhere);
                    }
                    self.main.groups.push(group);
                    batch.hash.note("joined", &group.0.to_be_bytes());
                }
            }
            ShardCommand::Begin(at) => {
                self.main.clock = self.main.clock.max(at);
                self.main.horizon = self.main.horizon.max(at);
                batch.hash.note("begun", &at.0.to_be_bytes());
            }
            ShardCommand::Expect { span, id } => {
                // After a restore, a group may fold rows that turned out not to be its own.
                return Ok(match self.stage_in(batch, &span)? {
                    Some(_) => Outcome::Elsewhere,
                    None => self.expect(batch, &span, id),
                });
            }
            ShardCommand::Arrive { id, rows } => return self.arrive(batch, id, rows),
            ShardCommand::Depart { span, to } => {
                return Ok(match self.stage_in(batch, &span)? {
                    Some(stage) => Outcome::Staged(stage),
                    None => self.depart(batch, &span, to),
                });
            }
            ShardCommand::Clear { span, id } => return self.clear(batch, &span, id),
            ShardCommand::Own { span, id, since, clock, horizon, counts } => {
                if self.shards.had_after(&span, since) {
                    // This command was repeated, or another mover was faster.
                    return Ok(Outcome::Done);
                }
                let pieces = self.shards.pieces(&span);
                let had_some = pieces.iter().any(|(piece, _)| self.shards.had_after(piece, since));
                if had_some || !self.expects(&span, id) {
                    return Ok(Outcome::Elsewhere);
                }
                self.place(batch, &span, Place::Here { since });
                self.main.clock = self.main.clock.max(clock);
                self.main.horizon = self.main.horizon.max(horizon);
                self.collection.begin();
                // It does not hold the changes that have arrived.
                self.recent = RecentChanges::from(self.main.clock);
                for (storage, count) in counts {
                    self.counts.add(storage, count);
                    self.counts.write(batch, storage);
                }
            }
            ShardCommand::Leave { span, since, counts } => {
                self.leave(batch, &span, since, &counts);
            }
            ShardCommand::Reserve { transaction, spans } => {
                return Ok(self.reserve(batch, transaction, spans));
            }
            ShardCommand::Release { transaction, renewed } => {
                self.release(batch, transaction, renewed);
            }
        }
        Ok(Outcome::Done)
    }

    fn place(&mut self, batch: &mut Batch, span: &Span, place: Place) {
        self.shards.set(batch, span, place);
        self.main.places += 1;
    }

    fn expects(&self, span: &Span, id: u128) -> bool {
        let pieces = self.shards.pieces(span);
        let is_expected = |place: &Option<Place>| match place {
            Some(Place::Arriving { id: expected, .. }) => *expected == id,
            _ => false,
        };
        pieces.iter().all(|(_, place)| is_expected(place))
    }

    fn expect(&mut self, batch: &mut Batch, span: &Span, id: u128) -> Outcome {
        let is_taken = |(_, place): &(Span, Option<Place>)| match place {
            // The first group has what never moved.
            None => !self.main.groups.is_empty(),
            Some(Place::Here { .. } | Place::Away { has_arrived: false, .. }) => true,
            Some(Place::Arriving { .. } | Place::Away { .. }) => false,
        };
        let pieces = self.shards.pieces(span);
        let has_room = self.shards.len() + pieces.len() + 2 < SHARDS_MAX;
        if is_fixed(span, batch.feature_level) || !has_room || pieces.iter().any(is_taken) {
            return Outcome::Elsewhere;
        }
        for (piece, before) in pieces {
            // Whoever looks for the rows still has to find where they went.
            let gone = match before {
                Some(Place::Away { to, since, .. }) => Some((to, since)),
                Some(Place::Arriving { gone, .. }) => gone,
                Some(Place::Here { .. }) | None => None,
            };
            self.place(batch, &piece, Place::Arriving { id, gone });
        }
        Outcome::Done
    }

    /// Members have removed more or less of them already.
    fn clear(&mut self, batch: &mut Batch, span: &Span, id: u128) -> Result<Outcome, Stop> {
        if !self.expects(span, id) {
            return Ok(Outcome::Elsewhere);
        }
        remove_versions(batch, span)?;
        Ok(Outcome::Done)
    }

    fn arrive(
        &mut self,
        batch: &mut Batch,
        id: u128,
        rows: Vec<MovedRow>,
    ) -> Result<Outcome, Stop> {
        if rows.iter().any(|row| !is_pledge(&row.key) && !self.expects(&Span::key(&row.key), id)) {
            return Ok(Outcome::Elsewhere);
        }
        let mut changes: BTreeMap<Timestamp, Vec<Change>> = BTreeMap::new();
        if batch.feature_level >= limits::MOVES_LEVEL {
            let versions = rows.iter().flat_map(|row| &row.versions);
            let newest = versions.map(|version| version.at).max().unwrap_or_default();
            self.main.clock = self.main.clock.max(newest);
        }
        // A member may have removed it already, or not.
        let horizon = self.main.horizon;
        let is_gone = |known: &Version| known.value.is_none() && known.at <= horizon;
        for MovedRow { key, versions } in rows {
            self.collection.on_arrival(&key);
            let now = key_layout::now(batch.layout, &key);
            let mut known = self.newest_version(batch, &key, &now)?;
            known.iter().for_each(|known| self.clear_aside(batch, &key, known));
            if known.as_ref().is_some_and(is_gone) {
                known = None;
                // Without the deletion, readers would find what was there before.
                forget_past(batch, &key)?;
            }
            let after = known.as_ref().map_or(Timestamp(0), |known| known.at);
            let mut newest = known;
            for version in versions.into_iter().filter(|version| version.at > after) {
                batch.hash.note("arrived", &key);
                batch.hash.absorb_bytes(&version.encode());
                batch.bytes += key.len() + version.value.as_ref().map_or(0, Bytes::len);
                let replaced = newest.as_ref().map_or(Timestamp(0), |before| before.at);
                if let Some(before) = &newest {
                    let past = key_layout::past(batch.layout, &key, before.at);
                    batch.overlay.put(past, before.encode());
                }
                let may_be_deleted = version.value.is_none();
                let change = Change { key: key.clone(), replaced, may_be_deleted };
                changes.entry(version.at).or_default().push(change);
                // In this group, a list of changes names it.
                let (replaced_another, is_ingested) = (newest.is_some(), false);
                newest = Some(Version { replaced_another, is_ingested, ..version });
            }
            if let Some(newest) = newest {
                self.follow_pledge(&key, newest.value.as_ref());
                batch.overlay.put(now, newest.encode());
            }
        }
        for (at, mut changes) in changes {
            let part = self.next_part(batch, at)?;
            self.put_changes(batch, (at, part), &mut changes);
        }
        Ok(Outcome::Done)
    }

    fn depart(&mut self, batch: &mut Batch, span: &Span, to: clocks::GroupId) -> Outcome {
        if self.shards.departure(span, to).is_some() {
            return Outcome::Done;
        }
        if is_fixed(span, batch.feature_level)
            || !self.shards.has(span)
            || self.shards.len() + 2 >= SHARDS_MAX
        {
            return Outcome::Elsewhere;
        }
        // Later than the arrival of the rows.
        self.main.clock.0 += 1;
        let since = self.main.clock;
        self.place(batch, span, Place::Away { to, since, has_arrived: false });
        Outcome::Done
    }

    fn leave(&mut self, batch: &mut Batch, span: &Span, left: Timestamp, counts: &[StorageCount]) {
        let place = self.shards.place(span);
        let Some(Place::Away { to, since, has_arrived: false }) = place else { return };
        if since != left {
            return;
        }
        self.place(batch, span, Place::Away { to, since, has_arrived: true });
        for (storage, count) in counts {
            self.counts.take(*storage, *count);
            self.counts.write(batch, *storage);
        }
        self.collection.on_old_copy(since);
    }

    /// The number of the next list of changes at a timestamp.
    pub(crate) fn next_part(&self, batch: &Batch, at: Timestamp) -> Result<u32, Stop> {
        let bounds = key_layout::changes_at(batch.layout, at);
        let (from, to) = as_slices(&bounds);
        let last = batch.overlay.scan_back(from, to).next().transpose()?;
        Ok(last.and_then(|(key, _)| key_layout::part_of_changes(&key)).map_or(0, |part| part + 1))
    }
}

/// Removes all versions of these rows.
pub(crate) fn remove_versions(batch: &mut Batch, span: &Span) -> Result<(), Stop> {
    for bounds in key_layout::of_span(batch.layout, span) {
        let (from, to) = as_slices(&bounds);
        let keys = batch.overlay.scan(from, to).map(|pair| pair.map(|(key, _)| key));
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        keys.into_iter().for_each(|key| batch.overlay.delete(key));
    }
    Ok(())
}

/// Removes the replaced versions of a row.
fn forget_past(batch: &mut Batch, key: &[u8]) -> Result<(), Stop> {
    let bounds = key_layout::past_until(batch.layout, key, Timestamp(u64::MAX));
    let (from, to) = as_slices(&bounds);
    let past = batch.overlay.scan(from, to).map(|pair| pair.map(|(key, _)| key));
    let past = past.collect::<Result<Vec<_>, _>>()?;
    past.into_iter().for_each(|key| batch.overlay.delete(key));
    Ok(())
}

/// Whether some of these rows stay in the first group.
fn is_fixed(span: &Span, feature_level: u32) -> bool {
    let sequences = Span::prefix(&limits::SEQUENCE_STORAGE.to_be_bytes());
    let has_only_sequences = sequences.start <= span.start && span.end <= sequences.end;
    span.start[..] < FIXED_STORAGES.to_be_bytes()[..]
        && !(has_only_sequences && feature_level >= limits::HOMES_LEVEL)
}
