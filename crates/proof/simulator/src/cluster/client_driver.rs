//! Drives the clients of all workloads: chooses their members, sends their requests, and hands
//! them the responses.
//!
//! Invariant: what a client could not have known is reported as unknown, never as refused.

use crate::client::{Action, Client, Read, Request, Response, Sent, Span};
use crate::cluster::front_end::{Origin, lacks_caller, refused_for_space};
use crate::cluster::network::Slot;
use crate::cluster::world::{Event, Phase, World};
use crate::faults::mutant::Mutant;
use crate::mark::Mark;
use crate::workloads::WORKLOADS;
use clocks::GroupId;
use determinism::{Chance, Instant, MILLISECOND, Rng};
use replica::{Ask, Reply, RequestError, RequestId};
use store::Proposal;

/// How often a client goes on at another member though this one serves it.
const ROAM: Chance = Chance::percent(5);

/// A client and the member that it talks to.
pub(crate) struct ClientState {
    pub(crate) slot: Slot,
    client: Box<dyn Client>,
    pending: Option<Pending>,
    rng: Rng,
}

struct Pending {
    sent: Sent,
    asked: Instant,
    /// The command, if it is a write.
    proposal: Option<Proposal>,
    /// What follows the read barrier, unless the client looks by itself.
    read: Option<Read>,
}

impl ClientState {
    /// A client that has asked for nothing.
    pub(crate) fn new(slot: Slot, client: Box<dyn Client>, rng: Rng) -> ClientState {
        ClientState { slot, client, pending: None, rng }
    }

    /// The member that it talks to is one of a restored cluster.
    pub(crate) fn is_restored(&mut self) {
        self.client.on_restored();
    }

    pub(crate) fn reconnect(&mut self) {
        self.client.on_reconnected();
    }

    /// Whether it waits for nothing.
    pub(crate) fn is_idle(&self) -> bool {
        self.pending.is_none()
    }

    pub(crate) fn waits_for(&self, request: RequestId) -> bool {
        self.pending.as_ref().is_some_and(|pending| pending.sent.request == request)
    }
}

impl World {
    pub(crate) fn on_client_wake(&mut self, index: usize) {
        if self.phase == Phase::Settle {
            return;
        }
        let now = self.heap.now();
        let state = &mut self.clients[index];
        assert!(state.pending.is_none(), "a client asks one thing at a time");
        let node = &self.nodes[state.slot];
        let stays = state.client.stays();
        if !node.is_up() || node.abandoned || (state.rng.chance(ROAM) && !stays) {
            state.client.on_elsewhere(&mut self.judges);
            state.slot = state.rng.index(self.nodes.len());
            let retry = state.rng.between(5, 50) * MILLISECOND;
            return self.heap.after(retry, Event::ClientWake { client: index });
        }
        let request = state.client.request(now, &mut self.judges);
        if self.phase == Phase::Liveness && matches!(request.action, Action::MoveLeader) {
            // A member that lacks a snapshot needs a leader that stays until it has been sent.
            let pause = state.client.pause(now);
            return self.heap.after(pause, Event::ClientWake { client: index });
        }
        self.send_request(index, request);
    }

    fn send_request(&mut self, index: usize, Request { group, caller, action }: Request) {
        let (id, slot) = (self.next_request(), self.clients[index].slot);
        let caller = self.admitted(slot, group, caller);
        let sent = Sent { request: id, client: index, slot, group, caller: caller.clone() };
        let pending = Pending { sent, asked: self.heap.now(), proposal: None, read: None };
        let pending = self.clients[index].pending.insert(pending);
        let timeout = self.swarm.clients.timeout;
        let timed_out = Event::ClientTimeout { client: index, request: id };
        let ask = match action {
            Action::Propose(proposal) => Ask::Write(pending.proposal.insert(proposal).clone()),
            Action::LookAfter => Ask::ReadBarrier,
            Action::Read(read) => {
                pending.read = Some(read);
                Ask::ReadBarrier
            }
            Action::MoveLeader => Ask::TransferLeadership { to: None },
            Action::Look => return self.look(index, group),
            Action::Call(call) => {
                let sent = pending.sent.clone();
                self.heap.after(call.max_wait(timeout), timed_out);
                return call.begin(self, &sent);
            }
        };
        self.counts.operations += 1;
        self.heap.after(timeout, timed_out);
        if self.mutant == Some(Mutant::GateIgnored) {
            self.ignore_gate(slot);
        }
        let (flow, deadline) = (replica::FlowId(index as u64), self.deadline(slot));
        let request = replica::Request { id, flow, group, deadline, caller, ask };
        self.submit(slot, Origin::Client(index), request, move |world, result| {
            if world.clients[index].waits_for(id) {
                world.on_client_reply(index, result);
            }
        });
        self.serve_operator();
    }

    /// Shows a client what its member has.
    fn look(&mut self, index: usize, group: GroupId) {
        self.counts.operations += 1;
        self.counts.acknowledged += 1;
        let slot = self.clients[index].slot;
        // A view that the client has reads through the host.
        let response = match self.refresh_host(slot) {
            true => self.show_state(slot, group),
            false => Response::Undone,
        };
        self.respond(index, response);
    }

    /// A client goes on at another member.
    fn send_elsewhere(&mut self, index: usize) {
        self.clients[index].slot = self.rng.index(self.nodes.len());
    }

    pub(crate) fn on_client_timeout(&mut self, index: usize, request: RequestId) {
        if self.clients[index].waits_for(request) {
            self.end_call(self.clients[index].slot, index);
            if !self.clients[index].client.stays() {
                self.send_elsewhere(index);
            }
            self.respond(index, Response::Unknown);
        }
    }

    /// The member died: its clients do not know what became of their requests.
    pub(crate) fn abandon_clients(&mut self, slot: Slot) {
        for index in 0..self.clients.len() {
            if self.clients[index].slot != slot {
            } else if self.clients[index].pending.is_some() {
                self.respond(index, Response::Unknown);
            } else {
                self.clients[index].client.on_elsewhere(&mut self.judges);
            }
        }
    }

    fn on_client_reply(&mut self, index: usize, result: Result<Reply, RequestError>) {
        let leads_elsewhere = matches!(result, Err(RequestError::NotLeader));
        let response = self.response_to(index, result);
        if !matches!(response, Response::Undone | Response::Unknown) {
            self.counts.acknowledged += 1;
        }
        let changed_members = match &response {
            Response::Answered(_, answer) => {
                matches!(answer.open(), Some(cluster::Outcome::Members(_)))
            }
            _ => false,
        };
        let slot = self.clients[index].slot;
        if leads_elsewhere && !self.clients[index].client.stays() {
            self.send_elsewhere(index);
        }
        self.respond(index, response);
        if changed_members && !self.is_over() {
            self.check_adopted(slot);
        }
        self.serve_operator();
    }

    fn response_to(&mut self, index: usize, result: Result<Reply, RequestError>) -> Response {
        let pending = self.clients[index].pending.as_mut().expect("it waits for an answer");
        let sent = pending.sent.clone();
        match result {
            Ok(Reply::Written(answer)) => Response::Answered(sent.group, answer),
            Ok(Reply::ReadReady) => match pending.read.take() {
                Some(read) => read(self, &sent),
                None => self.show_state(sent.slot, sent.group),
            },
            Ok(Reply::LeadershipTransferred) => Response::LeaderMoved,
            Ok(other) => unreachable!("no client asks for {other:?}"),
            Err(RequestError::Refused(refusal)) if lacks_caller(refusal) => Response::Undone,
            Err(RequestError::Refused(refusal)) => Response::Refused(refusal),
            Err(RequestError::NotCapable) => {
                self.marks.reach(Mark::NotCapable);
                Response::Undone
            }
            Err(
                RequestError::TimedOut
                | RequestError::Behind
                | RequestError::OutcomeUnknown
                | RequestError::Stopping,
            ) => Response::Unknown,
            Err(RequestError::NoSpace) => {
                let proposal = pending.proposal.as_ref();
                let takes_space = proposal.is_some_and(|proposal| proposal.needs().takes_space);
                let checked = refused_for_space(takes_space, &proposal);
                self.check_told(checked);
                Response::Undone
            }
            Err(_) => Response::Undone,
        }
    }

    /// Ends the request that a client waits for.
    pub(crate) fn respond(&mut self, index: usize, response: Response) {
        if matches!(response, Response::Elsewhere) {
            self.send_elsewhere(index);
        }
        let now = self.heap.now();
        let state = &mut self.clients[index];
        let pending = state.pending.take().expect("it waits for something");
        if state.client.roams() {
            state.slot = (state.slot + 1) % self.nodes.len();
        }
        let span = Span { asked: pending.asked, answered: now };
        let checked = state.client.on_response(response, span, &mut self.judges);
        let pause = state.client.pause(now);
        self.heap.after(pause, Event::ClientWake { client: index });
        self.check_told(checked);
        let checked =
            WORKLOADS.iter().try_for_each(|one| one.check_deadlines(&mut self.judges, now));
        self.check_told(checked);
    }
}
