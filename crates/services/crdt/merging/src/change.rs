//! Changes, as members send them. An entry holds consecutive changes of one origin that belong
//! together, such as those of a transaction.

use crate::element_state::Reset;
use crate::key_layout::Element;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{HybridTimestamp, NodeId, WallTime};
use crdt_leaderless::{Dot, Origin};
use store::DecodeError;
use store::codec::{
    get_bytes, get_flags, get_u8, get_u32, get_u64, get_u128, put_bytes, put_count,
};

/// The first part of an entry, which is enough to know whether it is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) first: Dot,
    pub(crate) count: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// Names the first change. The others have the numbers after it.
    pub(crate) first: Dot,
    pub(crate) stamp: HybridTimestamp,
    pub(crate) changes: Vec<Change>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// Ends earlier origins of the member. The first change of each origin is one of these.
    Begin {
        member: NodeId,
        ended: Vec<Origin>,
    },
    Element(ElementChange),
}

/// What happens to one element. Only the fields that the command needs are set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ElementChange {
    /// See `key_layout::element_name`.
    pub(crate) name: Bytes,
    /// Adds this value.
    pub(crate) value: Option<Bytes>,
    /// Adds a mark in place of a value.
    pub(crate) marks: bool,
    /// The value is as old as this, though it is written again.
    pub(crate) since: Option<HybridTimestamp>,
    /// Removes the values that these changes have added.
    pub(crate) drops: Vec<Dot>,
    /// Resets the sums of other origins to what was seen of them.
    pub(crate) resets: Vec<Reset>,
    /// Ends the own sum, which has this life.
    pub(crate) ends: Option<u64>,
    /// The own sum with its life, after an increment.
    pub(crate) sum: Option<(u64, i128)>,
}

const BEGIN: u8 = 1;
const ELEMENT: u8 = 2;

const HAS_VALUE: u8 = 1;
const HAS_END: u8 = 2;
const HAS_SUM: u8 = 4;
const HAS_AGE: u8 = 8;
const MARKS: u8 = 16;

impl Head {
    /// Reads the head of an encoded entry.
    pub(crate) fn decode(input: &mut Bytes) -> Result<Head, DecodeError> {
        let first = get_dot(input)?;
        let count = get_u32(input)?;
        if first.number == 0 || count == 0 {
            return Err(DecodeError("an entry is empty"));
        }
        Ok(Head { first, count })
    }

    /// The last change of the entry.
    pub(crate) fn last(self) -> Dot {
        Dot { number: self.first.number + u64::from(self.count) - 1, ..self.first }
    }
}

impl Entry {
    pub(crate) fn encode(&self) -> Bytes {
        let weight = self.changes.iter().map(Change::weight).sum::<usize>();
        let mut out = BytesMut::with_capacity(32 + weight);
        put_dot(&mut out, self.first);
        put_count(&mut out, self.changes.len());
        put_stamp(&mut out, self.stamp);
        self.changes.iter().for_each(|change| change.encode(&mut out));
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<Entry, DecodeError> {
        let input = &mut bytes;
        let (Head { first, count }, stamp) = (Head::decode(input)?, get_stamp(input)?);
        let changes = (0..count).map(|_| Change::decode(input)).collect::<Result<_, _>>()?;
        if !input.is_empty() {
            return Err(DecodeError("bytes follow the end of an entry"));
        }
        Ok(Entry { first, stamp, changes })
    }
}

impl Change {
    /// About the bytes that it takes.
    pub(crate) fn weight(&self) -> usize {
        match self {
            Change::Begin { ended, .. } => 16 + 8 * ended.len(),
            Change::Element(change) => {
                let lists = 16 * change.drops.len() + 40 * change.resets.len();
                64 + change.name.len() + change.value.as_ref().map_or(0, Bytes::len) + lists
            }
        }
    }

    fn encode(&self, out: &mut BytesMut) {
        match self {
            Change::Begin { member, ended } => {
                out.put_u8(BEGIN);
                out.put_u64(member.0);
                put_count(out, ended.len());
                ended.iter().for_each(|origin| out.put_u64(origin.0));
            }
            Change::Element(change) => {
                out.put_u8(ELEMENT);
                change.encode(out);
            }
        }
    }

    fn decode(input: &mut Bytes) -> Result<Change, DecodeError> {
        match get_u8(input)? {
            BEGIN => {
                let (member, count) = (NodeId(get_u64(input)?), get_u32(input)?);
                let ended = (0..count).map(|_| get_u64(input).map(Origin));
                Ok(Change::Begin { member, ended: ended.collect::<Result<_, _>>()? })
            }
            ELEMENT => Ok(Change::Element(ElementChange::decode(input)?)),
            _ => Err(DecodeError("a kind of change is unknown")),
        }
    }
}

impl ElementChange {
    fn encode(&self, out: &mut BytesMut) {
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        put_bytes(out, &self.name);
        out.put_u8(
            flag(self.value.is_some(), HAS_VALUE)
                | flag(self.ends.is_some(), HAS_END)
                | flag(self.sum.is_some(), HAS_SUM)
                | flag(self.since.is_some(), HAS_AGE)
                | flag(self.marks, MARKS),
        );
        self.value.iter().for_each(|value| put_bytes(out, value));
        self.since.iter().for_each(|stamp| put_stamp(out, *stamp));
        self.ends.iter().for_each(|life| out.put_u64(*life));
        if let Some((life, total)) = self.sum {
            out.put_u64(life);
            out.put_i128(total);
        }
        put_count(out, self.drops.len());
        self.drops.iter().for_each(|dot| put_dot(out, *dot));
        put_count(out, self.resets.len());
        for Reset { origin, life, number, total } in &self.resets {
            [origin.0, *life, *number].into_iter().for_each(|part| out.put_u64(part));
            out.put_i128(*total);
        }
    }

    fn decode(input: &mut Bytes) -> Result<ElementChange, DecodeError> {
        let name = get_bytes(input)?;
        if Element::of(&name).is_none() {
            return Err(DecodeError("the name of an element is cut"));
        }
        let flags = get_flags(input, HAS_VALUE | HAS_END | HAS_SUM | HAS_AGE | MARKS)?;
        let has = |flag: u8| flags & flag != 0;
        let value = has(HAS_VALUE).then(|| get_bytes(input)).transpose()?;
        let since = has(HAS_AGE).then(|| get_stamp(input)).transpose()?;
        let ends = has(HAS_END).then(|| get_u64(input)).transpose()?;
        let sum = has(HAS_SUM).then(|| Ok((get_u64(input)?, get_i128(input)?))).transpose()?;
        let drops = (0..get_u32(input)?).map(|_| get_dot(input)).collect::<Result<_, _>>()?;
        let count = get_u32(input)?;
        let reset = |_| {
            let (origin, life, number) = (get_u64(input)?, get_u64(input)?, get_u64(input)?);
            Ok(Reset { origin: Origin(origin), life, number, total: get_i128(input)? })
        };
        let resets = (0..count).map(reset).collect::<Result<_, DecodeError>>()?;
        Ok(ElementChange { name, value, marks: has(MARKS), since, drops, resets, ends, sum })
    }
}

pub(crate) fn put_dot(out: &mut BytesMut, dot: Dot) {
    out.put_u64(dot.origin.0);
    out.put_u64(dot.number);
}

pub(crate) fn get_dot(input: &mut Bytes) -> Result<Dot, DecodeError> {
    Ok(Dot { origin: Origin(get_u64(input)?), number: get_u64(input)? })
}

pub(crate) fn put_stamp(out: &mut BytesMut, stamp: HybridTimestamp) {
    out.put_u64(stamp.wall.0);
    out.put_u32(stamp.logical);
}

pub(crate) fn get_stamp(input: &mut Bytes) -> Result<HybridTimestamp, DecodeError> {
    Ok(HybridTimestamp { wall: WallTime(get_u64(input)?), logical: get_u32(input)? })
}

pub(crate) fn get_i128(input: &mut Bytes) -> Result<i128, DecodeError> {
    Ok(get_u128(input)?.cast_signed())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key_layout::{Kind, element_name};
    use proptest::prelude::*;

    #[test]
    fn entries_are_read_as_written_and_never_when_cut() {
        let dot = Dot { origin: Origin(3), number: 9 };
        let reset = Reset { origin: Origin(4), life: 1, number: 2, total: -7 };
        let change = ElementChange {
            name: element_name(b"\x08placedkey", Kind::Field, b"field"),
            value: Some("value".into()),
            marks: false,
            since: Some(HybridTimestamp { wall: WallTime(7), logical: 1 }),
            drops: vec![dot],
            resets: vec![reset],
            ends: Some(5),
            sum: Some((6, -8)),
        };
        let plain =
            ElementChange { name: change.name.clone(), marks: true, ..ElementChange::default() };
        let begin = Change::Begin { member: NodeId(1), ended: vec![Origin(2)] };
        let stamp = HybridTimestamp { wall: WallTime(10), logical: 11 };
        let changes = vec![begin, Change::Element(change), Change::Element(plain)];
        let entry = Entry { first: dot, stamp, changes };
        let bytes = entry.encode();
        assert!((0..bytes.len()).all(|end| Entry::decode(bytes.slice(..end)).is_err()));
        let head = Head::decode(&mut bytes.clone()).expect("it has one");
        assert_eq!(head.last().number, 11);
        assert_eq!(Entry::decode(bytes), Ok(entry));
    }

    proptest! {
        #[test]
        fn noise_is_refused_or_read_never_a_panic(noise: Vec<u8>) {
            drop(Entry::decode(noise.into()));
        }
    }
}
