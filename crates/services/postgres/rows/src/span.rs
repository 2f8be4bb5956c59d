//! Span: a range of keys.

use crate::limits::KEY_BYTES_MAX;
use bytes::Bytes;

/// From `start` on, before `end`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Span {
    pub start: Bytes,
    pub end: Bytes,
}

impl Span {
    /// The span of a single key.
    #[must_use]
    pub fn key(key: &Bytes) -> Self {
        let mut end = Vec::with_capacity(key.len() + 1);
        end.extend_from_slice(key);
        end.push(0);
        Self { start: key.clone(), end: end.into() }
    }

    /// The same, with both bounds in the key's buffer.
    #[must_use]
    pub fn of_key(mut key: Vec<u8>) -> Self {
        key.push(0);
        let end = Bytes::from(key);
        Self { start: end.slice(..end.len() - 1), end }
    }

    /// Whether this is the span of a single key.
    #[must_use]
    pub fn is_key(&self) -> bool {
        self.end.split_last() == Some((&0, &self.start[..]))
    }

    /// All keys that begin with `prefix`.
    ///
    /// # Panics
    /// If `prefix` holds no byte below 255.
    #[must_use]
    pub fn prefix(prefix: &[u8]) -> Self {
        let end = store::after_prefix(prefix);
        assert!(!end.is_empty(), "a prefix holds a byte below 255");
        Self { start: Bytes::copy_from_slice(prefix), end }
    }

    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        *self.start <= *key && *key < *self.end
    }

    /// Whether some keys are in both.
    #[must_use]
    pub fn meets(&self, other: &Span) -> bool {
        (&self.start).max(&other.start) < (&self.end).min(&other.end)
    }

    /// Its keys that are smaller than this one.
    pub(crate) fn below(&self, key: &Bytes) -> Span {
        Span { start: self.start.clone(), end: key.min(&self.end).clone() }
    }

    /// Its keys from this one on.
    pub(crate) fn at_least(&self, key: &Bytes) -> Span {
        Span { start: key.max(&self.start).clone(), end: self.end.clone() }
    }

    /// The same rows, with bounds that the engine can take: no row has a longer key.
    pub(crate) fn with_short_bounds(&self) -> Span {
        let short = |bound: &Bytes| match bound.get(..KEY_BYTES_MAX) {
            Some(beginning) if bound.len() > KEY_BYTES_MAX => [beginning, &[0]].concat().into(),
            _ => bound.clone(),
        };
        Span { start: short(&self.start), end: short(&self.end) }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.start >= self.end
    }
    /// The same rows in spans that do not meet, in ascending order.
    #[must_use]
    pub fn without_overlaps(mut spans: Vec<Span>) -> Vec<Span> {
        spans.retain(|span| !span.is_empty());
        spans.sort_unstable();
        spans.dedup_by(|next, span| {
            let meets = next.start <= span.end;
            if meets && next.end > span.end {
                span.end = next.end.clone();
            }
            meets
        });
        spans
    }
}
