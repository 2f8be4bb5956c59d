//! Aggregates over sorted values: percentiles and the most frequent value.

use std::sync::Arc;

use crate::error::state;
use crate::functions::refuse;
use crate::value::datum::{Array, Datum};
use crate::work::{Result, Stop};

/// The value at a fraction of the way, or one for each fraction of an array. `element` is the
/// type of a value.
pub(super) fn percentile<E: From<Stop>>(
    fraction: &Datum,
    count: usize,
    mut value_at: impl FnMut(usize) -> Result<Datum, E>,
    continuous: bool,
    element: u32,
) -> Result<Datum, E> {
    if count == 0 {
        return Ok(Datum::Null);
    }
    let mut at = |fraction: &Datum| match (fraction, continuous) {
        (Datum::Null, _) => Ok(Datum::Null),
        (fraction, true) => {
            let place = checked(fraction)? * (count - 1) as f64;
            let (low, high) = (value_at(place.floor() as usize)?, value_at(place.ceil() as usize)?);
            Ok(between(&low, &high, place.fract())?)
        }
        (fraction, false) => {
            // The first value that is not before the fraction.
            let place = (checked(fraction)? * count as f64).ceil() as usize;
            value_at(place.max(1) - 1)
        }
    };
    let Datum::Array(fractions) = fraction else { return at(fraction) };
    let values = fractions.values.iter().map(at).collect::<Result<Vec<Datum>, E>>()?;
    let dimensions = fractions.dimensions.clone();
    Ok(Datum::Array(Arc::new(Array { element, dimensions, values })))
}

fn checked(fraction: &Datum) -> Result<f64> {
    let fraction = fraction.as_float();
    if !(0.0..=1.0).contains(&fraction) {
        let message = format!("percentile value {fraction} is not between 0 and 1");
        return refuse(state::NUMERIC_OUT_OF_RANGE, message);
    }
    Ok(fraction)
}

/// The value that lies `part` of the way from `low` to `high`.
fn between(low: &Datum, high: &Datum, part: f64) -> Result<Datum> {
    if let (Datum::Interval(low), Datum::Interval(high)) = (low, high) {
        let distance = low.negate().and_then(|low| high.plus(low));
        let found = distance.and_then(|distance| distance.multiply(part)?.plus(*low));
        return match found {
            Some(interval) => Ok(Datum::Interval(interval)),
            None => refuse(state::DATETIME_OVERFLOW, "interval out of range"),
        };
    }
    let (low, high) = (low.as_float(), high.as_float());
    Ok(Datum::Float(if part == 0.0 { low } else { low + (high - low) * part }))
}

/// The first one of those that come most often.
pub(super) fn most_frequent<E>(
    count: usize,
    mut value_at: impl FnMut(usize) -> Result<Datum, E>,
) -> Result<Datum, E> {
    let (mut best, mut current) = ((Datum::Null, 0), (Datum::Null, 0));
    for place in 0..count {
        let value = value_at(place)?;
        if value != current.0 {
            current = (value, 0);
        }
        current.1 += 1;
        if current.1 > best.1 {
            best = current.clone();
        }
    }
    Ok(best.0)
}
