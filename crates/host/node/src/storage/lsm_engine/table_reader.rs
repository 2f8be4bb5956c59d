//! Table reader: loads the blocks of one table, through the caches of blocks and files.
//!
//! The index of a table names its data blocks. It is one block, or is cut into *partitions*, which
//! a top-level block names. Here an index of one block counts as the only partition. The Bloom
//! filter can be partitioned in the same way.
//!
//! Not here: what is in a block (`table_block`), and positions (`run_cursor`).

use super::block_cache::BlockCache;
use super::edge::Edge;
use super::table_block::Block;
use lsm_tree::file_accessor::FileAccessor;
use lsm_tree::table::block::BlockType;
use lsm_tree::table::filter::block::FilterBlock;
use lsm_tree::table::{self, BlockHandle};
use lsm_tree::{CompressionType, Error, GlobalTableId, Result, Table};
use std::sync::{Arc, OnceLock};

pub(super) struct TableReader {
    table: Table,
    id: GlobalTableId,
    files: FileAccessor,
    blocks: Arc<BlockCache>,
    /// The library keeps the same blocks outside its cache, but does not show them.
    top_index: OnceLock<Block>,
    top_filter: OnceLock<Block>,
}

/// The error for a block that has the right checksum, but cannot be decoded.
pub(super) fn well_formed<T>(decoded: Option<T>) -> Result<T> {
    decoded.ok_or(Error::InvalidTrailer)
}

impl TableReader {
    pub(super) fn new(
        table: Table,
        id: GlobalTableId,
        files: FileAccessor,
        blocks: Arc<BlockCache>,
    ) -> TableReader {
        let (top_index, top_filter) = Default::default();
        TableReader { table, id, files, blocks, top_index, top_filter }
    }

    pub(super) fn id(&self) -> lsm_tree::TableId {
        self.table.id()
    }

    pub(super) fn first_key(&self) -> &[u8] {
        self.table.metadata.key_range.min()
    }

    pub(super) fn last_key(&self) -> &[u8] {
        self.table.metadata.key_range.max()
    }

    /// What the table adds to the sequence numbers in its blocks.
    pub(super) fn base_sequence(&self) -> u64 {
        self.table.global_seqno()
    }

    /// Whether its index stays in memory for as long as the table exists.
    pub(super) fn pins_index(&self) -> bool {
        self.table.regions.index.is_none() && self.table.pinned_block_index_size() > 0
    }

    /// The number of partitions of the index.
    pub(super) fn partitions(&self) -> Result<usize> {
        Ok(self.partition_list()?.map_or(1, Block::restarts))
    }

    /// The first partition that does not end before the edge, or else the last one.
    pub(super) fn partition_at(&self, edge: Edge<'_>) -> Result<usize> {
        let Some(list) = self.partition_list()? else { return Ok(0) };
        Ok(well_formed(list.children_before(edge))?.min(list.restarts() - 1))
    }

    pub(super) fn partition(&self, number: usize) -> Result<Block> {
        let top = self.table.regions.tli;
        match self.partition_list()? {
            Some(list) => self.cached(well_formed(list.child(number))?.0, BlockType::Index),
            None if self.pins_index() => self.pinned(&self.top_index, top).cloned(),
            None => self.cached(top, BlockType::Index),
        }
    }

    pub(super) fn data_block(&self, handle: BlockHandle) -> Result<Block> {
        self.cached(handle, BlockType::Data).inspect(Block::prefetch)
    }

    /// Asks the Bloom filter about a key with this hash.
    pub(super) fn may_contain(&self, key: &[u8], hash: u64) -> Result<bool> {
        if let Some(filter) = &self.table.pinned_filter_block {
            return filter.maybe_contains_hash(hash);
        }
        let handle = match (self.table.regions.filter_tli, self.table.regions.filter) {
            (Some(top), _) => {
                let list = self.pinned(&self.top_filter, top)?;
                let number = well_formed(list.children_before(Edge::before(key)))?;
                if number == list.restarts() {
                    return Ok(true);
                }
                well_formed(list.child(number))?.0
            }
            (None, Some(whole)) => whole,
            (None, None) => return Ok(true),
        };
        FilterBlock::new(self.load(handle, BlockType::Filter)?).maybe_contains_hash(hash)
    }

    fn partition_list(&self) -> Result<Option<&Block>> {
        let regions = &self.table.regions;
        regions.index.map(|_| self.pinned(&self.top_index, regions.tli)).transpose()
    }

    fn pinned<'a>(&self, place: &'a OnceLock<Block>, handle: BlockHandle) -> Result<&'a Block> {
        if let Some(block) = place.get() {
            return Ok(block);
        }
        let block = self.cached(handle, BlockType::Index)?;
        Ok(place.get_or_init(|| block))
    }

    fn cached(&self, handle: BlockHandle, kind: BlockType) -> Result<Block> {
        well_formed(Block::parse(self.load(handle, kind)?.data.into()))
    }

    fn load(&self, handle: BlockHandle, kind: BlockType) -> Result<table::Block> {
        let TableReader { table, id, files, blocks, .. } = self;
        // The library allocates before it reads. The metadata is a table's last block.
        let end = handle.offset().checked_add(u64::from(handle.size()));
        well_formed(end.filter(|end| *end <= *table.regions.metadata.offset()))?;
        // The library is built without compression.
        let plain = CompressionType::None;
        table::util::load_block(*id, &table.path, files, &blocks.current(), &handle, kind, plain)
    }
}
