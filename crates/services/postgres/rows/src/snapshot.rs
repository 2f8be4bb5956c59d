//! The records of a group of rows in snapshots.

use crate::command::get_writes;
use crate::garbage::collection::read_changes;
use crate::garbage::holds::Hold;
use crate::key_layout::{
    ASIDE, CHANGES, COUNTS, DECISIONS, HELD, HELD_ROWS, HOLDS, NOW, PARTS, PAST, PIECES,
    RESERVATIONS, SHARDS, STAGED, STAGES, TIME_MARKS, is_first_list,
};
use crate::reservations;
use crate::row_counts::RowCount;
use crate::shards::shard_table;
use crate::stages::Head;
use crate::time_marks::TimeMark;
use crate::two_phase::held_transactions::{Held, decode_row};
use crate::two_phase::participant::Decision;
use crate::version::Version;
use bytes::Bytes;
use store::SnapshotPart::Space;
use store::codec::get_u64;
use store::{
    ChunkWriter, DecodeError, Filled, Layout, PREFIX_LENGTH, SnapshotParts, SnapshotRecords,
    SnapshotSink, StateView, StoreFailure, WriteBatch,
};

const RECORDS: SnapshotRecords = SnapshotRecords {
    parts: &[
        Space { space: NOW, tag: 40 },
        Space { space: PAST, tag: 41 },
        Space { space: CHANGES, tag: 42 },
        Space { space: COUNTS, tag: 43 },
        Space { space: PARTS, tag: 44 },
        Space { space: HELD, tag: 45 },
        Space { space: HELD_ROWS, tag: 46 },
        Space { space: DECISIONS, tag: 47 },
        Space { space: SHARDS, tag: 48 },
        Space { space: RESERVATIONS, tag: 49 },
        Space { space: STAGES, tag: 50 },
        Space { space: STAGED, tag: 51 },
        Space { space: HOLDS, tag: 59 },
        Space { space: PIECES, tag: 60 },
        Space { space: ASIDE, tag: 61 },
        Space { space: TIME_MARKS, tag: 62 },
    ],
    before_sessions: 0,
    check,
};

pub(crate) struct Parts;

impl SnapshotParts for Parts {
    fn stages(&self) -> (u8, u8) {
        RECORDS.stages()
    }

    fn fill(
        &self,
        state: &StateView,
        stage: u8,
        from: &Bytes,
        out: &mut ChunkWriter,
    ) -> Result<Filled, StoreFailure> {
        RECORDS.fill(state, stage, from, out)
    }
}

pub(crate) struct Sink {
    pub(crate) layout: Layout,
}

impl SnapshotSink for Sink {
    fn take(
        &mut self,
        tag: u8,
        input: &mut Bytes,
        batch: &mut WriteBatch,
    ) -> Result<(), DecodeError> {
        RECORDS.take(self.layout, tag, input, batch)
    }
}

/// Checks that a record can be read later.
fn check(space: u8, key: &Bytes, record: &Bytes) -> Result<(), DecodeError> {
    let (name, mut record) = (key.len() - PREFIX_LENGTH, record.clone());
    let is_long_enough = match space {
        PAST => name >= 10,
        CHANGES => name == 12,
        COUNTS => name == 4,
        HOLDS | TIME_MARKS => name == 8,
        PARTS | HELD => name == 20,
        DECISIONS | RESERVATIONS | STAGES => name == 16,
        STAGED => name > 16,
        _ => true,
    };
    if !is_long_enough {
        return Err(DecodeError("the key of a record has the wrong length"));
    }
    match space {
        CHANGES => read_changes(key, record).map(drop),
        COUNTS => RowCount::decode(record).map(drop),
        PARTS => {
            get_u64(&mut record)?;
            get_writes(&mut record).map(drop)
        }
        HELD if is_first_list(key) => Held::decode(record).map(drop),
        STAGES => Head::decode(record).map(drop),
        HELD | STAGED => get_writes(&mut record).map(drop),
        HELD_ROWS => decode_row(record).map(drop),
        HOLDS => Hold::decode(record).map(drop),
        TIME_MARKS => TimeMark::decode(record).map(drop),
        DECISIONS => Decision::decode(record).map(drop),
        SHARDS => shard_table::decode(record).map(drop),
        RESERVATIONS => reservations::decode(record).map(drop),
        NOW | PIECES => Version::borrowed(&key[PREFIX_LENGTH..], &record).map(drop),
        _ => Version::decode(record).map(drop),
    }
}
