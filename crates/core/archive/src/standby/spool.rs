//! Spool: keeps the objects that a standby downloads until it has applied them.
//!
//! They lie in the engine, sealed as in the store. Batches become durable in order, so after a
//! crash the spool has all that the copies had begun to apply. Most objects never reach the disk.

use crate::{Creation, Error, ObjectStore};
use bytes::Bytes;
use clocks::GroupId;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use store::{Engine, Layout, PREFIX_LENGTH, Shortage, WriteBatch, as_slices};
use tasks::Pending;

/// No group has this number.
const LAYOUT: Layout = Layout { group: GroupId(u32::MAX), generation: 0 };
/// Object's name → its bytes. Merges do not copy the values of this space.
const OBJECTS: u8 = 254;

/// Clones share the objects.
#[derive(Clone)]
pub(super) struct Spool {
    engine: Arc<dyn Engine>,
    contents: Arc<Mutex<Contents>>,
}

#[derive(Default)]
struct Contents {
    /// By name. A scan of the engine would pass all deleted objects.
    sizes: BTreeMap<String, u64>,
    bytes: u64,
}

/// Reads from the spool what it has, and adds what it reads from the store.
struct SpoolingStore {
    spool: Spool,
    store: Arc<dyn ObjectStore>,
}

impl Spool {
    pub(super) fn open(engine: &Arc<dyn Engine>) -> Result<Spool, Error> {
        let spool = Spool { engine: Arc::clone(engine), contents: Arc::default() };
        let (snapshot, bounds) = (engine.snapshot(), LAYOUT.space_bounds(OBJECTS));
        let (from, to) = as_slices(&bounds);
        for pair in snapshot.scan(from, to) {
            let (key, object) = pair?;
            spool.note(&String::from_utf8_lossy(&key[PREFIX_LENGTH..]), &object);
        }
        Ok(spool)
    }

    pub(super) fn before(&self, store: Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> {
        Arc::new(SpoolingStore { spool: self.clone(), store })
    }

    /// The spool takes at most half of the free space, since the copies grow by about as much.
    pub(super) fn has_room(&self) -> bool {
        self.contents().bytes < self.engine.room_before(Shortage::Keys)
    }

    pub(super) fn remove(&self, is_meant: impl Fn(&str) -> bool) -> Result<(), Error> {
        let (contents, mut batch) = (&mut *self.contents(), WriteBatch::default());
        for (name, bytes) in contents.sizes.extract_if(.., |name, _| is_meant(name)) {
            batch.delete(key(&name));
            contents.bytes -= bytes;
        }
        if batch.changes.is_empty() { Ok(()) } else { Ok(self.engine.write(batch)?) }
    }

    fn get(&self, name: &str) -> Result<Option<Bytes>, Error> {
        let is_here = self.contents().sizes.contains_key(name);
        if is_here { Ok(self.engine.snapshot().get(&key(name))?) } else { Ok(None) }
    }

    fn put(&self, name: &str, object: &Bytes) -> Result<(), Error> {
        let mut batch = WriteBatch::default();
        batch.put(key(name), object.clone());
        self.engine.write(batch)?;
        self.note(name, object);
        Ok(())
    }

    fn note(&self, name: &str, object: &Bytes) {
        let (mut contents, bytes) = (self.contents(), object.len() as u64);
        let replaced = contents.sizes.insert(name.to_owned(), bytes).unwrap_or(0);
        contents.bytes = contents.bytes + bytes - replaced;
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn key(name: &str) -> Bytes {
    LAYOUT.key(OBJECTS, name.as_bytes())
}

impl ObjectStore for SpoolingStore {
    fn get(&self, name: &str) -> Pending<Result<Option<Bytes>, Error>> {
        // The store has a good copy of an object that the disk has damaged.
        if let Ok(Some(object)) = self.spool.get(name) {
            return Box::pin(std::future::ready(Ok(Some(object))));
        }
        let (spool, download, name) = (self.spool.clone(), self.store.get(name), name.to_owned());
        Box::pin(async move {
            let object = download.await?;
            object.iter().try_for_each(|object| spool.put(&name, object))?;
            Ok(object)
        })
    }

    fn create(&self, name: &str, content: Bytes) -> Pending<Result<Creation, Error>> {
        self.store.create(name, content)
    }

    fn peek(&self, name: &str, length: usize) -> Pending<Result<Option<Bytes>, Error>> {
        self.store.peek(name, length)
    }

    fn list(&self, folder: &str) -> Pending<Result<Vec<String>, Error>> {
        self.store.list(folder)
    }

    fn delete(&self, name: &str) -> Pending<Result<(), Error>> {
        self.store.delete(name)
    }
}
