//! Mathematical functions.

use crate::error::{Error, state};
use crate::functions::{Function, function, refuse};
use crate::value::cast::{fits, integer_out_of_range};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::{Result, Stop};

pub static FUNCTIONS: &[Function] = &[
    function("abs", &[INT2], INT2, |_, a, _| absolute(&a[0], INT2)),
    function("abs", &[INT4], INT4, |_, a, _| absolute(&a[0], INT4)),
    function("abs", &[INT8], INT8, |_, a, _| absolute(&a[0], INT8)),
    function("abs", &[FLOAT4], FLOAT4, |_, a, _| Ok(Datum::Float(a[0].as_float().abs()))),
    function("abs", &[FLOAT8], FLOAT8, |_, a, _| Ok(Datum::Float(a[0].as_float().abs()))),
    function("ceil", &[FLOAT8], FLOAT8, |_, a, _| Ok(Datum::Float(a[0].as_float().ceil()))),
    function("ceiling", &[FLOAT8], FLOAT8, |_, a, _| Ok(Datum::Float(a[0].as_float().ceil()))),
    function("floor", &[FLOAT8], FLOAT8, |_, a, _| Ok(Datum::Float(a[0].as_float().floor()))),
    function("round", &[FLOAT8], FLOAT8, |_, a, _| {
        Ok(Datum::Float(a[0].as_float().round_ties_even()))
    }),
    function("trunc", &[FLOAT8], FLOAT8, |_, a, _| Ok(Datum::Float(a[0].as_float().trunc()))),
    function("sign", &[FLOAT8], FLOAT8, |_, a, _| {
        let value = a[0].as_float();
        Ok(Datum::Float(if value == 0.0 || value.is_nan() { 0.0 } else { value.signum() }))
    }),
    function("mod", &[INT2, INT2], INT2, |_, a, _| remainder(a)),
    function("mod", &[INT4, INT4], INT4, |_, a, _| remainder(a)),
    function("mod", &[INT8, INT8], INT8, |_, a, _| remainder(a)),
    function("sqrt", &[FLOAT8], FLOAT8, |_, a, _| positive(&a[0], "square root", f64::sqrt)),
    function("cbrt", &[FLOAT8], FLOAT8, |_, a, _| Ok(Datum::Float(a[0].as_float().cbrt()))),
    function("exp", &[FLOAT8], FLOAT8, |_, a, _| in_range(a[0].as_float().exp(), &a[0])),
    function("ln", &[FLOAT8], FLOAT8, |_, a, _| positive(&a[0], "logarithm", f64::ln)),
    function("log", &[FLOAT8], FLOAT8, |_, a, _| positive(&a[0], "logarithm", f64::log10)),
    function("log10", &[FLOAT8], FLOAT8, |_, a, _| positive(&a[0], "logarithm", f64::log10)),
    function("power", &[FLOAT8, FLOAT8], FLOAT8, |_, a, _| power(a)),
    function("pow", &[FLOAT8, FLOAT8], FLOAT8, |_, a, _| power(a)),
    function("pi", &[], FLOAT8, |_, _, _| Ok(Datum::Float(std::f64::consts::PI))),
    function("num_nulls", &[ANY], INT4, |_, a, _| Ok(counted(a, true))).variadic().lenient(),
    function("num_nonnulls", &[ANY], INT4, |_, a, _| Ok(counted(a, false))).variadic().lenient(),
    function("greatest", &[ANYELEMENT], ANYELEMENT, |_, a, _| Ok(extreme(a, true)))
        .variadic()
        .lenient(),
    function("least", &[ANYELEMENT], ANYELEMENT, |_, a, _| Ok(extreme(a, false)))
        .variadic()
        .lenient(),
    function("width_bucket", &[FLOAT8, FLOAT8, FLOAT8, INT4], INT4, |_, a, _| {
        let (value, low, high) = (a[0].as_float(), a[1].as_float(), a[2].as_float());
        let count = a[3].as_int().unwrap_or(1);
        let message = match count {
            ..=0 => "count must be greater than zero",
            _ if value.is_nan() || low.is_nan() || high.is_nan() => {
                "operand, lower bound, and upper bound cannot be NaN"
            }
            _ if !low.is_finite() || !high.is_finite() => "lower and upper bounds must be finite",
            _ if low == high => "lower bound cannot equal upper bound",
            _ => "",
        };
        if !message.is_empty() {
            return refuse(state::INVALID_BUCKETS, message);
        }
        let (before, behind) = match low < high {
            true => (value < low, value >= high),
            false => (value > low, value <= high),
        };
        let bucket = match () {
            () if before => 0,
            () if behind => count + 1,
            () => (count as f64 * (value - low) / (high - low)) as i64 + 1,
        };
        match i32::try_from(bucket) {
            Ok(bucket) => Ok(Datum::Int(bucket.into())),
            Err(_) => Err(integer_out_of_range(INT4).into()),
        }
    }),
    function("gcd", &[INT4, INT4], INT4, |_, a, _| divisor(a, INT4).map(Datum::Int)),
    function("gcd", &[INT8, INT8], INT8, |_, a, _| divisor(a, INT8).map(Datum::Int)),
    function("lcm", &[INT4, INT4], INT4, |_, a, _| multiple(a, INT4)),
    function("lcm", &[INT8, INT8], INT8, |_, a, _| multiple(a, INT8)),
];

fn absolute(value: &Datum, kind: u32) -> Result<Datum> {
    let size = value.as_int().unwrap_or(0).checked_abs().filter(|&size| fits(size, kind));
    Ok(Datum::Int(size.ok_or_else(|| integer_out_of_range(kind))?))
}

/// The greatest common divisor.
fn divisor(arguments: &[Datum], kind: u32) -> Result<i64> {
    let sizes = [0, 1].map(|at| arguments[at].as_int().unwrap_or(0).unsigned_abs());
    let [mut greater, mut less] = sizes;
    while less != 0 {
        (greater, less) = (less, greater % less);
    }
    let found = i64::try_from(greater).ok().filter(|&divisor| fits(divisor, kind));
    found.ok_or_else(|| integer_out_of_range(kind).into())
}

/// The least common multiple.
fn multiple(arguments: &[Datum], kind: u32) -> Result<Datum> {
    let [left, right] = [0, 1].map(|at| arguments[at].as_int().unwrap_or(0));
    if left == 0 || right == 0 {
        return Ok(Datum::Int(0));
    }
    let product = (left / divisor(arguments, kind)?).checked_mul(right);
    let found = product.and_then(i64::checked_abs).filter(|&multiple| fits(multiple, kind));
    Ok(Datum::Int(found.ok_or_else(|| integer_out_of_range(kind))?))
}

fn in_range(result: f64, argument: &Datum) -> Result<Datum> {
    if argument.as_float().is_finite() {
        check_range(result, false)?;
    }
    Ok(Datum::Float(result))
}

/// How many values are NULL, or are not.
fn counted(values: &[Datum], nulls: bool) -> Datum {
    let count = values.iter().filter(|value| value.is_null() == nulls).count();
    Datum::Int(i64::try_from(count).unwrap_or(i64::MAX))
}

fn extreme(values: &[Datum], greatest: bool) -> Datum {
    let known = values.iter().filter(|value| !value.is_null());
    let found = if greatest { known.max() } else { known.min() };
    found.cloned().unwrap_or_default()
}

fn remainder(arguments: &[Datum]) -> Result<Datum> {
    match (arguments[0].as_int(), arguments[1].as_int()) {
        (Some(left), Some(right)) if right != 0 => Ok(Datum::Int(left.wrapping_rem(right))),
        _ => Err(Error::new(state::DIVISION_BY_ZERO, "division by zero").into()),
    }
}

fn out_of_domain(message: &str) -> Stop {
    Error::new(state::INVALID_ARGUMENT, message).into()
}

fn positive(value: &Datum, what: &str, compute: fn(f64) -> f64) -> Result<Datum> {
    let value = value.as_float();
    let is_logarithm = what == "logarithm";
    let code = if is_logarithm { state::INVALID_LOGARITHM } else { state::INVALID_ARGUMENT };
    if value < 0.0 {
        return refuse(code, format!("cannot take {what} of a negative number"));
    }
    if value == 0.0 && is_logarithm {
        return refuse(code, "cannot take logarithm of zero");
    }
    Ok(Datum::Float(compute(value)))
}

pub(super) fn power(arguments: &[Datum]) -> Result<Datum> {
    let (base, exponent) = (arguments[0].as_float(), arguments[1].as_float());
    if base < 0.0 && exponent.floor() != exponent && !exponent.is_nan() {
        let message = "a negative number raised to a non-integer power yields a complex result";
        return Err(out_of_domain(message));
    }
    if base == 0.0 && exponent < 0.0 {
        return Err(out_of_domain("zero raised to a negative power is undefined"));
    }
    let result = base.powf(exponent);
    if base.is_finite() && exponent.is_finite() {
        check_range(result, base == 0.0)?;
    }
    Ok(Datum::Float(result))
}

/// What finite numbers give may be neither infinite nor, unless that is exact, zero.
pub(super) fn check_range(result: f64, may_be_zero: bool) -> Result<()> {
    if result.is_infinite() {
        return refuse(state::NUMERIC_OUT_OF_RANGE, "value out of range: overflow");
    }
    if result == 0.0 && !may_be_zero {
        return refuse(state::NUMERIC_OUT_OF_RANGE, "value out of range: underflow");
    }
    Ok(())
}
