//! Catalog cache: the sessions of a node share the committed catalog of each database.
//!
//! A catalog is built from its stored descriptors. One whose bytes are known is not parsed again.
//! Catalogs are told apart by those bytes and never by their versions, which a rollback repeats.
//!
//! Invariant: a catalog with uncommitted or temporary objects belongs to one session. It has copies
//! of the relations that cache bound expressions, since these depend on other descriptors.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use sql_rows::Timestamp;
use sql_transactions::Transaction;

use crate::access::DirectoryCache;
use crate::catalog::{Catalog, Root, root_key};
use crate::outcome::Result;
use crate::settings::PostgresVersion;

/// Catalogs that a node keeps although no session uses them.
const UNUSED_CATALOGS: usize = 16;

/// The newest committed catalog of each database that the sessions of one node have read.
#[derive(Default)]
pub struct SharedCatalogs {
    newest: Mutex<BTreeMap<u32, Newest>>,
    pub(crate) directory: DirectoryCache,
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
    stored: BTreeMap<u32, Bytes>,
}

/// One session's access to catalogs.
#[derive(Default)]
pub(crate) struct CatalogCache {
    pub(crate) shared: Arc<SharedCatalogs>,
    /// The last one that was read with uncommitted changes.
    own: Option<Arc<Parsed>>,
    /// Other sessions may have the catalog that this one knows.
    pub(crate) is_shared: bool,
    /// The same in all sessions of a node.
    pub(crate) postgres_version: PostgresVersion,
}

impl SharedCatalogs {
    fn all(&self) -> MutexGuard<'_, BTreeMap<u32, Newest>> {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the catalog to use: another session may have read the same one meanwhile.
    fn offer(&self, database: u32, mut read: Newest) -> Arc<Catalog> {
        let mut all = self.all();
        if let Some(known) = all.get(&database) {
            if known.parsed.is(read.parsed.root, &read.parsed.stored) {
                read.parsed = known.parsed.clone();
            }
            if known.at > read.at {
                return read.parsed.catalog.clone();
            }
        }
        let is_unused = |known: &Newest| Arc::strong_count(&known.parsed.catalog) == 1;
        if all.values().filter(|known| is_unused(known)).count() > UNUSED_CATALOGS {
            all.retain(|_, known| !is_unused(known));
        }
        let catalog = read.parsed.catalog.clone();
        all.insert(database, read);
        catalog
    }
}

impl Parsed {
    fn is(&self, root: Root, stored: &BTreeMap<u32, Bytes>) -> bool {
        self.root == root && self.stored == *stored
    }

    /// Fills an empty catalog. Parses the descriptors that none of `known` has in the same form.
    fn new(
        mut catalog: Catalog,
        root: Root,
        mut stored: BTreeMap<u32, Bytes>,
        known: &[&Arc<Parsed>],
    ) -> Result<Arc<Self>> {
        for (oid, value) in &mut stored {
            match known.iter().find(|known| known.stored.get(oid) == Some(value)) {
                Some(known) => {
                    catalog.add_from(&known.catalog, *oid);
                    *value = known.stored[oid].clone();
                }
                None => {
                    catalog.add_stored(value)?;
                    // The engine's bytes may be a part of a large block.
                    *value = Bytes::copy_from_slice(value);
                }
            }
        }
        Ok(Arc::new(Self { catalog: Arc::new(catalog), root, stored }))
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
        let newest = self.shared.all().get(&database).cloned();
        let is_committed = !transaction.writes(&root_key(database));
        let (at, since) = (transaction.timestamp(), transaction.shared_since());
        if let Some(newest) = &newest
            && is_committed
            && since.is_some()
            && newest.since == since
        {
            (self.own, self.is_shared) = (None, true);
            return Ok(newest.parsed.catalog.clone());
        }
        let stored = Catalog::stored_descriptors(transaction, database)?;
        let newest = newest.map(|newest| newest.parsed);
        let parsed = match &newest {
            Some(same) if is_committed && same.is(root, &stored) => same.clone(),
            _ => {
                let known: Vec<_> = newest.iter().chain(&self.own).collect();
                let mut empty = Catalog::empty(database, root);
                empty.postgres_version = self.postgres_version;
                Parsed::new(empty, root, stored, &known)?
            }
        };
        (self.own, self.is_shared) = ((!is_committed).then(|| parsed.clone()), is_committed);
        Ok(match is_committed {
            true => self.shared.offer(database, Newest { parsed, at, since }),
            false => parsed.catalog.clone(),
        })
    }

    /// The transaction that has changed the catalog is committed.
    pub(crate) fn forget_own(&mut self) {
        self.own = None;
    }
}
