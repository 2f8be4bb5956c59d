//! Functions over arrays.

use std::sync::Arc;

use super::operator::{as_jsonb, path, root};
use crate::error::{Error, state};
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::array_text::{check_array_bytes, check_bounds};
use crate::value::data_type::{DataType, element_of, oid::*};
use crate::value::datum::{Array, Datum};
use crate::value::text_form::string_bytes;
use crate::work::Result;

use super::operator::elements;

pub static FUNCTIONS: &[Function] = &[
    function("subscript", &[ANYARRAY, INT4], ANYELEMENT, |_, a, _| Ok(subscript(a))).variadic(),
    // A name counts as an array of its characters, from 0 on.
    function("subscript", &[NAME, INT4], CHAR, |_, a, _| {
        let letter = usize::try_from(a[1].as_int().unwrap_or(-1)).ok();
        let letter = letter.and_then(|at| a[0].as_text().chars().nth(at));
        Ok(letter.map_or(Datum::Null, |letter| Datum::text(letter.to_string())))
    }),
    function("subscript", &[JSONB, INT4], JSONB, |_, a, _| {
        Ok(as_jsonb(root(&a[0]).and_then(|json| json.index(a[1].as_int().unwrap_or(0)))))
    }),
    function("subscript", &[JSONB, TEXT], JSONB, |_, a, _| Ok(as_jsonb(path(&a[0], &a[1..])))),
    function("slice", &[ANYARRAY, INT4], ANYARRAY, |_, a, _| Ok(slice(a))).variadic().lenient(),
    function("array_length", &[ANYARRAY, INT4], INT4, |_, a, _| {
        Ok(dimension(&a[0], &a[1]).map_or(Datum::Null, |(length, _)| Datum::Int(i64::from(length))))
    }),
    function("array_lower", &[ANYARRAY, INT4], INT4, |_, a, _| {
        Ok(dimension(&a[0], &a[1]).map_or(Datum::Null, |(_, lower)| Datum::Int(i64::from(lower))))
    }),
    function("array_upper", &[ANYARRAY, INT4], INT4, |_, a, _| {
        let upper = |(length, lower)| Datum::Int(i64::from(lower) + i64::from(length) - 1);
        Ok(dimension(&a[0], &a[1]).map_or(Datum::Null, upper))
    }),
    function("array_ndims", &[ANYARRAY], INT4, |_, a, _| match &a[0] {
        Datum::Array(array) if !array.dimensions.is_empty() => {
            Ok(Datum::Int(i64::try_from(array.dimensions.len()).unwrap_or(0)))
        }
        _ => Ok(Datum::Null),
    }),
    function("cardinality", &[ANYARRAY], INT4, |_, a, _| {
        Ok(Datum::Int(i64::try_from(elements(&a[0]).len()).unwrap_or(i64::MAX)))
    }),
    function("array_append", &[ANYARRAY, ANYELEMENT], ANYARRAY, |c, a, s| {
        append(c, &a[0], a[1].clone(), s)
    })
    .lenient(),
    function("array_prepend", &[ANYELEMENT, ANYARRAY], ANYARRAY, |c, a, s| {
        prepend(c, a[0].clone(), &a[1], s)
    })
    .lenient(),
    function("array_cat", &[ANYARRAY, ANYARRAY], ANYARRAY, |_, a, _| joined(a)).lenient(),
    function("array_position", &[ANYARRAY, ANYELEMENT], INT4, |_, a, _| position(a)).lenient(),
    function("array_position", &[ANYARRAY, ANYELEMENT, INT4], INT4, |_, a, _| position(a))
        .lenient(),
    function("array_dims", &[ANYARRAY], TEXT, |_, a, _| match &a[0] {
        Datum::Array(array) if !array.dimensions.is_empty() => {
            let shown = array.dimensions.iter().map(|&(length, lower)| {
                format!("[{lower}:{}]", i64::from(lower) + i64::from(length) - 1)
            });
            Ok(Datum::text(shown.collect::<String>()))
        }
        _ => Ok(Datum::Null),
    }),
    function("trim_array", &[ANYARRAY, INT4], ANYARRAY, |_, a, _| {
        let (count, lower) = dimension(&a[0], &Datum::Int(1)).unwrap_or((0, 1));
        let (count, lower) = (i64::from(count), i64::from(lower));
        let dropped = a[1].as_int().unwrap_or(0);
        if !(0..=count).contains(&dropped) {
            let message = format!("number of elements to trim must be between 0 and {count}");
            return refuse(state::ARRAY_SUBSCRIPT, message);
        }
        Ok(slice(&[a[0].clone(), Datum::Int(lower), Datum::Int(lower + count - dropped - 1)]))
    }),
    function("array_positions", &[ANYARRAY, ANYELEMENT], 1007, |_, a, _| {
        let Datum::Array(array) = &a[0] else { return Ok(Datum::Null) };
        refuse_nested(&a[0], "searching for elements in")?;
        let first = array.dimensions.first().map_or(1, |(_, lower)| i64::from(*lower));
        let values = array.values.iter().zip(first..);
        let found = values.filter(|(value, _)| **value == a[1]).map(|(_, at)| Datum::Int(at));
        Ok(Datum::array(INT4, found.collect()))
    })
    .lenient(),
    function("array_remove", &[ANYARRAY, ANYELEMENT], ANYARRAY, |_, a, _| {
        let Datum::Array(array) = &a[0] else { return Ok(Datum::Null) };
        refuse_nested(&a[0], "removing elements from")?;
        let values = array.values.iter().filter(|value| **value != a[1]).cloned().collect();
        let lower = array.dimensions.first().map_or(1, |&(_, lower)| lower);
        Ok(Datum::Array(Arc::new(Array::list(array.element, lower, values))))
    })
    .lenient(),
    function("array_replace", &[ANYARRAY, ANYELEMENT, ANYELEMENT], ANYARRAY, |_, a, _| {
        let Datum::Array(array) = &a[0] else { return Ok(Datum::Null) };
        let replaced = |value: &Datum| if *value == a[1] { a[2].clone() } else { value.clone() };
        let values = array.values.iter().map(replaced).collect();
        Ok(Datum::Array(Arc::new(Array { values, ..(**array).clone() })))
    })
    .lenient(),
    function("array_fill", &[ANYELEMENT, 1007], ANYARRAY, |_, a, s| filled(a, s)).lenient(),
    function("array_fill", &[ANYELEMENT, 1007, 1007], ANYARRAY, |_, a, s| filled(a, s)).lenient(),
];

fn refuse_nested(array: &Datum, what: &str) -> Result<()> {
    match array {
        Datum::Array(array) if array.dimensions.len() > 1 => {
            let message = format!("{what} multidimensional arrays is not supported");
            refuse(state::FEATURE_NOT_SUPPORTED, message)
        }
        _ => Ok(()),
    }
}

/// An array of these lengths, and these first indexes, that has the value everywhere.
fn filled(arguments: &[Datum], signature: &Signature) -> Result<Datum> {
    if arguments[1..].iter().any(Datum::is_null) {
        let message = "dimension array or low bound array cannot be null";
        return refuse(state::NULL_NOT_ALLOWED, message);
    }
    let element = element_of(signature.result.oid).unwrap_or(TEXT);
    let numbers = |value: &Datum| -> Result<Vec<i64>> {
        let known = elements(value).iter().map(Datum::as_int).collect::<Option<_>>();
        let message = "dimension values cannot be null";
        Ok(known.ok_or_else(|| Error::new(state::NULL_NOT_ALLOWED, message))?)
    };
    let lengths = numbers(&arguments[1])?;
    let lowest = match arguments.get(2) {
        Some(given) => numbers(given)?,
        None => vec![1; lengths.len()],
    };
    let is_nested =
        |value: &Datum| matches!(value, Datum::Array(array) if array.dimensions.len() > 1);
    if lowest.len() != lengths.len() || arguments[1..].iter().any(is_nested) {
        return refuse(state::ARRAY_SUBSCRIPT, "wrong number of array subscripts");
    }
    let size = |count: i64, length: &i64| count.checked_mul((*length).max(0));
    let count = lengths.iter().try_fold(1_i64, size).filter(|count| *count <= 1_000_000);
    let Some(count) = count.and_then(|count| usize::try_from(count).ok()) else {
        return refuse(state::PROGRAM_LIMIT, "array size exceeds the maximum allowed");
    };
    let each = string_bytes(&arguments[0], DataType::plain(element));
    check_array_bytes(each.saturating_mul(count))?;
    if count == 0 || lengths.is_empty() {
        return Ok(Datum::array(element, Vec::new()));
    }
    let whole = |value: &i64| i32::try_from(*value).unwrap_or(1);
    let dimensions = lengths.iter().zip(&lowest).map(|(length, low)| (whole(length), whole(low)));
    let dimensions: Vec<(i32, i32)> = dimensions.collect();
    check_bounds(&dimensions)?;
    let values = vec![arguments[0].clone(); count];
    Ok(Datum::Array(Arc::new(Array { element, dimensions, values })))
}

/// `left || right`. An array with one dimension less is a row of the other.
pub(super) fn joined(arguments: &[Datum]) -> Result<Datum> {
    let (left, right) = match arguments {
        [Datum::Array(left), Datum::Array(right)] => (left, right),
        [Datum::Null, other] | [other, _] => return Ok(other.clone()),
        _ => return Ok(Datum::Null),
    };
    let [depth, other] = [left, right].map(|array| array.dimensions.len());
    if depth == 0 && other > 0 {
        return Ok(arguments[1].clone());
    }
    if other == 0 {
        return Ok(arguments[0].clone());
    }
    let dimensions = if depth == other && left.dimensions[1..] == right.dimensions[1..] {
        let mut dimensions = left.dimensions.clone();
        dimensions[0].0 = dimensions[0].0.saturating_add(right.dimensions[0].0);
        dimensions
    } else if depth == other + 1 && left.dimensions[1..] == right.dimensions[..] {
        let mut dimensions = left.dimensions.clone();
        dimensions[0].0 = dimensions[0].0.saturating_add(1);
        dimensions
    } else if other == depth + 1 && right.dimensions[1..] == left.dimensions[..] {
        let mut dimensions = right.dimensions.clone();
        dimensions[0].0 = dimensions[0].0.saturating_add(1);
        dimensions
    } else {
        return refuse(state::ARRAY_SUBSCRIPT, "cannot concatenate incompatible arrays");
    };
    check_bounds(&dimensions)?;
    let values = [left.values.clone(), right.values.clone()].concat();
    Ok(Datum::Array(Arc::new(Array { element: left.element, dimensions, values })))
}

/// Where an element is, from the third argument on.
fn position(arguments: &[Datum]) -> Result<Datum> {
    refuse_nested(&arguments[0], "searching for elements in")?;
    let lower = dimension(&arguments[0], &Datum::Int(1)).map_or(1, |(_, lower)| i64::from(lower));
    if arguments.get(2).is_some_and(Datum::is_null) && !elements(&arguments[0]).is_empty() {
        return refuse(state::NULL_NOT_ALLOWED, "initial position must not be null");
    }
    let start = arguments.get(2).and_then(Datum::as_int).unwrap_or(lower);
    let numbered = elements(&arguments[0]).iter().zip(lower..);
    let mut found = numbered.filter(|(value, at)| *at >= start && **value == arguments[1]);
    Ok(found.next().map_or(Datum::Null, |(_, at)| Datum::Int(at)))
}

/// Length and first index.
fn dimension(array: &Datum, number: &Datum) -> Option<(i32, i32)> {
    let Datum::Array(array) = array else { return None };
    let number = usize::try_from(number.as_int()? - 1).ok()?;
    array.dimensions.get(number).copied()
}

/// The element at as many indexes as the array has dimensions.
fn subscript(arguments: &[Datum]) -> Datum {
    let Datum::Array(array) = &arguments[0] else { return Datum::Null };
    let indexes = &arguments[1..];
    if indexes.len() != array.dimensions.len() {
        return Datum::Null;
    }
    let mut position = 0;
    for (index, &(length, lower)) in indexes.iter().zip(&array.dimensions) {
        let index = index.as_int().unwrap_or(i64::MIN).saturating_sub(i64::from(lower));
        if !(0..i64::from(length)).contains(&index) {
            return Datum::Null;
        }
        position = position * i64::from(length) + index;
    }
    let found = usize::try_from(position).ok().and_then(|position| array.values.get(position));
    found.cloned().unwrap_or_default()
}

/// A part of the array, with a first and a last index for each dimension; those that are left out
/// stay whole.
fn slice(arguments: &[Datum]) -> Datum {
    let Datum::Array(array) = &arguments[0] else { return Datum::Null };
    if arguments.iter().any(Datum::is_null) {
        return Datum::Null;
    }
    let bounds: Vec<&[Datum]> = arguments[1..].chunks(2).collect();
    let mut ranges = Vec::new();
    for (number, &(length, lower)) in array.dimensions.iter().enumerate() {
        let (length, lower) = (i64::from(length), i64::from(lower));
        let bound = |side: usize| bounds.get(number).and_then(|pair| pair.get(side)?.as_int());
        let start = bound(0).map_or(0, |first| first.saturating_sub(lower)).max(0);
        let end = bound(1).map_or(length, |last| last.saturating_sub(lower - 1)).min(length);
        ranges.push(start..end);
    }
    if bounds.len() > ranges.len() || ranges.iter().any(std::ops::Range::is_empty) {
        return with_values(&arguments[0], Vec::new());
    }
    let is_kept = |position: &usize| {
        let mut rest = i64::try_from(*position).unwrap_or(i64::MAX);
        ranges.iter().zip(&array.dimensions).rev().all(|(range, &(length, _))| {
            let index = rest % i64::from(length);
            rest /= i64::from(length);
            range.contains(&index)
        })
    };
    let kept = (0..array.values.len()).filter(is_kept);
    let values = kept.map(|position| array.values[position].clone()).collect();
    let size = |range: &std::ops::Range<i64>| i32::try_from(range.end - range.start).unwrap_or(0);
    let dimensions = ranges.iter().map(|range| (size(range), 1)).collect();
    Datum::Array(Arc::new(Array { element: array.element, dimensions, values }))
}

fn with_values(array: &Datum, values: Vec<Datum>) -> Datum {
    let element = if let Datum::Array(array) = array { array.element } else { TEXT };
    Datum::array(element, values)
}

pub(super) fn append(
    _: &CallContext<'_>,
    array: &Datum,
    value: Datum,
    signature: &Signature,
) -> Result<Datum> {
    added(array, value, signature, false)
}

pub(super) fn prepend(
    _: &CallContext<'_>,
    value: Datum,
    array: &Datum,
    signature: &Signature,
) -> Result<Datum> {
    added(array, value, signature, true)
}

fn added(array: &Datum, value: Datum, signature: &Signature, first: bool) -> Result<Datum> {
    if matches!(array, Datum::Array(array) if array.dimensions.len() > 1) {
        let message = "argument must be empty or one-dimensional array";
        return refuse(state::DATA_EXCEPTION, message);
    }
    let element = element_of(signature.result.oid).unwrap_or(TEXT);
    let mut values = elements(array).to_vec();
    if first {
        values.insert(0, value);
    } else {
        values.push(value);
    }
    let lower = if let Datum::Array(array) = array {
        array.dimensions.first().map_or(1, |&(_, lower)| lower)
    } else {
        1
    };
    let array = Array::list(element, lower, values);
    check_bounds(&array.dimensions)?;
    Ok(Datum::Array(Arc::new(array)))
}
