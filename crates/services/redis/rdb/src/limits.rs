//! All limits of this crate.

/// Longest string or packed collection that is held in memory. A longer one is passed over, and
/// its key is reported as unsupported.
pub const TEXT_BYTES_MAX: u64 = 64 << 20;
/// Fields of one entry of a stream.
pub const ENTRY_FIELDS_MAX: u64 = 500_000;
/// Bytes of a key's name that an error shows.
pub(crate) const SHOWN_BYTES_MAX: usize = 200;
