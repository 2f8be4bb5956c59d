//! Draft: what a decision reads and changes. It sees the applied state, what was decided since, and
//! its own changes. All of these count in the thread's frame.

use crate::command::Change;
use crate::frame;
use crate::pending::Pending;
use crate::reader::Reader;
use bytes::Bytes;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound;
use store::{EngineError, Pair, overlaid};

/// The records as a decision sees them.
pub struct Draft<'a> {
    reader: &'a Reader,
    pending: &'a Pending,
    changes: BTreeMap<Bytes, Option<Bytes>>,
    bytes: usize,
}

impl<'a> Draft<'a> {
    #[must_use]
    pub fn new(reader: &'a Reader, pending: &'a Pending) -> Draft<'a> {
        Draft { reader, pending, changes: BTreeMap::new(), bytes: 0 }
    }

    #[must_use]
    pub fn reader(&self) -> &'a Reader {
        self.reader
    }

    /// The value of a record.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn get(&self, name: &[u8]) -> Result<Option<Bytes>, EngineError> {
        match self.changes.get(name).or_else(|| self.pending.get(name)) {
            Some(changed) => {
                frame::charge_record(changed.as_ref().map_or(0, Bytes::len))?;
                Ok(changed.clone())
            }
            None => self.reader.get(name),
        }
    }

    /// The records from one name up to another, which is not included.
    pub fn scan<'s>(
        &'s self,
        from: &'s [u8],
        to: &'s [u8],
    ) -> impl Iterator<Item = Result<Pair, EngineError>> + 's {
        let decided = self.pending.between(from, to).inspect(count);
        let base = overlaid(self.reader.scan(from, to), decided, Ordering::Less);
        let bounds = (Bound::Included(from), Bound::Excluded(to));
        let changes = (from < to).then(|| self.changes.range::<[u8], _>(bounds));
        let own = changes.into_iter().flatten().map(|(name, new)| (name.clone(), new.clone()));
        overlaid(base, own.inspect(count), Ordering::Less)
    }

    pub fn put(&mut self, name: Bytes, value: Bytes) {
        self.bytes += name.len() + value.len();
        self.change((name, Some(value)));
    }

    pub fn delete(&mut self, name: Bytes) {
        self.bytes += name.len();
        self.change((name, None));
    }

    fn change(&mut self, (name, value): Change) {
        // If this ends the request, its next read fails.
        let _ = frame::charge_record(0);
        self.changes.insert(name, value);
    }

    /// About the bytes of all changes so far.
    #[must_use]
    pub fn changed_bytes(&self) -> usize {
        self.bytes
    }

    #[must_use]
    pub fn into_changes(self) -> Vec<Change> {
        self.changes.into_iter().collect()
    }
}

/// Counts a change that a scan meets. If that ends the request, its next read fails.
fn count((name, value): &Change) {
    let _ = frame::charge_record(value.as_ref().map_or(0, |value| name.len() + value.len()));
}
