//! Run cursor: a position in one sorted run of tables. It meets every version of a key, and
//! tombstones too.
//!
//! It keeps its data block and its partition of the index. A seek tries the decoded interval first,
//! then the block, and only then the index.
//!
//! Invariant: every call gets the same run. After an error the cursor must be dropped. Not here:
//! which version counts (`cursor`).

use super::edge::Edge;
use super::table_block::{Block, Entry, Interval};
use super::table_reader::{TableReader, well_formed};
use bytes::Bytes;
use lsm_tree::Result;
use std::sync::Arc;

/// A cursor that is not in use keeps no larger block from leaving the memory.
pub(super) const IDLE_BLOCK_BYTES_MAX: usize = 16 << 10;

/// Tables whose keys do not overlap, in ascending order.
pub(super) type Tables = [Arc<TableReader>];

#[derive(Default)]
pub(super) struct RunCursor {
    table_at: usize,
    partition_at: usize,
    /// If it is missing, it is loaded when it is needed.
    partition: Option<Block>,
    block_at: usize,
    block: Option<Block>,
    block_last_key: Vec<u8>,
    restart_at: usize,
    /// Of `block`, if there is one.
    interval: Interval,
    entry_at: usize,
    /// Whether it stands at an entry. Only then may that be asked for.
    has_entry: bool,
}

/// Where a cursor enters a table, a partition or a block.
#[derive(Clone, Copy)]
enum End {
    First,
    Last,
}

impl End {
    fn of(self, count: usize) -> usize {
        match self {
            End::First => 0,
            End::Last => count - 1,
        }
    }

    /// The neighbour of `at` that is entered at this end.
    fn neighbour(self, at: usize, count: usize) -> Option<usize> {
        match self {
            End::First => Some(at + 1).filter(|next| *next < count),
            End::Last => at.checked_sub(1),
        }
    }
}

impl RunCursor {
    #[inline]
    pub(super) fn has_entry(&self) -> bool {
        self.has_entry
    }

    #[inline]
    pub(super) fn key(&self) -> &[u8] {
        self.interval.key(self.entry())
    }

    /// Of two versions of a key, the newer one has the higher number.
    pub(super) fn sequence(&self, run: &Tables) -> u64 {
        self.entry().sequence.saturating_add(run[self.table_at].base_sequence())
    }

    /// `None` is a tombstone.
    #[inline]
    pub(super) fn value(&self) -> Option<&[u8]> {
        Some(&self.block.as_ref()?.bytes()[self.entry().value.clone()?])
    }

    /// The same, as a part of its block.
    pub(super) fn shared_value(&self) -> Option<Bytes> {
        Some(self.block.as_ref()?.bytes().slice(self.entry().value.clone()?))
    }

    /// Goes to the first entry after `from`. It reads no table that begins after `to`.
    pub(super) fn seek(&mut self, run: &Tables, from: Edge<'_>, to: Edge<'_>) -> Result<()> {
        self.has_entry = false;
        if !self.seek_nearby(from)? {
            let table_at = run.partition_point(|table| from.follows(table.last_key()));
            if !run.get(table_at).is_some_and(|table| to.follows(table.first_key())) {
                return Ok(());
            }
            self.seek_in_table(run, table_at, from)?;
        }
        self.settle(run)
    }

    /// Goes to the last entry before `from`. It reads no table that ends before `to`.
    pub(super) fn seek_back(&mut self, run: &Tables, from: Edge<'_>, to: Edge<'_>) -> Result<()> {
        self.has_entry = false;
        if !self.seek_nearby(from)? {
            let tables = run.partition_point(|table| from.follows(table.first_key()));
            if tables == 0 || to.follows(run[tables - 1].last_key()) {
                return Ok(());
            }
            self.seek_in_table(run, tables - 1, from)?;
        }
        self.step_back(run)
    }

    /// Goes to the newest version of a key, if the run has one. `hash` is that for Bloom filters.
    pub(super) fn find(&mut self, run: &Tables, key: &[u8], hash: u64) -> Result<bool> {
        let edge = Edge::before(key);
        self.has_entry = false;
        if !self.seek_nearby(edge)? {
            let table_at = run.partition_point(|table| table.last_key() < key);
            match run.get(table_at) {
                Some(table) if table.first_key() <= key && table.may_contain(key, hash)? => {}
                _ => return Ok(false),
            }
            self.seek_in_table(run, table_at, edge)?;
        }
        self.settle(run)?;
        Ok(self.has_entry && self.key() == key)
    }

    #[inline]
    pub(super) fn step(&mut self, run: &Tables) -> Result<()> {
        self.entry_at += 1;
        self.settle(run)
    }

    pub(super) fn step_back(&mut self, run: &Tables) -> Result<()> {
        if self.entry_at == 0 {
            return self.leave_interval(run, End::Last);
        }
        (self.entry_at, self.has_entry) = (self.entry_at - 1, true);
        Ok(())
    }

    /// Gives up the blocks beyond [`IDLE_BLOCK_BYTES_MAX`].
    pub(super) fn rest(&mut self, run: &Tables) {
        let is_large = |block: &mut Block| block.bytes().len() > IDLE_BLOCK_BYTES_MAX;
        if self.block.take_if(is_large).is_some() {
            (self.interval, self.has_entry) = (Interval::default(), false);
        }
        self.partition.take_if(|index| is_large(index) && !run[self.table_at].pins_index());
    }

    #[inline]
    fn entry(&self) -> &Entry {
        &self.interval.entries[self.entry_at]
    }

    /// Goes on to the next interval if the position is at the end of this one.
    #[inline]
    fn settle(&mut self, run: &Tables) -> Result<()> {
        self.has_entry = self.entry_at < self.interval.entries.len();
        if self.has_entry { Ok(()) } else { self.leave_interval(run, End::First) }
    }

    /// Goes to the edge if that lies within the present block.
    fn seek_nearby(&mut self, edge: Edge<'_>) -> Result<bool> {
        let Some(block) = &self.block else { return Ok(false) };
        if edge.follows(&self.block_last_key) {
            return Ok(false);
        }
        let interval = &self.interval;
        let before = interval.entries.partition_point(|entry| edge.follows(interval.key(entry)));
        if 0 < before && before < interval.entries.len() {
            self.entry_at = before;
        } else if before > 0 || edge.follows(well_formed(block.restart_key(0))?) {
            self.seek_in_block(edge)?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Goes to the edge. The position may then be the end of an interval.
    fn seek_in_table(&mut self, run: &Tables, table_at: usize, edge: Edge<'_>) -> Result<()> {
        self.enter_partition(table_at, run[table_at].partition_at(edge)?);
        // Reads in the order of keys mostly need one of the next blocks.
        let passed = self.block.is_some() && edge.follows(&self.block_last_key);
        let known = passed.then_some(self.block_at + 1);
        let partition = self.partition(run)?;
        let before = match known {
            Some(known) => partition.children_on(known, edge),
            None => partition.children_before(edge),
        };
        let block_at = well_formed(before)?.min(partition.restarts() - 1);
        self.enter_block(run, block_at)?;
        self.seek_in_block(edge)
    }

    fn seek_in_block(&mut self, edge: Edge<'_>) -> Result<()> {
        let restarts = well_formed(self.block().restarts_before(edge))?;
        self.enter_interval(restarts.saturating_sub(1))?;
        let interval = &self.interval;
        self.entry_at = interval.entries.partition_point(|entry| edge.follows(interval.key(entry)));
        Ok(())
    }

    /// Goes to this end of the neighbouring interval, if the run has one.
    fn leave_interval(&mut self, run: &Tables, end: End) -> Result<()> {
        self.has_entry = false;
        let restart_at = match end.neighbour(self.restart_at, self.block().restarts()) {
            Some(restart_at) => restart_at,
            None if self.leave_block(run, end)? => end.of(self.block().restarts()),
            None => return Ok(()),
        };
        self.enter_interval(restart_at)?;
        (self.entry_at, self.has_entry) = (end.of(self.interval.entries.len()), true);
        Ok(())
    }

    /// Loads the neighbouring block. Returns whether the run has one.
    fn leave_block(&mut self, run: &Tables, end: End) -> Result<bool> {
        let blocks = self.partition(run)?.restarts();
        if let Some(block_at) = end.neighbour(self.block_at, blocks) {
            return self.enter_block(run, block_at).map(|()| true);
        }
        if let Some(at) = end.neighbour(self.partition_at, run[self.table_at].partitions()?) {
            self.enter_partition(self.table_at, at);
        } else if let Some(table_at) = end.neighbour(self.table_at, run.len()) {
            self.enter_partition(table_at, end.of(run[table_at].partitions()?));
        } else {
            return Ok(false);
        }
        let block_at = end.of(self.partition(run)?.restarts());
        self.enter_block(run, block_at).map(|()| true)
    }

    fn enter_partition(&mut self, table_at: usize, partition_at: usize) {
        if (table_at, partition_at) != (self.table_at, self.partition_at) {
            (self.table_at, self.partition_at) = (table_at, partition_at);
            (self.partition, self.block) = (None, None);
        }
    }

    fn partition(&mut self, run: &Tables) -> Result<&Block> {
        Ok(match &mut self.partition {
            Some(partition) => partition,
            missing => missing.insert(run[self.table_at].partition(self.partition_at)?),
        })
    }

    /// The partition must be loaded, and the caller must enter an interval next.
    fn enter_block(&mut self, run: &Tables, block_at: usize) -> Result<()> {
        if self.block.is_none() || block_at != self.block_at {
            let partition = self.partition.as_ref().expect("the caller has searched it");
            let (handle, last_key) = well_formed(partition.child(block_at))?;
            self.block = Some(run[self.table_at].data_block(handle)?);
            self.block_at = block_at;
            last_key.clone_into(&mut self.block_last_key);
            self.interval.entries.clear();
        }
        Ok(())
    }

    fn enter_interval(&mut self, restart_at: usize) -> Result<()> {
        if restart_at != self.restart_at || self.interval.entries.is_empty() {
            let block = self.block.as_ref().expect("an interval lies in a block");
            well_formed(block.decode(restart_at, &mut self.interval))?;
            self.restart_at = restart_at;
        }
        Ok(())
    }

    fn block(&self) -> &Block {
        self.block.as_ref().expect("a cursor with a position has a block")
    }
}

#[cfg(test)]
impl RunCursor {
    pub(super) fn block_bytes(&self) -> usize {
        self.block.as_ref().map_or(0, |block| block.bytes().len())
    }
}
