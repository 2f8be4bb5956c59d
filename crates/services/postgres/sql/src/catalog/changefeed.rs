//! The descriptor of a changefeed. Not here: what a feed sends (`changefeeds`).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Link;
use super::{Catalog, Relation};

/// A part of its table's descriptor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Changefeed {
    /// Unique in the database, among those without a `root`.
    pub(crate) name: String,
    /// Holds its progress.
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
        let tables = self.relations.with(Link::HasChangefeed);
        tables.flat_map(|table| table.changefeeds.iter().map(move |feed| (table, feed)))
    }

    /// The changefeed that a statement has created under this name.
    pub(crate) fn changefeed(&self, name: &str) -> Option<(&Arc<Relation>, &Changefeed)> {
        self.changefeeds().find(|(_, feed)| feed.name == name && feed.root.is_none())
    }
}
