//! Lock manager: the locks that one session holds, and those that its running statement wants.
//!
//! [`LockManager`] owns that state. [`Locker`] borrows it together with the transaction, and takes
//! locks. A plain statement unwinds when it has to wait for one, so it may give up its new locks or
//! go on as if it had them (`assumed`, `guessed`). A statement with effects waits in place.
//!
//! Invariants:
//!
//! - A statement that ends well has each lock that it has assumed, deferred or gathered.
//! - If a conflicting holder may have committed after the newest snapshot, that is marked outdated.
//! - A transaction has freed its locks when it ends, unless it will be replayed. Advisory locks
//!   of the session stay.

mod advisory;
mod assumed;
mod changed_rows;
mod claims;
mod guessed;
mod held;
mod keys;
mod marks;
mod new_keys;
mod open_changes;
mod pledges;
mod row_sets;
mod rows;
mod tables;

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use bytes::Bytes;
use mutants::{Bug, planted};
use sql_rows::Timestamp;
use sql_transactions::ROW_SETS_LEVEL;
use sql_types::error::{Error, state};

pub(super) use self::advisory::AdvisoryMark;
use self::advisory::SessionLocks;
use self::assumed::AssumedLocks;
pub(crate) use self::assumed::is_interruption;
pub(crate) use self::changed_rows::ChangedRows;
pub(crate) use self::claims::Claim;
use self::claims::{Claims, StatementClaims};
use self::guessed::Guess;
pub(crate) use self::guessed::locks_rows;
use self::held::HeldLocks;
use self::keys::Staleness;
use self::marks::LockMarks;
pub(super) use self::marks::reads_of_table_marks;
use self::row_sets::{RowSets, StatementSets};
pub(super) use self::tables::{HOLDER_MARK, SHARE_HOLDER_MARK};
use self::tables::{StatementTables, TableLocks};
pub(crate) use self::tables::{TableLock, TableMode, TableUse, not_available};
use super::Context;
use super::transaction_state::TransactionState;
use super::waits::Waiter;
use crate::catalog::Catalog;
use crate::limits::ROW_LOCK_RESTARTS;
use crate::locks::{Attempt, Locks, Owner};
use crate::outcome::{Result, refuse};
use crate::sequences::Sequences;
use crate::settings::Isolation;
use crate::step::{Answer, Need};

pub(crate) struct LockManager {
    /// The lock table of this node.
    table: Arc<dyn Locks>,
    owner: Owner,
    claims: Claims,
    held: HeldLocks,
    marks: LockMarks,
    row_sets: RowSets,
    tables: TableLocks,
    advisory: SessionLocks,
    /// Of the innermost running statement.
    statement: StatementLocks,
    /// How many statements have begun, those of functions included.
    statements: u64,
    /// The session may be in line for a lock.
    has_waited: bool,
}

/// What one statement knows of its locks. It outlasts the statement's restarts.
#[derive(Default)]
pub(super) struct StatementLocks {
    number: u64,
    /// It has no lasting result yet. A COPY has, and so has a query whose first rows were sent.
    can_restart: bool,
    /// How often it has restarted to ask the leader.
    restarts: u32,
    /// Its restarts do not end, so its next run waits in place from the beginning.
    begins_in_place: bool,
    claims: StatementClaims,
    assumed: AssumedLocks,
    guess: Guess,
    staleness: Staleness,
    sets: StatementSets,
    tables: StatementTables,
    /// Rows that it was about to write when others changed one of them.
    write_conflicts: Vec<Bytes>,
}

/// The locks of a session, and what else it takes to acquire one.
pub(crate) struct Locker<'a> {
    locks: &'a mut LockManager,
    transaction: &'a mut TransactionState,
    waiter: Waiter<'a>,
    sequences: &'a mut Sequences,
    catalog: &'a Catalog,
    /// A session that may only read locks nothing either.
    write_refusal: Option<&'a Error>,
}

impl Context {
    pub(crate) fn locker(&mut self) -> Locker<'_> {
        let has_sql_privileges = self.roles.has_sql_privileges;
        Locker {
            locks: &mut self.locks,
            transaction: &mut self.transaction,
            waiter: self.waits.waiter(
                &self.notices,
                &self.work,
                &self.settings,
                has_sql_privileges,
            ),
            sequences: &mut self.sequences,
            catalog: &self.known_catalog,
            write_refusal: self.write_refusal.as_ref().filter(|_| !has_sql_privileges),
        }
    }
}

impl Deref for Locker<'_> {
    type Target = LockManager;

    fn deref(&self) -> &LockManager {
        self.locks
    }
}

impl DerefMut for Locker<'_> {
    fn deref_mut(&mut self) -> &mut LockManager {
        self.locks
    }
}

impl LockManager {
    pub(super) fn new(table: Arc<dyn Locks>, owner: Owner) -> Self {
        Self {
            table,
            owner,
            claims: Claims::default(),
            held: HeldLocks::default(),
            marks: LockMarks::default(),
            row_sets: RowSets::default(),
            tables: TableLocks::default(),
            advisory: SessionLocks::default(),
            statement: StatementLocks::default(),
            statements: 0,
            has_waited: false,
        }
    }

    /// A statement of the client begins.
    pub(super) fn begin_statement(&mut self) {
        let before = self.begin_inner_statement();
        self.statement.claims.keep_unused_of(before.claims);
    }

    /// A statement begins within the running one. Returns what [`Self::end_inner_statement`] needs.
    pub(super) fn begin_inner_statement(&mut self) -> StatementLocks {
        self.statements += 1;
        let sets = StatementSets::after(self.held.len(), self.row_sets.new_keys);
        let number = self.statements;
        let new = StatementLocks { number, can_restart: true, sets, ..StatementLocks::default() };
        std::mem::replace(&mut self.statement, new)
    }

    /// The same for the checks of the running statement's constraints, which use its locks.
    pub(super) fn begin_checks(&mut self) -> StatementLocks {
        let outer = self.begin_inner_statement();
        self.statement.staleness.lacks_children = outer.staleness.lacks_children;
        outer
    }

    pub(super) fn end_inner_statement(&mut self, outer: StatementLocks) {
        self.end_restarts();
        let inner = std::mem::replace(&mut self.statement, outer);
        self.statement.claims.keep_unused_of(inner.claims);
    }

    /// The statement has its result or its error. Frees what it has asked for and not used.
    pub(super) fn end_restarts(&mut self) {
        self.statement.can_restart = false;
        self.free_unused_claims();
    }

    /// Frees the locks of the transaction that has ended.
    pub(super) fn end_transaction(&mut self) {
        self.free_from(0);
        assert!(self.held.is_empty(), "a transaction frees its locks before it ends");
        self.forget_assumed_rows();
        (self.marks, self.row_sets, self.tables) = Default::default();
        (self.statement.staleness, self.statement.guess) = Default::default();
    }

    pub(super) fn begins_in_place(&self) -> bool {
        self.statement.begins_in_place
    }

    pub(crate) fn can_restart(&self) -> bool {
        self.statement.can_restart
    }

    /// The statement's snapshot has lacked a group of rows. Returns whether it may restart.
    pub(super) fn count_missed_rows(&mut self) -> bool {
        self.statement.restarts += 1;
        self.can_restart() && self.statement.restarts <= 4 * ROW_LOCK_RESTARTS
    }

    /// Whether the leader's locks are those of the nodes, as from feature level 6.
    pub(crate) fn are_delegated(&self) -> bool {
        self.table.are_delegated()
    }

    /// Whether a row was written after this timestamp, as far as this node has applied the log.
    pub(super) fn is_written_after(&self, key: &Bytes, seen: Timestamp) -> bool {
        self.table.is_written_after(key, seen)
    }

    /// Tells once what kept a statement from writing, so that the host can keep others away.
    pub(crate) fn take_write_conflicts(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.statement.write_conflicts)
    }

    /// Whether the transaction locks many rows as sets.
    pub(super) fn has_row_sets_in(&self, transaction: &TransactionState) -> bool {
        transaction.rows.as_ref().is_some_and(|rows| rows.feature_level() >= ROW_SETS_LEVEL)
            && self.are_delegated()
    }
}

impl Locker<'_> {
    /// Whether the running statement waits in place. Otherwise it unwinds, and restarts later.
    fn has_effects(&self) -> bool {
        self.waiter.has_effects()
    }

    /// Whether a wait restarts the statement as a whole.
    fn unwinds(&self) -> bool {
        self.can_restart() && !self.has_effects()
    }

    /// Whether a plain statement has restarted so often that it asks for further locks at once.
    fn has_restarted_often(&self) -> bool {
        self.unwinds() && self.statement.restarts >= ROW_LOCK_RESTARTS
    }

    fn has_row_sets(&self) -> bool {
        self.has_row_sets_in(self.transaction)
    }

    fn is_read_committed(&self) -> bool {
        self.transaction.isolation == Isolation::ReadCommitted
    }

    fn refuse_if_reader(&self) -> Result<()> {
        self.write_refusal.map_or(Ok(()), |refusal| Err(refusal.clone().into()))
    }

    /// Tries to take a lock of this node. Returns false if `waits` is false and others hold it.
    fn acquire(
        &mut self,
        key: &Bytes,
        waits: bool,
        mut attempt: impl FnMut(&mut Self) -> Result<Attempt>,
    ) -> Result<bool> {
        loop {
            match attempt(self)? {
                Attempt::Taken => {
                    self.waiter.end_lock_wait(key);
                    return Ok(true);
                }
                Attempt::Held if waits => self.wait_for(key)?,
                Attempt::Held => return Ok(false),
                Attempt::Deadlock => return refuse(state::DEADLOCK_DETECTED, "deadlock detected"),
            }
        }
    }

    /// Waits until a lock of this node may be free. A plain statement restarts then.
    fn wait_for(&mut self, key: &Bytes) -> Result<()> {
        self.has_waited = true;
        self.raise_lock_failure()?;
        // They come later in the statement's order, and the holder may need them.
        let unused = self.unused_claims();
        if !unused.is_empty() && self.are_delegated() {
            self.unlock(&unused);
        }
        self.renew_snapshot();
        self.sequences.note_wait();
        if let Answer::Locks(answer) = self.wait(Need::LocalLock(key.clone()))? {
            self.note_answer(answer);
        }
        self.waiter.check_interrupt()
    }

    /// A plain statement that has freed locks before it got this one has to take them again.
    fn restart_if_plain(&mut self, key: &Bytes) -> Result<()> {
        if self.has_effects() { Ok(()) } else { self.wait_for(key) }
    }

    fn wait(&mut self, need: Need) -> Result<Answer> {
        match self.has_effects() {
            true => self.waiter.block(need, self.transaction.first_snapshot),
            false => Err(need.into()),
        }
    }

    /// Has this node apply what the last holders have committed, so that it finds their changes.
    fn catch_up(&mut self) -> Result<()> {
        self.wait(Need::Snapshot).map(drop)
    }

    /// The last holder of a new lock may have committed after the newest snapshot, and may have
    /// taken numbers from sequences.
    fn note_later_holder(&mut self) {
        self.transaction.is_outdated |= !planted(Bug::EarlierHolderMissed);
        self.sequences.note_wait();
    }

    /// At READ COMMITTED, a plain statement reads on only in a newer snapshot, and so restarts. One
    /// with effects keeps its own, and restarts only if it finds a change of a row that it locks.
    fn renew_snapshot(&mut self) {
        self.transaction.is_outdated = true;
        if self.is_read_committed() && !self.has_effects() {
            self.transaction.snapshot_is_current = false;
        }
    }

    /// The same with the catalog, also at other levels until a statement has used the snapshot.
    /// Returns whether the next run gets a newer one.
    fn renew_unused_snapshot(&mut self) -> bool {
        let may_renew = self.transaction.may_renew_snapshot();
        self.transaction.is_outdated = true;
        if may_renew && !self.has_effects() {
            self.transaction.forget_snapshot();
        }
        may_renew
    }
}
