//! Service Repair: lets each service make its groups agree after some of them were revived.

mod foreseen_state;

use crate::{NodeHandle, Pending};
use clocks::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// A service's repair. It does nothing unless one is due, and can be repeated after an error.
pub(crate) type Repairer =
    Box<dyn Fn(NodeHandle, RepairRequest) -> Pending<Result<RepairReport, String>> + Send + Sync>;

#[derive(Clone, Debug, Default)]
pub struct RepairRequest {
    /// Nothing is rolled back, even if transactions stay half applied.
    pub keeps_commits: bool,
    /// Groups without any replica.
    pub lost: BTreeSet<GroupId>,
    /// The operator has the report of the last repair, so it need not be kept.
    pub acknowledges: bool,
    /// The repair stops before it discards a commit that has touched no revived group.
    pub spares_healthy_commits: bool,
    /// Nothing is changed. The report says what the repair would do after these groups were revived
    /// at these members.
    pub dry_run: Option<BTreeMap<GroupId, NodeId>>,
}

/// Sentences for the operator. Empty if no repair was due.
#[derive(Clone, Debug, Default)]
pub struct RepairReport {
    pub done: Vec<String>,
    pub unrepaired: Vec<String>,
    /// A step has failed, and the next repair is to try it again.
    pub is_incomplete: bool,
    /// A rollback would discard commits of healthy groups, and was not made.
    pub needs_choice: bool,
}

impl NodeHandle {
    /// Runs the repairs of all services, and logs their reports.
    ///
    /// # Errors
    /// One sentence: why a repair has stopped.
    pub async fn repair_services(&self, request: RepairRequest) -> Result<RepairReport, String> {
        let mut all = RepairReport::default();
        for service in self.shared.services.iter() {
            let Some(repair) = &service.repair else { continue };
            let report = repair(self.clone(), request.clone()).await;
            let report = report
                .map_err(|why| format!("the repair of {} has stopped: {why}", service.name))
                .inspect_err(|why| tracing::warn!("{why}"))?;
            if request.dry_run.is_none() {
                report.done.iter().for_each(|line| tracing::warn!("after a revive: {line}"));
                report.unrepaired.iter().for_each(|line| tracing::warn!("not repaired: {line}"));
            }
            all.needs_choice |= report.needs_choice;
            all.done.extend(report.done);
            all.unrepaired.extend(report.unrepaired);
            all.is_incomplete |= report.is_incomplete;
        }
        Ok(all)
    }
}
