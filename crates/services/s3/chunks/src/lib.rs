//! Chunks: a state machine for the bytes of files, as GFS's chunkservers keep them (Ghemawat et
//! al., 2003).
//!
//! A chunk consists of up to 256 blocks. A block never changes once it is stored, so any copy of a
//! group may serve it without asking the leader.
//!
//! This crate does not know which file a chunk belongs to (`s3_files`), nor consensus, the log, a
//! clock or a specific engine.
#![forbid(unsafe_code)]

mod chunk_id;
mod chunk_machine;
mod command;
mod reader;
mod records;

pub use chunk_id::ChunkId;
pub use chunk_machine::{CODE, kind};
pub use command::{Command, FEATURE_LEVEL};
pub use reader::Reader;
