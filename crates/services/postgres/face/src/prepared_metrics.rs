//! Metrics of prepared transactions, for the databases whose homes this member has a copy of.

use crate::connection::now_micros;
use node::{MetricFamily, NodeHandle};
use sql_rows::Reader;
use sql_transactions::PreparedRecord;
use store::StoreFailure;

/// A transaction gets a series of its own at this age. Most end long before.
const NAMED_FROM_SECONDS: f64 = 60.0;
/// Most of these series.
const NAMED_MAX: usize = 16;

/// Appends the metrics as Prometheus text.
pub(crate) fn render(node: &NodeHandle, text: &mut String) {
    // A node whose engine fails stops by itself.
    let mut records = records(node).unwrap_or_default();
    records.sort_by_key(|record| record.prepared_at);
    let help = "Prepared transactions that wait for COMMIT PREPARED or ROLLBACK PREPARED.";
    MetricFamily::gauge(text, "quorate_sql_prepared_transactions", help)
        .sample(&[], records.len() as f64);
    let help = "Age of each of the oldest prepared transactions, from one minute on.";
    let mut gauge = MetricFamily::gauge(text, "quorate_sql_prepared_transaction_seconds", help);
    for PreparedRecord { gid, database, prepared_at, .. } in records.iter().take(NAMED_MAX) {
        let seconds = (now_micros() - prepared_at) as f64 / 1e6;
        if seconds >= NAMED_FROM_SECONDS {
            gauge.sample(&[("database", database), ("gid", gid)], seconds);
        }
    }
}

fn records(node: &NodeHandle) -> Result<Vec<PreparedRecord>, StoreFailure> {
    let (groups, mut records) = (node.cluster()?.groups()?, Vec::new());
    let with_rows = groups.values().filter(|group| group.kind == sql_rows::CODE);
    for group in with_rows.filter(|group| node.engine().holds(group.id)) {
        let reader = Reader::open(node.engine(), group.id)?;
        for (name, pledge) in reader.pledges()? {
            if reader.owns(&pledge.record)? {
                // A record that cannot be read is being written or deleted.
                records.extend(PreparedRecord::read(&reader, name, pledge).ok().flatten());
            }
        }
    }
    Ok(records)
}
