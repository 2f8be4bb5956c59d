//! Wait Graph: finds deadlocks among the keepers of a spread database (centralized detection in the
//! global wait-for graph; Bernstein, Hadzilacos and Goodman 1987, section 3.11).
//!
//! Each keeper finds the cycles among its own locks. For the others, a waiting session collects the
//! waits of all members. The session that has begun to wait last is the victim, so a cycle has one.
//!
//! Members answer at different moments. So a wait counts only if the waiter's member
//! confirms it, and a cycle only if two collections show the same waits.

use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use store::DecodeError;
use store::codec::{get_u32, get_u64, put_count};

/// A session that waits, as its own member knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WaitingSession {
    /// That of the keeper. `None`: the lock is one of its member.
    pub group: Option<GroupId>,
    /// Milliseconds since 1970. A wrong clock changes only which session is the victim.
    pub since: u64,
}

/// The waits that some members know.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WaitGraph {
    pub waiting: BTreeMap<u64, WaitingSession>,
    /// Waiter, holder, and the group of the keeper. `None`: the lock is one of their member.
    pub edges: BTreeSet<(u64, u64, Option<GroupId>)>,
}

impl WaitGraph {
    /// Adds the waits of another member.
    pub fn add(&mut self, mut other: WaitGraph) {
        self.waiting.append(&mut other.waiting);
        self.edges.append(&mut other.edges);
    }

    /// Keeps only the waits that an earlier collection has shown too.
    pub fn confirm(&mut self, earlier: &WaitGraph) {
        self.waiting.retain(|session, wait| earlier.waiting.get(session) == Some(wait));
        self.edges.retain(|edge| earlier.edges.contains(edge));
    }

    /// Whether the session is the last one that has joined a cycle.
    #[must_use]
    pub fn is_victim(&self, session: u64) -> bool {
        let Some(own) = self.waiting.get(&session) else { return false };
        let counts = |waiter: u64, keeper: Option<GroupId>| {
            let is_earlier = |it: &WaitingSession| (it.since, waiter) <= (own.since, session);
            let wait = self.waiting.get(&waiter).filter(|wait| is_earlier(wait));
            wait.is_some_and(|wait| wait.group == keeper)
        };
        let (mut seen, mut open) = (BTreeSet::new(), vec![session]);
        while let Some(next) = open.pop() {
            let edges = self.edges.range((next, 0, None)..).take_while(|edge| edge.0 == next);
            let holders = edges.filter(|edge| counts(next, edge.2)).map(|edge| edge.1);
            open.extend(holders.filter(|holder| seen.insert(*holder)));
        }
        seen.contains(&session)
    }

    /// No group of tables has the number zero.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        put_count(&mut out, self.waiting.len());
        let waiting = self.waiting.iter().map(|(id, it)| (*id, it.since, it.group));
        for (session, other, group) in waiting.chain(self.edges.iter().copied()) {
            out.put_u64(session);
            out.put_u64(other);
            out.put_u32(group.map_or(0, |group| group.0));
        }
        out.freeze()
    }

    /// # Errors
    /// The answer is damaged.
    pub fn decode(mut answer: Bytes) -> Result<WaitGraph, DecodeError> {
        let (input, mut graph) = (&mut answer, WaitGraph::default());
        for _ in 0..get_u32(input)? {
            let (session, since, group) = get_wait(input)?;
            graph.waiting.insert(session, WaitingSession { group, since });
        }
        while !input.is_empty() {
            graph.edges.insert(get_wait(input)?);
        }
        Ok(graph)
    }
}

fn get_wait(input: &mut Bytes) -> Result<(u64, u64, Option<GroupId>), DecodeError> {
    let (session, other, group) = (get_u64(input)?, get_u64(input)?, get_u32(input)?);
    Ok((session, other, (group != 0).then_some(GroupId(group))))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Session 1 waits for 2 in one group, 2 for 3 at their member, and 3 for 1 in another group.
    fn cycle() -> WaitGraph {
        let (one, other) = (GroupId(16), GroupId(17));
        let wait = |group, since| WaitingSession { group, since };
        WaitGraph {
            waiting: [(1, wait(Some(one), 20)), (2, wait(None, 5)), (3, wait(Some(other), 10))]
                .into(),
            edges: [(1, 2, Some(one)), (2, 3, None), (3, 1, Some(other))].into(),
        }
    }

    #[test]
    fn the_last_session_of_a_cycle_is_its_only_victim() {
        let graph = WaitGraph::decode(cycle().encode()).expect("it is whole");
        assert_eq!([1, 2, 3].map(|session| graph.is_victim(session)), [true, false, false]);
        let mut graph = cycle();
        graph.waiting.insert(2, WaitingSession { group: None, since: 30 });
        assert_eq!([1, 2, 3].map(|session| graph.is_victim(session)), [false, true, false]);
    }

    #[test]
    fn a_wait_that_has_ended_or_changed_closes_no_cycle() {
        let mut elsewhere = cycle();
        elsewhere.waiting.insert(3, WaitingSession { group: Some(GroupId(18)), since: 10 });
        assert!(!elsewhere.is_victim(1));
        let mut later = cycle();
        later.waiting.insert(3, WaitingSession { group: Some(GroupId(17)), since: 15 });
        assert!(later.is_victim(1));
        later.confirm(&cycle());
        assert!(!later.is_victim(1));
    }
}
