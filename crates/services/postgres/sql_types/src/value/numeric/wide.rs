//! Numbers that machine integers do not hold.

use std::cmp::Ordering;
use std::sync::Arc;

use num_bigint::{BigInt, Sign};

use super::{MAX_SCALE, Rounding, WHOLE_DIGITS, out_of_range};
use crate::error::Error;

#[derive(Clone, Debug)]
pub struct Wide {
    digits: Arc<BigInt>,
    scale: u32,
}

impl Wide {
    /// Refuses what PostgreSQL's format does not hold either.
    pub(super) fn new(digits: BigInt, scale: u32) -> Result<Self, Error> {
        if scale > MAX_SCALE {
            return Err(out_of_range());
        }
        // Three bits are less than a digit, four are more.
        let limit = WHOLE_DIGITS + u64::from(scale);
        if digits.bits() / 4 > limit
            || (digits.bits() / 3 >= limit
                && *digits.magnitude() >= *power_of_ten(as_size(limit)).magnitude())
        {
            return Err(out_of_range());
        }
        Ok(Self { digits: Arc::new(digits), scale })
    }

    pub(super) fn digits(&self) -> &BigInt {
        &self.digits
    }

    pub(super) fn scale(&self) -> u32 {
        self.scale
    }

    pub(super) fn is_negative(&self) -> bool {
        self.digits.sign() == Sign::Minus
    }

    pub(super) fn negated(&self) -> Self {
        Self { digits: Arc::new(-&*self.digits), scale: self.scale }
    }

    /// Products take longer with the square of their length.
    pub(super) fn units(&self) -> usize {
        let words = usize::try_from(self.digits.bits() / 64).unwrap_or(usize::MAX);
        1 + words.saturating_mul(words) / 2048
    }

    pub(super) fn trimmed(&self, least: u32) -> (BigInt, u32) {
        let text = self.digits.magnitude().to_string();
        let zeros = text.len() - text.trim_end_matches('0').len();
        let dropped = self.scale.saturating_sub(least).min(as_size(zeros as u64));
        (&*self.digits / power_of_ten(dropped), self.scale - dropped)
    }
}

fn as_size(value: u64) -> u32 {
    u32::try_from(value).unwrap_or(u32::MAX)
}

pub(super) fn power_of_ten(exponent: u32) -> BigInt {
    BigInt::from(10).pow(exponent)
}

pub(super) fn divide(dividend: &BigInt, divisor: &BigInt, rounding: Rounding) -> BigInt {
    let (quotient, rest) = (dividend / divisor, dividend % divisor);
    let is_exact = rest == BigInt::ZERO;
    let is_negative = (dividend.sign() == Sign::Minus) != (divisor.sign() == Sign::Minus);
    let half = match rounding {
        Rounding::Nearest => (rest.magnitude() * 2_u8).cmp(divisor.magnitude()),
        _ => Ordering::Less,
    };
    quotient + BigInt::from(rounding.correction(is_negative, is_exact, half))
}

/// Brings digits to another scale; see [`super::Numeric::round`].
pub(super) fn rescale(digits: BigInt, from: u32, scale: i32, rounding: Rounding) -> BigInt {
    let dropped = i64::from(from) - i64::from(scale);
    let size = as_size(dropped.unsigned_abs());
    if dropped <= 0 {
        return digits * power_of_ten(size);
    }
    if u64::from(size) > digits.bits()
        && matches!(rounding, Rounding::Nearest | Rounding::Truncated)
    {
        return BigInt::ZERO;
    }
    divide(&digits, &power_of_ten(size), rounding) * power_of_ten(scale.min(0).unsigned_abs())
}

/// Reads a number whose parts have digits only. `scale` counts the exponent, too.
pub(super) fn parse(
    is_negative: bool,
    whole: &str,
    fraction: &str,
    scale: i64,
) -> Result<super::Numeric, Error> {
    let text = [whole, fraction].concat();
    let text = text.trim_start_matches('0');
    let length = i64::try_from(text.len()).unwrap_or(i64::MAX);
    let limit = i64::try_from(WHOLE_DIGITS).unwrap_or(i64::MAX);
    if scale > i64::from(MAX_SCALE) || (!text.is_empty() && length - scale > limit) {
        return Err(out_of_range());
    }
    let digits = BigInt::parse_bytes(text.as_bytes(), 10).unwrap_or(BigInt::ZERO);
    let digits = if is_negative { -digits } else { digits };
    match u32::try_from(scale) {
        Ok(scale) => super::Numeric::of(digits, scale),
        Err(_) if text.is_empty() => Ok(super::Numeric::ZERO),
        Err(_) => super::Numeric::of(digits * power_of_ten(as_size(scale.unsigned_abs())), 0),
    }
}
