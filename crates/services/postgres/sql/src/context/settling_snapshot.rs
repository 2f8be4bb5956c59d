//! Settling snapshot: on a statement thread, a read that meets an unfinished commit waits in place.
//!
//! On a front end the read fails with [`Unready::Unsettled`], and its statement unwinds.

use std::sync::{Arc, PoisonError};

use bytes::Bytes;
use sql_rows::{PackedRows, RowCount, Span, Timestamp};
use sql_transactions::{Direction, Row, RowSnapshot, SnapshotScope, Unready};
use sql_types::work::Interrupter;

use super::waits::SharedThread;
use crate::step::{Answer, Need, Wait};

pub(super) struct SettlingSnapshot {
    pub(super) rows: Arc<dyn RowSnapshot>,
    pub(super) thread: SharedThread,
    pub(super) interrupter: Interrupter,
}

type Read<T> = Result<T, Unready>;

impl SettlingSnapshot {
    #[inline]
    fn read<T>(&self, read: impl Fn(&dyn RowSnapshot) -> Read<T>) -> Read<T> {
        loop {
            match read(&*self.rows) {
                Err(Unready::Unsettled) => {}
                found => return found,
            }
            if let Some(failed) = self.settle()? {
                return read(&*failed);
            }
        }
    }

    /// Returns a snapshot that fails, if the host cannot end the wait.
    #[cold]
    fn settle(&self) -> Read<Option<Arc<dyn RowSnapshot>>> {
        let thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let thread = thread.filter(|_| !self.interrupter.is_interrupted());
        match thread.ok_or(Unready::Unsettled)?.wait(Wait::for_need(Need::Settle)) {
            Answer::Snapshot(failed) => Ok(Some(failed)),
            Answer::Refused(error) => Err(Unready::Failed(error.message.clone())),
            _ => Ok(None),
        }
    }
}

impl RowSnapshot for SettlingSnapshot {
    fn timestamp(&self) -> Timestamp {
        self.rows.timestamp()
    }

    fn feature_level(&self) -> u32 {
        self.rows.feature_level()
    }

    fn scope(&self) -> SnapshotScope {
        self.rows.scope()
    }

    fn shared_since(&self) -> Option<Timestamp> {
        self.rows.shared_since()
    }

    fn with_newer_shared_rows(&self, read: &mut dyn FnMut(Arc<dyn RowSnapshot>)) {
        self.rows.with_newer_shared_rows(read);
    }

    fn get(&self, key: &[u8]) -> Read<Option<Bytes>> {
        self.read(|rows| rows.get(key))
    }

    fn get_sorted(&self, keys: &[&[u8]], bytes_max: usize) -> Read<PackedRows> {
        self.read(|rows| rows.get_sorted(keys, bytes_max))
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Read<Vec<Row>> {
        self.read(|rows| rows.scan(span, direction, limit))
    }

    fn scan_packed(&self, span: &Span, direction: Direction, limit: usize) -> Read<PackedRows> {
        self.read(|rows| rows.scan_packed(span, direction, limit))
    }

    fn is_remote(&self, span: Option<&Span>) -> bool {
        self.rows.is_remote(span)
    }

    fn check_thread(&self, key: Option<&[u8]>) -> Read<()> {
        self.rows.check_thread(key)
    }

    fn prefetch(&self, spans: &[Span], direction: Direction, limit: usize) {
        self.rows.prefetch(spans, direction, limit);
    }

    fn piece_keys(&self, span: &Span, limit: usize) -> Read<Vec<Bytes>> {
        self.read(|rows| rows.piece_keys(span, limit))
    }

    fn written_at(&self, key: &[u8]) -> Read<Option<Timestamp>> {
        self.read(|rows| rows.written_at(key))
    }

    fn places(&self, span: &Span) -> Read<Vec<(Span, u32)>> {
        self.read(|rows| rows.places(span))
    }

    fn count(&self, storage: u32) -> Read<RowCount> {
        self.read(|rows| rows.count(storage))
    }

    fn estimate(&self, storage: u32) -> Read<RowCount> {
        self.read(|rows| rows.estimate(storage))
    }

    fn count_in(&self, group: u32, storage: u32) -> Read<RowCount> {
        self.read(|rows| rows.count_in(group, storage))
    }
}
