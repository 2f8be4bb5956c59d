//! Replay guard: a transaction block that the host runs again must do what its first run did.
//!
//! The host compares the answers. This module compares the rows that were written, which the client
//! may not have read, and refuses the replay if another transaction has taken over a lost lock.
//! The locks themselves stay with the session meanwhile (`locking::held`).
//!
//! Invariant: a replay commits only if its writes are those of the first run, in the columns that
//! both runs knew.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use bytes::Bytes;
use mutants::{Bug, planted};
use sql_rows::limits::{FIXED_STORAGES, STORAGE_BYTES};
use sql_rows::{Commit, Intent, Span, StagedKey, Timestamp, is_lock_mark, row_of_piece};
use sql_transactions::{Bulk, KeyStream, LargeValue, Pieces};
use sql_types::error::{Error, state};
use sql_types::value::row_encoding::{Field, fields};

use crate::catalog::{Catalog, Relation};
use crate::context::{Context, RandomMark};
use crate::outcome::{Fail, Result};

/// The writes and reads of a transaction, as the host has got them.
#[derive(Clone, Default)]
pub(super) struct SentCommit {
    pub(super) bulk: Option<Bulk>,
    pub(super) commit: Commit,
    /// That of a kept commit, whose recheck reads a newer one.
    pub(super) catalog: Option<Arc<Catalog>>,
}

impl SentCommit {
    /// The staged keys, and then the other writes, without lock marks.
    pub(super) fn keys(&self) -> KeyStream {
        let all = Span { start: Bytes::new(), end: Bytes::from_static(&[0xff; 5]) };
        let staged = self.bulk.as_ref().map(|bulk| bulk.keys.clone().within(&all));
        let rest = self.commit.writes.clone().into_iter().filter(|it| !is_lock_mark(&it.key));
        let rest = rest.map(|write| {
            let intent = write.value.map_or(Intent::Delete, Intent::Put);
            Ok(StagedKey { key: write.key, since: None, intent })
        });
        Box::new(staged.into_iter().flatten().chain(rest))
    }
}

/// What a session keeps from one run of a transaction for the next one.
#[derive(Default)]
pub(in crate::context) struct ReplayGuard {
    /// The host would run the transaction again if its commit ended in a conflict.
    is_expected: bool,
    /// Where the random numbers stood when the transaction began.
    random_before: RandomMark,
    first_run: Option<Box<FirstRun>>,
}

struct FirstRun {
    sent: SentCommit,
    catalog: Arc<Catalog>,
    /// The rows that it has written or locked, each with the time of its read.
    locked_reads: Vec<(Bytes, Timestamp)>,
    random_after: RandomMark,
}

impl Context {
    pub(crate) fn expect_replay(&mut self, is_expected: bool) {
        self.replay.is_expected = is_expected;
    }

    /// A transaction begins. A replay draws the random numbers of its first run.
    pub(crate) fn mark_random_numbers(&mut self) {
        match self.replay.first_run {
            Some(_) => self.replay_random(&self.replay.random_before.clone()),
            None => self.replay.random_before = self.random_mark(),
        }
    }

    /// Keeps the bulk of a transaction block for [`Self::keep_for_replay`].
    pub(crate) fn note_sent_bulk(&mut self, bulk: &Bulk) {
        self.transaction.dependencies.sent.bulk = Some(bulk.clone());
    }

    /// The same for its other writes.
    pub(crate) fn note_sent_commit(&mut self, commit: Option<&Commit>) {
        self.transaction.dependencies.sent.commit = commit.cloned().unwrap_or_default();
    }

    /// The commit of a transaction block has ended in a conflict. Must come before its rollback.
    pub(crate) fn keep_for_replay(&mut self) {
        // Below feature level 6, replays are how transactions at several nodes wait for each other.
        if !self.replay.is_expected || !self.statements.allow_retry() || !self.locks.are_delegated()
        {
            return;
        }
        if !planted(Bug::ReplayFreesLocks) {
            self.locks.keep_locks();
        }
        if self.replay.first_run.is_some() {
            return;
        }
        let sent = self.sent_commit().clone();
        let mut written: Vec<&Bytes> = sent.commit.writes.iter().map(|write| &write.key).collect();
        written.sort_unstable();
        let is_locked =
            |key: &Bytes| written.binary_search(&key).is_ok() || self.locks.is_held(key);
        let reads = sent.commit.reads.iter().filter(|it| it.span.is_key() && !it.is_of_lock_mark());
        let locked_reads = reads
            .filter(|read| !is_definition(&read.span.start) && is_locked(&read.span.start))
            .map(|read| (read.span.start.clone(), read.since))
            .collect();
        let catalog = sent.catalog.clone().unwrap_or_else(|| self.known_catalog.clone());
        let random_after = self.random_mark();
        self.replay.first_run =
            Some(Box::new(FirstRun { sent, catalog, locked_reads, random_after }));
    }

    /// The replay has committed or was given up, if there was one.
    pub(crate) fn end_replay(&mut self) {
        if let Some(first_run) = self.replay.first_run.take() {
            self.secrets.skip_past(&first_run.random_after.secrets);
            self.locks.free_kept_locks();
        }
    }

    /// Fails if others have changed a row since the first run has locked it: the lock was lost.
    pub(crate) fn check_locks_of_replay(&mut self) -> Result<()> {
        let first_run = self.replay.first_run.as_ref();
        let Some(first_run) = first_run.filter(|_| !planted(Bug::ReplayUnchecked)) else {
            return Ok(());
        };
        let staged = first_run.sent.keys().filter_map(|staged| match staged {
            Ok(StagedKey { intent: Intent::Read, .. }) => None,
            Ok(StagedKey { key, since, .. }) => since.map(|since| Ok((key, since))),
            Err(error) => Some(Err(error)),
        });
        for read in first_run.locked_reads.clone().into_iter().map(Ok).chain(staged) {
            let (key, since) = read?;
            self.charge(1)?;
            if !is_definition(&key) && self.is_changed_after(&key, since)? {
                return Err(self.refuse_replay("Another transaction has changed a locked row."));
            }
        }
        Ok(())
    }

    /// Fails if the commit that is about to be sent writes other rows than that of the first run.
    pub(crate) fn check_writes_of_replay(&mut self) -> Result<()> {
        let first_run = self.replay.first_run.as_ref();
        let Some(first_run) = first_run.filter(|_| !planted(Bug::ReplayUnchecked)) else {
            return Ok(());
        };
        let (old, new) = (&*first_run.catalog, &*self.known_catalog);
        let first = digests(&first_run.sent, old, new)?;
        let mut again = digests(self.sent_commit(), new, old)?;
        if old.version != new.version {
            // A new trigger may write to further tables.
            again.retain(|table, _| first.contains_key(table));
        }
        match first == again {
            true => Ok(()),
            false => Err(self.refuse_replay("Run again, the transaction would write other rows.")),
        }
    }

    fn sent_commit(&self) -> &SentCommit {
        let dependencies = &self.transaction.dependencies;
        dependencies.kept.as_ref().map_or(&dependencies.sent, |kept| &kept.sent)
    }

    fn refuse_replay(&mut self, detail: &str) -> Fail {
        self.statements.forbid_retry();
        let message = "could not serialize access due to concurrent update";
        let error = Error::new(state::SERIALIZATION_FAILURE, message).detail(detail);
        error.hint("The transaction might succeed if retried.").into()
    }
}

fn is_definition(key: &[u8]) -> bool {
    key < &FIXED_STORAGES.to_be_bytes()[..]
}

/// For each table by its schema and name, a sum of the hashes of the rows that were written. A
/// table that the transaction creates has other numbers in each run.
fn digests<'a>(
    sent: &SentCommit,
    catalog: &'a Catalog,
    other: &Catalog,
) -> Result<BTreeMap<(&'a str, &'a str), u64>> {
    let tables = catalog.relations.values().filter(|it| it.has_rows() && !it.is_temporary());
    let tables: BTreeMap<_, _> = tables.map(|it| (it.storage.to_be_bytes(), it)).collect();
    let (mut digests, mut compared) = (BTreeMap::new(), BTreeMap::new());
    for staged in sent.keys() {
        let StagedKey { key, intent, .. } = staged?;
        let Some(table) = key.first_chunk().and_then(|storage| tables.get(storage)) else {
            continue;
        };
        let name = (catalog.schema_name(table.schema), table.name.as_str());
        let columns = compared.entry(table.oid).or_insert_with(|| {
            let same = other.schema_named(name.0).and_then(|it| other.relation_in(it, name.1));
            common_columns(table, same.unwrap_or(table))
        });
        let mut hasher = DefaultHasher::new();
        match intent {
            Intent::Read => continue,
            Intent::Delete => key[STORAGE_BYTES..].hash(&mut hasher),
            Intent::Put(row) => hash_row(table, columns, &key, &row, &mut hasher)?,
        }
        let digest: &mut u64 = digests.entry(name).or_default();
        *digest = digest.wrapping_add(hasher.finish());
    }
    Ok(digests)
}

/// For each place in a row, whether both forms of the table have that column with one type.
fn common_columns(table: &Relation, other: &Relation) -> Vec<bool> {
    let is_in_other = |name: &str, data_type| {
        other.live_columns().any(|(_, it)| it.name == name && it.data_type == data_type)
    };
    table.columns.iter().map(|it| !it.dropped && is_in_other(&it.name, it.data_type)).collect()
}

/// Leaves out the names that each run makes up: those of pieces, and of rows without a primary key.
fn hash_row(
    table: &Relation,
    columns: &[bool],
    key: &[u8],
    row: &[u8],
    hasher: &mut DefaultHasher,
) -> Result<()> {
    if row_of_piece(key).is_some() || Pieces::is_key(key) {
        row.hash(hasher);
        return Ok(());
    }
    if table.primary_key().is_some() {
        key[STORAGE_BYTES..].hash(hasher);
    }
    if let Some(pieces) = Pieces::of(key, row) {
        pieces.bytes().hash(hasher);
        return Ok(());
    }
    for (field, _) in fields(row).zip(columns).filter(|(_, is_common)| **is_common) {
        match field? {
            Field::Inline(value) => value.hash(hasher),
            Field::Apart(name) => LargeValue::decode(name).map(|it| it.bytes()).hash(hasher),
        }
    }
    Ok(())
}
