//! Words what a repair would do, for a dry run and for the operator's choice.

use crate::database_sizes::Definitions;
use clocks::{GroupId, NodeId};
use node::{NodeHandle, RepairReport};
use sql::stored_tables::{TableIntegrity, table_integrity};
use sql_rows::limits::SHARED_STORAGES;
use sql_rows::{Reader, Span};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::Engine;
use table_tasks::{Forecast, Repair};
use tasks::Host;

pub(super) async fn dry_run(
    node: &NodeHandle,
    repair: &Repair<'_>,
    replicas: &BTreeMap<GroupId, NodeId>,
) -> Result<RepairReport, String> {
    let (engine, leaderless) =
        (node.foresee_revival(replicas).await?, replicas.keys().copied().collect());
    if node.cluster().is_ok_and(|core| core.feature_level() < sql_rows::limits::REPAIR_LEVEL) {
        return Ok(RepairReport::default());
    }
    match repair.forecast(&engine, &leaderless).await.map_err(|error| error.to_string())? {
        Some(forecast) => Ok(describe(repair.host, engine, &forecast).await),
        None => Ok(RepairReport::default()),
    }
}

pub(super) async fn describe(
    host: &dyn Host,
    engine: Arc<dyn Engine>,
    Forecast { findings, healthy_commits, healthy_writes, is_begun }: &Forecast,
) -> RepairReport {
    let (commits, writes) = (findings.discarded_commits, &findings.discarded_writes);
    let (mut done, mut unrepaired) = (Vec::new(), Vec::new());
    if *is_begun {
        done.push("would finish the repair of the tables that was interrupted".to_owned());
    } else if commits > 0 {
        done.push(format!(
            "a transaction is torn, and a rollback would discard at least {commits} commits; \
             {healthy_commits} of them have touched only healthy groups, as far as the logs tell"
        ));
    } else if findings.is_torn {
        unrepaired.push("SQL transactions may stay half applied: no rollback would be made".into());
    } else {
        done.push("the tables are consistent: no commit would be rolled back".to_owned());
    }
    if SHARED_STORAGES.iter().any(|storage| writes.contains_key(storage)) {
        done.push("would discard changes of schemas or roles, and tables they created".to_owned());
    }
    let tables = host.read(move |_| tables_in(&engine)).await.flatten().unwrap_or_default();
    for TableIntegrity { name, storage, .. } in &tables {
        let healthy = healthy_writes.get(storage).unwrap_or(&0);
        done.extend(writes.get(storage).map(|count| {
            format!("would discard {count} row changes in {name}, {healthy} of healthy commits")
        }));
        let rows = Span::prefix(&storage.to_be_bytes());
        if findings.lost_rows.iter().any(|lost| lost.meets(&rows)) {
            unrepaired.push(format!("{name} has lost the rows that had moved to a revived group"));
        }
    }
    RepairReport { done, unrepaired, is_incomplete: false, needs_choice: *healthy_commits > 0 }
}

/// `None` while a change of definitions is undecided. The report then names no table.
fn tables_in(engine: &Arc<dyn Engine>) -> Option<Vec<TableIntegrity>> {
    let groups = cluster::Reader::open(engine).ok()?.groups().ok()?;
    let first = groups.into_values().find(|group| group.kind == sql_rows::CODE)?;
    table_integrity(&(Arc::new(Definitions(Reader::open(engine, first.id).ok()?)) as _)).ok()
}
