//! The shortest decimal that identifies a float, as PostgreSQL chooses it.
//!
//! Rust's choice differs in two cases. Between two equally near decimals, PostgreSQL takes the even
//! one. And it never takes a decimal that lies exactly halfway to the next float.

use std::fmt::LowerExp;
use std::str::FromStr;

/// A finite float with so many bits of precision, in the form `-1.25e3`.
pub(super) fn scientific<F>(value: F, precision_bits: u32) -> String
where
    F: Copy + Into<f64> + LowerExp + FromStr + PartialEq,
{
    let (shortest, wide) = (format!("{value:e}"), value.into());
    // Near zero, floats and their midpoints have far more digits than are ever shown.
    if wide.abs() < f64::from(f32::MIN_POSITIVE) {
        return shortest;
    }
    let (bits, unused) = (wide.abs().to_bits(), f64::MANTISSA_DIGITS - precision_bits);
    let mantissa = ((bits & ((1 << 52) - 1)) | (1 << 52)) >> unused;
    let power = ((bits >> 52) as u32 + unused).cast_signed() - 1075;
    let is_midpoint = |decimal: Decimal| {
        let below = if mantissa.is_power_of_two() { 1 } else { 2 };
        decimal.equals(4 * mantissa + 2, power - 2)
            || decimal.equals(4 * mantissa - below, power - 2)
    };
    let decimal = Decimal::of(&shortest);
    let tie = Decimal { digits: 10 * decimal.digits - 5, exponent: decimal.exponent - 1 };
    if !tie.equals(mantissa, power) && !is_midpoint(decimal) {
        return shortest;
    }
    // With a given number of places, Rust rounds ties to even.
    for places in decimal.digits.ilog10() as usize..17 {
        let text = format!("{value:.places$e}");
        if text.parse().is_ok_and(|read: F| read == value) && !is_midpoint(Decimal::of(&text)) {
            return text;
        }
        if !is_midpoint(decimal) {
            break;
        }
    }
    shortest
}

/// `digits` × 10^`exponent`, above zero.
#[derive(Clone, Copy)]
struct Decimal {
    digits: u64,
    exponent: i32,
}

impl Decimal {
    fn of(scientific: &str) -> Self {
        let (mantissa, exponent) = scientific.split_once('e').unwrap_or((scientific, "0"));
        let start = Self { digits: 0, exponent: exponent.parse().unwrap_or(0) + 1 };
        mantissa.bytes().filter(u8::is_ascii_digit).fold(start, |sum, digit| Self {
            digits: 10 * sum.digits + u64::from(digit - b'0'),
            exponent: sum.exponent - 1,
        })
    }

    /// Whether it is exactly `mantissa` × 2^`power`: the powers of two and the odd factors agree.
    fn equals(self, mantissa: u64, power: i32) -> bool {
        let twos = |number: u64| number.trailing_zeros().cast_signed();
        let odd = |number: u64, fives: i32| {
            5_u64.checked_pow(fives.max(0).cast_unsigned())?.checked_mul(number >> twos(number))
        };
        twos(self.digits) + self.exponent == twos(mantissa) + power
            && odd(self.digits, self.exponent) == odd(mantissa, -self.exponent)
    }
}
