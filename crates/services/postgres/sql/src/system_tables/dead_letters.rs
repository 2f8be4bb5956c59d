//! `quorate_dead_letters`: the outbox messages that cannot be delivered.

use bytes::Bytes;
use outbox::{DeadLetter, Effect, Envelope, Partitioning, RecordHeader};
use sql_rows::Span;
use sql_transactions::{Check, Direction};
use sql_types::error::{Error, state};
use sql_types::value::date_time::{MICROS_PER_DAY, UNIX_EPOCH_DAYS};
use sql_types::value::datum::Datum;
use sql_types::value::json::Json;
use std::collections::BTreeMap;

use super::{Table, number, optional};
use crate::catalog::databases::Databases;
use crate::context::Context;
use crate::context::effects::VisibleLetter;
use crate::outcome::Result;
use crate::outside::StoredStart;

/// Memory of the view's rows, about. Further ones are left out, with a warning.
const SHOWN_BYTES: usize = 64 << 20;
/// What a row takes besides its message, about.
const ROW_BYTES: usize = 600;
/// Dead letters that one read fetches. Each may have megabytes.
const READ_AT_ONCE: usize = 8;

type Values = Vec<(&'static str, Datum)>;

pub(super) fn rows(context: &mut Context, table: &mut Table) -> Result<()> {
    context.read_all_groups()?;
    let databases = Databases::load(context.transaction()?, Check::Never)?;
    let databases: BTreeMap<u32, &str> = databases.all().collect();
    let (mut rest, mut shown_bytes) = (DeadLetter::span(), 0);
    loop {
        let found = context.scan(&rest, Direction::Ascending, READ_AT_ONCE, context.look())?;
        let Some((last, _)) = found.last() else { return Ok(()) };
        rest.start = Span::key(last).end;
        for (key, value) in found {
            let bytes = ROW_BYTES + value.len();
            let Some(letter) = context.visible_letter(key, value)? else { continue };
            if shown_bytes >= SHOWN_BYTES {
                let message = format!("only the first {} dead letters are shown", table.rows.len());
                let hint = "Retry or discard these to see the next ones.";
                context.notice("WARNING", Error::new(state::WARNING, message).hint(hint));
                return Ok(());
            }
            shown_bytes += bytes;
            context.work.reserve(bytes)?;
            table.add(&values(letter, &databases)?);
        }
    }
}

fn values(visible: VisibleLetter, databases: &BTreeMap<u32, &str>) -> Result<Values> {
    let VisibleLetter { letter: DeadLetter { id, failed_ms, reason, message }, start } = visible;
    let envelope = message.envelope.as_ref();
    let failed_at = failed_ms.saturating_mul(1000).saturating_sub(UNIX_EPOCH_DAYS * MICROS_PER_DAY);
    let mut values = vec![
        ("id", Datum::Int(id.cast_signed())),
        ("failed_at", Datum::Int(failed_at)),
        ("reason", Datum::text(reason)),
        ("database", optional(envelope.and_then(|envelope| databases.get(&envelope.database)))),
        ("sender", optional(envelope.map(|envelope| &envelope.user))),
        ("target", Datum::text(if start.is_some() { "workflows" } else { "topics" })),
        ("partition", Datum::Null),
    ];
    if let Some(start) = start {
        values.extend(of_start(start)?);
    }
    if let Effect::Send { key, value, .. } = &message.effect {
        let bytea = |field: &Option<Bytes>| {
            field.as_deref().map_or(Datum::Null, |field| Datum::Bytes(field.into()))
        };
        values.extend([("key", bytea(key)), ("value", bytea(value))]);
        values.extend(envelope.into_iter().flat_map(of_record));
    }
    Ok(values)
}

fn of_start(start: StoredStart) -> Result<Values> {
    let input = start.input.as_deref().map(Json::parse).transpose()?;
    Ok(vec![
        ("namespace", Datum::text(start.namespace)),
        ("workflow_type", Datum::text(start.workflow_type)),
        ("workflow_id", Datum::text(start.id)),
        ("task_queue", Datum::text(start.queue)),
        ("input", input.map_or(Datum::Null, Datum::json)),
    ])
}

fn of_record(Envelope { topic, options, .. }: &Envelope) -> [(&'static str, Datum); 3] {
    let string = |bytes: &Bytes| Json::String(String::from_utf8_lossy(bytes).into_owned());
    let pair = |RecordHeader { name, value }: &RecordHeader| {
        Json::Array(vec![string(name), value.as_ref().map_or(Json::Null, string)])
    };
    let headers = Json::Array(options.headers.iter().map(pair).collect());
    let partitioning = match options.partitioning {
        Partitioning::Fixed(index) => ("partition", number(index)),
        Partitioning::By(partitioner) => ("partitioner", Datum::text(partitioner.name())),
    };
    [("topic", Datum::text(topic)), ("headers", Datum::json(headers)), partitioning]
}
