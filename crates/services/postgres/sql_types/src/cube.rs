//! `cube`: a box of any number of dimensions, and `earth`, a point on the surface of the Earth.
//!
//! A value is the number of its dimensions (u8), the coordinates of its lower corner, and those of
//! its upper corner. Invariant: values are equal exactly if their bytes are, and the bytes of cubes
//! with the same dimensions sort as the cubes do. So the corners are sorted, and -0 is 0.

pub mod earth;
pub mod functions;

use crate::error::{Error, state};
use crate::limits::CUBE_DIMENSIONS;
use crate::value::data_type::{DataType, oid};
use crate::value::datum::Datum;
use crate::value::text_form::{Style, read_float, write_float};

/// In the header of the binary form: only one corner follows.
const POINT_FLAG: u32 = 1 << 31;
const SIGN: u64 = 1 << 63;

pub fn is_cube(kind: u32) -> bool {
    matches!(kind, oid::CUBE | oid::EARTH)
}

/// The lower and the upper bound in each dimension.
struct Cube(Vec<[f64; 2]>);

impl Cube {
    fn of(value: &Datum) -> Self {
        let numbers = value.as_bytes().get(1..).unwrap_or_default().as_chunks().0;
        let (lower, upper) = numbers.split_at(numbers.len() / 2);
        Self(lower.iter().zip(upper).map(|(lower, upper)| [*lower, *upper].map(decoded)).collect())
    }

    fn between(one: &[f64], other: &[f64]) -> Self {
        Self(one.iter().zip(other).map(|(one, other)| [*one, *other]).collect())
    }

    /// The bounds may be in any order. It must be within the limit of dimensions.
    fn into_datum(self) -> Datum {
        let dimensions = u8::try_from(self.0.len()).expect("the dimensions were checked");
        let sorted = self.0.into_iter().map(|bounds| {
            let [one, other] = bounds.map(encoded);
            [one.min(other), one.max(other)]
        });
        let (lower, upper): (Vec<_>, Vec<_>) = sorted.map(|[lower, upper]| (lower, upper)).unzip();
        Datum::Bytes([&[dimensions], lower.as_flattened(), upper.as_flattened()].concat().into())
    }

    /// A cube has the bounds 0 in all further dimensions.
    fn bounds(&self, dimension: usize) -> [f64; 2] {
        self.0.get(dimension).copied().unwrap_or_default()
    }

    fn is_point(&self) -> bool {
        self.0.iter().all(|[lower, upper]| lower.to_bits() == upper.to_bits())
    }

    /// The corners that its text and its binary form have: 0 is the lower one.
    fn corners(&self) -> std::ops::Range<usize> {
        0..if self.is_point() { 1 } else { 2 }
    }
}

/// Bytes that sort as the numbers do, with NaN last.
fn encoded(number: f64) -> [u8; 8] {
    let bits = if number.is_nan() { f64::NAN.abs() } else { number + 0.0 }.to_bits();
    if bits & SIGN == 0 { bits | SIGN } else { !bits }.to_be_bytes()
}

fn decoded(bytes: [u8; 8]) -> f64 {
    let bits = u64::from_be_bytes(bytes);
    f64::from_bits(if bits & SIGN == 0 { !bits } else { bits & !SIGN })
}

/// Reads `1, 2`, `(1, 2)`, `(1, 2), (3, 4)` and `[(1, 2), (3, 4)]`.
pub(crate) fn read_text(text: &str, kind: u32) -> Result<Datum, Error> {
    let invalid = || Error::new(state::INVALID_TEXT, "invalid input syntax for cube");
    let corners = corners_in(text.trim()).ok_or_else(invalid)?;
    let number = |word: &str| match word.trim().parse::<f64>() {
        Ok(_) => read_float(word, DataType::plain(oid::FLOAT8)),
        Err(_) => Err(invalid()),
    };
    let [one, other] = corners.map(|corner| {
        let words = corner.split(',').filter(|_| !corner.trim().is_empty());
        words.take(CUBE_DIMENSIONS + 1).map(number).collect::<Result<Vec<f64>, Error>>()
    });
    let (one, other) = (one?, other?);
    if one.len() != other.len() {
        let [one, other] = corners.map(|corner| corner.replace(char::is_whitespace, ""));
        return Err(
            invalid().detail(format!("Different point dimensions in ({one}) and ({other})."))
        );
    }
    if one.len() > CUBE_DIMENSIONS {
        return Err(invalid().detail(dimensions_limit()));
    }
    cast(&Cube::between(&one, &other).into_datum(), kind)
}

fn dimensions_limit() -> String {
    format!("A cube cannot have more than {CUBE_DIMENSIONS} dimensions.")
}

/// The lists of numbers of both corners.
fn corners_in(text: &str) -> Option<[&str; 2]> {
    let inside = text.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
    let Some(rest) = inside.unwrap_or(text).trim().strip_prefix('(') else {
        return (inside.is_none() && !text.is_empty()).then_some([text; 2]);
    };
    match rest.split_once(')')? {
        (only, "") => inside.is_none().then_some([only; 2]),
        (first, rest) => {
            let rest = rest.trim_start().strip_prefix(',')?.trim_start();
            Some([first, rest.strip_prefix('(')?.strip_suffix(')')?])
        }
    }
}

pub(crate) fn write_text(value: &Datum, style: &Style, out: &mut Vec<u8>) {
    let cube = Cube::of(value);
    for corner in cube.corners() {
        out.extend_from_slice(if corner == 0 { b"(" } else { b",(" });
        for (dimension, bounds) in cube.0.iter().enumerate() {
            out.extend_from_slice(if dimension == 0 { b"" } else { b", " });
            write_float(bounds[corner], false, style, out);
        }
        out.push(b')');
    }
}

pub(crate) fn read_binary(bytes: &[u8]) -> Option<Datum> {
    let (header, numbers) = bytes.split_first_chunk()?;
    let header = u32::from_be_bytes(*header);
    let dimensions = (header & !POINT_FLAG) as usize;
    let corners = if header & POINT_FLAG == 0 { 2 } else { 1 };
    (dimensions <= CUBE_DIMENSIONS && numbers.len() == 8 * corners * dimensions).then(|| {
        let numbers = Vec::from_iter(numbers.as_chunks().0.iter().copied().map(f64::from_be_bytes));
        Cube::between(&numbers, &numbers[numbers.len() - dimensions..]).into_datum()
    })
}

pub(crate) fn write_binary(value: &Datum, out: &mut Vec<u8>) {
    let cube = Cube::of(value);
    let flag = if cube.is_point() { POINT_FLAG } else { 0 };
    out.extend((flag | cube.0.len() as u32).to_be_bytes());
    for corner in cube.corners() {
        out.extend(cube.0.iter().flat_map(|bounds| bounds[corner].to_be_bytes()));
    }
}

/// Both types have the same values, but `earth` has only some.
pub(crate) fn cast(value: &Datum, to: u32) -> Result<Datum, Error> {
    if to == oid::EARTH {
        earth::check(&Cube::of(value))?;
    }
    Ok(value.clone())
}
