//! What metrics and `quorate status` say of replication slots. Each member reports the slots of
//! the change logs whose groups it leads.

use node::{MetricFamily, SlotReport};
use sql_replication::SlotState;
use table_tasks::Tables;

/// Appends the metrics as Prometheus text.
pub(crate) fn render(tables: &Tables, text: &mut String) {
    let slots = tables.led_slots();
    let mut gauge = |name, help, value: fn(&SlotState) -> u64| {
        let mut family = MetricFamily::gauge(text, name, help);
        for slot in &slots {
            family.sample(
                &[("database", &slot.database_name), ("slot", &slot.name)],
                value(slot) as f64,
            );
        }
    };
    let help = "Bytes of changes that a replication slot has not confirmed.";
    gauge("quorate_sql_slot_retained_bytes", help, |slot| slot.retained_bytes);
    let help = "Bytes beyond which a replication slot is lost: max_slot_wal_keep_size.";
    gauge("quorate_sql_slot_limit_bytes", help, |slot| slot.limit_bytes);
    let help = "Whether a replication slot has a reader.";
    gauge("quorate_sql_slot_active", help, |slot| slot.reader.is_some().into());
    let help = "Whether a replication slot has lost changes, and cannot be read any more.";
    gauge("quorate_sql_slot_lost", help, |slot| slot.loss.is_some().into());
}

pub(crate) fn reports(tables: &Tables) -> Vec<SlotReport> {
    let report = |slot: SlotState| SlotReport {
        name: slot.name,
        database: slot.database_name,
        has_reader: slot.reader.is_some(),
        retained_bytes: slot.retained_bytes,
        limit_bytes: slot.limit_bytes,
        loss: slot.loss.map(|loss| loss.to_string()),
    };
    tables.led_slots().into_iter().map(report).collect()
}
