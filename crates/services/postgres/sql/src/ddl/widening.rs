//! Widening: new types of a column under which its rows and index entries stay as they are.

use sql_types::value::data_type::{DataType, numeric_modifier, oid};

use super::expression_text::mentions;
use crate::catalog::{ConstraintKind, Relation};
use crate::context::Context;
use crate::plan::Expr;

/// Times have no more digits after the point.
const SECOND_DIGITS: i32 = 6;

/// Whether a type has the same limit as another one or a wider one, and stores its values alike.
pub(super) fn is_wider(from: DataType, to: DataType) -> bool {
    // A shorter varchar cuts off blanks.
    let is_longer = to.modifier < 0 || (0..=to.modifier).contains(&from.modifier);
    match (from.oid, to.oid) {
        _ if from == to => true,
        (oid::TEXT | oid::VARCHAR, oid::TEXT | oid::VARCHAR) | (oid::VARBIT, oid::VARBIT) => {
            is_longer
        }
        (oid::TIMESTAMP | oid::TIMESTAMPTZ | oid::TIME | oid::TIMETZ, _) if from.oid == to.oid => {
            is_longer || to.modifier >= SECOND_DIGITS
        }
        (oid::INTERVAL, oid::INTERVAL) => to.modifier < 0,
        (oid::NUMERIC, oid::NUMERIC) if from.modifier >= 0 && to.modifier < 0 => true,
        (oid::NUMERIC, oid::NUMERIC) if from.modifier >= 0 => {
            let [old, new] = [from.modifier, to.modifier].map(numeric_modifier);
            old.0 <= new.0 && old.1 == new.1
        }
        _ => false,
    }
}

/// Whether a new value is the column itself, or its cast to wider types.
pub(super) fn is_column(value: &Expr, column: usize) -> bool {
    match value {
        Expr::Cast { value, from, to, .. } => is_wider(*from, *to) && is_column(value, column),
        value => *value == Expr::Column(column),
    }
}

/// Whether a new value is the column's timestamp with or without a zone, which is the same number
/// in UTC. What is computed from the column may differ, so nothing must be.
pub(super) fn is_same_in_utc(
    context: &Context,
    table: &Relation,
    value: &Expr,
    column: usize,
) -> bool {
    let Expr::Cast { value, from, to, .. } = value else { return false };
    let zone = &context.settings.style.zone;
    let is_utc = zone.name() == "Etc/UTC" || zone.is_fixed() && zone.offset_at(0) == 0;
    [from.oid, to.oid].iter().all(|kind| matches!(*kind, oid::TIMESTAMP | oid::TIMESTAMPTZ))
        && *to == table.columns[column].data_type
        && is_wider(DataType { oid: to.oid, ..*from }, *to)
        && **value == Expr::Column(column)
        && is_utc
        && !is_in_expression(table, column)
}

fn is_in_expression(table: &Relation, column: usize) -> bool {
    let checks = table.constraints.iter().filter_map(|constraint| match &constraint.kind {
        ConstraintKind::Check(check) => Some(&check.condition),
        ConstraintKind::ForeignKey(_) => None,
    });
    let indexes = table.indexes.iter().flat_map(|index| {
        index.keys.iter().filter_map(|key| key.expression.as_ref()).chain(&index.predicate)
    });
    let generated = table.columns.iter().filter(|column| column.generated);
    let generated = generated.filter_map(|column| column.default.as_ref());
    // A column may be named like a keyword, and be written in capitals.
    let name = table.columns[column].name.to_lowercase();
    checks.chain(indexes).chain(generated).any(|text| mentions(&text.to_lowercase(), &name))
}
