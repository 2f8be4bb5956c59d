//! Upgrade finalization: the feature level rises above 5 only when an operator asks for it.
//!
//! Used by CockroachDB (cluster version) and Kafka (`metadata.version`). The level rises to the
//! lowest one that the members have registered. So a member of an existing cluster registers the
//! level in force, not its build's, and the previous release can still run on the data. Holding
//! back only the leader's proposal would not do: a member of that release could lead, and raise the
//! level above its own.
//!
//! Invariant: only a member itself registers its level, since it may have been restarted with
//! another build. Not here: raising the level (`replica`).

use crate::NodeHandle;
use crate::budgets::STATE;
use crate::console::gathering::shown_name;
use crate::task_host::CallKind;
use bytes::Bytes;
use clocks::{GroupId, NodeId};
use cluster::{BUDGETS_LEVEL, Command, Member};
use replica::{FIRST_FEATURE_LEVEL, RequestError};
use std::fmt;
use std::time::Duration;
use store::Budget;
use tasks::Pending;
use tasks::join::all;
use tokio::time::{Instant, sleep, timeout};

/// Levels up to this one rise as soon as all members support them.
const LAST_AUTOMATIC_LEVEL: u32 = 5;
/// The time that a member has to answer, or to register its level.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause before members are asked to register again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long finalization waits for the sizes of existing data.
const COUNTING_TIME: Duration = Duration::from_secs(5);

/// A call that asks a member for the highest level of its build.
const ASK_LEVEL: u8 = 1;
/// A call that asks a member to register that level. Both return it.
const REGISTER_LEVEL: u8 = 2;

/// What a member knows at its start about the cluster that it belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    /// The highest level of this build.
    pub(crate) supported: u32,
    /// The cluster's level, as this member has applied it.
    pub(crate) in_force: u32,
    /// False for a member that has joined, or that has discarded its state. Its empty state says
    /// nothing about the cluster.
    pub(crate) knows_history: bool,
    /// The setting `auto-finalize`.
    pub(crate) finalizes: bool,
}

impl Start {
    /// The level that the member registers.
    pub(crate) fn registered_level(self) -> u32 {
        let is_new_cluster = self.knows_history && self.in_force < FIRST_FEATURE_LEVEL;
        if is_new_cluster || self.finalizes {
            return self.supported;
        }
        self.supported.min(self.in_force.max(LAST_AUTOMATIC_LEVEL))
    }
}

/// The feature levels before and after a finalization; equal if none was due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finalized {
    pub before: u32,
    pub after: u32,
}

/// Why an upgrade was not finalized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FinalizeError {
    /// Nothing has changed: these members are down, or their build lacks the level.
    NotUpgraded { members: Vec<String>, level: u32 },
    /// Members were asked to register the level, and it is not in force yet. Retry.
    Unfinished { level: u32 },
    /// Nothing has changed: the list of members cannot be read.
    Request(RequestError),
}

impl fmt::Display for FinalizeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FinalizeError::NotUpgraded { members, level } => write!(
                f,
                "every node must be up and support feature level {level}; start or upgrade {}",
                members.join(", ")
            ),
            FinalizeError::Unfinished { level } => write!(
                f,
                "feature level {level} is not in force yet and may still come: do not roll back, \
                 check quorate status, and finalize again"
            ),
            FinalizeError::Request(error) => error.fmt(f),
        }
    }
}

impl NodeHandle {
    /// Raises the cluster to the highest feature level of this build. Older builds do not start on
    /// its data afterwards.
    ///
    /// # Errors
    /// See [`FinalizeError`].
    pub async fn finalize_upgrade(&self, within: Duration) -> Result<Finalized, FinalizeError> {
        let give_up = Instant::now() + within;
        let level = self.shared.supported_level;
        let read = self.read_barrier(GroupId::CONSISTENT_CORE, within).await;
        read.map_err(FinalizeError::Request)?;
        let (before, members) = self.level_and_members().map_err(FinalizeError::Request)?;
        if before >= level {
            return Ok(Finalized { before, after: before });
        }
        let lacking = self.members_below(level, &members, ASK_LEVEL).await;
        if !lacking.is_empty() {
            return Err(FinalizeError::NotUpgraded { members: lacking, level });
        }
        let finalizing = async {
            while let Ok((after, members)) = self.level_and_members() {
                if after >= level {
                    return Some(after);
                }
                // A member that restarts meanwhile registers the level in force again.
                let held = members.into_iter().filter(|member| member.feature_level < level);
                self.members_below(level, &held.collect::<Vec<_>>(), REGISTER_LEVEL).await;
                sleep(RETRY_INTERVAL).await;
            }
            None
        };
        let after = tokio::time::timeout_at(give_up, finalizing).await.ok().flatten();
        let after = after.ok_or(FinalizeError::Unfinished { level })?;
        tracing::info!("the upgrade is finalized: feature level {after} is in force");
        if before < BUDGETS_LEVEL && after >= BUDGETS_LEVEL {
            self.keep_quota_as_budget().await;
        }
        Ok(Finalized { before, after })
    }

    /// Whether a release of level 5 would apply a quota to the data of other services than etcd.
    /// Once there were objects, it left topics out too, which no budget can express.
    pub(crate) fn has_shared_quota(&self) -> bool {
        let groups = self.cluster().and_then(|core| core.groups()).unwrap_or_default();
        let mut outside = self.shared.services.iter().filter(|service| service.is_outside_quota);
        self.quota_bytes() > 0
            && !groups.is_empty()
            && !outside.any(|service| groups.values().any(|group| service.has_kind(group.kind)))
    }

    /// Before there were budgets, `quota-backend-bytes` limited all services together. A cluster
    /// that may rely on that keeps the limit, until an operator removes it.
    async fn keep_quota_as_budget(&self) {
        if !self.has_shared_quota() {
            return;
        }
        // A partial count would give a limit below what is stored already.
        let give_up = Instant::now() + COUNTING_TIME;
        self.refresh_usage(COUNTING_TIME).await;
        while self.budget_reports().iter().any(|one| one.is_counting) {
            if Instant::now() >= give_up {
                return tracing::warn!("sizes are still being counted: set the budget {STATE}");
            }
            sleep(RETRY_INTERVAL).await;
        }
        // The quota counted compressed files. No larger share of the budget may be used.
        let services =
            self.budget_reports().into_iter().filter(|one| !one.is_resource() && one.name != STATE);
        let logical: u64 = services.map(|service| service.used).sum();
        let compression = (logical as f64 / self.engine_bytes().max(1) as f64).max(1.0);
        let limit = Some((self.quota_bytes() as f64 * compression) as u64);
        let budget = Budget { limit, ..Budget::default() };
        match self.set_budget(STATE, budget).await {
            Ok(()) => tracing::info!("the budget {STATE} now limits all services to the quota"),
            Err(error) => tracing::warn!("cannot keep the quota as the budget {STATE}: {error}"),
        }
    }

    /// Answers the call of a member that finalizes.
    pub(crate) fn on_upgrade_call(&self, content: &[u8]) -> Pending<Option<Bytes>> {
        let (node, call) = (self.clone(), content.first().copied());
        Box::pin(async move {
            match call? {
                ASK_LEVEL => {}
                REGISTER_LEVEL => node.register_supported_level().await?,
                _ => return None,
            }
            Some(Bytes::copy_from_slice(&node.shared.supported_level.to_be_bytes()))
        })
    }

    /// Sends a call to these members. Names those that do not return at least `level`.
    async fn members_below(&self, level: u32, members: &[Member], call: u8) -> Vec<String> {
        let ask = |member: &Member| {
            let (name, answer) = (shown_name(member), self.level_of(member.id, call));
            async move { answer.await.is_none_or(|supported| supported < level).then_some(name) }
        };
        let asked: Vec<_> = members.iter().map(ask).collect();
        let mut names: Vec<String> = all(asked).await.into_iter().flatten().collect();
        names.sort();
        names
    }

    /// Builds of level 5 and below do not answer.
    async fn level_of(&self, member: NodeId, call: u8) -> Option<u32> {
        let returned = timeout(MEMBER_TIMEOUT, self.call_as(CallKind::Upgrade, member, &[call]));
        Some(u32::from_be_bytes(returned.await.ok()??[..].try_into().ok()?))
    }

    async fn register_supported_level(&self) -> Option<()> {
        let core = GroupId::CONSISTENT_CORE;
        self.read_barrier(core, MEMBER_TIMEOUT).await.ok()?;
        let (_, members) = self.level_and_members().ok()?;
        let own = members.into_iter().find(|member| member.id == self.member_id());
        // Before its first registration, the record lacks the id of the data directory.
        let own = own.filter(|own| own.directory_id != 0)?;
        let own = Member { feature_level: self.shared.supported_level, ..own };
        self.write(core, Command::RegisterMember(own), MEMBER_TIMEOUT).await.ok().map(drop)
    }

    fn level_and_members(&self) -> Result<(u32, Vec<Member>), RequestError> {
        // If the engine fails, the applier stops the node.
        let core = self.cluster().map_err(|_| RequestError::Stopping)?;
        let members = core.members().map_err(|_| RequestError::Stopping)?;
        Ok((core.feature_level(), members))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UPGRADED: Start =
        Start { supported: 6, in_force: 5, knows_history: true, finalizes: false };

    #[test]
    fn a_member_of_an_existing_cluster_holds_the_level() {
        assert_eq!(UPGRADED.registered_level(), 5);
        assert_eq!(Start { in_force: 3, ..UPGRADED }.registered_level(), 5);
        assert_eq!(Start { in_force: 3, supported: 4, ..UPGRADED }.registered_level(), 4);
        assert_eq!(Start { in_force: 6, supported: 7, ..UPGRADED }.registered_level(), 6);
        assert_eq!(Start { finalizes: true, ..UPGRADED }.registered_level(), 6);
    }

    #[test]
    fn an_empty_state_means_a_new_cluster_only_at_a_founder() {
        let empty = Start { in_force: 1, ..UPGRADED };
        assert_eq!(empty.registered_level(), 6);
        assert_eq!(Start { knows_history: false, ..empty }.registered_level(), 5);
    }
}
