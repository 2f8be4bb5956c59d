//! Functions over exact numbers.

use crate::error::{Error, state};
use crate::functions::{CallContext, Function, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::value::numeric::{self, Numeric};
use crate::work::Result;

pub static FUNCTIONS: &[Function] = &[
    function("abs", &[NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().absolute()))
    }),
    function("ceil", &[NUMERIC], NUMERIC, |_, a, _| Ok(Datum::numeric(a[0].as_numeric().ceil()?))),
    function("ceiling", &[NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().ceil()?))
    }),
    function("floor", &[NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().floor()?))
    }),
    function("round", &[NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().round(0)?))
    }),
    function("round", &[NUMERIC, INT4], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().round(scale(&a[1]))?))
    }),
    function("trunc", &[NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().truncate(0)?))
    }),
    function("trunc", &[NUMERIC, INT4], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().truncate(scale(&a[1]))?))
    }),
    function("sign", &[NUMERIC], NUMERIC, |_, a, _| {
        let value = a[0].as_numeric();
        Ok(Datum::numeric(match () {
            () if value.is_nan() => value,
            () if value.is_zero() => Numeric::ZERO,
            () => Numeric::from(if value.is_negative() { -1 } else { 1 }),
        }))
    }),
    function("mod", &[NUMERIC, NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().remainder(&a[1].as_numeric())?))
    }),
    function("div", &[NUMERIC, NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().divide_whole(&a[1].as_numeric())?))
    }),
    function("sqrt", &[NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(numeric::square_root(&a[0].as_numeric())?))
    }),
    function("exp", &[NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(numeric::exponential(&a[0].as_numeric())?))
    }),
    function("ln", &[NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(numeric::logarithm(&a[0].as_numeric())?))
    }),
    function("log", &[NUMERIC], NUMERIC, |_, a, _| {
        let found = numeric::logarithm_to(&Numeric::from(10), &a[0].as_numeric());
        Ok(Datum::numeric(found?))
    }),
    function("log10", &[NUMERIC], NUMERIC, |_, a, _| {
        let found = numeric::logarithm_to(&Numeric::from(10), &a[0].as_numeric());
        Ok(Datum::numeric(found?))
    }),
    function("log", &[NUMERIC, NUMERIC], NUMERIC, |_, a, _| {
        let found = numeric::logarithm_to(&a[0].as_numeric(), &a[1].as_numeric());
        Ok(Datum::numeric(found?))
    }),
    function("power", &[NUMERIC, NUMERIC], NUMERIC, |_, a, _| power(a)),
    function("pow", &[NUMERIC, NUMERIC], NUMERIC, |_, a, _| power(a)),
    function("^", &[NUMERIC, NUMERIC], NUMERIC, |_, a, _| power(a)),
    function("factorial", &[INT8], NUMERIC, |c, a, _| {
        let count = a[0].as_int().unwrap_or(0);
        if count < 0 {
            let message = "factorial of a negative number is undefined";
            return refuse(state::NUMERIC_OUT_OF_RANGE, message);
        }
        // PostgreSQL's limit for a numeric.
        if count > 32_177 {
            return refuse(state::NUMERIC_OUT_OF_RANGE, "value overflows numeric format");
        }
        let mut product = Numeric::from(1);
        for factor in 2..=count {
            c.charge(1 + product.units() / 64)?;
            product = product.multiply(&Numeric::from(factor))?;
        }
        Ok(Datum::numeric(product))
    }),
    function("gcd", &[NUMERIC, NUMERIC], NUMERIC, |c, a, _| {
        let [left, right] = [0, 1].map(|at| a[at].as_numeric());
        common_divisor(c, left, right).map(Datum::numeric)
    }),
    function("lcm", &[NUMERIC, NUMERIC], NUMERIC, |c, a, _| {
        let [left, right] = [0, 1].map(|at| a[at].as_numeric());
        if !left.is_finite() || !right.is_finite() {
            return Ok(Datum::numeric(Numeric::NotANumber));
        }
        let scale = i32::try_from(left.scale().max(right.scale())).unwrap_or(0);
        if left.is_zero() || right.is_zero() {
            return Ok(Datum::numeric(Numeric::ZERO.round(scale)?));
        }
        let divisor = common_divisor(c, left.clone(), right.clone())?;
        let multiple = left.divide_whole(&divisor)?.multiply(&right)?;
        Ok(Datum::numeric(multiple.absolute().round(scale)?))
    }),
    function("scale", &[NUMERIC], INT4, |_, a, _| {
        let value = a[0].as_numeric();
        Ok(if value.is_finite() { Datum::Int(value.scale().into()) } else { Datum::Null })
    }),
    function("min_scale", &[NUMERIC], INT4, |_, a, _| {
        let value = a[0].as_numeric().trimmed(0);
        Ok(if value.is_finite() { Datum::Int(value.scale().into()) } else { Datum::Null })
    }),
    function("trim_scale", &[NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().trimmed(0)))
    }),
    function("width_bucket", &[NUMERIC, NUMERIC, NUMERIC, INT4], INT4, |_, a, _| bucket(a)),
    function("width_bucket", &[ANYELEMENT, ANYARRAY], INT4, |_, a, _| {
        let Datum::Array(borders) = &a[1] else { return Ok(Datum::Null) };
        if borders.dimensions.len() > 1 {
            return refuse(state::ARRAY_SUBSCRIPT, "thresholds must be one-dimensional array");
        }
        if borders.values.iter().any(Datum::is_null) {
            let message = "thresholds array must not contain NULLs";
            return refuse(state::NULL_NOT_ALLOWED, message);
        }
        let below = borders.values.partition_point(|border| *border <= a[0]);
        Ok(Datum::Int(i64::try_from(below).unwrap_or(i64::MAX)))
    }),
];

/// No number has more digits before the point, or behind it.
fn scale(value: &Datum) -> i32 {
    i32::try_from(value.as_int().unwrap_or(0)).unwrap_or(0).clamp(-131_073, 16_383)
}

fn power(arguments: &[Datum]) -> Result<Datum> {
    let found = numeric::power(&arguments[0].as_numeric(), &arguments[1].as_numeric());
    Ok(Datum::numeric(found?))
}

fn common_divisor(context: &mut CallContext<'_>, left: Numeric, right: Numeric) -> Result<Numeric> {
    if !left.is_finite() || !right.is_finite() {
        return Ok(Numeric::NotANumber);
    }
    let scale = i32::try_from(left.scale().max(right.scale())).unwrap_or(0);
    let (mut greater, mut less) = (left, right);
    while !less.is_zero() {
        context.charge(1 + less.units())?;
        let rest = greater.remainder(&less)?;
        (greater, less) = (less, rest);
    }
    Ok(greater.absolute().round(scale)?)
}

/// The number of the part, of equal ones between two bounds, in which a value lies.
fn bucket(arguments: &[Datum]) -> Result<Datum> {
    let [value, low, high] = [0, 1, 2].map(|at| arguments[at].as_numeric());
    let count = arguments[3].as_int().unwrap_or(1);
    let message = match () {
        () if count <= 0 => "count must be greater than zero",
        () if value.is_nan() || low.is_nan() || high.is_nan() => {
            "operand, lower bound, and upper bound cannot be NaN"
        }
        () if !low.is_finite() || !high.is_finite() => "lower and upper bounds must be finite",
        () if low == high => "lower bound cannot equal upper bound",
        () => "",
    };
    if !message.is_empty() {
        return refuse(state::INVALID_BUCKETS, message);
    }
    let (before, behind) = match low < high {
        true => (value < low, value >= high),
        false => (value > low, value <= high),
    };
    let found = match () {
        () if before => Some(0),
        () if behind => Some(count + 1),
        () => {
            let distance = value.subtract(&low)?.multiply(&Numeric::from(count))?;
            distance.divide_whole(&high.subtract(&low)?)?.to_integer().map(|part| part + 1)
        }
    };
    let found = found.filter(|&part| i32::try_from(part).is_ok());
    let message = "integer out of range";
    Ok(Datum::Int(found.ok_or_else(|| Error::new(state::NUMERIC_OUT_OF_RANGE, message))?))
}
