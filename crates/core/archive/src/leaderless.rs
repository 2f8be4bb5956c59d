//! What the archive needs of a state that has no Raft log, since each member changes it alone.
//!
//! Such a state is the exception to the cut: its version is noted just after it. It has what the
//! reachable members had acknowledged before the cut, and may be a moment ahead. The coordinator
//! uploads its own copy. Each page of changes becomes an entry of term 0, which begins with its
//! time.

use bytes::Bytes;
use clocks::{GroupId, Monotonic, WallTime};
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, StoreFailure};

/// The chunks of a base, in order.
pub type Chunks = Box<dyn Iterator<Item = Result<Bytes, StoreFailure>> + Send>;

pub struct ChangePage {
    pub changes: Bytes,
    /// The version after them.
    pub version: Vec<u8>,
}

/// A version is opaque. The empty one has no change.
pub trait Leaderless: Send + Sync {
    /// A number that no Raft group has.
    fn group(&self) -> GroupId;

    fn kind(&self) -> u8;

    /// What this member has; `None` if the state is not in use. Fails while its copy is not whole.
    fn version(&self, engine: &Arc<dyn Engine>) -> Result<Option<Vec<u8>>, StoreFailure>;

    /// The first changes between two versions. The last page has the version `through`. `None` if
    /// this member does not have them any more.
    fn changes(
        &self,
        engine: &Arc<dyn Engine>,
        after: &[u8],
        through: &[u8],
        bytes_max: usize,
    ) -> Result<Option<ChangePage>, StoreFailure>;

    /// This member's copy, and how long ago its clock had the stored reading. Fails unless the copy
    /// has all of `version`.
    fn base(
        &self,
        engine: &Arc<dyn Engine>,
        version: &[u8],
        now: Monotonic,
    ) -> Result<(Chunks, Duration), StoreFailure>;

    /// The archive has this version. The member keeps later changes for it.
    fn on_archived(&self, version: &[u8]);

    /// Writes a chunk of a base into an engine.
    fn install(&self, engine: &Arc<dyn Engine>, chunk: Bytes) -> Result<(), StoreFailure>;

    /// Advances the clock of a restored copy, and merges the changes that it lacks.
    fn replay(
        &self,
        engine: &Arc<dyn Engine>,
        elapsed: Duration,
        changes: Bytes,
    ) -> Result<(), StoreFailure>;

    /// Durably ends a restore: the copy is that of this date.
    fn end_restore(&self, engine: &Arc<dyn Engine>, date: WallTime) -> Result<(), StoreFailure>;
}
