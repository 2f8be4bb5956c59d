//! An engine that counts what is read from it and written at once.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use clocks::GroupId;
use store::{Checkpoint, Engine, EngineError, EngineSnapshot, MemEngine, Pair, WriteBatch};

#[derive(Default)]
pub(crate) struct MeteredEngine {
    engine: MemEngine,
    read: Arc<AtomicUsize>,
    written: AtomicUsize,
}

impl MeteredEngine {
    /// The number of records that the last write has changed.
    pub(crate) fn last_written(&self) -> usize {
        self.written.load(Ordering::Relaxed)
    }

    /// The number of records that were read so far.
    pub(crate) fn read(&self) -> usize {
        self.read.load(Ordering::Relaxed)
    }
}

impl Engine for MeteredEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.written.store(batch.changes.len(), Ordering::Relaxed);
        self.engine.write(batch)
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        Box::new(Snapshot { snapshot: self.engine.snapshot(), read: Arc::clone(&self.read) })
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
    read: Arc<AtomicUsize>,
}

impl Snapshot {
    fn count(&self) {
        self.read.fetch_add(1, Ordering::Relaxed);
    }
}

type Pairs<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

impl EngineSnapshot for Snapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.count();
        self.snapshot.get(key)
    }

    fn scan<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        Box::new(self.snapshot.scan(from, to).inspect(|_| self.count()))
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        Box::new(self.snapshot.scan_back(from, to).inspect(|_| self.count()))
    }
}
