//! Members: the rows of a subquery, in a map for `values IN (SELECT …)`.

use std::sync::Arc;

use sql_types::value::datum::Datum;

use super::evaluate::compare_rows;
use super::row_map::{Contents, Filled, RowMap};
use super::{RowSpool, SpooledRows};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Comparison, Expr, Matching};

pub(crate) struct Members {
    rows: RowMap,
    /// The other rows, which have a NULL and may leave the answer open.
    with_null: RowSpool,
}

/// For values without NULL.
pub(super) fn is_member(
    values: &[Datum],
    subquery: usize,
    rows: &Arc<RowSpool>,
    context: &mut Context,
) -> Result<Datum> {
    if !context.statement.run.members.contains_key(&subquery) {
        let members = Members::of(rows, values.len(), context)?;
        context.statement.run.members.insert(subquery, Arc::new(members));
    }
    let members = context.statement.run.members[&subquery].clone();
    if members.rows.first(values)?.is_some() {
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
    fn of(rows: &Arc<RowSpool>, width: usize, context: &mut Context) -> Result<Self> {
        let mut with_null = RowSpool::default();
        for row in rows.rows_from(0) {
            context.charge(1)?;
            let row = row?;
            if row.iter().any(Datum::is_null) {
                with_null.push(row, context)?;
            }
        }
        let keys = Vec::from_iter((0..width).map(Expr::Column));
        // The subquery's own rows stay in memory too.
        let (matching, bytes) = (Matching::Existence, context.work_memory() / 2);
        let contents = Contents { keys: &keys, matching, wanted: None, bytes };
        let filled = Filled::of(Box::new(SpooledRows::new(rows.clone(), 0)), contents, context)?;
        Ok(Self { rows: filled.into_map(context)?, with_null })
    }
}
