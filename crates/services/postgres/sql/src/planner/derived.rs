//! Derived conditions: what a condition says in a form that an index or a partition can use.
//!
//! `created_at > now()` casts a `timestamp` column, and an index has the bare column. So the
//! operand is converted instead, in each run and in the session's zone. Negated connectives and
//! the operators of networks are restated in the same way.
//!
//! Invariant: each row that meets a condition meets all that is derived from it. Derived conditions
//! are never computed for a row.

use sql_types::value::data_type::{is_integer, oid};

use crate::functions::key_bounds::{
    DAY_ABOVE, DAY_BELOW, DAYS, EARLIEST_LOCAL, FIRST_SUBNET, GREATEST_ELEMENT, LAST_SUBNET,
    LATEST_LOCAL, LEAST_ELEMENT, LOCAL_TIMES, SUPERNETS, bound,
};
use crate::plan::{Call, Comparison, Expr, Quantifier};

/// All that is derived from a condition, also in several steps.
pub(super) fn derived_from(condition: &Expr) -> Vec<Expr> {
    let mut all = Vec::new();
    for derived in one_step(condition).unwrap_or_default() {
        all.extend(derived_from(&derived));
        all.push(derived);
    }
    all
}

fn one_step(condition: &Expr) -> Option<Vec<Expr>> {
    let derived = match condition {
        Expr::Compare { comparison, left, right } => compared(left, *comparison, right)
            .or_else(|| compared(right, comparison.mirrored(), left))?,
        Expr::Quantified {
            comparison: Comparison::Equal,
            quantifier: Quantifier::Any,
            value,
            array,
        } => listed(value, array)?,
        Expr::Quantified { comparison, quantifier: Quantifier::Any, value, array } => {
            beyond_any(value, *comparison, array)?
        }
        Expr::Call(call) if call.function.arguments == [oid::INET, oid::INET] => {
            return of_networks(call);
        }
        Expr::Not(inner) if matches!(**inner, Expr::And(_) | Expr::Or(_) | Expr::Not(_)) => {
            negated(inner)
        }
        _ => return None,
    };
    let mut conjuncts = Vec::new();
    derived.conjuncts(&mut conjuncts);
    Some(conjuncts)
}

/// One step of a cast that keeps the order of values.
enum Conversion {
    /// The value stays the same.
    Widening,
    DateToTimestamp,
    TimestampToInstant,
}

/// The last step of a cast, and the value before it.
fn conversion(expr: &Expr) -> Option<(Conversion, Expr)> {
    let Expr::Cast { value, from, to, how } = expr else { return None };
    let conversion = match (from.oid, to.oid) {
        // A modifier rounds or cuts.
        _ if to.modifier != -1 => return None,
        (oid::DATE, oid::TIMESTAMP) => Conversion::DateToTimestamp,
        (oid::TIMESTAMP, oid::TIMESTAMPTZ) => Conversion::TimestampToInstant,
        (oid::DATE, oid::TIMESTAMPTZ) => {
            let to = sql_types::value::data_type::DataType::plain(oid::TIMESTAMP);
            let midnight = Expr::Cast { value: value.clone(), from: *from, to, how: *how };
            return Some((Conversion::TimestampToInstant, midnight));
        }
        (oid::INT2, oid::INT4) | (oid::CIDR, oid::INET) | (oid::BIT, oid::VARBIT) => {
            Conversion::Widening
        }
        (oid::FLOAT4, oid::FLOAT8) => Conversion::Widening,
        (from, oid::INT8 | oid::NUMERIC) if is_integer(from) => Conversion::Widening,
        _ => return None,
    };
    Some((conversion, (**value).clone()))
}

fn compared(cast: &Expr, comparison: Comparison, operand: &Expr) -> Option<Expr> {
    use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    let (conversion, key) = conversion(cast).filter(|_| !cast.is_fixed() && operand.is_fixed())?;
    let function = match (conversion, comparison) {
        (_, NotEqual) => return None,
        (Conversion::Widening, _) => return Some(compare(key, comparison, operand.clone())),
        (Conversion::DateToTimestamp, Equal | Greater | LessOrEqual) => &DAY_BELOW,
        (Conversion::DateToTimestamp, GreaterOrEqual | Less) => &DAY_ABOVE,
        (Conversion::TimestampToInstant, Equal) => {
            return Some(among(key, bound(&LOCAL_TIMES, operand)));
        }
        (Conversion::TimestampToInstant, Greater | GreaterOrEqual) => &EARLIEST_LOCAL,
        (Conversion::TimestampToInstant, Less | LessOrEqual) => &LATEST_LOCAL,
    };
    Some(compare(key, comparison, bound(function, operand)))
}

fn listed(cast: &Expr, array: &Expr) -> Option<Expr> {
    let (conversion, key) = conversion(cast).filter(|_| array.is_fixed())?;
    let array = match conversion {
        Conversion::Widening => array.clone(),
        // Its rows may exceed the memory.
        _ if matches!(array, Expr::Subquery(_)) => return None,
        Conversion::DateToTimestamp => bound(&DAYS, array),
        Conversion::TimestampToInstant => bound(&LOCAL_TIMES, array),
    };
    Some(among(key, array))
}

/// A value is less than any element if it is less than the greatest one.
fn beyond_any(key: &Expr, comparison: Comparison, array: &Expr) -> Option<Expr> {
    let function = match comparison {
        Comparison::Less | Comparison::LessOrEqual => &GREATEST_ELEMENT,
        Comparison::Greater | Comparison::GreaterOrEqual => &LEAST_ELEMENT,
        Comparison::Equal | Comparison::NotEqual => return None,
    };
    // The rows of a subquery may exceed the memory.
    (!key.is_fixed() && array.is_fixed() && !matches!(array, Expr::Subquery(_)))
        .then(|| compare(key.clone(), comparison, bound(function, array)))
}

/// The subnets of a network lie side by side. Its supernets are few, unless they have host bits.
fn of_networks(call: &Call) -> Option<Vec<Expr>> {
    let [left, right] = &call.arguments[..] else { return None };
    let is_swapped = left.is_fixed();
    let (key, operand) = if is_swapped { (right, left) } else { (left, right) };
    if !operand.is_fixed() {
        return None;
    }
    let is_cidr = matches!(key, Expr::Cast { from, .. } if from.oid == oid::CIDR);
    let key = || conversion(key).map_or_else(|| key.clone(), |(_, bare)| bare);
    let subnets = vec![
        compare(key(), Comparison::GreaterOrEqual, bound(&FIRST_SUBNET, operand)),
        compare(key(), Comparison::LessOrEqual, bound(&LAST_SUBNET, operand)),
    ];
    let supernets = among(key(), bound(&SUPERNETS, operand));
    match (call.function.name, is_swapped) {
        ("<<" | "<<=", false) | (">>" | ">>=", true) => Some(subnets),
        ("<<" | "<<=" | ">>" | ">>=", _) if is_cidr => Some(vec![supernets]),
        ("&&", _) if is_cidr => Some(vec![Expr::Or(vec![Expr::And(subnets), supernets])]),
        _ => None,
    }
}

/// De Morgan's laws, which also hold with NULL.
fn negated(condition: &Expr) -> Expr {
    match condition {
        Expr::And(all) => Expr::Or(all.iter().map(negated).collect()),
        Expr::Or(any) => Expr::And(any.iter().map(negated).collect()),
        Expr::Not(inner) => (**inner).clone(),
        Expr::Compare { comparison, left, right } => {
            compare((**left).clone(), comparison.negated(), (**right).clone())
        }
        other => Expr::Not(Box::new(other.clone())),
    }
}

fn compare(key: Expr, comparison: Comparison, operand: Expr) -> Expr {
    Expr::Compare { comparison, left: Box::new(key), right: Box::new(operand) }
}

fn among(key: Expr, array: Expr) -> Expr {
    let (value, array) = (Box::new(key), Box::new(array));
    Expr::Quantified { comparison: Comparison::Equal, quantifier: Quantifier::Any, value, array }
}
