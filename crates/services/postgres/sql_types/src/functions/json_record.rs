//! Records from JSON objects: `jsonb_populate_record`, `json_to_recordset` and their like.
//!
//! The binder puts a record in front that tells the fields, and what they have without the object.

use std::sync::Arc;

use crate::error::{Error, state};
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::data_type::{DataType, element_of, oid::*, relation_of_rows};
use crate::value::datum::{Array, Datum, Record};
use crate::value::json::Json;
use crate::value::json_text;
use crate::value::text_form::{Forms, input};
use crate::work::Result;

use super::operator::document;

/// What calls of them become.
pub const ONE: &str = "record_of_json";
pub const SEVERAL: &str = "records_of_json";

pub static FUNCTIONS: &[Function] = &[
    function(ONE, &[ANY, JSON], RECORD, |c, a, _| one(c, a)).stable(),
    function(ONE, &[ANY, JSONB], RECORD, |c, a, _| one(c, a)).stable(),
    function(SEVERAL, &[ANY, JSON], RECORD, several).stable().set(),
    function(SEVERAL, &[ANY, JSONB], RECORD, several).stable().set(),
];

/// A value of a document. Of json, it has the text too, which stays as it was written.
#[derive(Clone, Copy)]
struct Source<'a> {
    json: &'a Json,
    text: Option<&'a str>,
}

impl<'a> Source<'a> {
    fn new(json: &'a Json, document: &'a Datum) -> Self {
        let text = if let Datum::Text(text) = document { Some(&**text) } else { None };
        Self { json, text }
    }

    fn member(self, key: &str) -> Option<Self> {
        let text = self.text.and_then(|text| json_text::member(text, key));
        Some(Self { json: self.json.get(key)?, text })
    }

    /// `None` if this is no array.
    fn elements(self) -> Option<Vec<Self>> {
        let Json::Array(elements) = self.json else { return None };
        let texts = self.text.and_then(json_text::elements).unwrap_or_default();
        let element = |(at, json)| Self { json, text: texts.get(at).copied() };
        Some(elements.iter().enumerate().map(element).collect())
    }
}

fn one(context: &mut CallContext<'_>, arguments: &[Datum]) -> Result<Datum> {
    let Datum::Record(base) = &arguments[0] else { return Ok(Datum::Null) };
    let json = document(&arguments[1])?;
    Ok(record(base, Source::new(&json, &arguments[1]), &context.forms)?)
}

fn several(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    signature: &Signature,
) -> Result<Datum> {
    let Datum::Record(base) = &arguments[0] else { return Ok(Datum::Null) };
    let json = document(&arguments[1])?;
    let Some(objects) = Source::new(&json, &arguments[1]).elements() else {
        let prefix = if signature.arguments[1].oid == JSONB { "jsonb" } else { "json" };
        let verb = if signature.result.oid == RECORD { "to" } else { "populate" };
        let message = format!("cannot call {prefix}_{verb}_recordset on a non-array");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    };
    let mut records = Vec::with_capacity(objects.len());
    for object in objects {
        context.charge(base.fields.len())?;
        records.push(record(base, object, &context.forms)?);
    }
    Ok(Datum::array(RECORD, records))
}

fn record(base: &Record, source: Source<'_>, forms: &Forms<'_>) -> Result<Datum, Error> {
    if !matches!(source.json, Json::Object(_)) {
        let message = format!("cannot call populate_composite on {}", article(source.json));
        return Err(Error::new(state::INVALID_PARAMETER_VALUE, message));
    }
    let fields = base.fields.iter().zip(&base.values);
    let values = fields.map(|((name, kind), value)| match source.member(name) {
        Some(member) => field(member, *kind, value, forms),
        None => Ok(value.clone()),
    });
    let (fields, values) = (base.fields.clone(), values.collect::<Result<_, _>>()?);
    Ok(Datum::Record(Arc::new(Record { fields, values })))
}

fn article(json: &Json) -> &'static str {
    if matches!(json, Json::Array(_)) { "an array" } else { "a scalar" }
}

/// A document as an array, a row or another value.
pub(super) fn value_of_type(
    json: &Json,
    kind: DataType,
    forms: &Forms<'_>,
) -> Result<Datum, Error> {
    field(Source { json, text: None }, kind, &Datum::Null, forms)
}

/// A value as a field of this type has it. `base` is what the field has without the document.
fn field(
    source: Source<'_>,
    kind: DataType,
    base: &Datum,
    forms: &Forms<'_>,
) -> Result<Datum, Error> {
    let json = source.json;
    match (json, kind.oid) {
        (Json::Null, _) => Ok(Datum::Null),
        (_, JSON) => Ok(source.text.map_or_else(|| Datum::text(json.to_string()), Datum::text)),
        (_, JSONB) => Ok(Datum::json(json.clone())),
        (Json::String(text), _) => input(text, kind, forms),
        (_, array) if element_of(array).is_some() => {
            let element = element_of(array).unwrap_or(TEXT);
            let kind = DataType::new(element, kind.modifier);
            let mut reader = ArrayReader { kind, forms, lengths: Vec::new(), values: Vec::new() };
            reader.read(source, 0)?;
            Ok(reader.finish())
        }
        (_, row) if relation_of_rows(row).is_some() => {
            if let Datum::Record(base) = base {
                return record(base, source, forms);
            }
            let fields = forms.catalog.row_fields(row).unwrap_or_else(|| Arc::from([]));
            let values = vec![Datum::Null; fields.len()];
            record(&Record { fields, values }, source, forms)
        }
        (Json::Array(_) | Json::Object(_), _) => {
            let text = source.text.map_or_else(|| json.to_string(), str::to_owned);
            input(&text, kind, forms)
        }
        (json, _) => input(&json.to_string(), kind, forms),
    }
}

/// Reads arrays within arrays as one with several dimensions.
struct ArrayReader<'a> {
    kind: DataType,
    forms: &'a Forms<'a>,
    /// Of each dimension, once an array of it has ended. The innermost dimension is the one whose
    /// first element is no array.
    lengths: Vec<Option<usize>>,
    values: Vec<Datum>,
}

impl ArrayReader<'_> {
    fn read(&mut self, source: Source<'_>, depth: usize) -> Result<(), Error> {
        let Some(elements) = source.elements() else {
            return Err(Error::new(state::INVALID_TEXT, "expected JSON array"));
        };
        let is_nested = elements.first().is_some_and(|one| matches!(one.json, Json::Array(_)));
        if self.lengths.is_empty() && !is_nested {
            self.lengths = vec![None; depth + 1];
        }
        for element in &elements {
            if !self.lengths.is_empty() && depth + 1 >= self.lengths.len() {
                self.values.push(field(*element, self.kind, &Datum::Null, self.forms)?);
            } else {
                self.read(*element, depth + 1)?;
            }
        }
        let known = self.lengths[depth].get_or_insert(elements.len());
        if *known == elements.len() {
            return Ok(());
        }
        let detail = "Multidimensional arrays must have sub-arrays with matching dimensions.";
        Err(Error::new(state::INVALID_TEXT, "malformed JSON array").detail(detail))
    }

    fn finish(self) -> Datum {
        let length = |length: Option<usize>| i32::try_from(length.unwrap_or(0)).unwrap_or(i32::MAX);
        let dimensions = self.lengths.into_iter().map(|one| (length(one), 1));
        let dimensions = if self.values.is_empty() { Vec::new() } else { dimensions.collect() };
        let element = self.kind.oid;
        Datum::Array(Arc::new(Array { element, dimensions, values: self.values }))
    }
}
