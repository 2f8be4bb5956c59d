//! Heads: where a program has found the first and the last record of a range.
//!
//! A program that pops a thousand times would pass all that it has deleted each time, since the
//! engine knows nothing of that yet. Invariant: both ranges here hold no record.

use bytes::Bytes;
use std::ops::Range;

#[derive(Default)]
pub(crate) struct Heads {
    before_first: Option<Range<Bytes>>,
    behind_last: Option<Range<Bytes>>,
}

impl Heads {
    /// Where an ascending scan from this name can begin instead.
    pub(crate) fn first(&self, from: &[u8]) -> Option<Bytes> {
        let empty = self.before_first.as_ref()?;
        (empty.start <= *from && *from < empty.end).then(|| empty.end.clone())
    }

    /// Where a descending scan of the names before this one can begin instead.
    pub(crate) fn behind_last(&self, to: &[u8]) -> Option<Bytes> {
        let empty = self.behind_last.as_ref()?;
        (empty.start < *to && *to <= empty.end).then(|| empty.start.clone())
    }

    pub(crate) fn found_first(&mut self, from: &[u8], first: &Bytes) {
        if *from < **first {
            self.before_first = Some(Bytes::copy_from_slice(from)..first.clone());
        }
    }

    pub(crate) fn found_last(&mut self, last: &Bytes, to: &[u8]) {
        self.behind_last = Some([&last[..], &[0]].concat().into()..Bytes::copy_from_slice(to));
    }

    /// A record of this name may exist from now on.
    pub(crate) fn on_put(&mut self, name: &Bytes) {
        if let Some(empty) = self.before_first.as_mut().filter(|empty| empty.contains(name)) {
            empty.end = name.clone();
        }
        if let Some(empty) = self.behind_last.as_mut().filter(|empty| empty.contains(name)) {
            empty.start = [&name[..], &[0]].concat().into();
        }
    }
}
