//! What the binder makes of JSON_EXISTS, JSON_VALUE and JSON_QUERY.
//!
//! The names have a blank, so no query can call them. The call's signature has the type after
//! RETURNING. Each function has a stable twin, for paths and types that depend on the time zone.

use super::{Asked, Call};
use crate::error::{Error, SqlState};
use crate::functions::json_record::value_of_type;
use crate::functions::{CallContext, Function, Signature, function};
use crate::value::data_type::{DataType, is_textual, oid::*};
use crate::value::datum::Datum;
use crate::value::json::Json;
use crate::value::text_form::{Forms, input, to_text};
use crate::work::Result;

const SEVERAL_ITEMS: SqlState = SqlState("22034");
const NO_ITEM: SqlState = SqlState("22035");
const NOT_SCALAR: SqlState = SqlState("2203F");

/// Document, path and variables; then for ON ERROR and ON EMPTY each whether it is ERROR, and its
/// value; then from how many items on they are wrapped, and OMIT QUOTES; last the names of the
/// variables that are dates or times.
const ARGUMENTS: &[u32] = &[JSONB, JSONPATH, JSONB, BOOL, ANY, BOOL, ANY, INT4, BOOL, ANY];
const ON_ERROR: usize = 3;
const ON_EMPTY: usize = 5;
const WRAPS_FROM: usize = 7;
const OMITS_QUOTES: usize = 8;
const TIMES: usize = 9;

pub static FUNCTIONS: &[Function] = &[
    function("json exists", ARGUMENTS, ANY, exists).lenient(),
    function("json exists tz", ARGUMENTS, ANY, exists).lenient().stable(),
    function("json value", ARGUMENTS, ANY, value).lenient(),
    function("json value tz", ARGUMENTS, ANY, value).lenient().stable(),
    function("json query", ARGUMENTS, ANY, query).lenient(),
    function("json query tz", ARGUMENTS, ANY, query).lenient().stable(),
];

fn exists(context: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let Some(asked) = asked(context, arguments)? else { return Ok(Datum::Null) };
    let found = asked.followed(|call| call.exists())?;
    Ok(found.map_or_else(|| arguments[ON_ERROR + 1].clone(), Datum::Bool))
}

fn value(context: &mut CallContext<'_>, arguments: &[Datum], call: &Signature) -> Result<Datum> {
    let message = "JSON path expression in JSON_VALUE must return single scalar item";
    converted(context, arguments, |items, time_type, forms| match &items[..] {
        [Json::String(text)]
            if let Some(kind) = time_type.map(DataType::plain)
                && is_textual(call.result.oid)
                && call.result.oid != JSON =>
        {
            input(&to_text(&input(text, kind, forms)?, kind, forms), call.result, forms)
        }
        [Json::Null] => Ok(Datum::Null),
        [Json::Array(_) | Json::Object(_)] => Err(Error::new(NOT_SCALAR, message)),
        [Json::String(text)] => input(text, call.result, forms),
        [Json::Bool(value)] if !matches!(call.result.oid, JSON | JSONB) => {
            input(if *value { "t" } else { "f" }, call.result, forms)
        }
        [item] => input(&item.to_string(), call.result, forms),
        _ => Err(Error::new(SEVERAL_ITEMS, message)),
    })
}

fn query(context: &mut CallContext<'_>, arguments: &[Datum], call: &Signature) -> Result<Datum> {
    converted(context, arguments, |mut items, _, forms| {
        let item = match arguments[WRAPS_FROM].as_int() {
            Some(least) if items.len() as i64 >= least => Json::Array(items),
            _ if items.len() == 1 => items.remove(0),
            _ => {
                let message = "JSON path expression in JSON_QUERY must return single item when no \
                               wrapper is requested";
                let hint = "Use the WITH WRAPPER clause to wrap SQL/JSON items into an array.";
                return Err(Error::new(SEVERAL_ITEMS, message).hint(hint));
            }
        };
        match item {
            Json::String(text) if arguments[OMITS_QUOTES].is_true() => {
                input(&text, call.result, forms)
            }
            item => document_as(item, call.result, forms),
        }
    })
}

/// A string keeps its quotes.
fn document_as(item: Json, kind: DataType, forms: &Forms<'_>) -> Result<Datum, Error> {
    match item {
        item if kind.oid == JSONB => Ok(Datum::json(item)),
        Json::Array(_) | Json::Object(_) => value_of_type(&item, kind, forms),
        Json::Null if kind.oid != JSON && !is_textual(kind.oid) => Ok(Datum::Null),
        item => input(&item.to_string(), kind, forms),
    }
}

/// `None` if the document or the path is NULL.
fn asked<'a, 'b>(
    context: &'a mut CallContext<'b>,
    arguments: &'a [Datum],
) -> Result<Option<Asked<'a, 'b>>> {
    if arguments[..2].iter().any(Datum::is_null) {
        return Ok(None);
    }
    let is_silent = !arguments[ON_ERROR].is_true();
    let times = if let Datum::Array(names) = &arguments[TIMES] { &names.values[..] } else { &[] };
    Ok(Some(Asked { is_silent, times, ..Asked::by_call(context, &arguments[..3], true)? }))
}

/// Converts the items that the path finds, and applies ON EMPTY and ON ERROR.
fn converted(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    convert: impl FnOnce(Vec<Json>, Option<u32>, &Forms<'_>) -> Result<Datum, Error>,
) -> Result<Datum> {
    let Some(asked) = asked(context, arguments)? else { return Ok(Datum::Null) };
    let or_raised = |case: usize, error: Error| match arguments[case].is_true() {
        true => Err(error.into()),
        false => Ok(arguments[case + 1].clone()),
    };
    match asked.followed(|call: Call<'_>| call.all_with_type())? {
        None => Ok(arguments[ON_ERROR + 1].clone()),
        Some((items, _)) if items.is_empty() => {
            or_raised(ON_EMPTY, Error::new(NO_ITEM, "no SQL/JSON item found for specified path"))
        }
        Some((items, time_type)) => match convert(items, time_type, &context.forms) {
            Err(error) if error.code.0.starts_with("22") => or_raised(ON_ERROR, error),
            other => Ok(other?),
        },
    }
}
