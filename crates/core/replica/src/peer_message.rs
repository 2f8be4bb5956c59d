//! Single-Socket Channel: the messages between two nodes, which all use one connection.
//!
//! Used by ZooKeeper (leader to follower) and Kafka (fetchers). When the connection closes, the
//! receiver knows that messages of all groups may be missing. Messages may also get lost when a
//! queue overflows. Not here: encoding and handshake (`peer`), sockets (`node`).

use crate::{RemoteAnswer, ReplicaProgress};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, Monotonic, NodeId, Term};
use consensus::{Membership, Message, PeerHeartbeats};
use store::Shortage;

/// One message between two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerMessage {
    /// A consensus message of one group, except heartbeats and their replies.
    Consensus(Message),
    /// The heartbeats and heartbeat replies of all groups, merged into one message.
    Heartbeats(PeerHeartbeats),
    /// A follower forwards commands (encoded envelopes) for the leader to propose. Sending them
    /// again is safe, since the state machine applies each only once.
    Propose {
        group: GroupId,
        /// In the order of their sequence numbers.
        commands: Vec<Bytes>,
    },
    /// The receiver of `Propose` did not propose every command. The follower sends them again
    /// later, to the leader of that moment.
    ProposeRefused {
        group: GroupId,
        /// The refusing node's term.
        term: Term,
    },
    /// A follower asks which index it must have applied before it serves linearizable reads.
    ReadIndex {
        group: GroupId,
        /// Number of the question. A retry repeats it, so that the answer to either counts. The
        /// member never uses it for another question, not even after a restart.
        round: u64,
    },
    /// The answer to `ReadIndex`.
    ReadIndexReply {
        group: GroupId,
        /// The question answered.
        round: u64,
        /// The index to apply first. `None` if the responder does not lead.
        index: Option<LogIndex>,
    },
    /// Hashes of the sender's state at certain indexes, to find members whose state differs.
    StateHashes {
        group: GroupId,
        /// Index and hash, ascending.
        hashes: Vec<(LogIndex, u64)>,
    },
    /// Sent about once a second.
    MemberCondition {
        /// How short of disk space the sender is.
        shortage: Shortage,
    },
    /// Sent about once a second from a group's leader to the leader of the consistent core.
    LearnersInSync {
        group: GroupId,
        /// The term in which the sender leads the group.
        term: Term,
        /// The learners that answer and hold nearly the whole log.
        learners: Vec<NodeId>,
    },
    /// From a group's leader to a node that is no member: who the members are.
    GroupMembers {
        group: GroupId,
        /// The term in which the sender leads the group.
        term: Term,
        /// The entry from which on this membership is in force.
        since: LogPosition,
        /// The leader's high-water mark, which includes that entry.
        committed: LogIndex,
        membership: Membership,
    },
    /// Outcomes of the receiver's requests in a group that it has no copy of.
    Answers { group: GroupId, answers: Vec<RemoteAnswer> },
    /// The receiver was removed from the cluster.
    Removed,
    /// The first message of a connection: the latest start of the receiver that the sender knows
    /// of, by its number. A member whose data is an older copy sees so before it votes.
    LatestStart { number: u64 },
    /// A node that sends bulk writes asks a voter for its progress, now and for the next seconds.
    WatchProgress {
        group: GroupId,
        /// By the sender's clock.
        sent: Monotonic,
    },
    /// How far the sender has come in a group's log.
    Progress {
        group: GroupId,
        progress: ReplicaProgress,
        /// In the immediate answer to `WatchProgress`: its `sent`, to measure the round trip.
        echo: Option<Monotonic>,
    },
}
