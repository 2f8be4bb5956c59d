//! Retyped keys: foreign keys have to hold after a column on either side has changed its type.

use std::sync::Arc;

use sql_syntax::definition::{ColumnChange, TableChange};
use sql_syntax::tree::{Expr, ExprKind};
use sql_types::value::data_type::{DataType, is_integer};

use super::widening::is_wider;
use crate::catalog::{Catalog, Constraint, ConstraintKind, Relation};
use crate::context::Context;
use crate::ddl::constraints::{comparable, plain_column};
use crate::ddl::rebuild::{self, Work};
use crate::names::folded;
use crate::outcome::Result;
use crate::partitions::{leaves, tree};

/// Checks the foreign keys of a table that looked like `before`, and those that refer to it.
pub(in crate::ddl) fn prove(
    context: &mut Context,
    before: &Relation,
    changes: &[&TableChange],
) -> Result<()> {
    let catalog = context.catalog()?;
    let Some(after) = catalog.relation(before.oid) else { return Ok(()) };
    for change in changes {
        let TableChange::AlterColumn { name, change } = change else { continue };
        let ColumnChange::SetType { using, .. } = change else { continue };
        let name = folded(name);
        let kind = |table: &Relation| Some(table.columns[table.column_named(&name)?].data_type);
        let is_kept = kind(before).zip(kind(after)).is_some_and(|(from, to)| {
            using.as_ref().is_none_or(|using| is_cast_of(using, &name, from))
                && keeps_values(from, to)
        });
        for (table, constraint) in keys_with(&catalog, after, &name) {
            check_types(&catalog, &table, &constraint)?;
            if !is_kept && !constraint.not_valid {
                prove_rows(context, &table, &constraint)?;
            }
        }
    }
    Ok(())
}

/// The column itself, or its cast to a type that takes every value as it is.
fn is_cast_of(using: &Expr, column: &str, from: DataType) -> bool {
    let ExprKind::Cast { value, to, .. } = &using.kind else {
        return plain_column(using) == Some(column);
    };
    let takes_all = match to.name.builtin().filter(|_| !to.is_array) {
        Some("int4" | "int8") => is_integer(from.oid),
        Some("text") => is_integer(from.oid) || is_wider(from, DataType::TEXT),
        _ => false,
    };
    takes_all && plain_column(value) == Some(column)
}

/// Whether each value stays equal to what it was, unless it is refused.
fn keeps_values(from: DataType, to: DataType) -> bool {
    // Texts may be equal only in a nondeterministic collation.
    let keeps_equals = from.collation.is_default() || from.collation == to.collation;
    is_integer(from.oid) && is_integer(to.oid) || is_wider(from, to) && keeps_equals
}

/// The foreign keys that have a column of this table or its partitions on either side, each with
/// the table that it belongs to.
fn keys_with(
    catalog: &Catalog,
    table: &Arc<Relation>,
    column: &str,
) -> Vec<(Arc<Relation>, Constraint)> {
    let mut found = Vec::new();
    for table in tree(catalog, table) {
        let Some(place) = table.column_named(column) else { continue };
        let own = table.constraints.iter().filter(|own| !own.is_inherited);
        let own = own.map(|own| (table.clone(), own.clone()));
        found.extend(own.filter(|(_, own)| {
            matches!(&own.kind, ConstraintKind::ForeignKey(key) if key.columns.contains(&place))
        }));
        found.extend(catalog.referring(table.oid).into_iter().filter(|(_, other)| {
            matches!(&other.kind, ConstraintKind::ForeignKey(key) if key.referred.contains(&place))
        }));
    }
    found
}

fn check_types(catalog: &Catalog, table: &Relation, constraint: &Constraint) -> Result<()> {
    let ConstraintKind::ForeignKey(key) = &constraint.kind else { return Ok(()) };
    let Some(referred) = catalog.relation(key.table) else { return Ok(()) };
    key.columns.iter().zip(&key.referred).try_for_each(|(&own, &other)| {
        comparable(&constraint.name, &table.columns[own], &referred.columns[other])
    })
}

/// Proves a foreign key for all rows of its table, which its partitions may hold.
pub(in crate::ddl) fn prove_rows(
    context: &mut Context,
    table: &Arc<Relation>,
    constraint: &Constraint,
) -> Result<()> {
    if let ConstraintKind::ForeignKey(key) = &constraint.kind {
        // The lock depends on all referred rows at once.
        crate::ddl::locked_tables::lock_with_partitions(context, key.table)?;
    }
    for leaf in leaves(&*context.catalog()?, table) {
        let own = leaf.constraints.iter().filter(|own| own.name == constraint.name);
        let work = Work { new_references: own.map(|own| own.oid).collect(), ..Work::default() };
        rebuild::finish(context, &leaf, &work)?;
    }
    Ok(())
}
