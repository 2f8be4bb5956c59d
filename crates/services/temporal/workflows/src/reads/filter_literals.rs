//! Literals of filters, converted to the types of the built-in attributes.
//!
//! Not here: custom attributes. They need no registration, so each run's value has its own type.

use super::visibility_filter::Value;
use jiff::{Span, SpanRelativeTo, Timestamp, Unit};
use temporal_api::enums::v1::WorkflowExecutionStatus as Status;

/// # Errors
/// A sentence that says what the attribute takes.
pub(super) fn typed(name: &str, literal: Value) -> Result<Value, String> {
    let (value, expected) = match name {
        "ExecutionStatus" => (status(&literal), "a status such as 'Running' or 'TimedOut'"),
        "StartTime" | "ExecutionTime" | "CloseTime" => {
            (date_ms(&literal).map(Value::Date), "a time with a zone, as in '2026-01-01T00:00:00Z'")
        }
        "ExecutionDuration" => (
            numeric(&literal).or_else(|| duration(&literal)),
            "nanoseconds, or a duration such as '1h30m' or '01:30:00'",
        ),
        "HistoryLength" | "HistorySizeBytes" => (numeric(&literal), "a number"),
        _ => return Ok(literal),
    };
    value.ok_or_else(|| format!("{name} takes {expected}"))
}

pub(super) fn number(text: &str) -> Option<Value> {
    text.parse().map(Value::Integer).or_else(|_| text.parse().map(Value::Number)).ok()
}

pub(crate) fn numeric(literal: &Value) -> Option<Value> {
    match literal {
        Value::Text(text) => number(text),
        Value::Integer(_) | Value::Number(_) => Some(literal.clone()),
        _ => None,
    }
}

pub(crate) fn date_ms(literal: &Value) -> Option<i64> {
    match literal {
        Value::Date(ms) => Some(*ms),
        Value::Text(text) => parsed_ms(text),
        Value::Number(nanos) if !nanos.is_nan() => Some((nanos / 1e6) as i64),
        Value::Integer(nanos) => Some(nanos / 1_000_000),
        _ => None,
    }
}

/// `Timestamp` ends before 9999-12-31, which applications write for "never".
fn parsed_ms(text: &str) -> Option<i64> {
    const YEAR_MS: i64 = 365 * 24 * 3_600_000;
    match text.strip_prefix("9999-") {
        Some(rest) => Some(parsed_ms(&format!("9998-{rest}"))? + YEAR_MS),
        None => text.parse().ok().map(Timestamp::as_millisecond),
    }
}

fn duration(literal: &Value) -> Option<Value> {
    let Value::Text(text) = literal else { return None };
    let span: Span = text.parse().ok()?;
    span.total((Unit::Nanosecond, SpanRelativeTo::days_are_24_hours())).ok().map(Value::Number)
}

/// A status as filters compare it, from its name as people or the API write it.
pub(super) fn status_named(name: &str) -> Value {
    Value::Text(
        name.trim_start_matches("WORKFLOW_EXECUTION_STATUS_").replace('_', "").to_lowercase(),
    )
}

fn status(literal: &Value) -> Option<Value> {
    let all = (0..).map_while(|number| Status::try_from(number).ok());
    let mut all = all.map(|status| status_named(status.as_str_name()));
    match literal {
        Value::Integer(number) => all.nth(usize::try_from(*number).ok()?),
        Value::Text(name) => Some(status_named(name)).filter(|named| all.any(|one| one == *named)),
        _ => None,
    }
}
