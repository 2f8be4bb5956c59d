//! Run: sorted records in temporary files, with the first key of each block in memory.
//!
//! A run gets its filter once lookups have read as many blocks in vain as building it reads. So
//! entries that are only written, such as those of an inverted index, take no memory for one.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use sql_rows::Span;

use super::block::{Block, BlockBuilder, BlockHandle, OpenFile, Record};
use super::filter::Filter;
use super::numbering::Visible;
use crate::Direction;
use crate::spill::{SpillError, TempSpace};

/// How a reader gets at blocks.
pub(super) trait Fetch: Fn(&BlockHandle) -> Result<Block, SpillError> + Copy {}

impl<F: Fn(&BlockHandle) -> Result<Block, SpillError> + Copy> Fetch for F {}

#[derive(Default)]
pub(super) struct Run {
    blocks: Vec<BlockHandle>,
    /// No key is greater.
    last_key: Box<[u8]>,
    records: usize,
    /// What `blocks` takes in memory.
    index_bytes: usize,
    /// How many spills it was made of.
    pub(super) spills: usize,
    pub(super) least_number: u64,
    misses: AtomicUsize,
    filter: OnceLock<Filter>,
}

impl Run {
    pub(super) fn write(
        records: impl Iterator<Item = Result<Record, SpillError>>,
        file: &mut OpenFile,
        space: &TempSpace,
    ) -> Result<Run, SpillError> {
        let (mut run, mut block, mut last) = (Run::default(), BlockBuilder::default(), None);
        for record in records {
            block.push(last.insert(record?));
            run.records += 1;
            if block.is_full() {
                run.blocks.push(block.write(file, space)?);
            }
        }
        if !block.is_empty() {
            run.blocks.push(block.write(file, space)?);
        }
        let least_number = run.blocks.iter().map(|block| block.least_number).min().unwrap_or(0);
        let last_key = last.map(|last| last.key[..].into()).unwrap_or_default();
        let index_bytes = index_bytes(&run.blocks);
        Ok(Run { last_key, index_bytes, least_number, spills: 1, ..run })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// Takes the blocks of a later run, if all its keys are greater.
    pub(super) fn append(&mut self, later: &mut Run) {
        if later.blocks.first().is_some_and(|first| first.first_key > self.last_key) {
            self.blocks.append(&mut later.blocks);
            self.index_bytes += later.index_bytes;
            self.last_key = std::mem::take(&mut later.last_key);
            (self.records, self.spills) = (self.records + later.records, self.spills + 1);
            (self.misses, self.filter) = Default::default();
        }
    }

    /// Drops the blocks that have no record below this number.
    pub(super) fn drop_from(&mut self, number: u64) {
        self.blocks.retain(|block| block.least_number < number);
        self.index_bytes = index_bytes(&self.blocks);
    }

    /// Of its index and filter.
    pub(super) fn memory(&self) -> usize {
        self.index_bytes + self.filter.get().map_or(0, Filter::bytes)
    }

    pub(super) fn meets(&self, span: &Span) -> bool {
        let first = self.blocks.first();
        *span.start <= *self.last_key && first.is_some_and(|first| *first.first_key < *span.end)
    }

    /// The latest record of a key that is wanted.
    pub(super) fn find(
        self: &Arc<Run>,
        key: &[u8],
        fetch: impl Fetch,
        is_wanted: impl Fn(&Record) -> bool,
    ) -> Result<Option<Record>, SpillError> {
        if *key > *self.last_key
            || self.blocks.first().is_none_or(|first| *key < *first.first_key)
            || self.filter.get().is_some_and(|filter| !filter.may_contain(key))
        {
            return Ok(None);
        }
        let found = Cursor::new(self, fetch).find(key, is_wanted)?;
        let is_miss = found.is_none() && self.filter.get().is_none();
        if is_miss && self.misses.fetch_add(1, Relaxed) >= self.blocks.len() {
            let mut filter = Filter::new(self.records);
            for handle in &self.blocks {
                let block = fetch(handle)?;
                (0..block.records).for_each(|record| filter.add(block.key(record)));
            }
            self.filter.get_or_init(|| filter);
        }
        Ok(found)
    }

    /// All records from this key on.
    pub(super) fn records<F: Fetch>(
        self: &Arc<Run>,
        start: Bytes,
        fetch: F,
    ) -> impl Iterator<Item = Result<Record, SpillError>> + use<F> {
        let (mut cursor, mut start) = (Cursor::new(self, fetch), Some(start));
        std::iter::from_fn(move || {
            let sought = start.take().map_or(Ok(()), |start| cursor.seek(&start));
            sought.and_then(|()| cursor.next()).transpose()
        })
    }

    /// The latest visible record of each key of a span.
    pub(super) fn scan<'a, F: Fetch>(
        self: &Arc<Run>,
        span: Span,
        direction: Direction,
        visible: Visible<'a>,
        fetch: F,
    ) -> impl Iterator<Item = Result<Record, SpillError>> + use<'a, F> {
        let (mut cursor, mut is_placed) = (Cursor::new(self, fetch), false);
        cursor.below = visible.below;
        let mut step = move || {
            if !std::mem::replace(&mut is_placed, true) {
                let is_ascending = direction == Direction::Ascending;
                cursor.seek(if is_ascending { &span.start } else { &span.end })?;
            }
            match direction {
                Direction::Ascending => cursor.next_visible(&span.end, visible),
                Direction::Descending => cursor.previous_visible(&span.start, visible),
            }
        };
        std::iter::from_fn(move || step().transpose())
    }
}

fn index_bytes(blocks: &[BlockHandle]) -> usize {
    size_of_val(blocks) + blocks.iter().map(|block| block.first_key.len()).sum::<usize>()
}

/// Stands before a record of a run, or at the end of a block.
struct Cursor<F> {
    run: Arc<Run>,
    fetch: F,
    /// It steps over blocks that have no record below this number.
    below: u64,
    place: usize,
    /// The one at `place`; `None` before the first seek.
    block: Option<Block>,
    record: usize,
}

impl<F: Fetch> Cursor<F> {
    fn new(run: &Arc<Run>, fetch: F) -> Cursor<F> {
        Cursor { run: Arc::clone(run), fetch, below: u64::MAX, place: 0, block: None, record: 0 }
    }

    fn load(&mut self, place: usize) -> Result<&Block, SpillError> {
        let block = match self.block.take().filter(|_| place == self.place) {
            Some(block) => block,
            None => (self.fetch)(&self.run.blocks[place])?,
        };
        self.place = place;
        Ok(self.block.insert(block))
    }

    fn seek(&mut self, key: &[u8]) -> Result<(), SpillError> {
        let before = self.run.blocks.partition_point(|block| *block.first_key < *key);
        self.record = self.load(before.saturating_sub(1))?.position(key);
        Ok(())
    }

    fn next(&mut self) -> Result<Option<Record>, SpillError> {
        let Some(block) = &self.block else { return Ok(None) };
        if self.record < block.records {
            self.record += 1;
            return Ok(Some(block.record(self.record - 1)));
        }
        let mut later = self.place + 1..self.run.blocks.len();
        let Some(next) = later.find(|place| self.is_wanted(*place)) else { return Ok(None) };
        self.record = 1;
        Ok(Some(self.load(next)?.record(0)))
    }

    fn is_wanted(&self, place: usize) -> bool {
        self.run.blocks[place].least_number < self.below
    }

    fn previous_key(&mut self) -> Result<Option<Bytes>, SpillError> {
        if self.record == 0 {
            let before = (0..self.place).rfind(|place| self.is_wanted(*place));
            let Some(before) = before else { return Ok(None) };
            self.record = self.load(before)?.records;
        }
        Ok(self.block.as_ref().map(|block| block.record(self.record - 1).key))
    }

    fn find(
        &mut self,
        key: &[u8],
        is_wanted: impl Fn(&Record) -> bool,
    ) -> Result<Option<Record>, SpillError> {
        self.seek(key)?;
        while let Some(record) = self.next()?.filter(|record| record.key == key) {
            if is_wanted(&record) {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    fn next_visible(&mut self, end: &[u8], visible: Visible) -> Result<Option<Record>, SpillError> {
        while let Some(record) = self.next()?.filter(|record| record.key < end) {
            if !visible.contains(record.number) {
                continue;
            }
            // A key may have very many older records.
            let block = self.block.as_ref().filter(|block| self.record < block.records);
            if block.is_none_or(|block| block.key(self.record) == record.key) {
                self.seek(&Span::key(&record.key).end)?;
            }
            return Ok(Some(record));
        }
        Ok(None)
    }

    fn previous_visible(
        &mut self,
        start: &[u8],
        visible: Visible,
    ) -> Result<Option<Record>, SpillError> {
        while let Some(key) = self.previous_key()?.filter(|key| key[..] >= *start) {
            let found = self.find(&key, |record| visible.contains(record.number))?;
            self.seek(&key)?;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }
}
