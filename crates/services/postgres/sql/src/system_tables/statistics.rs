//! The views of cumulative statistics, summed over all nodes.

use std::collections::BTreeMap;

use sql_transactions::Check;
use sql_types::value::datum::Datum;

use super::relations::size;
use super::{Table, number};
use crate::access::Principal;
use crate::catalog::databases::Databases;
use crate::catalog::{Catalog, Relation};
use crate::context::{Context, UNIX_EPOCH_MICROS};
use crate::outcome::Result;
use crate::statistics::{RelationCounts, Report, StatisticsRequest};

/// Of `pg_stat_user_tables`.
pub(super) fn tables(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    let report = context.gather(StatisticsRequest::Relations { database: catalog.database })?;
    let snapshot = context.transaction()?.snapshot();
    snapshot.check_thread(None)?;
    for relation in catalog.relations.values().filter(|relation| relation.has_rows()) {
        let (own, mut indexes) = (counts_of(&report, relation.oid), RelationCounts::default());
        relation.indexes.iter().for_each(|index| indexes.add(&counts_of(&report, index.oid)));
        let if_indexed = |it| if relation.indexes.is_empty() { Datum::Null } else { count(it) };
        let counts = [
            ("seq_scan", count(own.scans)),
            ("seq_tup_read", count(own.read)),
            ("idx_scan", if_indexed(indexes.scans)),
            ("idx_tup_fetch", if_indexed(indexes.fetched)),
            ("n_tup_ins", count(own.inserted)),
            ("n_tup_upd", count(own.updated)),
            ("n_tup_del", count(own.deleted)),
            ("n_live_tup", count(size(&*snapshot, relation).map_or(0, |size| size.rows))),
        ];
        table.add(&[&names(catalog, relation)[..], &counts].concat());
    }
    Ok(())
}

/// Of `pg_stat_user_indexes`.
pub(super) fn indexes(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    let report = context.gather(StatisticsRequest::Relations { database: catalog.database })?;
    for relation in catalog.relations.values().filter(|relation| relation.partitioning.is_none()) {
        for index in &relation.indexes {
            let own = counts_of(&report, index.oid);
            let counts = [
                ("indexrelid", number(index.oid)),
                ("indexrelname", Datum::text(&index.name)),
                ("idx_scan", count(own.scans)),
                ("idx_tup_read", count(own.read)),
                ("idx_tup_fetch", count(own.fetched)),
            ];
            table.add(&[&names(catalog, relation)[..], &counts].concat());
        }
    }
    Ok(())
}

/// Of `pg_stat_database`.
pub(super) fn databases(context: &mut Context, table: &mut Table) -> Result<()> {
    let report = context.gather(StatisticsRequest::Databases)?;
    for (oid, name) in Databases::load(context.transaction()?, Check::Never)?.all() {
        let (own, reset_at) = report.databases.get(&oid).copied().unwrap_or_default();
        table.add(&[
            ("datid", number(oid)),
            ("datname", Datum::text(name)),
            ("numbackends", Datum::Int(i32::try_from(own.connected).unwrap_or(i32::MAX).into())),
            ("xact_commit", count(own.commits)),
            ("xact_rollback", count(own.rollbacks)),
            ("tup_returned", count(own.rows.read)),
            ("tup_fetched", count(own.rows.fetched)),
            ("tup_inserted", count(own.rows.inserted)),
            ("tup_updated", count(own.rows.updated)),
            ("tup_deleted", count(own.rows.deleted)),
            ("deadlocks", count(own.deadlocks)),
            ("active_time", millis(own.active_micros as f64)),
            ("sessions", count(own.sessions)),
            ("stats_reset", time(reset_at.max(report.since))),
        ]);
    }
    Ok(())
}

/// Of `pg_stat_database_conflicts`. No query is cancelled for a replay, so all counters are 0.
pub(super) fn conflicts(context: &mut Context, table: &mut Table) -> Result<()> {
    for (oid, name) in Databases::load(context.transaction()?, Check::Never)?.all() {
        table.add(&[("datid", number(oid)), ("datname", Datum::text(name))]);
    }
    Ok(())
}

/// Of `pg_stat_statements`. As in PostgreSQL, only the text and the id of other roles are hidden.
pub(super) fn statements(context: &mut Context, table: &mut Table) -> Result<()> {
    let report = context.gather(StatisticsRequest::Statements)?;
    let mut roles = BTreeMap::new();
    for (key, text, own) in &report.statements {
        if !roles.contains_key(&key.role) {
            let sees = |role: &Principal| role.reads_all_statistics() || role.name == *key.role;
            roles
                .insert(&key.role, (context.holds_for_all(sees)?, context.roles()?.oid(&key.role)));
        }
        let (is_seen, role) = roles[&key.role];
        table.add(&[
            ("userid", number(role)),
            ("dbid", number(key.database)),
            ("toplevel", Datum::Bool(true)),
            ("queryid", if is_seen { Datum::Int(key.query_id) } else { Datum::Null }),
            ("query", Datum::text(if is_seen { text } else { "<insufficient privilege>" })),
            ("calls", count(own.calls)),
            ("total_exec_time", millis(own.total as f64)),
            ("min_exec_time", millis(own.shortest as f64)),
            ("max_exec_time", millis(own.longest as f64)),
            ("mean_exec_time", millis(own.mean())),
            ("stddev_exec_time", millis(own.deviation())),
            ("rows", count(own.rows)),
        ]);
    }
    Ok(())
}

/// Of `pg_stat_statements_info`.
pub(super) fn statements_info(context: &mut Context, table: &mut Table) -> Result<()> {
    let report = context.gather(StatisticsRequest::Statements)?;
    table.add(&[("dealloc", count(report.evictions)), ("stats_reset", time(report.since))]);
    Ok(())
}

fn counts_of(report: &Report, oid: u32) -> RelationCounts {
    report.relations.get(&oid).copied().unwrap_or_default()
}

fn names(catalog: &Catalog, relation: &Relation) -> [(&'static str, Datum); 3] {
    [
        ("relid", number(relation.oid)),
        ("schemaname", Datum::text(catalog.schema_name(relation.schema))),
        ("relname", Datum::text(&relation.name)),
    ]
}

fn count(number: u64) -> Datum {
    Datum::Int(i64::try_from(number).unwrap_or(i64::MAX))
}

fn millis(micros: f64) -> Datum {
    Datum::Float(micros / 1e3)
}

fn time(since_1970: i64) -> Datum {
    Datum::Int(since_1970.saturating_sub(UNIX_EPOCH_MICROS))
}
