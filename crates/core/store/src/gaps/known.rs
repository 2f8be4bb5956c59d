//! What is known of an engine's deleted keys: marks, gaps, and the last puts.

use crate::engine::{KEY_BYTES_MAX, WriteBatch};
use crate::limits::{GAP_BYTES, GAP_ENTRY_BYTES, MARK_BYTES, MARK_RATE, RECENT_PUT_BYTES};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{self, Excluded, Included, Unbounded};

/// The keys from one up to another, which is not included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Range {
    pub(super) from: Bytes,
    pub(super) to: Bytes,
}

/// The writes that a snapshot holds, by their numbers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Version {
    /// All up to this one …
    pub(super) surely: u64,
    /// … and none behind this one.
    pub(super) possibly: u64,
}

struct Gap {
    to: Bytes,
    since: u64,
}

#[derive(Default)]
pub(super) struct Known {
    /// The number of the last write that has begun.
    begun: u64,
    writing: BTreeSet<u64>,
    /// By their first keys. They do not overlap.
    gaps: BTreeMap<Bytes, Gap>,
    gap_bytes: usize,
    marks: BTreeSet<Bytes>,
    /// The oldest first, with those that a put has removed since.
    mark_order: VecDeque<Bytes>,
    mark_bytes: usize,
    chance: u64,
    /// The keys of the last puts, with the numbers of their writes. A scan of an older snapshot has
    /// not seen them.
    puts: VecDeque<(u64, Bytes)>,
    put_bytes: usize,
    /// Puts up to this write may be missing there.
    forgotten: u64,
}

/// The first key behind this one.
pub(super) fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

impl Range {
    /// `None` if it has no end.
    pub(super) fn between(from: Bound<&[u8]>, to: Bound<&[u8]>) -> Option<Range> {
        let to = match to {
            Included(key) => after(key),
            Excluded(key) => Bytes::copy_from_slice(key),
            Unbounded => return None,
        };
        let from = match from {
            Included(key) => Bytes::copy_from_slice(key),
            Excluded(key) => after(key),
            Unbounded => Bytes::new(),
        };
        Some(Range { from, to })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.from >= self.to
    }

    /// As an engine takes them. What follows the longest key is one byte too long for it.
    pub(super) fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        let from = match self.from.len() {
            0 => Unbounded,
            1..=KEY_BYTES_MAX => Included(&self.from[..]),
            _ => Excluded(&self.from[..KEY_BYTES_MAX]),
        };
        let to = match self.to.len() {
            ..=KEY_BYTES_MAX => Excluded(&self.to[..]),
            _ => Included(&self.to[..KEY_BYTES_MAX]),
        };
        (from, to)
    }
}

impl Known {
    pub(super) fn begun(&self) -> u64 {
        self.begun
    }

    /// All writes up to this one are visible.
    pub(super) fn finished(&self) -> u64 {
        self.writing.first().map_or(self.begun, |first| first - 1)
    }

    /// Must come before the batch is visible. Returns the number of the write.
    pub(super) fn begin_write(&mut self, batch: &WriteBatch) -> u64 {
        self.begun += 1;
        self.writing.insert(self.begun);
        for (key, value) in &batch.changes {
            match value {
                Some(_) => self.on_put(key),
                None => self.on_delete(key),
            }
        }
        self.begun
    }

    pub(super) fn end_write(&mut self, number: u64) {
        self.writing.remove(&number);
    }

    fn on_put(&mut self, key: &[u8]) {
        self.marks.remove(key);
        self.split(key);
        // The key may be part of a log entry, with its value.
        self.puts.push_back((self.begun, Bytes::copy_from_slice(key)));
        self.put_bytes += key.len() + GAP_ENTRY_BYTES;
        while self.put_bytes > RECENT_PUT_BYTES
            && let Some((number, oldest)) = self.puts.pop_front()
        {
            self.put_bytes -= oldest.len() + GAP_ENTRY_BYTES;
            self.forgotten = number;
        }
    }

    /// By chance, since the deletions of several queues often come in a fixed order.
    fn on_delete(&mut self, key: &[u8]) {
        self.chance = self.chance.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        if !(self.chance >> 33).is_multiple_of(MARK_RATE) {
            return;
        }
        // The key may be part of a larger buffer.
        let key = Bytes::copy_from_slice(key);
        self.mark_bytes += key.len() + GAP_ENTRY_BYTES;
        self.marks.insert(key.clone());
        self.mark_order.push_back(key);
        while self.mark_bytes > MARK_BYTES
            && let Some(oldest) = self.mark_order.pop_front()
        {
            self.mark_bytes -= oldest.len() + GAP_ENTRY_BYTES;
            self.marks.remove(&oldest);
        }
    }

    /// Takes a key out of its gap. A part without a mark is not worth a hop.
    fn split(&mut self, key: &[u8]) {
        let Some(from) = self.gap_around(key).map(|(from, _)| from.clone()) else { return };
        let Gap { to, since } = self.remove_gap(&from);
        let before = Range { from, to: Bytes::copy_from_slice(key) };
        for part in [before, Range { from: after(key), to }] {
            if self.marks_in(&part).next().is_some() {
                self.insert_gap(part, since);
            }
        }
    }

    fn gap_around(&self, key: &[u8]) -> Option<(&Bytes, &Gap)> {
        let last = self.gaps.range::<[u8], _>((Unbounded, Included(key))).next_back();
        last.filter(|(_, gap)| *key < gap.to)
    }

    fn remove_gap(&mut self, from: &Bytes) -> Gap {
        let gap = self.gaps.remove(from).expect("callers name a gap that they have found");
        self.gap_bytes -= from.len() + gap.to.len() + GAP_ENTRY_BYTES;
        gap
    }

    fn insert_gap(&mut self, Range { from, to }: Range, since: u64) {
        if self.gap_bytes > GAP_BYTES {
            // Scans find those again that still matter.
            (self.gaps, self.gap_bytes) = (BTreeMap::new(), 0);
        }
        self.gap_bytes += from.len() + to.len() + GAP_ENTRY_BYTES;
        let replaced = self.gaps.insert(from, Gap { to, since });
        assert!(replaced.is_none(), "gaps do not overlap");
    }

    /// Whether a scan between these bounds can meet a mark or a gap.
    pub(super) fn has_any(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> bool {
        let (Included(to) | Excluded(to)) = to else { return false };
        let mark = self.marks.range::<[u8], _>((from, Unbounded)).next();
        let gap = self.gaps.range::<[u8], _>((Unbounded, Excluded(to))).next_back();
        let reaches = |gap: &Gap| match from {
            Included(from) | Excluded(from) => *from < gap.to,
            Unbounded => true,
        };
        mark.is_some_and(|mark| **mark < *to) || gap.is_some_and(|(_, gap)| reaches(gap))
    }

    pub(super) fn marks_in<'a>(
        &'a self,
        range: &Range,
    ) -> impl DoubleEndedIterator<Item = &'a Bytes> + use<'a> {
        let bounds = (Included(&range.from[..]), Excluded(&range.to[..]));
        (!range.is_empty()).then(|| self.marks.range::<[u8], _>(bounds)).into_iter().flatten()
    }

    /// The gaps that overlap a range and hold for snapshots with all writes up to `surely`.
    pub(super) fn gaps_in<'a>(
        &'a self,
        range: &Range,
        surely: u64,
    ) -> impl DoubleEndedIterator<Item = Range> + use<'a> {
        let first = self.gap_around(&range.from).map_or(&range.from, |(from, _)| from);
        let bounds = (Included(&first[..]), Excluded(&range.to[..]));
        let gaps = (!range.is_empty()).then(|| self.gaps.range::<[u8], _>(bounds));
        let usable = gaps.into_iter().flatten().filter(move |(_, gap)| gap.since <= surely);
        usable.map(|(from, gap)| Range { from: from.clone(), to: gap.to.clone() })
    }

    /// A scan of a snapshot has found no key in this range.
    pub(super) fn learn(&mut self, mut empty: Range, version: Version) {
        if self.forgotten > version.surely || !self.is_worth_a_gap(&empty) {
            return;
        }
        let mut since = version.possibly;
        for Range { from, to } in self.gaps_in(&empty, u64::MAX).collect::<Vec<_>>() {
            since = since.max(self.remove_gap(&from).since);
            empty = Range { from: from.min(empty.from), to: to.max(empty.to) };
        }
        let unseen = self.puts.iter().rev().take_while(|(number, _)| *number > version.surely);
        let unseen = unseen.filter(|(_, key)| empty.from <= *key && *key < empty.to);
        let unseen: Vec<Bytes> = unseen.map(|(_, key)| key.clone()).collect();
        self.insert_gap(empty, since);
        unseen.iter().for_each(|key| self.split(key));
    }

    /// Whether one hop would replace several, or save more than it costs.
    fn is_worth_a_gap(&self, empty: &Range) -> bool {
        let mut gaps = self.gaps_in(empty, u64::MAX);
        let Some(gap) = gaps.next() else { return self.marks_in(empty).nth(1).is_some() };
        let before = Range { from: empty.from.clone(), to: gap.from };
        let behind = Range { from: gap.to, to: empty.to.clone() };
        gaps.next().is_some()
            || self.marks_in(&before).chain(self.marks_in(&behind)).next().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remembered_key_keeps_no_entry_in_memory() {
        let (entry, mut known) = (Bytes::from(vec![1; 1 << 16]), Known::default());
        let mut batch = WriteBatch::default();
        batch.put(entry.slice(..8), entry.slice(8..));
        known.begin_write(&batch);
        drop(batch);
        assert!(entry.is_unique());
    }
}
