//! Requests from front ends, their replies, and the status of a node.

use crate::{AdmissionStatus, CutAsk, CutReply};
use clocks::{GroupId, LogIndex, Monotonic, NodeId, Term};
use consensus::{Membership, PeerProgress, Role};
use std::fmt;
use store::{Caller, Parcel, Proposal, Refusal};

/// Identifies a request. The host chooses it; it must be unique within the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId(pub u64);

/// Identifies the sender of a write: a connection, a stream or a task. Flows share a busy group
/// equally, and the writes of one flow to one group keep their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FlowId(pub u64);

impl FlowId {
    /// The two highest bits of a flow that does a node's own work.
    const BACKGROUND: u64 = 0b01;

    /// The flow of a task that serves clients. The lowest two bits of `task` do not count.
    #[must_use]
    pub fn of_client(task: u64) -> FlowId {
        FlowId(task >> 2)
    }

    /// The same for a task that runs wherever the leader is. Its writes attract no leadership.
    #[must_use]
    pub fn of_background(task: u64) -> FlowId {
        FlowId(Self::BACKGROUND << 62 | task >> 2)
    }

    pub(crate) fn is_background(self) -> bool {
        self.0 >> 62 == Self::BACKGROUND
    }
}

/// A request from a front end. If its deadline has passed when it is dequeued, it is not executed.
#[derive(Clone, Debug)]
pub struct Request {
    /// The reply carries the same id.
    pub id: RequestId,
    pub flow: FlowId,
    /// The group whose state machine the request is for.
    pub group: GroupId,
    /// When the caller stops waiting for a reply.
    pub deadline: Monotonic,
    /// The user or member that a write is made for; see [`Caller`].
    pub caller: Option<Caller>,
    pub ask: Ask,
}

/// The operation that a request asks for.
#[derive(Clone, Debug)]
pub enum Ask {
    /// Apply this command.
    Write(Proposal),
    /// Answer as soon as a read from the local state machine is linearizable.
    ReadBarrier,
    /// Return the status of every group of this node.
    Status,
    /// Transfer leadership: with `to`, that of the request's group, else that of every group that
    /// this node leads.
    TransferLeadership {
        /// The new leader. `None`: for each group, the voter with the longest log.
        to: Option<NodeId>,
    },
    /// Make this node the only voter of the request's group, which has lost its majority. What
    /// this node lacks is lost, so no survivor may have a more current log.
    UnsafeRecovery,
    /// A step of a backup.
    Cut(Box<CutAsk>),
}

/// How a write was processed, for tracing and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Passage {
    /// When the log machine accepted the write.
    pub admitted: Monotonic,
    /// Index of the entry that decided its outcome.
    pub index: LogIndex,
}

/// The log positions of one group at this node, for reads, tracing and metrics. `last` and
/// `durable` may go back, since a new leader may replace uncommitted entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogMarks {
    /// The last entry.
    pub last: LogIndex,
    /// The last entry that is durable here.
    pub durable: LogIndex,
    /// The high-water mark.
    pub committed: LogIndex,
    /// Reads that arrive before this time see everything that was acknowledged, if they see the
    /// state at the high-water mark. Only a leader with a lease has such a time.
    pub reads_until: Option<Monotonic>,
}

/// The reply to a successful request.
#[derive(Clone, Debug)]
pub enum Reply {
    /// The command is applied on this member, so later reads from this member see it.
    Written(Parcel),
    /// The caller may now read from the state machine.
    ReadReady,
    /// The answer to [`Ask::Status`].
    Status(NodeStatus),
    /// This node no longer leads the groups in question. If the request named a new leader, that
    /// member leads now.
    LeadershipTransferred,
    /// The answer to [`Ask::UnsafeRecovery`].
    Revival(GroupRevival),
    /// The answer to [`Ask::Cut`].
    Cut(Box<CutReply>),
}

/// Whether unsafe recovery continues a group with the copy of this node, or why not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupRevival {
    Begun {
        /// The last entry of the copy.
        last: LogIndex,
        /// The group serves no client until its service has repaired it.
        is_fenced: bool,
    },
    /// No group that was created while the cluster ran has this number.
    Unknown,
    /// The group has a leader.
    Led,
    /// This node has no vote in the group.
    NoCopy,
    /// With this member and others, the group may still reach a majority.
    HasVoter(NodeId),
    /// The node is replacing its copy just now.
    Busy,
}

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The state machine refused the command. Every member does the same; nothing changed.
    Refused(Refusal),
    /// A queue is full, or a write got no turn in time. Nothing was proposed: retry after a pause.
    Overloaded,
    /// A member is short of disk space. Nothing was proposed.
    NoSpace,
    /// A standby takes the place of this cluster. Nothing was proposed: write there.
    Fenced,
    /// A member runs an older build that does not support the command. Nothing was proposed:
    /// upgrade that member.
    NotCapable,
    /// The command is larger than a log entry may be. Nothing was proposed.
    TooLarge,
    /// The deadline passed. The outcome of a write is unknown: it may take effect even later.
    TimedOut,
    /// The deadline of a read barrier passed. The group has answered, but this member still applies
    /// what it had committed by then.
    Behind,
    /// A snapshot replaced the entry of this write before this member applied it, so the reply is
    /// lost. The write took effect, unless its session has expired: then it may or may not have.
    /// The same holds for a request that was not sent on, since two leaders ended while they had
    /// it.
    OutcomeUnknown,
    /// The node is stopping. The outcome of a write is unknown.
    Stopping,
    /// Only the leader can transfer leadership, or take part in a cut.
    NotLeader,
    /// Leadership can be transferred only to another voter.
    BadLeaderTransferee,
}

impl fmt::Display for RequestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RequestError::Refused(Refusal::SESSION_EXPIRED) => {
                f.write_str("refused: the node's session has expired")
            }
            RequestError::Refused(Refusal::WRONG_GROUP) => {
                f.write_str("refused: the group is unknown or of another kind")
            }
            RequestError::Refused(refusal) => write!(f, "refused with code {}", refusal.code),
            RequestError::Overloaded => {
                f.write_str("too many requests wait; retry later (nothing was changed)")
            }
            RequestError::NoSpace => f.write_str("a node is short of disk space; free some"),
            RequestError::Fenced => {
                f.write_str("this cluster is read-only: a standby takes its place")
            }
            RequestError::NotCapable => {
                f.write_str("a node runs an older build that does not know this; upgrade it")
            }
            RequestError::TooLarge => f.write_str("the request is larger than nodes take"),
            RequestError::TimedOut => f.write_str("timed out; a write may still take effect"),
            RequestError::Behind => f.write_str("timed out while this node catches up"),
            RequestError::OutcomeUnknown => {
                f.write_str("may have taken effect; its reply was lost")
            }
            RequestError::Stopping => f.write_str("the node is stopping"),
            RequestError::NotLeader => f.write_str("this node does not lead"),
            RequestError::BadLeaderTransferee => {
                f.write_str("leadership can be handed only to another voter")
            }
        }
    }
}

impl std::error::Error for RequestError {}

/// The state of a node, for `status`, metrics and tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeStatus {
    /// One for each group, ascending by id.
    pub groups: Vec<GroupStatus>,
    /// Bytes that the log takes on disk.
    pub log_bytes: u64,
    pub short_of_space: Vec<NodeId>,
    /// Groups whose voters compared their state at some index without any majority that agrees.
    pub corrupt: Vec<GroupId>,
    /// Groups that lost part of their log to corruption and have not yet recovered it from others.
    pub damaged: Vec<GroupId>,
}

/// The state of one group at this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupStatus {
    pub group: GroupId,
    pub role: Role,
    pub term: Term,
    /// The leader, which may be this node.
    pub leader: Option<NodeId>,
    /// Index of the last entry in the log.
    pub last_index: u64,
    pub last_term: Term,
    /// The high-water mark.
    pub committed: u64,
    /// Last index applied to the state machine.
    pub applied: u64,
    /// First index still in the log.
    pub first_index: u64,
    /// At the leader: the progress of every other member, ascending by id.
    pub peers: Vec<PeerProgress>,
    /// Requests of this node without an outcome yet.
    pub waiting: usize,
    /// Bytes of the writes among them.
    pub waiting_bytes: usize,
    pub admission: AdmissionStatus,
    /// Bytes of entries kept in memory.
    pub cache_bytes: usize,
    /// Bytes of entries handed to the applier and not yet applied.
    pub unapplied_bytes: usize,
    /// The membership in force, as this node knows it. Empty while the node waits to be added.
    pub membership: Membership,
    /// Whether that membership is committed and not joint.
    pub membership_settled: bool,
    /// Whether this node has the group's state. If not, it reads from other members.
    pub has_copy: bool,
    /// Whether this node lacks entries that it may have acknowledged. It does not vote then.
    pub is_recovering: bool,
}
