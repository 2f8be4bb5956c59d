//! Aggregates over sorted values: percentiles and the most frequent value.

use crate::error::state;
use crate::functions::refuse;
use crate::value::datum::Datum;
use crate::work::Result;

/// The value at a fraction of the way, or one for each fraction of an array. `element` is the
/// type of a value.
pub(super) fn percentile(
    fraction: &Datum,
    sorted: &[Datum],
    continuous: bool,
    element: u32,
) -> Result<Datum> {
    if sorted.is_empty() {
        return Ok(Datum::Null);
    }
    let at = |fraction: &Datum| match (fraction, continuous) {
        (Datum::Null, _) => Ok(Datum::Null),
        (fraction, true) => between(checked(fraction)?, sorted),
        (fraction, false) => {
            // The first value that is not before the fraction.
            let place = (checked(fraction)? * sorted.len() as f64).ceil() as usize;
            Ok(sorted[place.max(1) - 1].clone())
        }
    };
    let Datum::Array(fractions) = fraction else { return at(fraction) };
    let values = fractions.values.iter().map(at).collect::<Result<Vec<Datum>>>()?;
    Ok(Datum::array(element, values))
}

fn checked(fraction: &Datum) -> Result<f64> {
    let fraction = fraction.as_float();
    if !(0.0..=1.0).contains(&fraction) {
        let message = format!("percentile value {fraction} is not between 0 and 1");
        return refuse(state::NUMERIC_OUT_OF_RANGE, message);
    }
    Ok(fraction)
}

/// Between two values, as far from both as the fraction is.
fn between(fraction: f64, sorted: &[Datum]) -> Result<Datum> {
    let place = fraction * (sorted.len() - 1) as f64;
    let (low, high) = (&sorted[place.floor() as usize], &sorted[place.ceil() as usize]);
    let part = place.fract();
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
pub(super) fn most_frequent(sorted: &[Datum]) -> Datum {
    let mut best: Option<&[Datum]> = None;
    for same in sorted.chunk_by(|one, next| one == next) {
        if best.is_none_or(|best| same.len() > best.len()) {
            best = Some(same);
        }
    }
    best.and_then(<[Datum]>::first).cloned().unwrap_or_default()
}
