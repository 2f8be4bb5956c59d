//! Partitions: numbered rows that exceed a grant, divided by the hash of their keys in one file.
//!
//! An operator then handles one partition after the other in memory, and divides one that is still
//! too large at the next level (Kitsuregawa et al., "Application of Hash to Data Base Machine and
//! Its Architecture", 1983). Merging the results by their numbers restores the input's order.
//!
//! Invariant: the rows of a partition are read in the order in which they were added.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use mutants::{Bug, Threshold, planted};
use sql_transactions::spill::{BlockFile, SpillError};
use sql_types::value::datum::{Datum, Row};
use sql_types::value::row_encoding::{decode_exact, encode_exact};

use super::KeyHasher;
use crate::context::Context;
use crate::execute::Cursor;
use crate::outcome::Result;

/// Each partition keeps a block in memory. A longer row has a block of its own.
const BLOCK_BYTES: usize = 8 << 10;
/// Partitions of one level. Within these bounds, their blocks take a quarter of `work_mem`.
const PARTITIONS_MIN: usize = 4;
const PARTITIONS_MAX: usize = 64;
/// Keys that still share a partition after so many levels probably share their hash.
const LEVELS: u32 = 4;
/// Each level takes other bits of the hash. A key table takes the lowest.
const BITS_PER_LEVEL: u32 = PARTITIONS_MAX.ilog2();
const FIRST_BIT: u32 = u64::BITS - LEVELS * BITS_PER_LEVEL;

/// How rows are divided. Equal keys have the same partition in all files of a level.
#[derive(Clone)]
pub(in crate::execute) struct Level {
    hasher: KeyHasher,
    depth: u32,
    partitions: usize,
}

/// While rows are added.
pub(in crate::execute) struct Partitions {
    level: Level,
    stored: Stored,
    /// The rows of each partition that are not written yet.
    last_blocks: Vec<Vec<u8>>,
    /// Room for one encoded row.
    record: Vec<u8>,
}

/// While rows are read.
pub(in crate::execute) struct Partitioned {
    pub(in crate::execute) level: Level,
    stored: Arc<Stored>,
}

struct Stored {
    /// `None` before the first block.
    file: Option<BlockFile>,
    /// Of each partition.
    blocks: Vec<Vec<Block>>,
}

struct Block {
    place: usize,
    /// The number of its first row.
    first: u64,
}

impl Level {
    /// `None` if hashing is switched off.
    pub(in crate::execute) fn first(context: &Context) -> Option<Self> {
        let fitting = context.work_memory() / (4 * 2 * BLOCK_BYTES);
        let partitions = Threshold::MergedRuns.of(fitting.clamp(PARTITIONS_MIN, PARTITIONS_MAX));
        let hasher = KeyHasher::of(context);
        hasher.0.is_some().then_some(Self { hasher, depth: 0, partitions: partitions.max(2) })
    }

    /// `None` after the last one.
    pub(in crate::execute) fn next(&self) -> Option<Self> {
        (self.depth + 1 < LEVELS).then(|| Self { depth: self.depth + 1, ..self.clone() })
    }

    pub(in crate::execute) fn partitions(&self) -> usize {
        self.partitions
    }

    fn partition_of(&self, key: &[Datum]) -> usize {
        let bits = self.hasher.hash(key) >> (FIRST_BIT + self.depth * BITS_PER_LEVEL);
        (bits as usize % PARTITIONS_MAX) * self.partitions / PARTITIONS_MAX
    }
}

impl Partitions {
    pub(in crate::execute) fn new(level: Level) -> Self {
        let blocks = std::iter::repeat_with(Vec::new).take(level.partitions).collect();
        let last_blocks = vec![Vec::new(); level.partitions];
        Self { level, stored: Stored { file: None, blocks }, last_blocks, record: Vec::new() }
    }

    pub(in crate::execute) fn is_empty(&self) -> bool {
        self.stored.file.is_none() && self.last_blocks.iter().all(Vec::is_empty)
    }

    /// Adds a row to the partition of a key. The key is not stored.
    pub(in crate::execute) fn push(
        &mut self,
        key: &[Datum],
        number: u64,
        row: &[Datum],
        context: &mut Context,
    ) -> Result<()> {
        self.push_to(self.level.partition_of(key), number, row, context)
    }

    pub(in crate::execute) fn push_to(
        &mut self,
        partition: usize,
        number: u64,
        row: &[Datum],
        context: &mut Context,
    ) -> Result<()> {
        context.charge(1)?;
        context.work.reserve_for(row, 2)?;
        self.record.clear();
        self.record.extend_from_slice(&number.to_be_bytes());
        encode_exact(row, &mut self.record);
        let bytes = self.last_blocks[partition].len() + self.record.len();
        if Threshold::SpillBlockBytes.is_exceeded(bytes, BLOCK_BYTES) {
            self.stored.write(partition, &mut self.last_blocks[partition], context)?;
        }
        if self.record.len() > BLOCK_BYTES {
            return self.stored.write(partition, &mut std::mem::take(&mut self.record), context);
        }
        self.last_blocks[partition].extend_from_slice(&self.record);
        Ok(())
    }

    pub(in crate::execute) fn finish(mut self, context: &Context) -> Result<Partitioned> {
        if planted(Bug::PartitionCutShort) {
            self.last_blocks.pop();
        }
        for (partition, mut block) in self.last_blocks.into_iter().enumerate() {
            self.stored.write(partition, &mut block, context)?;
        }
        Ok(Partitioned { level: self.level, stored: Arc::new(self.stored) })
    }
}

impl Stored {
    /// Leaves `block` empty.
    fn write(&mut self, partition: usize, block: &mut Vec<u8>, context: &Context) -> Result<()> {
        let Some(first) = first_number(block) else { return Ok(()) };
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(BlockFile::create(&context.temp_space()?)?),
        };
        self.blocks[partition].push(Block { place: file.append(block)?, first });
        Ok(())
    }
}

fn first_number(block: &[u8]) -> Option<u64> {
    block.first_chunk().copied().map(u64::from_be_bytes)
}

impl Partitioned {
    pub(in crate::execute) fn rows(&self, partition: usize) -> PartitionRows {
        PartitionRows { stored: self.stored.clone(), partition, next_block: 0, rest: Bytes::new() }
    }

    /// Whether more than one partition has rows. Otherwise another level would not help either.
    pub(in crate::execute) fn is_divided(&self) -> bool {
        self.stored.blocks.iter().filter(|blocks| !blocks.is_empty()).count() > 1
    }

    /// All rows by their numbers. These ascend within each partition, and no two share one.
    pub(in crate::execute) fn merged(&self) -> Merged {
        let partitions = Vec::from_iter((0..self.level.partitions).map(|one| self.rows(one)));
        let head = |rows: &PartitionRows| Some(Reverse((rows.next_number()?, rows.partition)));
        Merged { heads: partitions.iter().filter_map(head).collect(), partitions }
    }
}

/// Reads one partition.
pub(in crate::execute) struct PartitionRows {
    stored: Arc<Stored>,
    partition: usize,
    next_block: usize,
    /// Of the last block that was read.
    rest: Bytes,
}

impl PartitionRows {
    /// `None` at the end.
    pub(in crate::execute) fn next_number(&self) -> Option<u64> {
        let next_block = || self.stored.blocks[self.partition].get(self.next_block);
        first_number(&self.rest).or_else(|| Some(next_block()?.first))
    }

    pub(in crate::execute) fn next_numbered(
        &mut self,
        context: &mut Context,
    ) -> Result<Option<(u64, Row)>> {
        if self.rest.is_empty() {
            let block = self.stored.blocks[self.partition].get(self.next_block);
            let Some((file, block)) = self.stored.file.as_ref().zip(block) else { return Ok(None) };
            self.rest = file.read(block.place)?;
            self.next_block += 1;
        }
        context.charge(1)?;
        let number = self.rest.try_get_u64().map_err(|_| SpillError::damaged())?;
        let mut rest = &self.rest[..];
        let row = decode_exact(&mut rest)?;
        // An empty slice lets go of the block.
        self.rest = self.rest.slice_ref(rest);
        Ok(Some((number, row)))
    }
}

impl Cursor for PartitionRows {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        Ok(self.next_numbered(context)?.map(|(_, row)| row))
    }
}

/// Reads all partitions.
pub(in crate::execute) struct Merged {
    partitions: Vec<PartitionRows>,
    /// The next number of each partition that has rows left.
    heads: BinaryHeap<Reverse<(u64, usize)>>,
}

impl Merged {
    pub(in crate::execute) fn next_numbered(
        &mut self,
        context: &mut Context,
    ) -> Result<Option<(u64, Row)>> {
        let Some(Reverse((_, partition))) = self.heads.pop() else { return Ok(None) };
        let rows = &mut self.partitions[partition];
        let row = rows.next_numbered(context)?;
        self.heads.extend(rows.next_number().map(|number| Reverse((number, partition))));
        Ok(row)
    }

    /// Adds the rows that are left to one partition of the level above.
    pub(in crate::execute) fn move_to(
        mut self,
        above: &mut Partitions,
        partition: usize,
        context: &mut Context,
    ) -> Result<()> {
        while let Some((number, row)) = self.next_numbered(context)? {
            above.push_to(partition, number, &row, context)?;
        }
        Ok(())
    }
}
