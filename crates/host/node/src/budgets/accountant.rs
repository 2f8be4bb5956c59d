//! Accountant: the task that measures the groups, and publishes a new ledger to the faces and the
//! log machine.
//!
//! A service's meter rests in proportion to the CPU time that it has taken. So accounting costs a
//! bounded share of a core, and the figures of a service that is costly to count are older.

use super::ledger::{Ledger, ServiceUsage};
use super::{Accounting, UsageMeter};
use crate::leaderless_state::leaderless;
use crate::runtime::supervisor;
use crate::service::{KEYS, service_of_kind};
use crate::{NodeHandle, Service, processor_time};
use clocks::{GroupId, LogIndex};
use cluster::BudgetTable;
use keyspace::HistorySize;
use replica::LogEvent;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use store::{Shortage, StateView, StoreFailure, Usage};
use tasks::join::all;
use tokio::time::sleep;

/// Between two rounds, without and with budgets.
const INTERVAL: Duration = Duration::from_secs(1);
const BUDGET_INTERVAL: Duration = Duration::from_millis(200);
/// The same while the consistent core changes all the time.
const INTERVAL_MIN: Duration = Duration::from_millis(20);
/// A group without new entries is measured this often, since background work frees bytes too.
const IDLE_INTERVAL: Duration = Duration::from_secs(3);
/// A meter rests for this many times its CPU time; for less if its result can reject writes.
const REST_FACTOR: u32 = 50;
const ENFORCING_REST_FACTOR: u32 = 10;
/// A long count takes further steps in one round, up to this many and for this long.
const STEPS_MAX: usize = 16;
const STEPS_TIME: Duration = Duration::from_millis(20);
/// Of a group's resources without a budget, only so many of the largest are reported.
const RESOURCES_MAX: usize = 1000;

/// Runs until the node stops.
pub(crate) async fn run(node: NodeHandle) {
    let shared = &node.shared.budgets;
    let mut refreshes = shared.refreshes.subscribe();
    let mut meters: Vec<_> = accounted(&node.shared.services).into_iter().map(Meter::new).collect();
    let mut told = BTreeMap::new();
    loop {
        let (wanted, core) =
            (*refreshes.borrow_and_update(), node.applied(GroupId::CONSISTENT_CORE));
        let (handle, last) = (node.clone(), shared.ledger());
        let measuring = tokio::task::spawn_blocking(move || {
            let budgets = measure(&handle, &mut meters, &last, wanted);
            (meters, budgets)
        });
        let budgets;
        (meters, budgets) = match measuring.await {
            Ok(measured) => measured,
            Err(error) => return supervisor::resume_panic(error),
        };
        ask_leaders(&node, &mut meters).await;
        // If the engine fails, the node stops or repairs itself.
        let budgets = budgets.unwrap_or_else(|_| shared.ledger().budgets.clone());
        shared.rejected().retain(|name, _| budgets.contains_key(name));
        shared.are_set.store(!budgets.is_empty(), Ordering::Relaxed);
        let interval = if budgets.is_empty() { INTERVAL } else { BUDGET_INTERVAL };
        let mut ledger = Ledger::new(meters.iter().map(|one| one.usage.clone()).collect(), budgets);
        ledger.is_keyspace_full |= node.shared.quota.is_full();
        ledger.refreshes = wanted;
        ledger.remember_peaks(&shared.ledger(), Instant::now());
        let policies = ledger.policies();
        if policies != told {
            told.clone_from(&policies);
            node.shared.log.push(LogEvent::StoragePolicies(policies).into());
        }
        shared.ledger.send_replace(Arc::new(ledger));
        let core_changed = async {
            sleep(INTERVAL_MIN).await;
            node.applied_beyond(GroupId::CONSISTENT_CORE, core).await;
        };
        tokio::select! {
            () = node.stopping() => return,
            _ = refreshes.changed() => {}
            () = core_changed => {}
            () = sleep(interval) => {}
        }
    }
}

/// The services that account for their storage, without groups. Every node has the keyspace.
pub(super) fn accounted(services: &[Service]) -> Vec<ServiceUsage> {
    let keys = Service {
        accounting: Some(Accounting::rejecting(None, key_meter)),
        ..Service::named(KEYS)
    };
    let empty = |service: &Service| {
        Some(ServiceUsage {
            name: service.name,
            accounting: service.accounting?,
            is_in_state: !service.is_outside_quota,
            groups: BTreeMap::new(),
        })
    };
    let alone = leaderless(services).map(|state| Service {
        accounting: Some(state.accounting()),
        is_outside_quota: true,
        ..Service::named(state.place().name)
    });
    [&keys].into_iter().chain(services).chain(&alone).filter_map(empty).collect()
}

fn key_meter() -> UsageMeter {
    let mut size = HistorySize::default();
    Box::new(move |node, group| size.step(&StateView::open(node.own_engine(), group)?))
}

/// Measures the local replicas that are due. Returns the budgets in force.
fn measure(
    node: &NodeHandle,
    meters: &mut [Meter],
    last: &Ledger,
    refreshes: u64,
) -> Result<BudgetTable, StoreFailure> {
    let core = node.cluster()?;
    let (budgets, founded, quota) = (core.budgets()?, core.groups()?, node.quota_bytes());
    let services = &node.shared.services;
    let mut groups = vec![(KEYS, GroupId::KEYSPACE)];
    groups.extend(founded.values().map(|one| (service_of_kind(services, one.kind), one.id)));
    if !core.available_databases()?.is_empty() {
        groups.extend(leaderless(services).map(|state| (state.place().name, state.place().group)));
    }
    drop(core);
    let is_forced = refreshes != last.refreshes || budgets != last.budgets;
    for meter in meters {
        let name = meter.usage.name;
        for (_, group) in groups.iter().filter(|(service, _)| *service == name) {
            let unknown = || Arc::new(Usage { is_counting: true, ..Usage::default() });
            meter.usage.groups.entry(*group).or_insert_with(unknown);
        }
        let is_enforcing = node.own_shortage() > Shortage::None
            || (name == KEYS && quota > 0)
            || budgets.keys().any(|name| meter.usage.is_covered_by(name));
        let rest = meter.took * if is_enforcing { ENFORCING_REST_FACTOR } else { REST_FACTOR };
        if is_forced {
            meter.measured.clear();
        }
        if is_forced || meter.ended.elapsed() >= rest {
            meter.run(node, &budgets);
        }
    }
    Ok(budgets)
}

/// Updates the groups without a local replica.
async fn ask_leaders(node: &NodeHandle, meters: &mut [Meter]) {
    let mut calls = Vec::new();
    for meter in meters {
        for (group, usage) in &mut meter.usage.groups {
            if !node.engine().holds(*group) {
                calls.push(node.update_from_replica(*group, usage));
            }
        }
    }
    all(calls).await;
}

/// Measures the groups of one service.
struct Meter {
    usage: ServiceUsage,
    step: UsageMeter,
    /// When each group was last measured completely, and what it and the core had applied then.
    measured: BTreeMap<GroupId, (Instant, [LogIndex; 2])>,
    /// The end and the CPU time of the last run.
    ended: Instant,
    took: Duration,
}

impl Meter {
    fn new(usage: ServiceUsage) -> Meter {
        let (step, measured) = ((usage.accounting.meter)(), BTreeMap::new());
        Meter { usage, step, measured, ended: Instant::now(), took: Duration::ZERO }
    }

    fn run(&mut self, node: &NodeHandle, budgets: &BudgetTable) {
        let (begun, cpu_before) = (Instant::now(), processor_time());
        for (group, known) in &mut self.usage.groups {
            let applied = [*group, GroupId::CONSISTENT_CORE].map(|group| node.applied(group));
            let last = self.measured.get(group);
            let is_current =
                last.is_some_and(|(at, was)| *was == applied && at.elapsed() < IDLE_INTERVAL);
            if is_current || !node.engine().holds(*group) {
                continue;
            }
            for _ in 0..STEPS_MAX {
                // The engine reports damage itself. The last figures stay meanwhile.
                let Ok(mut usage) = (self.step)(node, *group) else { break };
                keep_largest(&mut usage, budgets);
                *known = Arc::new(usage);
                // A leaderless state changes without applying entries.
                if !known.is_counting && applied[0] > 0 {
                    self.measured.insert(*group, (begun, applied));
                }
                if !known.is_counting || begun.elapsed() >= STEPS_TIME {
                    break;
                }
            }
        }
        (self.ended, self.took) = (Instant::now(), processor_time().since(cpu_before));
    }
}

fn keep_largest(usage: &mut Usage, budgets: &BudgetTable) {
    if usage.named.len() > RESOURCES_MAX {
        let mut all: Vec<_> = std::mem::take(&mut usage.named).into_iter().collect();
        all.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
        let small = all.split_off(RESOURCES_MAX).into_iter();
        usage.named.extend(small.filter(|(name, _)| budgets.contains_key(name)).chain(all));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_resource_is_left_out_unless_it_has_a_budget() {
        let mut usage = Usage::default();
        (0..RESOURCES_MAX as u64 + 2).for_each(|bytes| usage.add(format!("topic:{bytes}"), bytes));
        keep_largest(&mut usage, &[("topic:0".to_owned(), store::Budget::default())].into());
        let kept = ["topic:0", "topic:1", "topic:2"].map(|name| usage.named.contains_key(name));
        assert_eq!(kept, [true, false, true]);
    }
}
