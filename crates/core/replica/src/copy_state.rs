//! Copy State: what a node knows of a founded group beyond its own log, which it may not have.
//!
//! A node without a copy of a group still serves the group's clients. It sends writes to the leader
//! and hears their outcomes from the voters. Its readers use the copy of another member.

use crate::copy_lag::CopyLag;
use crate::remote_answer::RemoteAnswer;
use clocks::{LogIndex, LogPosition, NodeId, Term};
use consensus::{HardState, Membership};
use std::collections::BTreeMap;

/// The members of a group, as its leader told a node without a copy, or with a non-voting one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupUpdate {
    /// The leader's high-water mark.
    pub(crate) committed: LogIndex,
    /// Committed and not joint.
    pub(crate) membership: Membership,
}

#[derive(Default)]
pub(crate) struct CopyState {
    /// Set while this node gives up its copy: what it keeps.
    pub(crate) leaving: Option<HardState>,
    /// The last update. It counts while this node is no member, or a non-voting copy that is
    /// behind.
    pub(crate) update: Option<GroupUpdate>,
    /// The members whose state readers use, as the host was told. `None`: this node's own.
    pub(crate) read_at: Option<Vec<NodeId>>,
    /// Whether the host was told at all since the start.
    pub(crate) is_host_told: bool,
    /// Readers must see at least this index, wherever they read.
    pub(crate) seen: LogIndex,
    /// The term in which that was noticed.
    pub(crate) seen_in: Term,
    pub(crate) lag: CopyLag,
    /// Outcomes that came while this node still relied on its own copy.
    pub(crate) heard: BTreeMap<u64, RemoteAnswer>,
    /// At a voter: the last outcomes that it sent to each node without a copy, by session and
    /// number.
    pub(crate) sent: BTreeMap<NodeId, BTreeMap<(u64, u64), RemoteAnswer>>,
    /// At the leader: the membership that nodes without a copy were told last, and the term.
    pub(crate) told: Option<(Term, LogPosition)>,
}
