//! All limits of this crate.

use std::time::Duration;

/// Effects of one round. As many may go on from backlogs.
pub const ROUND_EFFECTS: usize = 2000;
/// Bytes of the effects of one round, unless it has a single one. As many may go on from backlogs.
pub(crate) const ROUND_BYTES: usize = 512 << 10;
/// Bytes of the batches that a group gets at once, unless it is a single one.
pub(crate) const SHIPMENT_BYTES: usize = 2 << 20;
/// Memory of the effects that a relay reads at once.
pub(crate) const READ_BYTES: usize = 8 << 20;
/// How long a round waits for partitions that do not answer.
pub const TIMEOUT: Duration = Duration::from_millis(500);
/// Partitions that the next rounds go on without. Each takes 52 bytes in the record of every round.
/// If there are more, which the effects of one round can cause, all new effects wait.
pub const BACKLOGS_MAX: usize = 4096;
/// The feature level from which rounds go on without partitions that do not answer.
pub(crate) const BACKLOGS_LEVEL: u32 = 4;
/// The feature level from which messages have envelopes, and undeliverable ones are kept.
pub const ENVELOPE_LEVEL: u32 = 6;

const _: () = assert!(52 * (BACKLOGS_MAX + ROUND_EFFECTS) <= ROUND_BYTES);

/// Rows of a lane that are followed to tell how long effects wait.
pub const NOTED_ROWS_MAX: usize = 256;

/// `max.message.bytes` of a changefeed's topic.
pub const FEED_RECORD_BYTES: usize = 8 << 20;
/// [`TIMEOUT`] for changefeeds, whose bulk makes partitions slow.
pub const FEED_TIMEOUT: Duration = Duration::from_secs(5);
/// The feature level from which the records of changefeeds are packed, and stamped by the relay.
pub const PACKS_LEVEL: u32 = 7;
/// [`ROUND_BYTES`] for packs.
pub(crate) const PACKS_ROUND_BYTES: usize = 1 << 20;
/// A transaction writes its records as one row once they have so many bytes.
pub const PACK_BYTES: usize = 64 << 10;
/// Commits whose times a relay remembers. With more of them, some get a later time.
pub(crate) const SIGHTINGS_MAX: usize = 4096;
