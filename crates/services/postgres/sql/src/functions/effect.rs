//! Functions with effects outside the tables. They take place once the transaction commits.

use bytes::Bytes;
use outbox::limits::ENVELOPE_LEVEL;
use outbox::{Effect, Envelope, Message, Partitioner, Partitioning, RecordOptions};
use sql_types::error::{Error, state};
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::context::Context;
use crate::context::effects::record_options;
use crate::outcome::{Result, refuse};
use crate::outside::{StoredStart, WorkflowStart};

pub(super) static FUNCTIONS: &[Function] = &[
    function("quorate.send", &[TEXT, TEXT, TEXT], VOID, |c, a, _| send(c, a)).volatile().lenient(),
    function("quorate.send", &[TEXT, TEXT, BYTEA], VOID, |c, a, _| send(c, a)).volatile().lenient(),
    function("quorate.send", &[TEXT, BYTEA, TEXT], VOID, |c, a, _| send(c, a)).volatile().lenient(),
    function("quorate.send", &[TEXT, BYTEA, BYTEA], VOID, |c, a, _| send(c, a))
        .volatile()
        .lenient(),
    function("quorate.send", &[TEXT, TEXT, TEXT, JSONB, INT8, TEXT], VOID, |c, a, _| send(c, a))
        .volatile()
        .lenient(),
    function("quorate.send", &[TEXT, TEXT, BYTEA, JSONB, INT8, TEXT], VOID, |c, a, _| send(c, a))
        .volatile()
        .lenient(),
    function("quorate.send", &[TEXT, BYTEA, TEXT, JSONB, INT8, TEXT], VOID, |c, a, _| send(c, a))
        .volatile()
        .lenient(),
    function("quorate.send", &[TEXT, BYTEA, BYTEA, JSONB, INT8, TEXT], VOID, |c, a, _| send(c, a))
        .volatile()
        .lenient(),
    function("quorate.put", &[TEXT, TEXT], VOID, |c, a, _| put(c, a)).volatile().lenient(),
    function("quorate.put", &[TEXT, BYTEA], VOID, |c, a, _| put(c, a)).volatile().lenient(),
    function("quorate.put", &[BYTEA, TEXT], VOID, |c, a, _| put(c, a)).volatile().lenient(),
    function("quorate.put", &[BYTEA, BYTEA], VOID, |c, a, _| put(c, a)).volatile().lenient(),
    function("quorate.start", &[TEXT, TEXT, TEXT], VOID, |c, a, _| start(c, a))
        .volatile()
        .lenient(),
    function("quorate.start", &[TEXT, TEXT, TEXT, JSONB], VOID, |c, a, _| start(c, a))
        .volatile()
        .lenient(),
    function("quorate.start", &[TEXT, TEXT, TEXT, JSONB, TEXT], VOID, |c, a, _| start(c, a))
        .volatile()
        .lenient(),
    function("quorate.retry_dead_letter", &[INT8], BOOL, |c, a, _| retry(c, a)).volatile(),
    function("quorate.discard_dead_letter", &[INT8], BOOL, |c, a, _| discard(c, a)).volatile(),
];

/// The bytes of a text or bytea; `None` for NULL.
fn field(value: &Datum) -> Option<Bytes> {
    match value {
        Datum::Text(text) => Some(Bytes::copy_from_slice(text.as_bytes())),
        Datum::Bytes(bytes) => Some(Bytes::copy_from_slice(bytes)),
        _ => None,
    }
}

/// Where a new message comes from. `None` below the feature level of envelopes.
fn new_envelope(context: &mut Context) -> Result<Option<Envelope>> {
    if context.transaction()?.feature_level() < ENVELOPE_LEVEL {
        return Ok(None);
    }
    let (database, user) = (context.known_catalog.database, context.user.clone());
    Ok(Some(Envelope { database, user, ..Envelope::default() }))
}

fn send(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    context.refuse_if_read_only("quorate.send()")?;
    let Datum::Text(topic) = &arguments[0] else {
        return refuse(state::NULL_NOT_ALLOWED, "the topic of quorate.send() must not be null");
    };
    let (key, value) = (field(&arguments[1]), field(&arguments[2]));
    let mut options = record_options(&arguments[3..])?;
    // For a key, this is the default under another name.
    if key.is_some() && options.partitioning == Partitioning::By(Partitioner::Murmur2) {
        options.partitioning = Partitioning::default();
    }
    let envelope = new_envelope(context)?;
    if envelope.is_none() && options != RecordOptions::default() {
        let message = format!(
            "headers, partition and partitioner of quorate.send() need feature level \
             {ENVELOPE_LEVEL}: upgrade all nodes, then run `quorate upgrade finalize`"
        );
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    let effect = record(context, "quorate.send()", topic, (key, value), &options)?;
    let envelope = envelope.map(|own| Envelope { topic: topic.to_string(), options, ..own });
    context.add_effect(&Message { effect, envelope })?;
    Ok(Datum::text(""))
}

/// A record, if the topic takes it and the user may send it. `function` is the caller's name.
fn record(
    context: &Context,
    function: &str,
    name: &str,
    (key, value): (Option<Bytes>, Option<Bytes>),
    options: &RecordOptions,
) -> Result<Effect> {
    let bytes: usize = [&key, &value].into_iter().flatten().map(Bytes::len).sum();
    let (bytes, has_key) = (bytes + options.header_bytes(), key.is_some());
    context
        .refuse_lent_rights(function, |outside| outside.topic(name, has_key, bytes).map(drop))?;
    let topic = context.outside.topic(name, has_key, bytes)?;
    if let Partitioning::Fixed(index) = options.partitioning {
        let count = context.outside.partitions(topic)?;
        if index as usize >= count {
            let message = format!(
                "topic \"{name}\" has no partition {index}; it has {count}, numbered from 0"
            );
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
    }
    Ok(Effect::Send { topic, key, value, timestamp_ms: context.unix_millis() })
}

fn put(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    context.refuse_if_read_only("quorate.put()")?;
    let (Some(key), Some(value)) = (field(&arguments[0]), field(&arguments[1])) else {
        return refuse(state::NULL_NOT_ALLOWED, "key and value of quorate.put() must not be null");
    };
    context.refuse_lent_rights("quorate.put()", |outside| outside.check_put(&key, &value))?;
    context.outside.check_put(&key, &value)?;
    context.add_effect(&Message { effect: Effect::Put { key, value }, envelope: None })?;
    Ok(Datum::text(""))
}

fn start(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    context.refuse_if_read_only("quorate.start()")?;
    let text = |at: usize| match arguments.get(at) {
        Some(Datum::Text(text)) => Some(&**text),
        _ => None,
    };
    let (Some(workflow_type), Some(id), Some(queue)) = (text(0), text(1), text(2)) else {
        let message = "workflow, id and task queue of quorate.start() must not be null";
        return refuse(state::NULL_NOT_ALLOWED, message);
    };
    let input = match arguments.get(3) {
        Some(Datum::Json(document)) => Some(document.text().into_owned()),
        _ => None,
    };
    let namespace = text(4).unwrap_or("default");
    let start = WorkflowStart { namespace, workflow_type, id, queue, input: input.as_deref() };
    let effect = workflow(context, "quorate.start()", &start)?;
    let envelope = new_envelope(context)?;
    context.add_effect(&Message { effect, envelope })?;
    Ok(Datum::text(""))
}

/// As [`record`], for the start of a workflow.
fn workflow(context: &Context, function: &str, start: &WorkflowStart<'_>) -> Result<Effect> {
    if context.outside.is_start_remote(start) {
        context.work.give_way()?;
    }
    context.refuse_lent_rights(function, |outside| outside.start(start).map(drop))?;
    Ok(Effect::Start { request: context.outside.start(start)? })
}

/// Puts a dead letter at the end of the outbox, with the checks of a new message. A record goes to
/// the topic that has the name now. Returns whether there is such a dead letter.
fn retry(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    const FUNCTION: &str = "quorate.retry_dead_letter()";
    let Datum::Int(id) = arguments[0] else { return Ok(Datum::Null) };
    let Some(taken) = context.take_dead_letter(FUNCTION, id.cast_unsigned())? else {
        return Ok(Datum::Bool(false));
    };
    let Message { effect, envelope } = taken.letter.message;
    let effect = match (&taken.start, effect, &envelope) {
        (Some(StoredStart { namespace, workflow_type, id, queue, input }), ..) => {
            let start =
                WorkflowStart { namespace, workflow_type, id, queue, input: input.as_deref() };
            workflow(context, FUNCTION, &start)?
        }
        (None, Effect::Send { key, value, .. }, Some(Envelope { topic, options, .. })) => {
            record(context, FUNCTION, topic, (key, value), options)?
        }
        _ => {
            let message = format!("the name of the topic of dead letter {id} is unknown");
            let hint = "It was sent before the upgrade. Pass its key and value to quorate.send(), \
                        and discard it.";
            return Err(Error::new(state::NOT_IN_PREREQUISITE_STATE, message).hint(hint).into());
        }
    };
    context.add_effect(&Message { effect, envelope })?;
    Ok(Datum::Bool(true))
}

fn discard(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let Datum::Int(id) = arguments[0] else { return Ok(Datum::Null) };
    let taken = context.take_dead_letter("quorate.discard_dead_letter()", id.cast_unsigned())?;
    Ok(Datum::Bool(taken.is_some()))
}
