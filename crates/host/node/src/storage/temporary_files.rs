//! Temporary files, for work that exceeds its memory.
//!
//! A file loses its name as soon as it is open, so its space comes back however the process ends.
//! Invariant: temporary files are refused before the writes of any group are, unless they serve to
//! free space. No error here stops the node.

use crate::NodeHandle;
use crate::storage::free_space::FreeSpace;
use crate::storage::private_files::{FILE_MODE, create_directory};
use std::fs::{File, OpenOptions};
use std::io::{Error, ErrorKind, Result};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use store::{Engine, Shortage};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const FOLDER: &str = "temporary";
/// Free space that temporary files leave above the first shortage, for what groups write meanwhile.
const MARGIN_BYTES: u64 = 64 << 20;
/// The disk is measured whenever so much was written.
const MEASURED_BYTES: u64 = 1 << 20;
/// Files that are open at once. They share the descriptors that connections leave to the node.
const FILES_MAX: usize = 384;

/// How much of the disk a temporary file may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TemporaryRoom {
    /// What no group needs.
    Spare,
    /// Also half of the reserve. For work that frees space, which must go on when all else stops.
    Reserve,
}

/// The temporary files of one node.
pub(crate) struct TemporaryFiles {
    disk: FreeSpace,
    engine: Arc<dyn Engine>,
    descriptors: Arc<Semaphore>,
    made: AtomicU64,
    used_bytes: AtomicU64,
    /// Written since the disk was last found to have room.
    unmeasured_bytes: AtomicU64,
}

/// A file that vanishes when it is dropped.
pub struct TemporaryFile {
    file: File,
    _descriptor: OwnedSemaphorePermit,
    length: u64,
    room: TemporaryRoom,
    all: Arc<TemporaryFiles>,
}

impl TemporaryFiles {
    pub(crate) fn new(disk: FreeSpace, engine: &Arc<dyn Engine>) -> Arc<TemporaryFiles> {
        let [made, used_bytes, unmeasured_bytes] = [0; 3].map(AtomicU64::new);
        let (engine, descriptors) = (Arc::clone(engine), Arc::new(Semaphore::new(FILES_MAX)));
        Arc::new(TemporaryFiles { disk, engine, descriptors, made, used_bytes, unmeasured_bytes })
    }

    fn create(self: &Arc<Self>, room: TemporaryRoom) -> Result<TemporaryFile> {
        self.check_room(0, room)?;
        let _descriptor = Arc::clone(&self.descriptors).try_acquire_owned().map_err(|_| {
            let why = format!("this node has {FILES_MAX} temporary files open already");
            Error::new(ErrorKind::QuotaExceeded, why)
        })?;
        let folder = self.disk.directory.join(FOLDER);
        create_directory(&folder)?;
        // A crash can leave an empty file, whose name is used again.
        let path = folder.join(self.made.fetch_add(1, Relaxed).to_string());
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(true).mode(FILE_MODE);
        let file = options.open(&path)?;
        std::fs::remove_file(&path)?;
        Ok(TemporaryFile { file, _descriptor, length: 0, room, all: Arc::clone(self) })
    }

    fn check_room(&self, bytes: u64, room: TemporaryRoom) -> Result<()> {
        let free = self.disk.left_beside(&*self.engine).map_err(Error::other)?;
        let reserve = self.disk.reserve_bytes;
        let kept = match room {
            TemporaryRoom::Spare => {
                Shortage::Streams.begins_below(reserve).saturating_add(MARGIN_BYTES)
            }
            TemporaryRoom::Reserve => reserve / 2,
        };
        if free.saturating_sub(bytes) < kept {
            let (free, kept) = (free >> 20, kept >> 20);
            let why = format!("the disk has {free} MiB free, and keeps {kept} MiB for stored data");
            return Err(Error::new(ErrorKind::StorageFull, why));
        }
        self.unmeasured_bytes.store(0, Relaxed);
        Ok(())
    }
}

impl TemporaryFile {
    /// # Errors
    /// [`ErrorKind::StorageFull`] if the disk has no room for temporary files, or an error of the
    /// disk.
    pub fn append(&mut self, bytes: &[u8]) -> Result<()> {
        let more = bytes.len() as u64;
        if self.all.unmeasured_bytes.fetch_add(more, Relaxed) + more >= MEASURED_BYTES {
            self.all.check_room(more, self.room)?;
        }
        self.file.write_all_at(bytes, self.length)?;
        self.length += more;
        self.all.used_bytes.fetch_add(more, Relaxed);
        Ok(())
    }

    /// Fills all of `bytes`.
    ///
    /// # Errors
    /// The file is shorter, or the disk fails.
    pub fn read_at(&self, bytes: &mut [u8], offset: u64) -> Result<()> {
        self.file.read_exact_at(bytes, offset)
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        self.all.used_bytes.fetch_sub(self.length, Relaxed);
    }
}

impl NodeHandle {
    /// An empty file under the data directory. Its calls block.
    ///
    /// # Errors
    /// As for [`TemporaryFile::append`].
    pub fn temporary_file(&self, room: TemporaryRoom) -> Result<TemporaryFile> {
        self.shared.temporary.as_ref().ok_or(ErrorKind::Unsupported)?.create(room)
    }

    /// The size of all temporary files that exist now.
    #[must_use]
    pub fn temporary_bytes(&self) -> u64 {
        self.shared.temporary.as_ref().map_or(0, |all| all.used_bytes.load(Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_have_no_name_and_are_refused_before_any_group_is() {
        let directory = tempfile::tempdir().expect("a directory");
        let (free, reserve_bytes) = (directory.path().join("free"), 100 << 20);
        let pretended = Some(free.clone());
        let disk = FreeSpace { directory: directory.path().to_owned(), reserve_bytes, pretended };
        let engine: Arc<dyn Engine> = Arc::new(store::MemEngine::new());
        let all = TemporaryFiles::new(disk, &engine);
        let create = || all.create(TemporaryRoom::Spare);
        let mut file = create().expect("there is room");
        file.append(b"one ").and_then(|()| file.append(b"two")).expect("there is room");
        let names = std::fs::read_dir(directory.path().join(FOLDER)).expect("it was made");
        assert_eq!((names.count(), all.used_bytes.load(Relaxed)), (0, 7));

        let others: Vec<_> = std::iter::from_fn(|| create().ok()).take(FILES_MAX).collect();
        assert_eq!(others.len(), FILES_MAX - 1);
        drop(others);

        let left = 4 * reserve_bytes + MARGIN_BYTES / 2;
        assert_eq!(Shortage::of(left, reserve_bytes, Shortage::None), Shortage::None);
        std::fs::write(&free, left.to_string()).expect("write");
        let block = vec![0; MEASURED_BYTES as usize];
        for refused in [file.append(&block), file.append(b"1"), create().map(drop)] {
            assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::StorageFull));
        }
        for (left, fits) in [(reserve_bytes * 3 / 4, true), (reserve_bytes / 2, false)] {
            std::fs::write(&free, left.to_string()).expect("write");
            let file = all.create(TemporaryRoom::Reserve);
            assert_eq!(file.and_then(|mut file| file.append(&block)).is_ok(), fits);
        }
        let mut read = [0; 3];
        file.read_at(&mut read, 4).expect("it stays readable");
        assert_eq!(&read, b"two");
        drop(file);
        assert_eq!(all.used_bytes.load(Relaxed), 0);
    }
}
