//! Assignments to parts of a value: `set list[2] = …`, `set list[2:3] = …` and
//! `set document['key'] = …`.

use std::sync::Arc;

use crate::error::{Error, state};
use crate::functions::{CallContext, Function, function, refuse};
use crate::value::array_text::check_bounds;
use crate::value::built::check_added;
use crate::value::data_type::{element_of, oid::*};
use crate::value::datum::{Array, Datum, Record};
use crate::work::Result;

use super::json_change;

/// Calls of it have the value to change, the new part, and the subscripts.
pub const WITH_PART: &str = "with_part";

/// The same for a part of an array. Two numbers for each dimension tell where it begins and ends.
pub const WITH_SLICE: &str = "with_slice";

/// What stands for the bounds that `[:]` omits. No subscript is that large.
pub const OPEN_BOUNDS: [i64; 2] = [i64::MIN, i64::MAX];

/// The same for a field of a composite value, with its position.
pub const WITH_FIELD: &str = "with field";

pub static FUNCTIONS: &[Function] = &[
    function(WITH_PART, &[JSONB, JSONB, ANY], JSONB, |c, a, _| {
        json_change::assign(c, &a[0], &a[2..], &a[1])
    })
    .variadic()
    .lenient(),
    function(WITH_PART, &[ANYARRAY, ANYELEMENT, INT4], ANYARRAY, |c, a, s| {
        let places: Vec<Option<i64>> = a[2..].iter().map(Datum::as_int).collect();
        let element = element_of(s.arguments[0].oid).unwrap_or(TEXT);
        let mut array = a[0].clone();
        set_element(&mut array, element, &places, a[1].clone(), c)?;
        Ok(array)
    })
    .variadic()
    .lenient(),
    function(WITH_SLICE, &[ANYARRAY, ANYARRAY, INT4], ANYARRAY, |c, a, s| {
        let element = element_of(s.arguments[0].oid).unwrap_or(TEXT);
        with_slice(&a[0], element, &a[1], &a[2..], c)
    })
    .variadic()
    .lenient(),
    function(WITH_FIELD, &[ANYELEMENT, ANY, INT4], ANYELEMENT, |c, a, s| {
        let fields = c.forms.catalog.row_fields(s.result.oid).unwrap_or_default();
        let mut values = match &a[0] {
            Datum::Record(record) => record.values.clone(),
            _ => vec![Datum::Null; fields.len()],
        };
        if let Some(field) = a[2].as_int().and_then(|position| values.get_mut(position as usize)) {
            *field = a[1].clone();
        }
        Ok(Datum::Record(Arc::new(Record { fields, values })))
    })
    .lenient(),
];

fn wrong<T>(message: &str) -> Result<T> {
    refuse(state::ARRAY_SUBSCRIPT, message)
}

/// An array in which the elements between these bounds come from another one. One of a single
/// dimension grows as far as they reach.
fn with_slice(
    array: &Datum,
    element: u32,
    source: &Datum,
    bounds: &[Datum],
    context: &mut CallContext<'_>,
) -> Result<Datum> {
    if bounds.iter().any(Datum::is_null) {
        let message = "array subscript in assignment must not be null";
        return Err(Error::new(state::NULL_NOT_ALLOWED, message).into());
    }
    let Datum::Array(source) = source else { return Ok(array.clone()) };
    let (mut dimensions, mut values) = match array {
        Datum::Array(array) => (array.dimensions.clone(), array.values.clone()),
        _ => (Vec::new(), Vec::new()),
    };
    context.charge(values.len() / 64)?;
    let pairs: Vec<[Option<i64>; 2]> = bounds
        .chunks(2)
        .map(|pair| [0, 1].map(|at| pair.get(at)?.as_int().filter(|it| *it != OPEN_BOUNDS[at])))
        .collect();
    if dimensions.is_empty() {
        return of_slice(source, element, &pairs);
    }
    if dimensions.len() < pairs.len() {
        return wrong("wrong number of array subscripts");
    }
    let mut ranges = Vec::new();
    for (number, &(length, lower)) in dimensions.iter().enumerate() {
        let [first, last] = [i64::from(lower), i64::from(lower) + i64::from(length) - 1];
        let [low, high] = pairs.get(number).copied().unwrap_or_default();
        let (low, high) = (low.unwrap_or(first), high.unwrap_or(last));
        if low > high {
            return wrong("upper bound cannot be less than lower bound");
        }
        if dimensions.len() > 1 && (low < first || high > last) {
            return wrong("array subscript out of range");
        }
        ranges.push((low, high));
    }
    if let ([(low, high)], [(_, lower)]) = (&ranges[..], &dimensions[..]) {
        let before = usize::try_from(i64::from(*lower) - low).unwrap_or(0);
        let first = i64::from(*lower).min(*low);
        let end = usize::try_from(high - first + 1).unwrap_or(usize::MAX);
        check_size(end.saturating_add(values.len()).saturating_add(before))?;
        values.splice(..0, std::iter::repeat_n(Datum::Null, before));
        values.resize(values.len().max(end), Datum::Null);
        dimensions = vec![(whole(values.len() as i64)?, whole(first)?)];
        check_bounds(&dimensions)?;
    }
    let mut new = source.values.iter();
    for (place, value) in values.iter_mut().enumerate() {
        let mut rest = i64::try_from(place).unwrap_or(i64::MAX);
        let is_inside =
            ranges.iter().zip(&dimensions).rev().all(|((low, high), (length, lower))| {
                let index = rest % i64::from(*length) + i64::from(*lower);
                rest /= i64::from(*length);
                (*low..=*high).contains(&index)
            });
        if is_inside {
            let Some(next) = new.next() else { return wrong("source array too small") };
            *value = next.clone();
        }
    }
    Ok(Datum::Array(Arc::new(Array { element, dimensions, values })))
}

/// A new array with these bounds.
fn of_slice(source: &Array, element: u32, bounds: &[[Option<i64>; 2]]) -> Result<Datum> {
    let mut dimensions = Vec::new();
    for pair in bounds {
        let &[Some(low), Some(high)] = pair else {
            return wrong("array slice subscript must provide both boundaries");
        };
        dimensions.push((whole(high - low + 1)?, whole(low)?));
    }
    let size = dimensions.iter().map(|(length, _)| i64::from(*length)).product::<i64>();
    let size = usize::try_from(size).unwrap_or(usize::MAX);
    check_size(size)?;
    if source.values.len() < size {
        return wrong("source array too small");
    }
    check_bounds(&dimensions)?;
    let values = source.values[..size].to_vec();
    Ok(Datum::Array(Arc::new(Array { element, dimensions, values })))
}

fn whole(value: i64) -> Result<i32> {
    match i32::try_from(value) {
        Ok(value) if value >= 0 || value > i32::MIN => Ok(value),
        _ => wrong("array subscript out of range"),
    }
}

/// Changes an element, without a copy unless the array is shared. One of a single dimension grows
/// to the place that is named. After an error the array is as it was.
pub fn set_element(
    array: &mut Datum,
    element: u32,
    places: &[Option<i64>],
    value: Datum,
    context: &mut CallContext<'_>,
) -> Result<()> {
    let Datum::Array(shared) = array else {
        let mut new = Datum::array(element, Vec::new());
        set_element(&mut new, element, places, value, context)?;
        *array = new;
        return Ok(());
    };
    let Some(places) = places.iter().copied().collect::<Option<Vec<i64>>>() else {
        let message = "array subscript in assignment must not be null";
        return refuse(state::NULL_NOT_ALLOWED, message);
    };
    check_added(shared, &value, context.work)?;
    let Array { dimensions, values, .. } = unshared(shared, context)?;
    if let ([place], [] | [_]) = (&places[..], &dimensions[..]) {
        let lower = dimensions.first().map_or(*place, |one| one.1.into());
        let missing = usize::try_from(lower.saturating_sub(*place)).unwrap_or(0);
        let at = usize::try_from(place.saturating_sub(lower)).unwrap_or(0);
        let length = missing.saturating_add(values.len()).max(at.saturating_add(1));
        check_size(length)?;
        let lower = i32::try_from(lower.min(*place)).unwrap_or(1);
        let grown = [(i32::try_from(length).unwrap_or(i32::MAX), lower)];
        check_bounds(&grown)?;
        context.charge(if missing > 0 { length } else { length - values.len() } / 64)?;
        values.splice(..0, std::iter::repeat_n(Datum::Null, missing));
        values.resize(length, Datum::Null);
        values[at] = value;
        *dimensions = grown.to_vec();
        return Ok(());
    }
    if places.len() != dimensions.len() {
        return refuse(state::ARRAY_SUBSCRIPT, "wrong number of array subscripts");
    }
    let mut at = 0;
    for (place, &(length, lower)) in places.iter().zip(&*dimensions) {
        let place = place - i64::from(lower);
        if !(0..i64::from(length)).contains(&place) {
            return refuse(state::ARRAY_SUBSCRIPT, "array subscript out of range");
        }
        at = at * i64::from(length) + place;
    }
    if let Some(found) = usize::try_from(at).ok().and_then(|at| values.get_mut(at)) {
        *found = value;
    }
    Ok(())
}

/// An array to change. It is copied if others have it too.
pub fn unshared<'a>(
    array: &'a mut Arc<Array>,
    context: &mut CallContext<'_>,
) -> Result<&'a mut Array> {
    if Arc::strong_count(array) > 1 {
        context.charge(array.values.len() / 64)?;
    }
    Ok(Arc::make_mut(array))
}

fn check_size(elements: usize) -> Result<()> {
    // As in PostgreSQL.
    const ELEMENTS: usize = 134_217_727;
    if elements > ELEMENTS {
        let message = format!("array size exceeds the maximum allowed ({ELEMENTS})");
        return refuse(state::PROGRAM_LIMIT, message);
    }
    Ok(())
}
