//! The machine of a group of rows, which checks and applies transactions.
//!
//! A commit gets the next timestamp and is taken whole or not at all. The replaced version of a row
//! moves aside, so that readers at an older timestamp still find it.

use crate::command::{Command, Outcome, get_writes, put_writes};
use crate::commit::{Commit, Parts, Read, Timestamp, Write, is_shared};
use crate::conflict_check::{RecentChanges, has_conflict};
use crate::fence::{FENCED, RepairCommand};
use crate::garbage::aside::{SettingAside, can_be_aside};
use crate::garbage::collection::{Change, Collection, encode_changes};
use crate::garbage::holds::Holds;
use crate::garbage::horizon_clock::{HorizonClock, Progress};
use crate::key_layout;
use crate::limits::{
    ASIDE_LEVEL, CHANGES_PER_PART, KEY_BYTES_MAX, MOVES_LEVEL, REFUSED_PARTS_LEVEL, REPAIR_LEVEL,
    RETENTION, STORAGE_BYTES,
};
use crate::lock_mark::is_lock_mark;
use crate::main_record::MainRecord;
use crate::pledges::{PledgeStep, Pledges, is_pledge};
use crate::refounding::Refounding;
use crate::reservations::Reservations;
use crate::row_counts::{RowCounts, storage_of};
use crate::shards::shard_table::ShardTable;
use crate::snapshot::{Parts as SnapshotRecords, Sink};
use crate::span::Span;
use crate::stages::{Blocks, Stages, is_among_layers};
use crate::time_marks::TimeMark;
use crate::two_phase::held_transactions::HeldTransactions;
use crate::version::Version;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use mutants::{Bug, Threshold, planted};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use store::codec::get_u64;
use store::{
    Batch, Caller, DecodeError, EngineSnapshot, Kind, Layout, LeaderSide, Machine, MachineKind,
    Needs, Parcel, Proposal, Shortage, SnapshotParts, SnapshotSink, StateView, Stop, StoreFailure,
    WriteBatch,
};

/// The number of this kind (`store::MachineKind::code`).
pub const CODE: u8 = 4;

/// The kind of groups that hold rows.
#[must_use]
pub fn kind() -> Kind {
    kind_with(RETENTION)
}

/// The same with another retention time, for tests: all members must have the same.
#[must_use]
pub fn kind_with(retention: Duration) -> Kind {
    Arc::new(RowKind { retention })
}

#[derive(Debug)]
struct RowKind {
    retention: Duration,
}

impl MachineKind for RowKind {
    fn code(&self) -> u8 {
        CODE
    }

    /// Leaders finish what clients have left behind, and send effects. Older members do so only if
    /// they serve clients.
    fn face(&self, feature_level: u32) -> Option<&'static str> {
        (feature_level < MOVES_LEVEL).then_some("postgres")
    }

    fn follows_writers(&self) -> bool {
        true
    }

    fn open(&self, view: &StateView) -> Result<Box<dyn Machine>, StoreFailure> {
        let main = MainRecord::decode(view.own_record().clone());
        let main = main.map_err(|_| view.corrupt("the main record of its rows"))?;
        let mut stages = Stages::open(view, &main.stages)?;
        if planted(Bug::ClaimsForgotten) {
            stages.forget_claims();
        }
        Ok(Box::new(RowMachine {
            recent: RecentChanges::from(main.clock),
            stages,
            pledges: Pledges::open(view, main.pledges.as_deref().unwrap_or_default())?,
            main,
            counts: RowCounts::open(view)?,
            held: HeldTransactions::open(view)?,
            shards: ShardTable::open(view)?,
            reservations: Reservations::open(view)?,
            holds: Holds::open(view)?,
            told: None,
            collection: Collection::new(),
            deleted_rows: 0,
            setting_aside: SettingAside::default(),
        }))
    }

    fn takes(&self, command: &Proposal) -> bool {
        command.of::<Command>().is_some()
    }

    fn encode_answer(&self, answer: &Parcel) -> Option<Bytes> {
        answer.open::<Outcome>().map(Outcome::encode)
    }

    fn decode_answer(&self, answer: Bytes) -> Result<Parcel, DecodeError> {
        Outcome::decode(answer).map(Parcel::new)
    }

    fn needs(&self, command: &Bytes) -> Result<Needs, DecodeError> {
        Command::decode(command.clone()).map(|command| store::Proposable::needs(&command))
    }

    fn gives_way_at(&self) -> Option<Shortage> {
        Some(Shortage::Tables)
    }

    fn revival_fence(&self, feature_level: u32) -> Option<Bytes> {
        let fence = Command::Repair(RepairCommand::Revived);
        (feature_level >= REPAIR_LEVEL).then(|| store::Proposable::to_bytes(&fence))
    }

    fn leader_side(&self) -> Box<dyn LeaderSide> {
        Box::new(HorizonClock::new(self.retention))
    }

    fn events_can_wait(&self) -> bool {
        true
    }

    fn snapshot_parts(&self) -> Box<dyn SnapshotParts> {
        Box::new(SnapshotRecords)
    }

    fn snapshot_sink(
        &self,
        layout: Layout,
        own: &Bytes,
    ) -> Result<Box<dyn SnapshotSink>, DecodeError> {
        MainRecord::decode(own.clone())?;
        Ok(Box::new(Sink { layout }))
    }
}

#[derive(Debug)]
pub(crate) struct RowMachine {
    pub(crate) main: MainRecord,
    pub(crate) recent: RecentChanges,
    pub(crate) counts: RowCounts,
    pub(crate) held: HeldTransactions,
    pub(crate) shards: ShardTable,
    pub(crate) reservations: Reservations,
    pub(crate) stages: Stages,
    pub(crate) pledges: Pledges,
    pub(crate) holds: Holds,
    /// The clock that the leader's side was told last.
    told: Option<Timestamp>,
    pub(crate) collection: Collection,
    /// Deletions that can be set aside, and that the leader's side was not told of.
    deleted_rows: usize,
    setting_aside: SettingAside,
}

/// Gathers the changes of one timestamp.
pub(crate) struct VersionWriter {
    pub(crate) at: Timestamp,
    /// The number of the next list of changes.
    part: u32,
    changes: Vec<Change>,
    storages: BTreeSet<[u8; STORAGE_BYTES]>,
}

impl RowMachine {
    pub(crate) fn execute(&mut self, batch: &mut Batch, command: Command) -> Result<Outcome, Stop> {
        Ok(match command {
            Command::Commit(commit) => self.commit(batch, commit, Timestamp(0))?,
            Command::Part { transaction, number, writes } => {
                let key = key_layout::part(batch.layout, transaction, number);
                self.keep_part(batch, key, &writes);
                Outcome::Done
            }
            Command::MoveHorizon(horizon) => {
                self.move_horizon(batch, horizon.min(self.main.clock));
                Outcome::Done
            }
            Command::SetAside(until) => {
                self.set_aside(batch, until);
                Outcome::Done
            }
            Command::Prepare { transaction, decided_in, participants, commit } => {
                self.prepare(batch, (transaction, decided_in), participants, commit)?
            }
            Command::Decide { transaction, start, at } => {
                self.decide(batch, transaction, start, at)?
            }
            Command::Resolve { transaction, at } => {
                self.resolve(batch, transaction, at)?;
                Outcome::Done
            }
            Command::Forget(transactions) => {
                self.forget(batch, &transactions)?;
                Outcome::Done
            }
            Command::Advance(clock) => {
                self.main.clock = self.main.clock.max(clock);
                batch.hash.note("advanced", &self.main.clock.0.to_be_bytes());
                Outcome::Done
            }
            Command::Hold { member, at, .. } => {
                self.hold_snapshot(batch, member, at);
                Outcome::Done
            }
            Command::Repair(command) => self.repair(batch, command)?,
            Command::Shard(command) => self.shard(batch, command)?,
            Command::Stage(command) => {
                let outcome = self.stage(batch, command)?;
                self.main.stages = self.stages.transactions();
                outcome
            }
            Command::Stamped(stamp, command) => self.apply_stamped(batch, stamp, *command)?,
            Command::ReserveStamps(above) => self.reserve_stamps(batch, above),
        })
    }

    /// The commit gets a timestamp above `floor`.
    pub(crate) fn commit(
        &mut self,
        batch: &mut Batch,
        commit: Commit,
        floor: Timestamp,
    ) -> Result<Outcome, Stop> {
        let (start, parts, stage) = (commit.start().max(floor), commit.parts, commit.stage);
        match self.check(batch, commit, &[])? {
            Ok(writes) => {
                parts.iter().for_each(|parts| self.reservations.end(batch, parts.transaction));
                let at = self.next_timestamp(start);
                self.write(batch, (at, 0), writes)?;
                if let Some(stage) = stage {
                    self.commit_stage(batch, stage.transaction, at)?;
                }
                Ok(Outcome::Committed(at))
            }
            Err(refused) => {
                drop_parts(batch, parts);
                Ok(refused)
            }
        }
    }

    /// Returns the lists of writes of a transaction that can commit now. `participants` are the
    /// groups that it has parts in, if there are several.
    pub(crate) fn check(
        &mut self,
        batch: &mut Batch,
        commit: Commit,
        participants: &[GroupId],
    ) -> Result<Result<Vec<Vec<Write>>, Outcome>, Stop> {
        let Commit { reads, writes, parts, stage } = commit;
        let number = parts.map(|parts| parts.transaction);
        let mut lists = vec![writes];
        let mut used = Vec::new();
        if let Some(Parts { transaction, count }) = parts {
            for number in 0..count {
                let key = key_layout::part(batch.layout, transaction, number);
                let Some(mut part) = batch.overlay.get(&key)? else {
                    return Ok(Err(Outcome::TooOld));
                };
                if get_u64(&mut part)? <= self.main.horizon.0 {
                    // Other members may have removed it.
                    return Ok(Err(Outcome::TooOld));
                }
                lists.push(get_writes(&mut part)?);
                used.push(key);
            }
        }
        let writes = || lists.iter().flatten();
        let step = PledgeStep::of(writes())?;
        let unclaimed = || reads.iter().filter(|read| !read.is_claim()).cloned().collect();
        let unclaimed: Option<Vec<Read>> = step.is_some().then(unclaimed);
        let checked = unclaimed.as_deref().unwrap_or(&reads);
        if checked.iter().any(|Read { since, .. }| *since < self.main.horizon) {
            return Ok(Err(Outcome::TooOld));
        }
        if writes().any(|write| write.key.len() > KEY_BYTES_MAX) {
            return Ok(Err(Outcome::KeyTooLong));
        }
        if !self.is_own(&reads, writes(), participants) {
            return Ok(Err(Outcome::Elsewhere));
        }
        let has_stages = !self.stages.is_empty();
        if has_conflict(batch, &self.recent, self.main.aside_until, checked)?
            || (has_stages && is_among_layers(Blocks::of_batch(batch), &self.stages, checked)?)
        {
            return Ok(Err(Outcome::Changed));
        }
        if let Some(holder) = self.held.meets(&reads, writes()) {
            return Ok(Err(Outcome::Held(holder)));
        }
        if let Some(refused) = self.meets_pledge(batch.layout.group, step.as_ref(), writes()) {
            return Ok(Err(refused));
        }
        // The holder of a reservation may wait for the pledge.
        let ends_pledge = matches!(step, Some(PledgeStep::End));
        if let Some(other) = self.reservations.meets(writes(), number).filter(|_| !ends_pledge) {
            return Ok(Err(self.reserved_by(batch, other)));
        }
        if has_stages && let Some(refused) = self.meets_stage(batch, stage, &reads, writes())? {
            return Ok(Err(refused));
        }
        if let Some(stage) = stage
            && let Some(refused) = self.check_stage(batch, stage, number, step.as_ref())?
        {
            return Ok(Err(refused));
        }
        used.into_iter().for_each(|key| batch.overlay.delete(key));
        Ok(Ok(lists))
    }

    /// Whether all rows are in this group, and all groups take part in a change of shared rows.
    fn is_own<'a>(
        &self,
        reads: &[Read],
        mut writes: impl Iterator<Item = &'a Write>,
        participants: &[GroupId],
    ) -> bool {
        if self.shards.is_empty() && self.main.groups.is_empty() {
            return true;
        }
        let is_whole = self.main.groups.iter().all(|group| participants.contains(group));
        reads.iter().all(|read| is_shared(&read.span.start) || self.shards.has(&read.span))
            && writes.all(|write| match is_shared(&write.key) {
                true => is_whole,
                false => is_pledge(&write.key) || self.shards.has(&Span::key(&write.key)),
            })
    }

    /// Above all snapshots that were ever read, so that none of them changes.
    pub(crate) fn next_timestamp(&mut self, start: Timestamp) -> Timestamp {
        if start > Timestamp(0) && planted(Bug::CommitIntoSnapshots) {
            let at = Timestamp(start.0 + 1);
            self.main.clock = at.max(self.main.clock);
            return at;
        }
        // The transaction may have read in other groups, whose clocks were ahead.
        self.main.clock = Timestamp(self.main.clock.max(start).0 + 1);
        self.main.clock
    }

    /// Writes rows at a timestamp, whose lists of changes begin with the number `part`.
    pub(crate) fn write(
        &mut self,
        batch: &mut Batch,
        (at, part): (Timestamp, u32),
        lists: Vec<Vec<Write>>,
    ) -> Result<(), Stop> {
        if !self.stages.is_empty() {
            lists.iter().try_for_each(|writes| self.fold_keys(batch, at, writes))?;
        }
        let mut writer = self.writer(batch, (at, part));
        for write in lists.into_iter().flatten() {
            if is_lock_mark(&write.key) {
                self.put_lock_mark(batch, &mut writer, write.key)?;
                continue;
            }
            let now = key_layout::now(batch.layout, &write.key);
            let before = self.newest_version(batch, &write.key, &now)?;
            if !changes_nothing(&write, before.as_ref()) {
                self.recent.add(at, &write.key);
            }
            self.put_version(batch, &mut writer, now, write, before);
        }
        self.finish(batch, writer);
        Ok(())
    }

    pub(crate) fn writer(&self, batch: &mut Batch, (at, part): (Timestamp, u32)) -> VersionWriter {
        batch.hash.note("commit", &at.0.to_be_bytes());
        VersionWriter { at, part, changes: Vec::new(), storages: BTreeSet::new() }
    }

    /// Replaces the newest version of a row by one at `now`.
    pub(crate) fn put_version(
        &mut self,
        batch: &mut Batch,
        writer: &mut VersionWriter,
        now: Bytes,
        write: Write,
        before: Option<Version>,
    ) {
        if changes_nothing(&write, before.as_ref()) {
            return;
        }
        let (Write { key, value }, at) = (write, writer.at);
        if is_shared(&key) {
            self.main.shared = self.main.shared.max(at);
        }
        self.follow_pledge(&key, value.as_ref());
        batch.hash.note("row", &key);
        batch.hash.absorb_bytes(value.as_deref().unwrap_or_default());
        batch.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        let size_before = before.as_ref().and_then(Version::size);
        self.counts.change(&key, size_before, value.as_ref().map(Bytes::len));
        writer.storages.insert(storage_of(&key));
        let replaced = before.as_ref().map_or(Timestamp(0), |before| before.at);
        before.iter().for_each(|before| self.clear_aside(batch, &key, before));
        if value.is_none() && batch.feature_level >= ASIDE_LEVEL && can_be_aside(&key) {
            self.deleted_rows += 1;
        }
        // A fold may come so late that no reader is left for the version that it replaces.
        if let Some(before) = before.filter(|_| at > self.main.horizon) {
            let past = key_layout::past(batch.layout, &key, before.at);
            batch.overlay.put(past, before.encode());
        }
        let (replaced_another, may_be_deleted) = (replaced > Timestamp(0), value.is_none());
        let version = Version { at, value, replaced_another, is_ingested: false };
        batch.overlay.put(now, version.encode());
        writer.changes.push(Change { key, replaced, may_be_deleted });
        if Threshold::ChangesPerPart.is_reached(writer.changes.len(), CHANGES_PER_PART) {
            self.put_changes(batch, (at, writer.part), &mut writer.changes);
            writer.part += 1;
        }
    }

    pub(crate) fn finish(&mut self, batch: &mut Batch, writer: VersionWriter) {
        let VersionWriter { at, part, mut changes, storages } = writer;
        if !changes.is_empty() {
            self.put_changes(batch, (at, part), &mut changes);
        }
        storages.into_iter().for_each(|storage| self.counts.write(batch, storage));
    }

    pub(crate) fn put_changes(
        &mut self,
        batch: &mut Batch,
        (at, part): (Timestamp, u32),
        changes: &mut Vec<Change>,
    ) {
        let key = key_layout::changes(batch.layout, at, part);
        batch.overlay.put(key, encode_changes(changes, batch.feature_level));
        changes.clear();
        self.collection.on_list(at, part);
        self.setting_aside.on_list(at, part);
    }

    fn move_horizon(&mut self, batch: &mut Batch, proposed: Timestamp) {
        let horizon = self.holds.limit(batch, proposed);
        if proposed <= self.main.horizon {
            return;
        }
        if horizon > self.main.horizon {
            self.main.horizon = horizon;
            self.collection.begin();
            batch.hash.note("horizon", &horizon.0.to_be_bytes());
        }
        self.reservations.end_until(batch, proposed);
    }

    fn keep_part(&mut self, batch: &mut Batch, key: Bytes, writes: &[Write]) {
        // Its age decides when it is given up.
        self.main.clock.0 += 1;
        let mut record = BytesMut::new();
        record.put_u64(self.main.clock.0);
        put_writes(&mut record, writes);
        batch.hash.note("part", &record);
        batch.bytes += record.len();
        batch.overlay.put(key, record.freeze());
    }
}

/// Whether it deletes a row that is not there. That counts for a shared row: a group that joined
/// later never had it. A lock mark is such a deletion, and counts too.
fn changes_nothing(write: &Write, before: Option<&Version>) -> bool {
    write.value.is_none()
        && before.and_then(Version::size).is_none()
        && !is_shared(&write.key)
        && !is_lock_mark(&write.key)
}

/// Drops the parts of a refused transaction. Another attempt logs its own.
pub(crate) fn drop_parts(batch: &mut Batch, parts: Option<Parts>) {
    if let Some(Parts { transaction, count }) = parts
        && batch.feature_level >= REFUSED_PARTS_LEVEL
    {
        for number in 0..count {
            batch.overlay.delete(key_layout::part(batch.layout, transaction, number));
        }
    }
}

impl Machine for RowMachine {
    fn apply(
        &mut self,
        batch: &mut Batch,
        _: Option<&Caller>,
        command: Bytes,
    ) -> Result<Parcel, Stop> {
        let command = Command::decode(command)?;
        if !self.main.repair.admits(&command) {
            return Err(FENCED.into());
        }
        let before = TimeMark::of(&self.main);
        let outcome = self.execute(batch, command)?;
        self.mark_time(batch, before);
        self.main.held = self.held.len() as u32;
        Ok(Parcel::new(outcome))
    }

    fn refound(&mut self, batch: &mut Batch, how: &Parcel) -> Result<(), StoreFailure> {
        self.main.count_restore(batch.feature_level);
        match how.open::<Refounding>() {
            Some(refounding) => self.become_new(batch, refounding),
            None => Ok(()),
        }
    }

    fn record(&self) -> Bytes {
        self.main.encode()
    }

    fn events_for_leader(&mut self) -> Option<Parcel> {
        let (clock, deleted_rows) = (self.main.clock, std::mem::take(&mut self.deleted_rows));
        let has_events = self.told.replace(clock) != Some(clock) || deleted_rows > 0;
        has_events.then(|| Parcel::new(Progress { clock, deleted_rows }))
    }

    fn background_step(
        &mut self,
        state: &dyn EngineSnapshot,
        layout: Layout,
        budget: usize,
    ) -> Result<Option<WriteBatch>, StoreFailure> {
        let (state, MainRecord { horizon, aside_until, .. }) = ((state, layout), &self.main);
        // One step does not do both: it could set a record aside that it also removes.
        let changed = if self.collection.has_work() {
            let horizon = self.stages.collectable(*horizon);
            self.collection.step(state, (horizon, *aside_until), &self.shards, budget)?
        } else {
            self.setting_aside.step(state, (*horizon, *aside_until), budget)?
        };
        Ok((!changed.changes.is_empty()).then_some(changed))
    }

    fn has_background_work(&self) -> bool {
        self.collection.has_work() || self.setting_aside.has_work(self.main.aside_until)
    }
}
