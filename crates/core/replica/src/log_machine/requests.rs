//! The log machine's part in requests of this node: it accepts or refuses them, sends writes to the
//! leader, and ends requests whose deadline has passed.

use super::LogMachine;
use crate::admission::{ClientWrite, Permit};
use crate::config::FIRST_FEATURE_LEVEL;
use crate::follower_reads::{Reader, WaitingRead};
use crate::group_log::GroupLog;
use crate::limits::{COMMAND_BYTES, ENVELOPE_BYTES, LARGE_COMMANDS_LEVEL, OLD_COMMAND_BYTES};
use crate::request_waiting_list::{Expired, Leadership};
use crate::{ApplierEvent, Ask, LogEffect, PeerMessage, Reply, Request, RequestError};
use clocks::{GroupId, Monotonic, WallTime};
use mutants::{Bug, planted};
use store::{Caller, Proposal, Refusal};
use wal::Disk;

impl LogMachine {
    pub(super) fn on_request(&mut self, request: Request, now: Monotonic, disk: &mut dyn Disk) {
        let Request { id, flow, group, deadline, caller, ask } = request;
        if deadline <= now {
            return self.reply(id, Err(RequestError::TimedOut));
        }
        match ask {
            Ask::Status => {
                let status = self.status();
                self.reply(id, Ok(Reply::Status(status)));
            }
            Ask::TransferLeadership { to } => {
                self.on_transfer_leadership(id, group, deadline, to, now);
            }
            Ask::UnsafeRecovery => self.on_unsafe_recovery(id, group, now),
            Ask::Cut(ask) => self.on_cut_request(id, group, *ask, deadline, now, disk),
            Ask::ReadBarrier => {
                let read = WaitingRead { reader: Reader::Request(id), deadline };
                let admitted = match self.groups.get_mut(&group) {
                    Some(log) => log.reads.admit(read),
                    None => Err(RequestError::Refused(Refusal::WRONG_GROUP)),
                };
                if let Err(error) = admitted {
                    self.reply(id, Err(error));
                }
            }
            Ask::Write(command) => match self.check_write(group, caller.as_ref(), &command) {
                Ok(bytes) => {
                    let write = ClientWrite { request: id, flow, caller, command, bytes, deadline };
                    self.offer_write(group, write, now);
                }
                Err(error) => self.reply(id, Err(error)),
            },
        }
    }

    /// Gives an admitted write its sequence number.
    pub(super) fn enlist_client_write(
        &mut self,
        group: GroupId,
        write: ClientWrite,
        permit: Option<Permit>,
        admitted: Monotonic,
    ) {
        let ClientWrite { request, flow, caller, command, deadline, .. } = write;
        let us = self.config.node;
        self.log(group).writers.count(us, usize::from(!flow.is_background()));
        let (request, waiting) = (Some(request), &mut self.log(group).waiting);
        let sequence = waiting.admit(request, caller, command, (admitted, deadline), permit);
        let session = waiting.session();
        let expect = ApplierEvent::Expect { group, session, sequence, request, admitted };
        self.effects.push_back(LogEffect::Applier(expect));
    }

    /// Writes a command of this node itself to the consistent core. It gets no reply.
    pub(super) fn write_to_core(
        &mut self,
        command: Proposal,
        deadline: Monotonic,
    ) -> Result<(), RequestError> {
        let (group, admitted) = (GroupId::CONSISTENT_CORE, Monotonic(0));
        self.check_write(group, None, &command)?;
        if self.groups[&group].waiting.len() >= self.config.limits.waiting_requests {
            return Err(RequestError::Overloaded);
        }
        let waiting = &mut self.log(group).waiting;
        let sequence = waiting.admit(None, None, command, (admitted, deadline), None);
        let session = waiting.session();
        let expect = ApplierEvent::Expect { group, session, sequence, request: None, admitted };
        self.effects.push_back(LogEffect::Applier(expect));
        Ok(())
    }

    /// The size of a write's entry, if the group can take it.
    pub(super) fn check_write(
        &self,
        group: GroupId,
        caller: Option<&Caller>,
        command: &Proposal,
    ) -> Result<usize, RequestError> {
        let needs = command.needs();
        assert!(!needs.is_leaders, "only leaders propose it");
        let bytes = command.weight() + caller.map_or(0, Caller::weight) + ENVELOPE_BYTES;
        if bytes > COMMAND_BYTES + ENVELOPE_BYTES {
            // The command would not fit into a frame to another member.
            return Err(RequestError::TooLarge);
        }
        let is_large = bytes > OLD_COMMAND_BYTES;
        let of_size = if is_large { LARGE_COMMANDS_LEVEL } else { 1 };
        if needs.feature_level.max(of_size) > self.level_to_write() {
            return Err(RequestError::NotCapable);
        }
        if self.fence.rejects(command) {
            return Err(RequestError::Fenced);
        }
        if !self.has_space_for(group, needs) {
            return Err(RequestError::NoSpace);
        }
        if !self.groups.get(&group).is_some_and(|log| log.kind.takes(command)) {
            return Err(RequestError::Refused(Refusal::WRONG_GROUP));
        }
        Ok(bytes)
    }

    /// Writes the record of this node to the consistent core. The request has no deadline, so it is
    /// sent again until it is applied.
    pub(super) fn register(&mut self) {
        let command = cluster::Command::RegisterMember(self.config.member.clone()).into();
        let never = Monotonic(u64::MAX);
        self.write_to_core(command, never)
            .expect("an empty waiting list of the consistent core takes a first request");
    }

    /// The feature level that this node may write. A new cluster writes the first level at once,
    /// without waiting for founding members that have not started yet.
    pub(super) fn level_to_write(&self) -> u32 {
        self.feature_level.max(FIRST_FEATURE_LEVEL)
    }

    pub(super) fn on_feature_level(&mut self, level: u32, possible: u32) {
        self.feature_level = level;
        self.reconciler.speaks(level);
        if possible <= level {
            return;
        }
        let us = self.config.node;
        let leads = |log: &GroupLog| log.raft.leader() == Some(us);
        if self.groups.get(&GroupId::CONSISTENT_CORE).is_some_and(leads) {
            let command = cluster::Command::RaiseFeatureLevel { level: possible }.into();
            // If the waiting list is full, the next registration proposes the level again.
            let never = Monotonic(u64::MAX);
            let _ = self.write_to_core(command, never);
        }
    }

    pub(super) fn expire(&mut self, group: GroupId, now: Monotonic) {
        let log = self.log(group);
        let writes = log.waiting.expire(now);
        let reads = log.reads.expire(now);
        let is_denied = planted(Bug::RejectedAfterSending);
        let error = if is_denied { RequestError::Overloaded } else { RequestError::TimedOut };
        self.end_writes(group, writes, &error);
        for read in reads {
            if let Some(index) = read.index {
                let forget = ApplierEvent::ForgetRead { group, index, request: read.request };
                self.effects.push_back(LogEffect::Applier(forget));
            }
            let has_answered = read.index.is_some();
            let error = if has_answered { RequestError::Behind } else { RequestError::TimedOut };
            self.reply(read.request, Err(error));
        }
    }

    /// Answers writes that have left the waiting list without an outcome.
    pub(super) fn end_writes(
        &mut self,
        group: GroupId,
        writes: Vec<Expired>,
        error: &RequestError,
    ) {
        let session = self.log(group).waiting.session();
        for Expired { sequence, request } in writes {
            self.log(group).copy.heard.remove(&sequence);
            let forget = ApplierEvent::Forget { group, session, sequence };
            self.effects.push_back(LogEffect::Applier(forget));
            if let Some(request) = request.filter(|_| !planted(Bug::ExpiryUnanswered)) {
                self.reply(request, Err(error.clone()));
            }
        }
    }

    /// The leadership that gets the writes. Ends those that no further leader may get.
    fn follow_leader(&mut self, group: GroupId, now: Monotonic) -> Option<Leadership> {
        let (level, hang) = (self.level_to_write(), self.config.election_timeout / 2);
        let log = self.groups.get_mut(&group).expect("the group is one of ours");
        log.waiting.watch_leader(|leader| self.absent.contains(&leader));
        let to = log.leadership()?;
        let mark = |request: &Proposal| {
            let marked = log.kind.repetition(request)?;
            Some(if marked.needs().feature_level <= level { marked } else { request.clone() })
        };
        let withheld = log.waiting.follow(to, now, hang, mark);
        self.end_writes(group, withheld, &RequestError::OutcomeUnknown);
        Some(to)
    }

    pub(super) fn send_writes(&mut self, group: GroupId, now: Monotonic, wall: WallTime) {
        if self.fence.holds(group) {
            return;
        }
        let us = self.config.node;
        let batch_bytes = self.config.window.append_bytes;
        let Some(to) = self.follow_leader(group, now) else {
            return self.log(group).waiting.no_leader();
        };
        loop {
            let commands = self.log(group).waiting.take_unsent(to, us, now, wall, batch_bytes);
            if commands.is_empty() {
                return;
            }
            if to.leader != us {
                let message = PeerMessage::Propose { group, commands };
                self.effects.push_back(LogEffect::Send { to: to.leader, message });
            } else {
                let proposed = self.propose(group, commands, now);
                let waiting = &mut self.log(group).waiting;
                match proposed {
                    Ok(later) if later.is_empty() => {}
                    Ok(later) => return waiting.put_back_some(later),
                    Err(_) => return waiting.put_back(),
                }
            }
        }
    }
}
