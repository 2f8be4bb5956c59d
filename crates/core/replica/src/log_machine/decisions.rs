//! The log machine's part in groups whose leader decides requests before they are logged (`store`,
//! `Decider`): it passes them to the applier, which knows the state, and logs what comes back.
//!
//! Decisions rely on those before them. So one batch is decided at a time, and nothing new is
//! decided while a decision cannot be logged. Invariant: decisions are logged in their order, or
//! their term has ended. Then all members send their requests again.
//!
//! A light write at the leader needs no turn of the log machine before it is decided
//! ([`LogMachine::offer_to_decider`]). Like any other, it is answered only once it is applied.

use super::LogMachine;
use crate::admission::ClientWrite;
use crate::{ApplierEvent, Ask, LogEffect, Reply, Request};
use bytes::Bytes;
use clocks::{GroupId, Monotonic, Term, WallTime};
use consensus::ProposeError;
use mutants::{Bug, planted};
use store::{Envelope, Parcel};

/// Requests of one group that the leader of a term has accepted and not logged.
#[derive(Default)]
pub(crate) struct Undecided {
    term: Term,
    requests: Vec<Bytes>,
    /// Of the requests.
    bytes: usize,
    /// The applier is deciding a batch.
    is_deciding: bool,
    /// The requests of that batch.
    handed_over: Vec<Bytes>,
    /// What it has decided.
    decisions: Vec<Bytes>,
}

impl Undecided {
    /// Accepts requests up to `bytes_max` in all, but any request if it is alone.
    pub(crate) fn accept(
        &mut self,
        term: Term,
        requests: Vec<Bytes>,
        bytes_max: usize,
    ) -> Result<(), ProposeError> {
        self.begin(term);
        let bytes = requests.iter().map(Bytes::len).sum::<usize>();
        if !self.requests.is_empty() && self.bytes + bytes > bytes_max {
            return Err(ProposeError::Overloaded);
        }
        self.bytes += bytes;
        self.requests.extend(requests);
        Ok(())
    }

    pub(crate) fn has_work(&self) -> bool {
        self.is_deciding || !self.requests.is_empty() || !self.decisions.is_empty()
    }

    /// Forgets what belongs to another term.
    fn begin(&mut self, term: Term) {
        if self.term != term {
            *self = Undecided { term, ..Undecided::default() };
        }
    }

    /// The next batch for the applier.
    fn next_batch(&mut self) -> Option<Vec<Bytes>> {
        if self.is_deciding || !self.decisions.is_empty() || self.requests.is_empty() {
            return None;
        }
        (self.is_deciding, self.bytes) = (true, 0);
        self.handed_over = std::mem::take(&mut self.requests);
        Some(self.handed_over.clone())
    }

    /// The applier leaves the last requests of a batch undecided if the decisions are large. They
    /// come first in the next one.
    fn on_decided(&mut self, term: Term, decisions: Vec<Bytes>) {
        if self.term != term {
            return;
        }
        let mut left = std::mem::take(&mut self.handed_over).split_off(decisions.len());
        self.bytes += left.iter().map(Bytes::len).sum::<usize>();
        left.append(&mut self.requests);
        self.requests = left;
        (self.is_deciding, self.decisions) = (false, decisions);
    }
}

impl LogMachine {
    /// Between two turns: admits and numbers a light write, and passes it to the decider of a group
    /// that this node leads. Returns any other request, which the host queues as usual.
    ///
    /// No earlier request may wait in the host's queue. All effects are for the group's applier,
    /// whose answer causes the next turn: the host needs no `flush` and no new deadline.
    #[must_use]
    pub fn offer_to_decider(
        &mut self,
        request: Request,
        now: Monotonic,
        wall: WallTime,
    ) -> Option<Request> {
        let Some(write) = self.as_direct_write(&request, now) else { return Some(request) };
        self.offer_write(request.group, write, now);
        self.send_writes(request.group, now, wall);
        self.decide(request.group, now);
        None
    }

    /// `None` if the request may be rejected or delayed, or if its group has other work to do.
    fn as_direct_write(&self, request: &Request, now: Monotonic) -> Option<ClientWrite> {
        let Request { id, flow, group, deadline, ref caller, ask: Ask::Write(ref command) } =
            *request
        else {
            return None;
        };
        let log = self.groups.get(&group)?;
        let is_ready = log.undecided.as_ref()?.decisions.is_empty()
            && !self.stopped
            && log.leads()
            && !log.is_leaving()
            && log.waiting.has_sent_all()
            && log.deadline().is_none_or(|due| now < due)
            && deadline > self.next_condition.max(now);
        let bytes = is_ready.then(|| self.check_write(group, caller.as_ref(), command))?.ok()?;
        (log.admission.is_free_for(flow, bytes) && !self.is_queue_full(group, bytes)).then(|| {
            let (caller, command) = (caller.clone(), command.clone());
            ClientWrite { request: id, flow, caller, command, bytes, deadline }
        })
    }

    /// Logs what is decided, and then has the applier decide what waits. The leader must know all
    /// decisions before its own.
    pub(super) fn decide(&mut self, group: GroupId, now: Monotonic) {
        let log = self.log(group);
        let Some(term) = log.leading().filter(|_| log.leads()) else { return };
        let Some(undecided) = &mut log.undecided else { return };
        undecided.begin(term);
        let decisions = std::mem::take(&mut undecided.decisions);
        if !decisions.is_empty() && log.propose(now, decisions.clone()).is_err() {
            // Too much is under way, or the leadership is being handed over.
            log.undecided.as_mut().expect("seen above").decisions = decisions;
            return;
        }
        let undecided = log.undecided.as_mut().expect("seen above");
        if let Some(requests) = undecided.next_batch() {
            let allowance = self.allowance(group);
            let decide = ApplierEvent::Decide { group, term, now, requests, allowance };
            self.effects.push_back(LogEffect::Applier(decide));
        }
    }

    /// They are logged by the next `decide`.
    pub(super) fn on_decided(&mut self, group: GroupId, term: Term, decisions: Vec<Bytes>) {
        if planted(Bug::DeposedDeciderAnswers) && self.log(group).leading() != Some(term) {
            for decided in decisions.iter().cloned().flat_map(Envelope::decode) {
                if let Some(Some(request)) = self.log(group).waiting.remove(decided.sequence) {
                    self.reply(request, Ok(Reply::Written(Parcel::new(decided.command))));
                }
            }
        }
        let known = self.groups.get_mut(&group).and_then(|log| log.undecided.as_mut());
        if let Some(undecided) = known {
            undecided.on_decided(term, decisions);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request() -> Vec<Bytes> {
        vec![Bytes::from_static(b"12345")]
    }

    #[test]
    fn what_waits_is_bounded_and_ends_with_its_term() {
        let mut undecided = Undecided::default();
        assert_eq!(undecided.accept(Term(1), request(), 4), Ok(()), "it is alone");
        assert_eq!(undecided.accept(Term(1), request(), 9), Err(ProposeError::Overloaded));
        assert_eq!(undecided.accept(Term(1), request(), 10), Ok(()));
        assert_eq!(undecided.accept(Term(2), request(), 10), Ok(()));
        assert_eq!(undecided.next_batch().map(|batch| batch.len()), Some(1));
    }

    #[test]
    fn one_batch_is_decided_and_logged_before_the_next() {
        let mut undecided = Undecided::default();
        for _ in 0..2 {
            assert_eq!(undecided.accept(Term(1), request(), 99), Ok(()));
            let is_first = undecided.decisions.is_empty() && !undecided.is_deciding;
            assert_eq!(undecided.next_batch().is_some(), is_first);
        }
        undecided.on_decided(Term(2), request());
        assert!(undecided.decisions.is_empty(), "they are of another leadership");
        undecided.on_decided(Term(1), request());
        assert_eq!(undecided.next_batch(), None, "the decision is not logged yet");
        undecided.decisions.clear();
        assert!(undecided.next_batch().is_some());
    }

    #[test]
    fn what_a_batch_leaves_comes_first_in_the_next() {
        let mut undecided = Undecided::default();
        let requests = [b"1", b"2", b"3", b"4"].map(|request| Bytes::from_static(request));
        assert_eq!(undecided.accept(Term(1), requests[..3].to_vec(), 99), Ok(()));
        assert_eq!(undecided.next_batch().map(|batch| batch.len()), Some(3));
        assert_eq!(undecided.accept(Term(1), requests[3..].to_vec(), 99), Ok(()));
        undecided.on_decided(Term(1), request());
        undecided.decisions.clear();
        assert_eq!(undecided.next_batch().as_deref(), Some(&requests[1..]));
    }
}
