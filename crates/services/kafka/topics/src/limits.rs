//! All limits of this crate.

/// Approximate size of a segment. Retention deletes whole segments, and the index has one entry for
/// each.
pub const SEGMENT_BYTES: u64 = 1 << 20;
/// Most leader epochs that a partition remembers. If there are more, the oldest are merged.
pub const EPOCHS_MAX: usize = 256;
/// Number of a producer's last batches that are recognised when they are sent again, as in Kafka.
pub const PRODUCER_BATCHES: usize = 5;
/// Most producers that a partition remembers.
pub const PRODUCERS_MAX: usize = 10_000;
/// Memory for the keys of one pass of log compaction. The last batch of a pass may exceed it.
pub const COMPACTION_KEYS_BYTES: usize = 32 << 20;
/// Most bytes of a batch's decompressed records. Compacted topics refuse larger batches. Those that
/// were written before a topic became compacted are kept whole.
pub const RECORDS_BYTES_MAX: usize = 16 << 20;
/// Log compaction may make a batch longer, but only up to this size. So a batch that was admitted
/// always fits into a log entry, a snapshot and a backup.
pub const GROWN_BATCH_BYTES_MAX: usize = 1 << 20;
/// Bytes of the batches that one command brings to a new group, or one batch.
pub const COPIED_BYTES: usize = 1 << 20;
/// Producers that one command brings to a new group.
pub const INTRODUCED_AT_ONCE: usize = 1000;
/// The feature level from which producers can be admitted (`Command::Admit`).
pub const ADMISSION_LEVEL: u32 = 4;
/// The feature level from which members keep the log index of committed offsets. Below it, a
/// transaction that was open for long sets a consumer group back when it commits.
pub const OFFSETS_IN_ORDER_LEVEL: u32 = 4;
/// Longest name of a consumer group or transaction.
pub const NAME_BYTES_MAX: usize = 1024;
