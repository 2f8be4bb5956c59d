//! Roots, powers and logarithms of numerics, with the digits that PostgreSQL shows.
//!
//! They are computed as integers in units of a power of ten, with some digits more than the result.

use num_bigint::{BigInt, BigUint};

use super::wide::{self, power_of_ten};
use super::{
    MAX_SCALE, MAX_SHOWN_SCALE, MIN_SIGNIFICANT_DIGITS, Numeric, Rounding, out_of_range,
    shown_scale,
};
use crate::error::{Error, state};

/// Digits that are computed beyond those of the result.
const GUARD_DIGITS: u32 = 12;
/// The greatest exponent of e, and the least, whose power is more than nothing.
const MAX_EXPONENT: f64 = 6000.0;
const LOG10_OF_E: f64 = std::f64::consts::LOG10_E;
const LN_OF_10: f64 = std::f64::consts::LN_10;

fn refused(message: &str) -> Error {
    Error::new(state::INVALID_ARGUMENT, message)
}

fn complex_power() -> Error {
    refused("a negative number raised to a non-integer power yields a complex result")
}

/// A result that has `places` digits behind the point, rounded to `scale`.
fn rounded(value: BigInt, places: u32, scale: u32) -> Result<Numeric, Error> {
    let kept = i32::try_from(scale).unwrap_or(0);
    Numeric::of(wide::rescale(value, places, kept, Rounding::Nearest), scale)
}

/// The number in units of ten to the power of minus `places`.
fn fixed(value: &Numeric, places: u32) -> BigInt {
    let (digits, scale) = value.parts();
    wide::rescale(digits, scale, i32::try_from(places).unwrap_or(0), Rounding::Nearest)
}

pub fn square_root(value: &Numeric) -> Result<Numeric, Error> {
    if value.is_negative() {
        return Err(refused("cannot take square root of a negative number"));
    }
    if !value.is_finite() {
        return Ok(value.clone());
    }
    let weight = (value.leading_group().0 + 1) * 4 / 2 - 1;
    square_root_to(value, shown_scale(MIN_SIGNIFICANT_DIGITS - weight, value.scale()))
}

pub fn square_root_to(value: &Numeric, scale: u32) -> Result<Numeric, Error> {
    let places = scale + 2;
    let root = fixed(value, 2 * places).magnitude().sqrt();
    rounded(root.into(), places, scale)
}

/// e to the power of `value`, in units of ten to the power of minus `places`.
fn exponential_of(value: &BigInt, places: u32) -> BigInt {
    let one = power_of_ten(places);
    // Halved until the series is short; each half is a square less afterwards.
    let halvings = 8 + u32::try_from((value / &one).magnitude().bits()).unwrap_or(0);
    let small = value >> halvings;
    let (mut term, mut sum, mut number) = (one.clone(), one.clone(), 1_u32);
    while term != BigInt::ZERO {
        term = term * &small / &one / number;
        sum += &term;
        number += 1;
    }
    for _ in 0..halvings {
        sum = &sum * &sum / &one;
    }
    sum
}

/// Rounds e to the power of `value` to `scale`.
fn exponential_to(value: &Numeric, scale: u32) -> Result<Numeric, Error> {
    let float = value.to_float();
    if float.abs() >= MAX_EXPONENT {
        return match float > 0.0 {
            true => Err(out_of_range()),
            false => Numeric::from_parts(0, scale),
        };
    }
    // The squares multiply the error, and so does the size of the result.
    let whole_digits = (float.abs() * LOG10_OF_E) as u32;
    let places = scale + GUARD_DIGITS + 8 + whole_digits;
    let positive = exponential_of(&fixed(&value.absolute(), places), places);
    let result = match value.is_negative() {
        true => power_of_ten(2 * places) / positive,
        false => positive,
    };
    rounded(result, places, scale)
}

pub fn exponential(value: &Numeric) -> Result<Numeric, Error> {
    if !value.is_finite() {
        let vanishes = value.is_negative();
        return Ok(if vanishes { Numeric::ZERO } else { value.clone() });
    }
    let decimal = (value.to_float() * LOG10_OF_E).clamp(-2000.0, 2000.0) as i64;
    exponential_to(value, shown_scale(MIN_SIGNIFICANT_DIGITS - decimal, value.scale()))
}

/// The natural logarithm of a number between 0.1 and 1, both in the same units.
fn logarithm_below_one(value: &BigInt, places: u32) -> BigInt {
    const ROOTS: u32 = 10;
    let one = power_of_ten(places);
    let mut root = value.clone();
    for _ in 0..ROOTS {
        root = BigInt::from((root * &one).magnitude().sqrt());
    }
    // ln r = 2 atanh((r - 1) / (r + 1))
    let ratio = (&root - &one) * &one / (&root + &one);
    let square = &ratio * &ratio / &one;
    let (mut power, mut sum, mut number) = (ratio.clone(), ratio, 3_u32);
    while power != BigInt::ZERO {
        power = power * &square / &one;
        sum += &power / number;
        number += 2;
    }
    sum << (ROOTS + 1)
}

/// In units of ten to the power of minus `places`.
fn logarithm_of(value: &Numeric, places: u32) -> BigInt {
    let places_within = places + GUARD_DIGITS;
    let (digits, scale) = value.parts();
    let length = u32::try_from(value.digit_text().len()).unwrap_or(u32::MAX);
    let fraction =
        wide::rescale(digits, length, i32::try_from(places_within).unwrap_or(0), Rounding::Nearest);
    let mut sum = logarithm_below_one(&fraction, places_within);
    let exponent = i64::from(length) - i64::from(scale);
    if exponent != 0 {
        let of_tenth = logarithm_below_one(&power_of_ten(places_within - 1), places_within);
        sum -= of_tenth * exponent;
    }
    sum / power_of_ten(GUARD_DIGITS)
}

/// The decimal exponent of the natural logarithm, about as PostgreSQL estimates it.
fn logarithm_exponent(value: &Numeric) -> i64 {
    let distance = value.subtract(&Numeric::from(1)).unwrap_or(Numeric::ZERO);
    let tenth = Numeric::Small { digits: 1, scale: 1 };
    if distance.absolute() <= tenth {
        return if distance.is_zero() { 0 } else { distance.leading_exponent() };
    }
    let text = value.digit_text();
    let first = &text[..text.len().min(15)];
    let exponent = value.leading_exponent() - i64::try_from(first.len()).unwrap_or(0) + 1;
    let logarithm = first.parse::<f64>().unwrap_or(1.0).ln() + exponent as f64 * LN_OF_10;
    logarithm.abs().log10() as i64
}

fn check_logarithm(value: &Numeric) -> Result<(), Error> {
    let message = match () {
        () if value.is_negative() => "cannot take logarithm of a negative number",
        () if value.is_zero() => "cannot take logarithm of zero",
        () => return Ok(()),
    };
    Err(Error::new(state::INVALID_LOGARITHM, message))
}

pub fn logarithm(value: &Numeric) -> Result<Numeric, Error> {
    check_logarithm(value)?;
    if !value.is_finite() {
        return Ok(value.clone());
    }
    let significant = MIN_SIGNIFICANT_DIGITS - logarithm_exponent(value);
    let scale = shown_scale(significant, value.scale());
    rounded(logarithm_of(value, scale + GUARD_DIGITS), scale + GUARD_DIGITS, scale)
}

/// The logarithm to a base.
pub fn logarithm_to(base: &Numeric, value: &Numeric) -> Result<Numeric, Error> {
    if base.is_nan() || value.is_nan() {
        return Ok(Numeric::NotANumber);
    }
    check_logarithm(base)?;
    check_logarithm(value)?;
    match (base.is_finite(), value.is_finite()) {
        (true, true) => {}
        (false, false) => return Ok(Numeric::NotANumber),
        (false, true) => return Ok(Numeric::ZERO),
        (true, false) => return Ok(value.clone()),
    }
    let exponents = [base, value].map(logarithm_exponent);
    let significant = MIN_SIGNIFICANT_DIGITS - (exponents[1] - exponents[0]);
    let scale = shown_scale(significant, base.scale().max(value.scale()));
    let extra = exponents.iter().map(|exponent| exponent.unsigned_abs()).max().unwrap_or(0);
    let places = scale + GUARD_DIGITS + 2 * u32::try_from(extra).unwrap_or(0);
    let (above, below) = (logarithm_of(value, places), logarithm_of(base, places));
    if below == BigInt::ZERO {
        return Err(super::division_by_zero());
    }
    rounded(above * power_of_ten(places) / below, places, scale)
}

pub fn power(base: &Numeric, exponent: &Numeric) -> Result<Numeric, Error> {
    let one = Numeric::from(1);
    if base.is_nan() || exponent.is_nan() {
        let is_one = exponent.is_zero() || *base == one;
        return Ok(if is_one { one } else { Numeric::NotANumber });
    }
    if base.is_zero() && exponent.is_negative() {
        return Err(refused("zero raised to a negative power is undefined"));
    }
    if base.is_negative() && !exponent.is_whole() {
        return Err(complex_power());
    }
    if !base.is_finite() || !exponent.is_finite() {
        return Ok(infinite_power(base, exponent));
    }
    let whole = exponent.is_whole().then(|| exponent.to_integer()).flatten();
    if let Some(whole) = whole.and_then(|whole| i32::try_from(whole).ok()) {
        return whole_power(base, whole);
    }
    if base.is_zero() {
        return Numeric::from_parts(0, 16);
    }
    let is_odd = base.is_negative() && is_odd(exponent);
    let result = real_power(&base.absolute(), exponent)?;
    Ok(if is_odd { result.negate() } else { result })
}

fn is_odd(exponent: &Numeric) -> bool {
    exponent.remainder(&Numeric::from(2)).is_ok_and(|rest| !rest.is_zero() && rest.is_finite())
}

fn infinite_power(base: &Numeric, exponent: &Numeric) -> Numeric {
    let (one, infinity) = (Numeric::from(1), Numeric::Infinite { is_negative: false });
    if *base == one || exponent.is_zero() {
        return one;
    }
    if !exponent.is_finite() {
        return match base.absolute().cmp(&one) {
            std::cmp::Ordering::Equal => one,
            size if size.is_gt() == exponent.is_negative() => Numeric::ZERO,
            _ => infinity,
        };
    }
    match exponent.is_negative() {
        true => Numeric::ZERO,
        false if base.is_negative() && is_odd(exponent) => infinity.negate(),
        false => infinity,
    }
}

/// By way of logarithms.
fn real_power(base: &Numeric, exponent: &Numeric) -> Result<Numeric, Error> {
    let logarithm = logarithm_exponent(base);
    let enough = |digits: i64| u32::try_from(digits.max(0)).unwrap_or(MAX_SCALE);
    let product = |digits: i64| {
        let places = enough(digits);
        let product = Numeric::of(logarithm_of(base, places), places)?.multiply(exponent)?;
        product.round(i32::try_from(places).unwrap_or(0))
    };
    let estimate = product(8 - logarithm)?.to_float();
    if estimate.abs() > MAX_EXPONENT * 1.004 {
        return match estimate > 0.0 {
            true => Err(out_of_range()),
            false => Numeric::from_parts(0, MAX_SHOWN_SCALE.unsigned_abs() as u32),
        };
    }
    let decimal = (estimate * LOG10_OF_E) as i64;
    let scale = shown_scale(MIN_SIGNIFICANT_DIGITS - decimal, base.scale().max(exponent.scale()));
    let significant = (i64::from(scale) + decimal).max(0);
    exponential_to(&product(significant - logarithm + 12)?, scale)
}

/// A positive number with its first digits only.
struct Approximate {
    digits: BigUint,
    /// Of ten.
    exponent: i64,
}

impl Approximate {
    fn times(&self, other: &Self, kept: u64) -> Self {
        let mut digits = &self.digits * &other.digits;
        let mut exponent = self.exponent + other.exponent;
        // About three and a third bits make a digit.
        let excess = (digits.bits() * 3 / 10).saturating_sub(kept);
        if excess > 0 {
            let dropped = u32::try_from(excess).unwrap_or(u32::MAX);
            digits /= power_of_ten(dropped).magnitude();
            exponent += i64::from(dropped);
        }
        Self { digits, exponent }
    }
}

fn whole_power(base: &Numeric, exponent: i32) -> Result<Numeric, Error> {
    let scale = shown_scale(MIN_SIGNIFICANT_DIGITS, base.scale());
    let kept = i32::try_from(scale).unwrap_or(0);
    match exponent {
        0 => return Numeric::from(1).round(kept),
        1 => return base.round(kept),
        -1 => return Numeric::from(1).divide_to(base, scale, Rounding::Nearest),
        2 => return base.multiply(base)?.round(kept),
        _ if base.is_zero() => return Numeric::from_parts(0, scale),
        _ => {}
    }
    let text = base.digit_text();
    let first = &text[..text.len().min(15)];
    let position = base.leading_exponent() - i64::try_from(first.len()).unwrap_or(0) + 1;
    let digits = first.parse::<f64>().unwrap_or(1.0).log10() + position as f64;
    let decimal = digits * f64::from(exponent);
    if decimal > 140_000.0 {
        return Err(out_of_range());
    }
    if decimal + 1.0 < -f64::from(scale) {
        return Numeric::from_parts(0, scale);
    }
    let significant = 40 + (f64::from(scale) + decimal).max(0.0) as u64;
    let (digits, places) = base.parts();
    let mut square =
        Approximate { digits: digits.magnitude().clone(), exponent: -i64::from(places) };
    let mut result = Approximate { digits: BigUint::from(1_u8), exponent: 0 };
    let mut rest = exponent.unsigned_abs();
    while rest > 0 {
        if rest % 2 == 1 {
            result = result.times(&square, significant);
        }
        rest /= 2;
        if rest > 0 {
            square = square.times(&square, significant);
        }
    }
    let (mut digits, mut places) = (BigInt::from(result.digits), -result.exponent);
    if exponent < 0 {
        let size = significant + digits.bits() * 3 / 10 + 2;
        let size = u32::try_from(size).unwrap_or(u32::MAX);
        digits = power_of_ten(size) / digits;
        places = i64::from(size) - places;
    }
    if base.is_negative() && exponent % 2 != 0 {
        digits = -digits;
    }
    if places < 0 {
        digits *= power_of_ten(u32::try_from(-places).unwrap_or(u32::MAX));
        places = 0;
    }
    rounded(digits, u32::try_from(places).unwrap_or(u32::MAX), scale)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Numeric {
        Numeric::parse(text).unwrap().unwrap()
    }

    #[test]
    fn shows_the_digits_that_postgresql_shows() {
        let shown = |found: Result<Numeric, Error>| found.unwrap().to_string();
        assert_eq!(shown(exponential(&number("1.0"))), "2.7182818284590452");
        assert_eq!(shown(exponential(&number("-32.999"))), "0.000000000000004663547361468248");
        assert_eq!(shown(logarithm(&number("0.99949452"))), "-0.00050560779808326467");
        assert_eq!(shown(logarithm(&number("9.342536355e34"))), "80.522470935524187");
        assert_eq!(shown(logarithm_to(&number("10"), &number("100.0"))), "2.0000000000000000");
        assert_eq!(shown(square_root(&number("2"))), "1.414213562373095");
        assert_eq!(shown(power(&number("2"), &number("-3"))), "0.1250000000000000");
        assert_eq!(shown(power(&number("9"), &number("0.5"))), "3.0000000000000000");
    }
}
