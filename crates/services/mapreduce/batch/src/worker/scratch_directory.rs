//! A worker's own directory, for the working directories of its commands and for spills.
//!
//! The worker holds a lock on it. So the next worker can remove what a killed one has left.

use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::named_file::at;
use crate::random_token;

const PREFIX: &str = "quorate-worker-";

pub(super) struct ScratchDirectory {
    pub(super) path: PathBuf,
    _lock: File,
}

impl ScratchDirectory {
    pub(super) fn create(parent: &Path) -> io::Result<ScratchDirectory> {
        let parent = &std::path::absolute(parent)?;
        for entry in std::fs::read_dir(parent).map_err(at(parent))?.flatten() {
            let is_own = |metadata: std::fs::Metadata| {
                metadata.is_dir() && metadata.uid() == rustix::process::geteuid().as_raw()
            };
            if entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes())
                && entry.metadata().is_ok_and(is_own)
                && File::open(entry.path()).is_ok_and(|directory| directory.try_lock().is_ok())
            {
                drop(std::fs::remove_dir_all(entry.path()));
            }
        }
        // It gets its name only once it is locked.
        let mut builder = tempfile::Builder::new();
        let draft = builder.permissions(Permissions::from_mode(0o700)).tempdir_in(parent)?.keep();
        let (lock, path) = (File::open(&draft)?, parent.join(PREFIX.to_owned() + &random_token()));
        lock.lock().and_then(|()| std::fs::rename(&draft, &path)).map_err(at(&draft))?;
        Ok(ScratchDirectory { path, _lock: lock })
    }

    /// What stays is removed by the next worker.
    pub(super) fn remove(&self) {
        drop(std::fs::remove_dir_all(&self.path));
    }
}
