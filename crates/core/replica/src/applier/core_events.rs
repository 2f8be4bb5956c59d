//! The applier's part for the consistent core: it passes the member table, the group table and the
//! feature level to the log machine.

use super::Applier;
use crate::LogEvent;
use crate::request_waiting_list::start_of;
use clocks::{GroupId, NodeId};
use cluster::{ClusterError, GroupTable, MembershipRefusal, Outcome, Reader, WriteFence};
use std::collections::BTreeMap;
use store::{Answered, Parcel, Refusal, StateMachine, StoreFailure};

/// Whether the members or their data directories may have changed. A restarted node needs this data
/// before it applies any entry again, so it must become durable soon.
pub(super) fn changes_members(answers: &[Answered]) -> bool {
    answers.iter().any(|answered| {
        let store::Outcome::Done(answer) = &answered.outcome else { return false };
        !matches!(answer.open(), None | Some(Outcome::Groups(_) | Outcome::Slots))
    })
}

/// Whether a request may have created a group, or changed the placement or the duty of one.
pub(super) fn asks_for_groups(answers: &[Answered]) -> bool {
    answers.iter().any(|answered| {
        let store::Outcome::Done(answer) = &answered.outcome else { return false };
        matches!(answer.open(), Some(Outcome::Groups(_) | Outcome::Slots))
    })
}

/// Whether a member has started.
pub(super) fn tells_of_starts(answers: &[Answered]) -> bool {
    answers.iter().any(|answered| matches!(answered.outcome, store::Outcome::SessionOpened))
}

/// The latest start of each member that has opened a session in the consistent core.
pub(super) fn latest_starts(core: &StateMachine) -> BTreeMap<NodeId, u64> {
    core.incarnations().map(|(member, highest)| (member, start_of(highest))).collect()
}

/// Whether a request is answered only once every group has adopted the change.
pub(super) fn waits_for_groups(group: GroupId, answer: &Parcel) -> bool {
    let outcome = answer.open::<Outcome>();
    group == GroupId::CONSISTENT_CORE
        && matches!(outcome, Some(Outcome::Members(_) | Outcome::Groups(_)))
}

/// Checks that a build that supports levels up to `ours` can be part of a cluster with feature
/// level `level`.
pub(super) fn check_spoken(level: u32, ours: u32) -> Result<(), String> {
    if level <= ours {
        return Ok(());
    }
    Err(format!(
        "the cluster writes feature level {level} and this build speaks up to {ours}: start a \
         newer quorate"
    ))
}

impl Applier {
    fn core(&self) -> Reader {
        self.view(GroupId::CONSISTENT_CORE).into()
    }

    /// The groups that were created while the cluster ran.
    ///
    /// If this node was a first voter of a group but has a new data directory now, it is removed
    /// from the first voters. It may have given votes and promises that it has lost.
    pub(super) fn group_table(&self, core: &Reader) -> Result<GroupTable, StoreFailure> {
        let mut table = core.groups()?;
        let members = core.members()?;
        let own = members.iter().find(|member| member.id == self.node);
        // In a restored cluster, a founder that has not started yet has no directory id.
        let is_foreign = |id: u128| id != 0 && id != self.directory_id;
        if own.is_none_or(|own| is_foreign(own.directory_id)) {
            for group in table.values_mut() {
                group.voters.remove(&self.node);
            }
        }
        Ok(table)
    }

    /// Sends the member table and the group table to the log machine. Returns whether there is a
    /// new group.
    ///
    /// The log machine hosts a new group only once the entry that created it is durable here.
    /// Otherwise the log could contain records of a group that a restarted node does not know.
    pub(super) fn tell_tables(&mut self) -> Result<bool, StoreFailure> {
        let core = self.core();
        if let Some(table) = core.member_table()? {
            self.tell_log(LogEvent::MemberTable(table));
        }
        let table = self.group_table(&core)?;
        let founded = table != self.told_groups;
        if founded {
            self.told_groups = table.clone();
            self.founding = Some((core.applied(), table.clone()));
            self.tell_log(LogEvent::GroupTable { table, durable: false });
        }
        Ok(founded)
    }

    /// Tells the log machine which start of each member was the last.
    pub(super) fn tell_starts(&mut self) {
        let core = &self.group(GroupId::CONSISTENT_CORE).machine;
        let latest = latest_starts(core);
        self.tell_log(LogEvent::LatestStarts(latest));
    }

    /// The consistent core refused the registration of this node.
    pub(super) fn on_core_refusal(&mut self, refusal: Refusal) {
        match ClusterError::of(refusal) {
            Some(ClusterError::ForeignDirectory) => self.fatal(
                "the cluster knows this node with another data directory: its data was lost or \
                 exchanged, and starting empty could undo acknowledged writes; replace the node"
                    .into(),
            ),
            Some(ClusterError::Membership(MembershipRefusal::MemberRemoved)) => {
                self.tell_log(LogEvent::RefusedAsRemoved);
            }
            _ => {}
        }
    }

    pub(super) fn check_feature_level(&mut self) -> Result<(), StoreFailure> {
        let core = self.core();
        let level = core.feature_level();
        if let Err(sentence) = check_spoken(level, self.feature_level) {
            self.fatal(sentence);
            return Ok(());
        }
        let members = core.members()?;
        let voters = self.group(GroupId::CONSISTENT_CORE).membership()?.voters;
        // The level of members that never started is unknown. They are refused later if they do not
        // support the cluster's level.
        let started = || members.iter().filter(|member| member.feature_level > 0);
        let known = voters.iter().all(|voter| started().any(|member| member.id == *voter));
        let spoken = started().map(|member| member.feature_level).min().unwrap_or(0);
        let possible = if known { spoken.max(level) } else { level };
        self.tell_log(LogEvent::FeatureLevel { level, possible });
        Ok(())
    }

    /// Call it after `Applied`: by then the host rejects the writes that have no log. Call it
    /// before `Session`, which releases the writes that a new member holds.
    pub(super) fn tell_fence(&mut self) -> Result<(), StoreFailure> {
        let is_fenced = self.core().write_fence()? != WriteFence::Open;
        if std::mem::replace(&mut self.is_fenced, is_fenced) != is_fenced {
            self.tell_log(LogEvent::Fenced(is_fenced));
        }
        Ok(())
    }
}
