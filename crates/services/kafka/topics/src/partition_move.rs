//! A partition moves to another group while producers and consumers use it.
//!
//! As in Kafka's reassignments, the new place first gets a copy, and takes over once it has
//! everything. The steps, each of which can be repeated by the same mover or by another one
//! (`coordinators::PartitionMover`):
//!
//! 1. The old group notes that the partition is being *copied*. The mover brings the batches.
//! 2. When little is missing, the old group *closes* the partition: it takes no new transaction,
//!    and as soon as none is open, nothing.
//! 3. The mover brings the rest, and the producers' last batches, so that a batch that comes again
//!    is known in the new group, too. Then the new group *owns* the partition.
//! 4. The consistent core tells clients the new place, and the old group deletes its copy.
//!
//! Invariants: at most one of the groups takes records. The new group takes over with exactly what
//! the old one had. Leader epochs only grow, since clients ignore an older one.

use crate::command::{Command, Outcome};
use crate::key_layout::{self, ABORTED, BATCHES, PRODUCERS};
use crate::limits::{COPIED_BYTES, INTRODUCED_AT_ONCE};
use crate::move_command::{Aborted, MoveCommand};
use crate::partition::{Partition, Presence};
use crate::partition_codec::{decode_partition, decode_producer};
use crate::reader::Reader;
use crate::record_batch::BatchHeader;
use crate::topic_machine::{TopicMachine, put_partition, put_producer};
use bytes::Bytes;
use mutants::Threshold;
use store::codec::{get_i64, get_u64};
use store::{Batch, DecodeError, PREFIX_LENGTH, Stop, StoreFailure, as_slices};

/// The epochs in the new group begin so far above the last one in the old group, whose leader may
/// change until clients know the new place.
const EPOCHS_BETWEEN: i64 = 1000;

impl TopicMachine {
    pub(crate) fn run_move(
        &mut self,
        batch: &mut Batch,
        command: MoveCommand,
    ) -> Result<Outcome, Stop> {
        let (MoveCommand::Copy(id)
        | MoveCommand::Close(id)
        | MoveCommand::Arrive { partition: id, .. }
        | MoveCommand::Introduce { partition: id, .. }
        | MoveCommand::Own { partition: id, .. }) = command;
        if self.dropped.contains(&id) {
            return Ok(Outcome::Fenced);
        }
        match command {
            MoveCommand::Copy(_) => {
                let partition = self.partitions.entry(id).or_default();
                if matches!(partition.presence, Presence::Here | Presence::Closing) {
                    partition.presence = Presence::Copied;
                    note(batch, id, partition);
                }
                return Ok(Outcome::Done);
            }
            MoveCommand::Close(_) => return Ok(self.close(batch, id)),
            MoveCommand::Arrive { from, batches, aborted, at_ms, .. } => {
                self.arrive(batch, (id, from), (&batches, at_ms), &aborted)?;
            }
            MoveCommand::Introduce { producers, .. } => {
                if self.is_arriving(id) {
                    for (producer, state) in producers {
                        let state = decode_producer(state)?;
                        put_producer(batch, (id, producer), &state);
                        batch.hash.note("producer arrived", &producer.to_be_bytes());
                        self.producers.insert((id, producer), state);
                    }
                }
                return Ok(Outcome::Done);
            }
            MoveCommand::Own { from, start, end, forgotten, epoch, .. } => {
                if let Some(partition) = self.partitions.get_mut(&id)
                    && partition.presence == Presence::Arriving
                    && partition.end == from
                    && from <= end
                {
                    let first = i64::from(epoch) + EPOCHS_BETWEEN;
                    let more = first.saturating_sub_unsigned(batch.position.term.0).max(0);
                    partition.epochs_before = i32::try_from(more).unwrap_or(i32::MAX);
                    partition.presence = Presence::Here;
                    (partition.end, partition.forgotten) = (end, forgotten);
                    note(batch, id, partition);
                    self.trim(batch, id, start);
                }
            }
        }
        Ok(self.partitions.get(&id).map_or(Outcome::Fenced, |partition| Outcome::Arrived {
            end: partition.end,
            is_whole: partition.presence != Presence::Arriving,
            epochs_before: partition.epochs_before,
        }))
    }

    fn is_arriving(&self, id: u64) -> bool {
        self.partitions.get(&id).is_some_and(|known| known.presence == Presence::Arriving)
    }

    fn close(&mut self, batch: &mut Batch, id: u64) -> Outcome {
        let partition = self.partitions.entry(id).or_default();
        let is_quiet = partition.transactions.is_empty();
        let next = if is_quiet { Presence::Gone } else { Presence::Closing };
        if partition.presence != Presence::Gone && partition.presence != next {
            partition.presence = next;
            note(batch, id, partition);
        }
        if is_quiet { Outcome::Done } else { Outcome::Busy }
    }

    /// Appends batches with the offsets and epochs that they have.
    fn arrive(
        &mut self,
        batch: &mut Batch,
        (id, from): (u64, u64),
        (batches, at_ms): (&[Bytes], i64),
        aborted: &[Aborted],
    ) -> Result<(), Stop> {
        let new = || Partition { presence: Presence::Arriving, ..Partition::default() };
        let partition = self.partitions.entry(id).or_insert_with(new);
        if partition.presence != Presence::Arriving || partition.end != from {
            // Another mover has brought them.
            return Ok(());
        }
        for records in batches {
            let unreadable = |_| DecodeError("a batch that arrives has no header");
            let header = BatchHeader::read(records).map_err(unreadable)?;
            if header.base_offset < partition.end {
                continue;
            }
            // Compaction leaves gaps.
            partition.end = header.base_offset;
            let epoch = header.leader_epoch;
            batch.bytes += records.len();
            batch.hash.note("batch arrived", &records[..crate::HEADER_BYTES]);
            let closed = partition.append(&header, epoch, at_ms);
            let key = key_layout::within(batch.layout, BATCHES, id, partition.end - 1);
            batch.overlay.put(key, records.clone());
            if let Some(segment) = closed {
                crate::topic_machine::put_segment(batch, id, &segment);
            }
        }
        for Aborted { marker, producer, first, stable } in aborted {
            let key = key_layout::aborted(batch.layout, id, *marker, *producer);
            batch.overlay.put(key, [first.to_be_bytes(), stable.to_be_bytes()].concat().into());
        }
        note(batch, id, partition);
        Ok(())
    }
}

fn note(batch: &mut Batch, id: u64, partition: &Partition) {
    batch.hash.absorb(id, 0);
    batch.hash.absorb(partition.end, 1);
    batch.hash.note("partition moves", &[partition.presence as u8]);
    put_partition(batch, id, partition);
}

/// A part of a partition, for its new place.
#[derive(Clone, Debug)]
pub struct CopiedPart {
    pub command: Command,
    /// Size of its batches.
    pub bytes: usize,
    /// The offset after its last record.
    pub until: u64,
}

impl Reader {
    /// The next part of a copy, from `arrived` on: batches of a limited size.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn copy(
        &self,
        (id, to): (u64, u64),
        arrived: u64,
        at_ms: i64,
    ) -> Result<CopiedPart, StoreFailure> {
        let bytes = Threshold::CopiedRecordBytes.of(COPIED_BYTES);
        let fetched = self.fetch(id, arrived, u64::MAX, bytes)?;
        // Batches are small beside a shrunk limit, so a full part has nearly all its bytes.
        Threshold::CopiedRecordBytes.crossed_if(fetched.bytes > bytes - bytes / 8);
        let last = fetched.batches.last().and_then(|batch| BatchHeader::read(batch).ok());
        let until = last.map_or(arrived, |last| last.last_offset() + 1);
        let layout = self.view.layout();
        let bounds = key_layout::from(layout, ABORTED, id, arrived);
        let (first, end) = as_slices(&bounds);
        let mut aborted = Vec::new();
        for pair in self.view.snapshot().scan(first, end) {
            let (key, mut record) = pair?;
            let mut key = key.slice(PREFIX_LENGTH + 8..);
            let read = || {
                let (marker, producer) = (get_u64(&mut key)?, get_i64(&mut key)?);
                let (first, stable) = (get_u64(&mut record)?, get_u64(&mut record)?);
                Ok(Aborted { marker, producer, first, stable })
            };
            let one: Result<Aborted, DecodeError> = { read }();
            let one = one.map_err(|_| self.view.corrupt("an aborted transaction"))?;
            if one.marker >= until {
                break;
            }
            aborted.push(one);
        }
        let (batches, from) = (fetched.batches, arrived);
        let arrive = MoveCommand::Arrive { partition: to, from, batches, aborted, at_ms };
        Ok(CopiedPart { command: Command::Move(arrive), bytes: fetched.bytes, until })
    }

    /// Some of the producers that a partition remembers, from an id on, for its new place. Also
    /// returns the id to go on with. `None`: there are no more.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn introduce(
        &self,
        id: u64,
        to: u64,
        from: u64,
    ) -> Result<Option<(Command, u64)>, StoreFailure> {
        let bounds = key_layout::from(self.view.layout(), PRODUCERS, id, from);
        let (first, last) = as_slices(&bounds);
        let read = |pair: Result<store::Pair, store::EngineError>| {
            let (key, state) = pair?;
            Ok((key_layout::number(&key).unwrap_or_default().cast_signed(), state))
        };
        let most = Threshold::IntroducedProducers.of(INTRODUCED_AT_ONCE);
        let producers = self.view.snapshot().scan(first, last).take(most).map(read);
        let producers = producers.collect::<Result<Vec<_>, StoreFailure>>()?;
        Threshold::IntroducedProducers.crossed_if(producers.len() == most);
        let Some((last, _)) = producers.last() else { return Ok(None) };
        let next = last.cast_unsigned() + 1;
        Ok(Some((Command::Move(MoveCommand::Introduce { partition: to, producers }), next)))
    }

    /// Whether the group has all records of a partition that has moved there. Of one that is still
    /// on its way, it may know nothing yet.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn is_whole(&self, id: u64) -> Result<bool, StoreFailure> {
        let key = key_layout::partition(self.view.layout(), key_layout::PARTITIONS, id);
        let Some(record) = self.view.snapshot().get(&key)? else { return Ok(false) };
        let partition = decode_partition(record).map_err(|_| self.view.corrupt("a partition"))?;
        Ok(partition.presence != Presence::Arriving)
    }
}
