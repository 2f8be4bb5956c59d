//! What the sessions do, and what statements have cost.

use sql_types::value::data_type::{DataType, oid};
use sql_types::value::date_time::{MICROS_PER_DAY, UNIX_EPOCH_DAYS};
use sql_types::value::datum::Datum;
use sql_types::value::numeric::Numeric;
use sql_types::value::text_form::input;

use super::{Table, number};
use crate::activity::Encryption;
use crate::catalog::databases::Databases;
use crate::context::Context;
use crate::outcome::Result;

pub(super) fn time(since_1970: i64) -> Datum {
    Datum::Int(since_1970 - UNIX_EPOCH_DAYS * MICROS_PER_DAY)
}

/// Of `pg_stat_activity`.
pub(super) fn sessions(context: &mut Context, table: &mut Table) -> Result<()> {
    let activity = context.cluster_activity()?;
    let databases = Databases::load(context.transaction()?, sql_transactions::Check::Never)?;
    let waits: Vec<_> = activity.locks.iter().filter(|lock| !lock.is_granted).collect();
    for session in context.concealed(activity.sessions.clone()) {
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
        values.extend(databases.named(&session.database).map(|oid| ("datid", number(oid))));
        values.push(("usesysid", number(context.roles.known.oid(&session.user))));
        if let Some(client) = session.client {
            let address =
                input(&client.ip().to_string(), DataType::plain(oid::INET), &context.forms())?;
            values.push(("client_addr", address));
            values.push(("client_port", Datum::Int(i64::from(client.port()))));
        }
        values.extend(session.transaction_since.map(|since| ("xact_start", time(since))));
        values.extend(session.statement_since.map(|since| ("query_start", time(since))));
        let wanted = waits.iter().find(|lock| lock.session == session.number);
        if session.waits || wanted.is_some() {
            let event = wanted.map_or("relation", |lock| super::locks::wait_event(lock));
            values.push(("wait_event_type", Datum::text("Lock")));
            values.push(("wait_event", Datum::text(event)));
        }
        table.add(&values);
    }
    Ok(())
}

/// Of `pg_stat_ssl`. As in PostgreSQL, a hidden session has no row.
pub(super) fn encryption(context: &mut Context, table: &mut Table) -> Result<()> {
    let activity = context.cluster_activity()?;
    for session in context.concealed(activity.sessions.clone()) {
        let pid = ("pid", Datum::Int(i64::from(session.process_id)));
        let text = |text: &str| if text.is_empty() { Datum::Null } else { Datum::text(text) };
        match &session.encryption {
            Encryption::Unknown => {}
            Encryption::Plain => table.add(&[pid, ("ssl", Datum::Bool(false))]),
            Encryption::Tls(tls) => {
                let serial = Numeric::parse(&tls.client_serial).transpose()?.map(Box::new);
                table.add(&[
                    pid,
                    ("ssl", Datum::Bool(true)),
                    ("version", text(&tls.version)),
                    ("cipher", text(&tls.cipher)),
                    ("bits", Datum::Int(i64::from(tls.bits))),
                    ("client_dn", text(&tls.client_dn)),
                    ("client_serial", serial.map_or(Datum::Null, Datum::Numeric)),
                    ("issuer_dn", text(&tls.issuer_dn)),
                ]);
            }
        }
    }
    Ok(())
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
