//! Which consumer groups a user may use.
//!
//! A group that is granted to a role belongs to this role's users. Any other group is open to the
//! users who may read all topics that its members subscribe to or that it has offsets for. A member
//! may always go on in its own name, whatever the others subscribe to.
//!
//! Not here: the permissions on the topics that a request names. Each call checks them besides.

use crate::directory::Directory;
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::wire::{Input, Wire};
use bytes::Bytes;
use clocks::Monotonic;
use kafka_coordinators::{Join, MemberName, subscription_to};
use keyspace::command::PermissionKind;
use std::collections::BTreeSet;
use std::time::Duration;
use store::Caller;
use topic_tasks::Led;
use topics::Reader;

/// Groups with more members and offsets are not searched for every call, but once in a while for
/// each user.
const SEARCHED_ALWAYS: usize = 100;
const ADMITTED_FOR: Duration = Duration::from_secs(1);
/// The protocol type whose members say which topics they subscribe to. Kafka Connect has its own.
pub(crate) const CONSUMER: &str = "consumer";

enum Admission {
    /// The group is the caller's, or the caller may read every topic.
    Granted,
    /// The group's topics decide.
    ByTopics,
}

impl Dispatch {
    /// Runs `ask` at the coordinator of a group, if that is here and the user may use the group.
    pub(crate) async fn at_coordinator<T>(
        &self,
        group: &str,
        who: &Identity,
        ask: impl FnOnce(&mut Led, Monotonic) -> T,
    ) -> Result<T, ErrorCode> {
        self.as_members(group, &[], who, ask).await
    }

    /// Runs `ask` on behalf of a member; see [`Dispatch::as_members`].
    pub(crate) async fn as_member<T>(
        &self,
        group: &str,
        member: &MemberName,
        who: &Identity,
        ask: impl FnOnce(&mut Led, Monotonic) -> T,
    ) -> Result<T, ErrorCode> {
        self.as_members(group, &[&member.id], who, ask).await
    }

    /// Runs `ask` on behalf of a client that commits offsets. Only a member names a generation.
    pub(crate) async fn as_committer<T>(
        &self,
        group: &str,
        (member, generation): (&MemberName, i32),
        who: &Identity,
        ask: impl FnOnce(&mut Led, Monotonic) -> T,
    ) -> Result<T, ErrorCode> {
        let ids: &[&str] = if generation < 0 { &[] } else { &[&member.id] };
        self.as_members(group, ids, who, ask).await
    }

    /// Runs `ask` on behalf of members. If all are the user's own, the group's topics do not
    /// matter; `ask` has to fail if they are no members.
    pub(crate) async fn as_members<T>(
        &self,
        group: &str,
        members: &[&str],
        who: &Identity,
        ask: impl FnOnce(&mut Led, Monotonic) -> T,
    ) -> Result<T, ErrorCode> {
        if group.len() > topics::limits::NAME_BYTES_MAX {
            return Err(ErrorCode::InvalidGroupId);
        }
        let admission = self.admission(group, who)?;
        let are_own = !members.is_empty() && members.iter().all(|member| is_own(member, who));
        let directory = self.directory();
        let asked = self.shared.coordinator.with(&self.node, group, |led, now| {
            if matches!(admission, Admission::ByTopics) && !are_own {
                self.check_topics(led, &directory, (group, who), now)?;
            }
            Ok(ask(led, now))
        });
        asked.await?
    }

    /// Whether the user may read the topics that a classic consumer subscribes to.
    pub(crate) fn may_subscribe(&self, join: &Join, who: &Identity) -> bool {
        let said = join.protocols.first().map(|(_, said)| said.clone()).unwrap_or_default();
        let topics = subscribed_topics(&join.protocol_type, said).unwrap_or_default();
        topics.iter().all(|topic| self.may_use(who, topic, PermissionKind::Read))
    }

    fn admission(&self, group: &str, who: &Identity) -> Result<Admission, ErrorCode> {
        let accounts = self.node.accounts();
        if !accounts.is_enabled() {
            return Ok(Admission::Granted);
        }
        let resource = format!("group:{group}");
        let may_read = |what: &str| accounts.may_use(who.as_ref(), what, PermissionKind::Read);
        let (allowed, admission) = if accounts.is_reserved(&resource) {
            (may_read(&resource), Admission::Granted)
        } else if may_read("topic:*").is_ok() {
            (Ok(()), Admission::Granted)
        } else {
            (accounts.may_use_some(who.as_ref(), "topic:"), Admission::ByTopics)
        };
        allowed.map(|()| admission).map_err(|_| ErrorCode::GroupAuthorizationFailed)
    }

    /// Checks that the user may read all topics of a group. One without members and offsets has
    /// none.
    fn check_topics(
        &self,
        led: &mut Led,
        directory: &Directory,
        (group, who): (&str, &Identity),
        now: Monotonic,
    ) -> Result<(), ErrorCode> {
        if led.is_admitted(group, user_name(who), now) {
            return Ok(());
        }
        let (protocol_type, members) = members_of(led, group);
        let count = members.len();
        let (own, others): (Vec<_>, Vec<_>) =
            members.into_iter().partition(|(id, _)| is_own(id, who));
        let mut topics = BTreeSet::new();
        for (_, subscription) in others {
            match subscribed_topics(&protocol_type, subscription) {
                Some(named) => topics.extend(named),
                // Such a group belongs to the users who have members in it.
                None if own.is_empty() => return Err(ErrorCode::GroupAuthorizationFailed),
                None => {}
            }
        }
        let reader = Reader::open(self.node.engine(), led.group);
        let offsets = reader.and_then(|reader| reader.all_committed(group));
        let offsets = offsets.map_err(|_| ErrorCode::KafkaStorageError)?;
        let ids: BTreeSet<u128> = offsets.iter().map(|(place, _)| place.topic).collect();
        let known = ids.into_iter().filter_map(|id| directory.topic_by_id(id));
        topics.extend(known.map(|topic| topic.name.clone()));
        if !topics.iter().all(|topic| self.may_use(who, topic, PermissionKind::Read)) {
            return Err(ErrorCode::GroupAuthorizationFailed);
        }
        if count + offsets.len() > SEARCHED_ALWAYS {
            led.admit(group, user_name(who), (now, now.after(ADMITTED_FOR)));
        }
        Ok(())
    }
}

/// The protocol type of a group, and its members' ids with what they said when they joined.
fn members_of(led: &Led, group: &str) -> (String, Vec<(String, Bytes)>) {
    let Some(known) = led.coordinator.assigned().describe(group) else {
        return led.classic_members(group);
    };
    let members = known.members.into_iter();
    (
        CONSUMER.to_owned(),
        members.map(|member| (member.id, subscription_to(&member.topics))).collect(),
    )
}

/// The topics that a member has named when it joined; `None` if it speaks another protocol.
fn subscribed_topics(protocol_type: &str, subscription: Bytes) -> Option<Vec<String>> {
    // A version comes first. All have the topics behind it.
    let mut input = Input::new(subscription, 0, false);
    let is_consumer = protocol_type == CONSUMER && i16::read(&mut input).is_ok();
    if is_consumer { Vec::read(&mut input).ok() } else { None }
}

/// The topics that the members of a group read. Those of another protocol do not say so, and keep
/// everything that the group has.
pub(crate) fn subscribed_by_members(led: &Led, group: &str) -> Result<BTreeSet<String>, ErrorCode> {
    let (protocol_type, members) = members_of(led, group);
    let topics = members.into_iter().map(|(_, said)| subscribed_topics(&protocol_type, said));
    let topics: Option<Vec<Vec<String>>> = topics.collect();
    Ok(topics.ok_or(ErrorCode::NonEmptyGroup)?.into_iter().flatten().collect())
}

/// An id for a new member. It tells whose the member is, to later coordinators, too.
pub(crate) fn new_member_id(name: &str, random: [u8; 8], who: &Identity) -> String {
    let random = u64::from_be_bytes(random);
    format!("{name}-{random:016x}{:016x}", owner_mark(random, who))
}

/// Whether a member with this id is the user's. The id may be made up: then it has no member.
fn is_own(member_id: &str, who: &Identity) -> bool {
    let number = member_id.rsplit_once('-').map(|(_, number)| u128::from_str_radix(number, 16));
    let Some(Ok(number)) = number else { return false };
    who.is_some() && number as u64 == owner_mark((number >> 64) as u64, who)
}

pub(crate) fn user_name(who: &Identity) -> &str {
    match who {
        Some(Caller::User { name, .. }) => name,
        Some(Caller::Cluster) | None => "",
    }
}

/// FNV-1a of the random number and the user's name. Members of all releases compute the same.
fn owner_mark(random: u64, who: &Identity) -> u64 {
    let bytes = random.to_be_bytes().into_iter().chain(user_name(who).bytes());
    let add = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.fold(0xcbf2_9ce4_8422_2325, add)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(name: &str) -> Identity {
        Some(Caller::User { name: name.to_owned(), revision: 1 })
    }

    #[test]
    fn an_id_tells_whose_the_member_is() {
        let id = new_member_id("client-1", [7; 8], &user("ann"));
        assert!(is_own(&id, &user("ann")));
        assert!(!is_own(&id, &user("bob")) && !is_own(&id, &None));
        for other in ["", "-", "client-1", "client-00000000000000000000000000000000"] {
            assert!(!is_own(other, &user("ann")), "{other}");
        }
        assert!(!is_own(&new_member_id("client", [7; 8], &None), &None), "nobody's");
    }

    #[test]
    fn only_consumers_name_their_topics() {
        let said = Bytes::from_static(b"\0\x03\0\0\0\x02\0\x01a\0\x02bc\xff\xff\xff\xff");
        let named = Some(vec!["a".to_owned(), "bc".to_owned()]);
        assert_eq!(subscribed_topics("consumer", said.clone()), named);
        assert_eq!(subscribed_topics("connect", said.clone()), None);
        assert_eq!(subscribed_topics("consumer", said.slice(..8)), None);
        assert_eq!(subscribed_topics("consumer", Bytes::new()), None);
        let topics = BTreeSet::from(["a".to_owned(), "bc".to_owned()]);
        let said = subscription_to(&topics);
        assert_eq!(subscribed_topics("consumer", said), Some(topics.into_iter().collect()));
    }
}
