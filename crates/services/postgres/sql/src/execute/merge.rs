//! MERGE. All rows are found before the first one is written.

use bytes::Bytes;
use sql_syntax::tree::MergeMatch;
use sql_transactions::{KeySet, LockMode, Phase};
use sql_types::error::{Error, state};
use sql_types::value::datum::Datum;

use super::writes::{Written, assign, returned_row, set_columns, versions};
use super::{Row, RowSpool, evaluate_all, is_true, open as open_node};
use crate::catalog::TriggerEvent;
use crate::context::{ChangedRows, Context};
use crate::outcome::Result;
use crate::plan::{Merge, MergeStep};
use crate::write::{Change, Queue, check_policies};

/// What a step has done to a row of the table.
struct Outcome {
    action: &'static str,
    old: Option<Row>,
    new: Option<Row>,
}

pub(super) fn run(merge: &Merge, context: &mut Context) -> Result<Written> {
    context.check_writable(&merge.table, "MERGE")?;
    let mut source = open_node(&merge.source, context)?;
    let mut rows = Queue::default();
    let mut changed = ChangedRows::new(LockMode::Exclusive, &context.locker());
    while let Some(row) = source.next(context)? {
        context.charge(1)?;
        // The row of a view has an empty key: its triggers write.
        if let Some(key) = key_of(merge, &row).filter(|key| !key.is_empty()) {
            changed.add(&key, &mut context.locker());
        }
        rows.add(row, context)?;
    }
    drop(source);
    context.locker().lock_changed(changed)?;
    let (mut seen, mut count, mut returned) = (KeySet::default(), 0_usize, RowSpool::default());
    for (number, row) in rows.into_items().enumerate() {
        let mut row = row?;
        context.charge(4)?;
        context.report(Phase::Writing, number);
        let step = step_for(merge, &row, context)?;
        let Some(Outcome { action, old, new }) = apply(merge, step, &row, &mut seen, context)?
        else {
            continue;
        };
        count += 1;
        if !merge.returning.values.is_empty() {
            let versions = versions(&merge.returning, old.as_deref(), new.as_deref());
            row[merge.from..]
                .iter_mut()
                .zip(new.into_iter().flatten())
                .for_each(|(to, it)| *to = it);
            row.push(Datum::text(action));
            returned.push(returned_row(&merge.returning, row, versions, context)?, context)?;
        }
    }
    Ok(Written { rows: returned, tag: format!("MERGE {count}") })
}

/// `None` if no row of the table has matched.
fn key_of(merge: &Merge, row: &[Datum]) -> Option<Bytes> {
    match &row[merge.from + merge.table.columns.len()] {
        Datum::Bytes(key) => Some(Bytes::copy_from_slice(key)),
        _ => None,
    }
}

/// That of the first clause that fits a row of the join.
fn step_for<'m>(merge: &'m Merge, row: &[Datum], context: &mut Context) -> Result<&'m MergeStep> {
    let kind = match merge.source_mark {
        _ if row[merge.from + merge.table.columns.len()].is_null() => {
            MergeMatch::NotMatchedByTarget
        }
        Some(mark) if row[mark].is_null() => MergeMatch::NotMatchedBySource,
        _ => MergeMatch::Matched,
    };
    for clause in merge.clauses.iter().filter(|clause| clause.kind == kind) {
        if clause.condition.as_ref().map_or(Ok(true), |it| is_true(it, row, context))? {
            return Ok(&clause.step);
        }
    }
    Ok(&MergeStep::Nothing)
}

/// `None` if nothing is written.
fn apply(
    merge: &Merge,
    step: &MergeStep,
    row: &[Datum],
    seen: &mut KeySet,
    context: &mut Context,
) -> Result<Option<Outcome>> {
    let (Merge { writer, checks, .. }, width) = (merge, merge.table.columns.len());
    let old = row[merge.from..merge.from + width].to_vec();
    Ok(match (step, key_of(merge, row)) {
        (MergeStep::Insert(values), _) => {
            let new = evaluate_all(values, row, context)?;
            let new = writer.insert_checked(new, &checks.inserted, context)?;
            new.map(|new| Outcome { action: "INSERT", old: None, new: Some(new) })
        }
        (MergeStep::Nothing, _) | (_, None) => None,
        (_, Some(key))
            if !key.is_empty()
                && (context.is_written_now(&key)? || !context.add_new_key(seen, &key)?) =>
        {
            let message = "MERGE command cannot affect row a second time";
            let hint = "Ensure that not more than one source row matches any one target row.";
            return Err(Error::new(state::CARDINALITY_VIOLATION, message).hint(hint).into());
        }
        (MergeStep::Delete, Some(key)) => {
            check_policies(&checks.before_delete, &old, context)?;
            let is_deleted = writer.delete(&key, &old, context)?;
            is_deleted.then_some(Outcome { action: "DELETE", old: Some(old), new: None })
        }
        (MergeStep::Update(assignments), Some(key)) => {
            check_policies(&checks.before_update, &old, context)?;
            let mut new = old.clone();
            assign(assignments, row, &mut new, context)?;
            let kept = merge.returning.versions.map(|_| old.clone());
            let (change, set) = (Change::new(key, old, new), set_columns(assignments));
            let new = writer.update_one(change, &set, &checks.updated, context)?;
            new.map(|new| Outcome { action: "UPDATE", old: kept, new: Some(new) })
        }
    })
}

/// Fires the triggers that do not ask for each row, one event after the other.
pub(super) fn fire_for_statement(
    merge: &Merge,
    is_before: bool,
    context: &mut Context,
) -> Result<()> {
    let mut set = Vec::new();
    let mut events = [None; 3];
    for clause in &merge.clauses {
        match &clause.step {
            MergeStep::Insert(_) => events[0] = Some(TriggerEvent::Insert),
            MergeStep::Update(assignments) => {
                events[1] = Some(TriggerEvent::Update);
                set.extend(set_columns(assignments));
            }
            MergeStep::Delete => events[2] = Some(TriggerEvent::Delete),
            MergeStep::Nothing => {}
        }
    }
    if !is_before {
        events.reverse();
    }
    let mut events = events.into_iter().flatten();
    events.try_for_each(|event| merge.writer.fire_for_statement(event, is_before, &set, context))
}
