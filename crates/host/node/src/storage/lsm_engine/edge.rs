//! Edge: a place between keys, where a range begins or ends, or where a cursor stands.

use std::cmp::Ordering;
use std::ops::Bound;

/// Edges are ordered as their places are.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Edge<'a> {
    pub(super) key: &'a [u8],
    side: Side,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    #[default]
    Before,
    After,
}

/// An edge with a buffer for its key.
#[derive(Default)]
pub(super) struct EdgeBuffer {
    key: Vec<u8>,
    side: Side,
}

impl<'a> Edge<'a> {
    #[inline]
    pub(super) fn before(key: &'a [u8]) -> Edge<'a> {
        Edge { key, side: Side::Before }
    }

    pub(super) fn after(key: &'a [u8]) -> Edge<'a> {
        Edge { key, side: Side::After }
    }

    /// Where a range with this lower bound begins.
    pub(super) fn lower(bound: Bound<&'a [u8]>) -> Edge<'a> {
        match bound {
            Bound::Included(key) => Edge::before(key),
            Bound::Excluded(key) => Edge::after(key),
            Bound::Unbounded => Edge::before(&[]),
        }
    }

    /// Where a range with this upper bound ends, at `limit` at the latest.
    pub(super) fn upper(bound: Bound<&'a [u8]>, limit: Edge<'a>) -> Edge<'a> {
        match bound {
            Bound::Included(key) => Edge::after(key).min(limit),
            Bound::Excluded(key) => Edge::before(key).min(limit),
            Bound::Unbounded => limit,
        }
    }

    /// Whether the key lies before this edge.
    #[inline]
    pub(super) fn follows(self, key: &[u8]) -> bool {
        match key.cmp(self.key) {
            Ordering::Equal => self.side == Side::After,
            order => order.is_lt(),
        }
    }
}

impl EdgeBuffer {
    #[inline]
    pub(super) fn get(&self) -> Edge<'_> {
        Edge { key: &self.key, side: self.side }
    }

    #[inline]
    pub(super) fn set(&mut self, edge: Edge<'_>) {
        self.key.clear();
        self.key.extend_from_slice(edge.key);
        self.side = edge.side;
    }

    /// Moves the edge to after its key.
    #[inline]
    pub(super) fn pass(&mut self) {
        self.side = Side::After;
    }
}
