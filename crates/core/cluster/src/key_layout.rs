//! The engine keys of the consistent core's records. The byte tables are in
//! docs/internals/formats.md, State.

use bytes::{BufMut, Bytes};
use store::Layout;

/// Node id → member.
pub(crate) const MEMBERS: u8 = 6;
/// Node id → nothing, for each removed member.
pub(crate) const REMOVED_MEMBERS: u8 = 11;
/// Group id → kind, first voters and placement.
pub(crate) const GROUPS: u8 = 12;
/// Node id → the member's addresses for the clients of each protocol.
pub(crate) const ADDRESSES: u8 = 13;
/// Topic id → the topic.
pub(crate) const TOPICS: u8 = 14;
/// Topic name → topic id.
pub(crate) const TOPIC_NAMES: u8 = 15;
/// Partition id of a deleted topic → group that may still hold its records.
pub(crate) const ABANDONED: u8 = 16;
/// Node id → nothing, for each member that is being drained.
pub(crate) const DRAINED: u8 = 17;
/// Partition id in the old group → a move to another group.
pub(crate) const PARTITION_MOVES: u8 = 18;
/// Index of one of Redis' databases → how it is available.
pub(crate) const AVAILABLE_DATABASES: u8 = 19;
/// Name → storage budget.
pub(crate) const BUDGETS: u8 = 20;
/// Topic id → the indexes of the partitions whose last move was automatic.
pub(crate) const SPREAD_PARTITIONS: u8 = 21;
/// The single record of the number of groups for which the topics were last balanced.
pub(crate) const META_BALANCED: u8 = b'l';
/// The single record that counts partitions.
pub(crate) const META_TOPICS: u8 = b't';
/// The single record of the write fence.
pub(crate) const META_FENCE: u8 = b'w';
/// The single record of the map of slots.
pub(crate) const META_SLOTS: u8 = b'r';
/// The single record of the replication factor.
pub(crate) const META_REPLICATION: u8 = b'v';
/// The single record of the member table.
pub(crate) const META_CLUSTER: u8 = b'c';

pub(crate) fn member(layout: Layout, id: u64) -> Bytes {
    of_id(layout, MEMBERS, id)
}

pub(crate) fn removed_member(layout: Layout, id: u64) -> Bytes {
    of_id(layout, REMOVED_MEMBERS, id)
}

pub(crate) fn drained_member(layout: Layout, id: u64) -> Bytes {
    of_id(layout, DRAINED, id)
}

pub(crate) fn addresses(layout: Layout, id: u64) -> Bytes {
    of_id(layout, ADDRESSES, id)
}

pub(crate) fn group(layout: Layout, id: u32) -> Bytes {
    let mut key = layout.prefix(GROUPS, 4);
    key.put_u32(id);
    key.freeze()
}

pub(crate) fn topic(layout: Layout, id: u128) -> Bytes {
    layout.key(TOPICS, &id.to_be_bytes())
}

pub(crate) fn topic_name(layout: Layout, name: &str) -> Bytes {
    layout.key(TOPIC_NAMES, name.as_bytes())
}

pub(crate) fn abandoned(layout: Layout, id: u64) -> Bytes {
    of_id(layout, ABANDONED, id)
}

pub(crate) fn partition_move(layout: Layout, id: u64) -> Bytes {
    of_id(layout, PARTITION_MOVES, id)
}

pub(crate) fn spread_partitions(layout: Layout, topic: u128) -> Bytes {
    layout.key(SPREAD_PARTITIONS, &topic.to_be_bytes())
}

pub(crate) fn available_database(layout: Layout, index: u8) -> Bytes {
    layout.key(AVAILABLE_DATABASES, &[index])
}

fn of_id(layout: Layout, space: u8, id: u64) -> Bytes {
    let mut key = layout.prefix(space, 8);
    key.put_u64(id);
    key.freeze()
}
