//! Catalog: all tables, indexes, sequences, views and types of one database, as rows describe them.
//!
//! Descriptors are rows like others: DDL is an ordinary transaction. One row, the *root*, changes
//! with every DDL, so that a session knows with a single read whether its catalog is current. It
//! needs no read while its snapshots say that no shared row has changed.

mod cache;
mod changefeed;
pub(crate) mod collations;
pub(crate) mod databases;
pub(crate) mod declarations;
pub(crate) mod definition;
mod descriptor;
mod differences;
pub(crate) mod extensions;
pub(crate) mod footprint;
pub(crate) mod index_methods;
mod inheritance;
mod memo;
pub(crate) mod number_blocks;
pub(crate) mod operator_classes;
pub(crate) mod origin;
pub(crate) mod partition;
pub(crate) mod precedence;
mod relation_names;
pub(crate) mod routine;
pub(crate) mod routine_text;
mod stale_rows;
mod storage;
pub(crate) mod stored_text;
pub(crate) mod system;
pub(crate) mod system_views;
pub(crate) mod temporary;
mod visibility;

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::data_type::DataType;

pub(crate) use cache::CatalogCache;
pub use cache::SharedCatalogs;
pub(crate) use changefeed::Changefeed;
pub(crate) use descriptor::{
    Check, Column, Constraint, ConstraintKind, Deferral, Domain, DomainCheck, Enum, Extension,
    ForeignKey, Identity, Index, IndexKey, KeyRule, Label, OnCommit, ReferentialAction, Relation,
    RelationKind, Schema, Sequence, Structure,
};
pub(crate) use differences::{Difference, differences};
pub(crate) use partition::{
    Bound, Edge, Partition, PartitionKey, Partitioning, StoredValue, Strategy,
};
pub(crate) use routine::{Language, Parameter, Routine, Trigger, TriggerEvent, Volatility};
pub(crate) use storage::{
    ABANDONED_STORAGE, FIRST_STORAGE, KnownRoot, Root, changed_descriptors, clear, create, damaged,
    descriptor_key, differing_descriptors, encode, load, load_sequence, next_temporary_root,
    reload, root_key, save, save_copy, storage_prefix,
};

use self::relation_names::RelationNames;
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
    pub(crate) schemas: BTreeMap<u32, Schema>,
    pub(crate) relations: BTreeMap<u32, Arc<Relation>>,
    pub(crate) enums: BTreeMap<u32, Arc<Enum>>,
    pub(crate) domains: BTreeMap<u32, Arc<Domain>>,
    pub(crate) collations: BTreeMap<u32, Arc<collations::Collation>>,
    pub(crate) routines: BTreeMap<u32, Arc<Routine>>,
    pub(crate) extensions: BTreeMap<u32, Extension>,
    pub(crate) default_privileges: BTreeMap<u32, DefaultPrivileges>,
    /// Of a database that is a copy.
    pub(crate) origin: Option<Arc<origin::Origin>>,
    /// Shared with the catalog before, unless a name has changed.
    names: Arc<RelationNames>,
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
        self.relations.get(self.names.relations.get(&(schema, name.to_owned()))?)
    }

    /// The index and the table that it belongs to.
    pub(crate) fn index_in(&self, schema: u32, name: &str) -> Option<(&Arc<Relation>, &Index)> {
        let table = self.relations.get(self.names.indexes.get(&(schema, name.to_owned()))?)?;
        Some((table, table.indexes.iter().find(|index| index.name == name)?))
    }

    /// As [`Self::index_in`], by its number.
    pub(crate) fn index(&self, oid: u32) -> Option<(&Arc<Relation>, &Index)> {
        let table = self.relations.get(self.names.index_numbers.get(&oid)?)?;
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
        self.put_shared_relation(Arc::new(relation));
    }

    fn put_shared_relation(&mut self, relation: Arc<Relation>) {
        let before = self.relations.insert(relation.oid, relation.clone());
        if before.as_ref().is_some_and(|before| RelationNames::are_same(before, &relation)) {
            return;
        }
        let names = Arc::make_mut(&mut self.names);
        if let Some(before) = before {
            names.remove(&before);
        }
        names.add(&relation);
    }

    pub(crate) fn remove_relation(&mut self, oid: u32) {
        if let Some(relation) = self.relations.remove(&oid) {
            Arc::make_mut(&mut self.names).remove(&relation);
        }
    }

    /// In no order.
    pub(crate) fn partitions_of(&self, table: u32) -> impl Iterator<Item = Arc<Relation>> {
        let is_part = move |relation: &&Arc<Relation>| {
            relation.partition.as_ref().is_some_and(|partition| partition.parent == table)
        };
        self.relations.values().filter(is_part).cloned()
    }

    /// Foreign keys of other tables, and of this one, that refer to `table`.
    pub(crate) fn referring(&self, table: u32) -> Vec<(Arc<Relation>, Constraint)> {
        let refers = |constraint: &&Constraint| match &constraint.kind {
            // Those of partitions are checked with their table's.
            ConstraintKind::ForeignKey(key) => key.table == table && !constraint.is_inherited,
            ConstraintKind::Check(_) => false,
        };
        let mut found = Vec::new();
        for relation in self.relations.values() {
            let constraints = relation.constraints.iter().filter(refers);
            found.extend(constraints.map(|constraint| (relation.clone(), constraint.clone())));
        }
        found
    }

    pub(crate) fn schema_missing(name: &str) -> Error {
        Error::new(state::INVALID_SCHEMA, format!("schema \"{name}\" does not exist"))
    }
}
