//! Table locks: what keeps writers away from a table that a transaction changes or has locked.
//!
//! A lock is part of the commit. From the grant on, its holder depends on all rows of the table,
//! and it writes the descriptor that all writers depend on. So the second one to commit is refused.
//! Waiting only avoids refusals, and a lock that is lost loses no data. Three things make others
//! wait:
//!
//! 1. The leader's lock keeps away other holders.
//! 2. Two further locks keep away writers, which share them. Below feature level 6, only the
//!    writers of this node meet them.
//! 3. A reservation of the rows keeps away the commits of writers that have not met these.
//!
//! A sequence that is altered is locked as a table with one row, which `nextval` writes.
//!
//! Not here: which tables a statement locks (`ddl::locked_tables`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use mutants::{Bug, planted};
use sql_rows::{LockMark, Span, Timestamp};
use sql_transactions::{Check, LockMode, LockName, ROW_SETS_LEVEL, WaitPolicy, is_advisory};
use sql_types::error::{Error, state};

use super::{Claim, LockManager, Locker};
use crate::catalog::temporary;
use crate::catalog::{Relation, RelationKind, descriptor_key, storage_prefix};
use crate::lazy::{LazyMap, LazySet};
use crate::limits::{TABLE_LOCK_RESTARTS, TABLE_LOCK_YIELDS};
use crate::locks::Strength;
use crate::outcome::{Fail, Result};
use crate::sequences::{sequence_key, void_counter};
use crate::step::Need;

/// Ends the JSON of a descriptor that the holder of its table's lock has written, from feature
/// level 7. A GRANT that changes nothing writes the same JSON without it.
pub(in crate::context) const HOLDER_MARK: &[u8] = b" ";
/// The mark of a holder that has kept away only writers. It ends with [`HOLDER_MARK`].
pub(in crate::context) const SHARE_HOLDER_MARK: &[u8] = b"\t ";
/// Below this level, a node would leave that mark in place when it holds a stronger lock.
const SHARE_HOLDER_LEVEL: u32 = 8;

/// What a lock keeps away. Each mode includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TableMode {
    /// Commits that change rows. Open writers are not waited for, and commit afterwards.
    Commits,
    /// Writers, as PostgreSQL's SHARE does.
    Share,
    /// Also transactions that lock rows, refer to them or copy them.
    Exclusive,
}

/// What a statement does with a table whose lock it shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TableUse {
    /// PostgreSQL's ROW EXCLUSIVE.
    Write,
    /// ROW SHARE: it locks rows, or writes elsewhere because of them.
    Refer,
}

#[derive(Clone)]
pub(crate) struct TableLock {
    pub(crate) table: Arc<Relation>,
    pub(crate) mode: TableMode,
}

#[derive(Clone)]
struct Grant {
    mode: TableMode,
    /// Where the rows lie that others could write. Views have none.
    rows: Option<Span>,
    /// The first snapshot after the reservation.
    since: Option<Timestamp>,
}

/// Of one transaction.
#[derive(Default)]
pub(super) struct TableLocks {
    granted: LazyMap<u32, Grant>,
    /// By table: the spans in which it changes many rows.
    pub(super) reserved: LazyMap<u32, Span>,
    /// Tables whose locks it shares.
    used: BTreeSet<u32>,
    /// Relations that no other transaction sees.
    pub(super) created: LazySet<u32>,
}

/// Of one statement.
#[derive(Default)]
pub(super) struct StatementTables {
    /// By table: the spans that are to be reserved next.
    pub(super) wanted: LazyMap<u32, Span>,
    /// How often it has restarted for a reservation.
    pub(super) restarts: u32,
    /// How often it has freed some tables to wait for another one.
    yields: u32,
    /// Locks that it takes at its end, all at once.
    postponed: Vec<TableLock>,
    are_skipped: bool,
}

impl StatementTables {
    pub(super) fn forget_postponed(&mut self) {
        self.postponed.clear();
    }
}

impl TableLocks {
    /// Whether no other transaction can write to the table.
    pub(super) fn is_own(&self, table: u32) -> bool {
        self.created.contains(&table) || self.granted.contains_key(&table)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.granted.is_empty() && self.reserved.is_empty()
    }

    /// What the host is to reserve.
    pub(super) fn spans(&self) -> Vec<Span> {
        let tables = self.granted.values().filter_map(|grant| grant.rows.clone());
        tables.chain(self.reserved.values().cloned()).collect()
    }

    /// The transaction has failed, and holds nothing any more.
    pub(super) fn end_grants(&mut self) {
        self.granted.clear();
        self.reserved.clear();
    }

    fn lacks(&self, TableLock { table, mode }: &TableLock) -> bool {
        let is_enough = |grant: &Grant| grant.mode >= *mode && grant.since.is_some();
        table.kind != RelationKind::Composite
            && !table.is_temporary()
            && !self.created.contains(&table.oid)
            && !self.granted.get(&table.oid).is_some_and(is_enough)
    }
}

impl Locker<'_> {
    /// Locks tables in this order until the transaction ends. What the statement reads afterwards
    /// is all that they have.
    pub(crate) fn lock_tables(&mut self, mut wanted: Vec<TableLock>, waits: bool) -> Result<()> {
        wanted.retain(|lock| !self.statement.tables.are_skipped && self.tables.lacks(lock));
        if wanted.is_empty() {
            return Ok(());
        }
        // Otherwise a statement that comes to n tables one by one would run n times.
        if self.statement.tables.restarts >= TABLE_LOCK_RESTARTS && waits && self.unwinds() {
            self.statement.tables.postponed.extend(wanted);
            return Ok(());
        }
        self.take_tables(wanted, waits)
    }

    /// Whether the statement can still give tables back to wait for another one. Otherwise it may
    /// deadlock with writers of several of them.
    pub(crate) fn may_yield_tables(&self) -> bool {
        self.statement.tables.yields < TABLE_LOCK_YIELDS && self.unwinds()
    }

    /// A run that has left locks for later counts only if it had them already.
    pub(super) fn lock_postponed_tables(&mut self) -> Result<()> {
        let wanted = std::mem::take(&mut self.statement.tables.postponed);
        if wanted.is_empty() { Ok(()) } else { self.take_tables(wanted, true) }
    }

    fn take_tables(&mut self, wanted: Vec<TableLock>, waits: bool) -> Result<()> {
        self.stop_guess()?;
        self.refuse_if_reader()?;
        let wanted = each_once(wanted);
        let keys: Vec<Bytes> = wanted.iter().map(|lock| self.leader_lock(lock.table.oid)).collect();
        let wait_policy = if waits { WaitPolicy::Waits } else { WaitPolicy::Refuses };
        self.claim_all(&keys, LockMode::Exclusive, wait_policy, usize::MAX)?;
        let mut taken = Vec::new();
        for (lock, key) in wanted.iter().zip(keys) {
            if self.claim_of(&key) == Claim::Others {
                return Err(not_available(&lock.table));
            }
            self.hold(&key);
            taken.push(key);
        }
        taken.extend(self.exclude_users(&wanted, waits)?);
        for TableLock { table, .. } in wanted.iter().filter(|lock| lock.mode >= TableMode::Share) {
            // A prepared transaction depends on the descriptors of the tables that it has used.
            let descriptor = descriptor_key(self.catalog.database, table.oid);
            if !self.pass_pledges(&descriptor, LockMark::RowExclusive, waits)? {
                return Err(not_available(table));
            }
        }
        taken.into_iter().for_each(|key| self.hold_to_the_end(key));
        self.reserve_rows(&wanted)?;
        wanted.iter().try_for_each(|lock| self.add_dependency(&lock.table))
    }

    /// Waits for the writers of these tables. Returns the keys of the locks.
    fn exclude_users(&mut self, wanted: &[TableLock], waits: bool) -> Result<Vec<Bytes>> {
        // A session that shares the second lock never asks for the first one.
        let uses = [(TableMode::Exclusive, TableUse::Refer), (TableMode::Share, TableUse::Write)];
        if self.are_delegated() {
            // One request for all that is free, up to the first lock that is not.
            let context = &*self;
            let keys = wanted.iter().flat_map(|lock| {
                let uses = uses.into_iter().filter(|(least, _)| lock.mode >= *least);
                uses.map(|(_, usage)| context.users_lock(lock.table.oid, usage))
            });
            let keys: Vec<Bytes> =
                keys.take_while(|key| self.claim_of(key) != Claim::Others).collect();
            self.claim_all(&keys, LockMode::Exclusive, WaitPolicy::Refuses, usize::MAX)?;
        }
        let mut taken = Vec::new();
        for TableLock { table, mode } in wanted {
            let earlier = taken.len();
            for (_, usage) in uses.into_iter().filter(|(least, _)| mode >= least) {
                let key = self.users_lock(table.oid, usage);
                if !self.lock_here(&key, Strength::Exclusive, false)? {
                    if !waits {
                        return Err(not_available(table));
                    }
                    // The writer may come to the earlier tables next.
                    if earlier > 0 && self.may_yield_tables() {
                        self.statement.tables.yields += 1;
                        self.free_if_new(&taken[..earlier]);
                    }
                    self.lock_here(&key, Strength::Exclusive, true)?;
                    self.restart_if_plain(&key)?;
                }
                taken.push(key);
            }
        }
        Ok(taken)
    }

    /// Notes the grants. If one is new, the host reserves its rows, and the statement restarts.
    fn reserve_rows(&mut self, granted: &[TableLock]) -> Result<()> {
        let (locks, mut is_new) = (&mut self.locks.tables, false);
        for TableLock { table, mode } in granted {
            let number = self.catalog.cluster_number(table.oid);
            let rows = match table.kind {
                RelationKind::Table => Some(Span::prefix(&storage_prefix(table.storage))),
                RelationKind::Sequence => Some(Span::key(&sequence_key(number))),
                _ => None,
            };
            match locks.granted.get_mut(&table.oid) {
                Some(grant) if grant.since.is_some() || grant.rows == rows => {
                    grant.mode = grant.mode.max(*mode);
                }
                // The last holder may have given the table another storage.
                _ => {
                    locks.granted.insert(table.oid, Grant { mode: *mode, rows, since: None });
                    is_new = true;
                }
            }
        }
        if !is_new {
            return Ok(());
        }
        let spans = locks.spans();
        self.statement.tables.restarts += 1;
        self.renew_unused_snapshot();
        Err(Need::Reserve(spans).into())
    }

    fn add_dependency(&mut self, table: &Relation) -> Result<()> {
        let grant = self.locks.tables.granted.get(&table.oid);
        let Some(Grant { rows, since: None, .. }) = grant else { return Ok(()) };
        let (rows, descriptor) = (rows.clone(), descriptor_key(self.catalog.database, table.oid));
        let transaction = self.transaction.current()?;
        transaction.get(&descriptor, Check::Never)?;
        if let Some(rows) = rows {
            // A group that is behind the snapshot could still commit within it, unless it was read.
            for (piece, _) in transaction.places(&rows)? {
                transaction.get(&piece.start, Check::Never)?;
            }
        }
        let since = Some(transaction.timestamp());
        self.tables.granted.entry(table.oid).and_modify(|grant| grant.since = since);
        Ok(())
    }

    /// Makes the locks a part of the commit. No savepoint takes that back.
    pub(crate) fn commit_table_locks(&mut self) -> Result<()> {
        if self.locks.tables.granted.is_empty() || !self.transaction.has_writes() {
            return Ok(());
        }
        let granted = self.locks.tables.granted.iter();
        let granted: Vec<_> = granted
            .filter_map(|(oid, grant)| Some((*oid, grant.mode, grant.rows.clone(), grant.since?)))
            .collect();
        for (oid, mode, rows, since) in granted {
            let key = descriptor_key(self.catalog.database, oid);
            let number = self.catalog.cluster_number(oid);
            let transaction = self.transaction.current()?;
            if mode >= TableMode::Share
                && let Some(descriptor) = transaction.get(&key, Check::Never)?
            {
                let marked = with_holder_mark(descriptor, mode, transaction.feature_level());
                transaction.put(key.clone(), marked);
            }
            if rows.as_ref().is_some_and(|rows| rows.start == sequence_key(number)) {
                void_counter(transaction, number)?;
            }
            transaction.depend_on(Span::key(&key), since);
            if let Some(rows) = rows.filter(|_| !planted(Bug::MigrationUnchecked)) {
                transaction.depend_on(rows, since);
            }
        }
        Ok(())
    }

    /// The storages of the tables whose writers it has kept away, each with its mode.
    pub(super) fn held_storages(&self) -> Vec<(u32, TableMode)> {
        let held = self.locks.tables.granted.iter().filter(|(_, it)| it.mode >= TableMode::Share);
        let with_table = held.filter_map(|(oid, it)| Some((self.catalog.relation(*oid)?, it.mode)));
        let with_rows = with_table.filter(|(table, _)| table.has_rows() && !table.is_temporary());
        with_rows.map(|(table, mode)| (table.storage, mode)).collect()
    }

    /// Keeps holders away until the transaction ends. Returns whether it does.
    pub(crate) fn share_table(&mut self, table: u32, usage: TableUse, waits: bool) -> Result<bool> {
        let writers = self.users_lock(table, TableUse::Write);
        if temporary::is_number(table) || self.held.contains(&writers) {
            return Ok(true);
        }
        let key = if usage == TableUse::Write { writers } else { self.users_lock(table, usage) };
        if self.held.contains(&key) {
            return Ok(true);
        }
        // Otherwise a statement that uses n tables for the first time would run n times.
        let may_assume =
            self.has_restarted_often() || self.has_assumed_rows() || self.is_guessing();
        if waits && may_assume && !self.has_effects() && self.assume(&key, LockMode::Shared)? {
            return Ok(true);
        }
        let is_free = self.lock_here(&key, Strength::Shared, false);
        self.statement.restarts += u32::from(is_free.is_err());
        if !is_free? {
            if !waits {
                return Ok(false);
            }
            // The holder may want what this statement has locked so far.
            if self.unwinds() {
                self.free_new_locks(|key| !is_advisory(key));
            }
            self.renew_unused_snapshot();
            self.lock_here(&key, Strength::Shared, true)?;
            self.restart_if_plain(&key)?;
        }
        self.tables.used.insert(table);
        // A holder has committed since the statement got its snapshot.
        let descriptor = descriptor_key(self.catalog.database, table);
        if (usage == TableUse::Write || self.has_effects())
            && self.has_write_conflict(&descriptor)?
            && self.renew_unused_snapshot()
        {
            return Err(Need::Snapshot.into());
        }
        Ok(true)
    }

    /// What the leader calls the tables that the transaction uses and has not locked.
    pub(crate) fn used_table_locks(&self) -> Vec<Bytes> {
        let TableLocks { used, granted, reserved, .. } = &self.locks.tables;
        let is_held = |oid: &u32| granted.contains_key(oid) || reserved.contains_key(oid);
        used.iter().filter(|oid| !is_held(oid)).map(|oid| self.leader_lock(*oid)).collect()
    }

    /// It has the name of the row of a sequence with the table's number.
    pub(super) fn leader_lock(&self, table: u32) -> Bytes {
        LockName::Table(self.catalog.cluster_number(table)).key()
    }

    /// The lock that sessions share for this use.
    fn users_lock(&self, table: u32, usage: TableUse) -> Bytes {
        match usage {
            TableUse::Write => LockName::Writers(self.catalog.cluster_number(table)).key(),
            TableUse::Refer => LockName::Referrers(self.catalog.cluster_number(table)).key(),
        }
    }
}

impl LockManager {
    /// Whether the transaction has locked a table, or reserved rows of one.
    pub(crate) fn holds_tables(&self) -> bool {
        !self.tables.is_empty()
    }

    pub(crate) fn holds_table(&self, table: u32, mode: TableMode) -> bool {
        self.tables.granted.get(&table).is_some_and(|grant| grant.mode >= mode)
    }

    /// Whether a statement of the transaction has written to the table with this cluster number.
    pub(in crate::context) fn is_writer_of(&self, number: u32) -> bool {
        self.held.contains(&LockName::Writers(number).key())
    }

    /// Relations that no other transaction sees need no locks.
    pub(in crate::context) fn note_created(&mut self, relations: impl Iterator<Item = u32>) {
        self.tables.created.extend(relations);
    }

    pub(in crate::context) fn has_created(&self, relation: u32) -> bool {
        self.tables.created.contains(&relation)
    }

    /// For changes that PostgreSQL lets writers pass. They depend on the rows that they read.
    /// Returns what was set before.
    pub(in crate::context) fn skip_table_locks(&mut self, are_skipped: bool) -> bool {
        std::mem::replace(&mut self.statement.tables.are_skipped, are_skipped)
    }
}

/// The descriptor as the holder of its table's lock writes it.
fn with_holder_mark(descriptor: Bytes, mode: TableMode, level: u32) -> Bytes {
    let is_share = mode == TableMode::Share;
    // The mark of an earlier holder may be the stronger one.
    if level < ROW_SETS_LEVEL || (is_share && descriptor.ends_with(HOLDER_MARK)) {
        return descriptor;
    }
    let mark =
        if is_share && level >= SHARE_HOLDER_LEVEL { SHARE_HOLDER_MARK } else { HOLDER_MARK };
    [descriptor.trim_ascii_end(), mark].concat().into()
}

/// Each table as it came first, with its strongest mode.
fn each_once(wanted: Vec<TableLock>) -> Vec<TableLock> {
    let (mut once, mut places) = (Vec::<TableLock>::new(), BTreeMap::new());
    for lock in wanted {
        let place = *places.entry(lock.table.oid).or_insert(once.len());
        match once.get_mut(place) {
            Some(known) => known.mode = known.mode.max(lock.mode),
            None => once.push(lock),
        }
    }
    once
}

pub(crate) fn not_available(table: &Relation) -> Fail {
    let message = format!("could not obtain lock on relation \"{}\"", table.name);
    Error::new(state::LOCK_NOT_AVAILABLE, message).into()
}
