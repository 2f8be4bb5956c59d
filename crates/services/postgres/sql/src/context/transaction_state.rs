//! What a session keeps from the beginning of a transaction to its end.

use std::sync::Arc;

use sql_rows::Timestamp;
use sql_transactions::{Check, PreparedStep, RowSnapshot, Transaction, TransactionId};
use sql_types::error::Error;

use super::Context;
use super::dependencies::CommitDependencies;
use super::locking::LockManager;
use super::other_changes::Base;
use crate::access::AccountChange;
use crate::changefeeds::OpenPacks;
use crate::context::large_objects::descriptors::Descriptors;
use crate::ddl::DatabaseCopy;
use crate::outcome::Result;
use crate::plpgsql::cursors::Cursors;
use crate::settings::Isolation;
use crate::step::Need;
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
    /// A statement other than LOCK TABLE has used the snapshot.
    pub(super) is_snapshot_used: bool,
    /// The timestamp of the first snapshot that it still needs.
    pub(crate) first_snapshot: Option<Timestamp>,
    /// What the last statement of a function has read, while its caller reads on in an older one.
    pub(super) newest_snapshot: Option<Arc<dyn RowSnapshot>>,
    /// The newest snapshot may lack commits that the next statement of a function has to see.
    pub(super) is_outdated: bool,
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
    /// The sequences that it has created or restarted, in that order.
    pub(crate) new_counts: Vec<u32>,
    /// What the host does once it is committed.
    pub(crate) account_changes: Vec<AccountChange>,
    /// New keys of updated rows whose insertion is still to be published: see `write::updates`.
    pub(crate) late_inserts: std::collections::BTreeSet<bytes::Bytes>,
    /// Records of changefeeds and published changes that are not among its writes yet.
    pub(crate) open_packs: OpenPacks,
    /// One of its statements is a DELETE.
    pub(crate) deletes: bool,
    /// One of its updates has given a row another key. A rollback to a savepoint keeps this.
    pub(crate) has_moved_rows: bool,
    /// Descriptions of what it drops or empties.
    pub(crate) destructive: Vec<String>,
    /// Descriptions of its statements for the audit log.
    pub(crate) administrative: Vec<String>,
    /// What the host has answered when it was asked for an id.
    pub(crate) id: Option<Result<TransactionId, Box<Error>>>,
    /// Set if it reads its tables as of an earlier time.
    pub(crate) past: Option<Arc<super::past::Past>>,
    /// The session has read the AS OF SYSTEM TIME of its last statement.
    pub(crate) obeys_query_time: bool,
    /// The name that PREPARE TRANSACTION gives it, while that statement runs.
    pub(crate) prepared_as: Option<String>,
    pub(crate) prepared_step: Option<Box<PreparedStep>>,
    /// It is a COMMIT PREPARED or ROLLBACK PREPARED.
    pub(crate) finishes_prepared: bool,
    /// Others may import one of its snapshots.
    pub(crate) has_exported: bool,
    /// The host has staged its bulk.
    pub(crate) is_staged: bool,
    pub(super) dependencies: CommitDependencies,
    /// Constraints that are checked at COMMIT.
    pub(crate) deferred: Deferred,
    /// Those that programs have opened, also before the running statement.
    pub(crate) cursors: Cursors,
    pub(crate) large_objects: Descriptors,
}

impl TransactionState {
    /// Its modes and its time stay until the next one begins.
    pub(super) fn end(&mut self) {
        let Self { isolation, read_only, start, .. } = *self;
        *self = Self { isolation, read_only, start, ..Self::default() };
    }

    /// Its rows. Without a current snapshot, the statement restarts.
    pub(super) fn current(&mut self) -> Result<&mut Transaction> {
        match &mut self.rows {
            Some(rows) if self.snapshot_is_current => Ok(rows),
            _ => Err(Need::Snapshot.into()),
        }
    }

    /// Its rows, if it reads some at other members. Only then are reads announced.
    pub(super) fn remote(&self) -> Option<&Transaction> {
        self.rows.as_ref().filter(|rows| self.snapshot_is_current && rows.has_remote())
    }

    /// When the rows were committed that the running statement reads.
    pub(super) fn seen(&self) -> Timestamp {
        self.rows.as_ref().map(Transaction::timestamp).unwrap_or_default()
    }

    /// The same for the next statement of a function.
    pub(super) fn newest_seen(&self) -> Timestamp {
        self.newest_snapshot.as_ref().map_or_else(|| self.seen(), |newest| newest.timestamp())
    }

    /// Whether the isolation allows a newer snapshot.
    pub(super) fn may_renew_snapshot(&self) -> bool {
        self.isolation == Isolation::ReadCommitted || !self.is_snapshot_used
    }

    /// The next read asks for a new snapshot.
    pub(super) fn forget_snapshot(&mut self) {
        (self.snapshot_is_current, self.catalog_is_current) = (false, false);
        self.newest_snapshot = None;
    }

    /// Reads on in a snapshot that it has had before.
    pub(super) fn switch_to(&mut self, snapshot: Arc<dyn RowSnapshot>) {
        self.rows.as_mut().expect("it has had a snapshot").set_snapshot(snapshot);
        (self.snapshot_is_current, self.catalog_is_current) = (true, false);
    }

    pub(super) fn has_writes(&self) -> bool {
        self.rows.as_ref().is_some_and(Transaction::has_writes)
    }

    pub(super) fn look(&self) -> Check {
        match self.isolation {
            Isolation::ReadCommitted => Check::Never,
            Isolation::RepeatableRead if self.has_snapshot_isolation => Check::Never,
            Isolation::RepeatableRead | Isolation::Serializable => Check::AtCommit,
        }
    }

    /// Whether a refused commit can be checked and sent again.
    pub(super) fn may_recheck(&self, locks: &LockManager) -> bool {
        self.isolation == Isolation::ReadCommitted
            && !self.changes_shared_catalog
            && locks.are_delegated()
    }
}

impl Context {
    /// Reads on in another snapshot, whatever the isolation. The transaction has written nothing.
    pub(crate) fn replace_snapshot(&mut self, snapshot: Arc<dyn RowSnapshot>) {
        self.transaction.rows = None;
        self.transaction.forget_snapshot();
        self.provide_snapshot(snapshot);
        self.transaction.is_snapshot_used = true;
    }

    /// Whether a later statement or the commit depends on a snapshot that the transaction has had.
    pub(crate) fn needs_earlier_snapshots(&self) -> bool {
        let state = &self.transaction;
        state.isolation != Isolation::ReadCommitted
            || state.has_exported
            || state.id.is_some()
            || self.locks.holds_any()
            || !state.cursors.is_empty()
            || state.rows.as_ref().is_some_and(|rows| rows.has_writes() || rows.has_checked_reads())
    }
}
