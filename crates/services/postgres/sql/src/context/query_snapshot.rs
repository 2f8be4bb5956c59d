//! Query snapshot: what a query works with, kept while later statements of its transaction run.
//!
//! Not here: which queries can do with one (`execute::restart`).

use std::mem::swap;
use std::sync::Arc;

use sql_rows::Span;
use sql_rows::limits::STAGES_LEVEL;
use sql_transactions::{CursorSnapshot, Unready};

use super::Context;
use crate::catalog::Catalog;
use crate::limits::CURSOR_SNAPSHOT_MICROS;
use crate::outcome::Result;
use crate::settings::{Isolation, Settings};

pub(crate) struct QuerySnapshot {
    rows: CursorSnapshot,
    catalog: Arc<Catalog>,
    settings: Settings,
    isolation: Isolation,
    /// A query that begins again sets it back, and later statements must not repeat their numbers.
    random_state: u64,
    /// When its rest has to be read, below the feature level at which snapshots are held.
    due_at: Option<i64>,
}

impl QuerySnapshot {
    /// At other levels, the whole transaction has this snapshot, and ends when it is too old.
    pub(crate) fn is_due(&self, now: i64) -> bool {
        self.isolation == Isolation::ReadCommitted
            && self.due_at.is_some_and(|due_at| now >= due_at)
    }
}

impl Context {
    pub(crate) fn snapshot_for_query(&mut self) -> Result<QuerySnapshot> {
        let catalog = self.catalog()?;
        let transaction = self.transaction()?;
        let is_held = transaction.feature_level() >= STAGES_LEVEL;
        Ok(QuerySnapshot {
            rows: transaction.cursor_snapshot(),
            catalog,
            settings: self.settings.clone(),
            isolation: self.transaction.isolation,
            random_state: self.random_state,
            due_at: (!is_held).then_some(self.now + CURSOR_SNAPSHOT_MICROS),
        })
    }

    /// Runs code that only reads, as of the snapshot.
    pub(crate) fn as_of<T>(
        &mut self,
        snapshot: &mut QuerySnapshot,
        inside: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let current = (self.transaction.snapshot_is_current, self.transaction.catalog_is_current);
        let written = self.written_so_far();
        (self.transaction.snapshot_is_current, self.transaction.catalog_is_current) = (true, true);
        self.swap_snapshot(snapshot);
        let result = inside(self);
        self.swap_snapshot(snapshot);
        (self.transaction.snapshot_is_current, self.transaction.catalog_is_current) = current;
        assert_eq!(written, self.written_so_far(), "a query has written to its snapshot");
        result
    }

    /// A host that cannot end a wait provides a snapshot that fails. A query that reads an older
    /// snapshot would wait again for ever.
    pub(crate) fn refuse_failed_snapshot(&self) -> Result<()> {
        let current =
            self.transaction.rows.as_ref().filter(|_| self.transaction.snapshot_is_current);
        match current.map(|transaction| transaction.places(&Span::of_key(Vec::new()))) {
            Some(Err(failed @ Unready::Failed(_))) => Err(failed.into()),
            _ => Ok(()),
        }
    }

    fn swap_snapshot(&mut self, snapshot: &mut QuerySnapshot) {
        let transaction = self.transaction.rows.as_mut();
        transaction.expect("a cursor ends with its transaction").swap_snapshot(&mut snapshot.rows);
        swap(&mut self.known_catalog, &mut snapshot.catalog);
        swap(&mut self.settings, &mut snapshot.settings);
        swap(&mut self.transaction.isolation, &mut snapshot.isolation);
        swap(&mut self.random_state, &mut snapshot.random_state);
    }
}
