//! An object store in memory, for simulations and tests.

use crate::{Creation, Error, ObjectStore};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tasks::Pending;

/// Each operation takes effect at its call. Clones share the objects.
#[derive(Clone, Default)]
pub struct MemoryStore(Arc<Mutex<BTreeMap<String, Bytes>>>);

impl MemoryStore {
    /// All objects, by their names.
    pub fn objects(&self) -> MutexGuard<'_, BTreeMap<String, Bytes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn ready<T: Send + 'static>(result: T) -> Pending<Result<T, Error>> {
    Box::pin(std::future::ready(Ok(result)))
}

impl ObjectStore for MemoryStore {
    fn create(&self, name: &str, content: Bytes) -> Pending<Result<Creation, Error>> {
        let mut objects = self.objects();
        if objects.contains_key(name) {
            return ready(Creation::Exists);
        }
        objects.insert(name.to_owned(), content);
        ready(Creation::Created)
    }

    fn get(&self, name: &str) -> Pending<Result<Option<Bytes>, Error>> {
        ready(self.objects().get(name).cloned())
    }

    fn peek(&self, name: &str, length: usize) -> Pending<Result<Option<Bytes>, Error>> {
        ready(self.objects().get(name).map(|object| object.slice(..length.min(object.len()))))
    }

    fn list(&self, folder: &str) -> Pending<Result<Vec<String>, Error>> {
        let prefix = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        let objects = self.objects();
        let names = objects.range(prefix.clone()..).map(|(name, _)| name);
        let parts = names.map_while(|name| name.strip_prefix(&prefix)?.split('/').next());
        ready(parts.collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect())
    }

    fn delete(&self, name: &str) -> Pending<Result<(), Error>> {
        self.objects().remove(name);
        ready(())
    }
}
