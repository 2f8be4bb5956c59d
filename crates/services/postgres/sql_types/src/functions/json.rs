//! Functions that make and read JSON documents.

pub mod constructors;

use crate::error::{Error, state};
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::data_type::{DataType, category, oid::*};
use crate::value::date_style::DateStyle;
use crate::value::datum::{Array, Datum};
use crate::value::json::Json;
use crate::value::jsonb::JsonRef;
use crate::value::text_form::{Forms, Style, to_text};
use crate::value::{json_text, range};
use crate::work::Result;

use super::operator::{as_jsonb, as_text, document, elements, path, root};

pub static FUNCTIONS: &[Function] = &[
    function("to_json", &[ANY], JSON, |c, a, s| text(c, &a[0], s.arguments[0])).stable(),
    function("to_jsonb", &[ANY], JSONB, |c, a, s| {
        binary(to_json(&a[0], s.arguments[0], &c.forms)?)
    })
    .stable(),
    function("row_to_json", &[RECORD], JSON, |c, a, s| text(c, &a[0], s.arguments[0])).stable(),
    function("array_to_json", &[ANYARRAY], JSON, |c, a, s| text(c, &a[0], s.arguments[0])).stable(),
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
    function("json_build_array", &[ANY], JSON, |c, a, s| {
        let forms = c.forms;
        let values = a.iter().zip(&s.arguments).map(|(value, kind)| compact(value, *kind, &forms));
        Ok(Datum::text(format!("[{}]", values.collect::<Result<Vec<_>, _>>()?.join(", "))))
    })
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
    function("json_object", &[1009], JSON, |_, a, _| object_of_one(&a[0]).map(written_object)),
    function("jsonb_object", &[1009], JSONB, |_, a, _| binary(Json::object(object_of_one(&a[0])?))),
    function("json_object", &[1009, 1009], JSON, |_, a, _| object_of(a).map(written_object)),
    function("jsonb_object", &[1009, 1009], JSONB, |_, a, _| binary(Json::object(object_of(a)?))),
    function("jsonb_pretty", &[JSONB], TEXT, |_, a, _| {
        let mut out = String::new();
        pretty(&*document(&a[0])?, 0, &mut out);
        Ok(Datum::text(out))
    }),
    function("json_strip_nulls", &[JSON], JSON, |_, a, _| {
        Ok(Datum::text(json_text::without_nulls(a[0].as_text())))
    }),
    function("jsonb_strip_nulls", &[JSONB], JSONB, |_, a, _| binary(stripped(&*document(&a[0])?))),
];

fn binary(json: Json) -> Result<Datum> {
    Ok(Datum::json(json))
}

fn text(context: &CallContext<'_>, value: &Datum, data_type: DataType) -> Result<Datum> {
    // json keeps the order of a record's fields, and no blanks.
    Ok(Datum::text(compact(value, data_type, &context.forms)?))
}

/// Each member or element has a line of its own, if the second argument says so.
fn in_lines(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    signature: &Signature,
) -> Result<Datum> {
    let written = text(context, &arguments[0], signature.arguments[0])?;
    if !arguments[1].is_true() {
        return Ok(written);
    }
    Ok(Datum::text(json_text::in_lines(written.as_text())))
}

pub(super) fn to_json(
    value: &Datum,
    data_type: DataType,
    forms: &Forms<'_>,
) -> Result<Json, Error> {
    Ok(match value {
        Datum::Null => Json::Null,
        Datum::Bool(value) => Json::Bool(*value),
        Datum::Json(json) => Json::clone(json.tree()?),
        Datum::Text(text) if data_type.oid == JSON => Json::parse(text)?,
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
            Json::Number(crate::value::numeric::Numeric::parse(&text).unwrap_or_else(|| {
                Err(Error::new(state::NUMERIC_OUT_OF_RANGE, "the number does not fit"))
            })?)
        }
        Datum::Array(array) => {
            let element = DataType::new(array.element, data_type.modifier);
            let values = array.values.iter().map(|value| to_json(value, element, forms));
            let values = values.collect::<Result<Vec<Json>, _>>()?;
            let one = |values: &[Json]| Json::Array(values.to_vec());
            nested(values, array, one).unwrap_or_else(|| Json::Array(Vec::new()))
        }
        Datum::Record(record) if !range::is_any(data_type.oid) => {
            let fields = record.fields.iter().zip(&record.values);
            let fields = fields
                .map(|((name, kind), value)| Ok((name.clone(), to_json(value, *kind, forms)?)));
            Json::object(fields.collect::<Result<_, Error>>()?)
        }
        value => Json::String(json_text(value, data_type, forms)),
    })
}

/// Puts the values of an array into lists within lists, one for each dimension. `None` if it is
/// empty.
fn nested<T>(mut values: Vec<T>, array: &Array, list: impl Fn(&[T]) -> T) -> Option<T> {
    for &(length, _) in array.dimensions.iter().rev() {
        let length = usize::try_from(length).ok().filter(|&length| length > 0)?;
        values = values.chunks(length).map(&list).collect();
    }
    if array.dimensions.is_empty() { None } else { values.pop() }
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

/// A value as json writes it: records keep the order of their fields, and have no blanks.
pub(super) fn compact(
    value: &Datum,
    data_type: DataType,
    forms: &Forms<'_>,
) -> Result<String, Error> {
    Ok(match value {
        Datum::Text(text) if data_type.oid == JSON => text.to_string(),
        Datum::Json(json) => json.text().into_owned(),
        Datum::Float(float) if float.is_finite() => to_text(value, data_type, forms),
        Datum::Array(array) => {
            let element = DataType::new(array.element, data_type.modifier);
            let values = array.values.iter().map(|value| compact(value, element, forms));
            let values = values.collect::<Result<Vec<String>, _>>()?;
            let one = |values: &[String]| format!("[{}]", values.join(","));
            nested(values, array, one).unwrap_or_else(|| "[]".to_owned())
        }
        Datum::Record(record) if !range::is_any(data_type.oid) => {
            let fields = record.fields.iter().zip(&record.values).map(|((name, kind), value)| {
                let mut field = String::new();
                crate::value::json::write_string(name, &mut field);
                Ok(format!("{field}:{}", compact(value, *kind, forms)?))
            });
            format!("{{{}}}", fields.collect::<Result<Vec<_>, Error>>()?.join(","))
        }
        value => to_json(value, data_type, forms)?.to_string(),
    })
}

fn object(context: &CallContext<'_>, values: &[Datum], types: &[DataType]) -> Result<Json> {
    if values.len() % 2 == 1 {
        let message = "argument list must have even number of elements";
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    let forms = context.forms;
    let mut fields = Vec::new();
    for (pair, types) in values.chunks(2).zip(types.chunks(2)) {
        if pair[0].is_null() {
            let message = format!("argument {}: key must not be null", 2 * fields.len() + 1);
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        if matches!(pair[0], Datum::Array(_) | Datum::Record(_) | Datum::Json(_))
            || types[0].oid == JSON
        {
            let message = "key value must be scalar, not array, composite, or json";
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        fields.push((to_text(&pair[0], types[0], &forms), to_json(&pair[1], types[1], &forms)?));
    }
    Ok(Json::object(fields))
}

/// json keeps the order of the keys, and has blanks on both sides of a colon here.
fn object_text(context: &CallContext<'_>, values: &[Datum], types: &[DataType]) -> Result<Datum> {
    object(context, values, types)?;
    let forms = context.forms;
    let mut fields = Vec::new();
    for (pair, types) in values.chunks(2).zip(types.chunks(2)) {
        let mut field = String::new();
        crate::value::json::write_string(&to_text(&pair[0], types[0], &forms), &mut field);
        fields.push(format!("{field} : {}", compact(&pair[1], types[1], &forms)?));
    }
    Ok(Datum::text(format!("{{{}}}", fields.join(", "))))
}

fn array(context: &CallContext<'_>, values: &[Datum], types: &[DataType]) -> Result<Json> {
    let forms = context.forms;
    let values = values.iter().zip(types).map(|(value, kind)| to_json(value, *kind, &forms));
    Ok(Json::Array(values.collect::<Result<_, _>>()?))
}

fn length(json: Option<JsonRef<'_>>) -> Result<Datum> {
    match json.filter(|json| json.type_name() == "array") {
        Some(array) => Ok(Datum::Int(i64::try_from(array.count()).unwrap_or(i64::MAX))),
        None => refuse(state::INVALID_PARAMETER_VALUE, "cannot get array length of a non-array"),
    }
}

/// json keeps the order of the keys.
fn written_object(fields: Vec<(String, Json)>) -> Datum {
    let field = |(key, value): (String, Json)| {
        let mut field = String::new();
        crate::value::json::write_string(&key, &mut field);
        format!("{field} : {value}")
    };
    let fields: Vec<String> = fields.into_iter().map(field).collect();
    Datum::text(format!("{{{}}}", fields.join(", ")))
}

/// From a list of keys and values in turn, or of pairs.
fn object_of_one(value: &Datum) -> Result<Vec<(String, Json)>> {
    let Datum::Array(array) = value else { return Ok(Vec::new()) };
    match &array.dimensions[..] {
        [_] | [_, (2, _)] | [] => paired(&array.values),
        [_, _] => refuse(state::ARRAY_SUBSCRIPT, "array must have two columns"),
        _ => refuse(state::ARRAY_SUBSCRIPT, "wrong number of array subscripts"),
    }
}

/// From a list of keys and one of values.
fn object_of(arguments: &[Datum]) -> Result<Vec<(String, Json)>> {
    let is_list = |value: &Datum| matches!(value, Datum::Array(a) if a.dimensions.len() <= 1);
    if !arguments.iter().all(is_list) {
        return refuse(state::ARRAY_SUBSCRIPT, "wrong number of array subscripts");
    }
    let (keys, values) = (elements(&arguments[0]), elements(&arguments[1]));
    if keys.len() != values.len() {
        return refuse(state::ARRAY_SUBSCRIPT, "mismatched array dimensions");
    }
    let pairs = keys.iter().zip(values).flat_map(|(key, value)| [key.clone(), value.clone()]);
    paired(&pairs.collect::<Vec<Datum>>())
}

/// Keys and values that follow one another.
fn paired(texts: &[Datum]) -> Result<Vec<(String, Json)>> {
    if texts.len() % 2 == 1 {
        return refuse(state::ARRAY_SUBSCRIPT, "array must have even number of elements");
    }
    let pair = |pair: &[Datum]| {
        if pair[0].is_null() {
            return refuse(state::NULL_NOT_ALLOWED, "null value not allowed for object key");
        }
        let value = match &pair[1] {
            Datum::Null => Json::Null,
            value => Json::String(value.as_text().to_owned()),
        };
        Ok((pair[0].as_text().to_owned(), value))
    };
    texts.chunks(2).map(pair).collect()
}

pub(super) fn without_keys(json: &Json, keys: &[String]) -> Result<Datum> {
    let mut left = Datum::json(json.clone());
    for key in keys {
        left = without(&*document(&left)?, key)?;
    }
    Ok(left)
}

fn pretty(json: &Json, depth: usize, out: &mut String) {
    let indent = |depth: usize| format!("\n{}", "    ".repeat(depth));
    match json {
        Json::Array(values) => {
            out.push('[');
            for (position, value) in values.iter().enumerate() {
                out.push_str(if position == 0 { "" } else { "," });
                out.push_str(&indent(depth + 1));
                pretty(value, depth + 1, out);
            }
            out.push_str(&indent(depth));
            out.push(']');
        }
        Json::Object(fields) => {
            out.push('{');
            for (position, (key, value)) in fields.iter().enumerate() {
                out.push_str(if position == 0 { "" } else { "," });
                out.push_str(&indent(depth + 1));
                crate::value::json::write_string(key, out);
                out.push_str(": ");
                pretty(value, depth + 1, out);
            }
            out.push_str(&indent(depth));
            out.push('}');
        }
        json => json.write(out),
    }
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

pub(super) fn concatenate(left: &Json, right: &Json) -> Result<Datum> {
    let list = |json: &Json| match json {
        Json::Array(values) => values.clone(),
        json => vec![json.clone()],
    };
    binary(match (left, right) {
        (Json::Object(left), Json::Object(right)) => {
            Json::object([left.clone(), right.clone()].concat())
        }
        (left, right) => Json::Array([list(left), list(right)].concat()),
    })
}

pub(super) fn without(json: &Json, key: &str) -> Result<Datum> {
    binary(match json {
        Json::Object(fields) => {
            Json::Object(fields.iter().filter(|(name, _)| name != key).cloned().collect())
        }
        Json::Array(values) => {
            let is_key = |value: &&Json| !matches!(value, Json::String(text) if text == key);
            Json::Array(values.iter().filter(is_key).cloned().collect())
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
