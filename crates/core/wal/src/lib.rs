//! Write-Ahead Log: records are durable on disk before the node acknowledges them.
//!
//! All groups of a node core share one log, so that one sync makes the records of all of them
//! durable. The log does not know consensus or the meaning of its records. It is sans-IO: the host
//! implements [`Disk`].
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod batch_buffer;
mod batch_codec;
mod disk;
mod error;
mod group_log;
mod limits;
mod log_reader;
mod low_water_mark;
mod queued_batch;
mod record;
mod record_codec;
mod recovery;
mod replay;
mod segment_header;
mod segment_reader;
mod segmented_log;
mod write_ahead_log;

// The interface has their types.
pub use {bytes, clocks};

pub use disk::{Disk, DiskCompletion, DiskError, DiskOp, DiskToken, FileId, FileInfo};
pub use error::{AppendToken, Damage, ReadToken, WalError, WalEvent};
pub use limits::{MAX_PAYLOAD_BYTES, WalConfig};
pub use record::{EntryRecord, GroupState, Record};
pub use recovery::{Recovered, RecoveredGroup, Run};
pub use write_ahead_log::Wal;
