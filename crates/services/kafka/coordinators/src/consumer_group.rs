//! One consumer group: its members meet (*join*), one of them shares out the partitions, all are
//! told (*sync*), and they go on until a member comes, leaves or falls silent.
//!
//! Names and rules follow Kafka's group membership protocol. Invariant: a member waits for at most
//! one answer, and every waiting member is answered when the group moves on.

use crate::group_coordinator::{Effect, Ticket};
use crate::group_record::RECORD_BYTES_MAX;
use crate::subscription::wants_the_same;
use bytes::Bytes;
use clocks::Monotonic;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// A new group waits this long for further members, so that those which start together need not
/// share out the partitions again and again.
const GATHERING: Duration = Duration::from_millis(500);
/// Session timeouts that are taken, as in Kafka.
pub(crate) const SESSION_TIMEOUTS: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(1800);
/// Most members of a group.
pub(crate) const MEMBERS_MAX: usize = 10_000;
/// Memory of a member besides its names and protocols, about.
const MEMBER_BYTES: usize = 512;
/// What the names of all members may take of the group's record. The rest is for their partitions.
const NAMES_BYTES_MAX: usize = RECORD_BYTES_MAX / 3;

/// Why a request of a member fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupError {
    UnknownMember,
    IllegalGeneration,
    /// The same for a member with `group.protocol=consumer`, which tries again with its new epoch.
    StaleEpoch,
    /// The member has to join again.
    RebalanceInProgress,
    /// The members have no protocol in common.
    InconsistentProtocol,
    /// The member has to come again under this id.
    MemberIdRequired(String),
    /// Another process has taken over the static member.
    FencedInstance,
    /// The group has too many members, or they need too much memory or too large a record.
    GroupFull,
    InvalidSessionTimeout,
    /// The group has members.
    NotEmpty,
    /// This node does not lead the group's records any more.
    NotCoordinator,
}

/// By what a member is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberName {
    /// Given by the coordinator; empty at first.
    pub id: String,
    /// Of a static member: the name that it has across restarts.
    pub instance: Option<String>,
}

/// A member's request to join.
#[derive(Clone, Debug)]
pub struct Join {
    pub member: MemberName,
    /// The id that the member gets if it has none yet.
    pub fresh_id: String,
    /// The client knows that it may have to come again under the id that it is given.
    pub comes_again: bool,
    pub client_id: String,
    pub host: String,
    pub session_timeout: Duration,
    pub rebalance_timeout: Duration,
    /// For example `consumer`.
    pub protocol_type: String,
    /// What the member supports, the best first, each with its data.
    pub protocols: Vec<(String, Bytes)>,
}

impl Join {
    /// The member only learns its id, and then joins again.
    pub(crate) fn needs_id(&self) -> bool {
        self.member.id.is_empty() && self.comes_again && self.member.instance.is_none()
    }
}

/// A member has joined a generation of the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joined {
    pub member_id: String,
    pub generation: i32,
    pub protocol_type: String,
    pub protocol: String,
    /// The member that shares out the partitions.
    pub leader: String,
    /// For the leader: all members with their data.
    pub members: Vec<(MemberName, Bytes)>,
    /// The leader is a static member that has restarted. It leads on, but does not share out the
    /// partitions again (KIP-814).
    pub skips_assignment: bool,
}

/// Where a group stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It has no members.
    Empty,
    /// Members join.
    Joining,
    /// The leader shares out the partitions.
    Syncing,
    Stable,
}

/// A group as an operator sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    pub phase: Phase,
    pub protocol_type: String,
    pub protocol: String,
    pub members: Vec<MemberDescription>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberDescription {
    pub name: MemberName,
    pub client_id: String,
    pub host: String,
    /// Its data for the group's protocol.
    pub metadata: Bytes,
    pub assignment: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) instance: Option<String>,
    pub(crate) client_id: String,
    pub(crate) host: String,
    pub(crate) session_timeout: Duration,
    pub(crate) rebalance_timeout: Duration,
    pub(crate) protocols: Vec<(String, Bytes)>,
    pub(crate) assignment: Bytes,
    /// Waits for the others to join.
    pub(crate) joining: Option<Ticket>,
    /// Waits for its partitions.
    pub(crate) syncing: Option<Ticket>,
    /// Unless it is heard of before.
    pub(crate) expires: Monotonic,
}

impl Member {
    /// A member that waits for an answer cannot send heartbeats: its connection is busy.
    fn is_waiting(&self) -> bool {
        self.joining.is_some() || self.syncing.is_some()
    }

    /// The request for partitions that is answered now. The wait does not count as silence.
    fn end_sync(&mut self, now: Monotonic) -> Option<Ticket> {
        let ticket = self.syncing.take()?;
        self.expires = now.after(self.session_timeout);
        Some(ticket)
    }

    /// False if the record that the group was loaded from had no room for the subscription.
    pub(crate) fn has_subscription(&self) -> bool {
        self.protocols.iter().any(|(_, data)| !data.is_empty())
    }

    /// Its names with those of its protocols, as the record has them.
    fn names_bytes(&self, id: &str) -> usize {
        let instance = self.instance.as_ref().map_or(0, String::len);
        let protocols = self.protocols.iter().map(|(name, _)| name.len());
        id.len() + instance + self.client_id.len() + self.host.len() + protocols.sum::<usize>()
    }

    /// Memory that it takes, about.
    fn bytes(&self, id: &str) -> usize {
        let subscriptions = self.protocols.iter().map(|(_, data)| data.len());
        self.names_bytes(id) + subscriptions.sum::<usize>() + MEMBER_BYTES
    }

    fn data(&self, protocol: &str) -> Bytes {
        let found = self.protocols.iter().find(|(name, _)| name == protocol);
        found.map_or_else(Bytes::new, |(_, data)| data.clone())
    }
}

#[derive(Debug)]
pub(crate) struct ConsumerGroup {
    pub(crate) phase: Phase,
    pub(crate) generation: i32,
    pub(crate) protocol_type: String,
    pub(crate) protocol: String,
    pub(crate) leader: String,
    pub(crate) members: BTreeMap<String, Member>,
    /// Ids that were given to members which have to come again, and until when.
    pub(crate) promised: BTreeMap<String, Monotonic>,
    /// When the phase ends at the latest.
    pub(crate) phase_ends: Option<Monotonic>,
    /// A group that had no members takes a moment longer.
    is_gathering: bool,
    /// The leader has shared out the partitions, and that is being written down.
    is_shared_out: bool,
    /// Number of the record that was made last.
    pub(crate) edition: u64,
    /// Static members that took over their partitions, and the record that has to be written before
    /// they are told: the next coordinator would not know their new ids.
    taken_over: Vec<(u64, String, Joined)>,
    /// Memory that the members took when one joined last, about.
    pub(crate) bytes: usize,
    /// The part of their names.
    names_bytes: usize,
}

impl ConsumerGroup {
    pub(crate) fn new() -> ConsumerGroup {
        ConsumerGroup {
            phase: Phase::Empty,
            generation: 0,
            protocol_type: String::new(),
            protocol: String::new(),
            leader: String::new(),
            members: BTreeMap::new(),
            promised: BTreeMap::new(),
            phase_ends: None,
            is_gathering: false,
            is_shared_out: false,
            edition: 0,
            taken_over: Vec::new(),
            bytes: 0,
            names_bytes: 0,
        }
    }

    /// When time changes something.
    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        let silent = self.members.values().filter(|member| !member.is_waiting());
        let silent = silent.map(|member| member.expires);
        silent.chain(self.promised.values().copied()).chain(self.phase_ends).min()
    }

    /// Finds a member by both of its names.
    pub(crate) fn find(&self, name: &MemberName) -> Result<String, GroupError> {
        if let Some(instance) = &name.instance {
            let owner = self
                .members
                .iter()
                .find(|(_, member)| member.instance.as_ref() == Some(instance))
                .map(|(id, _)| id.clone());
            return match owner {
                Some(id) if name.id.is_empty() || id == name.id => Ok(id),
                Some(_) => Err(GroupError::FencedInstance),
                None => Err(GroupError::UnknownMember),
            };
        }
        let is_known = self.members.contains_key(&name.id);
        if is_known { Ok(name.id.clone()) } else { Err(GroupError::UnknownMember) }
    }

    pub(crate) fn join(
        &mut self,
        join: Join,
        ticket: Ticket,
        now: Monotonic,
        out: &mut VecDeque<Effect>,
    ) -> Result<(), GroupError> {
        if !SESSION_TIMEOUTS.contains(&join.session_timeout) {
            return Err(GroupError::InvalidSessionTimeout);
        }
        if !self.has_protocol_for(&join) {
            return Err(GroupError::InconsistentProtocol);
        }
        let known = match self.find(&join.member) {
            Ok(id) => Some(id),
            Err(GroupError::FencedInstance) => return Err(GroupError::FencedInstance),
            Err(_) => None,
        };
        let is_promised = self.promised.remove(&join.member.id).is_some();
        match known {
            Some(id) if join.member.id.is_empty() => {
                self.replace_static(id, join, ticket, now, out);
            }
            Some(id) => self.join_again(id, join, ticket, now, out),
            None if !join.member.id.is_empty() && !is_promised => {
                return Err(GroupError::UnknownMember);
            }
            None if self.is_full() => return Err(GroupError::GroupFull),
            None if join.needs_id() => return Err(self.promise(join, now)),
            None => {
                let id = if is_promised { join.member.id.clone() } else { join.fresh_id.clone() };
                self.protocol_type.clone_from(&join.protocol_type);
                self.members.insert(id, member(join, ticket, now));
                self.begin_joining(now, out);
            }
        }
        Ok(())
    }

    pub(crate) fn is_full(&self) -> bool {
        self.members.len() + self.promised.len() >= MEMBERS_MAX
            || self.names_bytes >= NAMES_BYTES_MAX
    }

    /// Has a new member come again under its id.
    pub(crate) fn promise(&mut self, join: Join, now: Monotonic) -> GroupError {
        self.promised.insert(join.fresh_id.clone(), now.after(join.session_timeout));
        GroupError::MemberIdRequired(join.fresh_id)
    }

    /// Takes all members out, with the requests that wait. The promised ids stay.
    pub(crate) fn take_members(&mut self) -> BTreeMap<String, Member> {
        let members = std::mem::take(&mut self.members);
        *self = ConsumerGroup {
            generation: self.generation,
            protocol_type: std::mem::take(&mut self.protocol_type),
            promised: std::mem::take(&mut self.promised),
            edition: self.edition,
            ..ConsumerGroup::new()
        };
        self.weigh();
        members
    }

    fn has_protocol_for(&self, join: &Join) -> bool {
        let own = join.member.id.as_str();
        let others = || self.members.iter().filter(|(id, _)| *id != own);
        if join.protocols.is_empty() || join.protocol_type.is_empty() {
            return false;
        }
        let is_shared = |name: &String| {
            others().all(|(_, member)| member.protocols.iter().any(|(known, _)| known == name))
        };
        others().next().is_none()
            || (self.protocol_type == join.protocol_type
                && join.protocols.iter().any(|(name, _)| is_shared(name)))
    }

    /// A static member has restarted: if nothing else changed, it takes over its partitions without
    /// disturbing the others.
    fn replace_static(
        &mut self,
        old: String,
        join: Join,
        ticket: Ticket,
        now: Monotonic,
        out: &mut VecDeque<Effect>,
    ) {
        let before = self.members.remove(&old).expect("it was found");
        fence(&before, out);
        let is_same = wants_the_same(&self.protocol_type, &before.protocols, &join.protocols);
        let id = join.fresh_id.clone();
        let mut renewed = member(join, ticket, now);
        renewed.assignment = before.assignment;
        self.members.insert(id.clone(), renewed);
        let leads = self.leader == old;
        if leads {
            self.leader.clone_from(&id);
        }
        if self.phase == Phase::Stable && is_same {
            let told = self.joined(&id, &self.leader);
            let told = Joined { skips_assignment: leads, ..told };
            self.taken_over.push((self.edition + 1, id, told));
            out.push_back(Effect::Changed);
        } else {
            self.begin_joining(now, out);
        }
    }

    fn join_again(
        &mut self,
        id: String,
        join: Join,
        ticket: Ticket,
        now: Monotonic,
        out: &mut VecDeque<Effect>,
    ) {
        let known = self.members.get_mut(&id).expect("it was found");
        let is_same = known.protocols == join.protocols;
        let assignment = known.assignment.clone();
        if let Some(before) = known.joining.take() {
            // The connection that it asked on is gone.
            out.push_back(Effect::Joined(before, Err(GroupError::RebalanceInProgress)));
        }
        let syncing = known.syncing;
        *known = Member { assignment, syncing, ..member(join, ticket, now) };
        let repeats = match self.phase {
            Phase::Syncing => is_same,
            // A leader that joins again wants to share out the partitions again.
            Phase::Stable => is_same && self.leader != id,
            Phase::Empty | Phase::Joining => false,
        };
        if repeats {
            let told = self.joined(&id, &self.leader.clone());
            self.answer_join(&id, told, now, out);
        } else {
            self.begin_joining(now, out);
        }
    }

    /// What a member is told of the current generation.
    fn joined(&self, id: &str, leader: &str) -> Joined {
        let name = |(id, member): (&String, &Member)| {
            let name = MemberName { id: id.clone(), instance: member.instance.clone() };
            (name, member.data(&self.protocol))
        };
        let members = self.members.iter().filter(|_| id == leader).map(name).collect();
        Joined {
            member_id: id.to_owned(),
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: leader.to_owned(),
            members,
            skips_assignment: false,
        }
    }

    fn answer_join(&mut self, id: &str, told: Joined, now: Monotonic, out: &mut VecDeque<Effect>) {
        let member = self.members.get_mut(id).expect("a member is answered");
        member.expires = now.after(member.session_timeout);
        if let Some(ticket) = member.joining.take() {
            out.push_back(Effect::Joined(ticket, Ok(told)));
        }
    }

    /// All members have to join again.
    pub(crate) fn begin_joining(&mut self, now: Monotonic, out: &mut VecDeque<Effect>) {
        let longest = self.members.values().map(|member| member.rebalance_timeout).max();
        let longest = longest.unwrap_or_default();
        if self.phase != Phase::Joining {
            self.is_gathering = self.phase == Phase::Empty;
            (self.phase, self.is_shared_out) = (Phase::Joining, false);
            self.taken_over.clear();
            self.phase_ends = Some(now.after(longest));
            for member in self.members.values_mut() {
                if let Some(ticket) = member.end_sync(now) {
                    out.push_back(Effect::Synced(ticket, Err(GroupError::RebalanceInProgress)));
                }
            }
        }
        if self.is_gathering {
            self.phase_ends = Some(now.after(GATHERING.min(longest)));
        }
        self.end_joining_if_all_are_there(now, out);
    }

    fn end_joining_if_all_are_there(&mut self, now: Monotonic, out: &mut VecDeque<Effect>) {
        let is_there = |member: &Member| member.joining.is_some();
        if self.phase == Phase::Joining
            && !self.is_gathering
            && self.promised.is_empty()
            && self.members.values().all(is_there)
        {
            self.end_joining(now, out);
        }
    }

    /// The members that have joined are the next generation. Static ones may be away for a while,
    /// if the leader can be told what they subscribe to.
    fn end_joining(&mut self, now: Monotonic, out: &mut VecDeque<Effect>) {
        let may_be_away = |member: &Member| member.instance.is_some() && member.has_subscription();
        self.members.retain(|_, member| member.joining.is_some() || may_be_away(member));
        self.generation = self.generation.wrapping_add(1).max(1);
        self.is_gathering = false;
        let is_there =
            |id: &String| self.members.get(id).is_some_and(|member| member.joining.is_some());
        let there: Vec<String> = self.members.keys().filter(|id| is_there(id)).cloned().collect();
        let Some(first) = there.first() else {
            // No member is there; static ones may come back.
            if self.members.is_empty() {
                (self.phase, self.phase_ends) = (Phase::Empty, None);
                (self.protocol, self.leader) = (String::new(), String::new());
                out.push_back(Effect::Changed);
            } else {
                let longest = self.members.values().map(|member| member.rebalance_timeout).max();
                self.phase_ends = longest.map(|longest| now.after(longest));
            }
            return;
        };
        if !there.contains(&self.leader) {
            self.leader.clone_from(first);
        }
        self.protocol = self.choose_protocol();
        let longest = self.members.values().map(|member| member.rebalance_timeout).max();
        self.phase = Phase::Syncing;
        self.phase_ends = longest.map(|longest| now.after(longest));
        for id in there {
            let told = self.joined(&id, &self.leader.clone());
            self.answer_join(&id, told, now, out);
        }
    }

    /// Of those that all members support, the one that most of them like best.
    pub(crate) fn choose_protocol(&self) -> String {
        let is_common = |name: &str| {
            let has = |member: &Member| member.protocols.iter().any(|(known, _)| known == name);
            self.members.values().all(has)
        };
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            let best = member.protocols.iter().find(|(name, _)| is_common(name));
            best.iter().for_each(|(name, _)| *votes.entry(name).or_default() += 1);
        }
        let winner = votes.into_iter().max_by_key(|(_, votes)| *votes);
        winner.map(|(name, _)| name.to_owned()).unwrap_or_default()
    }

    /// A member asks for its partitions; the leader says whose they are.
    pub(crate) fn sync(
        &mut self,
        name: &MemberName,
        generation: i32,
        shares: Vec<(String, Bytes)>,
        ticket: Ticket,
        now: Monotonic,
        out: &mut VecDeque<Effect>,
    ) -> Result<(), GroupError> {
        let id = self.check(name, generation)?;
        let member = self.members.get_mut(&id).expect("it was found");
        member.expires = now.after(member.session_timeout);
        match self.phase {
            Phase::Empty => return Err(GroupError::UnknownMember),
            Phase::Joining => return Err(GroupError::RebalanceInProgress),
            Phase::Stable => {
                out.push_back(Effect::Synced(ticket, Ok(member.assignment.clone())));
            }
            Phase::Syncing => {
                if let Some(before) = member.syncing.replace(ticket) {
                    out.push_back(Effect::Synced(before, Err(GroupError::RebalanceInProgress)));
                }
                if id == self.leader && !self.is_shared_out {
                    self.members.values_mut().for_each(|member| member.assignment = Bytes::new());
                    for (id, share) in shares {
                        if let Some(member) = self.members.get_mut(&id) {
                            member.assignment = share;
                        }
                    }
                    self.is_shared_out = true;
                    out.push_back(Effect::Changed);
                }
            }
        }
        Ok(())
    }

    /// A record of the group is written: the members may hear what it says.
    pub(crate) fn on_kept(
        &mut self,
        (generation, edition): (i32, u64),
        now: Monotonic,
        out: &mut VecDeque<Effect>,
    ) {
        let is_due = |taken: &mut (u64, String, Joined)| taken.0 <= edition;
        for (_, id, told) in self.taken_over.extract_if(.., is_due).collect::<Vec<_>>() {
            // It may have left meanwhile, or restarted once more.
            if self.members.contains_key(&id) {
                self.answer_join(&id, told, now, out);
            }
        }
        let is_current = generation == self.generation && self.is_shared_out;
        if self.phase != Phase::Syncing || !is_current {
            return;
        }
        (self.phase, self.phase_ends) = (Phase::Stable, None);
        for member in self.members.values_mut() {
            if let Some(ticket) = member.end_sync(now) {
                out.push_back(Effect::Synced(ticket, Ok(member.assignment.clone())));
            }
        }
    }

    /// The group's record would be too large, so no coordinator after this one would know the
    /// partitions of the members. They are told so, and join again.
    pub(crate) fn on_too_large(&mut self, now: Monotonic, out: &mut VecDeque<Effect>) {
        for member in self.members.values_mut() {
            member.assignment = Bytes::new();
            if let Some(ticket) = member.end_sync(now) {
                out.push_back(Effect::Synced(ticket, Err(GroupError::GroupFull)));
            }
        }
        self.begin_joining(now, out);
    }

    fn check(&self, name: &MemberName, generation: i32) -> Result<String, GroupError> {
        let id = self.find(name)?;
        let is_current = generation == self.generation;
        if is_current { Ok(id) } else { Err(GroupError::IllegalGeneration) }
    }

    pub(crate) fn heartbeat(
        &mut self,
        name: &MemberName,
        generation: i32,
        now: Monotonic,
    ) -> Result<(), GroupError> {
        let id = self.check(name, generation)?;
        let member = self.members.get_mut(&id).expect("it was found");
        member.expires = now.after(member.session_timeout);
        match self.phase {
            Phase::Joining => Err(GroupError::RebalanceInProgress),
            Phase::Empty | Phase::Syncing | Phase::Stable => Ok(()),
        }
    }

    /// Whether a client may commit offsets: a member of the generation, or, while the group has no
    /// members, a consumer that manages its partitions itself. Such a one may have names, too.
    pub(crate) fn may_commit(
        &mut self,
        name: &MemberName,
        generation: i32,
        now: Monotonic,
    ) -> Result<(), GroupError> {
        if generation < 0 && self.members.is_empty() {
            return Ok(());
        }
        let id = self.check(name, generation)?;
        let member = self.members.get_mut(&id).expect("it was found");
        member.expires = now.after(member.session_timeout);
        // Its partitions may be another's already.
        let is_decided = self.phase != Phase::Syncing;
        if is_decided { Ok(()) } else { Err(GroupError::RebalanceInProgress) }
    }

    pub(crate) fn leave(
        &mut self,
        name: &MemberName,
        now: Monotonic,
        out: &mut VecDeque<Effect>,
    ) -> Result<(), GroupError> {
        if self.promised.remove(&name.id).is_some() {
            self.end_joining_if_all_are_there(now, out);
            return Ok(());
        }
        let id = self.find(name)?;
        self.remove(&id, now, out);
        Ok(())
    }

    fn remove(&mut self, id: &str, now: Monotonic, out: &mut VecDeque<Effect>) {
        let member = self.members.remove(id).expect("it was found");
        fence_with(&member, &GroupError::UnknownMember, out);
        match self.phase {
            Phase::Joining if !self.members.is_empty() => {
                self.end_joining_if_all_are_there(now, out);
            }
            Phase::Empty => {}
            _ if self.members.is_empty() => self.end_joining(now, out),
            _ => self.begin_joining(now, out),
        }
    }

    pub(crate) fn on_time(&mut self, now: Monotonic, out: &mut VecDeque<Effect>) {
        let promised = self.promised.len();
        self.promised.retain(|_, until| *until > now);
        let is_silent = |member: &Member| !member.is_waiting() && member.expires <= now;
        let silent = self.members.iter().filter(|(_, member)| is_silent(member));
        let silent: Vec<String> = silent.map(|(id, _)| id.clone()).collect();
        for id in silent {
            if self.members.contains_key(&id) {
                self.remove(&id, now, out);
            }
        }
        if promised > self.promised.len() {
            self.end_joining_if_all_are_there(now, out);
        }
        if self.phase_ends.is_none_or(|ends| ends > now) {
            return;
        }
        match self.phase {
            Phase::Joining => self.end_joining(now, out),
            Phase::Syncing => {
                // The leader, or a member that never asked for its partitions, holds up the others.
                let keeps_up = |member: &Member| member.syncing.is_some();
                self.members.retain(|_, member| keeps_up(member) || member.instance.is_some());
                if self.members.is_empty() {
                    self.end_joining(now, out);
                } else {
                    self.begin_joining(now, out);
                }
            }
            Phase::Empty | Phase::Stable => self.phase_ends = None,
        }
    }

    /// Sends waiting members to another coordinator.
    pub(crate) fn give_up(&mut self, out: &mut VecDeque<Effect>) {
        for member in self.members.values() {
            fence_with(member, &GroupError::NotCoordinator, out);
        }
    }

    /// Nothing would be lost if it were forgotten.
    pub(crate) fn is_untouched(&self) -> bool {
        self.is_deserted() && self.generation == 0
    }

    /// Its record says everything about it.
    pub(crate) fn is_deserted(&self) -> bool {
        self.phase == Phase::Empty && self.members.is_empty() && self.promised.is_empty()
    }

    /// Counts the memory that the members take.
    pub(crate) fn weigh(&mut self) {
        let bytes = self.members.iter().map(|(id, member)| member.bytes(id));
        self.bytes = bytes.sum::<usize>() + self.promised.len() * MEMBER_BYTES;
        self.names_bytes = self.members.iter().map(|(id, member)| member.names_bytes(id)).sum();
    }

    /// Memory that the member takes already.
    pub(crate) fn bytes_of(&self, name: &MemberName) -> usize {
        let known = self.find(name).ok().and_then(|id| self.members.get_key_value(&id));
        known.map_or(0, |(id, member)| member.bytes(id))
    }

    pub(crate) fn describe(&self) -> Description {
        let member = |(id, member): (&String, &Member)| MemberDescription {
            name: MemberName { id: id.clone(), instance: member.instance.clone() },
            client_id: member.client_id.clone(),
            host: member.host.clone(),
            metadata: member.data(&self.protocol),
            assignment: member.assignment.clone(),
        };
        Description {
            phase: self.phase,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            members: self.members.iter().map(member).collect(),
        }
    }
}

fn member(join: Join, ticket: Ticket, now: Monotonic) -> Member {
    Member {
        instance: join.member.instance,
        client_id: join.client_id,
        host: join.host,
        session_timeout: join.session_timeout,
        rebalance_timeout: join.rebalance_timeout.max(Duration::from_millis(1)),
        protocols: join.protocols,
        assignment: Bytes::new(),
        joining: Some(ticket),
        syncing: None,
        expires: now.after(join.session_timeout),
    }
}

fn fence(member: &Member, out: &mut VecDeque<Effect>) {
    fence_with(member, &GroupError::FencedInstance, out);
}

fn fence_with(member: &Member, why: &GroupError, out: &mut VecDeque<Effect>) {
    member
        .joining
        .iter()
        .for_each(|ticket| out.push_back(Effect::Joined(*ticket, Err(why.clone()))));
    member
        .syncing
        .iter()
        .for_each(|ticket| out.push_back(Effect::Synced(*ticket, Err(why.clone()))));
}
