//! pgvector's `vector` and `halfvec`: lists of finite floats with 32 or 16 bits.
//!
//! A value is the bytes of its elements, each in a form that sorts as the number does. So vectors
//! compare as bytes, and a distance needs no copy. Zero has no sign.
//! Not here: distances and arithmetic (`functions`).

pub mod functions;
mod half;

use crate::error::{Error, state};
use crate::limits::VECTOR_DIMENSIONS;
use crate::value::cast::Strictness;
use crate::value::data_type::{DataType, element_of, oid};
use crate::value::datum::Datum;
use crate::value::text_form::{Style, invalid_text, write_float};

pub fn is_vector(kind: u32) -> bool {
    matches!(kind, oid::VECTOR | oid::HALFVEC)
}

/// Checks the number in `vector(3)`.
pub fn check_modifier(kind: u32, dimensions: i32) -> Result<(), Error> {
    let rule = match usize::try_from(dimensions) {
        Ok(1..=VECTOR_DIMENSIONS) => return Ok(()),
        Ok(0) | Err(_) => "must be at least 1".to_owned(),
        Ok(_) => format!("cannot exceed {VECTOR_DIMENSIONS}"),
    };
    let message = format!("dimensions for type {} {rule}", Precision::of(kind).name());
    Err(Error::new(state::INVALID_PARAMETER_VALUE, message))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Precision {
    Single,
    Half,
}

impl Precision {
    pub(crate) fn of(kind: u32) -> Self {
        if kind == oid::HALFVEC { Self::Half } else { Self::Single }
    }

    fn name(self) -> &'static str {
        if self == Self::Half { "halfvec" } else { "vector" }
    }

    fn element_bytes(self) -> usize {
        if self == Self::Half { 2 } else { 4 }
    }

    fn dimensions(self, value: &Datum) -> usize {
        value.as_bytes().len() / self.element_bytes()
    }

    /// The nearest number that an element can hold, or infinity.
    fn rounded(self, number: f32) -> f32 {
        if self == Self::Half { half::to_float(half::from_float(number)) } else { number }
    }

    fn elements(self, value: &Datum) -> Vec<f32> {
        let bytes = value.as_bytes();
        match self {
            Self::Single => bytes.as_chunks().0.iter().copied().map(single_element).collect(),
            Self::Half => bytes.as_chunks().0.iter().copied().map(half_element).collect(),
        }
    }

    fn pack(self, numbers: impl IntoIterator<Item = f32>) -> Result<Datum, Error> {
        let (name, mut bytes) = (self.name(), Vec::new());
        for (position, number) in numbers.into_iter().enumerate() {
            if position == VECTOR_DIMENSIONS {
                let message = format!("{name} cannot have more than {position} dimensions");
                return Err(Error::new(state::PROGRAM_LIMIT, message));
            }
            if !number.is_finite() {
                let what = if number.is_nan() { "NaN" } else { "infinite value" };
                return Err(data_error(format!("{what} not allowed in {name}")));
            }
            // Adding zero removes the sign of zero.
            let rounded = self.rounded(number) + 0.0;
            if rounded.is_infinite() {
                return Err(self.out_of_range(&number.to_string()));
            }
            let bits = match self {
                Self::Single => rounded.to_bits(),
                Self::Half => u32::from(half::from_float(rounded)) << 16,
            };
            let ordered = if rounded < 0.0 { !bits } else { bits | SIGN };
            bytes.extend_from_slice(&ordered.to_be_bytes()[..self.element_bytes()]);
        }
        if bytes.is_empty() {
            return Err(data_error(format!("{name} must have at least 1 dimension")));
        }
        Ok(Datum::Bytes(bytes.into()))
    }

    fn out_of_range(self, number: &str) -> Error {
        let message = format!("\"{number}\" is out of range for type {}", self.name());
        Error::new(state::NUMERIC_OUT_OF_RANGE, message)
    }
}

const SIGN: u32 = 1 << 31;

fn float_bits(ordered: u32) -> u32 {
    ordered ^ (((!ordered).cast_signed() >> 31).cast_unsigned() | SIGN)
}

fn single_element(bytes: [u8; 4]) -> f32 {
    f32::from_bits(float_bits(u32::from_be_bytes(bytes)))
}

fn half_element(bytes: [u8; 2]) -> f32 {
    half::to_float((float_bits(u32::from(u16::from_be_bytes(bytes)) << 16) >> 16) as u16)
}

fn data_error(message: impl Into<String>) -> Error {
    Error::new(state::DATA_EXCEPTION, message)
}

fn expect_dimensions(expected: usize, found: usize) -> Result<(), Error> {
    match expected == found {
        true => Ok(()),
        false => Err(data_error(format!("expected {expected} dimensions, not {found}"))),
    }
}

pub(crate) fn fit(value: Datum, to: DataType) -> Result<Datum, Error> {
    if let Ok(expected) = usize::try_from(to.modifier) {
        expect_dimensions(expected, Precision::of(to.oid).dimensions(&value))?;
    }
    Ok(value)
}

/// Reads `[1, 2.5, -3e2]`.
pub(crate) fn read_text(text: &str, kind: DataType) -> Result<Datum, Error> {
    let (precision, invalid) = (Precision::of(kind.oid), || invalid_text(kind, text));
    let inner = text.trim_ascii().strip_prefix('[');
    let inner = inner.ok_or_else(|| invalid().detail("Vector contents must start with \"[\"."))?;
    let (inner, rest) = inner.split_once(']').ok_or_else(invalid)?;
    if !rest.is_empty() {
        return Err(invalid().detail("Junk after closing right brace."));
    }
    if inner.trim_ascii().is_empty() {
        return precision.pack([]);
    }
    let number = |word: &str| match word.parse::<f32>() {
        Ok(number) if number.is_infinite() && !word.contains(['n', 'N']) => {
            Err(precision.out_of_range(word))
        }
        parsed => parsed.map_err(|_| invalid()),
    };
    let words = inner.split(',').take(VECTOR_DIMENSIONS + 1).map(str::trim_ascii);
    precision.pack(words.map(number).collect::<Result<Vec<_>, _>>()?)
}

pub(crate) fn write_text(value: &Datum, kind: u32, out: &mut Vec<u8>) {
    let all_digits = Style::default();
    for (position, number) in Precision::of(kind).elements(value).into_iter().enumerate() {
        out.push(if position == 0 { b'[' } else { b',' });
        write_float(number.into(), true, &all_digits, out);
    }
    out.push(b']');
}

/// Two bytes for the dimensions, two zero bytes, and the elements. `None` if the form is wrong.
pub(crate) fn read_binary(bytes: &[u8], kind: u32) -> Option<Result<Datum, Error>> {
    let precision = Precision::of(kind);
    let [high, low, 0, 0, rest @ ..] = bytes else { return None };
    let length = usize::from(u16::from_be_bytes([*high, *low])) * precision.element_bytes();
    let half = |bytes: &[u8; 2]| half::to_float(u16::from_be_bytes(*bytes));
    let single = |bytes: &[u8; 4]| f32::from_be_bytes(*bytes);
    (rest.len() == length).then(|| match precision {
        Precision::Single => precision.pack(rest.as_chunks().0.iter().map(single)),
        Precision::Half => precision.pack(rest.as_chunks().0.iter().map(half)),
    })
}

pub(crate) fn write_binary(value: &Datum, kind: u32, out: &mut Vec<u8>) {
    let precision = Precision::of(kind);
    out.extend((precision.dimensions(value) as u16).to_be_bytes());
    out.extend([0, 0]);
    for number in precision.elements(value) {
        match precision {
            Precision::Single => out.extend(number.to_be_bytes()),
            Precision::Half => out.extend(half::from_float(number).to_be_bytes()),
        }
    }
}

/// Casts between the two types, and with arrays of numbers.
pub(crate) fn strictness(from: u32, to: u32) -> Option<Strictness> {
    let is_number = |kind| matches!(kind, oid::INT4 | oid::FLOAT4 | oid::FLOAT8 | oid::NUMERIC);
    match (from, to) {
        (oid::VECTOR, oid::HALFVEC | oid::FLOAT4_ARRAY) => Some(Strictness::Implicit),
        (oid::HALFVEC, oid::VECTOR | oid::FLOAT4_ARRAY) => Some(Strictness::Assignment),
        _ => (is_vector(to) && is_number(element_of(from)?)).then_some(Strictness::Assignment),
    }
}

pub(crate) fn cast(value: &Datum, from: u32, to: u32) -> Result<Datum, Error> {
    let numbers = match value {
        Datum::Array(array) if array.dimensions.len() > 1 => {
            return Err(data_error("array must be 1-D"));
        }
        Datum::Array(array) if array.values.iter().any(Datum::is_null) => {
            return Err(Error::new(state::NULL_NOT_ALLOWED, "array must not contain nulls"));
        }
        Datum::Array(array) => array.values.iter().map(|one| one.as_float() as f32).collect(),
        vector => Precision::of(from).elements(vector),
    };
    if is_vector(to) {
        return Precision::of(to).pack(numbers);
    }
    Ok(Datum::array(oid::FLOAT4, numbers.into_iter().map(|one| Datum::Float(one.into())).collect()))
}
