//! Bulk: the part of a large transaction that is staged before its commit.
//!
//! Not here: definitions, sequences and other rows that many transactions share. They stay in the
//! transaction and travel in its last entry, so that a long stage holds none of them.

use std::sync::Arc;

use sql_rows::{Read, Span, StagedKey, Timestamp};

use crate::reserved_rows::storage_of;
use crate::spill::SpillError;

/// Keys in ascending order, each once.
pub type KeyStream = Box<dyn Iterator<Item = Result<StagedKey, SpillError>> + Send>;

/// The keys that a transaction has written or read one by one. They can be read several times.
pub trait SortedKeys: Send + Sync {
    /// Those of a span.
    fn within(self: Arc<Self>, span: &Span) -> KeyStream;
}

#[derive(Clone)]
pub struct Bulk {
    pub keys: Arc<dyn SortedKeys>,
    /// What the transaction has read besides single keys.
    pub ranges: Vec<Read>,
    pub new_storages: NewStorages,
}

/// Storages that the transaction has created. Their rows are ingested instead of staged.
#[derive(Clone, Debug, Default)]
pub struct NewStorages {
    /// Ascending.
    pub numbers: Vec<u32>,
    /// None of them existed at this timestamp.
    pub since: Timestamp,
}

impl NewStorages {
    /// Whether this key lies in one of them.
    #[must_use]
    pub fn has(&self, key: &[u8]) -> bool {
        self.numbers.binary_search(&storage_of(key)).is_ok()
    }
}

impl std::fmt::Debug for Bulk {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Bulk").field("ranges", &self.ranges).finish_non_exhaustive()
    }
}

/// Sorted by key, each key once.
impl SortedKeys for Vec<StagedKey> {
    fn within(self: Arc<Self>, span: &Span) -> KeyStream {
        let position = |bound: &[u8]| self.partition_point(|one| one.key[..] < *bound);
        let positions = position(&span.start)..position(&span.end);
        Box::new(positions.map(move |position| Ok(self[position].clone())))
    }
}
