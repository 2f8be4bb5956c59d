//! Block cache: the blocks that cursors have loaded.
//!
//! The library's cache cannot be cleared, so an engine at rest replaces it with an empty one.

use lsm_tree::Cache;
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

pub(super) struct BlockCache(RwLock<Cache>);

impl BlockCache {
    pub(super) fn new(bytes: u64) -> BlockCache {
        BlockCache(RwLock::new(Cache::with_capacity_bytes(bytes)))
    }

    pub(super) fn current(&self) -> RwLockReadGuard<'_, Cache> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Does nothing while a block is being loaded, since other readers would wait for that disk.
    pub(super) fn clear(&self) {
        let empty = Cache::with_capacity_bytes(self.current().capacity());
        let full = self.0.try_write().map(|mut cache| std::mem::replace(&mut *cache, empty));
        drop(full);
    }
}
