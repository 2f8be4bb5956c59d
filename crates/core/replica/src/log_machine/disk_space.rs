//! Disk space: when the log is cut, how members report a shortage, and which groups may grow.
//!
//! The log is cut at the low-water mark. This is the last entry that the engine has flushed, minus
//! the entries that are kept for members that were away for a moment. Invariant: the log keeps
//! everything that a restart needs.

use super::{LogMachine, is_member};
use crate::group_log::GroupLog;
use crate::{ApplierEvent, LogEffect, PeerMessage};
use clocks::{GroupId, LogPosition, Monotonic, NodeId};
use mutants::{Bug, planted};
use std::time::Duration;
use store::{Allowance, Needs, Shortage};
use wal::Disk;

/// From this feature level on, members report every kind of [`Shortage`].
const SHORTAGES_FEATURE_LEVEL: u32 = 3;
/// While space is short or the log is large, what was applied is flushed this often. Deletions free
/// space only then, and they alone do not fill the engine's buffers.
const SHORTAGE_FLUSH_INTERVAL: Duration = Duration::from_secs(5);
/// A log that has needed no new segment for this time is at rest.
const LOG_REST_TIME: Duration = Duration::from_secs(60);
/// Released segments that a log at rest keeps for reuse.
const RESTING_RECYCLED_SEGMENTS: usize = 2;
/// Election timeouts for which a snapshot stays open for a silent member. The member may come back
/// and continue the transfer.
const SNAPSHOT_TIMEOUT: u32 = 30;

impl LogMachine {
    pub(super) fn on_condition(&mut self, member: NodeId, shortage: Shortage) {
        if shortage > Shortage::None {
            self.shortages.insert(member, shortage);
        } else if !planted(Bug::ShortageKept) {
            self.shortages.remove(&member);
        }
    }

    /// Members whose disk is too full for any write.
    pub(super) fn short_of_keys(&self) -> impl Iterator<Item = NodeId> + '_ {
        let short = self.shortages.iter().filter(|(_, shortage)| **shortage >= Shortage::Keys);
        short.map(|(member, _)| *member)
    }

    pub(super) fn on_host_shortage(&mut self, shortage: Shortage, disk: &mut dyn Disk) {
        self.host_shortage = shortage;
        self.check_space(disk);
    }

    fn check_space(&mut self, disk: &mut dyn Disk) {
        let full = self.wal.is_full();
        let shortage = if full { Shortage::Keys } else { self.host_shortage };
        self.on_condition(self.config.node, shortage);
        if full {
            // The next check sees the result. Until then the log counts as full.
            self.wal.retry_full(disk);
        }
    }

    pub(super) fn tell_condition(&mut self, now: Monotonic, disk: &mut dyn Disk) {
        if now < self.next_condition {
            return;
        }
        self.check_space(disk);
        self.shrink_resting_log(now, disk);
        let shortage = self.shortages.get(&self.config.node).copied().unwrap_or_default();
        let is_short = shortage > Shortage::None || self.log_is_too_large();
        let frees_space = is_short && now >= self.next_shortage_flush;
        if frees_space {
            self.next_shortage_flush = now.after(SHORTAGE_FLUSH_INTERVAL);
        }
        if frees_space && !planted(Bug::FullUnflushed) || self.has_quiet_groups() {
            self.effects.push_back(LogEffect::Applier(ApplierEvent::FlushSoon));
        }
        self.next_condition = now.after(self.config.limits.condition_interval);
        // Older builds know only the most severe shortage.
        let is_known = shortage == Shortage::Keys || self.feature_level >= SHORTAGES_FEATURE_LEVEL;
        let shortage = if is_known { shortage } else { Shortage::None };
        self.tell_peers(&PeerMessage::MemberCondition { shortage });
        self.tell_leader_sides();
        self.tell_learners(now);
        self.tell_all_members();
        self.place_groups(now);
        self.close_snapshots(now);
    }

    /// Deletes one spare segment at a time, since a write may have to wait for that.
    fn shrink_resting_log(&mut self, now: Monotonic, disk: &mut dyn Disk) {
        let (number, since) = self.next_segment;
        if number != self.wal.next_segment_number() {
            self.next_segment = (self.wal.next_segment_number(), now);
        } else if now.since(since) >= LOG_REST_TIME {
            self.wal.remove_recycled_segment(RESTING_RECYCLED_SEGMENTS, disk);
        }
    }

    fn tell_leader_sides(&mut self) {
        let short = self.groups.keys().map(|group| (*group, self.is_disk_short(*group)));
        for (group, is_short) in short.collect::<Vec<_>>() {
            self.log(group).on_shortage(is_short);
        }
    }

    /// Whether there is space for a command of this node. Deletions and compactions are always
    /// allowed, since they free space.
    pub(super) fn has_space_for(&self, group: GroupId, needs: Needs) -> bool {
        let is_full = || self.storage_policies.get(&group).is_some_and(|policy| policy.is_full);
        !(takes_space(needs) && (self.is_disk_short(group) || is_full()))
    }

    /// The same for a command that another member has accepted. Members measure sizes at different
    /// moments, and the sender would retry until its deadline. So its service counts as small here.
    pub(super) fn has_space_for_forwarded(&self, group: GroupId, needs: Needs) -> bool {
        let least = self.shortage_by_size(group).map_or(Shortage::None, |_| Shortage::Tables);
        let has_space = |shortage: Shortage| self.worst_shortage(group) < shortage.max(least);
        !takes_space(needs) || self.shortage_by_kind(group).is_none_or(has_space)
    }

    pub(super) fn allowance(&self, group: GroupId) -> Allowance {
        let budgets = self.storage_policies.get(&group).map(|policy| policy.budgets.clone());
        Allowance { is_disk_short: self.is_disk_short(group), budgets: budgets.unwrap_or_default() }
    }

    fn is_disk_short(&self, group: GroupId) -> bool {
        let gives_way_at = || self.shortage_by_size(group).or_else(|| self.shortage_by_kind(group));
        !self.shortages.is_empty()
            && gives_way_at().is_some_and(|shortage| self.worst_shortage(group) >= shortage)
    }

    fn shortage_by_size(&self, group: GroupId) -> Option<Shortage> {
        if let Some(policy) = self.storage_policies.get(&group) {
            return policy.gives_way_at;
        }
        // A group that was founded since the last measurement is still small.
        let are_ranked = self.storage_policies.values().any(|one| one.gives_way_at.is_some());
        self.shortage_by_kind(group).filter(|_| are_ranked).map(|_| Shortage::Tables)
    }

    fn shortage_by_kind(&self, group: GroupId) -> Option<Shortage> {
        self.groups.get(&group)?.kind.gives_way_at()
    }

    /// The greatest shortage of any member of a group. While they change, all members count.
    /// Non-voting copies never do: they are dropped.
    pub(super) fn worst_shortage(&self, group: GroupId) -> Shortage {
        let members = self.groups.get(&group).and_then(GroupLog::settled_membership);
        let counts = |member| {
            members.is_none_or(|members| is_member(members, member))
                && !self.is_non_voting(group, member)
        };
        let of_members = self.shortages.iter().filter(|(member, _)| counts(**member));
        of_members.map(|(_, shortage)| *shortage).max().unwrap_or_default()
    }

    /// Closes snapshots that no member needs. An open one keeps deleted data in the engine.
    fn close_snapshots(&mut self, now: Monotonic) {
        let silence_max = self.config.election_timeout * SNAPSHOT_TIMEOUT;
        for log in self.groups.values_mut() {
            for peer in log.take_unneeded_snapshots(now, silence_max) {
                let close = ApplierEvent::CloseSnapshot { group: log.group, peer };
                self.effects.push_back(LogEffect::Applier(close));
            }
        }
    }

    /// The snapshot that a transfer goes on with, if it need not take a new one. Without room for
    /// it, a member begins again and again, and an old snapshot keeps ever more deleted data.
    pub(super) fn snapshot_to_resume(
        &self,
        (group, peer): (GroupId, NodeId),
        (position, chunk): (Option<LogPosition>, u64),
        now: Monotonic,
    ) -> Option<LogPosition> {
        let timeout = self.config.election_timeout * SNAPSHOT_TIMEOUT;
        let open = self.groups[&group].sending.get(&peer);
        let is_old = open.is_some_and(|open| now.since(open.since) > timeout);
        position.filter(|_| chunk > 0 || !is_old)
    }

    /// Cuts the log at the newest possible flushed position. The log keeps some entries for members
    /// that were away, and all entries that answering members still need, as long as the disk has
    /// room. A member that receives a snapshot needs only the entries after it. Without them it
    /// would need another one, and might never catch up while clients write. What members need that
    /// are away is kept up to a limit, and so is what the archive lacks.
    pub(super) fn on_flushed(&mut self, group: GroupId, position: LogPosition, now: Monotonic) {
        let has_room = self.host_shortage == Shortage::None && !self.wal.is_full();
        let keeps_none = group == GroupId::CONSISTENT_CORE || self.log_is_too_large() || !has_room;
        let retained = if keeps_none { 0 } else { self.config.limits.retained_entries };
        let (silence_max, absent) = (self.config.election_timeout, &self.absent);
        let (logged, retained_bytes) = (self.logged_bytes, self.config.limits.retained_bytes);
        let waits = self.wal.disk_bytes() <= self.config.limits.away_log_bytes;
        let keeps_unarchived = self.wal.live_bytes() < self.config.limits.archive_log_bytes
            && !planted(Bug::UnarchivedLogReleased);
        let ignored = self.copies_without_log(group, now);
        let log = self.groups.get_mut(&group).expect("the group is one of ours");
        let keeps_lacking = has_room && !planted(Bug::LackingDropped);
        let lacking = log.lacking_from(now, silence_max, absent, waits, &ignored);
        let archived = keeps_unarchived.then_some(log.cuts.archived);
        let lacking = lacking.into_iter().chain(archived).min().filter(|_| keeps_lacking);
        log.flushed.push_back((position, log.written_at));
        let mut through = None;
        while log.flushed.front().is_some_and(|(flushed, written_at)| {
            let is_old = logged - written_at >= retained_bytes;
            (is_old || flushed.index + retained <= log.applied)
                && lacking.is_none_or(|lacking| flushed.index <= lacking)
        }) {
            through = log.flushed.pop_front().map(|(flushed, _)| flushed);
        }
        if let Some(through) = through.filter(|cut| cut.index >= log.raft.first_index()) {
            log.raft.compact_log(through);
        }
    }

    /// Whether the old entries of a quiet group keep files of the shared log alive. Reports each
    /// group once, and again only after as many bytes were written again.
    fn has_quiet_groups(&mut self) -> bool {
        let (logged, retained) = (self.logged_bytes, self.config.limits.retained_bytes);
        let is_quiet = |log: &&mut GroupLog| {
            let holds_entries = log.raft.first_index() <= log.raft.last_position().index;
            holds_entries && logged - log.written_at.max(log.noticed_at) >= retained
        };
        let mut quiet = self.groups.values_mut().filter(is_quiet).peekable();
        let found = quiet.peek().is_some();
        quiet.for_each(|log| log.noticed_at = logged);
        found
    }

    /// Whether the log's files take too much space. Small batches and many restarts make the files
    /// larger than the entries in them. Spare segments do not count: no flush would free them.
    fn log_is_too_large(&self) -> bool {
        let limits = &self.config.limits;
        let is_away = |peer| !self.present.contains(peer);
        let away_log_bytes = if self.peers.iter().any(is_away) { limits.away_log_bytes } else { 0 };
        self.wal.live_bytes() > limits.retained_log_bytes.max(away_log_bytes)
    }
}

fn takes_space(needs: Needs) -> bool {
    needs.takes_space || planted(Bug::DeletionsRefused)
}
