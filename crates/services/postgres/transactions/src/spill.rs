//! Temporary files, for what a session cannot keep in memory.
//!
//! The host supplies the files ([`Scratch`]). They are never synced and do not outlive the process.
//! Every block has a checksum, so a damaged file ends the statement instead of changing its rows.

mod block_file;
mod scratch;
mod spool;

pub use block_file::{BLOCK_BYTES, BlockFile};
pub use scratch::{MemoryScratch, Purpose, Scratch, ScratchFile, SpillError, TempSpace};
pub use spool::{Records, Spool};
