//! Physical compaction: deletes old versions from the engine, in small steps.
//!
//! Each step visits events in the order of their revisions, up to the compacted revision. An event
//! names the version that it replaced, so the walk needs no index: when it reaches an event, it
//! deletes the version before. It also deletes the records of deletions before the compacted
//! revision.
//!
//! Invariant: a step never changes what can be read. Only the compacted revision decides this, and
//! all members set it at the same entry. So each member can delete old versions at its own pace,
//! and after a crash it just repeats a step.

use super::KeyspaceView;
use crate::event::EventKind;
use crate::key_layout::{EventId, Keys, KeyspaceRecord};
use crate::range::Revision;
use crate::reply::KeyspaceError;
use store::StoreFailure;
use store::WriteBatch;

impl KeyspaceRecord {
    /// Sets the compacted revision (etcd `Compact`).
    pub(crate) fn compact(&mut self, revision: Revision) -> Result<(), KeyspaceError> {
        if revision <= self.compacted {
            return Err(KeyspaceError::Compacted { compacted: self.compacted });
        }
        if revision > self.revision {
            return Err(KeyspaceError::FutureRevision { current: self.revision });
        }
        // All events at the old compacted revision were kept, for watches that start there. They
        // must be visited again.
        let again = EventId { main: self.compacted.max(0), sub: 0 };
        self.compaction_next = self.compaction_next.min(again);
        self.compacted = revision;
        Ok(())
    }

    /// Whether all old versions are deleted from the engine.
    pub(crate) fn compaction_done(&self) -> bool {
        self.compaction_next.main > self.compacted
    }
}

/// Visits up to `budget` events. Returns a batch that deletes old versions, and updates in `state`
/// where to continue. The caller must write both together.
pub(crate) fn step(
    view: &KeyspaceView<'_>,
    state: &mut KeyspaceRecord,
    budget: usize,
) -> Result<WriteBatch, StoreFailure> {
    let mut batch = WriteBatch::default();
    let mut events = view.stored_events(state.compaction_next, state.compacted);
    for _ in 0..budget.max(1) {
        let Some((id, record)) = events.next()? else {
            state.compaction_next = EventId { main: state.compacted + 1, sub: 0 };
            break;
        };
        let mut drop_version = |version: EventId| {
            batch.delete(view.layout.event(version));
            batch.delete(view.layout.history(&record.key, version));
        };
        if record.previous != EventId::NONE && record.previous.main < state.compacted {
            drop_version(record.previous);
        }
        if record.kind == EventKind::Delete && id.main < state.compacted {
            drop_version(id);
        }
        state.compaction_next = match id.sub.checked_add(1) {
            Some(sub) => EventId { sub, ..id },
            None => EventId { main: id.main + 1, sub: 0 },
        };
    }
    Ok(batch)
}
