//! Change Log: the storage in which a database keeps its published changes until all slots have
//! confirmed them.
//!
//! A writer adds its packs to its own transaction, under keys that no other one uses. So writers
//! never wait for each other here, and the order of the log is that of the commits' timestamps.
//!
//! A position counts the bytes of all rows that the log has ever had up to a commit. It therefore
//! grows wherever the database moves, and the distance of two positions is what a slot retains.
//!
//! Invariant: the head's `trimmed_bytes` and the bytes of the remaining packs add up to the end.

use bytes::{BufMut, Bytes, BytesMut};
use sql_rows::limits::SHARED_STORAGES;
use sql_rows::{RowCount, Span, Timestamp};
use store::DecodeError;
use store::codec::{get_u32, get_u64};

/// Change logs are listed among the descriptors that belong to no database.
const LOGS: [u32; 3] = [SHARED_STORAGES[0], 0, 5];
/// A database without a log gives out timestamps as positions. Those of its log begin so far ahead.
const FIRST_DISTANCE: u64 = 1 << 40;
const PACK_KEY_BYTES: usize = 33;
const HEAD_BYTES: u64 = 4 + 16;

/// A position as clients see it. It is shown as `1A/2B`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lsn(pub u64);

/// A place between two commits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// All commits up to this one lie before it.
    pub at: Timestamp,
    /// What they have added to the log.
    pub bytes: u64,
}

/// A shared row, which the first publication of a database writes. It never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChangeLog {
    pub storage: u32,
    /// The position before its first change.
    pub first: Lsn,
}

/// The first row of a log, which exists once the log was trimmed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogHead {
    /// Earlier commits are deleted, and this one at least in part.
    pub trimmed_until: Timestamp,
    pub trimmed_bytes: u64,
}

/// Names the packs of one transaction. The time comes first, so that the log grows at its end.
#[derive(Clone, Copy, Debug)]
pub struct PackName {
    pub began: u64,
    pub session: u64,
}

impl std::fmt::Display for Lsn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 & u64::from(u32::MAX))
    }
}

impl ChangeLog {
    /// For a transaction whose snapshot has this timestamp.
    #[must_use]
    pub fn new(storage: u32, now: Timestamp) -> ChangeLog {
        let first = now.0.saturating_add(FIRST_DISTANCE) & !u64::from(u32::MAX);
        ChangeLog { storage, first: Lsn(first) }
    }

    #[must_use]
    pub fn key(database: u32) -> Bytes {
        LOGS.iter().chain([&database]).flat_map(|number| number.to_be_bytes()).collect()
    }

    /// Has the keys of all logs. Each ends with the number of its database.
    #[must_use]
    pub fn all_keys() -> Span {
        Span::prefix(LOGS.map(u32::to_be_bytes).as_flattened())
    }

    #[must_use]
    pub fn encode(self) -> Bytes {
        [&self.storage.to_be_bytes()[..], &self.first.0.to_be_bytes()].concat().into()
    }

    /// # Errors
    /// The value is damaged.
    pub fn decode(mut value: Bytes) -> Result<ChangeLog, DecodeError> {
        Ok(ChangeLog { storage: get_u32(&mut value)?, first: Lsn(get_u64(&mut value)?) })
    }

    /// Has its head and its packs.
    #[must_use]
    pub fn rows(self) -> Span {
        Span::prefix(&self.storage.to_be_bytes())
    }

    #[must_use]
    pub fn head_key(self) -> Bytes {
        Bytes::copy_from_slice(&self.storage.to_be_bytes())
    }

    #[must_use]
    pub fn lsn(self, bytes: u64) -> Lsn {
        Lsn(self.first.0.saturating_add(bytes))
    }

    #[must_use]
    pub fn bytes_before(self, lsn: Lsn) -> u64 {
        lsn.0.saturating_sub(self.first.0)
    }

    /// All bytes that a log has had, by its head and the count of its rows.
    #[must_use]
    pub fn end(head: Option<LogHead>, count: RowCount) -> u64 {
        let trimmed = head.map(|head| head.trimmed_bytes);
        trimmed.map_or(count.bytes, |trimmed| (trimmed + count.bytes).saturating_sub(HEAD_BYTES))
    }

    /// What the row with this key adds to the position; zero for the head. The key tells, so that
    /// a commit is measured without its values.
    #[must_use]
    pub fn weight(key: &[u8]) -> u64 {
        let size = key.get(PACK_KEY_BYTES - 5..).and_then(<[u8]>::first_chunk);
        size.map_or(0, |size| PACK_KEY_BYTES as u64 + u64::from(u32::from_be_bytes(*size)))
    }
}

impl LogHead {
    #[must_use]
    pub fn encode(self) -> Bytes {
        [self.trimmed_until.0, self.trimmed_bytes].map(u64::to_be_bytes).concat().into()
    }

    /// # Errors
    /// The value is damaged.
    pub fn decode(mut value: Bytes) -> Result<LogHead, DecodeError> {
        let trimmed_until = Timestamp(get_u64(&mut value)?);
        Ok(LogHead { trimmed_until, trimmed_bytes: get_u64(&mut value)? })
    }
}

impl PackName {
    /// The key of a row with this value. `number` grows within the session.
    #[must_use]
    pub fn key(self, storage: u32, number: u64, value: &[u8]) -> Bytes {
        let mut key = BytesMut::with_capacity(PACK_KEY_BYTES);
        key.put_u32(storage);
        [self.began, self.session, number].into_iter().for_each(|part| key.put_u64(part));
        key.put_u32(u32::try_from(value.len()).expect("packs are cut into small rows"));
        // The zero keeps the key from ending as that of a piece.
        key.put_u8(0);
        key.freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_stays_when_packs_are_trimmed() {
        let log = ChangeLog::new(20_000, Timestamp(7));
        let key = PackName { began: 1, session: 2 }.key(log.storage, 3, &[0; 100]);
        let (weight, head_key) = (ChangeLog::weight(&key), log.head_key());
        assert_eq!((weight, ChangeLog::weight(&head_key)), (key.len() as u64 + 100, 0));
        assert_eq!(ChangeLog::end(None, RowCount { rows: 1, bytes: weight }), weight);
        let head = LogHead { trimmed_until: Timestamp(9), trimmed_bytes: weight };
        let bytes = (head_key.len() + head.encode().len()) as u64;
        assert_eq!(ChangeLog::end(Some(head), RowCount { rows: 1, bytes }), weight);
        assert_eq!(log.lsn(0x1f).to_string(), "100/1F");
    }
}
