//! Table set: the tree's tables at one moment, which snapshots read without the tree's lock.
//!
//! The tree holds that lock while it syncs its list of tables and deletes merged ones. On a busy
//! disk this takes seconds, and every service would wait.
//!
//! Invariants: a flushed table is in the current set before its changes leave the memtable. A
//! replaced set ends on the background thread, so no reader deletes files.

use super::block_cache::BlockCache;
use super::run_cursor::Tables;
use super::table_reader::TableReader;
use super::{Shared, lock};
use lsm_tree::file_accessor::FileAccessor;
use lsm_tree::{AbstractTree, AnyTree, Table};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) struct TableSet {
    /// Newest first.
    pub(super) runs: Vec<Box<Tables>>,
    /// Runs that wait for a merge.
    pub(super) unmerged: usize,
    pub(super) bytes: u64,
}

/// A set that is no longer current, and the mark from which snapshots have a later one.
pub(super) type Replaced = (Arc<TableSet>, u64);

impl TableSet {
    /// The tree's present tables. Those that are also in `before` keep their readers.
    pub(super) fn of(
        tree: &AnyTree,
        blocks: &Arc<BlockCache>,
        before: &[Box<Tables>],
    ) -> Arc<TableSet> {
        let version = tree.current_version();
        let unmerged = version.level(0).map_or(0, |level| level.run_count());
        let bytes = version.iter_levels().map(|level| level.size()).sum();
        let known: BTreeMap<_, _> = before.iter().flatten().map(|one| (one.id(), one)).collect();
        let files = tree.tree_config().descriptor_table.clone();
        let files = FileAccessor::DescriptorTable(files.expect("the engine limits its open files"));
        let reader = |table: &Table| match known.get(&table.id()) {
            Some(reader) => Arc::clone(reader),
            None => {
                let id = (tree.id(), table.id()).into();
                Arc::new(TableReader::new(table.clone(), id, files.clone(), Arc::clone(blocks)))
            }
        };
        let runs = version.iter_levels().flat_map(|level| level.iter());
        let runs = runs.map(|run| run.iter().map(reader).collect()).collect();
        Arc::new(TableSet { runs, unmerged, bytes })
    }
}

impl Shared {
    pub(super) fn tables(&self) -> Arc<TableSet> {
        Arc::clone(&lock(&self.snapshots).tables)
    }

    /// Must follow each change of the tree's tables.
    pub(super) fn publish_tables(&self) {
        // Held throughout, so that an older set never replaces a newer one.
        let mut replaced = lock(&self.replaced);
        let tables = TableSet::of(&self.tree, &self.blocks, &self.tables().runs);
        let before = std::mem::replace(&mut lock(&self.snapshots).tables, tables);
        replaced.push((before, self.sequence.get()));
    }

    /// Ends the sets that no snapshot reads. The tree has given up its versions before `mark`.
    pub(super) fn end_table_sets(&self, mark: u64) {
        let is_unused = |(set, since): &mut Replaced| *since <= mark && Arc::strong_count(set) == 1;
        let ended: Vec<Replaced> = lock(&self.replaced).extract_if(.., is_unused).collect();
        drop(ended);
    }
}
