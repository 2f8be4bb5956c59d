//! Proofs: what a table's valid checks say about its rows, so that a change need not read them.
//!
//! No row has a value for which a check is false. So a claim holds if some check is false for each
//! region of the values that would break it. Whatever is not understood proves nothing, and the
//! rows are read (`rebuild`).

use std::mem::discriminant;
use std::ops::Bound::{self as End, Excluded, Included, Unbounded};

use sql_types::value::data_type::{DataType, element_of, oid};
use sql_types::value::datum::Datum;

use crate::bind::definitions::bind_stored;
use crate::bind::holds_times;
use crate::catalog::{Bound, ConstraintKind, Edge, Relation, StoredValue};
use crate::context::Context;
use crate::outcome::Result;
use crate::partitions::ancestors;
use crate::plan::{Comparison, Expr, Quantifier};

/// Some values of a column.
enum Region {
    Null,
    Between { low: End<Datum>, high: End<Datum> },
}

/// Whether no row has NULL in this column.
pub(super) fn has_no_nulls(context: &mut Context, table: &Relation, column: usize) -> Result<bool> {
    has_none_in(context, table, column, &[Region::Null])
}

/// Whether all rows of `leaf` belong to `partition`, which is that table or one above it.
pub(super) fn is_within(
    context: &mut Context,
    leaf: &Relation,
    partition: &Relation,
) -> Result<bool> {
    let above = ancestors(&*context.catalog()?, partition);
    let mut below = partition;
    for parent in &above {
        let outside = below.partition.as_ref().and_then(|own| regions_outside(&own.bound));
        let Some((column, outside)) = key_column(parent, leaf).zip(outside) else {
            return Ok(false);
        };
        if !has_none_in(context, leaf, column, &outside)? {
            return Ok(false);
        }
        below = parent;
    }
    Ok(true)
}

/// Whether no row of `leaf` belongs to `partition`, which is another part of `parent`.
pub(super) fn is_apart(
    context: &mut Context,
    leaf: &Relation,
    parent: &Relation,
    partition: &Relation,
) -> Result<bool> {
    let inside = partition.partition.as_ref().and_then(|own| regions_inside(&own.bound));
    match key_column(parent, leaf).zip(inside) {
        Some((column, inside)) => has_none_in(context, leaf, column, &inside),
        None => Ok(false),
    }
}

fn has_none_in(
    context: &mut Context,
    table: &Relation,
    column: usize,
    regions: &[Region],
) -> Result<bool> {
    let is_time = holds_times(table.columns[column].data_type.oid);
    let mut checks = Vec::new();
    for constraint in table.constraints.iter().filter(|constraint| !constraint.not_valid) {
        if let ConstraintKind::Check(check) = &constraint.kind
            && check.columns.contains(&column)
            && (!is_time || matches!(regions, [Region::Null]) || has_iso_dates(&check.condition))
        {
            checks.push(bind_stored(context, table, &check.condition, DataType::BOOL)?);
        }
    }
    for region in regions {
        context.charge(regions.len())?;
        let is_refused = matches!(region, Region::Null) && table.columns[column].not_null;
        if !is_refused && !checks.iter().any(|one| region.truth(one, column) == Some(false)) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether all literals begin as `2026-01-31` does. Earlier releases stored times as they were
/// written, and `today` or `01/02/2026` may have meant something else to the writer of a row.
fn has_iso_dates(condition: &str) -> bool {
    let fits = |(given, wanted): (u8, u8)| match wanted {
        b'-' => given == wanted,
        _ => given.is_ascii_digit(),
    };
    let mut literals = condition.split('\'').skip(1).step_by(2);
    literals.all(|text| text.len() >= 10 && text.bytes().zip(*b"0000-00-00").all(fits))
}

/// The one column that a table is partitioned by, as `leaf` has it.
fn key_column(parent: &Relation, leaf: &Relation) -> Option<usize> {
    let [key] = &parent.partitioning.as_ref()?.keys[..] else { return None };
    leaf.column_named(&parent.columns[key.column?].name)
}

fn regions_inside(bound: &Bound) -> Option<Vec<Region>> {
    let point = |value: Datum| match value {
        Datum::Null => Region::Null,
        value => Region::Between { low: Included(value.clone()), high: Included(value) },
    };
    match bound {
        Bound::List(values) => Some(values.iter().map(StoredValue::value).map(point).collect()),
        Bound::Range { from, to } => {
            let low = value_of(from).map_or(Unbounded, Included);
            Some(vec![Region::Between { low, high: value_of(to).map_or(Unbounded, Excluded) }])
        }
        Bound::Default | Bound::Hash { .. } => None,
    }
}

fn regions_outside(bound: &Bound) -> Option<Vec<Region>> {
    let between = |low, high| Region::Between { low, high };
    match bound {
        Bound::List(values) => {
            let all = values.iter().map(StoredValue::value);
            let (nulls, mut values): (Vec<_>, Vec<_>) = all.partition(Datum::is_null);
            values.sort();
            let ends = || values.iter().cloned().map(Excluded);
            let gaps = [Unbounded].into_iter().chain(ends()).zip(ends().chain([Unbounded]));
            let gaps = gaps.map(|(low, high)| between(low, high));
            Some(gaps.chain(nulls.is_empty().then_some(Region::Null)).collect())
        }
        Bound::Range { from, to } => {
            let below = value_of(from).map(|from| between(Unbounded, Excluded(from)));
            let above = value_of(to).map(|to| between(Included(to), Unbounded));
            Some(below.into_iter().chain(above).chain([Region::Null]).collect())
        }
        Bound::Default | Bound::Hash { .. } => None,
    }
}

/// `None` for MINVALUE and MAXVALUE, which no range has at its other end.
fn value_of(edges: &[Edge]) -> Option<Datum> {
    match edges.first()? {
        Edge::Value(value) => Some(value.value()),
        Edge::Least | Edge::Greatest => None,
    }
}

impl Region {
    /// What a condition is for all rows whose column lies here. `None` if that may be NULL, or may
    /// differ between rows.
    fn truth(&self, condition: &Expr, column: usize) -> Option<bool> {
        let own = Expr::Column(column);
        let truth = |part: &Expr| self.truth(part, column);
        match condition {
            Expr::Not(inner) => truth(inner).map(|holds| !holds),
            Expr::And(parts) => combined(Quantifier::All, parts.iter().map(truth)),
            Expr::Or(parts) => combined(Quantifier::Any, parts.iter().map(truth)),
            Expr::IsNull(value) if **value == own => Some(matches!(self, Self::Null)),
            Expr::Compare { comparison, left, right } if **left == own => {
                self.compared(*comparison, constant(right)?)
            }
            Expr::Compare { comparison, left, right } if **right == own => {
                self.compared(comparison.mirrored(), constant(left)?)
            }
            Expr::Quantified { comparison, quantifier, value, array } if **value == own => {
                let values = match without_text_cast(array) {
                    Expr::Constant(Datum::Array(array)) => array.values.iter().map(Some).collect(),
                    Expr::Array { values, .. } => values.iter().map(constant).collect::<Vec<_>>(),
                    _ => return None,
                };
                let compared = |value: Option<&Datum>| self.compared(*comparison, value?);
                combined(*quantifier, values.into_iter().map(compared))
            }
            _ => None,
        }
    }

    fn compared(&self, comparison: Comparison, value: &Datum) -> Option<bool> {
        if self.all_are(comparison, value) {
            return Some(true);
        }
        self.all_are(comparison.negated(), value).then_some(false)
    }

    fn all_are(&self, comparison: Comparison, value: &Datum) -> bool {
        let Self::Between { low, high } = self else { return false };
        let all_are = |comparison| self.all_are(comparison, value);
        let end = match comparison {
            Comparison::Equal => {
                return all_are(Comparison::LessOrEqual) && all_are(Comparison::GreaterOrEqual);
            }
            Comparison::NotEqual => {
                return all_are(Comparison::Less) || all_are(Comparison::Greater);
            }
            Comparison::Less | Comparison::LessOrEqual => high,
            Comparison::Greater | Comparison::GreaterOrEqual => low,
        };
        let (Included(edge) | Excluded(edge)) = end else { return false };
        // Partitions compare encoded keys, which have the order of such values.
        matches!(value, Datum::Int(_) | Datum::Text(_))
            && discriminant(edge) == discriminant(value)
            && (comparison.holds(edge.cmp(value)) || matches!(end, Excluded(_)) && edge == value)
    }
}

fn constant(value: &Expr) -> Option<&Datum> {
    match value {
        Expr::Constant(value) => Some(value),
        _ => None,
    }
}

/// IN over a `varchar` is stored with a cast of its array, which changes no element.
fn without_text_cast(array: &Expr) -> &Expr {
    match array {
        Expr::Cast { value, from, to, .. }
            if [from.oid, to.oid].map(element_of) == [Some(oid::VARCHAR), Some(oid::TEXT)] =>
        {
            value
        }
        array => array,
    }
}

fn combined(quantifier: Quantifier, truths: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let decisive = quantifier == Quantifier::Any;
    let mut is_known = true;
    for truth in truths {
        if truth == Some(decisive) {
            return truth;
        }
        is_known &= truth.is_some();
    }
    is_known.then_some(!decisive)
}
