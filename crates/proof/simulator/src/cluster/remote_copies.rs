//! Remote copies: the readers of a member use the state of another one, for groups that it has no
//! copy of.
//!
//! Such a read takes no time here, and no fault stops it while the other process runs. It sees the
//! oldest state that it may, so that a bound which is too low shows. Not here: which members have a
//! copy (`replica`), and the connections of production (`node`). Tasks do use its views and batches
//! (`peer`).

use crate::client::{Response, State};
use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::{Phase, World};
use crate::faults::membership_nemesis::is_founded;
use crate::feature::Feature;
use crate::mark::Mark;
use clocks::{GroupId, LogIndex, NodeId};
use peer::{Awaited, BATCHES_LEVEL, Holders, Read, RemoteCopy, answer_read};
use replica::{AppliedState, CoreConfig, LogEvent};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use store::{Engine, EngineError, MemEngine, RoutedEngine, Shortage, StateView};

/// What a process knows about them.
#[derive(Default)]
pub(crate) struct RemoteCopies {
    /// For each group without a copy here: the members that may have one.
    members: BTreeMap<GroupId, Vec<NodeId>>,
    /// Readers must see at least these entries.
    seen: BTreeMap<GroupId, LogIndex>,
    /// What tasks read these groups through.
    engines: BTreeMap<GroupId, (Arc<Replicas>, Arc<dyn Engine>)>,
    rounds: Arc<AtomicU64>,
}

/// The members that a process can read a group at. They answer at once.
struct Replicas {
    own: Arc<dyn Engine>,
    rounds: Arc<AtomicU64>,
    state: Mutex<Reachable>,
}

#[derive(Default)]
struct Reachable {
    /// The oldest state first.
    engines: Vec<MemEngine>,
    seen: LogIndex,
    views: BTreeMap<u64, StateView>,
    last_view: u64,
}

impl Replicas {
    fn state(&self) -> MutexGuard<'_, Reachable> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Holders for Replicas {
    /// They are named by their places in the list.
    fn members(&self) -> Vec<NodeId> {
        (0..self.state().engines.len() as u64).map(NodeId).collect()
    }

    fn least_index(&self) -> LogIndex {
        self.state().seen
    }

    fn take_batches(&self) -> bool {
        cluster::Reader::open(&self.own).is_ok_and(|core| core.feature_level() >= BATCHES_LEVEL)
    }

    fn new_view(&self) -> u64 {
        let mut state = self.state();
        state.last_view += 1;
        state.last_view
    }

    fn send(&self, NodeId(place): NodeId, view: u64, read: Read) -> Awaited {
        let mut state = self.state();
        if let Some(((group, index), engine)) = read.opens().zip(state.engines.get(place as usize))
            && let Ok(opened) = StateView::within(engine.snapshot().into(), group)
            && opened.applied().index >= index.max(1)
        {
            state.views.insert(view, opened);
        }
        let Some(view) = state.views.get(&view) else {
            return Box::new(|| Err(EngineError("the member is behind".to_owned())));
        };
        // Requests that are sent before the same wait share a round trip.
        let (found, rounds) = (answer_read(view, read), Arc::clone(&self.rounds));
        let round = rounds.load(Relaxed) + 1;
        Box::new(move || {
            rounds.fetch_max(round, Relaxed);
            found
        })
    }

    fn close(&self, _: NodeId, view: u64) {
        self.state().views.remove(&view);
    }
}

impl RemoteCopies {
    /// Before the log machine has said anything.
    pub(crate) fn at_first(config: &CoreConfig, applied: &AppliedState) -> RemoteCopies {
        let is_founded = |group: &GroupId| config.groups.iter().all(|(always, _)| always != group);
        let empty = applied.groups.iter().filter(|(_, applied)| applied.position.index == 0);
        let lacking = empty.map(|(group, _)| *group).filter(is_founded);
        let members = lacking.map(|group| (group, Vec::new())).collect();
        RemoteCopies { members, ..RemoteCopies::default() }
    }

    /// How often the tasks of this process have waited for reads at other members, one wait after
    /// the other.
    pub(crate) fn rounds(&self) -> u64 {
        self.rounds.load(Relaxed)
    }

    pub(crate) fn read_at(&mut self, group: GroupId, members: Option<Vec<NodeId>>) {
        match members {
            Some(members) => _ = self.members.insert(group, members),
            None => _ = self.members.remove(&group),
        }
    }

    pub(crate) fn read_from(&mut self, group: GroupId, index: LogIndex) {
        let seen = self.seen.entry(group).or_default();
        *seen = index.max(*seen);
    }

    pub(crate) fn reread(&mut self, group: GroupId) {
        self.seen.remove(&group);
    }

    /// The groups that it has no copy of, and which entries their readers must see.
    pub(crate) fn lacking(&self) -> impl Iterator<Item = (GroupId, LogIndex)> {
        let seen = |group| self.seen.get(group).copied().unwrap_or_default();
        self.members.keys().map(move |group| (*group, seen(group)))
    }

    /// Whether this process has no copy of the group.
    pub(crate) fn lacks(&self, group: GroupId) -> bool {
        self.members.contains_key(&group)
    }
}

impl World {
    /// Until its next start, a member may have no room for a second copy of a group.
    pub(crate) fn tighten_disk(&mut self, slot: Slot) {
        if self.phase != Phase::Safety || !self.swarm.features.contains(&Feature::TIGHT_DISKS) {
            return;
        }
        let engine = &self.nodes[slot].engine;
        let held = engine.disk_bytes();
        let room = self.fault_rng.pick(&[0, held / 16, held / 4, 2 * held]);
        engine.limit(Some(held + room));
    }

    /// A member has written a part of a copy, which must fit beside what it had.
    pub(crate) fn check_room(&mut self, slot: Slot, event: &LogEvent) {
        let LogEvent::SnapshotWritten { group, chunk: 1.., done: false, .. } = event else {
            return;
        };
        let is_full = self.nodes[slot].engine.room_before(Shortage::Keys) == 0;
        if is_founded(*group) && is_full {
            let detail = format!("node {} is full with a second copy of {group}", slot + 1);
            self.check(Err(Violation { invariant: "a copy leaves room on its disk", detail }));
        }
    }

    /// What the readers of a member see as of now. `None` if a group is out of their reach.
    pub(crate) fn state(&self, slot: Slot) -> Option<State> {
        let process = self.nodes[slot].process.as_ref()?;
        if process.copies.members.is_empty() {
            return Some(process.own_state());
        }
        let routed = RoutedEngine::new(Arc::new(process.appliers.engine().clone()));
        for group in process.copies.members.keys() {
            let copy = Arc::new(self.copy_for(slot, *group)?);
            routed.route(*group, Some(copy as Arc<dyn Engine>));
        }
        Some(State(Arc::new(routed)))
    }

    /// What the readers of a member see of a group that it has no copy of.
    pub(crate) fn copy_for(&self, slot: Slot, group: GroupId) -> Option<MemEngine> {
        let copies = &self.nodes[slot].process.as_ref()?.copies;
        let seen = copies.seen.get(&group).copied().unwrap_or_default();
        self.copies_at(&copies.members[&group], group, seen).into_iter().next()
    }

    /// The same for its tasks, which may ask for a later entry.
    pub(crate) fn remote_engine(&mut self, slot: Slot, group: GroupId) -> Option<Arc<dyn Engine>> {
        let copies = &self.nodes[slot].process.as_ref()?.copies;
        let seen = copies.seen.get(&group).copied().unwrap_or_default();
        let engines = self.copies_at(&copies.members[&group], group, seen);
        if engines.is_empty() {
            return None;
        }
        let process = self.process(slot);
        let (own, copies) = (process.appliers.engine(), &mut process.copies);
        let (replicas, engine) = copies.engines.entry(group).or_insert_with(|| {
            let (own, rounds) = (Arc::new(own.clone()), Arc::clone(&copies.rounds));
            let replicas = Arc::new(Replicas { own, rounds, state: Mutex::default() });
            (Arc::clone(&replicas), Arc::new(RemoteCopy::new(group, replicas)))
        });
        let mut state = replicas.state();
        (state.engines, state.seen) = (engines, seen);
        Some(Arc::clone(engine))
    }

    fn copies_at(&self, members: &[NodeId], group: GroupId, seen: LogIndex) -> Vec<MemEngine> {
        let slots = members.iter().filter_map(|member| self.slot_of(*member));
        let found = slots.filter(|slot| !self.nodes[*slot].paused).filter_map(|slot| {
            let process = self.nodes[slot].process.as_ref()?;
            let (position, _) = process.appliers.chain_hash(group)?;
            let is_there = !process.copies.lacks(group) && position.index >= seen.max(1);
            is_there.then(|| (position.index, process.appliers.engine()))
        });
        let mut found: Vec<_> = found.collect();
        found.sort_by_key(|(index, _)| *index);
        found.into_iter().map(|(_, engine)| engine.clone()).collect()
    }

    /// Shows a client what the readers of its member see.
    pub(crate) fn show_state(&mut self, slot: Slot, group: GroupId) -> Response {
        if self.process(slot).copies.lacks(group) {
            self.marks.reach(Mark::ReadElsewhere);
        }
        match self.state(slot) {
            Some(state) => Response::Looked(group, state),
            None => {
                self.marks.reach(Mark::CopyOutOfReach);
                Response::Undone
            }
        }
    }
}
