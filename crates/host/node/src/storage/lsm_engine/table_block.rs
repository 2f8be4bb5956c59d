//! Decodes the blocks of the tree's tables in place.
//!
//! A block holds entries, an end mark, the offsets of its *restart points*, and a trailer. The
//! entry at a restart point has a whole key. The others of its *interval* share a prefix with it.
//! In an index block every entry is a restart point, and names another block with its last key.
//! Numbers in entries are LEB128; the others are little-endian.
//!
//! Invariant: no content causes a panic; `None` says that a block is malformed. Not here:
//! checksums, which the library verifies when it reads a block.

use super::edge::Edge;
use bytes::Bytes;
use lsm_tree::table::{BlockHandle, BlockOffset};
use std::ops::Range;

/// The trailer begins with the restart interval (1 byte), the width of an offset (1), the number of
/// restart points (4) and the place of their offsets (4). Reads need nothing else of it.
const TRAILER_BYTES: usize = 31;
/// The trailer has one byte for the restart interval.
const INTERVAL_ENTRIES_MAX: usize = u8::MAX as usize;

/// A search among so many entries of an index takes three steps.
const NEAR_CHILDREN: usize = 7;

const CACHE_LINE_BYTES: usize = 64;
/// A block ends with the first entry beyond 4 KiB of keys and values.
const PREFETCHED_BYTES_MAX: usize = 5 << 10;

/// The first byte of an entry.
const VALUE: u8 = 0;
const TOMBSTONE: u8 = 1;
const WEAK_TOMBSTONE: u8 = 2;

/// A data block or an index block. Clones share its bytes.
#[derive(Clone)]
pub(super) struct Block {
    bytes: Bytes,
    /// Where the offsets of the restart points begin. The end mark comes before them.
    offsets_at: usize,
    offset_bytes: usize,
    /// Invariant: at least 1.
    restarts: usize,
}

/// The entries from one restart point of a data block to the next, with whole keys.
#[derive(Default)]
pub(super) struct Interval {
    keys: Vec<u8>,
    pub(super) entries: Vec<Entry>,
}

/// One version of a key. The versions of a key follow each other, the newest first.
pub(super) struct Entry {
    key: Range<usize>,
    /// Within the block. `None` is a tombstone.
    pub(super) value: Option<Range<usize>>,
    pub(super) sequence: u64,
}

impl Interval {
    #[inline]
    pub(super) fn key(&self, entry: &Entry) -> &[u8] {
        &self.keys[entry.key.clone()]
    }
}

impl Block {
    pub(super) fn parse(bytes: Bytes) -> Option<Block> {
        let (body, trailer) = bytes.split_last_chunk::<TRAILER_BYTES>()?;
        let number = |at: usize| Some(u32::from_le_bytes(*trailer[at..].first_chunk()?) as usize);
        let (offset_bytes, restarts, offsets_at) =
            (usize::from(trailer[1]), number(2)?, number(6)?);
        let end = restarts.checked_mul(offset_bytes)?.checked_add(offsets_at)?;
        let is_sound =
            matches!(offset_bytes, 2 | 4) && restarts > 0 && offsets_at > 0 && end <= body.len();
        is_sound.then_some(Block { bytes, offsets_at, offset_bytes, restarts })
    }

    #[inline]
    pub(super) fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Brings the block into the processor's caches. These loads overlap, while each step of a
    /// search would wait for the memory on its own.
    pub(super) fn prefetch(&self) {
        let lines = self.bytes.iter().take(PREFETCHED_BYTES_MAX).step_by(CACHE_LINE_BYTES);
        std::hint::black_box(lines.fold(0, |sum, byte| sum ^ byte));
    }

    pub(super) fn restarts(&self) -> usize {
        self.restarts
    }

    /// Of an index block: the place of another block, and that block's last key.
    #[inline]
    pub(super) fn child(&self, restart: usize) -> Option<(BlockHandle, &[u8])> {
        let mut input = self.bytes.get(self.offset(restart)? + 1..)?;
        let (offset, size) = (number(&mut input)?, number(&mut input)?);
        let handle = BlockHandle::new(BlockOffset(offset), u32::try_from(size).ok()?);
        number(&mut input)?;
        Some((handle, counted_bytes(&mut input)?))
    }

    /// Of an index block: how many of its blocks end before the edge.
    pub(super) fn children_before(&self, edge: Edge<'_>) -> Option<usize> {
        count_before(0..self.restarts, edge, |restart| Some(self.child(restart)?.1))
    }

    /// The same, if at least `known` blocks do. It tries a few of the next ones first.
    pub(super) fn children_on(&self, known: usize, edge: Edge<'_>) -> Option<usize> {
        let (key, near) = (|restart| Some(self.child(restart)?.1), known + NEAR_CHILDREN);
        match near < self.restarts && !edge.follows(key(near)?) {
            true => count_before(known..near, edge, key),
            false => self.children_before(edge),
        }
    }

    /// Of a data block: the key at a restart point.
    #[inline]
    pub(super) fn restart_key(&self, restart: usize) -> Option<&[u8]> {
        let mut input = self.bytes.get(self.offset(restart)? + 1..)?;
        number(&mut input)?;
        counted_bytes(&mut input)
    }

    /// Of a data block: how many of its restart points lie before the edge.
    pub(super) fn restarts_before(&self, edge: Edge<'_>) -> Option<usize> {
        count_before(0..self.restarts, edge, |restart| self.restart_key(restart))
    }

    /// Of a data block: replaces `interval` by the one that begins at a restart point. It has at
    /// least one entry.
    pub(super) fn decode(&self, restart: usize, interval: &mut Interval) -> Option<()> {
        let Interval { keys, entries } = interval;
        keys.clear();
        entries.clear();
        let is_last = restart + 1 == self.restarts;
        let end = if is_last { self.offsets_at - 1 } else { self.offset(restart + 1)? };
        let mut input = self.bytes.get(self.offset(restart)?..end)?;
        let mut whole_key: Option<&[u8]> = None;
        while entries.len() < INTERVAL_ENTRIES_MAX {
            let (kind, sequence) = (*input.split_off_first()?, number(&mut input)?);
            let key_at = keys.len();
            if let Some(whole_key) = whole_key {
                let shared = usize::try_from(number(&mut input)?).ok()?;
                keys.extend_from_slice(whole_key.get(..shared)?);
            }
            let rest = counted_bytes(&mut input)?;
            keys.extend_from_slice(rest);
            whole_key.get_or_insert(rest);
            let value = match kind {
                VALUE => {
                    let length = counted_bytes(&mut input)?.len();
                    Some(end - input.len() - length..end - input.len())
                }
                TOMBSTONE | WEAK_TOMBSTONE => None,
                _ => return None,
            };
            entries.push(Entry { key: key_at..keys.len(), value, sequence });
            if input.is_empty() {
                return Some(());
            }
        }
        None
    }

    #[inline]
    fn offset(&self, restart: usize) -> Option<usize> {
        let bytes = self.bytes.get(self.offsets_at + restart * self.offset_bytes..)?;
        Some(match self.offset_bytes {
            2 => usize::from(u16::from_le_bytes(*bytes.first_chunk()?)),
            _ => u32::from_le_bytes(*bytes.first_chunk()?) as usize,
        })
    }
}

/// The first of these restart points that does not lie before the edge, or else their end.
fn count_before<'a>(
    Range { start: mut low, end: mut high }: Range<usize>,
    edge: Edge<'_>,
    key: impl Fn(usize) -> Option<&'a [u8]>,
) -> Option<usize> {
    while low < high {
        let middle = low.midpoint(high);
        match edge.follows(key(middle)?) {
            true => low = middle + 1,
            false => high = middle,
        }
    }
    Some(low)
}

#[inline]
fn number(input: &mut &[u8]) -> Option<u64> {
    match **input {
        [low @ ..0x80, ref rest @ ..] => {
            *input = rest;
            Some(u64::from(low))
        }
        _ => long_number(input),
    }
}

/// Apart, so that the usual case is small enough to be inlined.
#[inline(never)]
fn long_number(input: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *input.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// A length, and so many bytes.
#[inline]
fn counted_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(number(input)?).ok()?;
    input.split_off(..length)
}

#[cfg(test)]
mod tests {
    use super::*;
    use lsm_tree::table::{DataBlock, IndexBlock, KeyedBlockHandle};
    use lsm_tree::{InternalValue, ValueType};

    type Version = (Vec<u8>, u64, Option<Vec<u8>>);

    fn versions(value_bytes: usize) -> Vec<Version> {
        let version = |number: u8| {
            let value = (number % 5 != 1).then(|| vec![number; value_bytes]);
            (vec![7, number / 6, number / 2], u64::MAX >> number, value)
        };
        (0..21).map(version).collect()
    }

    fn encoded(versions: &[Version], restart_interval: u8) -> Vec<u8> {
        let item = |(key, sequence, value): &Version| {
            let kind = if value.is_some() { ValueType::Value } else { ValueType::Tombstone };
            let value = value.clone().unwrap_or_default();
            InternalValue::from_components(key.clone(), value, *sequence, kind)
        };
        let items: Vec<_> = versions.iter().map(item).collect();
        DataBlock::encode_into_vec(&items, restart_interval, 0.0).expect("memory does not fail")
    }

    fn decoded(bytes: &[u8]) -> Option<Vec<Version>> {
        let block = Block::parse(Bytes::copy_from_slice(bytes))?;
        block.restarts_before(Edge::before(&[7, 1]))?;
        let (mut interval, mut versions) = (Interval::default(), Vec::new());
        for restart in 0..block.restarts() {
            block.decode(restart, &mut interval)?;
            versions.extend(interval.entries.iter().map(|entry| {
                let value = entry.value.clone().map(|value| bytes[value].to_vec());
                (interval.key(entry).to_vec(), entry.sequence, value)
            }));
        }
        Some(versions)
    }

    /// Earlier releases wrote intervals of 16. Offsets are wider in a block beyond 64 KiB.
    #[test]
    fn it_reads_what_the_library_writes() {
        for (restart_interval, value_bytes) in [(1, 0), (4, 200), (16, 3), (4, 9000)] {
            let versions = versions(value_bytes);
            assert_eq!(decoded(&encoded(&versions, restart_interval)), Some(versions));
        }
    }

    #[test]
    fn an_interval_has_a_limit() {
        let versions = vec![(vec![1], 1, None); INTERVAL_ENTRIES_MAX + 1];
        let mut bytes = encoded(&versions[1..], u8::MAX);
        assert_eq!(decoded(&bytes).as_deref(), Some(&versions[1..]));
        // One more entry, as long as the others.
        bytes.splice(4..4, [TOMBSTONE, 1, 1, 0]);
        let offsets_at = bytes.len() - TRAILER_BYTES + 6;
        let moved = u32::try_from(4 * versions.len() + 1).expect("it is short");
        bytes[offsets_at..][..4].copy_from_slice(&moved.to_le_bytes());
        assert_eq!(decoded(&bytes), None);
    }

    #[test]
    fn no_content_causes_a_panic() {
        let child = |number: u8| {
            let handle = BlockHandle::new(BlockOffset(4000 * u64::from(number)), 4000);
            KeyedBlockHandle::new(vec![7, number].into(), 1, handle)
        };
        let index = IndexBlock::encode_into_vec(&[0, 1, 2].map(child)).expect("it is in memory");
        let children = |bytes: &[u8]| {
            Block::parse(Bytes::copy_from_slice(bytes))?.children_before(Edge::after(&[7, 1]))
        };
        assert_eq!(children(&index), Some(2));
        let mut refused = 0;
        for sound in [encoded(&versions(3), 4), index] {
            for at in 0..sound.len() {
                let changed = [0, 1, 0x7f, 0x80, 0xff].map(|byte| {
                    let mut bytes = sound.clone();
                    bytes[at] = byte;
                    bytes
                });
                for bytes in changed.iter().map(Vec::as_slice).chain([&sound[..at], &sound[at..]]) {
                    refused += usize::from(decoded(bytes).is_none() & children(bytes).is_none());
                }
            }
        }
        assert!(refused > 500, "{refused}");
    }
}
