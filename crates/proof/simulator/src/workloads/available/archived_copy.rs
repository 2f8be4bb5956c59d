//! The shipped `Archiving` of a simulated process.
//!
//! In production the available databases have the number of this cluster's second keyspace. So here
//! they have an engine of their own, and another number in the archive.

use archive::{ChangePage, Chunks, Leaderless};
use available_tasks::Archiving;
use bytes::Bytes;
use clocks::{GroupId, Monotonic, WallTime};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use store::{Engine, EngineError, StoreFailure};

pub(crate) const AVAILABLE: GroupId = GroupId(3);

#[derive(Default)]
pub(crate) struct ArchivedCopy {
    pub(super) archiving: Archiving,
    /// That of the keeper, once it is open.
    pub(super) engine: OnceLock<Arc<dyn Engine>>,
}

impl ArchivedCopy {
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
        self.archiving.install(engine, chunk)
    }

    fn replay(
        &self,
        engine: &Arc<dyn Engine>,
        elapsed: Duration,
        changes: Bytes,
    ) -> Result<(), StoreFailure> {
        self.archiving.replay(engine, elapsed, changes)
    }

    fn end_restore(&self, engine: &Arc<dyn Engine>, date: WallTime) -> Result<(), StoreFailure> {
        self.archiving.end_restore(engine, date)
    }
}
