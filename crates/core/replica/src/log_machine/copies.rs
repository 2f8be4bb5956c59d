//! Remote Copies: the log machine's part in groups that only some members keep.
//!
//! The leader tells all other nodes who the members are. A node that is none gives up its copy: it
//! drops its log, keeps its term and its vote, and deletes the state once that is durable. If it
//! becomes a member again, it begins like one that lost its log (`consensus`, returning member).
//!
//! Invariant: a node gives up its copy only if its log does not say that it was added again since.

use super::{LogMachine, Persisting, Written, seed_of};
use crate::copy_state::GroupUpdate;
use crate::follower_reads::{Reader, WaitingRead};
use crate::forwarded_writes::Ticket;
use crate::group_log::raft_config;
use crate::remote_answer::{RemoteAnswer, RemoteAnswers, RemoteOutcome};
use crate::{ApplierEvent, LogEffect, PeerMessage, Reply, RequestError, log_record_codec};
use clocks::{GroupId, LogIndex, LogPosition, Monotonic, NodeId, Term};
use consensus::{Membership, Raft, Recovered, TERMS_SKIPPED};
use mutants::Threshold;
use store::{Refusal, SessionId};
use wal::Record;

/// Outcomes in one message, and about how many bytes of them. A single one always fits into a
/// frame.
const ANSWERS_IN_MESSAGE: usize = 1024;
const ANSWER_BYTES_IN_MESSAGE: usize = 1 << 20;
/// The last outcomes that a voter keeps for each node without a copy, in case they were lost.
const ANSWERS_KEPT: usize = 256;
/// Larger ones are not kept. A member that misses one does not learn the outcome.
const KEPT_ANSWER_BYTES_MAX: usize = 64 << 10;

/// At the leader.
impl LogMachine {
    /// Tells the nodes that are no members who the members are, at once after a change.
    pub(super) fn tell_new_members(&mut self, group: GroupId) {
        let log = &self.groups[&group];
        let since = log.raft.membership_since();
        let told = log.leading().map(|term| (term, since));
        if log.is_founded && told.is_some() && told != log.copy.told {
            self.tell_members(group);
        }
    }

    /// The same for all groups, about once a second.
    pub(super) fn tell_all_members(&mut self) {
        let groups: Vec<GroupId> = self.groups.keys().copied().collect();
        groups.into_iter().for_each(|group| self.tell_members(group));
    }

    fn tell_members(&mut self, group: GroupId) {
        let log = &self.groups[&group];
        let Some(term) = log.leading().filter(|_| log.is_founded) else { return };
        let Some(membership) = log.settled_membership().cloned() else { return };
        let (since, committed) = (log.raft.membership_since(), log.raft.committed());
        // A non-voting copy may be far behind in its log.
        let is_told = |peer| !is_member(&membership, peer) || self.is_non_voting(group, peer);
        let told: Vec<NodeId> = self.peers.iter().copied().filter(|peer| is_told(*peer)).collect();
        for to in told {
            let membership = membership.clone();
            let message = PeerMessage::GroupMembers { group, term, since, committed, membership };
            self.effects.push_back(LogEffect::Send { to, message });
        }
        self.log(group).copy.told = Some((term, since));
    }

    pub(super) fn send_answers(&mut self, group: GroupId, answers: RemoteAnswers) {
        for (to, answers) in answers {
            let (mut part, mut bytes) = (Vec::new(), 0);
            for answer in &answers {
                let next = answer.weight();
                let is_full = Threshold::AnswersInMessage
                    .is_reached(part.len(), ANSWERS_IN_MESSAGE)
                    || bytes + next > ANSWER_BYTES_IN_MESSAGE && !part.is_empty();
                if is_full {
                    let answers = std::mem::take(&mut part);
                    let message = PeerMessage::Answers { group, answers };
                    self.effects.push_back(LogEffect::Send { to, message });
                    bytes = 0;
                }
                bytes += next;
                part.push(answer.clone());
            }
            let message = PeerMessage::Answers { group, answers: part };
            self.effects.push_back(LogEffect::Send { to, message });
            let kept = self.log(group).copy.sent.entry(to).or_default();
            let keeps = |answer: &RemoteAnswer| {
                answer.sequence > 0 && answer.weight() <= KEPT_ANSWER_BYTES_MAX
            };
            let done = answers.into_iter().filter(keeps);
            kept.extend(done.map(|answer| ((answer.incarnation, answer.sequence), answer)));
            while kept.len() > ANSWERS_KEPT {
                kept.pop_first();
            }
        }
    }

    /// The outcome of a request that is sent again, if its member may have missed it.
    pub(super) fn sent_answer(&self, group: GroupId, ticket: Ticket) -> Option<RemoteAnswer> {
        let session = ticket.session();
        let sent = self.groups[&group].copy.sent.get(&session.member)?;
        sent.get(&(session.incarnation, ticket.sequence())).cloned()
    }
}

/// At a node that is to give up its copy.
impl LogMachine {
    pub(super) fn on_group_members(
        &mut self,
        (from, group): (NodeId, GroupId),
        (term, since): (Term, LogPosition),
        committed: LogIndex,
        membership: Membership,
    ) {
        let us = self.config.node;
        let Some(log) = self.groups.get_mut(&group).filter(|log| log.is_founded) else { return };
        let raft = &log.raft;
        let is_current = raft.leader() == Some(from) && raft.term() == term;
        if !is_current || membership.is_voter(us) || membership.voters.is_empty() {
            return;
        }
        let stays = membership.learners.contains(&us);
        // The leader may have added this node again since.
        let is_late = raft.position_at(since.index) == Some(since) && log.is_member() && !stays;
        // A leader that knows of fewer entries has just been elected, or goes on with an old copy.
        let is_behind = committed < raft.committed();
        if is_late || is_behind {
            return;
        }
        let is_new = log.settled_membership() != Some(&membership);
        log.copy.update = Some(GroupUpdate { committed, membership });
        log.copy.lag.on_committed(committed);
        // A founder without any entry takes itself for a member, too. And a damaged log is marked
        // until no group needs the mark.
        let has_rest = log.raft.last_position().index > 0 || log.applied > 0;
        if !stays && (log.is_member() || has_rest || self.damaged.contains(&group)) {
            self.give_up_copy(group);
        }
        if is_new {
            self.connect_peers();
        }
    }

    pub(super) fn give_up_copy(&mut self, group: GroupId) {
        let log = self.log(group);
        if log.is_leaving() {
            return;
        }
        let state = log.raft.state_after_leaving();
        log.copy.leaving = Some(state.clone());
        log.reads.ask_again();
        // Reads and writes of the old log go on, and their results are ignored.
        self.log_readers.retain(|_, (of, _)| *of != group);
        for persisting in self.persisting.iter_mut().filter(|one| one.group == group) {
            persisting.written = Written::OfOldLog;
        }
        // A crash may keep only a prefix of these. The state comes first: without it, a member with
        // a shorter log would count as whole.
        let state = log_record_codec::encode_state(&state);
        let records = vec![Record::State { group, state }, Record::Reset { group, start: 0 }];
        let append = self.wal.append(records);
        self.persisting.push_back(Persisting { append, group, written: Written::Leaving });
    }

    /// The log is gone, durably. Without it, the state must not stay either.
    pub(super) fn on_log_given_up(&mut self, group: GroupId) {
        if self.damaged.remove(&group) && self.damaged.is_empty() {
            self.wal.clear_damage();
        }
        self.effects.push_back(LogEffect::Applier(ApplierEvent::GiveUp { group }));
    }

    /// The state is gone, too. The node goes on like one that was never a member.
    pub(super) fn on_copy_given_up(&mut self, group: GroupId, now: Monotonic) {
        let Some(state) = self.log(group).copy.leaving.take() else { return };
        // Each time with another nonce.
        let seed = seed_of(group, self.seed ^ now.0.rotate_left(17) ^ self.logged_bytes);
        let config = raft_config(&self.config, group);
        let raft = Raft::recover(config, Recovered::first_start(state), now, seed);
        self.log(group).restart(raft);
        self.share_memory();
        let (peers, absent) = (self.peers.clone(), self.absent.clone());
        let raft = &mut self.log(group).raft;
        peers.difference(&absent).for_each(|peer| raft.handle_peer_connected(now, *peer));
        raft.set_listeners(peers);
        self.connect_peers();
    }
}

/// At a member that has discarded all its copies (`discard_whole_log`).
impl LogMachine {
    /// Gives groups that were opened just now the term and vote that this member had in them.
    pub(super) fn resume_discarded(&mut self, now: Monotonic) {
        let groups = &self.groups;
        let opened = self.discarded.extract_if(.., |group, _| groups.contains_key(group));
        for (group, state) in opened.collect::<Vec<_>>() {
            self.log(group).copy.leaving = Some(state);
            self.on_copy_given_up(group, now);
        }
    }
}

/// At a member that is behind, with a disk that has no room for a second copy.
impl LogMachine {
    /// Gives up the old copy, so that the snapshot fits. Like a member that left the group, this
    /// one keeps its term and its vote, and counts as damaged until it has caught up.
    ///
    /// No committed entry is lost. Entries up to the snapshot's position are committed, and this
    /// member never had the last of them. So a majority without it holds all of them, and it has
    /// acknowledged no later ones.
    ///
    /// That does not hold for a damaged log, which may have acknowledged entries that it has lost.
    /// And until this member has caught up, the others must elect leaders and commit without it. So
    /// the old copy also stays while they are no majority.
    pub(super) fn on_snapshot_too_large(
        &mut self,
        group: GroupId,
        position: LogPosition,
        chunk: u64,
        now: Monotonic,
    ) {
        self.on_short_of_copy_space(now);
        let (us, present, was_damaged) =
            (self.config.node, &self.present, self.damaged.contains(&group));
        let Some(log) = self.groups.get_mut(&group).filter(|log| !log.is_leaving()) else { return };
        let last = log.raft.last_position().index;
        let is_there = |voter| voter != us && present.contains(&voter);
        let is_needed =
            last >= position.index || was_damaged || !log.raft.membership().is_quorum(is_there);
        // The first groups are read at every member.
        if !log.is_founded || last == 0 || is_needed {
            return log.raft.handle_snapshot_refused(now, position, chunk);
        }
        // The leader tells the members only to nodes that are none.
        let committed = log.raft.committed();
        let membership = log.settled_membership().cloned();
        log.copy.update = membership.map(|membership| GroupUpdate { committed, membership });
        self.give_up_copy(group);
    }
}

/// At a node without a copy.
impl LogMachine {
    /// Tells the host where readers of the group find its state, if that has changed.
    pub(super) fn direct_readers(&mut self, group: GroupId) {
        self.forget_lost(group);
        let log = &self.groups[&group];
        let is_settled = log.copy.is_host_told && log.copy.read_at.is_none();
        if !log.is_founded || is_settled && log.has_copy() {
            return;
        }
        let read_at = (!log.has_copy()).then(|| self.holders(group));
        let log = self.log(group);
        let is_first = !std::mem::replace(&mut log.copy.is_host_told, true);
        if !is_first && read_at == log.copy.read_at {
            return;
        }
        let had_copy = log.copy.read_at.is_none() && read_at.is_some();
        log.copy.read_at.clone_from(&read_at);
        let applied = log.applied;
        if had_copy {
            self.has_seen(group, applied);
        }
        self.effects.push_back(LogEffect::ReadAt { group, members: read_at });
        if had_copy {
            self.on_without_copy(group);
        }
    }

    /// The voters that may have the state, the leader first.
    fn holders(&self, group: GroupId) -> Vec<NodeId> {
        let log = &self.groups[&group];
        let known = log.settled_membership().map(|membership| &membership.voters);
        let wanted = || self.reconciler.table_for(group).map(|table| &table.voters);
        let founders = || self.reconciler.groups.get(&group).map(|group| &group.voters);
        let voters = known.or_else(wanted).or_else(founders).into_iter().flatten().copied();
        let leader = log.raft.leader();
        let others = voters.filter(|voter| Some(*voter) != leader && *voter != self.config.node);
        leader.filter(|leader| *leader != self.config.node).into_iter().chain(others).collect()
    }

    /// Requests that relied on the own copy are answered as if there had never been one.
    fn on_without_copy(&mut self, group: GroupId) {
        let log = self.log(group);
        let reads = log.reads.take_confirmed();
        log.waiting.open_again();
        for (index, reads) in reads {
            for WaitingRead { reader, .. } in reads {
                let Reader::Request(request) = reader else { continue };
                let forget = ApplierEvent::ForgetRead { group, index, request };
                self.effects.push_back(LogEffect::Applier(forget));
                self.has_seen(group, index);
                self.reply(request, Ok(Reply::ReadReady));
            }
        }
        self.answer_heard(group);
    }

    /// Answers the writes whose outcomes other members have told.
    pub(super) fn answer_heard(&mut self, group: GroupId) {
        for answer in std::mem::take(&mut self.log(group).copy.heard).into_values() {
            if answer.incarnation == self.log(group).waiting.session().incarnation {
                self.on_answer(group, answer);
            }
        }
    }

    /// Later readers of the group must see this index.
    pub(super) fn has_seen(&mut self, group: GroupId, index: LogIndex) {
        self.forget_lost(group);
        let log = self.log(group);
        if index > log.copy.seen {
            (log.copy.seen, log.copy.seen_in) = (index, log.raft.term());
            self.effects.push_back(LogEffect::ReadFrom { group, index });
        }
    }

    /// A group that went on with an older copy has lost what readers had seen. They must not wait
    /// until its log is as long again.
    fn forget_lost(&mut self, group: GroupId) {
        let log = self.log(group);
        let term = log.raft.term();
        // The revived replica may have missed some terms.
        let has_restarted = term.0 >= log.copy.seen_in.0 + TERMS_SKIPPED / 2;
        if log.copy.seen > 0 && has_restarted && log.raft.leader().is_some() {
            (log.copy.seen, log.copy.seen_in) = (0, term);
            self.effects.push_back(LogEffect::Reread { group });
        }
    }

    pub(super) fn on_answers(&mut self, group: GroupId, answers: Vec<RemoteAnswer>) {
        for answer in answers {
            let Some(log) = self.groups.get_mut(&group).filter(|log| log.is_founded) else {
                return;
            };
            if answer.incarnation != log.waiting.session().incarnation {
                continue;
            }
            log.copy.lag.on_committed(answer.index);
            if log.copy.read_at.is_some() && !log.copy.lag.is_holding() {
                self.on_answer(group, answer);
            } else if log.waiting.find(answer.sequence).is_some() {
                // The own applier comes to the entry, or this node is about to give up its copy.
                log.copy.heard.insert(answer.sequence, answer);
            }
        }
    }

    fn on_answer(&mut self, group: GroupId, answer: RemoteAnswer) {
        let RemoteAnswer { incarnation, sequence, index, outcome } = answer;
        let session = SessionId { member: self.config.node, incarnation };
        let forget = LogEffect::Applier(ApplierEvent::Forget { group, session, sequence });
        let result = match outcome {
            RemoteOutcome::SessionOpened => return self.on_session(group, session, true),
            RemoteOutcome::Refused(Refusal::SESSION_EXPIRED) => {
                self.effects.push_back(forget);
                return self.on_remote_expiry(group, session, sequence);
            }
            RemoteOutcome::Refused(refusal) => Err(RequestError::Refused(refusal)),
            // Another voter may have sent it whole.
            RemoteOutcome::Done(answer) => match self.log(group).kind.decode_answer(answer) {
                Ok(answer) => Ok(Reply::Written(answer)),
                Err(_) => return,
            },
        };
        // All voters answer, and the first one counts.
        let Some(request) = self.log(group).waiting.remove(sequence) else { return };
        self.effects.push_back(forget);
        self.has_seen(group, index);
        if let Some(request) = request {
            self.reply(request, result);
        }
    }
}

/// At a node without a copy, whose session has expired.
impl LogMachine {
    /// Only the refused request is known to have had no effect. Others may have been applied
    /// before, and their outcomes are still on their way or lost.
    fn on_remote_expiry(&mut self, group: GroupId, session: SessionId, refused: u64) {
        if self.log(group).waiting.session() != session {
            return;
        }
        for sequence in self.log(group).waiting.sequences() {
            if sequence == refused {
                continue;
            }
            let request = self.log(group).waiting.remove(sequence).flatten();
            let forget = ApplierEvent::Forget { group, session, sequence };
            self.effects.push_back(LogEffect::Applier(forget));
            if let Some(request) = request {
                self.reply(request, Err(RequestError::OutcomeUnknown));
            }
        }
        self.on_session(group, session, false);
    }
}

pub(crate) fn is_member(membership: &Membership, node: NodeId) -> bool {
    membership.is_voter(node) || membership.learners.contains(&node)
}
