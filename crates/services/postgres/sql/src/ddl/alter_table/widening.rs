//! Widening: new types of a column under which its rows and index entries stay as they are.

use sql_types::value::data_type::{DataType, is_integer, numeric_modifier, oid};

use super::partition_rules::is_in_key;
use crate::catalog::stored_text::mentions;
use crate::catalog::{Catalog, ConstraintKind, Relation};
use crate::context::Context;
use crate::partitions::ancestors;
use crate::plan::Expr;

/// Times have no more digits after the point.
const SECOND_DIGITS: i32 = 6;

/// What a column's new type asks of the rows that are there.
pub(in crate::ddl) enum Cost {
    Nothing,
    /// They stay, and have to meet the table's checks under the new type.
    Checks,
    Rewrite,
}

/// `table` has the new type already. `value` computes the column's new values.
pub(in crate::ddl) fn cost(
    context: &Context,
    catalog: &Catalog,
    table: &Relation,
    column: usize,
    old: DataType,
    value: &Expr,
) -> Cost {
    let (name, new) = (&table.columns[column].name, table.columns[column].data_type);
    let is_widened = is_wider(old, new) && is_column(value, column);
    let is_reordered = old.collation != new.collation;
    let mut keys = table.indexes.iter().flat_map(|index| &index.keys);
    if is_reordered && keys.any(|key| key.column == Some(column)) {
        return Cost::Rewrite;
    }
    if is_widened && !is_reordered && (old.oid == new.oid || !is_integer(old.oid)) {
        return Cost::Nothing;
    }
    // Expressions can give other results for the new type: `n << 31` does.
    let decides_partition =
        is_widened && ancestors(catalog, table).iter().any(|above| is_in_key(above, name));
    let keeps_values = is_widened || is_same_in_utc(context, table, value, column);
    if !keeps_values || decides_partition || is_in_stored_value(table, name) {
        return Cost::Rewrite;
    }
    let is_checked = table.constraints.iter().any(|constraint| {
        matches!(&constraint.kind, ConstraintKind::Check(check) if check.columns.contains(&column))
    });
    if is_checked { Cost::Checks } else { Cost::Nothing }
}

/// Whether a type has the same limit as another one or a wider one, and stores its values alike.
pub(in crate::ddl) fn is_wider(from: DataType, to: DataType) -> bool {
    // A shorter varchar cuts off blanks.
    let is_longer = to.modifier < 0 || (0..=to.modifier).contains(&from.modifier);
    match (from.oid, to.oid) {
        _ if (from.oid, from.modifier) == (to.oid, to.modifier) => true,
        (oid::INT2, oid::INT4 | oid::INT8) | (oid::INT4, oid::INT8) => true,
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
pub(in crate::ddl) fn is_column(value: &Expr, column: usize) -> bool {
    match value {
        Expr::Cast { value, from, to, .. } => is_wider(*from, *to) && is_column(value, column),
        value => *value == Expr::Column(column),
    }
}

/// Whether a new value is the column's timestamp with or without a zone, which is the same number
/// in UTC.
fn is_same_in_utc(context: &Context, table: &Relation, value: &Expr, column: usize) -> bool {
    let Expr::Cast { value, from, to, .. } = value else { return false };
    let zone = &context.settings.style.zone;
    let is_utc = zone.name() == "Etc/UTC" || zone.is_fixed() && zone.offset_at(0) == 0;
    [from.oid, to.oid].iter().all(|kind| matches!(*kind, oid::TIMESTAMP | oid::TIMESTAMPTZ))
        && *to == table.columns[column].data_type
        && is_wider(DataType { oid: to.oid, ..*from }, *to)
        && **value == Expr::Column(column)
        && is_utc
}

/// Whether index entries or generated columns are computed from a column.
fn is_in_stored_value(table: &Relation, column: &str) -> bool {
    let indexes = table.indexes.iter().flat_map(|index| {
        index.keys.iter().filter_map(|key| key.expression.as_ref()).chain(&index.predicate)
    });
    let generated = table.columns.iter().filter(|column| column.generated);
    let generated = generated.filter_map(|column| column.default.as_ref());
    // A column may be named like a keyword, and be written in capitals.
    let name = column.to_lowercase();
    indexes.chain(generated).any(|text| mentions(&text.to_lowercase(), &name))
}
