//! The engine keys of a group's partitions, producers and offsets (docs/internals/formats.md,
//! State).
//!
//! The keys of batches and segments contain their *last* offset. So the first key at or after an
//! offset belongs to the batch that contains it.

use crate::command::TopicPartition;
use bytes::{BufMut, Bytes, BytesMut};
use std::ops::Bound;
use store::codec::put_bytes;
use store::{Bounds, LONG_VALUES, Layout, PREFIX_LENGTH, after_prefix};

/// Partition → its start and end, its open segment and its leader epochs.
pub(crate) const PARTITIONS: u8 = 2;
/// Partition, last offset → record batch.
pub(crate) const BATCHES: u8 = LONG_VALUES + 3;
/// Partition, last offset → segment: an index by time and size.
pub(crate) const SEGMENTS: u8 = 4;
/// Partition, producer → its last batches.
pub(crate) const PRODUCERS: u8 = 6;
/// Partition, offset of the marker, producer → first offset of an aborted transaction.
pub(crate) const ABORTED: u8 = 7;
/// Consumer group, topic partition → committed offset.
pub(crate) const OFFSETS: u8 = 8;
/// Producer, consumer group, topic partition → offset that waits for the transaction's end.
pub(crate) const PENDING_OFFSETS: u8 = 9;
/// Name → a coordinator's record.
pub(crate) const KEPT: u8 = 10;
/// Deleted partition → nothing as long as some of its records may exist, then [`CLEAN`].
pub(crate) const DROPPED: u8 = 11;
pub(crate) const CLEAN: Bytes = Bytes::from_static(&[1]);
/// Partition, index of the entry that ordered it → compaction that is not finished here.
pub(crate) const COMPACTIONS: u8 = 12;
/// Partition → bytes of batches that were removed from the engine since it was created.
pub(crate) const FREED: u8 = 13;

/// The spaces whose keys begin with a partition. Their records are deleted with it.
pub(crate) const OF_PARTITION: [u8; 4] = [BATCHES, SEGMENTS, PRODUCERS, ABORTED];

pub(crate) fn partition(layout: Layout, space: u8, id: u64) -> Bytes {
    layout.key(space, &id.to_be_bytes())
}

pub(crate) fn within(layout: Layout, space: u8, partition: u64, number: u64) -> Bytes {
    let mut key = layout.prefix(space, 16);
    key.put_u64(partition);
    key.put_u64(number);
    key.freeze()
}

pub(crate) fn aborted(layout: Layout, partition: u64, marker: u64, producer: i64) -> Bytes {
    let mut key = layout.prefix(ABORTED, 24);
    key.put_u64(partition);
    key.put_u64(marker);
    key.put_i64(producer);
    key.freeze()
}

/// The keys of a partition in a space, from a number on.
pub(crate) fn from(layout: Layout, space: u8, partition: u64, number: u64) -> Bounds {
    let end = match partition.checked_add(1) {
        Some(next) => self::partition(layout, space, next),
        None => layout.after(space),
    };
    (Bound::Included(within(layout, space, partition, number)), Bound::Excluded(end))
}

/// The number after the partition in a key.
pub(crate) fn number(key: &[u8]) -> Option<u64> {
    let number = key.get(PREFIX_LENGTH + 8..PREFIX_LENGTH + 16)?;
    Some(u64::from_be_bytes(number.try_into().ok()?))
}

fn with_group(mut key: BytesMut, group: &str) -> BytesMut {
    put_bytes(&mut key, group.as_bytes());
    key
}

pub(crate) fn offset(layout: Layout, group: &str, place: TopicPartition) -> Bytes {
    let mut key = with_group(layout.prefix(OFFSETS, 24 + group.len()), group);
    crate::committed_offset::put_place(&mut key, place);
    key.freeze()
}

/// The key of an offset that waits for the end of a producer's transaction.
pub(crate) fn pending(layout: Layout, producer: i64, group: &str, place: TopicPartition) -> Bytes {
    let mut key = layout.prefix(PENDING_OFFSETS, 32 + group.len());
    key.put_i64(producer);
    let mut key = with_group(key, group);
    crate::committed_offset::put_place(&mut key, place);
    key.freeze()
}

/// All keys with the prefix `key`.
pub(crate) fn beginning(key: BytesMut) -> Bounds {
    let end = after_prefix(&key);
    (Bound::Included(key.freeze()), Bound::Excluded(end))
}

pub(crate) fn offsets_of(layout: Layout, group: &str) -> Bounds {
    beginning(with_group(layout.prefix(OFFSETS, 4 + group.len()), group))
}

pub(crate) fn pending_of(layout: Layout, producer: i64, group: &str) -> Bounds {
    let mut key = layout.prefix(PENDING_OFFSETS, 12 + group.len());
    key.put_i64(producer);
    beginning(with_group(key, group))
}
