//! Changefeeds: change data capture from a table to a topic.
//!
//! The writing transaction makes the record, and the outbox delivers it (`capture`). The initial
//! snapshot is many short transactions that pass the table in key order (`copy`), and `progress`
//! tells the writers which rows have been sent.
//!
//! Invariant, for each row: its first record has the whole row, and each committed change after
//! that has one record. A later snapshot sends each row again, between its changes.
//!
//! Each partition of a table has a feed of its own, with the name and the topic of the table's.
//! Publications capture rows at the same places (`published`). Not here: the statements
//! (`ddl::changefeeds`).

pub(crate) mod capture;
mod connect_schema;
mod copy;
mod envelope;
mod open_pack;
mod progress;
pub(crate) mod published;

pub(crate) use self::connect_schema::key_schema;
pub(crate) use self::copy::{pending_copy, run_step};
pub(crate) use self::envelope::RowChange;
pub(crate) use self::open_pack::OpenPacks;
pub(crate) use self::progress::{KnownFeeds, Progress, Snapshot};
use crate::catalog::Relation;

/// The feature level of existing topics, later snapshots, partitioned tables and inline schemas.
pub(crate) const FEED_OPTIONS_LEVEL: u32 = 7;

/// The positions of the primary key's columns.
pub(crate) fn key_columns(table: &Relation) -> impl Iterator<Item = usize> {
    table.primary_key().into_iter().flat_map(|index| &index.keys).filter_map(|key| key.column)
}
