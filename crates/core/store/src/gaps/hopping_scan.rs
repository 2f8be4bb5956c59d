//! A scan in legs, each of which ends before a gap. It also finds new gaps.

use super::known::{Range, Version, after};
use super::{Gaps, Pairs};
use crate::engine::{EngineError, EngineSnapshot, Pair, Visitor};
use bytes::Bytes;
use std::cmp::Ordering;
use std::ops::{Bound, ControlFlow};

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
    last: Option<Vec<u8>>,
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

    /// Lends the pairs instead of returning them. `first` must agree with the direction.
    pub(super) fn visit(
        mut self,
        first: Ordering,
        visitor: Visitor<'_>,
    ) -> Result<(), EngineError> {
        let (snapshot, mut flow) = (self.snapshot, ControlFlow::Continue(()));
        while !self.rest.is_empty() {
            let leg = self.next_leg();
            if !leg.is_empty() {
                let (from, to) = leg.bounds();
                snapshot.visit(from, to, first, &mut |key, value| {
                    self.arrive(Some(key));
                    flow = visitor(key, value);
                    flow
                })?;
            }
            if flow.is_break() {
                return Ok(());
            }
            self.has_hopped |= !self.rest.is_empty();
        }
        self.arrive(None);
        Ok(())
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
    fn between(&self, behind: Option<&[u8]>, before: Option<&[u8]>) -> Range {
        let (low, high) = match self.direction {
            Direction::Ascending => (behind, before),
            Direction::Descending => (before, behind),
        };
        let from = low.map_or_else(|| self.whole.from.clone(), after);
        let to = high.map_or_else(|| self.whole.to.clone(), Bytes::copy_from_slice);
        Range { from, to }
    }

    /// The scan has come to a live key, or to its end.
    fn arrive(&mut self, key: Option<&[u8]>) {
        let is_passed = |mark: &Bytes| match (key, self.direction) {
            (None, _) => true,
            (Some(key), Direction::Ascending) => **mark <= *key,
            (Some(key), Direction::Descending) => **mark >= *key,
        };
        let has_hopped = std::mem::take(&mut self.has_hopped);
        if !self.has_failed && (has_hopped || self.mark.as_ref().is_some_and(is_passed)) {
            let empty = self.between(self.last.as_deref(), key);
            let ahead = key.map(|key| self.between(Some(key), None));
            let mut known = self.gaps.known();
            known.learn(empty, self.version);
            self.mark =
                ahead.and_then(|ahead| self.direction.first(known.marks_in(&ahead)).cloned());
        }
        match key {
            Some(key) => key.clone_into(self.last.get_or_insert_default()),
            None => self.last = None,
        }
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
