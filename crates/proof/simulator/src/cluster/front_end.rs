//! The front end of a process: hands requests to its core, and each reply to the code that waits.
//!
//! Invariant: what waits for a reply is lost with the process.

use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::{Callback, World};
use crate::workloads::WORKLOADS;
use clocks::{GroupId, Monotonic};
use keyspace::reply::{AuthError, KeyspaceError};
use replica::{LogEvent, Reply, Request, RequestError, RequestId};
use std::fmt::Debug;
use std::time::Duration;
use store::{Caller, Refusal};

/// Input of a front end.
pub(crate) enum FrontWork {
    /// A workload has something to do there.
    Run(Callback),
    /// A machine answers.
    Reply(RequestId, Result<Reply, RequestError>),
}

/// Takes the reply to one request.
pub(crate) type OnReply = Box<dyn FnOnce(&mut World, Result<Reply, RequestError>)>;

/// Where a request comes from.
#[derive(Clone, Copy)]
pub(crate) enum Origin {
    /// The client with this index.
    Client(usize),
    /// Code of a workload, on behalf of a client.
    Call,
    /// The own work of the member in this slot.
    Background(Slot),
}

impl World {
    /// A number that no other request has.
    pub(crate) fn next_request(&mut self) -> RequestId {
        self.counts.requests += 1;
        RequestId(self.counts.requests)
    }

    /// The deadline of a request that begins now, on the member's clock.
    pub(crate) fn deadline(&self, slot: Slot) -> Monotonic {
        let timeout = Duration::from_nanos(self.swarm.clients.timeout);
        self.nodes[slot].clock.monotonic(self.heap.now()).after(timeout)
    }

    /// Hands a request to the member's core. The watchdog sees to it that it ends.
    pub(crate) fn submit(
        &mut self,
        slot: Slot,
        origin: Origin,
        mut request: Request,
        on_reply: impl FnOnce(&mut World, Result<Reply, RequestError>) + 'static,
    ) {
        self.watch_request(slot, request.id);
        self.expect_reply(slot, request.id, on_reply);
        WORKLOADS.iter().for_each(|workload| workload.on_request(self, origin, &mut request));
        if let Some(request) = self.offer_to_decider(slot, request) {
            self.tell(slot, LogEvent::Request(request));
        }
    }

    pub(crate) fn expect_reply(
        &mut self,
        slot: Slot,
        request: RequestId,
        on_reply: impl FnOnce(&mut World, Result<Reply, RequestError>) + 'static,
    ) {
        self.process(slot).replies.insert(request, Box::new(on_reply));
    }

    pub(crate) fn step_front(&mut self, slot: Slot) {
        for work in std::mem::take(&mut self.process(slot).front_queue) {
            match work {
                FrontWork::Run(callback) => callback(self),
                FrontWork::Reply(request, result) => {
                    self.watchdog.answered(request);
                    if let Some(on_reply) = self.process(slot).replies.remove(&request) {
                        on_reply(self, result);
                    }
                }
            }
            if self.is_over() || !self.nodes[slot].is_up() {
                return;
            }
        }
    }

    /// The caller that a member puts into a request. As in production, there is none while the
    /// member does not know of authentication, so that no caller is sent before every member can
    /// decode one. A client that names no user asks as root, so that it is not refused.
    pub(crate) fn admitted(
        &self,
        slot: Slot,
        group: GroupId,
        named: Option<Caller>,
    ) -> Option<Caller> {
        let process = self.nodes[slot].process.as_ref()?;
        let asks = process
            .keyspace_machine(group)
            .is_some_and(|keyspace| keyspace.accounts().is_enabled());
        asks.then(|| named.or_else(|| caller("root"))).flatten()
    }
}

/// Whether the member that admitted a request did not know yet that authentication is on.
pub(crate) fn lacks_caller(refusal: Refusal) -> bool {
    KeyspaceError::from(refusal) == KeyspaceError::Auth(AuthError::UserEmpty)
}

/// A user who has just logged in.
pub(crate) fn caller(name: &str) -> Option<Caller> {
    Some(Caller::User { name: name.to_owned(), revision: u64::MAX })
}

/// Judges that a request was refused for lack of disk space.
pub(crate) fn refused_for_space(takes_space: bool, what: &impl Debug) -> Result<(), Violation> {
    if takes_space {
        return Ok(());
    }
    let detail = format!("{what:?} was refused for lack of space");
    Err(Violation { invariant: "a full disk takes what gives space back", detail })
}
