//! Exact encoding: rows in temporary files, which come back as they were.
//!
//! A stored row leaves out what its table's descriptor says, such as the fields of a record, and
//! limits nesting. This form has both. It does not outlive the process, so it may change freely.

use std::sync::Arc;

use super::{
    ARRAY, FALSE, NULL, NUMERIC, RECORD, Reader, TEXT, TRUE, encode, put_bytes, put_number,
    put_signed,
};
use crate::error::{Error, state};
use crate::value::data_type::DataType;
use crate::value::datum::{Array, Datum, Record, Row};
use crate::value::json::Json;
use crate::value::jsonb::Jsonb;
use crate::value::numeric::Numeric;

/// A document that has no stored text.
const JSON_TREE: u8 = 127;

/// Appends the values, with their number.
pub fn encode_exact(values: &[Datum], out: &mut Vec<u8>) {
    put_number(values.len() as u64, out);
    values.iter().for_each(|value| put_value(value, out));
}

/// Takes what one call of [`encode_exact`] has written from the front of `bytes`.
pub fn decode_exact(bytes: &mut &[u8]) -> Result<Row, Error> {
    let mut reader = Reader { rest: bytes, failure: None };
    let row = list(&mut reader, value);
    *bytes = reader.rest;
    row.ok_or_else(damaged)
}

/// Up to so many of the first values that [`encode_exact`] has written.
pub fn decode_exact_first(bytes: &[u8], count: usize) -> Result<Row, Error> {
    first_of_list(&mut Reader { rest: bytes, failure: None }, count, value).ok_or_else(damaged)
}

fn damaged() -> Error {
    Error::new(state::IO_ERROR, "a temporary file is corrupt")
}

fn put_value(value: &Datum, out: &mut Vec<u8>) {
    match value {
        Datum::Numeric(number) => put_numeric(number, out),
        Datum::Json(Jsonb::Tree(json)) => {
            out.push(JSON_TREE);
            put_json(json, out);
        }
        Datum::Array(array) => {
            out.push(ARRAY);
            put_number(u64::from(array.element), out);
            put_number(array.dimensions.len() as u64, out);
            for (length, lower) in &array.dimensions {
                put_signed(i64::from(*length), out);
                put_signed(i64::from(*lower), out);
            }
            encode_exact(&array.values, out);
        }
        Datum::Record(record) => {
            out.push(RECORD);
            put_number(record.fields.len() as u64, out);
            for (name, data_type) in record.fields.iter() {
                put_bytes(name.as_bytes(), out);
                put_number(u64::from(data_type.oid), out);
                put_signed(i64::from(data_type.modifier), out);
            }
            encode_exact(&record.values, out);
        }
        plain => encode(plain, out),
    }
}

fn put_numeric(number: &Numeric, out: &mut Vec<u8>) {
    let Numeric::Small { digits, scale } = number else {
        return encode(&Datum::numeric(number.clone()), out);
    };
    out.push(NUMERIC);
    put_number(u64::from(*scale), out);
    put_signed((digits >> 64) as i64, out);
    put_signed(*digits as i64, out);
}

fn put_json(json: &Json, out: &mut Vec<u8>) {
    match json {
        Json::Null => out.push(NULL),
        Json::Bool(value) => out.push(if *value { TRUE } else { FALSE }),
        Json::Number(number) => put_numeric(number, out),
        Json::String(text) => {
            out.push(TEXT);
            put_bytes(text.as_bytes(), out);
        }
        Json::Array(items) => {
            out.push(ARRAY);
            put_number(items.len() as u64, out);
            items.iter().for_each(|item| put_json(item, out));
        }
        Json::Object(members) => {
            out.push(RECORD);
            put_number(members.len() as u64, out);
            for (key, member) in members {
                put_bytes(key.as_bytes(), out);
                put_json(member, out);
            }
        }
    }
}

fn list<'a, T>(
    reader: &mut Reader<'a>,
    item: impl Fn(&mut Reader<'a>) -> Option<T>,
) -> Option<Vec<T>> {
    first_of_list(reader, usize::MAX, item)
}

fn first_of_list<'a, T>(
    reader: &mut Reader<'a>,
    most: usize,
    item: impl Fn(&mut Reader<'a>) -> Option<T>,
) -> Option<Vec<T>> {
    let count = usize::try_from(reader.number()?).ok()?.min(most);
    let mut items = Vec::with_capacity(count.min(reader.rest.len()));
    for _ in 0..count {
        items.push(item(reader)?);
    }
    Some(items)
}

fn int(reader: &mut Reader) -> Option<i32> {
    i32::try_from(reader.signed()?).ok()
}

fn unsigned(reader: &mut Reader) -> Option<u32> {
    u32::try_from(reader.number()?).ok()
}

fn value(reader: &mut Reader) -> Option<Datum> {
    let (&kind, rest) = reader.rest.split_first()?;
    if ![NUMERIC, JSON_TREE, ARRAY, RECORD].contains(&kind) {
        return reader.value(0);
    }
    reader.rest = rest;
    Some(match kind {
        NUMERIC => {
            let (scale, high, low) = (unsigned(reader)?, reader.signed()?, reader.signed()?);
            let digits = i128::from(high) << 64 | i128::from(low.cast_unsigned());
            Datum::numeric(Numeric::Small { digits, scale })
        }
        JSON_TREE => Datum::json(json(reader)?),
        ARRAY => {
            let element = unsigned(reader)?;
            let dimensions = list(reader, |reader| Some((int(reader)?, int(reader)?)))?;
            Datum::Array(Arc::new(Array { element, dimensions, values: list(reader, value)? }))
        }
        _ => {
            let fields = list(reader, |reader| {
                let name = reader.text()?.to_owned();
                Some((name, DataType::new(unsigned(reader)?, int(reader)?)))
            })?;
            Datum::Record(Arc::new(Record { fields: fields.into(), values: list(reader, value)? }))
        }
    })
}

fn json(reader: &mut Reader) -> Option<Json> {
    let (&kind, rest) = reader.rest.split_first()?;
    if ![TEXT, ARRAY, RECORD].contains(&kind) {
        return match value(reader)? {
            Datum::Null => Some(Json::Null),
            Datum::Bool(value) => Some(Json::Bool(value)),
            Datum::Numeric(number) => Some(Json::Number(*number)),
            _ => None,
        };
    }
    reader.rest = rest;
    match kind {
        TEXT => Some(Json::String(reader.text()?.to_owned())),
        ARRAY => list(reader, json).map(Json::Array),
        _ => list(reader, |reader| Some((reader.text()?.to_owned(), json(reader)?)))
            .map(Json::Object),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::folded::Folded;
    use crate::value::interval::Interval;

    #[test]
    fn every_kind_of_value_comes_back_as_it_was() {
        let numbers = ["-12.340", "0.00", "-1.5e100", "1e-70", "1e-200", "NaN", "-Infinity"];
        let numbers = numbers.into_iter().chain(["-99999999999999999999.999999999999999999"]);
        let mut row: Row =
            numbers.map(|text| Datum::numeric(Numeric::parse(text).unwrap().unwrap())).collect();
        let json = r#"{"a": [1.50, null, true, 1e60], "bb": {"c": "é\n"}}"#;
        row.extend([
            Datum::Null,
            Datum::Bool(false),
            Datum::Int(i64::MIN),
            Datum::Float(-0.0),
            Datum::Float(f64::NAN),
            Datum::text("naïve"),
            Datum::Folded(Folded::new("MiXed")),
            Datum::Bytes([0, 255].into()),
            Datum::Interval(Interval { months: 1, days: -30, micros: 5 }),
            Datum::json(Json::parse(json).unwrap()),
            Datum::Json(Jsonb::stored("[1.0]")),
        ]);
        let mut nested = Datum::Array(Arc::new(Array::list(23, -4, row.clone())));
        for depth in 0..12 {
            let fields = [(format!("f{depth}"), DataType::new(1700, -depth))].into();
            nested = Datum::Record(Arc::new(Record { fields, values: vec![nested] }));
        }
        row.push(nested);
        let mut bytes = Vec::new();
        encode_exact(&row, &mut bytes);
        let mut rest = &bytes[..];
        // Equality would ignore scales, capitals and fields.
        assert_eq!(format!("{:?}", decode_exact(&mut rest).unwrap()), format!("{row:?}"));
        assert!(rest.is_empty());
        assert!((0..bytes.len()).all(|length| decode_exact(&mut &bytes[..length]).is_err()));
    }
}
