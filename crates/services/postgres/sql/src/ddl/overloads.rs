//! Overloads: a new function must not take calls away from another one of its name, if rows were
//! indexed, computed, checked or placed with that one.

use sql_types::error::Error;
use sql_types::value::data_type::{DataType, oid};

use super::dependents;
use crate::bind::bind_over;
use crate::catalog::{Catalog, ConstraintKind, Relation, Routine};
use crate::context::Context;
use crate::outcome::{Fail, Result};
use crate::parser::parse_expression;
use crate::plan::Expr;
use crate::write::named_columns;

/// Refuses a function that such an expression would call. The context knows the catalog that has
/// the function.
pub(super) fn refuse_if_called(
    context: &mut Context,
    catalog: &Catalog,
    routine: &Routine,
) -> Result<()> {
    for table in catalog.relations.values() {
        for text in rules_of(table).filter(|text| dependents::calls(text, routine)) {
            let (ast, columns) = (parse_expression(text)?, named_columns(table));
            let mut bound = match bind_over(context, &ast, &columns, DataType::plain(oid::ANY)) {
                Err(Fail::Error(_)) => continue,
                bound => bound?,
            };
            let mut is_called = false;
            bound.visit(0, &mut |expr, _| {
                is_called |= matches!(expr, Expr::Program(call) if call.routine.oid == routine.oid);
            });
            if is_called {
                let what = format!("A function that would take over a call in \"{}\"", table.name);
                return Err(Error::unsupported(what)
                    .detail(format!("The table's rows rely on {text}."))
                    .hint("Give the function another name, or cast the arguments of that call.")
                    .into());
            }
        }
    }
    Ok(())
}

/// The expressions that the rows of a table have to agree with.
fn rules_of(table: &Relation) -> impl Iterator<Item = &str> {
    let generated = table.live_columns().filter(|(_, column)| column.generated);
    let generated = generated.filter_map(|(_, column)| column.default.as_deref());
    let checks = table.constraints.iter().filter_map(|constraint| match &constraint.kind {
        ConstraintKind::Check(check) => Some(check.condition.as_str()),
        ConstraintKind::ForeignKey(_) => None,
    });
    let indexes = table.indexes.iter().flat_map(|index| {
        let keys = index.keys.iter().filter_map(|key| key.expression.as_deref());
        keys.chain(index.predicate.as_deref())
    });
    let keys = table.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
    generated.chain(checks).chain(indexes).chain(keys.filter_map(|key| key.expression.as_deref()))
}
