//! Changes at a path within a document: `jsonb_set`, `jsonb_insert`, `#-`, and assignments.

use crate::error::{Error, state};
use crate::functions::buffer::TreeBuffer;
use crate::functions::{CallContext, Function, function, refuse};
use crate::limits::JSON_DEPTH;
use crate::value::built::too_deep;
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::value::json::Json;
use crate::work::Result;

use super::operator::document;

pub static FUNCTIONS: &[Function] = &[
    function("jsonb_set", &[JSONB, 1009, JSONB], JSONB, |c, a, _| change(c, a, Kind::Set)),
    function("jsonb_set", &[JSONB, 1009, JSONB, BOOL], JSONB, |c, a, _| {
        change(c, a, if a[3].is_true() { Kind::Set } else { Kind::Replace })
    }),
    function("jsonb_insert", &[JSONB, 1009, JSONB], JSONB, |c, a, _| change(c, a, Kind::Before)),
    function("jsonb_insert", &[JSONB, 1009, JSONB, BOOL], JSONB, |c, a, _| {
        change(c, a, if a[3].is_true() { Kind::After } else { Kind::Before })
    }),
    function("#-", &[JSONB, 1009], JSONB, |c, a, _| change(c, a, Kind::Delete)),
    function("jsonb_delete_path", &[JSONB, 1009], JSONB, |c, a, _| change(c, a, Kind::Delete)),
    function("jsonb_set_lax", &[JSONB, 1009, JSONB], JSONB, |c, a, _| set_lax(c, a)).lenient(),
    function("jsonb_set_lax", &[JSONB, 1009, JSONB, BOOL], JSONB, |c, a, _| set_lax(c, a))
        .lenient(),
    function("jsonb_set_lax", &[JSONB, 1009, JSONB, BOOL, TEXT], JSONB, |c, a, _| set_lax(c, a))
        .lenient(),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Puts the value there, also if there was none.
    Set,
    Replace,
    Before,
    After,
    Delete,
    /// As [`Kind::Set`], and what is missing on the way is made.
    Assign,
}

impl Kind {
    fn creates(self) -> bool {
        !matches!(self, Self::Replace | Self::Delete)
    }
}

fn change(context: &mut CallContext<'_>, arguments: &[Datum], kind: Kind) -> Result<Datum> {
    let Datum::Array(path) = &arguments[1] else { return Ok(arguments[0].clone()) };
    if path.dimensions.len() > 1 {
        return refuse(state::ARRAY_SUBSCRIPT, "wrong number of array subscripts");
    }
    let mut tree = TreeBuffer::new(context);
    let mut json = tree.copy(&*document(&arguments[0])?)?;
    if !matches!(json, Json::Array(_) | Json::Object(_)) {
        let verb = if kind == Kind::Delete { "delete" } else { "set" };
        let message = format!("cannot {verb} path in scalar");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    let value =
        if kind == Kind::Delete { Json::Null } else { tree.copy(&*document(&arguments[2])?)? };
    let is_empty = match &json {
        Json::Array(values) => values.is_empty(),
        Json::Object(fields) => fields.is_empty(),
        _ => false,
    };
    if !is_empty || kind.creates() {
        Change { path: &path.values, value, kind, tree }.apply(&mut json, 0)?;
    }
    Ok(Datum::json(json))
}

/// `jsonb_set` for a value that may be null: the fifth argument tells what happens then.
fn set_lax(context: &mut CallContext<'_>, arguments: &[Datum]) -> Result<Datum> {
    let creates = arguments.get(3).is_none_or(Datum::is_true);
    let is_unknown = arguments.get(3).is_some_and(Datum::is_null);
    if arguments[0].is_null() || arguments[1].is_null() || is_unknown {
        return Ok(Datum::Null);
    }
    let kind = if creates { Kind::Set } else { Kind::Replace };
    let treatment = arguments.get(4).map_or("use_json_null", Datum::as_text);
    if arguments.get(4).is_some_and(Datum::is_null) {
        let message = "null_value_treatment must be \"delete_key\", \"return_target\", \
                       \"use_json_null\", or \"raise_exception\"";
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    if !arguments[2].is_null() {
        return change(context, arguments, kind);
    }
    match treatment {
        "raise_exception" => refuse(state::NULL_NOT_ALLOWED, "JSON value must not be null"),
        "use_json_null" => {
            let null = Datum::json(Json::Null);
            change(context, &[arguments[0].clone(), arguments[1].clone(), null], kind)
        }
        "delete_key" => change(context, arguments, Kind::Delete),
        "return_target" => Ok(arguments[0].clone()),
        _ => {
            let message = "null_value_treatment must be \"delete_key\", \"return_target\", \
                           \"use_json_null\", or \"raise_exception\"";
            refuse(state::INVALID_PARAMETER_VALUE, message)
        }
    }
}

/// `column['key'][1] = value`. `path` has texts and integers.
pub(super) fn assign(
    context: &mut CallContext<'_>,
    base: &Datum,
    path: &[Datum],
    value: &Datum,
) -> Result<Datum> {
    if path.len() > JSON_DEPTH {
        return Err(too_deep().into());
    }
    let mut tree = TreeBuffer::new(context);
    let mut json = match (base, path.first()) {
        (Datum::Null, Some(Datum::Int(_))) => Json::Array(Vec::new()),
        (Datum::Null, _) => Json::Object(Vec::new()),
        (base, _) => tree.copy(&*document(base)?)?,
    };
    let value = if value.is_null() { Json::Null } else { tree.copy(&*document(value)?)? };
    let texts = path.iter().map(|one| match one {
        Datum::Int(number) => Datum::text(number.to_string()),
        other => other.clone(),
    });
    let path: Vec<Datum> = texts.collect();
    Change { path: &path, value, kind: Kind::Assign, tree }.apply(&mut json, 0)?;
    Ok(Datum::json(json))
}

struct Change<'a, 'b> {
    path: &'a [Datum],
    value: Json,
    kind: Kind,
    tree: TreeBuffer<'a, 'b>,
}

impl Change<'_, '_> {
    fn apply(&mut self, json: &mut Json, depth: usize) -> Result<()> {
        let Some(step) = self.path.get(depth) else { return Ok(()) };
        if step.is_null() {
            let message = format!("path element at position {} is null", depth + 1);
            return Err(Error::new(state::NULL_NOT_ALLOWED, message).into());
        }
        match json {
            Json::Object(fields) => {
                let mut fields = std::mem::take(fields);
                let changed = self.change_object(&mut fields, step.as_text(), depth);
                *json = Json::object(fields);
                changed
            }
            Json::Array(values) => self.change_array(values, step.as_text(), depth),
            _ if self.kind == Kind::Assign => {
                let detail =
                    "The path assumes key is a composite object, but it is a scalar value.";
                let message = "cannot replace existing key";
                Err(Error::new(state::INVALID_PARAMETER_VALUE, message).detail(detail).into())
            }
            _ => Ok(()),
        }
    }

    fn change_object(
        &mut self,
        fields: &mut Vec<(String, Json)>,
        key: &str,
        depth: usize,
    ) -> Result<()> {
        let is_last = depth + 1 == self.path.len();
        let found = fields.iter().position(|(name, _)| name == key);
        match (found, self.kind) {
            (Some(at), _) if !is_last => return self.apply(&mut fields[at].1, depth + 1),
            (Some(_), Kind::Before | Kind::After) => {
                let message = "cannot replace existing key";
                let hint = "Try using the function jsonb_set to replace key value.";
                return Err(Error::new(state::INVALID_PARAMETER_VALUE, message).hint(hint).into());
            }
            (Some(at), Kind::Delete) => {
                fields.remove(at);
            }
            (Some(at), _) => fields[at].1 = self.take_value(),
            (None, kind) if is_last && kind.creates() => {
                fields.push((key.to_owned(), self.take_value()));
            }
            (None, Kind::Assign) => fields.push((key.to_owned(), self.made(depth + 1)?)),
            (None, _) => {}
        }
        Ok(())
    }

    fn change_array(&mut self, values: &mut Vec<Json>, key: &str, depth: usize) -> Result<()> {
        let is_last = depth + 1 == self.path.len();
        let Ok(wanted) = key.trim().parse::<i32>() else {
            let place = depth + 1;
            let message = format!("path element at position {place} is not an integer: \"{key}\"");
            return Err(Error::new(state::INVALID_TEXT, message).into());
        };
        let from_end = usize::try_from(wanted.unsigned_abs()).unwrap_or(usize::MAX);
        let index = if wanted >= 0 { Some(from_end) } else { values.len().checked_sub(from_end) };
        let Some(index) = index else {
            if self.kind == Kind::Assign {
                let place = depth + 1;
                let message = format!("path element at position {place} is out of range: {wanted}");
                return Err(Error::new(state::INVALID_PARAMETER_VALUE, message).into());
            }
            if is_last && self.kind.creates() {
                values.insert(0, self.take_value());
            }
            return Ok(());
        };
        match values.get_mut(index) {
            Some(found) if !is_last => return self.apply(found, depth + 1),
            Some(found) => match self.kind {
                Kind::Before => values.insert(index, self.take_value()),
                Kind::After => values.insert(index + 1, self.take_value()),
                Kind::Delete => {
                    values.remove(index);
                }
                Kind::Set | Kind::Replace | Kind::Assign => *found = self.take_value(),
            },
            None if self.kind == Kind::Assign => {
                if index > values.len() + MOST_GAPS {
                    let place = depth + 1;
                    let message =
                        format!("path element at position {place} is out of range: {index}");
                    return refuse(state::INVALID_PARAMETER_VALUE, message);
                }
                self.tree.pad(values, index)?;
                values.push(self.made(depth + 1)?);
            }
            None if is_last && self.kind.creates() => values.push(self.take_value()),
            None => {}
        }
        Ok(())
    }

    /// What stands on the way to the value, from this step on.
    fn made(&mut self, depth: usize) -> Result<Json> {
        let Some(step) = self.path.get(depth) else { return Ok(self.take_value()) };
        Ok(match step.as_text().trim().parse::<usize>() {
            Ok(index) if index <= MOST_GAPS => {
                let mut values = Vec::new();
                self.tree.pad(&mut values, index)?;
                values.push(self.made(depth + 1)?);
                Json::Array(values)
            }
            _ => Json::Object(vec![(self.tree.text(step.as_text())?, self.made(depth + 1)?)]),
        })
    }

    /// A change puts its value in one place.
    fn take_value(&mut self) -> Json {
        std::mem::replace(&mut self.value, Json::Null)
    }
}

/// The nulls that one subscript may add to an array.
const MOST_GAPS: usize = 1_000_000;
