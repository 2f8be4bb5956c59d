//! Metrics of tables: this member's sessions, and the messages of the outbox that wait or
//! have failed.

use crate::connection::now_micros;
use crate::front_end::Shared;
use clocks::GroupId;
use node::{MetricFamily, NodeHandle, monotonic_now};
use outbox::{DeadLetter, Lane, LaneWatch, WaitingEffects};
use sql::Activity;
use std::sync::{Mutex, PoisonError};
use store::StoreFailure;

/// The states that sessions are counted in.
const STATES: [&str; 4] = ["active", "idle", "idle in transaction", "waiting"];

/// Follows the lanes of the outbox.
pub(crate) struct OutboxWatch(Mutex<[(Lane, LaneWatch); Lane::ALL.len()]>);

impl Default for OutboxWatch {
    fn default() -> OutboxWatch {
        OutboxWatch(Mutex::new(Lane::ALL.map(|lane| (lane, LaneWatch::new(lane)))))
    }
}

impl OutboxWatch {
    /// What waits, by its target. Empty at a member without a copy of the outbox.
    pub(crate) fn look(
        &self,
        node: &NodeHandle,
    ) -> Result<Vec<(&'static str, WaitingEffects)>, StoreFailure> {
        let Some(first) = local_outbox(node)? else { return Ok(Vec::new()) };
        let mut lanes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Under the lock, so that no look has an older state than the one before.
        let (reader, now) = (sql_rows::Reader::open(node.engine(), first)?, monotonic_now());
        lanes
            .iter_mut()
            .map(|(lane, watch)| Ok((target(*lane), watch.look(&reader, now)?)))
            .collect()
    }
}

/// The group with the outbox, if this member has a copy of it.
fn local_outbox(node: &NodeHandle) -> Result<Option<GroupId>, StoreFailure> {
    let groups = node.cluster()?.groups()?;
    let first = groups.values().find(|group| group.kind == sql_rows::CODE).map(|group| group.id);
    Ok(first.filter(|first| node.engine().holds(*first)))
}

/// How many dead letters all databases have. `None` at a member without a copy of the outbox.
pub(crate) fn dead_letters(node: &NodeHandle) -> Result<Option<u64>, StoreFailure> {
    let count = |first| DeadLetter::count(&sql_rows::Reader::open(node.engine(), first)?);
    local_outbox(node)?.map(count).transpose()
}

fn target(lane: Lane) -> &'static str {
    match lane {
        Lane::Topics => "topics",
        Lane::Keyspace => "keys",
        Lane::Workflows => "workflows",
        Lane::Feeds => "feeds",
    }
}

/// One of [`STATES`].
pub(crate) fn state_of(session: &Activity) -> &'static str {
    if session.waits {
        return "waiting";
    }
    // A failed transaction is open too.
    if session.state.starts_with("idle in") { "idle in transaction" } else { session.state }
}

/// Appends the metrics as Prometheus text.
pub(crate) fn render(node: &NodeHandle, shared: &Shared, text: &mut String) {
    let sessions = shared.sessions.activity();
    let mut gauge = MetricFamily::gauge(text, "quorate_sql_sessions", "Sessions of this node.");
    for state in STATES {
        let count = sessions.iter().filter(|session| state_of(session) == state).count();
        gauge.sample(&[("state", state)], count as f64);
    }
    let oldest = sessions.iter().filter_map(|session| session.transaction_since).min();
    let micros = oldest.map_or(0, |since| (now_micros() - since).max(0));
    let help = "Age of the oldest transaction that is open at this node.";
    MetricFamily::gauge(text, "quorate_sql_oldest_transaction_seconds", help)
        .sample(&[], micros as f64 / 1e6);
    let help = "Size of the temporary files of large transactions and queries.";
    MetricFamily::gauge(text, "quorate_sql_temporary_bytes", help)
        .sample(&[], node.temporary_bytes() as f64);

    // A node whose engine fails stops by itself.
    let effects = shared.outbox.look(node).unwrap_or_default();
    let help = "Outbox messages of committed transactions that are not delivered yet.";
    let mut gauge = MetricFamily::gauge(text, "quorate_effects_waiting", help);
    for (target, waiting) in &effects {
        gauge.sample(&[("target", target)], waiting.count as f64);
    }
    let help = "How long this node has seen one of them wait.";
    let mut gauge = MetricFamily::gauge(text, "quorate_effects_oldest_seconds", help);
    for (target, waiting) in &effects {
        gauge.sample(&[("target", target)], waiting.oldest.as_secs_f64());
    }
    render_failures(node, shared, text);
    crate::prepared_metrics::render(node, text);
    crate::slot_reports::render(&shared.tables, text);
}

fn render_failures(node: &NodeHandle, shared: &Shared, text: &mut String) {
    let help = "Undeliverable outbox messages that wait to be retried or discarded.";
    let mut gauge = MetricFamily::gauge(text, "quorate_effects_dead_letters", help);
    if let Ok(Some(count)) = dead_letters(node) {
        gauge.sample(&[], count as f64);
    }
    let name = "quorate_effects_failed_total";
    let help = "Outbox messages that this node could not deliver.";
    let mut counter = MetricFamily::counter(text, name, help);
    // The keyspace refuses no message permanently.
    for lane in [Lane::Topics, Lane::Workflows, Lane::Feeds] {
        let (target, counts) = (target(lane), shared.tables.undelivered().of(lane));
        for (outcome, count) in [("dead_letter", counts.dead_letters), ("dropped", counts.dropped)]
        {
            counter.sample(&[("target", target), ("outcome", outcome)], count);
        }
    }
}
