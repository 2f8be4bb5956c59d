//! Table set: the tree's tables at one moment, which snapshots read without the tree's lock.
//!
//! The tree holds that lock while it syncs its list of tables and deletes merged ones. On a busy
//! disk this takes seconds, and every service would wait.
//!
//! Invariants: a flushed table is in the current set before its changes leave the memtable. A
//! replaced set ends on the background thread, so no reader deletes files.

use super::{Shared, lock};
use lsm_tree::table::filter::standard_bloom::Builder as Filter;
use lsm_tree::{AbstractTree, AnyTree, BoxedIterator, Slice, Tree};
use std::ops::Bound;
use std::sync::Arc;

type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);
type Get = dyn Fn(&[u8], u64) -> lsm_tree::Result<Option<Slice>> + Send + Sync;
type Range = dyn Fn(Bounds<'_>, u64) -> BoxedIterator<'static> + Send + Sync;

/// It has closures, since the library does not export the types of its versions.
pub(super) struct TableSet {
    get: Box<Get>,
    range: Box<Range>,
    /// Runs that wait for a merge.
    pub(super) unmerged: usize,
    pub(super) bytes: u64,
}

/// A set that is no longer current, and the mark from which snapshots have a later one.
pub(super) type Replaced = (Arc<TableSet>, u64);

impl TableSet {
    pub(super) fn of(tree: &AnyTree) -> Arc<TableSet> {
        let whole = tree.get_version_history_lock().latest_version();
        let version = tree.current_version();
        let unmerged = version.level(0).map_or(0, |level| level.run_count());
        let bytes = version.iter_levels().map(|level| level.size()).sum();
        let get = move |key: &[u8], mark| {
            let (hash, runs) = (Filter::get_hash(key), version.iter_levels());
            let tables = runs.flat_map(|level| level.iter()).filter_map(|run| run.get_for_key(key));
            let mut found = tables.filter_map(|table| table.get(key, mark, hash).transpose());
            let newest = found.next().transpose()?;
            Ok(newest.filter(|newest| !newest.is_tombstone()).map(|newest| newest.value))
        };
        let range = move |bounds: Bounds<'_>, mark| -> BoxedIterator<'static> {
            Box::new(Tree::create_internal_range::<&[u8], _>(whole.clone(), &bounds, mark, None))
        };
        Arc::new(TableSet { get: Box::new(get), range: Box::new(range), unmerged, bytes })
    }

    pub(super) fn get(&self, key: &[u8], mark: u64) -> lsm_tree::Result<Option<Slice>> {
        (self.get)(key, mark)
    }

    pub(super) fn range(&self, bounds: Bounds<'_>, mark: u64) -> BoxedIterator<'static> {
        (self.range)(bounds, mark)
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
        let tables = TableSet::of(&self.tree);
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
