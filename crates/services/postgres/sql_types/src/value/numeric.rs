//! Numeric: exact decimal numbers, NaN and the infinities.
//!
//! Numbers of up to 38 digits are computed with machine integers; `wide` has the others.
//! Not here: roots, powers and logarithms (`powers`).

mod powers;
mod wide;

use std::cmp::Ordering;

use num_bigint::BigInt;

use self::wide::Wide;
use crate::error::{Error, state};

pub use self::powers::{exponential, logarithm, logarithm_to, power, square_root, square_root_to};

/// A finite number is `digits` divided by ten to the power of `scale`.
#[derive(Clone, Debug)]
pub enum Numeric {
    Small {
        digits: i128,
        scale: u32,
    },
    /// What does not fit into the small form.
    Wide(Wide),
    NotANumber,
    Infinite {
        is_negative: bool,
    },
}

/// Digits of the small form, and the most behind its point.
const SMALL_DIGITS: u32 = 38;
const SMALL_SCALE: u32 = 76;
const LARGEST: i128 = 10_i128.pow(SMALL_DIGITS) - 1;

/// Digits before the point and behind it, as in PostgreSQL.
const WHOLE_DIGITS: u64 = 131_072;
pub(crate) const MAX_SCALE: u32 = 16_383;

/// What a division shows at least, and at most behind the point.
const MIN_SIGNIFICANT_DIGITS: i64 = 16;
const MAX_SHOWN_SCALE: i64 = 1000;

pub fn out_of_range() -> Error {
    Error::new(state::NUMERIC_OUT_OF_RANGE, "value overflows numeric format")
}

fn division_by_zero() -> Error {
    Error::new(state::DIVISION_BY_ZERO, "division by zero")
}

fn power_of_ten(exponent: u32) -> Option<i128> {
    10_i64.checked_pow(exponent).map(i128::from).or_else(|| 10_i128.checked_pow(exponent))
}

/// What is left of a result's scale once it is brought into the range that PostgreSQL shows.
fn shown_scale(significant: i64, least: u32) -> u32 {
    let scale = significant.max(i64::from(least)).clamp(0, MAX_SHOWN_SCALE);
    u32::try_from(scale).unwrap_or(0)
}

/// How digits are dropped.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rounding {
    /// Half away from zero.
    Nearest,
    Truncated,
    Down,
    Up,
}

impl Rounding {
    /// What is added to a truncated quotient. `half` says how twice the remainder compares with the
    /// divisor.
    fn correction(self, is_negative: bool, is_exact: bool, half: Ordering) -> i8 {
        let away = if is_negative { -1 } else { 1 };
        match self {
            _ if is_exact => 0,
            Self::Nearest if half.is_ge() => away,
            Self::Down if is_negative => away,
            Self::Up if !is_negative => away,
            _ => 0,
        }
    }
}

impl Numeric {
    pub const ZERO: Self = Self::Small { digits: 0, scale: 0 };

    /// `None` if the number needs the wide form.
    fn small(digits: Option<i128>, scale: u32) -> Option<Self> {
        let digits = digits.filter(|digits| digits.unsigned_abs() <= LARGEST.unsigned_abs())?;
        (scale <= SMALL_SCALE).then_some(Self::Small { digits, scale })
    }

    fn of(digits: BigInt, scale: u32) -> Result<Self, Error> {
        if let Some(small) = Self::small(i128::try_from(&digits).ok(), scale) {
            return Ok(small);
        }
        Wide::new(digits, scale).map(Self::Wide)
    }

    pub fn from_parts(digits: i128, scale: u32) -> Result<Self, Error> {
        Self::small(Some(digits), scale).map_or_else(|| Self::of(digits.into(), scale), Ok)
    }

    /// Digits and scale of the small form.
    pub(crate) fn small_parts(&self) -> Option<(i128, u32)> {
        if let Self::Small { digits, scale } = self { Some((*digits, *scale)) } else { None }
    }

    /// Digits and scale; zero for what is not finite.
    fn parts(&self) -> (BigInt, u32) {
        match self {
            Self::Small { digits, scale } => ((*digits).into(), *scale),
            Self::Wide(wide) => (wide.digits().clone(), wide.scale()),
            _ => (BigInt::ZERO, 0),
        }
    }

    /// All digits without the point and the sign.
    pub fn digit_text(&self) -> String {
        match self {
            Self::Small { digits, .. } => digits.unsigned_abs().to_string(),
            other => other.parts().0.magnitude().to_string(),
        }
    }

    pub fn scale(&self) -> u32 {
        match self {
            Self::Small { scale, .. } => *scale,
            Self::Wide(wide) => wide.scale(),
            _ => 0,
        }
    }

    pub fn is_finite(&self) -> bool {
        matches!(self, Self::Small { .. } | Self::Wide(_))
    }

    pub fn is_nan(&self) -> bool {
        matches!(self, Self::NotANumber)
    }

    pub fn is_zero(&self) -> bool {
        matches!(self, Self::Small { digits: 0, .. })
            || matches!(self, Self::Wide(wide) if *wide.digits() == BigInt::ZERO)
    }

    pub fn is_negative(&self) -> bool {
        match self {
            Self::Small { digits, .. } => *digits < 0,
            Self::Wide(wide) => wide.is_negative(),
            Self::NotANumber => false,
            Self::Infinite { is_negative } => *is_negative,
        }
    }

    /// -1, 0 or 1.
    fn sign(&self) -> i32 {
        if self.is_zero() { 0 } else { 1 - 2 * i32::from(self.is_negative()) }
    }

    /// How much work it is to compute with it, in rows.
    pub fn units(&self) -> usize {
        match self {
            Self::Wide(wide) => wide.units(),
            _ => 0,
        }
    }

    /// Accepts what PostgreSQL's input function does. `None` is no number.
    pub fn parse(text: &str) -> Option<Result<Self, Error>> {
        let text = text.trim();
        let (mantissa, exponent) = match text.find(['e', 'E']) {
            Some(at) => (&text[..at], text[at + 1..].parse::<i32>().ok()?),
            None => (text, 0),
        };
        let (is_negative, mantissa) = match mantissa.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, mantissa.strip_prefix('+').unwrap_or(mantissa)),
        };
        if ["inf", "infinity"].iter().any(|name| mantissa.eq_ignore_ascii_case(name)) {
            return Some(Ok(Self::Infinite { is_negative }));
        }
        if text.eq_ignore_ascii_case("nan") {
            return Some(Ok(Self::NotANumber));
        }
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
        if (whole.is_empty() && fraction.is_empty()) || !all_digits(whole) || !all_digits(fraction)
        {
            return None;
        }
        let scale = i64::try_from(fraction.len()).unwrap_or(i64::MAX) - i64::from(exponent);
        let mut digits = Some(0_i128);
        for byte in whole.bytes().chain(fraction.bytes()) {
            let digit = i128::from(byte - b'0');
            digits = digits.and_then(|digits| digits.checked_mul(10)?.checked_add(digit));
        }
        let digits = digits.map(|digits| if is_negative { -digits } else { digits });
        let small = match u32::try_from(scale) {
            Ok(scale) => Self::small(digits, scale),
            Err(_) => {
                let shift = u32::try_from(-scale).ok().and_then(power_of_ten);
                Self::small(digits.zip(shift).and_then(|(digits, by)| digits.checked_mul(by)), 0)
            }
        };
        Some(match small {
            Some(small) => Ok(small),
            None => wide::parse(is_negative, whole, fraction, scale),
        })
    }

    /// With as many digits as a float holds for sure: 15, or 6 for a single one.
    pub fn from_float(value: f64, digits: usize) -> Result<Self, Error> {
        if value.is_nan() {
            return Ok(Self::NotANumber);
        }
        if value.is_infinite() {
            return Ok(Self::Infinite { is_negative: value < 0.0 });
        }
        let text = format!("{value:.places$e}", places = digits - 1);
        let parsed = Self::parse(&text).unwrap_or(Ok(Self::ZERO))?;
        Ok(parsed.trimmed(0))
    }

    pub(crate) fn to_float(&self) -> f64 {
        match self.small_parts() {
            // A float holds both operands exactly, so the quotient is rounded once (Clinger, "How
            // to Read Floating Point Numbers Accurately", 1990).
            Some((digits, scale @ ..=18)) if digits.unsigned_abs() < 1 << f64::MANTISSA_DIGITS => {
                digits as i64 as f64 / 10_i64.pow(scale) as f64
            }
            _ => self.to_string().parse().unwrap_or(f64::NAN),
        }
    }

    /// Rounds half away from zero. `None` if it does not fit.
    pub fn to_integer(&self) -> Option<i64> {
        match self.round(0).ok()? {
            Self::Small { digits, .. } => i64::try_from(digits).ok(),
            _ => None,
        }
    }

    /// Whether nothing but zeros stands behind the point; infinities count as whole.
    pub fn is_whole(&self) -> bool {
        !self.is_nan() && self.clone().trimmed(0).scale() == 0
    }

    /// Removes zeros at the end until `scale` is reached.
    pub fn trimmed(self, least: u32) -> Self {
        match self {
            Self::Small { mut digits, mut scale } => {
                while scale > least && digits % 10 == 0 {
                    digits /= 10;
                    scale -= 1;
                }
                Self::Small { digits, scale }
            }
            Self::Wide(wide) => {
                let (digits, scale) = wide.trimmed(least);
                Self::of(digits, scale).unwrap_or(Self::ZERO)
            }
            other => other,
        }
    }

    /// Gives the number exactly `scale` digits after the point, rounding half away from zero.
    /// A negative scale rounds before the point.
    pub fn round(&self, scale: i32) -> Result<Self, Error> {
        self.rescale(scale, Rounding::Nearest)
    }

    pub fn truncate(&self, scale: i32) -> Result<Self, Error> {
        self.rescale(scale, Rounding::Truncated)
    }

    pub fn floor(&self) -> Result<Self, Error> {
        self.rescale(0, Rounding::Down)
    }

    pub fn ceil(&self) -> Result<Self, Error> {
        self.rescale(0, Rounding::Up)
    }

    fn rescale(&self, scale: i32, rounding: Rounding) -> Result<Self, Error> {
        let small = match self {
            Self::Small { digits, scale: from } => rescale_small(*digits, *from, scale, rounding),
            Self::Wide(_) => None,
            other => return Ok(other.clone()),
        };
        match small {
            Some(small) => Ok(small),
            None => {
                let (digits, from) = self.parts();
                let kept = u32::try_from(scale).unwrap_or(0);
                Self::of(wide::rescale(digits, from, scale, rounding), kept)
            }
        }
    }

    /// Rounds to `scale`, and refuses more than `precision` digits.
    pub fn fit(&self, precision: u32, scale: i32) -> Result<Self, Error> {
        let whole = i64::from(precision) - i64::from(scale);
        let overflow = |held: String| {
            let message = "numeric field overflow";
            let held = format!("A field with precision {precision}, scale {scale} {held}");
            Error::new(state::NUMERIC_OUT_OF_RANGE, message).detail(held)
        };
        if let Self::Infinite { .. } = self {
            return Err(overflow("cannot hold an infinite value.".to_owned()));
        }
        let rounded = self.round(scale)?;
        if !rounded.is_zero() && rounded.is_finite() && rounded.leading_exponent() >= whole {
            let limit = if whole == 0 { "1".to_owned() } else { format!("10^{whole}") };
            return Err(overflow(format!("must round to an absolute value less than {limit}.")));
        }
        Ok(rounded)
    }

    /// Of the first digit: 2 for 345.6, -3 for 0.001.
    fn leading_exponent(&self) -> i64 {
        let length = match self {
            Self::Small { digits, .. } => i64::from(digits.unsigned_abs().max(1).ilog10()) + 1,
            other => i64::try_from(other.digit_text().len()).unwrap_or(i64::MAX),
        };
        length - 1 - i64::from(self.scale())
    }

    /// Calculates with machine integers if both numbers and the result are small.
    fn combine(
        &self,
        other: &Self,
        small: impl Fn(i128, i128) -> Option<i128>,
        wide: impl Fn(BigInt, BigInt) -> BigInt,
    ) -> Result<Self, Error> {
        let scale = self.scale().max(other.scale());
        if let (Some(left), Some(right)) = (self.small_parts(), other.small_parts())
            && let Some((left, right)) = aligned(left, right)
            && let Some(result) = Self::small(small(left, right), scale)
        {
            return Ok(result);
        }
        let [left, right] = [self, other].map(|number| {
            let (digits, from) = number.parts();
            digits * wide::power_of_ten(scale - from)
        });
        Self::of(wide(left, right), scale)
    }

    pub fn add(&self, other: &Self) -> Result<Self, Error> {
        if self.is_finite() && other.is_finite() {
            return self.combine(other, i128::checked_add, |left, right| left + right);
        }
        Ok(match (self, other) {
            (Self::NotANumber, _) | (_, Self::NotANumber) => Self::NotANumber,
            (Self::Infinite { is_negative: one }, Self::Infinite { is_negative: other })
                if one != other =>
            {
                Self::NotANumber
            }
            (Self::Infinite { .. }, _) => self.clone(),
            _ => other.clone(),
        })
    }

    pub fn subtract(&self, other: &Self) -> Result<Self, Error> {
        self.add(&other.negate())
    }

    pub fn negate(&self) -> Self {
        match self {
            Self::Small { digits, scale } => Self::Small { digits: -digits, scale: *scale },
            Self::Wide(wide) => Self::Wide(wide.negated()),
            Self::NotANumber => Self::NotANumber,
            Self::Infinite { is_negative } => Self::Infinite { is_negative: !is_negative },
        }
    }

    pub fn absolute(&self) -> Self {
        if self.is_negative() { self.negate() } else { self.clone() }
    }

    pub fn multiply(&self, other: &Self) -> Result<Self, Error> {
        if !self.is_finite() || !other.is_finite() {
            return Ok(match self.sign() * other.sign() {
                _ if self.is_nan() || other.is_nan() => Self::NotANumber,
                0 => Self::NotANumber,
                sign => Self::Infinite { is_negative: sign < 0 },
            });
        }
        let scale = self.scale() + other.scale();
        if let (Some((left, _)), Some((right, _))) = (self.small_parts(), other.small_parts())
            && let Some(product) = Self::small(product(left, right), scale)
        {
            return Ok(product);
        }
        let mut digits = self.parts().0 * other.parts().0;
        if scale > MAX_SCALE {
            let kept = i32::try_from(MAX_SCALE).unwrap_or(0);
            digits = wide::rescale(digits, scale, kept, Rounding::Nearest);
        }
        Self::of(digits, scale.min(MAX_SCALE))
    }

    /// What a division by, or of, something that is not finite gives.
    fn special_quotient(&self, other: &Self) -> Option<Result<Self, Error>> {
        Some(match (self, other) {
            (Self::NotANumber, _) | (_, Self::NotANumber) => Ok(Self::NotANumber),
            (_, other) if other.is_zero() => Err(division_by_zero()),
            (Self::Infinite { .. }, Self::Infinite { .. }) => Ok(Self::NotANumber),
            (Self::Infinite { .. }, _) => {
                Ok(Self::Infinite { is_negative: self.sign() * other.sign() < 0 })
            }
            (_, Self::Infinite { .. }) => Ok(Self::ZERO),
            _ => return None,
        })
    }

    pub fn divide(&self, other: &Self) -> Result<Self, Error> {
        match self.special_quotient(other) {
            Some(special) => special,
            None => self.divide_to(other, self.division_scale(other), Rounding::Nearest),
        }
    }

    /// The whole part of the quotient.
    pub fn divide_whole(&self, other: &Self) -> Result<Self, Error> {
        match self.special_quotient(other) {
            Some(special) => special,
            None => self.divide_to(other, 0, Rounding::Truncated),
        }
    }

    /// The scale that PostgreSQL chooses: 16 digits or more, counted in groups of four.
    pub(crate) fn division_scale(&self, other: &Self) -> u32 {
        let (weight, first) = self.leading_group();
        let (other_weight, other_first) = other.leading_group();
        let quotient = weight - other_weight - i64::from(first <= other_first);
        shown_scale(MIN_SIGNIFICANT_DIGITS - quotient * 4, self.scale().max(other.scale()))
    }

    /// Position and value of the first group of four digits that is not zero. Groups begin at the
    /// point.
    pub(crate) fn leading_group(&self) -> (i64, u32) {
        if self.is_zero() {
            return (0, 0);
        }
        let exponent = self.leading_exponent();
        let length = usize::try_from(exponent.rem_euclid(4) + 1).unwrap_or(1);
        let digits = self.digit_text();
        let first = format!("{:0<length$}", &digits[..digits.len().min(length)]);
        (exponent.div_euclid(4), first.parse().unwrap_or(0))
    }

    fn divide_to(&self, other: &Self, scale: u32, rounding: Rounding) -> Result<Self, Error> {
        let (dividend, from) = self.parts();
        let (divisor, by) = other.parts();
        // The quotient of the digits has the scale `from - by`.
        let missing = i64::from(scale) + i64::from(by) - i64::from(from);
        let size = u32::try_from(missing.unsigned_abs()).unwrap_or(0);
        let (dividend, divisor) = match missing < 0 {
            true => (dividend, divisor * wide::power_of_ten(size)),
            false => (dividend * wide::power_of_ten(size), divisor),
        };
        Self::of(wide::divide(&dividend, &divisor, rounding), scale)
    }

    pub fn remainder(&self, other: &Self) -> Result<Self, Error> {
        match (self, other) {
            (Self::NotANumber, _) | (_, Self::NotANumber) => Ok(Self::NotANumber),
            (_, other) if other.is_zero() => Err(division_by_zero()),
            (Self::Infinite { .. }, _) => Ok(Self::NotANumber),
            (_, Self::Infinite { .. }) => Ok(self.clone()),
            _ => self.combine(other, i128::checked_rem, |left, right| left % right),
        }
    }

    fn rank(&self) -> i8 {
        match self {
            Self::Infinite { is_negative: true } => -1,
            Self::Infinite { is_negative: false } => 1,
            Self::NotANumber => 2,
            _ => 0,
        }
    }
}

fn aligned(left: (i128, u32), right: (i128, u32)) -> Option<(i128, i128)> {
    if left.1 == right.1 {
        return Some((left.0, right.0));
    }
    let scale = left.1.max(right.1);
    let to_scale = |(digits, from): (i128, u32)| product(digits, power_of_ten(scale - from)?);
    Some((to_scale(left)?, to_scale(right)?))
}

/// Factors of 64 bits need no check for overflow, which costs more than the product.
fn product(left: i128, right: i128) -> Option<i128> {
    match (i64::try_from(left), i64::try_from(right)) {
        (Ok(left), Ok(right)) => Some(i128::from(left) * i128::from(right)),
        _ => left.checked_mul(right),
    }
}

/// `None` if an intermediate result does not fit.
fn rescale_small(digits: i128, from: u32, scale: i32, rounding: Rounding) -> Option<Numeric> {
    let kept = u32::try_from(scale).unwrap_or(0);
    let dropped = i64::from(from) - i64::from(scale);
    if dropped <= 0 {
        let by = power_of_ten(u32::try_from(-dropped).ok()?)?;
        return Numeric::small(digits.checked_mul(by), kept);
    }
    let divisor = power_of_ten(u32::try_from(dropped).ok()?)?;
    let (quotient, rest) = (digits / divisor, digits % divisor);
    let half = rest.unsigned_abs().cmp(&divisor.unsigned_abs().div_ceil(2));
    let rounded = quotient + i128::from(rounding.correction(digits < 0, rest == 0, half));
    // Digits that were rounded away before the point are zeros now.
    let restored = power_of_ten(scale.min(0).unsigned_abs())?;
    Numeric::small(rounded.checked_mul(restored), kept)
}

impl From<i64> for Numeric {
    fn from(value: i64) -> Self {
        Self::Small { digits: i128::from(value), scale: 0 }
    }
}

impl PartialEq for Numeric {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Numeric {}

impl PartialOrd for Numeric {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// NaN is the greatest, and equals itself.
impl Ord for Numeric {
    fn cmp(&self, other: &Self) -> Ordering {
        if !self.is_finite() || !other.is_finite() {
            return self.rank().cmp(&other.rank());
        }
        if let (Some(left), Some(right)) = (self.small_parts(), other.small_parts())
            && let Some((left, right)) = aligned(left, right)
        {
            return left.cmp(&right);
        }
        let (left, from) = self.parts();
        let (right, by) = other.parts();
        let scale = from.max(by);
        let left = left * wide::power_of_ten(scale - from);
        left.cmp(&(right * wide::power_of_ten(scale - by)))
    }
}

impl std::fmt::Display for Numeric {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NotANumber => return formatter.write_str("NaN"),
            Self::Infinite { is_negative: true } => return formatter.write_str("-Infinity"),
            Self::Infinite { .. } => return formatter.write_str("Infinity"),
            _ => {}
        }
        let scale = self.scale() as usize;
        let sign = if self.is_negative() { "-" } else { "" };
        let mut digits = self.digit_text();
        if digits.len() <= scale {
            digits.insert_str(0, &"0".repeat(scale + 1 - digits.len()));
        }
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        match scale {
            0 => write!(formatter, "{sign}{whole}"),
            _ => write!(formatter, "{sign}{whole}.{fraction}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Numeric {
        Numeric::parse(text).unwrap().unwrap()
    }

    #[test]
    fn divides_with_the_digits_that_postgresql_shows() {
        let quotient = |left, right| number(left).divide(&number(right)).unwrap().to_string();
        assert_eq!(quotient("1", "3"), "0.33333333333333333333");
        assert_eq!(quotient("10", "4"), "2.5000000000000000");
        assert_eq!(quotient("100000", "3"), "33333.333333333333");
        assert_eq!(quotient("-2", "3"), "-0.66666666666666666667");
        assert_eq!(quotient("0.05", "7"), "0.00714285714285714286");
        assert_eq!(quotient("-Infinity", "3"), "-Infinity");
    }

    #[test]
    fn rounds_half_away_from_zero() {
        assert_eq!(number("2.5").round(0).unwrap().to_string(), "3");
        assert_eq!(number("-2.45").round(1).unwrap().to_string(), "-2.5");
        assert_eq!(number("1250").round(-2).unwrap().to_string(), "1300");
        assert_eq!(number("1.2").round(3).unwrap().to_string(), "1.200");
        assert_eq!(number("-1.1").floor().unwrap().to_string(), "-2");
        let long = number(&format!("-{}.5", "9".repeat(50)));
        assert_eq!(long.round(0).unwrap().to_string(), format!("-1{}", "0".repeat(50)));
        assert_eq!(long.ceil().unwrap().to_string(), format!("-{}", "9".repeat(50)));
    }

    #[test]
    fn long_numbers_are_exact() {
        let product = number("1e30").multiply(&number("1.5e30")).unwrap();
        assert_eq!(product, number("1.5e60"));
        assert_eq!(product.subtract(&number("1.5e60")).unwrap().to_string(), "0");
        assert!(Numeric::parse(&"9".repeat(131_072)).unwrap().is_ok());
        assert!(Numeric::parse(&"9".repeat(131_073)).unwrap().is_err());
        assert!(number("NaN") > number("inf") && number("-inf") < number("-1e100"));
    }
}
