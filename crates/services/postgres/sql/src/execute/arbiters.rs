//! Arbiters: the unique indexes of ON CONFLICT, if its condition has parameters.
//!
//! Object mappers send the constants of `on conflict (…) where …` as parameters. Their values
//! decide which partial indexes have all rows that meet the condition.

use sql_types::error::{Error, state};

use super::evaluate;
use crate::catalog::Relation;
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Expr, OnConflict};

pub(crate) fn no_arbiter() -> Error {
    let message =
        "there is no unique or exclusion constraint matching the ON CONFLICT specification";
    Error::new(state::INVALID_COLUMN_REFERENCE, message)
}

/// The clause with the indexes of this run. `None` if all runs have the same.
pub(super) fn of_run(
    conflict: &OnConflict,
    table: &Relation,
    context: &mut Context,
) -> Result<Option<OnConflict>> {
    let Some(mut condition) = conflict.open_condition.clone() else { return Ok(None) };
    put_values(&mut condition, context)?;
    let mut conditions = Vec::new();
    condition.conjuncts(&mut conditions);
    let candidates = table.indexes.iter().filter(|index| conflict.indexes.contains(&index.oid));
    let complete =
        candidates.filter(|index| index.predicate.is_none() || index.has_all(table, &conditions));
    let indexes: Vec<u32> = complete.map(|index| index.oid).collect();
    if indexes.is_empty() {
        return Err(no_arbiter().into());
    }
    Ok(Some(OnConflict { indexes, ..conflict.clone() }))
}

fn put_values(expr: &mut Expr, context: &mut Context) -> Result<()> {
    if expr.is_fixed() && expr.has_parameter() {
        *expr = Expr::Constant(evaluate(expr, &[], context)?);
    }
    expr.children_mut().into_iter().try_for_each(|child| put_values(child, context))
}
