//! Routed Engine: the engine of this member, and copies at other members for the groups that this
//! one has no copy of. Readers of a state machine notice no difference.
//!
//! Used by CockroachDB (its distributed sender) and TiKV's clients in a similar way, which look up
//! the replicas of a range. Invariant: each view of a group reads from one copy only. Not here: how
//! another member is reached (`node`), and which members have a copy (`replica`).

use crate::{
    Checkpoint, Defragmented, Engine, EngineError, EngineMemory, EngineSnapshot, Flushed, Pair,
    Shortage, Visitor, Wanted, WriteBatch,
};
use bytes::Bytes;
use clocks::{GroupId, LogIndex};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

type Copies = BTreeMap<GroupId, Arc<dyn Engine>>;

pub struct RoutedEngine {
    own: Arc<dyn Engine>,
    /// For each group that this member has no copy of: one at another member.
    copies: Mutex<Arc<Copies>>,
}

impl RoutedEngine {
    #[must_use]
    pub fn new(own: Arc<dyn Engine>) -> RoutedEngine {
        RoutedEngine { own, copies: Mutex::default() }
    }

    /// Sets where readers of the group find its state. `None`: in the own engine.
    pub fn route(&self, group: GroupId, copy: Option<Arc<dyn Engine>>) {
        let mut copies = self.copies.lock().unwrap_or_else(PoisonError::into_inner);
        let mut changed = Copies::clone(&copies);
        match copy {
            Some(copy) => _ = changed.insert(group, copy),
            None => _ = changed.remove(&group),
        }
        *copies = Arc::new(changed);
    }

    fn copies(&self) -> Arc<Copies> {
        Arc::clone(&self.copies.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Engine for RoutedEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.own.write(batch)
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        let mut copies = self.copies();
        let own = loop {
            let own = self.own.snapshot();
            // A group that was here before may have been deleted meanwhile.
            let now = self.copies();
            if Arc::ptr_eq(&copies, &now) {
                break own;
            }
            copies = now;
        };
        if copies.is_empty() {
            return own;
        }
        let opened = copies.keys().map(|group| (*group, OnceLock::new())).collect();
        Box::new(RoutedSnapshot { own, copies, opened })
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.own.flush()
    }

    fn flush_if_room(&self) -> Result<Flushed, EngineError> {
        self.own.flush_if_room()
    }

    fn checkpoint_by(&self, group: GroupId, checkpoint: Checkpoint) {
        self.own.checkpoint_by(group, checkpoint);
    }

    fn holds(&self, group: GroupId) -> bool {
        !self.copies().contains_key(&group)
    }

    fn memory(&self) -> EngineMemory {
        self.own.memory()
    }

    fn disk_bytes(&self) -> u64 {
        self.own.disk_bytes()
    }

    fn can_flush(&self, more: u64) -> bool {
        self.own.can_flush(more)
    }

    fn room_before(&self, shortage: Shortage) -> u64 {
        self.own.room_before(shortage)
    }

    fn reclaim(&self) {
        self.own.reclaim();
    }

    fn defragment(&self, done: Defragmented) {
        self.own.defragment(done);
    }
}

struct RoutedSnapshot {
    own: Box<dyn EngineSnapshot>,
    copies: Arc<Copies>,
    /// Snapshots of copies, opened when something is read from them.
    opened: BTreeMap<GroupId, OnceLock<Box<dyn EngineSnapshot>>>,
}

impl RoutedSnapshot {
    /// The snapshot that has this key. Every key begins with its group.
    fn of(&self, key: &[u8]) -> &dyn EngineSnapshot {
        let group = key.first_chunk().map(|number| GroupId(u32::from_be_bytes(*number)));
        match group.and_then(|group| self.opened.get(&group).zip(self.copies.get(&group))) {
            Some((opened, copy)) => &**opened.get_or_init(|| copy.snapshot()),
            None => &*self.own,
        }
    }

    /// As `of`, for a range of keys of one group.
    fn of_range(&self, from: Bound<&[u8]>) -> &dyn EngineSnapshot {
        match from {
            Bound::Included(key) | Bound::Excluded(key) => self.of(key),
            Bound::Unbounded => &*self.own,
        }
    }
}

impl EngineSnapshot for RoutedSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.of(key).get(key)
    }

    fn scan<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        self.of_range(from).scan(from, to)
    }

    fn scan_back<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        self.of_range(from).scan_back(from, to)
    }

    fn visit(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        first: Ordering,
        visitor: Visitor<'_>,
    ) -> Result<(), EngineError> {
        self.of_range(from).visit(from, to, first, visitor)
    }

    fn is_remote(&self, group: GroupId) -> bool {
        self.copies.contains_key(&group)
    }

    fn prefetch(&self, group: GroupId, index: LogIndex, wanted: Vec<Wanted>) {
        self.of(&group.0.to_be_bytes()).prefetch(group, index, wanted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Layout, MemEngine};

    fn engine(groups: &[(u32, &'static str)]) -> Arc<dyn Engine> {
        let engine = MemEngine::new();
        let mut batch = WriteBatch::default();
        for (group, value) in groups {
            let layout = Layout { group: GroupId(*group), generation: 1 };
            batch.put(layout.key(2, b"key"), Bytes::from_static(value.as_bytes()));
        }
        engine.write(batch).expect("memory does not fail");
        Arc::new(engine)
    }

    #[test]
    fn a_group_is_read_where_it_is() {
        let routed = RoutedEngine::new(engine(&[(1, "own"), (16, "old")]));
        let read = |group| {
            let layout = Layout { group: GroupId(group), generation: 1 };
            let snapshot = routed.snapshot();
            let bounds = layout.space_bounds(2);
            let (from, to) = crate::as_slices(&bounds);
            let one = snapshot.get(&layout.key(2, b"key")).expect("memory does not fail");
            let all = snapshot.scan(from, to).chain(snapshot.scan_back(from, to));
            let all: Vec<_> = all.map(|pair| pair.expect("memory does not fail").1).collect();
            assert_eq!(all, [one.clone(), one.clone()].map(|value| value.expect("it is there")));
            one
        };
        assert_eq!(read(16), Some("old".into()));
        routed.route(GroupId(16), Some(engine(&[(16, "new")])));
        assert_eq!((read(1), read(16)), (Some("own".into()), Some("new".into())));
        assert!(routed.holds(GroupId(1)) && !routed.holds(GroupId(16)));
        routed.route(GroupId(16), None);
        assert_eq!(read(16), Some("old".into()));
    }
}
