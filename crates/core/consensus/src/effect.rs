//! Effects: the output of the consensus machine.
//!
//! The host carries effects out in order. It reports completions with `handle_*` calls, which may
//! come later and in any order. After a crash they may never come.

use crate::{Entry, Membership, Message, Role};
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;
use clocks::{LogIndex, LogPosition, NodeId, Term};

/// Identifies one [`Persist`]. Each has a greater token than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PersistToken(pub u64);

/// Identifies a read-index request. The host chooses it; it must be unique within the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReadToken(pub u64);

/// The durable state besides the entries: Raft's term and vote (Raft, figure 2), and where the log
/// begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// Latest term seen.
    pub term: Term,
    /// The candidate that this node voted for in that term.
    pub voted_for: Option<NodeId>,
    /// The log begins after this position. The state machine contains everything before.
    pub log_start: LogPosition,
    /// The membership in force at `log_start`.
    pub membership: Membership,
    /// The host sets and syncs this flag when it finds that corruption destroyed part of the log.
    /// The member then neither votes nor counts for commits. The machine clears the flag once the
    /// member holds a committed entry that a leader appended after hearing of the loss.
    pub damaged: bool,
}

/// One write to the log. The host writes `reset` first, then `hard_state`, then `entries`.
///
/// After a crash, a prefix of this order may be on disk. So no entry is ever there without the
/// hard state that it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Persist {
    /// The host passes it to `handle_persisted` once everything is durable.
    pub token: PersistToken,
    /// Set when it changed.
    pub hard_state: Option<Box<HardState>>,
    /// They replace everything in the log from the first entry's index on. Empty: no change.
    pub entries: Vec<Entry>,
    /// Set when a snapshot replaced the whole log: the host first drops every entry.
    pub reset: Option<LogPosition>,
}

/// One action for the host, or an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send this message now. It may get lost. Everything that it relies on is already durable.
    Send(Message),
    /// Write to the log, sync, then call `handle_persisted`.
    Persist(Persist),
    /// The high-water mark moved to this index: `next_committed` returns more entries.
    Committed(LogIndex),
    /// The read with this token may be served once `index` is applied.
    ReadReady {
        /// As given to `Raft::read_index`.
        token: ReadToken,
        /// The state machine must have applied at least this index.
        index: LogIndex,
    },
    /// This member stopped leading before it could confirm the read. Ask the new leader.
    ReadRefused {
        /// As given to `Raft::read_index`.
        token: ReadToken,
    },
    /// Read entries for `peer` from this member's log, since they are no longer in memory. Answer
    /// with `handle_log_read`.
    ReadLog {
        /// The follower that is behind.
        peer: NodeId,
        /// The first index to read.
        from: LogIndex,
        /// Bound on the sum of the entries' weights. The first entry is returned in any case.
        max_bytes: usize,
    },
    /// Read a chunk of a snapshot for `peer`, which needs entries that the log no longer holds.
    /// Answer with `handle_snapshot_read`.
    ///
    /// The host continues the snapshot that is open for this peer, if that can still give `chunk`.
    /// Otherwise it opens a new one, at any applied position from `log_start` on.
    ReadSnapshot {
        /// The follower that gets the snapshot.
        peer: NodeId,
        /// Position of the snapshot in progress; `None` to begin one.
        position: Option<LogPosition>,
        /// Number of the requested chunk, from 0.
        chunk: u64,
    },
    /// Write this chunk of a snapshot beside the live state, then call `handle_snapshot_written`.
    /// Chunk 0 discards every unfinished snapshot.
    WriteSnapshot {
        /// The last entry that the snapshot includes.
        position: LogPosition,
        /// The members at that position. They become part of the live state.
        membership: Box<Membership>,
        /// Number of the chunk.
        chunk: u64,
        /// Opaque to consensus.
        data: Bytes,
        /// Whether this is the last chunk. If so, the host durably makes the snapshot the live
        /// state before it answers.
        done: bool,
    },
    /// The leader's log contradicts an entry that this member knows to be committed. A defect or
    /// lost disks have broken safety. The host stops the group and reports it; the machine changed
    /// nothing.
    Contradicted {
        /// The committed entry that the leader contradicts.
        index: LogIndex,
    },
    /// The disk lost entries that this member had acknowledged, without a sign of damage: it was
    /// set back to an older copy, or lied about a sync. The member recovers as a damaged one.
    Forgot {
        /// The last entry that the member still has.
        last: LogIndex,
    },
    /// Role, term or known leader changed.
    RoleChanged {
        /// The new role of this member.
        role: Role,
        /// The term that this member is in now.
        term: Term,
        /// The leader, which may be this member.
        leader: Option<NodeId>,
    },
    /// The membership in force changed: an entry with a new one was appended, or truncated.
    MembershipChanged(Box<Membership>),
}
