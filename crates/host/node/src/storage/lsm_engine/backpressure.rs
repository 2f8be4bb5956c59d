//! Backpressure: what happens when writes come faster than the background thread stores them.
//!
//! While that thread merges, sealed changes gather. At half of their limit a second thread
//! flushes them. At the limit the writer does so itself, and its clients wait for seconds. Each
//! writing thread first gets a small allowance, so only services with bulk writes wait.
//!
//! Invariant: while the disk has room, sealed bytes exceed their limit by little more than that.
//! Not here: which tables are merged (`merges`).

use super::room::Failure;
use super::{ROOM_INTERVAL, Shared, lock};
use lsm_tree::AbstractTree;
use std::cell::Cell;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, PoisonError};
use std::thread::JoinHandle;
use std::time::Instant;
use store::{EngineError, WriteBatch};

/// Without room for a flush, sealed changes may take this many times their usual limit. Then each
/// write waits for [`ROOM_INTERVAL`].
const UNFLUSHED_FACTOR: u64 = 4;
/// The allowance of a thread is one of so many parts of the limit of sealed bytes.
const ALLOWANCE_PARTS: u64 = 64;

thread_local! {
    /// Bytes that this thread has written since it last found room.
    static OVERDRAWN: Cell<u64> = const { Cell::new(0) };
}

/// The thread that flushes beside a long merge.
pub(super) struct ExtraFlusher {
    sealed: SyncSender<()>,
    thread: JoinHandle<()>,
}

impl ExtraFlusher {
    pub(super) fn start(shared: &Arc<Shared>) -> Result<ExtraFlusher, EngineError> {
        let (sealed, calls) = sync_channel(1);
        let thread = shared.spawn("engine-pressure", move |shared| {
            if let Err(error) = calls.iter().try_for_each(|()| shared.flush_beside_merge()) {
                shared.fail(error);
            }
        })?;
        Ok(ExtraFlusher { sealed, thread })
    }

    pub(super) fn on_sealed(&self) {
        // Otherwise a call waits already, or the engine has failed.
        let _ = self.sealed.try_send(());
    }

    pub(super) fn end(self) {
        drop(self.sealed);
        // The panic hook reported it already.
        let _ = self.thread.join();
    }
}

impl Shared {
    fn flush_beside_merge(&self) -> Result<(), EngineError> {
        if self.check().is_err() {
            return Ok(());
        }
        self.flush_above(self.limits.sealed_bytes / 2)
    }

    /// Flushes if more than `bytes` are sealed. On a full disk, only the background thread tries.
    fn flush_above(&self, bytes: u64) -> Result<(), EngineError> {
        let is_due = || self.memtable().sealed_bytes() > bytes;
        if !is_due() || lock(&self.chores).without_room.is_some() {
            return Ok(());
        }
        // A flush that is under way may be enough.
        drop(self.tree.get_flush_lock());
        if is_due() {
            match self.written_behind(|| self.flush_sealed()) {
                Err(Failure::Engine(error)) => return Err(error),
                Err(Failure::NoRoom) => lock(&self.chores).without_room = Some(Instant::now()),
                Ok(()) => {}
            }
        }
        Ok(())
    }

    /// Holds a writer back until flushes and merges have caught up. On a full disk nothing catches
    /// up, and only deletions and little else are written, so these go on.
    pub(super) fn wait_for_room(&self, batch: &WriteBatch) -> Result<(), EngineError> {
        let sealed = self.memtable().sealed_bytes();
        let is_behind = sealed > self.limits.sealed_bytes
            || self.tables().unmerged > self.limits.unmerged_tables;
        if !is_behind {
            OVERDRAWN.set(0);
            return self.check();
        }
        let values = batch.changes.iter().flat_map(|(key, value)| value.iter().chain([key]));
        OVERDRAWN.set(OVERDRAWN.get() + values.map(|bytes| bytes.len() as u64).sum::<u64>());
        if OVERDRAWN.get() <= self.limits.sealed_bytes / ALLOWANCE_PARTS {
            return self.check();
        }
        if sealed > self.limits.sealed_bytes && lock(&self.chores).without_room.is_none() {
            self.flush_above(self.limits.sealed_bytes)?;
        } else if sealed > self.limits.sealed_bytes.saturating_mul(UNFLUSHED_FACTOR) {
            // A brake, not a wait for room: this write may be the deletion that makes it.
            std::thread::sleep(ROOM_INTERVAL);
        }
        let mut chores = lock(&self.chores);
        loop {
            if let Some(failure) = &chores.failure {
                return Err(failure.clone());
            }
            let is_merged = self.tables().unmerged <= self.limits.unmerged_tables;
            if is_merged || chores.without_room.is_some() {
                return Ok(());
            }
            if chores.met_damage.is_some() {
                return Ok(());
            }
            chores.wanted = true;
            self.chore_wanted.notify_one();
            chores = self.chore_done.wait(chores).unwrap_or_else(PoisonError::into_inner);
        }
    }
}
