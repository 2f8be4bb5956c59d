//! What a turn of the log machine does for each group that has had an event or is due.

use super::LogMachine;
use crate::group_logs::Activity;
use crate::membership_reconciler::equals;
use crate::{LogEvent, PeerMessage};
use clocks::{GroupId, Monotonic, WallTime};
use wal::Disk;

/// Whether an event may matter to a group that it does not change. Those of ordinary requests do
/// not.
pub(super) fn concerns_all_groups(event: &LogEvent) -> bool {
    match event {
        LogEvent::Request(_)
        | LogEvent::Disk(_)
        | LogEvent::CopyRoom(_)
        | LogEvent::Decided { .. }
        | LogEvent::Inspected { .. }
        | LogEvent::Applied { .. }
        | LogEvent::Answered { .. } => false,
        LogEvent::Peer { message, .. } => !matches!(
            message,
            PeerMessage::Consensus(_)
                | PeerMessage::Heartbeats(_)
                | PeerMessage::Propose { .. }
                | PeerMessage::Answers { .. }
                | PeerMessage::WatchProgress { .. }
                | PeerMessage::Progress { .. }
                | PeerMessage::ReadIndex { .. }
                | PeerMessage::ReadIndexReply { .. }
        ),
        _ => true,
    }
}

impl LogMachine {
    pub(super) fn visit_groups(&mut self, now: Monotonic, wall: WallTime, disk: &mut dyn Disk) {
        let mut visited = None;
        while let Some((group, before)) = self.groups.next_due(visited, now) {
            self.visit(group, now, wall, disk);
            let rests = before == Activity::Visited && self.may_rest(group);
            let log = self.log(group);
            log.activity = if rests {
                Activity::Resting { deadline: log.deadline() }
            } else {
                Activity::Visited
            };
            visited = Some(group);
        }
    }

    fn visit(&mut self, group: GroupId, now: Monotonic, wall: WallTime, disk: &mut dyn Disk) {
        self.expire(group, now);
        self.expire_cuts(group, now);
        self.admit_queued(group, now);
        self.report_progress(group, now);
        self.watch_lag(group, now);
        if self.log(group).is_leaving() {
            self.send_writes(group, now, wall);
            self.send_reads(group, now);
            return self.direct_readers(group);
        }
        if self.log(group).raft.deadline().is_some_and(|deadline| deadline <= now) {
            self.log(group).raft.handle_deadline(now);
        }
        self.send_writes(group, now, wall);
        let feature_level = self.feature_level;
        self.log(group).propose_own(now, feature_level);
        self.decide(group, now);
        self.send_reads(group, now);
        self.reconcile(group, now);
        self.log(group).flush(now);
        self.drain_raft(group, now, disk);
        self.hand_over(group, now, disk);
        self.tell_new_members(group);
        self.direct_readers(group);
    }

    /// A change of members is tried again at each turn, without a deadline.
    fn may_rest(&self, group: GroupId) -> bool {
        let log = &self.groups[&group];
        let table = self.reconciler.table_for(group);
        log.is_idle() && table.is_some_and(|table| equals(table, log.raft.membership()))
    }
}
