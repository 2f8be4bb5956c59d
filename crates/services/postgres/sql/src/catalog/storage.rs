//! Storage of descriptors: one row each, and the root that changes with all of them.

use mutants::Threshold;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_rows::limits::LEVEL_4_STORAGE;
use sql_rows::{Span, Timestamp};
use sql_transactions::{Check, Direction, Row, RowSnapshot, Transaction};
use sql_types::error::{Error, state};
use sql_types::value::bits::is_bits;
use sql_types::value::data_type::{element_of, oid, row_type};
use sql_types::value::range;

use super::change_log::ChangeLog;
use super::collations::{Collation, keep_byte_order_in};
use super::databases::{DEFAULT_DATABASE, TEMPLATE_DATABASE};
use super::origin::Origin;
use super::publication::Publication;
use super::search::SearchConfiguration;
use super::{
    Catalog, CatalogCache, Descriptors, Difference, Domain, Enum, Extension, Index, Link, PUBLIC,
    Relation, RelationKind, Routine, Schema, differences,
};
use crate::access::{Access, DefaultPrivileges};
use crate::catalog::temporary;
use crate::outcome::{Fail, Result, refuse};

/// The first four bytes of a key name the storage that the row lies in.
const DESCRIPTOR_STORAGE: u32 = 1;
/// Holds the numbers of storages that nothing uses any more.
pub(crate) const ABANDONED_STORAGE: u32 = 5;
/// Storages of tables and indexes begin here.
pub(crate) const FIRST_STORAGE: u32 = 16_384;

const USUAL_KEY_BYTES: usize = 32;

/// How many descriptors one read fetches.
const LOAD_CHUNK: usize = 1000;

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Root {
    pub(crate) version: u64,
    pub(crate) next_oid: u32,
    /// The schema `public`, which every database begins with, was dropped.
    #[serde(default)]
    pub(crate) lacks_public: bool,
}

impl Root {
    /// As it is committed; `None` if the database was dropped.
    pub(crate) fn of(snapshot: &dyn RowSnapshot, database: u32) -> Result<Option<Self>> {
        Self::decode(snapshot.get(&root_key(database))?, database)
    }

    pub(super) fn decode(stored: Option<Bytes>, database: u32) -> Result<Option<Self>> {
        let first = Self { next_oid: FIRST_STORAGE, ..Self::default() };
        match stored {
            Some(value) => serde_json::from_slice(&value).map(Some).map_err(damaged),
            None => Ok(matches!(database, DEFAULT_DATABASE | TEMPLATE_DATABASE).then_some(first)),
        }
    }

    pub(crate) fn of_catalog(catalog: &Catalog) -> Self {
        let lacks_public = !catalog.schemas.contains_key(&PUBLIC);
        Self { version: catalog.version, next_oid: catalog.next_oid, lacks_public }
    }

    pub(crate) fn put(self, transaction: &mut Transaction, database: u32) {
        transaction.put(root_key(database), encode(&self));
    }
}

/// The committed root that a session has read last, and since when shared rows were unchanged then.
#[derive(Clone, Copy, Default)]
pub(crate) struct KnownRoot(Option<(Timestamp, Root)>);

impl KnownRoot {
    /// Whether no shared row has changed between the two reads.
    pub(crate) fn is_as_old_as(self, other: KnownRoot) -> bool {
        self.0.is_some() && self.0 == other.0
    }

    /// The root as the transaction sees it. The database must be the same each time.
    pub(crate) fn read(&mut self, transaction: &mut Transaction, database: u32) -> Result<Root> {
        let is_own = transaction.writes(&shared_key(database, 0));
        let since = transaction.shared_since().filter(|_| !is_own);
        if let Some((_, root)) = self.0.filter(|(known, _)| Some(*known) == since) {
            return Ok(root);
        }
        let stored = transaction.get(&root_key(database), Check::Never)?;
        let Some(root) = Root::decode(stored, database)? else {
            return refuse(state::INVALID_DATABASE, "the database was dropped");
        };
        self.0 = since.map(|since| (since, root));
        Ok(root)
    }
}

#[derive(Serialize, Deserialize)]
enum Descriptor {
    Schema(Schema),
    Relation(Box<Relation>),
    Enum(Enum),
    Routine(Routine),
    Extension(Extension),
    Domain(Domain),
    Collation(Collation),
    SearchConfiguration(SearchConfiguration),
    Publication(Publication),
    DefaultPrivileges(DefaultPrivileges),
    Origin(Origin),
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
            Self::Routine(_)
            | Self::Extension(_)
            | Self::Domain(_)
            | Self::Collation(_)
            | Self::SearchConfiguration(_)
            | Self::Publication(_)
            | Self::Origin(_)
            | Self::DefaultPrivileges(_) => false,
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

/// The beginning of a key, with room for the rest of a usual one.
pub(crate) fn storage_prefix(storage: u32) -> Vec<u8> {
    let mut key = Vec::with_capacity(USUAL_KEY_BYTES);
    key.extend_from_slice(&storage.to_be_bytes());
    key
}

/// The row that changes with every DDL on this object.
pub(crate) fn descriptor_key(database: u32, oid: u32) -> Bytes {
    if temporary::is_number(oid) {
        return temporary::descriptor_key(oid);
    }
    Bytes::copy_from_slice(&shared_key(database, oid))
}

fn shared_key(database: u32, oid: u32) -> [u8; 12] {
    let mut key = [0; 12];
    key.copy_from_slice([DESCRIPTOR_STORAGE, database, oid].map(u32::to_be_bytes).as_flattened());
    key
}

/// The row that every DDL changes.
pub(crate) fn root_key(database: u32) -> Bytes {
    descriptor_key(database, 0)
}

pub(crate) fn damaged(reason: impl std::fmt::Display) -> Fail {
    Fail::from(Error::new(state::IO_ERROR, format!("a descriptor cannot be read: {reason}")))
}

/// Reads the catalog of a database, without temporary relations.
pub(crate) fn load(transaction: &mut Transaction, database: u32) -> Result<Arc<Catalog>> {
    let root = KnownRoot::default().read(transaction, database)?;
    CatalogCache::default().read(transaction, database, root)
}

/// Reads the catalog that has this root, unless `known` is still current.
pub(crate) fn reload(
    transaction: &mut Transaction,
    cache: &mut CatalogCache,
    root: Root,
    known: &Arc<Catalog>,
    has_temporary: bool,
) -> Result<Arc<Catalog>> {
    let own = match has_temporary {
        true => transaction.get(&temporary::root_key(), Check::Never)?,
        false => None,
    };
    let own: TemporaryRoot = match own {
        Some(value) => serde_json::from_slice(&value).map_err(damaged)?,
        None => TemporaryRoot::default(),
    };
    if (known.version, known.temporary_version) == (root.version, own.version) {
        return Ok(known.clone());
    }
    if own.version == 0 {
        return cache.read(transaction, known.database, root);
    }
    let temporary = read_span(temporary::descriptors(), |span, limit| {
        Ok(transaction.scan(span, Direction::Ascending, limit, Check::Never)?)
    })?;
    let mut catalog = Catalog::clone(&*cache.read(transaction, known.database, root)?);
    (catalog.temporary_version, catalog.next_temporary) = (own.version, own.next_oid);
    temporary.iter().try_for_each(|(_, value)| catalog.add_stored(value))?;
    catalog.note_stale_rows(known);

    Ok(Arc::new(catalog))
}

impl Catalog {
    /// What a database has before its descriptors are added.
    pub(crate) fn empty(database: u32, root: Root) -> Self {
        let (version, next_oid) = (root.version, root.next_oid);
        let mut catalog = Self { database, version, next_oid, ..Self::default() };
        if !root.lacks_public {
            let comment = Some("standard public schema".to_owned());
            let access = Access::of_public_schema();
            let public = Schema { oid: PUBLIC, name: "public".to_owned(), access, comment };
            catalog.schemas.insert(PUBLIC, Arc::new(public));
        }
        super::system::add_schemas(&mut catalog);
        catalog
    }

    pub(crate) fn add_stored(&mut self, descriptor: &[u8]) -> Result<()> {
        match serde_json::from_slice(descriptor).map_err(damaged)? {
            Descriptor::Schema(mut schema) => {
                if schema.oid == PUBLIC && schema.access.is_unset() {
                    schema.access = Access::of_public_schema();
                }
                self.schemas.insert(schema.oid, Arc::new(schema));
            }
            Descriptor::DefaultPrivileges(one) => _ = self.default_privileges.insert(one.oid, one),
            Descriptor::Origin(origin) => self.origin = Some(Arc::new(origin)),
            Descriptor::Relation(relation) => self.put_relation(*relation),
            Descriptor::Enum(entry) => _ = self.enums.insert(entry.oid, Arc::new(entry)),
            Descriptor::Routine(mut entry) => {
                keep_byte_order_in(&mut entry);
                self.routines.insert(entry.oid, Arc::new(entry));
            }
            Descriptor::Extension(entry) => _ = self.extensions.insert(entry.oid, entry),
            Descriptor::Domain(entry) => _ = self.domains.insert(entry.oid, Arc::new(entry)),
            Descriptor::SearchConfiguration(entry) => {
                self.search_configurations.insert(entry.oid, Arc::new(entry));
            }
            Descriptor::Publication(one) => _ = self.publications.insert(one.oid, Arc::new(one)),
            Descriptor::Collation(entry) => _ = self.collations.insert(entry.oid, Arc::new(entry)),
        }
        Ok(())
    }

    /// Adds what has this number in another catalog.
    pub(crate) fn add_from(&mut self, other: &Self, oid: u32) {
        fn add<T>(to: &mut Descriptors<T>, from: &Descriptors<T>, oid: u32) {
            to.extend(from.get(&oid).map(|entry| (oid, entry.clone())));
        }
        if let Some(relation) = other.relations.get(&oid) {
            return self.relations.put(unbound(relation));
        }
        if oid == self.database {
            self.origin.clone_from(&other.origin);
        }
        add(&mut self.schemas, &other.schemas, oid);
        add(&mut self.enums, &other.enums, oid);
        add(&mut self.routines, &other.routines, oid);

        add(&mut self.domains, &other.domains, oid);
        add(&mut self.publications, &other.publications, oid);
        add(&mut self.collations, &other.collations, oid);
        add(&mut self.search_configurations, &other.search_configurations, oid);
        self.extensions.extend(other.extensions.get(&oid).map(|one| (oid, one.clone())));
        let defaults = other.default_privileges.get(&oid);
        self.default_privileges.extend(defaults.map(|one| (oid, one.clone())));
    }

    /// Removes what has this number.
    pub(super) fn remove(&mut self, oid: u32) {
        self.relations.remove(oid);
        self.origin.take_if(|origin| origin.oid == oid);
        self.schemas.remove(&oid);
        self.enums.remove(&oid);
        self.routines.remove(&oid);
        self.extensions.remove(&oid);
        self.domains.remove(&oid);
        self.publications.remove(&oid);
        self.collations.remove(&oid);
        self.search_configurations.remove(&oid);
        self.default_privileges.remove(&oid);
    }

    /// Must follow each change. Indexes cache their bound expressions, and catalogs share these as
    /// long as they agree in all functions and types that both have.
    pub(crate) fn unbind_indexes(&mut self, before: &Self) {
        fn is_replaced<T>(before: &Descriptors<T>, after: &Descriptors<T>) -> bool {
            differences(before, after).iter().any(|one| one.old.is_some())
        }
        let is_type = |relation: &Arc<Relation>| {
            relation.kind == RelationKind::Composite
                || before.relations.with(Link::HasType(row_type(relation.oid))).next().is_some()
        };
        let is_outdated = is_replaced(&before.routines, &self.routines)
            || is_replaced(&before.enums, &self.enums)
            || is_replaced(&before.domains, &self.domains)
            || is_replaced(&before.collations, &self.collations)
            || is_replaced(&before.search_configurations, &self.search_configurations)
            || before.extensions != self.extensions
            || (differences(&before.relations, &self.relations).iter())
                .any(|one| one.old.is_some_and(is_type));
        if is_outdated {
            let tables: Vec<_> = self.relations.with(Link::HasBoundIndex).map(unbound).collect();
            tables.into_iter().for_each(|table| self.relations.put(table));
        }
    }
}

/// The relation for another catalog, where the names in its indexes may mean something else.
fn unbound(relation: &Arc<Relation>) -> Arc<Relation> {
    match relation.indexes.iter().all(Index::is_plain) {
        true => relation.clone(),
        false => Arc::new(Relation::clone(relation)),
    }
}

/// How a sequence counts in the transaction's snapshot. Its commit depends on that.
pub(crate) fn load_sequence(
    transaction: &mut Transaction,
    database: u32,
    oid: u32,
) -> Result<Option<super::Sequence>> {
    let stored = transaction.get(&descriptor_key(database, oid), Check::AtCommit)?;
    match stored.map(|value| serde_json::from_slice(&value)).transpose().map_err(damaged)? {
        Some(Descriptor::Relation(relation)) => Ok(relation.sequence),
        _ => Ok(None),
    }
}

pub(super) fn descriptors(database: u32) -> Span {
    Span { start: descriptor_key(database, 1), end: descriptor_key(database + 1, 0) }
}

pub(super) fn number_of(descriptor_key: &[u8]) -> Result<u32> {
    let number = descriptor_key.last_chunk().ok_or_else(|| damaged("its key is too short"))?;
    Ok(u32::from_be_bytes(*number))
}

/// The committed descriptors of a database, by their numbers.
pub(super) fn all_descriptors(
    snapshot: &dyn RowSnapshot,
    database: u32,
) -> Result<BTreeMap<u32, Bytes>> {
    let scan = |span: &Span, limit| Ok(snapshot.scan(span, Direction::Ascending, limit)?);
    let rows = read_span(descriptors(database), scan)?.into_iter();
    rows.map(|(key, value)| Ok((number_of(&key)?, value))).collect()
}

/// The descriptors that only one of two snapshots has, or that it has in another form. The earlier
/// snapshot comes first.
pub(crate) fn differing_descriptors(
    snapshots: [&Arc<dyn RowSnapshot>; 2],
    database: u32,
) -> Result<Vec<Bytes>> {
    let earlier = ChangeLog::of(&**snapshots[0], database)?.last();
    let changed = ChangeLog::of(&**snapshots[1], database)?.changed_since(earlier);
    let mut all = [BTreeSet::new(), BTreeSet::new()];
    for (snapshot, found) in snapshots.into_iter().zip(&mut all) {
        if changed.is_none() {
            found.extend(all_descriptors(&**snapshot, database)?.into_values());
        }
        for oid in changed.iter().flatten() {
            found.extend(snapshot.get(&descriptor_key(database, *oid))?);
        }
    }
    Ok(all[0].symmetric_difference(&all[1]).cloned().collect())
}

/// The same for two catalogs, without what only the session has.
pub(crate) fn changed_descriptors(before: &Catalog, after: &Catalog) -> Vec<Bytes> {
    let both = changes(before, after).into_iter().chain(changes(after, before));
    let shared = both.filter(|(oid, _)| !temporary::is_number(*oid));
    shared.filter_map(|(_, descriptor)| descriptor.as_ref().map(encode)).collect()
}

fn read_span(
    mut span: Span,
    mut scan: impl FnMut(&Span, usize) -> Result<Vec<Row>>,
) -> Result<Vec<Row>> {
    let (chunk, mut all) = (Threshold::CatalogChunk.of(LOAD_CHUNK), Vec::new());
    loop {
        let rows = scan(&span, chunk)?;
        let is_full = Threshold::CatalogChunk.crossed_if(rows.len() == chunk);
        all.extend(rows);
        match all.last() {
            Some((key, _)) if is_full => span.start = Span::key(key).end,
            _ => return Ok(all),
        }
    }
}

/// Writes what differs between `before` and `after`, and the roots of what has changed. The commit
/// has to depend on the root: see `context::other_changes`.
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
    // A statement without effect, as after IF NOT EXISTS, conflicts with no other change.
    let changes_shared = !changes.iter().all(is_own)
        || (!changes_own && Root::of_catalog(before) != Root::of_catalog(after));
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
    after.version = before.version + 1;
    Root::of_catalog(after).put(transaction, database);
    Ok(())
}

/// The root of what only the session has, once that has changed outside a transaction.
pub(crate) fn next_temporary_root(catalog: &Catalog) -> Bytes {
    let (version, next_oid) = (catalog.temporary_version + 1, catalog.next_temporary);
    encode(&TemporaryRoot { version, next_oid })
}

/// Descriptors that differ, by their numbers; `None` for those that are gone.
fn changes(before: &Catalog, after: &Catalog) -> Vec<(u32, Option<Descriptor>)> {
    fn add_shared<T>(
        changes: &mut Vec<(u32, Option<Descriptor>)>,
        [before, after]: [&Descriptors<T>; 2],
        descriptor: fn(&T) -> Descriptor,
    ) {
        let found = differences(before, after).into_iter();
        changes.extend(found.map(|one| (one.oid, one.new.map(|new| descriptor(new)))));
    }
    let gone = [
        Vec::from_iter(before.extensions.keys().filter(|oid| !after.extensions.contains_key(oid))),
        Vec::from_iter(
            before
                .default_privileges
                .keys()
                .filter(|oid| !after.default_privileges.contains_key(oid)),
        ),
    ];
    let mut changes = Vec::from_iter(gone.into_iter().flatten().map(|oid| (*oid, None)));
    for Difference { oid, old, new } in differences(&before.schemas, &after.schemas) {
        if old != new {
            changes.push((oid, new.map(|new| Descriptor::Schema(Schema::clone(new)))));
        }
    }
    add_shared(&mut changes, [&*before.relations, &*after.relations], |relation| {
        Descriptor::Relation(Box::new(relation.clone()))
    });
    add_shared(&mut changes, [&before.enums, &after.enums], |one| Descriptor::Enum(one.clone()));
    add_shared(&mut changes, [&before.routines, &after.routines], |one| {
        Descriptor::Routine(one.clone())
    });
    add_shared(&mut changes, [&before.domains, &after.domains], |one| {
        Descriptor::Domain(one.clone())
    });
    add_shared(&mut changes, [&before.collations, &after.collations], |one| {
        Descriptor::Collation(one.clone())
    });
    add_shared(
        &mut changes,
        [&before.search_configurations, &after.search_configurations],
        |one| Descriptor::SearchConfiguration(one.clone()),
    );
    add_shared(&mut changes, [&before.publications, &after.publications], |one| {
        Descriptor::Publication(one.clone())
    });
    let mut add = |oid, descriptor| changes.push((oid, Some(descriptor)));
    for (oid, defaults) in &after.default_privileges {
        if before.default_privileges.get(oid) != Some(defaults) {
            add(*oid, Descriptor::DefaultPrivileges(defaults.clone()));
        }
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
    let others = others.chain(catalog.default_privileges.keys()).chain(catalog.collations.keys());
    let others =
        others.chain(catalog.search_configurations.keys()).chain(catalog.publications.keys());
    let others = others.chain(catalog.origin.as_ref().map(|origin| &origin.oid));
    catalog.schemas.keys().chain(catalog.relations.keys()).chain(types).chain(others)
}

/// Makes an empty catalog for a new database.
pub(crate) fn create(transaction: &mut Transaction, database: u32) {
    Root { version: 1, next_oid: database + 1, ..Root::default() }.put(transaction, database);
}

/// Writes the whole catalog of a database that is a copy.
pub(crate) fn save_copy(transaction: &mut Transaction, copy: &mut Catalog) -> Result<()> {
    if let Some(origin) = &copy.origin {
        let descriptor = Descriptor::Origin(Origin::clone(origin));
        transaction.put(descriptor_key(copy.database, origin.oid), encode(&descriptor));
    }
    save(transaction, &Catalog::empty(copy.database, Root::default()), copy)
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

pub(crate) fn encode(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("descriptors hold nothing that JSON lacks").into()
}
