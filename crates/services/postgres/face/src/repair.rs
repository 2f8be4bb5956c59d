//! Repairs the tables after `quorate revive`, and words the report. Not here: the rollback
//! (`table_tasks::Repair`).
//!
//! Where transactions stay half applied, rows are the truth: indexes are rebuilt from them, and
//! violated constraints are left to the operator.

mod forecast;

use crate::front_end::Shared;
use crate::session_calls;
use clocks::GroupId;
use node::archive::entries;
use node::{NodeHandle, Pending, RepairReport, RepairRequest};
use sql::stored_tables::{
    PieceCheck, Rebuild, ReferenceCheck, TableIntegrity, Unread, table_integrity, unused_storages,
};
use sql::{DataRow, Error, Request, Session};
use sql_rows::Span;
use sql_rows::limits::SHARED_STORAGES;
use sql_tasks::OwnSession;
use sql_transactions::RowSnapshot;
use std::sync::{Arc, PoisonError};
use store::ToApply;
use table_tasks::{Findings, LastWaitReason, Repair, RepairError, RepairOptions, TornTransactions};
use tasks::SharedHost;

/// How often a read or a statement is tried that meets other transactions.
const ATTEMPTS: usize = 20;

pub(crate) async fn run(
    node: NodeHandle,
    shared: Arc<Shared>,
    request: RepairRequest,
) -> Result<RepairReport, String> {
    let _alone = shared.repairing.lock().await;
    let host: SharedHost = Arc::new(node.clone());
    let end_sessions = || -> Pending<Result<(), RepairError>> {
        let (host, shared) = (Arc::clone(&host), Arc::clone(&shared));
        Box::pin(async move {
            let silent = |name| RepairError::Because(format!("{name} does not answer"));
            session_calls::end_all(&*host, &shared).await.map_err(silent)
        })
    };
    let read_log = |group: GroupId, from| -> Pending<Vec<ToApply>> {
        let host = Arc::clone(&host);
        Box::pin(async move {
            let Some(leader) = host.leader(group) else { return Vec::new() };
            entries::inspect(&*host, leader, group.0, from).await.unwrap_or_default()
        })
    };
    let torn = match (request.keeps_commits, request.spares_healthy_commits) {
        (true, _) => TornTransactions::Keep,
        (false, true) => TornTransactions::Ask,
        (false, false) => TornTransactions::RollBack,
    };
    let repair = Repair {
        host: &*host,
        options: RepairOptions { torn, lost: request.lost },
        unused_storages,
        catalog: Some(sql_tasks::DATABASES),
        end_sessions: &end_sessions,
        read_log: &read_log,
    };
    let unfinished = |error: RepairError| error.to_string();
    if request.acknowledges {
        return repair.acknowledge().await.map(|()| RepairReport::default()).map_err(unfinished);
    }
    if let Some(replicas) = request.dry_run {
        return forecast::dry_run(&node, &repair, &replicas).await;
    }
    let findings = match repair.run().await {
        Ok(Some(findings)) => findings,
        Ok(None) => return Ok(RepairReport::default()),
        Err(RepairError::NeedsChoice(found)) => {
            return Ok(forecast::describe(&*host, host.engine(), &found).await);
        }
        Err(error) => return Err(unfinished(error)),
    };
    let tables = read(&host, &shared, table_integrity).await?;
    let mut check =
        Check { node: &node, host: &host, shared: &shared, report: describe(&findings, &tables) };
    if findings.has_old_sequences {
        for table in &tables {
            check.advance_sequences(table).await;
        }
    }
    if findings.is_torn {
        for table in &tables {
            if table.is_spread || findings.has_lost_moves {
                check.rebuild_indexes(table).await;
            }
        }
        for table in &tables {
            check.check_references(table).await;
            check.check_pieces(table).await;
        }
    }
    Ok(check.report)
}

/// Reads from a new snapshot, and waits for the transactions that it meets.
async fn read<T: Send + 'static>(
    host: &SharedHost,
    shared: &Shared,
    read: impl Fn(&Arc<dyn RowSnapshot>) -> Result<T, Unread> + Clone + Send + 'static,
) -> Result<T, String> {
    let met = LastWaitReason::default();
    let snapshot: Arc<dyn RowSnapshot> = Arc::new(shared.tables.read(host, &met).await?);
    for _ in 0..ATTEMPTS {
        let (snapshot, read) = (Arc::clone(&snapshot), read.clone());
        match host.read(move |_| read(&snapshot)).await.ok_or("the node stops")? {
            Ok(found) => return Ok(found),
            Err(Unread::Failed(error)) => return Err(error.message.clone()),
            Err(Unread::Unsettled) => {}
        }
        let wait_reason = met.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(wait_reason) = wait_reason {
            shared.tables.settle(&**host, wait_reason).await?;
        }
    }
    Err("the tables cannot be read now".to_owned())
}

fn describe(findings: &Findings, tables: &[TableIntegrity]) -> RepairReport {
    let (mut done, mut unrepaired) = (Vec::new(), Vec::new());
    let (commits, writes) = (findings.discarded_commits, &findings.discarded_writes);
    if commits > 0 {
        done.push(format!(
            "rolled the tables back to their last consistent state, which discards at least \
             {commits} commits; their outbox messages and changefeed records are still delivered"
        ));
    } else if !findings.is_torn {
        done.push("the tables are consistent: no commit had to be rolled back".to_owned());
    }
    if SHARED_STORAGES.iter().any(|storage| writes.contains_key(storage)) {
        done.push("discarded changes of schemas or roles, and tables that they created".to_owned());
    }
    if findings.is_torn {
        unrepaired.push(
            "SQL transactions may be half applied: no rollback was made, since the old row \
             versions are gone or --keep-commits was given"
                .to_owned(),
        );
    }
    for TableIntegrity { name, storage, .. } in tables {
        done.extend(
            writes.get(storage).map(|count| format!("discarded {count} row changes in {name}")),
        );
        let rows = Span::prefix(&storage.to_be_bytes());
        if findings.lost_rows.iter().any(|lost| lost.meets(&rows)) {
            unrepaired.push(format!("{name} has lost the rows that had moved to a revived group"));
        }
    }
    RepairReport { done, unrepaired, ..RepairReport::default() }
}

struct Check<'a> {
    node: &'a NodeHandle,
    host: &'a SharedHost,
    shared: &'a Shared,
    report: RepairReport,
}

impl Check<'_> {
    async fn advance_sequences(&mut self, table: &TableIntegrity) {
        for Rebuild { name, request } in &table.sequences {
            let sequence = format!("sequence {name} of {}", table.name);
            match self.execute(table, request).await {
                Ok(row) => self.report.done.extend(row.map(|_| format!("advanced {sequence}"))),
                Err(error) => self.on_failure(&format!("{sequence} is not checked"), &error),
            }
        }
    }

    async fn rebuild_indexes(&mut self, table: &TableIntegrity) {
        for Rebuild { name, request } in &table.rebuilds {
            let index = format!("index {name} of {}", table.name);
            match self.execute(table, request).await {
                Ok(_) => self.report.done.push(format!("rebuilt {index}")),
                Err(error) => self.on_failure(&format!("{index} is not rebuilt"), &error),
            }
        }
        self.report.done.dedup();
    }

    async fn check_references(&mut self, table: &TableIntegrity) {
        for ReferenceCheck { name, violations } in &table.references {
            let key = format!("foreign key {name} of {}", table.name);
            let text = format!("select count(*) {violations} having count(*) > 0");
            match self.execute(table, &Request::Query { text }).await {
                Ok(None) => {}
                Ok(Some(row)) => {
                    let count =
                        String::from_utf8_lossy(row.values().flatten().next().unwrap_or(b"some"));
                    let line = format!("{count} rows violate {key}: select * {violations}");
                    self.report.unrepaired.push(line);
                }
                Err(error) => self.on_failure(&format!("{key} is not checked"), &error),
            }
        }
    }

    async fn check_pieces(&mut self, table: &TableIntegrity) {
        let (name, mut check) = (&table.name, PieceCheck::new(table.storage));
        while !check.is_done() {
            match read(self.host, self.shared, move |snapshot| check.step(snapshot)).await {
                Ok(next) => check = next,
                Err(why) => {
                    self.report
                        .unrepaired
                        .push(format!("large values of {name} are not checked: {why}"));
                    self.report.is_incomplete = true;
                    return;
                }
            }
        }
        let PieceCheck { missing, orphaned, .. } = check;
        if missing + orphaned > 0 {
            self.report.unrepaired.push(format!(
                "{name} lacks {missing} pieces of large values, and has {orphaned} without a row"
            ));
        }
    }

    fn on_failure(&mut self, what: &str, error: &Error) {
        let detail = error.detail.as_ref().map(|detail| format!(": {detail}")).unwrap_or_default();
        self.report.unrepaired.push(format!("{what}: {}{detail}", error.message));
        self.report.is_incomplete = true;
    }

    async fn execute(
        &self,
        table: &TableIntegrity,
        request: &Request,
    ) -> Result<Option<DataRow>, Error> {
        let Shared { tables, locks, catalogs, .. } = self.shared;
        let equip = |session: &mut Session| self.shared.equip(self.node, session);
        let session = OwnSession { host: self.host, tables, locks, catalogs, equip: &equip };
        let mut attempts = 1..ATTEMPTS;
        loop {
            match session.run(table.database, &[], request.clone()).await {
                Err(error)
                    if error.code == sql::state::SERIALIZATION_FAILURE
                        && attempts.next().is_some() => {}
                result => return result,
            }
        }
    }
}
