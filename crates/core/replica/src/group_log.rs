//! One group at this node: its consensus, the requests that wait for it, and how far it has come.

use crate::admission::{Admission, ProgressReports};
use crate::copy_state::{CopyState, GroupUpdate};
use crate::divergence::StateHashes;
use crate::follower_reads::FollowerReads;
use crate::forwarded_writes::ForwardedWrites;
use crate::group_logs::Activity;
use crate::log_machine::{Cuts, Undecided, is_member};
use crate::membership_reconciler::is_active;
use crate::memory_share::MemoryShare;
use crate::request_waiting_list::{Leadership, RequestWaitingList};
use crate::writer_tally::WriterTally;
use crate::{CoreConfig, GroupStatus, LogMarks, ReplicaProgress};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, Monotonic, NodeId, Term};
use consensus::{
    Config, LeaseMode, Membership, ProgressState, ProposeError, Raft, ReadToken, Recovered,
};
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use store::{Caller, Envelope, FrameCommand, Kind, LeaderSide, Parcel, SessionId};

/// The log machine's state of one group.
pub(crate) struct GroupLog {
    pub(crate) group: GroupId,
    pub(crate) kind: Kind,
    /// The group was created while the cluster ran. Some nodes may not have a copy of it.
    pub(crate) is_founded: bool,
    pub(crate) activity: Activity,
    pub(crate) copy: CopyState,
    pub(crate) raft: Raft,
    pub(crate) admission: Admission,
    pub(crate) reports: ProgressReports,
    pub(crate) waiting: RequestWaitingList,
    pub(crate) forwarded: ForwardedWrites,
    pub(crate) writers: WriterTally,
    /// For kinds whose leader decides requests before they are logged.
    pub(crate) undecided: Option<Undecided>,
    pub(crate) reads: FollowerReads,
    /// Followers that wait for a read index, with the number of their question.
    pub(crate) asking: BTreeMap<ReadToken, (NodeId, u64)>,
    pub(crate) hashes: StateHashes,
    pub(crate) cuts: Cuts,
    pub(crate) next_read_token: u64,
    /// Weight of the entries that the applier has received but not applied.
    pub(crate) unapplied: usize,
    /// The last index that the applier has applied.
    pub(crate) applied: LogIndex,
    /// Flushed positions that the log still holds, ascending. Each with the value that
    /// `written_at` had at the flush.
    pub(crate) flushed: VecDeque<(LogPosition, u64)>,
    /// Bytes that all groups had written to the log when this group appended its last entry.
    pub(crate) written_at: u64,
    /// The same counter when this group was last reported as quiet.
    pub(crate) noticed_at: u64,
    /// Memory limits of this group.
    pub(crate) share: MemoryShare,
    /// The last term in which this node led, and the index before its log then.
    led_from: Option<(Term, LogIndex)>,
    /// The open snapshots, by the member that receives them.
    pub(crate) sending: BTreeMap<NodeId, SentSnapshot>,
    /// Set while committed entries are read back from the log: the last index to read.
    pub(crate) reading_committed: Option<LogIndex>,
    /// The feature level whose rules this group's entries are applied by.
    pub(crate) rules: u32,
    /// The last newer level that this leader proposed, and its term.
    raising: Option<(Term, u32)>,
    leader_side: Box<dyn LeaderSide>,
    /// The term in which `leader_side` is active.
    led: Option<Term>,
}

/// A snapshot that is open for another member.
#[derive(Clone, Copy)]
pub(crate) struct SentSnapshot {
    /// The last index in it.
    index: LogIndex,
    pub(crate) since: Monotonic,
}

impl GroupLog {
    pub(crate) fn new(
        config: &CoreConfig,
        (group, kind): (GroupId, Kind),
        recovered: Recovered,
        incarnation: u64,
        now: Monotonic,
        seed: u64,
    ) -> GroupLog {
        let raft = Raft::recover(raft_config(config, group), recovered, now, seed);
        GroupLog {
            group,
            is_founded: config.groups.iter().all(|(always, _)| *always != group),
            activity: Activity::Changed,
            copy: CopyState::default(),
            undecided: kind.decider().map(|_| Undecided::default()),
            leader_side: kind.leader_side(),
            led: None,
            rules: 0,
            raising: None,
            kind,
            admission: Admission::default(),
            reports: ProgressReports::default(),
            waiting: RequestWaitingList::new(config.node, incarnation, &config.limits),
            forwarded: ForwardedWrites::new(config.limits.waiting_requests),
            writers: WriterTally::default(),
            reads: FollowerReads::new(incarnation, &config.limits),
            asking: BTreeMap::new(),
            hashes: StateHashes::new(config.node, config.limits.compared_hashes),
            cuts: Cuts::default(),
            next_read_token: 1,
            unapplied: 0,
            applied: raft.committed(),
            flushed: VecDeque::new(),
            written_at: 0,
            noticed_at: 0,
            share: config.memory_share(group, 1),
            led_from: None,
            sending: BTreeMap::new(),
            reading_committed: None,
            raft,
        }
    }

    /// Begins with an empty log, after this node has given up its copy.
    pub(crate) fn restart(&mut self, raft: Raft) {
        self.raft = raft;
        (self.applied, self.unapplied, self.reading_committed) = (0, 0, None);
        self.flushed.clear();
        self.sending.clear();
        self.asking.clear();
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.copy.leaving.is_some()
    }

    /// Whether this node is a member, as far as its log says.
    pub(crate) fn is_member(&self) -> bool {
        is_member(self.raft.membership(), self.raft.node())
    }

    /// Whether this node is a member with all of its log. One that copies the group only now counts
    /// as damaged until it has caught up.
    pub(crate) fn is_whole(&self) -> bool {
        !self.is_leaving() && self.is_member() && !self.raft.is_damaged()
    }

    /// Whether readers can use this node's state.
    pub(crate) fn has_copy(&self) -> bool {
        !self.is_founded || self.is_whole() && self.applied >= self.copy.seen
    }

    /// Whether readers may soon return to a non-voting copy that has lagged.
    pub(crate) fn awaits_return(&self) -> bool {
        self.copy.read_at.is_some() && self.copy.lag.deadline().is_some()
    }

    /// The last committed membership that is not joint, as far as this node knows.
    pub(crate) fn settled_membership(&self) -> Option<&Membership> {
        if self.is_leaving() || !self.is_member() {
            return self.copy.update.as_ref().map(|update| &update.membership);
        }
        if let Some(update) = self.update_beyond_log() {
            return Some(&update.membership);
        }
        let membership = self.raft.membership();
        let is_settled = self.raft.membership_is_committed() && !membership.is_joint();
        is_settled.then_some(membership)
    }

    /// At a non-voting copy: an update that is ahead of its log. So no change of members waits
    /// until the copy has caught up.
    fn update_beyond_log(&self) -> Option<&GroupUpdate> {
        self.copy.update.as_ref().filter(|update| {
            update.committed > self.raft.committed()
                && update.committed >= self.raft.membership_since().index
                && update.membership.learners.contains(&self.raft.node())
        })
    }

    /// The settled membership, or else the one in the log.
    pub(crate) fn members(&self) -> &Membership {
        self.settled_membership().unwrap_or(self.raft.membership())
    }

    pub(crate) fn progress(&self) -> ReplicaProgress {
        let (received, synced) = (self.raft.last_position().index, self.raft.durable());
        ReplicaProgress { received, synced, applied: self.applied }
    }

    /// The high-water mark, as far as this node knows.
    pub(crate) fn known_committed(&self) -> LogIndex {
        let update = self.copy.update.as_ref().filter(|_| !self.is_member());
        let update = update.or_else(|| self.update_beyond_log());
        update.map_or(0, |update| update.committed).max(self.raft.committed())
    }

    /// Sets the memory limits of this group.
    pub(crate) fn take_share(&mut self, share: MemoryShare) {
        self.raft.set_memory(share.cache_bytes, share.uncommitted_bytes);
        self.share = share;
    }

    /// At the leader: the index after which some member still needs the log. Members that do not
    /// answer count only if `waits_for_away`, and those in `ignored` do not count.
    pub(crate) fn lacking_from(
        &mut self,
        now: Monotonic,
        silence_max: Duration,
        absent: &BTreeSet<NodeId>,
        waits_for_away: bool,
        ignored: &BTreeSet<NodeId>,
    ) -> Option<LogIndex> {
        let start = self.raft.first_index() - 1;
        let term = self.leading()?;
        let (_, led_from) = *self.led_from.insert(match self.led_from {
            Some((of, from)) if of == term => (of, from),
            _ => (term, start),
        });
        let lacking = self.raft.progress().into_iter().filter_map(|peer| {
            let answers = !absent.contains(&peer.node) && is_active(&peer, now, silence_max);
            match peer.state {
                _ if ignored.contains(&peer.node) => None,
                ProgressState::Snapshot if answers => {
                    self.sending.get(&peer.node).map(|open| open.index)
                }
                ProgressState::Replicate if answers => Some(peer.matched),
                ProgressState::Probe if answers && peer.matched > 0 => Some(peer.matched),
                _ if !waits_for_away || peer.state == ProgressState::Snapshot => None,
                // Without the next entry it needs a snapshot anyway.
                _ if peer.matched > 0 => Some(peer.matched).filter(|matched| *matched >= start),
                // The log of a member that never answered this leader is unknown. It probably ends
                // shortly before the leader's term.
                _ => Some(start).filter(|start| *start == led_from),
            }
        });
        lacking.min()
    }

    /// A part of the snapshot that ends with `index` was read for a member.
    pub(crate) fn sends_snapshot(&mut self, peer: NodeId, index: LogIndex, now: Monotonic) {
        let open = self.sending.entry(peer).or_insert(SentSnapshot { index, since: now });
        if open.index != index {
            *open = SentSnapshot { index, since: now };
        }
    }

    /// Takes the members whose snapshots can be closed: they have installed it, have been silent
    /// for `silence_max`, or this node no longer leads.
    pub(crate) fn take_unneeded_snapshots(
        &mut self,
        now: Monotonic,
        silence_max: Duration,
    ) -> Vec<NodeId> {
        if self.sending.is_empty() {
            return Vec::new();
        }
        let mut peers = self.raft.progress();
        peers.retain(|peer| {
            peer.state == ProgressState::Snapshot && is_active(peer, now, silence_max)
        });
        let unneeded = |member: &NodeId| peers.iter().all(|peer| peer.node != *member);
        let closed = self.sending.extract_if(.., |member, _| unneeded(member));
        closed.map(|(member, _)| member).collect()
    }

    /// The leader that requests go to, if one is known.
    pub(crate) fn leadership(&self) -> Option<Leadership> {
        let leader = self.raft.leader()?;
        Some(Leadership { leader, term: self.raft.term() })
    }

    pub(crate) fn new_read_token(&mut self) -> ReadToken {
        let token = ReadToken(self.next_read_token);
        self.next_read_token += 1;
        token
    }

    /// The current term, if this member leads.
    pub(crate) fn leading(&self) -> Option<Term> {
        (self.raft.leader() == Some(self.raft.node())).then(|| self.raft.term())
    }

    pub(crate) fn flush(&mut self, now: Monotonic) {
        self.raft.flush(now);
        // A window moves on only as its writes are applied, so commits must not wait behind them.
        if self.admission.is_busy() || self.reports.subscribers() > 0 {
            self.raft.announce_commits();
        }
    }

    /// Proposes commands. The leader's side may put a command of its own before them.
    pub(crate) fn propose(
        &mut self,
        now: Monotonic,
        mut commands: Vec<Bytes>,
    ) -> Result<(), ProposeError> {
        let mut kinds = commands.iter().filter_map(Envelope::kind_in);
        let first = match self.leads() {
            true => self.leader_side.before(&mut kinds, now),
            false => None,
        };
        let has_first = first.is_some();
        commands.splice(0..0, first.map(of_leader));
        self.raft.propose(now, commands)?;
        if has_first {
            self.leader_side.on_proposed_before(now);
        }
        Ok(())
    }

    /// Proposes the command that the leader's side has due, and the switch to the rules of a newer
    /// feature level.
    pub(crate) fn propose_own(&mut self, now: Monotonic, feature_level: u32) {
        if !self.leads() {
            return;
        }
        if let Some(command) = self.leader_side.on_time(now) {
            let at = self.propose_for_leader_side(now, command);
            self.leader_side.on_proposed(at, now);
        }
        let is_core = self.group == GroupId::CONSISTENT_CORE;
        let is_newer = feature_level > self.rules.max(FrameCommand::RULES_FEATURE_LEVEL - 1);
        let raising = self.led.map(|term| (term, feature_level));
        if is_newer && !is_core && self.raising != raising {
            let command = FrameCommand::RaiseRules { level: feature_level }.encode();
            if self.raft.propose(now, vec![of_leader(command)]).is_ok() {
                self.raising = raising;
            }
        }
    }

    fn propose_for_leader_side(&mut self, now: Monotonic, command: Bytes) -> Option<LogIndex> {
        let commands = vec![of_leader(command)];
        match self.accept_undecided(&commands) {
            Some(accepted) => accepted.ok().map(|()| self.raft.last_position().index + 1),
            None => self.raft.propose(now, commands).ok().map(|position| position.index),
        }
    }

    /// Keeps requests that this leader has to decide first. `None` if the kind decides nothing.
    pub(crate) fn accept_undecided(
        &mut self,
        requests: &[Bytes],
    ) -> Option<Result<(), ProposeError>> {
        let leading = self.leading();
        let undecided = self.undecided.as_mut()?;
        Some(match leading {
            Some(term) => undecided.accept(term, requests.to_vec(), self.share.uncommitted_bytes),
            None => Err(ProposeError::NotLeader { leader: self.raft.leader() }),
        })
    }

    /// The applier has applied everything up to `index`. Once that includes an entry of the current
    /// term, the leader's side becomes active.
    pub(crate) fn on_told(&mut self, index: LogIndex, told: Option<&Parcel>, now: Monotonic) {
        self.leader_side.on_applied(index, told, now);
        let of_term = self.raft.position_at(index).map(|position| position.term);
        let Some(term) = self.leading().filter(|&term| of_term == Some(term)) else { return };
        let goes_on = self.led == Some(term) || planted(Bug::DeposedTick) && self.led.is_some();
        if !goes_on {
            if self.led.replace(term).is_some() {
                self.leader_side.on_deposed();
            }
            self.leader_side.on_lead(term, index, now);
        }
    }

    pub(crate) fn on_shortage(&mut self, refuses: bool) {
        self.leader_side.on_shortage(refuses);
    }

    /// Whether this member leads and has applied an entry of its own term. Its leader's side then
    /// knows all earlier decisions.
    pub(crate) fn leads(&self) -> bool {
        let leading = self.leading();
        leading.is_some()
            && (leading == self.led || planted(Bug::DeposedTick) && self.led.is_some())
    }

    /// Whether nothing is under way: no request, no entry, no election and no copy.
    pub(crate) fn is_idle(&self) -> bool {
        let last = self.raft.last_position().index;
        let has_requests = self.waiting.len() + self.reads.len() + self.asking.len() > 0
            || !self.cuts.is_idle()
            || self.admission.pacing.is_some()
            || self.undecided.as_ref().is_some_and(Undecided::has_work);
        let is_steady = self.raft.leader().is_some() && self.sending.is_empty() && self.has_copy();
        is_steady && !has_requests && [self.raft.durable(), self.applied] == [last; 2]
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        let raft = self.raft.deadline().filter(|_| !self.is_leaving());
        let own = [raft, self.waiting.deadline(), self.reads.deadline(), self.cuts.deadline()];
        let leaders = self.leads().then(|| self.leader_side.deadline()).flatten();
        let flow_control = [self.admission.deadline(), self.reports.deadline()];
        own.into_iter()
            .chain(flow_control)
            .chain([leaders, self.copy.lag.deadline()])
            .flatten()
            .min()
    }

    pub(crate) fn marks(&self) -> LogMarks {
        LogMarks {
            last: self.raft.last_position().index,
            durable: self.raft.durable(),
            committed: self.raft.committed(),
            reads_until: self.raft.reads_until().filter(|_| self.has_copy()),
        }
    }

    pub(crate) fn status(&self) -> GroupStatus {
        GroupStatus {
            group: self.group,
            role: self.raft.role(),
            term: self.raft.term(),
            leader: self.raft.leader(),
            last_index: self.raft.last_position().index,
            last_term: self.raft.last_position().term,
            committed: self.raft.committed(),
            applied: self.applied,
            first_index: self.raft.first_index(),
            peers: self.raft.progress(),
            waiting: self.admission.queued() + self.waiting.len() + self.reads.len(),
            waiting_bytes: self.admission.queued_bytes() + self.waiting.bytes(),
            admission: self.admission.status(),
            cache_bytes: self.raft.cache_bytes(),
            unapplied_bytes: self.unapplied,
            membership: self.members().clone(),
            membership_settled: self.settled_membership().is_some(),
            has_copy: self.has_copy(),
            is_recovering: self.is_leaving() || self.raft.is_damaged(),
        }
    }
}

/// Encodes a command that the leader proposes by itself. It is never sent again, so it is logged in
/// the leader's term or not at all.
pub(crate) fn of_leader(command: Bytes) -> Bytes {
    let (session, caller) = (SessionId::LEADER, Some(Caller::Cluster));
    Envelope { session, caller, command, ..Envelope::default() }.encode()
}

/// Consensus settings of one group.
pub(crate) fn raft_config(config: &CoreConfig, group: GroupId) -> Config {
    let window = &config.window;
    Config {
        heartbeat_interval: config.heartbeat_interval,
        election_timeout: config.election_timeout,
        lease: if config.lease.is_zero() { LeaseMode::Off } else { LeaseMode::For(config.lease) },
        ends_lease_with_connections: config.ends_lease_with_connections,
        longest_lease: config.longest_lease,
        clock_bound: config.clock_bound,
        max_append_bytes: window.append_bytes,
        max_append_entries: window.append_entries,
        max_inflight_messages: window.inflight_messages,
        max_inflight_bytes: window.inflight_bytes,
        cache_bytes: window.cache_bytes,
        max_uncommitted_bytes: window.uncommitted_bytes,
        max_waiting_reads: config.limits.waiting_requests,
        ..Config::new(config.node, group)
    }
}
