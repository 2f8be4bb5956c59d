//! A store that keeps the first objects that were read, for a command that reads them again.

use crate::limits::CACHED_BYTES;
use crate::{Creation, Error, ObjectStore};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use tasks::Pending;

pub(crate) struct CachingStore {
    store: Arc<dyn ObjectStore>,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Default)]
struct Cache {
    objects: BTreeMap<String, Bytes>,
    bytes: usize,
}

impl CachingStore {
    pub(crate) fn new(store: Arc<dyn ObjectStore>) -> CachingStore {
        CachingStore { store, cache: Arc::default() }
    }
}

impl ObjectStore for CachingStore {
    fn create(&self, name: &str, content: Bytes) -> Pending<Result<Creation, Error>> {
        self.store.create(name, content)
    }

    fn get(&self, name: &str) -> Pending<Result<Option<Bytes>, Error>> {
        let known =
            self.cache.lock().unwrap_or_else(PoisonError::into_inner).objects.get(name).cloned();
        if known.is_some() {
            return Box::pin(std::future::ready(Ok(known)));
        }
        let (download, cache, name) =
            (self.store.get(name), Arc::clone(&self.cache), name.to_owned());
        Box::pin(async move {
            let Some(content) = download.await? else { return Ok(None) };
            let mut cache = cache.lock().unwrap_or_else(PoisonError::into_inner);
            if cache.bytes + content.len() <= CACHED_BYTES {
                cache.bytes += content.len();
                cache.objects.insert(name, content.clone());
            }
            Ok(Some(content))
        })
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
