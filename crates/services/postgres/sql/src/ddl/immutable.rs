//! Immutable expressions: those of indexes, generated columns and partition keys.
//!
//! New ones must not depend on the session (`bind::dependence`). Stored ones that do still work:
//! queries pass such indexes by.

use sql_syntax::tree as ast;
use sql_types::error::Error;
use sql_types::value::data_type::DataType;

use crate::SqlState;
use crate::bind::definitions::{Site, bind_stored, stored_expression};
use crate::bind::{Dependence, bind_indexes, bind_over};
use crate::catalog::{Index, Relation};
use crate::context::Context;
use crate::outcome::Result;
use crate::write::named_columns;

pub(super) const OF_INDEX: &str = "functions in index expression must be marked IMMUTABLE";

/// The text that is stored for an expression over a table. `refusal` says that it is not immutable.
pub(super) fn stored(
    context: &mut Context,
    table: &Relation,
    expr: &ast::Expr,
    data_type: DataType,
    refusal: &str,
) -> Result<String> {
    // Mistakes are reported as the client wrote them.
    bind_over(context, expr, &named_columns(table), data_type)?;
    super::whole_rows::admit(context, table, expr)?;
    let text = stored_expression(context, Site::Row(table, data_type), expr)?;
    let bound = bind_stored(context, table, &text, data_type)?;
    match Dependence::of(context, [&bound])? {
        Dependence::Session => Err(not_immutable(refusal).into()),
        Dependence::Nothing | Dependence::SearchLanguage => Ok(text),
    }
}

/// Refuses a column's new type if an index would depend on the session from then on.
pub(super) fn keep_indexes(context: &mut Context, old: &Relation, new: &Relation) -> Result<()> {
    // A copy forgets what was bound over the old types.
    let new = new.clone();
    bind_indexes(context, old)?;
    bind_indexes(context, &new)?;
    let varies = |table: &Relation, index: &Index| {
        index.indexed(table).is_some_and(|known| known.dependence == Dependence::Session)
    };
    let mut pairs = old.indexes.iter().zip(&new.indexes);
    match pairs.any(|(before, after)| !varies(old, before) && varies(&new, after)) {
        true => Err(not_immutable(OF_INDEX).into()),
        false => Ok(()),
    }
}

fn not_immutable(message: &str) -> Error {
    Error::new(SqlState("42P17"), message).hint(
        "Its value must not depend on the clock, on tables, or on settings such as TimeZone. Name \
         the zone, as in (at AT TIME ZONE 'UTC')::date.",
    )
}
