//! What clients and other members bring to the keeper, and what clients get back.

use crate::Host;
use bytes::Bytes;
use clocks::NodeId;
use crdt_leaderless::{Question, Scope, Vector};
use redis_commands::{Answer, AvailableProgram, ViewProgram};

/// What the keeper is asked to do.
pub enum Input<H: Host> {
    Run {
        program: AvailableProgram,
        copies: usize,
        done: Done<H>,
    },
    /// Calls through a quorum view.
    View {
        program: ViewProgram,
        scope: Scope,
        done: Done<H>,
    },
    /// Another member has answered a question of a quorum call, or was not reached.
    Told {
        member: NodeId,
        round: u64,
        answer: Option<Bytes>,
    },
    /// Tells how many other members have a change, once it is as many as wanted.
    Copies {
        changes: Vector,
        wanted: usize,
        done: H::Reply<usize>,
    },
    /// This member is to be removed. Tells once another one has what it has.
    Leave {
        leaves: bool,
        done: H::Reply<usize>,
    },
    /// Another member has answered, or is to be asked for the first time. The reply is the next
    /// question.
    Gossip {
        member: NodeId,
        answer: Option<Bytes>,
        next: H::Reply<Question>,
    },
    /// Time for housekeeping.
    Tick,
}

/// What came of calls.
pub struct Ran {
    pub answers: Vec<Answer>,
    /// The changes that the answers rest on: the client's last one, or, for a write without effect,
    /// everything that this member had seen.
    pub rests_on: Option<Vector>,
}

/// Takes the result of calls, or a text for their client.
pub type Done<H> = <H as Host>::Reply<Result<Ran, String>>;
