//! The storage engine: a log-structured merge tree. Writes gather in a memtable, are flushed as
//! sorted tables, and the tables are merged in the background.
//!
//! BigTable, Cassandra, RocksDB (CockroachDB, TiKV) and fjall use the same structure. The tables
//! are fjall's (`lsm-tree`); the memtable and the cursors that read both are our own.
//! There is no journal: Quorate's log already
//! holds everything that is not flushed, and fjall refuses to open a journal that a power loss
//! tore.
//!
//! Invariants: a snapshot sees whole batches and never changes. After a crash, the engine holds a
//! prefix of the batches, which includes everything up to the last `flush`. Memory is bounded by
//! the cache and the write buffers, not by the number of keys.
//!
//! Not here: the meaning of keys (`store`), when to flush (`replica`).

mod backpressure;
mod block_cache;
mod checks;
mod cursor;
mod edge;
mod idle_cleanup;
mod manifest;
mod memtable;
mod merges;
mod record_cache;
mod room;
mod run_cursor;
mod snapshot;
mod table_block;
mod table_files;
mod table_reader;
mod table_set;
mod value_files;
mod value_repair;

pub use table_files::readable_pairs;
pub(crate) use value_repair::ValueSource;

use crate::storage::damage::DamageLog;
use crate::storage::private_files::{close_to_others, create_directory};
use crate::storage::write_behind;
use backpressure::ExtraFlusher;
use block_cache::BlockCache;
use bytes::Bytes;
use clocks::GroupId;
use idle_cleanup::{IdleCleanup, ReadCounts};
use lsm_tree::config::RestartIntervalPolicy;
use lsm_tree::{AbstractTree, AnyTree, Cache, DescriptorTable, SequenceNumberCounter};
use memtable::{Change, Memtable};
use merges::Reclaimed;
use record_cache::RecordCache;
use room::{Failure, RoomCheck, Unfinished};
use snapshot::LsmSnapshot;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use store::{
    Checkpoint, Checkpoints, Defragmented, Engine, EngineError, EngineMemory, EngineSnapshot,
    Flushed, Gaps, Shortage, WriteBatch,
};
use table_set::{Replaced, TableSet};
use value_files::{ValueFiles, ValueFlush};

/// Resource limits of the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EngineLimits {
    /// Size of the caches for blocks of tables and for single records.
    pub cache_bytes: u64,
    /// Size at which a write buffer is sealed and flushed as a table.
    pub buffer_bytes: u64,
    /// Most sealed bytes that wait to be flushed. Beyond it, writers flush them themselves.
    pub sealed_bytes: u64,
    /// Most unmerged tables. Beyond it, writers wait for the merge.
    pub unmerged_tables: usize,
    /// Fewer bytes of long values than this lie in the tables, not in a file of their own.
    pub value_file_bytes: u64,
    /// Most open files.
    pub open_files: usize,
    /// Shortest interval between two merges that free the space of deleted data.
    pub reclaim_interval: Duration,
    /// Disk space that merges leave free. Those that free space may use most of it.
    pub reserve_bytes: u64,
}

impl Default for EngineLimits {
    fn default() -> EngineLimits {
        EngineLimits {
            cache_bytes: 128 << 20,
            buffer_bytes: 32 << 20,
            sealed_bytes: 128 << 20,
            unmerged_tables: 48,
            value_file_bytes: 1 << 20,
            open_files: 512,
            reclaim_interval: Duration::from_secs(5),
            reserve_bytes: 256 << 20,
        }
    }
}

/// The tree's directory of tables.
const TABLES: &str = "tables";

/// The cache of records gets one part in so many of `cache_bytes`, and blocks get the rest.
const RECORD_CACHE_PART: u64 = 4;
/// The same for the blocks that the library reads by itself, as when it looks for unused values.
const TREE_CACHE_PART: u64 = 32;

/// Within a block, every so many keys is whole, and a look reads on from there. Against the tree's
/// 16, a look takes 13 % fewer instructions, and rows of 125 bytes take 4 % more space.
const RESTART_INTERVAL: u8 = 4;

/// While there is no room on the disk, the engine looks again after this time.
const ROOM_INTERVAL: Duration = Duration::from_secs(1);
/// What a flush needs besides the changes themselves.
const FLUSH_MARGIN: u64 = 1 << 20;

/// While damage prevents merges, writes go on up to so many unmerged tables. The tree's list of
/// tables has room for 255.
const UNMERGED_BESIDE_DAMAGE: usize = 200;
/// After so long, a merge that damage has prevented is tried again.
const DAMAGE_INTERVAL: Duration = Duration::from_secs(30);

/// How long tables may outlive the last snapshot that needed them.
const RELEASE_INTERVAL: Duration = Duration::from_secs(1);

/// The engine of one directory, and its threads.
pub struct LsmEngine {
    shared: Arc<Shared>,
    background: Option<JoinHandle<()>>,
    extra_flusher: Option<ExtraFlusher>,
    /// Ranges of tombstones that scans hop over.
    gaps: Gaps,
}

struct Shared {
    /// Holds only tables; the tree's own memtable stays empty.
    tree: AnyTree,
    values: ValueFiles,
    blocks: Arc<BlockCache>,
    records: RecordCache,
    reads: ReadCounts,
    damage: Arc<DamageLog>,
    /// Set if a read has failed in a table that is not known yet: a key near the place.
    suspect: Mutex<Option<Bytes>>,
    limits: EngineLimits,
    /// Numbers the tables, with all changes in them, and the tree's versions.
    sequence: SequenceNumberCounter,
    /// Deletions since their space was last freed.
    deletions: AtomicU64,
    checkpoints: Checkpoints,
    unfinished: Mutex<Unfinished>,
    /// Locked while the memtable is changed. Runs are built and merged outside it.
    writer: Mutex<()>,
    /// Locked by the writer that merges runs of the memtable.
    run_merger: Mutex<()>,
    snapshots: Mutex<Snapshots>,
    replaced: Mutex<Vec<Replaced>>,
    chores: Mutex<Chores>,
    chore_done: Condvar,
    chore_wanted: Condvar,
}

/// Invariant: each change is in the memtable, or in a table with a lower number than the next one
/// gets. It may briefly be in both, with the same value.
struct Snapshots {
    memtable: Arc<Memtable>,
    tables: Arc<TableSet>,
    /// Number of open snapshots for each mark. A snapshot sees the tables with numbers below its
    /// mark.
    open: BTreeMap<u64, usize>,
}

#[derive(Default)]
struct Chores {
    wanted: bool,
    /// Whether to merge all tables into one run without deleted data.
    reclaim: bool,
    /// Whether the next merges take all tables to the last level. They end when a flush is due.
    sinks: bool,
    reclaimed_at: Option<Instant>,
    /// How long the engine then rests, at least.
    reclaim_pause: Duration,
    /// When there was no room for a flush or merge that is still to be done.
    without_room: Option<Instant>,
    /// When damage has prevented a merge that is still to be done.
    met_damage: Option<Instant>,
    /// While tables are merged: the bytes of table files that were not in use before that.
    unused_before_merge: Option<u64>,
    /// At the last merge that freed space, all deleted data was in tables below this number.
    deleted_below: u64,
    /// The mark of a snapshot for which that merge had to keep deleted data.
    kept_for: Option<u64>,
    stopping: bool,
    failure: Option<EngineError>,
    /// Callers that wait for a full merge.
    defragmented: Vec<Defragmented>,
}

impl LsmEngine {
    /// Opens the engine in `directory`, or creates it. The caller must hold the lock of the data
    /// directory.
    pub fn open(directory: &Path, limits: EngineLimits) -> Result<LsmEngine, EngineError> {
        LsmEngine::open_reporting(directory, limits, Arc::default())
    }

    /// As [`LsmEngine::open`]. The engine lists damage in its files in `damage`.
    pub(crate) fn open_reporting(
        directory: &Path,
        limits: EngineLimits,
        damage: Arc<DamageLog>,
    ) -> Result<LsmEngine, EngineError> {
        // Create the directory here: the tree would use the permissions of the umask.
        create_directory(directory).and_then(|()| close_to_others(directory)).map_err(|error| {
            EngineError(format!("cannot make {}: {error}", directory.display()))
        })?;
        checks::before_opening(directory, &damage)?;
        // The tree starts counting at 0, which means "before everything" here.
        let sequence = SequenceNumberCounter::new(1);
        let visible = SequenceNumberCounter::default();
        let record_bytes = limits.cache_bytes / RECORD_CACHE_PART;
        let tree_bytes = limits.cache_bytes / TREE_CACHE_PART;
        let blocks = Arc::new(BlockCache::new(limits.cache_bytes - record_bytes - tree_bytes));
        let tree = lsm_tree::Config::new(directory, sequence.clone(), visible)
            .use_cache(Arc::new(Cache::with_capacity_bytes(tree_bytes)))
            .data_block_restart_interval_policy(RestartIntervalPolicy::all(RESTART_INTERVAL))
            .use_descriptor_table(Some(Arc::new(DescriptorTable::new(limits.open_files))))
            .with_compaction_filter_factory(Some(Arc::new(RoomCheck::of(directory, &limits))))
            .open()
            .map_err(|error| checks::failed_to_open(directory, error, &damage))?;
        sequence.fetch_max(tree.get_highest_persisted_seqno().map_or(1, |highest| highest + 1));
        let values = ValueFiles::open(directory, &tree, Arc::clone(&damage))?;
        let tables = TableSet::of(&tree, &blocks, &[]);
        let snapshots = Snapshots { memtable: Arc::default(), tables, open: BTreeMap::new() };
        let shared = Arc::new(Shared {
            tree,
            values,
            blocks,
            records: RecordCache::new(record_bytes),
            reads: ReadCounts::default(),
            damage,
            suspect: Mutex::default(),
            limits,
            sequence,
            deletions: AtomicU64::new(1),
            checkpoints: Checkpoints::default(),
            unfinished: Mutex::default(),
            writer: Mutex::default(),
            run_merger: Mutex::default(),
            snapshots: Mutex::new(snapshots),
            replaced: Mutex::default(),
            chores: Mutex::default(),
            chore_done: Condvar::new(),
            chore_wanted: Condvar::new(),
        });
        let extra_flusher = Some(ExtraFlusher::start(&shared)?);
        let background = Some(shared.spawn("engine", Shared::run_chores)?);
        Ok(LsmEngine { shared, background, extra_flusher, gaps: Gaps::default() })
    }
}

impl Drop for LsmEngine {
    fn drop(&mut self) {
        lock(&self.shared.chores).stopping = true;
        self.shared.chore_wanted.notify_all();
        if let Some(extra_flusher) = self.extra_flusher.take() {
            extra_flusher.end();
        }
        if let Some(background) = self.background.take() {
            // The panic hook reported it already.
            let _ = background.join();
        }
    }
}

impl Engine for LsmEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let shared = &*self.shared;
        shared.wait_for_room(&batch)?;
        self.gaps.write(batch, |batch| {
            let changes = last_changes(batch.changes);
            let deletions = changes.iter().filter(|(_, value)| value.is_none()).count();
            shared.deletions.fetch_add(deletions as u64, Ordering::Relaxed);
            let runs = shared.memtable().prepare(&changes);
            let is_full = shared.change_memtable(|memtable| {
                memtable.add(runs);
                let is_full =
                    memtable.bytes() - memtable.sealed_bytes() >= shared.limits.buffer_bytes;
                if is_full {
                    memtable.seal();
                }
                is_full
            });
            if is_full {
                shared.want_chores();
                self.extra_flusher.iter().for_each(ExtraFlusher::on_sealed);
            }
            Ok(())
        })?;
        shared.merge_runs();
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        self.gaps.snapshot(|| LsmSnapshot::open(&self.shared))
    }

    fn flush(&self) -> Result<(), EngineError> {
        match self.flush_if_room()? {
            Flushed::Yes => Ok(()),
            Flushed::NoRoom => Err(EngineError("no space left on the disk".to_owned())),
        }
    }

    fn flush_if_room(&self) -> Result<Flushed, EngineError> {
        let shared = &*self.shared;
        shared.check()?;
        shared.change_memtable(Memtable::seal);
        let flushed = shared.written_behind(|| shared.flush_sealed());
        shared.want_chores();
        match flushed {
            Ok(()) => Ok(Flushed::Yes),
            Err(Failure::NoRoom) => Ok(Flushed::NoRoom),
            Err(Failure::Engine(error)) => Err(error),
        }
    }

    fn can_flush(&self, more: u64) -> bool {
        let shared = &*self.shared;
        let needed = shared.memtable().bytes() + 2 * more + FLUSH_MARGIN;
        // If the disk cannot be asked, it tells so on the next write.
        shared.free_bytes().unwrap_or(u64::MAX) >= needed
    }

    fn checkpoint_by(&self, group: GroupId, checkpoint: Checkpoint) {
        self.shared.checkpoints.set(group, checkpoint);
    }

    fn memory(&self) -> EngineMemory {
        let Shared { tree, blocks, records, .. } = &*self.shared;
        let cache_bytes =
            tree.tree_config().cache.size() + blocks.current().size() + records.bytes();
        EngineMemory { cache_bytes, buffer_bytes: self.shared.memtable().bytes() }
    }

    fn disk_bytes(&self) -> u64 {
        let shared = &*self.shared;
        shared.tables().bytes + shared.values.bytes() + shared.memtable().bytes()
    }

    fn room_before(&self, shortage: Shortage) -> u64 {
        let shared = &*self.shared;
        // If the disk cannot be asked, it tells so on the next write.
        let free = shared.free_bytes().unwrap_or(u64::MAX);
        let taken = shared.memtable().bytes() + shortage.begins_below(shared.limits.reserve_bytes);
        free.saturating_add(shared.borrowed_bytes(free)).saturating_sub(taken)
    }

    fn reclaim(&self) {
        let shared = &*self.shared;
        let mut chores = lock(&shared.chores);
        let pause = shared.limits.reclaim_interval.max(chores.reclaim_pause);
        let recently = chores.reclaimed_at.is_some_and(|at| at.elapsed() < pause);
        let has_ended = |mark| !lock(&shared.snapshots).open.contains_key(&mark);
        let may_gain =
            shared.deletions.load(Ordering::Relaxed) > 0 || chores.kept_for.is_some_and(has_ended);
        if !recently && may_gain {
            (chores.wanted, chores.reclaim) = (true, true);
            shared.chore_wanted.notify_one();
        }
    }

    fn defragment(&self, done: Defragmented) {
        let mut chores = lock(&self.shared.chores);
        chores.defragmented.push(done);
        chores.wanted = true;
        self.shared.chore_wanted.notify_one();
    }
}

impl Shared {
    fn spawn(
        self: &Arc<Shared>,
        name: &str,
        work: impl FnOnce(&Shared) + Send + 'static,
    ) -> Result<JoinHandle<()>, EngineError> {
        let shared = Arc::clone(self);
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn(move || {
            let _guard = ChoresGuard { shared: &shared };
            work(&shared);
        });
        thread.map_err(|error| EngineError(format!("cannot start a thread: {error}")))
    }

    fn fail(&self, error: EngineError) {
        tracing::error!("the storage engine stops taking writes: {error}");
        lock(&self.chores).failure = Some(error);
        self.chore_done.notify_all();
    }

    fn memtable(&self) -> Arc<Memtable> {
        Arc::clone(&lock(&self.snapshots).memtable)
    }

    fn change_memtable<T>(&self, change: impl FnOnce(&mut Memtable) -> T) -> T {
        let writing = lock(&self.writer);
        let mut memtable = Memtable::clone(&self.memtable());
        let result = change(&mut memtable);
        let replaced = std::mem::replace(&mut lock(&self.snapshots).memtable, Arc::new(memtable));
        drop(writing);
        drop(replaced);
        result
    }

    /// Merges the newest runs of the memtable. While another writer does, a later one catches up.
    fn merge_runs(&self) {
        let _merging = match self.run_merger.try_lock() {
            Ok(merging) => merging,
            Err(_) if self.memtable().is_crowded() => lock(&self.run_merger),
            Err(_) => return,
        };
        if let Some(merged) = self.memtable().merge_newest() {
            self.change_memtable(|memtable| memtable.install(merged));
        }
    }

    /// Writes the sealed changes as a table, and makes it and the list of tables durable.
    fn flush_sealed(&self) -> Result<(), Failure> {
        let flushing = self.tree.get_flush_lock();
        let sealed = self.memtable().sealed();
        if !sealed.is_empty() {
            if self.tree.l0_run_count() >= UNMERGED_BESIDE_DAMAGE {
                let sentence = "too many tables wait for a merge that a corrupt file prevents";
                return Err(EngineError(sentence.to_owned()).into());
            }
            let free = self.free_bytes()?;
            // What was deleted since needs no room, and is often most of it on a full disk.
            if free < sealed.bytes() && free < sealed.table_bytes() {
                return Err(Failure::NoRoom);
            }
            self.checkpoints.run()?;
            self.write_table(sealed.newest().map(Ok), sealed.long_bytes())?;
            self.records.replace(sealed.changes(), sealed.flushes() + 1);
            self.change_memtable(|memtable| memtable.remove(&sealed));
        }
        drop(flushing);
        Ok(())
    }

    /// Makes changes durable, with about so many bytes of long values. They must be in the order of
    /// their keys, and the caller must hold the flush lock.
    fn write_table(
        &self,
        changes: impl Iterator<Item = lsm_tree::Result<Change>>,
        long_bytes: u64,
    ) -> Result<(), Failure> {
        let file = (self.sequence.next(), long_bytes >= self.limits.value_file_bytes);
        let flush = RefCell::new(ValueFlush::new(self, file));
        let written = self.making_tables(|| {
            let entries = changes.map(|change| flush.borrow_mut().entry(change?));
            let records = std::iter::once_with(|| flush.borrow_mut().records()).flatten();
            let tables = self.tree.flush_to_tables(entries.chain(records))?;
            let Some((tables, blobs)) = tables else { return Ok(Vec::new()) };
            let (blobs, needed) = (blobs.as_deref(), self.oldest_needed());
            self.tree.register_tables(&tables, blobs, None, &[], needed)?;
            Ok(tables.iter().map(|table| table.id()).collect())
        });
        let flush = flush.into_inner();
        if written.is_err() {
            flush.abandon();
            return written;
        }
        self.publish_tables();
        // Snapshots from now on have a later mark.
        flush.publish(self.sequence.next());
        Ok(())
    }

    /// The mark of the oldest open snapshot, or of the next one if none is open.
    fn oldest_mark(&self) -> u64 {
        let snapshots = lock(&self.snapshots);
        let oldest = snapshots.open.first_key_value().map(|(mark, _)| *mark);
        oldest.unwrap_or(self.sequence.get())
    }

    /// Of the changes below this number, snapshots see only the newest one of each key.
    fn oldest_needed(&self) -> u64 {
        self.oldest_mark().saturating_sub(1)
    }

    fn check(&self) -> Result<(), EngineError> {
        lock(&self.chores).failure.clone().map_or(Ok(()), Err)
    }

    fn written_behind<T>(&self, work: impl FnOnce() -> T) -> T {
        write_behind::written_behind(&self.tree.tree_config().path.join(TABLES), work)
    }

    fn want_chores(&self) {
        lock(&self.chores).wanted = true;
        self.chore_wanted.notify_one();
    }

    fn run_chores(&self) {
        let mut cleanup = IdleCleanup::since(Instant::now(), self);
        loop {
            cleanup.check(Instant::now(), self);
            let mut chores = lock(&self.chores);
            if !chores.wanted && !chores.stopping {
                let waited = self.chore_wanted.wait_timeout(chores, RELEASE_INTERVAL);
                chores = waited.unwrap_or_else(PoisonError::into_inner).0;
            }
            if chores.stopping {
                return;
            }
            let again = chores.without_room.is_some_and(|since| since.elapsed() >= ROOM_INTERVAL);
            let wanted = std::mem::take(&mut chores.wanted) || again;
            let defragmented = std::mem::take(&mut chores.defragmented);
            let reclaim = std::mem::take(&mut chores.reclaim) || !defragmented.is_empty();
            drop(chores);
            let result = if wanted { self.merge_tables(reclaim) } else { Ok(Reclaimed::Yes) };
            let result = result.and_then(|reclaimed| {
                self.release_merged()?;
                defragmented.into_iter().for_each(|done| done(reclaimed.sentence()));
                Ok(())
            });
            if let Err(error) = result {
                self.fail(error);
            }
            // Under the lock, so that no writer is between its look and its wait.
            let _chores = lock(&self.chores);
            self.chore_done.notify_all();
        }
    }
}

/// Fails the engine if one of its threads panics, so that writers do not wait for it.
struct ChoresGuard<'a> {
    shared: &'a Shared,
}

impl Drop for ChoresGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let sentence = "its background thread broke an invariant (see the message above)";
            lock(&self.shared.chores).failure = Some(EngineError(sentence.to_owned()));
            self.shared.chore_done.notify_all();
        }
    }
}

/// Sorts the changes by key and keeps only the last one of each key.
fn last_changes(mut changes: Vec<Change>) -> Vec<Change> {
    if changes.is_sorted_by(|left, right| left.0 < right.0) {
        return changes;
    }
    // The sort is stable: the changes of one key keep their order.
    changes.sort_by(|left, right| left.0.cmp(&right.0));
    let mut last: Vec<Change> = Vec::with_capacity(changes.len());
    for change in changes {
        match last.last_mut() {
            Some(previous) if previous.0 == change.0 => *previous = change,
            _ => last.push(change),
        }
    }
    last
}

/// The usual size of a table's block; a long value makes a block larger.
const BLOCK_BYTES: usize = 4096;

/// Copies a value that is a small part of a larger buffer, which it would otherwise keep in memory.
fn detached(value: Bytes, whole_bytes: usize) -> Bytes {
    if is_small_part(value.len(), whole_bytes) { Bytes::copy_from_slice(&value) } else { value }
}

fn is_small_part(bytes: usize, whole_bytes: usize) -> bool {
    bytes < whole_bytes / 4
}

fn failed(error: lsm_tree::Error) -> EngineError {
    checks::as_damage(&error).unwrap_or_else(|| EngineError(checks::in_words(&error)))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
