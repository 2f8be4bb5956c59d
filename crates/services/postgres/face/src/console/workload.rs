//! What one member's clients do with tables: statements, sessions, and effects that wait. All
//! viewers share these answers, and the page sums them up over members.

use crate::connection::now_micros;
use crate::front_end::Shared;
use crate::session_calls;
use crate::table_metrics::{dead_letters, state_of};
use node::data_page::{first_rows, read_apart, unavailable};
use node::{NodeHandle, ReportError};
use serde_json::{Value, json};
use sql::{Activity, ClusterActivity, StatementCost};
use sql_transactions::is_advisory;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The most expensive statements, and the sessions that have been busy longest.
const STATEMENTS_MAX: usize = 100;
const SESSIONS_MAX: usize = 100;
/// Of one text, and of each list as JSON.
const TEXT_BYTES: usize = 2 << 10;
const LIST_BYTES: usize = 512 << 10;
/// Effects that wait for so long are a finding.
const LATE_DELIVERY: Duration = Duration::from_secs(4);

/// The rights to see what other users do. `pg_stat_activity` needs the second, and a connection.
const ADMINISTRATOR: [&str; 2] = ["database:*", "write database:*"];

/// Answers `sql`.
pub(super) async fn report(node: NodeHandle, shared: Arc<Shared>) -> Result<Value, ReportError> {
    let waits = match shared.locks.show(&shared.tables, |_| false).is_empty() {
        true => ClusterActivity::default(),
        false => session_calls::collect(&node, &shared).await,
    };
    read_apart(move || of_member(&node, &shared, &waits)).await
}

fn of_member(
    node: &NodeHandle,
    shared: &Shared,
    waits: &ClusterActivity,
) -> Result<Value, ReportError> {
    let costs = shared.costs.all();
    let (top, _) = first_rows(costs.iter().take(STATEMENTS_MAX).map(statement), LIST_BYTES);
    let statements = json!({
        "is_cut": top.len() < costs.len(),
        "top": top,
        "calls": costs.iter().map(|cost| cost.calls).sum::<u64>(),
        "errors": costs.iter().map(|cost| cost.failed).sum::<u64>(),
        "total_ms": costs.iter().map(|cost| cost.millis).sum::<f64>(),
        "needs": ADMINISTRATOR,
    });

    let (mut busy, now) = (shared.sessions.activity(), now_micros());
    let mut counts: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for session in &busy {
        *counts.entry((&session.user, state_of(session))).or_default() += 1;
    }
    let counts = counts.into_iter().map(|((user, state), count)| {
        json!({ "state": state, "count": count, "owner": user, "needs": ADMINISTRATOR })
    });
    let (counts, _) = first_rows(counts, LIST_BYTES);
    // An advisory lock outlasts the transaction.
    let advisory = shared.locks.show(&shared.tables, |key| is_advisory(key));
    let locking: BTreeSet<u64> = advisory.iter().map(|lock| lock.session).collect();
    busy.retain(|session| state_of(session) != "idle" || locking.contains(&session.number));
    busy.sort_by_key(|session| (state_of(session) == "idle", busy_since(session)));
    let shown = |one: &Activity| session(one, &waits.blockers(one.number), now);
    let sessions = busy.iter().take(SESSIONS_MAX).map(shown);
    let (sessions, _) = first_rows(sessions, LIST_BYTES);

    let addresses = node.cluster().and_then(|core| core.addresses(node.member_id()));
    let own = addresses.map_err(unavailable)?.into_iter().find(|own| own.face == "postgres");
    let address = own.map(|own| own.address);
    Ok(json!({
        "statements": statements,
        "counts": counts,
        "sessions": sessions,
        "address": address,
    }))
}

/// Answers `tables.findings`: effects that are late, and dead letters.
pub(super) fn deliveries(node: &NodeHandle, shared: &Shared) -> Result<Value, ReportError> {
    let lanes = shared.outbox.look(node).map_err(unavailable)?;
    let late = lanes.iter().filter(|(_, waiting)| waiting.oldest >= LATE_DELIVERY);
    let findings = late.map(|(target, waiting)| {
        let (count, seconds) = (waiting.count, waiting.oldest.as_secs());
        let messages = if count == 1 { "message waits" } else { "messages wait" };
        json!({
            "tone": "warn",
            "subject": "Outbox",
            "cause": format!("{count} {messages} for {target}, the oldest for {seconds} s or more"),
            "remedy": format!("Check that the Raft groups of {target} have leaders and space."),
        })
    });
    let failed = dead_letters(node).map_err(unavailable)?.filter(|count| *count > 0).map(|count| {
        let messages = if count == 1 { "message" } else { "messages" };
        json!({
            "tone": "warn",
            "subject": "Dead letters",
            "cause": format!("{count} outbox {messages} could not be delivered"),
            "remedy": "Read the view quorate_dead_letters, then retry or discard them.",
        })
    });
    Ok(json!({ "findings": findings.chain(failed).collect::<Vec<_>>() }))
}

fn shortened(text: &str) -> String {
    let end = text.floor_char_boundary(TEXT_BYTES);
    if end < text.len() { format!("{}…", &text[..end]) } else { text.to_owned() }
}

fn statement(cost: &StatementCost) -> Value {
    json!({
        "text": shortened(&cost.text),
        "calls": cost.calls,
        "errors": cost.failed,
        "total_ms": cost.millis,
        "max_ms": cost.longest_millis,
    })
}

fn busy_since(session: &Activity) -> i64 {
    session.transaction_since.unwrap_or(session.changed_at)
}

fn session(session: &Activity, blockers: &[i32], now: i64) -> Value {
    let age_ms = |since: i64| (now - since).max(0) / 1000;
    json!({
        "pid": session.process_id,
        "user": shortened(&session.user),
        "database": session.database,
        "application": shortened(&session.application),
        "state": state_of(session),
        "state_ms": age_ms(session.changed_at),
        "transaction_ms": if state_of(session) == "idle" { 0 } else { age_ms(busy_since(session)) },
        "blocked_by": blockers,
        "text": shortened(&session.text),
        "owner": session.user,
        "needs": ADMINISTRATOR,
    })
}
