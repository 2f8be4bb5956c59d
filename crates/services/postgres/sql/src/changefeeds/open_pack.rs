//! Open Pack: the records that a transaction has made since it last wrote a row of the outbox,
//! or of the change log.
//!
//! It is a persistent list, so a savepoint keeps its state for the cost of a pointer. Rolling back
//! restores that state, and takes back the rows that were written since.

use std::sync::Arc;

use outbox::FeedRecord;
use sql_replication::Change;

#[derive(Clone, Default)]
pub(crate) struct OpenPacks {
    pub(crate) feeds: OpenPack<FeedRecord>,
    pub(crate) published: OpenPack<Change>,
    /// The storage that the published changes go to.
    pub(crate) log: u32,
}

#[derive(Clone)]
pub(crate) struct OpenPack<Record>(Option<Arc<Link<Record>>>);

struct Link<Record> {
    record: Record,
    /// Of this record and the earlier ones.
    bytes: usize,
    earlier: OpenPack<Record>,
}

impl<Record> Default for OpenPack<Record> {
    fn default() -> Self {
        Self(None)
    }
}

impl<Record> OpenPack<Record> {
    pub(crate) fn push(&mut self, bytes: usize, record: Record) {
        let bytes = self.bytes() + bytes;
        self.0 = Some(Arc::new(Link { record, bytes, earlier: std::mem::take(self) }));
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |last| last.bytes)
    }

    /// The oldest first.
    pub(crate) fn records(&self) -> Vec<&Record> {
        let links = std::iter::successors(self.0.as_deref(), |link| link.earlier.0.as_deref());
        let mut records: Vec<_> = links.map(|link| &link.record).collect();
        records.reverse();
        records
    }
}

/// Without recursion, since the stack may be nearly full.
impl<Record> Drop for OpenPack<Record> {
    fn drop(&mut self) {
        while let Some(mut link) = self.0.take().and_then(Arc::into_inner) {
            self.0 = link.earlier.0.take();
        }
    }
}
