//! Key Layout: the engine keys of a group's records. The byte tables are in
//! docs/internals/formats.md, State.
//!
//! Every key begins with (group u32, generation u32, space u8), big-endian. So a group, one of its
//! generations, and a space of that are each one range of keys. Spaces 1 and 5 belong to the common
//! part of the state, all others to the group's machine.

use crate::codec::{DecodeError, get_u8, get_u32, get_u64};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, LogPosition, Term};
use std::ops::Bound;

/// Length of (group, generation, space), in bytes.
pub const PREFIX_LENGTH: usize = 9;

/// Spaces from this one on hold long values that are seldom replaced. An engine may keep these
/// values apart from their keys.
pub const LONG_VALUES: u8 = 0x80;

/// In those spaces, an engine may keep a value of this length or more without a copy. Such values
/// must fill most of the buffers that they are slices of, as the entries of one message do.
pub const SHARED_VALUE_BYTES: usize = 64 << 10;

/// Whether an engine key lies in one of the spaces from [`LONG_VALUES`] on.
#[inline]
#[must_use]
pub fn has_long_value(key: &[u8]) -> bool {
    key.get(PREFIX_LENGTH - 1).is_some_and(|space| *space >= LONG_VALUES)
}

/// Single records, each with a name of one byte. The common part uses `g`, `m` and `s`.
pub const META: u8 = 1;
/// Session → its applied requests.
pub(crate) const SESSIONS: u8 = 5;

/// An owned range of keys. [`as_slices`] converts it for the engine.
pub type Bounds = (Bound<Bytes>, Bound<Bytes>);

/// The keys of one generation of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    pub group: GroupId,
    /// Grows with every installed snapshot.
    pub generation: u32,
}

impl Layout {
    /// The prefix of every key in a space, with capacity for `room` more bytes.
    #[must_use]
    pub fn prefix(self, space: u8, room: usize) -> BytesMut {
        let mut key = BytesMut::with_capacity(PREFIX_LENGTH + room);
        key.put_u32(self.group.0);
        key.put_u32(self.generation);
        key.put_u8(space);
        key
    }

    /// The key of the record `name` in a space.
    #[must_use]
    pub fn key(self, space: u8, name: &[u8]) -> Bytes {
        let mut key = self.prefix(space, name.len());
        key.put_slice(name);
        key.freeze()
    }

    /// The key of a single record.
    #[must_use]
    pub fn meta(self, name: u8) -> Bytes {
        self.key(META, &[name])
    }

    pub(crate) fn session(self, member: u64, incarnation: u64) -> Bytes {
        let mut key = self.prefix(SESSIONS, 17);
        key.put_u8(SESSION_OPEN);
        key.put_u64(member);
        key.put_u64(incarnation);
        key.freeze()
    }

    pub(crate) fn incarnation(self, member: u64) -> Bytes {
        let mut key = self.prefix(SESSIONS, 9);
        key.put_u8(SESSION_INCARNATION);
        key.put_u64(member);
        key.freeze()
    }

    /// The range of all keys in a space.
    #[must_use]
    pub fn space_bounds(self, space: u8) -> Bounds {
        (Bound::Included(self.prefix(space, 0).freeze()), Bound::Excluded(self.after(space)))
    }

    /// The first key after a space.
    #[must_use]
    pub fn after(self, space: u8) -> Bytes {
        let mut key = self.prefix(space, 0);
        key[PREFIX_LENGTH - 1] += 1;
        key.freeze()
    }
}

/// The generation of an engine key.
pub(crate) fn generation_of(key: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(key.get(4..8)?.try_into().ok()?))
}

/// The keys of the generations `from..=to` of a group.
pub(crate) fn generation_bounds(group: GroupId, from: u32, to: u32) -> Bounds {
    let key = |generation: u64| {
        // 64 bits, so that one past the last generation is the first of the next group.
        Bytes::copy_from_slice(&((u64::from(group.0) << 32) + generation).to_be_bytes())
    };
    let end = match (group.0, to) {
        (u32::MAX, u32::MAX) => Bound::Unbounded,
        _ => Bound::Excluded(key(u64::from(to) + 1)),
    };
    (Bound::Included(key(u64::from(from))), end)
}

/// The first key after all that begin with `prefix`, which holds a byte below 255.
#[must_use]
pub fn after_prefix(prefix: &[u8]) -> Bytes {
    let mut end = prefix.to_vec();
    while end.last() == Some(&u8::MAX) {
        end.pop();
    }
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end.into()
}

/// Converts `bounds` for the engine.
#[must_use]
pub fn as_slices(bounds: &Bounds) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (bounds.0.as_ref().map(|key| &key[..]), bounds.1.as_ref().map(|key| &key[..]))
}

pub(crate) const SESSION_OPEN: u8 = 1;
pub(crate) const SESSION_INCARNATION: u8 = 2;

/// Names the live generation of a group. It is the only record in generation 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GenerationRecord {
    pub(crate) format: u16,
    pub(crate) live: u32,
}

impl GenerationRecord {
    pub(crate) fn key(group: GroupId) -> Bytes {
        Layout { group, generation: 0 }.meta(META_GENERATION)
    }

    pub(crate) fn encode(self) -> Bytes {
        let mut out = BytesMut::with_capacity(6);
        out.put_u16(self.format);
        out.put_u32(self.live);
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<GenerationRecord, DecodeError> {
        let format = u16::from_be_bytes([get_u8(&mut bytes)?, get_u8(&mut bytes)?]);
        // In an unknown format, the remaining bytes can mean anything.
        let live = if format == crate::limits::STATE_FORMAT { get_u32(&mut bytes)? } else { 0 };
        Ok(GenerationRecord { format, live })
    }
}

pub(crate) const META_GENERATION: u8 = b'g';
pub(crate) const META_STATE: u8 = b's';
pub(crate) const META_MEMBERSHIP: u8 = b'm';

/// The fields that change in most batches, in one record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StateRecord {
    pub(crate) applied: LogPosition,
    pub(crate) chain_hash: u64,
    /// The machine's own record. Empty before the first batch.
    pub(crate) own: Bytes,
    /// The feature level whose rules apply to the group's entries. In the consistent core, this is
    /// the feature level of the cluster.
    pub(crate) feature_level: u32,
}

impl StateRecord {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(28 + self.own.len());
        out.put_u64(self.applied.term.0);
        out.put_u64(self.applied.index);
        out.put_u64(self.chain_hash);
        out.put_slice(&self.own);
        out.put_u32(self.feature_level);
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<StateRecord, DecodeError> {
        let input = &mut bytes;
        let applied = LogPosition::new(Term(get_u64(input)?), get_u64(input)?);
        let chain_hash = get_u64(input)?;
        let Some(own_length) = input.len().checked_sub(size_of::<u32>()) else {
            return Err(DecodeError("a state record ends too early"));
        };
        let own = input.split_to(own_length);
        Ok(StateRecord { applied, chain_hash, own, feature_level: get_u32(input)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const LAYOUT: Layout = Layout { group: GroupId(1), generation: 3 };

    proptest! {
        #[test]
        fn damaged_records_are_refused_or_read_never_a_panic(bytes: Vec<u8>) {
            let bytes = Bytes::from(bytes);
            let _ = GenerationRecord::decode(bytes.clone());
            if let Ok(record) = StateRecord::decode(bytes.clone()) {
                prop_assert_eq!(record.encode(), bytes);
            }
        }
    }

    #[test]
    fn generations_of_one_group_are_one_range() {
        let (from, to) = generation_bounds(GroupId(1), 0, u32::MAX);
        assert_eq!(from, Bound::Included(Bytes::from_static(&[0, 0, 0, 1, 0, 0, 0, 0])));
        assert_eq!(to, Bound::Excluded(Bytes::from_static(&[0, 0, 0, 2, 0, 0, 0, 0])));
        assert_eq!(generation_of(&LAYOUT.key(6, &[7])), Some(3));
    }
}
