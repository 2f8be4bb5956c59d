//! Events: changes of leaders, members and links, as this node saw them.
//!
//! The observer compares what the node publishes with what it saw at its last look, so the core
//! does no work for it. Events name members and groups, never data of users.

use crate::limits::EVENTS_MAX;
use clocks::{GroupId, LogIndex, Monotonic, NodeId};
use node::{NodeHandle, shown_name};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// A shorter silence is no event: connections are made again, and a new node has none yet.
const SILENCE_MIN: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Event {
    /// This node has started.
    Started,
    /// `leader` is `None` if the group has lost its leader.
    Leader {
        group: u32,
        service: String,
        term: u64,
        leader: Option<String>,
    },
    Silent {
        member: String,
    },
    Heard {
        member: String,
    },
    Added {
        member: String,
    },
    Removed {
        member: String,
    },
}

/// The last events, and the states that they have led to.
#[derive(Default)]
pub(crate) struct EventLog {
    /// In the order in which they were noticed.
    events: VecDeque<(Monotonic, Event)>,
    /// The last event of each group, however old.
    leaders: BTreeMap<u32, (Monotonic, Event)>,
    silent_since: BTreeMap<NodeId, Monotonic>,
    /// Counts the dropped events too.
    pub(super) added: usize,
}

impl EventLog {
    pub(crate) fn all(&self) -> impl ExactSizeIterator<Item = &(Monotonic, Event)> {
        self.events.iter()
    }

    /// The last event of each group among those for which `is_earlier` holds.
    pub(crate) fn leaders_at(
        &self,
        is_earlier: impl Fn(Monotonic) -> bool,
    ) -> Vec<&(Monotonic, Event)> {
        let earlier = self.events.iter().chain(self.leaders.values());
        let earlier = earlier.filter(|(at, _)| is_earlier(*at));
        let by_group = earlier.filter_map(|entry| match entry.1 {
            Event::Leader { group, .. } => Some((group, entry)),
            _ => None,
        });
        by_group.collect::<BTreeMap<_, _>>().into_values().collect()
    }

    pub(crate) fn silent_since(&self, member: NodeId) -> Option<Monotonic> {
        self.silent_since.get(&member).copied()
    }

    pub(super) fn add(&mut self, at: Monotonic, event: Event) {
        if let Event::Leader { group, .. } = event {
            self.leaders.insert(group, (at, event.clone()));
        }
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
        }
        self.events.push_back((at, event));
        self.added += 1;
    }
}

/// What the last look has seen.
pub(super) struct Observer {
    /// `None` after the first look.
    started: Option<Monotonic>,
    /// The entry of the consistent core as of which `groups` and `members` are listed.
    listed_at: Option<LogIndex>,
    groups: BTreeMap<GroupId, SeenGroup>,
    members: BTreeMap<NodeId, SeenMember>,
}

struct SeenGroup {
    service: &'static str,
    /// The leader, with its term.
    leader: Option<(NodeId, u64)>,
}

struct SeenMember {
    name: String,
    has_started: bool,
    heard: Monotonic,
}

impl Observer {
    pub(super) fn new(now: Monotonic) -> Observer {
        let (groups, members) = (BTreeMap::new(), BTreeMap::new());
        Observer { started: Some(now), listed_at: None, groups, members }
    }

    pub(super) fn look(&mut self, node: &NodeHandle, now: Monotonic, log: &mut EventLog) {
        if let Some(started) = self.started.take() {
            log.add(started, Event::Started);
        }
        self.list_groups(node);
        self.list_members(node, now, log);
        self.look_at_links(node, now, log);
        self.look_at_leaders(node, now, log);
    }

    fn list_groups(&mut self, node: &NodeHandle) {
        let applied = Some(node.applied(GroupId::CONSISTENT_CORE));
        if self.listed_at == applied {
            return;
        }
        // If the engine fails, the applier stops the node.
        let Ok(founded) = node.cluster().and_then(|core| core.groups()) else { return };
        self.listed_at = applied;
        let fixed = [GroupId::CONSISTENT_CORE, GroupId::KEYSPACE];
        for group in fixed.into_iter().chain(founded.keys().copied()) {
            let service = node.service_of(group, founded.get(&group));
            self.groups.entry(group).or_insert(SeenGroup { service, leader: None });
        }
    }

    fn list_members(&mut self, node: &NodeHandle, now: Monotonic, log: &mut EventLog) {
        let listed: BTreeMap<NodeId, (String, bool)> = {
            let list = node.members();
            let list = list.borrow();
            let members = list.members.iter().map(|listed| &listed.member);
            members.map(|one| (one.id, (shown_name(one), !one.name.is_empty()))).collect()
        };
        // The members that a node finds at its start were not added now, nor were the founders.
        let is_first = self.members.is_empty();
        let is_founder = |id| node.identity().founders.iter().any(|(founder, _)| *founder == id);
        for (id, seen) in self.members.extract_if(.., |id, _| !listed.contains_key(id)) {
            log.silent_since.remove(&id);
            log.add(now, Event::Removed { member: seen.name });
        }
        for (id, (name, has_started)) in listed {
            if !is_first && !is_founder(id) && !self.members.contains_key(&id) {
                log.add(now, Event::Added { member: name.clone() });
            }
            let heard = self.members.get(&id).map_or(now, |seen| seen.heard);
            self.members.insert(id, SeenMember { name, has_started, heard });
        }
    }

    fn look_at_links(&mut self, node: &NodeHandle, now: Monotonic, log: &mut EventLog) {
        for (id, seen) in self.members.iter_mut().filter(|(id, _)| **id != node.member_id()) {
            if let Some(silence) = node.silence_of(*id).filter(|silence| *silence < SILENCE_MIN) {
                let nanos = u64::try_from(silence.as_nanos()).expect("it is short");
                seen.heard = Monotonic(now.0.saturating_sub(nanos));
                if log.silent_since.remove(id).is_some() {
                    log.add(now, Event::Heard { member: seen.name.clone() });
                }
            } else if now.since(seen.heard) >= SILENCE_MIN && !log.silent_since.contains_key(id) {
                log.silent_since.insert(*id, seen.heard);
                log.add(seen.heard, Event::Silent { member: seen.name.clone() });
            }
        }
    }

    /// A node does not follow the elections of a group that it has no copy of.
    fn look_at_leaders(&mut self, node: &NodeHandle, now: Monotonic, log: &mut EventLog) {
        let started = |id| self.members.get(&id).filter(|seen| seen.has_started);
        let name = |id| started(id).map(|seen| seen.name.clone());
        for (group, seen) in &mut self.groups {
            let term = node.term(*group).0;
            let leader = node.leader(*group);
            let current = leader.map(|leader| (leader, term));
            // A founder may lead before the list of members has its name.
            let is_named = leader.is_none_or(|leader| started(leader).is_some());
            if current != seen.leader && is_named && node.engine().holds(*group) {
                seen.leader = current;
                let (group, service) = (group.0, seen.service.to_owned());
                log.add(now, Event::Leader { group, service, term, leader: leader.and_then(name) });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader(group: u32, term: u64) -> Event {
        Event::Leader { group, service: "keys".to_owned(), term, leader: Some("n1".to_owned()) }
    }

    #[test]
    fn a_leader_outlasts_its_event() {
        let mut log = EventLog::default();
        log.add(Monotonic(1), leader(0, 1));
        for term in 1..=EVENTS_MAX as u64 {
            log.add(Monotonic(10 * term), leader(1, term));
        }
        assert_eq!(log.all().count(), EVENTS_MAX);
        let then = log.leaders_at(|at| at < Monotonic(25));
        assert_eq!(then, [&(Monotonic(1), leader(0, 1)), &(Monotonic(20), leader(1, 2))]);
    }
}
