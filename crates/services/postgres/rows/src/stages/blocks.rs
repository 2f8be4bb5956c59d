//! Blocks: the keys of a stage in the engine, many in one record.
//!
//! A block lies under its last key, so one seek finds the block of any key. Invariant: no block
//! changes. Those before [`Head::swept`] are removed, and no scan passes them again.

use super::head::{Head, Lane};
use crate::command::{get_writes, put_writes};
use crate::commit::Write;
use crate::key_layout;
use crate::limits::{KEY_BYTES_MAX, STAGED_BLOCK_BYTES};
use crate::reader::Direction;
use crate::row_counts::storage_of;
use crate::span::Span;
use bytes::{Bytes, BytesMut};
use mutants::Threshold;
use std::ops::Bound;
use store::{Batch, EngineError, EngineSnapshot, Layout, Pair, StateView, StoreFailure};

pub(super) type Writes<'a> = Box<dyn Iterator<Item = Result<Write, StoreFailure>> + 'a>;

/// Reads the blocks of any stage.
#[derive(Clone, Copy)]
pub(crate) struct Blocks<'a> {
    pub(crate) state: &'a dyn EngineSnapshot,
    pub(crate) layout: Layout,
}

pub(super) struct Block {
    pub(super) record_key: Bytes,
    /// Not empty. Keys that are only depended on have no values.
    pub(super) writes: Vec<Write>,
}

impl<'a> Blocks<'a> {
    pub(crate) fn of_batch(batch: &'a Batch) -> Blocks<'a> {
        Blocks { state: &batch.overlay, layout: batch.layout }
    }

    pub(crate) fn of_view(view: &'a StateView) -> Blocks<'a> {
        Blocks { state: view.snapshot(), layout: view.layout() }
    }

    fn key(self, head: &Head, lane: Lane, key: &[u8]) -> Bytes {
        key_layout::staged(self.layout, head.transaction, lane as u8, key)
    }

    fn end(self, head: &Head, lane: Lane) -> Bytes {
        key_layout::staged(self.layout, head.transaction, lane as u8 + 1, &[])
    }

    fn decode(self, pair: Result<Pair, EngineError>) -> Result<Block, StoreFailure> {
        let (record_key, mut record) = pair?;
        let writes = get_writes(&mut record).ok().filter(|writes| !writes.is_empty());
        let (group, record) = (self.layout.group, "a block of a stage");
        Ok(Block {
            record_key,
            writes: writes.ok_or(StoreFailure::CorruptState { group, record })?,
        })
    }

    /// The blocks that have a key from this one on. The first may have smaller ones too.
    pub(super) fn from(
        self,
        head: &Head,
        lane: Lane,
        key: &[u8],
    ) -> impl Iterator<Item = Result<Block, StoreFailure>> + use<'a> {
        let (first, end) = (self.key(head, lane, key), self.end(head, lane));
        let pairs = self.state.scan(Bound::Included(&first), Bound::Excluded(&end));
        pairs.map(move |pair| self.decode(pair))
    }

    /// What is left of a lane within a span.
    pub(super) fn within(
        self,
        (head, lane): (&Head, Lane),
        span: &Span,
        direction: Direction,
    ) -> Result<Writes<'a>, StoreFailure> {
        if !head.may_have(lane, &span.start, &span.end) {
            return Ok(Box::new(std::iter::empty()));
        }
        let first_left = Bytes::copy_from_slice(head.first_left(lane));
        let Span { start, end } = span.at_least(&first_left).with_short_bounds();
        if direction == Direction::Ascending {
            let writes = writes_of(self.from(head, lane, &start), |writes| writes);
            let writes =
                writes.skip_while(move |one| one.as_ref().is_ok_and(|one| one.key < start));
            return Ok(Box::new(writes.take_while(move |one| is_err_or(one, |key| *key < end))));
        }
        let last = self.from(head, lane, &end).next().transpose()?;
        let last =
            last.map_or_else(|| self.end(head, lane), |block| Span::key(&block.record_key).end);
        let first = self.key(head, lane, &start);
        let pairs = self.state.scan_back(Bound::Included(&first), Bound::Excluded(&last));
        let writes = writes_of(pairs.map(move |pair| self.decode(pair)), Iterator::rev);
        let writes = writes.skip_while(move |one| one.as_ref().is_ok_and(|one| one.key >= end));
        Ok(Box::new(writes.take_while(move |one| is_err_or(one, |key| *key >= start))))
    }

    /// Whether a key of the span is left in a lane.
    pub(super) fn has(self, lane: (&Head, Lane), span: &Span) -> Result<bool, StoreFailure> {
        if !lane.0.may_have(lane.1, &span.start, &span.end) {
            return Ok(false);
        }
        Ok(self.within(lane, span, Direction::Ascending)?.next().transpose()?.is_some())
    }

    pub(super) fn probe<'h>(self, head: &'h Head, lane: Lane) -> Probe<'a, 'h> {
        Probe { blocks: self, head, lane, known: None }
    }
}

fn is_err_or(write: &Result<Write, StoreFailure>, test: impl Fn(&Bytes) -> bool) -> bool {
    write.as_ref().ok().is_none_or(|write| test(&write.key))
}

fn writes_of<I: Iterator<Item = Write>>(
    blocks: impl Iterator<Item = Result<Block, StoreFailure>>,
    order: impl Fn(std::vec::IntoIter<Write>) -> I,
) -> impl Iterator<Item = Result<Write, StoreFailure>> {
    blocks.flat_map(move |block| {
        let (writes, failure) = match block {
            Ok(block) => (block.writes, None),
            Err(failure) => (Vec::new(), Some(Err(failure))),
        };
        order(writes.into_iter()).map(Ok).chain(failure)
    })
}

/// Looks for single keys in a lane. Keys that ascend cost one seek for each block.
pub(super) struct Probe<'a, 'h> {
    blocks: Blocks<'a>,
    head: &'h Head,
    lane: Lane,
    /// The first block from this key on. Empty if there is none.
    known: Option<(Bytes, Vec<Write>)>,
}

impl Probe<'_, '_> {
    pub(super) fn find(&mut self, key: &[u8]) -> Result<Option<&Write>, StoreFailure> {
        if key.len() > KEY_BYTES_MAX || !self.head.may_have_key(self.lane, key) {
            return Ok(None);
        }
        let covers = |(from, writes): &(Bytes, Vec<Write>)| {
            from[..] <= *key && writes.last().is_none_or(|last| *key <= last.key[..])
        };
        let known = match self.known.take().filter(covers) {
            Some(known) => known,
            None => {
                let block = self.blocks.from(self.head, self.lane, key).next().transpose()?;
                (Bytes::copy_from_slice(key), block.map_or(Vec::new(), |block| block.writes))
            }
        };
        let (_, writes) = self.known.insert(known);
        Ok(writes.binary_search_by(|one| one.key[..].cmp(key)).ok().map(|place| &writes[place]))
    }
}

/// Stores the next keys of a lane.
pub(super) fn append(batch: &mut Batch, head: &mut Head, lane: Lane, mut writes: &[Write]) {
    for all in writes.chunk_by(|one, next| storage_of(&one.key) == storage_of(&next.key)) {
        head.cover(lane, &all[0].key, &all[all.len() - 1].key);
    }
    while !writes.is_empty() {
        let mut bytes = 0;
        let is_full = |write: &Write| {
            bytes += write.weight();
            Threshold::StagedBlockBytes.is_reached(bytes, STAGED_BLOCK_BYTES)
        };
        let length = writes.iter().position(is_full).map_or(writes.len(), |last| last + 1);
        let block;
        (block, writes) = writes.split_at(length);
        let mut record = BytesMut::with_capacity(4 + bytes);
        put_writes(&mut record, block);
        batch.hash.note("staged", &record);
        batch.bytes += record.len();
        let key = Blocks::of_batch(batch).key(head, lane, &block[length - 1].key);
        batch.overlay.put(key, record.freeze());
    }
}
