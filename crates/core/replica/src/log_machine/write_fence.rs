//! What a member knows of the write fence (`cluster::WriteFence`).
//!
//! A planned promotion waits until each member has stored the fence. A member that joins later, or
//! that loses its state, starts without it. It holds its writes until it has applied the opening of
//! its own session in the consistent core, which follows every fence from before its start.

use super::LogMachine;
use crate::group_logs::GroupLogs;
use crate::request_waiting_list::Expired;
use crate::{AppliedState, CoreConfig, RequestError};
use clocks::GroupId;
use store::Proposal;

const CORE: GroupId = GroupId::CONSISTENT_CORE;

pub(super) struct KnownFence {
    pub(super) is_set: bool,
    may_be_stale: bool,
}

impl KnownFence {
    pub(super) fn at_start(config: &CoreConfig, applied: &AppliedState, logs: &GroupLogs) -> Self {
        let is_new =
            config.initial_voters.is_empty() && !applied.latest_starts.contains_key(&config.node);
        let may_be_stale = is_new || logs[&CORE].raft.is_damaged();
        KnownFence { is_set: applied.is_fenced, may_be_stale }
    }

    pub(super) fn rejects(&self, command: &Proposal) -> bool {
        self.is_set && command.changes_data()
    }

    /// Writes to the consistent core wait for its session anyway.
    pub(super) fn holds(&self, group: GroupId) -> bool {
        self.may_be_stale && group != CORE
    }
}

impl LogMachine {
    /// Rejects or releases the held writes. No leader has seen them, so a rejection is definite.
    pub(super) fn on_core_session_opened(&mut self) {
        if !std::mem::take(&mut self.fence.may_be_stale) {
            return;
        }
        for group in self.groups.keys().copied().collect::<Vec<_>>() {
            let waiting = &mut self.groups.get_mut(&group).expect("it is listed").waiting;
            let rejected = waiting.sequences().into_iter().filter_map(|sequence| {
                waiting.find(sequence).filter(|(command, _)| self.fence.rejects(command))?;
                Some(Expired { sequence, request: waiting.remove(sequence)? })
            });
            let rejected = rejected.collect();
            self.end_writes(group, rejected, &RequestError::Fenced);
        }
    }
}
