//! Numbers as texts: strings that hold numbers, scores, and arguments. The same texts as Redis'.

use bytes::Bytes;

/// A decimal integer without signs or zeros that it does not need.
pub(crate) fn integer(text: &[u8]) -> Option<i64> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    let is_plain = match digits {
        b"0" => text.len() == 1,
        [b'1'..=b'9', rest @ ..] => rest.iter().all(u8::is_ascii_digit),
        _ => false,
    };
    is_plain.then(|| std::str::from_utf8(text).ok()?.parse().ok())?
}

/// A decimal number, or an infinity.
pub(crate) fn float(text: &[u8]) -> Option<f64> {
    let text = std::str::from_utf8(text).ok()?;
    let is_right = |value: &f64| !value.is_nan();
    text.parse().ok().filter(is_right)
}

pub(crate) fn integer_text(number: i64) -> Bytes {
    number.to_string().into()
}

/// Integers below this one are written without an exponent.
const PLAIN_INTEGERS: f64 = (1_u64 << 52) as f64;

/// The shortest text that is read as this number, with an exponent where Redis writes one.
#[must_use]
pub fn float_text(number: f64) -> String {
    if number.is_nan() {
        return general_text(number, 1);
    }
    if number.is_infinite() || number.abs() < PLAIN_INTEGERS && number.fract() == 0.0 {
        return format!("{number}");
    }
    let scientific = format!("{number:e}");
    let (digits, exponent) = scientific.split_once('e').expect("it is written so");
    let count = digits.bytes().filter(u8::is_ascii_digit).count();
    let exponent: i32 = exponent.parse().expect("it is written so");
    // The power of ten of the last digit.
    let last = exponent + 1 - i32::try_from(count).expect("there are few digits");
    let is_plain = if last < 0 { last > -7 || exponent.abs() < 4 } else { last <= 7 };
    if is_plain { format!("{number}") } else { format!("{digits}e{exponent:+}") }
}

/// A number with at most so many digits, as `%g` writes it in C.
pub(crate) fn general_text(number: f64, digits: usize) -> String {
    if !number.is_finite() {
        let sign = if number.is_sign_negative() { "-" } else { "" };
        return format!("{sign}{}", if number.is_nan() { "nan" } else { "inf" });
    }
    let scientific = format!("{number:.*e}", digits - 1);
    let (written, exponent) = scientific.split_once('e').expect("it is written so");
    let exponent: i32 = exponent.parse().expect("it is written so");
    let trimmed = |text: &str| match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text.to_owned(),
    };
    match usize::try_from(digits as i32 - 1 - exponent) {
        Ok(places) if exponent >= -4 => trimmed(&format!("{number:.places$}")),
        _ => format!(
            "{}e{}{:02}",
            trimmed(written),
            if exponent < 0 { '-' } else { '+' },
            exponent.abs()
        ),
    }
}

/// Digits after the point of exact decimal numbers, as in Redis.
const PLACES: usize = 17;

/// An exact decimal number, as how often it has its smallest part. `None` if the text is none or
/// has too many digits.
pub(crate) fn decimal_parts(text: &[u8]) -> Option<i128> {
    /// Digits before the point.
    const WHOLE: usize = 20;
    let text = std::str::from_utf8(text).ok()?;
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => (-1, digits),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    let (digits, exponent) = match digits.split_once(['e', 'E']) {
        Some((digits, exponent)) => (digits, exponent.parse::<i32>().ok()?),
        None => (digits, 0),
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    let digits = [whole, fraction].concat();
    if !is_digits(&digits) || digits.is_empty() || digits.len() > WHOLE + PLACES {
        return None;
    }
    // How many zeros make it a number of the smallest part.
    let zeros = i32::try_from(PLACES - fraction.len().min(PLACES)).ok()?;
    let excess = i32::try_from(fraction.len().saturating_sub(PLACES)).ok()?;
    let zeros = u32::try_from(zeros + exponent - excess).ok()?;
    let number = digits.parse::<i128>().ok()?.checked_mul(10_i128.checked_pow(zeros)?)?;
    (number < 10_i128.pow((WHOLE + PLACES) as u32)).then_some(sign * number)
}

/// The exact sum of two decimal numbers. `None` if one is none or has too many digits.
pub(crate) fn decimal_sum(one: &[u8], other: &[u8]) -> Option<String> {
    let sum = decimal_parts(one)? + decimal_parts(other)?;
    let digits = format!("{:0>width$}", sum.unsigned_abs(), width = PLACES + 1);
    let (whole, fraction) = digits.split_at(digits.len() - PLACES);
    let text = format!("{whole}.{fraction}");
    let text = text.trim_end_matches('0').trim_end_matches('.');
    Some(if sum < 0 { format!("-{text}") } else { text.to_owned() })
}

/// The text of a string that is counted up by a fraction: never with an exponent.
pub(crate) fn plain_float_text(number: f64) -> String {
    let text = format!("{number:.17}");
    // The digits after the 17th are those of the binary number.
    let shortest = format!("{number}");
    let text = if shortest.len() < text.len() { shortest } else { text };
    match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_integers_are_integers() {
        let read = |text: &str| integer(text.as_bytes());
        assert_eq!(read("-9223372036854775808"), Some(i64::MIN));
        assert_eq!((read("0"), read("-1"), read("120")), (Some(0), Some(-1), Some(120)));
        for text in ["", "-", "-0", "+1", "01", " 1", "1 ", "1.0", "9223372036854775808", "١"] {
            assert_eq!(read(text), None, "{text:?}");
        }
    }

    #[test]
    fn scores_are_short() {
        let texts = [3.0, -1.5, 0.1, 1e15, 1e17, 1.5e300, 0.000_001, 1e-9, f64::INFINITY];
        let texts = texts.map(float_text);
        let expected = [
            "3",
            "-1.5",
            "0.1",
            "1000000000000000",
            "1e+17",
            "1.5e+300",
            "0.000001",
            "1e-9",
            "inf",
        ];
        assert_eq!(texts, expected);
    }

    #[test]
    fn general_texts_are_those_of_c() {
        let texts = [0.1, 1.0 / 3.0, 1e14, 1e20, 1e-5, 0.0001, -2.5, 0.0, 12_345.0];
        let texts = texts.map(|number| general_text(number, 14));
        let expected =
            ["0.1", "0.33333333333333", "1e+14", "1e+20", "1e-05", "0.0001", "-2.5", "0", "12345"];
        assert_eq!(texts, expected);
        assert_eq!(general_text(0.1, 17), "0.10000000000000001");
    }

    #[test]
    fn fractions_are_written_out() {
        let sum = |one: &str, other: &str| decimal_sum(one.as_bytes(), other.as_bytes());
        assert_eq!(sum("0.1", "0.2").as_deref(), Some("0.3"));
        assert_eq!(sum("-1.5", "+.25").as_deref(), Some("-1.25"));
        assert_eq!(sum("10", "-10.0").as_deref(), Some("0"));
        assert_eq!(sum("1e17", "1").as_deref(), Some("100000000000000001"));
        assert_eq!(sum("12345678901234567890", "1").as_deref(), Some("12345678901234567891"));
        assert_eq!(sum("1.5e-2", "0").as_deref(), Some("0.015"));
        assert_eq!((sum("1e30", "1"), sum("1", "0.123456789012345678")), (None, None));
        let texts = [10.6, 5.0e3, 0.1 + 0.2, -3.0].map(plain_float_text);
        assert_eq!(texts, ["10.6", "5000", "0.30000000000000004", "-3"]);
        assert_eq!(
            (float(b"nan"), float(b""), float(b"-inf")),
            (None, None, Some(f64::NEG_INFINITY))
        );
    }
}
