//! Clients: what a workload implements to use the cluster. A client sends one request at a time, to
//! one member after the other, and tells its judge of each response.
//!
//! Not here: sending, timeouts and the choice of a member (`client_driver`).

use crate::cluster::judges::Judges;
use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use clocks::GroupId;
use determinism::Instant;
use replica::RequestId;
use std::fmt;
use std::sync::Arc;
use store::{Caller, Engine, Parcel, Proposal, Refusal};

/// A client of some workload.
pub(crate) trait Client {
    /// What to ask for next.
    fn request(&mut self, now: Instant, judges: &mut Judges) -> Request;

    /// How it ended.
    fn on_response(
        &mut self,
        heard: Response,
        span: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation>;

    /// Nanoseconds until the next request.
    fn pause(&mut self, now: Instant) -> u64;

    /// Whether it goes on at one member as long as that one serves it.
    fn stays(&self) -> bool {
        false
    }

    /// Whether it sends each request to another member than the last one.
    fn roams(&self) -> bool {
        false
    }

    /// All of its connections are closed, and it has lost nothing that was acknowledged.
    fn on_reconnected(&mut self) {}

    /// It goes on at another member, which knows nothing of what the last one did for it.
    fn on_elsewhere(&mut self, _: &mut Judges) {}

    /// Its cluster is replaced by one that was restored from a backup.
    fn on_restored(&mut self) {}
}

/// What a client asks for.
pub(crate) struct Request {
    pub(crate) group: GroupId,
    /// The user that the client asks as.
    pub(crate) caller: Option<Caller>,
    pub(crate) action: Action,
}

/// What the member is to do.
pub(crate) enum Action {
    /// Apply this command.
    Propose(Proposal),
    /// Show the state that the member has now, to be read with the machine's own reader.
    Look,
    /// The same, as soon as the member has applied all that was committed before in the group.
    LookAfter,
    /// Respond with this function, after the same wait.
    Read(Read),
    /// Run code of the workload within the member, as a face would.
    Call(Box<dyn Call>),
    /// Hand the leadership over.
    MoveLeader,
}

impl Action {
    pub(crate) fn call(call: impl Call + 'static) -> Action {
        Action::Call(Box::new(call))
    }
}

/// Serves a read at a member.
pub(crate) type Read = Box<dyn FnOnce(&mut World, &Sent) -> Response>;

/// A request that takes several steps within a member.
pub(crate) trait Call {
    /// Nanoseconds for which the client waits, given the timeout of a plain request.
    fn max_wait(&self, timeout: u64) -> u64;

    /// Begins it, with `World::begin_call`.
    fn begin(self: Box<Self>, world: &mut World, sent: &Sent);
}

/// A request that has reached a member.
#[derive(Clone)]
pub(crate) struct Sent {
    pub(crate) request: RequestId,
    /// The index of the client.
    pub(crate) client: usize,
    pub(crate) slot: Slot,
    pub(crate) group: GroupId,
    /// The caller that the member put into the request.
    pub(crate) caller: Option<Caller>,
}

/// How a request ended.
#[derive(Clone, Debug)]
pub(crate) enum Response {
    /// What was proposed was applied, in this group.
    Answered(GroupId, Parcel),
    /// The member's state, for a reader of this group.
    Looked(GroupId, State),
    /// The result of a read or a call.
    Returned(Parcel),
    /// Another member leads.
    LeaderMoved,
    /// The state machine refused it.
    Refused(Refusal),
    /// Certainly without effect.
    Undone,
    /// This member does not serve it; the client goes on at another one.
    Elsewhere,
    /// Perhaps with an effect, now or later.
    Unknown,
}

impl Response {
    /// The result of a read or a call, if it has this type.
    pub(crate) fn returned<T: Clone + 'static>(&self) -> Option<T> {
        let Response::Returned(result) = self else { return None };
        result.open().cloned()
    }
}

/// When a request began and ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    /// The request left.
    pub(crate) asked: Instant,
    /// The answer came, or the client gave up.
    pub(crate) answered: Instant,
}

/// What a member's state machines hold, to be opened with the reader of a machine.
#[derive(Clone)]
pub(crate) struct State(pub(crate) Arc<dyn Engine>);

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("State")
    }
}
