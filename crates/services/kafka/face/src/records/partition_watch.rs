//! Partition Watch: the offsets of the partitions that a connection fetches, until they change.
//!
//! A fetch waits only for its own partitions (`node::Waiter`), and reads none from the engine that
//! has not changed since the last look. Invariant: offsets that are known when a look begins
//! include every batch that this node has acknowledged.

use clocks::{GroupId, LogIndex};
use cluster::PartitionPlace;
use node::{Changed, NodeHandle, Waiter};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::Subject;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

#[derive(Clone, Copy)]
pub(crate) struct Offsets {
    pub(crate) start: u64,
    pub(crate) stable: u64,
    pub(crate) end: u64,
}

#[derive(Default)]
pub(crate) struct PartitionWatch {
    wake: Arc<Notify>,
    groups: BTreeMap<GroupId, WatchedGroup>,
    /// The share of what all connections may remember between their fetches.
    room: Option<OwnedSemaphorePermit>,
}

struct WatchedGroup {
    waiter: Waiter,
    partitions: BTreeMap<u64, Watched>,
}

struct Watched {
    /// `None` after a change.
    offsets: Option<Offsets>,
    /// Whether the current look has asked for it.
    is_asked: bool,
}

impl PartitionWatch {
    /// Forgets the offsets that have changed. It must come before the look opens a reader.
    pub(crate) fn begin_look(&mut self) {
        for WatchedGroup { waiter, partitions } in self.groups.values_mut() {
            match waiter.take() {
                Changed::Everything => partitions.values_mut().for_each(|one| one.offsets = None),
                Changed::Subjects(changed) => {
                    for Subject(id) in changed {
                        partitions.entry(id).and_modify(|one| one.offsets = None);
                    }
                }
            }
        }
    }

    /// The offsets of a partition, unless it has changed.
    pub(crate) fn known(&mut self, place: PartitionPlace) -> Option<Offsets> {
        let watched = self.groups.get_mut(&place.group)?.partitions.get_mut(&place.id)?;
        watched.is_asked = true;
        watched.offsets
    }

    /// Notes what was read as of the entry `seen`, and waits for later changes.
    pub(crate) fn note(
        &mut self,
        node: &NodeHandle,
        place: PartitionPlace,
        offsets: Offsets,
        seen: LogIndex,
    ) {
        let group = self.groups.entry(place.group).or_insert_with(|| WatchedGroup {
            waiter: node.waiter(place.group, &self.wake),
            partitions: BTreeMap::new(),
        });
        group.waiter.add(Subject(place.id), seen);
        let offsets = node.engine().holds(place.group).then_some(offsets);
        group.partitions.insert(place.id, Watched { offsets, is_asked: true });
    }

    /// Forgets the partitions that the look has not asked for.
    pub(crate) fn end_look(&mut self) {
        self.groups.retain(|_, WatchedGroup { waiter, partitions }| {
            partitions.retain(|id, watched| {
                if !watched.is_asked {
                    waiter.remove(Subject(*id));
                }
                std::mem::take(&mut watched.is_asked)
            });
            !partitions.is_empty()
        });
    }

    /// Returns once a partition may have changed since the last look began.
    pub(crate) async fn changed(&self) {
        self.wake.notified().await;
    }

    /// Keeps the partitions for the next fetch, if there is room.
    pub(crate) fn end_fetch(&mut self, room: &Arc<Semaphore>) {
        let needed: usize = self.groups.values().map(|group| group.partitions.len()).sum();
        if self.room.as_ref().is_none_or(|taken| taken.num_permits() != needed) {
            self.room = None;
            self.room = Arc::clone(room).try_acquire_many_owned(needed as u32).ok();
        }
        if self.room.is_none() {
            self.groups.clear();
        }
    }
}
