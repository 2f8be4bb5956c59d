//! Whole rows in checks and indexes, as in `check (is_valid(t))`.
//!
//! The stored text names the table, so no other table can have a copy of it. The value changes with
//! the table's columns, and the entries of an index have to follow.

use sql_syntax::tree::{Expr, ExprKind};
use sql_syntax::visit::{Flow, Node};
use sql_types::error::{Error, state};

use super::constraints::Table;
use crate::catalog::{Column, Constraint, ConstraintKind, Index, Relation, stored_text};
use crate::context::Context;
use crate::outcome::Result;

/// The feature level from which all members can bind such a text.
const WHOLE_ROWS_LEVEL: u32 = 8;

/// Whether an expression over a table names its whole row.
pub(super) fn is_in(table: &Relation, expr: &Expr) -> bool {
    Node::Expr(expr).walk(&mut |node| match node {
        Node::Expr(Expr { kind: ExprKind::Star(Some(_)), .. }) => Flow::Stop,
        Node::Expr(Expr { kind: ExprKind::Column(name), .. })
            if name.last() == table.name && table.column_named(&table.name).is_none() =>
        {
            Flow::Stop
        }
        _ => Flow::Descend,
    })
}

/// As [`is_in`], for an expression that is about to be stored.
pub(super) fn admit(context: &mut Context, table: &Relation, expr: &Expr) -> Result<bool> {
    if !is_in(table, expr) {
        return Ok(false);
    }
    if table.partitioning.is_some() || table.has_children {
        let what = "A whole row in a check or index of a table with partitions or children";
        return Err(Error::unsupported(what).into());
    }
    super::require_level(context, WHOLE_ROWS_LEVEL, "a whole row in a check or index")?;
    Ok(true)
}

pub(super) fn refuse_copy_of_check(source: &Relation, constraint: &Constraint) -> Result<()> {
    match condition_with_row(source, constraint) {
        Some(_) => Err(not_convertible(source, "Constraint", &constraint.name).into()),
        None => Ok(()),
    }
}

pub(super) fn refuse_copy_of_index(source: &Relation, index: &Index) -> Result<()> {
    match is_in_index(source, index) {
        true => Err(not_convertible(source, "Index", &index.name).into()),
        false => Ok(()),
    }
}

/// Builds such indexes again if the table has other columns now. Such checks are proved again.
pub(super) fn follow_columns(before: &Relation, table: &mut Table) -> Result<()> {
    let after = &table.relation;
    let field = |(_, column): (usize, &Column)| (column.name.clone(), column.data_type);
    if before.live_columns().map(field).eq(after.live_columns().map(field)) {
        return Ok(());
    }
    let is_indexed = after.indexes.iter().any(|index| is_in_index(before, index));
    let checks = after.constraints.iter().filter_map(|one| condition_with_row(before, one));
    let checks: Vec<&str> = checks.collect();
    let is_hidden = |table: &Relation| table.column_named(&table.name).is_some();
    if (is_indexed || !checks.is_empty()) && is_hidden(after) && !is_hidden(before) {
        let what = "A column with the name of a table whose whole row is in a check or index";
        return Err(Error::unsupported(what).into());
    }
    table.work.validate |= !checks.is_empty();
    table.work.rewrite |= is_indexed;
    Ok(())
}

fn condition_with_row<'a>(table: &Relation, constraint: &'a Constraint) -> Option<&'a str> {
    let ConstraintKind::Check(check) = &constraint.kind else { return None };
    is_in_text(table, &check.condition).then_some(&check.condition)
}

fn is_in_index(table: &Relation, index: &Index) -> bool {
    let keys = index.keys.iter().filter_map(|key| key.expression.as_ref());
    keys.chain(&index.predicate).any(|text| is_in_text(table, text))
}

fn is_in_text(table: &Relation, text: &str) -> bool {
    stored_text::may_hold_name(text, &table.name)
        && stored_text::expression(text).is_ok_and(|expr| is_in(table, &expr))
}

fn not_convertible(source: &Relation, kind: &str, name: &str) -> Error {
    let table = &source.name;
    Error::new(state::FEATURE_NOT_SUPPORTED, "cannot convert whole-row table reference")
        .detail(format!("{kind} \"{name}\" contains a whole-row reference to table \"{table}\"."))
}
