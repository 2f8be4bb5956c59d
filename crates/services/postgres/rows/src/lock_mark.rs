//! Lock Marks: when the holder of a row's lock last committed without changing the row.
//!
//! A commit writes a mark as the deletion of a key that extends the row's key. A commit that reads
//! this key is refused if the mark is newer than its read. So two holders that should have excluded
//! each other cannot both commit, although neither has written what the other has read.
//!
//! A mark is a piece without a value (`piece`): it moves with its row, no scan meets it, and it is
//! collected as a deleted row is. Invariant: a mark meets only a read of exactly its key. It passes
//! ranges, reservations and other writers of the same mark.
//!
//! Marks are never staged. Not here: which holder writes and reads which mark (`sql`).

use crate::commit::{Read, Timestamp, Write};
use crate::key_layout;
use crate::limits::{FIXED_STORAGES, KEY_BYTES_MAX, STORAGE_BYTES};
use crate::row_machine::{RowMachine, VersionWriter};
use crate::span::Span;
use crate::version::Version;
use bytes::Bytes;
use store::{Batch, EngineSnapshot, Stop};

/// Ends the key of a mark. No other key ends so, for the same reason as with pieces.
const SUFFIX: &[u8; 16] = b"mark of row lock";
/// The separator of pieces, the kind and the suffix.
pub(crate) const MARK_KEY_BYTES: usize = 3 + SUFFIX.len();

/// Which of a row's two locks was held, and how. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockMark {
    RowShared = 1,
    RowExclusive = 2,
    KeysShared = 3,
    KeysExclusive = 4,
}

impl LockMark {
    /// Whether this row can have marks.
    #[must_use]
    pub fn fits(row: &[u8]) -> bool {
        (STORAGE_BYTES..=KEY_BYTES_MAX - MARK_KEY_BYTES).contains(&row.len())
            && *row >= FIXED_STORAGES.to_be_bytes()[..]
    }

    /// Leaves this mark at a row.
    #[must_use]
    pub fn write(self, row: &[u8]) -> Write {
        Write { key: self.key(row).into(), value: None }
    }

    /// Has a commit refused if another one has left this mark after `since`.
    #[must_use]
    pub fn read(self, row: &[u8], since: Timestamp) -> Read {
        Read { span: Span::of_key(self.key(row)), since }
    }

    /// Whether the mark with this key is that of a row's own lock, and not that of its keys.
    pub(crate) fn is_of_whole_row(mark: &[u8]) -> bool {
        stem(mark).last().is_some_and(|kind| *kind <= LockMark::RowExclusive as u8)
    }

    fn key(self, row: &[u8]) -> Vec<u8> {
        // One more byte for the end of its span.
        let mut key = Vec::with_capacity(row.len() + MARK_KEY_BYTES + 1);
        key.extend_from_slice(row);
        key.extend_from_slice(&[0, 0, self as u8]);
        key.extend_from_slice(SUFFIX);
        key
    }
}

/// Whether this is the key of a lock mark.
#[inline]
#[must_use]
pub fn is_lock_mark(key: &[u8]) -> bool {
    key.last_chunk() == Some(SUFFIX)
        && key.len() >= STORAGE_BYTES + MARK_KEY_BYTES
        && key[..] >= FIXED_STORAGES.to_be_bytes()[..]
}

impl Read {
    /// Whether it reads exactly one lock mark.
    #[must_use]
    pub fn is_of_lock_mark(&self) -> bool {
        is_lock_mark(&self.span.start) && self.span.is_key()
    }
}

/// The key under which a prepared transaction holds a write. Several can hold the same mark, so
/// each has its number in front of the suffix.
pub(crate) fn held_key(key: &[u8], transaction: u128) -> Bytes {
    match is_lock_mark(key) {
        true => [stem(key), &transaction.to_be_bytes(), SUFFIX].concat().into(),
        false => Bytes::copy_from_slice(key),
    }
}

/// Has all [`held_key`]s of this mark, and perhaps pieces of its row.
pub(crate) fn held_keys(mark: &[u8]) -> Span {
    Span::prefix(stem(mark))
}

fn stem(mark: &[u8]) -> &[u8] {
    &mark[..mark.len() - SUFFIX.len()]
}

/// Whether the mark of this read is newer than it. The read is not older than the horizon, so all
/// members still have such a mark.
pub(crate) fn is_marked_since(batch: &Batch, read: &Read) -> Result<bool, Stop> {
    if read.span.start.len() > KEY_BYTES_MAX {
        return Ok(false);
    }
    let record = batch.overlay.get(&key_layout::now(batch.layout, &read.span.start))?;
    Ok(Version::found(&read.span.start, record)?.is_some_and(|mark| mark.at > read.since))
}

impl RowMachine {
    /// Keeps only the latest timestamp of a mark. Prepared transactions are resolved in any order.
    pub(crate) fn put_lock_mark(
        &mut self,
        batch: &mut Batch,
        writer: &mut VersionWriter,
        key: Bytes,
    ) -> Result<(), Stop> {
        // No read is that old, and only some members have collected the mark that it would replace.
        if writer.at <= self.main.horizon {
            return Ok(());
        }
        let now = key_layout::now(batch.layout, &key);
        let before = Version::found(&now, batch.overlay.get(&now)?)?;
        if before.is_none_or(|before| before.at < writer.at) {
            self.recent.add_lock_mark(writer.at);
            self.put_version(batch, writer, now, Write { key, value: None }, None);
        }
        Ok(())
    }
}
