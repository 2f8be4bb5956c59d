//! The consumer groups whose records one replication group keeps, while its leader is here.
//!
//! A group is either a classic one (`consumer_group`), or the coordinator shares out its partitions
//! (`assigned_group`). Each request goes to the kind that the group has, and `migration` converts.
//!
//! Each kind has its own record. Invariant: while the second kind's record exists, the classic one
//! does not count. So writing the former upgrades a group, and deleting it downgrades the group.

use crate::assigned_group::{AssignedError, AssignedGroups, Beat, Heard};
use crate::consumer_group::{
    ConsumerGroup, Description, GroupError, Join, Joined, Member, MemberName,
};
use crate::partition_assignor::FindTopic;
use crate::topic_pattern::TopicPattern;
use crate::{group_record, migration};
use bytes::Bytes;
use clocks::{Monotonic, Term};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use topics::{Command, Outcome};

/// Memory that the members of all groups may take. Beyond it, no member joins.
const MEMBERS_BYTES_MAX: usize = 256 << 20;
/// What one group may take of it, so that members of others can still join.
const GROUP_BYTES_MAX: usize = 192 << 20;

const _: () = assert!(GROUP_BYTES_MAX < MEMBERS_BYTES_MAX);

/// Names a waiting request to the host.
pub type Ticket = u64;

/// What the host has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Answers a request to join.
    Joined(Ticket, Result<Joined, GroupError>),
    /// Answers a request for partitions.
    Synced(Ticket, Result<Bytes, GroupError>),
    /// The group is not what was written down last. The host never sees it.
    #[doc(hidden)]
    Changed,
}

impl Effect {
    /// Sends the member to look for its coordinator, and to ask again.
    fn sent_away(self) -> Effect {
        match self {
            Effect::Joined(ticket, _) => Effect::Joined(ticket, Err(GroupError::NotCoordinator)),
            Effect::Synced(ticket, _) => Effect::Synced(ticket, Err(GroupError::NotCoordinator)),
            Effect::Changed => Effect::Changed,
        }
    }
}

/// A group as the next coordinator is to find it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRecord {
    pub group: String,
    unkept: Unkept,
    /// The record of its other kind, if that has changed. `Some(None)`: it is deleted.
    assigned: Option<Option<Bytes>>,
}

/// What waits for the next write of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Unkept {
    /// The newest classic record, with its generation and edition.
    classic: Option<((i32, u64), Bytes)>,
    /// For classic members of a group whose partitions are shared out here.
    answers: Vec<Effect>,
}

impl GroupRecord {
    /// The name of a consumer group's record.
    #[must_use]
    pub fn name(group: &str) -> Bytes {
        Bytes::from(format!("group/{group}"))
    }

    /// The commands that write it, if the coordinator still leads in this term. Each must have
    /// succeeded before the next one is sent.
    #[must_use]
    pub fn commands(&self, term: Term) -> Vec<Command> {
        let keep = |name, record| Command::Keep { term, name, record };
        let classic = self.unkept.classic.clone();
        let classic = classic.map(|(_, record)| keep(GroupRecord::name(&self.group), Some(record)));
        let assigned = self.assigned.clone();
        let assigned = assigned.map(|kept| keep(AssignedGroups::record_name(&self.group), kept));
        let is_deleted = self.assigned == Some(None);
        let in_order = if is_deleted { [classic, assigned] } else { [assigned, classic] };
        in_order.into_iter().flatten().collect()
    }
}

/// Coordinates consumer groups. After every call, drain [`GroupCoordinator::poll`] and write the
/// groups that [`GroupCoordinator::next_unkept`] names.
#[derive(Debug, Default)]
pub struct GroupCoordinator {
    /// A group that is in `assigned` has no members here, only promised ids.
    groups: BTreeMap<String, ConsumerGroup>,
    assigned: AssignedGroups,
    effects: VecDeque<Effect>,
    /// The groups that are to be written down.
    unkept: BTreeMap<String, Unkept>,
    /// The group that was named last.
    last_written: String,
}

impl GroupCoordinator {
    /// Goes on with these groups. Classic ones are loaded when they are needed.
    #[must_use]
    pub fn new(assigned: AssignedGroups) -> GroupCoordinator {
        GroupCoordinator { assigned, ..GroupCoordinator::default() }
    }

    /// The groups whose partitions are shared out here.
    #[must_use]
    pub fn assigned(&self) -> &AssignedGroups {
        &self.assigned
    }

    /// The next thing to do.
    pub fn poll(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Whether the group's record was loaded.
    #[must_use]
    pub fn knows(&self, group: &str) -> bool {
        self.groups.contains_key(group)
    }

    /// Goes on with a group as it was written down last; without a record it is new. One that
    /// cannot be read is as good as new: its members join again.
    pub fn load(&mut self, group: &str, record: Option<Bytes>, now: Monotonic) {
        let known = record.and_then(|record| group_record::decode(record, now).ok());
        let known = known.unwrap_or_else(ConsumerGroup::new);
        let (has_members, has_leader) = (!known.members.is_empty(), !known.leader.is_empty());
        self.groups.insert(group.to_owned(), known);
        if has_members && self.assigned.has(group) {
            // The last coordinator ended between the two writes of a conversion.
            self.take_members(group, now);
        } else if has_members && !has_leader {
            // It was downgraded, and has not rebalanced since.
            self.change(group, now, |group, out| group.begin_joining(now, out));
        }
    }

    /// Runs a change of one group, and has the group written down if need be.
    fn change<T>(
        &mut self,
        name: &str,
        now: Monotonic,
        change: impl FnOnce(&mut ConsumerGroup, &mut VecDeque<Effect>) -> T,
    ) -> T {
        let group = self.groups.entry(name.to_owned()).or_insert_with(ConsumerGroup::new);
        let mut effects = VecDeque::new();
        let result = change(group, &mut effects);
        let before = effects.len();
        effects.retain(|effect| *effect != Effect::Changed);
        if effects.len() < before {
            group.edition += 1;
            if let Some(record) = group_record::encode(group) {
                let record = ((group.generation, group.edition), record);
                self.unkept.entry(name.to_owned()).or_default().classic = Some(record);
            } else {
                group.on_too_large(now, &mut effects);
            }
        }
        self.effects.extend(effects);
        result
    }

    /// Hears a member with `group.protocol=consumer`. The host writes the group down before it
    /// answers.
    ///
    /// # Errors
    /// What the member has to do instead of going on.
    pub fn hear(
        &mut self,
        group: &str,
        beat: Beat,
        find: FindTopic<'_>,
        now: Monotonic,
    ) -> Result<Heard, AssignedError> {
        let mut converted = BTreeMap::new();
        if let Some(classic) = self.groups.get(group).filter(|known| !known.members.is_empty()) {
            if beat.epoch != 0 || classic.members.contains_key(&beat.member) {
                return Err(AssignedError::UnknownMember);
            }
            self.assigned.upgrade(group, migration::upgraded(classic, find, now)?, find);
            converted = self.take_members(group, now);
        }
        let heard = self.assigned.hear(group, beat, find, now);
        for (id, member) in converted {
            let told = |ticket| Effect::Synced(ticket, Err(GroupError::RebalanceInProgress));
            self.effects.extend(member.syncing.map(told));
            if let Some(ticket) = member.joining {
                self.join(group, migration::request_of(id, member), ticket, find, now);
            }
        }
        self.downgrade_if_due(group, now);
        heard
    }

    /// A member with `group.protocol=consumer` leaves. A static one may say that it comes back.
    ///
    /// # Errors
    /// If it is none.
    pub fn let_go(
        &mut self,
        group: &str,
        member: &str,
        comes_back: bool,
        now: Monotonic,
    ) -> Result<(), AssignedError> {
        self.assigned.leave(group, member, comes_back)?;
        self.downgrade_if_due(group, now);
        Ok(())
    }

    /// See [`AssignedGroups::due_pattern`].
    pub fn due_pattern(
        &mut self,
        group: &str,
        member: &str,
        now: Monotonic,
    ) -> Option<Arc<TopicPattern>> {
        self.assigned.due_pattern(group, member, now)
    }

    /// Empties the classic group, and its record.
    fn take_members(&mut self, group: &str, now: Monotonic) -> BTreeMap<String, Member> {
        self.change(group, now, |group, out| {
            out.push_back(Effect::Changed);
            group.take_members()
        })
    }

    fn downgrade_if_due(&mut self, name: &str, now: Monotonic) {
        let known = self.assigned.groups.get(name);
        let Some(generation) = known.and_then(migration::downgrade_generation) else { return };
        let assigned = self.assigned.remove(name).expect("it was found");
        self.change(name, now, |group, out| {
            migration::downgrade(&assigned, generation, group);
            out.push_back(Effect::Changed);
            group.begin_joining(now, out);
        });
    }

    /// A member hears of its epoch and its partitions once they are written down.
    fn answer_once_kept(&mut self, group: &str, answer: Effect) {
        self.unkept.entry(group.to_owned()).or_default().answers.push(answer);
    }

    /// A classic member wants to join. In a classic group, it is answered when the others have
    /// joined, too.
    pub fn join(
        &mut self,
        group: &str,
        join: Join,
        ticket: Ticket,
        find: FindTopic<'_>,
        now: Monotonic,
    ) {
        if self.assigned.has(group) {
            match self.join_assigned(group, join, find, now) {
                Err(error) => self.effects.push_back(Effect::Joined(ticket, Err(error))),
                joined => self.answer_once_kept(group, Effect::Joined(ticket, joined)),
            }
            return self.assigned.forget_empty(group);
        }
        let data: usize = join.protocols.iter().map(|(name, data)| name.len() + data.len()).sum();
        // A member that says no more than before may stay, however little memory is left.
        let known = self.groups.get(group);
        let more = data.saturating_sub(known.map_or(0, |known| known.bytes_of(&join.member)));
        let of_group = known.map_or(0, |known| known.bytes) + more;
        let of_all = self.groups.values().map(|group| group.bytes).sum::<usize>() + more;
        let has_room = of_all <= MEMBERS_BYTES_MAX && of_group <= GROUP_BYTES_MAX;
        let joined = match more == 0 || has_room {
            true => self.change(group, now, |group, out| {
                let joined = group.join(join, ticket, now, out);
                group.weigh();
                joined
            }),
            false => Err(GroupError::GroupFull),
        };
        if let Err(error) = joined {
            self.effects.push_back(Effect::Joined(ticket, Err(error)));
        }
    }

    fn join_assigned(
        &mut self,
        name: &str,
        mut join: Join,
        find: FindTopic<'_>,
        now: Monotonic,
    ) -> Result<Joined, GroupError> {
        let group = self.assigned.groups.get_mut(name).expect("it was found");
        let subscription = group.check_join(&join)?;
        let classic = self.groups.entry(name.to_owned()).or_insert_with(ConsumerGroup::new);
        if join.needs_id() {
            let is_full = classic.is_full();
            return Err(if is_full { GroupError::GroupFull } else { classic.promise(join, now) });
        }
        if join.member.id.is_empty() {
            join.member.id = std::mem::take(&mut join.fresh_id);
        } else if classic.promised.remove(&join.member.id).is_none() {
            group.find_classic(&join.member)?;
        }
        group.join_classic(join, subscription, find, now)
    }

    /// A member wants to know its partitions; the leader of the generation brings all `shares`.
    pub fn sync(
        &mut self,
        group: &str,
        (member, generation): (&MemberName, i32),
        shares: Vec<(String, Bytes)>,
        ticket: Ticket,
        now: Monotonic,
    ) {
        if let Some(known) = self.assigned.groups.get_mut(group) {
            match known.sync_classic(member, generation, now) {
                Err(error) => self.effects.push_back(Effect::Synced(ticket, Err(error))),
                synced => self.answer_once_kept(group, Effect::Synced(ticket, synced)),
            }
            return self.downgrade_if_due(group, now);
        }
        let synced = self.change(group, now, |group, out| {
            group.sync(member, generation, shares, ticket, now, out)
        });
        if let Err(error) = synced {
            self.effects.push_back(Effect::Synced(ticket, Err(error)));
        }
    }

    /// The next group to write down. The groups take turns, so that a record that is not written
    /// keeps no other one waiting.
    pub fn next_unkept(&mut self) -> Option<String> {
        let later = self.unkept.range::<str, _>((Excluded(&*self.last_written), Unbounded)).next();
        let (name, _) = later.or_else(|| self.unkept.first_key_value())?;
        self.last_written = name.clone();
        Some(name.clone())
    }

    /// What is to be written of a group. Call [`GroupCoordinator::on_written`] before the group's
    /// next record is taken, so that a later one never comes first.
    pub fn take_record(&mut self, group: &str) -> Option<GroupRecord> {
        let (unkept, assigned) = (self.unkept.remove(group), self.assigned.unkept(group));
        let has_changed = unkept.is_some() || assigned.is_some();
        let unkept = unkept.unwrap_or_default();
        has_changed.then(|| GroupRecord { group: group.to_owned(), unkept, assigned })
    }

    /// Whether a record is to be written.
    #[must_use]
    pub fn has_records(&self) -> bool {
        !self.unkept.is_empty()
    }

    /// How the write of a record ended; `None`: that is not known, and it is written again unless
    /// there is a newer one. Members hear of a change only once it is written. False: another
    /// coordinator leads, and all members are sent to it.
    #[must_use]
    pub fn on_written(
        &mut self,
        record: GroupRecord,
        outcome: Option<&Outcome>,
        now: Monotonic,
    ) -> bool {
        let GroupRecord { group, unkept: Unkept { classic, answers }, assigned } = record;
        // A group that was deleted meanwhile does not come back.
        let classic = classic.filter(|_| self.knows(&group));
        if outcome == Some(&Outcome::Done) {
            self.effects.extend(answers);
            if let Some((kept, _)) = classic {
                self.change(&group, now, |group, out| group.on_kept(kept, now, out));
                self.forget_deserted(&group);
            }
            return true;
        }
        self.effects.extend(answers.into_iter().map(Effect::sent_away));
        if outcome.is_some() {
            self.give_up();
            return false;
        }
        if assigned.is_some() {
            self.assigned.on_unwritten(&group);
        }
        if assigned.is_some() || classic.is_some() {
            let newer = &mut self.unkept.entry(group).or_default().classic;
            *newer = newer.take().or(classic);
        }
        true
    }

    /// A member is alive.
    ///
    /// # Errors
    /// What it has to do instead of going on.
    pub fn heartbeat(
        &mut self,
        group: &str,
        member: &MemberName,
        generation: i32,
        now: Monotonic,
    ) -> Result<(), GroupError> {
        match self.assigned.groups.get_mut(group) {
            Some(known) => known.hear_classic(member, generation, now),
            None => self.change(group, now, |group, _| group.heartbeat(member, generation, now)),
        }
    }

    /// Whether offsets may be committed on behalf of this member.
    ///
    /// # Errors
    /// Why not.
    pub fn may_commit(
        &mut self,
        group: &str,
        member: &MemberName,
        generation: i32,
        now: Monotonic,
    ) -> Result<(), GroupError> {
        match self.assigned.groups.get(group) {
            Some(known) => known.check_commit(member, generation),
            None => self.change(group, now, |group, _| group.may_commit(member, generation, now)),
        }
    }

    /// A classic member leaves, or an operator removes a member of either protocol.
    ///
    /// # Errors
    /// It is none.
    pub fn leave(
        &mut self,
        group: &str,
        member: &MemberName,
        now: Monotonic,
    ) -> Result<(), GroupError> {
        let is_promised = |known: &ConsumerGroup| known.promised.contains_key(&member.id);
        if self.assigned.has(group) && !self.groups.get(group).is_some_and(is_promised) {
            self.assigned.leave_as(group, member)?;
            self.downgrade_if_due(group, now);
            return Ok(());
        }
        self.change(group, now, |group, out| {
            let left = group.leave(member, now, out);
            group.weigh();
            left
        })
    }

    /// Forgets a group.
    ///
    /// # Errors
    /// If it has members.
    pub fn delete(&mut self, group: &str) -> Result<(), GroupError> {
        if self.has_members(group) {
            return Err(GroupError::NotEmpty);
        }
        self.groups.remove(group);
        let unkept = self.unkept.remove(group).unwrap_or_default();
        self.effects.extend(unkept.answers.into_iter().map(Effect::sent_away));
        Ok(())
    }

    /// Whether a consumer of either protocol is in the group.
    #[must_use]
    pub fn has_members(&self, group: &str) -> bool {
        self.assigned.has(group) || self.has_classic_members(group)
    }

    /// Whether the group is a classic one with members.
    #[must_use]
    pub fn has_classic_members(&self, group: &str) -> bool {
        self.groups.get(group).is_some_and(|known| !known.members.is_empty())
    }

    /// Forgets a group without members and records.
    pub fn forget_untouched(&mut self, group: &str) {
        if self.groups.get(group).is_some_and(ConsumerGroup::is_untouched) {
            self.groups.remove(group);
        }
    }

    /// Frees the memory of a group without members. It is loaded again when it is needed.
    fn forget_deserted(&mut self, group: &str) {
        let is_deserted = self.groups.get(group).is_some_and(ConsumerGroup::is_deserted);
        if is_deserted && !self.unkept.contains_key(group) {
            self.groups.remove(group);
        }
    }

    /// A group as an operator sees it.
    #[must_use]
    pub fn describe(&self, group: &str) -> Option<Description> {
        self.groups.get(group).map(ConsumerGroup::describe)
    }

    /// The groups that are known here.
    pub fn groups(&self) -> impl Iterator<Item = (&str, Description)> {
        self.groups.iter().map(|(name, group)| (&**name, group.describe()))
    }

    /// Time has passed.
    pub fn on_time(&mut self, now: Monotonic) {
        self.assigned.on_time(now);
        let assigned = self.assigned.groups.iter();
        let due = assigned.filter(|(_, group)| migration::downgrade_generation(group).is_some());
        for name in due.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.downgrade_if_due(&name, now);
        }
        for name in self.assigned.deserted() {
            self.unkept.entry(name).or_default();
        }
        let is_due = |group: &ConsumerGroup| group.deadline().is_some_and(|at| at <= now);
        let due = self.groups.iter().filter(|(_, group)| is_due(group));
        let due: Vec<String> = due.map(|(name, _)| name.clone()).collect();
        for name in due {
            self.change(&name, now, |group, out| {
                group.on_time(now, out);
                group.weigh();
            });
            self.forget_untouched(&name);
        }
    }

    /// Another node leads the records now: waiting members are sent away.
    pub fn give_up(&mut self) {
        for group in self.groups.values_mut() {
            group.give_up(&mut self.effects);
        }
        self.groups.clear();
        let answers = std::mem::take(&mut self.unkept).into_values().flat_map(|one| one.answers);
        self.effects.extend(answers.map(Effect::sent_away));
    }
}
