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
//! Not here: the statements (`ddl::changefeeds`).

pub(crate) mod capture;
mod connect_schema;
mod copy;
mod envelope;
mod open_pack;
mod progress;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub(crate) use self::connect_schema::key_schema;
pub use self::copy::CopyStep;
pub(crate) use self::copy::{pending_copy, run_step};
pub(crate) use self::envelope::RowChange;
pub(crate) use self::open_pack::OpenPack;
pub(crate) use self::progress::{KnownFeeds, Progress, Snapshot};
use crate::catalog::{Catalog, Relation};

/// The feature level of existing topics, later snapshots, partitioned tables and inline schemas.
pub(crate) const FEED_OPTIONS_LEVEL: u32 = 7;

/// A part of its table's descriptor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Changefeed {
    /// Unique in the database, among those without a `root`.
    pub(crate) name: String,
    /// Holds its [`Progress`].
    pub(crate) storage: u32,
    pub(crate) topic: String,
    /// The high and the low half. Another topic of the same name gets nothing.
    pub(crate) topic_id: [u64; 2],
    /// Positions; `None` for all columns, also later ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) columns: Option<Vec<usize>>,
    /// Keys and values carry their schemas.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_schemas: bool,
    /// The partitioned table for whose feed it sends the rows of one partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) root: Option<u32>,
}

impl Changefeed {
    pub(crate) fn topic_id(&self) -> u128 {
        u128::from(self.topic_id[0]) << 64 | u128::from(self.topic_id[1])
    }

    /// The positions of the columns that it sends, in the table's order.
    pub(crate) fn sent_columns(&self, table: &Relation) -> impl Iterator<Item = usize> {
        let live = table.live_columns().map(|(position, _)| position);
        live.filter(|position| self.columns.as_ref().is_none_or(|named| named.contains(position)))
    }
}

impl Catalog {
    /// All changefeeds, also those of partitions, with their tables.
    pub(crate) fn changefeeds(&self) -> impl Iterator<Item = (&Arc<Relation>, &Changefeed)> {
        let tables = self.relations.values();
        tables.flat_map(|table| table.changefeeds.iter().map(move |feed| (table, feed)))
    }

    /// The changefeed that a statement has created under this name.
    pub(crate) fn changefeed(&self, name: &str) -> Option<(&Arc<Relation>, &Changefeed)> {
        self.changefeeds().find(|(_, feed)| feed.name == name && feed.root.is_none())
    }
}

/// The positions of the primary key's columns.
pub(crate) fn key_columns(table: &Relation) -> impl Iterator<Item = usize> {
    table.primary_key().into_iter().flat_map(|index| &index.keys).filter_map(|key| key.column)
}
