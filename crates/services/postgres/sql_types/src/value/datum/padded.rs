//! The trailing blanks of a `bpchar` without a length, as in the result of `coalesce(code, 'x')`.
//!
//! A `char(n)` is a text without them, since its type tells their number. Where the type has no
//! length, the value tells it. Comparisons, hashes and keys ignore the blanks in both cases.

use std::sync::Arc;

use super::{Array, Datum, Record};
use crate::value::data_type::{DataType, element_of, oid};

#[derive(Clone, Debug)]
pub struct Padded {
    /// It does not end with a blank.
    pub text: Arc<str>,
    /// At least one.
    pub blanks: usize,
}

/// A `bpchar` of this text, followed by so many further blanks.
pub(crate) fn with_blanks(text: &Arc<str>, further: usize) -> Datum {
    let trimmed = text.trim_end_matches(' ');
    let blanks = text.len() - trimmed.len() + further;
    let text = if trimmed.len() == text.len() { text.clone() } else { Arc::from(trimmed) };
    if blanks == 0 { Datum::Text(text) } else { Datum::Padded(Padded { text, blanks }) }
}

/// Whether a cast between these types moves the number of blanks from the type into the value.
pub fn loses_length(from: DataType, to: DataType) -> bool {
    let is_char = element_of(to.oid).unwrap_or(to.oid) == oid::BPCHAR;
    is_char && from.oid == to.oid && from.modifier >= 0 && to.modifier < 0
}

/// The value as nodes below feature level 8 can read it. `None` if it has no such blanks.
pub fn without_blanks(value: &Datum) -> Option<Datum> {
    let all = |values: &[Datum]| {
        values.iter().find_map(without_blanks)?;
        Some(values.iter().map(|it| without_blanks(it).unwrap_or_else(|| it.clone())).collect())
    };
    Some(match value {
        Datum::Padded(padded) => Datum::Text(padded.text.clone()),
        Datum::Array(array) => {
            let (values, dimensions) = (all(&array.values)?, array.dimensions.clone());
            Datum::Array(Arc::new(Array { element: array.element, dimensions, values }))
        }
        Datum::Record(record) => {
            let values = all(&record.values)?;
            Datum::Record(Arc::new(Record { fields: record.fields.clone(), values }))
        }
        _ => return None,
    })
}
