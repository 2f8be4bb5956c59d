//! The records of a group of partitions in snapshots.

use crate::committed_offset::get_offset;
use crate::compaction::decode_job;
use crate::key_layout::{
    ABORTED, BATCHES, COMPACTIONS, DROPPED, FREED, KEPT, OFFSETS, PARTITIONS, PENDING_OFFSETS,
    PRODUCERS, SEGMENTS,
};
use crate::partition_codec::{decode_partition, decode_producer, decode_segment};
use crate::record_batch::BatchHeader;
use bytes::Bytes;
use store::SnapshotPart::Space;
use store::codec::get_u64;
use store::{DecodeError, PREFIX_LENGTH, SnapshotRecords};

pub(crate) const RECORDS: SnapshotRecords = SnapshotRecords {
    parts: &[
        Space { space: PARTITIONS, tag: 30 },
        Space { space: BATCHES, tag: 31 },
        Space { space: SEGMENTS, tag: 32 },
        Space { space: PRODUCERS, tag: 33 },
        Space { space: ABORTED, tag: 34 },
        Space { space: OFFSETS, tag: 35 },
        Space { space: PENDING_OFFSETS, tag: 36 },
        Space { space: KEPT, tag: 37 },
        Space { space: DROPPED, tag: 38 },
        Space { space: COMPACTIONS, tag: 39 },
        Space { space: FREED, tag: 29 },
    ],
    before_sessions: 0,
    check,
};

/// Checks that a record can be read later.
fn check(space: u8, key: &Bytes, record: &Bytes) -> Result<(), DecodeError> {
    let (name, mut value) = (&mut key.slice(PREFIX_LENGTH..), record.clone());
    let unreadable = DecodeError("a record of the snapshot cannot be read");
    match space {
        PARTITIONS | DROPPED | FREED if name.len() != 8 => Err(unreadable),
        FREED if value.len() != 8 => Err(unreadable),
        BATCHES | SEGMENTS | PRODUCERS | COMPACTIONS if name.len() != 16 => Err(unreadable),
        COMPACTIONS => decode_job(value).map(drop),
        ABORTED if name.len() != 24 || value.len() != 16 => Err(unreadable),
        PARTITIONS => decode_partition(value).map(drop),
        SEGMENTS => decode_segment(0, value).map(drop),
        PRODUCERS => decode_producer(value).map(drop),
        BATCHES => {
            get_u64(name)?;
            let (last, header) = (get_u64(name)?, BatchHeader::read(&value));
            let is_there = header
                .is_ok_and(|header| header.bytes == value.len() && header.last_offset() == last);
            if is_there { Ok(()) } else { Err(unreadable) }
        }
        OFFSETS | PENDING_OFFSETS => get_offset(&mut value).map(drop),
        _ => Ok(()),
    }
}
