//! The errors and events of the log.

use crate::{DiskError, EntryRecord, FileId};
use std::fmt;

/// A place where the log differs from what was synced there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The segment that holds the damage.
    pub file: FileId,
    /// Offset of the first bytes that cannot be trusted.
    pub offset: u64,
}

/// Why this process cannot use the log any longer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WalError {
    /// Synced bytes were lost. `Wal::recover_damaged` continues with the entries before them.
    Corrupt {
        /// Where the lost bytes begin.
        damage: Damage,
        /// What is wrong there.
        detail: String,
    },
    /// As `Corrupt`, but a group's term and vote may be lost too. A forgotten vote could elect two
    /// leaders, so the member must be replaced.
    StateLost {
        /// Where the lost bytes begin.
        damage: Damage,
        /// What is wrong there.
        detail: String,
    },
    /// A newer release wrote this file.
    UnknownVersion {
        /// The segment whose header names the version.
        file: FileId,
        /// The version in the file's header.
        version: u32,
    },
    /// A disk operation failed. Its effect on the disk is unknown.
    Disk(DiskError),
}

impl fmt::Display for WalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WalError::Corrupt { damage: Damage { file, offset }, detail } => {
                write!(f, "log file {} is corrupt at byte {offset}: {detail}", file.0)
            }
            WalError::StateLost { damage: Damage { file, offset }, detail } => write!(
                f,
                "log file {} is corrupt at byte {offset}: {detail}; a vote may have been lost \
                 with it, so this node must be replaced",
                file.0
            ),
            WalError::UnknownVersion { file, version } => write!(
                f,
                "log file {} has format version {version}, and this release knows only version \
                 {}; start the release that wrote it, or a newer one",
                file.0,
                crate::segment_header::FORMAT_VERSION
            ),
            WalError::Disk(DiskError::Full) => write!(f, "no space left for the log"),
            WalError::Disk(DiskError::Failed(words)) => write!(f, "the log's disk failed: {words}"),
        }
    }
}

impl std::error::Error for WalError {}

impl From<DiskError> for WalError {
    fn from(error: DiskError) -> WalError {
        WalError::Disk(error)
    }
}

/// Identifies one `append`. Each has a greater token than the one before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AppendToken(pub u64);

/// Identifies one `read`. The host chooses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReadToken(pub u64);

/// The result of an earlier call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WalEvent {
    /// Every append up to this one would survive a power loss.
    Durable {
        /// The newest durable append.
        through: AppendToken,
    },
    /// The result of a `read` that went to the disk.
    Read {
        /// As given to `Wal::read`.
        token: ReadToken,
        /// Entries without gaps, from the requested index on. Empty if that was released meanwhile.
        entries: Vec<EntryRecord>,
    },
    /// `Wal::read_checked` met bytes that are not as they were synced.
    Damaged {
        /// As given to `Wal::read_checked`.
        token: ReadToken,
        /// Where the wrong bytes begin.
        damage: Damage,
        /// What is wrong there.
        detail: String,
    },
    /// The disk has no space for the next segment. Reads still work, and so do writes that fit into
    /// the current segment. The log tries again at `Wal::flush`, at `Wal::retry_full` and when a
    /// segment is released. `Wal::is_full` shows whether the disk is still full.
    Full,
}
