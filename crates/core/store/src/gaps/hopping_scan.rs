//! A scan in legs, each of which ends before a gap. It also finds new gaps.

use super::known::{Range, Version, after};
use super::{Gaps, Pairs};
use crate::engine::{EngineError, EngineSnapshot, Pair};
use bytes::Bytes;
use std::ops::Bound;

#[derive(Clone, Copy)]
pub(super) enum Direction {
    Ascending,
    Descending,
}

impl Direction {
    pub(super) fn scan<'a>(
        self,
        snapshot: &'a dyn EngineSnapshot,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Pairs<'a> {
        match self {
            Direction::Ascending => snapshot.scan(from, to),
            Direction::Descending => snapshot.scan_back(from, to),
        }
    }

    fn first<T>(self, mut items: impl DoubleEndedIterator<Item = T>) -> Option<T> {
        match self {
            Direction::Ascending => items.next(),
            Direction::Descending => items.next_back(),
        }
    }
}

pub(super) struct HoppingScan<'a> {
    snapshot: &'a dyn EngineSnapshot,
    gaps: &'a Gaps,
    version: Version,
    direction: Direction,
    whole: Range,
    /// What comes behind the current leg and its gap.
    rest: Range,
    leg: Option<Pairs<'a>>,
    /// The last key that was returned.
    last: Option<Bytes>,
    /// The first mark behind it.
    mark: Option<Bytes>,
    /// Whether a gap was hopped over since that key.
    has_hopped: bool,
    has_failed: bool,
}

impl<'a> HoppingScan<'a> {
    pub(super) fn new(
        snapshot: &'a dyn EngineSnapshot,
        gaps: &'a Gaps,
        version: Version,
        whole: Range,
        direction: Direction,
    ) -> HoppingScan<'a> {
        let mark = direction.first(gaps.known().marks_in(&whole)).cloned();
        HoppingScan {
            snapshot,
            gaps,
            version,
            direction,
            rest: whole.clone(),
            whole,
            leg: None,
            last: None,
            mark,
            has_hopped: false,
            has_failed: false,
        }
    }

    /// Takes what lies before the next gap out of the rest.
    fn next_leg(&mut self) -> Range {
        let gap = self.direction.first(self.gaps.known().gaps_in(&self.rest, self.version.surely));
        let Range { from, to } = self.rest.clone();
        let Some(gap) = gap else {
            self.rest.to = from.clone();
            return Range { from, to };
        };
        let (before, behind) = (Range { from, to: gap.from }, Range { from: gap.to, to });
        let (leg, rest) = match self.direction {
            Direction::Ascending => (before, behind),
            Direction::Descending => (behind, before),
        };
        self.rest = rest;
        leg
    }

    /// The keys behind one, and before another. `None` stands for the ends of the scan.
    fn between(&self, behind: Option<&Bytes>, before: Option<&Bytes>) -> Range {
        let (low, high) = match self.direction {
            Direction::Ascending => (behind, before),
            Direction::Descending => (before, behind),
        };
        let from = low.map_or_else(|| self.whole.from.clone(), |key| after(key));
        // A key may be part of a block of the engine, which a gap must not keep in memory.
        let to = high.map_or_else(|| self.whole.to.clone(), |key| Bytes::copy_from_slice(key));
        Range { from, to }
    }

    /// The scan has come to a live key, or to its end.
    fn arrive(&mut self, key: Option<&Bytes>) {
        let is_passed = |mark: &Bytes| match (key, self.direction) {
            (None, _) => true,
            (Some(key), Direction::Ascending) => mark <= key,
            (Some(key), Direction::Descending) => mark >= key,
        };
        let has_hopped = std::mem::take(&mut self.has_hopped);
        if !self.has_failed && (has_hopped || self.mark.as_ref().is_some_and(is_passed)) {
            let empty = self.between(self.last.as_ref(), key);
            let ahead = key.map(|key| self.between(Some(key), None));
            let mut known = self.gaps.known();
            known.learn(empty, self.version);
            self.mark =
                ahead.and_then(|ahead| self.direction.first(known.marks_in(&ahead)).cloned());
        }
        self.last = key.cloned();
    }
}

impl Iterator for HoppingScan<'_> {
    type Item = Result<Pair, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.leg.as_mut().map(Iterator::next) {
                Some(Some(Ok(pair))) => {
                    self.arrive(Some(&pair.0));
                    return Some(Ok(pair));
                }
                Some(Some(Err(error))) => {
                    // What could not be read may hold keys, so this scan learns nothing more.
                    self.has_failed = true;
                    return Some(Err(error));
                }
                Some(None) => self.has_hopped |= !self.rest.is_empty(),
                None => {}
            }
            if self.rest.is_empty() {
                self.leg = None;
                self.arrive(None);
                return None;
            }
            let leg = self.next_leg();
            let (from, to) = leg.bounds();
            self.leg = Some(match leg.is_empty() {
                true => Box::new(std::iter::empty()),
                false => self.direction.scan(self.snapshot, from, to),
            });
        }
    }
}
