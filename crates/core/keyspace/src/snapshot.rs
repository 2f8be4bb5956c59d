//! Writes and reads the records of a keyspace in snapshots. For the keys, a snapshot contains only
//! the events that compaction keeps. The receiver rebuilds the live versions and the history from
//! them. All other records have the same bytes as in the engine.

mod summary;

pub use summary::{SnapshotInspector, SnapshotSummary};

use crate::auth;
use crate::delivery::{META_DELIVERED, decode_last};
use crate::event::EventKind;
use crate::key_layout::{
    CurrentRecord, EventId, EventRecord, Keys, KeyspaceRecord, Layout, META_AUTH, META_LEASE_CLOCK,
    Space,
};
use crate::keyspace_view::KeyspaceView;
use crate::limits::KEY_BYTES_MAX;
use crate::range::Revision;
use crate::reader::Reader;
use bytes::{BufMut, Bytes, BytesMut};
use mutants::{Bug, planted};
use store::codec::{get_bytes, get_i64, get_u8, get_u32, put_bytes};
use store::{
    ChunkWriter, DecodeError, Filled, SINGLE, SnapshotParts, SnapshotSink, StateView, StoreFailure,
    WriteBatch, fill_single, fill_space,
};

pub(crate) const EVENT: u8 = 4;
const LEASE: u8 = 6;
const LEASE_KEY: u8 = 7;
const USER: u8 = 16;
const ROLE: u8 = 17;
const VERIFIERS: u8 = 20;
const GRANTS: u8 = 21;
const ACCESS_KEY: u8 = 22;

pub(crate) struct Parts;

impl SnapshotParts for Parts {
    fn stages(&self) -> (u8, u8) {
        (0, 10)
    }

    /// Marks the compaction as complete, since only retained events are sent.
    fn record(&self, own: &Bytes) -> Bytes {
        let Ok(record) = KeyspaceRecord::decode(own) else { return own.clone() };
        let compaction_next = EventId { main: record.compacted + 1, sub: 0 };
        KeyspaceRecord { compaction_next, ..record }.encode()
    }

    fn fill(
        &self,
        state: &StateView,
        stage: u8,
        from: &Bytes,
        out: &mut ChunkWriter,
    ) -> Result<Filled, StoreFailure> {
        let no_leases = planted(Bug::LeasesNotInSnapshot);
        match stage {
            0 => {
                fill_single(state, META_DELIVERED, out)?;
                fill_single(state, META_LEASE_CLOCK, out)
            }
            1 | 2 if no_leases => Ok(Filled::Whole),
            1 => fill_space(state, Space::Leases as u8, LEASE, from, out),
            2 => fill_space(state, Space::LeaseKeys as u8, LEASE_KEY, from, out),
            3 => fill_single(state, META_AUTH, out),
            4 => fill_space(state, Space::Users as u8, USER, from, out),
            5 => fill_space(state, Space::Roles as u8, ROLE, from, out),
            6 => fill_space(state, Space::Verifiers as u8, VERIFIERS, from, out),
            7 => fill_space(state, Space::Grants as u8, GRANTS, from, out),
            8 => fill_space(state, Space::AccessKeys as u8, ACCESS_KEY, from, out),
            _ => fill_events(state, from, out),
        }
    }
}

fn fill_events(
    state: &StateView,
    from: &Bytes,
    out: &mut ChunkWriter,
) -> Result<Filled, StoreFailure> {
    let record = Reader::record_of(state)?;
    let view = KeyspaceView {
        snapshot: state.snapshot(),
        layout: state.layout(),
        revision: record.revision,
        compacted: record.compacted,
    };
    let from = if from.is_empty() { Ok(EventId::NONE) } else { get_event_id(&mut from.clone()) };
    let from = from.map_err(|_| state.corrupt("where its snapshot goes on"))?;
    let mut events = view.stored_events(from, record.revision);
    while let Some((id, event)) = events.next_retained(record.compaction_done())? {
        let event = event.encode();
        if out.has_no_room_for(event.len()) {
            let mut next = BytesMut::with_capacity(12);
            put_event_id(&mut next, id);
            return Ok(Filled::Until(next.freeze()));
        }
        out.put(EVENT, |out| {
            put_event_id(out, id);
            put_bytes(out, &event);
        });
    }
    Ok(Filled::Whole)
}

fn put_event_id(out: &mut BytesMut, id: EventId) {
    out.put_i64(id.main);
    out.put_u32(id.sub);
}

pub(crate) fn get_event_id(input: &mut Bytes) -> Result<EventId, DecodeError> {
    Ok(EventId { main: get_i64(input)?, sub: get_u32(input)? })
}

pub(crate) struct Sink {
    layout: Layout,
    revision: Revision,
    /// The last received event.
    last: EventId,
}

impl Sink {
    pub(crate) fn new(layout: Layout, own: &Bytes) -> Result<Sink, DecodeError> {
        let record = KeyspaceRecord::decode(own)?;
        if !record.is_sound() {
            return Err(DecodeError("the snapshot's header is of something else"));
        }
        Ok(Sink { layout, revision: record.revision, last: EventId::NONE })
    }

    fn take_event(&mut self, input: &mut Bytes, batch: &mut WriteBatch) -> Result<(), DecodeError> {
        let (id, record) = (get_event_id(input)?, get_bytes(input)?);
        if id <= self.last || id.main > self.revision {
            return Err(DecodeError("an event of the snapshot is out of order"));
        }
        self.last = id;
        let event = EventRecord::decode(record.clone())?;
        check_length(&event.key, KEY_BYTES_MAX)?;
        if event.create_revision.max(event.version) > id.main {
            return Err(DecodeError("an event of the snapshot is impossible"));
        }
        self.put_event(batch, id, event, record);
        Ok(())
    }

    /// Stores an event. Events arrive in the order of their revisions, so the last one of each key
    /// determines its live version.
    fn put_event(&self, batch: &mut WriteBatch, id: EventId, event: EventRecord, record: Bytes) {
        let layout = self.layout;
        batch.put(layout.event(id), record);
        let kind = Bytes::copy_from_slice(&[event.kind.code()]);
        batch.put(layout.history(&event.key, id), kind);
        let current = layout.current(&event.key);
        match event.kind {
            EventKind::Delete => batch.delete(current),
            EventKind::Put => {
                let live = CurrentRecord {
                    id,
                    create_revision: event.create_revision,
                    version: event.version,
                    lease: event.lease,
                    value: event.value,
                };
                batch.put(current, live.encode());
            }
        }
    }
}

impl SnapshotSink for Sink {
    fn take(
        &mut self,
        tag: u8,
        input: &mut Bytes,
        batch: &mut WriteBatch,
    ) -> Result<(), DecodeError> {
        if tag == EVENT {
            return self.take_event(input, batch);
        }
        if tag == SINGLE {
            let (name, value) = (get_u8(input)?, get_bytes(input)?);
            match name {
                META_LEASE_CLOCK => crate::lease::check_clock(&value)?,
                META_DELIVERED => drop(decode_last(value.clone())?),
                META_AUTH => auth::check_record(Space::Meta, &Bytes::new(), value.clone())?,
                _ => return Err(DecodeError("a single record of the snapshot is unknown")),
            }
            batch.put(self.layout.meta(name), value);
            return Ok(());
        }
        let space = match tag {
            LEASE => Space::Leases,
            LEASE_KEY => Space::LeaseKeys,
            USER => Space::Users,
            ROLE => Space::Roles,
            VERIFIERS => Space::Verifiers,
            GRANTS => Space::Grants,
            ACCESS_KEY => Space::AccessKeys,
            _ => return Err(DecodeError("a record of the snapshot is unknown")),
        };
        let (name, value) = (get_bytes(input)?, get_bytes(input)?);
        // The longest name is a lease's id followed by a key.
        check_length(&name, size_of::<i64>() + KEY_BYTES_MAX)?;
        match space {
            Space::Leases | Space::LeaseKeys => {
                crate::lease::check_record(space, &name, value.clone())?;
            }
            _ => auth::check_record(space, &name, value.clone())?,
        }
        batch.put(self.layout.key(space as u8, &name), value);
        Ok(())
    }
}

fn check_length(key: &Bytes, bytes_max: usize) -> Result<(), DecodeError> {
    let is_possible = key.len() <= bytes_max;
    if is_possible { Ok(()) } else { Err(DecodeError("a key of the snapshot is too long")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clocks::GroupId;
    use proptest::prelude::*;

    fn sink(revision: Revision) -> Sink {
        let own = KeyspaceRecord { revision, ..KeyspaceRecord::default() }.encode();
        Sink::new(Layout { group: GroupId(1), generation: 2 }, &own).expect("sound")
    }

    #[test]
    fn a_key_that_cannot_be_stored_is_refused() {
        for (bytes, fits) in [(KEY_BYTES_MAX, true), (KEY_BYTES_MAX + 1, false)] {
            let event = EventRecord {
                kind: EventKind::Put,
                previous: EventId::NONE,
                create_revision: 2,
                version: 1,
                lease: 0,
                key: Bytes::from(vec![0; bytes]),
                value: Bytes::new(),
            };
            let mut record = BytesMut::new();
            put_event_id(&mut record, EventId { main: 2, sub: 0 });
            put_bytes(&mut record, &event.encode());
            let taken = sink(9).take(EVENT, &mut record.freeze(), &mut WriteBatch::default());
            assert_eq!(taken.is_ok(), fits);
        }
    }

    proptest! {
        #[test]
        fn hostile_records_are_refused_or_stored_never_a_panic(
            records in prop::collection::vec((0..23u8, any::<Vec<u8>>()), 1..6),
        ) {
            let mut sink = sink(9);
            for (tag, fields) in records {
                let mut fields = Bytes::from(fields);
                let _ = sink.take(tag, &mut fields, &mut WriteBatch::default());
            }
        }
    }
}
