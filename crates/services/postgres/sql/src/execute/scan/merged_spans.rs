//! Merged spans: the entries of several ranges of one index, in the order of their later keys.
//!
//! With an index on `(author, at)`, the range of each author is sorted by `at`. A heap holds the
//! next entry of each range, so the first n rows cost one seek for each range, and n rows.
//!
//! Invariant: an entry is returned only while the next one of every other range is known. A commit
//! therefore depends on each range only as far as it was fetched.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use mutants::{Bug, Threshold, planted};
use sql_rows::{PackedRows, Span};
use sql_transactions::Direction;

use super::{LARGEST_CHUNK, Reader};
use crate::context::Context;
use crate::limits::{CHUNK_BYTES, PREFETCHED_KEYS};
use crate::outcome::Result;

pub(super) struct MergedSpans {
    heads: BinaryHeap<Head>,
    /// The range whose chunk has run out.
    behind: Option<Head>,
    /// What the chunk of one range may take.
    chunk_bytes: usize,
}

/// One range. In the heap, it has an entry at `position`.
struct Head {
    /// What is not fetched yet.
    rest: Option<Span>,
    /// The bytes of a key that name the range.
    prefix_bytes: usize,
    direction: Direction,
    entries: PackedRows,
    position: usize,
}

impl MergedSpans {
    /// Each span lies within one of the ascending `prefixes`. `None` if their first entries take
    /// too much memory.
    pub(super) fn open(
        (spans, prefixes): (&[Span], &[Vec<u8>]),
        (direction, wanted): (Direction, usize),
        reader: Reader,
        context: &mut Context,
    ) -> Result<Option<Self>> {
        let (first_chunk, mut heads, mut bytes) = (1 + wanted.div_ceil(spans.len()), Vec::new(), 0);
        for window in spans.chunks(PREFETCHED_KEYS) {
            if let Some(transaction) = context.remote() {
                transaction.prefetch(window.to_vec(), direction, first_chunk);
            }
            for span in window {
                let behind = prefixes.partition_point(|prefix| prefix[..] <= span.start[..]);
                let prefix_bytes = prefixes[behind - 1].len();
                let (rest, entries) = (Some(span.clone()), PackedRows::default());
                let mut head = Head { rest, prefix_bytes, direction, entries, position: 0 };
                if head.fetch(first_chunk, reader, context)? {
                    bytes += size_of::<Head>() + head.entries.bytes();
                    heads.push(head);
                }
                if bytes > CHUNK_BYTES {
                    return Ok(None);
                }
            }
        }
        let chunk_bytes = CHUNK_BYTES / heads.len().max(1);
        Ok(Some(Self { heads: heads.into(), behind: None, chunk_bytes }))
    }

    /// The next entries, with at most one read. There are none only at the end.
    pub(super) fn next(
        &mut self,
        limit: usize,
        reader: Reader,
        context: &mut Context,
    ) -> Result<PackedRows> {
        if let Some(mut head) = self.behind.take() {
            let fitting = self.chunk_bytes * head.entries.len() / (1 + head.entries.bytes());
            if head.fetch(
                (4 * head.entries.len()).min(fitting).clamp(1, LARGEST_CHUNK),
                reader,
                context,
            )? {
                self.heads.push(head);
            }
        }
        let mut found = PackedRows::default();
        while found.len() < limit
            && (self.behind.is_none() || planted(Bug::MergeIgnoresRange))
            && let Some(mut head) = self.heads.pop()
        {
            let (key, value) = head.entry();
            found.push(key, value);
            head.position += 1;
            match head.position < head.entries.len() {
                true => self.heads.push(head),
                false => self.behind = Some(head),
            }
        }
        Ok(found)
    }
}

impl Head {
    /// Returns whether the range has further entries.
    fn fetch(&mut self, chunk: usize, reader: Reader, context: &mut Context) -> Result<bool> {
        let Some(span) = self.rest.take() else { return Ok(false) };
        let chunk = Threshold::ScanChunk.of(chunk);
        (self.entries, self.position) = (reader.scan(&span, self.direction, chunk, context)?, 0);
        let last = self.entries.last_key().filter(|_| self.entries.len() == chunk);
        self.rest = last.map(|last| match self.direction {
            Direction::Ascending => Span { start: Span::key(&last).end, ..span },
            Direction::Descending => Span { end: last, ..span },
        });
        Ok(!self.entries.is_empty())
    }

    fn entry(&self) -> (&[u8], &[u8]) {
        self.entries.get(self.position).expect("a range in the heap has an entry")
    }

    /// The entry of a unique index has the primary key in its value alone. The whole key comes
    /// last, so that a query which begins again gets the same order.
    fn sort_key(&self) -> [&[u8]; 3] {
        let (key, value) = self.entry();
        [&key[self.prefix_bytes..], value, key]
    }
}

/// The heap returns its greatest element.
impl Ord for Head {
    fn cmp(&self, other: &Self) -> Ordering {
        let order = self.sort_key().cmp(&other.sort_key());
        if self.direction == Direction::Ascending { order.reverse() } else { order }
    }
}

impl PartialOrd for Head {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Head {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Head {}
