//! All limits of this crate.

/// Longest line, without its newline.
pub const LINE_BYTES_MAX: usize = 16 << 20;
/// Most partitions. An entry of the buffer has one byte for them.
pub const PARTITIONS_MAX: u32 = 256;
/// Largest buffer. Its entries have offsets of 32 bits.
pub const BUFFER_BYTES_MAX: usize = 2 << 30;
/// Most runs that are merged at once.
pub const MERGE_WIDTH: usize = 64;

/// Bytes that are read or written at once.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;
/// Largest dictionary of xz, and largest block of Hadoop's Snappy. `xz -9` needs 65 MiB.
pub(crate) const DECODER_BYTES_MAX: usize = 256 << 20;

/// A block of a run ends with the line that takes it beyond this size.
pub(crate) const BLOCK_BYTES: usize = 64 << 10;
/// Largest block: one that was almost full, and the longest line with its count and length.
pub(crate) const BLOCK_BYTES_MAX: usize = BLOCK_BYTES + LINE_BYTES_MAX + 20;

const _: () = assert!(BUFFER_BYTES_MAX + BLOCK_BYTES_MAX < u32::MAX as usize);
