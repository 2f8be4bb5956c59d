//! The machine of a group of partitions, which applies its commands.
//!
//! All decisions depend only on the entry and the state, so all members assign the same offsets to
//! the same batches. Deleted records disappear at once for readers. The machine removes them from
//! the engine later, a few at a time. A partition's id is the subject that its consumers wait for.

use crate::command::{
    Append, Appended, Command, CommittedOffset, Compaction, Marker, Outcome, Producer, Refusal,
    TopicPartition,
};
use crate::committed_offset::{committed_at, put_offset};
use crate::compaction::{Compactions, Step, encode_job};
use crate::key_layout::{self, BATCHES, KEPT, OF_PARTITION, PARTITIONS, PRODUCERS, SEGMENTS};
use crate::limits::{OFFSETS_IN_ORDER_LEVEL, PRODUCERS_MAX};
use crate::partition::{ClosedSegment, Partition, Presence};
use crate::partition_codec::{
    decode_partition, decode_producer, encode_partition, encode_producer, encode_segment,
};
use crate::producer_state::{ProducerState, Verdict};
use crate::producer_table::ProducerTable;
use crate::record_batch::{BatchHeader, HEADER_BYTES, marker_batch, place_batch};
use crate::refounding::Refounding;
use crate::snapshot::RECORDS;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, Term};
use mutants::{Bug, Threshold, planted};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::codec::get_i64;
use store::{
    Batch, Caller, DecodeError, EngineSnapshot, Kind, Layout, Machine, MachineKind, Needs,
    PREFIX_LENGTH, Parcel, Proposable, Proposal, SnapshotParts, SnapshotSink, StateView, Stop,
    StoreFailure, Subject, WriteBatch, as_slices,
};

/// The number of this kind (`store::MachineKind::code`).
pub const CODE: u8 = 3;

/// Approximate size of the deleted batches that one step of background work reads, in bytes.
const CLEANING_BYTES: usize = 4 << 20;

/// The kind of groups that hold partitions.
#[must_use]
pub fn kind() -> Kind {
    Arc::new(TopicKind)
}

#[derive(Debug)]
struct TopicKind;

impl MachineKind for TopicKind {
    fn code(&self) -> u8 {
        CODE
    }

    /// Producers and consumers talk to the leaders of their partitions.
    fn face(&self, _: u32) -> Option<&'static str> {
        Some("kafka")
    }

    fn open(&self, view: &StateView) -> Result<Box<dyn Machine>, StoreFailure> {
        Ok(Box::new(TopicMachine::open(view)?))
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
        Command::decode(command.clone()).map(|command| command.needs())
    }

    fn snapshot_parts(&self) -> Box<dyn SnapshotParts> {
        Box::new(RECORDS)
    }

    fn snapshot_sink(
        &self,
        layout: Layout,
        own: &Bytes,
    ) -> Result<Box<dyn SnapshotSink>, DecodeError> {
        ProducerIds::decode(own)?;
        Ok(RECORDS.sink(layout))
    }
}

/// The bits of a producer's id below those of its group.
const GROUP_SHIFT: u32 = 40;

/// The machine's main record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProducerIds {
    /// The number of producer ids assigned.
    pub(crate) assigned: i64,
    /// How many of them an older cluster assigned or may have assigned, from whose data this one
    /// began.
    pub(crate) inherited: i64,
}

impl ProducerIds {
    pub(crate) fn decode(own: &Bytes) -> Result<ProducerIds, DecodeError> {
        if own.is_empty() {
            return Ok(ProducerIds::default());
        }
        let mut own = own.clone();
        let ids = ProducerIds { assigned: get_i64(&mut own)?, inherited: get_i64(&mut own)? };
        if own.is_empty() { Ok(ids) } else { Err(DecodeError("a counter is too long")) }
    }

    /// Whether no older cluster can have assigned this id. All groups skip as many ids when a
    /// cluster begins with older data, so their numbers can be compared. Where that is not enough,
    /// a producer counts as an old one.
    fn is_new(self, id: i64) -> bool {
        id & ((1 << GROUP_SHIFT) - 1) > self.inherited
    }

    /// The id with this number. The high bits are the group's id, so that two groups never assign
    /// the same one.
    pub(crate) fn id(group: GroupId, number: i64) -> i64 {
        (i64::from(group.0) << GROUP_SHIFT) + number
    }
}

#[derive(Debug, Default)]
pub(crate) struct TopicMachine {
    pub(crate) partitions: BTreeMap<u64, Partition>,
    pub(crate) producers: ProducerTable,
    /// Deleted partitions. Their ids are never used again.
    pub(crate) dropped: BTreeSet<u64>,
    pub(crate) producer_ids: ProducerIds,
    /// Partitions with deleted records that may still be in the engine. The value says where to
    /// continue: an index into [`OF_PARTITION`], and a number in that space.
    to_clean: BTreeMap<u64, (usize, u64)>,
    /// For each partition, the offset before which all deleted records are removed from the engine.
    cleaned: BTreeMap<u64, u64>,
    /// For each partition, bytes of batches that were removed from the engine.
    freed: BTreeMap<u64, u64>,
    compactions: Compactions,
}

impl TopicMachine {
    fn open(view: &StateView) -> Result<TopicMachine, StoreFailure> {
        let corrupt = |what| move |_: DecodeError| view.corrupt(what);
        let own = ProducerIds::decode(view.own_record());
        let own = own.map_err(corrupt("a counter of producers"))?;
        let mut machine = TopicMachine { producer_ids: own, ..TopicMachine::default() };
        each(view, key_layout::DROPPED, |key, is_clean| {
            machine.dropped.insert(number_at(key, 0));
            if is_clean.is_empty() {
                machine.to_clean.insert(number_at(key, 0), (0, 0));
            }
            Ok(())
        })?;
        each(view, PARTITIONS, |key, record| {
            let partition = decode_partition(record).map_err(corrupt("a partition"))?;
            if partition.start > 0 {
                machine.to_clean.insert(number_at(key, 0), (0, 0));
            }
            machine.partitions.insert(number_at(key, 0), partition);
            Ok(())
        })?;
        each(view, key_layout::FREED, |key, record| {
            machine.freed.insert(number_at(key, 0), number_at(&record, 0));
            Ok(())
        })?;
        each(view, key_layout::COMPACTIONS, |key, record| {
            let loaded = machine.compactions.load((number_at(key, 0), number_at(key, 8)), record);
            loaded.map_err(corrupt("a compaction"))
        })?;
        each(view, PRODUCERS, |key, record| {
            let producer = decode_producer(record).map_err(corrupt("a producer"))?;
            let (partition, id) = (number_at(key, 0), number_at(key, 8).cast_signed());
            // Producers of deleted partitions are only waiting for their removal.
            if !machine.dropped.contains(&partition) && !planted(Bug::ProducersForgotten) {
                machine.producers.insert((partition, id), producer);
            }
            Ok(())
        })?;
        Ok(machine)
    }

    fn append(
        &mut self,
        batch: &mut Batch,
        append: &Append,
        at_ms: i64,
    ) -> Result<Result<Appended, Refusal>, Stop> {
        let header =
            BatchHeader::read(&append.batch).map_err(|_| DecodeError("a batch has no header"))?;
        if self.dropped.contains(&append.partition) {
            return Ok(Err(Refusal::Deleted));
        }
        let known = self.partitions.get(&append.partition);
        if known.is_some_and(|known| !known.presence.is_open()) && !planted(Bug::PartitionLeftOpen)
        {
            return Ok(Err(Refusal::Moved));
        }
        let start = known.map_or(0, |known| known.start);
        if header.is_idempotent() {
            let at = (append.partition, header.producer_id);
            let forgotten = self.partitions.get(&append.partition).map_or(-1, |one| one.forgotten);
            // A restored partition may have known any producer of the old cluster, but no new one.
            let is_new = forgotten == i64::MAX && self.producer_ids.is_new(header.producer_id);
            let may_be_forgotten = header.producer_id <= forgotten && !is_new;
            match ProducerState::judge(self.producers.get(&at), &header, may_be_forgotten) {
                Ok(Verdict::Append) => {}
                Ok(Verdict::Known(offset)) => return Ok(Ok(Appended { offset, start })),
                Err(refusal) => return Ok(Err(refusal)),
            }
            let partition = self.partitions.entry(append.partition).or_default();
            let is_open = partition.transactions.contains_key(&header.producer_id);
            if header.is_transactional() != is_open {
                return Ok(Err(Refusal::InvalidTransactionState));
            }
        }
        let offset = self.write(batch, append.partition, (&append.batch, &header), at_ms);
        if header.is_idempotent() {
            self.make_room(batch, append.partition, header.producer_id);
            let at = (append.partition, header.producer_id);
            let state = self.producers.update(at, |state| state.appended(&header, offset, at_ms));
            put_producer(batch, at, state);
        }
        Ok(Ok(Appended { offset, start }))
    }

    /// Appends a batch to a partition, and returns its offset.
    fn write(
        &mut self,
        batch: &mut Batch,
        id: u64,
        (records, header): (&Bytes, &BatchHeader),
        at_ms: i64,
    ) -> u64 {
        let partition = self.partitions.entry(id).or_default();
        let (offset, epoch) = (partition.end, partition.epoch_in(batch.position.term));
        let placed = place_batch(records, offset, epoch);
        batch.hash.absorb(id, 0);
        batch.hash.note("batch", &placed[..HEADER_BYTES]);
        batch.bytes += placed.len();
        let closed = partition.append(header, epoch, at_ms);
        let key = key_layout::within(batch.layout, BATCHES, id, partition.end - 1);
        batch.overlay.put(key, placed);
        if let Some(segment) = closed {
            put_segment(batch, id, &segment);
        }
        put_partition(batch, id, partition);
        offset
    }

    pub(crate) fn trim(&mut self, batch: &mut Batch, id: u64, start: u64) {
        let partition = self.partitions.get_mut(&id);
        let Some(partition) = partition.filter(|known| known.presence.is_open()) else { return };
        if partition.trim(start) {
            batch.hash.absorb(id, 1);
            batch.hash.note("start", &partition.start.to_be_bytes());
            put_partition(batch, id, partition);
            self.to_clean.insert(id, (0, self.cleaned.get(&id).copied().unwrap_or_default()));
        }
    }

    fn drop_partition(&mut self, batch: &mut Batch, id: u64) {
        if !self.dropped.insert(id) {
            return;
        }
        batch.hash.note("partition dropped", &id.to_be_bytes());
        let layout = batch.layout;
        batch.overlay.put(key_layout::partition(layout, key_layout::DROPPED, id), Bytes::new());
        self.partitions.remove(&id);
        batch.changes.add(Subject(id));
        batch.overlay.delete(key_layout::partition(layout, PARTITIONS, id));
        self.producers.remove_partition(id);
        self.compactions.drop_partition(batch, id);
        if self.freed.remove(&id).is_some() {
            batch.overlay.delete(key_layout::partition(layout, key_layout::FREED, id));
        }
        self.to_clean.insert(id, (0, 0));
    }

    fn compact(&mut self, batch: &mut Batch, compaction: &Compaction, at_ms: i64) {
        let partition = self.partitions.get_mut(&compaction.partition);
        let is_here = |known: &&mut Partition| known.presence == Presence::Here;
        let Some(partition) = partition.filter(is_here) else { return };
        let stable_end = partition.last_stable_offset();
        let Some(job) = compaction.job(partition.compacted_until, stable_end, at_ms) else {
            return;
        };
        partition.compacted_until = job.until;
        batch.hash.absorb(compaction.partition, 3);
        batch.hash.note("compaction", &encode_job(&job));
        put_partition(batch, compaction.partition, partition);
        self.compactions.add(batch, compaction.partition, job);
    }

    /// Makes room for a new producer. If the partition remembers too many, it forgets the one that
    /// wrote longest ago.
    fn make_room(&mut self, batch: &mut Batch, partition: u64, newcomer: i64) {
        let is_known = self.producers.get(&(partition, newcomer)).is_some();
        if is_known || self.producers.count(partition) < PRODUCERS_MAX {
            return;
        }
        let open = self.partitions.get(&partition).map(|partition| &partition.transactions);
        let is_open = |id: &i64| open.is_some_and(|open| open.contains_key(id));
        let oldest = self.producers.oldest_first(partition).find(|id| !is_open(id));
        if let Some(oldest) = oldest.map(|id| (partition, id)) {
            self.producers.remove(&oldest);
            batch.hash.note("producer gives way", &oldest.1.to_be_bytes());
            let key = key_layout::within(batch.layout, PRODUCERS, partition, oldest.1 as u64);
            batch.overlay.delete(key);
            if let Some(known) = self.partitions.get_mut(&partition) {
                known.forgotten = known.forgotten.max(oldest.1);
                put_partition(batch, partition, known);
            }
        }
    }

    fn admit(&mut self, batch: &mut Batch, id: u64, (producer, sequence): (Producer, i32)) {
        let partition = self.partitions.get(&id);
        let is_open = partition.is_none_or(|known| known.presence.is_open());
        let known = self.producers.get(&(id, producer.id));
        let is_new = known.is_none_or(|known| {
            known.batches.is_empty() && known.expects.is_none() && known.epoch <= producer.epoch
        });
        if self.dropped.contains(&id) || !is_open || !is_new {
            return;
        }
        self.make_room(batch, id, producer.id);
        let state = self.producers.update((id, producer.id), |state| {
            state.begin_epoch(producer.epoch);
            state.expects = Some(sequence);
        });
        batch.hash.absorb(id, 0);
        batch.hash.note("producer admitted", &producer.id.to_be_bytes());
        batch.hash.note("expects", &sequence.to_be_bytes());
        put_producer(batch, (id, producer.id), state);
    }

    fn forget_producers(&mut self, batch: &mut Batch, since_ms: i64) {
        let partitions = &mut self.partitions;
        self.producers.retain(|&(partition, producer), state| {
            let known = partitions.get(&partition);
            let is_kept = state.at_ms >= since_ms
                || known.is_some_and(|known| {
                    known.transactions.contains_key(&producer) || !known.presence.is_open()
                });
            if !is_kept {
                batch.hash.absorb(partition, 2);
                batch.hash.note("producer forgotten", &producer.to_be_bytes());
                let key = key_layout::within(batch.layout, PRODUCERS, partition, producer as u64);
                batch.overlay.delete(key);
                if let Some(known) = partitions.get_mut(&partition) {
                    known.forgotten = known.forgotten.max(producer);
                    put_partition(batch, partition, known);
                }
            }
            is_kept
        });
    }

    fn begin_transaction(
        &mut self,
        batch: &mut Batch,
        (producer, term): (Producer, Term),
        partitions: &[u64],
    ) -> Outcome {
        let is_newer = |partition: &u64| {
            let known = self.producers.get(&(*partition, producer.id));
            known.is_some_and(|known| known.epoch > producer.epoch || known.coordinator > term.0)
        };
        if partitions.iter().any(is_newer) {
            return Outcome::Fenced;
        }
        let is_leaving = |partition: &u64| {
            let known = self.partitions.get(partition);
            known.is_some_and(|known| match known.presence {
                Presence::Here | Presence::Copied => false,
                Presence::Closing => !known.transactions.contains_key(&producer.id),
                Presence::Gone | Presence::Arriving => true,
            })
        };
        if partitions.iter().any(is_leaving) {
            return Outcome::Busy;
        }
        for &id in partitions {
            if self.dropped.contains(&id) {
                continue;
            }
            self.make_room(batch, id, producer.id);
            let state = self.producers.update((id, producer.id), |state| {
                state.begin_epoch(producer.epoch);
                state.coordinator = term.0;
            });
            put_producer(batch, (id, producer.id), state);
            let partition = self.partitions.entry(id).or_default();
            let end = partition.end;
            partition.transactions.entry(producer.id).or_insert(end);
            batch.hash.absorb(id, 3);
            batch.hash.note("transaction", &producer.id.to_be_bytes());
            put_partition(batch, id, partition);
        }
        Outcome::Done
    }

    fn end_transaction(&mut self, batch: &mut Batch, marker: &Marker) -> Result<(), Stop> {
        let Producer { id, epoch } = marker.producer;
        for &partition in &marker.partitions {
            let known = self.partitions.get(&partition);
            // No transaction is open in a partition that has left.
            if self.dropped.contains(&partition)
                || known.is_some_and(|known| !known.presence.is_open())
            {
                continue;
            }
            // Even a late marker makes its producer known.
            let producer = self.producers.update((partition, id), |_| ());
            // The marker is late, from an earlier coordinator or producer. Its transaction has
            // already ended.
            if producer.epoch > epoch || producer.coordinator > marker.term.0 {
                continue;
            }
            let producer = self.producers.update((partition, id), |producer| {
                producer.coordinator = marker.term.0;
                producer.begin_epoch(epoch);
                producer.at_ms = producer.at_ms.max(marker.at_ms);
            });
            put_producer(batch, (partition, id), producer);
            let known = self.partitions.entry(partition).or_default();
            // A repeated marker finds no open transaction.
            let Some(first) = known.transactions.remove(&id) else { continue };
            let control = (marker.is_commit, marker.coordinator_epoch);
            let records = marker_batch((id, epoch), control, marker.at_ms);
            let header = BatchHeader::read(&records).expect("a marker has a header");
            let offset = self.write(batch, partition, (&records, &header), marker.at_ms);
            if !marker.is_commit {
                let stable = self.partitions[&partition].last_stable_offset();
                let key = key_layout::aborted(batch.layout, partition, offset, id);
                let record = [first.to_be_bytes(), stable.to_be_bytes()].concat();
                batch.overlay.put(key, record.into());
            }
        }
        // The offsets are in the coordinator's own group, so its term is that of the entry.
        let is_current = marker.term == batch.position.term;
        for group in marker.groups.iter().filter(|_| is_current) {
            settle_offsets(batch, id, group, marker.is_commit)?;
        }
        Ok(())
    }

    /// Removes up to `budget` deleted records from the engine.
    fn clean(
        &mut self,
        state: &dyn EngineSnapshot,
        layout: Layout,
        budget: usize,
    ) -> Result<WriteBatch, StoreFailure> {
        let mut removed = WriteBatch::default();
        let mut bytes = 0;
        let freed = &mut self.freed;
        while let Some(mut entry) = self.to_clean.first_entry() {
            if removed.changes.len() >= budget {
                break;
            }
            let (id, (at, from)) = (*entry.key(), *entry.get());
            // All records of a deleted partition can be removed.
            let start = match self.partitions.get(&id) {
                Some(partition) if !self.dropped.contains(&id) => Some(partition.start),
                _ => None,
            };
            let space = OF_PARTITION[at];
            let mut next = None;
            if start.is_none() || space != PRODUCERS {
                let bounds = key_layout::from(layout, space, id, from);
                let (from, to) = as_slices(&bounds);
                for pair in state.scan(from, to) {
                    let (key, value) = pair?;
                    let number = key_layout::number(&key).unwrap_or(u64::MAX);
                    if start.is_some_and(|start| number >= start) {
                        break;
                    }
                    if removed.changes.len() >= budget
                        || Threshold::CleanedBytes.is_reached(bytes, CLEANING_BYTES)
                    {
                        next = Some(number);
                        break;
                    }
                    bytes += value.len();
                    removed.delete(key);
                    if space == BATCHES && start.is_some() {
                        note_freed(freed, layout, &mut removed, (id, value.len() as i64));
                    }
                }
            }
            match next {
                Some(number) => {
                    *entry.get_mut() = (at, number);
                    return Ok(removed);
                }
                None if at + 1 < OF_PARTITION.len() => {
                    let cleaned = start.and_then(|_| self.cleaned.get(&id).copied());
                    *entry.get_mut() = (at + 1, cleaned.unwrap_or_default());
                }
                None => {
                    entry.remove();
                    start.map(|start| self.cleaned.insert(id, start));
                    if self.dropped.contains(&id) {
                        // The next start need not look for its records.
                        let key = key_layout::partition(layout, key_layout::DROPPED, id);
                        removed.put(key, key_layout::CLEAN);
                    }
                }
            }
        }
        Ok(removed)
    }
}

/// Counts removed bytes of a partition's batches.
fn note_freed(
    freed: &mut BTreeMap<u64, u64>,
    layout: Layout,
    changes: &mut WriteBatch,
    (partition, bytes): (u64, i64),
) {
    let freed = freed.entry(partition).or_default();
    *freed = freed.saturating_add_signed(bytes);
    let key = key_layout::partition(layout, key_layout::FREED, partition);
    changes.put(key, Bytes::copy_from_slice(&freed.to_be_bytes()));
}

pub(crate) fn put_segment(batch: &mut Batch, id: u64, segment: &ClosedSegment) {
    let key = key_layout::within(batch.layout, SEGMENTS, id, segment.last_offset);
    batch.overlay.put(key, encode_segment(segment));
}

pub(crate) fn put_partition(batch: &mut Batch, id: u64, partition: &Partition) {
    let key = key_layout::partition(batch.layout, PARTITIONS, id);
    batch.overlay.put(key, encode_partition(partition));
    batch.changes.add(Subject(id));
}

pub(crate) fn put_producer(
    batch: &mut Batch,
    (partition, id): (u64, i64),
    producer: &ProducerState,
) {
    let key = key_layout::within(batch.layout, PRODUCERS, partition, id as u64);
    batch.overlay.put(key, encode_producer(producer));
}

fn put_committed(batch: &mut Batch, key: Bytes, offset: Option<&CommittedOffset>) {
    batch.hash.note("offset", &key[PREFIX_LENGTH..]);
    match offset {
        Some(offset) => {
            let mut record = BytesMut::with_capacity(32 + offset.metadata.len());
            put_offset(&mut record, offset);
            if batch.feature_level >= OFFSETS_IN_ORDER_LEVEL {
                record.put_u64(batch.position.index);
            }
            batch.hash.absorb_bytes(&record);
            batch.overlay.put(key, record.freeze());
        }
        None => batch.overlay.delete(key),
    }
}

/// Applies or drops the offsets of a transaction that has ended.
fn settle_offsets(
    batch: &mut Batch,
    producer: i64,
    group: &str,
    is_commit: bool,
) -> Result<(), Stop> {
    let bounds = key_layout::pending_of(batch.layout, producer, group);
    let (from, to) = as_slices(&bounds);
    let pending = batch.overlay.scan(from, to).collect::<Result<Vec<_>, _>>()?;
    for (key, record) in pending {
        // After the producer's id, the key is the same as for a committed offset.
        let name = key.slice(PREFIX_LENGTH + 8..);
        batch.overlay.delete(key);
        let place = batch.layout.key(key_layout::OFFSETS, &name);
        // The group may have gone on while the transaction was open.
        let committed = batch.overlay.get(&place)?;
        let is_newest =
            committed.is_none_or(|committed| committed_at(&committed) <= committed_at(&record));
        if is_commit && is_newest {
            batch.hash.note("offset settled", &name);
            batch.hash.absorb_bytes(&record);
            batch.overlay.put(place, record);
        }
    }
    Ok(())
}

fn commit_offsets(
    batch: &mut Batch,
    group: &str,
    offsets: &[(TopicPartition, Option<CommittedOffset>)],
    producer: Option<Producer>,
) {
    for (place, offset) in offsets {
        let key = match producer {
            Some(producer) => key_layout::pending(batch.layout, producer.id, group, *place),
            None => key_layout::offset(batch.layout, group, *place),
        };
        put_committed(batch, key, offset.as_ref());
    }
}

impl Machine for TopicMachine {
    fn apply(
        &mut self,
        batch: &mut Batch,
        _: Option<&Caller>,
        command: Bytes,
    ) -> Result<Parcel, Stop> {
        let outcome = match Command::decode(command)? {
            Command::Append { appends, at_ms } => {
                let appended = appends.iter().map(|append| self.append(batch, append, at_ms));
                Outcome::Appended(appended.collect::<Result<_, _>>()?)
            }
            Command::Trim(starts) => {
                starts.into_iter().for_each(|(id, start)| self.trim(batch, id, start));
                Outcome::Done
            }
            Command::Drop(partitions) => {
                partitions.into_iter().for_each(|id| self.drop_partition(batch, id));
                Outcome::Done
            }
            Command::Compact { compactions, at_ms } => {
                compactions.iter().for_each(|compaction| self.compact(batch, compaction, at_ms));
                Outcome::Done
            }
            Command::Move(command) => self.run_move(batch, command)?,
            Command::Admit { partition, producer, sequence } => {
                self.admit(batch, partition, (producer, sequence));
                Outcome::Done
            }
            Command::NewProducer => {
                self.producer_ids.assigned += 1;
                let id = ProducerIds::id(batch.layout.group, self.producer_ids.assigned);
                batch.hash.note("producer", &id.to_be_bytes());
                Outcome::Producer(id)
            }
            Command::ForgetProducers { since_ms } => {
                self.forget_producers(batch, since_ms);
                Outcome::Done
            }
            Command::BeginTransaction { producer, term, partitions } => {
                self.begin_transaction(batch, (producer, term), &partitions)
            }
            Command::EndTransaction(marker) => {
                self.end_transaction(batch, &marker)?;
                Outcome::Done
            }
            Command::CommitOffsets { term, .. } | Command::Keep { term, .. }
                if term != batch.position.term =>
            {
                Outcome::Deposed
            }
            Command::CommitOffsets { group, offsets, producer, .. } => {
                commit_offsets(batch, &group, &offsets, producer);
                Outcome::Done
            }
            Command::Keep { name, record, .. } => {
                batch.hash.note("kept", &name);
                let key = batch.layout.key(KEPT, &name);
                match record {
                    Some(record) => {
                        batch.hash.absorb_bytes(&record);
                        batch.overlay.put(key, record);
                    }
                    None => batch.overlay.delete(key),
                }
                Outcome::Done
            }
        };
        Ok(Parcel::new(outcome))
    }

    fn record(&self) -> Bytes {
        let ProducerIds { assigned, inherited } = self.producer_ids;
        Bytes::from([assigned.to_be_bytes(), inherited.to_be_bytes()].concat())
    }

    fn background_step(
        &mut self,
        state: &dyn EngineSnapshot,
        layout: Layout,
        budget: usize,
    ) -> Result<Option<WriteBatch>, StoreFailure> {
        if !self.to_clean.is_empty() {
            let removed = self.clean(state, layout, budget)?;
            return Ok((!removed.changes.is_empty()).then_some(removed));
        }
        let start = |id| self.partitions.get(&id).map_or(0, |partition| partition.start);
        let limits = (budget, Threshold::CleanedBytes.of(CLEANING_BYTES));
        let Step { partition, mut changes, freed_bytes } =
            self.compactions.step((state, layout), limits, start)?;
        if freed_bytes != 0 {
            note_freed(&mut self.freed, layout, &mut changes, (partition, freed_bytes));
        }
        Ok((!changes.changes.is_empty()).then_some(changes))
    }

    fn has_background_work(&self) -> bool {
        !self.to_clean.is_empty() || !self.compactions.is_idle()
    }

    fn refound(&mut self, batch: &mut Batch, how: &Parcel) -> Result<(), StoreFailure> {
        let how = how.open::<Refounding>().expect("the caller knows the kind of the group");
        self.restart(batch, how);
        Ok(())
    }
}

/// Calls a function for each record of a space.
fn each(
    view: &StateView,
    space: u8,
    mut visit: impl FnMut(&[u8], Bytes) -> Result<(), StoreFailure>,
) -> Result<(), StoreFailure> {
    let bounds = view.layout().space_bounds(space);
    let (from, to) = as_slices(&bounds);
    for pair in view.snapshot().scan(from, to) {
        let (key, record) = pair?;
        visit(&key[PREFIX_LENGTH..], record)?;
    }
    Ok(())
}

/// A number within a key, whose length was checked when it was written.
fn number_at(key: &[u8], at: usize) -> u64 {
    key.get(at..at + 8).map_or(0, |number| u64::from_be_bytes(number.try_into().expect("8 bytes")))
}
