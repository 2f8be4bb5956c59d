//! Fetched Ranges: the answers that a remote view keeps, so that later reads take no round trip.
//!
//! Invariant: a range holds all records of the view between its bounds. A view never changes, so
//! ranges of different answers agree, and any answer may be dropped.

use crate::FoundRange;
use crate::limits::{KEPT_ANSWERS, KEPT_BYTES};
use bytes::Bytes;
use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;
use store::{Bounds, KEY_BYTES_MAX, Layout, Pair, Wanted};

/// Memory of a range or a pair besides its keys and values, about.
const ENTRY_BYTES: usize = 64;

/// Where a read goes on: at a key, or below it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) is_back: bool,
}

impl Position<'_> {
    fn is_after(self, from: &[u8]) -> bool {
        if self.is_back { from < self.key } else { from <= self.key }
    }

    /// Whether it lies in the range from one key up to another.
    pub(crate) fn is_within(self, from: &[u8], to: &[u8]) -> bool {
        self.is_after(from) && !self.is_after(to)
    }
}

/// All records from one key up to another.
pub(crate) struct Range {
    pub(crate) from: Bytes,
    pub(crate) to: Bytes,
    /// Ascending.
    pub(crate) pairs: Vec<Pair>,
}

impl Range {
    /// What the answer to a read covers.
    pub(crate) fn of(layout: Layout, wanted: &Wanted, found: FoundRange) -> Range {
        let FoundRange { mut pairs, has_more } = found;
        let (mut from, mut to, is_back) = match wanted {
            Wanted::Record(name) => (key_of(layout, name), key_of(layout, &successor(name)), false),
            Wanted::Range { from, to, is_back, .. } => {
                (key_of(layout, from), key_of(layout, to), *is_back)
            }
        };
        match pairs.last() {
            _ if !has_more => {}
            Some((last, _)) if is_back => from = last.clone(),
            Some((last, _)) => to = successor(last),
            None => to = from.clone(),
        }
        if is_back {
            pairs.reverse();
        }
        Range { from, to, pairs }
    }

    /// How many of its records lie before a key.
    pub(crate) fn rank(&self, key: &[u8]) -> usize {
        self.pairs.partition_point(|(known, _)| **known < *key)
    }

    fn bytes(&self) -> usize {
        let pairs = self.pairs.iter().map(|(key, value)| ENTRY_BYTES + key.len() + value.len());
        ENTRY_BYTES + self.from.len() + self.to.len() + pairs.sum::<usize>()
    }
}

struct Answer {
    /// By their first keys.
    ranges: Vec<Arc<Range>>,
    bytes: usize,
}

/// The answer that was used last comes first.
#[derive(Default)]
pub(crate) struct FetchedRanges(VecDeque<Answer>);

impl FetchedRanges {
    pub(crate) fn add(&mut self, mut ranges: Vec<Arc<Range>>) {
        ranges.sort_by(|one, other| (&one.from, &one.to).cmp(&(&other.from, &other.to)));
        let bytes = ranges.iter().map(|range| range.bytes()).sum();
        let mut kept = bytes;
        self.0.truncate(KEPT_ANSWERS - 1);
        self.0.retain(|answer| {
            kept += answer.bytes;
            kept <= KEPT_BYTES
        });
        self.0.push_front(Answer { ranges, bytes });
    }

    pub(crate) fn find(&mut self, position: Position<'_>) -> Option<Arc<Range>> {
        let (age, range) = self.0.iter().enumerate().find_map(|(age, Answer { ranges, .. })| {
            let begun = ranges.partition_point(|range| position.is_after(&range.from));
            let range = ranges[..begun].last()?;
            position.is_within(&range.from, &range.to).then(|| (age, Arc::clone(range)))
        })?;
        let answer = self.0.remove(age)?;
        self.0.push_front(answer);
        Some(range)
    }
}

/// The key of a name: see [`Wanted`].
pub(crate) fn key_of(layout: Layout, name: &[u8]) -> Bytes {
    [&layout.group.0.to_be_bytes(), &layout.generation.to_be_bytes(), name].concat().into()
}

/// The first key after this one.
pub(crate) fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// The keys from one up to another, as bounds that an engine takes. What follows a key that is too
/// long follows its beginning. `None` if there are no such keys.
pub(crate) fn bounds(from: Bytes, to: Bytes) -> Option<Bounds> {
    let cut = |key: &Bytes| (key.len() > KEY_BYTES_MAX).then(|| key.slice(..KEY_BYTES_MAX));
    if from >= to || cut(&from).is_some() && cut(&from) == cut(&to) {
        return None;
    }
    let first = cut(&from).map_or(Bound::Included(from), Bound::Excluded);
    Some((first, cut(&to).map_or(Bound::Excluded(to), Bound::Included)))
}
