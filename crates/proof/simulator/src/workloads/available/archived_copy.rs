//! The shipped `Archiving` of a simulated process.
//!
//! In production the available databases have the number of this cluster's second keyspace. So here
//! they have an engine of their own, and another number in the archive.

use archive::{ChangePage, Chunks, Leaderless};
use bytes::Bytes;
use clocks::{GroupId, Monotonic, WallTime};
use crdt_available_tasks::Archiving;
use std::ops::Bound;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use store::{
    Checkpoint, Engine, EngineError, EngineSnapshot, Pair, StoreFailure, WriteBatch, as_slices,
};

pub(crate) const AVAILABLE: GroupId = GroupId(3);

#[derive(Default)]
pub(crate) struct ArchivedCopy {
    pub(super) archiving: Archiving,
    /// That of the keeper, once it is open.
    pub(super) engine: OnceLock<Arc<dyn Engine>>,
    /// Whether a restored copy shares its engine with the Raft groups, under [`AVAILABLE`].
    is_renumbered: bool,
}

impl ArchivedCopy {
    pub(crate) fn of_standby() -> ArchivedCopy {
        ArchivedCopy { is_renumbered: true, ..ArchivedCopy::default() }
    }

    fn restored(&self, engine: &Arc<dyn Engine>) -> Arc<dyn Engine> {
        let engine = Arc::clone(engine);
        if self.is_renumbered { Arc::new(Renumbered(engine)) } else { engine }
    }

    fn engine(&self) -> Result<&Arc<dyn Engine>, StoreFailure> {
        self.engine.get().ok_or_else(|| EngineError("no database is declared".to_owned()).into())
    }
}

impl Leaderless for ArchivedCopy {
    fn group(&self) -> GroupId {
        AVAILABLE
    }

    fn kind(&self) -> u8 {
        self.archiving.kind()
    }

    fn version(&self, _: &Arc<dyn Engine>) -> Result<Option<Vec<u8>>, StoreFailure> {
        self.engine.get().map_or(Ok(None), |engine| self.archiving.version(engine))
    }

    fn changes(
        &self,
        _: &Arc<dyn Engine>,
        after: &[u8],
        through: &[u8],
        bytes_max: usize,
    ) -> Result<Option<ChangePage>, StoreFailure> {
        self.archiving.changes(self.engine()?, after, through, bytes_max)
    }

    fn base(
        &self,
        _: &Arc<dyn Engine>,
        version: &[u8],
        now: Monotonic,
    ) -> Result<(Chunks, Duration), StoreFailure> {
        self.archiving.base(self.engine()?, version, now)
    }

    fn on_archived(&self, version: &[u8]) {
        self.archiving.on_archived(version);
    }

    fn install(&self, engine: &Arc<dyn Engine>, chunk: Bytes) -> Result<(), StoreFailure> {
        self.archiving.install(&self.restored(engine), chunk)
    }

    fn replay(
        &self,
        engine: &Arc<dyn Engine>,
        elapsed: Duration,
        changes: Bytes,
    ) -> Result<(), StoreFailure> {
        self.archiving.replay(&self.restored(engine), elapsed, changes)
    }

    fn end_restore(&self, engine: &Arc<dyn Engine>, date: WallTime) -> Result<(), StoreFailure> {
        self.archiving.end_restore(&self.restored(engine), date)
    }
}

/// An engine or a snapshot that keeps each group under the next number.
struct Renumbered<T>(T);

type Pairs<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

/// The same key in the group whose number differs by `offset`.
pub(crate) fn renumbered(key: &[u8], offset: i32) -> Bytes {
    let (group, rest) = key.split_first_chunk().expect("a key begins with its group");
    [&u32::from_be_bytes(*group).wrapping_add_signed(offset).to_be_bytes(), rest].concat().into()
}

impl Engine for Renumbered<Arc<dyn Engine>> {
    fn write(&self, mut batch: WriteBatch) -> Result<(), EngineError> {
        batch.changes.iter_mut().for_each(|(key, _)| *key = renumbered(key, 1));
        self.0.write(batch)
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        Box::new(Renumbered(self.0.snapshot()))
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.0.flush()
    }

    fn checkpoint_by(&self, _: GroupId, checkpoint: Checkpoint) {
        self.0.checkpoint_by(AVAILABLE, checkpoint);
    }

    fn disk_bytes(&self) -> u64 {
        self.0.disk_bytes()
    }
}

impl EngineSnapshot for Renumbered<Box<dyn EngineSnapshot>> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.0.get(&renumbered(key, 1))
    }

    fn scan<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        scan_renumbered([from, to], |from, to| self.0.scan(from, to))
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        scan_renumbered([from, to], |from, to| self.0.scan_back(from, to))
    }
}

fn scan_renumbered<'a>(
    bounds: [Bound<&[u8]>; 2],
    scan: impl FnOnce(Bound<&[u8]>, Bound<&[u8]>) -> Pairs<'a>,
) -> Pairs<'a> {
    let bounds = bounds.map(|bound| bound.map(|key| renumbered(key, 1))).into();
    let (from, to) = as_slices(&bounds);
    Box::new(scan(from, to).map(|pair| pair.map(|(key, value)| (renumbered(&key, -1), value))))
}
