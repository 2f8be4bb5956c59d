//! Cursor snapshot: what a transaction saw at one moment, its own writes included.
//!
//! A cursor reads on in it while the transaction writes, rolls back to savepoints and gets newer
//! snapshots. Invariant: the commit checks these reads too, since the time of the cursor snapshot.

use std::mem::swap;
use std::sync::Arc;

use super::Transaction;
use super::write_set::Pinned;
use crate::RowSnapshot;

/// Copies no writes. Those that it sees are kept while it lives, even if they are rolled back.
pub struct CursorSnapshot {
    rows: Arc<dyn RowSnapshot>,
    pinned: Option<Pinned>,
    earlier: Vec<Option<u64>>,
}

impl Transaction {
    pub fn cursor_snapshot(&mut self) -> CursorSnapshot {
        CursorSnapshot {
            rows: self.snapshot(),
            pinned: Some(self.writes.pin()),
            earlier: Vec::new(),
        }
    }

    /// Reads from the cursor snapshot until the next call, which changes back. In between, the
    /// caller must not write.
    pub fn swap_snapshot(&mut self, cursor: &mut CursorSnapshot) {
        swap(&mut self.snapshot, &mut cursor.rows);
        swap(&mut self.pinned, &mut cursor.pinned);
        swap(&mut self.earlier, &mut cursor.earlier);
        (self.last_found, self.gaps) = Default::default();
    }
}
