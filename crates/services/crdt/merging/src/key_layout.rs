//! The engine keys of the records. The byte tables are in docs/internals/formats.md, State.

use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use crdt_leaderless::{Dot, Origin};
use std::ops::Bound;
use store::codec::order_of;
use store::{Bounds, Layout, PREFIX_LENGTH};

/// No Raft group has this number.
pub const GROUP: GroupId = GroupId(2);
pub(crate) const LAYOUT: Layout = Layout { group: GROUP, generation: 1 };

/// The record of what changes with each batch.
pub(crate) const META_STATE: u8 = b's';
/// From a restore to the first start: the version of that record, and the date of its clock.
pub(crate) const META_RESTORED: u8 = b'r';
/// Origin → what is known of it.
pub(crate) const ORIGINS: u8 = 2;
/// Serial number → entry.
pub(crate) const LOG: u8 = 3;
/// Element → its state. Members compare these.
pub(crate) const ELEMENTS: u8 = 4;
/// Database → how many keys it has.
pub(crate) const COUNTS: u8 = 6;
/// Element that has a reset sum or a mark → nothing.
pub(crate) const SETTLED: u8 = 7;
/// A removed change that has not arrived, and the name of its element → nothing.
pub(crate) const AHEAD: u8 = 8;
/// Vector of an unfinished comparison, by a number.
pub(crate) const DECIDED: u8 = 9;
/// Key → its head.
pub(crate) const HEADS: u8 = 10;
/// Key, score, member of a sorted set → nothing.
pub(crate) const ORDER: u8 = 11;
/// When a deadline passes here, and the key → nothing.
pub(crate) const DUE: u8 = 12;

/// The name of a key begins with its database and its place in the order of SCAN.
pub(crate) const KEY_PREFIX: usize = 1 + 6;
/// A field or member begins with its place in the order of HSCAN.
pub(crate) const FIELD_PREFIX: usize = 4;

/// What an element is. The numbers are part of the stored names. Deadlines come last, so that a
/// comparison finds the values first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Kind {
    /// The text of a string.
    Text = 1,
    /// A field of a hash.
    Field = 2,
    /// A member of a set.
    Member = 3,
    /// A member of a sorted set.
    Scored = 4,
    Deadline = 9,
}

impl Kind {
    /// Those that clients see. If a key has several, the first one is shown.
    pub(crate) const SHOWN: [Kind; 4] = [Kind::Text, Kind::Field, Kind::Member, Kind::Scored];

    fn of(number: u8) -> Option<Kind> {
        let all = Kind::SHOWN.into_iter().chain([Kind::Deadline]);
        all.into_iter().find(|kind| *kind as u8 == number)
    }
}

/// The parts of an element's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Element {
    pub(crate) key: Bytes,
    pub(crate) kind: Kind,
    pub(crate) field: Bytes,
}

impl Element {
    pub(crate) fn of(name: &Bytes) -> Option<Element> {
        let rest = name.get(KEY_PREFIX..)?;
        let length = usize::from(u16::from_be_bytes(*rest.first_chunk()?));
        let kind_at = KEY_PREFIX + size_of::<u16>() + length;
        let kind = Kind::of(*name.get(kind_at)?)?;
        let key = [&name[..KEY_PREFIX], &name[kind_at - length..kind_at]].concat();
        let field = name.slice(kind_at + 1..);
        let is_whole = field.len() >= FIELD_PREFIX || matches!(kind, Kind::Text | Kind::Deadline);
        is_whole.then(|| Element { key: key.into(), kind, field })
    }
}

/// The start of the names of a key's elements. The length keeps keys apart that begin alike.
///
/// # Panics
/// If the key has no database and place, or is too long for the engine.
pub(crate) fn elements_of(key: &[u8]) -> BytesMut {
    let (place, rest) = key.split_at(KEY_PREFIX);
    let mut name = BytesMut::with_capacity(key.len() + 32);
    name.put_slice(place);
    name.put_u16(u16::try_from(rest.len()).expect("the engine takes no longer keys"));
    name.put_slice(rest);
    name
}

/// The name of an element.
pub(crate) fn element_name(key: &[u8], kind: Kind, field: &[u8]) -> Bytes {
    let mut name = elements_of(key);
    name.put_u8(kind as u8);
    name.put_slice(field);
    name.freeze()
}

/// The part of an engine key after its space.
pub(crate) fn name_in(key: &Bytes) -> Bytes {
    key.slice(PREFIX_LENGTH..)
}

/// The engine keys of the names from one up to another, which is not included.
pub(crate) fn bounds(space: u8, from: &[u8], to: &[u8]) -> Bounds {
    (Bound::Included(LAYOUT.key(space, from)), Bound::Excluded(LAYOUT.key(space, to)))
}

pub(crate) fn origin(origin: Origin) -> Bytes {
    LAYOUT.key(ORIGINS, &origin.0.to_be_bytes())
}

pub(crate) fn entry(serial: u64) -> Bytes {
    LAYOUT.key(LOG, &serial.to_be_bytes())
}

pub(crate) fn element(name: &[u8]) -> Bytes {
    LAYOUT.key(ELEMENTS, name)
}

pub(crate) fn head(key: &[u8]) -> Bytes {
    LAYOUT.key(HEADS, key)
}

/// The place of a member in the order of its sorted set. `field` is the member in its name.
pub(crate) fn order(key: &[u8], score: f64, field: &[u8]) -> Bytes {
    let (key, member) = (elements_of(key), &field[FIELD_PREFIX..]);
    let mut name = LAYOUT.prefix(ORDER, key.len() + 8 + member.len());
    name.put_slice(&key);
    name.put_u64(order_of(score));
    name.put_slice(member);
    name.freeze()
}

pub(crate) fn due(at_ms: u64, key: &[u8]) -> Bytes {
    let mut name = LAYOUT.prefix(DUE, 8 + key.len());
    name.put_u64(at_ms);
    name.put_slice(key);
    name.freeze()
}

pub(crate) fn count(database: u8) -> Bytes {
    LAYOUT.key(COUNTS, &[database])
}

pub(crate) fn settled(name: &[u8]) -> Bytes {
    LAYOUT.key(SETTLED, name)
}

pub(crate) fn ahead(dot: Dot, name: &[u8]) -> Bytes {
    let mut key = LAYOUT.prefix(AHEAD, 16 + name.len());
    key.put_u64(dot.origin.0);
    key.put_u64(dot.number);
    key.put_slice(name);
    key.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_give_back_their_parts() {
        let key = Bytes::from_static(b"\x08placedkey");
        let name = element_name(&key, Kind::Field, b"field");
        let field = Bytes::from_static(b"field");
        assert_eq!(
            Element::of(&name),
            Some(Element { key: key.clone(), kind: Kind::Field, field })
        );
        assert!(name.starts_with(&elements_of(&key)));
        assert_eq!(name_in(&element(&name)), name);
        let until_kind = elements_of(&key).len();
        assert!(
            (0..=until_kind + FIELD_PREFIX).all(|end| Element::of(&name.slice(..end)).is_none())
        );
        assert_eq!(Element::of(&Bytes::from_static(&[9; 90])), None);
    }

    #[test]
    fn no_key_has_the_elements_of_another_one() {
        let [one, other] = [&b"\x08placeda"[..], b"\x08placedaa"].map(elements_of);
        assert!(!one.starts_with(&other) && !other.starts_with(&one));
    }
}
