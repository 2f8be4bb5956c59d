//! Merge: the records of several sorted sources in one order, by a heap.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use super::block::Record;
use crate::Direction;
use crate::spill::SpillError;

pub(super) type Source<'a> = Box<dyn Iterator<Item = Result<Record, SpillError>> + 'a>;
pub(super) type OwnedSource = Box<dyn Iterator<Item = Result<Record, SpillError>> + Send>;

/// Gives the records of one key with the greatest number first, in either direction.
pub(super) struct Merge<S> {
    sources: Vec<S>,
    /// So many of them have not been read yet.
    unread: usize,
    heads: BinaryHeap<Head>,
    direction: Direction,
}

struct Head {
    record: Record,
    source: usize,
    direction: Direction,
}

impl<S: Iterator<Item = Result<Record, SpillError>>> Merge<S> {
    pub(super) fn new(sources: Vec<S>, direction: Direction) -> Merge<S> {
        Merge { unread: sources.len(), sources, heads: BinaryHeap::new(), direction }
    }

    /// Only the first record of each key.
    pub(super) fn latest(mut self) -> impl Iterator<Item = Result<Record, SpillError>> {
        let mut step = move || {
            let Some(latest) = self.pop()? else { return Ok(None) };
            while self.heads.peek().is_some_and(|head| head.record.key == latest.key) {
                self.pop()?;
            }
            Ok(Some(latest))
        };
        std::iter::from_fn(move || step().transpose())
    }

    fn pop(&mut self) -> Result<Option<Record>, SpillError> {
        while let Some(source) = self.unread.checked_sub(1) {
            self.unread = source;
            if let Some(record) = self.sources[source].next().transpose()? {
                self.heads.push(Head { record, source, direction: self.direction });
            }
        }
        let Some(mut head) = self.heads.peek_mut() else { return Ok(None) };
        Ok(Some(match self.sources[head.source].next().transpose()? {
            Some(next) => std::mem::replace(&mut head.record, next),
            None => PeekMut::pop(head).record,
        }))
    }
}

impl<S: Iterator<Item = Result<Record, SpillError>>> Iterator for Merge<S> {
    type Item = Result<Record, SpillError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.pop().transpose()
    }
}

/// The greatest comes first.
impl Ord for Head {
    fn cmp(&self, other: &Head) -> Ordering {
        let by_key = match self.direction {
            Direction::Ascending => other.record.key.cmp(&self.record.key),
            Direction::Descending => self.record.key.cmp(&other.record.key),
        };
        by_key.then(self.record.number.cmp(&other.record.number))
    }
}

impl PartialOrd for Head {
    fn partial_cmp(&self, other: &Head) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Head {
    fn eq(&self, other: &Head) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Head {}
