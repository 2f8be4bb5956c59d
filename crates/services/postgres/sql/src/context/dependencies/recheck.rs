//! Recheck: at READ COMMITTED, a refused commit keeps its locks and is sent again.
//!
//! The check of a constraint can read more than its lock protects: without an index, the search for
//! a deleted row's children reads their whole table. The commit depends on all of it, since the
//! lock may be lost. After a refusal such checks run again, on a new snapshot with the
//! transaction's writes. If they hold, the same writes are sent with the new reads. After some
//! refusals the host reserves those rows, so that other writers cannot win each time.
//!
//! Invariant: each commit that is sent depends on all that the last run of each check has read.

use std::sync::Arc;

use bytes::Bytes;
use mutants::{Bug, planted};
use sql_rows::limits::{FIXED_STORAGES, LOCK_MARKS_LEVEL};
use sql_rows::{Commit, Intent, Read, StagedKey, Timestamp, Write};
use sql_transactions::{Bulk, Check, ReadMark, compact_reads};

use super::replay::SentCommit;
use super::{CommitDependencies, References};
use crate::catalog::temporary;
use crate::catalog::{Index, Relation, Routine, descriptor_key};
use crate::context::locking::{HOLDER_MARK, SHARE_HOLDER_MARK, reads_of_table_marks};
use crate::context::{Context, TableMode};
use crate::outcome::Result;
use crate::step::Need;

/// Reads of one transaction that can be checked again. Further ones are final.
const RECHECKED_READS: usize = 100_000;
/// How often a commit is sent again …
const RESENDS: u32 = 100;
/// … and if a final range may be the reason for its refusals.
const DOUBTFUL_RESENDS: u32 = 3;
/// Rows that are scanned for new children of rows locked FOR UPDATE, for lack of an index. Beyond
/// that, the locks alone keep them out. No constraint depends on it.
const SCANNED_CHILDREN: u64 = 100_000;

type Condition = Box<dyn Fn(&mut Context) -> Result<bool> + Send + Sync>;

pub(super) struct Recheck {
    holds: Condition,
    reads: Vec<Read>,
    /// Those of this check and all earlier ones.
    read_count: usize,
}

/// A transaction that was sent. Its bulk and commit have only the final reads.
pub(super) struct KeptCommit {
    pub(super) sent: SentCommit,
    references: Vec<References>,
    rechecks: Vec<Recheck>,
    frees_space: bool,
    refusals: u32,
    is_refused: bool,
}

impl KeptCommit {
    /// The holder of a table lock writes the descriptor with its mark. It must write the newest
    /// one, or it would undo a GRANT or REVOKE. Returns false if that write is staged.
    fn renew_held_descriptor(&mut self, key: &Bytes, stored: &[u8]) -> bool {
        let write = self.sent.commit.writes.iter_mut().find(|write| write.key == key);
        let Some(written) = write.and_then(|write| write.value.as_mut()) else { return false };
        let mark = &written[written.trim_ascii_end().len()..];
        *written = [stored.trim_ascii_end(), mark].concat().into();
        true
    }

    fn writes_rows_of(&self, table: &Relation) -> Result<bool> {
        for staged in self.sent.keys() {
            let StagedKey { key, intent, .. } = staged?;
            if key.starts_with(&table.storage.to_be_bytes()) && !matches!(intent, Intent::Read) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn has_final_range(&self) -> bool {
        let staged = self.sent.bulk.iter().flat_map(|bulk| &bulk.ranges);
        let is_range = |read: &Read| !read.span.is_key() && !read.span.is_empty();
        staged.chain(&self.sent.commit.reads).any(is_range)
    }

    fn resends(&self) -> u32 {
        if self.has_final_range() { DOUBTFUL_RESENDS } else { RESENDS }
    }
}

pub(super) fn reads_of(references: &[References], rechecks: &[Recheck]) -> Vec<Read> {
    let references = references.iter().filter(|one| one.counts).map(|one| &one.read);
    let all = references.chain(rechecks.iter().flat_map(|one| &one.reads));
    compact_reads(all.filter(|read| !temporary::is_key(&read.span.start)).cloned())
}

impl Context {
    pub(crate) fn may_recheck(&self) -> bool {
        self.transaction.may_recheck(&self.locks)
    }

    /// Runs a check. If others change what it has read, the commit goes on as long as `holds` is
    /// true. That sees the transaction's last writes, and must neither lock nor write.
    pub(crate) fn with_recheck<T>(
        &mut self,
        check: impl FnOnce(&mut Self) -> Result<T>,
        holds: impl Fn(&mut Self) -> Result<bool> + Send + Sync + 'static,
    ) -> Result<T> {
        let (checked, mark) = self.marking_reads(check)?;
        if !self.may_recheck() {
            return Ok(checked);
        }
        let before =
            self.transaction.dependencies.rechecks.last().map_or(0, |last| last.read_count);
        let reads = (before < RECHECKED_READS).then(|| self.take_row_reads(mark)).flatten();
        let dependencies = &mut self.transaction.dependencies;
        match reads {
            Some(reads) if reads.is_empty() => {}
            Some(reads) => {
                let read_count = before + reads.len();
                dependencies.rechecks.push(Recheck { holds: Box::new(holds), reads, read_count });
            }
            None => dependencies.lacks_locks = true,
        }
        Ok(checked)
    }

    /// Takes the reads of tables and indexes out of the transaction. Those of definitions stay.
    pub(super) fn take_row_reads(&mut self, mark: ReadMark) -> Option<Vec<Read>> {
        let transaction = self.transaction.rows.as_mut()?;
        let mut reads = transaction.take_reads_since(mark)?;
        reads.retain(|read| !temporary::is_key(&read.span.start));
        let is_fixed = |read: &mut Read| read.span.start[..] < FIXED_STORAGES.to_be_bytes()[..];
        reads
            .extract_if(.., is_fixed)
            .for_each(|read| transaction.depend_on(read.span, read.since));
        Some(reads)
    }

    pub(crate) fn has_rechecks(&self) -> bool {
        let dependencies = &self.transaction.dependencies;
        !dependencies.rechecks.is_empty() || dependencies.references.iter().any(|one| one.counts)
    }

    /// From now on, [`Context::send_kept`] sends the transaction.
    pub(crate) fn keep_commit(&mut self, bulk: Option<Bulk>, commit: Commit, frees_space: bool) {
        let dependencies = &mut self.transaction.dependencies;
        let mut references = std::mem::take(&mut dependencies.references);
        references.retain(|one| one.counts && !one.children.table.is_temporary());
        let rechecks = std::mem::take(&mut dependencies.rechecks);
        let kept = KeptCommit {
            sent: SentCommit { bulk, commit, catalog: Some(self.known_catalog.clone()) },
            references,
            rechecks,
            frees_space,
            refusals: 0,
            is_refused: false,
        };
        dependencies.kept = Some(Box::new(kept));
    }

    pub(crate) fn has_kept_commit(&self) -> bool {
        self.transaction.dependencies.kept.is_some()
    }

    pub(crate) fn kept_frees_space(&self) -> Option<bool> {
        self.transaction.dependencies.kept.as_ref().map(|kept| kept.frees_space)
    }

    /// The kept commit was refused for a conflict.
    pub(crate) fn note_refusal(&mut self) {
        self.transaction.is_staged = false;
        if let Some(kept) = &mut self.transaction.dependencies.kept {
            (kept.refusals, kept.is_refused) = (kept.refusals + 1, true);
        }
    }

    /// What the host has to do next for the kept commit. `None` if its refusal is final.
    pub(crate) fn send_kept(&mut self, is_explicit: bool) -> Result<Option<Need>> {
        let Some(mut kept) = self.transaction.dependencies.kept.take() else { return Ok(None) };
        let holds = match kept.is_refused.then(|| self.recheck(&mut kept)) {
            Some(Ok(false)) => {
                self.refuse_duplicates(kept.sent.keys(), is_explicit).map(|()| false)
            }
            holds => holds.unwrap_or(Ok(true)),
        };
        if holds.is_ok() {
            kept.is_refused = false;
            self.take_transaction();
        }
        let kept = self.transaction.dependencies.kept.insert(kept);
        if !holds? {
            return Ok(None);
        }
        let add_reads = |reads: &mut Vec<Read>| {
            reads.extend(reads_of(&kept.references, &kept.rechecks));
            reads.sort_unstable();
        };
        if let Some(mut bulk) = kept.sent.bulk.clone().filter(|_| !self.transaction.is_staged) {
            add_reads(&mut bulk.ranges);
            return Ok(Some(Need::Stage(Box::new(bulk))));
        }
        let mut commit = kept.sent.commit.clone();
        if kept.sent.bulk.is_none() {
            add_reads(&mut commit.reads);
        }
        Ok(Some(Need::Commit(Box::new(commit))))
    }

    /// Returns whether the commit can succeed with newer reads. It begins again after a pause.
    fn recheck(&mut self, kept: &mut KeptCommit) -> Result<bool> {
        if kept.refusals > kept.resends() || planted(Bug::CommitNotRechecked) {
            return Ok(false);
        }
        let temporary_descriptors = self.temporary_rows.pending_descriptors();
        let transaction = self.transaction()?;
        transaction.roll_back_to(Default::default());
        transaction.forget_reads_since(Default::default());
        // The catalog that is read next has to keep its new temporary tables for ON COMMIT.
        for Write { key, value } in temporary_descriptors {
            match value {
                Some(value) => transaction.put(key, value),
                None => transaction.delete(key),
            }
        }
        let Some(reads) = self.renew_descriptors(kept)? else { return Ok(false) };
        // Without a range, the cause was no change: a commit over several groups was aborted.
        let is_same = reads == kept.sent.commit.reads && kept.rechecks.is_empty();
        if is_same && kept.references.is_empty() && kept.has_final_range() {
            return Ok(false);
        }
        if !self.recheck_references(&mut kept.references)? || !self.write_again(kept)? {
            return Ok(false);
        }
        for Recheck { holds, reads, .. } in &mut kept.rechecks {
            let (still_holds, mark) = self.marking_reads(holds)?;
            let newer = still_holds.then(|| self.take_row_reads(mark));
            let Some(newer) = newer.flatten() else { return Ok(false) };
            *reads = newer;
        }
        kept.sent.commit.reads = reads;
        Ok(true)
    }

    /// The final reads, as of now where only privileges or comments have changed, or where a table
    /// that it has only read has new indexes. `None` if another of its single keys has changed. The
    /// holder of a table lock writes the descriptor unchanged, to refuse writers that have lost
    /// their locks.
    fn renew_descriptors(&mut self, kept: &mut KeptCommit) -> Result<Option<Vec<Read>>> {
        let (catalog, mut reads) = (self.catalog()?, kept.sent.commit.reads.clone());
        let mut marks = Vec::new();
        for Read { span, since } in reads.iter_mut().filter(|read| read.span.is_key()) {
            self.charge(1)?;
            if !self.is_changed_after(&span.start, *since)? {
                continue;
            }
            let stored = self.get(&span.start, Check::Never)?.unwrap_or_default();
            let has_marks = self.locks.has_row_sets_in(&self.transaction);
            let CommitDependencies { tables, routines, .. } = &self.transaction.dependencies;
            let is_meant = |oid| descriptor_key(catalog.database, oid) == span.start;
            let known: Vec<_> = tables.iter().filter(|old| is_meant(old.oid)).collect();
            let now = known.first().and_then(|old| catalog.relation(old.oid));
            let mut called = routines.iter().filter(|old| is_meant(old.oid)).peekable();
            let is_unchanged = |old: &Arc<Routine>| {
                catalog.routines.get(&old.oid).is_some_and(|now| behaves_alike(old, now))
            };
            let passes = match now {
                Some(now) => {
                    let is_of_holder = match has_marks {
                        true => stored.ends_with(HOLDER_MARK),
                        false => known.iter().all(|old| json(old) == json(now)),
                    };
                    let admits_readers = !is_of_holder || stored.ends_with(SHARE_HOLDER_MARK);
                    (!is_of_holder && known.iter().all(|old| bare(old) == bare(now)))
                        || (has_marks
                            && admits_readers
                            && known.iter().all(|old| reads_alike(old, now))
                            && !self.locks.is_writer_of(catalog.cluster_number(now.oid))
                            && !self.locks.holds_table(now.oid, TableMode::Share)
                            && !kept.writes_rows_of(now)?)
                }
                None => called.peek().is_some() && called.all(is_unchanged),
            };
            let is_held = now.is_some_and(|now| self.locks.holds_table(now.oid, TableMode::Share));
            if !passes || (is_held && !kept.renew_held_descriptor(&span.start, &stored)) {
                return Ok(None);
            }
            if let Some(table) = now.filter(|table| table.has_rows() && !table.is_temporary())
                && self.transaction()?.feature_level() >= LOCK_MARKS_LEVEL
            {
                let is_writer = self.locks.is_writer_of(catalog.cluster_number(table.oid));
                marks.extend(reads_of_table_marks(table.storage, is_writer, *since));
            }
            *since = self.transaction.seen();
        }
        reads.extend(marks);
        Ok(Some(reads))
    }

    /// A prepared part of the refused commit looks like a change, until a read has ended it.
    pub(super) fn is_changed_after(&mut self, key: &Bytes, since: Timestamp) -> Result<bool> {
        self.transaction.rows.iter().try_for_each(|rows| rows.check_thread(key))?;
        if !self.locks.is_written_after(key, since) {
            return Ok(false);
        }
        self.get(key, Check::Never)?;
        Ok(self.locks.is_written_after(key, since))
    }

    fn recheck_references(&mut self, references: &mut Vec<References>) -> Result<bool> {
        let mut scanned = 0;
        for References { children, read, snapshot, .. } in references.iter_mut() {
            if read.span.start == children.table.storage.to_be_bytes()[..] {
                scanned += self.transaction()?.count(children.table.storage)?.rows;
                snapshot.take_if(|_| scanned > SCANNED_CHILDREN);
            }
            if let Some(snapshot) = snapshot
                && !children.are_all_in(snapshot, self)?
            {
                return Ok(false);
            }
            read.since = self.transaction.seen();
        }
        references.retain(|one| one.snapshot.is_some());
        // The transaction would not note a key again that it has read last.
        self.transaction()?.forget_reads_since(Default::default());
        Ok(true)
    }

    /// Lets the checks see the kept writes. Returns false if others have changed a staged key.
    fn write_again(&mut self, kept: &KeptCommit) -> Result<bool> {
        for staged in kept.sent.keys() {
            let StagedKey { key, since, intent } = staged?;
            self.charge(1)?;
            if let Some(since) = since
                && self.is_changed_after(&key, since)?
            {
                return Ok(false);
            }
            match intent {
                _ if kept.rechecks.is_empty() => {}
                Intent::Put(value) => self.transaction()?.put(key, value),
                Intent::Delete => self.transaction()?.delete(key),
                Intent::Read => {}
            }
        }
        Ok(true)
    }
}

fn json(table: &Relation) -> Option<Vec<u8>> {
    serde_json::to_vec(table).ok()
}

/// A table without its privileges and comments.
fn bare(table: &Relation) -> Option<Vec<u8>> {
    let mut table = table.clone();
    (table.access, table.comment) = Default::default();
    table.columns.iter_mut().for_each(|column| column.comment = None);
    table.indexes.iter_mut().for_each(|index| index.comment = None);
    table.indexes.iter_mut().for_each(|index| index.constraint_comment = None);
    table.constraints.iter_mut().for_each(|constraint| constraint.comment = None);
    table.triggers.iter_mut().for_each(|trigger| trigger.comment = None);
    json(&table)
}

/// Whether two forms of a table differ only in indexes that a reader of the old one has not used.
fn reads_alike(old: &Relation, now: &Relation) -> bool {
    let is_usable =
        |index: &Index| old.stored_indexes().any(|it| it.oid == index.oid && !it.building);
    let as_read = |table: &Relation| {
        let mut table = table.clone();
        table.indexes.retain(is_usable);
        table.collated_copies.retain(is_usable);
        bare(&table)
    };
    as_read(old) == as_read(now)
}

/// Whether two forms of a function differ at most in their grants and comments.
fn behaves_alike(old: &Routine, now: &Routine) -> bool {
    let bare = |routine: &Routine| {
        let mut routine = routine.clone();
        (routine.access.acl, routine.comment) = (None, None);
        serde_json::to_vec(&routine).ok()
    };
    bare(old) == bare(now)
}
