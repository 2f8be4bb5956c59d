//! Search attributes: the values that a registered one takes, and those of Temporal's server that
//! this one does not fill.

use crate::events::as_people_write;
use crate::failure::{Failure, Result, invalid};
use crate::namespaces;
use crate::reads::filter_literals::date_ms;
use crate::reads::visibility_filter::{Filter, Value};
use crate::records::RunRecord;
use crate::work::Work;
use serde_json::Value as Json;
use std::collections::BTreeMap;
use structures::frame;
use temporal_api::common::v1::{Payload, SearchAttributes};
use temporal_api::enums::v1::{IndexedValueType as Type, WorkflowTaskFailedCause};

/// A search for one of these would find nothing, although Temporal's server finds runs.
const UNFILLED: [&str; 12] = [
    "BatcherNamespace",
    "BatcherUser",
    "BinaryChecksums",
    "BuildIds",
    "StateTransitionCount",
    "TemporalExternalPayloadCount",
    "TemporalExternalPayloadSizeBytes",
    "TemporalPauseInfo",
    "TemporalUsedWorkerDeploymentVersions",
    "TemporalWorkerDeployment",
    "TemporalWorkerDeploymentVersion",
    "TemporalWorkflowVersioningBehavior",
];

/// Why a filter of runs is rejected: it names an attribute that nothing fills, or compares a
/// registered one with a value of another type.
pub(crate) fn objection(filter: &Filter, registered: &BTreeMap<String, i32>) -> Option<String> {
    let is_unfilled = |name: &str| UNFILLED.contains(&name) && !registered.contains_key(name);
    if let Some(name) = filter.find_name(&is_unfilled) {
        return Some(format!("invalid query: the search attribute {name} is not supported"));
    }
    let kind = |name: &str| Type::try_from(*registered.get(name)?).ok();
    let name = filter.find_mistyped(&|name| match kind(name)? {
        Type::Text | Type::Keyword | Type::KeywordList => Some(Value::Text(String::new())),
        Type::Int => Some(Value::Integer(0)),
        Type::Double => Some(Value::Number(0.0)),
        Type::Bool => Some(Value::Flag(false)),
        Type::Datetime => Some(Value::Date(0)),
        Type::Unspecified => None,
    })?;
    let kind = type_name(kind(name)?);
    Some(format!("invalid query: invalid value for search attribute {name} of type {kind}"))
}

/// Names the types of attributes that the namespace knows, as far as their author has not. SDKs
/// read a value by its type.
pub(crate) fn name_types(
    work: &Work<'_>,
    namespace: &str,
    attributes: &mut Option<SearchAttributes>,
) -> Result<()> {
    let Some(attributes) = attributes.as_mut().filter(|all| !all.indexed_fields.is_empty()) else {
        return Ok(());
    };
    let types = types(work, namespace)?;
    for (name, value) in &mut attributes.indexed_fields {
        if let Some(kind) = types.get(name) {
            value.metadata.entry("type".to_owned()).or_insert_with(|| type_name(*kind).into());
        }
    }
    Ok(())
}

/// Checks that the values in a client's request have the types of their attributes. Values that the
/// server only passes on are not checked: their attribute may have been registered later.
pub(crate) fn check(
    work: &Work<'_>,
    namespace: &str,
    attributes: Option<&SearchAttributes>,
) -> Result<()> {
    match wrong_value(work, namespace, attributes, None)? {
        Some(why) => invalid(why),
        None => Ok(()),
    }
}

/// The same for a worker's command. SDKs repeat the values that a run has, so those pass.
pub(crate) fn check_command(
    work: &Work<'_>,
    run: &RunRecord,
    attributes: Option<&SearchAttributes>,
) -> Result<()> {
    match wrong_value(work, &run.namespace, attributes, run.search_attributes.as_ref())? {
        Some(why) => {
            let cause = WorkflowTaskFailedCause::BadSearchAttributes as i32;
            Err(Failure::BadCommand(cause, format!("BadSearchAttributes: {why}")))
        }
        None => Ok(()),
    }
}

fn wrong_value(
    work: &Work<'_>,
    namespace: &str,
    attributes: Option<&SearchAttributes>,
    accepted: Option<&SearchAttributes>,
) -> Result<Option<String>> {
    let Some(attributes) = attributes.filter(|all| !all.indexed_fields.is_empty()) else {
        return Ok(None);
    };
    let types = types(work, namespace)?;
    for (name, value) in &attributes.indexed_fields {
        let Some(kind) = types.get(name) else { continue };
        frame::charge(value.data.len())?;
        let before = accepted.and_then(|all| all.indexed_fields.get(name));
        if before.is_none_or(|before| before.data != value.data) && !fits(value, *kind) {
            let (kind, said) = (type_name(*kind), String::from_utf8_lossy(&value.data));
            let why = format!("invalid value for search attribute {name} of type {kind}");
            return Ok(Some(format!("{why}: {said:.100}")));
        }
    }
    Ok(None)
}

/// No value, null and an empty list remove an attribute. Older SDKs send one value as a list.
fn fits(value: &Payload, kind: Type) -> bool {
    let is_one = |json: &Json| match (json, kind) {
        (Json::Null, _) | (Json::Bool(_), Type::Bool) | (Json::Number(_), Type::Double) => true,
        (Json::Number(number), Type::Int) => number.is_i64(),
        (Json::String(_), Type::Text | Type::Keyword | Type::KeywordList) => true,
        (Json::String(text), Type::Datetime) => date_ms(&Value::Text(text.clone())).is_some(),
        _ => false,
    };
    let is_list = kind == Type::KeywordList;
    match serde_json::from_slice(&value.data) {
        Ok(Json::Array(all)) => (is_list || all.len() <= 1) && all.iter().all(is_one),
        Ok(json) => json.is_null() || !is_list && is_one(&json),
        Err(_) => value.data.is_empty(),
    }
}

fn types(work: &Work<'_>, namespace: &str) -> Result<BTreeMap<String, Type>> {
    let registered = namespaces::find(work, namespaces::or_default(namespace))?.search_attributes;
    let typed = |(name, kind)| {
        Some((name, Type::try_from(kind).ok().filter(|kind| *kind != Type::Unspecified)?))
    };
    let mut types: BTreeMap<_, _> = registered.into_iter().filter_map(typed).collect();
    // SDKs set it for each patch of a workflow's code.
    types.insert("TemporalChangeVersion".to_owned(), Type::KeywordList);
    Ok(types)
}

fn type_name(kind: Type) -> String {
    as_people_write(kind.as_str_name().trim_start_matches("INDEXED_VALUE_TYPE_"))
}

/// The value of an attribute that the server sets.
pub(crate) fn payload(value: impl Into<Json>, kind: Type) -> Payload {
    let metadata = [("encoding", "json/plain".to_owned()), ("type", type_name(kind))];
    Payload {
        metadata: metadata.map(|(name, value)| (name.to_owned(), value.into())).into(),
        data: value.into().to_string().into(),
        ..Payload::default()
    }
}
