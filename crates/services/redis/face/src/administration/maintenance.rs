//! Maintenance: the task that reports this node's reads to the leaders, for LRU and LFU. It also
//! has old data counted, and keys evicted that no write would evict.

use super::maxmemory::{database_of, usage_of};
use crate::front_end::Shared;
use crate::limits::{
    MAINTENANCE_INTERVAL, MAINTENANCE_RETRY, MAINTENANCE_TIMEOUT, REPORT_INTERVAL,
    REPORTED_READS_MAX,
};
use clocks::GroupId;
use node::NodeHandle;
use redis_commands::limits::{MAINTENANCE_BYTES, SIZES_FEATURE_LEVEL};
use redis_commands::{Call, Layout, Maintenance, Upkept, counts_uses, used_keys};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use store::{EvictionPolicy, Shortage};
use tasks::{DecidedGroup, GroupKind, join, known_groups};
use tokio::time::{Instant, sleep, timeout};

/// What the task shares with the connections of its port.
#[derive(Default)]
pub(crate) struct MaintenanceState {
    /// All members judge writes by their effect when they lead.
    leaders_judge: AtomicBool,
    /// A bit for each database whose reads count.
    reported: AtomicU16,
    /// Hashes of the keys that were read since the last report.
    reads: Mutex<BTreeMap<GroupId, Vec<u32>>>,
}

impl MaintenanceState {
    /// Whether a short disk has to reject a request before it reaches the leader.
    pub(crate) fn takes_space(&self, may_grow: bool) -> bool {
        may_grow && !self.leaders_judge.load(Ordering::Relaxed)
    }

    pub(crate) fn note_reads(&self, group: GroupId, calls: &[impl AsRef<Call>]) {
        let reported = self.reported.load(Ordering::Relaxed);
        if reported == 0 {
            return;
        }
        let counts = |call: &&Call| reported.unbounded_shr(call.index().into()) & 1 == 1;
        let keys = calls.iter().map(AsRef::as_ref).filter(counts).flat_map(used_keys);
        let mut reads = self.reads.lock().unwrap_or_else(PoisonError::into_inner);
        let reads = reads.entry(group).or_default();
        reads.extend(keys.take(REPORTED_READS_MAX - reads.len()));
    }
}

/// Runs until it is dropped.
pub(crate) async fn keep_up(node: NodeHandle, shared: Arc<Shared>) {
    let (state, mut due) = (&shared.group.maintenance, Instant::now());
    loop {
        let core = node.applied(GroupId::CONSISTENT_CORE);
        let (evicts, is_due) = (read_budgets(&node, &shared), due <= Instant::now());
        let mut reads =
            std::mem::take(&mut *state.reads.lock().unwrap_or_else(PoisonError::into_inner));
        let serve = |group| {
            let works = is_due && may_have_work(&node, &shared, group, evicts);
            let work_bytes = if works { MAINTENANCE_BYTES } else { 0 };
            let used_keys = reads.remove(&group).unwrap_or_default();
            serve_group(&node, &shared, group, Maintenance { work_bytes, used_keys })
        };
        let serving: Vec<_> = groups_of(&node, &shared).into_iter().map(serve).collect();
        let has_more = join::all(serving).await.contains(&true);
        if is_due && !has_more {
            due = Instant::now() + MAINTENANCE_INTERVAL;
        }
        if evicts || has_more {
            sleep(REPORT_INTERVAL).await;
        } else {
            let changed = node.applied_beyond(GroupId::CONSISTENT_CORE, core);
            if timeout(MAINTENANCE_INTERVAL, changed).await.is_ok() {
                sleep(MAINTENANCE_RETRY).await;
            }
        }
    }
}

/// Tells the connections what group 0 says. Returns whether a budget of this port evicts.
fn read_budgets(node: &NodeHandle, shared: &Shared) -> bool {
    // If the engine fails, the applier stops the node.
    let Ok(core) = node.cluster() else { return false };
    let (state, mut reported, mut evicts) = (&shared.group.maintenance, 0, false);
    for (name, budget) in core.budgets().unwrap_or_default() {
        let databases = match database_of(&name) {
            _ if budget.limit.is_none() => continue,
            Some(index) if shared.slots.is_none() => 1 << index,
            _ if name == shared.budget_name() => u16::MAX,
            _ => continue,
        };
        evicts |= budget.policy != EvictionPolicy::NoEviction;
        reported |= if counts_uses(budget.policy) { databases } else { 0 };
    }
    state.reported.store(reported, Ordering::Relaxed);
    state.leaders_judge.store(core.feature_level() >= SIZES_FEATURE_LEVEL, Ordering::Relaxed);
    evicts
}

/// A request is logged and archived even if it finds no work, so an idle cache must send none.
fn may_have_work(node: &NodeHandle, shared: &Shared, group: GroupId, evicts: bool) -> bool {
    // The leader's task does not know the disks of other nodes.
    if evicts && node.own_shortage() > Shortage::None {
        return true;
    }
    if node.led_term(group).is_none()
        || !shared.group.maintenance.leaders_judge.load(Ordering::Relaxed)
    {
        return false;
    }
    let layout = if shared.slots.is_some() { Layout::Ranges } else { Layout::Databases };
    let Ok(usage) = usage_of(node, group, layout) else { return false };
    usage.is_counting || evicts && is_over_budget(node, shared, usage.bytes)
}

fn is_over_budget(node: &NodeHandle, shared: &Shared, group_bytes: u64) -> bool {
    let of_port = node.budget(shared.budget_name());
    let mut caches =
        node.budget_reports().into_iter().filter(|it| it.policy != EvictionPolicy::NoEviction);
    of_port.limit.is_some_and(|limit| group_bytes > limit)
        || caches.any(|cache| cache.limit.is_some_and(|limit| cache.used > limit))
}

/// Works for about as long as the task rests afterwards. Returns whether work is left.
async fn serve_group(
    node: &NodeHandle,
    shared: &Shared,
    group: GroupId,
    mut maintenance: Maintenance,
) -> bool {
    let until = Instant::now() + REPORT_INTERVAL;
    while maintenance.work_bytes > 0 || !maintenance.used_keys.is_empty() {
        let had_work =
            send(node, shared, group, &maintenance).await.is_some_and(|done| done.had_work);
        if !had_work || Instant::now() >= until {
            return had_work;
        }
        maintenance.used_keys.clear();
    }
    false
}

fn kind_of(shared: &Shared) -> GroupKind {
    let code = if shared.slots.is_some() { cluster::SLOTS_KIND } else { structures::CODE };
    GroupKind { code, since: SIZES_FEATURE_LEVEL }
}

/// The groups with the keys of a port.
pub(super) fn groups_of(node: &NodeHandle, shared: &Shared) -> Vec<GroupId> {
    known_groups(node, kind_of(shared)).unwrap_or_default()
}

/// `None`: the leader has not answered. Reads that are lost so cost only hits.
pub(super) async fn send(
    node: &NodeHandle,
    shared: &Shared,
    group: GroupId,
    maintenance: &Maintenance,
) -> Option<Upkept> {
    let group = DecidedGroup::existing(kind_of(shared), group);
    let ending = timeout(MAINTENANCE_TIMEOUT, group.run(node, false, maintenance.encode())).await;
    Upkept::decode(ending.ok()?.ok()?)
}
