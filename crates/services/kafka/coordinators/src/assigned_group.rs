//! Consumer groups whose partitions the coordinator shares out (KIP-848).
//!
//! A member sends heartbeats: what it subscribes to, and what it owns. When members or topics
//! change, the group enters a new epoch with a new share for each member. Members get there one by
//! one, while the others go on: each first gives up what others shall get, then takes what is free.
//!
//! Invariant: a partition has at most one owner, also while that one gives it up.
//!
//! A change is written down before a member hears of it (`assigned_record`), so the members keep
//! their partitions when the coordinator changes. If a record is missing, they join again. Offsets
//! of the time before are fenced by the members' epochs, which only grow.
//!
//! Not here: members that use the classic protocol (`classic_member`).

use crate::assigned_record;
use crate::classic_member::Classic;
use crate::consumer_group::MemberName;
use crate::partition_assignor::{Assignor, FindTopic, Partitions, Share, Topics};
use crate::topic_pattern::TopicPattern;
use bytes::Bytes;
use clocks::Monotonic;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How often members are to be heard of, and when they count as gone.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
const SESSION_TIMEOUT: Duration = Duration::from_secs(45);
/// How often topics are looked at for new partitions.
const TOPICS_INTERVAL: Duration = Duration::from_secs(1);
/// How often topics are searched for new ones that match a member's pattern.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);
/// Most members of a group, and most partitions that it shares out.
pub(crate) const MEMBERS_MAX: usize = 1000;
pub(crate) const PARTITIONS_MAX: i64 = 100_000;

/// A member's heartbeat. `None` stands for what has not changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Beat {
    pub member: String,
    /// Zero: the member joins.
    pub epoch: i32,
    pub instance: Option<String>,
    pub rack: Option<String>,
    pub client_id: String,
    pub host: String,
    /// How long it may take to give partitions up.
    pub rebalance_timeout: Option<Duration>,
    /// The topics that it names.
    pub topics: Option<BTreeSet<String>>,
    /// It also wants all topics that match this. `Some(None)`: no more.
    pub pattern: Option<Option<Arc<TopicPattern>>>,
    /// Those that match, if they were looked for.
    pub found: Option<BTreeSet<String>>,
    /// How it wants partitions to be shared out.
    pub assignor: Option<Assignor>,
    pub owned: Option<Partitions>,
}

/// The answer to a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heard {
    pub member: String,
    pub epoch: i32,
    /// What the member may use, if that has changed or it has said everything again.
    pub partitions: Option<Partitions>,
}

/// Why a heartbeat or a commit is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AssignedError {
    UnknownMember,
    /// The member's epoch is not the coordinator's: it gives up its partitions, and joins again.
    Fenced,
    /// The same for a commit: the member tries again with its new epoch.
    StaleEpoch,
    /// Another static member of this name has not left.
    UnreleasedInstance,
    /// Another static member of this name has taken over.
    FencedInstance,
    GroupFull,
    /// The group is a classic one, and the coordinator cannot take it over for this reason.
    NotConvertible(&'static str),
}

/// A member as an operator sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AssignedMember {
    pub id: String,
    pub instance: Option<String>,
    pub rack: Option<String>,
    pub client_id: String,
    pub host: String,
    pub epoch: i32,
    /// The topics that it names, and the pattern for others.
    pub names: BTreeSet<String>,
    pub pattern: Option<Arc<TopicPattern>>,
    /// All topics that it subscribes to.
    pub topics: BTreeSet<String>,
    pub has: Partitions,
    pub target: Partitions,
}

/// A group as an operator sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignedDescription {
    pub epoch: i32,
    pub is_stable: bool,
    pub assignor: Assignor,
    pub members: Vec<AssignedMember>,
    /// The ids of those that use the classic protocol.
    pub classic: BTreeSet<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) shown: AssignedMember,
    pub(crate) previous_epoch: i32,
    /// The topics that match its pattern, and when they were looked for.
    pub(crate) found: BTreeSet<String>,
    pub(crate) searched: Monotonic,
    pub(crate) assignor: Option<Assignor>,
    pub(crate) rebalance_timeout: Duration,
    /// What it was told to give up, and until when.
    pub(crate) revoking: Partitions,
    pub(crate) revoke_by: Option<Monotonic>,
    /// A static member that will come back.
    pub(crate) is_away: bool,
    pub(crate) expires: Monotonic,
    /// If it uses the classic protocol.
    pub(crate) classic: Option<Classic>,
}

#[derive(Debug, Default)]
pub(crate) struct Group {
    pub(crate) epoch: i32,
    pub(crate) members: BTreeMap<String, Member>,
    pub(crate) topics: Topics,
    /// When the topics were looked at.
    pub(crate) seen: Option<Monotonic>,
    pub(crate) owners: BTreeMap<(u128, i32), String>,
    /// It may have a record, which is not what it should be.
    pub(crate) is_kept: bool,
    pub(crate) has_changed: bool,
}

/// The groups of one coordinator.
#[derive(Debug, Default)]
pub struct AssignedGroups {
    pub(crate) groups: BTreeMap<String, Group>,
    /// Groups without members whose records may be there.
    deserted: BTreeSet<String>,
    /// Epochs of new groups begin here, above those that earlier coordinators gave.
    first_epoch: i32,
}

impl AssignedGroups {
    #[must_use]
    pub fn new(first_epoch: i32) -> AssignedGroups {
        AssignedGroups { first_epoch, ..AssignedGroups::default() }
    }

    /// The names of all records begin with this.
    pub const RECORDS: &[u8] = b"assigned/";

    /// The name of a group's record.
    #[must_use]
    pub fn record_name(group: &str) -> Bytes {
        [AssignedGroups::RECORDS, group.as_bytes()].concat().into()
    }

    /// Goes on with a group as it was written down last. Without a record that can be read, its
    /// members join again.
    pub fn load(&mut self, group: &str, record: Bytes, now: Monotonic) {
        if let Ok(known) = assigned_record::decode(record, now) {
            self.groups.insert(group.to_owned(), known);
        }
    }

    /// The record of a group that has changed since this was called last. `Some(None)`: there is to
    /// be none. The host writes it before a member hears of the change.
    pub fn unkept(&mut self, group: &str) -> Option<Option<Bytes>> {
        let was_deserted = self.deserted.remove(group);
        match self.groups.get_mut(group) {
            Some(known) => {
                let has_changed = std::mem::take(&mut known.has_changed);
                known.is_kept |= has_changed;
                has_changed.then(|| assigned_record::encode(known))
            }
            None => was_deserted.then_some(None),
        }
    }

    /// The record was not written: the next heartbeat brings it along.
    pub fn on_unwritten(&mut self, group: &str) {
        match self.groups.get_mut(group) {
            Some(known) => known.has_changed = true,
            None => _ = self.deserted.insert(group.to_owned()),
        }
    }

    /// Groups whose last member has fallen silent.
    #[must_use]
    pub fn deserted(&self) -> Vec<String> {
        self.deserted.iter().cloned().collect()
    }

    /// Hears a member. `find` returns id and number of partitions of a topic.
    ///
    /// # Errors
    /// What the member has to do instead of going on.
    pub fn hear(
        &mut self,
        group: &str,
        beat: Beat,
        find: impl Fn(&str) -> Option<(u128, i32)>,
        now: Monotonic,
    ) -> Result<Heard, AssignedError> {
        let known = self.groups.entry(group.to_owned()).or_default();
        if known.members.is_empty() {
            known.epoch = known.epoch.max(self.first_epoch);
        }
        let heard = known.hear(beat, None, find, now);
        self.forget_empty(group);
        heard
    }

    /// A member leaves. A static one may say that it comes back.
    ///
    /// # Errors
    /// If it is none.
    pub fn leave(
        &mut self,
        group: &str,
        member: &str,
        comes_back: bool,
    ) -> Result<(), AssignedError> {
        let known = self.groups.get_mut(group).ok_or(AssignedError::UnknownMember)?;
        let leaving = known.members.get_mut(member).ok_or(AssignedError::UnknownMember)?;
        if comes_back && leaving.shown.instance.is_some() {
            leaving.is_away = true;
            known.has_changed = true;
            return Ok(());
        }
        known.remove(member);
        known.begin_epoch();
        self.forget_empty(group);
        Ok(())
    }

    /// The same for a request that may name a static member by its instance alone, as operators do.
    ///
    /// # Errors
    /// If it is none, or another one has taken over the instance.
    pub fn leave_as(&mut self, group: &str, member: &MemberName) -> Result<(), AssignedError> {
        let Some(instance) = &member.instance else { return self.leave(group, &member.id, false) };
        let known = self.groups.get(group).ok_or(AssignedError::UnknownMember)?;
        let has_name = |known: &&Member| known.shown.instance.as_ref() == Some(instance);
        let named = known.members.values().find(has_name).ok_or(AssignedError::UnknownMember)?;
        let id = named.shown.id.clone();
        if !member.id.is_empty() && member.id != id {
            return Err(AssignedError::FencedInstance);
        }
        self.leave(group, &id, false)
    }

    /// Whether the group has members of this kind.
    #[must_use]
    pub fn has(&self, group: &str) -> bool {
        self.groups.contains_key(group)
    }

    pub(crate) fn forget_empty(&mut self, group: &str) {
        if self.groups.get(group).is_some_and(|known| known.members.is_empty()) {
            self.remove(group);
        }
    }

    /// Takes over a group that was a classic one. It may have been amid a rebalance, so a new epoch
    /// begins even if a static member only replaces another one.
    pub(crate) fn upgrade(&mut self, name: &str, mut group: Group, find: FindTopic<'_>) {
        group.epoch = group.epoch.max(self.first_epoch);
        group.look_at_topics(&find);
        group.begin_epoch();
        self.groups.insert(name.to_owned(), group);
    }

    /// Gives a group up. Its record is to be deleted.
    pub(crate) fn remove(&mut self, group: &str) -> Option<Group> {
        let known = self.groups.remove(group)?;
        self.first_epoch = self.first_epoch.max(known.epoch);
        if known.is_kept {
            self.deserted.insert(group.to_owned());
        }
        Some(known)
    }

    /// Whether a member may commit offsets. `None`: the group has no members of this kind.
    #[must_use]
    pub fn may_commit(
        &self,
        group: &str,
        member: &str,
        epoch: i32,
    ) -> Option<Result<(), AssignedError>> {
        let known = self.groups.get(group)?;
        let epoch_of = known.members.get(member).map(|member| member.shown.epoch);
        Some(match epoch_of {
            None => Err(AssignedError::UnknownMember),
            Some(current) if current == epoch => Ok(()),
            Some(_) => Err(AssignedError::StaleEpoch),
        })
    }

    /// The topics that a member names.
    #[must_use]
    pub fn names_of(&self, group: &str, member: &str) -> Option<&BTreeSet<String>> {
        Some(&self.groups.get(group)?.members.get(member)?.shown.names)
    }

    /// The pattern of a member, if it is time to look for topics that match it.
    pub fn due_pattern(
        &mut self,
        group: &str,
        member: &str,
        now: Monotonic,
    ) -> Option<Arc<TopicPattern>> {
        let member = self.groups.get_mut(group)?.members.get_mut(member)?;
        let pattern = member.shown.pattern.clone()?;
        let is_due = now.since(member.searched) >= SEARCH_INTERVAL;
        if is_due {
            member.searched = now;
        }
        is_due.then_some(pattern)
    }

    /// The group, if it has members of this kind.
    #[must_use]
    pub fn describe(&self, group: &str) -> Option<AssignedDescription> {
        let known = self.groups.get(group)?;
        let is_there = |member: &Member| {
            member.shown.epoch == known.epoch && member.shown.has == member.shown.target
        };
        Some(AssignedDescription {
            epoch: known.epoch,
            is_stable: known.members.values().all(is_there),
            assignor: known.assignor(),
            members: known.members.values().map(|member| member.shown.clone()).collect(),
            classic: known.classic_members().map(|(member, _)| member.shown.id.clone()).collect(),
        })
    }

    /// The groups with members of this kind.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.groups.keys().map(String::as_str)
    }

    /// Removes members that are silent, do not give up their partitions, or do not join when told.
    pub fn on_time(&mut self, now: Monotonic) {
        let is_over = |member: &Member| {
            let due = member.classic.as_ref().and_then(|classic| classic.due);
            [Some(member.expires), member.revoke_by, due].into_iter().flatten().any(|at| at <= now)
        };
        for group in self.groups.values_mut() {
            let over = group.members.iter().filter(|(_, member)| is_over(member));
            let over: Vec<String> = over.map(|(id, _)| id.clone()).collect();
            over.iter().for_each(|id| group.remove(id));
            if !over.is_empty() {
                group.begin_epoch();
            }
        }
        let names: Vec<String> = self.groups.keys().cloned().collect();
        names.iter().for_each(|group| self.forget_empty(group));
    }
}

impl Member {
    pub(crate) fn new(shown: AssignedMember, classic: Option<Classic>, now: Monotonic) -> Member {
        let mut member = Member {
            previous_epoch: shown.epoch,
            shown,
            found: BTreeSet::new(),
            searched: now,
            assignor: None,
            rebalance_timeout: SESSION_TIMEOUT,
            revoking: Partitions::new(),
            revoke_by: None,
            is_away: false,
            expires: now,
            classic,
        };
        member.renew_session(now);
        member
    }

    pub(crate) fn renew_session(&mut self, now: Monotonic) {
        let own = self.classic.as_ref().map(|classic| classic.session_timeout);
        self.expires = now.after(own.unwrap_or(SESSION_TIMEOUT));
    }

    fn share(&self) -> Share<'_> {
        let AssignedMember { id, instance, topics, has, .. } = &self.shown;
        Share { name: instance.as_deref().unwrap_or(id), topics, has }
    }
}

impl Group {
    /// `classic` is given if the heartbeat stands for a classic member's request to join.
    pub(crate) fn hear(
        &mut self,
        beat: Beat,
        classic: Option<Classic>,
        find: impl Fn(&str) -> Option<(u128, i32)>,
        now: Monotonic,
    ) -> Result<Heard, AssignedError> {
        let (id, owned) = (beat.member.clone(), beat.owned.clone());
        let says_all = beat.epoch == 0
            || beat.rebalance_timeout.is_some() && beat.topics.is_some() && owned.is_some();
        let known = self.members.get(&id);
        if known.is_some_and(|known| known.classic.is_some() != classic.is_some()) {
            return Err(AssignedError::UnknownMember);
        }
        let assignor = self.assignor();
        let mut is_new_epoch = if beat.epoch == 0 {
            self.join(&beat, classic, now)?
        } else {
            self.check(&beat)?;
            false
        };
        let before = self.members[&id].shown.has.clone();
        is_new_epoch |= self.update(beat, now);
        is_new_epoch |= self.assignor() != assignor;
        if is_new_epoch || self.seen.is_none_or(|seen| now.since(seen) >= TOPICS_INTERVAL) {
            self.seen = Some(now);
            is_new_epoch |= self.look_at_topics(&find);
            if self.topics.values().map(|(_, count)| i64::from(*count)).sum::<i64>()
                > PARTITIONS_MAX
            {
                self.remove(&id);
                self.look_at_topics(&find);
                self.begin_epoch();
                return Err(AssignedError::GroupFull);
            }
        }
        if is_new_epoch {
            self.begin_epoch();
        }
        self.reconcile(&id, owned.as_ref(), now);
        let member = &self.members[&id].shown;
        let has_moved = member.has != before;
        self.has_changed |= has_moved;
        let partitions = (says_all || has_moved).then(|| member.has.clone());
        Ok(Heard { member: id, epoch: member.epoch, partitions })
    }

    /// Adds a member. Returns whether it is new.
    fn join(
        &mut self,
        beat: &Beat,
        classic: Option<Classic>,
        now: Monotonic,
    ) -> Result<bool, AssignedError> {
        let namesake = self.static_member(beat.instance.as_ref());
        if let Some(namesake) = namesake.filter(|namesake| namesake.shown.id != beat.member) {
            // Classic members do not say that they leave, and do not wait for a predecessor.
            let is_free = namesake.is_away || namesake.classic.is_some() || classic.is_some();
            if !is_free || self.members.contains_key(&beat.member) {
                return Err(AssignedError::UnreleasedInstance);
            }
            self.rename(&namesake.shown.id.clone(), &beat.member);
        }
        if let Some(known) = self.members.get_mut(&beat.member) {
            known.assignor = known.assignor.filter(|_| classic.is_none());
            (known.is_away, known.classic) = (false, classic);
            return Ok(false);
        }
        if self.members.len() >= MEMBERS_MAX {
            return Err(AssignedError::GroupFull);
        }
        let (id, instance) = (beat.member.clone(), beat.instance.clone());
        let shown = AssignedMember { id, instance, ..AssignedMember::default() };
        self.members.insert(beat.member.clone(), Member::new(shown, classic, now));
        Ok(true)
    }

    pub(crate) fn static_member(&self, instance: Option<&String>) -> Option<&Member> {
        let instance = instance?;
        self.members.values().find(|member| member.shown.instance.as_ref() == Some(instance))
    }

    /// A static member has restarted, and goes on with its partitions.
    fn rename(&mut self, old: &str, new: &str) {
        let mut member = self.members.remove(old).expect("it was found");
        new.clone_into(&mut member.shown.id);
        let owners = self.owners.values_mut().filter(|owner| *owner == old);
        owners.for_each(|owner| new.clone_into(owner));
        self.members.insert(new.to_owned(), member);
        self.has_changed = true;
    }

    /// Checks the epoch of a member that goes on. It may have missed the last answer.
    fn check(&self, beat: &Beat) -> Result<(), AssignedError> {
        let Some(member) = self.members.get(&beat.member) else {
            let error = if self.static_member(beat.instance.as_ref()).is_some() {
                AssignedError::FencedInstance
            } else {
                AssignedError::UnknownMember
            };
            return Err(error);
        };
        let has_missed_one = beat.epoch == member.previous_epoch
            && beat.owned.as_ref().is_some_and(|owned| owned.is_subset(&member.shown.has));
        let is_current = beat.epoch == member.shown.epoch;
        if is_current || has_missed_one { Ok(()) } else { Err(AssignedError::Fenced) }
    }

    /// Notes what the member says. Returns whether its subscription has changed.
    fn update(&mut self, beat: Beat, now: Monotonic) -> bool {
        let member = self.members.get_mut(&beat.member).expect("it is a member");
        if beat.assignor.is_some_and(|wanted| member.assignor.replace(wanted) != Some(wanted)) {
            self.has_changed = true;
        }
        member.renew_session(now);
        member.rebalance_timeout = beat.rebalance_timeout.unwrap_or(member.rebalance_timeout);
        let shown = &mut member.shown;
        (shown.client_id, shown.host) = (beat.client_id, beat.host);
        shown.rack = beat.rack.or(shown.rack.take());
        if beat.topics.is_none() && beat.pattern.is_none() && beat.found.is_none() {
            return false;
        }
        beat.topics.into_iter().for_each(|names| shown.names = names);
        beat.pattern.into_iter().for_each(|pattern| shown.pattern = pattern);
        self.has_changed = true;
        beat.found.into_iter().for_each(|found| member.found = found);
        if shown.pattern.is_none() {
            member.found.clear();
        }
        let topics = shown.names.union(&member.found).cloned().collect();
        let before = std::mem::replace(&mut shown.topics, topics);
        before != shown.topics
    }

    /// Returns whether the members' topics have other partitions than before.
    fn look_at_topics(&mut self, find: &impl Fn(&str) -> Option<(u128, i32)>) -> bool {
        let names: BTreeSet<&String> =
            self.members.values().flat_map(|member| &member.shown.topics).collect();
        let topics = names.into_iter().filter_map(|name| Some((name.clone(), find(name)?)));
        let topics: Topics = topics.collect();
        let has_changed = topics != self.topics;
        self.topics = topics;
        has_changed
    }

    /// The way that most members want, of those that say one.
    fn assignor(&self) -> Assignor {
        let wanted = |assignor: &Assignor| {
            self.members.values().filter(|member| member.assignor == Some(*assignor)).count()
        };
        let [uniform, range] = Assignor::ALL.map(|assignor| wanted(&assignor));
        if range > uniform { Assignor::Range } else { Assignor::Uniform }
    }

    /// Shares out the partitions again.
    fn begin_epoch(&mut self) {
        self.has_changed = true;
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        let shares: Vec<Share<'_>> = self.members.values().map(Member::share).collect();
        let targets = self.assignor().share_out(&self.topics, &shares);
        for (member, target) in self.members.values_mut().zip(targets) {
            member.shown.target = target;
        }
    }

    /// Brings a member closer to its share.
    fn reconcile(&mut self, id: &str, owned: Option<&Partitions>, now: Monotonic) {
        let member = self.members.get_mut(id).expect("it is a member");
        let shown = &mut member.shown;
        let surplus: Partitions = shown.has.difference(&shown.target).copied().collect();
        shown.has.retain(|partition| !surplus.contains(partition));
        member.revoking.extend(surplus);
        let has_given_up = owned.is_some_and(|owned| owned.is_disjoint(&member.revoking));
        if !member.revoking.is_empty() && !has_given_up {
            // Until then, it stays in its epoch.
            member.revoke_by.get_or_insert(now.after(member.rebalance_timeout));
            return;
        }
        for partition in std::mem::take(&mut member.revoking) {
            self.owners.remove(&partition);
            self.has_changed = true;
        }
        member.revoke_by = None;
        for partition in shown.target.difference(&shown.has.clone()) {
            if let std::collections::btree_map::Entry::Vacant(free) = self.owners.entry(*partition)
            {
                free.insert(id.to_owned());
                shown.has.insert(*partition);
            }
        }
        if shown.epoch != self.epoch {
            (member.previous_epoch, shown.epoch) = (shown.epoch, self.epoch);
            self.has_changed = true;
        }
    }

    fn remove(&mut self, id: &str) {
        self.members.remove(id);
        self.owners.retain(|_, owner| owner != id);
    }
}
