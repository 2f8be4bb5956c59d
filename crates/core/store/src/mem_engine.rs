//! A deterministic engine in memory, for the simulator and for tests. A simulated crash drops the
//! writes that were not flushed.
//!
//! The engine keeps several versions of each key, numbered by write. Invariant: a version stays as
//! long as an open snapshot can see it, and is dropped afterwards.

use crate::engine::KEY_BYTES_MAX;
use crate::{
    Checkpoint, Checkpoints, Engine, EngineError, EngineSnapshot, Pair, Shortage, WriteBatch,
};
use bytes::Bytes;
use clocks::GroupId;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard};

/// The most pairs that a scan reads with one search of the tree.
const READ_AHEAD_MAX: usize = 64;

/// Clones share one engine.
#[derive(Clone, Default)]
pub struct MemEngine {
    shared: Arc<Mutex<Versions>>,
    checkpoints: Arc<Checkpoints>,
}

/// The versions of a key, ascending by sequence number. `None` is a deletion.
type KeyVersions = Vec<(u64, Option<Bytes>)>;

#[derive(Default)]
struct Versions {
    keys: BTreeMap<Bytes, KeyVersions>,
    /// Sequence number of the last write.
    sequence: u64,
    /// Open snapshots: sequence number → count.
    snapshots: BTreeMap<u64, usize>,
    /// Keys to prune once no open snapshot is older than the sequence number.
    prunable: BTreeMap<u64, Vec<Bytes>>,
    /// The content after a crash.
    durable: BTreeMap<Bytes, Bytes>,
    /// The writes since the last flush, in order.
    unflushed: Vec<WriteBatch>,
    bytes: u64,
    /// The most that `bytes` has been since the capacity was set.
    most_bytes: u64,
    /// `None` if there is room for everything.
    capacity: Option<u64>,
}

impl MemEngine {
    #[must_use]
    pub fn new() -> MemEngine {
        MemEngine::default()
    }

    /// Number of snapshots that are open.
    #[must_use]
    pub fn open_snapshots(&self) -> usize {
        self.lock().snapshots.values().sum()
    }

    /// Pretends to lie on a disk with room for so many bytes of live data, or without an end.
    /// [`Engine::room_before`] tells what is left. Writes beyond that go on, as in a memtable.
    pub fn limit(&self, capacity: Option<u64>) {
        let mut versions = self.lock();
        (versions.capacity, versions.most_bytes) = (capacity, versions.bytes);
    }

    /// The most that the live data has taken since the last call of `limit`.
    #[must_use]
    pub fn most_bytes(&self) -> u64 {
        self.lock().most_bytes
    }

    /// The writes that the oldest open snapshot sees, by their number.
    #[must_use]
    pub fn oldest_snapshot(&self) -> Option<u64> {
        self.lock().snapshots.keys().next().copied()
    }

    /// Number of batches that a crash may lose.
    #[must_use]
    pub fn unflushed(&self) -> usize {
        self.lock().unflushed.len()
    }

    /// The engine after a crash. It contains everything that was flushed and the first `kept`
    /// batches after that, since an engine may write before a flush. Handles of the crashed process
    /// keep their old view.
    #[must_use]
    pub fn crash(&self, kept: usize) -> MemEngine {
        let crashed = self.lock();
        let mut durable = crashed.durable.clone();
        for batch in crashed.unflushed.iter().take(kept) {
            apply_to(&mut durable, batch.clone());
        }
        let keys = durable
            .iter()
            .map(|(key, value)| (key.clone(), vec![(0, Some(value.clone()))]))
            .collect();
        let bytes = durable.iter().map(|(key, value)| (key.len() + value.len()) as u64).sum();
        let survivor = Versions { keys, durable, bytes, ..Versions::default() };
        MemEngine { shared: Arc::new(Mutex::new(survivor)), ..MemEngine::default() }
    }

    /// Every pair, for comparing engines in tests.
    #[must_use]
    pub fn contents(&self) -> Vec<Pair> {
        let versions = self.lock();
        let live = |(key, all): (&Bytes, &KeyVersions)| {
            let value = visible(all, versions.sequence)?;
            Some((key.clone(), value.clone()))
        };
        versions.keys.iter().filter_map(live).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Versions> {
        self.shared.lock().expect("no holder of the lock panics")
    }
}

impl Engine for MemEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let mut versions = self.lock();
        versions.sequence += 1;
        for (key, value) in &batch.changes {
            versions.set(key, value.clone());
        }
        versions.unflushed.push(batch);
        versions.most_bytes = versions.most_bytes.max(versions.bytes);
        versions.prune();
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        let mut versions = self.lock();
        let sequence = versions.sequence;
        *versions.snapshots.entry(sequence).or_insert(0) += 1;
        Box::new(MemSnapshot { engine: self.clone(), sequence })
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.checkpoints.run()?;
        let mut versions = self.lock();
        for batch in std::mem::take(&mut versions.unflushed) {
            apply_to(&mut versions.durable, batch);
        }
        Ok(())
    }

    fn checkpoint_by(&self, group: GroupId, checkpoint: Checkpoint) {
        self.checkpoints.set(group, checkpoint);
    }

    fn disk_bytes(&self) -> u64 {
        self.lock().bytes
    }

    fn room_before(&self, _: Shortage) -> u64 {
        let versions = self.lock();
        versions.capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(versions.bytes))
    }
}

impl Versions {
    fn set(&mut self, key: &Bytes, value: Option<Bytes>) {
        assert!(key.len() <= KEY_BYTES_MAX, "an engine need not take such keys");
        let sequence = self.sequence;
        let versions = self.keys.entry(key.clone()).or_default();
        let old = visible(versions, sequence).map_or(0, |old| (key.len() + old.len()) as u64);
        let new = value.as_ref().map_or(0, |new| (key.len() + new.len()) as u64);
        self.bytes = self.bytes - old + new;
        match versions.last_mut() {
            Some((last, slot)) if *last == sequence => *slot = value,
            _ => versions.push((sequence, value)),
        }
        if versions.len() > 1 || versions[0].1.is_none() {
            self.prunable.entry(sequence).or_default().push(key.clone());
        }
    }

    /// Drops the versions that no open or future snapshot can see.
    fn prune(&mut self) {
        let oldest = self.snapshots.keys().next().copied().unwrap_or(self.sequence);
        while let Some(entry) = self.prunable.first_entry() {
            if *entry.key() > oldest {
                break;
            }
            for key in entry.remove() {
                let Some(versions) = self.keys.get_mut(&key) else { continue };
                let hidden = versions.partition_point(|(sequence, _)| *sequence <= oldest);
                // The newest version at or below `oldest` stays, unless it is a deletion.
                let mut drop = hidden.saturating_sub(1);
                if hidden > 0 && versions[hidden - 1].1.is_none() {
                    drop = hidden;
                }
                versions.drain(..drop);
                if versions.is_empty() {
                    self.keys.remove(&key);
                }
            }
        }
    }
}

struct MemSnapshot {
    engine: MemEngine,
    sequence: u64,
}

impl Drop for MemSnapshot {
    fn drop(&mut self) {
        let mut versions = self.engine.lock();
        let count = versions.snapshots.get_mut(&self.sequence).expect("the snapshot is counted");
        *count -= 1;
        if *count == 0 {
            versions.snapshots.remove(&self.sequence);
            versions.prune();
        }
    }
}

impl EngineSnapshot for MemSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        assert!(key.len() <= KEY_BYTES_MAX, "an engine need not look for such keys");
        let versions = self.engine.lock();
        Ok(versions.keys.get(key).and_then(|all| visible(all, self.sequence)).cloned())
    }

    fn scan<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        Box::new(Scan::new(self, from, to, Direction::Ascending))
    }

    fn scan_back<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        Box::new(Scan::new(self, from, to, Direction::Descending))
    }
}

#[derive(Clone, Copy)]
enum Direction {
    Ascending,
    Descending,
}

/// Holds no lock between pairs, because its reader may write. Batches start with one pair and
/// double, so that a reader who stops early pays little for the read-ahead.
struct Scan<'a> {
    snapshot: &'a MemSnapshot,
    /// The range after `ahead`, or `None` at the end.
    unread: Option<(Bound<Bytes>, Bound<Bytes>)>,
    direction: Direction,
    ahead: VecDeque<Pair>,
    batch_size: usize,
}

impl<'a> Scan<'a> {
    fn new(
        snapshot: &'a MemSnapshot,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        direction: Direction,
    ) -> Scan<'a> {
        let unread = Some((owned(from), owned(to)));
        Scan { snapshot, unread, direction, ahead: VecDeque::new(), batch_size: 1 }
    }

    fn read_ahead(&mut self) {
        let Some((from, to)) = self.unread.take() else { return };
        if is_empty(as_bound(&from), as_bound(&to)) {
            return;
        }
        let snapshot = self.snapshot;
        let versions = snapshot.engine.lock();
        let range = versions.keys.range::<[u8], _>((as_bound(&from), as_bound(&to)));
        let pairs = range.filter_map(|(key, all)| {
            visible(all, snapshot.sequence).map(|value| (key.clone(), value.clone()))
        });
        match self.direction {
            Direction::Ascending => self.ahead.extend(pairs.take(self.batch_size)),
            Direction::Descending => self.ahead.extend(pairs.rev().take(self.batch_size)),
        }
        // A batch that is not full has reached the end of the range.
        let Some((last, _)) = self.ahead.get(self.batch_size - 1) else { return };
        self.unread = Some(match self.direction {
            Direction::Ascending => (Bound::Excluded(last.clone()), to),
            Direction::Descending => (from, Bound::Excluded(last.clone())),
        });
        self.batch_size = READ_AHEAD_MAX.min(self.batch_size * 2);
    }
}

impl Iterator for Scan<'_> {
    type Item = Result<Pair, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ahead.is_empty() {
            self.read_ahead();
        }
        self.ahead.pop_front().map(Ok)
    }
}

fn visible(versions: &KeyVersions, sequence: u64) -> Option<&Bytes> {
    versions.iter().rev().find(|(written, _)| *written <= sequence)?.1.as_ref()
}

fn apply_to(pairs: &mut BTreeMap<Bytes, Bytes>, batch: WriteBatch) {
    for (key, value) in batch.changes {
        match value {
            Some(value) => pairs.insert(key, value),
            None => pairs.remove(&key),
        };
    }
}

/// Whether no key can lie between the bounds. `BTreeMap::range` panics on such bounds.
pub(crate) fn is_empty(from: Bound<&[u8]>, to: Bound<&[u8]>) -> bool {
    match (from, to) {
        (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
        (Bound::Included(from), Bound::Included(to)) => from > to,
        (Bound::Included(from) | Bound::Excluded(from), Bound::Excluded(to))
        | (Bound::Excluded(from), Bound::Included(to)) => from >= to,
    }
}

fn owned(bound: Bound<&[u8]>) -> Bound<Bytes> {
    bound.map(Bytes::copy_from_slice)
}

fn as_bound(bound: &Bound<Bytes>) -> Bound<&[u8]> {
    bound.as_ref().map(|bytes| &bytes[..])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(changes: &[(&'static str, Option<&'static str>)]) -> WriteBatch {
        let bytes = |text: &'static str| Bytes::from_static(text.as_bytes());
        WriteBatch { changes: changes.iter().map(|(k, v)| (bytes(k), v.map(bytes))).collect() }
    }

    fn keys(snapshot: &dyn EngineSnapshot) -> Vec<Bytes> {
        let pairs = snapshot.scan(Bound::Unbounded, Bound::Unbounded);
        pairs.map(|pair| pair.expect("memory does not fail").0).collect()
    }

    #[test]
    fn a_snapshot_does_not_see_later_writes_and_old_versions_go_with_it() {
        let engine = MemEngine::new();
        engine.write(batch(&[("a", Some("1")), ("b", Some("1"))])).unwrap();
        let snapshot = engine.snapshot();
        engine.write(batch(&[("a", None), ("b", Some("2")), ("c", Some("2"))])).unwrap();
        assert_eq!(keys(&*snapshot), ["a", "b"]);
        assert_eq!(snapshot.get(b"b").unwrap().unwrap(), "1");
        assert_eq!(keys(&*engine.snapshot()), ["b", "c"]);
        let back = snapshot.scan_back(Bound::Unbounded, Bound::Excluded(b"b"));
        assert_eq!(back.count(), 1);
        drop(snapshot);
        let versions = engine.lock();
        assert_eq!(versions.keys.len(), 2, "the deleted key is gone");
        assert!(versions.keys.values().all(|all| all.len() == 1));
        assert_eq!(versions.bytes, 4);
    }

    #[test]
    fn a_crash_keeps_what_was_flushed_and_a_prefix_of_the_rest() {
        let engine = MemEngine::new();
        engine.write(batch(&[("a", Some("1"))])).unwrap();
        engine.flush().unwrap();
        engine.write(batch(&[("a", None), ("b", Some("2"))])).unwrap();
        engine.write(batch(&[("c", Some("3"))])).unwrap();
        assert_eq!(engine.unflushed(), 2);
        assert_eq!(keys(&*engine.crash(0).snapshot()), ["a"]);
        assert_eq!(keys(&*engine.crash(1).snapshot()), ["b"]);
        assert_eq!(keys(&*engine.crash(9).snapshot()), ["b", "c"]);
    }

    #[test]
    fn scans_of_every_length_return_their_snapshot_while_the_reader_writes() {
        let engine = MemEngine::new();
        let set = |key, value| engine.write(WriteBatch { changes: vec![(key, value)] }).unwrap();
        let all: Vec<Bytes> = (0..200).map(|byte| Bytes::from(vec![byte])).collect();
        for key in &all {
            set(key.clone(), Some(key.clone()));
        }
        let snapshot = engine.snapshot();
        let replace = |pair: Result<Pair, EngineError>| {
            let (key, value) = pair.unwrap();
            set(Bytes::from(vec![key[0], 0]), Some(value.clone()));
            set(key, None);
            value
        };
        for (last, key) in all.iter().enumerate() {
            let (from, to) = (Bound::Excluded(&all[0][..]), Bound::Included(&key[..]));
            let forward: Vec<Bytes> = snapshot.scan(from, to).map(replace).collect();
            assert_eq!(forward, all[1..=last]);
            assert!(snapshot.scan_back(from, to).map(replace).eq(forward.into_iter().rev()));
        }
    }

    #[test]
    fn an_inverted_range_is_empty() {
        let engine = MemEngine::new();
        engine.write(batch(&[("a", Some("1"))])).unwrap();
        let snapshot = engine.snapshot();
        assert_eq!(snapshot.scan(Bound::Included(b"b"), Bound::Excluded(b"a")).count(), 0);
        assert_eq!(snapshot.scan(Bound::Excluded(b"a"), Bound::Excluded(b"a")).count(), 0);
        assert_eq!(snapshot.scan(Bound::Included(b"a"), Bound::Included(b"a")).count(), 1);
    }
}
