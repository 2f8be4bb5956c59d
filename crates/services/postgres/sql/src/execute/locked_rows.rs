//! Locked rows: what a row lock adds to the commit, for the case that the lock is lost.
//!
//! The holder depends on what the excluded transactions write, and writes what they depend on:
//!
//! | Lock              | Depends on                    | Writes as it is         |
//! |-------------------|-------------------------------|-------------------------|
//! | FOR KEY SHARE     | the row's keys                |                         |
//! | FOR SHARE         | the row                       |                         |
//! | FOR NO KEY UPDATE | the row                       | the row                 |
//! | FOR UPDATE        | the row, and rows that refer  | the row and its keys    |
//!
//! The keys are the witness and the entries of referred unique indexes: what the check of a foreign
//! key reads. The shared modes write no row, or sharers would refuse each other. They leave marks
//! (`context::locking::marks`).

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use sql_rows::Span;
use sql_transactions::{Check, RowSnapshot, Transaction};
use sql_types::error::{Error, state};
use sql_types::value::data_type::have_same_keys;
use sql_types::value::datum::Datum;
use sql_types::value::key_encoding::KeyFormat;

use super::{stored_columns, stored_row, visit_rows};
use crate::bind::Binder;
use crate::catalog::{Catalog, ConstraintKind, Index, Relation, storage_prefix};
use crate::context::{Context, TableUse};
use crate::functions::TextOrder;
use crate::outcome::Result;
use crate::partitions::{Layout, leaves, referring};
use crate::plan::RowLock;
use crate::write::witness_key;

/// The rows of one table that a statement locks.
pub(super) struct LockedRows {
    pub(super) table: Arc<Relation>,
    mode: RowLock,
    /// Unique indexes that foreign keys refer to, but for the primary key.
    referred: Vec<Entries>,
    referring: Vec<Referring>,
    /// For each column, whether a foreign key refers to it. Empty if none does.
    is_referred: Vec<bool>,
}

/// A table with a foreign key to the locked rows.
struct Referring {
    table: Arc<Relation>,
    /// Its columns, and those that they refer to.
    pairs: Vec<(usize, usize)>,
    equalities: Vec<TextOrder>,
    entries: Entries,
}

/// The rows of a table that refer to one locked row.
pub(crate) struct Children {
    pub(crate) table: Arc<Relation>,
    columns: Vec<usize>,
    values: Vec<Datum>,
    equalities: Vec<TextOrder>,
}

impl Children {
    /// Whether each of them was a child in an earlier snapshot too.
    pub(crate) fn are_all_in(
        &self,
        snapshot: &Arc<dyn RowSnapshot>,
        context: &mut Context,
    ) -> Result<bool> {
        let (mut earlier, mut are_known) = (Transaction::new(snapshot.clone()), true);
        visit_rows(
            &self.table,
            &self.columns,
            &self.values,
            &self.equalities,
            context,
            |row, context| {
                let Some(Datum::Bytes(key)) = row.last() else {
                    return Ok(ControlFlow::Continue(()));
                };
                let key = Bytes::copy_from_slice(key);
                are_known = false;
                if let Some(stored) = earlier.get(&key, Check::Never)? {
                    let whole = super::whole_row(&earlier, &key, &stored)?;
                    let old = stored_row(&self.table, &key, &whole, context)?;
                    let is_same = |at: &usize| KeyFormat::Original.is_same(&old[*at], &row[*at]);
                    are_known = self.columns.iter().all(is_same);
                }
                Ok(if are_known { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
            },
        )?;
        Ok(are_known)
    }
}

/// The entries of an index that begin with values of a locked row.
struct Entries {
    storage: u32,
    format: KeyFormat,
    parts: Vec<KeyPart>,
}

struct KeyPart {
    /// Of the locked row.
    column: usize,
    descending: bool,
    nulls_first: bool,
}

impl Entries {
    /// `place` gives the column of the locked row that a column of the index has the value of.
    fn of(index: &Index, place: impl Fn(usize) -> Option<usize>) -> Self {
        let part = |key: &crate::catalog::IndexKey| {
            let (descending, nulls_first) = (key.descending, key.nulls_first);
            Some(KeyPart { column: place(key.column?)?, descending, nulls_first })
        };
        Self {
            storage: index.storage,
            format: index.key_format,
            parts: index.keys.iter().map_while(part).collect(),
        }
    }

    /// `None` if a value is NULL, which no row refers to.
    fn prefix(&self, row: &[Datum]) -> Option<Vec<u8>> {
        let mut prefix = storage_prefix(self.storage);
        for KeyPart { column, descending, nulls_first } in &self.parts {
            let value = row.get(*column).filter(|value| !value.is_null())?;
            self.format.encode(value, *descending, *nulls_first, &mut prefix);
        }
        Some(prefix)
    }
}

impl LockedRows {
    /// For the table that has this row.
    pub(super) fn of(key: &[u8], mode: RowLock, context: &mut Context) -> Result<Self> {
        let catalog = context.catalog()?;
        let storage = key.first_chunk().map(|storage| u32::from_be_bytes(*storage));
        let Some(table) = storage.and_then(|storage| catalog.stored_in(storage)).cloned() else {
            let message = "cannot lock rows of a table that the same statement has changed";
            return Err(Error::new(state::NOT_IN_PREREQUISITE_STATE, message).into());
        };
        context.use_table(table.oid, TableUse::Refer)?;
        let mut rows = Self {
            table,
            mode,
            referred: Vec::new(),
            referring: Vec::new(),
            is_referred: Vec::new(),
        };
        if !matches!(mode, RowLock::Update | RowLock::KeyShare) {
            return Ok(rows);
        }
        for (referring, constraint) in referring(&catalog, &rows.table) {
            let ConstraintKind::ForeignKey(key) = &constraint.kind else { continue };
            let Some(referred) = catalog.relation(key.table) else { continue };
            let index = rows.table.indexes.iter().find(|index| index.oid == key.index);
            let index = index.filter(|index| !index.primary);
            rows.referred.extend(index.map(|index| Entries::of(index, Some)));
            if mode != RowLock::Update {
                continue;
            }
            let own = Layout::new(referred, &rows.table);
            for leaf in leaves(&catalog, &referring) {
                let theirs = Layout::new(&referring, &leaf);
                let pairs = key.columns.iter().zip(&key.referred);
                let pairs: Vec<_> = pairs
                    .filter_map(|(from, to)| theirs.place(*from).zip(own.place(*to)))
                    .collect();
                let entries = references(&catalog, &leaf, &rows.table, &pairs);
                let columns: Vec<usize> = pairs.iter().map(|(_, column)| *column).collect();
                let equalities = Binder::equalities_of_key(context, &rows.table, &columns)?;
                rows.referring.push(Referring { table: leaf, pairs, equalities, entries });
            }
        }
        let parts = rows.referred.iter().flat_map(|entries| &entries.parts);
        let pairs = rows.referring.iter().flat_map(|referring| &referring.pairs);
        for column in parts.map(|part| part.column).chain(pairs.map(|(_, column)| *column)) {
            rows.is_referred.resize(rows.table.columns.len(), false);
            rows.is_referred[column] = true;
        }
        Ok(rows)
    }

    pub(super) fn has(&self, key: &[u8]) -> bool {
        has_row(&self.table, key)
    }

    /// Makes the lock on a row a part of the commit, whatever the isolation.
    pub(super) fn add(&self, key: &Bytes, context: &mut Context) -> Result<()> {
        context.locks.note_selected(key, self.mode);
        let witness = witness_key(&self.table, key);
        let check = if self.mode == RowLock::KeyShare { Check::Never } else { Check::AtCommit };
        let Some(stored) = context.get(key, check)? else { return Ok(()) };
        let mut row = Vec::new();
        if !self.is_referred.is_empty() {
            stored_columns(&self.table, key, &stored, Some(&self.is_referred), &mut row, context)?;
        }
        let entries = self.referred.iter().filter_map(|entries| entries.prefix(&row));
        let keys = witness.iter().cloned().chain(entries.map(Bytes::from));
        match self.mode {
            RowLock::KeyShare => {
                if witness.is_none() {
                    depend_on_existence(key, context)?;
                }
                for key in keys {
                    context.get(&key, Check::AtCommit)?;
                }
            }
            RowLock::NoKeyUpdate if !context.transaction.read_only => {
                rewrite(key.clone(), context)?
            }
            RowLock::Update if !context.transaction.read_only => {
                keys.chain([key.clone()]).try_for_each(|key| rewrite(key, context))?;
                // A row that is older than the first reference has none so far.
                if let Some(witness) = witness.filter(|_| self.table.lacks_witnesses) {
                    context.transaction()?.put(witness, Bytes::new());
                }
                for Referring { table, pairs, equalities, entries } in &self.referring {
                    let Some(prefix) = entries.prefix(&row) else { continue };
                    let (columns, values) =
                        pairs.iter().map(|(own, other)| (*own, row[*other].clone())).unzip();
                    let (table, equalities) = (table.clone(), equalities.clone());
                    let children = Children { table, columns, values, equalities };
                    context.note_references(children, Span::prefix(&prefix))?;
                }
            }
            _ => {}
        }
        Ok(())
    }
}

fn depend_on_existence(key: &Bytes, context: &mut Context) -> Result<()> {
    let key = key.clone();
    let exists = move |context: &mut Context| {
        Ok(context.get(&key, Check::AtCommit)?.is_some() || context.transaction()?.writes(&key))
    };
    context.with_recheck(exists.clone(), exists).map(drop)
}

fn has_row(table: &Relation, key: &[u8]) -> bool {
    key.starts_with(&table.storage.to_be_bytes())
}

/// Writes what is there. It changes only with the locked row, which the commit depends on.
fn rewrite(key: Bytes, context: &mut Context) -> Result<()> {
    let transaction = context.transaction()?;
    if !transaction.writes(&key)
        && let Some(value) = transaction.get(&key, Check::Never)?
    {
        transaction.put(key, value);
    }
    Ok(())
}

/// Where a table has the rows that refer to one row: in the index that begins with most of the
/// referring columns, or anywhere. `pairs` are these columns, and those that they refer to.
fn references(
    catalog: &Catalog,
    referring: &Relation,
    referred: &Relation,
    pairs: &[(usize, usize)],
) -> Entries {
    let place = |column: usize| {
        let (_, other) = pairs.iter().find(|(own, _)| *own == column)?;
        let (own, referred) = (&referring.columns[column], &referred.columns[*other]);
        let has_same_bytes = have_same_keys(own.data_type.oid, referred.data_type.oid)
            && !catalog.is_nondeterministic(referred.data_type);
        has_same_bytes.then_some(*other)
    };
    let is_whole =
        |one: &&Index| one.is_searchable() && one.predicate.is_none() && !one.is_inverted();
    let whole = referring.indexes.iter().filter(is_whole);
    let useful = whole.map(|index| Entries::of(index, place)).filter(|one| !one.parts.is_empty());
    let best = useful.max_by_key(|entries| entries.parts.len());
    best.unwrap_or(Entries {
        storage: referring.storage,
        format: KeyFormat::Original,
        parts: Vec::new(),
    })
}
