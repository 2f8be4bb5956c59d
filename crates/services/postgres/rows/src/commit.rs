//! Commit: everything that a transaction asks of the state machine, in one command.

use crate::Span;
use crate::limits::{
    ABANDONED_STORAGES, BOOKKEEPING_STORAGES, DATABASE_PREFIX, FIXED_STORAGES, SEQUENCE_STORAGE,
    SHARED_STORAGES, STORAGE_BYTES,
};
use crate::pledges::is_pledge;
use bytes::Bytes;
use clocks::GroupId;

/// Orders the versions of all rows of a group. Each commit gets the next one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub u64);

/// The new value of one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// Its first four bytes name the row's storage: a table or an index.
    pub key: Bytes,
    /// `None` deletes the row.
    pub value: Option<Bytes>,
}

impl Write {
    /// Approximate size in memory and when encoded, in bytes.
    #[must_use]
    pub fn weight(&self) -> usize {
        9 + self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// Whether all groups have the rows of this key's storage.
#[must_use]
pub fn is_shared(key: &[u8]) -> bool {
    let storage = key.first_chunk::<STORAGE_BYTES>();
    storage.is_some_and(|storage| SHARED_STORAGES.contains(&u32::from_be_bytes(*storage)))
}

/// Whether this row belongs to one database, and can move with it.
#[must_use]
pub fn is_movable(key: &[u8]) -> bool {
    key >= &FIXED_STORAGES.to_be_bytes()[..] || key.starts_with(&SEQUENCE_STORAGE.to_be_bytes())
}

/// Whether this row belongs to a table or an index.
#[must_use]
pub fn is_table_row(key: &[u8]) -> bool {
    key >= &FIXED_STORAGES.to_be_bytes()[..] && !key.starts_with(&DATABASE_PREFIX)
}

/// A transaction over several groups that is prepared and not resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holder {
    /// A number that no other transaction uses.
    pub transaction: u128,
    /// When it read last. The older of two transactions goes first.
    pub start: Timestamp,
    /// The group that knows its outcome.
    pub decided_in: GroupId,
}

/// Rows that a transaction depends on, whether they exist or not.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Read {
    pub span: Span,
    /// When they were read.
    pub since: Timestamp,
}

/// Is refused if any of `reads` has changed since it was made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Commit {
    pub reads: Vec<Read>,
    /// Each key once.
    pub writes: Vec<Write>,
    /// Writes that were logged before, because one command cannot hold them all.
    pub parts: Option<Parts>,
    /// Keys that were checked and stored before.
    pub stage: Option<Staged>,
}

impl Commit {
    /// Whether it adds no rows, and so frees space once the horizon has passed it. DROP and
    /// TRUNCATE abandon storages and rewrite their definitions and sequences. TRUNCATE first
    /// advances the counter of storages, the only definition that is ever written alone.
    pub(crate) fn only_removes(&self) -> bool {
        let puts = || self.writes.iter().filter(|write| write.value.is_some());
        let is_fixed = |write: &Write| write.key[..] < FIXED_STORAGES.to_be_bytes()[..];
        let abandons = |write: &Write| write.key.starts_with(&ABANDONED_STORAGES.to_be_bytes());
        let is_bookkeeping = |write: &Write| {
            BOOKKEEPING_STORAGES.iter().any(|storage| write.key.starts_with(&storage.to_be_bytes()))
                || write.key.starts_with(&DATABASE_PREFIX)
        };
        // The end of a prepared transaction frees its payload, and must not fail.
        let ends_pledge = |write: &Write| write.value.is_none() && is_pledge(&write.key);
        puts().all(is_bookkeeping)
            || self.writes.iter().any(ends_pledge)
            || matches!(&self.writes[..], [only] if is_shared(&only.key))
            || (puts().all(is_fixed) && puts().any(abandons))
    }

    /// The last moment at which it read.
    #[must_use]
    pub fn start(&self) -> Timestamp {
        self.reads.iter().map(|read| read.since).max().unwrap_or_default()
    }

    /// Approximate size in memory and when encoded, in bytes.
    #[must_use]
    pub fn weight(&self) -> usize {
        let reads = self.reads.iter().map(|read| 16 + read.span.start.len() + read.span.end.len());
        reads.sum::<usize>() + self.writes.iter().map(Write::weight).sum::<usize>()
    }
}

/// Names the parts of a large transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parts {
    /// A number that no other transaction uses.
    pub transaction: u128,
    /// Their numbers begin at 0.
    pub count: u32,
}

/// Names the stage of a large transaction in one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Staged {
    pub transaction: u128,
    /// How many entries it has.
    pub entries: u32,
}
