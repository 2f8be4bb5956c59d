//! The engine keys of a keyspace's records, and their encoding. The byte tables are in
//! docs/internals/formats.md, State.
//!
//! Invariant: the engine sorts the records of a space in their natural order: user keys by their
//! bytes, revisions by time.

use crate::event::EventKind;
use crate::range::{KeyValue, Revision};
use bytes::{BufMut, Bytes, BytesMut};
use std::ops::Bound;
use store::DecodeError;
use store::codec::{get_bytes, get_i64, get_u8, get_u32, put_bytes};

pub(crate) use store::{Bounds, Layout, PREFIX_LENGTH, as_slices};

/// The kind of a record, which its key names after the group and the generation. Space 5 belongs to
/// `store`, and so do some records of space 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Space {
    /// Single records.
    Meta = 1,
    /// User key → its live version.
    Current = 2,
    /// (User key, revision) → kind of event, for all stored versions.
    History = 3,
    /// Revision → event, for all stored versions.
    Events = 4,
    /// Lease → its time to live and its end.
    Leases = 7,
    /// (Lease, user key) → nothing, for each live key of a lease.
    LeaseKeys = 8,
    /// Name → user.
    Users = 9,
    /// Name → role.
    Roles = 10,
    /// Name of a user → data for SCRAM logins.
    Verifiers = 14,
    /// Name of a role → its permissions for topics, databases and namespaces.
    Grants = 15,
    /// Id → access key.
    AccessKeys = 16,
}

pub(crate) const META_LEASE_CLOCK: u8 = b'l';
pub(crate) const META_AUTH: u8 = b'a';

/// Identifies an event: its revision, and its number within that revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EventId {
    pub(crate) main: Revision,
    pub(crate) sub: u32,
}

impl EventId {
    /// No event.
    pub(crate) const NONE: EventId = EventId { main: 0, sub: 0 };
}

/// Builds the engine keys of a keyspace.
pub(crate) trait Keys: Sized + Copy {
    fn current(self, user_key: &[u8]) -> Bytes;
    fn history(self, user_key: &[u8], id: EventId) -> Bytes;
    fn event(self, id: EventId) -> Bytes;
    fn lease(self, id: i64) -> Bytes;
    fn lease_key(self, id: i64, user_key: &[u8]) -> Bytes;
    /// The keys attached to a lease.
    fn lease_keys_bounds(self, id: i64) -> Bounds;
    fn user(self, name: &str) -> Bytes;
    fn role(self, name: &str) -> Bytes;
    /// The live versions of the user keys `start <= key < end`. `None`: no end.
    fn current_bounds(self, start: &[u8], end: Option<&[u8]>) -> Bounds;
    /// The history of the user keys `start <= key < end`. `None`: no end.
    fn history_bounds(self, start: &[u8], end: Option<&[u8]>) -> Bounds;
    /// The versions of one key with `from <= id <= to`.
    fn key_history_bounds(self, key: &[u8], from: EventId, to: EventId) -> Bounds;
    /// The events with `from <= revision <= to`.
    fn event_bounds(self, from: EventId, to: Revision) -> Bounds;
}

impl Keys for Layout {
    fn current(self, user_key: &[u8]) -> Bytes {
        self.key(Space::Current as u8, user_key)
    }

    fn history(self, user_key: &[u8], id: EventId) -> Bytes {
        let mut key = self.prefix(Space::History as u8, user_key.len() + 16);
        put_escaped(&mut key, user_key);
        key.put_slice(&ESCAPE_END);
        put_event_id(&mut key, id);
        key.freeze()
    }

    fn event(self, id: EventId) -> Bytes {
        let mut key = self.prefix(Space::Events as u8, 12);
        put_event_id(&mut key, id);
        key.freeze()
    }

    fn lease(self, id: i64) -> Bytes {
        self.key(Space::Leases as u8, &id.to_be_bytes())
    }

    fn lease_key(self, id: i64, user_key: &[u8]) -> Bytes {
        let mut key = self.prefix(Space::LeaseKeys as u8, 8 + user_key.len());
        key.put_i64(id);
        key.put_slice(user_key);
        key.freeze()
    }

    fn lease_keys_bounds(self, id: i64) -> Bounds {
        // Ids are sorted as unsigned numbers, so -1 is the last one.
        let to = match id {
            -1 => self.after(Space::LeaseKeys as u8),
            _ => self.lease_key(id.wrapping_add(1), &[]),
        };
        (Bound::Included(self.lease_key(id, &[])), Bound::Excluded(to))
    }

    fn user(self, name: &str) -> Bytes {
        self.key(Space::Users as u8, name.as_bytes())
    }

    fn role(self, name: &str) -> Bytes {
        self.key(Space::Roles as u8, name.as_bytes())
    }

    fn current_bounds(self, start: &[u8], end: Option<&[u8]>) -> Bounds {
        let to = end.map_or_else(|| self.after(Space::Current as u8), |end| self.current(end));
        (Bound::Included(self.current(start)), Bound::Excluded(to))
    }

    fn history_bounds(self, start: &[u8], end: Option<&[u8]>) -> Bounds {
        let escaped = |user_key: &[u8]| {
            let mut key = self.prefix(Space::History as u8, user_key.len() + 4);
            put_escaped(&mut key, user_key);
            key.freeze()
        };
        // The escaped key without its terminator sorts before all its versions, and after all
        // versions of smaller keys.
        let to = end.map_or_else(|| self.after(Space::History as u8), escaped);
        (Bound::Included(escaped(start)), Bound::Excluded(to))
    }

    fn key_history_bounds(self, key: &[u8], from: EventId, to: EventId) -> Bounds {
        (Bound::Included(self.history(key, from)), Bound::Included(self.history(key, to)))
    }

    fn event_bounds(self, from: EventId, to: Revision) -> Bounds {
        let last = EventId { main: to, sub: u32::MAX };
        (Bound::Included(self.event(from)), Bound::Included(self.event(last)))
    }
}

/// Encodes a zero byte within a key. So the terminator sorts before any continuation of the key.
const ESCAPE_ZERO: [u8; 2] = [0x00, 0xff];
const ESCAPE_END: [u8; 2] = [0x00, 0x01];

fn put_escaped(out: &mut BytesMut, user_key: &[u8]) {
    for (place, part) in user_key.split(|byte| *byte == 0).enumerate() {
        if place > 0 {
            out.put_slice(&ESCAPE_ZERO);
        }
        out.put_slice(part);
    }
}

fn put_event_id(out: &mut BytesMut, id: EventId) {
    out.put_i64(id.main);
    out.put_u32(id.sub);
}

fn get_event_id(input: &mut Bytes) -> Result<EventId, DecodeError> {
    Ok(EventId { main: get_i64(input)?, sub: get_u32(input)? })
}

/// Reads the event's id from an engine key.
pub(crate) fn parse_event_key(mut key: Bytes) -> Result<EventId, DecodeError> {
    if key.len() != PREFIX_LENGTH + 12 {
        return Err(BAD_KEY);
    }
    get_event_id(&mut key.split_off(PREFIX_LENGTH))
}

/// Reads the user key and the event's id from an engine key of the history. Copies the user key
/// only if it contains a zero byte.
pub(crate) fn parse_history_key(key: &Bytes) -> Result<(Bytes, EventId), DecodeError> {
    let Some(end) =
        key.len().checked_sub(12 + ESCAPE_END.len()).filter(|end| *end >= PREFIX_LENGTH)
    else {
        return Err(BAD_KEY);
    };
    let escaped = key.slice(PREFIX_LENGTH..end);
    let id = get_event_id(&mut key.slice(end + ESCAPE_END.len()..))?;
    if !escaped.contains(&0) {
        return Ok((escaped, id));
    }
    let mut user_key = BytesMut::with_capacity(escaped.len());
    let mut bytes = escaped.iter();
    while let Some(byte) = bytes.next() {
        user_key.put_u8(*byte);
        if *byte == 0 && bytes.next() != Some(&ESCAPE_ZERO[1]) {
            return Err(BAD_KEY);
        }
    }
    Ok((user_key.freeze(), id))
}

const BAD_KEY: DecodeError = DecodeError("a key of the state has the wrong form");

/// The record of a key's live version, in the space `Current`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CurrentRecord {
    pub(crate) id: EventId,
    pub(crate) create_revision: Revision,
    pub(crate) version: i64,
    pub(crate) lease: i64,
    pub(crate) value: Bytes,
}

impl CurrentRecord {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(36 + self.value.len());
        put_event_id(&mut out, self.id);
        out.put_i64(self.create_revision);
        out.put_i64(self.version);
        out.put_i64(self.lease);
        out.put_slice(&self.value);
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<CurrentRecord, DecodeError> {
        Ok(CurrentRecord {
            id: get_event_id(&mut bytes)?,
            create_revision: get_i64(&mut bytes)?,
            version: get_i64(&mut bytes)?,
            lease: get_i64(&mut bytes)?,
            value: bytes,
        })
    }

    pub(crate) fn into_pair(self, key: Bytes) -> KeyValue {
        KeyValue {
            key,
            value: self.value,
            create_revision: self.create_revision,
            mod_revision: self.id.main,
            version: self.version,
            lease: self.lease,
        }
    }
}

/// The record of a change, in the space `Events`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EventRecord {
    pub(crate) kind: EventKind,
    /// The version that this event replaced, or `NONE` if the key did not exist.
    pub(crate) previous: EventId,
    pub(crate) create_revision: Revision,
    pub(crate) version: i64,
    pub(crate) lease: i64,
    pub(crate) key: Bytes,
    /// Empty for a deletion.
    pub(crate) value: Bytes,
}

impl EventRecord {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(41 + self.key.len() + self.value.len());
        out.put_u8(self.kind.code());
        put_event_id(&mut out, self.previous);
        out.put_i64(self.create_revision);
        out.put_i64(self.version);
        out.put_i64(self.lease);
        put_bytes(&mut out, &self.key);
        out.put_slice(&self.value);
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<EventRecord, DecodeError> {
        Ok(EventRecord {
            kind: EventKind::from_code(get_u8(&mut bytes)?)?,
            previous: get_event_id(&mut bytes)?,
            create_revision: get_i64(&mut bytes)?,
            version: get_i64(&mut bytes)?,
            lease: get_i64(&mut bytes)?,
            key: get_bytes(&mut bytes)?,
            value: bytes,
        })
    }

    pub(crate) fn into_pair(self, main: Revision) -> KeyValue {
        KeyValue {
            key: self.key,
            value: self.value,
            create_revision: self.create_revision,
            mod_revision: main,
            version: self.version,
            lease: self.lease,
        }
    }
}

/// The main record of a keyspace, with the fields that change in most batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyspaceRecord {
    /// Revision of the last change. 1 at first.
    pub(crate) revision: Revision,
    /// The compacted revision: the history before it is deleted. -1 at first.
    pub(crate) compacted: Revision,
    /// The event at which the deletion of old versions continues. If it is after `compacted`, the
    /// deletion is complete.
    pub(crate) compaction_next: EventId,
}

impl Default for KeyspaceRecord {
    fn default() -> KeyspaceRecord {
        KeyspaceRecord { revision: 1, compacted: -1, compaction_next: EventId::NONE }
    }
}

impl KeyspaceRecord {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(28);
        out.put_i64(self.revision);
        out.put_i64(self.compacted);
        put_event_id(&mut out, self.compaction_next);
        out.freeze()
    }

    /// Whether the fields are consistent.
    pub(crate) fn is_sound(&self) -> bool {
        self.revision >= 1
            && self.compacted >= -1
            && self.compacted <= self.revision
            && self.revision < Revision::MAX
            && self.compaction_next.main >= 0
    }

    /// Reads the record. If `bytes` is empty, the keyspace has applied nothing.
    pub(crate) fn decode(bytes: &Bytes) -> Result<KeyspaceRecord, DecodeError> {
        if bytes.is_empty() {
            return Ok(KeyspaceRecord::default());
        }
        let input = &mut bytes.clone();
        let record = KeyspaceRecord {
            revision: get_i64(input)?,
            compacted: get_i64(input)?,
            compaction_next: get_event_id(input)?,
        };
        if input.is_empty() { Ok(record) } else { Err(BAD_RECORD) }
    }
}

const BAD_RECORD: DecodeError = DecodeError("the record of a keyspace has the wrong form");

#[cfg(test)]
mod tests {
    use super::*;
    use clocks::GroupId;
    use proptest::prelude::*;

    const LAYOUT: Layout = Layout { group: GroupId(1), generation: 3 };

    fn user_key() -> impl Strategy<Value = Vec<u8>> {
        // Few distinct bytes, so that prefixes and zero bytes are common.
        prop::collection::vec(prop::sample::select(vec![0u8, 1, 2, 0xfe, 0xff]), 0..5)
    }

    fn event_id() -> impl Strategy<Value = EventId> {
        (0..4i64, 0..3u32).prop_map(|(main, sub)| EventId { main, sub })
    }

    proptest! {
        #[test]
        fn history_keys_sort_by_user_key_then_revision(
            a in (user_key(), event_id()),
            b in (user_key(), event_id()),
        ) {
            let engine = LAYOUT.history(&a.0, a.1).cmp(&LAYOUT.history(&b.0, b.1));
            prop_assert_eq!(engine, a.cmp(&b));
        }

        #[test]
        fn history_keys_are_read_back(key in user_key(), id in event_id()) {
            let (read, read_id) = parse_history_key(&LAYOUT.history(&key, id)).unwrap();
            prop_assert_eq!((&read[..], read_id), (&key[..], id));
        }

        #[test]
        fn history_bounds_hold_exactly_the_keys_between(
            key in user_key(), id in event_id(), start in user_key(), end in user_key(),
        ) {
            let (from, to) = LAYOUT.history_bounds(&start, Some(&end));
            let engine_key = LAYOUT.history(&key, id);
            let (Bound::Included(from), Bound::Excluded(to)) = (from, to) else { unreachable!() };
            let inside = from <= engine_key && engine_key < to;
            prop_assert_eq!(inside, start <= key && key < end);
        }

        #[test]
        fn damaged_records_are_refused_or_read_never_a_panic(bytes: Vec<u8>) {
            let bytes = Bytes::from(bytes);
            let _ = parse_history_key(&bytes);
            let _ = parse_event_key(bytes.clone());
            let _ = CurrentRecord::decode(bytes.clone());
            let _ = EventRecord::decode(bytes.clone());
            let _ = KeyspaceRecord::decode(&bytes);
        }
    }
}
