//! Members: the rows of a subquery, sorted for `values IN (SELECT …)`.

use std::sync::Arc;

use sql_types::value::datum::Datum;

use super::RowSpool;
use super::sorted_rows::SortedRows;
use super::sorter::{Keep, RowOrder, Sorter};
use crate::context::Context;
use crate::outcome::Result;

pub(crate) struct Members {
    rows: SortedRows,
    /// Some row has a NULL, which may leave the answer open.
    has_null: bool,
}

/// For values without NULL. `None` if the rows have to be compared.
pub(super) fn is_member(
    values: &[Datum],
    subquery: usize,
    rows: &RowSpool,
    context: &mut Context,
) -> Result<Option<Datum>> {
    if !context.statement.run.members.contains_key(&subquery) {
        let members = Members::of(rows, values.len(), context)?;
        context.statement.run.members.insert(subquery, Arc::new(members));
    }
    let members = &context.statement.run.members[&subquery];
    Ok(match (members.rows.find(values)?, members.has_null) {
        (Some(_), _) => Some(Datum::Bool(true)),
        (None, false) => Some(Datum::Bool(false)),
        (None, true) => (values.len() == 1).then_some(Datum::Null),
    })
}

impl Members {
    fn of(rows: &RowSpool, width: usize, context: &mut Context) -> Result<Self> {
        // The subquery's own rows stay in memory too.
        let budget = context.work_memory() / 2;
        let mut sorter = Sorter::new(RowOrder::ascending(0..width), Keep::Unique, budget);
        let mut has_null = false;
        for row in rows.rows_from(0) {
            context.burn(1)?;
            let row = row?;
            has_null |= row.iter().any(Datum::is_null);
            sorter.push(row, context)?;
        }
        Ok(Self { rows: SortedRows::of(sorter, width, context)?, has_null })
    }
}
