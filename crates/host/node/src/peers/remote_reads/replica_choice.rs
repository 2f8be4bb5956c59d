//! Replica Choice: which member serves the next view of a group that has no copy here.
//!
//! Any replica may, since it first applies the entry that the view has to see. Those in this node's
//! rack take turns, or else all. One that was slow or has failed comes last for a while.

use crate::runtime::boot_clock::real_monotonic_now;
use clocks::{Monotonic, NodeId};
use peer::{Awaited, BATCHES_LEVEL, Found};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use store::{Engine, EngineError};

/// A member that takes longer to open a view is avoided …
const SLOW: Duration = Duration::from_millis(400);
/// … for so long.
const AVOIDED: Duration = Duration::from_secs(30);
/// How often the racks and the feature level are read.
const REFRESH: Duration = Duration::from_secs(1);

pub(super) struct ReplicaChoice {
    member: NodeId,
    own: Arc<dyn Engine>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    refreshed: Option<Monotonic>,
    feature_level: u32,
    /// The members in this node's rack.
    near: BTreeSet<NodeId>,
    avoided_until: BTreeMap<NodeId, Monotonic>,
    turn: usize,
}

impl State {
    /// `members` has the leader first. If all are avoided, it stays there.
    fn order(&mut self, members: &[NodeId], now: Monotonic) -> Vec<NodeId> {
        self.avoided_until.retain(|_, until| now < *until);
        self.turn = self.turn.wrapping_add(1);
        let is_avoided = |member: &NodeId| self.avoided_until.contains_key(member);
        let (avoided, ready): (Vec<_>, Vec<_>) = members.iter().copied().partition(is_avoided);
        let (mut near, mut far): (Vec<_>, Vec<_>) =
            ready.into_iter().partition(|member| self.near.contains(member));
        for equals in [&mut near, &mut far] {
            let first = self.turn % equals.len().max(1);
            equals.rotate_left(first);
        }
        [near, far, avoided].concat()
    }
}

impl ReplicaChoice {
    pub(super) fn new(member: NodeId, own: Arc<dyn Engine>) -> ReplicaChoice {
        ReplicaChoice { member, own, state: Mutex::default() }
    }

    /// The members in the order in which they are asked.
    pub(super) fn order(&self, members: &[NodeId]) -> Vec<NodeId> {
        self.refresh();
        self.state().order(members, real_monotonic_now())
    }

    pub(super) fn take_batches(&self) -> bool {
        self.state().feature_level >= BATCHES_LEVEL
    }

    /// Waits until a member has opened a view.
    pub(super) fn watch(&self, member: NodeId, answer: Awaited) -> Result<Found, EngineError> {
        let began = real_monotonic_now();
        let found = answer();
        let now = real_monotonic_now();
        if found.is_err() || now.since(began) > SLOW {
            self.state().avoided_until.insert(member, now.after(AVOIDED));
        }
        found
    }

    /// Reads without the lock: the repair of a damaged value comes here from within a read.
    fn refresh(&self) {
        let (mut state, now) = (self.state(), real_monotonic_now());
        if state.refreshed.is_some_and(|at| now.since(at) < REFRESH) {
            return;
        }
        state.refreshed = Some(now);
        drop(state);
        let Ok(core) = cluster::Reader::open(&self.own) else { return };
        let racks = core.member_table().ok().flatten().map(|table| table.racks).unwrap_or_default();
        let near = racks.iter().filter(|(_, rack)| racks.get(&self.member) == Some(rack));
        let mut state = self.state();
        state.near = near.map(|(member, _)| *member).collect();
        state.feature_level = core.feature_level();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_own_rack_comes_first_and_a_slow_member_last() {
        let (members, now) = ([1, 2, 3].map(NodeId), Monotonic(0));
        let firsts = |state: &mut State, now| -> BTreeSet<u64> {
            (0..6).map(|_| state.order(&members, now)[0].0).collect()
        };
        let mut state = State::default();
        assert_eq!(firsts(&mut state, now), [1, 2, 3].into());
        state.near.insert(NodeId(3));
        assert_eq!(firsts(&mut state, now), [3].into());
        state.avoided_until.insert(NodeId(3), now.after(AVOIDED));
        assert_eq!(firsts(&mut state, now), [1, 2].into());
        assert_eq!(state.order(&members, now).last(), Some(&NodeId(3)));
        assert_eq!(firsts(&mut state, now.after(AVOIDED)), [3].into());
    }
}
