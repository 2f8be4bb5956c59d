//! What the binder makes of the constructors of SQL/JSON, and of IS JSON.
//!
//! The names have a blank, so no query can call them.

use std::collections::BTreeSet;

use super::{array, array_text, binary, object, object_text, to_key};
use crate::error::{SqlState, state};
use crate::functions::operator::elements;
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::data_type::{DataType, element_of, oid::*};
use crate::value::datum::Datum;
use crate::value::json::Json;
use crate::value::json_text::{self, Items};
use crate::value::text_form::input;
use crate::work::Result;

const DUPLICATE_KEY: SqlState = SqlState("22030");

/// Objects first take whether NULL is left out and whether keys must differ, arrays only the first.
pub static FUNCTIONS: &[Function] = &[
    function("json object", &[BOOL, BOOL, ANY], JSON, of_pairs).variadic().lenient(),
    function("jsonb object", &[BOOL, BOOL, ANY], JSONB, of_pairs).variadic().lenient(),
    function("json array", &[BOOL, ANY], JSON, of_values).variadic().lenient(),
    function("jsonb array", &[BOOL, ANY], JSONB, of_values).variadic().lenient(),
    function("json rows", &[ANYARRAY], JSON, of_rows),
    function("jsonb rows", &[ANYARRAY], JSONB, of_rows),
    function("json unique", &[JSON], JSON, |c, a, _| match has_unique_keys(c, a[0].as_text())? {
        true => Ok(a[0].clone()),
        false => refuse(DUPLICATE_KEY, "duplicate JSON object key value"),
    }),
    // A text, the kind that it must have if any, and whether keys must differ.
    function("is json", &[TEXT, TEXT, BOOL], BOOL, is_json),
];

/// `result` is the type of the object that would have these keys.
pub(in crate::functions) fn refuse_equal_keys<'a>(
    keys: impl IntoIterator<Item = &'a str>,
    result: DataType,
) -> Result<()> {
    let mut seen = BTreeSet::new();
    let Some(key) = keys.into_iter().find(|key| !seen.insert(*key)) else { return Ok(()) };
    let shown =
        if result.oid == JSON { format!(": {}", Json::String(key.into())) } else { String::new() };
    refuse(DUPLICATE_KEY, format!("duplicate JSON object key value{shown}"))
}

fn of_pairs(context: &mut CallContext<'_>, all: &[Datum], signature: &Signature) -> Result<Datum> {
    let pairs = || all[2..].chunks(2).zip(signature.arguments[2..].chunks(2));
    if pairs().any(|(pair, _)| pair[0].is_null()) {
        return refuse(state::NULL_NOT_ALLOWED, "null value not allowed for object key");
    }
    if all[1].is_true() {
        let keys = pairs().map(|(pair, types)| to_key(&pair[0], types[0], &context.forms));
        refuse_equal_keys(keys.collect::<Vec<_>>().iter().map(Datum::as_text), signature.result)?;
    }
    let (values, types): (Vec<_>, Vec<_>) =
        pairs().filter(|(pair, _)| !(all[0].is_true() && pair[1].is_null())).unzip();
    match signature.result.oid {
        JSON => object_text(context, &values.concat(), &types.concat()),
        _ => binary(object(context, &values.concat(), &types.concat())?),
    }
}

fn of_values(context: &mut CallContext<'_>, all: &[Datum], signature: &Signature) -> Result<Datum> {
    let values = all.iter().zip(signature.arguments.iter().copied()).skip(1);
    list(context, values.filter(|(value, _)| !(all[0].is_true() && value.is_null())), signature)
}

/// The rows of a query come as an array. Without rows, the result is NULL.
fn of_rows(context: &mut CallContext<'_>, all: &[Datum], signature: &Signature) -> Result<Datum> {
    let element = DataType::plain(element_of(signature.arguments[0].oid).unwrap_or(TEXT));
    let rows = elements(&all[0]);
    if rows.is_empty() {
        return Ok(Datum::Null);
    }
    list(context, rows.iter().filter(|row| !row.is_null()).map(|row| (row, element)), signature)
}

fn list<'a>(
    context: &mut CallContext<'_>,
    values: impl Iterator<Item = (&'a Datum, DataType)>,
    signature: &Signature,
) -> Result<Datum> {
    let (values, types): (Vec<_>, Vec<_>) = values.map(|(it, kind)| (it.clone(), kind)).unzip();
    match signature.result.oid {
        JSONB => binary(array(context, &values, &types)?),
        _ => array_text(context, &values, &types),
    }
}

fn is_json(context: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let text = arguments[0].as_text();
    match input(text, DataType::plain(JSON), &context.forms) {
        Err(error) if error.code.0.starts_with("22") => return Ok(Datum::Bool(false)),
        other => drop(other?),
    }
    let kind = match text.trim_ascii_start().bytes().next() {
        Some(b'{') => "object",
        Some(b'[') => "array",
        _ => "scalar",
    };
    let has_kind = ["", kind].contains(&arguments[1].as_text());
    Ok(Datum::Bool(has_kind && (!arguments[2].is_true() || has_unique_keys(context, text)?)))
}

/// At any depth of a valid document.
fn has_unique_keys(context: &mut CallContext<'_>, document: &str) -> Result<bool> {
    let mut open = vec![document];
    while let Some(text) = open.pop() {
        context.charge(1 + text.len() / 64)?;
        let mut keys = BTreeSet::new();
        for (key, value) in Items::of(text) {
            if key.is_some_and(|key| !keys.insert(json_text::content(key))) {
                return Ok(false);
            }
            open.extend(value.starts_with(['{', '[']).then_some(value));
        }
    }
    Ok(true)
}
