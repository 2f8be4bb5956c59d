//! All limits of this crate.

/// Longest line, without its newline.
pub const LINE_BYTES_MAX: usize = 16 << 20;
/// Most partitions. An entry of the buffer has one byte for them.
pub const PARTITIONS_MAX: u32 = 256;
/// Largest buffer. Its entries have offsets of 32 bits.
pub const BUFFER_BYTES_MAX: usize = 2 << 30;
/// Most runs that are merged at once.
pub const MERGE_WIDTH: usize = 64;

/// Most counters of a job, and the longest name of one with its group.
pub const COUNTERS_MAX: usize = 120;
pub const COUNTER_NAME_BYTES_MAX: usize = 200;

/// What a failed job shows of a command's standard error.
pub(crate) const LAST_LINES: usize = 20;
pub(crate) const LAST_LINE_BYTES: usize = 500;
/// What a task that succeeds shows of it. The reports of all tasks must fit into a job's history.
pub(crate) const REPORTED_ERROR_BYTES: usize = 2 << 10;

/// A transaction of an output ends with the line that reaches one of these sizes. Markers name
/// pieces by their offsets, so all workers of a job must cut alike: these numbers never change.
pub(crate) const PIECE_BYTES: usize = 1 << 20;
pub(crate) const PIECE_LINES: usize = 10_000;

/// Bytes that are read or written at once.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;
/// Largest dictionary of xz, and largest block of Hadoop's Snappy. `xz -9` needs 65 MiB.
pub(crate) const DECODER_BYTES_MAX: usize = 256 << 20;

/// A block of a run ends with the line that takes it beyond this size.
pub(crate) const BLOCK_BYTES: usize = 64 << 10;
/// Largest block: one that was almost full, and the longest line with its count and length.
pub(crate) const BLOCK_BYTES_MAX: usize = BLOCK_BYTES + LINE_BYTES_MAX + 20;

const _: () = assert!(BUFFER_BYTES_MAX + BLOCK_BYTES_MAX < u32::MAX as usize);
