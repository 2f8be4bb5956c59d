//! The available databases in a backup. Each chunk is a page of their records behind a checksum.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use clocks::{LogPosition, Term};
use crdt_merging::{Backup, Page};
use node::{BackupPart, monotonic_now};
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, SnapshotChunk, StoreFailure, WriteBatch};

/// Reads the chunks in their order, any number of times.
struct AvailablePart {
    backup: Backup,
    idle: Duration,
    number: u64,
    from: Bytes,
}

/// `None` if the cluster has no such database.
pub(super) fn open(engine: &Arc<dyn Engine>) -> Result<Option<Box<dyn BackupPart>>, StoreFailure> {
    let Some(backup) = Backup::open(engine)? else { return Ok(None) };
    // Read afterwards: a write in between makes it too short, and no key expires early.
    let idle = Duration::from_millis(crdt_merging::clock_unsaved_ms(&**engine, monotonic_now())?);
    Ok(Some(Box::new(AvailablePart { backup, idle, number: 0, from: Bytes::new() })))
}

impl BackupPart for AvailablePart {
    /// They have no log, so this only counts what the member has changed and merged.
    fn position(&self) -> LogPosition {
        LogPosition::new(Term(0), self.backup.version())
    }

    fn idle(&self) -> Duration {
        self.idle
    }

    fn chunk(&mut self, number: u64) -> Result<Option<SnapshotChunk>, StoreFailure> {
        if number == 0 {
            (self.number, self.from) = (0, Bytes::new());
        }
        if number != self.number {
            return Ok(None);
        }
        let Page { records, next } = self.backup.page(&self.from)?;
        let done = next.is_none();
        (self.number, self.from) = (number + 1, next.unwrap_or_default());
        let mut data = BytesMut::with_capacity(4 + records.len());
        data.put_u32(checksum(number, &records));
        data.put_slice(&records);
        Ok(Some(SnapshotChunk { data: data.freeze(), done }))
    }
}

fn checksum(number: u64, records: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&number.to_be_bytes()), records)
}

/// What a chunk brings into an empty engine.
///
/// # Errors
/// What is wrong with it, as part of a sentence.
pub(super) fn restored(number: u64, mut chunk: &[u8]) -> Result<WriteBatch, String> {
    let stored = chunk.try_get_u32().ok();
    if stored != Some(checksum(number, chunk)) {
        return Err("the chunk is corrupt".to_owned());
    }
    crdt_merging::restored(Bytes::copy_from_slice(chunk)).map_err(|error| error.0.to_owned())
}
