//! Finds damage in the engine's files: before they are opened, after a read has failed, and in a
//! scrub.
//!
//! The tree verifies each block that it reads, but its errors name no file. So a failed read only
//! leaves a suspicion. Another thread then reads whole tables until it has found the place.
//! Invariant: only damage that such a check has seen on the disk is listed.

use super::manifest::Manifest;
use super::value_files::RECORDS;
use super::{LsmEngine, Shared, lock, table_files};
use crate::storage::damage::{DamageLog, FileKind, damage_error};
use bytes::Bytes;
use lsm_tree::{AbstractTree, Checksum, TableId};
use rustix::fs::{Advice, fadvise};
use rustix::io::Errno;
use std::fs::File;
use std::io::{Error, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use store::{Engine, EngineError, WriteBatch};

/// Whether an error of a read says that stored bytes are lost. Others, such as a lack of file
/// descriptors, say nothing about the file.
pub(super) fn is_damage(error: &Error) -> bool {
    // File systems with checksums of their own give the last two.
    let of_disk = [Errno::IO, Errno::BADMSG, Errno::UCLEAN];
    Errno::from_io_error(error).is_some_and(|errno| of_disk.contains(&errno))
        || matches!(
            error.kind(),
            ErrorKind::UnexpectedEof | ErrorKind::InvalidData | ErrorKind::NotFound
        )
}

/// The error for callers, if damage may have caused an error of the tree.
pub(super) fn as_damage(error: &lsm_tree::Error) -> Option<EngineError> {
    match error {
        lsm_tree::Error::Io(error) => is_damage(error).then(|| damage_error(error)),
        _ => Some(damage_error("a table is corrupt; the log of this node names the file")),
    }
}

/// Makes the next reads of a file go to the disk.
pub(super) fn uncache(file: &File) {
    // Without it, the cache is checked instead.
    let _ = fadvise(file, 0, None, Advice::DontNeed);
}

/// Refuses a directory with damage that the tree would not notice, or not survive.
pub(super) fn before_opening(directory: &Path, log: &DamageLog) -> Result<(), EngineError> {
    let manifest = Manifest::read(directory)?;
    if let Manifest::Damaged(damage) = &manifest {
        log.report(damage);
        return Err(damage.error());
    }
    for (table, checksum) in manifest.tables() {
        let path = directory.join(super::TABLES).join(table.to_string());
        if !table_files::has_sound_contents(&path).unwrap_or(false)
            && let Ok(Some(damage)) = table_files::check(&path, checksum, &mut |_| true)
        {
            log.report(&damage);
            return Err(damage.error());
        }
    }
    Ok(())
}

/// The error for a tree that could not be opened. Names the damaged table, if there is one.
pub(super) fn failed_to_open(
    directory: &Path,
    error: lsm_tree::Error,
    log: &DamageLog,
) -> EngineError {
    let tables = Manifest::read(directory).map(|manifest| manifest.tables()).unwrap_or_default();
    for (table, checksum) in tables {
        let path = directory.join(super::TABLES).join(table.to_string());
        if let Ok(Some(damage)) = table_files::check(&path, checksum, &mut |_| true) {
            log.report(&damage);
            return damage.error();
        }
    }
    EngineError(format!("cannot open {}: {}", directory.display(), in_words(&error)))
}

/// The tree displays its errors as debug output.
pub(super) fn in_words(error: &lsm_tree::Error) -> String {
    match error {
        lsm_tree::Error::Io(error) => error.to_string(),
        lsm_tree::Error::InvalidVersion(version) => format!("a table has the format {version}"),
        lsm_tree::Error::ChecksumMismatch { .. } => "a checksum is wrong".to_owned(),
        lsm_tree::Error::Unrecoverable => "files of the state are missing or unreadable".to_owned(),
        _ => "a table cannot be decoded".to_owned(),
    }
}

/// A table that the tree uses.
struct UsedTable {
    id: TableId,
    path: Arc<PathBuf>,
    checksum: Checksum,
}

impl Shared {
    /// The error for a read of the tree that has failed near this key.
    pub(super) fn read_failed(&self, error: lsm_tree::Error, near: &[u8]) -> EngineError {
        let Some(error) = as_damage(&error) else { return super::failed(error) };
        self.damage.failed_reads.increment();
        self.suspect(near);
        error
    }

    /// Has the tables checked, first those with this key.
    pub(super) fn suspect(&self, near: &[u8]) {
        lock(&self.suspect).get_or_insert_with(|| Bytes::copy_from_slice(near));
    }

    /// All tables, first those with this key. The list does not keep them from being deleted.
    fn used_tables(&self, near: &[u8]) -> Vec<UsedTable> {
        let version = self.tree.current_version();
        let mut tables: Vec<_> = version.iter_tables().collect();
        tables.sort_by_key(|table| !table.metadata.key_range.contains_key(near));
        let used = |table: &lsm_tree::Table| UsedTable {
            id: table.id(),
            path: Arc::clone(&table.path),
            checksum: table.checksum(),
        };
        tables.into_iter().map(used).collect()
    }

    /// Checks tables until a damaged one is known, first those with this key.
    pub(super) fn find_damaged_table(&self, near: &[u8], go_on: &mut dyn FnMut(u64) -> bool) {
        for table in self.used_tables(near) {
            if self.damage.first(FileKind::Table).is_some() || !go_on(0) {
                break;
            }
            self.check_table(&table, go_on);
        }
    }

    /// Reports the table if it is damaged.
    fn check_table(&self, table: &UsedTable, go_on: &mut dyn FnMut(u64) -> bool) {
        let is_used = || self.tree.current_version().iter_tables().any(|one| one.id() == table.id);
        match table_files::check(&table.path, table.checksum, go_on) {
            // A merge may have deleted it meanwhile.
            Ok(Some(damage)) if is_used() => {
                self.damage.report(&damage);
            }
            Err(error) if error.kind() != ErrorKind::Interrupted => {
                tracing::warn!("cannot check {}: {error}", table.path.display());
            }
            _ => {}
        }
    }
}

impl LsmEngine {
    /// Whether a read has failed at a place that [`LsmEngine::locate_damage`] has yet to find.
    pub(crate) fn has_suspicion(&self) -> bool {
        lock(&self.shared.suspect).is_some()
    }

    /// Finds the table in which a read has failed, unless a damaged one is known. `go_on` hears how
    /// many bytes were read since its last call, and can end the search.
    pub(crate) fn locate_damage(&self, go_on: &mut dyn FnMut(u64) -> bool) {
        let Some(near) = lock(&self.shared.suspect).clone() else { return };
        self.shared.find_damaged_table(&near, go_on);
        *lock(&self.shared.suspect) = None;
    }

    /// Strikes damaged tables from the list that the tree does not use any more. It can merge a
    /// table whose damage is outside its pairs.
    pub(crate) fn forget_merged_damage(&self) {
        let shared = &*self.shared;
        for damage in shared.damage.open().iter().filter(|one| one.kind == FileKind::Table) {
            if shared.used_tables(&[]).iter().all(|table| *table.path != damage.file) {
                shared.damage.resolve(&damage.file, damage.offset);
            }
        }
    }

    /// Reads all files from the disk, and reports their damage. Repairs values and the list of
    /// tables. Returns false if `go_on` has ended it (see [`LsmEngine::locate_damage`]).
    pub(crate) fn scrub(&self, go_on: &mut dyn FnMut(u64) -> bool) -> bool {
        self.scrub_manifest();
        for table in self.shared.used_tables(&[]) {
            self.shared.check_table(&table, go_on);
            if !go_on(0) {
                return false;
            }
        }
        self.scrub_values(go_on)
    }

    /// The tree has the list in memory, and each flush writes a new one.
    fn scrub_manifest(&self) {
        let shared = &*self.shared;
        let unchanging = shared.tree.get_version_history_lock();
        let read = Manifest::read(&shared.tree.tree_config().path);
        drop(unchanging);
        let Ok(Manifest::Damaged(damage)) = read else { return };
        shared.damage.report(&damage);
        let mut nothing = WriteBatch::default();
        nothing.delete(Bytes::from_static(&RECORDS));
        if self.write(nothing).and_then(|()| self.flush()).is_ok() {
            tracing::info!("the list of tables is repaired: it was written again");
            shared.damage.resolve(&damage.file, damage.offset);
        }
    }
}
