//! MERGE. All rows are found before the first one is written.

use bytes::Bytes;
use sql_transactions::{KeySet, Phase};
use sql_types::error::{Error, state};
use sql_types::value::datum::Datum;

use super::writes::{Written, assign, set_columns};
use super::{RowSpool, evaluate_all, is_true, open as open_node};
use crate::catalog::TriggerEvent;
use crate::context::{ChangedRows, Context};
use crate::outcome::Result;
use crate::plan::{Merge, MergeStep};
use crate::write::{Change, Queue, check_policies};

pub(super) fn run(merge: &Merge, context: &mut Context) -> Result<Written> {
    context.check_writable(&merge.table, "MERGE")?;
    let (width, mut seen, mut count) = (merge.table.columns.len(), KeySet::default(), 0_usize);
    let key = |row: &[Datum]| match &row[merge.from + width] {
        Datum::Bytes(key) => Some(Bytes::copy_from_slice(key)),
        _ => None,
    };
    let mut source = open_node(&merge.source, context)?;
    let (mut rows, mut changed) = (
        Queue::default(),
        ChangedRows::new(sql_transactions::LockMode::Exclusive, &context.locker()),
    );
    while let Some(row) = source.next(context)? {
        context.charge(1)?;
        key(&row).iter().for_each(|key| changed.add(key, &mut context.locker()));
        rows.add(row, context)?;
    }
    drop(source);
    context.locker().lock_changed(changed)?;
    for (number, row) in rows.into_items().enumerate() {
        let row = row?;
        context.charge(4)?;
        context.report(Phase::Writing, number);
        let key = key(&row);
        let mut step = &MergeStep::Nothing;
        for clause in merge.clauses.iter().filter(|clause| clause.is_for(key.is_some())) {
            if is_true(clause.condition(), &row, context)? {
                step = &clause.step;
                break;
            }
        }
        let old = row[merge.from..merge.from + width].to_vec();
        let is_written = match (step, key) {
            (MergeStep::Insert(values), _) => {
                let new = evaluate_all(values, &row, context)?;
                merge.writer.insert_checked(new, &merge.checks.inserted, context)?.is_some()
            }
            (MergeStep::Nothing, _) | (_, None) => false,
            (_, Some(key)) if !context.add_new_key(&mut seen, &key)? => {
                let message = "MERGE command cannot affect row a second time";
                let hint = "Ensure that not more than one source row matches any one target row.";
                return Err(Error::new(state::CARDINALITY_VIOLATION, message).hint(hint).into());
            }
            (MergeStep::Delete, Some(key)) => {
                check_policies(&merge.checks.before_delete, &old, context)?;
                merge.writer.delete(&key, &old, context)?
            }
            (MergeStep::Update(assignments), Some(key)) => {
                check_policies(&merge.checks.before_update, &old, context)?;
                let mut new = old.clone();
                assign(assignments, &row, &mut new, context)?;
                let set = set_columns(assignments);
                merge
                    .writer
                    .update_one(Change::new(key, old, new), &set, &merge.checks.updated, context)?
                    .is_some()
            }
        };
        count += usize::from(is_written);
    }
    Ok(Written { rows: RowSpool::default(), tag: format!("MERGE {count}") })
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
