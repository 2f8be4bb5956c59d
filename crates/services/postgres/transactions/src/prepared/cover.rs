//! Cover: a bounded list of spans that has all keys of a transaction.
//!
//! It names each key alone while there is room. Then it closes the narrowest gaps within each
//! storage, so runs of keys become ranges and outliers stay single.

use crate::reserved_rows::storage_of;
use bytes::Bytes;
use mutants::Threshold;
use sql_rows::Span;
use std::cmp::Reverse;

/// Most spans of a cover, and most bytes of their first keys. Each storage needs one span.
const SPANS_MAX: usize = 4096;
const BYTES_MAX: usize = 512 << 10;

#[derive(Clone, Debug, Default)]
pub(super) struct Cover {
    spans: Vec<Span>,
    bytes: usize,
    /// How many spans were left when gaps were last closed.
    closed: usize,
}

impl Cover {
    pub(super) fn add(&mut self, span: Span) {
        if span.is_empty() {
            return;
        }
        self.bytes += span.start.len();
        // A copy, since the key may be a part of a large block.
        self.spans.push(Span { start: Bytes::copy_from_slice(&span.start), ..span });
        let is_full =
            self.spans.len() > Threshold::ReadSpans.of(SPANS_MAX) || self.bytes > BYTES_MAX;
        if is_full && 2 * self.spans.len() > 3 * self.closed {
            self.close_gaps();
        }
    }

    pub(super) fn into_spans(self) -> Vec<Span> {
        Span::without_overlaps(self.spans)
    }

    /// Closes half of the gaps, those whose sides differ the latest and the least.
    fn close_gaps(&mut self) {
        let mut spans = Span::without_overlaps(std::mem::take(&mut self.spans));
        let sides = |gap: usize| (&spans[gap - 1].end, &spans[gap].start);
        let is_within_storage =
            |gap: &usize| storage_of(&spans[gap - 1].start) == storage_of(sides(*gap).1);
        let mut gaps: Vec<usize> = (1..spans.len()).filter(is_within_storage).collect();
        gaps.sort_by_cached_key(|gap| {
            let (before, after) = sides(*gap);
            let common = before.iter().zip(after).take_while(|(one, other)| one == other).count();
            let step = before.get(common).zip(after.get(common)).map(|(one, other)| other - one);
            (Reverse(common), step)
        });
        for gap in &gaps[..gaps.len().div_ceil(2)] {
            spans[gap - 1].end = spans[*gap].start.clone();
        }
        self.spans = Span::without_overlaps(spans);
        self.bytes = self.spans.iter().map(|span| span.start.len()).sum();
        self.closed = self.spans.len();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(storage: u32, number: u64) -> Bytes {
        [&storage.to_be_bytes()[..], &number.to_be_bytes()].concat().into()
    }

    #[test]
    fn many_keys_become_few_spans_that_leave_wide_gaps_and_other_storages_out() {
        let keys = (0..50_000).chain([1 << 40]).map(|number| key(20_000, number));
        let keys: Vec<Bytes> = keys.chain([key(20_002, 7)]).collect();
        let mut cover = Cover::default();
        keys.iter().for_each(|key| cover.add(Span::key(key)));
        let spans = cover.into_spans();
        let has = |key: &Bytes| {
            let after = spans.partition_point(|span| span.start <= key);
            after > 0 && spans[after - 1].contains(key)
        };
        assert!(spans.len() <= SPANS_MAX);
        assert!(keys.iter().all(has));
        assert!(!has(&key(20_000, 1 << 30)) && !has(&key(20_001, 0)));
    }
}
