//! The interface of the embedded storage engine: an ordered map from bytes to bytes, with atomic
//! batches and snapshots. State machines use only this trait, so the engine can be exchanged.

use crate::Shortage;
use bytes::Bytes;
use clocks::{GroupId, LogIndex};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Bound, ControlFlow};
use std::sync::{Arc, Mutex, PoisonError};

/// Longest key that every engine takes. Longer ones must not even be looked for.
pub const KEY_BYTES_MAX: usize = u16::MAX as usize;

/// A key and its value.
pub type Pair = (Bytes, Bytes);

/// Borrows each key and value of a scan, and says whether the scan continues.
pub type Visitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

/// Changes that become visible together and durable together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteBatch {
    /// Puts (`Some`) and deletes (`None`). If a key appears twice, the last change counts.
    pub changes: Vec<(Bytes, Option<Bytes>)>,
}

impl WriteBatch {
    pub fn put(&mut self, key: Bytes, value: Bytes) {
        self.changes.push((key, Some(value)));
    }

    pub fn delete(&mut self, key: Bytes) {
        self.changes.push((key, None));
    }
}

/// Records of a group that a reader is about to read. A name is a key from its space on, so it is
/// the same at every member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wanted {
    Record(Bytes),
    /// The first records from one name up to another, or the last ones with `is_back`.
    Range {
        from: Bytes,
        to: Bytes,
        is_back: bool,
        pairs_max: u32,
    },
}

/// A view of the engine that later writes do not change. Callers may keep returned values for long,
/// since these hold little more memory than their own bytes.
///
/// Reads cost least in ascending order of their keys: a node's engine then continues each where an
/// earlier one has stopped.
pub trait EngineSnapshot: Send + Sync {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// The pairs between the bounds, in ascending order of keys. The iterator is lazy: a caller
    /// that stops early pays only for the pairs that it took.
    fn scan<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

    /// As `scan`, in descending order.
    fn scan_back<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

    /// Lends the pairs between the bounds to `visitor`, so the engine need not copy them. `first`
    /// is how a key compares to the keys after it: `Less` if ascending.
    fn visit(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        first: Ordering,
        visitor: Visitor<'_>,
    ) -> Result<(), EngineError> {
        let pairs = if first.is_gt() { self.scan_back(from, to) } else { self.scan(from, to) };
        for pair in pairs {
            let (key, value) = pair?;
            if visitor(&key, &value).is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Whether it reads the group at another member.
    fn is_remote(&self, _group: GroupId) -> bool {
        false
    }

    /// Asks that member for many records at once, and returns before the answer. It changes no
    /// result: reads find the records here, or wait for them. If the group was not read yet, the
    /// member first applies the entry `index`.
    fn prefetch(&self, _group: GroupId, _index: LogIndex, _wanted: Vec<Wanted>) {}
}

/// The memory that an engine uses, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EngineMemory {
    /// Cached reads, which the engine can drop.
    pub cache_bytes: u64,
    /// Writes that are not on disk yet.
    pub buffer_bytes: u64,
}

/// A function that makes a state machine's data outside the engine durable.
pub type Checkpoint = Arc<dyn Fn() -> Result<(), EngineError> + Send + Sync>;

/// The checkpoints that an engine calls, one for each group.
#[derive(Default)]
pub struct Checkpoints(Mutex<BTreeMap<GroupId, Checkpoint>>);

impl Checkpoints {
    /// See [`Engine::checkpoint_by`].
    pub fn set(&self, group: GroupId, checkpoint: Checkpoint) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(group, checkpoint);
    }

    /// Calls all checkpoints.
    ///
    /// # Errors
    /// The first failure. The engine must then not make any earlier write durable.
    pub fn run(&self) -> Result<(), EngineError> {
        let checkpoints = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        checkpoints.values().try_for_each(|checkpoint| checkpoint())
    }
}

/// A storage engine. Appliers write, and any number of readers use snapshots.
pub trait Engine: Send + Sync {
    /// Applies the batch atomically. It is visible at once and durable after the next `flush`.
    /// Batches become durable in the order of their writes.
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError>;

    /// The state as of the last `write`.
    fn snapshot(&self) -> Box<dyn EngineSnapshot>;

    /// Returns once everything written before the call is durable.
    fn flush(&self) -> Result<(), EngineError>;

    /// As `flush`, but a full disk is no error: nothing is lost, and the caller flushes again
    /// later.
    fn flush_if_room(&self) -> Result<Flushed, EngineError> {
        self.flush().map(|()| Flushed::Yes)
    }

    /// Whether the disk has room to flush what was written, and about this many bytes more.
    fn can_flush(&self, _more: u64) -> bool {
        true
    }

    /// Sets the checkpoint of a group. The engine calls it each time before writes become durable,
    /// also without a `flush`.
    fn checkpoint_by(&self, group: GroupId, checkpoint: Checkpoint);

    /// Whether the state of a group is in this engine. If not, its readers use a copy at another
    /// member, which can fail at any time.
    fn holds(&self, _group: GroupId) -> bool {
        true
    }

    /// The memory that the engine uses, for reports.
    fn memory(&self) -> EngineMemory {
        EngineMemory::default()
    }

    /// Bytes on disk, including writes that are not there yet. For reports and quotas.
    fn disk_bytes(&self) -> u64;

    /// Bytes that can be written before this shortage of disk space begins.
    fn room_before(&self, _shortage: Shortage) -> u64 {
        u64::MAX
    }

    /// Asks the engine to free the space of deleted data soon, in the background. Some engines do
    /// so by themselves.
    fn reclaim(&self) {}

    /// Frees the space of deleted data now, and then calls `done`. The error is a message for the
    /// operator if there is too little space to do this. If the engine closes first, it drops
    /// `done` without calling it.
    fn defragment(&self, done: Defragmented) {
        done(Ok(()));
    }
}

/// The result of a flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flushed {
    Yes,
    /// The disk has no room for what is to be flushed.
    NoRoom,
}

/// Receives the result of a defragmentation.
pub type Defragmented = Box<dyn FnOnce(Result<(), String>) + Send>;

/// The engine failed. The node must stop, because its state can no longer be trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineError(pub String);

impl fmt::Display for EngineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "storage engine: {}", self.0)
    }
}

impl std::error::Error for EngineError {}
