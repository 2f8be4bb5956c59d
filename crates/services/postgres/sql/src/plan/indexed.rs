//! Indexed: what an index is over, and whether a query's expression is the same.
//!
//! An index can be over columns or expressions, and over all rows or those that meet its predicate.
//! Where its text has a constant, a condition may have a parameter: then the scan is *guarded*, and
//! looks when it begins whether the parameter is that constant.

use std::sync::Arc;

use sql_types::value::datum::Datum;

use super::{Comparison, Expr, Guard, Quantifier};
use crate::bind::Dependence;
use crate::catalog::{Index, IndexKey, Relation};
use crate::functions::TextOrder;

/// What an index is over, with all names bound.
#[derive(Debug)]
pub(crate) struct Indexed {
    /// Each key with its type.
    pub(crate) keys: Vec<(Expr, u32)>,
    /// Conditions that all its rows meet.
    pub(crate) predicate: Vec<Expr>,
    /// Of keys and predicate. An index that depends on the session may lack or repeat rows.
    pub(crate) dependence: Dependence,
}

/// One of the values that the entries of an index are sorted by.
pub(crate) struct EntryKey {
    pub(crate) value: Expr,
    pub(crate) data_type: u32,
    pub(crate) descending: bool,
    pub(crate) nulls_first: bool,
}

impl IndexKey {
    /// What the entries hold of the key's column or expression.
    pub(crate) fn stored(&self, value: Expr) -> Expr {
        TextOrder::of_locale(self.locale.as_deref()).key(value)
    }
}

impl Index {
    /// Whether it is over columns of all rows, so that nothing has to be bound.
    pub(crate) fn is_plain(&self) -> bool {
        self.predicate.is_none() && self.keys.iter().all(|key| key.column.is_some())
    }

    /// Whether it has all rows that meet the conditions.
    pub(crate) fn has_all(&self, table: &Relation, conditions: &[Expr]) -> bool {
        let mut guards = Vec::new();
        let Some(indexed) = self.indexed(table) else { return false };
        let mut predicate = indexed.predicate.iter();
        predicate.all(|one| is_implied(one, conditions, &mut guards)) && guards.is_empty()
    }

    /// Its own keys, and then those of the primary key, by which entries with equal keys differ.
    pub(crate) fn entry_keys(&self, table: &Relation) -> Vec<EntryKey> {
        let Some(indexed) = self.indexed(table) else { return Vec::new() };
        let key = |(key, (value, data_type)): (&IndexKey, &(Expr, u32))| EntryKey {
            value: value.clone(),
            data_type: *data_type,
            descending: key.descending,
            nulls_first: key.nulls_first,
        };
        let mut keys: Vec<EntryKey> = self.keys.iter().zip(&indexed.keys).map(key).collect();
        let primary = table.indexes.iter().find(|index| index.primary && !self.primary);
        keys.extend(primary.iter().flat_map(|primary| primary.entry_keys(table)));
        keys
    }

    /// What it is over; `None` if that is not known.
    pub(crate) fn indexed(&self, table: &Relation) -> Option<Arc<Indexed>> {
        if !self.is_plain() {
            return self.bound.get::<Indexed>();
        }
        let data_type =
            |column: usize| table.columns.get(column).map_or(0, |one| one.data_type.oid);
        let key =
            |key: &IndexKey| key.column.map(|at| (key.stored(Expr::Column(at)), data_type(at)));
        let keys = self.keys.iter().map_while(key).collect();
        Some(Arc::new(Indexed { keys, predicate: Vec::new(), dependence: Dependence::Nothing }))
    }
}

/// Whether an expression is one of the index. Guards are added only if it is.
pub(crate) fn is_same(expr: &Expr, of_index: &Expr, guards: &mut Vec<Guard>) -> bool {
    let before = guards.len();
    let same = alike(expr.unpadded(), of_index.unpadded(), guards);
    if !same {
        guards.truncate(before);
    }
    same
}

fn alike(expr: &Expr, of_index: &Expr, guards: &mut Vec<Guard>) -> bool {
    let mut all = |left: &[Expr], right: &[Expr]| {
        left.len() == right.len()
            && left.iter().zip(right).all(|(left, right)| alike(left, right, guards))
    };
    match (expr, of_index) {
        (Expr::Parameter(parameter), Expr::Constant(constant)) => {
            guards.push(Guard { parameter: *parameter, constant: constant.clone() });
            true
        }
        (Expr::Call(one), Expr::Call(other)) => {
            std::ptr::eq(one.function, other.function)
                && one.signature == other.signature
                && all(&one.arguments, &other.arguments)
        }
        (
            Expr::Cast { value, from, to, .. },
            Expr::Cast { value: other, from: other_from, to: other_to, .. },
        ) => (from.oid, to) == (other_from.oid, other_to) && alike(value, other, guards),
        (
            Expr::Compare { comparison, left, right },
            Expr::Compare { comparison: other, left: other_left, right: other_right },
        ) => {
            comparison == other
                && alike(left, other_left, guards)
                && alike(right, other_right, guards)
        }
        (
            Expr::Quantified { comparison, quantifier, value, array },
            Expr::Quantified {
                comparison: other,
                quantifier: other_quantifier,
                value: other_value,
                array: other_array,
            },
        ) => {
            (comparison, quantifier) == (other, other_quantifier)
                && alike(value, other_value, guards)
                && are_lists_alike(array, other_array, guards)
        }
        (Expr::And(one), Expr::And(other))
        | (Expr::Or(one), Expr::Or(other))
        | (Expr::Coalesce(one), Expr::Coalesce(other)) => all(one, other),
        (Expr::Not(one), Expr::Not(other)) | (Expr::IsNull(one), Expr::IsNull(other)) => {
            alike(one, other, guards)
        }
        (expr, of_index) => expr == of_index,
    }
}

/// The list of an IN may have parameters where the index has constants.
fn are_lists_alike(list: &Expr, of_index: &Expr, guards: &mut Vec<Guard>) -> bool {
    let (Expr::Array { values, .. }, Expr::Constant(Datum::Array(array))) = (list, of_index) else {
        return alike(list, of_index, guards);
    };
    let mut pairs = values.iter().zip(&array.values);
    values.len() == array.values.len()
        && pairs.all(|(value, constant)| alike(value, &Expr::Constant(constant.clone()), guards))
}

/// Whether rows that meet the conditions meet a part of an index's predicate.
pub(crate) fn is_implied<'a>(
    wanted: &Expr,
    conditions: impl IntoIterator<Item = &'a Expr>,
    guards: &mut Vec<Guard>,
) -> bool {
    conditions.into_iter().any(|condition| {
        is_same(condition, wanted, guards)
            || proves_value(condition, wanted)
            || is_among(condition, wanted)
    })
}

/// A comparison that holds proves that its sides are not NULL.
fn proves_value(condition: &Expr, wanted: &Expr) -> bool {
    let Expr::Not(inner) = wanted else { return false };
    let Expr::IsNull(value) = &**inner else { return false };
    match condition {
        Expr::Compare { left, right, .. } => {
            [left, right].iter().any(|side| side.split_key().0 == &**value)
        }
        Expr::Quantified { value: compared, quantifier: Quantifier::Any, .. } => compared == value,
        Expr::Call(call) => call.function.is_strict() && call.arguments.contains(value),
        _ => false,
    }
}

/// `state = 'new'` proves `state in ('new', 'open')`.
fn is_among(condition: &Expr, wanted: &Expr) -> bool {
    let Expr::Quantified { comparison, quantifier, value, array } = wanted else { return false };
    let Expr::Compare { comparison: Comparison::Equal, left, right } = condition else {
        return false;
    };
    let (Expr::Constant(constant), Expr::Constant(Datum::Array(array))) = (&**right, &**array)
    else {
        return false;
    };
    (*comparison, *quantifier) == (Comparison::Equal, Quantifier::Any)
        && left == value
        && array.values.contains(constant)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compare(comparison: Comparison, column: usize, right: Expr) -> Expr {
        let left = Box::new(Expr::Column(column));
        Expr::Compare { comparison, left, right: Box::new(right) }
    }

    #[test]
    fn conditions_imply_predicates() {
        let constant = |value| Expr::Constant(Datum::Int(value));
        let wanted = compare(Comparison::Equal, 1, constant(7));
        let mut guards = Vec::new();
        assert!(is_implied(&wanted, std::slice::from_ref(&wanted), &mut guards));
        assert!(guards.is_empty());
        let other = compare(Comparison::Equal, 1, constant(8));
        assert!(!is_implied(&wanted, &[other], &mut guards));
        let open = compare(Comparison::Equal, 1, Expr::Parameter(3));
        assert!(is_implied(&wanted, &[open], &mut guards));
        assert_eq!(guards, [Guard { parameter: 3, constant: Datum::Int(7) }]);
        let not_null = Expr::Not(Box::new(Expr::IsNull(Box::new(Expr::Column(1)))));
        assert!(proves_value(&wanted, &not_null));
        assert!(!proves_value(&compare(Comparison::Less, 2, constant(1)), &not_null));
    }
}
