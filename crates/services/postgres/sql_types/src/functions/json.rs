//! Functions that make and read JSON documents.

pub mod constructors;
mod conversion;

use std::collections::BTreeSet;

use self::conversion::{Layout, write_tree, write_value};
pub(super) use self::conversion::{to_json, to_json_text, to_key};
use crate::error::state;
use crate::functions::buffer::{TextBuffer, TreeBuffer};
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::data_type::{DataType, oid::*};
use crate::value::datum::Datum;
use crate::value::json::Json;
use crate::value::json_text;
use crate::value::jsonb::JsonRef;
use crate::work::Result;

use super::operator::{as_jsonb, as_text, document, elements, path, root};

pub static FUNCTIONS: &[Function] = &[
    function("to_json", &[ANY], JSON, text).stable(),
    function("to_jsonb", &[ANY], JSONB, |c, a, s| {
        binary(to_json(&a[0], s.arguments[0], &mut TreeBuffer::new(c))?)
    })
    .stable(),
    function("row_to_json", &[RECORD], JSON, text).stable(),
    function("array_to_json", &[ANYARRAY], JSON, text).stable(),
    function("row_to_json", &[RECORD, BOOL], JSON, in_lines).stable(),
    function("array_to_json", &[ANYARRAY, BOOL], JSON, in_lines).stable(),
    function("json_build_object", &[ANY], JSON, |c, a, s| object_text(c, a, &s.arguments))
        .variadic()
        .lenient(),
    function("jsonb_build_object", &[ANY], JSONB, |c, a, s| binary(object(c, a, &s.arguments)?))
        .variadic()
        .lenient(),
    function("json_build_object", &[], JSON, |_, _, _| Ok(Datum::text("{}"))),
    function("jsonb_build_object", &[], JSONB, |_, _, _| binary(Json::Object(Vec::new()))),
    function("json_build_array", &[ANY], JSON, |c, a, s| array_text(c, a, &s.arguments))
        .variadic()
        .lenient(),
    function("jsonb_build_array", &[ANY], JSONB, |c, a, s| binary(array(c, a, &s.arguments)?))
        .variadic()
        .lenient(),
    function("json_typeof", &[JSON], TEXT, |_, a, _| Ok(Datum::text(document(&a[0])?.type_name()))),
    function("jsonb_typeof", &[JSONB], TEXT, |_, a, _| {
        Ok(root(&a[0]).map_or(Datum::Null, |json| Datum::text(json.type_name())))
    }),
    function("json_array_length", &[JSON], INT4, |_, a, _| {
        length(Some(JsonRef::Tree(&*document(&a[0])?)))
    }),
    function("jsonb_array_length", &[JSONB], INT4, |_, a, _| length(root(&a[0]))),
    function("json_extract_path_text", &[JSON, TEXT], TEXT, |_, a, _| {
        Ok(as_text(JsonRef::Tree(&*document(&a[0])?).at_path(&a[1..])))
    })
    .variadic(),
    function("jsonb_extract_path_text", &[JSONB, TEXT], TEXT, |_, a, _| {
        Ok(as_text(path(&a[0], &a[1..])))
    })
    .variadic(),
    function("json_extract_path", &[JSON, TEXT], JSON, |_, a, _| {
        let json = document(&a[0])?;
        let found = JsonRef::Tree(&json).at_path(&a[1..]);
        Ok(found.map_or(Datum::Null, |found| Datum::text(found.text())))
    })
    .variadic(),
    function("jsonb_extract_path", &[JSONB, TEXT], JSONB, |_, a, _| {
        Ok(as_jsonb(path(&a[0], &a[1..])))
    })
    .variadic(),
    function("json_object", &[1009], JSON, |c, a, _| written_object(object_of_one(&a[0], c)?, c)),
    function("jsonb_object", &[1009], JSONB, |c, a, _| {
        binary(Json::object(object_of_one(&a[0], c)?))
    }),
    function("json_object", &[1009, 1009], JSON, |c, a, _| written_object(object_of(a, c)?, c)),
    function("jsonb_object", &[1009, 1009], JSONB, |c, a, _| {
        binary(Json::object(object_of(a, c)?))
    }),
    function("jsonb_pretty", &[JSONB], TEXT, |c, a, _| {
        let mut out = TextBuffer::default();
        write_tree(&*document(&a[0])?, Layout::Indented(0), &mut out, c)?;
        Ok(out.finish())
    }),
    function("json_strip_nulls", &[JSON], JSON, |_, a, _| {
        Ok(Datum::text(json_text::without_nulls(a[0].as_text())))
    }),
    function("jsonb_strip_nulls", &[JSONB], JSONB, |_, a, _| binary(stripped(&*document(&a[0])?))),
];

fn binary(json: Json) -> Result<Datum> {
    Ok(Datum::json(json))
}

fn text(context: &mut CallContext<'_>, values: &[Datum], signature: &Signature) -> Result<Datum> {
    to_json_text(&values[0], signature.arguments[0], context)
}

/// Each member or element has a line of its own, if the second argument says so.
fn in_lines(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    signature: &Signature,
) -> Result<Datum> {
    let written = text(context, arguments, signature)?;
    if !arguments[1].is_true() {
        return Ok(written);
    }
    Ok(Datum::text(json_text::in_lines(written.as_text())))
}

/// The key of each pair among the arguments, with its value and the value's type.
fn members<'a>(
    context: &CallContext<'_>,
    values: &'a [Datum],
    types: &[DataType],
) -> Result<Vec<(Datum, &'a Datum, DataType)>> {
    if values.len() % 2 == 1 {
        let message = "argument list must have even number of elements";
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    let mut members = Vec::new();
    for (pair, types) in values.chunks(2).zip(types.chunks(2)) {
        if pair[0].is_null() {
            let message = format!("argument {}: key must not be null", 2 * members.len() + 1);
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        if matches!(pair[0], Datum::Array(_) | Datum::Record(_) | Datum::Json(_))
            || types[0].oid == JSON
        {
            let message = "key value must be scalar, not array, composite, or json";
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        members.push((to_key(&pair[0], types[0], &context.forms), &pair[1], types[1]));
    }
    Ok(members)
}

fn object(context: &mut CallContext<'_>, values: &[Datum], types: &[DataType]) -> Result<Json> {
    let members = members(context, values, types)?.into_iter();
    let tree = &mut TreeBuffer::new(context);
    let fields = members
        .map(|(key, value, kind)| Ok((tree.text(key.as_text())?, to_json(value, kind, tree)?)));
    Ok(Json::object(fields.collect::<Result<_>>()?))
}

/// json keeps the order of the keys, and has blanks on both sides of a colon here.
fn object_text(
    context: &mut CallContext<'_>,
    values: &[Datum],
    types: &[DataType],
) -> Result<Datum> {
    let mut out = TextBuffer::default();
    out.push("{", context)?;
    for (at, (key, value, kind)) in members(context, values, types)?.into_iter().enumerate() {
        write_key(at, key.as_text(), &mut out, context)?;
        write_value(value, kind, &mut out, context)?;
    }
    out.push("}", context).map(|()| out.finish())
}

/// Writes what precedes the value of the member at a position.
pub(super) fn write_key(
    position: usize,
    key: &str,
    out: &mut TextBuffer,
    context: &mut CallContext<'_>,
) -> Result<()> {
    out.push(if position == 0 { "" } else { ", " }, context)?;
    out.push_quoted(key, context)?;
    out.push(" : ", context)
}

fn array(context: &mut CallContext<'_>, values: &[Datum], types: &[DataType]) -> Result<Json> {
    let tree = &mut TreeBuffer::new(context);
    let values = values.iter().zip(types).map(|(value, kind)| to_json(value, *kind, tree));
    Ok(Json::Array(values.collect::<Result<_>>()?))
}

fn array_text(
    context: &mut CallContext<'_>,
    values: &[Datum],
    types: &[DataType],
) -> Result<Datum> {
    let mut out = TextBuffer::default();
    out.push("[", context)?;
    for (at, (value, kind)) in values.iter().zip(types).enumerate() {
        out.push(if at == 0 { "" } else { ", " }, context)?;
        write_value(value, *kind, &mut out, context)?;
    }
    out.push("]", context).map(|()| out.finish())
}

fn length(json: Option<JsonRef<'_>>) -> Result<Datum> {
    match json.filter(|json| json.type_name() == "array") {
        Some(array) => Ok(Datum::Int(i64::try_from(array.count()).unwrap_or(i64::MAX))),
        None => refuse(state::INVALID_PARAMETER_VALUE, "cannot get array length of a non-array"),
    }
}

/// json keeps the order of the keys.
fn written_object(fields: Vec<(String, Json)>, context: &mut CallContext<'_>) -> Result<Datum> {
    let mut out = TextBuffer::default();
    out.push("{", context)?;
    for (at, (key, value)) in fields.into_iter().enumerate() {
        write_key(at, &key, &mut out, context)?;
        write_tree(&value, Layout::OneLine, &mut out, context)?;
    }
    out.push("}", context).map(|()| out.finish())
}

/// From a list of keys and values in turn, or of pairs.
fn object_of_one(value: &Datum, context: &mut CallContext<'_>) -> Result<Vec<(String, Json)>> {
    let Datum::Array(array) = value else { return Ok(Vec::new()) };
    match &array.dimensions[..] {
        [_] | [_, (2, _)] | [] => paired(&array.values, context),
        [_, _] => refuse(state::ARRAY_SUBSCRIPT, "array must have two columns"),
        _ => refuse(state::ARRAY_SUBSCRIPT, "wrong number of array subscripts"),
    }
}

/// From a list of keys and one of values.
fn object_of(arguments: &[Datum], context: &mut CallContext<'_>) -> Result<Vec<(String, Json)>> {
    let is_list = |value: &Datum| matches!(value, Datum::Array(a) if a.dimensions.len() <= 1);
    if !arguments.iter().all(is_list) {
        return refuse(state::ARRAY_SUBSCRIPT, "wrong number of array subscripts");
    }
    let (keys, values) = (elements(&arguments[0]), elements(&arguments[1]));
    if keys.len() != values.len() {
        return refuse(state::ARRAY_SUBSCRIPT, "mismatched array dimensions");
    }
    let pairs = keys.iter().zip(values).flat_map(|(key, value)| [key.clone(), value.clone()]);
    paired(&pairs.collect::<Vec<Datum>>(), context)
}

/// Keys and values that follow one another.
fn paired(texts: &[Datum], context: &mut CallContext<'_>) -> Result<Vec<(String, Json)>> {
    if texts.len() % 2 == 1 {
        return refuse(state::ARRAY_SUBSCRIPT, "array must have even number of elements");
    }
    let mut tree = TreeBuffer::new(context);
    let pair = |pair: &[Datum]| {
        if pair[0].is_null() {
            return refuse(state::NULL_NOT_ALLOWED, "null value not allowed for object key");
        }
        let value = match &pair[1] {
            Datum::Null => Json::Null,
            value => Json::String(tree.text(value.as_text())?),
        };
        Ok((tree.text(pair[0].as_text())?, value))
    };
    texts.chunks(2).map(pair).collect()
}

fn stripped(json: &Json) -> Json {
    match json {
        Json::Array(values) => Json::Array(values.iter().map(stripped).collect()),
        Json::Object(fields) => {
            let kept = fields.iter().filter(|(_, value)| *value != Json::Null);
            Json::Object(kept.map(|(key, value)| (key.clone(), stripped(value))).collect())
        }
        json => json.clone(),
    }
}

pub(super) fn concatenate(
    left: &Json,
    right: &Json,
    context: &mut CallContext<'_>,
) -> Result<Datum> {
    let list = |json: Json| match json {
        Json::Array(values) => values,
        json => vec![json],
    };
    let mut tree = TreeBuffer::new(context);
    binary(match (tree.copy(left)?, tree.copy(right)?) {
        (Json::Object(mut left), Json::Object(right)) => {
            left.extend(right);
            Json::object(left)
        }
        (left, right) => Json::Array(list(left).into_iter().chain(list(right)).collect()),
    })
}

/// Without the members that have one of the keys, or the strings that equal one.
pub(super) fn without_keys(json: &Json, keys: &[Datum]) -> Result<Datum> {
    let keys: BTreeSet<&str> =
        keys.iter().filter(|key| !key.is_null()).map(Datum::as_text).collect();
    binary(match json {
        Json::Object(fields) => {
            let kept = fields.iter().filter(|(name, _)| !keys.contains(name.as_str()));
            Json::Object(kept.cloned().collect())
        }
        Json::Array(values) => {
            let is_kept =
                |value: &&Json| !matches!(value, Json::String(text) if keys.contains(&text[..]));
            Json::Array(values.iter().filter(is_kept).cloned().collect())
        }
        _ => return refuse(state::INVALID_PARAMETER_VALUE, "cannot delete from scalar"),
    })
}

pub(super) fn without_index(json: &Json, index: i64) -> Result<Datum> {
    let Json::Array(values) = json else {
        return refuse(
            state::INVALID_PARAMETER_VALUE,
            "cannot delete from object using integer index",
        );
    };
    let length = i64::try_from(values.len()).unwrap_or(0);
    let index = if index < 0 { index + length } else { index };
    let mut values = values.clone();
    if let Some(index) = usize::try_from(index).ok().filter(|&index| index < values.len()) {
        values.remove(index);
    }
    binary(Json::Array(values))
}
