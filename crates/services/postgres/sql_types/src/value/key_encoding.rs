//! Key encoding: values as bytes that sort as the values do.
//!
//! Invariant: no encoded value is the beginning of another one, so that values can follow each
//! other. Documents are the exception to the order: see [`sorts_as_value`]. Not here: reading keys
//! (`key_decoding`).

use serde::{Deserialize, Serialize};

use super::data_type::{category, element_of, oid};
use super::datum::Datum;
use super::json_text;
use super::jsonb::Jsonb;
use super::range::{bound_type, range_of};

pub(super) const VALUE: u8 = 1;
/// Sorts last, as in PostgreSQL.
const NULL: u8 = 2;

/// How documents and arrays lie in a key. All other values have one form.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyFormat {
    /// Of releases up to 0.7. It keeps the documents `1` and `1.0` apart, and does not tell arrays
    /// apart by their dimensions.
    #[default]
    Original,
    /// Two values have the same key exactly if they are equal.
    Canonical,
}

impl KeyFormat {
    pub fn is_original(&self) -> bool {
        *self == Self::Original
    }

    /// Whether a value of this type may have another key in each format.
    pub fn matters_for(data_type: u32) -> bool {
        data_type == oid::JSONB
            || element_of(data_type).is_some()
            || category(data_type) == 'C'
            || bound_type(range_of(data_type).unwrap_or(data_type)).is_some_and(Self::matters_for)
    }

    /// Appends one column. A descending one has all its bits inverted.
    pub fn encode(self, value: &Datum, descending: bool, nulls_first: bool, out: &mut Vec<u8>) {
        let start = out.len();
        if value.is_null() {
            // The mark is not inverted: `nulls_first` says where it belongs in either direction.
            out.push(if nulls_first { 0 } else { NULL });
            return;
        }
        encode_value(value, self, out);
        if descending {
            out[start..].iter_mut().for_each(|byte| *byte = !*byte);
        }
        out.insert(start, VALUE);
    }

    /// Appends what the keys of all values that equal this one begin with, and returns whether that
    /// is a whole key. The original key of a document with numbers ends in the first of them.
    pub fn encode_equal(
        self,
        value: &Datum,
        descending: bool,
        nulls_first: bool,
        out: &mut Vec<u8>,
    ) -> bool {
        let start = out.len();
        self.encode(value, descending, nulls_first, out);
        let beginning = match value {
            _ if self == Self::Canonical || sorts_as_value(value) => None,
            Datum::Json(json) => before_zeros(json),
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

    /// Whether two values are equal and have the same key.
    pub fn is_same(self, one: &Datum, other: &Datum) -> bool {
        let key = |value| {
            let mut key = Vec::new();
            encode_value(value, self, &mut key);
            key
        };
        one == other && (self == Self::Canonical || sorts_as_value(one) || key(one) == key(other))
    }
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
    KeyFormat::Canonical.encode(&Datum::text(beginning), descending, false, out);
    // Without the two bytes that end a text.
    out.truncate(out.len() - 2);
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
    Some(start + without_end_zeros(number).len())
}

/// A number of a document without the zeros at the end of its fraction.
fn without_end_zeros(number: &str) -> &str {
    match number.contains('.') {
        true => number.trim_end_matches('0').trim_end_matches('.'),
        false => number,
    }
}

/// The text that all equal documents share.
fn canonical_text(text: &str) -> Vec<u8> {
    let (mut canonical, mut copied) = (Vec::with_capacity(text.len()), 0);
    for number in json_text::numbers(text) {
        let start = number.as_ptr().addr() - text.as_ptr().addr();
        let end = start + without_end_zeros(number).len();
        canonical.extend_from_slice(&text.as_bytes()[copied..end]);
        copied = start + number.len();
    }
    canonical.extend_from_slice(&text.as_bytes()[copied..]);
    canonical
}

fn encode_value(value: &Datum, format: KeyFormat, out: &mut Vec<u8>) {
    match value {
        Datum::Null => out.push(NULL),
        Datum::Bool(value) => out.push(u8::from(*value)),
        Datum::Int(value) => put_int(*value, out),
        Datum::Float(value) => put_float(*value, out),
        Datum::Numeric(_) => put_numeric(value, out),
        Datum::Text(text) => put_escaped(text.as_bytes(), out),
        Datum::Padded(padded) => put_escaped(padded.text.as_bytes(), out),
        Datum::Folded(folded) => put_escaped(folded.small.as_bytes(), out),
        Datum::Bytes(bytes) => put_escaped(bytes, out),
        Datum::Interval(interval) => {
            let length = interval.length();
            out.extend_from_slice(&(length.cast_unsigned() ^ (1 << 127)).to_be_bytes());
        }
        Datum::Json(json) => match format {
            KeyFormat::Original => put_escaped(json.text().as_bytes(), out),
            KeyFormat::Canonical => put_escaped(&canonical_text(&json.text()), out),
        },
        Datum::Array(array) => {
            put_values(&array.values, format, out);
            if format == KeyFormat::Canonical {
                put_dimensions(&array.dimensions, out);
            }
        }
        Datum::Record(record) => put_values(&record.values, format, out),
    }
}

fn put_values(values: &[Datum], format: KeyFormat, out: &mut Vec<u8>) {
    for value in values {
        format.encode(value, false, false, out);
    }
    out.push(0);
}

fn put_dimensions(dimensions: &[(i32, i32)], out: &mut Vec<u8>) {
    for (length, lower) in dimensions {
        out.push(VALUE);
        for number in [length, lower] {
            out.extend_from_slice(&(number.cast_unsigned() ^ (1 << 31)).to_be_bytes());
        }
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
    use crate::value::datum::Array;
    use crate::value::json::Json;
    use crate::value::numeric::Numeric;

    fn check(values: Vec<Datum>) {
        for pair in values.windows(2) {
            let key = |value: &Datum, descending| {
                let mut out = Vec::new();
                KeyFormat::Canonical.encode(value, descending, descending, &mut out);
                out
            };
            assert!(pair[0] < pair[1], "{pair:?}");
            assert!(key(&pair[0], false) < key(&pair[1], false), "{pair:?}");
            assert!(key(&pair[0], true) > key(&pair[1], true), "{pair:?}");
        }
    }

    fn key(format: KeyFormat, value: &Datum) -> Vec<u8> {
        let mut key = Vec::new();
        format.encode(value, false, false, &mut key);
        key
    }

    fn array(dimensions: &[(i32, i32)], values: &[i64]) -> Datum {
        let values = values.iter().copied().map(Datum::Int).collect();
        Datum::Array(Array { element: oid::INT4, dimensions: dimensions.into(), values }.into())
    }

    #[test]
    fn canonical_keys_are_equal_exactly_for_equal_values() {
        let texts = r#"0 0.0 -0.0 1 1.0 10 10.00 1e1 1.50 1.5 -1.50 "1.0" "1" [1.0,100] [1,1e2]
            {"1.0":2.0} {"1.0":2} {"1":2} ["\"",1.0] ["\"",1] ["\"1.0"] ["\"1"]"#;
        let json = |text| Datum::json(Json::parse(text).unwrap());
        let documents: Vec<Datum> = texts.split_whitespace().map(json).collect();
        let nested = documents.iter().map(|one| Datum::array(oid::JSONB, vec![one.clone()]));
        for values in [&nested.collect(), &documents] {
            for (one, other) in values.iter().flat_map(|one| values.iter().map(move |it| (one, it)))
            {
                let [first, second] = [one, other].map(|it| key(KeyFormat::Canonical, it));
                assert_eq!(first == second, one == other, "{one:?} {other:?}");
            }
        }
        check(vec![
            array(&[], &[]),
            array(&[(1, 1), (2, 1)], &[1, 2]),
            array(&[(2, -1)], &[1, 2]),
            array(&[(2, 1)], &[1, 2]),
            array(&[(2, 1), (1, 1)], &[1, 2]),
            array(&[(1, 1)], &[2]),
        ]);
    }

    #[test]
    fn stored_keys_keep_their_bytes() {
        let (document, list) = (Datum::json(Json::parse("1.0").unwrap()), array(&[(1, 0)], &[7]));
        assert_eq!(key(KeyFormat::Original, &document), b"\x011.0\0\0");
        assert_eq!(key(KeyFormat::Canonical, &document), b"\x011\0\0");
        let elements = [1, 1, 128, 0, 0, 0, 0, 0, 0, 7, 0];
        assert_eq!(key(KeyFormat::Original, &list), elements);
        let dimensions = [1, 128, 0, 0, 1, 128, 0, 0, 0, 0];
        assert_eq!(key(KeyFormat::Canonical, &list), [&elements[..], &dimensions].concat());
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
