//! The page Time: one member's history within a window.
//!
//! Parameters: `span_s`, up to a day; `until_ms`, a date, or now if it is missing; `protocol`, or
//! all together if it is missing. The browser joins the answers of the members.

use super::rounded;
use crate::history::{Calendar, Event, History, Slow, Window, second};
use crate::limits::{EVENTS_SHOWN_MAX, MINUTES_KEPT, SLOW_REQUESTS_MAX};
use clocks::Monotonic;
use node::{Question, ReportError};
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const PARAMETERS: &[&str] = &["span_s", "until_ms", "protocol"];
const DEFAULT_SPAN_S: u64 = 900;
/// The series that each protocol has, and those of the whole node.
const OF_PROTOCOL: [&str; 3] = ["p99", "calls", "errors"];
const OF_NODE: [&str; 5] = ["sync", "commit", "apply", "cpu", "memory"];

/// Times are milliseconds since 1970, by this member's clock.
#[derive(Serialize)]
pub(super) struct Excerpt {
    from_ms: i64,
    step_ms: i64,
    columns: i64,
    series: BTreeMap<&'static str, Vec<Option<f64>>>,
    /// Those that clients have used.
    protocols: Vec<String>,
    /// The last event of each group before the window.
    leaders: Vec<DatedEvent>,
    /// The latest ones within the window, and the number of those before them.
    events: Vec<DatedEvent>,
    events_left_out: usize,
    slow: Vec<DatedRequest>,
    /// Whether earlier slow requests of the window may be forgotten.
    is_slow_cut: bool,
    /// `slow-request-ms`; `None` if no request counts as slow.
    slow_from_ms: Option<f64>,
}

#[derive(Serialize)]
struct DatedEvent {
    at_ms: i64,
    #[serde(flatten)]
    event: Event,
}

#[derive(Serialize)]
struct DatedRequest {
    at_ms: i64,
    took_ms: f64,
    what: Description,
    group: Option<u32>,
    stages: Vec<(String, f64)>,
    failure: Option<String>,
}

/// A viewer without the rights still learns that a request was slow.
#[derive(Serialize)]
struct Description {
    text: String,
    /// The node does not know whose names the text holds.
    #[serde(skip_serializing_if = "Option::is_none")]
    needs: Option<[&'static str; 2]>,
}

pub(super) fn answer(
    history: Option<&History>,
    slow_from: Option<Duration>,
    question: &Question,
) -> Result<Excerpt, ReportError> {
    let history = history.ok_or_else(|| {
        ReportError::Unavailable("it keeps no history, since it runs without --web".to_owned())
    })?;
    let calendar = history.calendar();
    let window = window(question, calendar)?;
    // Events of the current second have no column yet.
    let is_live = !question.parameters.contains_key("until_ms");
    let end = if is_live { i64::MAX } else { window.end_second() };
    let is_within = |at: Monotonic| (window.first_second..end).contains(&second(at));
    let dated = |(at, event): &(Monotonic, Event)| DatedEvent {
        at_ms: calendar.date_of(*at),
        event: event.clone(),
    };
    let (leaders, mut events): (Vec<_>, Vec<_>) = {
        let log = history.events();
        let leaders = log.leaders_at(|at| second(at) < window.first_second);
        let events = log.all().filter(|(at, _)| is_within(*at));
        (leaders.into_iter().map(dated).collect(), events.map(dated).collect())
    };
    let events_left_out = events.drain(..events.len().saturating_sub(EVENTS_SHOWN_MAX)).count();
    let (slow, is_slow_cut) = {
        let all = &history.slow_requests().latest;
        let within = all.iter().filter(|request| is_within(request.ended()));
        let is_cut =
            all.len() == SLOW_REQUESTS_MAX && second(all[0].ended()) >= window.first_second;
        (within.map(|request| DatedRequest::of(request, calendar)).collect(), is_cut)
    };
    let all = history.series();
    let protocol = question.parameters.get("protocol");
    let suffix = protocol.map_or_else(String::new, |protocol| format!(".{protocol}"));
    let own = OF_PROTOCOL.map(|name| (name, all.read(&format!("{name}{suffix}"), window)));
    let series = own.into_iter().chain(OF_NODE.map(|name| (name, all.read(name, window))));
    let protocols = all.names().filter_map(|name| name.strip_prefix("calls."));
    Ok(Excerpt {
        from_ms: calendar.date_of_second(window.first_second),
        step_ms: window.step_s * 1000,
        columns: window.columns,
        series: series.map(|(name, values)| (name, rounded(values))).collect(),
        protocols: protocols.map(str::to_owned).collect(),
        leaders,
        events,
        events_left_out,
        slow,
        is_slow_cut,
        slow_from_ms: slow_from.map(|time| time.as_secs_f64() * 1e3),
    })
}

fn window(question: &Question, calendar: Calendar) -> Result<Window, ReportError> {
    let (day_s, now) = (MINUTES_KEPT * 60, second(calendar.now));
    let span_s = question.optional("span_s")?.unwrap_or(DEFAULT_SPAN_S);
    if !(1..=day_s).contains(&span_s) {
        return Err(ReportError::Invalid(format!("span_s is {span_s}; it can be 1 to {day_s}")));
    }
    let end = question.optional("until_ms")?.map_or(now, |date| calendar.second_of(date).min(now));
    if now.abs_diff(end) > day_s {
        return Err(ReportError::Invalid("nodes keep their history for one day".to_owned()));
    }
    Ok(Window::ending(end, span_s, now))
}

impl DatedRequest {
    fn of(request: &Slow, calendar: Calendar) -> DatedRequest {
        let needs = request.has_names.then_some(["database:*", "write database:*"]);
        DatedRequest {
            at_ms: calendar.date_of(request.ended()),
            took_ms: request.took_ms,
            what: Description { text: request.what.clone(), needs },
            group: request.group,
            stages: request.stages.clone(),
            failure: request.failure.clone(),
        }
    }
}
