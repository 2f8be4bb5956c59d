//! Writes a transaction under one revision. Each of its events has this revision and a number
//! within it. A transaction without changes gets no revision.

use super::{KeyspaceView, Stop};
use crate::chain_hash::absorb_change;
use crate::event::{Event, EventKind};
use crate::key_layout::{CurrentRecord, EventId, EventRecord, Keys, KeyspaceRecord, Layout};
use crate::limits::KeyspaceLimits;
use crate::range::{KeyRange, KeyValue, Revision};
use crate::reply::KeyspaceError;
use crate::request_memory::{RequestMemory, weigh, weigh_change};
use bytes::Bytes;
use mutants::Threshold;
use store::{Batch, ChainHash, Overlay};

/// Keys that a range deletion reads at a time.
const DELETED_TOGETHER: usize = 64;

/// A transaction that is being written.
pub(crate) struct RevisionWriter<'a> {
    overlay: &'a mut Overlay,
    layout: Layout,
    hash: ChainHash,
    before: KeyspaceRecord,
    changes: u32,
    /// `None` if they take too much memory. Watchers then read them from the history.
    events: Option<Vec<Event>>,
    event_bytes: usize,
    event_bytes_max: usize,
    memory: RequestMemory<'static>,
}

/// The result of a transaction.
pub(crate) struct Written {
    pub(crate) revision: Revision,
    pub(crate) hash: ChainHash,
    /// `None` if watchers must read them from the history.
    pub(crate) events: Option<Vec<Event>>,
    /// Approximate size of everything that it read and changed.
    pub(crate) bytes: usize,
    pub(crate) event_bytes: usize,
}

impl<'a> RevisionWriter<'a> {
    pub(crate) fn new(
        batch: &'a mut Batch,
        state: &KeyspaceRecord,
        limits: &KeyspaceLimits,
    ) -> RevisionWriter<'a> {
        RevisionWriter {
            hash: batch.hash,
            layout: batch.layout,
            overlay: &mut batch.overlay,
            before: *state,
            changes: 0,
            events: Some(Vec::new()),
            event_bytes: 0,
            event_bytes_max: limits.event_bytes_max,
            memory: RequestMemory::new(limits.txn_bytes_max),
        }
    }

    /// The keyspace with the changes made so far.
    pub(crate) fn view(&self) -> KeyspaceView<'_> {
        KeyspaceView {
            snapshot: &*self.overlay,
            layout: self.layout,
            revision: self.before.revision + Revision::from(self.changes > 0),
            compacted: self.before.compacted,
        }
    }

    /// The memory budget of the transaction.
    pub(crate) fn memory(&self) -> &RequestMemory<'_> {
        &self.memory
    }

    /// Sets a key, and returns the replaced version.
    pub(crate) fn put(
        &mut self,
        key: &Bytes,
        value: Bytes,
        lease: i64,
        replaced: Option<CurrentRecord>,
    ) -> Result<Option<KeyValue>, KeyspaceError> {
        self.memory.take(weigh_change(key) + 2 * value.len())?;
        let id = self.next_id();
        let record = EventRecord {
            kind: EventKind::Put,
            previous: replaced.as_ref().map_or(EventId::NONE, |replaced| replaced.id),
            create_revision: replaced.as_ref().map_or(id.main, |old| old.create_revision),
            version: replaced.as_ref().map_or(0, |old| old.version) + 1,
            lease,
            key: key.clone(),
            value,
        };
        let current = CurrentRecord {
            id,
            create_revision: record.create_revision,
            version: record.version,
            lease,
            value: record.value.clone(),
        };
        self.overlay.put(self.layout.current(key), current.encode());
        self.attach(key, replaced.as_ref().map_or(0, |old| old.lease), lease);
        let previous = replaced.map(|replaced| replaced.into_pair(key.clone()));
        self.append(id, record, previous.clone());
        Ok(previous)
    }

    /// Deletes the keys of a range, and passes on their versions.
    pub(crate) fn delete_range(
        &mut self,
        keys: &KeyRange,
        mut deleted: impl FnMut(KeyValue, &RequestMemory<'_>) -> Result<(), KeyspaceError>,
    ) -> Result<(), Stop> {
        let mut keys = keys.clone();
        loop {
            let together = Threshold::DeletedKeys.of(DELETED_TOGETHER);
            let live = self.view().live(&keys, together)?;
            Threshold::DeletedKeys.crossed_if(live.len() == together);
            let Some((last, _)) = live.last() else { return Ok(()) };
            keys = keys.behind(last);
            for (key, record) in live {
                self.memory.take(weigh_change(&key))?;
                let previous = self.delete(key, record);
                deleted(previous, &self.memory)?;
            }
        }
    }

    /// Deletes a key. `replaced` must be its live version.
    pub(crate) fn delete(&mut self, key: Bytes, replaced: CurrentRecord) -> KeyValue {
        let id = self.next_id();
        let record = EventRecord {
            kind: EventKind::Delete,
            previous: replaced.id,
            create_revision: 0,
            version: 0,
            lease: 0,
            key: key.clone(),
            value: Bytes::new(),
        };
        self.overlay.delete(self.layout.current(&key));
        self.attach(&key, replaced.lease, 0);
        let previous = replaced.into_pair(key);
        self.append(id, record, Some(previous.clone()));
        previous
    }

    /// Moves a key from one lease to another. 0 stands for no lease.
    fn attach(&mut self, key: &Bytes, from: i64, to: i64) {
        if from == to {
            return;
        }
        if from != 0 {
            self.overlay.delete(self.layout.lease_key(from, key));
        }
        if to != 0 {
            self.overlay.put(self.layout.lease_key(to, key), Bytes::new());
        }
    }

    /// The batch's changes, for records that are not keys.
    pub(crate) fn overlay(&mut self) -> &mut Overlay {
        self.overlay
    }

    /// Adds a change that does not concern keys to the chain hash.
    pub(crate) fn note(&mut self, kind: &'static str, content: &[u8]) {
        self.hash.note(kind, content);
    }

    fn next_id(&self) -> EventId {
        EventId { main: self.before.revision + 1, sub: self.changes }
    }

    fn append(&mut self, id: EventId, record: EventRecord, previous: Option<KeyValue>) {
        absorb_change(&mut self.hash, id, &record);
        let kind = Bytes::from_static(match record.kind {
            EventKind::Put => &[1],
            EventKind::Delete => &[2],
        });
        self.overlay.put(self.layout.history(&record.key, id), kind);
        self.overlay.put(self.layout.event(id), record.encode());
        self.changes = self.changes.checked_add(1).expect("changes that fit in memory are fewer");
        let kind = record.kind;
        self.tell(Event { kind, pair: record.into_pair(id.main), previous });
    }

    fn tell(&mut self, event: Event) {
        self.event_bytes += weigh(&event.pair) + event.previous.as_ref().map_or(0, weigh);
        if self.event_bytes > self.event_bytes_max {
            self.events = None;
        }
        if let Some(events) = &mut self.events {
            events.push(event);
        }
    }

    pub(crate) fn finish(self) -> Written {
        Written {
            revision: self.view().revision,
            hash: self.hash,
            bytes: self.memory.taken(),
            event_bytes: self.event_bytes,
            events: self.events,
        }
    }
}
