//! Inspects a snapshot without an engine: makes the same checks as an installation, and summarises
//! the content.
//!
//! Not here: the format of backup files (`node::backup_file`).

use super::{EVENT, get_event_id};
use crate::event::EventKind;
use crate::key_layout::{EventId, EventRecord, KeyspaceRecord};
use crate::range::Revision;
use bytes::{BufMut, BytesMut};
use clocks::LogPosition;
use store::codec::get_bytes;
use store::{DecodeError, SnapshotChecker, TakenRecord};

/// The summary of a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotSummary {
    /// Revision of the last change.
    pub revision: Revision,
    /// The compacted revision, or -1 if there was no compaction.
    pub compacted: Revision,
    /// Number of keys at the revision.
    pub keys: u64,
    /// Equal to [`crate::KeyspaceHash::hash`] at this revision, on the member that the snapshot is
    /// from.
    pub hash: u32,
}

/// Reads the chunks of a snapshot in order. Keeps only the summary in memory.
pub struct SnapshotInspector {
    checker: SnapshotChecker,
    summary: SnapshotSummary,
    live: i64,
}

impl SnapshotInspector {
    /// For a snapshot of a keyspace at `position`.
    #[must_use]
    pub fn new(position: LogPosition) -> SnapshotInspector {
        let checker = SnapshotChecker::new(position, crate::kind());
        SnapshotInspector { checker, summary: SnapshotSummary::default(), live: 0 }
    }

    /// Checks the next chunk in the same way as an installation.
    ///
    /// # Errors
    /// What is wrong with the snapshot, as part of a sentence. No further chunk can be checked.
    pub fn take(&mut self, data: &[u8], done: bool) -> Result<(), &'static str> {
        let mut records = Vec::new();
        self.checker.take(data, done, &mut |record| records.push(record))?;
        if let Some(own) = self.checker.own_record() {
            let record = KeyspaceRecord::decode(own).map_err(|error| error.0)?;
            self.summary.revision = record.revision;
            self.summary.compacted = record.compacted;
        }
        let mut events = records.into_iter().filter(|record| record.tag == EVENT);
        events.try_for_each(|event| self.add(event)).map_err(|error| error.0)
    }

    fn add(&mut self, TakenRecord { mut fields, .. }: TakenRecord) -> Result<(), DecodeError> {
        let (id, record) = (get_event_id(&mut fields)?, get_bytes(&mut fields)?);
        let mut place = BytesMut::with_capacity(12);
        place.put_i64(id.main);
        place.put_u32(id.sub);
        let hash = crc32c::crc32c_append(self.summary.hash, &place);
        self.summary.hash = crc32c::crc32c_append(hash, &record);
        self.count(id, &EventRecord::decode(record)?);
        Ok(())
    }

    /// Updates the number of keys. An event that replaces a version comes after that version,
    /// unless compaction deleted it.
    fn count(&mut self, id: EventId, event: &EventRecord) {
        let compacted = self.summary.compacted;
        let superseded = event.previous != EventId::NONE
            && (event.previous.main >= compacted || id.main > compacted);
        self.live += match (event.kind, superseded) {
            (EventKind::Put, false) => 1,
            (EventKind::Delete, true) => -1,
            (EventKind::Put, true) | (EventKind::Delete, false) => 0,
        };
    }

    /// The summary, after the last chunk.
    #[must_use]
    pub fn summary(&self) -> SnapshotSummary {
        SnapshotSummary { keys: u64::try_from(self.live).unwrap_or(0), ..self.summary }
    }
}
