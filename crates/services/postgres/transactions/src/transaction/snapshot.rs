//! Snapshot: what a transaction saw at one moment, its own writes included.
//!
//! A cursor reads on in it while the transaction writes, rolls back to savepoints and gets newer
//! views. Invariant: the commit checks these reads too, since the time of the snapshot's view.

use std::mem::swap;
use std::sync::Arc;

use super::Transaction;
use super::write_set::Pinned;
use crate::RowView;

/// Copies no writes. Those that it sees are kept while it lives, even if they are rolled back.
pub struct Snapshot {
    view: Arc<dyn RowView>,
    pinned: Option<Pinned>,
    earlier: Vec<Option<u64>>,
}

impl Transaction {
    pub fn snapshot(&mut self) -> Snapshot {
        Snapshot { view: self.view(), pinned: Some(self.writes.pin()), earlier: Vec::new() }
    }

    /// Reads from the snapshot until the next call, which changes back. In between, the caller must
    /// not write.
    pub fn swap_snapshot(&mut self, snapshot: &mut Snapshot) {
        swap(&mut self.view, &mut snapshot.view);
        swap(&mut self.pinned, &mut snapshot.pinned);
        swap(&mut self.earlier, &mut snapshot.earlier);
        (self.last_found, self.gaps) = Default::default();
    }
}
