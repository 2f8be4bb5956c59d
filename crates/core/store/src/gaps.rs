//! Gaps: ranges of keys that hold only deleted ones, which scans hop over.
//!
//! A log-structured engine keeps a tombstone for a deleted key until a merge drops it, and a scan
//! passes each of them. A queue that is read from its head would cost more with every job. So a
//! sample of the deleted keys is kept as *marks*. A scan that passes several marks between two live
//! keys notes that range as a gap, and later scans end before it and begin again behind it. A put
//! splits the gap that it falls into.
//!
//! Gaps are hints in memory: a forgotten one costs time, and changes no result. Invariant: a gap
//! holds no live key in any snapshot that has all writes up to its `since`.

mod hopping_scan;
mod known;
#[cfg(test)]
mod tests;

use crate::engine::{EngineError, EngineSnapshot, Pair, Visitor, WriteBatch};
use hopping_scan::{Direction, HoppingScan};
use known::{Known, Range, Version};
use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

type Pairs<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

/// The gaps of one engine. All its writes must go through [`Gaps::write`].
#[derive(Clone, Default)]
pub struct Gaps(Arc<Mutex<Known>>);

impl Gaps {
    /// Notes a batch, which `write` makes visible.
    ///
    /// # Errors
    /// Those of `write`.
    pub fn write(
        &self,
        batch: WriteBatch,
        write: impl FnOnce(WriteBatch) -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        let number = self.known().begin_write(&batch);
        let written = write(batch);
        self.known().end_write(number);
        written
    }

    /// The snapshot that `open` takes, with scans that hop over gaps.
    pub fn snapshot<S: EngineSnapshot + 'static>(
        &self,
        open: impl FnOnce() -> S,
    ) -> Box<dyn EngineSnapshot> {
        let surely = self.known().finished();
        let inner = open();
        let version = Version { surely, possibly: self.known().begun() };
        Box::new(GapSnapshot { inner, gaps: self.clone(), version })
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct GapSnapshot<S> {
    inner: S,
    gaps: Gaps,
    version: Version,
}

impl<S: EngineSnapshot> GapSnapshot<S> {
    /// `None` if a scan between these bounds has nothing to hop over or to learn.
    fn hopping(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        direction: Direction,
    ) -> Option<HoppingScan<'_>> {
        if !self.gaps.known().has_any(from, to) {
            return None;
        }
        let range = Range::between(from, to)?;
        Some(HoppingScan::new(&self.inner, &self.gaps, self.version, range, direction))
    }

    fn pairs(&self, from: Bound<&[u8]>, to: Bound<&[u8]>, direction: Direction) -> Pairs<'_> {
        match self.hopping(from, to, direction) {
            Some(scan) => Box::new(scan),
            None => direction.scan(&self.inner, from, to),
        }
    }
}

impl<S: EngineSnapshot> EngineSnapshot for GapSnapshot<S> {
    fn get(&self, key: &[u8]) -> Result<Option<bytes::Bytes>, EngineError> {
        self.inner.get(key)
    }

    fn scan<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        self.pairs(from, to, Direction::Ascending)
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        self.pairs(from, to, Direction::Descending)
    }

    fn visit(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        first: Ordering,
        visitor: Visitor<'_>,
    ) -> Result<(), EngineError> {
        let direction = if first.is_gt() { Direction::Descending } else { Direction::Ascending };
        match self.hopping(from, to, direction) {
            Some(scan) => scan.visit(first, visitor),
            None => self.inner.visit(from, to, first, visitor),
        }
    }
}
