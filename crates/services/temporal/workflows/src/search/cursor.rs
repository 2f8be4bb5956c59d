//! Cursors: sorted sets of runs, with unions and intersections.
//!
//! An intersection is a zigzag join: each part skips to the greatest position of the others. Its
//! cost follows the smallest part.

use bytes::Bytes;
use std::collections::VecDeque;
use std::ops::RangeInclusive;
use store::{EngineError, after_prefix};
use structures::{Reader, frame};

/// Entries of the index that one scan reads. The number doubles with each scan of a term.
const READ_AHEAD: RangeInclusive<usize> = 4..=256;

/// The place of a run in lists: open runs first, the latest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    is_closed: bool,
    inverted_start_ms: u64,
    pub(crate) run: u64,
}

impl Position {
    pub(crate) fn open(created_ms: u64, run: u64) -> Position {
        Position { is_closed: false, inverted_start_ms: !created_ms, run }
    }

    pub(crate) fn closed(created_ms: u64, run: u64) -> Position {
        Position { is_closed: true, ..Position::open(created_ms, run) }
    }

    pub(crate) fn at_end_of(name: &[u8]) -> Option<Position> {
        let (rest, run) = name.split_last_chunk()?;
        let (rest, start) = rest.split_last_chunk()?;
        Some(Position {
            is_closed: *rest.last()? != 0,
            inverted_start_ms: u64::from_be_bytes(*start),
            run: u64::from_be_bytes(*run),
        })
    }

    /// The name of the record at this position of a list or a term.
    pub(crate) fn after(self, prefix: &[u8]) -> Bytes {
        let (start, run) = (self.inverted_start_ms.to_be_bytes(), self.run.to_be_bytes());
        [prefix, &[u8::from(self.is_closed)], &start, &run].concat().into()
    }

    pub(super) fn successor(self) -> Position {
        Position { run: self.run + 1, ..self }
    }
}

pub(super) enum Cursor {
    All,
    Between(Position, Position),
    /// In ascending order.
    Listed(Vec<Position>),
    Term(Postings),
    Union(Vec<Cursor>),
    Intersection(Vec<Cursor>),
}

impl Cursor {
    pub(super) fn term(prefix: Bytes) -> Cursor {
        let read_ahead = *READ_AHEAD.start();
        Cursor::Term(Postings { prefix, buffered: VecDeque::new(), read_ahead, has_more: true })
    }

    /// A lower bound of the set's positions from `from` on; `from` itself only if it is in the set.
    /// `None` if there are no more. `from` must not decrease between calls.
    pub(super) fn seek(
        &mut self,
        reader: &Reader,
        from: Position,
    ) -> Result<Option<Position>, EngineError> {
        Ok(match self {
            Cursor::All => Some(from),
            Cursor::Between(first, last) => Some(from.max(*first)).filter(|next| next <= last),
            Cursor::Listed(all) => all.get(all.partition_point(|one| *one < from)).copied(),
            Cursor::Term(postings) => postings.seek(reader, from)?,
            Cursor::Union(parts) => {
                frame::charge(parts.len())?;
                let mut least = None;
                for part in parts {
                    least = part.seek(reader, from)?.into_iter().chain(least).min();
                }
                least
            }
            Cursor::Intersection(parts) => {
                frame::charge(parts.len())?;
                let mut greatest = from;
                for part in parts {
                    let Some(next) = part.seek(reader, from)? else { return Ok(None) };
                    greatest = greatest.max(next);
                }
                Some(greatest)
            }
        })
    }
}

/// The runs that have one term.
pub(super) struct Postings {
    prefix: Bytes,
    buffered: VecDeque<Position>,
    read_ahead: usize,
    has_more: bool,
}

impl Postings {
    fn seek(&mut self, reader: &Reader, from: Position) -> Result<Option<Position>, EngineError> {
        while self.buffered.front().is_some_and(|first| *first < from) {
            self.buffered.pop_front();
        }
        if self.buffered.is_empty() && self.has_more {
            let entries = reader.scan(&from.after(&self.prefix), &after_prefix(&self.prefix));
            for entry in entries.take(self.read_ahead) {
                self.buffered.extend(Position::at_end_of(&entry?.0));
            }
            self.has_more = self.buffered.len() == self.read_ahead;
            self.read_ahead = (2 * self.read_ahead).min(*READ_AHEAD.end());
        }
        Ok(self.buffered.front().copied())
    }
}
