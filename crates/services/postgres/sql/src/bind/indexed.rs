//! What indexes are over, for queries that could use them.

use super::definitions::{bind_stored, typed_stored, unless_wrong};
use super::scope::{NamedColumns, Scope};
use super::{Binder, Dependence, Typed};
use crate::catalog::{Index, Relation};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::outcome::Result;
use crate::plan::Expr;
use crate::plan::indexed::Indexed;
use sql_syntax::tree as ast;
use sql_types::value::data_type::DataType;

/// Binds an expression over the columns of a table, with its type.
pub(crate) fn typed_over(
    context: &mut Context,
    expr: &ast::Expr,
    columns: &(impl NamedColumns + ?Sized),
) -> Result<Typed> {
    let mut binder = Binder::of_kept(context);
    binder.scopes.push(Scope::of_columns(None, columns));
    binder.expression(expr)
}

/// Binds the expressions and predicates of a table's indexes, once for each version of it.
pub(crate) fn bind_indexes(context: &mut Context, table: &Relation) -> Result<()> {
    for index in table.stored_indexes().filter(|index| !index.is_plain() && !index.bound.is_set()) {
        index.bound.set(context.bind_for_all(table, |context| indexed(context, table, index))?);
    }
    Ok(())
}

/// Names the indexes of a table that queries pass by, so that an operator can replace them.
pub(super) fn report_unused(context: &Context, table: &Relation) {
    for index in &table.indexes {
        if index.bound.get::<Indexed>().is_some_and(|known| known.dependence == Dependence::Session)
        {
            context.outside.unused_index(&context.database, &index.name);
        }
    }
}

/// Computes the arrays and casts of constants that stored text has, and a query has not.
pub(super) fn fold_constants(context: &mut Context, expr: &mut Expr) -> Result<()> {
    expr.children_mut().into_iter().try_for_each(|child| fold_constants(context, child))?;
    if matches!(expr, Expr::Array { .. } | Expr::Cast { .. })
        && expr.children().iter().all(|child| matches!(child, Expr::Constant(_)))
        && Dependence::of(context, [&*expr])? == Dependence::Nothing
        && let Some(value) = unless_wrong(evaluate(expr, &[], context))?
    {
        *expr = Expr::Constant(value);
    }
    Ok(())
}

fn indexed(context: &mut Context, table: &Relation, index: &Index) -> Result<Indexed> {
    let mut keys = Vec::with_capacity(index.keys.len());
    for key in &index.keys {
        let (value, kind) = match (&key.expression, key.column) {
            (Some(text), _) => {
                let typed = typed_stored(context, table, text)?;
                (typed.expr, typed.data_type.oid)
            }
            (None, column) => {
                let column = column.unwrap_or(0);
                (Expr::Column(column), table.columns[column].data_type.oid)
            }
        };
        keys.push((key.stored(value), kind));
    }
    let mut predicate = Vec::new();
    if let Some(text) = &index.predicate {
        let mut condition = bind_stored(context, table, text, DataType::BOOL)?;
        fold_constants(context, &mut condition)?;
        condition.conjuncts(&mut predicate);
    }
    let dependence = Dependence::of(context, keys.iter().map(|(key, _)| key).chain(&predicate))?;
    Ok(Indexed { keys, predicate, dependence })
}
