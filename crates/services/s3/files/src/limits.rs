//! All limits of this crate. Those that clients know are S3's.

pub const BUCKETS_MAX: u64 = 10_000;

/// Longest name of a file.
pub const NAME_BYTES_MAX: usize = 1024;

/// Most bytes of one request, and of a file.
pub const CONTENT_BYTES_MAX: u64 = 5 << 30;
pub const FILE_BYTES_MAX: u64 = 1 << 40;

/// Most parts of an upload.
pub const PARTS_MAX: u32 = 10_000;

/// Most names in a page of a listing, and in one deletion.
pub const PAGE_ENTRIES_MAX: usize = 1000;

/// Most bytes of a bucket's setting: its document, and the rules that were read from it.
pub const SETTING_BYTES_MAX: usize = 1 << 20;

/// From this feature level on there are settings of buckets, tags, public files and SHA-512.
pub const SETTINGS_LEVEL: u32 = 6;

/// Most chunks of a content, and blocks of a chunk.
pub(crate) const CHUNKS_MAX: u64 = 1024;
pub(crate) const BLOCKS_MAX: u32 = 256;

/// An upload remembers the groups of so many of its stretches.
pub(crate) const STRETCHES_KNOWN: usize = 32;

/// A decision on deadlines or garbage ends once it has changed so many bytes.
pub(crate) const MAINTENANCE_BYTES: usize = 256 << 10;

/// Deadlines, garbage or parts that one such decision reads at a time.
pub(crate) const MAINTENANCE_RECORDS: usize = 1000;

// A completion rewrites every part. One takes well below 1 KiB.
const _: () = assert!(PARTS_MAX as usize * 1024 <= structures::limits::DECISION_BYTES);
