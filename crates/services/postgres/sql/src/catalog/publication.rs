//! Publications: which changes of which tables subscribers may ask for.
//!
//! A table's descriptor repeats which publications have it (`Relation::published`). Writers depend
//! on that descriptor, so none that has missed a publication can commit after it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_replication::Action;

use super::{Catalog, INFORMATION_SCHEMA, Index, PG_CATALOG, Relation, RelationKind};
use crate::access::Access;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Publication {
    pub(crate) oid: u32,
    pub(crate) name: String,
    #[serde(default, skip_serializing_if = "Access::is_unset")]
    pub(crate) access: Access,
    /// The storage of the database's change log.
    pub(crate) log: u32,
    pub(crate) has_all_tables: bool,
    pub(crate) tables: BTreeMap<u32, PublishedTable>,
    /// Each with the number of its row in `pg_publication_namespace`.
    pub(crate) schemas: BTreeMap<u32, u32>,
    /// The bits of [`Action`].
    pub(crate) actions: u8,
    /// Changes of partitions get the name of their partitioned table.
    pub(crate) via_root: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PublishedTable {
    /// Of its row in `pg_publication_rel`.
    pub(crate) oid: u32,
    /// `None` for all, also future ones.
    pub(crate) columns: Option<BTreeSet<usize>>,
}

/// Which old values an update or a deletion publishes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReplicaIdentity {
    /// Those of the primary key.
    #[default]
    Default,
    Full,
    Nothing,
    /// Like `Nothing` once that index is dropped.
    Index(u32),
}

impl Publication {
    pub(crate) fn has(&self, action: Action) -> bool {
        self.actions & action as u8 != 0
    }

    /// The table whose name this one's changes get, and how far above it that is. `None` if the
    /// publication has neither this table nor one that it is a partition of.
    pub(crate) fn target<'a>(
        &self,
        catalog: &'a Catalog,
        table: &'a Relation,
    ) -> Option<(usize, &'a Relation)> {
        let parent =
            |part: &&Relation| catalog.relation(part.partition.as_ref()?.parent).map(|it| &**it);
        let is_member = |one: &Relation| {
            self.has_all_tables
                || self.tables.contains_key(&one.oid)
                || self.schemas.contains_key(&one.schema)
        };
        let lineage = std::iter::successors(table.is_publishable().then_some(table), parent);
        let topmost = lineage.enumerate().filter(|(_, one)| is_member(one)).last()?;
        Some(if self.via_root { topmost } else { (0, table) })
    }

    /// The positions of the columns that it sends under this table's name.
    pub(crate) fn columns_of(&self, table: &Relation) -> Vec<usize> {
        let listed = self.tables.get(&table.oid).and_then(|entry| entry.columns.as_ref());
        let all = table.publishable_columns().into_iter();
        all.filter(|column| listed.is_none_or(|listed| listed.contains(column))).collect()
    }

    /// The tables whose names subscribers get.
    pub(crate) fn sent_tables<'a>(&self, catalog: &'a Catalog) -> Vec<&'a Arc<Relation>> {
        let is_sent = |table: &&Arc<Relation>| {
            table.published.contains(&self.oid)
                && (self.via_root || table.partitioning.is_none())
                && self.target(catalog, table).is_some_and(|(level, _)| level == 0)
        };
        catalog.relations.values().filter(is_sent).collect()
    }
}

impl ReplicaIdentity {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::Default
    }

    /// As `pg_class.relreplident`.
    pub(crate) fn letter(self) -> u8 {
        match self {
            Self::Default => b'd',
            Self::Full => b'f',
            Self::Nothing => b'n',
            Self::Index(_) => b'i',
        }
    }
}

impl Relation {
    pub(crate) fn is_publishable(&self) -> bool {
        self.kind == RelationKind::Table
            && !self.is_temporary()
            && ![PG_CATALOG, INFORMATION_SCHEMA].contains(&self.schema)
    }

    /// A subscriber computes generated columns itself.
    pub(crate) fn publishable_columns(&self) -> Vec<usize> {
        self.live_columns().filter(|(_, column)| !column.generated).map(|(at, _)| at).collect()
    }

    pub(crate) fn identity_index(&self) -> Option<&Index> {
        self.indexes.iter().find(|index| match self.replica_identity {
            ReplicaIdentity::Default => index.is_declared_primary() && !index.deferrable,
            ReplicaIdentity::Index(oid) => index.oid == oid,
            ReplicaIdentity::Full | ReplicaIdentity::Nothing => false,
        })
    }

    /// The positions of the columns by which a subscriber finds a row.
    pub(crate) fn identity_columns(&self) -> Vec<usize> {
        if self.replica_identity == ReplicaIdentity::Full {
            return self.publishable_columns();
        }
        let keys = self.identity_index().into_iter().flat_map(|index| &index.keys);
        keys.filter_map(|key| key.column).collect()
    }
}

impl Catalog {
    pub(crate) fn publication_named(&self, name: &str) -> Option<&Arc<Publication>> {
        self.publications.values().find(|publication| publication.name == name)
    }
}
