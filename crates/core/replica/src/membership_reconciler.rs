//! Membership Reconciler: brings the membership of every group in line with the member table and
//! the placements of the consistent core.
//!
//! Used by Kubernetes (controllers), CockroachDB (the replicate queue) and TiKV's placement driver.
//! The leader of each group compares its membership with the table and changes it step by step. A
//! new voter first receives the log as a learner and votes once it has caught up. So a new member
//! that never starts does not endanger the majority.
//!
//! Invariant: a group never goes back to an older table. After its election, a leader first makes a
//! linearizable read of the consistent core. So its table contains every change that an earlier
//! leader of the group has adopted.
//!
//! Not here: deciding who is a member (`cluster`), the change of one group's membership
//! (`consensus`), the log machine's part (`log_machine::membership`).

use crate::placement::table_of;
use crate::{Reply, RequestId};
use clocks::{GroupId, LogIndex, Monotonic, NodeId, Term};
use cluster::{GroupTable, MemberTable, MembershipCommand};
use consensus::{Membership, MembershipChange, PeerProgress, ProgressState, TERMS_SKIPPED};
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use store::Kind;

/// A new voter may vote once its log is at most this many entries behind the leader's.
const CAUGHT_UP_ENTRIES: u64 = 1000;
/// Percentage of the leader's log that a learner must have to be promoted (etcd's `readyPercent`).
const IN_SYNC_PERCENT: u64 = 90;
/// Most changes that may wait for the groups to adopt them, and most transfers of leadership that
/// may wait.
pub(crate) const WAITING_MAX: usize = 64;

/// A change that this node requested and the consistent core applied. It is answered once every
/// group has adopted it.
pub(crate) struct Adoption {
    pub(crate) request: RequestId,
    pub(crate) deadline: Monotonic,
    pub(crate) change: Adopted,
    pub(crate) reply: Reply,
    /// For each group, the index that this node must have committed before the group's membership
    /// counts as current.
    pub(crate) known_at: BTreeMap<GroupId, LogIndex>,
}

/// What the groups must adopt.
pub(crate) enum Adopted {
    /// A change of the members of all groups.
    Change(MembershipCommand),
    /// New groups: each must commit an entry.
    Groups(Vec<GroupId>),
}

/// A requested transfer of leadership that is not complete yet.
pub(crate) struct HandOver {
    pub(crate) request: RequestId,
    pub(crate) deadline: Monotonic,
    pub(crate) to: Option<NodeId>,
    pub(crate) groups: Vec<GroupId>,
}

/// The purpose of a linearizable read by the core itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OwnRead {
    /// The leader of a group needs the newest member table.
    Table { group: GroupId, term: Term },
    /// A change waits until this group has adopted it.
    Adoption { request: RequestId, group: GroupId },
    /// This node needs the members of a group, now that so many were removed from the cluster.
    Removals { group: GroupId, removed: usize },
}

/// How far the read of a group after a removal has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemovalRead {
    Asked,
    /// This node has yet to learn that the index is committed.
    Awaits {
        index: LogIndex,
        /// The group's term at the answer.
        term: Term,
    },
    Done,
}

impl RemovalRead {
    /// The state of the read, given what this node knows of the group now. `None`: read again. A
    /// group that was revived from an older copy may never reach the index.
    pub(crate) fn advanced(self, committed: LogIndex, now: Term) -> Option<RemovalRead> {
        match self {
            RemovalRead::Awaits { term, .. } if now.0 >= term.0 + TERMS_SKIPPED => None,
            RemovalRead::Awaits { index, .. } if index <= committed => Some(RemovalRead::Done),
            unchanged => Some(unchanged),
        }
    }
}

/// What the host has said about a quorum of the available databases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum AvailableQuorum {
    /// Nothing since this process started.
    #[default]
    Unknown,
    /// See `LogEvent::AvailableDamaged`.
    Damaged,
    /// See `LogEvent::AvailableSettled`.
    Settled { changed_at: LogIndex, voters: BTreeSet<NodeId> },
}

/// A report from the leader of a group: the learners that hold nearly the whole log.
pub(crate) struct SyncReport {
    pub(crate) from: NodeId,
    pub(crate) term: Term,
    pub(crate) at: Monotonic,
    pub(crate) learners: BTreeSet<NodeId>,
}

/// A member that is to lead a group in place of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Successor {
    pub(crate) member: NodeId,
    /// This node is drained.
    pub(crate) is_urgent: bool,
    /// When the leadership is offered next.
    pub(crate) offer_at: Monotonic,
}

/// The changes of membership in progress, as this node knows them.
#[derive(Default)]
pub(crate) struct MembershipReconciler {
    /// `None` before the first change.
    pub(crate) table: Option<MemberTable>,
    /// The groups that were created while the cluster ran. This node may not host all of them yet.
    pub(crate) groups: GroupTable,
    /// The members that the placed groups must have.
    pub(crate) placed: BTreeMap<GroupId, MemberTable>,
    /// The kinds of groups that say which protocols their leaders have to serve.
    known_kinds: Vec<Kind>,
    /// The feature level of the cluster.
    feature_level: u32,
    /// For each kind of group: the member table, in which members that do not serve its protocol
    /// count as drained.
    by_kind: BTreeMap<u8, MemberTable>,
    /// Groups without a leader, and since when.
    pub(crate) leaderless: BTreeMap<GroupId, Monotonic>,
    /// Those that have been without one for long.
    pub(crate) lost: BTreeSet<GroupId>,
    /// For groups that this node leads and another member is to lead.
    pub(crate) successors: BTreeMap<GroupId, Successor>,
    /// For each group that this node leads: the term, and the index of the consistent core that
    /// must be applied before the table is new enough. `None` until the read has its index.
    pub(crate) table_known: BTreeMap<GroupId, (Term, Option<LogIndex>)>,
    /// Term and index of the last change that this node proposed to the consistent core.
    pub(crate) proposed: Option<(Term, LogIndex)>,
    /// The term in which this node last proposed to create the member table.
    pub(crate) founding: Option<Term>,
    /// Groups that this node tried to hand over because it will not be a voter, with the term.
    pub(crate) resigning: BTreeMap<GroupId, Term>,
    /// The reads of groups since the last removal.
    pub(crate) removal_reads: BTreeMap<GroupId, RemovalRead>,
    pub(crate) adoptions: Vec<Adoption>,
    pub(crate) hand_overs: Vec<HandOver>,
    pub(crate) reports: BTreeMap<GroupId, SyncReport>,
    pub(crate) available: AvailableQuorum,
}

impl MembershipReconciler {
    pub(crate) fn new(
        table: Option<MemberTable>,
        groups: GroupTable,
        kinds: &[Kind],
        feature_level: u32,
    ) -> MembershipReconciler {
        let known_kinds = kinds.to_vec();
        let mut reconciler = MembershipReconciler {
            table,
            groups,
            known_kinds,
            feature_level,
            ..Default::default()
        };
        reconciler.place();
        reconciler
    }

    /// How many members were ever removed.
    pub(crate) fn removed_count(&self) -> usize {
        self.table.as_ref().map_or(0, |table| table.removed.len())
    }

    /// The cluster may speak another feature level now.
    pub(crate) fn speaks(&mut self, feature_level: u32) {
        if std::mem::replace(&mut self.feature_level, feature_level) != feature_level {
            self.place();
        }
    }

    /// Call it after each change of the member table or the group table.
    pub(crate) fn place(&mut self) {
        let Some(table) = &self.table else { return };
        let placed = self.groups.values().filter(|group| !group.placement.is_empty());
        self.placed = placed.map(|group| (group.id, table_of(group, table))).collect();
        let kinds: BTreeSet<u8> = self.groups.values().map(|group| group.kind).collect();
        let face = |code: u8| {
            let kind = self.known_kinds.iter().find(|kind| kind.code() == code);
            kind.and_then(|kind| kind.face(self.feature_level))
        };
        let of_kind = |kind: u8| (kind, for_face(table, face(kind)));
        self.by_kind = kinds.into_iter().map(of_kind).collect();
    }

    /// The kinds of the founded groups, each with the members that can lead them.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = (u8, &MemberTable)> {
        self.by_kind.iter().map(|(kind, table)| (*kind, table))
    }

    /// Which members can lead a group: those that are not drained. `None` before the member table
    /// exists.
    pub(crate) fn leaders_of(&self, group: GroupId) -> Option<&MemberTable> {
        let kind = self.groups.get(&group).map(|group| group.kind);
        kind.and_then(|kind| self.by_kind.get(&kind)).or(self.table.as_ref())
    }

    /// The members that a group must have. `None` before the member table exists.
    pub(crate) fn table_for(&self, group: GroupId) -> Option<&MemberTable> {
        self.placed.get(&group).or(self.table.as_ref())
    }

    /// Whether the available databases allow this change. Two changes one after the other could
    /// leave two quorums without a common member, unless a quorum has caught up in between.
    pub(crate) fn allows_available(&self, change: &MembershipCommand) -> bool {
        let Some(table) = &self.table else { return true };
        let never_counted = matches!(change, MembershipCommand::Remove { id }
            if !table.started.contains(id) || !table.voters.contains(id));
        let is_settled = match &self.available {
            AvailableQuorum::Unknown => !table.has_available_databases,
            AvailableQuorum::Damaged => true,
            AvailableQuorum::Settled { changed_at, voters } => {
                *changed_at == table.changed_at && *voters == table.voters
            }
        };
        never_counted || is_settled
    }

    /// Whether the member table of this node lists the member as removed.
    pub(crate) fn is_removed(&self, member: NodeId) -> bool {
        self.table.as_ref().is_some_and(|table| table.removed.contains(&member))
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        let adoptions = self.adoptions.iter().map(|adoption| adoption.deadline);
        let hand_overs = self.hand_overs.iter().map(|hand_over| hand_over.deadline);
        adoptions.chain(hand_overs).min()
    }
}

/// The member table, in which members that do not serve a protocol count as drained. If none does,
/// it makes no difference.
fn for_face(table: &MemberTable, face: Option<&str>) -> MemberTable {
    let mut table = table.clone();
    let Some(face) = face else { return table };
    let serves = |id: &NodeId| table.faces.get(id).is_some_and(|faces| faces.contains(face));
    if table.voters.iter().any(serves) {
        let others: Vec<NodeId> = table.voters.iter().copied().filter(|id| !serves(id)).collect();
        table.drained.extend(others);
    }
    table
}

/// Whether a group's membership is equal to the table.
pub(crate) fn equals(table: &MemberTable, membership: &Membership) -> bool {
    !membership.is_joint()
        && membership.voters == table.voters
        && membership.learners == table.learners
}

/// Whether a group has adopted the table. New voters may still be learners until they catch up. As
/// many of those before them vote until then, and so do some if the table has too few voters.
pub(crate) fn adopts(table: &MemberTable, membership: &Membership) -> bool {
    let members: BTreeSet<NodeId> = table.voters.union(&table.learners).copied().collect();
    let staying: BTreeSet<NodeId> = membership.voters.difference(&table.voters).copied().collect();
    let lacking = table.voters.difference(&membership.voters).count()
        + table.replication_factor.voters().saturating_sub(table.voters.len());
    !membership.is_joint()
        && staying.is_disjoint(&table.removed)
        && staying.len() <= lacking
        && membership.members() == members.union(&staying).copied().collect()
}

/// Whether a group has adopted the table, but for removed members that still vote. It needs their
/// votes while one of its other voters is down.
pub(crate) fn adopts_but_for_removed(table: &MemberTable, membership: &Membership) -> bool {
    let voters = membership.voters.difference(&table.removed).copied().collect();
    adopts(table, &Membership { voters, ..membership.clone() })
}

/// As much of the next step as the group can commit; `None` if there is none.
pub(crate) fn possible_step(
    table: &MemberTable,
    membership: &Membership,
    caught_up: impl Fn(NodeId) -> bool,
) -> Option<MembershipChange> {
    let change = next_step(table, membership, &caught_up);
    if change.voters == membership.voters {
        return (change.learners != membership.learners).then_some(change);
    }
    // Without a majority of the new voters that has the log, commits would wait for one.
    if change.voters.iter().filter(|voter| caught_up(**voter)).count() > change.voters.len() / 2 {
        return Some(change);
    }
    // New members get the log meanwhile, and then make that majority.
    let learners = change.learners.difference(&membership.voters).copied().collect();
    let waiting = MembershipChange { voters: membership.voters.clone(), learners };
    (!waiting.learners.is_subset(&membership.learners)).then_some(waiting)
}

/// The next change that brings a group with this membership closer to the table.
fn next_step(
    table: &MemberTable,
    membership: &Membership,
    caught_up: impl Fn(NodeId) -> bool,
) -> MembershipChange {
    let votes = |id: &NodeId| membership.voters.contains(id) || caught_up(*id);
    let mut voters: BTreeSet<NodeId> =
        table.voters.iter().copied().filter(|id| votes(id)).collect();
    let lacking = table.voters.len().max(table.replication_factor.voters()) - voters.len();
    if lacking > 0 && !planted(Bug::VotesGivenUp) {
        // Others go on voting until the new voters can, or until new ones are chosen in the place
        // of those that were removed. Those that keep up are the better ones.
        let others = membership.voters.difference(&table.voters).copied();
        let mut others: Vec<NodeId> = others.filter(|id| !table.removed.contains(id)).collect();
        others.sort_by_key(|id| !caught_up(*id));
        voters.extend(others.into_iter().take(lacking));
    }
    if voters.is_empty() {
        // None of the remaining members can vote yet, so the old voters stay for now.
        voters.clone_from(&membership.voters);
    }
    let members = table.voters.union(&table.learners).copied();
    let learners = members.filter(|id| !voters.contains(id)).collect();
    MembershipChange { voters, learners }
}

/// Whether a membership shows that the change was adopted, or replaced by a later one. The
/// membership must be committed and not joint.
pub(crate) fn shows(
    change: &MembershipCommand,
    table: &MemberTable,
    membership: &Membership,
) -> bool {
    let is_member = |id: &NodeId| table.voters.contains(id) || table.learners.contains(id);
    match change {
        MembershipCommand::Add { id, .. } => {
            !is_member(id) || membership.voters.contains(id) || membership.learners.contains(id)
        }
        MembershipCommand::Promote { id } => {
            !table.voters.contains(id) || membership.voters.contains(id)
        }
        MembershipCommand::Remove { id } => !membership.members().contains(id),
        MembershipCommand::Update { .. }
        | MembershipCommand::Found { .. }
        | MembershipCommand::Refuse { .. } => true,
    }
}

/// Whether the peer has answered this leader within `silence_max`.
pub(crate) fn is_active(peer: &PeerProgress, now: Monotonic, silence_max: Duration) -> bool {
    now.since(peer.heard) <= silence_max
}

/// Whether the peer can become a voter without delaying commits. A damaged member cannot, and a
/// member that has just joined counts as damaged.
pub(crate) fn is_caught_up(peer: &PeerProgress, last: LogIndex) -> bool {
    let held = peer.matched.min(peer.vouched);
    peer.state == ProgressState::Replicate && held + CAUGHT_UP_ENTRIES >= last && held > 0
}

/// Whether the peer has enough of the log to be promoted.
pub(crate) fn is_in_sync(peer: &PeerProgress, last: LogIndex) -> bool {
    let held = peer.matched.min(peer.vouched);
    let (matched, last) = (u128::from(held) * 100, u128::from(last));
    peer.state == ProgressState::Replicate && matched >= last * u128::from(IN_SYNC_PERCENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn table(voters: &[u64], learners: &[u64]) -> MemberTable {
        let (voters, learners) = (nodes(voters), nodes(learners));
        MemberTable { voters, learners, ..MemberTable::default() }
    }

    fn membership(voters: &[u64], learners: &[u64]) -> Membership {
        Membership { voters: nodes(voters), outgoing: nodes(&[]), learners: nodes(learners) }
    }

    fn step(table: &MemberTable, from: &Membership, caught_up: &[u64]) -> Membership {
        let change = next_step(table, from, |id| caught_up.contains(&id.0));
        Membership { voters: change.voters, outgoing: nodes(&[]), learners: change.learners }
    }

    #[test]
    fn a_new_voter_receives_the_log_first_and_votes_once_it_has_caught_up() {
        let (wanted, before) = (table(&[1, 2], &[]), membership(&[1], &[]));
        let added = step(&wanted, &before, &[]);
        assert_eq!(added, membership(&[1], &[2]));
        assert!(adopts(&wanted, &added) && !equals(&wanted, &added));
        assert!(!adopts(&wanted, &before));
        let votes = step(&wanted, &added, &[2]);
        assert_eq!(votes, membership(&[1, 2], &[]));
        assert!(equals(&wanted, &votes));
        assert_eq!(step(&wanted, &votes, &[]), votes, "who falls behind goes on voting");
    }

    #[test]
    fn a_group_is_never_left_without_a_voter_that_knows_its_log() {
        let wanted = MemberTable { removed: nodes(&[1]), ..table(&[2], &[]) };
        let before = membership(&[1], &[2]);
        assert_eq!(step(&wanted, &before, &[]), before);
        assert_eq!(step(&wanted, &before, &[2]), membership(&[2], &[]));
    }

    #[test]
    fn a_group_keeps_its_voters_until_there_are_others() {
        // 4 was to vote in the place of 3, and has been removed.
        let wanted = MemberTable { removed: nodes(&[4]), ..table(&[1, 2], &[]) };
        let before = membership(&[1, 2, 3], &[4]);
        let after = step(&wanted, &before, &[1, 2, 3, 4]);
        assert_eq!(after, membership(&[1, 2, 3], &[]));
        assert!(adopts(&wanted, &after) && !adopts(&wanted, &before));
    }

    #[test]
    fn votes_move_once_the_new_voters_know_the_log() {
        let (wanted, before) = (table(&[1, 4, 5], &[2, 3]), membership(&[1, 2, 3], &[4, 5]));
        assert_eq!(step(&wanted, &before, &[]), before);
        let half = step(&wanted, &before, &[3, 4]);
        assert_eq!(half, membership(&[1, 3, 4], &[2, 5]), "3 keeps up, and 2 does not");
        assert!(adopts(&wanted, &half) && !equals(&wanted, &half));
        assert_eq!(step(&wanted, &half, &[3, 4, 5]), membership(&[1, 4, 5], &[2, 3]));
        assert!(!adopts(&wanted, &membership(&[1, 2, 4, 5], &[3])), "one votes too many");
    }

    #[test]
    fn members_that_do_not_serve_a_protocol_lead_none_of_its_groups() {
        let mut members = table(&[1, 2, 3], &[]);
        let drained = |members: &MemberTable| for_face(members, Some("kafka")).drained;
        assert_eq!(drained(&members), nodes(&[]), "somebody has to lead");
        members.faces.insert(NodeId(1), ["etcd".to_owned()].into());
        members.faces.insert(NodeId(2), ["etcd".to_owned(), "kafka".to_owned()].into());
        assert_eq!(drained(&members), nodes(&[1, 3]));
        assert_eq!(for_face(&members, None), members);
    }

    #[test]
    fn members_of_available_databases_change_one_at_a_time() {
        let mut reconciler = MembershipReconciler::default();
        let started = nodes(&[1, 2, 3]);
        let four = MemberTable { changed_at: 9, started, ..table(&[1, 2, 3, 4], &[]) };
        reconciler.table = Some(four);
        let remove = |id| MembershipCommand::Remove { id: NodeId(id) };
        assert!(reconciler.allows_available(&remove(1)), "there are no such databases");
        reconciler.available =
            AvailableQuorum::Settled { changed_at: 9, voters: nodes(&[1, 2, 3]) };
        assert!(!reconciler.allows_available(&remove(1)), "4 has not started");
        assert!(reconciler.allows_available(&remove(4)), "it never had a vote");
        reconciler.available =
            AvailableQuorum::Settled { changed_at: 9, voters: nodes(&[1, 2, 3, 4]) };
        assert!(reconciler.allows_available(&remove(1)));
        reconciler.available =
            AvailableQuorum::Settled { changed_at: 8, voters: nodes(&[1, 2, 3, 4]) };
        assert!(!reconciler.allows_available(&remove(1)), "that was before the last change");
    }

    #[test]
    fn a_starting_node_allows_no_change_before_it_has_opened_available_databases() {
        let started = nodes(&[1, 2, 3]);
        let table =
            MemberTable { started, has_available_databases: true, ..table(&[1, 2, 3], &[]) };
        let mut reconciler = MembershipReconciler { table: Some(table), ..Default::default() };
        let remove = MembershipCommand::Remove { id: NodeId(1) };
        assert!(!reconciler.allows_available(&remove));
        reconciler.available = AvailableQuorum::Damaged;
        assert!(reconciler.allows_available(&remove), "there may be no copy to wait for");
    }

    #[test]
    fn a_group_that_is_revived_during_a_read_is_read_again() {
        let read = RemovalRead::Awaits { index: 50, term: Term(3) };
        assert_eq!(read.advanced(49, Term(4)), Some(read));
        assert_eq!(read.advanced(50, Term(4)), Some(RemovalRead::Done));
        assert_eq!(read.advanced(20, Term(3 + TERMS_SKIPPED)), None);
    }

    #[test]
    fn a_learner_stays_one_until_the_table_says_otherwise() {
        let wanted = table(&[1], &[2]);
        let group = membership(&[1], &[2]);
        assert_eq!(step(&wanted, &group, &[2]), group);
        assert!(equals(&wanted, &group));
    }

    #[test]
    fn a_joint_membership_adopts_nothing() {
        let wanted = table(&[1, 2], &[]);
        let joint = Membership { outgoing: nodes(&[1]), ..membership(&[1, 2], &[]) };
        assert!(!adopts(&wanted, &joint) && !equals(&wanted, &joint));
    }

    #[test]
    fn in_sync_is_ninety_percent_of_the_log() {
        let peer = PeerProgress {
            node: NodeId(2),
            state: ProgressState::Replicate,
            matched: 90,
            vouched: u64::MAX,
            next: 91,
            inflight_messages: 0,
            inflight_bytes: 0,
            heard: Monotonic(0),
        };
        assert!(is_in_sync(&peer, 100));
        assert!(!is_in_sync(&PeerProgress { matched: 89, ..peer }, 100));
        assert!(!is_in_sync(&PeerProgress { vouched: 89, ..peer }, 100));
        assert!(
            is_caught_up(&peer, 100) && !is_caught_up(&PeerProgress { vouched: 0, ..peer }, 100)
        );
        assert!(!is_in_sync(&PeerProgress { state: ProgressState::Snapshot, ..peer }, 100));
        assert!(is_in_sync(&PeerProgress { matched: u64::MAX, ..peer }, u64::MAX));
    }
}
