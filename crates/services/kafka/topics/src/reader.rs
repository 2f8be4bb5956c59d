//! Reads the state of a group of partitions at one moment, on any thread.

use crate::command::{CommittedOffset, Producer, TopicPartition};
use crate::committed_offset::{get_offset, get_place};
use crate::key_layout::{
    self, ABORTED, BATCHES, COMPACTIONS, FREED, KEPT, OFFSETS, PARTITIONS, PENDING_OFFSETS,
    PRODUCERS, SEGMENTS,
};
use crate::partition::{Partition, Presence};
use crate::partition_codec::{decode_partition, decode_producer, decode_segment};
use crate::record_batch::BatchHeader;
use crate::topic_machine::ProducerIds;
use bytes::{Bytes, BytesMut};
use clocks::{GroupId, LogPosition};
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;
use store::codec::{get_string, get_u64};
use store::{Bounds, Engine, EngineSnapshot, PREFIX_LENGTH, StateView, StoreFailure, as_slices};

/// Holds a snapshot of the engine, so drop it soon.
pub struct Reader {
    pub(crate) view: StateView,
}

/// The result of reading a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fetched {
    /// Whole batches in order. The first one may begin before the requested offset.
    pub batches: Vec<Bytes>,
    pub bytes: usize,
}

/// A transaction that is open in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    pub partition: u64,
    pub producer: Producer,
    pub first_offset: u64,
}

/// A range of records that retention deletes together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The offset after its last record.
    pub end: u64,
    /// Bytes appended to the partition up to the end of this segment, since the partition was
    /// created.
    pub bytes_until: u64,
    pub bytes: u64,
    /// The newest timestamp in it.
    pub max_timestamp: i64,
}

impl Reader {
    /// The group's state as of the engine's last write.
    ///
    /// # Errors
    /// If the engine fails or this version cannot read the state.
    pub fn open(engine: &Arc<dyn Engine>, group: GroupId) -> Result<Reader, StoreFailure> {
        StateView::open(engine, group).map(|view| Reader { view })
    }

    /// The last entry applied.
    #[must_use]
    pub fn applied(&self) -> LogPosition {
        self.view.applied()
    }

    /// The state of a partition. If nothing was written to it, or if it is still being copied here,
    /// it is empty.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn partition(&self, id: u64) -> Result<Partition, StoreFailure> {
        let key = key_layout::partition(self.view.layout(), PARTITIONS, id);
        match self.view.snapshot().get(&key)? {
            Some(record) => {
                let known = decode_partition(record);
                let known = known.map_err(|_| self.view.corrupt("a partition"))?;
                let is_here = known.presence != Presence::Arriving;
                Ok(if is_here { known } else { Partition::default() })
            }
            None => Ok(Partition::default()),
        }
    }

    /// Whether the partition was deleted, or has moved to another group.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn is_dropped(&self, id: u64) -> Result<bool, StoreFailure> {
        let key = key_layout::partition(self.view.layout(), key_layout::DROPPED, id);
        Ok(self.view.snapshot().get(&key)?.is_some())
    }

    /// Reads whole batches before `until`, beginning with the one that contains `from`. Returns at
    /// most `max_bytes`, but always the first batch, so that readers make progress.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn fetch(
        &self,
        partition: u64,
        from: u64,
        until: u64,
        max_bytes: usize,
    ) -> Result<Fetched, StoreFailure> {
        let bounds = key_layout::from(self.view.layout(), BATCHES, partition, from);
        let (first, last) = as_slices(&bounds);
        let mut fetched = Fetched::default();
        for pair in self.view.snapshot().scan(first, last) {
            let (key, batch) = pair?;
            let is_full = fetched.bytes + batch.len() > max_bytes && !fetched.batches.is_empty();
            if is_full || key_layout::number(&key).is_none_or(|last| last >= until) {
                break;
            }
            fetched.bytes += batch.len();
            fetched.batches.push(batch);
            if fetched.bytes >= max_bytes {
                break;
            }
        }
        Ok(fetched)
    }

    /// The aborted transactions with records between `from` and `until`, as producer and first
    /// offset.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn aborted(
        &self,
        partition: u64,
        from: u64,
        until: u64,
    ) -> Result<Vec<(i64, u64)>, StoreFailure> {
        let bounds = key_layout::from(self.view.layout(), ABORTED, partition, from);
        aborted_between(self.view.snapshot(), self.view.layout().group, &bounds, until)
    }

    /// The open transactions in all partitions of the group.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn open_transactions(&self) -> Result<Vec<OpenTransaction>, StoreFailure> {
        let (snapshot, layout) = (self.view.snapshot(), self.view.layout());
        let bounds = layout.space_bounds(PARTITIONS);
        let (from, to) = as_slices(&bounds);
        let mut open = Vec::new();
        for pair in snapshot.scan(from, to) {
            let (key, record) = pair?;
            let partition = get_u64(&mut key.slice(PREFIX_LENGTH..));
            let read = partition.and_then(|id| Ok((id, decode_partition(record)?)));
            let (id, state) = read.map_err(|_| self.view.corrupt("a partition"))?;
            for (producer, first_offset) in state.transactions {
                let key = key_layout::within(layout, PRODUCERS, id, producer as u64);
                let known = snapshot.get(&key)?.map(decode_producer).transpose();
                let known = known.map_err(|_| self.view.corrupt("a producer"))?;
                let epoch = known.map_or(0, |known| known.epoch);
                let producer = Producer { id: producer, epoch };
                open.push(OpenTransaction { partition: id, producer, first_offset });
            }
        }
        Ok(open)
    }

    /// Bytes of the partition's batches that are not deleted.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn held_bytes(&self, id: u64, partition: &Partition) -> Result<u64, StoreFailure> {
        let key = key_layout::partition(self.view.layout(), FREED, id);
        let freed = self.view.snapshot().get(&key)?.map(|mut record| get_u64(&mut record));
        let freed = freed.transpose().map_err(|_| self.view.corrupt("a partition's size"))?;
        // Batches before the start are removed later.
        let since_start = self.bytes_since(id, partition, partition.start)?;
        Ok(partition.appended_bytes.saturating_sub(freed.unwrap_or(0)).min(since_start))
    }

    /// Bytes that were appended from an offset on, rounded up to a whole segment.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn bytes_since(
        &self,
        id: u64,
        partition: &Partition,
        from: u64,
    ) -> Result<u64, StoreFailure> {
        let before = match self.segments(id, from, 1)?.first() {
            Some(segment) => segment.bytes_until - segment.bytes,
            None => partition.segment.bytes_before,
        };
        Ok(partition.appended_bytes - before)
    }

    /// The first offset of the partition's last batch. `None` if it has none.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn last_batch(&self, id: u64) -> Result<Option<u64>, StoreFailure> {
        let bounds = key_layout::from(self.view.layout(), BATCHES, id, 0);
        let (from, to) = as_slices(&bounds);
        let Some(last) = self.view.snapshot().scan_back(from, to).next() else { return Ok(None) };
        let header = BatchHeader::read(&last?.1);
        let header = header.map_err(|_| self.view.corrupt("a record batch"))?;
        Ok(Some(header.base_offset))
    }

    /// Whether this member has not finished a compaction of the partition.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn is_compacting(&self, id: u64) -> Result<bool, StoreFailure> {
        let bounds = key_layout::from(self.view.layout(), COMPACTIONS, id, 0);
        let (from, to) = as_slices(&bounds);
        Ok(self.view.snapshot().scan(from, to).next().transpose()?.is_some())
    }

    /// The closed segments with records from `from` on: the first `max` of them.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn segments(
        &self,
        partition: u64,
        from: u64,
        max: usize,
    ) -> Result<Vec<Segment>, StoreFailure> {
        let bounds = key_layout::from(self.view.layout(), SEGMENTS, partition, from);
        let (from, to) = as_slices(&bounds);
        let read = |pair: Result<store::Pair, store::EngineError>| {
            let (key, record) = pair?;
            let last = key_layout::number(&key).unwrap_or_default();
            let segment =
                decode_segment(last, record).map_err(|_| self.view.corrupt("a segment"))?;
            Ok(Segment {
                end: last + 1,
                bytes_until: segment.is.bytes_before + segment.bytes,
                bytes: segment.bytes,
                max_timestamp: segment.is.max_timestamp,
            })
        };
        self.view.snapshot().scan(from, to).take(max).map(read).collect()
    }

    /// The first batch with a record that is not older than `timestamp`, as its header says.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn batch_since(
        &self,
        id: u64,
        partition: &Partition,
        timestamp: i64,
    ) -> Result<Option<Bytes>, StoreFailure> {
        let is_new = |header: BatchHeader| header.max_timestamp >= timestamp;
        self.find_since(id, partition, timestamp, |batch| {
            BatchHeader::read(batch).is_ok_and(is_new).then(|| batch.clone())
        })
    }

    /// The first result of `find` among the batches that are not older than `timestamp`. The time
    /// in a batch's header comes from its producer, so the batch may have no such record.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn find_since<T>(
        &self,
        id: u64,
        partition: &Partition,
        timestamp: i64,
        find: impl Fn(&Bytes) -> Option<T>,
    ) -> Result<Option<T>, StoreFailure> {
        let mut from = partition.start;
        // The index skips whole segments that are older.
        loop {
            let segments = self.segments(id, from, 1024)?;
            let Some(last) = segments.last() else { break };
            let new = segments.iter().position(|segment| segment.max_timestamp >= timestamp);
            match new {
                Some(0) => break,
                Some(at) => {
                    from = segments[at - 1].end;
                    break;
                }
                None => from = last.end,
            }
        }
        let bounds = key_layout::from(self.view.layout(), BATCHES, id, from);
        let (first, last) = as_slices(&bounds);
        for pair in self.view.snapshot().scan(first, last) {
            let (_, batch) = pair?;
            let header = BatchHeader::read(&batch);
            let header = header.map_err(|_| self.view.corrupt("a record batch"))?;
            // Older releases stored batches whose producers did not say the newest time.
            let may_be_new = header.max_timestamp >= timestamp || header.max_timestamp < 0;
            if may_be_new && !header.is_control() {
                let found = find(&batch);
                if found.is_some() {
                    return Ok(found);
                }
            }
        }
        Ok(None)
    }

    /// The committed offset of a consumer group for a partition.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn committed(
        &self,
        group: &str,
        place: TopicPartition,
    ) -> Result<Option<CommittedOffset>, StoreFailure> {
        let record =
            self.view.snapshot().get(&key_layout::offset(self.view.layout(), group, place))?;
        record.map(|record| self.offset(record)).transpose()
    }

    fn offset(&self, mut record: Bytes) -> Result<CommittedOffset, StoreFailure> {
        get_offset(&mut record).map_err(|_| self.view.corrupt("a committed offset"))
    }

    /// All committed offsets of a consumer group.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn all_committed(
        &self,
        group: &str,
    ) -> Result<Vec<(TopicPartition, CommittedOffset)>, StoreFailure> {
        let bounds = key_layout::offsets_of(self.view.layout(), group);
        let (from, to) = as_slices(&bounds);
        let read = |pair: Result<store::Pair, store::EngineError>| {
            let (key, record) = pair?;
            let mut place = key.slice(PREFIX_LENGTH + 4 + group.len()..);
            let place = get_place(&mut place).map_err(|_| self.view.corrupt("a consumer group"))?;
            Ok((place, self.offset(record)?))
        };
        self.view.snapshot().scan(from, to).map(read).collect()
    }

    /// The partitions for which an open transaction contains an offset of the consumer group.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn pending_offsets(&self, group: &str) -> Result<BTreeSet<TopicPartition>, StoreFailure> {
        let bounds = self.view.layout().space_bounds(PENDING_OFFSETS);
        let (from, to) = as_slices(&bounds);
        let mut pending = BTreeSet::new();
        for pair in self.view.snapshot().scan(from, to) {
            let mut name = pair?.0.slice(PREFIX_LENGTH + 8..);
            if get_string(&mut name).is_ok_and(|name| name == group) {
                let place = get_place(&mut name);
                pending.insert(place.map_err(|_| self.view.corrupt("a pending offset"))?);
            }
        }
        Ok(pending)
    }

    /// Whether an open transaction contains an offset of the consumer group.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn has_pending_offsets(&self, group: &str) -> Result<bool, StoreFailure> {
        Ok(!self.pending_offsets(group)?.is_empty())
    }

    /// The consumer groups that have committed offsets.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn groups_with_offsets(&self) -> Result<Vec<String>, StoreFailure> {
        let bounds = self.view.layout().space_bounds(OFFSETS);
        let (mut from, to) = bounds;
        let mut groups = Vec::new();
        loop {
            let bounds = (from, to.clone());
            let (first, last) = as_slices(&bounds);
            let Some(pair) = self.view.snapshot().scan(first, last).next() else {
                return Ok(groups);
            };
            let mut name = pair?.0.slice(PREFIX_LENGTH..);
            let group = get_string(&mut name).map_err(|_| self.view.corrupt("a consumer group"))?;
            from = match key_layout::offsets_of(self.view.layout(), &group).1 {
                Bound::Excluded(next) => Bound::Included(next),
                other => other,
            };
            groups.push(group);
        }
    }

    /// Whether an older cluster assigned this producer id, from whose data this one began.
    ///
    /// # Errors
    /// If this version cannot read the state.
    pub fn is_inherited(&self, producer: i64) -> Result<bool, StoreFailure> {
        let ids = ProducerIds::decode(self.view.own_record());
        let ids = ids.map_err(|_| self.view.corrupt("a counter of producers"))?;
        let group = self.view.layout().group;
        Ok(ids.inherited > 0 && producer <= ProducerIds::id(group, ids.inherited))
    }

    /// A coordinator's record.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn kept(&self, name: &[u8]) -> Result<Option<Bytes>, StoreFailure> {
        Ok(self.view.snapshot().get(&self.view.layout().key(KEPT, name))?)
    }

    /// The coordinators' records whose names have this prefix.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn all_kept(&self, beginning: &[u8]) -> Result<Vec<(Bytes, Bytes)>, StoreFailure> {
        let key = BytesMut::from(&self.view.layout().key(KEPT, beginning)[..]);
        let bounds = key_layout::beginning(key);
        let (from, to) = as_slices(&bounds);
        let read = |pair: Result<store::Pair, store::EngineError>| {
            let (key, record) = pair?;
            Ok((key.slice(PREFIX_LENGTH..), record))
        };
        self.view.snapshot().scan(from, to).map(read).collect()
    }
}

/// The aborted transactions whose markers are within `bounds` and that began before `until`, as
/// producer and first offset.
pub(crate) fn aborted_between(
    state: &dyn EngineSnapshot,
    group: GroupId,
    bounds: &Bounds,
    until: u64,
) -> Result<Vec<(i64, u64)>, StoreFailure> {
    let (from, to) = as_slices(bounds);
    let mut aborted = Vec::new();
    for pair in state.scan(from, to) {
        let (key, mut record) = pair?;
        let mut producer = key.slice(PREFIX_LENGTH + 16..);
        let read = get_u64(&mut producer)
            .and_then(|id| Ok((id as i64, get_u64(&mut record)?, get_u64(&mut record)?)));
        let record = "an aborted transaction";
        let (id, first, stable) = read.map_err(|_| StoreFailure::CorruptState { group, record })?;
        if first < until {
            aborted.push((id, first));
        }
        // Transactions that ended later begin after this offset.
        if stable >= until {
            break;
        }
    }
    Ok(aborted)
}
