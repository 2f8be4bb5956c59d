//! `maxmemory` and its policy: the port's storage budget, which group 0 holds.

use super::maintenance::{groups_of, send};
use crate::connection::Connection;
use crate::front_end::Shared;
use crate::limits::{INFORMED_WITHIN, MAINTENANCE_RETRY, MAINTENANCE_TIMEOUT};
use crate::structure_group::failed;
use clocks::GroupId;
use node::{Accounting, NodeHandle};
use redis_commands::limits::{DATABASES, MAINTENANCE_BYTES};
use redis_commands::{
    Answer, CLUSTER_PORT_BUDGET, Call, Ending, Layout, Maintenance, PORT_BUDGET, budget_set_by,
    show_budget,
};
use replica::RequestError;
use store::{Budget, EvictionPolicy, StoreFailure, Usage};
use structures::Reader;
use tasks::limits::CLUSTER_TIMEOUT;
use tokio::time::{sleep, timeout};

pub(crate) const DATABASE_ACCOUNTING: Accounting = Accounting {
    prefix: Some("database:"),
    evicts: |node, name| name == PORT_BUDGET || is_strong_database(node, name),
    meter: || Box::new(|node, group| usage_of(node, group, Layout::Databases)),
};

pub(crate) const SLOT_ACCOUNTING: Accounting = Accounting {
    prefix: None,
    evicts: |_, _| true,
    meter: || Box::new(|node, group| usage_of(node, group, Layout::Ranges)),
};

pub(super) fn usage_of(
    node: &NodeHandle,
    group: GroupId,
    layout: Layout,
) -> Result<Usage, StoreFailure> {
    redis_commands::usage(&Reader::open(node.own_engine(), group)?, layout)
}

/// The database that a budget is named after.
pub(super) fn database_of(name: &str) -> Option<u8> {
    (0..DATABASES).find(|index| name.strip_prefix("database:") == Some(&index.to_string()))
}

/// An available database has no leader that could evict.
fn is_strong_database(node: &NodeHandle, name: &str) -> bool {
    database_of(name).is_some_and(|index| !node.members().borrow().available.contains_key(&index))
}

impl Shared {
    pub(crate) fn budget_name(&self) -> &'static str {
        if self.slots.is_some() { CLUSTER_PORT_BUDGET } else { PORT_BUDGET }
    }
}

impl Connection {
    /// Does what the calls of CONFIG among these leave to the face.
    pub(crate) async fn configure_budget(
        &self,
        calls: &[Call],
        ending: &mut Result<Ending, String>,
    ) {
        let Ok(Ending::Done(answers)) = ending else { return };
        for (call, answer) in calls.iter().zip(answers) {
            if !call.arguments[0].eq_ignore_ascii_case(b"config") {
                continue;
            }
            if let Answer::Map(settings) = answer {
                // Without a majority, the budget is what this node knows.
                let _ = self.node.read_barrier(GroupId::CONSISTENT_CORE, INFORMED_WITHIN).await;
                show_budget(settings, self.node.budget(self.shared.budget_name()));
            } else if *answer == Answer::OK
                && budget_set_by(&call.arguments, Budget::default()).is_some()
                && let Err(why) = self.set_budget(call).await
            {
                *answer = Answer::Error(why);
            }
        }
    }

    async fn set_budget(&self, call: &Call) -> Result<(), String> {
        let told = |why: RequestError| failed(&why);
        let (node, name) = (&self.node, self.shared.budget_name());
        node.read_barrier(GroupId::CONSISTENT_CORE, CLUSTER_TIMEOUT).await.map_err(told)?;
        let before = node.budget(name);
        let mut budget = budget_set_by(&call.arguments, before).unwrap_or(before);
        if budget == before {
            return Ok(());
        }
        self.session.login.check_root(node)?;
        // CONFIG GET shows this limit as none, so the client cannot know that all keys would go.
        if budget.limit == Some(0) && budget.policy != EvictionPolicy::NoEviction {
            return Err("ERR eviction needs a budget above 0 bytes: set maxmemory too".to_owned());
        }
        if budget.limit != before.limit {
            budget.is_per_group = self.shared.slots.is_some() && budget.limit.is_some();
        }
        node.set_budget(name, budget).await.map_err(told)?;
        // It is stored, so a leader that is late enforces it a moment later.
        let _ = timeout(MAINTENANCE_TIMEOUT, self.enforced(budget)).await;
        Ok(())
    }

    /// Returns once all leaders know the budget, and have evicted what exceeds it.
    async fn enforced(&self, budget: Budget) {
        let maintenance = Maintenance { work_bytes: MAINTENANCE_BYTES, used_keys: Vec::new() };
        for group in groups_of(&self.node, &self.shared) {
            while let Some(known) = send(&self.node, &self.shared, group, &maintenance).await {
                let has_policy = budget.limit.is_none() || known.policy == budget.policy;
                if known.limit != budget.limit || !has_policy {
                    sleep(MAINTENANCE_RETRY).await;
                } else if !known.had_work {
                    break;
                }
            }
        }
    }
}
