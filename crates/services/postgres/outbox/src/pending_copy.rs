//! Pending copies: the changefeeds whose initial snapshot is not sent yet.
//!
//! `create changefeed` writes such a row, and the last step of the copy deletes it. The rows lie in
//! the first group, so its leader finds its work without reading any catalog.

use crate::effect::Lane;
use crate::round::record_key;
use bytes::{BufMut, Bytes, BytesMut};
use sql_rows::{Direction, ReadError, Reader, Span};
use store::codec::{get_flags, get_string, get_u32, get_u128, put_bytes};
use store::{DecodeError, StoreFailure};

/// Copies that the leader works on in turn. Further ones wait.
const ACTIVE_MAX: usize = 10_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingCopy {
    /// The storage of the changefeed, which names it in the cluster.
    pub feed: u32,
    pub database: u32,
    pub topic: String,
    pub topic_id: u128,
    pub partitions: u32,
    /// The topic was created, and rows may have been sent to it.
    pub is_started: bool,
    /// Why the copy cannot go on; empty if it can.
    pub problem: String,
}

fn prefix() -> Vec<u8> {
    [&record_key(Lane::Feeds)[..], b"c"].concat()
}

impl PendingCopy {
    /// The row of a changefeed's copy.
    #[must_use]
    pub fn key(feed: u32) -> Bytes {
        [&prefix()[..], &feed.to_be_bytes()].concat().into()
    }

    /// Reads them from the first group with rows. `None` while a transaction is about to write one.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn all(reader: &Reader) -> Result<Option<Vec<PendingCopy>>, StoreFailure> {
        let span = Span::prefix(&prefix());
        let rows = match reader.scan(&span, Direction::Ascending, ACTIVE_MAX, reader.clock()) {
            Ok(rows) => rows,
            Err(ReadError::Failed(failure)) => return Err(failure),
            Err(_) => return Ok(None),
        };
        let copies = rows.into_iter().map(|(_, value)| PendingCopy::decode(value));
        copies.collect::<Result<_, _>>().map(Some).map_err(|_| reader.corrupt("a pending copy"))
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u32(self.feed);
        out.put_u32(self.database);
        put_bytes(&mut out, self.topic.as_bytes());
        out.put_u128(self.topic_id);
        out.put_u32(self.partitions);
        out.put_u8(self.is_started.into());
        put_bytes(&mut out, self.problem.as_bytes());
        out.freeze()
    }

    /// Reads the value of a row.
    ///
    /// # Errors
    /// If it is no pending copy.
    pub fn decode(mut value: Bytes) -> Result<PendingCopy, DecodeError> {
        let input = &mut value;
        Ok(PendingCopy {
            feed: get_u32(input)?,
            database: get_u32(input)?,
            topic: get_string(input)?,
            topic_id: get_u128(input)?,
            partitions: get_u32(input)?,
            is_started: get_flags(input, 1)? != 0,
            problem: get_string(input)?,
        })
    }
}
