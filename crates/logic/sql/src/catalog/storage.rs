//! Storage of descriptors: one row each, and the root that changes with all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use rows::Span;
use rows::limits::LEVEL_4_STORAGE;
use serde::{Deserialize, Serialize};
use transactions::{Check, Direction, Transaction};

use super::databases::DEFAULT_DATABASE;
use super::{
    Catalog, Domain, Enum, Extension, Index, PUBLIC, Relation, RelationKind, Routine, Schema,
};
use crate::error::{Error, state};
use crate::outcome::{Fail, Result, refuse};
use crate::temporary;
use crate::value::bits::is_bits;
use crate::value::data_type::{element_of, oid};
use crate::value::range;

/// The first four bytes of a key name the storage that the row lies in.
const DESCRIPTOR_STORAGE: u32 = 1;
pub(crate) const SEQUENCE_STORAGE: u32 = 3;
/// Holds the numbers of storages that nothing uses any more.
pub(crate) const ABANDONED_STORAGE: u32 = 5;
/// Storages of tables and indexes begin here.
pub(crate) const FIRST_STORAGE: u32 = 16_384;

/// How many descriptors one read fetches.
const LOAD_CHUNK: usize = 1000;

#[derive(Default, Serialize, Deserialize)]
struct Root {
    version: u64,
    next_oid: u32,
    /// The schema `public`, which every database begins with, was dropped.
    #[serde(default)]
    lacks_public: bool,
}

#[derive(Serialize, Deserialize)]
enum Descriptor {
    Schema(Schema),
    Relation(Relation),
    Enum(Enum),
    Routine(Routine),
    Extension(Extension),
    Domain(Domain),
}

/// What is stored about the catalog of temporary relations.
#[derive(Default, Serialize, Deserialize)]
struct TemporaryRoot {
    version: u64,
    next_oid: u32,
}

impl Descriptor {
    /// Whether members below feature level 4 can read it.
    fn is_old(&self) -> bool {
        match self {
            Self::Schema(_) | Self::Enum(_) => true,
            Self::Relation(relation) => {
                let has_new_types = relation.columns.iter().any(|column| {
                    let kind = column.data_type.oid;
                    is_new(element_of(kind).unwrap_or(kind))
                });
                relation.triggers.is_empty()
                    && !has_new_types
                    && !matches!(
                        relation.kind,
                        RelationKind::Composite | RelationKind::MaterializedView
                    )
                    && relation.columns.iter().all(|column| column.domain.is_none())
                    && relation.partitioning.is_none()
                    && relation.partition.is_none()
                    && !relation.indexes.iter().any(Index::is_inverted)
            }
            Self::Routine(_) | Self::Extension(_) | Self::Domain(_) => false,
        }
    }
}

/// Types that members below feature level 4 do not know.
fn is_new(kind: u32) -> bool {
    is_bits(kind)
        || range::is_any(kind)
        || matches!(
            kind,
            oid::TSVECTOR
                | oid::TSQUERY
                | oid::REGCONFIG
                | oid::REGDICTIONARY
                | oid::CITEXT
                | oid::HSTORE
                | oid::MACADDR
                | oid::MACADDR8
                | oid::TIMETZ
                | oid::JSONPATH
        )
}

pub(crate) fn storage_prefix(storage: u32) -> Vec<u8> {
    storage.to_be_bytes().to_vec()
}

/// The row that changes with every DDL on this object.
pub(crate) fn descriptor_key(database: u32, oid: u32) -> Bytes {
    if temporary::is_number(oid) {
        return temporary::descriptor_key(oid);
    }
    let mut key = storage_prefix(DESCRIPTOR_STORAGE);
    key.extend_from_slice(&database.to_be_bytes());
    key.extend_from_slice(&oid.to_be_bytes());
    key.into()
}

/// The row that every DDL changes.
fn root_key(database: u32) -> Bytes {
    descriptor_key(database, 0)
}

pub(super) fn damaged(reason: impl std::fmt::Display) -> Fail {
    Fail::from(Error::new(state::IO_ERROR, format!("a descriptor cannot be read: {reason}")))
}

/// Reads the catalog, unless `known` is still current.
pub(crate) fn load(
    transaction: &mut Transaction,
    database: u32,
    known: Option<&Arc<Catalog>>,
    has_temporary: bool,
) -> Result<Arc<Catalog>> {
    let root = match transaction.get(&root_key(database), Check::Never)? {
        Some(value) => serde_json::from_slice(&value).map_err(damaged)?,
        None if database == DEFAULT_DATABASE => Root { next_oid: FIRST_STORAGE, ..Root::default() },
        None => return refuse(state::INVALID_DATABASE, "the database was dropped"),
    };
    let own = match has_temporary {
        true => transaction.get(&temporary::root_key(), Check::Never)?,
        false => None,
    };
    let own: TemporaryRoot = match own {
        Some(value) => serde_json::from_slice(&value).map_err(damaged)?,
        None => TemporaryRoot::default(),
    };
    let is_current = |known: &&Arc<Catalog>| {
        (known.version, known.temporary_version) == (root.version, own.version)
    };
    if let Some(known) = known.filter(is_current) {
        return Ok(known.clone());
    }
    let mut catalog = Catalog { database, ..Catalog::default() };
    (catalog.version, catalog.next_oid) = (root.version, root.next_oid);
    (catalog.temporary_version, catalog.next_temporary) = (own.version, own.next_oid);
    let public = Schema {
        oid: PUBLIC,
        name: "public".to_owned(),
        comment: Some("standard public schema".to_owned()),
    };
    if !root.lacks_public {
        catalog.schemas.insert(PUBLIC, public);
    }
    super::system::add_schemas(&mut catalog);
    let shared = Span { start: descriptor_key(database, 1), end: descriptor_key(database + 1, 0) };
    load_span(transaction, shared, &mut catalog)?;
    if own.version > 0 {
        load_span(transaction, temporary::descriptors(), &mut catalog)?;
    }
    Ok(Arc::new(catalog))
}

fn load_span(transaction: &mut Transaction, mut span: Span, catalog: &mut Catalog) -> Result<()> {
    loop {
        let rows = transaction.scan(&span, Direction::Ascending, LOAD_CHUNK, Check::Never)?;
        for (_, value) in &rows {
            match serde_json::from_slice(value).map_err(damaged)? {
                Descriptor::Schema(schema) => {
                    catalog.schemas.insert(schema.oid, schema);
                }
                Descriptor::Relation(relation) => catalog.put_relation(relation),
                Descriptor::Enum(entry) => {
                    catalog.enums.insert(entry.oid, Arc::new(entry));
                }
                Descriptor::Routine(routine) => {
                    catalog.routines.insert(routine.oid, Arc::new(routine));
                }
                Descriptor::Extension(extension) => {
                    catalog.extensions.insert(extension.oid, extension);
                }
                Descriptor::Domain(domain) => {
                    catalog.domains.insert(domain.oid, Arc::new(domain));
                }
            }
        }
        match rows.last() {
            Some((key, _)) if rows.len() == LOAD_CHUNK => span.start = Span::key(key).end,
            _ => return Ok(()),
        }
    }
}

/// Writes what differs between `before` and `after`, and the roots of what has changed.
pub(crate) fn save(
    transaction: &mut Transaction,
    before: &Catalog,
    after: &mut Catalog,
) -> Result<()> {
    let database = after.database;
    let changes = changes(before, after);
    let is_own = |(oid, _): &(u32, Option<Descriptor>)| temporary::is_number(*oid);
    let changes_own = changes.iter().any(is_own);
    if changes_own {
        after.temporary_version = before.temporary_version + 1;
        let root =
            TemporaryRoot { version: after.temporary_version, next_oid: after.next_temporary };
        transaction.put(temporary::root_key(), encode(&root));
    }
    let changes_shared = !changes_own || !changes.iter().all(is_own);
    for (oid, descriptor) in changes {
        let key = descriptor_key(database, oid);
        let is_new = descriptor.as_ref().is_some_and(|descriptor| !descriptor.is_old());
        if is_new && !temporary::is_number(oid) {
            transaction.put(storage_prefix(LEVEL_4_STORAGE).into(), Bytes::new());
        }
        match descriptor {
            Some(descriptor) => transaction.put(key, encode(&descriptor)),
            None => transaction.delete(key),
        }
    }
    if !changes_shared {
        return Ok(());
    }
    // Two changes at the same time exclude each other.
    transaction.get(&root_key(database), Check::AtCommit)?;
    after.version = before.version + 1;
    let root = Root {
        version: after.version,
        next_oid: after.next_oid,
        lacks_public: !after.schemas.contains_key(&PUBLIC),
    };
    transaction.put(root_key(database), encode(&root));
    Ok(())
}

/// The root of what only the session has, once that has changed outside a transaction.
pub(crate) fn next_temporary_root(catalog: &Catalog) -> Bytes {
    let (version, next_oid) = (catalog.temporary_version + 1, catalog.next_temporary);
    encode(&TemporaryRoot { version, next_oid })
}

/// Descriptors that differ, by their numbers; `None` for those that are gone.
fn changes(before: &Catalog, after: &Catalog) -> Vec<(u32, Option<Descriptor>)> {
    fn differing<'a, T>(
        before: &'a BTreeMap<u32, Arc<T>>,
        after: &'a BTreeMap<u32, Arc<T>>,
    ) -> impl Iterator<Item = (u32, &'a T)> {
        let is_same = |oid: &u32, now: &Arc<T>| {
            before.get(oid).is_some_and(|before| Arc::ptr_eq(before, now))
        };
        let changed = after.iter().filter(move |(oid, now)| !is_same(oid, now));
        changed.map(|(oid, now)| (*oid, &**now))
    }
    let kept: BTreeSet<u32> = numbers(after).copied().collect();
    let gone = numbers(before).filter(|oid| !kept.contains(oid));
    let mut changes: Vec<(u32, Option<Descriptor>)> = gone.map(|oid| (*oid, None)).collect();
    for (oid, schema) in &after.schemas {
        let same = |old: &Schema| old.name == schema.name && old.comment == schema.comment;
        if !before.schemas.get(oid).is_some_and(same) {
            changes.push((*oid, Some(Descriptor::Schema(schema.clone()))));
        }
    }
    let mut add = |oid, descriptor| changes.push((oid, Some(descriptor)));
    for (oid, relation) in differing(&before.relations, &after.relations) {
        add(oid, Descriptor::Relation(relation.clone()));
    }
    for (oid, entry) in differing(&before.enums, &after.enums) {
        add(oid, Descriptor::Enum(entry.clone()));
    }
    for (oid, routine) in differing(&before.routines, &after.routines) {
        add(oid, Descriptor::Routine(routine.clone()));
    }
    for (oid, domain) in differing(&before.domains, &after.domains) {
        add(oid, Descriptor::Domain(domain.clone()));
    }
    for (oid, extension) in &after.extensions {
        if before.extensions.get(oid) != Some(extension) {
            add(*oid, Descriptor::Extension(extension.clone()));
        }
    }
    changes
}

/// The numbers of all that has a descriptor.
fn numbers(catalog: &Catalog) -> impl Iterator<Item = &u32> {
    let types = catalog.enums.keys().chain(catalog.domains.keys());
    let others = catalog.routines.keys().chain(catalog.extensions.keys());
    catalog.schemas.keys().chain(catalog.relations.keys()).chain(types).chain(others)
}

/// Makes an empty catalog for a new database.
pub(crate) fn create(transaction: &mut Transaction, database: u32) {
    let root = Root { version: 1, next_oid: database + 1, ..Root::default() };
    transaction.put(root_key(database), encode(&root));
}

/// Deletes the catalog of a database that is dropped. Transactions that use it cannot commit then.
pub(crate) fn clear(transaction: &mut Transaction, catalog: &Catalog) -> Result<()> {
    transaction.get(&root_key(catalog.database), Check::AtCommit)?;
    for oid in numbers(catalog) {
        transaction.delete(descriptor_key(catalog.database, *oid));
    }
    transaction.delete(root_key(catalog.database));
    Ok(())
}

pub(super) fn encode(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("descriptors hold nothing that JSON lacks").into()
}
