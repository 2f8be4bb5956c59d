//! Functions that return rows: an array whose elements are the rows.

use std::sync::Arc;

use crate::error::state;
use crate::functions::{CallContext, Function, Signature, fields, function, refuse};
use crate::value::data_type::{DataType, element_of, oid::*};
use crate::value::datum::{Datum, Record};
use crate::value::json::Json;
use crate::value::json_text;
use crate::value::jsonb::JsonRef;
use crate::work::Result;

use super::operator::{document, elements};
use super::series::Series;

pub static FUNCTIONS: &[Function] = &[
    function("generate_series", &[INT4, INT4], INT4, series).set(),
    function("generate_series", &[INT4, INT4, INT4], INT4, series).set(),
    function("generate_series", &[INT8, INT8], INT8, series).set(),
    function("generate_series", &[INT8, INT8, INT8], INT8, series).set(),
    function("generate_series", &[NUMERIC, NUMERIC], NUMERIC, series).set(),
    function("generate_series", &[NUMERIC, NUMERIC, NUMERIC], NUMERIC, series).set(),
    function("generate_series", &[TIMESTAMP, TIMESTAMP, INTERVAL], TIMESTAMP, series).set(),
    function("generate_series", &[TIMESTAMPTZ, TIMESTAMPTZ, INTERVAL], TIMESTAMPTZ, series).set(),
    function("unnest", &[ANYARRAY], ANYELEMENT, |_, a, _| match &a[0] {
        Datum::Array(array) => Ok(Datum::array(array.element, array.values.clone())),
        _ => Ok(Datum::Null),
    })
    .set(),
    function("generate_subscripts", &[ANYARRAY, INT4], INT4, |_, a, _| Ok(subscripts(a))).set(),
    function("generate_subscripts", &[ANYARRAY, INT4, BOOL], INT4, |_, a, _| Ok(subscripts(a)))
        .set(),
    function("_pg_expandarray", &[ANYARRAY], RECORD, |_, a, s| {
        let fields = record_fields("_pg_expandarray", s).unwrap_or_else(|| Arc::from([]));
        let row = |(value, number): (&Datum, i64)| {
            let values = vec![value.clone(), Datum::Int(number)];
            Datum::Record(Arc::new(Record { fields: fields.clone(), values }))
        };
        Ok(Datum::array(RECORD, elements(&a[0]).iter().zip(1..).map(row).collect()))
    })
    .set(),
    function("string_to_table", &[TEXT, TEXT], TEXT, |c, a, _| {
        super::text::split(c, &a[0], &a[1], &Datum::Null)
    })
    .lenient()
    .set(),
    function("string_to_table", &[TEXT, TEXT, TEXT], TEXT, |c, a, _| {
        super::text::split(c, &a[0], &a[1], &a[2])
    })
    .lenient()
    .set(),
    function("json_array_elements", &[JSON], JSON, |_, a, _| {
        texts(a[0].as_text(), |element| Datum::text(element))
    })
    .set(),
    function("jsonb_array_elements", &[JSONB], JSONB, |_, a, _| {
        array_elements(&a[0], |json| Ok(Datum::json(json.clone())))
    })
    .set(),
    function("json_array_elements_text", &[JSON], TEXT, |_, a, _| {
        texts(a[0].as_text(), |element| json_text::plain(element).map_or(Datum::Null, Datum::text))
    })
    .set(),
    function("jsonb_array_elements_text", &[JSONB], TEXT, |_, a, _| {
        array_elements(&a[0], |json| Ok(JsonRef::Tree(json).to_text()))
    })
    .set(),
    function("json_object_keys", &[JSON], TEXT, |_, a, _| {
        let members = members(a[0].as_text(), "json_object_keys")?.into_iter();
        Ok(Datum::array(TEXT, members.map(|(key, _)| Datum::text(key)).collect()))
    })
    .set(),
    function("jsonb_object_keys", &[JSONB], TEXT, |_, a, _| keys(&a[0])).set(),
    function("jsonb_each", &[JSONB], RECORD, |_, a, s| {
        each(&a[0], s, "jsonb_each", |json| Ok(Datum::json(json.clone())))
    })
    .set(),
    function("jsonb_each_text", &[JSONB], RECORD, |_, a, s| {
        each(&a[0], s, "jsonb_each_text", |json| Ok(JsonRef::Tree(json).to_text()))
    })
    .set(),
    function("json_each_text", &[JSON], RECORD, |_, a, s| {
        each_text(a[0].as_text(), s, "json_each_text", |value| {
            json_text::plain(value).map_or(Datum::Null, Datum::text)
        })
    })
    .set(),
    function("json_each", &[JSON], RECORD, |_, a, s| {
        each_text(a[0].as_text(), s, "json_each", |value| Datum::text(value))
    })
    .set(),
    function("pg_get_keywords", &[], RECORD, |_, _, s| Ok(keywords(s))).set(),
    function("pg_options_to_table", &[1009], RECORD, |_, a, s| {
        let fields = record_fields("pg_options_to_table", s).unwrap_or_else(|| Arc::from([]));
        let row = |option: &Datum| {
            let values = match option.as_text().split_once('=') {
                Some((name, value)) => vec![Datum::text(name), Datum::text(value)],
                None => vec![option.clone(), Datum::Null],
            };
            Datum::Record(Arc::new(Record { fields: fields.clone(), values }))
        };
        Ok(Datum::array(RECORD, elements(&a[0]).iter().map(row).collect()))
    })
    .set(),
];

/// The fields of the records that a function returns.
pub fn record_fields(name: &str, signature: &Signature) -> Option<Arc<[(String, DataType)]>> {
    Some(match name {
        "_pg_expandarray" => {
            let element = signature.arguments.first().and_then(|kind| element_of(kind.oid));
            fields(&[("x", element.unwrap_or(TEXT)), ("n", INT4)])
        }
        "jsonb_each" => fields(&[("key", TEXT), ("value", JSONB)]),
        "json_each" => fields(&[("key", TEXT), ("value", JSON)]),
        "jsonb_each_text" | "json_each_text" => fields(&[("key", TEXT), ("value", TEXT)]),
        "pg_get_keywords" => fields(&[
            ("word", TEXT),
            ("catcode", CHAR),
            ("barelabel", BOOL),
            ("catdesc", TEXT),
            ("baredesc", TEXT),
        ]),
        "pg_options_to_table" => fields(&[("option_name", TEXT), ("option_value", TEXT)]),
        "unnest" if signature.arguments.first().is_some_and(|kind| kind.oid == TSVECTOR) => {
            fields(&[("lexeme", TEXT), ("positions", 1005), ("weights", 1009)])
        }
        "each" | "pgp_armor_headers" => fields(&[("key", TEXT), ("value", TEXT)]),
        "ts_token_type" => fields(&[("tokid", INT4), ("alias", TEXT), ("description", TEXT)]),
        "ts_parse" => fields(&[("tokid", INT4), ("token", TEXT)]),
        "ts_debug" => fields(&[
            ("alias", TEXT),
            ("description", TEXT),
            ("token", TEXT),
            ("dictionaries", 3770),
            ("dictionary", REGDICTIONARY),
            ("lexemes", 1009),
        ]),
        _ => return None,
    })
}

fn keywords(signature: &Signature) -> Datum {
    use sql_syntax::keywords::{ALL, Class, Keyword};
    let fields = record_fields("pg_get_keywords", signature).unwrap_or_else(|| Arc::from([]));
    let row = |keyword: &Keyword| {
        let (code, described) = match keyword.class {
            Class::Name | Class::Unreserved => ("U", "unreserved"),
            Class::ColumnName => ("C", "unreserved (cannot be function or type name)"),
            Class::TypeFunctionName => ("T", "reserved (can be function or type name)"),
            Class::Reserved => ("R", "reserved"),
        };
        let label = if keyword.is_bare_label { "can be bare label" } else { "requires AS" };
        let mut values = Vec::from([keyword.word, code, described, label].map(Datum::text));
        values.insert(2, Datum::Bool(keyword.is_bare_label));
        Datum::Record(Arc::new(Record { fields: fields.clone(), values }))
    };
    Datum::array(RECORD, ALL.iter().map(row).collect())
}

/// Queries read a [`Series`] row by row instead.
fn series(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    signature: &Signature,
) -> Result<Datum> {
    let (mut series, mut values) = (Series::new(arguments, signature.result.oid)?, Vec::new());
    while let Some(value) = series.next(context)? {
        values.push(value);
    }
    Ok(Datum::array(signature.result.oid, values))
}

fn array_elements(value: &Datum, form: fn(&Json) -> Result<Datum>) -> Result<Datum> {
    match &*document(value)? {
        Json::Array(values) => {
            Ok(Datum::array(TEXT, values.iter().map(form).collect::<Result<_>>()?))
        }
        _ => refuse(state::INVALID_PARAMETER_VALUE, "cannot extract elements from an object"),
    }
}

/// Elements of an array of the type json, which stay as they were written.
fn texts(json: &str, form: fn(&str) -> Datum) -> Result<Datum> {
    match json_text::elements(json) {
        Some(elements) => Ok(Datum::array(TEXT, elements.into_iter().map(form).collect())),
        None => {
            let what = if json.trim_start().starts_with('{') {
                "cannot call json_array_elements on a non-array"
            } else {
                "cannot call json_array_elements on a scalar"
            };
            refuse(state::INVALID_PARAMETER_VALUE, what)
        }
    }
}

fn members<'a>(json: &'a str, name: &str) -> Result<Vec<(String, &'a str)>> {
    if let Some(members) = json_text::members(json) {
        return Ok(members);
    }
    let message = match (name, json_text::is_array(json)) {
        ("json_object_keys", true) => format!("cannot call {name} on an array"),
        ("json_object_keys", false) => format!("cannot call {name} on a scalar"),
        (_, true) => "cannot deconstruct an array as an object".to_owned(),
        (_, false) => "cannot deconstruct a scalar".to_owned(),
    };
    refuse(state::INVALID_PARAMETER_VALUE, message)
}

fn each_text(
    json: &str,
    signature: &Signature,
    name: &str,
    form: fn(&str) -> Datum,
) -> Result<Datum> {
    let fields = record_fields(name, signature).unwrap_or_else(|| Arc::from([]));
    let row = |(key, value): (String, &str)| {
        let values = vec![Datum::text(key), form(value)];
        Datum::Record(Arc::new(Record { fields: fields.clone(), values }))
    };
    Ok(Datum::array(RECORD, members(json, name)?.into_iter().map(row).collect()))
}

fn keys(value: &Datum) -> Result<Datum> {
    match &*document(value)? {
        Json::Object(fields) => {
            Ok(Datum::array(TEXT, fields.iter().map(|(key, _)| Datum::text(key)).collect()))
        }
        _ => refuse(state::INVALID_PARAMETER_VALUE, "cannot call this function on a non-object"),
    }
}

fn each(
    value: &Datum,
    signature: &Signature,
    name: &str,
    form: fn(&Json) -> Result<Datum>,
) -> Result<Datum> {
    let json = document(value)?;
    let Json::Object(members) = &*json else {
        return refuse(
            state::INVALID_PARAMETER_VALUE,
            format!("cannot call {name} on a non-object"),
        );
    };
    let fields = record_fields(name, signature).unwrap_or_else(|| Arc::from([]));
    let row = |(key, value): &(String, Json)| {
        let values = vec![Datum::text(key), form(value)?];
        Ok(Datum::Record(Arc::new(Record { fields: fields.clone(), values })))
    };
    Ok(Datum::array(RECORD, members.iter().map(row).collect::<Result<_>>()?))
}

/// The subscripts of one dimension. A third argument reverses them.
fn subscripts(arguments: &[Datum]) -> Datum {
    let Datum::Array(array) = &arguments[0] else { return Datum::Null };
    let number = usize::try_from(arguments[1].as_int().unwrap_or(0) - 1).ok();
    let (length, lower) =
        number.and_then(|number| array.dimensions.get(number)).copied().unwrap_or((0, 1));
    let all = (lower..lower.saturating_add(length)).map(|index| Datum::Int(index.into()));
    let is_reversed = arguments.get(2).is_some_and(Datum::is_true);
    Datum::array(INT4, if is_reversed { all.rev().collect() } else { all.collect() })
}
