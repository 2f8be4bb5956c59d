//! The work on files that spans groups or waits: writes, reads, collection and expiry.
//!
//! A write opens a content at the names (`s3_files`), sends its blocks to groups of `s3_chunks`,
//! and commits it once all are acknowledged. A task can end at any wait: what it has opened then
//! expires, and the collector drops the blocks.
//!
//! Not here: S3's wire format, checksums of bodies and rights (`s3`).
#![forbid(unsafe_code)]

pub mod backup;
mod collector;
mod error;
mod expiry;
mod file_store;
pub mod inspection;
mod limits;
mod reader;
mod window;
mod writer;

pub use error::Error;
pub use file_store::{CHUNK_GROUPS, FileStore, NAME_GROUPS, SharedStore};
pub use limits::Limits;
pub use reader::{Blocks, Download};
pub use writer::Writer;
