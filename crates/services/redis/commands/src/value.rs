//! The records of keys: a string with its value, or a structure whose elements have records of
//! their own. The byte tables are in docs/internals/formats.md, State.

use crate::limits::{DATABASES, STRING_BYTES_MAX};
use bytes::{Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_i64, get_u8, get_u32, get_u64};
use structures::Space;

/// Slots of Redis Cluster.
pub const SLOTS: u16 = 16_384;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    List = 2,
    Hash = 3,
    Set = 4,
    SortedSet = 5,
    /// From a feature level on.
    Stream = 6,
    /// A long string, from a feature level on. Its length counts bytes.
    Pieces = 7,
}

/// Where the elements of a key are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Structure {
    pub(crate) kind: Kind,
    /// Never used again.
    pub(crate) number: u64,
    /// Not zero except in streams: other keys without elements do not exist.
    pub(crate) length: u64,
    /// The place of a list's first element, the first part of a stream's first id, how many fields
    /// of a hash have deadlines, or about how many members were removed from a set. Sorted sets
    /// use it as `sorted_sets::edit` says.
    pub(crate) first: i64,
    pub(crate) flags: Flags,
}

impl Structure {
    /// A structure without elements.
    pub(crate) fn new(kind: Kind, number: u64) -> Structure {
        Structure { kind, number, length: 0, first: 0, flags: Flags::default() }
    }
}

/// From a feature level on. They are stored in the byte of the kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flags {
    /// Some records may be removed but not yet deleted (`records::tombstones`).
    pub(crate) has_tombstones: bool,
    /// The places of a list's elements are not consecutive (`lists::list`).
    pub(crate) has_gaps: bool,
}

const HAS_TOMBSTONES: u8 = 0x40;
const HAS_GAPS: u8 = 0x20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    String(Bytes),
    Structure(Structure),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyRecord {
    /// In the group's time. The key is gone from then on.
    pub(crate) deadline_ms: Option<u64>,
    /// The decision that changed the key last.
    pub(crate) stamp: u64,
    pub(crate) value: Value,
}

const STRING: u8 = 1;

impl KeyRecord {
    pub(crate) fn encode(&self) -> Bytes {
        self.encode_by(|head, tail| [head, tail].concat().into())
    }

    /// `join` gets the bytes in two parts.
    pub(crate) fn encode_by(&self, join: impl FnOnce(&[u8], &[u8]) -> Bytes) -> Bytes {
        let mut head = [STRING; 17];
        head[1..9].copy_from_slice(&self.deadline_ms.unwrap_or(0).to_be_bytes());
        head[9..].copy_from_slice(&self.stamp.to_be_bytes());
        match &self.value {
            Value::String(text) => join(&head, text),
            Value::Structure(Structure { kind, number, length, first, flags }) => {
                head[0] = *kind as u8
                    | (u8::from(flags.has_tombstones) * HAS_TOMBSTONES)
                    | (u8::from(flags.has_gaps) * HAS_GAPS);
                let fields = [number.to_be_bytes(), length.to_be_bytes(), first.to_be_bytes()];
                join(&head, fields.as_flattened())
            }
        }
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<KeyRecord, DecodeError> {
        let input = &mut record;
        let (kind, deadline_ms, stamp) = (get_u8(input)?, get_u64(input)?, get_u64(input)?);
        let deadline_ms = Some(deadline_ms).filter(|deadline| *deadline > 0);
        let flags =
            Flags { has_tombstones: kind & HAS_TOMBSTONES != 0, has_gaps: kind & HAS_GAPS != 0 };
        let kind = match kind & !(HAS_TOMBSTONES | HAS_GAPS) {
            STRING if kind == STRING => {
                return Ok(KeyRecord { deadline_ms, stamp, value: Value::String(record) });
            }
            2 => Kind::List,
            3 => Kind::Hash,
            4 => Kind::Set,
            5 => Kind::SortedSet,
            6 => Kind::Stream,
            7 => Kind::Pieces,
            _ => return Err(DecodeError("a kind of key is unknown")),
        };
        let (number, length, first) = (get_u64(input)?, get_u64(input)?, get_i64(input)?);
        if kind == Kind::Pieces && length > STRING_BYTES_MAX as u64 {
            return Err(DecodeError("a string is too long"));
        }
        let value = Value::Structure(Structure { kind, number, length, first, flags });
        Ok(KeyRecord { deadline_ms, stamp, value })
    }
}

/// A database, as its keys are named. FLUSHDB gives it another number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DatabaseRecord {
    pub(crate) number: u32,
    pub(crate) keys: u64,
    /// Keys with deadlines. Members of older versions do not count them.
    pub(crate) expiring: u64,
    /// Of the records that are counted (`budgets::sizes`).
    pub(crate) bytes: u64,
    pub(crate) counting: Counting,
}

/// How far the bytes of a database are counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Counting {
    #[default]
    NotBegun = 0,
    UnderWay = 1,
    Done = 2,
}

impl Counting {
    /// Reads the progress of a count that has begun, and its bytes.
    pub(crate) fn decode(input: &mut Bytes) -> Result<(Counting, u64), DecodeError> {
        match get_u8(input)? {
            1 => Ok((Counting::UnderWay, get_u64(input)?)),
            2 => Ok((Counting::Done, get_u64(input)?)),
            _ => Err(DecodeError("the progress of a count is unknown")),
        }
    }
}

impl DatabaseRecord {
    /// The number of a database that has its keys elsewhere, since it is available.
    pub(crate) const ELSEWHERE: u32 = u32::MAX - 1;

    /// `index` is what clients choose.
    pub(crate) fn name(index: u8) -> [u8; 2] {
        [Space::Counters as u8, index]
    }

    pub(crate) fn empty(number: u32) -> DatabaseRecord {
        DatabaseRecord { number, keys: 0, expiring: 0, bytes: 0, counting: Counting::NotBegun }
    }

    pub(crate) fn needs_backfill(&self) -> bool {
        self.counting == Counting::UnderWay
            || (self.counting == Counting::NotBegun && self.keys > 0)
    }

    pub(crate) fn encode_by(self, copy: impl FnOnce(&[u8]) -> Bytes) -> Bytes {
        let mut out = [self.counting as u8; 29];
        out[..4].copy_from_slice(&self.number.to_be_bytes());
        out[4..12].copy_from_slice(&self.keys.to_be_bytes());
        out[12..20].copy_from_slice(&self.expiring.to_be_bytes());
        out[21..].copy_from_slice(&self.bytes.to_be_bytes());
        copy(if self.counting == Counting::NotBegun { &out[..20] } else { &out })
    }

    /// A key has another deadline now.
    pub(crate) fn count_deadline(&mut self, old: Option<u64>, new: Option<u64>) {
        match (old, new) {
            (Some(_), None) => self.expiring = self.expiring.saturating_sub(1),
            (None, Some(_)) => self.expiring += 1,
            _ => {}
        }
    }

    /// A database without a record was never used.
    pub(crate) fn decode(index: u8, record: Option<Bytes>) -> Result<DatabaseRecord, DecodeError> {
        let Some(mut record) = record else {
            return Ok(DatabaseRecord::empty(index.into()));
        };
        let (number, keys) = (get_u32(&mut record)?, get_u64(&mut record)?);
        let expiring = get_u64(&mut record).unwrap_or(0);
        let count = (!record.is_empty()).then(|| Counting::decode(&mut record)).transpose()?;
        let (counting, bytes) = count.unwrap_or_default();
        Ok(DatabaseRecord { number, keys, expiring, bytes, counting })
    }
}

/// The record with the next number for a structure.
pub(crate) const NEXT_STRUCTURE: &[u8] = &[Space::Counters as u8, u8::MAX];
/// The record with the next number for a database.
pub(crate) const NEXT_DATABASE: &[u8] = &[Space::Counters as u8, u8::MAX - 1];
/// The record of the scripts that clients can name.
pub(crate) const SCRIPTS: &[u8] = &[Space::Counters as u8, u8::MAX - 2];
/// The record of the libraries with functions.
pub(crate) const LIBRARIES: &[u8] = &[Space::Counters as u8, u8::MAX - 4];
/// The record with the number of the next message, and the start of the names of messages.
pub(crate) const MESSAGES: &[u8] = &[Space::Counters as u8, u8::MAX - 3];
/// The record of the settings that were changed.
pub(crate) const SETTINGS: &[u8] = &[Space::Counters as u8, u8::MAX - 5];
/// The record of the time until which members are told which keys have changed.
pub(crate) const TRACKED: &[u8] = &[Space::Counters as u8, u8::MAX - 6];
/// The record with the number of keys that have expired.
pub(crate) const EXPIRED: &[u8] = &[Space::Counters as u8, u8::MAX - 7];
/// Before the name of a budget: the record with what it has evicted and rejected.
pub(crate) const BUDGET_TALLIES: &[u8] = &[Space::Counters as u8, 230];
/// Before a database's index and a key: the lines of the clients that wait for it.
pub(crate) const LINES: &[u8] = &[Space::Counters as u8, 231];
/// Before a line and an arrival: the ticket of a client in that line.
pub(crate) const PLACES: &[u8] = &[Space::Counters as u8, 232];
/// The record with the next arrival, and the owners of tickets.
pub(crate) const OWNERS: &[u8] = &[Space::Counters as u8, 233];
/// Before a ticket: its call, and its answer once it was served.
pub(crate) const WAITERS: &[u8] = &[Space::Counters as u8, 234];
/// The first number that these give. Databases begin with the numbers below.
pub(crate) const FIRST_NUMBER: u64 = DATABASES as u64;

/// The place of a key in the order of SCAN: its slot, then a hash.
pub(crate) fn place(key: &[u8]) -> u64 {
    u64::from(slot(key)) << 32 | u64::from(hash(key))
}

/// The name of the first record at a place of a database.
pub(crate) fn key_place(database: u32, place: u64) -> BytesMut {
    BytesMut::from(&key_prefix(database, place)[..])
}

/// What the name of a key's record has before the key.
pub(crate) fn key_prefix(database: u32, place: u64) -> [u8; KEY_PREFIX] {
    let mut prefix = [Space::Keys as u8; KEY_PREFIX];
    prefix[1..5].copy_from_slice(&database.to_be_bytes());
    prefix[5..].copy_from_slice(&place.to_be_bytes()[2..]);
    prefix
}

pub(crate) fn key_name(database: u32, key: &[u8]) -> Bytes {
    [&key_prefix(database, place(key))[..], key].concat().into()
}

/// Whether [`key_name`] gives this name, which is that of some key.
pub(crate) fn is_key_name(name: &[u8], database: u32, key: &[u8]) -> bool {
    name[KEY_PREFIX..] == *key && name[1..5] == database.to_be_bytes()
}

/// Length of a key's name before the key.
const KEY_PREFIX: usize = 11;

/// The key in the name of its record, and its place.
pub(crate) fn key_in(name: &Bytes) -> Option<(u64, Bytes)> {
    let mut place = [0; 8];
    place[2..].copy_from_slice(name.get(5..KEY_PREFIX)?);
    Some((u64::from_be_bytes(place), name.slice(KEY_PREFIX..)))
}

/// Spreads names evenly, and stays as it is: it is part of the stored names.
pub(crate) fn hash(name: &[u8]) -> u32 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = name.iter().fold(0xcbf2_9ce4_8422_2325, step);
    ((hash ^ (hash >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 32) as u32
}

/// Redis Cluster's slot: of the part in braces, if there is one.
#[must_use]
pub fn slot(key: &[u8]) -> u16 {
    let tagged = || {
        let from = key.iter().position(|byte| *byte == b'{')? + 1;
        let length = key[from..].iter().position(|byte| *byte == b'}').filter(|end| *end > 0)?;
        Some(&key[from..from + length])
    };
    crc16(tagged().unwrap_or(key)) % SLOTS
}

/// CRC-16/XMODEM.
fn crc16(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |crc, byte| {
        let index = (crc >> 8) as u8 ^ byte;
        crc << 8 ^ CRC[usize::from(index)]
    })
}

const CRC: [u16; 256] = {
    let mut table = [0; 256];
    let mut index = 0;
    while index < 256 {
        let (mut crc, mut bit) = ((index as u16) << 8, 0);
        while bit < 8 {
            crc = if crc & 0x8000 == 0 { crc << 1 } else { crc << 1 ^ 0x1021 };
            bit += 1;
        }
        table[index] = crc;
        index += 1;
    }
    table
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_those_of_redis_cluster() {
        assert_eq!(crc16(b"123456789"), 0x31c3);
        assert_eq!(slot(b"{user1000}.following"), slot(b"{user1000}.followers"));
        assert_eq!(slot(b"foo{}{bar}"), crc16(b"foo{}{bar}") % SLOTS);
        assert_eq!(slot(b"foo{{bar}}zap"), crc16(b"{bar") % SLOTS);
    }

    #[test]
    fn names_give_back_their_keys() {
        let name = key_name(7, b"key");
        assert_eq!(key_in(&name), Some((place(b"key"), Bytes::from_static(b"key"))));
        assert!(name.starts_with(&key_place(7, place(b"key"))));
    }

    #[test]
    fn records_are_read_as_written() {
        let flags = Flags { has_tombstones: true, has_gaps: false };
        let structure = Structure { kind: Kind::List, number: 8, length: 2, first: -5, flags };
        for value in [Value::String("text".into()), Value::Structure(structure)] {
            let record = KeyRecord { deadline_ms: Some(9), stamp: 3, value };
            assert_eq!(KeyRecord::decode(record.encode()), Ok(record));
        }
        assert!(KeyRecord::decode(Bytes::from_static(&[9; 40])).is_err());
        assert!(KeyRecord::decode(Bytes::from_static(&[Kind::Pieces as u8; 41])).is_err());
    }
}
