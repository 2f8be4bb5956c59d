//! Groups that have permanently lost their majority. An operator removes the lost members from the
//! cluster, and then runs an unsafe recovery of the group at the survivor with the most current
//! log.

use super::LogMachine;
use crate::group_log::of_leader;
use crate::{GroupRevival, Reply, RequestId};
use clocks::{GroupId, Monotonic};

impl LogMachine {
    /// Makes this node the only voter of a group that has lost its majority.
    pub(super) fn on_unsafe_recovery(
        &mut self,
        request: RequestId,
        group: GroupId,
        now: Monotonic,
    ) {
        let revival = self.revive(group, now);
        self.reply(request, Ok(Reply::Revival(revival)));
    }

    fn revive(&mut self, group: GroupId, now: Monotonic) -> GroupRevival {
        let us = self.config.node;
        let log = self.groups.get(&group);
        let Some(log) = log.filter(|_| self.reconciler.groups.contains_key(&group)) else {
            return GroupRevival::Unknown;
        };
        if log.raft.leader().is_some() {
            return GroupRevival::Led;
        }
        if !log.is_member() || log.is_leaving() {
            return GroupRevival::NoCopy;
        }
        let membership = log.raft.membership();
        let mut others = membership.voters.union(&membership.outgoing).filter(|id| **id != us);
        // A removed member stops as soon as it hears from another one. So the lost ones cannot
        // elect a leader of their own later.
        let is_left = |id| !self.reconciler.is_removed(id);
        if let Some(member) = others.find(|id| is_left(**id))
            && membership.is_quorum(is_left)
        {
            return GroupRevival::HasVoter(*member);
        }
        let last = log.raft.last_position().index;
        let fence = log.kind.revival_fence(self.feature_level).map(of_leader);
        let is_fenced = fence.is_some();
        let log = self.log(group);
        if !log.raft.unsafe_recovery_with(now, fence) {
            return GroupRevival::Busy;
        }
        // A non-voting copy may have heard of entries that are lost now.
        log.copy.update = None;
        GroupRevival::Begun { last, is_fenced }
    }
}
