//! What tests ask the memory host about the pieces of large values.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use sql::stored_tables::PieceCheck;
use sql_rows::{Timestamp, is_piece};
use sql_transactions::RowSnapshot;

use super::{MemoryHost, Snapshot};

impl MemoryHost {
    /// The keys of the pieces that exist now.
    pub(crate) fn value_pieces(&self) -> BTreeSet<Bytes> {
        let store = self.locks.store.lock().unwrap();
        let rows = store.rows.iter().filter(|(_, versions)| versions.last().unwrap().1.is_some());
        rows.map(|(key, _)| key.clone()).filter(|key| is_piece(key)).collect()
    }

    /// How many pieces were read since the last call.
    pub(crate) fn pieces_read(&self) -> usize {
        std::mem::take(&mut self.locks.store.lock().unwrap().pieces_read)
    }

    /// Changes a key behind the back of SQL.
    pub(crate) fn damage(&self, key: Bytes, value: Option<Bytes>) {
        let mut store = self.locks.store.lock().unwrap();
        store.clock += 1;
        let now = Timestamp(store.clock);
        store.rows.entry(key).or_default().push((now, value));
    }

    /// The missing and the orphaned pieces of all tables, as the integrity check counts them.
    pub(crate) fn piece_faults(&self) -> (u64, u64) {
        let (store, at) = (self.locks.store.clone(), Timestamp(self.clock()));
        let snapshot: Arc<dyn RowSnapshot> =
            Arc::new(Snapshot { store, at, blockers: Arc::default() });
        let mut faults = (0, 0);
        for table in sql::stored_tables::table_integrity(&snapshot).unwrap() {
            let mut check = PieceCheck::new(table.storage);
            while !check.is_done() {
                check = check.step(&snapshot).unwrap();
            }
            faults = (faults.0 + check.missing, faults.1 + check.orphaned);
        }
        faults
    }
}
