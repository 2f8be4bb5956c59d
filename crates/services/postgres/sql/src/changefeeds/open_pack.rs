//! Open Pack: the records that a transaction has made since it last wrote a row of the outbox.
//!
//! It is a persistent list, so a savepoint keeps its state for the cost of a pointer. Rolling back
//! restores that state, and takes back the rows that were written since.

use std::sync::Arc;

use outbox::FeedRecord;

#[derive(Clone, Default)]
pub(crate) struct OpenPack(Option<Arc<Link>>);

struct Link {
    record: FeedRecord,
    /// Of this record and the earlier ones.
    bytes: usize,
    earlier: OpenPack,
}

impl OpenPack {
    pub(crate) fn push(&mut self, record: FeedRecord) {
        let bytes = self.bytes() + record.bytes();
        self.0 = Some(Arc::new(Link { record, bytes, earlier: std::mem::take(self) }));
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |last| last.bytes)
    }

    /// The oldest first.
    pub(crate) fn records(&self) -> Vec<&FeedRecord> {
        let links = std::iter::successors(self.0.as_deref(), |link| link.earlier.0.as_deref());
        let mut records: Vec<_> = links.map(|link| &link.record).collect();
        records.reverse();
        records
    }
}

/// Without recursion, since the stack may be nearly full.
impl Drop for OpenPack {
    fn drop(&mut self) {
        while let Some(mut link) = self.0.take().and_then(Arc::into_inner) {
            self.0 = link.earlier.0.take();
        }
    }
}
