//! The log machine's part in admission control (`crate::admission`): it moves admitted writes to
//! the waiting list, and exchanges progress with the other members.
//!
//! Load Shedding: a write that finds the queue full, or gets no turn in time, is rejected.
//! Writes to the consistent core never wait: they are few, and all other groups depend on them.

use super::LogMachine;
use crate::admission::{ClientWrite, Pacing, Path, Permit};
use crate::group_log::GroupLog;
use crate::limits::{LIGHT_FLOW_BYTES, PACING_LEVEL, QUEUE_SHARES};
use crate::{LogEffect, PeerMessage, ReplicaProgress, RequestError};
use clocks::{GroupId, Monotonic, NodeId};
use std::time::Duration;

impl LogMachine {
    /// Whether the host must pass on at once what appliers have applied, since requests wait for
    /// that or are timed by it.
    #[must_use]
    pub fn awaits_appliers(&self) -> bool {
        self.groups.values().any(|log| log.admission.is_busy() || log.awaits_return())
    }

    /// Admits, queues or rejects a write that has passed `check_write`.
    pub(super) fn offer_write(&mut self, group: GroupId, write: ClientWrite, now: Monotonic) {
        if self.is_queue_full(group, write.bytes) {
            self.log(group).admission.statistics.overflowed += 1;
            return self.reply(write.request, Err(RequestError::Overloaded));
        }
        if group == GroupId::CONSISTENT_CORE {
            return self.enlist_client_write(group, write, None, now);
        }
        self.release_permits(group, now);
        if let Some((write, permit)) = self.log(group).admission.offer(write, now) {
            self.enlist_client_write(group, write, Some(permit), now);
        }
    }

    /// All groups queue in one pool. If it is full, each group still has a small share, and small
    /// writes have another, so a flood does not cause the rejection of its neighbours.
    pub(super) fn is_queue_full(&self, group: GroupId, bytes: usize) -> bool {
        let (log, limits) = (&self.groups[&group], &self.config.limits);
        let share = limits.queued_bytes / QUEUE_SHARES;
        let pool = limits.queued_bytes + if bytes <= LIGHT_FLOW_BYTES { share } else { 0 };
        let queued = self.groups.values().map(|log| log.admission.queued_bytes());
        log.waiting.len() + log.admission.queued() >= limits.waiting_requests
            || group == GroupId::CONSISTENT_CORE && log.waiting.bytes() > limits.queued_bytes
            || log.admission.queued_bytes() > share && queued.sum::<usize>() + bytes > pool
    }

    /// Moves the queued writes that have room to the waiting list.
    pub(super) fn admit_queued(&mut self, group: GroupId, now: Monotonic) {
        self.release_permits(group, now);
        let admission = &self.groups[&group].admission;
        if admission.pacing.is_none() && !admission.is_busy() {
            return;
        }
        self.reject_expired(group, now);
        self.pace(group, now);
        while let Some((write, permit)) = self.log(group).admission.next(now) {
            // Either may have changed while the write was queued.
            let error = if self.fence.rejects(&write.command) {
                RequestError::Fenced
            } else if !self.has_space_for(group, write.command.needs()) {
                RequestError::NoSpace
            } else {
                self.enlist_client_write(group, write, Some(permit), now);
                continue;
            };
            self.log(group).admission.release(permit, now, None);
            self.reply(write.request, Err(error));
        }
        let admission = &mut self.log(group).admission;
        let (queued, in_flight) = (admission.queued(), admission.bulk_bytes());
        admission.statistics.observe(queued, admission.bottleneck(), now);
        if let Some(pacing) = &mut admission.pacing {
            pacing.on_admitted(queued, in_flight, now);
        }
        admission.pacing.take_if(|pacing| pacing.is_over(now));
    }

    fn reject_expired(&mut self, group: GroupId, now: Monotonic) {
        while let Some(request) = self.log(group).admission.next_expired(now) {
            // Without a leader, load is not the cause.
            let has_leader = self.groups[&group].raft.leader().is_some();
            let error = if has_leader { RequestError::Overloaded } else { RequestError::TimedOut };
            self.reply(request, Err(error));
        }
    }

    /// Gives back the room of the writes that have left the waiting list.
    fn release_permits(&mut self, group: GroupId, now: Monotonic) {
        let ended = &self.groups[&group].waiting.ended;
        if ended.is_empty() {
            return;
        }
        let path = ended.iter().any(Permit::is_bulk).then(|| self.path_of(group));
        let log = self.log(group);
        for permit in log.waiting.ended.drain(..) {
            log.admission.release(permit, now, path);
        }
        if let Some(pacing) = log.admission.pacing.as_mut().filter(|_| path.is_some()) {
            pacing.on_written(log.applied.max(log.copy.seen), now);
        }
    }

    fn path_of(&self, group: GroupId) -> Path {
        let log = &self.groups[&group];
        let measured =
            || log.admission.pacing.as_ref()?.delay(log.raft.leader()?, &log.members().voters);
        let senders =
            |log: &GroupLog| log.reports.subscribers() + usize::from(log.admission.is_busy());
        Path {
            // Operators choose a heartbeat interval above the round trip.
            delay: measured().unwrap_or(self.config.heartbeat_interval),
            senders: self.groups.values().map(senders).sum(),
            bytes_max: log.share.uncommitted_bytes,
        }
    }

    /// Finds out whether bulk writes must wait for a voter, and keeps their reports coming.
    fn pace(&mut self, group: GroupId, now: Monotonic) {
        let us = self.config.node;
        let log = self.groups.get_mut(&group).expect("the group is one of ours");
        let fresh = || Pacing::new(log.applied.max(log.copy.seen), now);
        let mut pacing = log.admission.pacing.take().unwrap_or_else(fresh);
        let voters = &log.members().voters;
        pacing.on_report(us, log.progress(), Some(Duration::ZERO));
        pacing.update(now, |node| voters.contains(&node) && !self.absent.contains(&node));
        if self.feature_level >= PACING_LEVEL && pacing.take_renewal(now) {
            for &to in voters.iter().filter(|voter| **voter != us) {
                let message = PeerMessage::WatchProgress { group, sent: now };
                self.effects.push_back(LogEffect::Send { to, message });
            }
        }
        log.admission.pacing = Some(pacing);
    }

    pub(super) fn on_progress(
        &mut self,
        from: NodeId,
        group: GroupId,
        progress: ReplicaProgress,
        round_trip: Option<Duration>,
    ) {
        let Some(log) = self.groups.get_mut(&group) else { return };
        if let Some(pacing) = &mut log.admission.pacing {
            pacing.on_report(from, progress, round_trip);
        }
    }

    pub(super) fn on_watch_progress(
        &mut self,
        from: NodeId,
        group: GroupId,
        sent: Monotonic,
        now: Monotonic,
    ) {
        let Some(log) = self.groups.get_mut(&group) else { return };
        log.reports.subscribe(from, now);
        let message = PeerMessage::Progress { group, progress: log.progress(), echo: Some(sent) };
        self.effects.push_back(LogEffect::Send { to: from, message });
    }

    pub(super) fn report_progress(&mut self, group: GroupId, now: Monotonic) {
        let log = self.log(group);
        if log.reports.subscribers() == 0 {
            return;
        }
        let progress = log.progress();
        for to in log.reports.due(progress, now) {
            let message = PeerMessage::Progress { group, progress, echo: None };
            self.effects.push_back(LogEffect::Send { to, message });
        }
    }
}
