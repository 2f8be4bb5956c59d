//! The log machine's part in linearizable reads: those of this node, and the questions of
//! followers. `follower_reads` keeps track of which round confirms which read.

use super::LogMachine;
use crate::follower_reads::{Reader, WaitingRead};
use crate::{ApplierEvent, LogEffect, PeerMessage, Reply};
use clocks::{GroupId, LogIndex, Monotonic, NodeId};
use consensus::ReadToken;
use mutants::{Bug, planted};
use std::collections::BTreeSet;

impl LogMachine {
    pub(super) fn send_reads(&mut self, group: GroupId, now: Monotonic) {
        let us = self.config.node;
        let log = self.log(group);
        if log.copy.lag.is_holding() {
            return log.reads.abandon_round();
        }
        let Some(to) = log.leadership() else { return log.reads.abandon_round() };
        if to.leader == us {
            log.reads.abandon_round();
            if !log.reads.are_waiting() {
                return;
            }
            let token = log.new_read_token();
            if log.raft.read_index(now, token).is_ok() {
                log.reads.asked(token);
            }
        } else if let Some(round) = log.reads.next_question(to, now) {
            let message = PeerMessage::ReadIndex { group, round };
            self.effects.push_back(LogEffect::Send { to: to.leader, message });
        }
    }

    pub(super) fn on_read_index(
        &mut self,
        from: NodeId,
        group: GroupId,
        round: u64,
        now: Monotonic,
    ) {
        let Some(log) = self.groups.get_mut(&group) else { return };
        let token = log.new_read_token();
        if log.raft.read_index(now, token).is_ok() {
            log.asking.insert(token, (from, round));
        } else {
            let message = PeerMessage::ReadIndexReply { group, round, index: None };
            self.effects.push_back(LogEffect::Send { to: from, message });
        }
    }

    pub(super) fn on_read_index_reply(
        &mut self,
        group: GroupId,
        round: u64,
        index: Option<LogIndex>,
        now: Monotonic,
    ) {
        let Some(log) = self.groups.get_mut(&group) else { return };
        match index {
            Some(index) => {
                let reads = log.reads.on_answer(round);
                self.await_applied(group, reads, index);
            }
            None => log.reads.on_refusal(round, now),
        }
    }

    fn await_applied(&mut self, group: GroupId, reads: BTreeSet<WaitingRead>, index: LogIndex) {
        let mut requests = Vec::with_capacity(reads.len());
        for read in &reads {
            match read.reader {
                Reader::Request(request) => requests.push(request),
                Reader::Own(read) => self.on_own_read(read, index),
            }
        }
        let log = self.log(group);
        if log.copy.read_at.is_some() || !log.has_copy() {
            if !planted(Bug::CopyReadOld) {
                self.has_seen(group, index);
            }
            return requests.into_iter().for_each(|id| self.reply(id, Ok(Reply::ReadReady)));
        }
        log.copy.lag.on_committed(index);
        let is_early = planted(Bug::CopyAnswersEarly)
            && log.raft.membership().learners.contains(&log.raft.node());
        if index <= log.applied || is_early {
            // The index is already applied, so the reads need not wait for the applier.
            return requests.into_iter().for_each(|id| self.reply(id, Ok(Reply::ReadReady)));
        }
        log.reads.confirmed(reads, index);
        if requests.is_empty() {
            return;
        }
        let wait = ApplierEvent::AwaitApplied { requests, group, index };
        self.effects.push_back(LogEffect::Applier(wait));
    }

    pub(super) fn on_read_ready(&mut self, group: GroupId, token: ReadToken, index: LogIndex) {
        if self.confirm_release(group, token) {
            return;
        }
        let log = self.log(group);
        if let Some((to, round)) = log.asking.remove(&token) {
            let message = PeerMessage::ReadIndexReply { group, round, index: Some(index) };
            return self.effects.push_back(LogEffect::Send { to, message });
        }
        let reads = log.reads.on_ready(token);
        self.await_applied(group, reads, index);
    }

    pub(super) fn on_read_refused(&mut self, group: GroupId, token: ReadToken) {
        let log = self.log(group);
        if let Some((to, round)) = log.asking.remove(&token) {
            let message = PeerMessage::ReadIndexReply { group, round, index: None };
            return self.effects.push_back(LogEffect::Send { to, message });
        }
        log.reads.on_refused(token);
    }
}
