//! Rebuild: what a change of a descriptor asks of the rows that are there.
//!
//! A table is locked before its rows are read. For changes that take no locks, the reads count as
//! checked: if another transaction writes to the table meanwhile, the change fails at COMMIT and
//! runs again.
//!
//! VALIDATE CONSTRAINT needs neither. All commits since the constraint was added obey it, so if it
//! holds in one snapshot, it holds in all later ones. The commit depends on the catalog alone, and
//! is refused if the constraint or one of its tables has changed (`context::other_changes`).

use mutants::Threshold;
use std::sync::Arc;

use bytes::Bytes;
use sql_rows::Span;
use sql_transactions::{Check, Direction, Phase};
use sql_types::error::state;
use sql_types::value::datum::{Datum, Row};

use super::changefeeds;
use crate::catalog::temporary;
use crate::catalog::{
    ABANDONED_STORAGE, Catalog, Constraint, ConstraintKind, Index, Relation, Structure,
    storage_prefix,
};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::execute::{self, RowSpool, stored_row};
use crate::outcome::{Fail, Result};
use crate::plan::{Expr, Node};
use crate::write::{NewEntries, TableWriter, kept_version};

/// Rows that one read fetches.
const CHUNK: usize = 200;

#[derive(Clone, Default)]
pub(super) struct Work {
    /// All rows get another place or form.
    pub(super) rewrite: bool,
    pub(super) new_indexes: Vec<u32>,
    /// Foreign keys that all rows have to meet.
    pub(super) new_references: Vec<u32>,
    /// Constraints that were NOT VALID: writers obey them already, and older rows have to.
    pub(super) enforced: Vec<u32>,
    /// Tables whose primary keys are referred to for the first time, and have to be copied.
    pub(super) witnesses: Vec<u32>,
    /// Checks and NOT NULL have to be proved for all rows.
    pub(super) validate: bool,
    /// New values of columns, over the old row.
    pub(super) values: Vec<(usize, Expr)>,
}

impl Work {
    /// Whether nothing is asked for, apart from `enforced`.
    fn adds_nothing(&self) -> bool {
        !self.rewrite
            && !self.validate
            && self.new_indexes.is_empty()
            && self.new_references.is_empty()
    }

    /// Whether a foreign key has new columns that hold only nulls, so that no row refers to any.
    fn refers_to_nothing(&self, before: &Relation, constraint: &Constraint) -> bool {
        let ConstraintKind::ForeignKey(key) = &constraint.kind else { return false };
        let is_null = |column: &usize| {
            let mut values = self.values.iter().filter(|(own, _)| own == column);
            *column >= before.columns.len()
                && values.all(|(_, value)| matches!(value, Expr::Constant(Datum::Null)))
        };
        // Generated columns get their values in a rewrite.
        !self.rewrite
            && match key.match_full {
                true => key.columns.iter().all(is_null),
                false => key.columns.iter().any(is_null),
            }
    }
}

/// Gives a table and its indexes new storages, and leaves the old ones to be collected.
pub(super) fn new_storages(
    context: &mut Context,
    catalog: &mut Catalog,
    relation: &mut Relation,
) -> Result<()> {
    let mut old = vec![relation.storage];
    let schema = relation.schema;
    relation.storage = catalog.take_oid_in(schema);
    (relation.lacks_witnesses, relation.checksum_columns) = (false, None);
    if let Some(witness) = &mut relation.witness {
        old.push(std::mem::replace(witness, catalog.take_oid_in(schema)));
    }
    for index in &mut relation.indexes {
        if index.primary {
            index.storage = relation.storage;
        } else {
            old.push(std::mem::replace(&mut index.storage, catalog.take_oid_in(schema)));
        }
    }
    old.into_iter().try_for_each(|storage| abandon(context, storage))
}

/// Has the rows of a storage deleted in time.
pub(super) fn abandon(context: &mut Context, storage: u32) -> Result<()> {
    let mut key = storage_prefix(ABANDONED_STORAGE);
    key.extend_from_slice(&storage.to_be_bytes());
    let key = match temporary::is_number(storage) {
        true => temporary::abandoned_key(storage),
        false => key.into(),
    };
    context.transaction()?.put(key, Bytes::new());
    Ok(())
}

/// Has the rows of a dropped table, its indexes and its changefeeds deleted in time.
pub(super) fn abandon_all(context: &mut Context, table: &Relation) -> Result<()> {
    table.changefeeds.iter().try_for_each(|feed| changefeeds::remove(context, feed))?;
    let indexes = table.stored_indexes().filter(|index| !index.primary).map(|index| index.storage);
    let mut storages = std::iter::once(table.storage).chain(table.witness).chain(indexes);
    storages.try_for_each(|storage| abandon(context, storage))
}

/// The answer is not checked at commit, so it may only choose between two correct ways.
pub(super) fn has_any_row(context: &mut Context, table: &Relation) -> Result<bool> {
    let span = Span::prefix(&storage_prefix(table.storage));
    Ok(!context.scan(&span, Direction::Ascending, 1, Check::Never)?.is_empty())
}

/// Inserts the rows of a query into a table with new storages, and returns their number.
pub(super) fn insert_all(
    context: &mut Context,
    writer: &TableWriter,
    query: &Arc<Node>,
) -> Result<usize> {
    let rows = RowSpool::default().fill(execute::open(query, context)?.as_mut(), context)?;
    let (count, mut rows) = (rows.len(), rows.into_rows());
    for number in 0.. {
        let Some(row) = rows.next_row()? else { break };
        context.charge(4)?;
        context.report(Phase::Writing, number);
        writer.insert(row, context)?;
    }
    Ok(count)
}

/// Copies the primary keys of tables that a new foreign key refers to.
pub(super) fn finish_witnesses(context: &mut Context, work: &Work) -> Result<()> {
    for oid in &work.witnesses {
        let Some(table) = context.catalog()?.relation(*oid).cloned() else { continue };
        let writer = TableWriter::new(context, &table)?;
        each_row(context, &table, Check::AtCommit, |context, key, _| {
            writer.write_witness(key, context)
        })?;
    }
    Ok(())
}

/// Does the work for a table that looked like `before`.
pub(super) fn finish(context: &mut Context, before: &Relation, work: &Work) -> Result<()> {
    // As in PostgreSQL, new values and checks are the caller's, and indexes the owner's.
    match work.values.is_empty() && !work.validate {
        true => context.maintain(before, |context| change_rows(context, before, work)),
        false => change_rows(context, before, work),
    }
}

fn change_rows(context: &mut Context, before: &Relation, work: &Work) -> Result<()> {
    finish_witnesses(context, work)?;
    let Some(table) = context.catalog()?.relation(before.oid).cloned() else { return Ok(()) };
    changefeeds::check_rewrite(before, &table, &work.values)?;
    let mut work = work.clone();
    for index in table.indexes.iter().filter(|one| one.structure == Some(Structure::Nothing)) {
        work.new_indexes.retain(|oid| *oid != index.oid);
    }
    for constraint in &table.constraints {
        if work.refers_to_nothing(before, constraint) {
            work.new_references.retain(|oid| *oid != constraint.oid);
        }
    }
    if work.adds_nothing() && work.enforced.is_empty() {
        return Ok(());
    }
    let check = if work.adds_nothing() { Check::Never } else { Check::AtCommit };
    for constraint in table.constraints.iter().filter(|one| work.enforced.contains(&one.oid)) {
        match constraint.kind {
            ConstraintKind::Check(_) => work.validate = true,
            ConstraintKind::ForeignKey(_) => work.new_references.push(constraint.oid),
        }
    }
    let writer = writer_of_older_rows(context, &table)?;
    context.note_written_table(table.oid);
    // A table may refer to itself, so its entries come first.
    let has_entries = work.rewrite || !work.new_indexes.is_empty();
    let (mut entries, mut number) = (NewEntries::default(), 0);
    each_row(context, before, check, |context, key, value| {
        context.report(if work.rewrite { Phase::Rewriting } else { Phase::Indexing }, number);
        number += 1;
        let row = stored_row(before, key, value, context)?;
        let mark = context.transaction()?.read_mark();
        let row = new_row(context, &writer, &table, &work, row)?;
        let written = match work.rewrite {
            true => kept_version(before, key, value, context)
                .and_then(|version| writer.load(key, &row, version, &mut entries, context)),
            false if has_entries => {
                writer.collect_entries(Some(&work.new_indexes), key, &row, &mut entries, context)
            }
            false => writer.check_references(&row, &work.new_references, context),
        };
        written.map_err(|fail| explained(fail, &table))?;
        if check == Check::Never {
            // The referred rows stay for the same reason.
            context.transaction()?.forget_reads_since(mark);
        }
        Ok(())
    })?;
    writer.write_collected(entries, context).map_err(|fail| explained(fail, &table))?;
    let is_new = |index: &&Index| work.rewrite || work.new_indexes.contains(&index.oid);
    for index in table.indexes.iter().filter(is_new).filter(|index| index.rule.is_some()) {
        each_row(context, &table, Check::Never, |context, key, value| {
            let row = stored_row(&table, key, value, context)?;
            writer.prove_key(index.oid, key, &row, context).map_err(|fail| explained(fail, &table))
        })?;
    }
    if has_entries && !work.new_references.is_empty() {
        each_row(context, &table, Check::Never, |context, key, value| {
            let row = stored_row(&table, key, value, context)?;
            writer.check_references(&row, &work.new_references, context)
        })?;
    }
    crate::write::end_statement(context)
}

/// They need not meet checks that are NOT VALID, but those have to fit the table.
fn writer_of_older_rows(context: &mut Context, table: &Arc<Relation>) -> Result<TableWriter> {
    TableWriter::new(context, table)?;
    let mut proved = Relation::clone(table);
    let is_check = |one: &Constraint| matches!(one.kind, ConstraintKind::Check(_));
    proved.constraints.retain(|one| !(one.not_valid && is_check(one)));
    TableWriter::new(context, &Arc::new(proved))
}

/// Proves the rules of domains for the rows of a table.
pub(super) fn check_domains(context: &mut Context, table: &Relation) -> Result<()> {
    if super::access::is_protected_from(&*context.principal()?, table) {
        return Err(table.securable().not_owned());
    }
    let work = Work { validate: true, ..Work::default() };
    finish(context, table, &work).map_err(|fail| match fail {
        Fail::Error(error) if error.data_type.is_some() => {
            let is_null = error.code == state::NOT_NULL_VIOLATION;
            let contents = match is_null {
                true => "null values",
                false => "values that violate the new constraint",
            };
            let message = format!("a column of table \"{}\" contains {contents}", table.name);
            error.reworded(message).into()
        }
        fail => fail,
    })
}

pub(super) fn each_row(
    context: &mut Context,
    table: &Relation,
    check: Check,
    mut visit: impl FnMut(&mut Context, &Bytes, &Bytes) -> Result<()>,
) -> Result<()> {
    super::locked_tables::lock_rows(context, table.oid)?;
    let mut span = Span::prefix(&storage_prefix(table.storage));
    let chunk = Threshold::MigrationChunk.of(CHUNK);
    loop {
        let rows = context.scan(&span, Direction::Ascending, chunk, check)?;
        for (key, value) in &rows {
            visit(context, key, value)?;
        }
        match rows.last() {
            Some((key, _)) if Threshold::MigrationChunk.crossed_if(rows.len() == chunk) => {
                span.start = Span::key(key).end;
            }
            _ => return Ok(()),
        }
    }
}

/// A row in its new form, checked if the work asks for that.
fn new_row(
    context: &mut Context,
    writer: &TableWriter,
    table: &Arc<Relation>,
    work: &Work,
    old: Row,
) -> Result<Row> {
    let mut row = old.clone();
    row.resize(table.columns.len(), Datum::Null);
    for (column, value) in &work.values {
        row[*column] = evaluate(value, &old, context)?;
    }
    if work.validate || work.rewrite {
        row = writer.completed(row, context).map_err(|fail| explained(fail, table))?;
    }
    if work.rewrite {
        changefeeds::check_generated(table, &old, &row)?;
    }
    Ok(row)
}

/// A row that was there before does not read "new row" in errors.
pub(super) fn explained(fail: Fail, table: &Relation) -> Fail {
    let Fail::Error(error) = fail else { return fail };
    if error.data_type.is_some() {
        return Fail::Error(error);
    }
    let message = match error.code {
        state::NOT_NULL_VIOLATION => {
            let column = error.column.clone().unwrap_or_default();
            format!("column \"{column}\" of relation \"{}\" contains null values", table.name)
        }
        state::CHECK_VIOLATION if error.constraint.is_some() => {
            let name = error.constraint.clone().unwrap_or_default();
            format!(
                "check constraint \"{name}\" of relation \"{}\" is violated by some row",
                table.name
            )
        }
        state::UNIQUE_VIOLATION => {
            let name = error.constraint.clone().unwrap_or_default();
            let mut error = error.reworded(format!("could not create unique index \"{name}\""));
            let detail = error.detail.take().unwrap_or_default();
            error.detail = Some(detail.replace("already exists", "is duplicated"));
            return error.into();
        }
        state::EXCLUSION_VIOLATION => {
            let name = error.constraint.clone().unwrap_or_default();
            let message = format!("could not create exclusion constraint \"{name}\"");
            let mut error = error.reworded(message);
            let detail = error.detail.take().unwrap_or_default();
            error.detail = Some(detail.replace("with existing key", "with key"));
            return error.into();
        }
        _ => return Fail::Error(error),
    };
    let mut error = error.reworded(message);
    error.detail = None;
    error.into()
}
