//! Conversion of SQL values to JSON: to a tree for jsonb, and to text for json.
//!
//! json keeps the order of a record's fields and the text of its numbers, so it needs no tree.

use crate::error::{Error, state};
use crate::functions::CallContext;
use crate::functions::buffer::{TextBuffer, TreeBuffer};
use crate::value::data_type::{DataType, category, oid::*};
use crate::value::date_style::DateStyle;
use crate::value::datum::Datum;
use crate::value::json::Json;
use crate::value::jsonb::Jsonb;
use crate::value::numeric::Numeric;
use crate::value::range;
use crate::value::text_form::{Forms, Style, to_text};
use crate::work::Result;

/// The length and the lower bound of each dimension of an array.
type Dimensions = [(i32, i32)];

pub(in crate::functions) fn to_json(
    value: &Datum,
    data_type: DataType,
    tree: &mut TreeBuffer<'_, '_>,
) -> Result<Json> {
    match value {
        Datum::Json(json) => tree.copy(json.tree()?),
        Datum::Text(text) if data_type.oid == JSON => tree.leaf(Json::parse(text)?),
        Datum::Array(array) => {
            let element = DataType::new(array.element, data_type.modifier);
            array_to_json(&array.values, &array.dimensions, element, tree)
        }
        Datum::Record(record) if !range::is_any(data_type.oid) => {
            let fields = record.fields.iter().zip(&record.values);
            let fields = fields
                .map(|((name, kind), value)| Ok((tree.text(name)?, to_json(value, *kind, tree)?)));
            Ok(Json::object(fields.collect::<Result<_>>()?))
        }
        value => {
            let scalar = scalar(value, data_type, &tree.context.forms)?;
            tree.leaf(scalar)
        }
    }
}

fn array_to_json(
    values: &[Datum],
    dimensions: &Dimensions,
    element: DataType,
    tree: &mut TreeBuffer<'_, '_>,
) -> Result<Json> {
    let items = slices(values, dimensions).map(|slice| match dimensions {
        [] | [_] => to_json(&slice[0], element, tree),
        [_, inner @ ..] => array_to_json(slice, inner, element, tree),
    });
    Ok(Json::Array(items.collect::<Result<_>>()?))
}

/// The elements for each subscript of the first dimension.
fn slices<'a>(
    values: &'a [Datum],
    dimensions: &Dimensions,
) -> impl Iterator<Item = &'a [Datum]> + use<'a> {
    let count = dimensions.first().and_then(|(length, _)| usize::try_from(*length).ok());
    values.chunks((values.len() / count.unwrap_or(1).max(1)).max(1))
}

/// A value as json has it, without blanks.
pub(in crate::functions) fn to_json_text(
    value: &Datum,
    data_type: DataType,
    context: &mut CallContext<'_>,
) -> Result<Datum> {
    let mut out = TextBuffer::default();
    write_value(value, data_type, &mut out, context)?;
    Ok(out.finish())
}

pub(super) fn write_value(
    value: &Datum,
    data_type: DataType,
    out: &mut TextBuffer,
    context: &mut CallContext<'_>,
) -> Result<()> {
    match value {
        Datum::Text(text) if data_type.oid == JSON => out.push(text, context),
        Datum::Json(Jsonb::Tree(tree)) => write_tree(tree, Layout::OneLine, out, context),
        Datum::Json(stored) => out.push(&stored.text(), context),
        Datum::Float(float) if float.is_finite() => {
            out.push(&to_text(value, data_type, &context.forms), context)
        }
        Datum::Array(array) => {
            let element = DataType::new(array.element, data_type.modifier);
            write_array(&array.values, &array.dimensions, element, out, context)
        }
        Datum::Record(record) if !range::is_any(data_type.oid) => {
            out.push("{", context)?;
            for (at, ((name, kind), value)) in record.fields.iter().zip(&record.values).enumerate()
            {
                out.push(if at == 0 { "" } else { "," }, context)?;
                out.push_quoted(name, context)?;
                out.push(":", context)?;
                write_value(value, *kind, out, context)?;
            }
            out.push("}", context)
        }
        value => {
            write_tree(&scalar(value, data_type, &context.forms)?, Layout::OneLine, out, context)
        }
    }
}

fn write_array(
    values: &[Datum],
    dimensions: &Dimensions,
    element: DataType,
    out: &mut TextBuffer,
    context: &mut CallContext<'_>,
) -> Result<()> {
    out.push("[", context)?;
    for (at, slice) in slices(values, dimensions).enumerate() {
        out.push(if at == 0 { "" } else { "," }, context)?;
        match dimensions {
            [] | [_] => write_value(&slice[0], element, out, context)?,
            [_, inner @ ..] => write_array(slice, inner, element, out, context)?,
        }
    }
    out.push("]", context)
}

/// How the text of a tree is laid out.
#[derive(Clone, Copy)]
pub(super) enum Layout {
    OneLine,
    /// Each member and element has a line of its own. The value lies at this depth.
    Indented(usize),
}

impl Layout {
    fn inner(self) -> Self {
        match self {
            Self::OneLine => self,
            Self::Indented(depth) => Self::Indented(depth + 1),
        }
    }

    /// Writes what precedes the member or element at a position.
    fn separate(
        self,
        position: usize,
        out: &mut TextBuffer,
        context: &mut CallContext<'_>,
    ) -> Result<()> {
        if position > 0 {
            out.push(if matches!(self, Self::OneLine) { ", " } else { "," }, context)?;
        }
        self.break_line(out, context)
    }

    fn break_line(self, out: &mut TextBuffer, context: &mut CallContext<'_>) -> Result<()> {
        let Self::Indented(depth) = self else { return Ok(()) };
        out.push("\n", context)?;
        out.repeat("    ", depth, context)
    }
}

pub(super) fn write_tree(
    json: &Json,
    layout: Layout,
    out: &mut TextBuffer,
    context: &mut CallContext<'_>,
) -> Result<()> {
    let end = match json {
        Json::Array(values) => {
            out.push("[", context)?;
            for (position, value) in values.iter().enumerate() {
                layout.inner().separate(position, out, context)?;
                write_tree(value, layout.inner(), out, context)?;
            }
            "]"
        }
        Json::Object(fields) => {
            out.push("{", context)?;
            for (position, (key, value)) in fields.iter().enumerate() {
                layout.inner().separate(position, out, context)?;
                out.push_quoted(key, context)?;
                out.push(": ", context)?;
                write_tree(value, layout.inner(), out, context)?;
            }
            "}"
        }
        Json::String(text) => return out.push_quoted(text, context),
        scalar => return out.push(&scalar.to_string(), context),
    };
    layout.break_line(out, context)?;
    out.push(end, context)
}

/// For a value that is no document, array or row.
fn scalar(value: &Datum, data_type: DataType, forms: &Forms<'_>) -> Result<Json, Error> {
    Ok(match value {
        Datum::Null => Json::Null,
        Datum::Bool(value) => Json::Bool(*value),
        Datum::Int(_) | Datum::Numeric(_)
            if category(data_type.oid) == 'N' && !is_identifier(data_type.oid) =>
        {
            match value.as_numeric() {
                number if number.is_finite() => Json::Number(number),
                other => Json::String(other.to_string()),
            }
        }
        Datum::Float(float) if float.is_finite() => {
            let text = to_text(value, data_type, forms);
            Json::Number(Numeric::parse(&text).unwrap_or_else(|| {
                Err(Error::new(state::NUMERIC_OUT_OF_RANGE, "the number does not fit"))
            })?)
        }
        value => Json::String(json_text(value, data_type, forms)),
    })
}

/// A value as the key of an object.
pub(in crate::functions) fn to_key(value: &Datum, data_type: DataType, forms: &Forms<'_>) -> Datum {
    match value {
        Datum::Text(_) if data_type.oid == TEXT => value.clone(),
        Datum::Bool(value) => Datum::text(value.to_string()),
        value => Datum::text(json_text(value, data_type, forms)),
    }
}

/// Documents have dates and timestamps in the form of ISO 8601, whatever the session's style is.
fn json_text(value: &Datum, data_type: DataType, forms: &Forms<'_>) -> String {
    if !matches!(data_type.oid, DATE | TIMESTAMP | TIMESTAMPTZ) {
        return to_text(value, data_type, forms);
    }
    let style = Style { date_style: DateStyle::Iso, ..forms.style.clone() };
    let text = to_text(value, data_type, &Forms { style: &style, ..*forms });
    let (moment, era) = text.split_at(text.trim_end_matches(" BC").len());
    let Some((date, time)) = moment.split_once(' ') else { return text };
    let lacks_minutes = time.rsplit_once(['+', '-']).is_some_and(|(_, zone)| !zone.contains(':'));
    format!("{date}T{time}{}{era}", if lacks_minutes { ":00" } else { "" })
}

fn is_identifier(kind: u32) -> bool {
    matches!(
        kind,
        OID | REGCLASS
            | REGTYPE
            | REGPROC
            | REGNAMESPACE
            | REGROLE
            | REGPROCEDURE
            | REGCONFIG
            | REGDICTIONARY
    )
}
