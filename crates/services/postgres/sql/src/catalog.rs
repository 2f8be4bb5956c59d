//! Catalog: all tables, indexes, sequences, views and types of one database, as rows describe them.
//!
//! Descriptors are rows like others: DDL is an ordinary transaction. One row, the *root*, changes
//! with every DDL, so that a session knows with a single read whether its catalog is current. It
//! needs no read while its snapshots say that no shared row has changed.

mod cache;
mod change_log;
mod changefeed;
pub(crate) mod collations;
pub(crate) mod databases;
pub(crate) mod declarations;
pub(crate) mod definition;
mod descriptor;

pub(crate) mod extensions;
pub(crate) mod footprint;
pub(crate) mod index_methods;
mod inheritance;
mod memo;
pub(crate) mod number_blocks;
pub(crate) mod operator_classes;
pub(crate) mod origin;
pub(crate) mod partition;
mod persistent_map;
pub(crate) mod precedence;
pub(crate) mod publication;
mod relations;
pub(crate) mod routine;
pub(crate) mod routine_text;
pub(crate) mod search;
pub(crate) mod shared_names;
mod stale_rows;
mod storage;
pub(crate) mod stored_text;
pub(crate) mod system;
pub(crate) mod system_views;
pub(crate) mod temporary;
pub(crate) mod tenant_keys;
mod visibility;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, row_type};

pub(crate) use cache::CatalogCache;
pub use cache::SharedCatalogs;
pub(crate) use change_log::put_final_root;
pub(crate) use changefeed::Changefeed;
pub(crate) use descriptor::{
    Check, Column, Constraint, ConstraintKind, Deferral, Domain, DomainCheck, Enum, Extension,
    ForeignKey, Identity, Index, IndexKey, KeyRule, Label, OnCommit, ReferentialAction, Relation,
    RelationKind, Schema, Sequence, SharedName, Structure,
};
pub(crate) use partition::{
    Bound, Edge, Partition, PartitionKey, Partitioning, StoredValue, Strategy,
};
pub(crate) use persistent_map::{Descriptors, Difference, differences};
pub(crate) use relations::Link;
pub(crate) use routine::{Language, Parameter, Routine, Trigger, TriggerEvent, Volatility};
pub(crate) use storage::{
    ABANDONED_STORAGE, FIRST_STORAGE, KnownRoot, Root, changed_descriptors, clear, create, damaged,
    descriptor_key, differing_descriptors, encode, load, load_sequence, next_temporary_root,
    reload, root_key, save, save_copy, storage_prefix,
};

use self::relations::Relations;
use crate::access::DefaultPrivileges;
use crate::settings::PostgresVersion;

pub(crate) const PG_CATALOG: u32 = 11;
pub(crate) const PUBLIC: u32 = 2200;
pub(crate) const INFORMATION_SCHEMA: u32 = 13_000;
/// What all sessions call the schema of what only they have.
pub(crate) const TEMPORARY_SCHEMA: &str = "pg_temp";

/// The names and types of a record's fields.
pub(crate) type Fields = Arc<[(String, DataType)]>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Catalog {
    pub(crate) database: u32,
    /// Decides the fields of the row types of system relations.
    pub(crate) postgres_version: PostgresVersion,
    /// Counts the changes.
    pub(crate) version: u64,
    /// The next number for a relation, index, constraint, type or storage.
    pub(crate) next_oid: u32,
    /// As these two, for what only the session has.
    pub(crate) temporary_version: u64,
    pub(crate) next_temporary: u32,
    /// See `stale_rows`.
    stale_storages: Vec<u32>,
    pub(crate) schemas: Descriptors<Schema>,
    pub(crate) relations: Relations,
    pub(crate) enums: Descriptors<Enum>,
    pub(crate) domains: Descriptors<Domain>,
    pub(crate) collations: Descriptors<collations::Collation>,
    pub(crate) search_configurations: Descriptors<search::SearchConfiguration>,
    pub(crate) publications: Descriptors<publication::Publication>,
    pub(crate) routines: Descriptors<Routine>,
    pub(crate) extensions: BTreeMap<u32, Extension>,
    pub(crate) default_privileges: BTreeMap<u32, DefaultPrivileges>,
    /// Of a database that is a copy.
    pub(crate) origin: Option<Arc<origin::Origin>>,
}

impl Catalog {
    /// A new number for something that is created.
    pub(crate) fn take_oid(&mut self) -> u32 {
        self.next_oid += 1;
        self.next_oid - 1
    }

    /// As [`Self::take_oid`], for something in this schema.
    pub(crate) fn take_oid_in(&mut self, schema: u32) -> u32 {
        if schema != temporary::SCHEMA {
            return self.take_oid();
        }
        self.next_temporary = self.next_temporary.max(temporary::FIRST_NUMBER) + 1;
        self.next_temporary - 1
    }

    /// Two numbers, the first of them even: one for a type and one for its arrays.
    pub(crate) fn take_type_oid(&mut self) -> u32 {
        self.next_oid = self.next_oid.next_multiple_of(2) + 2;
        self.next_oid - 2
    }

    pub(crate) fn schema_named(&self, name: &str) -> Option<u32> {
        if name == TEMPORARY_SCHEMA {
            return self.schemas.contains_key(&temporary::SCHEMA).then_some(temporary::SCHEMA);
        }
        self.schemas.values().find(|schema| schema.name == name).map(|schema| schema.oid)
    }

    pub(crate) fn schema_name(&self, oid: u32) -> &str {
        self.schemas.get(&oid).map_or("", |schema| &schema.name)
    }

    pub(crate) fn relation(&self, oid: u32) -> Option<&Arc<Relation>> {
        self.relations.get(&oid)
    }

    pub(crate) fn relation_in(&self, schema: u32, name: &str) -> Option<&Arc<Relation>> {
        self.relations.named(schema, name)
    }

    /// The index and the table that it belongs to.
    pub(crate) fn index_in(&self, schema: u32, name: &str) -> Option<(&Arc<Relation>, &Index)> {
        let table = self.relations.with_index_named(schema, name)?;
        Some((table, table.indexes.iter().find(|index| index.name == name)?))
    }

    /// As [`Self::index_in`], by its number.
    pub(crate) fn index(&self, oid: u32) -> Option<(&Arc<Relation>, &Index)> {
        let table = self.relations.with_index(oid)?;
        Some((table, table.indexes.iter().find(|index| index.oid == oid)?))
    }

    /// Whether a relation or index has this name.
    pub(crate) fn is_taken(&self, schema: u32, name: &str) -> bool {
        self.relation_in(schema, name).is_some() || self.index_in(schema, name).is_some()
    }

    pub(crate) fn enum_in(&self, schema: u32, name: &str) -> Option<&Arc<Enum>> {
        self.enums.values().find(|entry| entry.schema == schema && entry.name == name)
    }

    pub(crate) fn domain_in(&self, schema: u32, name: &str) -> Option<&Arc<Domain>> {
        self.domains.values().find(|entry| entry.schema == schema && entry.name == name)
    }

    /// The domain itself, and those that it was made of.
    pub(crate) fn domain_chain(&self, oid: u32) -> impl Iterator<Item = &Arc<Domain>> {
        let parent = |domain: &&Arc<Domain>| domain.parent.and_then(|oid| self.domains.get(&oid));
        std::iter::successors(self.domains.get(&oid), parent)
    }

    pub(crate) fn put_relation(&mut self, relation: Relation) {
        self.relations.put(Arc::new(relation));
    }

    pub(crate) fn remove_relation(&mut self, oid: u32) {
        self.relations.remove(oid);
    }

    /// In the order of their numbers.
    pub(crate) fn partitions_of(&self, table: u32) -> impl Iterator<Item = Arc<Relation>> {
        self.relations.with(Link::PartitionOf(table)).cloned()
    }

    /// The sequences that are dropped with a table.
    pub(crate) fn sequences_of(&self, table: u32) -> impl Iterator<Item = &Arc<Relation>> {
        self.relations.with(Link::SequenceOf(table))
    }

    /// Whether a column, domain or function has the type of a relation's rows.
    pub(crate) fn is_used_as_type(&self, relation: u32) -> bool {
        let kinds = [0, 1].map(|array| row_type(relation) + array);
        self.relations.with(Link::HasType(kinds[0])).next().is_some()
            || self.routines_with_rows_of(relation).next().is_some()
            || self.domains.values().any(|domain| kinds.contains(&domain.base.oid))
    }

    /// The table whose rows lie in a storage.
    pub(crate) fn stored_in(&self, storage: u32) -> Option<&Arc<Relation>> {
        self.relations.with(Link::Storage(storage)).next()
    }

    /// The relations whose stored texts may name an object in one of these schemas, in the order of
    /// their numbers. `None` stands for an object that any text may use.
    pub(crate) fn naming(
        &self,
        schemas: impl IntoIterator<Item = Option<u32>>,
    ) -> Vec<&Arc<Relation>> {
        let links_of = |schema: Option<u32>| {
            let schema = schema.filter(|oid| *oid >= FIRST_STORAGE || *oid == temporary::SCHEMA)?;
            let name = self.schema_name(schema);
            let alias = if schema == temporary::SCHEMA { TEMPORARY_SCHEMA } else { name };
            Some([
                Link::InSchema(schema),
                relations::qualifier(name)?,
                relations::qualifier(alias)?,
            ])
        };
        match schemas.into_iter().map(links_of).collect::<Option<BTreeSet<_>>>() {
            Some(links) => {
                self.relations.with_any(links.into_iter().flatten().chain([Link::HasOldTexts]))
            }
            None => self.relations.values().collect(),
        }
    }

    /// Foreign keys of other tables, and of this one, that refer to `table`.
    pub(crate) fn referring(&self, table: u32) -> Vec<(Arc<Relation>, Constraint)> {
        let refers = |constraint: &&Constraint| match &constraint.kind {
            // Those of partitions are checked with their table's.
            ConstraintKind::ForeignKey(key) => key.table == table && !constraint.is_inherited,
            ConstraintKind::Check(_) => false,
        };
        let mut found = Vec::new();
        for relation in self.relations.with(Link::RefersTo(table)) {
            let constraints = relation.constraints.iter().filter(refers);
            found.extend(constraints.map(|constraint| (relation.clone(), constraint.clone())));
        }
        found
    }

    pub(crate) fn schema_missing(name: &str) -> Error {
        Error::new(state::INVALID_SCHEMA, format!("schema \"{name}\" does not exist"))
    }
}
