//! INSERT, UPDATE and DELETE.
//!
//! All rows are found before the first one is written, so that a statement never meets its own.
//! Subqueries that run between the writes, as in RETURNING, read the rows as they were before.
//! Volatile functions of users do see them: their statement computes and writes row by row.
//! The rows that were found, and those that RETURNING gives, spill.

use bytes::Bytes;
use mutants::Threshold;
use sql_transactions::{Check, KeySet, LockMode, Phase};
use sql_types::error::state;
use sql_types::value::datum::Datum;
use sql_types::work::footprint;

use super::{Row, RowSpool, arbiters, evaluate, evaluate_all, is_true, merge, open as open_node};
use crate::catalog::TriggerEvent;
use crate::context::{ChangedRows, Context};
use crate::outcome::{Result, refuse};
use crate::plan::{
    Delete, Expr, Insert, Merge, MergeStep, Node, OnConflict, PlanKind, Returning, Update,
};
use crate::write::{
    Change, Queue, Window, check_policies, in_turn, next_version, prefetch_rows, written_xmin,
};

/// Of the rows that a DELETE has found. Beyond it, only their keys are kept.
const KEPT_TARGET_BYTES: usize = 1 << 20;

pub(crate) struct Written {
    /// What RETURNING asks for.
    pub(crate) rows: RowSpool,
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
        context.locker().reserve_wanted()?;
        context.depend_on_resolved(Some(table.oid))?;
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
            let rows = RowSpool::default().fill(open_node(root, context)?.as_mut(), context)?;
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
        PlanKind::Insert(Insert { checks, .. })
        | PlanKind::Update(Update { checks, .. })
        | PlanKind::Merge(Merge { checks, .. })
            if checks.conditions().any(reads) =>
        {
            true
        }
        PlanKind::Insert(insert) => {
            let update = insert.conflict.as_ref().and_then(|conflict| conflict.update.as_ref());
            insert.returning.values.iter().any(reads)
                || update.is_some_and(|update| {
                    any_reads(&update.assignments) || update.condition.iter().any(reads)
                })
        }
        PlanKind::Update(Update { returning, .. }) | PlanKind::Delete(Delete { returning, .. }) => {
            returning.values.iter().any(reads)
        }
        PlanKind::Merge(merge) if merge.returning.values.iter().any(reads) => true,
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
    context.check_writable(&insert.table, "INSERT")?;
    if let Node::Values(rows) = &*insert.source {
        context.sequences.expect_rows(rows.len());
    }
    let mut source = open_node(&insert.source, context)?;
    if !context.statement.run.collects_first {
        source = Box::new(RowSpool::default().fill(source.as_mut(), context)?.into_rows());
    }
    let mut of_run = None;
    if let Some(conflict) = &insert.conflict {
        of_run = arbiters::of_run(conflict, &insert.table, context)?;
        context.note_upsert();
    }
    context.statement.run.notes_written |=
        insert.conflict.as_ref().is_some_and(|on| on.update.is_some());
    let (mut count, mut returned) = (0_u64, RowSpool::default());
    let mut changed = ChangedRows::new(LockMode::Exclusive, &context.locker());
    // Rows that are computed in turn cannot be read early.
    let mut window = Window::new(!context.statement.run.collects_first, context);
    let announce = |rows: &[Row], context: &Context| insert.writer.prefetch_new(rows, context);
    for number in 0.. {
        let Some(row) = window.next(|it| source.next(it), announce, context)? else { break };
        context.charge(4)?;
        context.report(Phase::Writing, number);
        let written = match of_run.as_ref().or(insert.conflict.as_ref()) {
            Some(conflict) => upsert(insert, conflict, row, &mut changed, context)?,
            None => insert
                .writer
                .insert_checked(row, &insert.checks.inserted, context)?
                .map(Inserted::new),
        };
        let Some(Inserted { row: mut written, old, version }) = written else { continue };
        count += 1;
        if !insert.returning.values.is_empty() {
            let partition = insert.writer.partition_of(&written, context)?;
            let versions = versions(&insert.returning, old.as_deref(), Some(&written));
            written.push(Datum::Int(i64::from(old.is_some())));
            if insert.with_xmin {
                let xmin = written_xmin(&insert.table, &written, version, context)?;
                written.push(Datum::Int(xmin.into()));
            }
            written.extend(partition.map(|oid| Datum::Int(oid.into())));
            returned.push(returned_row(&insert.returning, written, versions, context)?, context)?;
        }
    }
    Ok(Written { rows: returned, tag: format!("INSERT 0 {count}") })
}

/// A row that an INSERT has written.
struct Inserted {
    row: Row,
    /// `None` if no row was there. It is empty unless RETURNING may ask for it.
    old: Option<Row>,
    /// Of a row that was there, if RETURNING may ask for it.
    version: Option<u32>,
}

impl Inserted {
    fn new(row: Row) -> Self {
        Self { row, old: None, version: None }
    }
}

/// Inserts a row, or does what ON CONFLICT says. Returns what was written, if anything.
fn upsert(
    Insert { writer, checks, with_xmin, returning, .. }: &Insert,
    conflict: &OnConflict,
    row: Row,
    changed: &mut ChangedRows,
    context: &mut Context,
) -> Result<Option<Inserted>> {
    let Some(row) = writer.prepared(row, context)? else { return Ok(None) };
    check_policies(&checks.inserted, &row, context)?;
    // An insert checks its keys again under their locks, and an update depends on its row.
    let find = |context: &mut Context| writer.find_conflict(&row, &conflict.indexes, context);
    let Some((key, old)) = context.only_looking(find)? else {
        return writer.insert_prepared(row, None, context).map(|row| Some(Inserted::new(row)));
    };
    let Some(update) = &conflict.update else {
        return context.locker().await_change(&key).map(|()| None);
    };
    if context.is_written_now(&key)? {
        let message = "ON CONFLICT DO UPDATE command cannot affect row a second time";
        return refuse(state::CARDINALITY_VIOLATION, message);
    }
    context.locker().lock_next(changed, &key)?;
    context.transaction()?.depend_on_row(&key);
    // Before WHERE, which must not see a hidden row.
    check_policies(&checks.before_update, &old, context)?;
    let mut both = old.clone();
    both.extend(row);
    if *with_xmin {
        both.push(Datum::Int(writer.xmin_at(&key, context)?.into()));
    }
    if let Some(condition) = &update.condition
        && !is_true(condition, &both, context)?
    {
        return Ok(None);
    }
    let mut new = old.clone();
    assign(&update.assignments, &both, &mut new, context)?;
    let set = set_columns(&update.assignments);
    let version = if *with_xmin { next_version(&key, context)? } else { None };
    let kept = if returning.versions.is_some() { old.clone() } else { Row::new() };
    let mut change = Change::new(key, old, new);
    change.version = version;
    let written = writer.update_one(change, &set, &checks.updated, context)?;
    Ok(written.map(|row| Inserted { row, old: Some(kept), version }))
}

/// The old row and the new one, if RETURNING needs them. A last column is true if the row exists.
/// The one that is missing has only NULLs.
pub(super) fn versions(returning: &Returning, old: Option<&[Datum]>, new: Option<&[Datum]>) -> Row {
    let Some(known) = old.or(new).filter(|_| returning.versions.is_some()) else {
        return Row::new();
    };
    let version = |row: Option<&[Datum]>| match row {
        Some(row) => [row, &[Datum::Bool(true)]].concat(),
        None => vec![Datum::Null; known.len() + 1],
    };
    [version(old), version(new)].concat()
}

/// Computes RETURNING over a written row and its [`versions`].
pub(super) fn returned_row(
    returning: &Returning,
    mut row: Row,
    versions: Row,
    context: &mut Context,
) -> Result<Row> {
    if let Some(start) = returning.versions {
        assert_eq!(row.len(), start, "the row has the columns that RETURNING was bound over");
        row.extend(versions);
    }
    evaluate_all(&returning.values, &row, context)
}

pub(super) fn set_columns(assignments: &[(usize, Expr)]) -> Vec<usize> {
    assignments.iter().map(|(column, _)| *column).collect()
}

/// If the first value is an [`Expr::Let`], all values can use its operands.
pub(super) fn assign(
    assignments: &[(usize, Expr)],
    source: &[Datum],
    target: &mut Row,
    context: &mut Context,
) -> Result<()> {
    if let [(column, Expr::Let { operands, body }), others @ ..] = assignments {
        return super::evaluate::with_operands(operands, source, context, |context| {
            target[*column] = evaluate(body, source, context)?;
            assign_each(others, source, target, context)
        });
    }
    assign_each(assignments, source, target, context)
}

fn assign_each(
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

/// A row that a statement writes: its key, and its columns with what was joined.
type Target = (Bytes, Row);

fn finds_rows_once(source: &Node) -> bool {
    match source.unmeasured() {
        Node::Join(join) => join.kind.is_filter() && finds_rows_once(&join.left),
        source => matches!(source, Node::Scan(_)),
    }
}

/// Each row once. They are locked or reserved. Once the rows exceed `room` bytes, the further ones
/// are empty.
fn targets(
    source: &std::sync::Arc<Node>,
    width: usize,
    mut room: Option<usize>,
    mut changed: ChangedRows,
    context: &mut Context,
) -> Result<Queue<Target>> {
    let mut rows = open_node(source, context)?;
    let may_retry = !finds_rows_once(source);
    let (mut targets, mut seen) = (Queue::default(), KeySet::default());
    while let Some(row) = rows.next(context)? {
        context.charge(1)?;
        let Datum::Bytes(key) = &row[width] else { continue };
        let key = Bytes::copy_from_slice(key);
        // The row of a view has no key: its triggers write.
        if !key.is_empty() {
            // Of several parts of a statement, the first one writes a row.
            if context.is_written_now(&key)?
                || (may_retry && !context.add_new_key(&mut seen, &key)?)
            {
                continue;
            }
            changed.add(&key, &mut context.locker());
        }
        room = room.map(|room| room.saturating_sub(footprint(&row)));
        targets.add((key, if room == Some(0) { Row::new() } else { row }), context)?;
    }
    context.locker().lock_changed(changed)?;
    Ok(targets)
}

/// The rows that no trigger has left out: their number, and what RETURNING asks for.
#[derive(Default)]
struct Updated {
    count: usize,
    rows: RowSpool,
}

fn run_update(update: &Update, context: &mut Context) -> Result<Written> {
    context.check_writable(&update.table, "UPDATE")?;
    let changed = ChangedRows::new(LockMode::Exclusive, &context.locker());
    let targets = targets(&update.source, update.table.columns.len(), None, changed, context)?;
    let mut updated = Updated::default();
    match context.statement.run.collects_first {
        true => {
            updated = in_turn(targets, context, |rows, updated, context| {
                update_rows(update, rows, updated, context)
            })?;
        }
        false => update_rows(update, targets, &mut updated, context)?,
    }
    // A table of one row, such as a counter, is updated like this all the time.
    if !update.has_where && updated.count > 1 {
        context.note_loss("UPDATE", &update.table, " without WHERE");
    }
    Ok(Written { rows: updated.rows, tag: format!("UPDATE {}", updated.count) })
}

fn update_rows(
    update: &Update,
    targets: Queue<Target>,
    updated: &mut Updated,
    context: &mut Context,
) -> Result<()> {
    let (width, mut changes) = (update.table.columns.len(), Queue::default());
    for target in targets.into_items() {
        let (key, mut row) = target?;
        context.charge(4)?;
        let mut new = row[..width].to_vec();
        assign(&update.assignments, &row, &mut new, context)?;
        let joined =
            if update.returning.values.is_empty() { Row::new() } else { row.split_off(width) };
        row.truncate(width);
        let mut change = Change::new(key, row, new);
        change.joined = joined;
        if update.returns_xmin {
            change.return_xmin(context)?;
        }
        changes.add(change, context)?;
    }
    let written = update.writer.update(
        changes,
        &set_columns(&update.assignments),
        &update.checks.updated,
        context,
    )?;
    updated.count += written.len();
    if update.returning.values.is_empty() {
        return Ok(());
    }
    for change in written.into_items() {
        let mut change = change?;
        context.charge(1)?;
        if update.returns_xmin {
            change.joined[1] = Datum::Int(update.writer.xmin_after(&change, context)?.into());
        }
        let Change { old, mut new, joined, .. } = change;
        let versions = versions(&update.returning, Some(&old), Some(&new));
        let partition = update.writer.partition_of(&new, context)?;
        new.extend(joined);
        if let Some((at, oid)) = update.partition.zip(partition) {
            new[at] = Datum::Int(oid.into());
        }
        updated.rows.push(returned_row(&update.returning, new, versions, context)?, context)?;
    }
    Ok(())
}

fn run_delete(delete: &Delete, context: &mut Context) -> Result<Written> {
    context.check_writable(&delete.table, "DELETE")?;
    context.transaction.deletes = true;
    let width = delete.table.columns.len();
    // A DELETE must not need as much temporary space as it frees. So it reads its rows again,
    // unless code of users could change them meanwhile.
    let may_read_again = delete.returning.values.is_empty()
        && !context.statement.run.collects_first
        && delete.writer.is_plain();
    let room = may_read_again.then(|| Threshold::SpooledBytes.of(KEPT_TARGET_BYTES));
    let mut changed = ChangedRows::new(LockMode::WithKeys, &context.locker());
    if context.statement.run.collects_first || !delete.writer.is_plain() {
        changed = changed.before_code();
    }
    let targets = targets(&delete.source, width, room, changed, context)?;
    let (mut rows, mut count) = (RowSpool::default(), 0_usize);
    let (mut window, mut targets) = (Window::new(true, context), targets.into_items());
    let announce = |all: &[Target], context: &Context| {
        prefetch_rows(all.iter().map(|(key, _)| key.clone()), context);
    };
    for number in 0.. {
        let next = window.next(|_| targets.next().transpose(), announce, context)?;
        let Some((key, mut row)) = next else { break };
        if row.is_empty() {
            let Some(stored) = context.get(&key, Check::AtCommit)? else { continue };
            row = delete.writer.decoded(&key, &stored, context)?;
        }
        context.charge(4)?;
        context.report(Phase::Writing, number);
        if !delete.writer.delete(&key, &row[..width], context)? {
            continue;
        }
        count += 1;
        if !delete.returning.values.is_empty() {
            let versions = versions(&delete.returning, Some(&row[..width]), None);
            rows.push(returned_row(&delete.returning, row, versions, context)?, context)?;
        }
    }
    if !delete.has_where && count > 0 {
        context.note_loss("DELETE FROM", &delete.table, " without WHERE");
    }
    Ok(Written { rows, tag: format!("DELETE {count}") })
}
