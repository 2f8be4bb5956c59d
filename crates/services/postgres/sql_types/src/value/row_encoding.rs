//! Row encoding: the values of a row, one after another, each with a byte that tells its kind.
//!
//! Invariant: a row can be read without its table's descriptor. So a column that was added later is
//! missing at the end, and one that was dropped is still there. For the same reason, the version of
//! a table's row precedes its values.

mod exact;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::datum::padded::with_blanks;
use super::datum::{Array, Datum, Record, Row};
use super::folded::Folded;
use super::interval::Interval;
use super::jsonb::Jsonb;
use super::numeric::Numeric;
use crate::error::{Error, state};
use crate::work::check_memory;

pub use exact::{decode_exact, decode_exact_first, encode_exact};

const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const INT: u8 = 3;
const FLOAT: u8 = 4;
const NUMERIC: u8 = 5;
const TEXT: u8 = 6;
const BYTES: u8 = 7;
const INTERVAL: u8 = 8;
const JSON: u8 = 9;
const ARRAY: u8 = 10;
const RECORD: u8 = 11;
const FOLDED: u8 = 12;
/// A numeric that the older form does not hold, as text.
const WIDE_NUMERIC: u8 = 13;
/// A reference to a column's value that lies apart from the row, in the same encoding.
const APART: u8 = 14;
/// Begins a table's row that has a version, and is no value.
const VERSION: u8 = 15;
/// A `bpchar` without a length, with its trailing blanks. It needs feature level 8.
const PADDED: u8 = 16;

/// A version with its tag.
pub const VERSION_BYTES: usize = 5;

/// Shorter arrays are read even if memory is short.
const UNCHECKED_ELEMENTS: usize = 1 << 16;

/// What a stored row holds for one column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field<'a> {
    /// The encoded value.
    Inline(&'a [u8]),
    /// A reference, which only the storage can follow.
    Apart(&'a [u8]),
}

impl Field<'_> {
    pub const NULL: Self = Self::Inline(&[NULL]);

    pub fn encode(self, out: &mut Vec<u8>) {
        match self {
            Self::Inline(value) => out.extend_from_slice(value),
            Self::Apart(reference) => {
                out.push(APART);
                put_bytes(reference, out);
            }
        }
    }
}

/// The fields of a row, of which none is decoded. It ends after an error.
pub struct Fields<'a>(&'a [u8]);

pub fn fields(row: &[u8]) -> Fields<'_> {
    Fields(split_version(row).1)
}

/// Begins a table's row.
#[inline]
pub fn encode_version(version: u32, out: &mut Vec<u8>) {
    let [first, second, third, fourth] = version.to_be_bytes();
    out.extend_from_slice(&[VERSION, first, second, third, fourth]);
}

/// The version of a table's row, if it has one, and its fields.
#[inline]
pub fn split_version(row: &[u8]) -> (Option<u32>, &[u8]) {
    match row.split_first_chunk::<VERSION_BYTES>() {
        Some((&[VERSION, ref version @ ..], rest)) => (Some(u32::from_be_bytes(*version)), rest),
        _ => (None, row),
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Result<Field<'a>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let row = std::mem::take(&mut self.0);
        let mut reader = Reader { rest: row, failure: None };
        let field = match row.split_first()? {
            (&APART, _) => reader.take(1).and_then(|_| reader.bytes()).map(Field::Apart),
            _ => reader.skip(0).map(|()| Field::Inline(&row[..row.len() - reader.rest.len()])),
        };
        Some(field.inspect(|_| self.0 = reader.rest).ok_or_else(damaged))
    }
}

/// How long the encoding of a value is, about.
pub fn encoded_bytes(value: &Datum) -> usize {
    match value {
        Datum::Text(text) => 4 + text.len(),
        Datum::Bytes(bytes) => 4 + bytes.len(),
        Datum::Json(json @ Jsonb::Stored(_)) => 4 + json.text().len(),
        _ => 9,
    }
}

pub fn encode_row(row: &[Datum]) -> Bytes {
    let mut out = Vec::with_capacity(row.iter().map(encoded_bytes).sum());
    for value in row {
        encode(value, &mut out);
    }
    out.into()
}

pub fn encode(value: &Datum, out: &mut Vec<u8>) {
    match value {
        Datum::Null => out.push(NULL),
        Datum::Bool(value) => out.push(if *value { TRUE } else { FALSE }),
        Datum::Int(value) => {
            out.push(INT);
            put_signed(*value, out);
        }
        Datum::Float(value) => {
            out.push(FLOAT);
            out.extend_from_slice(&value.to_be_bytes());
        }
        Datum::Numeric(value) => match value.small_parts() {
            Some((digits, scale)) => {
                out.push(NUMERIC);
                put_number(u64::from(scale), out);
                out.extend_from_slice(&digits.to_be_bytes());
            }
            None => {
                out.push(WIDE_NUMERIC);
                put_bytes(value.to_string().as_bytes(), out);
            }
        },
        Datum::Text(text) => {
            out.push(TEXT);
            put_bytes(text.as_bytes(), out);
        }
        Datum::Padded(padded) => {
            out.push(PADDED);
            put_number((padded.text.len() + padded.blanks) as u64, out);
            out.extend_from_slice(padded.text.as_bytes());
            out.resize(out.len() + padded.blanks, b' ');
        }
        Datum::Folded(folded) => {
            out.push(FOLDED);
            put_bytes(folded.text.as_bytes(), out);
        }
        Datum::Bytes(bytes) => {
            out.push(BYTES);
            put_bytes(bytes, out);
        }
        Datum::Interval(interval) => {
            out.push(INTERVAL);
            put_signed(i64::from(interval.months), out);
            put_signed(i64::from(interval.days), out);
            put_signed(interval.micros, out);
        }
        Datum::Json(json) => {
            out.push(JSON);
            put_bytes(json.text().as_bytes(), out);
        }
        Datum::Array(array) => {
            out.push(ARRAY);
            put_number(u64::from(array.element), out);
            put_number(array.dimensions.len() as u64, out);
            for (length, lower) in &array.dimensions {
                put_signed(i64::from(*length), out);
                put_signed(i64::from(*lower), out);
            }
            put_number(array.values.len() as u64, out);
            array.values.iter().for_each(|value| encode(value, out));
        }
        Datum::Record(record) => {
            out.push(RECORD);
            put_number(record.values.len() as u64, out);
            record.values.iter().for_each(|value| encode(value, out));
        }
    }
}

/// Whether members below feature level 4 can read the value.
pub fn is_old(value: &Datum) -> bool {
    match value {
        Datum::Numeric(number) => number.small_parts().is_some(),
        Datum::Json(json) => !json.has_wide_number(),
        Datum::Array(array) => array.values.iter().all(is_old),
        Datum::Record(record) => record.values.iter().all(is_old),
        _ => true,
    }
}

fn put_number(mut number: u64, out: &mut Vec<u8>) {
    while number >= 128 {
        out.push((number & 127) as u8 | 128);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Small numbers take few bytes, negative ones too.
fn put_signed(number: i64, out: &mut Vec<u8>) {
    put_number((number.cast_unsigned() << 1) ^ (number >> 63).cast_unsigned(), out);
}

fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    put_number(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

/// For a row without a version, whose values all lie within it.
pub fn decode_row(bytes: &[u8]) -> Result<Row, Error> {
    let (mut reader, mut row) = (Reader { rest: bytes, failure: None }, Row::with_capacity(8));
    while !reader.rest.is_empty() {
        row.push(reader.value(0).ok_or_else(|| reader.error())?);
    }
    Ok(row)
}

/// What [`decode_columns`] leaves to its caller.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Decoded<'a> {
    /// The stored row ends before these columns, of which some are wanted.
    pub missing: Range<usize>,
    /// The wanted columns whose values lie apart, with their references. They are NULL so far.
    pub apart: Vec<(usize, &'a [u8])>,
    /// A value is an array or a record.
    pub has_nested: bool,
}

/// Replaces the wanted columns of `row`, and no others; `None` wants all. It reuses the memory of
/// their values where it can.
pub fn decode_columns<'a>(
    bytes: &'a [u8],
    wanted: Option<&[bool]>,
    row: &mut [Datum],
) -> Result<Decoded<'a>, Error> {
    let last = |wanted: &[bool]| wanted.iter().rposition(|is_wanted| *is_wanted);
    let width = wanted.map_or(usize::MAX, |wanted| last(wanted).map_or(0, |last| last + 1));
    let (width, mut decoded) = (width.min(row.len()), Decoded::default());
    let (_, mut rest) = split_version(bytes);
    for (column, place) in row[..width].iter_mut().enumerate() {
        let is_wanted = wanted.is_none_or(|wanted| wanted[column]);
        let behind = if is_wanted { read_common(rest, place) } else { pass_common(rest) };
        if let Some(behind) = behind {
            rest = behind;
            continue;
        }
        let Some((&kind, behind)) = rest.split_first() else {
            decoded.missing = column..width;
            break;
        };
        let mut reader = Reader { rest, failure: None };
        let read = match is_wanted {
            true if kind == APART => {
                (reader.rest, *place) = (behind, Datum::Null);
                reader.bytes().map(|reference| decoded.apart.push((column, reference)))
            }
            true => {
                // The value before may be large.
                *place = Datum::Null;
                decoded.has_nested |= matches!(kind, ARRAY | RECORD);
                reader.value(0).map(|value| *place = value)
            }
            false => reader.skip(0),
        };
        read.ok_or_else(|| reader.error())?;
        rest = reader.rest;
    }
    Ok(decoded)
}

/// What follows the first value. `None` leaves a rare or damaged one to [`Reader::skip`].
#[inline]
fn pass_common(bytes: &[u8]) -> Option<&[u8]> {
    match bytes {
        [INT, rest @ ..] => rest.get(1 + rest.iter().position(|byte| *byte < 128)?..),
        [TEXT, length @ ..128, rest @ ..] => rest.get(usize::from(*length)..),
        [NUMERIC, ..128, rest @ ..] => rest.get(size_of::<i128>()..),
        [NULL | FALSE | TRUE, rest @ ..] => Some(rest),
        _ => None,
    }
}

/// As [`pass_common`], and puts the value in its place. A text often equals the one before.
#[inline]
fn read_common<'a>(bytes: &'a [u8], place: &mut Datum) -> Option<&'a [u8]> {
    match (bytes, place) {
        ([INT, rest @ ..], place) => {
            let mut reader = Reader { rest, failure: None };
            match (reader.signed()?, place) {
                (value, Datum::Int(known)) => *known = value,
                (value, place) => *place = Datum::Int(value),
            }
            Some(reader.rest)
        }
        ([TEXT, length @ ..128, rest @ ..], place) => {
            let (text, rest) = rest.split_at_checked(usize::from(*length))?;
            place.set_text(text).map(|()| rest)
        }
        ([NUMERIC, scale @ ..128, rest @ ..], Datum::Numeric(known)) => {
            let (digits, rest) = rest.split_first_chunk()?;
            **known = Numeric::from_parts(i128::from_be_bytes(*digits), u32::from(*scale)).ok()?;
            Some(rest)
        }
        _ => None,
    }
}

fn damaged() -> Error {
    Error::new(state::IO_ERROR, "a stored row cannot be read")
}

struct Reader<'a> {
    rest: &'a [u8],
    /// Why a value cannot be read that is not damaged.
    failure: Option<Error>,
}

impl<'a> Reader<'a> {
    /// After a read that has failed.
    fn error(&mut self) -> Error {
        self.failure.take().unwrap_or_else(damaged)
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        Some(taken)
    }

    fn number(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = *self.take(1)?.first()?;
            number |= u64::from(byte & 127) << shift;
            if byte < 128 {
                return Some(number);
            }
        }
        None
    }

    fn signed(&mut self) -> Option<i64> {
        let number = self.number()?;
        Some((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        self.take(length)
    }

    fn text(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    fn values(&mut self, depth: usize) -> Option<Vec<Datum>> {
        let count =
            usize::try_from(self.number()?).ok().filter(|&count| count <= self.rest.len())?;
        // An element takes a byte in the row, and many more in memory.
        let element = |position| {
            if position >= UNCHECKED_ELEMENTS
                && let Err(error) = check_memory()
            {
                self.failure = Some(error);
                return None;
            }
            self.value(depth + 1)
        };
        (0..count).map(element).collect()
    }

    /// Passes a value.
    fn skip(&mut self, depth: usize) -> Option<()> {
        match *self.take(1)?.first()? {
            NULL | FALSE | TRUE => Some(()),
            INT => self.number().map(drop),
            FLOAT => self.take(8).map(drop),
            TEXT | PADDED | FOLDED | BYTES | JSON | WIDE_NUMERIC | APART => self.bytes().map(drop),
            NUMERIC => self.number().and_then(|_| self.take(16)).map(drop),
            INTERVAL => (0..3).try_for_each(|_| self.number().map(drop)),
            kind @ (ARRAY | RECORD) if depth <= crate::limits::STORED_DEPTH => {
                if kind == ARRAY {
                    let (_element, dimensions) = (self.number()?, self.number()?.min(64));
                    (0..2 * dimensions).try_for_each(|_| self.number().map(drop))?;
                }
                (0..self.number()?).try_for_each(|_| self.skip(depth + 1))
            }
            _ => None,
        }
    }

    fn value(&mut self, depth: usize) -> Option<Datum> {
        if depth > crate::limits::STORED_DEPTH {
            return None;
        }
        Some(match *self.take(1)?.first()? {
            NULL => Datum::Null,
            FALSE => Datum::Bool(false),
            TRUE => Datum::Bool(true),
            INT => Datum::Int(self.signed()?),
            FLOAT => Datum::Float(f64::from_be_bytes(self.take(8)?.try_into().ok()?)),
            NUMERIC => {
                let scale = u32::try_from(self.number()?).ok()?;
                let digits = i128::from_be_bytes(self.take(16)?.try_into().ok()?);
                Datum::numeric(Numeric::from_parts(digits, scale).ok()?)
            }
            WIDE_NUMERIC => Datum::numeric(Numeric::parse(self.text()?)?.ok()?),
            TEXT => Datum::text(self.text()?),
            PADDED => with_blanks(&self.text()?.into(), 0),
            FOLDED => Datum::Folded(Folded::new(self.text()?)),
            BYTES => Datum::Bytes(self.bytes()?.into()),
            INTERVAL => Datum::Interval(Interval {
                months: i32::try_from(self.signed()?).ok()?,
                days: i32::try_from(self.signed()?).ok()?,
                micros: self.signed()?,
            }),
            JSON => Datum::Json(Jsonb::stored(self.text()?)),
            ARRAY => {
                let element = u32::try_from(self.number()?).ok()?;
                let dimensions = self.number()?.min(64);
                let dimension = |reader: &mut Self| {
                    let length = i32::try_from(reader.signed()?).ok()?;
                    Some((length, i32::try_from(reader.signed()?).ok()?))
                };
                let dimensions = (0..dimensions).map(|_| dimension(self)).collect::<Option<_>>()?;
                Datum::Array(Arc::new(Array { element, dimensions, values: self.values(depth)? }))
            }
            RECORD => {
                let values = self.values(depth)?;
                Datum::Record(Arc::new(Record { fields: Arc::from([]), values }))
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::json::Json;

    #[test]
    fn rows_come_back_and_damaged_ones_are_refused() {
        let row = vec![
            Datum::Null,
            Datum::Bool(true),
            Datum::Int(i64::MIN),
            Datum::Int(300),
            Datum::Float(-0.5),
            Datum::numeric(Numeric::parse("-12.340").unwrap().unwrap()),
            Datum::numeric(Numeric::parse("-1.5e100").unwrap().unwrap()),
            Datum::numeric(Numeric::NotANumber),
            Datum::text("naïve"),
            with_blanks(&"a".into(), 2),
            Datum::Interval(Interval { months: 1, days: -300, micros: 5 }),
            Datum::Record(Arc::new(Record { fields: Arc::from([]), values: vec![Datum::Int(1)] })),
            Datum::array(23, vec![Datum::Int(1), Datum::Null]),
            Datum::json(Json::parse("{\"a\":[1]}").unwrap()),
        ];
        let bytes = encode_row(&row);
        assert_eq!(decode_row(&bytes).unwrap(), row);
        assert!(decode_row(&bytes[..bytes.len() - 1]).is_err());
        assert!(decode_row(&[200]).is_err());
        for (wanted, before) in (0..row.len()).flat_map(|at| row.iter().map(move |one| (at, one))) {
            let mut reused = vec![before.clone(); row.len()];
            let mut expected = reused.clone();
            expected[wanted] = row[wanted].clone();
            let columns: Vec<bool> = (0..row.len()).map(|column| column == wanted).collect();
            decode_columns(&bytes, Some(&columns), &mut reused).unwrap();
            assert_eq!(encode_row(&reused), encode_row(&expected));
        }
        for end in 0..bytes.len() {
            let decoded = decode_columns(&bytes[..end], None, &mut row.clone()).ok();
            let stored = decode_row(&bytes[..end]).ok();
            assert_eq!(decoded.map(|one| one.missing), stored.map(|one| one.len()..row.len()));
        }
        let encoded: Vec<Bytes> = row.chunks(1).map(encode_row).collect();
        assert!(
            fields(&bytes).map(Result::unwrap).eq(encoded.iter().map(|one| Field::Inline(one)))
        );
    }

    #[test]
    fn a_version_is_no_column() {
        let (mut bytes, mut row) = (Vec::new(), vec![Datum::Null; 2]);
        encode_version(0x0102_0304, &mut bytes);
        encode(&Datum::Bool(true), &mut bytes);
        assert_eq!(bytes, [15, 1, 2, 3, 4, TRUE]);
        assert_eq!(split_version(&bytes), (Some(0x0102_0304), &[TRUE][..]));
        assert_eq!(decode_columns(&bytes, None, &mut row).unwrap().missing, 1..2);
        assert_eq!(row[0], Datum::Bool(true));
        assert!(fields(&bytes).map(Result::unwrap).eq([Field::Inline(&[TRUE])]));
        assert!(decode_columns(&bytes[..4], None, &mut row).is_err());
        assert!(fields(&bytes[..4]).next().unwrap().is_err());
    }

    #[test]
    fn a_value_that_lies_apart_is_never_taken_for_null() {
        let (bytes, mut row) = ([INT, 2, APART, 2, b'a', b'b', TRUE], vec![Datum::Int(7); 3]);
        assert_eq!(decode_columns(&bytes, None, &mut row).unwrap().apart, [(1, &b"ab"[..])]);
        let others = decode_columns(&bytes, Some(&[true, false, true]), &mut row);
        assert_eq!(others.unwrap(), Decoded::default());
        assert_eq!(row, [Datum::Int(1), Datum::Null, Datum::Bool(true)]);
        assert_eq!(fields(&bytes).nth(1).unwrap().unwrap(), Field::Apart(b"ab"));
        assert!(decode_row(&bytes).is_err() && fields(&bytes[..5]).last().unwrap().is_err());
    }
}
