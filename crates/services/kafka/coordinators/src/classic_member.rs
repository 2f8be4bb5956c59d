//! Classic consumers in a group whose partitions the coordinator shares out (KIP-848, "Supporting
//! Online Consumer Group Upgrade").
//!
//! Such a member's generation is its epoch, and it is never the leader. Its request to join counts
//! as a heartbeat of the new protocol that says everything, and its request to sync fetches the
//! result. Its own heartbeats only tell it when to join again. No member waits for another one.

use crate::assigned_group::{AssignedError, Beat, Group, Member};
use crate::assignments;
use crate::consumer_group::{GroupError, Join, Joined, MemberName, SESSION_TIMEOUTS};
use crate::partition_assignor::FindTopic;
use crate::subscription::{CONSUMER, Subscription};
use bytes::Bytes;
use clocks::Monotonic;
use std::time::Duration;

/// Most bytes of the names of a member's protocols.
const PROTOCOL_NAMES_BYTES_MAX: usize = 4096;

/// What the coordinator knows of a classic member besides.
#[derive(Clone, Debug)]
pub(crate) struct Classic {
    pub(crate) session_timeout: Duration,
    /// Of its subscription. Its assignment gets the same.
    pub(crate) version: i16,
    /// The names of its assignors, which count again once the group is a classic one.
    pub(crate) protocols: Vec<String>,
    /// It is removed then, unless it has taken the next step: to join, or to sync.
    pub(crate) due: Option<Monotonic>,
    /// It has fetched its partitions since it joined last.
    pub(crate) has_synced: bool,
}

impl From<AssignedError> for GroupError {
    fn from(error: AssignedError) -> GroupError {
        match error {
            AssignedError::UnknownMember => GroupError::UnknownMember,
            AssignedError::Fenced => GroupError::IllegalGeneration,
            AssignedError::StaleEpoch => GroupError::StaleEpoch,
            AssignedError::UnreleasedInstance | AssignedError::FencedInstance => {
                GroupError::FencedInstance
            }
            AssignedError::GroupFull => GroupError::GroupFull,
            AssignedError::NotConvertible(_) => GroupError::InconsistentProtocol,
        }
    }
}

impl Group {
    pub(crate) fn classic_members(&self) -> impl Iterator<Item = (&Member, &Classic)> {
        self.members.values().filter_map(|member| Some((member, member.classic.as_ref()?)))
    }

    /// Whether the group can take this member, and what it subscribes to. It needs an assignor in
    /// common with the other classic members, or they could not go on by themselves.
    pub(crate) fn check_join(&self, join: &Join) -> Result<Subscription, GroupError> {
        if !SESSION_TIMEOUTS.contains(&join.session_timeout) {
            return Err(GroupError::InvalidSessionTimeout);
        }
        let MemberName { id, instance } = &join.member;
        let is_own = |member: &Member| {
            member.shown.id == *id || instance.is_some() && member.shown.instance == *instance
        };
        let is_shared = |name: &String| {
            self.classic_members()
                .all(|(member, classic)| is_own(member) || classic.protocols.contains(name))
        };
        let names = || join.protocols.iter().map(|(name, _)| name);
        let fits = join.protocol_type == CONSUMER
            && names().map(String::len).sum::<usize>() <= PROTOCOL_NAMES_BYTES_MAX
            && names().any(is_shared);
        let said = join.protocols.first().filter(|_| fits);
        said.and_then(|(_, said)| Subscription::read(said)).ok_or(GroupError::InconsistentProtocol)
    }

    /// A member joins under the id in `join.member`. What it no longer owns is free for others.
    pub(crate) fn join_classic(
        &mut self,
        join: Join,
        subscription: Subscription,
        find: FindTopic<'_>,
        now: Monotonic,
    ) -> Result<Joined, GroupError> {
        let protocols: Vec<String> = join.protocols.into_iter().map(|(name, _)| name).collect();
        let protocol = protocols.first().cloned().unwrap_or_default();
        let classic = Classic {
            session_timeout: join.session_timeout,
            version: subscription.version,
            protocols,
            due: Some(now.after(join.rebalance_timeout)),
            has_synced: false,
        };
        let beat = Beat {
            member: join.member.id,
            instance: join.member.instance,
            rack: subscription.rack,
            client_id: join.client_id,
            host: join.host,
            rebalance_timeout: Some(join.rebalance_timeout),
            topics: Some(subscription.topics),
            pattern: Some(None),
            owned: Some(assignments::by_ids(&subscription.owned, |name| Some(find(name)?.0))),
            ..Beat::default()
        };
        let heard = self.hear(beat, Some(classic), find, now)?;
        Ok(Joined {
            member_id: heard.member,
            generation: heard.epoch,
            protocol_type: CONSUMER.to_owned(),
            protocol,
            leader: String::new(),
            members: Vec::new(),
            skips_assignment: false,
        })
    }

    /// The member's assignment.
    pub(crate) fn sync_classic(
        &mut self,
        name: &MemberName,
        generation: i32,
        now: Monotonic,
    ) -> Result<Bytes, GroupError> {
        self.check_generation(name, generation)?;
        let member = self.members.get_mut(&name.id).expect("it was found");
        member.renew_session(now);
        // One that has to give partitions up stays in its epoch, and must hear which.
        if member.shown.epoch != self.epoch && member.revoking.is_empty() {
            return Err(GroupError::RebalanceInProgress);
        }
        let classic = member.classic.as_mut().expect("it was checked");
        (classic.due, classic.has_synced) = (None, true);
        Ok(assignments::write(&member.shown.has, &self.topics, classic.version))
    }

    /// Tells a member to join again if that would change its partitions or its epoch.
    pub(crate) fn hear_classic(
        &mut self,
        name: &MemberName,
        generation: i32,
        now: Monotonic,
    ) -> Result<(), GroupError> {
        self.check_generation(name, generation)?;
        let member = self.members.get_mut(&name.id).expect("it was found");
        member.renew_session(now);
        // An eager consumer stops reading to join, so it waits until all that it lacks is free.
        let mut lacking = member.shown.target.difference(&member.shown.has).peekable();
        let gets_more =
            lacking.peek().is_some() && lacking.all(|one| !self.owners.contains_key(one));
        if member.shown.epoch == self.epoch && member.revoking.is_empty() && !gets_more {
            return Ok(());
        }
        let classic = member.classic.as_mut().expect("it was checked");
        classic.due.get_or_insert(now.after(member.rebalance_timeout));
        Err(GroupError::RebalanceInProgress)
    }

    /// Whether a member of either protocol may commit offsets.
    pub(crate) fn check_commit(&self, name: &MemberName, epoch: i32) -> Result<(), GroupError> {
        match self.members.get(&name.id).filter(|member| member.classic.is_none()) {
            Some(member) if member.shown.epoch == epoch => Ok(()),
            Some(_) => Err(GroupError::StaleEpoch),
            None if name.id.is_empty() => Err(GroupError::UnknownMember),
            None => self.check_generation(name, epoch),
        }
    }

    pub(crate) fn find_classic(&self, name: &MemberName) -> Result<&Member, GroupError> {
        let member = match self.static_member(name.instance.as_ref()) {
            Some(member) if member.shown.id != name.id => return Err(GroupError::FencedInstance),
            None if name.instance.is_none() => self.members.get(&name.id),
            member => member,
        };
        member.filter(|member| member.classic.is_some()).ok_or(GroupError::UnknownMember)
    }

    fn check_generation(&self, name: &MemberName, generation: i32) -> Result<(), GroupError> {
        let is_current = self.find_classic(name)?.shown.epoch == generation;
        if is_current { Ok(()) } else { Err(GroupError::IllegalGeneration) }
    }
}
