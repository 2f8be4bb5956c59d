//! The Budgets service: what services and their resources store, and their limits. Only for root.

use clocks::GroupId;
use cluster::limits::BUDGETS_MAX;
use cluster::{BUDGET_DOES_NOT_FIT, BUDGETS_LEVEL};
use etcd::{Admitted, Deadline};
use etcd_api::quorate::budgets_server::Budgets;
use etcd_api::quorate::{
    BudgetUsage, ListBudgetsRequest, ListBudgetsResponse, SetBudgetRequest, SetBudgetResponse,
};
use node::{BudgetReport, NodeHandle};
use replica::RequestError;
use store::{Budget, EvictionPolicy};
use tonic::{Request, Response, Status};

pub(crate) struct BudgetService {
    handle: NodeHandle,
}

impl BudgetService {
    pub(crate) fn new(handle: NodeHandle) -> BudgetService {
        BudgetService { handle }
    }

    /// Checks the caller, and waits until this node knows all budgets.
    async fn admit<T: Sync>(&self, request: &Request<T>) -> Result<(), Status> {
        let deadline = Deadline::of(request.metadata(), &self.handle);
        Admitted::of(request).require_root_now(&self.handle, deadline).await?;
        self.handle.read_barrier(GroupId::CONSISTENT_CORE, deadline.timeout).await.map_err(status)
    }
}

#[tonic::async_trait]
impl Budgets for BudgetService {
    async fn list_budgets(
        &self,
        request: Request<ListBudgetsRequest>,
    ) -> Result<Response<ListBudgetsResponse>, Status> {
        self.admit(&request).await?;
        let usage = |report: BudgetReport| BudgetUsage {
            name: report.name,
            used: report.used,
            limit: report.limit,
            policy: report.policy.name().to_owned(),
            counting: report.is_counting,
            rejected: report.rejected,
            evicted: report.evicted,
        };
        let budgets = self.handle.cluster_budget_reports().await.into_iter().map(usage).collect();
        Ok(Response::new(ListBudgetsResponse { budgets }))
    }

    async fn set_budget(
        &self,
        request: Request<SetBudgetRequest>,
    ) -> Result<Response<SetBudgetResponse>, Status> {
        self.admit(&request).await?;
        let SetBudgetRequest { name, limit, policy } = request.into_inner();
        let policy = match (policy.as_str(), limit) {
            ("", Some(1..)) => self.handle.budget(&name).policy,
            ("", _) => EvictionPolicy::NoEviction,
            (named, _) => parse_policy(named)?,
        };
        let budget = Budget { limit, policy, is_per_group: false };
        self.handle.validate_budget(&name, budget.policy).map_err(Status::invalid_argument)?;
        if limit.unwrap_or(0) == 0 && budget.policy != EvictionPolicy::NoEviction {
            return Err(Status::invalid_argument("eviction needs a limit above 0"));
        }
        if limit.is_none() && self.handle.budget(&name) == Budget::default() {
            return Err(Status::not_found(format!("no budget is set for {name}")));
        }
        self.handle.set_budget(&name, budget).await.map_err(status)?;
        Ok(Response::new(SetBudgetResponse {}))
    }
}

fn parse_policy(name: &str) -> Result<EvictionPolicy, Status> {
    EvictionPolicy::from_name(name).ok_or_else(|| {
        let all = EvictionPolicy::ALL.map(EvictionPolicy::name).join(", ");
        Status::invalid_argument(format!("{name:.100} is not an eviction policy; use one of {all}"))
    })
}

fn status(error: RequestError) -> Status {
    match error {
        RequestError::NotCapable => Status::failed_precondition(format!(
            "budgets need feature level {BUDGETS_LEVEL}: upgrade all nodes, then finalize"
        )),
        RequestError::Refused(BUDGET_DOES_NOT_FIT) => Status::failed_precondition(format!(
            "a cluster has at most {BUDGETS_MAX} budgets; remove one first"
        )),
        error => Status::unavailable(error.to_string()),
    }
}
