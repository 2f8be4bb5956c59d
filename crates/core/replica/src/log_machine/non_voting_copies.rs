//! Non-Voting Copies: each node keeps the groups that are not sharded, and reads them as a follower
//! does.
//!
//! Used by CockroachDB (non-voting replicas), Spanner (read-only replicas) and ZooKeeper
//! (observers). A copy is a learner of its group. Each node decides for itself whether a copy fits
//! on its disk, and records that in the consistent core. The group's leader follows the record.
//!
//! Invariant: nothing but the node's own requests waits for a copy, and those only briefly. Not
//! here: when readers leave a copy that lags (`copy_lag`), and how they read then (`copies`).

use super::LogMachine;
use crate::CopyRoom;
use crate::copy_lag::CopyLag;
use crate::group_log::GroupLog;
use crate::limits::{COPIED_MEMBERS_MAX, COPY_SPACE_SHARE};
use crate::membership_reconciler::is_active;
use crate::placement::may_copy;
use clocks::{GroupId, Monotonic, NodeId, Term};
use cluster::{COPIES_LEVEL, Command, FoundedGroup};
use consensus::TERMS_SKIPPED;
use std::collections::BTreeSet;

/// Whether this node's disk has room for copies.
#[derive(Default)]
pub(super) struct CopySpace {
    pub(super) room: Option<CopyRoom>,
    /// The disk was short lately. The node keeps no copies until then.
    short_until: Option<Monotonic>,
}

/// Which groups and members this is about.
impl LogMachine {
    /// The record of a group that may have non-voting copies.
    fn copied(&self, group: GroupId) -> Option<&FoundedGroup> {
        let groups = &self.reconciler.groups;
        let founded = groups.get(&group).filter(|founded| {
            self.feature_level >= COPIES_LEVEL && self.config.copies.kinds.contains(&founded.kind)
        })?;
        groups.range(..group).all(|(_, other)| other.kind != founded.kind).then_some(founded)
    }

    /// Whether a member does not vote in a group with non-voting copies, and is not about to.
    pub(super) fn is_non_voting(&self, group: GroupId, member: NodeId) -> bool {
        self.copied(group).is_some_and(|founded| founded.is_placed_without(member))
            && self.groups.get(&group).is_some_and(|log| !log.members().is_voter(member))
    }

    /// At the leader: the copies for which no entries are kept. Those that answer get the log until
    /// it reaches its limit, since each snapshot would be followed by another one.
    pub(super) fn copies_without_log(&self, group: GroupId, now: Monotonic) -> BTreeSet<NodeId> {
        let limits = &self.config.limits;
        let has_room =
            self.wal.live_bytes() <= limits.retained_log_bytes.max(limits.away_log_bytes);
        let mut peers = self.groups[&group].raft.progress();
        peers.retain(|peer| {
            let answers = !self.absent.contains(&peer.node)
                && is_active(peer, now, self.config.election_timeout);
            self.is_non_voting(group, peer.node) && !(answers && has_room)
        });
        peers.into_iter().map(|peer| peer.node).collect()
    }
}

/// Adding and dropping copies.
impl LogMachine {
    /// Asks for the copies that this node should add or drop. Called about once a second.
    pub(super) fn place_own_copies(&mut self, now: Monotonic) {
        let us = self.config.node;
        let free_bytes = self.copy_space.room.as_ref().map(|room| room.free_bytes);
        if free_bytes == Some(0) || self.shortages.contains_key(&us) {
            self.on_short_of_copy_space(now);
        }
        self.copy_space.short_until.take_if(|until| *until <= now);
        let may_keep = self.config.copies.keeps && self.copy_space.short_until.is_none();
        let copied = self.groups.keys().filter_map(|group| self.copied(*group));
        let copied = copied.filter(|group| group.is_placed_without(us));
        let (kept, others): (Vec<_>, Vec<_>) = copied.partition(|group| {
            self.reconciler.table_for(group.id).is_some_and(|table| table.learners.contains(&us))
        });
        // Copies that are still on their way will take their space.
        let arriving = kept.iter().filter(|group| !self.groups[&group.id].is_whole());
        let sizes = arriving.filter_map(|group| self.group_bytes(group.id));
        let mut free_bytes = sizes.fold(free_bytes.unwrap_or(0), u64::saturating_sub);
        let mut changes =
            Vec::from_iter(kept.iter().filter(|_| !may_keep).map(|it| (it.id, false)));
        for group in others {
            let fits = |bytes: &u64| *bytes < free_bytes / COPY_SPACE_SHARE;
            let added = self.group_bytes(group.id).filter(fits);
            let added = added.filter(|_| may_keep && self.takes_copy(group.id));
            free_bytes -= added.unwrap_or(0);
            if added.is_some() != group.copies.contains(&us) {
                changes.push((group.id, added.is_some()));
            }
        }
        for (id, keeps) in changes {
            self.place_copies(id, vec![us], keeps, now);
        }
    }

    fn group_bytes(&self, group: GroupId) -> Option<u64> {
        self.copy_space.room.as_ref()?.group_bytes.get(&group).copied()
    }

    /// Whether a group can take this node as a further copy now.
    fn takes_copy(&self, group: GroupId) -> bool {
        let has_place = self
            .reconciler
            .table_for(group)
            .is_some_and(|table| table.voters.len() + table.learners.len() < COPIED_MEMBERS_MAX);
        let members = self.reconciler.table.as_ref();
        has_place
            && members.is_some_and(|members| may_copy(self.config.node, members))
            && self.groups[&group].raft.leader().is_some()
    }

    /// Copies give way first. The pause lets their space return before they are tried again.
    pub(super) fn on_short_of_copy_space(&mut self, now: Monotonic) {
        self.copy_space.short_until = Some(now.after(self.config.limits.placement_timeout));
    }

    /// At the leader of the consistent core, before it changes a placement: the voters that leave
    /// keep their state as copies. Those that should not drop them by themselves.
    pub(super) fn keep_leavers(&mut self, group: GroupId, placement: &[NodeId], now: Monotonic) {
        if !self.config.copies.keeps || placement.is_empty() || self.copied(group).is_none() {
            return;
        }
        let voters = self.groups[&group].members().voters.iter().copied();
        let leavers: Vec<NodeId> = voters.filter(|voter| !placement.contains(voter)).collect();
        if !leavers.is_empty() {
            self.place_copies(group, leavers, true, now);
        }
    }

    fn place_copies(&mut self, id: GroupId, members: Vec<NodeId>, keeps: bool, now: Monotonic) {
        let deadline = now.after(self.config.limits.condition_interval);
        // If this fails, the members ask again.
        let _ = self.write_to_core(Command::PlaceCopies { id, members, keeps }.into(), deadline);
    }
}

/// At a copy.
impl LogMachine {
    /// Sends readers elsewhere while the copy lags, and back once it keeps up.
    pub(super) fn watch_lag(&mut self, group: GroupId, now: Monotonic) {
        let is_copy = self.is_non_voting(group, self.config.node);
        let timeout = self.config.election_timeout;
        let log = self.log(group);
        let was_holding = log.copy.lag.is_holding();
        if !is_copy || !log.is_whole() {
            log.copy.lag = CopyLag::default();
        } else if !log.has_copy() {
            log.copy.lag.watch_return(log.applied, log.copy.seen, now, timeout);
        } else if let Some(index) = log.copy.lag.watch_use(log.applied, now, timeout) {
            self.has_seen(group, index);
        }
        if is_copy {
            self.direct_readers(group);
        }
        let copy = &self.groups[&group].copy;
        if was_holding && !copy.lag.is_holding() && copy.read_at.is_some() {
            self.answer_heard(group);
        }
    }
}

/// Whether a message of this term shows that the group was revived since this learner last heard of
/// it. The learner may have applied entries that the group has lost, so it must not keep its state.
pub(super) fn is_from_before_revival(log: &GroupLog, term: Term) -> bool {
    let us = log.raft.node();
    term.0.saturating_sub(log.raft.term().0) >= TERMS_SKIPPED / 2
        && log.is_founded
        && log.members().learners.contains(&us)
        && !log.members().is_voter(us)
}
