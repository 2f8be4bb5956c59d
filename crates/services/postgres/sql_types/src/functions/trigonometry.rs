//! Angles in radians and degrees, and hyperbolic functions.

use crate::error::state;
use crate::functions::{Function, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::Result;

pub static FUNCTIONS: &[Function] = &[
    function("sin", &[FLOAT8], FLOAT8, |_, a, _| finite(&a[0], f64::sin)),
    function("cos", &[FLOAT8], FLOAT8, |_, a, _| finite(&a[0], f64::cos)),
    function("tan", &[FLOAT8], FLOAT8, |_, a, _| finite(&a[0], f64::tan)),
    function("cot", &[FLOAT8], FLOAT8, |_, a, _| finite(&a[0], |angle| 1.0 / angle.tan())),
    function("asin", &[FLOAT8], FLOAT8, |_, a, _| within_one(&a[0], f64::asin)),
    function("acos", &[FLOAT8], FLOAT8, |_, a, _| within_one(&a[0], f64::acos)),
    function("atan", &[FLOAT8], FLOAT8, |_, a, _| plain(&a[0], f64::atan)),
    function("atan2", &[FLOAT8, FLOAT8], FLOAT8, |_, a, _| {
        Ok(Datum::Float(a[0].as_float().atan2(a[1].as_float())))
    }),
    function("sind", &[FLOAT8], FLOAT8, |_, a, _| finite(&a[0], sine)),
    function("cosd", &[FLOAT8], FLOAT8, |_, a, _| finite(&a[0], cosine)),
    function("tand", &[FLOAT8], FLOAT8, |_, a, _| finite(&a[0], tangent)),
    function("cotd", &[FLOAT8], FLOAT8, |_, a, _| finite(&a[0], cotangent)),
    function("asind", &[FLOAT8], FLOAT8, |_, a, _| within_one(&a[0], arc_sine)),
    function("acosd", &[FLOAT8], FLOAT8, |_, a, _| within_one(&a[0], arc_cosine)),
    function("atand", &[FLOAT8], FLOAT8, |_, a, _| plain(&a[0], arc_tangent)),
    function("atan2d", &[FLOAT8, FLOAT8], FLOAT8, |_, a, _| {
        let angle = a[0].as_float().atan2(a[1].as_float());
        Ok(Datum::Float(angle / 1.0_f64.atan() * 45.0))
    }),
    function("degrees", &[FLOAT8], FLOAT8, |_, a, _| {
        let degrees = a[0].as_float() / (std::f64::consts::PI / 180.0);
        if degrees.is_infinite() && a[0].as_float().is_finite() {
            return refuse(state::NUMERIC_OUT_OF_RANGE, "value out of range: overflow");
        }
        Ok(Datum::Float(degrees))
    }),
    function("radians", &[FLOAT8], FLOAT8, |_, a, _| {
        plain(&a[0], |angle| angle * (std::f64::consts::PI / 180.0))
    }),
    function("sinh", &[FLOAT8], FLOAT8, |_, a, _| plain(&a[0], f64::sinh)),
    function("cosh", &[FLOAT8], FLOAT8, |_, a, _| plain(&a[0], f64::cosh)),
    function("tanh", &[FLOAT8], FLOAT8, |_, a, _| plain(&a[0], f64::tanh)),
    function("asinh", &[FLOAT8], FLOAT8, |_, a, _| plain(&a[0], f64::asinh)),
    function("acosh", &[FLOAT8], FLOAT8, |_, a, _| {
        if a[0].as_float() < 1.0 {
            return refuse(state::NUMERIC_OUT_OF_RANGE, "input is out of range");
        }
        plain(&a[0], f64::acosh)
    }),
    function("atanh", &[FLOAT8], FLOAT8, |_, a, _| within_one(&a[0], f64::atanh)),
];

fn plain(value: &Datum, compute: fn(f64) -> f64) -> Result<Datum> {
    Ok(Datum::Float(compute(value.as_float())))
}

fn finite(value: &Datum, compute: fn(f64) -> f64) -> Result<Datum> {
    if value.as_float().is_infinite() {
        return refuse(state::NUMERIC_OUT_OF_RANGE, "input is out of range");
    }
    plain(value, compute)
}

fn within_one(value: &Datum, compute: fn(f64) -> f64) -> Result<Datum> {
    if value.as_float().abs() > 1.0 {
        return refuse(state::NUMERIC_OUT_OF_RANGE, "input is out of range");
    }
    plain(value, compute)
}

/// Exact at 0 and 30 degrees, and as exact as floats allow between them.
fn small_sine(degrees: f64) -> f64 {
    degrees.to_radians().sin() / 30.0_f64.to_radians().sin() / 2.0
}

/// Exact at 0 and 60 degrees.
fn small_cosine(degrees: f64) -> f64 {
    let part = (1.0 - degrees.to_radians().cos()) / (1.0 - 60.0_f64.to_radians().cos());
    1.0 - part / 2.0
}

/// Of an angle up to 90 degrees.
fn first_sine(degrees: f64) -> f64 {
    if degrees <= 30.0 { small_sine(degrees) } else { small_cosine(90.0 - degrees) }
}

fn first_cosine(degrees: f64) -> f64 {
    if degrees <= 60.0 { small_cosine(degrees) } else { small_sine(90.0 - degrees) }
}

fn sine(degrees: f64) -> f64 {
    let (mut angle, mut sign) = (degrees % 360.0, 1.0);
    if angle < 0.0 {
        (angle, sign) = (-angle, -sign);
    }
    if angle > 180.0 {
        (angle, sign) = (360.0 - angle, -sign);
    }
    sign * first_sine(if angle > 90.0 { 180.0 - angle } else { angle })
}

fn cosine(degrees: f64) -> f64 {
    let mut angle = (degrees % 360.0).abs();
    if angle > 180.0 {
        angle = 360.0 - angle;
    }
    if angle > 90.0 { -first_cosine(180.0 - angle) } else { first_cosine(angle) }
}

/// The angle within the first quarter, and the sign that its tangent gets.
fn folded(degrees: f64) -> (f64, f64) {
    let (mut angle, mut sign) = (degrees % 360.0, 1.0);
    if angle < 0.0 {
        (angle, sign) = (-angle, -sign);
    }
    if angle > 180.0 {
        (angle, sign) = (360.0 - angle, -sign);
    }
    if angle > 90.0 { (180.0 - angle, -sign) } else { (angle, sign) }
}

fn tangent(degrees: f64) -> f64 {
    let (angle, sign) = folded(degrees);
    let unit = first_sine(45.0) / first_cosine(45.0);
    let result = sign * (first_sine(angle) / first_cosine(angle) / unit);
    // No minus before a zero.
    if result == 0.0 { 0.0 } else { result }
}

fn cotangent(degrees: f64) -> f64 {
    let (angle, sign) = folded(degrees);
    let unit = first_cosine(45.0) / first_sine(45.0);
    let result = sign * (first_cosine(angle) / first_sine(angle) / unit);
    if result == 0.0 { 0.0 } else { result }
}

/// Of a value from 0 to 1; exact at 0, 0.5 and 1.
fn first_arc_sine(value: f64) -> f64 {
    match value <= 0.5 {
        true => value.asin() / 0.5_f64.asin() * 30.0,
        false => 90.0 - value.acos() / 0.5_f64.acos() * 60.0,
    }
}

fn first_arc_cosine(value: f64) -> f64 {
    match value <= 0.5 {
        true => 90.0 - value.asin() / 0.5_f64.asin() * 30.0,
        false => value.acos() / 0.5_f64.acos() * 60.0,
    }
}

fn arc_sine(value: f64) -> f64 {
    if value >= 0.0 { first_arc_sine(value) } else { -first_arc_sine(-value) }
}

fn arc_cosine(value: f64) -> f64 {
    if value >= 0.0 { first_arc_cosine(value) } else { 90.0 + first_arc_sine(-value) }
}

fn arc_tangent(value: f64) -> f64 {
    value.atan() / 1.0_f64.atan() * 45.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_angles_have_exact_results() {
        assert_eq!(
            [0.0, 30.0, 90.0, 150.0, 180.0, 210.0].map(sine),
            [0.0, 0.5, 1.0, 0.5, 0.0, -0.5]
        );
        assert_eq!([0.0, 60.0, 90.0, 120.0, 180.0].map(cosine), [1.0, 0.5, 0.0, -0.5, -1.0]);
        assert_eq!([0.0, 45.0, 135.0, 180.0].map(tangent), [0.0, 1.0, -1.0, 0.0]);
        assert_eq!([-1.0, -0.5, 0.0, 0.5, 1.0].map(arc_sine), [-90.0, -30.0, 0.0, 30.0, 90.0]);
    }
}
