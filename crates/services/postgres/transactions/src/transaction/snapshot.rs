//! Snapshot: what a transaction saw of some spans at one moment, its own writes included.
//!
//! A cursor reads on in it while the transaction writes, rolls back to savepoints and gets newer
//! views. Invariant: the commit checks these reads too, since the time of the snapshot's view.

use std::collections::BTreeMap;
use std::mem::swap;
use std::sync::Arc;

use bytes::Bytes;
use rows::Span;

use super::{Earlier, Transaction};
use crate::RowView;

/// Costs memory for the keys of the copied writes only: their values are shared.
pub struct Snapshot {
    view: Arc<dyn RowView>,
    writes: BTreeMap<Bytes, Option<Bytes>>,
    earlier: Vec<Option<Earlier>>,
}

impl Transaction {
    /// Copies its own writes within `spans`. `None` if there are more than `writes_max`.
    pub fn snapshot(&self, spans: &[Span], writes_max: usize) -> Option<Snapshot> {
        let own =
            spans.iter().flat_map(|span| self.writes.range(span.start.clone()..span.end.clone()));
        if own.clone().nth(writes_max).is_some() {
            return None;
        }
        let writes = own.map(|(key, value)| (key.clone(), value.clone())).collect();
        Some(Snapshot { view: self.view(), writes, earlier: Vec::new() })
    }

    /// Reads from the snapshot until the next call, which changes back. In between, the caller must
    /// not write, and must read within the snapshot's spans.
    pub fn swap_snapshot(&mut self, snapshot: &mut Snapshot) {
        swap(&mut self.view, &mut snapshot.view);
        swap(&mut self.writes, &mut snapshot.writes);
        swap(&mut self.earlier, &mut snapshot.earlier);
        self.last_found = None;
    }
}
