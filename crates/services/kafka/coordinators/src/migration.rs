//! Converts a group between the classic and the consumer protocol while its members keep reading
//! (KIP-848's online upgrade and downgrade).
//!
//! The first member with `group.protocol=consumer` upgrades a classic group. It is downgraded again
//! when only classic members remain. Invariant: a conversion fences no member, and frees no
//! partition that a member may still read.
//!
//! Not here: the order in which the group's two records are written (`group_coordinator`).

use crate::assigned_group::{
    self, AssignedError, AssignedMember, Group, MEMBERS_MAX, PARTITIONS_MAX,
};
use crate::assignments::{self, NamedPartitions};
use crate::classic_member::Classic;
use crate::consumer_group::{self, ConsumerGroup, Join, MemberName, Phase};
use crate::partition_assignor::{FindTopic, Partitions};
use crate::subscription::{CONSUMER, Subscription, subscription_to};
use clocks::Monotonic;
use std::collections::BTreeSet;

/// The feature level from which a group may have members of both protocols.
pub const MIXED_GROUPS_LEVEL: u32 = 8;

/// Some clients add data to the assignments of these assignors, which only helps them to be sticky.
/// Other assignors may depend on theirs, as that of Kafka Streams does.
const STOCK_ASSIGNORS: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

/// The same members with their partitions, each with the group's generation as its epoch.
pub(crate) fn upgraded(
    classic: &ConsumerGroup,
    find: FindTopic<'_>,
    now: Monotonic,
) -> Result<Group, AssignedError> {
    let refusal = AssignedError::NotConvertible;
    if classic.protocol_type != CONSUMER {
        return Err(refusal("its members are not consumers"));
    }
    if classic.members.len() >= MEMBERS_MAX {
        return Err(refusal("it has too many members"));
    }
    let mut group = Group { epoch: classic.generation, ..Group::default() };
    let mut claims = Vec::new();
    for (id, member) in &classic.members {
        let read = subscription_of(member).zip(assignment_of(member));
        let (subscription, (assigned, user_data)) =
            read.ok_or(refusal("a member's subscription or assignment is malformed"))?;
        if !user_data.is_empty() && !STOCK_ASSIGNORS.contains(&&*classic.protocol) {
            return Err(refusal("it uses a custom assignor, whose data would be lost"));
        }
        let has = claim(&mut group, id, &assigned, find);
        let shown = AssignedMember {
            id: id.clone(),
            instance: member.instance.clone(),
            rack: subscription.rack,
            client_id: member.client_id.clone(),
            host: member.host.clone(),
            epoch: classic.generation,
            names: subscription.topics.clone(),
            pattern: None,
            topics: subscription.topics,
            target: has.clone(),
            has,
        };
        let state = Classic {
            session_timeout: member.session_timeout,
            version: subscription.version,
            protocols: member.protocols.iter().map(|(name, _)| name.clone()).collect(),
            due: None,
            has_synced: true,
        };
        let mut converted = assigned_group::Member::new(shown, Some(state), now);
        converted.rebalance_timeout = member.rebalance_timeout;
        group.members.insert(id.clone(), converted);
        claims.push((id, subscription.owned));
    }
    let topics: BTreeSet<_> = group.members.values().flat_map(|one| &one.shown.topics).collect();
    let counts = topics.into_iter().filter_map(|name| Some(i64::from(find(name)?.1)));
    if counts.sum::<i64>() > PARTITIONS_MAX {
        return Err(refusal("it has too many partitions"));
    }
    // A cooperative member may still read what the last assignment has taken from it.
    for (id, owned) in claims {
        let revoking = claim(&mut group, id, &owned, find);
        group.members.get_mut(id).expect("it was added").revoking = revoking;
    }
    Ok(group)
}

/// Makes a member the owner of those partitions that have none, and returns them.
fn claim(group: &mut Group, id: &str, named: &NamedPartitions, find: FindTopic<'_>) -> Partitions {
    let mut claimed = Partitions::new();
    for (name, indexes) in named {
        let Some((topic, count)) = find(name) else { continue };
        let existing = indexes.iter().filter(|index| (0..count).contains(*index));
        claimed.extend(existing.map(|index| (topic, *index)));
    }
    claimed.retain(|partition| !group.owners.contains_key(partition));
    group.owners.extend(claimed.iter().map(|partition| (*partition, id.to_owned())));
    claimed
}

/// A member whose subscription had no room in the record says it when it joins again.
fn subscription_of(member: &consumer_group::Member) -> Option<Subscription> {
    match member.protocols.first().filter(|_| member.has_subscription()) {
        Some((_, said)) => Subscription::read(said),
        None => Some(Subscription::default()),
    }
}

fn assignment_of(member: &consumer_group::Member) -> Option<(NamedPartitions, &[u8])> {
    if member.assignment.is_empty() {
        return Some((Vec::new(), &[]));
    }
    assignments::read(&member.assignment)
}

/// The request with which a member of a classic group waits to join.
pub(crate) fn request_of(id: String, member: consumer_group::Member) -> Join {
    Join {
        member: MemberName { id, instance: member.instance },
        fresh_id: String::new(),
        comes_again: false,
        client_id: member.client_id,
        host: member.host,
        session_timeout: member.session_timeout,
        rebalance_timeout: member.rebalance_timeout,
        protocol_type: CONSUMER.to_owned(),
        protocols: member.protocols,
    }
}

/// The generation with which the group can become a classic one now. A classic group has only one,
/// so the members first have to reach the same epoch. Usually they are there already.
pub(crate) fn downgrade_generation(group: &Group) -> Option<i32> {
    let epoch = group.members.values().next()?.shown.epoch;
    let is_ready = |member: &assigned_group::Member| {
        member.classic.as_ref().is_some_and(|classic| classic.has_synced)
            && member.shown.epoch == epoch
            && member.revoking.is_empty()
    };
    group.members.values().all(is_ready).then_some(epoch)
}

/// Fills a classic group that has no members. It has no leader yet, so it must rebalance.
pub(crate) fn downgrade(group: &Group, generation: i32, into: &mut ConsumerGroup) {
    assert!(into.members.is_empty(), "a group has members of one kind");
    for (member, classic) in group.classic_members() {
        let shown = &member.shown;
        let subscription = subscription_to(&shown.topics);
        let protocols = classic.protocols.iter().map(|name| (name.clone(), subscription.clone()));
        let converted = consumer_group::Member {
            instance: shown.instance.clone(),
            client_id: shown.client_id.clone(),
            host: shown.host.clone(),
            session_timeout: classic.session_timeout,
            rebalance_timeout: member.rebalance_timeout,
            protocols: protocols.collect(),
            assignment: assignments::write(&shown.has, &group.topics, classic.version),
            joining: None,
            syncing: None,
            expires: member.expires,
        };
        into.members.insert(shown.id.clone(), converted);
    }
    (into.phase, into.generation) = (Phase::Stable, generation);
    (into.protocol_type, into.leader) = (CONSUMER.to_owned(), String::new());
    into.protocol = into.choose_protocol();
    into.weigh();
}
