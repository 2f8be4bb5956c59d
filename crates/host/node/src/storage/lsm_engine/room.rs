//! Room on the disk: how the engine works on when there is too little.
//!
//! A flush or merge that finds no room is given up and tried again later. Invariant: nothing is
//! lost by that. The changes stay in the memtable, and the merged tables stay as they were, until
//! the result is durable. What the attempt has written is deleted.
//!
//! Not here: which tables are merged (`merges`), and when clients may write (`store::Shortage`).

use super::{EngineLimits, Shared, TABLES, lock};
use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
use lsm_tree::{AbstractTree, TableId};
use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::{Error, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use store::{EngineError, Shortage};

/// Why the engine could not change its tables.
pub(super) enum Failure {
    /// There is too little room on the disk. Nothing has changed.
    NoRoom,
    /// The engine cannot go on.
    Engine(EngineError),
}

impl From<EngineError> for Failure {
    fn from(error: EngineError) -> Failure {
        Failure::Engine(error)
    }
}

impl From<lsm_tree::Error> for Failure {
    fn from(error: lsm_tree::Error) -> Failure {
        match error {
            lsm_tree::Error::Io(error) if is_no_room(&error) => Failure::NoRoom,
            error => Failure::Engine(super::failed(error)),
        }
    }
}

fn is_no_room(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Free bytes of the file system.
pub(super) fn free_bytes(directory: &Path) -> Result<u64, Error> {
    let status = rustix::fs::statvfs(directory)?;
    Ok(status.f_bavail.saturating_mul(status.f_frsize))
}

/// The part of the reserve that merges never take: it is for the log and for flushes.
pub(super) fn held_back(limits: &EngineLimits) -> u64 {
    limits.reserve_bytes / 4
}

/// A merge of so few bytes is always made. Else small tables would gather on a full disk.
pub(super) fn small_bytes(limits: &EngineLimits) -> u64 {
    limits.buffer_bytes / 8
}

/// Gives a merge up before it takes the room that the log and flushes need. How much a merge writes
/// is not known before, since it drops deleted data.
pub(super) struct RoomCheck {
    directory: PathBuf,
    /// What merges leave free.
    held_back: u64,
    /// Looks again after so many merged bytes.
    interval: u64,
}

impl RoomCheck {
    pub(super) fn of(directory: &Path, limits: &EngineLimits) -> RoomCheck {
        RoomCheck {
            directory: directory.to_owned(),
            held_back: held_back(limits),
            interval: small_bytes(limits),
        }
    }
}

struct CheckedMerge {
    directory: PathBuf,
    held_back: u64,
    interval: u64,
    /// Bytes since the last look.
    unchecked: u64,
}

impl Factory for RoomCheck {
    fn name(&self) -> &str {
        "room on the disk"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        let RoomCheck { directory, held_back, interval } = self;
        let (directory, held_back, interval) = (directory.clone(), *held_back, *interval);
        Box::new(CheckedMerge { directory, held_back, interval, unchecked: 0 })
    }
}

impl CompactionFilter for CheckedMerge {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        self.unchecked += (item.key().len() + item.value()?.len()) as u64;
        if self.unchecked > self.interval {
            self.unchecked = 0;
            if free_bytes(&self.directory)? < self.held_back {
                return Err(Error::from(ErrorKind::StorageFull).into());
            }
        }
        Ok(Verdict::Keep)
    }
}

/// Tells the files of failed attempts from others. The tree numbers all tables together, flushed
/// and merged ones, and does not tell the numbers of those that it could not finish.
#[derive(Default)]
pub(super) struct Unfinished {
    /// The numbers given out during failed attempts.
    suspects: Vec<Range<TableId>>,
    /// Tables that were finished since the last look, whether they are still in use or not.
    finished: BTreeSet<TableId>,
}

impl Shared {
    /// Runs a flush or merge that returns the numbers of the tables that it has finished.
    pub(super) fn making_tables(
        &self,
        make: impl FnOnce() -> Result<Vec<TableId>, Failure>,
    ) -> Result<(), Failure> {
        let first = self.tree.next_table_id();
        let made = make();
        let mut unfinished = lock(&self.unfinished);
        match made {
            Ok(tables) => {
                unfinished.finished.extend(tables);
                Ok(())
            }
            Err(failure) => {
                unfinished.suspects.push(first..self.tree.next_table_id());
                Err(failure)
            }
        }
    }

    /// Deletes what failed flushes and merges have written. Only for the background thread, which
    /// is the one that merges.
    pub(super) fn delete_unfinished(&self) {
        // No table is being written now.
        let flushing = self.tree.get_flush_lock();
        let Unfinished { suspects, finished } = std::mem::take(&mut *lock(&self.unfinished));
        let tables = self.tree.tree_config().path.join(TABLES);
        for table in suspects.into_iter().flatten().filter(|table| !finished.contains(table)) {
            let path = tables.join(table.to_string());
            // The tree may have the file open. Cutting it gives the space back nevertheless.
            let deleted = OpenOptions::new().write(true).open(&path).and_then(|file| {
                file.set_len(0)?;
                std::fs::remove_file(&path)
            });
            match deleted {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    tracing::warn!("cannot delete {}: {error}", path.display());
                }
                _ => {}
            }
        }
        drop(flushing);
    }

    pub(super) fn begin_borrowing(&self) {
        let unused = self.unused_table_bytes();
        lock(&self.chores).unused_before_merge = Some(unused);
    }

    pub(super) fn end_borrowing(&self) {
        lock(&self.chores).unused_before_merge = None;
    }

    /// The space that running merges hold beside the tables in use. They give it back whether they
    /// succeed or not, so it need not stop clients. Zero if the disk is far from short, or if the
    /// log and flushes have used up half of what merges leave them.
    pub(super) fn borrowed_bytes(&self, free: u64) -> u64 {
        let plenty = Shortage::Streams.begins_below(self.limits.reserve_bytes).saturating_mul(2);
        if !(held_back(&self.limits) / 2..plenty).contains(&free) {
            return 0;
        }
        let before = lock(&self.chores).unused_before_merge;
        before.map_or(0, |before| self.unused_table_bytes().saturating_sub(before))
    }

    /// Tables that are being written, or that were replaced and are not deleted yet.
    fn unused_table_bytes(&self) -> u64 {
        let files = std::fs::read_dir(self.tree.tree_config().path.join(TABLES));
        let files = files.into_iter().flatten().flatten();
        let all: u64 = files.filter_map(|file| Some(file.metadata().ok()?.len())).sum();
        all.saturating_sub(self.tables().bytes)
    }

    pub(super) fn free_bytes(&self) -> Result<u64, EngineError> {
        free_bytes(&self.tree.tree_config().path)
            .map_err(|error| EngineError(format!("cannot ask for space: {error}")))
    }
}
