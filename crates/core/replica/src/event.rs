//! The events and effects of the two machines of a node core. Each effect names its receiver, so
//! the host only routes it. The queues between the machines must keep their order.
//!
//! ```text
//! front ends ─Request─▶ ┌────────────┐ ─ApplierEvent─▶ ┌─────────┐ ─▶ watch hub
//! peers ─────Peer─────▶ │ LogMachine │                 │ Applier │ ─▶ front ends
//! disk ──────Disk─────▶ └────────────┘ ◀───LogEvent─── └─────────┘
//! ```

use crate::storage_policy::StoragePolicy;
use crate::{
    Passage, PeerMessage, RemoteAnswers, Reply, Request, RequestError, RequestId, StateAtCut,
};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, Monotonic, NodeId, Term};
use cluster::{GroupTable, MemberTable};
use consensus::{Entry, Membership, Role, SnapshotRead};
use std::collections::{BTreeMap, BTreeSet};
use store::{Allowance, Kind, Parcel, SessionId, Shortage};
use wal::DiskCompletion;

/// Input of the log machine.
#[derive(Clone, Debug)]
pub enum LogEvent {
    /// A front end sent a request.
    Request(Request),
    /// A message of a peer arrived.
    Peer {
        /// The sender, as authenticated by the handshake.
        from: NodeId,
        message: PeerMessage,
    },
    /// The connection to a peer is up.
    Connected(NodeId),
    /// The connection to a peer closed.
    Disconnected(NodeId),
    /// A disk operation of the log completed.
    Disk(DiskCompletion),
    /// Free disk space fell below the reserve, or rose above it again.
    ShortOfSpace(Shortage),
    /// Replaces the storage policies of all groups.
    StoragePolicies(BTreeMap<GroupId, StoragePolicy>),
    /// The host has measured the disk. Before it first does, this node adds no non-voting copy.
    CopyRoom(crate::CopyRoom),
    /// From the applier: entries were applied.
    Applied {
        group: GroupId,
        /// The last entry applied.
        index: LogIndex,
        /// Weight of the entries applied.
        weight: usize,
        /// Sequence numbers of this node's requests that now have an outcome.
        answered: Vec<u64>,
        /// Chain hashes at the indexes that are compared between members.
        hashes: Vec<(LogIndex, u64)>,
        /// The feature level whose rules the next entries are applied by.
        rules: u32,
        /// Events from the state machine to the group's `LeaderSide`, if there is any.
        told: Option<Parcel>,
    },
    /// From the applier: a session of this node was opened, or a request was refused because its
    /// session has expired.
    Session {
        group: GroupId,
        session: SessionId,
        /// False if the session has expired.
        open: bool,
    },
    /// From the applier: the consistent core does not register this node again, since it was
    /// removed. A group may still need it.
    RefusedAsRemoved,
    /// From the applier: outcomes for members without a copy of the group.
    Answered { group: GroupId, answers: RemoteAnswers },
    /// From the applier, at the leader of `term`: what to log for the requests of a `Decide`.
    Decided { group: GroupId, term: Term, decisions: Vec<Bytes> },
    /// From the applier: the answer to `ApplierEvent::Inspect`.
    Inspected { group: GroupId, request: RequestId, at: Box<StateAtCut> },
    /// From the applier: the group's state is given up.
    GivenUp { group: GroupId },
    /// From the applier: the state up to here is durable in the engine.
    Flushed {
        group: GroupId,
        /// The log is no longer needed up to here for a restart.
        position: LogPosition,
    },
    /// From the applier: a chunk of a snapshot for a lagging peer.
    SnapshotRead {
        group: GroupId,
        /// The member that needs the snapshot.
        peer: NodeId,
        read: SnapshotRead,
    },
    /// From the applier: a chunk of a snapshot was written. With `done`, the snapshot is now the
    /// live state.
    SnapshotWritten {
        group: GroupId,
        position: LogPosition,
        /// The members at that position.
        membership: Membership,
        chunk: u64,
        done: bool,
    },
    /// From the applier: a chunk of a snapshot is invalid, so the transfer must start over.
    SnapshotRefused {
        group: GroupId,
        /// Position that the snapshot is of.
        position: LogPosition,
        chunk: u64,
    },
    /// From the applier: the disk has no room for the snapshot beside the state that this member
    /// has. The chunk was not written.
    SnapshotTooLarge {
        group: GroupId,
        /// Position that the snapshot is of.
        position: LogPosition,
        chunk: u64,
    },
    /// A peer refused the connection because this member was removed from the cluster.
    Removed,
    /// From the applier: the member table changed, in its members or in a member's record.
    MemberTable(MemberTable),
    /// From the applier: the latest start of each member, by its number, as far as this node has
    /// applied the consistent core. Every start opens a session there.
    LatestStarts(BTreeMap<NodeId, u64>),
    /// From the host: in available databases, a quorum of the members has everything that a quorum
    /// had. So the members can change once more. Without such databases, this is never said.
    AvailableSettled {
        /// The last change of the member table that it followed.
        changed_at: LogIndex,
        /// The voters that had started.
        voters: BTreeSet<NodeId>,
    },
    /// From the host: this node's copy of the available databases is damaged. It holds up no change
    /// of members, since there may be no other copy to wait for.
    AvailableDamaged,
    /// From the applier: the groups that were created while the cluster ran.
    GroupTable {
        table: GroupTable,
        /// Whether the table is durable on this node. Only then may the node host new groups.
        durable: bool,
    },
    /// From the applier: the consistent core applied a change of members or groups that this node
    /// requested. The request is answered once every group has adopted the change.
    MembershipApplied {
        request: RequestId,
        /// Sequence number of the request in this node's session.
        sequence: u64,
        answer: Parcel,
    },
    /// From the applier: whether writes are rejected from now on (`cluster::WriteFence`).
    Fenced(bool),
    /// From the applier: the feature levels of the cluster, from the consistent core.
    FeatureLevel {
        /// Members may write formats and commands up to this level.
        level: u32,
        /// The highest level that every member supports; at least `level`.
        possible: u32,
    },
}

/// Output of the log machine.
#[derive(Clone, Debug)]
pub enum LogEffect {
    /// Send a message to a peer. Drop it if there is no connection or the queue is full.
    Send {
        /// The receiving member.
        to: NodeId,
        message: PeerMessage,
    },
    /// Pass an event to the applier, in order.
    Applier(ApplierEvent),
    /// A request ended; unknown ids are ignored.
    Reply {
        /// As in [`Request::id`].
        request: RequestId,
        result: Result<Reply, RequestError>,
    },
    /// Role, term or leader of a group changed.
    RoleChanged {
        group: GroupId,
        /// The new role of this node.
        role: Role,
        term: Term,
        /// The leader, which may be this node.
        leader: Option<NodeId>,
    },
    /// Readers of the group find its state at one of these members, the best one first. `None`: at
    /// this node. The host does this before it passes on later replies. After a start, each founded
    /// group gets one. Until then, the host refuses reads of groups whose applied index is 0.
    ReadAt { group: GroupId, members: Option<Vec<NodeId>> },
    /// Readers of a group without a copy here have to see at least this index from now on.
    ReadFrom { group: GroupId, index: LogIndex },
    /// The group went on with an older copy: readers need not see what they had to see before.
    Reread { group: GroupId },
    /// The set of peers changed, or their addresses did.
    Peers {
        /// The peers to be connected to, and no others.
        members: Vec<NodeId>,
        /// Whether the members of every group are known and committed. The host may then tell a
        /// removed member that it was removed.
        settled: bool,
    },
    /// This member was removed from the cluster. The host records this in the data directory and
    /// stops the node. The text is the message for the operator.
    Removed(String),
    /// A fatal error: the host must stop the node. The text says why and what to do.
    Fatal(String),
}

/// Input of the applier.
#[derive(Clone, Debug)]
pub enum ApplierEvent {
    /// The node begins to host a new group.
    Open {
        group: GroupId,
        /// The kind of its state machine.
        kind: Kind,
        /// The members before any entry names others.
        membership: Membership,
    },
    /// Delete the group's state, since this node keeps no copy of it any more.
    GiveUp { group: GroupId },
    /// Apply these committed entries.
    Apply {
        group: GroupId,
        /// Without gaps, following those of the event before.
        entries: Vec<Entry>,
    },
    /// Describe the state after the entries so far, for a cut.
    Inspect { group: GroupId, request: RequestId },
    /// This node leads in `term` and has applied everything before it: decide these requests.
    Decide {
        group: GroupId,
        term: Term,
        now: Monotonic,
        /// Encoded envelopes, in the order in which they are to be logged.
        requests: Vec<Bytes>,
        allowance: Allowance,
    },
    /// A request of this node was proposed: answer it when its entry is applied.
    Expect {
        group: GroupId,
        session: SessionId,
        /// Number within the session.
        sequence: u64,
        /// `None` for a request of the core itself, which gets no reply.
        request: Option<RequestId>,
        /// When the log machine accepted the request.
        admitted: Monotonic,
    },
    /// The caller of this request no longer waits for a reply.
    Forget {
        group: GroupId,
        session: SessionId,
        /// Number within the session.
        sequence: u64,
    },
    /// Answer `ReadReady` once `index` is applied.
    AwaitApplied {
        /// Reads that one round of the leader confirmed together.
        requests: Vec<RequestId>,
        group: GroupId,
        index: LogIndex,
    },
    /// The caller of a read has stopped waiting and has already been answered.
    ForgetRead {
        group: GroupId,
        /// The index that the read waits for.
        index: LogIndex,
        request: RequestId,
    },
    /// See `consensus::Effect::ReadSnapshot`.
    ReadSnapshot {
        group: GroupId,
        peer: NodeId,
        /// Position of the snapshot in progress; `None` to begin one.
        position: Option<LogPosition>,
        /// Number of the requested chunk.
        chunk: u64,
    },
    /// Close the snapshot that was open for a member, since it is no longer needed.
    CloseSnapshot {
        group: GroupId,
        /// The member that the snapshot was opened for.
        peer: NodeId,
    },
    /// See `consensus::Effect::WriteSnapshot`.
    WriteSnapshot {
        group: GroupId,
        position: LogPosition,
        chunk: u64,
        /// Opaque.
        data: Bytes,
        done: bool,
    },
    /// Space is short, or the log takes too much of it: flush the engine soon. Then the log can be
    /// cut, and the engine can free the space of deleted data.
    FlushSoon,
    /// The engine finished the flush that `ApplierEffect::Flush` requested.
    Flushed,
    /// The queue is empty: do a bounded step of background work (compaction, old generations).
    Idle,
}

impl ApplierEvent {
    /// The group that the event is for. `None` if it goes to every applier of the node.
    #[must_use]
    pub fn group(&self) -> Option<GroupId> {
        match self {
            ApplierEvent::Open { group, .. }
            | ApplierEvent::GiveUp { group }
            | ApplierEvent::Apply { group, .. }
            | ApplierEvent::Inspect { group, .. }
            | ApplierEvent::Decide { group, .. }
            | ApplierEvent::Expect { group, .. }
            | ApplierEvent::Forget { group, .. }
            | ApplierEvent::AwaitApplied { group, .. }
            | ApplierEvent::ForgetRead { group, .. }
            | ApplierEvent::ReadSnapshot { group, .. }
            | ApplierEvent::CloseSnapshot { group, .. }
            | ApplierEvent::WriteSnapshot { group, .. } => Some(*group),
            ApplierEvent::FlushSoon | ApplierEvent::Flushed | ApplierEvent::Idle => None,
        }
    }
}

/// Output of the applier.
#[derive(Clone, Debug)]
pub enum ApplierEffect {
    /// Pass an event to the log machine, in order.
    Log(LogEvent),
    /// A request ended; unknown ids are ignored.
    Reply {
        /// As in [`Request::id`].
        request: RequestId,
        result: Result<Reply, RequestError>,
        /// For a write that was answered by its entry: the data to time its stages.
        passage: Option<Passage>,
    },
    /// Events from a state machine to the host, in order. The host handles the events of a batch of
    /// effects before it sends any reply of that batch.
    Told {
        group: GroupId,
        /// Its type depends on the kind of the group.
        event: Parcel,
    },
    /// Flush the engine on another thread, then pass in `ApplierEvent::Flushed`.
    Flush,
    /// There is background work: pass in `ApplierEvent::Idle` when the queue is empty.
    WantsIdle,
    /// A fatal error: the host must stop the node. The text says why and what to do.
    Fatal(String),
}
