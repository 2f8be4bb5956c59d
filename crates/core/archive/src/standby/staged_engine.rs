//! Staged Engine: collects the writes of several steps, so that a crash leaves all or none.

use clocks::GroupId;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use store::{Checkpoint, Engine, EngineError, EngineSnapshot, Overlay, WriteBatch};

/// A snapshot costs as much as was written, so this is for few writes.
struct StagedEngine {
    base: Arc<dyn Engine>,
    staged: Mutex<WriteBatch>,
}

/// Passes what `work` writes to the engine in one batch, unless it fails. It flushes nothing.
pub(super) fn atomically<T, E: From<EngineError>>(
    base: &Arc<dyn Engine>,
    work: impl FnOnce(&Arc<dyn Engine>) -> Result<T, E>,
) -> Result<T, E> {
    let engine = Arc::new(StagedEngine { base: Arc::clone(base), staged: Mutex::default() });
    let result = work(&(Arc::clone(&engine) as Arc<dyn Engine>))?;
    base.write(engine.overlay().into_batch())?;
    Ok(result)
}

impl StagedEngine {
    fn staged(&self) -> MutexGuard<'_, WriteBatch> {
        self.staged.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn overlay(&self) -> Overlay {
        let mut overlay = Overlay::new(self.base.snapshot());
        for (key, value) in self.staged().changes.iter().cloned() {
            match value {
                Some(value) => overlay.put(key, value),
                None => overlay.delete(key),
            }
        }
        overlay
    }
}

impl Engine for StagedEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.staged().changes.extend(batch.changes);
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        Box::new(self.overlay())
    }

    fn flush(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn checkpoint_by(&self, group: GroupId, checkpoint: Checkpoint) {
        self.base.checkpoint_by(group, checkpoint);
    }

    fn disk_bytes(&self) -> u64 {
        self.base.disk_bytes()
    }
}
