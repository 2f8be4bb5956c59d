//! Encodes and decodes one record. The layout is in docs/internals/formats.md, "Record".
//!
//! A record's checksum also covers its place: segment incarnation, byte offset and batch number.
//! These are not stored with the record. So a record that is found in another place has a wrong
//! checksum.

use crate::DiskOp;
use crate::batch_codec::{MAGIC, MAGIC_OFFSET};
use bytes::Bytes;
use clocks::{GroupId, LogPosition, Term};
use std::collections::BTreeSet;
use std::ops::Range;

/// Bytes before a record's payload.
pub(crate) const RECORD_HEADER_BYTES: usize = 32;

/// The type of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordKind {
    /// The state of a group.
    State = 1,
    /// A log entry.
    Entry = 2,
    /// A snapshot up to `index` replaced the group's whole log.
    Reset = 3,
    /// The group released its entries up to and including `index`.
    Released = 4,
    /// The damage named in the segment's header is repaired.
    DamageCleared = 5,
}

impl RecordKind {
    fn from_byte(byte: u8) -> Option<RecordKind> {
        Some(match byte {
            1 => RecordKind::State,
            2 => RecordKind::Entry,
            3 => RecordKind::Reset,
            4 => RecordKind::Released,
            5 => RecordKind::DamageCleared,
            _ => return None,
        })
    }
}

/// A record without its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecordHeader {
    pub(crate) kind: RecordKind,
    /// 0 if the record belongs to no group.
    pub(crate) group: GroupId,
    /// For an entry, see [`crate::EntryRecord::kind`]. Otherwise 0.
    pub(crate) entry_kind: u8,
    /// The position of an entry. For other kinds, the term is 0 and only some use the index.
    pub(crate) position: LogPosition,
}

impl RecordHeader {
    /// The header of a record that is not an entry.
    pub(crate) fn mark(kind: RecordKind, group: GroupId, index: u64) -> RecordHeader {
        RecordHeader { kind, group, entry_kind: 0, position: LogPosition::new(Term::ZERO, index) }
    }
}

/// A record found in a buffer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FoundRecord {
    pub(crate) header: RecordHeader,
    /// The mask that the payload is stored with.
    mask: Mask,
    /// Byte range of the payload in the buffer.
    pub(crate) payload: Range<usize>,
}

impl FoundRecord {
    /// The payload. Shares the buffer if the payload is not masked.
    pub(crate) fn payload_of(&self, buffer: &Bytes) -> Bytes {
        match self.mask {
            NO_MASK => buffer.slice(self.payload.clone()),
            _ => self.copy_payload(buffer),
        }
    }

    /// A copy of the payload.
    pub(crate) fn copy_payload(&self, buffer: &[u8]) -> Bytes {
        let mut payload = buffer[self.payload.clone()].to_vec();
        disguise(&mut payload, self.mask);
        payload.into()
    }
}

/// Two bytes that are XORed with every pair of bytes in a payload.
type Mask = [u8; 2];

const NO_MASK: Mask = [0; 2];

/// Chooses a mask for a payload, so that none of its blocks looks like the header of a batch.
///
/// Clients choose the payloads, and recovery trusts batch headers wherever it finds them. Without
/// the mask, a client could forge one. `at` is the payload's offset in a buffer that begins with a
/// block.
fn mask_for(at: usize, payload: &[u8]) -> Mask {
    let block = DiskOp::BLOCK;
    let first_magic = at.saturating_sub(MAGIC_OFFSET).next_multiple_of(block) + MAGIC_OFFSET;
    let words = || {
        let places = (first_magic - at..payload.len()).step_by(block);
        places.filter_map(|place| Some((place, payload.get(place..place + MAGIC.len())?)))
    };
    if words().all(|(_, word)| word != MAGIC) {
        return NO_MASK;
    }
    // For each block, at most one mask produces the magic number. There are more masks than blocks,
    // so a safe one always exists.
    let forbidden: BTreeSet<Mask> = words()
        .filter_map(|(place, word)| {
            let mut mask = [word[0] ^ MAGIC[0], word[1] ^ MAGIC[1]];
            let repeats = mask == [word[2] ^ MAGIC[2], word[3] ^ MAGIC[3]];
            mask.rotate_left(place % 2);
            repeats.then_some(mask)
        })
        .collect();
    let masks = (0..=u16::MAX).map(u16::to_le_bytes);
    masks.into_iter().find(|mask| !forbidden.contains(mask)).expect("payloads have fewer blocks")
}

fn disguise(payload: &mut [u8], mask: Mask) {
    if mask != NO_MASK {
        payload.iter_mut().zip(mask.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);
    }
}

/// The place of a batch or segment header, which the checksums of its records cover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Belonging {
    /// Segment incarnation.
    pub(crate) incarnation: u64,
    /// Sequence number of the batch.
    pub(crate) sequence: u64,
    /// File offset of the buffer's first byte.
    pub(crate) base: u64,
}

impl Belonging {
    fn seed(&self, at: usize) -> u32 {
        let mut bytes = [0; 24];
        bytes[0..8].copy_from_slice(&self.incarnation.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.sequence.to_le_bytes());
        bytes[16..24].copy_from_slice(&(self.base + at as u64).to_le_bytes());
        crc32c::crc32c(&bytes)
    }
}

/// Appends a record without its checksum, which [`seal`] adds once the place is known. If the
/// payload comes from a client, `buffer` must later be written at the start of a block.
///
/// # Panics
/// If the payload is larger than `MAX_PAYLOAD_BYTES`.
pub(crate) fn encode(buffer: &mut Vec<u8>, header: &RecordHeader, payload: &[u8]) {
    encode_from(0, buffer, header, payload);
}

/// As [`encode`], for a buffer whose first block begins at `origin`.
pub(crate) fn encode_from(
    origin: usize,
    buffer: &mut Vec<u8>,
    header: &RecordHeader,
    payload: &[u8],
) {
    assert!(payload.len() <= crate::MAX_PAYLOAD_BYTES, "a payload exceeds the documented limit");
    let len = u32::try_from(payload.len()).expect("payloads are below 4 GiB");
    buffer.extend_from_slice(&[0; 4]);
    buffer.extend_from_slice(&len.to_le_bytes());
    buffer.extend_from_slice(&header.group.0.to_le_bytes());
    let mask = mask_for(buffer.len() - origin + RECORD_HEADER_BYTES - 12, payload);
    buffer.extend_from_slice(&[header.kind as u8, header.entry_kind, mask[0], mask[1]]);
    buffer.extend_from_slice(&header.position.term.0.to_le_bytes());
    buffer.extend_from_slice(&header.position.index.to_le_bytes());
    let start = buffer.len();
    buffer.extend_from_slice(payload);
    disguise(&mut buffer[start..], mask);
}

/// Writes the checksums of all records in `buffer[from..]`, for the place in `belonging`.
pub(crate) fn seal(buffer: &mut [u8], from: usize, belonging: &Belonging) {
    let mut at = from;
    while at < buffer.len() {
        let end = at + RECORD_HEADER_BYTES + u32_at(buffer, at + 4) as usize;
        let checksum = crc32c::crc32c_append(belonging.seed(at), &buffer[at + 4..end]);
        buffer[at..at + 4].copy_from_slice(&checksum.to_le_bytes());
        at = end;
    }
}

/// Reads the record at `at` without checking its checksum. `None` if there is no valid record that
/// ends at or before `limit`.
pub(crate) fn parse(buffer: &[u8], at: usize, limit: usize) -> Option<FoundRecord> {
    let body = at.checked_add(RECORD_HEADER_BYTES)?;
    if limit > buffer.len() || body > limit {
        return None;
    }
    let len = u32_at(buffer, at + 4) as usize;
    if len > limit - body {
        return None;
    }
    let header = RecordHeader {
        kind: RecordKind::from_byte(buffer[at + 12])?,
        group: GroupId(u32_at(buffer, at + 8)),
        entry_kind: buffer[at + 13],
        position: LogPosition::new(Term(u64_at(buffer, at + 16)), u64_at(buffer, at + 24)),
    };
    let mask = [buffer[at + 14], buffer[at + 15]];
    Some(FoundRecord { header, mask, payload: body..body + len })
}

/// As [`parse`], but also checks the checksum for this place.
pub(crate) fn verify(
    buffer: &[u8],
    at: usize,
    limit: usize,
    belonging: &Belonging,
) -> Option<FoundRecord> {
    let found = parse(buffer, at, limit)?;
    let checksum = crc32c::crc32c_append(belonging.seed(at), &buffer[at + 4..found.payload.end]);
    (checksum == u32_at(buffer, at)).then_some(found)
}

pub(crate) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

pub(crate) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const HOME: Belonging = Belonging { incarnation: 3, sequence: 9, base: 8192 };

    fn sealed(payload: &[u8]) -> Vec<u8> {
        let mut buffer = Vec::new();
        let mut header = RecordHeader::mark(RecordKind::Entry, GroupId(7), 5);
        header.entry_kind = 2;
        encode(&mut buffer, &header, payload);
        seal(&mut buffer, 0, &HOME);
        buffer
    }

    #[test]
    fn a_record_verifies_only_where_it_belongs() {
        let buffer = sealed(b"payload");
        let found = verify(&buffer, 0, buffer.len(), &HOME).expect("it is at home");
        assert_eq!(&buffer[found.payload], b"payload");
        let elsewhere = [
            Belonging { incarnation: 4, ..HOME },
            Belonging { sequence: 10, ..HOME },
            Belonging { base: 4096, ..HOME },
        ];
        for place in elsewhere {
            assert_eq!(verify(&buffer, 0, buffer.len(), &place), None, "{place:?}");
        }
    }

    #[test]
    fn every_flipped_bit_is_found() {
        let buffer = sealed(b"some payload of a few bytes");
        for bit in 0..buffer.len() * 8 {
            let mut rotten = buffer.clone();
            rotten[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(verify(&rotten, 0, rotten.len(), &HOME), None, "bit {bit}");
        }
    }

    proptest! {
        #[test]
        fn random_bytes_are_no_record(bytes: Vec<u8>, at in 0usize..80, limit in 0usize..200) {
            prop_assert_eq!(verify(&bytes, at, limit, &HOME), None);
            if let Some(found) = parse(&bytes, at, limit) {
                prop_assert!(found.payload.end <= limit);
            }
        }
    }
}
