//! Singular Update Queue: one machine processes all events that may change the log, one after the
//! other, so consensus needs no locks.
//!
//! Used by ZooKeeper (request processors), etcd (the raft loop) and Redis (its event loop). The
//! host drains its queue into [`LogMachine::handle`], then calls [`LogMachine::flush`] once. So all
//! events that arrived during the last pass form one batch of proposals, appends, reads and disk
//! writes. No timer delays a request to make batches larger.
//!
//! Invariant: a message leaves only after everything that it promises is durable; `consensus` holds
//! it back until then. Not here: applying entries (`applier`), the rules of consensus, the layout
//! of the log (`wal`).

mod admission;
mod copies;
mod cuts;
mod decisions;
mod disk_space;
mod last_copies;
mod log_damage;
mod membership;
mod non_voting_copies;
mod peers;
mod placement;
mod reads;
mod requests;
mod setbacks;
mod visits;
mod write_fence;

pub(crate) use copies::is_member;
pub(crate) use cuts::Cuts;
pub(crate) use decisions::Undecided;

use crate::forwarded_writes::Ticket;
use crate::group_log::GroupLog;
use crate::group_logs::GroupLogs;
use crate::membership_reconciler::{AvailableQuorum, MembershipReconciler};
use crate::request_waiting_list::Expecting;
use crate::{
    AppliedState, ApplierEvent, COMMAND_BYTES, CoreConfig, LogEffect, LogEvent, LogMarks,
    NodeStatus, PeerMessage, ReplicaLimits, Reply, RequestError, RequestId, log_record_codec,
    log_replay,
};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, Monotonic, NodeId, WallTime};
use consensus::{Committed, Effect, Entry, HardState, HeartbeatCoalescer, Persist, PersistToken};
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use store::{Envelope, FrameCommand, SessionId, Shortage};
use wal::{
    AppendToken, Damage, Disk, DiskCompletion, EntryRecord, Record, Recovered, Wal, WalError,
    WalEvent,
};

/// Something that the log is writing.
struct Persisting {
    append: AppendToken,
    group: GroupId,
    written: Written,
}

enum Written {
    /// A `Persist` of consensus.
    Persist {
        token: PersistToken,
        /// The new start of the group's log, if this write moves it. The log files before it are
        /// released once the write is durable.
        log_start: Option<LogIndex>,
        /// The written state says that the group's log is not damaged.
        heals: bool,
    },
    /// The same, for a log that this node has given up since.
    OfOldLog,
    /// This node gives up its log of the group.
    Leaving,
}

/// The receiver of entries that are read back from the log.
enum LogReader {
    /// A peer that needs the entries from this index on.
    Peer(NodeId, LogIndex),
    /// The applier, up to this index.
    Applier(LogIndex),
    /// A backup that has asked for these entries.
    Backup(RequestId, RangeInclusive<LogIndex>),
    /// The scrub, which only checks them.
    Scrub,
}

/// Runs consensus for every group of one node, and writes their shared log.
pub struct LogMachine {
    config: CoreConfig,
    wal: Wal,
    groups: GroupLogs,
    heartbeats: HeartbeatCoalescer,
    effects: VecDeque<LogEffect>,
    /// In the order of their appends.
    persisting: VecDeque<Persisting>,
    log_readers: BTreeMap<wal::ReadToken, (GroupId, LogReader)>,
    next_log_read: u64,
    /// The shortage of disk space that the host reported last.
    host_shortage: Shortage,
    /// Members, this one included, that are short of disk space.
    shortages: BTreeMap<NodeId, Shortage>,
    storage_policies: BTreeMap<GroupId, crate::StoragePolicy>,
    copy_space: non_voting_copies::CopySpace,
    next_condition: Monotonic,
    next_shortage_flush: Monotonic,
    /// The number of the log's next segment, and since when it has been that.
    next_segment: (u64, Monotonic),
    /// Bytes of entries that this process has appended to the log, in all groups.
    logged_bytes: u64,
    peers: BTreeSet<NodeId>,
    /// Peers whose connection closed and was not opened again.
    absent: BTreeSet<NodeId>,
    /// Peers whose connection is open.
    present: BTreeSet<NodeId>,
    /// The `settled` of the last `LogEffect::Peers`. `None` if the host must be told again.
    peers_told: Option<bool>,
    reconciler: MembershipReconciler,
    /// Groups whose voters compared their state without any majority that agrees.
    corrupt: BTreeSet<GroupId>,
    /// Groups that lost part of their log and have not yet recovered it from other members.
    damaged: BTreeSet<GroupId>,
    /// Damage in the log, found by this start or by an earlier one and not repaired before. It
    /// stays set while the process runs.
    damage: Option<Damage>,
    log_damage: log_damage::LogDamage,
    /// Term and vote in groups whose copy was discarded, until group 0 lists them again.
    discarded: BTreeMap<GroupId, HardState>,
    /// The cluster's feature level, as applied on this node.
    feature_level: u32,
    fence: write_fence::KnownFence,
    incarnation: u64,
    /// The latest start of each member that this node knows of.
    latest_starts: BTreeMap<NodeId, u64>,
    /// The groups' random seeds derive from this one.
    seed: u64,
    stopped: bool,
}

impl LogMachine {
    /// Recovers the log, or creates it. `applied` is the state of the applier's state machines.
    ///
    /// # Errors
    /// A message for the operator: the log is corrupt or of another version, or the disk failed.
    pub fn recover(
        config: &CoreConfig,
        disk: &mut dyn Disk,
        applied: &AppliedState,
        now: Monotonic,
        seed: u64,
    ) -> Result<LogMachine, String> {
        let (mut wal, mut found) = open_log(config, disk, applied)?;
        if planted(Bug::DamageUnmarked) {
            found.damage = None;
        }
        let incarnation = found.incarnation;
        let damage = found.damage.clone();
        let hosted = config.hosted(&applied.group_table)?;
        let damaged = hosted.iter().filter(|_| damage.is_some()).map(|group| group.id).collect();
        let discarded = log_replay::take_discarded(&hosted, &mut found);
        let recovered =
            log_replay::replay(config, &hosted, &mut wal, disk, found, &applied.groups)?;
        let mut groups = GroupLogs::default();
        for (hosted, (group, recovered)) in hosted.into_iter().zip(recovered) {
            let seed = seed_of(group, seed);
            let mut log =
                GroupLog::new(config, (group, hosted.kind), recovered, incarnation, now, seed);
            log.rules = applied.rules.get(&group).copied().unwrap_or(0);
            groups.insert(group, log);
        }
        let mut machine = LogMachine {
            config: config.clone(),
            wal,
            fence: write_fence::KnownFence::at_start(config, applied, &groups),
            groups,
            heartbeats: HeartbeatCoalescer::new(),
            effects: VecDeque::new(),
            persisting: VecDeque::new(),
            log_readers: BTreeMap::new(),
            next_log_read: 1,
            host_shortage: Shortage::None,
            storage_policies: BTreeMap::new(),
            shortages: BTreeMap::new(),
            copy_space: non_voting_copies::CopySpace::default(),
            next_condition: now,
            next_shortage_flush: now,
            next_segment: (0, now),
            logged_bytes: 0,
            peers: BTreeSet::new(),
            absent: BTreeSet::new(),
            present: BTreeSet::new(),
            peers_told: None,
            reconciler: MembershipReconciler::new(
                applied.member_table.clone(),
                applied.group_table.clone(),
                &config.kinds,
                applied.feature_level,
            ),
            corrupt: BTreeSet::new(),
            damage,
            log_damage: log_damage::LogDamage::default(),
            discarded,
            damaged,
            feature_level: applied.feature_level,
            incarnation,
            latest_starts: applied.latest_starts.clone(),
            seed,
            stopped: false,
        };
        machine.share_memory();
        machine.register();
        machine.connect_peers();
        Ok(machine)
    }

    /// Number of this start of the node. It grows with every start.
    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Where the log was damaged when this process started. The node copies the lost entries from
    /// other members.
    #[must_use]
    pub fn damage(&self) -> Option<&Damage> {
        self.damage.as_ref()
    }

    /// When the host must call `flush` even if no event arrives.
    #[must_use]
    pub fn deadline(&self) -> Option<Monotonic> {
        if self.stopped {
            return None;
        }
        let deadlines = [self.groups.deadline(), self.reconciler.deadline()];
        deadlines.into_iter().flatten().chain([self.next_condition]).min()
    }

    /// The next effect, in order. The host takes all of them after every `flush`.
    pub fn poll(&mut self) -> Option<LogEffect> {
        self.effects.pop_front()
    }

    /// The status of the node and of every group.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        NodeStatus {
            groups: self.groups.values().map(GroupLog::status).collect(),
            log_bytes: self.wal.disk_bytes(),
            short_of_space: self.short_of_keys().collect(),
            corrupt: self.corrupt.iter().copied().collect(),
            damaged: self.damaged.iter().copied().collect(),
        }
    }

    /// The log positions of every group.
    pub fn marks(&self) -> impl Iterator<Item = (GroupId, LogMarks)> + '_ {
        self.groups.iter().map(|(&group, log)| (group, log.marks()))
    }

    /// Processes one event. Some of its effects appear only after `flush`.
    pub fn handle(&mut self, event: LogEvent, now: Monotonic, disk: &mut dyn Disk) {
        if self.stopped {
            return;
        }
        if visits::concerns_all_groups(&event) {
            self.groups.wake_all();
        }
        match event {
            LogEvent::Request(request) => self.on_request(request, now, disk),
            LogEvent::Peer { from, message } => self.on_peer_message(from, message, now),
            LogEvent::Connected(peer) => self.on_connected(peer, now),
            LogEvent::Disconnected(peer) => self.on_disconnected(peer, now),
            LogEvent::Disk(completion) => self.on_disk(completion, now, disk),
            LogEvent::ShortOfSpace(shortage) => self.on_host_shortage(shortage, disk),
            LogEvent::StoragePolicies(policies) => self.storage_policies = policies,
            LogEvent::CopyRoom(room) => self.copy_space.room = Some(room),
            LogEvent::Removed => self.on_removed(),
            LogEvent::RefusedAsRemoved => self.on_refused_as_removed(),
            LogEvent::MemberTable(table) => self.on_member_table(table),
            LogEvent::Fenced(is_fenced) => self.fence.is_set = is_fenced,
            LogEvent::LatestStarts(latest) => self.latest_starts = latest,
            LogEvent::AvailableSettled { changed_at, voters } => {
                self.reconciler.available = AvailableQuorum::Settled { changed_at, voters };
            }
            LogEvent::AvailableDamaged => self.reconciler.available = AvailableQuorum::Damaged,
            LogEvent::GroupTable { table, durable } => {
                self.on_group_table(table, durable, now);
                self.resume_discarded(now);
            }
            LogEvent::MembershipApplied { request, sequence, answer } => {
                self.on_membership_applied(request, sequence, answer);
            }
            LogEvent::Session { group, session, open } => self.on_session(group, session, open),
            LogEvent::Answered { group, answers } => self.send_answers(group, answers),
            LogEvent::Decided { group, term, decisions } => {
                self.on_decided(group, term, decisions);
            }
            LogEvent::Inspected { group, request, at } => self.on_inspected(group, request, *at),
            LogEvent::GivenUp { group } => self.on_copy_given_up(group, now),
            LogEvent::Flushed { group, position } => self.on_flushed(group, position, now),
            LogEvent::FeatureLevel { level, possible } => self.on_feature_level(level, possible),
            LogEvent::Applied { group, index, weight, answered, hashes, rules, told } => {
                let log = self.log(group);
                log.rules = rules;
                log.on_told(index, told.as_ref(), now);
                self.on_applied(group, index, weight, &answered, hashes);
            }
            LogEvent::SnapshotRead { group, peer, read } => {
                let Some(log) = self.groups.get_mut(&group) else { return };
                log.sends_snapshot(peer, read.position.index, now);
                log.raft.handle_snapshot_read(now, peer, read);
            }
            LogEvent::SnapshotRefused { group, position, chunk } => {
                if let Some(log) = self.groups.get_mut(&group) {
                    log.raft.handle_snapshot_refused(now, position, chunk);
                }
            }
            LogEvent::SnapshotTooLarge { group, position, chunk } => {
                self.on_snapshot_too_large(group, position, chunk, now);
            }
            LogEvent::SnapshotWritten { group, position, membership, chunk, done } => {
                let Some(log) = self.groups.get_mut(&group) else { return };
                log.raft.handle_snapshot_written(now, position, membership, chunk, done);
                if done && !log.is_leaving() {
                    log.applied = log.applied.max(position.index);
                    log.reads.applied(log.applied);
                }
            }
        }
    }

    /// Ends a batch of events; `now` is sampled after it. Runs the timers that are due, forms the
    /// batches of requests and messages, and starts at most one write to the log.
    pub fn flush(&mut self, now: Monotonic, wall: WallTime, disk: &mut dyn Disk) {
        if self.stopped {
            return;
        }
        self.visit_groups(now, wall, disk);
        self.check_membership(now);
        self.tell_condition(now, disk);
        self.look_for_damage(now, disk);
        self.wal.flush(disk);
        for heartbeats in self.heartbeats.drain() {
            let to = heartbeats.to;
            let message = PeerMessage::Heartbeats(heartbeats);
            self.effects.push_back(LogEffect::Send { to, message });
        }
    }

    fn log(&mut self, group: GroupId) -> &mut GroupLog {
        self.groups.get_mut(&group).expect("the group is one of ours")
    }

    /// Reports a fatal error: the host must stop the node.
    fn fatal(&mut self, why: String) {
        self.stopped = true;
        self.effects.push_back(LogEffect::Fatal(why));
    }

    fn reply(&mut self, request: RequestId, result: Result<Reply, RequestError>) {
        self.effects.push_back(LogEffect::Reply { request, result });
    }
}

/// Gives each group its own seed, so that the groups do not all campaign at the same time.
fn seed_of(group: GroupId, seed: u64) -> u64 {
    seed ^ u64::from(group.0).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Opens the log. Accepts a damaged one only if other voters hold the lost entries.
fn open_log(
    config: &CoreConfig,
    disk: &mut dyn Disk,
    applied: &AppliedState,
) -> Result<(Wal, Recovered), String> {
    // Only the groups that exist from the start are checked. A group that was created later with
    // a single voter loses its entries, while the other groups continue.
    let is_sole_voter = |applied: &AppliedState| {
        let of_all = config.groups.iter().filter_map(|(group, _)| applied.groups.get(group));
        of_all.into_iter().any(|applied| applied.membership.voters.len() == 1)
    };
    match Wal::recover(config.wal.clone(), disk) {
        Err(corrupt @ WalError::Corrupt { .. }) if is_sole_voter(applied) => Err(format!(
            "{corrupt}; this node is the only voter, so no other node has what was lost: \
             restore its data directory from a copy"
        )),
        Err(WalError::Corrupt { .. }) => {
            Wal::recover_damaged(config.wal.clone(), disk).map_err(|error| error.to_string())
        }
        opened => opened.map_err(|error| error.to_string()),
    }
}

/// Peers.
impl LogMachine {
    fn tell_peers(&mut self, message: &PeerMessage) {
        for &to in &self.peers {
            self.effects.push_back(LogEffect::Send { to, message: message.clone() });
        }
    }

    fn on_peer_message(&mut self, from: NodeId, message: PeerMessage, now: Monotonic) {
        if self.turn_away(from) {
            return;
        }
        match message {
            PeerMessage::Consensus(message) => {
                // A peer may send messages only in its own name.
                if message.from == from {
                    self.on_consensus_message(message, now);
                }
            }
            PeerMessage::Heartbeats(heartbeats) => {
                let honest = heartbeats.from == from && heartbeats.to == self.config.node;
                for message in heartbeats.into_messages().filter(|_| honest) {
                    self.on_consensus_message(message, now);
                }
            }
            PeerMessage::GroupMembers { group, term, since, committed, membership } => {
                self.on_group_members((from, group), (term, since), committed, membership);
            }
            PeerMessage::Answers { group, answers } => self.on_answers(group, answers),
            PeerMessage::Propose { group, commands } => {
                self.on_forwarded(from, group, commands, now);
            }
            PeerMessage::ProposeRefused { group, term } => {
                if let Some(log) = self.groups.get_mut(&group) {
                    log.waiting.on_refused(term, now);
                }
            }
            PeerMessage::ReadIndex { group, round } => self.on_read_index(from, group, round, now),
            PeerMessage::ReadIndexReply { group, round, index } => {
                self.on_read_index_reply(group, round, index, now);
            }
            PeerMessage::WatchProgress { group, sent } => {
                self.on_watch_progress(from, group, sent, now);
            }
            PeerMessage::Progress { group, progress, echo } => {
                self.on_progress(from, group, progress, echo.map(|sent| now.since(sent)));
            }
            PeerMessage::StateHashes { group, hashes } => self.compare(from, group, &hashes),
            PeerMessage::LearnersInSync { group, term, learners } => {
                self.on_learners_in_sync(from, group, term, learners, now);
            }
            PeerMessage::Removed if self.peers.contains(&from) => self.on_removed(),
            PeerMessage::LatestStart { number } if self.peers.contains(&from) => {
                self.on_latest_start(number);
            }
            PeerMessage::Removed | PeerMessage::LatestStart { .. } => {}
            PeerMessage::MemberCondition { shortage } => {
                self.on_condition(from, shortage);
            }
        }
    }

    fn on_consensus_message(&mut self, message: consensus::Message, now: Monotonic) {
        let Some(log) = self.groups.get_mut(&message.group) else { return };
        if non_voting_copies::is_from_before_revival(log, message.term) {
            log.copy.update = None;
            self.give_up_copy(message.group);
        } else if !log.is_leaving() {
            log.raft.handle_message(now, message);
        }
    }

    fn on_forwarded(
        &mut self,
        from: NodeId,
        group: GroupId,
        mut commands: Vec<Bytes>,
        now: Monotonic,
    ) {
        let Some(term) = self.groups.get(&group).map(|log| log.raft.term()) else { return };
        let (mut refused, mut tickets) = (false, Vec::with_capacity(commands.len()));
        let mut answers = Vec::new();
        commands.retain(|command| {
            let ticket = self.may_propose(from, group, command, &mut refused);
            if let Some(answer) = ticket.and_then(|ticket| self.sent_answer(group, ticket)) {
                answers.push(answer);
                return false;
            }
            let logged = |ticket| self.groups[&group].forwarded.is_logged(term, ticket);
            let fresh = ticket.filter(|ticket| !logged(*ticket));
            tickets.extend(fresh);
            fresh.is_some()
        });
        if !commands.is_empty() {
            if self.propose(group, commands, now).is_ok_and(|later| later.is_empty()) {
                self.log(group).forwarded.append(term, &tickets);
                self.log(group).writers.count(from, tickets.len());
            } else {
                refused = true;
            }
        }
        if !answers.is_empty() {
            let message = PeerMessage::Answers { group, answers };
            self.effects.push_back(LogEffect::Send { to: from, message });
        }
        if refused {
            let message = PeerMessage::ProposeRefused { group, term };
            self.effects.push_back(LogEffect::Send { to: from, message });
        }
    }

    /// The ticket of a forwarded command, if this leader may propose it now.
    ///
    /// The command must be decodable, since every member has to apply it, and it must belong to a
    /// session of `from`. Sets `refused` if `from` may send the command again later.
    fn may_propose(
        &self,
        from: NodeId,
        group: GroupId,
        command: &Bytes,
        refused: &mut bool,
    ) -> Option<Ticket> {
        if command.len() > COMMAND_BYTES {
            return None;
        }
        let asked = Envelope::decode(command.clone()).ok()?;
        let needs = match FrameCommand::decode(&asked.command).ok()? {
            Some(command) => command.needs(),
            None => self.groups.get(&group)?.kind.needs(&asked.command).ok()?,
        };
        let fits = self.has_space_for_forwarded(group, needs);
        // This member may not have applied a new feature level yet, although `from` has.
        let spoken = needs.feature_level <= self.level_to_write();
        *refused |= !fits || !spoken;
        let may = fits && spoken && !needs.is_leaders && asked.session.member == from;
        may.then(|| Ticket::of(&asked))
    }

    fn compare(&mut self, member: NodeId, group: GroupId, hashes: &[(LogIndex, u64)]) {
        let Some(log) = self.groups.get_mut(&group) else { return };
        let voters = log.raft.membership().voters.clone();
        let verdicts = hashes
            .iter()
            .filter_map(|&(index, hash)| log.hashes.record(member, index, hash, &voters))
            .collect::<Vec<_>>();
        let mut undecided = hashes.iter().map(|&(index, _)| index);
        if undecided.any(|index| log.hashes.is_undecided(index, &voters)) {
            self.corrupt.insert(group);
        }
        if let Some(diverged) = verdicts.first() {
            self.fatal(format!(
                "the state of group {group} at index {} has hash {:016x} here and {:016x} on a \
                 majority: this node's data is wrong; stop it permanently and replace the node",
                diverged.index, diverged.ours, diverged.theirs
            ));
        }
    }
}

/// Disk and applier.
impl LogMachine {
    fn on_disk(&mut self, completion: DiskCompletion, now: Monotonic, disk: &mut dyn Disk) {
        let events = match self.wal.handle_completion(completion, disk) {
            Ok(events) => events,
            Err(error) => return self.fatal(error.to_string()),
        };
        for event in events {
            match event {
                WalEvent::Durable { through } => self.on_durable(through, now, disk),
                WalEvent::Read { token, entries } => self.on_log_read(token, entries, now),
                WalEvent::Damaged { token, damage, detail } => {
                    self.on_log_damaged(token, damage, detail, now);
                }
                WalEvent::Full => self.on_condition(self.config.node, Shortage::Keys),
            }
        }
    }

    fn on_durable(&mut self, through: AppendToken, now: Monotonic, disk: &mut dyn Disk) {
        while self.persisting.front().is_some_and(|persisting| persisting.append <= through) {
            let Some(done) = self.persisting.pop_front() else { return };
            let (token, log_start, heals) = match done.written {
                Written::Persist { token, log_start, heals } => (token, log_start, heals),
                Written::OfOldLog => continue,
                Written::Leaving => {
                    self.on_log_given_up(done.group);
                    continue;
                }
            };
            if let Some(start) = log_start {
                self.wal.release(done.group, start + 1, disk);
            }
            if heals && self.damaged.remove(&done.group) && self.damaged.is_empty() {
                self.wal.clear_damage();
            }
            self.log(done.group).raft.handle_persisted(now, token);
        }
    }

    fn on_log_read(&mut self, token: wal::ReadToken, records: Vec<EntryRecord>, now: Monotonic) {
        let Some((group, reader)) = self.log_readers.remove(&token) else { return };
        let decoded: Result<Vec<_>, _> =
            records.into_iter().map(log_record_codec::decode_entry).collect();
        let mut entries = match decoded {
            Ok(entries) => entries,
            Err(error) => return self.fatal(format!("log of group {group}: {error}")),
        };
        let log = self.log(group);
        match reader {
            LogReader::Peer(peer, from) => log.raft.handle_log_read(now, peer, from, entries),
            LogReader::Applier(through) => {
                log.reading_committed = None;
                // A snapshot may have been installed during the read.
                let wanted = log.applied + 1..=through;
                entries.retain(|entry| wanted.contains(&entry.position.index));
                entries.iter_mut().for_each(log_record_codec::detach_if_long);
                self.apply(group, entries);
            }
            LogReader::Backup(request, wanted) => {
                entries.retain(|entry| wanted.contains(&entry.position.index));
                self.on_read_for_backup(request, group, entries);
            }
            LogReader::Scrub => self.on_scrubbed(entries.last().map(|last| last.position.index)),
        }
    }

    fn on_applied(
        &mut self,
        group: GroupId,
        index: LogIndex,
        weight: usize,
        answered: &[u64],
        hashes: Vec<(LogIndex, u64)>,
    ) {
        let us = self.config.node;
        let log = self.log(group);
        assert!(log.unapplied >= weight, "more was applied than handed over");
        log.unapplied -= weight;
        log.applied = log.applied.max(index);
        log.reads.applied(log.applied);
        for &sequence in answered {
            log.waiting.remove(sequence);
            log.copy.heard.remove(&sequence);
        }
        if !hashes.is_empty() {
            self.compare(us, group, &hashes);
            self.tell_peers(&PeerMessage::StateHashes { group, hashes });
        }
    }

    fn on_session(&mut self, group: GroupId, session: SessionId, open: bool) {
        if open && group == GroupId::CONSISTENT_CORE && session == self.log(group).waiting.session()
        {
            self.on_core_session_opened();
        }
        let log = self.log(group);
        let moved = log.waiting.on_session(session, open);
        let session = log.waiting.session();
        for expecting in moved {
            let Expecting { sequence, request, admitted } = expecting;
            let expect = ApplierEvent::Expect { group, session, sequence, request, admitted };
            self.effects.push_back(LogEffect::Applier(expect));
        }
    }

    /// Passes committed entries to the applier, within its limit of unapplied bytes.
    fn hand_over(&mut self, group: GroupId, now: Monotonic, disk: &mut dyn Disk) {
        let ReplicaLimits { apply_batch_bytes, .. } = self.config.limits;
        loop {
            let log = self.log(group);
            if log.reading_committed.is_some() || log.unapplied >= log.share.unapplied_bytes {
                return;
            }
            match log.raft.next_committed(apply_batch_bytes) {
                Committed::Nothing => return,
                Committed::Entries(entries) => self.apply(group, entries),
                Committed::OnDisk { from, to } => {
                    log.reading_committed = Some(to);
                    self.read_log(
                        group,
                        LogReader::Applier(to),
                        from,
                        apply_batch_bytes,
                        now,
                        disk,
                    );
                }
            }
        }
    }

    fn apply(&mut self, group: GroupId, mut entries: Vec<Entry>) {
        let log = self.log(group);
        log.cuts.truncate(&mut entries);
        let Some(last) = entries.last().map(|entry| entry.position.index) else { return };
        log.unapplied += entries.iter().map(consensus::Entry::weight).sum::<usize>();
        log.raft.handed_over(last);
        self.effects.push_back(LogEffect::Applier(ApplierEvent::Apply { group, entries }));
        self.inspect_released_marks(group);
    }

    fn read_log(
        &mut self,
        group: GroupId,
        reader: LogReader,
        from: LogIndex,
        max_bytes: usize,
        now: Monotonic,
        disk: &mut dyn Disk,
    ) {
        let token = wal::ReadToken(self.next_log_read);
        self.next_log_read += 1;
        self.log_readers.insert(token, (group, reader));
        if let Some(entries) = self.wal.read_checked(token, group, from, max_bytes, disk) {
            self.on_log_read(token, entries, now);
        }
    }
}

/// Consensus.
impl LogMachine {
    fn drain_raft(&mut self, group: GroupId, now: Monotonic, disk: &mut dyn Disk) {
        while let Some(effect) = self.log(group).raft.poll_effect() {
            match effect {
                Effect::Send(message) if self.is_too_early(&message) => {}
                Effect::Send(message) => {
                    if let Some(message) = self.heartbeats.offer(message) {
                        let (to, message) = (message.to, PeerMessage::Consensus(message));
                        self.effects.push_back(LogEffect::Send { to, message });
                    }
                }
                Effect::Persist(persist) => self.persist(group, persist),
                // The caller runs `hand_over` after this function anyway.
                Effect::Committed(_) => {}
                Effect::ReadReady { token, index } => self.on_read_ready(group, token, index),
                Effect::ReadRefused { token } => self.on_read_refused(group, token),
                Effect::ReadLog { peer, from, max_bytes } => {
                    self.read_log(group, LogReader::Peer(peer, from), from, max_bytes, now, disk);
                }
                Effect::ReadSnapshot { peer, position, chunk } => {
                    let position = self.snapshot_to_resume((group, peer), (position, chunk), now);
                    let read = ApplierEvent::ReadSnapshot { group, peer, position, chunk };
                    self.effects.push_back(LogEffect::Applier(read));
                }
                Effect::WriteSnapshot { position, chunk, data, done, .. } => {
                    let write = ApplierEvent::WriteSnapshot { group, position, chunk, data, done };
                    self.effects.push_back(LogEffect::Applier(write));
                }
                Effect::RoleChanged { role, term, leader } => {
                    let changed = LogEffect::RoleChanged { group, role, term, leader };
                    self.effects.push_back(changed);
                }
                Effect::MembershipChanged(_) => self.connect_peers(),
                Effect::Forgot { .. } => {
                    self.damaged.insert(group);
                }
                Effect::Contradicted { index } => self.fatal(format!(
                    "the leader of group {group} contradicts entry {index}, which this node \
                     knows to be committed: a disk lost what it had fsynced, or there is a defect; \
                     keep every node's data directory and compare them"
                )),
            }
        }
    }

    fn persist(&mut self, group: GroupId, persist: Persist) {
        let Persist { token, hard_state, entries, reset } = persist;
        let log_start = hard_state.as_ref().map(|state| state.log_start.index);
        let heals = hard_state.as_ref().is_some_and(|state| !state.damaged);
        let reset = reset.map(|LogPosition { index: start, .. }| Record::Reset { group, start });
        let state = hard_state
            .map(|state| Record::State { group, state: log_record_codec::encode_state(&state) });
        if !entries.is_empty() {
            let weight: usize = entries.iter().map(Entry::weight).sum();
            self.logged_bytes += weight as u64;
            let logged_bytes = self.logged_bytes;
            self.log(group).written_at = logged_bytes;
        }
        let entries = entries
            .into_iter()
            .map(|entry| Record::Entry { group, entry: log_record_codec::encode_entry(entry) });
        // A crash may keep only a prefix of these records. The reset comes first, which is safe
        // because the snapshot that replaced the log is already durable. The state comes before the
        // entries, so that no entry is on disk without its term.
        let records = reset.into_iter().chain(state).chain(entries).collect();
        let append = self.wal.append(records);
        let written = Written::Persist { token, log_start, heals };
        self.persisting.push_back(Persisting { append, group, written });
    }
}
