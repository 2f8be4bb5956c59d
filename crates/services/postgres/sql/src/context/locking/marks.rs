//! Lock marks: what makes two conflicting holders of a row lock meet at commit if the lock is lost.
//!
//! A holder that changes the row refuses all others, since they depend on the row. One that leaves
//! the row as it is writes a mark instead (`sql_rows::LockMark`), which the others read:
//!
//! | Lock                     | Reads         | Writes                                         |
//! |--------------------------|---------------|------------------------------------------------|
//! | the row, FOR SHARE       | RowExclusive  | RowShared                                      |
//! | the row, exclusive       | RowShared     | both of these, unless it writes the row        |
//! | its keys, FOR KEY SHARE  | KeysExclusive | KeysShared                                     |
//! | its keys, exclusive      | KeysShared    | KeysExclusive, unless it deletes the row       |
//!
//! A read counts from the lock's grant, so only a lost lock lets a mark refuse a commit. The check
//! of a foreign key needs no marks, because the holder of the keys depends on the referring rows.
//! A transaction that writes nothing has no commit, and so leaves none.
//!
//! The holder of a table's lock marks the table's storage, as if that were a row. Others notice it
//! by the descriptor, and read the mark only if a later GRANT or index has replaced that.
//!
//! An advisory lock has the marks of a row in [`ADVISORY_STORAGE`]. Its holder can lose it while a
//! commit with an unknown outcome is still on its way.
//!
//! Marks travel in the commit's last log entry. That limits them to [`MARK_BYTES_MAX`]; further
//! locks have only the protection of `execute::locked_rows`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mutants::{Bug, planted};
use sql_rows::limits::{DATABASE_PREFIX, LOCK_MARKS_LEVEL, STAGED_BYTES};
use sql_rows::{Commit, LockMark, Read, Span, Timestamp, Write};
use sql_transactions::{LockName, RowSet, Transaction, is_advisory};

use super::{Claim, LockManager, Locker, TableMode};
use crate::lazy::LazySet;
use crate::locks::{GrantTime, Strength};
use crate::plan::RowLock;

/// The weight of a commit's marks and their reads: about 6,000 rows with short keys.
const MARK_BYTES_MAX: usize = STAGED_BYTES;
/// Written keys that are searched for the rows of exclusive sets. Larger sets get no marks.
const SET_ROWS_MAX: usize = 2_000;

/// So many locks have room for their marks in any order, unless their keys are very long.
const FEW_LOCKS: usize = 100;

/// Of one transaction.
#[derive(Default)]
pub(super) struct LockMarks {
    /// The locks that FOR SHARE and FOR KEY SHARE have taken. Some may be free again.
    shared: LazySet<Bytes>,
    shared_bytes: usize,
    /// Locks whose [`GrantTime`] is that of the next snapshot.
    pub(super) undated: Vec<Bytes>,
    /// A function has run a statement, which may have read in a later snapshot.
    has_inner_statements: bool,
    prepared: Prepared,
}

/// A lock that the transaction holds at its end.
#[derive(Clone, Copy)]
pub(super) struct HeldLock<'a> {
    pub(super) name: &'a Bytes,
    pub(super) strength: Strength,
    pub(super) since: GrantTime,
    /// The number of the statement that took it.
    pub(super) statement: u64,
}

/// Whether a transaction can have read rows after it got an exclusive lock.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LaterReads {
    /// A lone statement without functions or triggers reads nothing after its locks. If a sharer
    /// commits first, the result is that of a wait for the sharer.
    None,
    Possible,
}

#[derive(Default)]
struct Prepared {
    reads: Vec<Read>,
    writes: Vec<Write>,
    bytes: usize,
}

impl LockManager {
    /// SELECT has locked a row in this mode.
    pub(crate) fn note_selected(&mut self, row: &Bytes, mode: RowLock) {
        let lock = match mode {
            RowLock::KeyShare => LockName::KeysOf(row).key(),
            RowLock::Share => row.clone(),
            RowLock::NoKeyUpdate | RowLock::Update => return,
        };
        let (marks, bytes) = (&mut self.marks, lock.len());
        if marks.shared_bytes < MARK_BYTES_MAX && marks.shared.insert(lock) {
            marks.shared_bytes += bytes;
        }
    }

    pub(in crate::context) fn note_inner_statement(&mut self) {
        self.marks.has_inner_statements = true;
    }

    /// Whether the session holds a lock whose [`GrantTime`] is that of the next snapshot.
    pub(in crate::context) fn has_undated_grants(&self) -> bool {
        self.marks.undated.iter().any(|key| self.claim_of(key) == Claim::Ours)
    }

    /// The session has got a snapshot that holds all acknowledged transactions.
    pub(in crate::context) fn date_grants(&mut self, snapshot: Timestamp) {
        // A snapshot that has failed has the greatest timestamp.
        if snapshot == Timestamp(u64::MAX) {
            return;
        }
        while let Some(key) = self.marks.undated.pop() {
            let times = self.claims.granted_mut(&key).into_iter().chain(self.held.since_mut(&key));
            for time in times.filter(|time| **time == GrantTime::Unknown) {
                *time = GrantTime::At(snapshot);
            }
        }
    }

    /// Moves what [`Locker::prepare_marks`] has found into the commit.
    pub(crate) fn add_marks_to(&mut self, commit: &mut Commit) {
        commit.reads.append(&mut self.marks.prepared.reads);
        commit.writes.append(&mut self.marks.prepared.writes);
    }
}

impl Locker<'_> {
    /// Must come before the transaction gives up its bulk. `is_lone_statement` says that it is one
    /// statement outside a block.
    pub(crate) fn prepare_marks(&mut self, database: u32, is_lone_statement: bool) {
        let Some(rows) = self.transaction.rows.as_ref().filter(|rows| rows.has_writes()) else {
            return;
        };
        if rows.feature_level() < LOCK_MARKS_LEVEL || !self.are_delegated() {
            return;
        }
        let tables = self.held_storages();
        let advisory = self.advisory_locks();
        let LockManager { marks, held, .. } = &mut *self.locks;
        let later_reads = match is_lone_statement && !marks.has_inner_statements {
            true => LaterReads::None,
            false => LaterReads::Possible,
        };
        marks.prepare(held.of_rows(), &tables, later_reads, rows);
        for (name, is_exclusive, since) in advisory {
            let row = [&DATABASE_PREFIX[..], &database.to_be_bytes(), &name].concat();
            let (marks, row) = (&mut marks.prepared, LockName::Row(&row));
            match is_exclusive {
                true => marks.add_exclusive(row, since, LaterReads::Possible, rows),
                false => marks.add_shared(row, since),
            }
        }
        marks.prepared.writes.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        marks.prepared.writes.dedup();
    }

    /// Those of the transaction and of the session: whether each is exclusive, and since when.
    fn advisory_locks(&self) -> Vec<(Bytes, bool, GrantTime)> {
        let of_transaction = self.held.names().take_while(|name| is_advisory(name));
        let names: BTreeSet<&Bytes> = of_transaction.chain(self.advisory.counted()).collect();
        let begun = self.transaction.first_snapshot.map_or(GrantTime::Unknown, GrantTime::At);
        let lock = |name: &Bytes| {
            // One from an earlier transaction counts from the first snapshot of this one.
            let since = match self.claims.granted(name) {
                GrantTime::Unknown if !self.marks.undated.contains(name) => begun,
                granted => granted.max(begun),
            };
            (name.clone(), self.has_claimed_alone(name), since)
        };
        names.into_iter().filter(|name| self.claim_of(name) == Claim::Ours).map(lock).collect()
    }
}

/// Has a commit refused if a holder of the table's lock has committed after `since`. A holder in
/// SHARE mode counts only for a writer.
pub(in crate::context) fn reads_of_table_marks(
    storage: u32,
    is_writer: bool,
    since: Timestamp,
) -> impl Iterator<Item = Read> {
    let marks =
        [LockMark::RowExclusive].into_iter().chain(is_writer.then_some(LockMark::RowShared));
    marks.map(move |mark| mark.read(&storage.to_be_bytes(), since))
}

impl LockMarks {
    /// Finds the marks of a transaction that is about to commit. It must still have its bulk.
    fn prepare<'a>(
        &mut self,
        held: impl Iterator<Item = HeldLock<'a>> + Clone,
        tables: &[(u32, TableMode)],
        later_reads: LaterReads,
        transaction: &Transaction,
    ) {
        let mut marks = Prepared::default();
        for (storage, mode) in tables {
            let is_shared = *mode == TableMode::Share;
            let mark = if is_shared { LockMark::RowShared } else { LockMark::RowExclusive };
            marks.write(mark, &storage.to_be_bytes());
        }
        if !self.shared.is_empty() {
            held.clone().for_each(|lock| self.add_shared(lock, &mut marks));
        }
        let mut set_rows_left = SET_ROWS_MAX;
        for lock in by_importance(held.filter(|lock| lock.strength == Strength::Exclusive)) {
            let LockName::Rows(set) = LockName::of(lock.name) else {
                marks.add_exclusive(LockName::of(lock.name), lock.since, later_reads, transaction);
                continue;
            };
            for row in written_rows(&set, transaction, &mut set_rows_left) {
                let names = [LockName::Row(&row), LockName::KeysOf(&row)];
                for name in names.into_iter().filter(|name| set.overlaps(*name)) {
                    marks.add_exclusive(name, lock.since, later_reads, transaction);
                }
            }
        }
        self.prepared = marks;
    }

    /// Adds the shared locks that this one stands for.
    fn add_shared(&self, lock: HeldLock, marks: &mut Prepared) {
        match LockName::of(lock.name) {
            LockName::Rows(set) => {
                // A set of whole rows keeps away the holders of their keys too.
                let is_in_set = |name: &LockName| match *name {
                    LockName::KeysOf(row) if set.overlaps(LockName::Row(row)) => true,
                    name => set.overlaps(name),
                };
                let names = self.shared.iter().map(|name| LockName::of(name));
                names.filter(is_in_set).for_each(|name| marks.add_shared(name, lock.since));
            }
            name if self.shared.contains(lock.name) => marks.add_shared(name, lock.since),
            _ => {}
        }
    }
}

impl Prepared {
    fn add_shared(&mut self, name: LockName, since: GrantTime) {
        let (row, own, other) = match name {
            LockName::Row(row) => (row, LockMark::RowShared, LockMark::RowExclusive),
            LockName::KeysOf(row) => (row, LockMark::KeysShared, LockMark::KeysExclusive),
            _ => return,
        };
        if self.has_room_for(row) && !planted(Bug::SharedLocksUnmarked) {
            self.read(other, row, since);
            self.write(own, row);
        }
    }

    fn add_exclusive(
        &mut self,
        name: LockName,
        since: GrantTime,
        later_reads: LaterReads,
        transaction: &Transaction,
    ) {
        let may_have_read = later_reads == LaterReads::Possible;
        match name {
            LockName::Row(row) if may_have_read && self.has_room_for(row) => {
                self.read(LockMark::RowShared, row, since);
                // As after an upsert whose condition is false. Exclusive holders read the first.
                if !transaction.writes(row) {
                    self.write(LockMark::RowShared, row);
                    self.write(LockMark::RowExclusive, row);
                }
            }
            LockName::KeysOf(row) if self.has_room_for(row) => {
                if may_have_read {
                    self.read(LockMark::KeysShared, row, since);
                }
                if !transaction.deletes(row) {
                    self.write(LockMark::KeysExclusive, row);
                }
            }
            _ => {}
        }
    }

    fn has_room_for(&self, row: &[u8]) -> bool {
        self.bytes < MARK_BYTES_MAX && LockMark::fits(row)
    }

    /// A grant without a time has had no snapshot since. The transaction has then read nothing
    /// under the lock, as with [`LaterReads::None`].
    fn read(&mut self, mark: LockMark, row: &[u8], since: GrantTime) {
        let GrantTime::At(since) = since else { return };
        let read = mark.read(row, since);
        self.bytes += size_of::<[Timestamp; 2]>() + read.span.start.len() + read.span.end.len();
        self.reads.push(read);
    }

    fn write(&mut self, mark: LockMark, row: &[u8]) {
        let write = mark.write(row);
        self.bytes += write.weight();
        self.writes.push(write);
    }
}

/// A statement that locks few rows guards something with them, and one that locks many only
/// changes them. So the locks of small statements get their marks first.
fn by_importance<'a>(locks: impl Iterator<Item = HeldLock<'a>>) -> Vec<HeldLock<'a>> {
    let mut locks: Vec<HeldLock> = locks.collect();
    if locks.len() > FEW_LOCKS {
        let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
        locks.iter().for_each(|lock| *counts.entry(lock.statement).or_default() += 1);
        locks.sort_by_key(|lock| (counts[&lock.statement], lock.statement));
    }
    locks
}

/// The written keys within the bounds of a set. None if they are more than `left`.
fn written_rows(set: &RowSet, transaction: &Transaction, left: &mut usize) -> Vec<Bytes> {
    let span = Span { start: Bytes::copy_from_slice(set.first), ..Span::of_key(set.last.to_vec()) };
    let rows = transaction.written_keys(&span, *left + 1);
    let fits = rows.len() <= *left;
    *left = left.saturating_sub(rows.len());
    if fits { rows } else { Vec::new() }
}
