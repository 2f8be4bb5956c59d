//! Functions that find values within documents by paths.

pub mod queries;

use std::sync::Arc;

use crate::error::{Error, SqlState, state};
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::json_path::execute::{Call, Halt};
use crate::json_path::parser::parse;
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::value::json::Json;
use crate::work::Result;

use super::operator::document;

const NOT_SINGLE: SqlState = SqlState("22038");

/// After document and path come variables, and whether errors are left out. Forms with `_tz` may
/// use the session's time zone.
pub static FUNCTIONS: &[Function] = &[
    function("jsonb_path_exists", &[JSONB, JSONPATH], BOOL, exists),
    function("jsonb_path_exists", &[JSONB, JSONPATH, JSONB], BOOL, exists),
    function("jsonb_path_exists", &[JSONB, JSONPATH, JSONB, BOOL], BOOL, exists),
    function("jsonb_path_exists_tz", &[JSONB, JSONPATH], BOOL, exists_in_zone).stable(),
    function("jsonb_path_exists_tz", &[JSONB, JSONPATH, JSONB], BOOL, exists_in_zone).stable(),
    function("jsonb_path_exists_tz", &[JSONB, JSONPATH, JSONB, BOOL], BOOL, exists_in_zone)
        .stable(),
    function("jsonb_path_match", &[JSONB, JSONPATH], BOOL, matches),
    function("jsonb_path_match", &[JSONB, JSONPATH, JSONB], BOOL, matches),
    function("jsonb_path_match", &[JSONB, JSONPATH, JSONB, BOOL], BOOL, matches),
    function("jsonb_path_match_tz", &[JSONB, JSONPATH], BOOL, matches_in_zone).stable(),
    function("jsonb_path_match_tz", &[JSONB, JSONPATH, JSONB], BOOL, matches_in_zone).stable(),
    function("jsonb_path_match_tz", &[JSONB, JSONPATH, JSONB, BOOL], BOOL, matches_in_zone)
        .stable(),
    function("jsonb_path_query", &[JSONB, JSONPATH], JSONB, query).set(),
    function("jsonb_path_query", &[JSONB, JSONPATH, JSONB], JSONB, query).set(),
    function("jsonb_path_query", &[JSONB, JSONPATH, JSONB, BOOL], JSONB, query).set(),
    function("jsonb_path_query_tz", &[JSONB, JSONPATH], JSONB, query_in_zone).set().stable(),
    function("jsonb_path_query_tz", &[JSONB, JSONPATH, JSONB], JSONB, query_in_zone).set().stable(),
    function("jsonb_path_query_tz", &[JSONB, JSONPATH, JSONB, BOOL], JSONB, query_in_zone)
        .set()
        .stable(),
    function("jsonb_path_query_array", &[JSONB, JSONPATH], JSONB, query_array),
    function("jsonb_path_query_array", &[JSONB, JSONPATH, JSONB], JSONB, query_array),
    function("jsonb_path_query_array", &[JSONB, JSONPATH, JSONB, BOOL], JSONB, query_array),
    function("jsonb_path_query_array_tz", &[JSONB, JSONPATH], JSONB, query_array_in_zone).stable(),
    function("jsonb_path_query_array_tz", &[JSONB, JSONPATH, JSONB], JSONB, query_array_in_zone)
        .stable(),
    function(
        "jsonb_path_query_array_tz",
        &[JSONB, JSONPATH, JSONB, BOOL],
        JSONB,
        query_array_in_zone,
    )
    .stable(),
    function("jsonb_path_query_first", &[JSONB, JSONPATH], JSONB, query_first),
    function("jsonb_path_query_first", &[JSONB, JSONPATH, JSONB], JSONB, query_first),
    function("jsonb_path_query_first", &[JSONB, JSONPATH, JSONB, BOOL], JSONB, query_first),
    function("jsonb_path_query_first_tz", &[JSONB, JSONPATH], JSONB, query_first_in_zone).stable(),
    function("jsonb_path_query_first_tz", &[JSONB, JSONPATH, JSONB], JSONB, query_first_in_zone)
        .stable(),
    function(
        "jsonb_path_query_first_tz",
        &[JSONB, JSONPATH, JSONB, BOOL],
        JSONB,
        query_first_in_zone,
    )
    .stable(),
    function("@?", &[JSONB, JSONPATH], BOOL, |c, a, _| Asked::by_operator(c, a)?.exists()),
    function("@@", &[JSONB, JSONPATH], BOOL, |c, a, _| Asked::by_operator(c, a)?.matches()),
];

/// A call with its arguments read.
struct Asked<'a, 'b> {
    context: &'a mut CallContext<'b>,
    document: Arc<Json>,
    path: &'a str,
    variables: Option<Arc<Json>>,
    times: &'a [Datum],
    is_silent: bool,
    uses_zone: bool,
}

impl<'a, 'b> Asked<'a, 'b> {
    fn by_call(
        context: &'a mut CallContext<'b>,
        arguments: &'a [Datum],
        uses_zone: bool,
    ) -> Result<Self> {
        let variables = match arguments.get(2) {
            Some(variables) => document(variables)?,
            None => Arc::new(Json::Object(Vec::new())),
        };
        if !matches!(*variables, Json::Object(_)) {
            let detail =
                "Jsonpath parameters should be encoded as key-value pairs of \"vars\" object.";
            return Err(Error::new(
                state::INVALID_PARAMETER_VALUE,
                "\"vars\" argument is not an object",
            )
            .detail(detail)
            .into());
        }
        Ok(Self {
            context,
            document: document(&arguments[0])?,
            path: arguments[1].as_text(),
            variables: Some(variables),
            times: &[],
            is_silent: arguments.get(3).is_some_and(Datum::is_true),
            uses_zone,
        })
    }

    /// Operators know no variables, and are silent.
    fn by_operator(context: &'a mut CallContext<'b>, arguments: &'a [Datum]) -> Result<Self> {
        let (document, path) = (document(&arguments[0])?, arguments[1].as_text());
        Ok(Self {
            context,
            document,
            path,
            variables: None,
            times: &[],
            is_silent: true,
            uses_zone: false,
        })
    }

    /// Follows the path. `None` if that is an error which is left out.
    fn followed<T>(
        self,
        follow: impl FnOnce(Call<'_>) -> std::result::Result<T, Halt>,
    ) -> Result<Option<T>> {
        let path = parse(self.path)?;
        let zone = self.context.forms.style.zone.clone();
        let mut charge = |steps| self.context.work.charge(steps);
        let call = Call {
            path: &path,
            document: &self.document,
            variables: self.variables.as_deref(),
            times: self.times,
            zone: self.uses_zone.then_some(&zone),
            charge: &mut charge,
        };
        match follow(call) {
            Ok(found) => Ok(Some(found)),
            Err(Halt::Error(_)) if self.is_silent => Ok(None),
            Err(Halt::Error(error)) => Err(error.into()),
            Err(Halt::Final(stop)) => Err(stop),
        }
    }

    fn exists(self) -> Result<Datum> {
        Ok(self.followed(|call| call.exists())?.map_or(Datum::Null, Datum::Bool))
    }

    fn matches(self) -> Result<Datum> {
        let is_silent = self.is_silent;
        match self.followed(|call| call.all())?.as_deref() {
            Some([Json::Bool(value)]) => Ok(Datum::Bool(*value)),
            Some([Json::Null]) | None => Ok(Datum::Null),
            Some(_) if is_silent => Ok(Datum::Null),
            Some(_) => refuse(NOT_SINGLE, "single boolean result is expected"),
        }
    }

    fn all(self) -> Result<Vec<Json>> {
        let is_silent = self.is_silent;
        let follow = |call: Call<'_>| if is_silent { call.all_until_error() } else { call.all() };
        Ok(self.followed(follow)?.unwrap_or_default())
    }
}

fn json(json: Json) -> Datum {
    Datum::json(json)
}

fn exists(context: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    Asked::by_call(context, arguments, false)?.exists()
}

fn exists_in_zone(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    _: &Signature,
) -> Result<Datum> {
    Asked::by_call(context, arguments, true)?.exists()
}

fn matches(context: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    Asked::by_call(context, arguments, false)?.matches()
}

fn matches_in_zone(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    _: &Signature,
) -> Result<Datum> {
    Asked::by_call(context, arguments, true)?.matches()
}

fn query(context: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    Ok(Datum::array(
        JSONB,
        Asked::by_call(context, arguments, false)?.all()?.into_iter().map(json).collect(),
    ))
}

fn query_in_zone(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    _: &Signature,
) -> Result<Datum> {
    Ok(Datum::array(
        JSONB,
        Asked::by_call(context, arguments, true)?.all()?.into_iter().map(json).collect(),
    ))
}

fn query_array(context: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    Ok(json(Json::Array(Asked::by_call(context, arguments, false)?.all()?)))
}

fn query_array_in_zone(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    _: &Signature,
) -> Result<Datum> {
    Ok(json(Json::Array(Asked::by_call(context, arguments, true)?.all()?)))
}

fn query_first(context: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    Ok(Asked::by_call(context, arguments, false)?
        .all()?
        .into_iter()
        .next()
        .map_or(Datum::Null, json))
}

fn query_first_in_zone(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    _: &Signature,
) -> Result<Datum> {
    Ok(Asked::by_call(context, arguments, true)?
        .all()?
        .into_iter()
        .next()
        .map_or(Datum::Null, json))
}
