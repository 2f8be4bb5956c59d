//! Catalog cache: the sessions of a node share the committed catalog of each database.
//!
//! A catalog is built from the one before and the descriptors that have changed, which the root's
//! log names (`change_log`). Without that log, all descriptors are read, and those whose bytes are
//! known are not parsed again. Catalogs are never told apart by their versions, which a rollback
//! repeats.
//!
//! Invariant: a catalog with uncommitted or temporary objects belongs to one session.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use sql_rows::Timestamp;
use sql_transactions::{Check, RowSnapshot, Transaction};

use super::change_log::{ChangeLog, Mark};
use super::memo::Memo;
use super::persistent_map::PersistentMap;
use super::storage::{all_descriptors, descriptors, number_of};
use crate::access::DirectoryCache;
use crate::catalog::{Catalog, PUBLIC, Root, descriptor_key, root_key};
use crate::outcome::Result;
use crate::settings::PostgresVersion;

/// Catalogs that a node keeps although no session uses them.
const UNUSED_CATALOGS: usize = 16;

/// The newest committed catalog of each database that the sessions of one node have read.
#[derive(Default)]
pub struct SharedCatalogs {
    newest: Mutex<BTreeMap<u32, Newest>>,
    pub(crate) directory: DirectoryCache,
    /// The planner's samples of all databases.
    pub(crate) samples: Memo,
}

#[derive(Clone)]
struct Newest {
    parsed: Arc<Parsed>,
    /// The timestamp of the snapshot that has read it, and since when its shared rows were
    /// unchanged.
    at: Timestamp,
    since: Option<Timestamp>,
}

/// A catalog without temporary objects, and the descriptors that it was made of.
struct Parsed {
    catalog: Arc<Catalog>,
    root: Root,
    /// `None` if it is not committed, or its root has no log.
    mark: Option<Mark>,
    stored: PersistentMap<u32, Bytes>,
}

/// One session's access to catalogs.
#[derive(Default)]
pub(crate) struct CatalogCache {
    pub(crate) shared: Arc<SharedCatalogs>,
    /// The last one that was read with uncommitted changes.
    own: Option<Arc<Parsed>>,

    /// The same in all sessions of a node.
    pub(crate) postgres_version: PostgresVersion,
}

impl SharedCatalogs {
    fn all(&self) -> MutexGuard<'_, BTreeMap<u32, Newest>> {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the catalog to use: another session may have read the same one meanwhile.
    fn offer(&self, database: u32, mut read: Newest) -> Arc<Parsed> {
        let mut all = self.all();
        if let Some(known) = all.get(&database) {
            if known.parsed.is(&read.parsed) {
                read.parsed = known.parsed.clone();
            }
            if known.at > read.at {
                return read.parsed;
            }
        }
        let is_unused = |known: &Newest| Arc::strong_count(&known.parsed.catalog) == 1;
        if all.values().filter(|known| is_unused(known)).count() > UNUSED_CATALOGS {
            all.retain(|_, known| !is_unused(known));
        }
        let parsed = read.parsed.clone();
        all.insert(database, read);
        parsed
    }
}

/// A descriptor's number, and its bytes unless it is gone.
type Change = (u32, Option<Bytes>);

impl Parsed {
    fn is(&self, other: &Self) -> bool {
        (self.root, self.mark) == (other.root, other.mark)
            && (self.mark.is_some() || self.stored.iter().eq(other.stored.iter()))
    }

    /// What a snapshot has in the place of these descriptors.
    fn changes(&self, snapshot: &dyn RowSnapshot, log: &ChangeLog) -> Result<Vec<Change>> {
        let database = self.catalog.database;
        if let Some(changed) = log.changed_since(self.mark) {
            let read = |oid| Ok((oid, snapshot.get(&descriptor_key(database, oid))?));
            return changed.into_iter().map(read).collect();
        }
        let all = all_descriptors(snapshot, database)?;
        let gone = self.stored.keys().filter(|oid| !all.contains_key(oid)).map(|oid| (*oid, None));
        let gone: Vec<Change> = gone.collect();
        Ok(all.into_iter().map(|(oid, value)| (oid, Some(value))).chain(gone).collect())
    }

    /// This catalog after some changes. It takes a descriptor from `known` if that has the same.
    fn changed(
        self: &Arc<Self>,
        (root, mark): (Root, Option<Mark>),
        mut changes: Vec<Change>,
        known: Option<&Self>,
    ) -> Result<Arc<Self>> {
        changes.retain(|(oid, value)| self.stored.get(oid) != value.as_ref());
        if changes.is_empty() && (self.root, self.mark) == (root, mark) {
            return Ok(self.clone());
        }
        let (mut catalog, mut stored) = (Catalog::clone(&self.catalog), self.stored.clone());
        (catalog.version, catalog.next_oid) = (root.version, root.next_oid);
        // All go first, since two relations may exchange their names.
        for (oid, _) in &changes {
            catalog.remove(*oid);
            stored.remove(oid);
        }
        for (oid, value) in changes.iter().filter_map(|(oid, it)| Some((*oid, it.as_ref()?))) {
            match known.filter(|known| known.stored.get(&oid) == Some(value)) {
                Some(known) => catalog.add_from(&known.catalog, oid),
                None => catalog.add_stored(value)?,
            }
            // The engine's bytes may be a part of a large block.
            stored.insert(oid, Bytes::copy_from_slice(value));
        }
        if root.lacks_public {
            catalog.schemas.remove(&PUBLIC);
        }
        // A schema that every database begins with has a descriptor only once it has changed.
        for (oid, schema) in Catalog::empty(catalog.database, root).schemas.iter() {
            if !catalog.schemas.contains_key(oid) {
                catalog.schemas.insert(*oid, schema.clone());
            }
        }
        catalog.unbind_indexes(&self.catalog);
        Ok(Arc::new(Self { catalog: Arc::new(catalog), root, mark, stored }))
    }
}

impl CatalogCache {
    /// The catalog as the transaction sees it, without temporary objects. It has this root.
    pub(crate) fn read(
        &mut self,
        transaction: &mut Transaction,
        database: u32,
        root: Root,
    ) -> Result<Arc<Catalog>> {
        let committed = self.committed(&*transaction.snapshot(), database)?;
        if !transaction.writes(&root_key(database)) {
            self.own = None;
            return Ok(committed.catalog.clone());
        }
        let mut changes = Vec::new();
        for key in transaction.written_keys(&descriptors(database), usize::MAX) {
            changes.push((number_of(&key)?, transaction.get(&key, Check::Never)?));
        }
        let own = committed.changed((root, None), changes, self.own.as_deref())?;
        Ok(self.own.insert(own).catalog.clone())
    }

    /// The catalog of a snapshot, without own changes and temporary objects.
    pub(crate) fn committed_in(
        &self,
        snapshot: &dyn RowSnapshot,
        database: u32,
    ) -> Result<Arc<Catalog>> {
        Ok(self.committed(snapshot, database)?.catalog.clone())
    }

    fn committed(&self, snapshot: &dyn RowSnapshot, database: u32) -> Result<Arc<Parsed>> {
        let newest = self.shared.all().get(&database).cloned();
        let (at, since) = (snapshot.timestamp(), snapshot.shared_since());
        if let Some(newest) = newest.as_ref().filter(|it| since.is_some() && it.since == since) {
            return Ok(newest.parsed.clone());
        }
        let root = Root::of(snapshot, database)?.unwrap_or_default();
        let known = newest.map(|newest| newest.parsed).unwrap_or_else(|| {
            let mut empty = Catalog::empty(database, root);
            empty.postgres_version = self.postgres_version;
            let stored = PersistentMap::default();
            Arc::new(Parsed { catalog: Arc::new(empty), root, mark: None, stored })
        });
        let log = ChangeLog::of(snapshot, database)?;
        let changes = known.changes(snapshot, &log)?;
        let parsed = known.changed((root, log.last()), changes, self.own.as_deref())?;
        Ok(self.shared.offer(database, Newest { parsed, at, since }))
    }

    /// The transaction that has changed the catalog is committed.
    pub(crate) fn forget_own(&mut self) {
        self.own = None;
    }
}
