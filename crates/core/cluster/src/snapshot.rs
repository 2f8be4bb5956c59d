//! The consistent core's records in snapshots.

use crate::key_layout::{
    ABANDONED, ADDRESSES, AVAILABLE_DATABASES, BUDGETS, DRAINED, GROUPS, MEMBERS, META_BALANCED,
    META_CLUSTER, META_FENCE, META_REPLICATION, META_SLOTS, META_TOPICS, PARTITION_MOVES,
    REMOVED_MEMBERS, SPREAD_PARTITIONS, TOPIC_NAMES, TOPICS,
};
use crate::member::{get_face_addresses, get_member};
use crate::member_table::{ClusterRecord, parse_id};
use crate::{
    FenceChange, ReplicationFactor, SlotMap, available_databases, budget_table, group_table,
    partition_moves, partition_spread, topic_table,
};
use bytes::Bytes;
use store::SnapshotPart::{Single, Space};
use store::{DecodeError, META, PREFIX_LENGTH, SnapshotRecords, TakenRecord};

const TOPIC: u8 = 22;

pub(crate) const RECORDS: SnapshotRecords = SnapshotRecords {
    parts: &[
        Space { space: MEMBERS, tag: 2 },
        Single(META_CLUSTER),
        Space { space: REMOVED_MEMBERS, tag: 11 },
        Space { space: GROUPS, tag: 18 },
        Space { space: ADDRESSES, tag: 19 },
        Single(META_TOPICS),
        Space { space: TOPICS, tag: TOPIC },
        Space { space: TOPIC_NAMES, tag: 23 },
        Space { space: ABANDONED, tag: 24 },
        Space { space: DRAINED, tag: 25 },
        Space { space: PARTITION_MOVES, tag: 26 },
        Space { space: AVAILABLE_DATABASES, tag: 27 },
        Single(META_SLOTS),
        Single(META_FENCE),
        Space { space: BUDGETS, tag: 28 },
        Single(META_REPLICATION),
        Space { space: SPREAD_PARTITIONS, tag: 90 },
        Single(META_BALANCED),
    ],
    // Older versions send only these.
    before_sessions: 3,
    check,
};

/// Whether a record of the core's snapshot is a topic.
#[must_use]
pub fn is_topic(record: &TakenRecord) -> bool {
    record.tag == TOPIC
}

/// Checks that a record can be read later.
fn check(space: u8, key: &Bytes, record: &Bytes) -> Result<(), DecodeError> {
    let (name, record) = (key.slice(PREFIX_LENGTH..), record.clone());
    let id = parse_id(&name);
    match space {
        META if name[..] == [META_CLUSTER] => ClusterRecord::decode(record).map(drop),
        META if name[..] == [META_SLOTS] => SlotMap::decode(record).map(drop),
        META if name[..] == [META_REPLICATION] => ReplicationFactor::decode(&record).map(drop),
        META if name[..] == [META_FENCE] => FenceChange::decode(&mut record.clone()).map(drop),
        META if name[..] == [META_BALANCED] => partition_spread::decode_groups(&record).map(drop),
        META => topic_table::check_counter(record),
        MEMBERS => {
            let named = id == Some(get_member(&mut record.clone())?.id);
            if named { Ok(()) } else { Err(DecodeError("a member is under another's id")) }
        }
        REMOVED_MEMBERS | DRAINED if id.is_some() && record.is_empty() => Ok(()),
        REMOVED_MEMBERS | DRAINED => {
            Err(DecodeError("a removed or drained member has the wrong form"))
        }
        AVAILABLE_DATABASES => available_databases::decode(&name, record).map(drop),
        BUDGETS => budget_table::decode(&name, record).map(drop),
        GROUPS => group_table::decode(&name, record).map(drop),
        PARTITION_MOVES | ADDRESSES if id.is_none() => {
            Err(DecodeError("a record of the snapshot has no id"))
        }
        PARTITION_MOVES => partition_moves::decode(record).map(drop),
        SPREAD_PARTITIONS => partition_spread::decode_indexes(record).map(drop),
        ADDRESSES => get_face_addresses(&mut record.clone()).map(drop),
        _ => topic_table::check_record(space, name, record),
    }
}
