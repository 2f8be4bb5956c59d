//! All limits of this crate.

use std::time::Duration;

/// Most bytes of a decision: with its envelope it fits into one log entry.
pub const DECISION_BYTES: usize = 15 << 20;
/// While keys have deadlines, the time is logged this often. A new leader goes on from there, so
/// keys may live longer by this much for each change of the leader.
pub const TIME_INTERVAL: Duration = Duration::from_secs(5);
/// The leader asks again after this time if a request for expired keys had no effect.
pub const EXPIRY_RETRY: Duration = Duration::from_secs(1);
/// Deadlines that a member keeps in memory, and their bytes.
pub(crate) const DEADLINES_KNOWN: usize = 1000;
pub(crate) const DEADLINE_BYTES: usize = 1 << 20;
/// Deleted keys that a member knows at least. It forgets as many when it has twice that.
pub const DELETIONS_KNOWN: usize = 250_000;
/// A deleted structure with so few records goes as its decision is applied, if it is among the
/// first so many of that decision.
pub(crate) const REMOVED_AT_APPLY: usize = 16;
pub(crate) const TRIED_AT_APPLY: usize = 2000;
/// From this feature level on, that is so.
pub(crate) const REMOVAL_FEATURE_LEVEL: u32 = 5;
/// To look for the records of a deleted structure takes as long as to remove so many.
pub(crate) const SCAN_RECORDS: usize = 4;

/// Names up to this length are put together on the stack.
pub(crate) const STACK_NAME_BYTES: usize = 128;

/// Fuel of a decision, which all other writes wait for, and of a read. A unit is a byte that is
/// read.
pub const DECISION_FUEL: usize = 64 << 20;
pub const READ_FUEL: usize = 256 << 20;
/// What a record costs beside its bytes.
pub const RECORD_FUEL: usize = 64;
/// Memory of a decision and of a read.
pub const DECISION_MEMORY_BYTES: usize = 384 << 20;
pub const READ_MEMORY_BYTES: usize = 768 << 20;
/// Processor time of a decision and of a read. Fuel ends most long requests before that.
pub const DECISION_TIME: Duration = Duration::from_millis(1500);
pub const READ_TIME: Duration = Duration::from_secs(10);
/// Beyond these, a request may take so many times as long as its longest traversal.
pub const TRAVERSALS_MAX: u32 = 5;
/// What a request may take at the next leader, if the last one ended or hung while it had it.
pub const REPETITION_MEMORY_BYTES: usize = 64 << 20;
pub const REPETITION_TIME: Duration = Duration::from_millis(250);
/// A frame looks at time and memory after so many steps, and at a step that uses so much.
pub(crate) const LOOK_STEPS: u32 = 32;
pub(crate) const LOOK_FUEL: usize = 256 << 10;

const _: () = assert!(4 * DECISION_BYTES <= REPETITION_MEMORY_BYTES);
const _: () = assert!(2 * READ_FUEL <= READ_MEMORY_BYTES);
