//! An engine that counts what it reads. As a log-structured one, it does not forget deleted keys,
//! and scans pass them one by one.

use bytes::Bytes;
use clocks::GroupId;
use sql_rows::Direction;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use store::{Checkpoint, Engine, EngineError, EngineSnapshot, MemEngine, Pair, WriteBatch};

/// Clones share one engine.
#[derive(Clone, Default)]
pub(crate) struct MeteredEngine {
    engine: MemEngine,
    /// Has a record for each deleted key.
    deleted: MemEngine,
    counts: Arc<Counts>,
}

#[derive(Default)]
struct Counts {
    passed: AtomicUsize,
    gets: AtomicUsize,
    scans: AtomicUsize,
    bytes: AtomicUsize,
}

impl MeteredEngine {
    /// See [`MemEngine::crash`].
    pub(crate) fn crash(&self, kept: usize) -> MeteredEngine {
        MeteredEngine { engine: self.engine.crash(kept), ..MeteredEngine::default() }
    }

    /// Every pair, which does not count as read.
    pub(crate) fn contents(&self) -> Vec<Pair> {
        self.engine.contents()
    }

    /// The number of records that scans have read so far, and of deleted ones that they passed.
    pub(crate) fn passed(&self) -> usize {
        self.counts.passed.load(Ordering::Relaxed)
    }

    /// The number of single records that were asked for so far.
    pub(crate) fn gets(&self) -> usize {
        self.counts.gets.load(Ordering::Relaxed)
    }

    /// The number of scans that have begun so far.
    pub(crate) fn scans(&self) -> usize {
        self.counts.scans.load(Ordering::Relaxed)
    }

    /// The size of all values that were read so far.
    pub(crate) fn bytes_read(&self) -> usize {
        self.counts.bytes.load(Ordering::Relaxed)
    }
}

impl Engine for MeteredEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let deleted = batch.changes.iter().map(|(key, value)| {
            let is_deleted = value.is_none();
            (key.clone(), is_deleted.then(Bytes::new))
        });
        self.deleted.write(WriteBatch { changes: deleted.collect() })?;
        self.engine.write(batch)
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        let (snapshot, deleted) = (self.engine.snapshot(), self.deleted.snapshot());
        Box::new(Snapshot { snapshot, deleted, counts: Arc::clone(&self.counts) })
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.engine.flush()
    }

    fn checkpoint_by(&self, group: GroupId, checkpoint: Checkpoint) {
        self.engine.checkpoint_by(group, checkpoint);
    }

    fn disk_bytes(&self) -> u64 {
        self.engine.disk_bytes()
    }
}

struct Snapshot {
    snapshot: Box<dyn EngineSnapshot>,
    deleted: Box<dyn EngineSnapshot>,
    counts: Arc<Counts>,
}

type Pairs<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

impl Snapshot {
    fn count(&self, value: &Bytes) {
        self.counts.bytes.fetch_add(value.len(), Ordering::Relaxed);
    }

    /// Counts the deleted keys between two neighbours, and the second one.
    fn pass(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) {
        let passed = self.deleted.scan(from, to).count();
        self.counts.passed.fetch_add(passed + 1, Ordering::Relaxed);
    }

    fn counted<'a>(
        &'a self,
        mut pairs: Pairs<'a>,
        [from, to]: [Bound<&[u8]>; 2],
        direction: Direction,
    ) -> Pairs<'a> {
        self.counts.scans.fetch_add(1, Ordering::Relaxed);
        for bound in [from, to] {
            if let Bound::Included(key) | Bound::Excluded(key) = bound {
                assert!(u16::try_from(key.len()).is_ok(), "the real engine takes no such bound");
            }
        }
        let [mut from, mut to] = [from, to].map(|bound| bound.map(<[u8]>::to_vec));
        Box::new(std::iter::from_fn(move || {
            let Some(pair) = pairs.next() else {
                self.pass(as_slice(&from), as_slice(&to));
                return None;
            };
            let (key, value) = pair.as_ref().expect("memory does not fail");
            self.count(value);
            let reached = Bound::Excluded(key.to_vec());
            match direction {
                Direction::Ascending => {
                    self.pass(as_slice(&from), as_slice(&reached));
                    from = reached;
                }
                Direction::Descending => {
                    self.pass(as_slice(&reached), as_slice(&to));
                    to = reached;
                }
            }
            Some(pair)
        }))
    }
}

impl EngineSnapshot for Snapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.counts.gets.fetch_add(1, Ordering::Relaxed);
        let value = self.snapshot.get(key)?;
        value.iter().for_each(|value| self.count(value));
        Ok(value)
    }

    fn scan<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        self.counted(self.snapshot.scan(from, to), [from, to], Direction::Ascending)
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        self.counted(self.snapshot.scan_back(from, to), [from, to], Direction::Descending)
    }
}

fn as_slice(bound: &Bound<Vec<u8>>) -> Bound<&[u8]> {
    bound.as_ref().map(|key| &key[..])
}
