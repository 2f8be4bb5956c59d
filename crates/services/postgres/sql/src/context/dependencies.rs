//! Commit dependencies: what a commit depends on besides the rows that its statements have checked.
//!
//! - The binder notes all relations and domains that it resolves. A statement that writes or locks
//!   rows depends on their descriptors, so that no kind of statement can forget one. Enums are left
//!   out: what a row holds for a label never changes. Functions are depended on when they run.
//! - FOR UPDATE depends on getting no new rows that refer to its row, from the lock on. That
//!   matters only to a transaction that goes on to search the referring table.
//! - At READ COMMITTED, a commit that is refused over unlocked rows is sent again (`recheck`).
//! - Otherwise the host runs the transaction again, which must not change its effect (`replay`).

mod duplicates;
mod recheck;
mod replay;

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_rows::{Read, Span};
use sql_transactions::{ReadMark, RowSnapshot, SnapshotScope, Transaction};

use self::duplicates::NewKeys;
use self::recheck::{KeptCommit, Recheck};
pub(super) use self::replay::ReplayGuard;
use self::replay::SentCommit;
use super::{Context, TableUse};
use crate::catalog::{Relation, Routine, descriptor_key};
use crate::execute::Children;
use crate::limits::LOCKED_ROWS;
use crate::outcome::Result;
use crate::settings::Isolation;

/// Snapshots of earlier statements that a transaction keeps for its references.
const KEPT_SNAPSHOTS: usize = 64;

#[derive(Default)]
pub(super) struct CommitDependencies {
    /// While a statement is bound: the numbers of descriptors, as they came.
    resolved: Option<Vec<u32>>,
    references: Vec<References>,
    /// Tables of the references that do not count yet.
    unsearched: BTreeSet<u32>,
    kept_snapshots: usize,
    rechecks: Vec<Recheck>,
    /// Each form of the tables whose descriptors it depends on.
    tables: Vec<Arc<Relation>>,
    /// The same for the functions that it has called.
    routines: Vec<Arc<Routine>>,
    kept: Option<Box<KeptCommit>>,
    /// The commit of a transaction block, unless it is kept.
    sent: SentCommit,
    /// It depends on rows that it has not locked, and cannot check them again.
    pub(super) lacks_locks: bool,
    /// The reads that are being made will be taken out again, so a spill has to wait.
    pub(super) is_looking: bool,
    new_keys: NewKeys,
}

/// Where rows would be written that refer to a locked row.
struct References {
    children: Children,
    read: Read,
    counts: bool,
    /// That of the first search.
    snapshot: Option<Arc<dyn RowSnapshot>>,
}

/// What a transaction depended on at some point. The default is its beginning.
#[derive(Clone, Default)]
pub(crate) struct DependencyMark {
    reads: ReadMark,
    references: usize,
    rechecks: usize,
}

impl Context {
    /// Binds a statement. Also returns the descriptors that it has resolved.
    pub(crate) fn resolving<T>(&mut self, bind: impl FnOnce(&mut Self) -> T) -> (T, Arc<[u32]>) {
        let outer = self.transaction.dependencies.resolved.replace(Vec::new());
        let bound = bind(self);
        let resolved = std::mem::replace(&mut self.transaction.dependencies.resolved, outer);
        (bound, resolved.unwrap_or_default().into())
    }

    pub(crate) fn note_resolved(&mut self, oid: u32) {
        if let Some(resolved) =
            self.transaction.dependencies.resolved.as_mut().filter(|all| !all.contains(&oid))
        {
            resolved.push(oid);
        }
    }

    /// The running statement is about to write to `target`, or to lock rows.
    pub(crate) fn depend_on_resolved(&mut self, target: Option<u32>) -> Result<()> {
        let resolved = self.statement.run.resolved.take();
        let resolved = resolved.as_deref().unwrap_or_default();
        for &oid in resolved {
            let usage = if Some(oid) == target { TableUse::Write } else { TableUse::Refer };
            self.use_table(oid, usage)?;
        }
        let unnamed = target.filter(|target| !resolved.contains(target));
        unnamed.map_or(Ok(()), |target| self.use_table(target, TableUse::Write))
    }

    /// Has the commit refused if the table's definition has changed by then. Transactions that
    /// write to a table, or whose reads are checked, depend on it.
    pub(crate) fn depend_on(&mut self, table: &Relation) -> Result<()> {
        self.depend_on_descriptor(table.oid)
    }

    /// Waits for a holder of the table's lock, and has the commit refused if one comes first all
    /// the same.
    pub(crate) fn use_table(&mut self, table: u32, usage: TableUse) -> Result<()> {
        self.locker().share_table(table, usage, true)?;
        self.depend_on_descriptor(table)
    }

    fn depend_on_descriptor(&mut self, oid: u32) -> Result<()> {
        let key = descriptor_key(self.known_catalog.database, oid);
        self.transaction()?.depend_on_row(&key);
        if self.may_recheck()
            && let Some(table) = self.known_catalog.relation(oid)
            && !self.transaction.dependencies.tables.iter().any(|known| Arc::ptr_eq(known, table))
        {
            self.transaction.dependencies.tables.push(table.clone());
        }
        Ok(())
    }

    /// The commit depends on this function, but not on its privileges or comment.
    pub(crate) fn note_called(&mut self, oid: u32) {
        if self.may_recheck()
            && let Some(routine) = self.known_catalog.routines.get(&oid)
            && !self
                .transaction
                .dependencies
                .routines
                .iter()
                .any(|known| Arc::ptr_eq(known, routine))
        {
            self.transaction.dependencies.routines.push(routine.clone());
        }
    }

    /// At READ COMMITTED, the commit does not depend on what `look` reads of tables.
    pub(crate) fn only_looking<T>(
        &mut self,
        look: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let (found, mark) = self.marking_reads(look)?;
        if self.transaction.isolation == Isolation::ReadCommitted {
            self.transaction.dependencies.lacks_locks |= self.take_row_reads(mark).is_none();
        }
        Ok(found)
    }

    /// Also returns where the reads of `look` begin. They stay in memory, unless that runs out.
    fn marking_reads<T>(
        &mut self,
        look: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<(T, ReadMark)> {
        let mark = self.transaction()?.read_mark();
        let was_looking = std::mem::replace(&mut self.transaction.dependencies.is_looking, true);
        let found = look(self);
        self.transaction.dependencies.is_looking = was_looking;
        Ok((found?, mark))
    }

    /// Rows that refer to a row which was just locked would be written within `span`.
    pub(crate) fn note_references(&mut self, children: Children, span: Span) -> Result<()> {
        if self.exceeds_snapshot(&span)? {
            self.require_wide()?;
        }
        let has_room = self.transaction.dependencies.references.len() < LOCKED_ROWS;
        let transaction = self.transaction()?;
        let since = transaction.timestamp();
        if !has_room {
            transaction.depend_on(span, since);
            self.transaction.dependencies.lacks_locks = true;
            return Ok(());
        }
        let read = Read { span, since };
        let dependencies = &mut self.transaction.dependencies;
        dependencies.unsearched.insert(children.table.oid);
        dependencies.references.push(References { children, read, counts: false, snapshot: None });
        Ok(())
    }

    /// Whether the snapshot is narrow, and some of these rows lie in other groups.
    fn exceeds_snapshot(&mut self, span: &Span) -> Result<bool> {
        let transaction = self.transaction()?;
        let SnapshotScope::Group(own) = transaction.scope() else { return Ok(false) };
        Ok(transaction.places(span)?.iter().any(|(_, group)| *group != own))
    }

    /// Restarts the statement unless its snapshot holds for the references to rows of this table.
    fn cover_references(&mut self, table: u32) -> Result<()> {
        let all = self.transaction.dependencies.references.iter();
        let new = all.filter(|one| one.children.table.oid == table && !one.counts);
        for span in new.map(|one| one.read.span.clone()).collect::<Vec<_>>() {
            // This tells the host which narrow snapshot to try next.
            self.transaction()?.check_thread(&span.start)?;
            if self.exceeds_snapshot(&span)? {
                self.require_wide()?;
            }
        }
        Ok(())
    }

    /// The transaction looks for rows of this table, perhaps for those that refer to a locked row.
    pub(crate) fn note_search(&mut self, table: u32) -> Result<()> {
        if self.locks.is_guessing() || !self.transaction.dependencies.unsearched.contains(&table) {
            return Ok(());
        }
        if matches!(self.transaction()?.scope(), SnapshotScope::Group(_)) {
            self.cover_references(table)?;
        }
        self.transaction.dependencies.unsearched.remove(&table);
        self.locks.look_for_children();
        let has_room =
            self.may_recheck() && self.transaction.dependencies.kept_snapshots < KEPT_SNAPSHOTS;
        let snapshot =
            self.transaction.rows.as_ref().filter(|_| has_room).map(Transaction::snapshot);
        let dependencies = &mut self.transaction.dependencies;
        dependencies.kept_snapshots += 1;
        let all = dependencies.references.iter_mut();
        for one in all.filter(|one| one.children.table.oid == table && !one.counts) {
            (one.counts, one.snapshot) = (true, snapshot.clone());
        }
        Ok(())
    }

    /// For a commit that is sent only once.
    pub(crate) fn commit_dependencies(&mut self) {
        let Some(transaction) = &mut self.transaction.rows else { return };
        let CommitDependencies { references, rechecks, .. } = &self.transaction.dependencies;
        for read in recheck::reads_of(references, rechecks) {
            transaction.depend_on(read.span, read.since);
        }
    }

    /// The commit was refused. A replay cannot tell whether an advisory lock was lost, or whether
    /// others have changed rows that it has written without locks.
    pub(crate) fn limit_replay(&mut self, is_explicit: bool) {
        let state = &self.transaction;
        let has_advisory = self.locks.holds_advisory();
        if has_advisory || (is_explicit && state.dependencies.lacks_locks && self.may_recheck()) {
            self.statements.forbid_retry();
        }
    }

    pub(crate) fn dependency_mark(&self) -> DependencyMark {
        let reads = self.transaction.rows.as_ref().map(Transaction::read_mark).unwrap_or_default();
        let CommitDependencies { references, rechecks, .. } = &self.transaction.dependencies;
        DependencyMark { reads, references: references.len(), rechecks: rechecks.len() }
    }

    /// The statement restarts, perhaps with a newer snapshot. The client has learnt nothing from
    /// this run, and what the statement waits for may be a change of what it has read.
    pub(crate) fn forget_dependencies_since(&mut self, mark: &DependencyMark) {
        if self.transaction.may_renew_snapshot()
            && let Some(transaction) = &mut self.transaction.rows
        {
            transaction.forget_reads_since(mark.reads);
            self.transaction.dependencies.references.truncate(mark.references);
            self.transaction.dependencies.rechecks.truncate(mark.rechecks);
        }
    }
}
