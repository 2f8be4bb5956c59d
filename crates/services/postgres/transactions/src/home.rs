//! Home: the group that keeps a database's clock and locks.
//!
//! No statement reads two databases, so their timestamps need no common order. A database is
//! *whole* if its home has all its rows, and also the numbers of all its future tables. Its
//! transactions then involve no other group.
//!
//! The home is recorded in a shared row, so every group learns of a change and can check it at
//! commit. Databases get that row once the cluster has a second group of tables. Invariant: a
//! database is marked as not whole before its first row leaves its home.

use crate::{RowSnapshot, Unready};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, NodeId};
use sql_rows::limits::{ABANDONED_STORAGES, DATABASE_PREFIX, SEQUENCE_STORAGE, SHARED_STORAGES};
use sql_rows::{Read, Span, Timestamp, Write};
use std::ops::Range;
use store::DecodeError;
use store::codec::{get_u8, get_u32};

/// Where a database is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Home {
    pub group: GroupId,
    /// Grows whenever the database gets another home, or other keepers of its locks.
    pub epoch: u32,
    pub state: HomeState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HomeState {
    Whole,
    /// Some rows were moved by themselves, and stay where they are.
    Spread,
    /// All rows are being moved to this group, which then becomes the home.
    MovingTo(GroupId),
}

/// The rows that belong to one database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DatabaseRows {
    pub database: u32,
    /// The numbers of its tables and indexes, and those that it will give to future ones.
    pub storages: Vec<Range<u32>>,
    /// The same for its sequences.
    pub sequences: Vec<Range<u32>>,
}

const DESCRIPTORS: u32 = SHARED_STORAGES[0];
/// Homes lie among the descriptors that belong to no database.
const HOMES: [u32; 3] = [DESCRIPTORS, 0, 2];
const WHOLE: u8 = 0;
const SPREAD: u8 = 1;
const MOVING: u8 = 2;

/// These follow the number of a database in the keys of its bookkeeping. The marks of its advisory
/// locks have a zero there.
const GUARD: u8 = b'g';
const OUTBOX_TRACE: u8 = b'o';
pub(crate) const PREPARED_RECORD: u8 = b'p';
pub(crate) const PREPARED_PAYLOAD: u8 = b'w';
pub(crate) const OPEN_TRANSACTION: u8 = b'x';
pub(crate) const RENEWAL: u8 = b'y';
/// Transactions that write the same trace wait for each other, so there are many.
const OUTBOX_TRACES: u64 = 1_024;

fn key_of(numbers: &[u32]) -> Bytes {
    numbers.iter().flat_map(|number| number.to_be_bytes()).collect()
}

pub(crate) fn bookkeeping_key(database: u32, rest: &[u8]) -> Bytes {
    [&DATABASE_PREFIX[..], &database.to_be_bytes(), rest].concat().into()
}

impl Home {
    /// That of a database which has not moved.
    #[must_use]
    pub fn first(group: GroupId, state: HomeState) -> Home {
        Home { group, epoch: 1, state }
    }

    /// The key of the row that records the home of a database.
    #[must_use]
    pub fn key(database: u32) -> Bytes {
        Home::neighbour_key(0, database)
    }

    /// The key of another shared row about the place of a database.
    pub(crate) fn neighbour_key(distance: u32, database: u32) -> Bytes {
        key_of(&[HOMES[0], HOMES[1], HOMES[2] + distance, database])
    }

    /// `None`: the database has no such row yet.
    ///
    /// # Errors
    /// The row cannot be read now, or is damaged.
    pub fn read(snapshot: &dyn RowSnapshot, database: u32) -> Result<Option<Home>, Unready> {
        let damaged = |_| Unready::Failed("the home of a database cannot be read".to_owned());
        snapshot.get(&Home::key(database))?.map(Home::decode).transpose().map_err(damaged)
    }

    /// # Errors
    /// The value is damaged.
    pub fn decode(mut value: Bytes) -> Result<Home, DecodeError> {
        let input = &mut value;
        let (group, epoch) = (GroupId(get_u32(input)?), get_u32(input)?);
        let state = match get_u8(input)? {
            WHOLE => HomeState::Whole,
            SPREAD => HomeState::Spread,
            MOVING => HomeState::MovingTo(GroupId(get_u32(input)?)),
            _ => return Err(DecodeError("the state of a home is unknown")),
        };
        Ok(Home { group, epoch, state })
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u32(self.group.0);
        out.put_u32(self.epoch);
        match self.state {
            HomeState::Whole => out.put_u8(WHOLE),
            HomeState::Spread => out.put_u8(SPREAD),
            HomeState::MovingTo(group) => {
                out.put_u8(MOVING);
                out.put_u32(group.0);
            }
        }
        out.freeze()
    }

    /// Has a commit refused if the database's home has changed after `since`. No result depends on
    /// this read, so its sender may remove it. Its span differs from that of a plain read.
    #[must_use]
    pub fn watch(database: u32, since: Timestamp) -> Read {
        let [storage, no_database, homes] = HOMES;
        let end = key_of(&[storage, no_database, homes, database, 0]);
        Read { span: Span { start: end.slice(..end.len() - 4), end }, since }
    }

    /// The database, if this is a [watch](Home::watch).
    #[must_use]
    pub fn watched_by(read: &Read) -> Option<u32> {
        let database = u32::from_be_bytes(*read.span.start.last_chunk()?);
        (read.span == Home::watch(database, read.since).span).then_some(database)
    }
}

/// As [`crate::guard_key`], for the advisory locks of a database that has a home.
#[must_use]
pub fn database_guard_key(database: u32, member: NodeId) -> Bytes {
    bookkeeping_key(database, &[&[GUARD][..], &member.0.to_be_bytes()].concat())
}

/// Has the guards of all members for one database.
#[must_use]
pub fn database_guards(database: u32) -> Span {
    Span::prefix(&bookkeeping_key(database, &[GUARD]))
}

/// Shows in a database's home that a commit has also written the outbox, which lies in the first
/// group. After a loss of that group's log, a repair finds by it which databases are affected.
#[must_use]
pub fn outbox_trace(database: u32, session: u64) -> Write {
    let slot = (session % OUTBOX_TRACES).to_be_bytes();
    let key = bookkeeping_key(database, &[OUTBOX_TRACE, slot[6], slot[7]]);
    Write { key, value: Some(Bytes::new()) }
}

impl DatabaseRows {
    /// All rows that move with the database, in ascending order.
    #[must_use]
    pub fn spans(&self) -> Vec<Span> {
        let storages = self.storages.iter().map(|numbers| span_of(&[], numbers));
        let sequences = self.sequences.iter().map(|numbers| span_of(&[SEQUENCE_STORAGE], numbers));
        let bookkeeping = Span::prefix(&bookkeeping_key(self.database, &[]));
        Span::without_overlaps(storages.chain(sequences).chain([bookkeeping]).collect())
    }

    /// The shared rows that name its dropped storages, until their rows are collected.
    pub fn abandoned(&self) -> impl Iterator<Item = Span> {
        self.storages.iter().map(|numbers| span_of(&[ABANDONED_STORAGES], numbers))
    }

    /// The shared row that each of its schema changes writes.
    #[must_use]
    pub fn root(&self) -> Span {
        Span::key(&key_of(&[DESCRIPTORS, self.database, 0]))
    }

    /// The shared rows that define its objects.
    #[must_use]
    pub fn definitions(&self) -> Span {
        let start = key_of(&[DESCRIPTORS, self.database, 1]);
        Span { start, end: key_of(&[DESCRIPTORS, self.database + 1]) }
    }

    /// Has all its [traces](outbox_trace).
    #[must_use]
    pub fn outbox_traces(&self) -> Span {
        Span::prefix(&bookkeeping_key(self.database, &[OUTBOX_TRACE]))
    }
}

fn span_of(prefix: &[u32], numbers: &Range<u32>) -> Span {
    let key = |number| key_of(&[prefix, &[number]].concat());
    Span { start: key(numbers.start), end: key(numbers.end) }
}
