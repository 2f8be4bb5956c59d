//! Key encoding: values as bytes that sort as the values do.
//!
//! Invariant: no encoded value is the beginning of another one, so that values can follow each
//! other. Documents are the exception to the order: see [`sorts_as_value`]. Not here: reading keys
//! (`key_decoding`).

use super::data_type::{category, oid};
use super::datum::Datum;
use super::jsonb::Jsonb;

pub(super) const VALUE: u8 = 1;
/// Sorts last, as in PostgreSQL.
const NULL: u8 = 2;

/// Appends one column. A descending one has all its bits inverted.
pub fn encode(value: &Datum, descending: bool, nulls_first: bool, out: &mut Vec<u8>) {
    let start = out.len();
    if value.is_null() {
        // The mark is not inverted: `nulls_first` says where it belongs in either direction.
        out.push(if nulls_first { 0 } else { NULL });
        return;
    }
    encode_value(value, out);
    if descending {
        out[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
    out.insert(start, VALUE);
}

/// Whether the keys of smaller values come before this one's, and those of greater ones behind it.
/// A document's key is its text, in which 10 comes before 9.
pub fn sorts_as_value(value: &Datum) -> bool {
    match value {
        Datum::Json(_) => false,
        Datum::Array(array) => array.values.iter().all(sorts_as_value),
        Datum::Record(record) => record.values.iter().all(sorts_as_value),
        _ => true,
    }
}

/// Whether the keys of all values of a type sort as the values do, and only equal values share one.
pub fn keeps_order(data_type: u32) -> bool {
    matches!(category(data_type), 'B' | 'D' | 'E' | 'N' | 'S' | 'T')
        || matches!(data_type, oid::UUID | oid::BYTEA | oid::LTREE)
}

/// Appends what the keys of all values but NULL begin with.
pub fn encode_any_value(out: &mut Vec<u8>) {
    out.push(VALUE);
}

/// Appends what the keys of all texts with this beginning begin with.
pub fn encode_beginning(beginning: &str, descending: bool, out: &mut Vec<u8>) {
    encode(&Datum::text(beginning), descending, false, out);
    // Without the two bytes that end a text.
    out.truncate(out.len() - 2);
}

/// Whether two values have the same key. Equal documents need not: they keep 1 and 1.0 apart.
pub fn is_same(one: &Datum, other: &Datum) -> bool {
    let key = |value| {
        let mut key = Vec::new();
        encode_value(value, &mut key);
        key
    };
    one == other && (sorts_as_value(one) || key(one) == key(other))
}

/// Appends what the keys of all values that equal this one begin with, and returns whether that is
/// a whole key. With a document that holds numbers, it ends in the first of them.
pub fn encode_equal(value: &Datum, descending: bool, nulls_first: bool, out: &mut Vec<u8>) -> bool {
    let start = out.len();
    encode(value, descending, nulls_first, out);
    let beginning = match value {
        Datum::Json(json) => before_zeros(json),
        _ if sorts_as_value(value) => None,
        _ => {
            out.truncate(start);
            return false;
        }
    };
    let Some(length) = beginning else { return true };
    // The mark of a value comes first, and the text of a document holds no zero byte.
    out.truncate(start + 1 + length);
    false
}

/// How much of a document's text lies before the zeros that its first number may end with. `None`
/// if it has no number.
fn before_zeros(json: &Jsonb) -> Option<usize> {
    let text = json.text();
    let (mut is_quoted, mut is_escaped) = (false, false);
    let start = text.bytes().position(|byte| {
        is_quoted ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        !is_quoted && byte.is_ascii_digit()
    })?;
    let number =
        text[start..].split(|letter: char| !letter.is_ascii_digit() && letter != '.').next()?;
    let digits = match number.contains('.') {
        true => number.trim_end_matches('0').trim_end_matches('.'),
        false => number,
    };
    Some(start + digits.len())
}

fn encode_value(value: &Datum, out: &mut Vec<u8>) {
    match value {
        Datum::Null => out.push(NULL),
        Datum::Bool(value) => out.push(u8::from(*value)),
        Datum::Int(value) => put_int(*value, out),
        Datum::Float(value) => put_float(*value, out),
        Datum::Numeric(_) => put_numeric(value, out),
        Datum::Text(text) => put_escaped(text.as_bytes(), out),
        Datum::Folded(folded) => put_escaped(folded.small.as_bytes(), out),
        Datum::Bytes(bytes) => put_escaped(bytes, out),
        Datum::Interval(interval) => {
            let length = interval.length();
            out.extend_from_slice(&(length.cast_unsigned() ^ (1 << 127)).to_be_bytes());
        }
        Datum::Json(json) => put_escaped(json.text().as_bytes(), out),
        Datum::Array(array) => put_values(&array.values, out),
        Datum::Record(record) => put_values(&record.values, out),
    }
}

fn put_values(values: &[Datum], out: &mut Vec<u8>) {
    for value in values {
        encode(value, false, false, out);
    }
    out.push(0);
}

fn put_int(value: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(&(value.cast_unsigned() ^ (1 << 63)).to_be_bytes());
}

/// Positive numbers get their sign bit set, negative ones are inverted.
fn put_float(value: f64, out: &mut Vec<u8>) {
    let value = if value == 0.0 { 0.0 } else { value };
    let bits = if value.is_nan() { f64::NAN.to_bits() & !(1 << 63) } else { value.to_bits() };
    let ordered = if bits >> 63 == 1 { !bits } else { bits | (1 << 63) };
    out.extend_from_slice(&ordered.to_be_bytes());
}

/// Sign, number of digits before the point, then the digits without zeros at the end.
fn put_numeric(value: &Datum, out: &mut Vec<u8>) {
    let number = value.as_numeric().trimmed(0);
    if number.is_nan() {
        out.push(3);
        return;
    }
    if number.is_zero() {
        out.push(1);
        return;
    }
    let text = number.digit_text();
    let exponent =
        i32::try_from(text.len()).unwrap_or(0) - i32::try_from(number.scale()).unwrap_or(0);
    let start = out.len();
    match u8::try_from(exponent + 128) {
        _ if !number.is_finite() => out.extend_from_slice(&[u8::MAX; 5]),
        Ok(byte @ 1..=254) => out.push(byte),
        // The ends of the byte have a longer exponent behind them.
        _ => {
            out.push(if exponent > 0 { u8::MAX } else { 0 });
            out.extend_from_slice(&(exponent.cast_unsigned() ^ (1 << 31)).to_be_bytes());
        }
    }
    out.extend(text.trim_end_matches('0').bytes().map(|digit| digit - b'0' + 1));
    out.push(0);
    if number.is_negative() {
        out[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
    out.insert(start, if number.is_negative() { 0 } else { 2 });
}

/// A zero byte becomes 0 255, and 0 0 ends the value.
fn put_escaped(bytes: &[u8], out: &mut Vec<u8>) {
    for &byte in bytes {
        out.push(byte);
        if byte == 0 {
            out.push(u8::MAX);
        }
    }
    out.extend_from_slice(&[0, 0]);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::numeric::Numeric;

    fn check(values: Vec<Datum>) {
        for pair in values.windows(2) {
            let key = |value: &Datum, descending| {
                let mut out = Vec::new();
                encode(value, descending, descending, &mut out);
                out
            };
            assert!(pair[0] < pair[1], "{pair:?}");
            assert!(key(&pair[0], false) < key(&pair[1], false), "{pair:?}");
            assert!(key(&pair[0], true) > key(&pair[1], true), "{pair:?}");
        }
    }

    #[test]
    fn keys_sort_as_values_do() {
        check(
            [i64::MIN, -1, 0, 1, i64::MAX]
                .map(Datum::Int)
                .into_iter()
                .chain([Datum::Null])
                .collect(),
        );
        check([f64::NEG_INFINITY, -1.5, 0.0, 1e-9, f64::NAN].map(Datum::Float).into());
        check(["", "\0", "\0\u{1}", "a", "a\0", "ab", "é"].map(Datum::text).into());
        let numbers = [
            "-Infinity",
            "-2e200",
            "-1e200",
            "-100.5",
            "-100",
            "-0.01",
            "0",
            "1e-900",
            "2e-200",
            "0.002",
            "0.02",
            "1",
            "1.05",
            "1.5",
            "20",
            "1e126",
            "1e127",
            "1e900",
            "Infinity",
            "NaN",
        ];
        let number = |text| Datum::numeric(Numeric::parse(text).unwrap().unwrap());
        check(numbers.map(number).into());
    }
}
