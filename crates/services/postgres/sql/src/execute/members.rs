//! Members: the rows of a subquery, sorted for `values IN (SELECT …)`.

use std::sync::Arc;

use sql_types::value::datum::Datum;

use super::RowSpool;
use super::evaluate::compare_rows;
use super::sorted_rows::SortedRows;
use super::sorter::{Keep, RowOrder, Sorter};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::Comparison;

pub(crate) struct Members {
    rows: SortedRows,
    /// The other rows, which have a NULL and may leave the answer open.
    with_null: RowSpool,
}

/// For values without NULL.
pub(super) fn is_member(
    values: &[Datum],
    subquery: usize,
    rows: &RowSpool,
    context: &mut Context,
) -> Result<Datum> {
    if !context.statement.run.members.contains_key(&subquery) {
        let members = Members::of(rows, values.len(), context)?;
        context.statement.run.members.insert(subquery, Arc::new(members));
    }
    let members = context.statement.run.members[&subquery].clone();
    if members.rows.find(values)?.is_some() {
        return Ok(Datum::Bool(true));
    }
    for row in members.with_null.rows_from(0) {
        context.charge(1)?;
        if compare_rows(Comparison::Equal, values, &row?).is_null() {
            return Ok(Datum::Null);
        }
    }
    Ok(Datum::Bool(false))
}

impl Members {
    fn of(rows: &RowSpool, width: usize, context: &mut Context) -> Result<Self> {
        // The subquery's own rows stay in memory too.
        let budget = context.work_memory() / 2;
        let mut sorter = Sorter::new(RowOrder::ascending(0..width), Keep::Unique, budget);
        let mut with_null = RowSpool::default();
        for row in rows.rows_from(0) {
            context.charge(1)?;
            let row = row?;
            match row.iter().any(Datum::is_null) {
                true => with_null.push(row, context)?,
                false => sorter.push(row, context)?,
            }
        }
        Ok(Self { rows: SortedRows::of(sorter, width, context)?, with_null })
    }
}
