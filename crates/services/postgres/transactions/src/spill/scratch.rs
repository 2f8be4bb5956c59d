//! Where temporary files come from, and how much of them a session may have.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use crate::Progress;

/// Why a temporary file cannot be written or read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SpillError {
    /// The disk has no room for temporary files: one sentence.
    DiskFull(String),
    /// The session's files would exceed `temp_file_limit`, which is so many bytes.
    OverLimit(u64),
    /// One sentence.
    Failed(String),
}

/// What a temporary file is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Purpose {
    #[default]
    Ordinary,
    /// Its transaction only deletes, so it may have some of the room that a short disk keeps.
    FreesSpace,
}

/// The host's place for temporary files.
pub trait Scratch: Send + Sync {
    /// An empty file that vanishes when it is dropped.
    fn create(&self, purpose: Purpose) -> Result<Box<dyn ScratchFile>, SpillError>;
}

pub trait ScratchFile: Send + Sync {
    /// After an error, the file is not appended to again.
    fn append(&mut self, bytes: &[u8]) -> Result<(), SpillError>;

    /// Fills all of `bytes`.
    fn read_at(&self, bytes: &mut [u8], offset: u64) -> Result<(), SpillError>;
}

/// For hosts without a disk, such as the simulator.
pub struct MemoryScratch;

impl Scratch for MemoryScratch {
    fn create(&self, _: Purpose) -> Result<Box<dyn ScratchFile>, SpillError> {
        Ok(Box::new(Vec::new()))
    }
}

impl ScratchFile for Vec<u8> {
    fn append(&mut self, bytes: &[u8]) -> Result<(), SpillError> {
        self.extend_from_slice(bytes);
        Ok(())
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> Result<(), SpillError> {
        let stored = self.get(offset as usize..).and_then(|rest| rest.get(..bytes.len()));
        bytes.copy_from_slice(stored.ok_or_else(SpillError::damaged)?);
        Ok(())
    }
}

impl SpillError {
    #[must_use]
    pub fn damaged() -> SpillError {
        SpillError::Failed("a temporary file is corrupt".to_owned())
    }
}

/// One session's use of a [`Scratch`]. Clones count their files together.
#[derive(Clone)]
pub struct TempSpace {
    pub scratch: Arc<dyn Scratch>,
    pub progress: Arc<Progress>,
    /// `temp_file_limit`, in bytes.
    pub limit: Option<u64>,
    pub purpose: Purpose,
}

impl Default for TempSpace {
    fn default() -> TempSpace {
        let (scratch, purpose) = (Arc::new(MemoryScratch), Purpose::Ordinary);
        TempSpace { scratch, progress: Arc::default(), limit: None, purpose }
    }
}

impl TempSpace {
    pub(super) fn take(&self, bytes: u64) -> Result<(), SpillError> {
        let used = &self.progress.temporary_bytes;
        match self.limit {
            Some(limit) if used.load(Relaxed) + bytes > limit => Err(SpillError::OverLimit(limit)),
            _ => {
                used.fetch_add(bytes, Relaxed);
                Ok(())
            }
        }
    }

    pub(super) fn give_back(&self, bytes: u64) {
        self.progress.temporary_bytes.fetch_sub(bytes, Relaxed);
    }
}
