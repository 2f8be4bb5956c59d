//! All limits of the peer protocol.

/// Largest payload of a frame, in bytes. Limits how much a receiver buffers for a frame.
pub const FRAME_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Most entries of one append. A decoded entry can take about ten times its encoded size.
pub const APPEND_ENTRIES_MAX: usize = 1 << 16;

/// Most voters, outgoing voters or learners of a group.
pub const MEMBERS_MAX: usize = 1 << 10;

/// Most heartbeats in one message. Two members send one or two for each group that they share.
pub const BEATS_MAX: usize = 1 << 16;

/// Most groups in a report of health.
pub const GROUPS_MAX: usize = 1 << 16;

/// Most forwarded commands in one message.
pub const PROPOSED_COMMANDS_MAX: usize = 1 << 16;

/// Most answers in one message.
pub const ANSWERS_MAX: usize = 1 << 16;

/// Most pairs in the answer to a remote read.
pub const PAIRS_MAX: usize = 1 << 16;

/// Most records and ranges that one batch of remote reads asks for …
pub const WANTED_MAX: usize = 1 << 10;
/// … and the bytes of their names at which it ends.
pub(crate) const WANTED_BYTES: usize = 1 << 20;

/// Pairs in the first answer to a scan of unknown length. Many scans end early.
pub(crate) const FIRST_PAIRS: u32 = 64;
/// Each further answer has so many times the pairs of the last one, up to the second number.
pub(crate) const PAIRS_FACTOR: usize = 4;
pub(crate) const SCANNED_PAIRS_MAX: usize = 1 << 14;

/// Bytes in the answer to a remote read of [`FIRST_PAIRS`] or fewer, and in any other. A single
/// pair may be longer.
pub(crate) const SHORT_ANSWER_BYTES: usize = 256 << 10;
pub(crate) const ANSWER_BYTES: usize = 1 << 20;

/// Answers that a remote view keeps, and their bytes. The last one stays in any case.
pub(crate) const KEPT_ANSWERS: usize = 64;
pub(crate) const KEPT_BYTES: usize = 2 << 20;

/// Batches that a remote view has not read yet, and how many of them may be on their way.
pub(crate) const UNREAD_BATCHES: usize = 256;
pub(crate) const SENT_BATCHES: usize = 4;

/// Most state hashes in one message.
pub const HASHES_MAX: usize = 1 << 10;

pub const REFUSAL_TEXT_BYTES_MAX: usize = 512;

/// Most addresses of one member.
pub const ADDRESSES_MAX: usize = 16;

pub const ADDRESS_BYTES_MAX: usize = 256;

pub const NAME_BYTES_MAX: usize = 256;

const _: () = assert!(FRAME_BYTES_MAX < u32::MAX as usize);
const _: () = assert!(2 * WANTED_BYTES + 2 * ANSWER_BYTES < FRAME_BYTES_MAX);
const _: () = assert!(SCANNED_PAIRS_MAX <= PAIRS_MAX);
const _: () = assert!(REFUSAL_TEXT_BYTES_MAX < FRAME_BYTES_MAX);
// The largest command fits into a frame, together with its envelope and message.
const _: () = assert!(replica::COMMAND_BYTES + (32 << 10) < FRAME_BYTES_MAX);
// A discovery answer with the largest number of members fits into a frame.
const _: () = assert!(
    MEMBERS_MAX * (NAME_BYTES_MAX + ADDRESSES_MAX * (ADDRESS_BYTES_MAX + 4) + 64) < FRAME_BYTES_MAX
);
