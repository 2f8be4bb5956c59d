//! All limits of this crate.

/// Longest entry that changes of one transaction stay together in. It fits into a message between
/// members, and into a record of the journal.
pub const ENTRY_BYTES_MAX: usize = 14 << 20;
/// An answer to another member ends before the entry or record that exceeds this.
pub const ANSWER_BYTES: usize = 256 << 10;
/// Bytes of the log that are read for one answer. Other reads of members wait meanwhile.
pub(crate) const SCANNED_BYTES: usize = 4 << 20;
/// Most elements that one step of [`crate::DatabaseSizes`] reads.
pub(crate) const COUNTED_ELEMENTS: usize = 2048;
/// The log keeps at most so much for members that are away. After that, they compare their states
/// with others.
pub const LOG_BYTES_MAX: u64 = 1 << 30;
/// Entries that a step of housekeeping removes, and counters that it looks at.
pub(crate) const HOUSEKEEPING_STEP: usize = 1000;
/// Elements that are removed at once. Other commands run between the steps.
pub const REMOVED_AT_ONCE: usize = 1000;
/// Own elements that are compared at once with those of another member.
pub const COMPARED_AT_ONCE: usize = 1000;
/// Expired keys that a member removes in steps, and knows how far it has come.
pub(crate) const EXPIRING_MAX: usize = 1000;
/// Bytes of the elements that are read to remove them at once, about.
pub(crate) const REMOVED_BYTES: usize = 16 << 20;
/// EXPIRE writes the elements of a key again if there are at most so many …
pub(crate) const TOUCHED_MAX: u64 = 100;
/// … with so many bytes. A string is always written again.
pub(crate) const TOUCHED_BYTES_MAX: usize = 64 << 10;
/// How long a member waits for the one that set a deadline to remove the key.
pub(crate) const LEFT_TO_OTHERS_MS: u64 = 5000;
/// How long a member keeps a deadline that never passes, if the key has no values.
pub(crate) const ORPHANED_MS: u64 = 3_600_000;
/// A member that starts again may measure deadlines from so long before its last stop.
pub(crate) const CLOCK_KEPT_MS: u64 = 60_000;
/// A plain write follows the stamps of others if they are at most so far ahead of its own clock.
pub(crate) const STAMPS_AHEAD_MS: u64 = 250;
/// Written fields of one hash that listeners are told by name.
pub(crate) const NAMED_FIELDS_MAX: usize = 1000;
