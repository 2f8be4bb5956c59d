//! Storage budgets at a node: what faces ask before a write, and what operators set and list.
//!
//! Each node measures its own replicas, and asks the leaders of the other groups (`accountant`).
//! It compares the sums with the budgets in the consistent core (`ledger`). So a budget can be
//! exceeded by the writes between two measurements, unless a decider checks it with its own counts.

pub(crate) mod accountant;
mod gauges;
mod ledger;
mod usage_calls;

use crate::NodeHandle;
use crate::service::KEYS;
use clocks::GroupId;
use cluster::Command;
use cluster::limits::BUDGET_NAME_BYTES_MAX;
use ledger::Ledger;
use replica::RequestError;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use store::{Budget, BudgetExceeded, EvictionPolicy, Shortage, StoreFailure, Usage};
use tasks::limits::CLUSTER_TIMEOUT;
use tokio::sync::watch;

pub use ledger::BudgetReport;
pub(crate) use ledger::STATE;

/// How long an operator's request waits for a new measurement.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// Measures a local replica of one of a service's groups, on a thread that may block. Long counts
/// take several calls, see [`Usage::is_counting`].
pub type UsageMeter = Box<dyn FnMut(&NodeHandle, GroupId) -> Result<Usage, StoreFailure> + Send>;

/// How a service accounts for its storage.
#[derive(Clone, Copy)]
pub struct Accounting {
    /// What the names of its resources begin with, such as `topic:`.
    pub prefix: Option<&'static str>,
    /// Whether the budget of this name may have an eviction policy.
    pub evicts: fn(&NodeHandle, &str) -> bool,
    pub meter: fn() -> UsageMeter,
}

impl Accounting {
    /// For a service that never evicts.
    #[must_use]
    pub fn rejecting(prefix: Option<&'static str>, meter: fn() -> UsageMeter) -> Accounting {
        Accounting { prefix, evicts: |_, _| false, meter }
    }
}

/// What the accountant shares with the handles.
#[derive(Default)]
pub(crate) struct Budgets {
    ledger: watch::Sender<Arc<Ledger>>,
    /// Spares writes a look at the ledger while no budget is set.
    are_set: AtomicBool,
    /// Counts the requests for a measurement.
    refreshes: watch::Sender<u64>,
    /// Requests that this node has rejected, by budget.
    rejected: Mutex<BTreeMap<String, u64>>,
}

impl Budgets {
    fn ledger(&self) -> Arc<Ledger> {
        Arc::clone(&self.ledger.borrow())
    }

    fn ledger_if_set(&self) -> Option<Arc<Ledger>> {
        self.are_set.load(Ordering::Relaxed).then(|| self.ledger())
    }

    fn rejected(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.rejected.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl NodeHandle {
    /// Checks that the budgets of a service, and of one of its resources, are not used up.
    /// `resource` has no prefix.
    ///
    /// # Errors
    /// The caller must reject its request, which is counted.
    pub fn check_budgets(
        &self,
        service: &str,
        resource: Option<&str>,
    ) -> Result<(), BudgetExceeded> {
        self.check_growth(service, resource, 1)
    }

    /// As [`NodeHandle::check_budgets`], for a write that adds this many bytes.
    ///
    /// # Errors
    /// The write does not fit into [`NodeHandle::budget_room`].
    pub fn check_growth(
        &self,
        service: &str,
        resource: Option<&str>,
        bytes: u64,
    ) -> Result<(), BudgetExceeded> {
        let Some(ledger) = self.shared.budgets.ledger_if_set() else { return Ok(()) };
        let tightest = ledger.tightest(service, resource);
        let Some(account) = tightest.filter(|account| bytes > account.room()) else {
            return Ok(());
        };
        self.count_budget_rejection(&account.name);
        let limit = account.limit.unwrap_or_default();
        Err(BudgetExceeded { name: account.name.clone(), limit, used: account.used })
    }

    /// The bytes that one write may add. `None` if no budget applies.
    #[must_use]
    pub fn budget_room(&self, service: &str, resource: Option<&str>) -> Option<u64> {
        self.shared.budgets.ledger_if_set()?.tightest(service, resource).map(BudgetReport::room)
    }

    /// Counts a request that a decider has rejected, if a budget has this name.
    pub fn count_budget_rejection(&self, name: &str) {
        let budgets = &self.shared.budgets;
        if budgets.ledger().budgets.contains_key(name) {
            *budgets.rejected().entry(name.to_owned()).or_default() += 1;
        }
    }

    /// The budget of this name, as this node has applied it; the default if there is none.
    #[must_use]
    pub fn budget(&self, name: &str) -> Budget {
        // If the engine fails, the applier stops the node.
        let budgets = self.cluster().and_then(|core| core.budgets()).unwrap_or_default();
        budgets.get(name).copied().unwrap_or_default()
    }

    /// Checks that a budget can have this name and policy.
    ///
    /// # Errors
    /// One sentence for the operator.
    pub fn validate_budget(&self, name: &str, policy: EvictionPolicy) -> Result<(), String> {
        let services = accountant::accounted(&self.shared.services);
        let mut owners = services.iter().filter(|service| service.is_covered_by(name)).peekable();
        if name.len() > BUDGET_NAME_BYTES_MAX {
            return Err(format!("a budget's name has at most {BUDGET_NAME_BYTES_MAX} bytes"));
        }
        if owners.peek().is_none() || name.ends_with('*') {
            let prefixes = services.iter().filter_map(|service| service.accounting.prefix);
            let mut names: Vec<_> = services.iter().map(|one| one.name.to_owned()).collect();
            names.extend(prefixes.map(|prefix| format!("{prefix}NAME")).collect::<BTreeSet<_>>());
            let names = names.join(", ");
            return Err(format!("{name:?} cannot have a budget; use {names} or {STATE}"));
        }
        let evicts = name != STATE && owners.any(|owner| (owner.accounting.evicts)(self, name));
        if policy != EvictionPolicy::NoEviction && !evicts {
            return Err(format!("{name} does not support eviction"));
        }
        Ok(())
    }

    /// Stores a budget, and waits until this node enforces it. The default removes it.
    ///
    /// # Errors
    /// See [`RequestError`] and [`cluster::BUDGET_DOES_NOT_FIT`].
    pub async fn set_budget(&self, name: &str, budget: Budget) -> Result<(), RequestError> {
        let command = Command::SetBudget { name: name.to_owned(), budget };
        self.write(GroupId::CONSISTENT_CORE, command, CLUSTER_TIMEOUT).await?;
        self.refresh_usage(REFRESH_TIMEOUT).await;
        Ok(())
    }

    /// The last measurement: services first, then resources by name. It has the rejections at this
    /// node.
    #[must_use]
    pub fn budget_reports(&self) -> Vec<BudgetReport> {
        let mut reports: Vec<_> = self.shared.budgets.ledger().accounts.values().cloned().collect();
        reports.sort_by_key(BudgetReport::is_resource);
        add_rejections(&mut reports, &self.shared.budgets.rejected());
        let quota = self.quota_bytes();
        if let Some(keys) = reports.iter_mut().find(|one| quota > 0 && one.name == KEYS) {
            keys.limit = Some(keys.limit.map_or(quota, |limit| limit.min(quota)));
        }
        reports
    }

    /// As [`NodeHandle::budget_reports`], measured now and with the rejections at all nodes that
    /// respond.
    pub async fn cluster_budget_reports(&self) -> Vec<BudgetReport> {
        self.refresh_usage(REFRESH_TIMEOUT).await;
        let mut reports = self.budget_reports();
        for rejected in self.rejections_elsewhere().await {
            add_rejections(&mut reports, &rejected);
        }
        reports
    }

    /// Whether a budget or the quota rejects new etcd keys at this node.
    #[must_use]
    pub fn is_keyspace_full(&self) -> bool {
        self.shared.budgets.ledger().is_keyspace_full
    }

    /// The services that stop growing first on a short disk. Empty while there is little data.
    #[must_use]
    pub fn largest_services(&self) -> Vec<&'static str> {
        let ledger = self.shared.budgets.ledger();
        let names = ledger.services.iter().map(|service| service.name);
        names.filter(|name| ledger.gives_way_at(name) == Some(Shortage::Streams)).collect()
    }

    /// The shortage of disk space at which a service stops growing. `None` while there is little
    /// data.
    #[must_use]
    pub fn gives_way_at(&self, service: &str) -> Option<Shortage> {
        self.shared.budgets.ledger().gives_way_at(service)
    }

    /// The logical bytes under the name of a service or resource, as last measured.
    #[must_use]
    pub fn used_bytes(&self, name: &str) -> u64 {
        self.shared.budgets.ledger().used(name)
    }

    /// The logical bytes of one replica of each group, from a new measurement.
    pub async fn group_bytes(&self, timeout: Duration) -> BTreeMap<GroupId, u64> {
        self.refresh_usage(timeout).await;
        let ledger = self.shared.budgets.ledger();
        let groups = ledger.services.iter().flat_map(|service| &service.groups);
        groups.map(|(group, usage)| (*group, usage.bytes)).collect()
    }

    /// The same as last measured, without the groups that are still being counted.
    pub(crate) fn counted_group_bytes(&self) -> BTreeMap<GroupId, u64> {
        let ledger = self.shared.budgets.ledger();
        let groups = ledger.services.iter().flat_map(|service| &service.groups);
        let counted = groups.filter(|(_, usage)| !usage.is_counting);
        counted.map(|(group, usage)| (*group, usage.bytes)).collect()
    }

    /// Waits for a measurement that begins after the call, and until the log machine is told of it.
    pub(crate) async fn refresh_usage(&self, timeout: Duration) {
        let budgets = &self.shared.budgets;
        if budgets.refreshes.receiver_count() == 0 {
            return;
        }
        budgets.refreshes.send_modify(|refreshes| *refreshes += 1);
        let (wanted, mut ledgers) = (*budgets.refreshes.borrow(), budgets.ledger.subscribe());
        let refreshed = ledgers.wait_for(|ledger| ledger.refreshes >= wanted);
        drop(tokio::time::timeout(timeout, refreshed).await);
    }
}

fn add_rejections(reports: &mut [BudgetReport], rejected: &BTreeMap<String, u64>) {
    for report in reports {
        let more = rejected.get(&report.name).copied().unwrap_or_default();
        report.rejected = report.rejected.saturating_add(more);
    }
}
