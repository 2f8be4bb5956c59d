//! What the consistent core remembers of the partitions that spread after a join: which of them
//! moved automatically, and for how many groups the topics were last balanced.
//!
//! Invariant: a partition whose last move was an operator's is never moved automatically. The
//! automatic moves are recorded, so this also holds for moves from before these records existed.
//! Not here: choosing the moves (`topic_tasks`), and the moves themselves (`partition_moves`).

use crate::key_layout;
use crate::topic_table::Topic;
use bytes::{BufMut, Bytes, BytesMut};
use std::collections::BTreeSet;
use store::codec::get_u32;
use store::{Batch, DecodeError, EngineSnapshot, Layout, StoreFailure};

/// The feature level from which partitions spread.
pub const SPREAD_LEVEL: u32 = 7;

/// Who began the move of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Initiator {
    Operator,
    Balancer,
}

/// The indexes of the partitions that an operator has placed.
pub(crate) fn placed_by_hand(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
    topic: &Topic,
) -> Result<BTreeSet<u32>, StoreFailure> {
    let automatic = moved_automatically(snapshot, layout, topic.id)?;
    let moved = (0..).zip(&topic.partitions).filter(|(_, place)| place.epochs_before != 0);
    Ok(moved.map(|(index, _)| index).filter(|index| !automatic.contains(index)).collect())
}

/// Records who began the last move of a partition.
pub(crate) fn note_move(
    batch: &mut Batch,
    topic: u128,
    index: u32,
    initiator: Initiator,
) -> Result<(), StoreFailure> {
    let mut indexes = moved_automatically(&batch.overlay, batch.layout, topic)?;
    let has_changed = match initiator {
        Initiator::Operator => indexes.remove(&index),
        Initiator::Balancer => indexes.insert(index),
    };
    if has_changed {
        put(batch, topic, &indexes);
    }
    Ok(())
}

/// The topic is deleted.
pub(crate) fn forget_topic(batch: &mut Batch, topic: u128) -> Result<(), StoreFailure> {
    if !moved_automatically(&batch.overlay, batch.layout, topic)?.is_empty() {
        put(batch, topic, &BTreeSet::new());
    }
    Ok(())
}

/// The number of groups for which the topics were last balanced; zero if they never were.
pub(crate) fn balanced_groups(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<u32, StoreFailure> {
    let record = snapshot.get(&layout.meta(key_layout::META_BALANCED))?;
    record.map_or(Ok(0), |record| decode_groups(&record).map_err(|_| corrupt(layout)))
}

pub(crate) fn set_balanced_groups(batch: &mut Batch, groups: u32) {
    let record = Bytes::copy_from_slice(&groups.to_be_bytes());
    batch.hash.note("partitions balanced", &record);
    batch.overlay.put(batch.layout.meta(key_layout::META_BALANCED), record);
}

pub(crate) fn decode_groups(record: &[u8]) -> Result<u32, DecodeError> {
    let wrong = |_| DecodeError("the number of balanced groups has the wrong form");
    record.try_into().map(u32::from_be_bytes).map_err(wrong)
}

pub(crate) fn decode_indexes(mut record: Bytes) -> Result<BTreeSet<u32>, DecodeError> {
    (0..record.len().div_ceil(4)).map(|_| get_u32(&mut record)).collect()
}

fn moved_automatically(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
    topic: u128,
) -> Result<BTreeSet<u32>, StoreFailure> {
    let record = snapshot.get(&key_layout::spread_partitions(layout, topic))?;
    decode_indexes(record.unwrap_or_default()).map_err(|_| corrupt(layout))
}

fn put(batch: &mut Batch, topic: u128, indexes: &BTreeSet<u32>) {
    let mut record = BytesMut::with_capacity(4 * indexes.len());
    indexes.iter().for_each(|index| record.put_u32(*index));
    batch.hash.note("partitions spread", &[&topic.to_be_bytes()[..], &record].concat());
    let key = key_layout::spread_partitions(batch.layout, topic);
    if record.is_empty() {
        batch.overlay.delete(key);
    } else {
        batch.overlay.put(key, record.freeze());
    }
}

fn corrupt(layout: Layout) -> StoreFailure {
    StoreFailure::CorruptState { group: layout.group, record: "the spread of partitions" }
}
