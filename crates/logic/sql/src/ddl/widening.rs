//! Widening: new types of a column under which its rows and index entries stay as they are.

use sql_types::value::data_type::{DataType, numeric_modifier, oid};

use crate::plan::Expr;

/// Whether a type has the same limit as another one or a wider one, and stores its values alike.
pub(super) fn is_wider(from: DataType, to: DataType) -> bool {
    // A shorter varchar cuts off blanks.
    let is_longer = to.modifier < 0 || (0..=to.modifier).contains(&from.modifier);
    match (from.oid, to.oid) {
        (oid::TEXT | oid::VARCHAR, oid::TEXT | oid::VARCHAR)
        | (oid::TIMESTAMP, oid::TIMESTAMP)
        | (oid::TIMESTAMPTZ, oid::TIMESTAMPTZ) => is_longer,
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
