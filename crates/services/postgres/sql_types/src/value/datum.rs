//! Datum: one value in memory. The plan knows its type.
//!
//! Integers, dates, times, oids and enums are all `Int`; so they compare and are stored alike.

mod hash;
pub mod padded;

use std::cmp::Ordering;
use std::sync::Arc;

use self::padded::Padded;
use super::folded::Folded;
use super::interval::Interval;
use super::json::Json;
use super::jsonb::Jsonb;
use super::numeric::Numeric;
use crate::error::{Error, state};

#[derive(Clone, Debug, Default)]
pub enum Datum {
    #[default]
    Null,
    Bool(bool),
    /// Integers; days and microseconds since 2000-01-01; oids; positions of an enum's labels.
    Int(i64),
    Float(f64),
    Numeric(Box<Numeric>),
    /// Without the blanks that fill up a char(n).
    Text(Arc<str>),
    /// A `bpchar` without a length that ends with blanks.
    Padded(Padded),
    /// bytea and uuid.
    Bytes(Arc<[u8]>),
    Interval(Interval),
    Json(Jsonb),
    /// citext.
    Folded(Folded),
    Array(Arc<Array>),
    Record(Arc<Record>),
}

/// One row of values.
pub type Row = Vec<Datum>;

#[derive(Clone, Debug)]
pub struct Array {
    pub element: u32,
    /// Length and first index of each dimension; none if the array is empty.
    pub dimensions: Vec<(i32, i32)>,
    pub values: Vec<Datum>,
}

/// A row as a value, with the names and types of its fields.
#[derive(Clone, Debug)]
pub struct Record {
    pub fields: Arc<[(String, super::data_type::DataType)]>,
    pub values: Vec<Datum>,
}

impl Record {
    /// How long its text can get, about. Each level doubles the quotes of the ones within it.
    pub fn text_bytes_max(&self) -> usize {
        quoted_bytes_max(&self.values)
    }
}

fn quoted_bytes_max(values: &[Datum]) -> usize {
    let of_one = |value: &Datum| match value {
        Datum::Text(text) | Datum::Folded(Folded { text, .. }) => text.len() + 3,
        Datum::Padded(Padded { text, blanks }) => text.len() + blanks + 3,
        Datum::Record(record) => record.text_bytes_max().saturating_add(3),
        Datum::Array(array) => quoted_bytes_max(&array.values).saturating_add(3),
        _ => 3,
    };
    values.iter().map(of_one).fold(0, usize::saturating_add).saturating_mul(2)
}

impl Array {
    /// An array of one dimension, whose first index is `lower`.
    pub fn list(element: u32, lower: i32, values: Vec<Datum>) -> Self {
        let length = i32::try_from(values.len()).unwrap_or(i32::MAX);
        let dimensions = if values.is_empty() { Vec::new() } else { vec![(length, lower)] };
        Self { element, dimensions, values }
    }

    /// The arrays with so many dimensions that it is made of.
    pub fn parts(&self, dimensions: usize) -> Result<Vec<Datum>, Error> {
        let all = self.dimensions.len();
        let Some(outer) = all.checked_sub(dimensions) else {
            let message =
                format!("slice dimension ({dimensions}) is out of the valid range 0..{all}");
            return Err(Error::new(state::ARRAY_SUBSCRIPT, message));
        };
        let inner = &self.dimensions[outer..];
        let lengths = inner.iter().map(|(length, _)| usize::try_from(*length).unwrap_or(0));
        let part = |values: &[Datum]| {
            let (dimensions, values) = (inner.to_vec(), values.to_vec());
            Datum::Array(Arc::new(Self { element: self.element, dimensions, values }))
        };
        Ok(self.values.chunks(lengths.product::<usize>().max(1)).map(part).collect())
    }
}

impl Datum {
    pub fn text(text: impl AsRef<str>) -> Self {
        Self::Text(Arc::from(text.as_ref()))
    }

    /// Becomes this text, without an allocation if it is already. `None` if that is no UTF-8.
    #[inline]
    pub(crate) fn set_text(&mut self, text: &[u8]) -> Option<()> {
        if !matches!(self, Self::Text(known) if known.as_bytes() == text) {
            *self = Self::text(str::from_utf8(text).ok()?);
        }
        Some(())
    }

    pub fn numeric(value: Numeric) -> Self {
        Self::Numeric(Box::new(value))
    }

    pub fn json(tree: Json) -> Self {
        Self::Json(Jsonb::Tree(Arc::new(tree)))
    }

    pub fn array(element: u32, values: Vec<Self>) -> Self {
        Self::Array(Arc::new(Array::list(element, 1, values)))
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    pub fn is_true(&self) -> bool {
        matches!(self, Self::Bool(true))
    }

    pub fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(value) = self { Some(*value) } else { None }
    }

    pub fn as_int(&self) -> Option<i64> {
        if let Self::Int(value) = self { Some(*value) } else { None }
    }

    /// The text of a textual type, empty for others.
    pub fn as_text(&self) -> &str {
        match self {
            Self::Text(text)
            | Self::Folded(Folded { text, .. })
            | Self::Padded(Padded { text, .. }) => text,
            _ => "",
        }
    }

    /// The bytes of a value that is kept as bytes, empty for others.
    pub fn as_bytes(&self) -> &[u8] {
        if let Self::Bytes(bytes) = self { bytes } else { &[] }
    }

    pub fn as_float(&self) -> f64 {
        match self {
            Self::Int(value) => *value as f64,
            Self::Float(value) => *value,
            Self::Numeric(value) => value.to_float(),
            _ => f64::NAN,
        }
    }

    pub fn as_numeric(&self) -> Numeric {
        match self {
            Self::Int(value) => Numeric::from(*value),
            Self::Numeric(value) => (**value).clone(),
            _ => Numeric::ZERO,
        }
    }
}

/// NaN is the greatest and equals itself, as in PostgreSQL's indexes; zeros are equal.
fn compare_floats(left: f64, right: f64) -> Ordering {
    left.partial_cmp(&right).unwrap_or_else(|| left.is_nan().cmp(&right.is_nan()))
}

/// The order of PostgreSQL's btree for values of one type; NULL comes last and equals itself.
impl Ord for Datum {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Int(left), Self::Int(right)) => left.cmp(right),
            _ => self.compare_others(other),
        }
    }
}

impl Datum {
    /// For all but two integers, which callers compare in line.
    fn compare_others(&self, other: &Self) -> Ordering {
        match (self, other) {
            // Rows often share a long text.
            (Self::Text(left), Self::Text(right)) if Arc::ptr_eq(left, right) => Ordering::Equal,
            (Self::Text(left), Self::Text(right)) => left.as_bytes().cmp(right.as_bytes()),
            (Self::Padded(_), Self::Padded(_) | Self::Text(_))
            | (Self::Text(_), Self::Padded(_)) => self.as_text().cmp(other.as_text()),
            (Self::Folded(left), Self::Folded(right)) => left.cmp(right),
            (Self::Bool(left), Self::Bool(right)) => left.cmp(right),
            (Self::Float(left), Self::Float(right)) => compare_floats(*left, *right),
            (Self::Numeric(left), Self::Numeric(right)) => left.cmp(right),
            (Self::Bytes(left), Self::Bytes(right)) => left.cmp(right),
            (Self::Interval(left), Self::Interval(right)) => left.cmp(right),
            (Self::Json(left), Self::Json(right)) => left.cmp(right),
            (Self::Array(left), Self::Array(right)) if Arc::ptr_eq(left, right) => Ordering::Equal,
            (Self::Array(left), Self::Array(right)) => {
                let values = left.values.cmp(&right.values);
                values.then_with(|| left.dimensions.cmp(&right.dimensions))
            }
            (Self::Record(left), Self::Record(right)) => left.values.cmp(&right.values),
            (Self::Null, Self::Null) => Ordering::Equal,
            (Self::Null, _) => Ordering::Greater,
            (_, Self::Null) => Ordering::Less,
            // Numbers of different kinds; the binder gives both sides one type otherwise.
            (Self::Float(_), _) | (_, Self::Float(_)) => {
                compare_floats(self.as_float(), other.as_float())
            }
            _ => self.as_numeric().cmp(&other.as_numeric()),
        }
    }
}

impl PartialOrd for Datum {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Datum {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Datum {}
