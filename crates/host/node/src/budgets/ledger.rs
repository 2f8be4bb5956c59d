//! Ledger: the usage of all groups at one moment, added up and compared with the budgets.
//!
//! It also ranks the services for a short disk. Those with more than a tenth of the data stop
//! growing first. etcd keys hold leases and locks, so they stop early only if they are the largest
//! service and that leaves room for another one.

use super::Accounting;
use crate::service::KEYS;
use clocks::GroupId;
use cluster::BudgetTable;
use replica::StoragePolicy;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use store::{Budget, EvictionPolicy, GroupBudget, Shortage, Usage};

/// The budget over all services but those with [`crate::Service::is_outside_quota`].
pub(crate) const STATE: &str = "state";

/// A service is large if it holds more than one part in so many of all data.
const LARGE_SHARE: u64 = 10;
/// With less data than this, no service has filled the disk, and they give way by their kinds.
const RANKED_BYTES_MIN: u64 = 1 << 20;
/// Deleted data takes disk space until it is compacted. So a service is ranked by its largest size
/// in the last two periods; otherwise its deletion would make small neighbours the largest.
const PEAK_PERIOD: Duration = Duration::from_secs(120);
/// One write may pass a limit by this much. So a budget fills up, and then rejects small and large
/// writes alike.
const OVERDRAFT_BYTES: u64 = 1 << 20;

/// The usage and the budget of a service or resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BudgetReport {
    pub name: String,
    /// Logical bytes of one replica.
    pub used: u64,
    /// Bytes, for all groups together.
    pub limit: Option<u64>,
    pub policy: EvictionPolicy,
    /// See [`Usage::is_counting`].
    pub is_counting: bool,
    /// Requests.
    pub rejected: u64,
    /// Keys.
    pub evicted: u64,
}

impl BudgetReport {
    /// Whether it has a name as in grants.
    #[must_use]
    pub fn is_resource(&self) -> bool {
        self.name.contains(':')
    }

    /// The bytes that one write may add.
    pub(super) fn room(&self) -> u64 {
        match self.limit.unwrap_or(u64::MAX).saturating_sub(self.used) {
            0 => 0,
            left => left.saturating_add(OVERDRAFT_BYTES),
        }
    }
}

/// A service and what its groups hold.
#[derive(Clone)]
pub(super) struct ServiceUsage {
    pub(super) name: &'static str,
    pub(super) accounting: Accounting,
    pub(super) is_in_state: bool,
    pub(super) groups: BTreeMap<GroupId, Arc<Usage>>,
}

impl ServiceUsage {
    /// Whether the budget of this name applies to some of the service's data.
    pub(super) fn is_covered_by(&self, name: &str) -> bool {
        let resource = self.accounting.prefix.and_then(|prefix| name.strip_prefix(prefix));
        self.totals().any(|total| total == name) || resource.is_some_and(|rest| !rest.is_empty())
    }

    /// The names under which all of its data counts.
    fn totals(&self) -> impl Iterator<Item = &'static str> {
        [self.name].into_iter().chain(self.is_in_state.then_some(STATE))
    }
}

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) services: Vec<ServiceUsage>,
    pub(super) budgets: BudgetTable,
    pub(super) accounts: BTreeMap<String, BudgetReport>,
    pub(super) is_keyspace_full: bool,
    /// The requests for a measurement that it answers.
    pub(super) refreshes: u64,
    peaks: BTreeMap<&'static str, Peak>,
}

/// The largest sizes of a service in the current period of [`PEAK_PERIOD`], and in the one before.
#[derive(Clone, Copy)]
struct Peak {
    current: u64,
    previous: u64,
    since: Instant,
}

impl Ledger {
    pub(super) fn new(services: Vec<ServiceUsage>, budgets: BudgetTable) -> Ledger {
        let mut ledger = Ledger::default();
        for service in &services {
            ledger.account(service.name);
            service.groups.values().for_each(|usage| ledger.add(service, usage));
        }
        for (name, budget) in &budgets {
            let owner = services.iter().find(|one| budget.is_per_group && one.is_covered_by(name));
            let times = owner.map_or(1, |owner| owner.groups.len().max(1) as u64);
            let account = ledger.account(name);
            account.limit = budget.limit.map(|limit| limit.saturating_mul(times));
            account.policy = budget.policy;
        }
        if !budgets.contains_key(STATE) {
            ledger.accounts.remove(STATE);
        }
        (ledger.services, ledger.budgets) = (services, budgets);
        ledger.is_keyspace_full = ledger.tightest(KEYS, None).is_some_and(|one| one.room() == 0);
        ledger
    }

    pub(super) fn remember_peaks(&mut self, last: &Ledger, now: Instant) {
        for service in &self.services {
            let fresh = Peak { current: 0, previous: 0, since: now };
            let mut peak = last.peaks.get(service.name).copied().unwrap_or(fresh);
            if now.duration_since(peak.since) >= PEAK_PERIOD {
                peak = Peak { previous: peak.current, ..fresh };
            }
            peak.current = peak.current.max(self.used(service.name));
            self.peaks.insert(service.name, peak);
        }
    }

    pub(super) fn used(&self, name: &str) -> u64 {
        self.accounts.get(name).map_or(0, |account| account.used)
    }

    /// Of the budgets that apply to a write, the one with the least room.
    pub(super) fn tightest(&self, service: &str, resource: Option<&str>) -> Option<&BudgetReport> {
        let service = self.services.iter().find(|one| one.name == service)?;
        let named = service.accounting.prefix.zip(resource);
        let own = named.and_then(|(prefix, name)| self.accounts.get(&[prefix, name].concat()));
        let totals = service.totals().filter_map(|name| self.accounts.get(name));
        let limited = own.into_iter().chain(totals).filter(|account| account.limit.is_some());
        limited.min_by_key(|account| account.room())
    }

    pub(super) fn policies(&self) -> BTreeMap<GroupId, StoragePolicy> {
        let mut policies = BTreeMap::new();
        for service in &self.services {
            let gives_way_at = self.gives_way_at(service.name);
            let is_full = service.name == KEYS && self.is_keyspace_full;
            for (group, usage) in &service.groups {
                let own = self.budgets.iter().filter(|(name, _)| service.is_covered_by(name));
                let budgets = own.filter_map(|(name, one)| self.share(name, *one, usage)).collect();
                policies.insert(*group, StoragePolicy { gives_way_at, is_full, budgets });
            }
        }
        policies
    }

    /// A budget as the group with this usage sees it.
    fn share(&self, name: &str, budget: Budget, usage: &Usage) -> Option<GroupBudget> {
        let account = self.accounts.get(name)?;
        let here = match account.is_resource() {
            true => usage.named.get(name).copied().unwrap_or_default(),
            false => usage.bytes,
        };
        let used_elsewhere = if budget.is_per_group { 0 } else { account.used - here };
        let (limit, policy) = (budget.limit?, budget.policy);
        Some(GroupBudget { name: name.to_owned(), limit, policy, used_elsewhere })
    }

    pub(super) fn gives_way_at(&self, service: &str) -> Option<Shortage> {
        let others =
            self.services.iter().filter(|one| one.name != service && !one.groups.is_empty());
        let size = |name: &str| {
            self.peaks.get(name).map_or(self.used(name), |peak| peak.current.max(peak.previous))
        };
        let (own, others) = (size(service), others.map(|other| size(other.name)));
        let total = others.clone().fold(own, u64::saturating_add);
        let is_largest = others.max().is_some_and(|next| own > next);
        (total >= RANKED_BYTES_MIN).then_some(match service {
            KEYS if is_largest => Shortage::Streams,
            KEYS => Shortage::Keys,
            _ if own > total / LARGE_SHARE => Shortage::Streams,
            _ => Shortage::Tables,
        })
    }

    fn add(&mut self, service: &ServiceUsage, usage: &Usage) {
        let mut add_bytes = |name: &str, bytes: u64| {
            let account = self.account(name);
            account.used = account.used.saturating_add(bytes);
            account.is_counting |= usage.is_counting;
        };
        service.totals().for_each(|name| add_bytes(name, usage.bytes));
        usage.named.iter().for_each(|(name, bytes)| add_bytes(name, *bytes));
        for (name, keys) in &usage.evicted {
            let account = self.account(name);
            account.evicted = account.evicted.saturating_add(*keys);
        }
        for (name, requests) in &usage.rejected {
            let account = self.account(name);
            account.rejected = account.rejected.saturating_add(*requests);
        }
    }

    fn account(&mut self, name: &str) -> &mut BudgetReport {
        let empty = |name: &String| BudgetReport { name: name.clone(), ..BudgetReport::default() };
        self.accounts.entry(name.to_owned()).or_insert_with_key(empty)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Shortage::{Keys, Streams, Tables};

    const MIB: u64 = 1 << 20;

    /// Its groups have the numbers from `first` on, and hold so many MiB of `topic:t`.
    fn service(name: &'static str, first: u32, sizes: &[u64]) -> ServiceUsage {
        let usage = |mib: &u64| {
            let mut usage = Usage::default();
            usage.add("topic:t", mib * MIB);
            Arc::new(usage)
        };
        let accounting = Accounting::rejecting(Some("topic:"), || unreachable!("none is measured"));
        let groups = (first..).map(GroupId).zip(sizes.iter().map(usage)).collect();
        ServiceUsage { name, accounting, is_in_state: name != "files", groups }
    }

    fn budget(name: &str, mib: u64) -> (String, Budget) {
        (name.to_owned(), Budget { limit: Some(mib * MIB), ..Budget::default() })
    }

    fn order(keys: u64, topics: &[u64], redis: &[u64]) -> Vec<Shortage> {
        let services = vec![
            service(KEYS, 1, &[keys]),
            service("topics", 2, topics),
            service("redis", 9, redis),
        ];
        let policies = Ledger::new(services, BudgetTable::new()).policies();
        policies.values().filter_map(|policy| policy.gives_way_at).collect()
    }

    #[test]
    fn large_services_give_way_first_in_all_of_their_groups() {
        assert_eq!(order(0, &[90, 0], &[10]), [Keys, Streams, Streams, Tables]);
        assert_eq!(order(0, &[89], &[11]), [Keys, Streams, Streams]);
        assert_eq!(order(40, &[1], &[59]), [Keys, Tables, Streams]);
        assert_eq!(order(98, &[1], &[1]), [Streams, Tables, Tables]);
        assert_eq!(order(98, &[], &[]), [Keys], "no other service needs the room");
        assert_eq!(order(0, &[0], &[0]), [], "the kinds decide");
    }

    #[test]
    fn a_service_keeps_its_rank_while_its_deleted_data_may_be_on_disk() {
        let (start, mut last) = (Instant::now(), Ledger::default());
        let mut ranks = |topics, elapsed| {
            let services = vec![service("topics", 2, &[topics]), service("redis", 9, &[2])];
            let mut ledger = Ledger::new(services, BudgetTable::new());
            ledger.remember_peaks(&last, start + elapsed);
            last = ledger;
            ["topics", "redis"].map(|name| last.gives_way_at(name).unwrap())
        };
        assert_eq!(ranks(900, Duration::ZERO), [Streams, Tables]);
        assert_eq!(ranks(0, PEAK_PERIOD), [Streams, Tables]);
        assert_eq!(ranks(0, 2 * PEAK_PERIOD), [Tables, Streams]);
    }

    #[test]
    fn a_budget_covers_all_groups_unless_it_is_for_each() {
        let (name, shared) = budget("topics", 8);
        let rooms = |budget| {
            let budgets = [(name.clone(), budget)].into();
            let policies = Ledger::new(vec![service("topics", 2, &[1, 5])], budgets).policies();
            policies.values().map(|policy| policy.budgets[0].room() / MIB).collect::<Vec<_>>()
        };
        assert_eq!(rooms(shared), [3, 7]);
        assert_eq!(rooms(Budget { is_per_group: true, ..shared }), [8, 8]);
    }

    #[test]
    fn the_budget_with_the_least_room_decides() {
        let services = vec![service("topics", 2, &[1, 5]), service("files", 9, &[50])];
        let budgets = [budget("topics", 9), budget("topic:t", 56), budget(STATE, 8)];
        let ledger = Ledger::new(services, budgets.into());
        let room =
            |service, name| ledger.tightest(service, name).map(|one| (&*one.name, one.room()));
        assert_eq!(room("topics", Some("t")), Some(("topic:t", 0)));
        assert_eq!(room("topics", Some("u")), Some((STATE, 2 * MIB + OVERDRAFT_BYTES)));
        assert_eq!(room("files", None), None);
    }
}
