//! Reader Cache: the reads of a front end share one reader for each applied entry.
//!
//! Invariant: a reader is used again only if it has exactly what this member has applied. The
//! caller finds that out after its read barrier. So an entry, an installed copy and a copy that is
//! given up all end the reader. It pins the engine's tables, so it also ends after [`READER_KEPT`].

use crate::limits::READER_KEPT;
use clocks::LogIndex;
use redis_commands::KeyReader;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use store::StoreFailure;
use structures::Reader;
use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct ReaderCache {
    kept: Mutex<Option<Arc<KeyReader>>>,
    /// It was empty, and has a reader now.
    filled: Notify,
}

impl ReaderCache {
    /// A reader of this member's own copy, which has applied this entry.
    pub(crate) fn at(
        &self,
        applied: LogIndex,
        open: impl FnOnce() -> Result<Reader, StoreFailure>,
    ) -> Result<Arc<KeyReader>, StoreFailure> {
        let mut kept = self.kept();
        if let Some(reader) = kept.as_ref().filter(|kept| kept.state().applied() == applied) {
            return Ok(Arc::clone(reader));
        }
        let reader = Arc::new(KeyReader::new(&open()?));
        if kept.replace(Arc::clone(&reader)).is_none() {
            self.filled.notify_one();
        }
        Ok(reader)
    }

    /// Drops the readers that nothing else has ended. Never returns.
    pub(crate) async fn expire(&self) {
        loop {
            self.filled.notified().await;
            tokio::time::sleep(READER_KEPT).await;
            *self.kept() = None;
        }
    }

    fn kept(&self) -> MutexGuard<'_, Option<Arc<KeyReader>>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clocks::GroupId;
    use store::{Engine, MemEngine};

    /// Its group has applied nothing.
    fn open() -> Result<Reader, StoreFailure> {
        Reader::open(&(Arc::new(MemEngine::new()) as Arc<dyn Engine>), GroupId(16))
    }

    #[test]
    fn a_reader_is_used_again_only_for_its_own_entry() {
        let cache = ReaderCache::default();
        let [first, again, later] = [0, 0, 1].map(|entry| cache.at(entry, open).expect("memory"));
        assert!(Arc::ptr_eq(&first, &again));
        assert!(!Arc::ptr_eq(&first, &later));
    }

    #[tokio::test]
    async fn an_idle_reader_is_dropped() {
        let cache = Arc::new(ReaderCache::default());
        let expiring = Arc::clone(&cache);
        tokio::spawn(async move { expiring.expire().await });
        for _ in 0..2 {
            let reader = Arc::downgrade(&cache.at(0, open).expect("memory"));
            assert!(reader.upgrade().is_some());
            let dropped = async {
                while reader.upgrade().is_some() {
                    tokio::time::sleep(READER_KEPT).await;
                }
            };
            tokio::time::timeout(1000 * READER_KEPT, dropped).await.expect("it is dropped");
        }
    }
}
