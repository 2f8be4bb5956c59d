//! The input of a node core at its start: the settings, and the state found on disk.

use crate::ReplicaLimits;
use clocks::{ClockBound, GroupId, NodeId, Term};
use cluster::{GroupTable, Member, MemberTable};
use consensus::Applied;
use std::collections::BTreeMap;
use std::time::Duration;
use store::{Kind, StoreLimits};
use wal::WalConfig;

/// Settings of one node core. `groups` and the timings must be equal on every member, and
/// `initial_voters` on every founding member.
#[derive(Clone, Debug)]
pub struct CoreConfig {
    pub node: NodeId,
    /// The groups that exist from the first start on, and the kind of each state machine.
    pub groups: Vec<(GroupId, Kind)>,
    /// The kinds of groups that can be created while the cluster runs.
    pub kinds: Vec<Kind>,
    pub copies: CopySettings,
    /// The voters before any change of membership. Empty at a node that joins an existing cluster:
    /// it learns the members from the leader.
    pub initial_voters: Vec<NodeId>,
    /// The ids and peer addresses of the initial voters, from the settings. The member table uses
    /// them for members that have never started.
    pub founders: Vec<Member>,
    /// The nodes that a joining node connects to until it knows the members.
    pub contacts: Vec<NodeId>,
    /// The record of this node in the consistent core.
    pub member: Member,
    pub heartbeat_interval: Duration,
    /// How long a follower waits for a heartbeat before it campaigns. Each wait is longer by a
    /// random part of up to a quarter. A candidate whose election stays undecided tries again
    /// after one to two timeouts.
    pub election_timeout: Duration,
    /// Length of the leader's lease. Zero: the leader confirms every read with a heartbeat round.
    pub lease: Duration,
    /// The longest lease in the settings of any member.
    pub longest_lease: Duration,
    /// Whether a leader without connections to a majority stops answering reads at once.
    pub ends_lease_with_connections: bool,
    /// How far the rates of two monotonic clocks may differ.
    pub clock_bound: ClockBound,
    /// Limits of replication to one member.
    pub window: ReplicationWindow,
    pub wal: WalConfig,
    pub store: StoreLimits,
    pub limits: ReplicaLimits,
    /// The highest feature level that this build supports.
    pub feature_level: u32,
    /// Groups that begin with the state of an older cluster begin in this term, or in a later one.
    /// Clients may know terms of that cluster that its state does not show, and ignore earlier
    /// ones. It may differ between members. Zero: they go on with the terms of that state.
    pub first_inherited_term: Term,
}

/// Which groups have non-voting copies. The default: none.
#[derive(Clone, Debug, Default)]
pub struct CopySettings {
    /// The numbers of the kinds whose first group has them. Equal on every member.
    pub kinds: Vec<u8>,
    /// Whether this node keeps such copies.
    pub keeps: bool,
}

/// The feature level that every released build supports.
pub const FIRST_FEATURE_LEVEL: u32 = 2;

/// The state of the state machines when a process starts. The log machine continues from there.
#[derive(Clone, Debug, Default)]
pub struct AppliedState {
    /// Applied position and membership of every group.
    pub groups: BTreeMap<GroupId, Applied>,
    /// The cluster's feature level: members write no newer formats or commands.
    pub feature_level: u32,
    /// For each group, the feature level whose rules its state machine follows.
    pub rules: BTreeMap<GroupId, u32>,
    /// The members that every group must have. `None` before the first change of membership.
    pub member_table: Option<MemberTable>,
    /// The groups that were created while the cluster ran.
    pub group_table: GroupTable,
    /// See [`crate::LogEvent::Fenced`].
    pub is_fenced: bool,
    /// See [`crate::LogEvent::LatestStarts`].
    pub latest_starts: BTreeMap<NodeId, u64>,
}

impl AppliedState {
    /// Adds the state of another applier of the same node.
    pub fn merge(&mut self, other: AppliedState) {
        self.groups.extend(other.groups);
        self.rules.extend(other.rules);
        self.feature_level = self.feature_level.max(other.feature_level);
        self.group_table.extend(other.group_table);
        self.member_table = self.member_table.take().or(other.member_table);
        self.is_fenced |= other.is_fenced;
        self.latest_starts.extend(other.latest_starts);
    }
}

/// How much may be in flight to one member, and how much memory a group uses for entries.
#[derive(Clone, Copy, Debug)]
pub struct ReplicationWindow {
    /// Bytes of entries in one message.
    pub append_bytes: usize,
    /// Entries in one message.
    pub append_entries: usize,
    /// Unanswered messages to one member.
    pub inflight_messages: usize,
    /// Bytes of entries in unanswered messages to one member.
    pub inflight_bytes: usize,
    /// Bytes of recent entries kept in memory per group.
    pub cache_bytes: usize,
    /// Bytes of uncommitted entries that a leader accepts before it refuses more.
    pub uncommitted_bytes: usize,
}

impl Default for ReplicationWindow {
    fn default() -> ReplicationWindow {
        ReplicationWindow {
            append_bytes: 1 << 20,
            append_entries: 4096,
            inflight_messages: 256,
            inflight_bytes: 16 << 20,
            cache_bytes: 64 << 20,
            uncommitted_bytes: 64 << 20,
        }
    }
}
