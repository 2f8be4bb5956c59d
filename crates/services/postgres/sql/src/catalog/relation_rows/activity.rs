//! What the sessions of the node do, and what statements have cost there.

use sql_types::value::date_time::{MICROS_PER_DAY, UNIX_EPOCH_DAYS};
use sql_types::value::datum::Datum;

use super::{Table, number};
use crate::catalog::Catalog;
use crate::context::Context;
use crate::locks::Strength;

fn time(since_1970: i64) -> Datum {
    Datum::Int(since_1970 - UNIX_EPOCH_DAYS * MICROS_PER_DAY)
}

/// Of `pg_stat_activity`.
pub(super) fn sessions(context: &Context, catalog: &Catalog, table: &mut Table) {
    for session in context.activity() {
        let mut values = vec![
            ("datname", Datum::text(&session.database)),
            ("pid", Datum::Int(i64::from(session.process_id))),
            ("usename", Datum::text(&session.user)),
            ("application_name", Datum::text(&session.application)),
            ("backend_start", time(session.connected_at)),
            ("state_change", time(session.changed_at)),
            ("state", Datum::text(session.state)),
            ("query", Datum::text(&*session.text)),
            ("backend_type", Datum::text("client backend")),
        ];
        if session.database == context.database {
            values.push(("datid", number(catalog.database)));
        }
        values.push(("usesysid", number(context.roles.known.oid(&session.user))));
        if let Some(client) = session.client {
            values.push(("client_addr", Datum::text(client.ip().to_string())));
            values.push(("client_port", Datum::Int(i64::from(client.port()))));
        }
        values.extend(session.transaction_since.map(|since| ("xact_start", time(since))));
        values.extend(session.statement_since.map(|since| ("query_start", time(since))));
        if session.waits {
            values.push(("wait_event_type", Datum::text("Lock")));
        }
        table.add(&values);
    }
}

/// Of `quorate_progress`: the sessions that are in a long phase, or have temporary files.
pub(super) fn progress(context: &Context, table: &mut Table) {
    for session in context.activity() {
        let Some(progress) = &session.progress else { continue };
        let (phase, bytes) = (progress.phase(), progress.temporary_bytes());
        if phase.is_some() || bytes > 0 {
            table.add(&[
                ("pid", Datum::Int(i64::from(session.process_id))),
                ("phase", phase.map_or(Datum::Null, |phase| Datum::text(phase.name()))),
                ("rows_done", count(progress.rows())),
                ("scratch_bytes", count(bytes)),
            ]);
        }
    }
}

/// Of `pg_locks`: the advisory locks that the sessions of this node hold.
pub(super) fn locks(context: &Context, catalog: &Catalog, table: &mut Table) {
    for session in context.activity() {
        for (numbers, strength) in context.advisory_locks_of(session.process_id, &session.database)
        {
            let (high, low, kind) = match numbers[..] {
                [whole] => (whole >> 32, whole, 1),
                [first, second] => (first, second, 2),
                _ => continue,
            };
            let mode = if strength == Strength::Exclusive { "ExclusiveLock" } else { "ShareLock" };
            let mut values = vec![
                ("locktype", Datum::text("advisory")),
                ("classid", number(high as u32)),
                ("objid", number(low as u32)),
                ("objsubid", Datum::Int(kind)),
                ("pid", Datum::Int(i64::from(session.process_id))),
                ("mode", Datum::text(mode)),
                ("granted", Datum::Bool(true)),
                ("fastpath", Datum::Bool(false)),
            ];
            if session.database == context.database {
                values.push(("database", number(catalog.database)));
            }
            table.add(&values);
        }
    }
}

/// Of `quorate_statements`.
pub(super) fn statements(context: &Context, table: &mut Table) {
    for cost in context.statement_costs() {
        table.add(&[
            ("query", Datum::text(&*cost.text)),
            ("calls", count(cost.calls)),
            ("errors", count(cost.failed)),
            ("total_ms", Datum::Float(cost.millis)),
            ("mean_ms", Datum::Float(cost.millis / cost.calls.max(1) as f64)),
            ("max_ms", Datum::Float(cost.longest_millis)),
        ]);
    }
}

fn count(number: u64) -> Datum {
    Datum::Int(i64::try_from(number).unwrap_or(i64::MAX))
}
