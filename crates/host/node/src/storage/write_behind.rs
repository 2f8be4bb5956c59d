//! Write-behind: writes the files of a long operation to disk little by little while it runs.
//!
//! Otherwise all data would go to disk when the operation syncs its files, and other users of the
//! disk, like the log, would wait behind that burst (RocksDB: `bytes_per_sync`). Not here:
//! durability, which the operation itself ensures.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

/// At a hundred megabytes a second, each write then occupies the disk for a few milliseconds.
const INTERVAL: Duration = Duration::from_millis(10);

/// Runs `work`, and meanwhile writes out the files that grow in `directory`.
pub(crate) fn written_behind<T>(directory: &Path, work: impl FnOnce() -> T) -> T {
    let finished = names(directory);
    let (working, ended) = channel::<()>();
    thread::scope(|scope| {
        let write_behind = move || {
            let mut seen = BTreeMap::new();
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                write_out(directory, &finished, &mut seen);
            }
        };
        // Without this thread the result is the same; only the disk is busy for longer at the end.
        let _ = thread::Builder::new().spawn_scoped(scope, write_behind);
        let result = work();
        drop(working);
        result
    })
}

/// Writes out the files that grew since the last call, except those that were `finished` before.
/// `seen` holds their last lengths. Returns how many grew.
fn write_out(
    directory: &Path,
    finished: &BTreeSet<OsString>,
    seen: &mut BTreeMap<OsString, u64>,
) -> usize {
    let write_out = |name: &OsString| -> std::io::Result<bool> {
        let file = File::open(directory.join(name))?;
        let bytes = file.metadata()?.len();
        let has_grown = seen.insert(name.clone(), bytes) != Some(bytes);
        if has_grown {
            file.sync_data()?;
        }
        Ok(has_grown)
    };
    // A file may have been deleted meanwhile. The operation itself reports errors of the files that
    // it keeps.
    names(directory)
        .difference(finished)
        .map(write_out)
        .filter(|grew| matches!(grew, Ok(true)))
        .count()
}

fn names(directory: &Path) -> BTreeSet<OsString> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_grow_are_written_out_once() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path();
        std::fs::write(path.join("old"), "old").expect("a file");
        let (finished, mut seen) = (names(path), BTreeMap::new());
        let mut write_out = |path: &Path| write_out(path, &finished, &mut seen);
        assert_eq!(write_out(path), 0);
        std::fs::write(path.join("new"), "new").expect("a file");
        assert_eq!(write_out(path), 1);
        assert_eq!(write_out(path), 0);
        std::fs::write(path.join("new"), "newer").expect("a file");
        assert_eq!(write_out(path), 1);
        assert_eq!(write_out(&path.join("gone")), 0);
    }

    #[test]
    fn it_ends_with_the_work_however_that_ends() {
        let directory = tempfile::tempdir().expect("a directory");
        assert_eq!(written_behind(directory.path(), || 5), 5);
        let panicked = std::panic::catch_unwind(|| {
            written_behind(directory.path(), || panic!("the work fails"));
        });
        assert!(panicked.is_err());
    }
}
