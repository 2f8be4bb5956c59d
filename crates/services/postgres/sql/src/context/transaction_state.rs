//! What a session keeps from the beginning of a transaction to its end.

use std::collections::BTreeMap;

use bytes::Bytes;
use sql_rows::Timestamp;
use sql_transactions::Transaction;

use super::dependencies::CommitDependencies;
use super::other_changes::Base;
use super::row_locks::RowSets;
use super::shared_locks::Held;
use super::table_locks::TableLocks;
use super::{Context, Isolation};
use crate::access::AccountChange;
use crate::changefeeds::OpenPack;
use crate::ddl::DatabaseCopy;
use crate::plpgsql::cursors::Cursors;
use crate::write::Deferred;

#[derive(Default)]
pub(crate) struct TransactionState {
    pub(crate) isolation: Isolation,
    /// At REPEATABLE READ, the commit checks only what writes and constraints have read. The
    /// setting counts as it was at the first snapshot, so that all reads are treated alike.
    pub(super) has_snapshot_isolation: bool,
    pub(crate) read_only: bool,
    /// Microseconds since 2000-01-01 UTC.
    pub(crate) start: i64,
    /// What it has read and written; `None` until it has its first snapshot.
    pub(super) rows: Option<Transaction>,
    pub(super) snapshot_is_current: bool,
    pub(super) catalog_is_current: bool,
    /// It has changed the catalog, and is not committed.
    pub(crate) catalog_is_changed: bool,
    /// Not all of these changes are of temporary objects.
    pub(crate) changes_shared_catalog: bool,
    pub(super) base: Option<Base>,
    /// It creates, renames or drops a database.
    pub(crate) changes_databases: bool,
    /// The database that it has copied.
    pub(crate) database_copy: Option<Box<DatabaseCopy>>,
    /// The snapshot after which it has read the sequences of a template.
    pub(crate) sequences_asked_at: Option<Timestamp>,
    /// What the host does once it is committed.
    pub(crate) account_changes: Vec<AccountChange>,
    /// Records of changefeeds that are not among its writes yet.
    pub(crate) open_pack: OpenPack,
    /// One of its statements is a DELETE.
    pub(crate) deletes: bool,
    /// Descriptions of what it drops or empties.
    pub(crate) destructive: Vec<String>,
    /// Descriptions of its statements for the audit log.
    pub(crate) administrative: Vec<String>,
    /// Others may import one of its snapshots.
    pub(crate) has_exported: bool,
    /// The host has staged its bulk.
    pub(crate) is_staged: bool,
    /// Locks that end with it.
    pub(super) held: BTreeMap<Bytes, Held>,
    pub(super) row_sets: RowSets,
    pub(super) lock_depth: usize,
    pub(super) table_locks: TableLocks,
    pub(super) dependencies: CommitDependencies,
    /// Constraints that are checked at COMMIT.
    pub(crate) deferred: Deferred,
    /// Those that programs have opened, also before the running statement.
    pub(crate) cursors: Cursors,
}

impl TransactionState {
    /// Its modes and its time stay until the next one begins.
    pub(super) fn end(&mut self) {
        assert!(self.held.is_empty(), "a transaction frees its locks before it ends");
        let Self { isolation, read_only, start, .. } = *self;
        *self = Self { isolation, read_only, start, ..Self::default() };
    }
}

impl Context {
    /// Whether a later statement or the commit depends on a snapshot that the transaction has had.
    pub(crate) fn needs_earlier_snapshots(&self) -> bool {
        let state = &self.transaction;
        state.isolation != Isolation::ReadCommitted
            || state.has_exported
            || !state.held.is_empty()
            || !state.cursors.is_empty()
            || state.rows.as_ref().is_some_and(|rows| rows.has_writes() || rows.has_checked_reads())
    }
}
