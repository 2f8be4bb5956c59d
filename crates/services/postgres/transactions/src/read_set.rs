//! Read Set: what a transaction depends on, for the check at its commit.
//!
//! Invariant: covers every span that was noted, at the moment of its first reading or earlier. A
//! transaction that reads very many rows gets coarser spans. They may refuse it for a change of a
//! row that it did not read, and never miss one that it did.
//!
//! Not here, where transactions are staged: single keys (`transaction::key_reads`).

use mutants::Threshold;
use sql_rows::{Read, Span, Timestamp, is_shared};

/// Most spans of a transaction.
const SPANS_MAX: usize = 4096;

#[derive(Clone, Debug, Default)]
pub(crate) struct ReadSet {
    reads: Vec<Read>,
    /// How often the reads were sorted and joined.
    compactions: u64,
}

/// How far the reads of a transaction were. The default is its beginning.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RangeMark {
    reads: usize,
    compactions: u64,
}

impl ReadSet {
    pub(crate) fn mark(&self) -> RangeMark {
        RangeMark { reads: self.reads.len(), compactions: self.compactions }
    }

    /// Keeps all reads if later ones were joined with earlier ones.
    pub(crate) fn forget_since(&mut self, mark: RangeMark) {
        if mark.compactions == self.compactions || mark.reads == 0 {
            self.reads.truncate(mark.reads);
        }
    }

    /// `None` if later reads were joined with earlier ones.
    pub(crate) fn since(&self, mark: RangeMark) -> Option<&[Read]> {
        self.reads
            .get(mark.reads..)
            .filter(|_| mark.compactions == self.compactions || mark.reads == 0)
    }

    pub(crate) fn note(&mut self, span: Span, since: Timestamp) {
        // Twice the limit, so that few readings compact the set.
        let most = Threshold::ReadSpans.of(SPANS_MAX);
        if Threshold::ReadSpans.crossed_if(self.reads.len() >= 2 * most) {
            self.compact(most);
        }
        self.reads.push(Read { span, since });
    }

    /// Together with reads that are never made coarser.
    pub(crate) fn into_reads(mut self, exact: impl IntoIterator<Item = Read>) -> Vec<Read> {
        let most = Threshold::ReadSpans.of(SPANS_MAX);
        if self.reads.len() > most {
            self.compact(most);
        }
        self.reads.extend(exact);
        self.compact(usize::MAX);
        self.reads
    }

    /// At most so many spans that cover everything.
    pub(crate) fn into_spans(mut self, most: usize) -> Vec<Span> {
        self.compact(most);
        self.reads.into_iter().map(|read| read.span).collect()
    }

    fn compact(&mut self, most: usize) {
        self.compactions += 1;
        self.reads.sort_unstable();
        self.reads.dedup_by(|next, read| {
            let meets = next.span.start <= read.span.end;
            let is_inside = next.span.end <= read.span.end && next.since >= read.since;
            let is_joined = meets && next.since == read.since;
            if is_joined && next.span.end > read.span.end {
                read.span.end = next.span.end.clone();
            }
            is_inside || is_joined
        });
        while self.reads.len() > most {
            let join = |pair: &[Read]| joined(&pair[0], &pair[pair.len() - 1]);
            // Between two storages lie others, such as that of the sequences, which change often.
            let storages = self.reads.chunk_by(|one, next| storage(one) == storage(next));
            let fewer: Vec<Read> = storages.flat_map(|all| all.chunks(2).map(join)).collect();
            self.reads = match fewer.len() < self.reads.len() {
                true => fewer,
                // Shared rows are checked elsewhere than others.
                false => {
                    let shared = |read: &Read| is_shared(&read.span.start);
                    let alike = self.reads.chunk_by(|one, next| shared(one) == shared(next));
                    alike.flat_map(|all| all.chunks(2).map(join)).collect()
                }
            };
        }
    }
}

/// Sorts and joins reads as a commit needs them.
pub fn compact_reads(reads: impl IntoIterator<Item = Read>) -> Vec<Read> {
    let (keys, reads): (Vec<_>, _) = reads.into_iter().partition(|read| read.span.is_key());
    ReadSet { reads, compactions: 0 }.into_reads(keys)
}

/// The bytes at the beginning of a key that name its storage.
fn storage(read: &Read) -> &[u8] {
    &read.span.start[..read.span.start.len().min(4)]
}

/// Covers two reads and what lies between them.
fn joined(first: &Read, second: &Read) -> Read {
    let span = Span {
        start: first.span.start.clone(),
        end: first.span.end.clone().max(second.span.end.clone()),
    };
    Read { span, since: first.since.min(second.since) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn span(start: u32, end: u32) -> Span {
        let key = |number: u32| Bytes::copy_from_slice(&number.to_be_bytes());
        Span { start: key(start), end: key(end) }
    }

    fn reads(noted: &[(u32, u32, u64)]) -> Vec<Read> {
        let mut set = ReadSet::default();
        noted
            .iter()
            .for_each(|(start, end, since)| set.note(span(*start, *end), Timestamp(*since)));
        set.into_reads([])
    }

    fn read(start: u32, end: u32, since: u64) -> Read {
        Read { span: span(start, end), since: Timestamp(since) }
    }

    #[test]
    fn neighbours_are_joined_if_they_were_read_at_the_same_moment() {
        assert_eq!(reads(&[(5, 7, 1), (1, 3, 1), (3, 5, 1), (2, 3, 1)]), [read(1, 7, 1)]);
        assert_eq!(reads(&[(1, 3, 1), (3, 5, 2)]), [read(1, 3, 1), read(3, 5, 2)]);
    }

    #[test]
    fn a_later_reading_inside_an_earlier_one_adds_nothing_but_an_earlier_one_does() {
        assert_eq!(reads(&[(1, 9, 1), (2, 3, 2)]), [read(1, 9, 1)]);
        assert_eq!(reads(&[(1, 9, 2), (2, 3, 1)]), [read(1, 9, 2), read(2, 3, 1)]);
    }

    #[test]
    fn later_reads_are_forgotten_unless_they_were_joined_with_earlier_ones() {
        for (later, is_forgotten) in [(3, true), (3 * SPANS_MAX as u32, false)] {
            let mut set = ReadSet::default();
            set.note(span(900_000, 900_001), Timestamp(1));
            let mark = set.mark();
            (0..later).for_each(|number| set.note(span(2 * number, 2 * number + 1), Timestamp(2)));
            set.forget_since(mark);
            let reads = set.into_reads([]);
            assert!(reads.iter().any(|read| read.span.contains(&900_000_u32.to_be_bytes())));
            assert_eq!(reads.len() == 1, is_forgotten);
        }
    }

    #[test]
    fn coarser_spans_stay_within_their_storages() {
        let mut set = ReadSet::default();
        let key = |storage: u32, number: u32| {
            let key = [storage.to_be_bytes(), number.to_be_bytes()].concat();
            Span::key(&Bytes::from(key))
        };
        set.note(key(1, 0), Timestamp(9));
        let count = 2 * SPANS_MAX as u32 + 1;
        (0..count).for_each(|number| set.note(key(7, 2 * number), Timestamp(9)));
        let reads = set.into_reads([]);
        assert!(reads.len() <= SPANS_MAX, "{}", reads.len());
        let between = key(3, 0).start;
        assert!(!reads.iter().any(|read| read.span.contains(&between)));
    }

    #[test]
    #[ignore = "processes"]
    fn very_many_reads_become_fewer_and_still_cover_all() {
        let count = 5 * SPANS_MAX as u32;
        let noted: Vec<_> = (0..count).map(|number| (2 * number, 2 * number + 1, 9)).collect();
        let reads = reads(&noted);
        assert!(reads.len() <= SPANS_MAX, "{}", reads.len());
        for (start, ..) in noted {
            let key = start.to_be_bytes();
            assert!(reads.iter().any(|read| read.span.contains(&key)), "{start}");
        }
    }
}
