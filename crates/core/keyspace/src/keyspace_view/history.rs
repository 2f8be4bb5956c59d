//! Reads the events in the order of their revisions. Used by watches that catch up, and by hashes
//! and snapshots.
//!
//! Hashes and snapshots must be equal on all members, even if some have not deleted all old
//! versions yet. So they use only the *retained* events: all events from the compacted revision on,
//! and the newest put of each key that exists at that revision.

use super::{KeyspaceView, Pairs};
use crate::event::{Event, EventKind};
use crate::key_layout::{EventId, EventRecord, Keys, as_slices, parse_event_key};
use crate::range::{KeyValue, Revision};
use store::StoreFailure;

/// The stored events in a range of revisions, in order.
pub(crate) struct StoredEvents<'a> {
    view: KeyspaceView<'a>,
    events: Pairs<'a>,
}

impl<'a> KeyspaceView<'a> {
    /// The stored events from `from` on, up to and including revision `to`.
    pub(crate) fn stored_events(&self, from: EventId, to: Revision) -> StoredEvents<'a> {
        let bounds = self.layout.event_bounds(from, to);
        let (from, to) = as_slices(&bounds);
        StoredEvents { view: *self, events: self.snapshot.scan(from, to) }
    }

    /// Converts a stored event for watchers.
    pub(crate) fn watch_event(
        &self,
        id: EventId,
        record: EventRecord,
        with_previous: bool,
    ) -> Result<Event, StoreFailure> {
        let previous = if with_previous { self.previous_of(id, record.previous)? } else { None };
        Ok(Event { kind: record.kind, pair: record.into_pair(id.main), previous })
    }

    /// The version that an event replaced. etcd reads it at the revision before the event. So it is
    /// `None` once that revision is before the compacted one, even if the version is still stored.
    fn previous_of(
        &self,
        id: EventId,
        previous: EventId,
    ) -> Result<Option<KeyValue>, StoreFailure> {
        if previous == EventId::NONE || id.main - 1 < self.compacted {
            return Ok(None);
        }
        Ok(self.event(previous)?.map(|record| record.into_pair(previous.main)))
    }

    /// Whether a complete compaction keeps this event.
    pub(crate) fn is_retained(
        &self,
        id: EventId,
        record: &EventRecord,
    ) -> Result<bool, StoreFailure> {
        if id.main >= self.compacted {
            return Ok(true);
        }
        if record.kind == EventKind::Delete {
            return Ok(false);
        }
        let next = EventId { sub: id.sub + 1, ..id };
        let last = EventId { main: self.compacted, sub: u32::MAX };
        let bounds = self.layout.key_history_bounds(&record.key, next, last);
        let (from, to) = as_slices(&bounds);
        Ok(self.snapshot.scan(from, to).next().transpose()?.is_none())
    }
}

impl StoredEvents<'_> {
    /// The next stored event.
    pub(crate) fn next(&mut self) -> Result<Option<(EventId, EventRecord)>, StoreFailure> {
        let Some(pair) = self.events.next() else { return Ok(None) };
        let (key, record) = pair?;
        let corrupt = |_| self.view.corrupt("an event");
        let id = parse_event_key(key).map_err(corrupt)?;
        Ok(Some((id, EventRecord::decode(record).map_err(corrupt)?)))
    }

    /// The next event that a complete compaction keeps. If `compaction_done` is set, all stored
    /// events are kept and need no check.
    pub(crate) fn next_retained(
        &mut self,
        compaction_done: bool,
    ) -> Result<Option<(EventId, EventRecord)>, StoreFailure> {
        while let Some((id, record)) = self.next()? {
            if compaction_done || self.view.is_retained(id, &record)? {
                return Ok(Some((id, record)));
            }
        }
        Ok(None)
    }
}
