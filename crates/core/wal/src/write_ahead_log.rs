//! Write-Ahead Log: the public interface of the log, and how its batches are written.
//!
//! Used by PostgreSQL, InnoDB, etcd, TigerBeetle and nearly every database. The host appends
//! records, which the log collects into batches. It writes one batch at a time by default, and one
//! sync makes a whole batch durable.
//!
//! Invariants: batches become durable in the order in which they were appended; each batch starts
//! on its own block, and a synced block is never written again; after a failed write the log
//! writes nothing more. Not here: the files (`segmented_log`), when old files are released
//! (`low_water_mark`), the start of the log (`recovery`).

use crate::batch_buffer::{Blocks, SpareBuffers};
use crate::batch_codec::{BATCH_HEADER_BYTES, BatchHeader};
use crate::group_log::GroupLog;
use crate::limits::{WalConfig, round_up_to_block};
use crate::log_reader::ReadPlan;
use crate::low_water_mark::LowWaterMark;
use crate::queued_batch::QueuedBatch;
use crate::record_codec::{self, RECORD_HEADER_BYTES, RecordHeader, RecordKind};
use crate::segment_header::{PreviousEnd, SEGMENT_HEADER_BYTES, SegmentHeader};
use crate::segmented_log::{Placement, SegmentedLog};
use crate::{
    AppendToken, Damage, Disk, DiskCompletion, DiskError, DiskOp, DiskToken, FileId, GroupState,
    Record, WalError, WalEvent,
};
use bytes::Bytes;
use clocks::{GroupId, LogIndex};
use std::collections::{BTreeMap, VecDeque};

/// The shared log of one node core.
#[derive(Debug)]
pub struct Wal {
    pub(crate) config: WalConfig,
    /// The entries of each group, including those in queued batches.
    pub(crate) groups: BTreeMap<GroupId, GroupLog>,
    /// The state of each group, as of the last batch whose write was started.
    pub(crate) states: BTreeMap<GroupId, GroupState>,
    pub(crate) low_water: LowWaterMark,
    pub(crate) segmented: SegmentedLog,
    pub(crate) damage: Option<Damage>,
    pub(crate) next_sequence: u64,
    /// The last durable batch.
    pub(crate) synced: u64,
    /// The low-water mark in the last durable batch.
    pub(crate) durable_oldest: u64,
    /// The newest written batch that contains the state of a group.
    pub(crate) state_sequence: u64,
    /// Batches that are not written yet, oldest first. New records go into the last one.
    pub(crate) queue: VecDeque<QueuedBatch>,
    /// Batches that are being written, oldest first.
    pub(crate) in_flight: VecDeque<WrittenBatch>,
    pub(crate) spare: SpareBuffers,
    pub(crate) operations: BTreeMap<DiskToken, Operation>,
    pub(crate) next_operation: u64,
    pub(crate) next_append: u64,
    pub(crate) failed: Option<WalError>,
}

/// A batch whose write has been submitted.
#[derive(Debug)]
pub(crate) struct WrittenBatch {
    pub(crate) sequence: u64,
    pub(crate) bytes: Bytes,
    /// Reused once the write is complete.
    memory: Bytes,
    through: Option<AppendToken>,
    oldest: u64,
    done: bool,
}

/// The purpose of a disk operation.
#[derive(Debug)]
pub(crate) enum Operation {
    /// Writes a batch.
    Write { sequence: u64 },
    /// Creates the next segment.
    Allocate,
    /// Deletes a released file.
    Remove,
    /// Reads entries for the host.
    Read(ReadPlan),
}

impl Wal {
    /// Index of the group's first entry. Earlier ones were released or replaced by a snapshot.
    #[must_use]
    pub fn first_index(&self, group: GroupId) -> LogIndex {
        self.groups.get(&group).map_or(0, GroupLog::start) + 1
    }

    /// Index of the group's last entry, including queued ones. `first_index - 1` if there is none.
    #[must_use]
    pub fn last_index(&self, group: GroupId) -> LogIndex {
        self.groups.get(&group).map_or(0, GroupLog::last)
    }

    /// Number of segments that hold batches.
    #[must_use]
    pub fn segments(&self) -> usize {
        self.segmented.len()
    }

    /// Bytes of all files of the log, including prepared and recycled ones.
    #[must_use]
    pub fn disk_bytes(&self) -> u64 {
        self.segmented.disk_bytes()
    }

    /// Bytes of the files that hold batches. Unlike [`Wal::disk_bytes`], this falls whenever a
    /// segment is released.
    #[must_use]
    pub fn live_bytes(&self) -> u64 {
        self.segmented.live_bytes()
    }

    /// Whether the disk has no space for the next segment.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.segmented.is_full()
    }

    /// Whether no batch is queued and no disk operation is in progress.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.operations.is_empty()
    }

    /// The damage that the log is marked with. The mark ends once `clear_damage` is written.
    #[must_use]
    pub fn damage(&self) -> Option<&Damage> {
        self.damage.as_ref()
    }

    /// Queues `records` in this order. `flush` starts their write. After a crash, the log may
    /// contain only a prefix of them.
    ///
    /// # Panics
    /// If an entry leaves a gap or replaces a released one, or a payload exceeds
    /// [`MAX_PAYLOAD_BYTES`](crate::MAX_PAYLOAD_BYTES).
    pub fn append(&mut self, records: Vec<Record>) -> AppendToken {
        let token = self.next_append_token();
        for record in &records {
            let full = |batch: &QueuedBatch| !batch.has_room(record, self.config.max_batch_bytes);
            if self.queue.back().is_none_or(full) {
                self.open_batch();
            }
            let batch = self.queue.back_mut().expect("just opened");
            let bytes = batch.push(record);
            match record {
                Record::State { group, .. } => {
                    self.groups.entry(*group).or_default();
                }
                Record::Entry { group, entry } => {
                    let log = self.groups.entry(*group).or_default();
                    log.append(entry.position.index, batch.sequence, bytes);
                }
                Record::Reset { group, start } => {
                    self.groups.entry(*group).or_default().reset(*start);
                }
            }
        }
        self.end_append(token)
    }

    /// Ends the damage mark, because the member has recovered the lost entries from others.
    pub fn clear_damage(&mut self) -> AppendToken {
        let token = self.next_append_token();
        if self.queue.is_empty() {
            self.open_batch();
        }
        self.queue.back_mut().expect("just opened").push_damage_cleared();
        self.end_append(token)
    }

    /// Queues the state of every group once more, so that no vote is lost with older batches that
    /// are corrupt. Returns false, and queues nothing, while newer states may wait in the queue.
    pub fn repeat_states(&mut self) -> bool {
        let may = self.queue.is_empty();
        if may {
            let record = |(group, state): (&GroupId, &GroupState)| Record::State {
                group: *group,
                state: state.clone(),
            };
            self.append(self.states.iter().map(record).collect());
        }
        may
    }

    /// Writes all queued records, in as few batches as the limits allow. If too many writes are in
    /// flight, this happens when one of them completes. If the disk was full, tries again to create
    /// the next segment.
    pub fn flush(&mut self, disk: &mut dyn Disk) {
        if !self.queue.is_empty() {
            self.segmented.retry();
        }
        self.go_on(disk);
    }

    fn go_on(&mut self, disk: &mut dyn Disk) {
        if self.failed.is_some() {
            return;
        }
        self.write_batches(disk);
        if self.segmented.wants_next() {
            self.allocate(0, disk);
        }
    }

    /// A disk operation completed. Starts the operations that were waiting for it.
    ///
    /// # Errors A failed write or sync, or a corrupt read. The log cannot continue: every later
    /// call returns the same error.
    ///
    /// # Panics
    /// If no operation with this token is in progress.
    pub fn handle_completion(
        &mut self,
        completion: DiskCompletion,
        disk: &mut dyn Disk,
    ) -> Result<Vec<WalEvent>, WalError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let operation = self.operations.remove(&completion.token);
        let operation = operation.expect("the disk completed an operation that is not under way");
        let events = self.complete(operation, completion.result, disk);
        match events {
            Ok(events) => {
                self.go_on(disk);
                Ok(events)
            }
            Err(error) => {
                self.failed = Some(error.clone());
                Err(error)
            }
        }
    }

    /// The group no longer needs its entries below index `below`. They cannot be read from now on.
    /// A segment is released once no group needs it.
    pub fn release(&mut self, group: GroupId, below: LogIndex, disk: &mut dyn Disk) {
        let log = self.groups.entry(group).or_default();
        log.release(below.saturating_sub(1).min(log.last()));
        self.go_on(disk);
    }

    /// Tries again to create the next segment, because the disk may have space again.
    pub fn retry_full(&mut self, disk: &mut dyn Disk) {
        self.segmented.retry();
        self.go_on(disk);
    }

    /// Grows whenever the log needs another segment.
    #[must_use]
    pub fn next_segment_number(&self) -> u64 {
        self.segmented.next_number()
    }

    /// Deletes one of the released segments that wait for reuse, if there are more than `kept`.
    pub fn remove_recycled_segment(&mut self, kept: usize, disk: &mut dyn Disk) {
        if let Some(operation) = self.segmented.remove_recycled(kept) {
            self.submit(Operation::Remove, operation, disk);
        }
    }

    fn next_append_token(&mut self) -> AppendToken {
        self.next_append += 1;
        AppendToken(self.next_append)
    }

    fn open_batch(&mut self) {
        self.queue.push_back(QueuedBatch::within(self.spare.take(), self.next_sequence));
        self.next_sequence += 1;
    }

    /// Assigns the append to the last queued batch, with which it becomes durable.
    fn end_append(&mut self, token: AppendToken) -> AppendToken {
        if self.queue.is_empty() {
            self.open_batch();
        }
        self.queue.back_mut().expect("just opened").through = Some(token);
        token
    }

    fn write_batches(&mut self, disk: &mut dyn Disk) {
        while self.in_flight.len() < self.config.writes_in_flight {
            if self.queue.is_empty() {
                if !self.mark_waits() {
                    return;
                }
                self.open_batch();
            }
            match self.place_next_batch() {
                Placement::Current => {}
                // The new segment's header names the end of the old one, so all writes to the
                // old one must be complete.
                Placement::Next if self.in_flight.is_empty() => {}
                Placement::Next => return,
                Placement::Wait { .. } if self.let_mark_go_first() => {}
                Placement::Wait { segment_len } => {
                    self.allocate(segment_len, disk);
                    return;
                }
            }
            self.write_next_batch(disk);
        }
    }

    /// On a full disk, only a new low-water mark may be able to free space. If so, puts a batch
    /// with the mark before the waiting one. Every segment reserves the room for such a batch.
    fn let_mark_go_first(&mut self) -> bool {
        let marks = (self.groups.len() * RECORD_HEADER_BYTES) as u64;
        let bare_mark = BATCH_HEADER_BYTES as u64 + marks;
        let fits = self.segmented.placement(bare_mark, 0, 0) == Placement::Current;
        if !self.segmented.is_full() || !fits || !self.mark_waits() {
            return false;
        }
        let place = self.queue.front().expect("a batch waits").sequence;
        for batch in &mut self.queue {
            batch.sequence += 1;
        }
        for log in self.groups.values_mut() {
            log.make_room_for_batch(place);
        }
        self.next_sequence += 1;
        self.queue.push_front(QueuedBatch::new(place));
        true
    }

    /// Whether segments can be released once a batch names the new low-water mark.
    fn mark_waits(&mut self) -> bool {
        self.note_released();
        self.low_water.needed(self.segmented.current().0) > self.low_water.oldest()
    }

    /// Moves the released positions into the low-water mark. Skips a group while a queued batch
    /// still writes entries below its position: the mark on disk must never include entries that
    /// are written after it.
    fn note_released(&mut self) {
        for (&group, log) in &self.groups {
            let queued =
                |batch: &QueuedBatch| batch.floor(group).is_some_and(|floor| floor <= log.start());
            let is_new = log.start() > self.low_water.released(group);
            if is_new && !self.queue.iter().any(queued) {
                self.low_water.release(group, log.start());
            }
        }
    }

    /// Where the oldest queued batch can be written. Every segment reserves room for one batch that
    /// only moves the low-water mark, so that a full disk can always be freed.
    fn place_next_batch(&self) -> Placement {
        let batch = self.queue.front().expect("the caller has seen it");
        let marks = (self.groups.len() * RECORD_HEADER_BYTES) as u64;
        let len = batch.len() as u64 + marks;
        let bare_mark = BATCH_HEADER_BYTES as u64 + marks;
        let only_moves_mark = batch.is_empty() && batch.through.is_none();
        let kept = if only_moves_mark { 0 } else { round_up_to_block(bare_mark) };
        self.segmented.placement(len, kept, self.opening_len())
    }

    /// Upper bound for the length of a new segment's header, in bytes.
    fn opening_len(&self) -> u64 {
        let states: usize =
            self.states.values().map(|state| RECORD_HEADER_BYTES + state.0.len()).sum();
        (SEGMENT_HEADER_BYTES + states + self.groups.len() * RECORD_HEADER_BYTES) as u64
    }

    fn write_next_batch(&mut self, disk: &mut dyn Disk) {
        let opening = match self.place_next_batch() {
            Placement::Next => self.open_next_segment(),
            _ => Vec::new(),
        };
        let mut batch = self.queue.pop_front().expect("the caller has seen it");
        let (segment, offset) = self.segmented.current();
        let holds_state = !batch.states.is_empty();
        let header = BatchHeader {
            incarnation: segment,
            offset,
            base_sequence: self.segmented.base_sequence(),
            sequence: batch.sequence,
            synced: self.synced,
            oldest: self.take_in(&mut batch, segment),
            state_sequence: self.state_sequence,
            body_len: 0,
            records: 0,
        };
        if holds_state {
            self.state_sequence = batch.sequence;
        }
        let through = batch.through;
        let bytes = batch.seal(header);
        self.segmented.push_batch(header.sequence, bytes.len() as u64);

        let (Blocks { mut data, memory }, opening_len) = (bytes.into_blocks(), opening.len());
        if opening_len > 0 {
            data = [&opening[..], &data].concat().into();
        }
        self.in_flight.push_back(WrittenBatch {
            sequence: header.sequence,
            bytes: data.slice(opening_len..),
            memory,
            through,
            oldest: header.oldest,
            done: false,
        });
        let operation = Operation::Write { sequence: header.sequence };
        let offset = offset - opening_len as u64;
        self.submit(operation, DiskOp::WriteSync { file: FileId(segment), offset, data }, disk);
    }

    /// Opens the next segment, which must be ready. Returns its first blocks, which are not written
    /// yet.
    fn open_next_segment(&mut self) -> Vec<u8> {
        let (previous, end) = self.segmented.current();
        let (number, len) = self.segmented.take_next();
        let base_sequence = self.queue.front().expect("a batch asked for it").sequence;
        let sequence = base_sequence - 1;
        let header = SegmentHeader {
            incarnation: number,
            base_sequence,
            previous: Some(PreviousEnd { segment: previous, end, sequence }),
            oldest: self.low_water.oldest(),
            damage: self.damage.clone(),
            state_sequence: self.state_sequence,
        };
        let data = encode_opening(&header, &self.states, &self.low_water, self.groups.keys());
        self.low_water.open(number);
        self.segmented.open(number, len, base_sequence, data.len() as u64);
        data
    }

    /// Updates the log's state when the write of `batch` starts. If segments can be released, adds
    /// the released positions to the batch. Returns the low-water mark for its header.
    fn take_in(&mut self, batch: &mut QueuedBatch, segment: u64) -> u64 {
        self.low_water.on_batch(segment, &batch.touched);
        self.states.extend(std::mem::take(&mut batch.states));
        if batch.clears_damage {
            self.damage = None;
        }
        self.note_released();
        let needed = self.low_water.needed(segment);
        if needed > self.low_water.oldest() {
            self.low_water.advance(needed);
            batch.extend(|buffer| self.low_water.encode(self.groups.keys().copied(), buffer));
        }
        self.low_water.oldest()
    }

    fn allocate(&mut self, len: u64, disk: &mut dyn Disk) {
        for operation in self.segmented.allocate(len) {
            let kind = match operation {
                DiskOp::Remove { .. } => Operation::Remove,
                _ => Operation::Allocate,
            };
            self.submit(kind, operation, disk);
        }
    }

    pub(crate) fn submit(&mut self, kind: Operation, operation: DiskOp, disk: &mut dyn Disk) {
        self.next_operation += 1;
        let token = DiskToken(self.next_operation);
        self.operations.insert(token, kind);
        disk.submit(token, operation);
    }

    fn complete(
        &mut self,
        operation: Operation,
        result: Result<Bytes, DiskError>,
        disk: &mut dyn Disk,
    ) -> Result<Vec<WalEvent>, WalError> {
        match (operation, result) {
            (Operation::Allocate, Err(DiskError::Full)) => {
                let is_new = self.segmented.on_full();
                Ok(is_new.then_some(WalEvent::Full).into_iter().collect())
            }
            (_, Err(error)) => Err(WalError::Disk(error)),
            (Operation::Write { sequence }, Ok(_)) => Ok(self.on_written(sequence, disk)),
            (Operation::Allocate, Ok(_)) => {
                self.segmented.on_allocated();
                Ok(Vec::new())
            }
            (Operation::Remove, Ok(_)) => {
                self.segmented.retry();
                Ok(Vec::new())
            }
            (Operation::Read(plan), Ok(bytes)) => self.on_read(plan, &bytes, disk),
        }
    }

    /// Batches count as durable in their order, even if the disk completes them in another order.
    fn on_written(&mut self, sequence: u64, disk: &mut dyn Disk) -> Vec<WalEvent> {
        let written = self.in_flight.iter_mut().find(|batch| batch.sequence == sequence);
        written.expect("its write was in flight").done = true;
        let mut through = None;
        while self.in_flight.front().is_some_and(|batch| batch.done) {
            let batch = self.in_flight.pop_front().expect("just seen");
            assert!(batch.sequence > self.synced, "batches become durable in order");
            self.synced = batch.sequence;
            through = batch.through.or(through);
            self.durable_oldest = batch.oldest;
            drop(batch.bytes);
            self.spare.give_back(batch.memory);
        }
        self.retire(disk);
        through.map(|through| WalEvent::Durable { through }).into_iter().collect()
    }

    /// Releases the files that no group needs and no read uses.
    pub(crate) fn retire(&mut self, disk: &mut dyn Disk) {
        for operation in self.segmented.retire(self.durable_oldest) {
            self.submit(Operation::Remove, operation, disk);
        }
    }
}

/// Encodes the first blocks of a segment.
pub(crate) fn encode_opening<'a>(
    header: &SegmentHeader,
    states: &BTreeMap<GroupId, GroupState>,
    low_water: &LowWaterMark,
    groups: impl Iterator<Item = &'a GroupId>,
) -> Vec<u8> {
    let mut opening = Vec::new();
    let mut records = low_water.encode(groups.copied(), &mut opening);
    for (&group, state) in states {
        let header = RecordHeader::mark(RecordKind::State, group, 0);
        record_codec::encode(&mut opening, &header, &state.0);
        records += 1;
    }
    header.encode(&opening, records)
}
