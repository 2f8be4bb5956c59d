//! INSERT, UPDATE and DELETE.
//!
//! All rows are found before the first one is written, so that a statement never meets its own.
//! Subqueries that run between the writes, as in RETURNING, read the rows as they were before.
//! Volatile functions of users do see them: their statement computes and writes row by row.

use bytes::Bytes;
use sql_types::error::state;
use sql_types::value::datum::Datum;

use super::{Ready, Row, collect, evaluate, evaluate_all, is_true, merge, open as open_node};
use crate::catalog::TriggerEvent;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plan::{Delete, Expr, Insert, MergeStep, Node, OnConflict, PlanKind, Update};
use crate::write::{Change, TableWriter, in_turn};

pub(crate) struct Written {
    /// What RETURNING asks for.
    pub(crate) rows: Vec<Row>,
    pub(crate) tag: String,
}

pub(crate) fn run(plan: &PlanKind, context: &mut Context) -> Result<Written> {
    let table = match plan {
        PlanKind::Insert(insert) => Some(&insert.table),
        PlanKind::Update(update) => Some(&update.table),
        PlanKind::Delete(delete) => Some(&delete.table),
        PlanKind::Merge(merge) => Some(&merge.table),
        PlanKind::Query { .. } | PlanKind::Call(_) => None,
    };
    if let Some(table) = table {
        context.rely_on_resolved(Some(table.oid))?;
        context.note_written_table(table.oid);
    }
    fire_for_statement(plan, true, context)?;
    if context.statement.run.collects_first || reads_between_writes(plan) {
        context.keep_earlier();
        context.statement.run.sees_earlier = true;
    }
    let written = match plan {
        PlanKind::Insert(insert) => run_insert(insert, context),
        PlanKind::Update(update) => run_update(update, context),
        PlanKind::Delete(delete) => run_delete(delete, context),
        PlanKind::Merge(merge) => merge::run(merge, context),
        PlanKind::Call(_) => unreachable!("CALL is no part of another statement"),
        PlanKind::Query { root, .. } => {
            let rows = collect(open_node(root, context)?.as_mut(), context)?;
            let tag = format!("SELECT {}", rows.len());
            Ok(Written { rows, tag })
        }
    }?;
    fire_for_statement(plan, false, context)?;
    Ok(written)
}

/// Whether expressions that are computed after the first write may read tables.
fn reads_between_writes(plan: &PlanKind) -> bool {
    let reads =
        |expr: &Expr| expr.contains(|part, _| matches!(part, Expr::Subquery(_) | Expr::Program(_)));
    let any_reads = |assignments: &[(usize, Expr)]| assignments.iter().any(|(_, one)| reads(one));
    match plan {
        PlanKind::Insert(insert) => {
            let update = insert.conflict.as_ref().and_then(|conflict| conflict.update.as_ref());
            insert.returning.iter().any(reads)
                || update.is_some_and(|update| {
                    any_reads(&update.assignments) || update.condition.iter().any(reads)
                })
        }
        PlanKind::Update(Update { returning, .. }) | PlanKind::Delete(Delete { returning, .. }) => {
            returning.iter().any(reads)
        }
        PlanKind::Merge(merge) => merge.clauses.iter().any(|clause| {
            clause.condition.iter().any(reads)
                || match &clause.step {
                    MergeStep::Insert(values) => values.iter().any(reads),
                    MergeStep::Update(assignments) => any_reads(assignments),
                    MergeStep::Delete | MergeStep::Nothing => false,
                }
        }),
        PlanKind::Query { .. } | PlanKind::Call(_) => false,
    }
}

/// Fires the triggers that do not ask for each row.
fn fire_for_statement(plan: &PlanKind, is_before: bool, context: &mut Context) -> Result<()> {
    match plan {
        PlanKind::Insert(Insert { writer, .. }) | PlanKind::Update(Update { writer, .. })
            if !writer.has_triggers() =>
        {
            Ok(())
        }
        PlanKind::Insert(insert) => {
            let conflict = insert.conflict.as_ref().and_then(|conflict| conflict.update.as_ref());
            let set = conflict.map(|update| set_columns(&update.assignments));
            let mut events = vec![TriggerEvent::Insert];
            events.extend(set.as_ref().map(|_| TriggerEvent::Update));
            if !is_before {
                events.reverse();
            }
            let set = set.unwrap_or_default();
            events.into_iter().try_for_each(|event| {
                insert.writer.fire_for_statement(event, is_before, &set, context)
            })
        }
        PlanKind::Update(update) => {
            let set = set_columns(&update.assignments);
            update.writer.fire_for_statement(TriggerEvent::Update, is_before, &set, context)
        }
        PlanKind::Delete(delete) => {
            delete.writer.fire_for_statement(TriggerEvent::Delete, is_before, &[], context)
        }
        PlanKind::Merge(merge) => merge::fire_for_statement(merge, is_before, context),
        PlanKind::Query { .. } | PlanKind::Call(_) => Ok(()),
    }
}

fn run_insert(insert: &Insert, context: &mut Context) -> Result<Written> {
    context.refuse_if_read_only("INSERT")?;
    if let Node::Values(rows) = &*insert.source {
        context.sequences.expect_rows(rows.len());
    }
    let mut source = open_node(&insert.source, context)?;
    if !context.statement.run.collects_first {
        source = Box::new(Ready(collect(source.as_mut(), context)?.into()));
    }
    context.statement.run.notes_written |=
        insert.conflict.as_ref().is_some_and(|on| on.update.is_some());
    let (mut count, mut returned) = (0_u64, Vec::new());
    while let Some(row) = source.next(context)? {
        context.burn(4)?;
        let written = match &insert.conflict {
            Some(conflict) => upsert(&insert.writer, conflict, row, context)?,
            None => insert.writer.insert(row, context)?.map(|row| (row, false)),
        };
        let Some((mut written, was_there)) = written else { continue };
        count += 1;
        if !insert.returning.is_empty() {
            written.push(Datum::Int(i64::from(was_there)));
            returned.push(evaluate_all(&insert.returning, &written, context)?);
        }
    }
    Ok(Written { rows: returned, tag: format!("INSERT 0 {count}") })
}

/// Inserts a row, or does what ON CONFLICT says. Returns what was written, if anything, and whether
/// the row was there.
fn upsert(
    writer: &TableWriter,
    conflict: &OnConflict,
    row: Row,
    context: &mut Context,
) -> Result<Option<(Row, bool)>> {
    let Some(row) = writer.prepared(row, context)? else { return Ok(None) };
    let Some((key, old)) = writer.find_conflict(&row, &conflict.indexes, context)? else {
        return writer.insert_prepared(row, context).map(|row| Some((row, false)));
    };
    let Some(update) = &conflict.update else { return Ok(None) };
    if context.is_written_now(&key) {
        let message = "ON CONFLICT DO UPDATE command cannot affect row a second time";
        return refuse(state::CARDINALITY_VIOLATION, message);
    }
    context.lock(&key, crate::locks::Strength::Exclusive, true)?;
    let mut both = old.clone();
    both.extend(row);
    if let Some(condition) = &update.condition
        && !is_true(condition, &both, context)?
    {
        return Ok(None);
    }
    let mut new = old.clone();
    assign(&update.assignments, &both, &mut new, context)?;
    let change = Change { key, old, new };
    let mut written = writer.update(vec![change], &set_columns(&update.assignments), context)?;
    Ok(written.pop().flatten().map(|change| (change.new, true)))
}

pub(super) fn set_columns(assignments: &[(usize, Expr)]) -> Vec<usize> {
    assignments.iter().map(|(column, _)| *column).collect()
}

pub(super) fn assign(
    assignments: &[(usize, Expr)],
    source: &[Datum],
    target: &mut Row,
    context: &mut Context,
) -> Result<()> {
    for (column, value) in assignments {
        target[*column] = evaluate(value, source, context)?;
    }
    Ok(())
}

/// The rows that a statement writes: each once, with its key and what was joined. They are locked,
/// unless there are very many.
fn targets(
    source: &std::sync::Arc<crate::plan::Node>,
    width: usize,
    context: &mut Context,
) -> Result<Vec<(Bytes, Row)>> {
    let rows = collect(open_node(source, context)?.as_mut(), context)?;
    let mut seen = std::collections::BTreeSet::new();
    let (is_single, mut targets) = (rows.len() == 1, Vec::with_capacity(rows.len()));
    for row in rows {
        let Datum::Bytes(key) = &row[width] else { continue };
        let key = Bytes::copy_from_slice(key);
        if key.is_empty() {
            // The row of a view, whose triggers write.
            targets.push((key, row));
            continue;
        }
        // Of several parts of a statement, the first one writes a row.
        if !context.is_written_now(&key) && (is_single || seen.insert(key.clone())) {
            targets.push((key, row));
        }
    }
    if targets.first().is_some_and(|(key, _)| !key.is_empty()) {
        context.lock_all(targets.iter().map(|(key, _)| key))?;
    }
    Ok(targets)
}

fn run_update(update: &Update, context: &mut Context) -> Result<Written> {
    context.refuse_if_read_only("UPDATE")?;
    let width = update.table.columns.len();
    let targets = targets(&update.source, width, context)?;
    let written = match context.statement.run.collects_first {
        true => in_turn(&targets, context, |rows, context| update_rows(update, rows, context))?,
        false => update_rows(update, &targets, context)?,
    };
    let tag = format!("UPDATE {}", written.len());
    Ok(Written { rows: if update.returning.is_empty() { Vec::new() } else { written }, tag })
}

/// Returns what RETURNING asks for, for each row that no trigger left out.
fn update_rows(
    update: &Update,
    targets: &[(Bytes, Row)],
    context: &mut Context,
) -> Result<Vec<Row>> {
    let width = update.table.columns.len();
    let mut changes = Vec::with_capacity(targets.len());
    for (key, row) in targets {
        context.burn(4)?;
        let mut new = row[..width].to_vec();
        assign(&update.assignments, row, &mut new, context)?;
        changes.push(Change { key: key.clone(), old: row[..width].to_vec(), new });
    }
    let written = update.writer.update(changes, &set_columns(&update.assignments), context)?;
    let mut returned = Vec::with_capacity(written.len());
    for (change, (_, row)) in written.into_iter().zip(targets) {
        let Some(Change { mut new, .. }) = change else { continue };
        new.extend_from_slice(if update.returning.is_empty() { &[] } else { &row[width..] });
        returned.push(evaluate_all(&update.returning, &new, context)?);
    }
    Ok(returned)
}

fn run_delete(delete: &Delete, context: &mut Context) -> Result<Written> {
    context.refuse_if_read_only("DELETE")?;
    let width = delete.table.columns.len();
    let targets = targets(&delete.source, width, context)?;
    let (mut rows, mut count) = (Vec::new(), 0_usize);
    for (key, row) in targets {
        context.burn(4)?;
        if !delete.writer.delete(&key, &row[..width], context)? {
            continue;
        }
        count += 1;
        if !delete.returning.is_empty() {
            rows.push(evaluate_all(&delete.returning, &row, context)?);
        }
    }
    Ok(Written { rows, tag: format!("DELETE {count}") })
}
