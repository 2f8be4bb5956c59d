//! The sizes and times of the page. Times on the board are milliseconds since `dev` opened it.

use std::time::Duration;

use crate::fault_endpoint::LAPSE_AFTER;

/// A fault lasts as long as the nodes keep an injected one.
pub(super) const FAULT_MS: u64 = LAPSE_AFTER.as_secs() * 1000;
/// A node's own clock ends its fault, a little earlier than the page's. So writes of the last
/// moments do not count as served during the fault.
pub(super) const CERTAIN_FAULT_MS: u64 = FAULT_MS - 2_000;
/// What a slow disk adds to each sync.
pub(super) const DISK_DELAY_MS: u64 = 100;
/// A smaller cluster has no majority without one of its voters.
pub(super) const VOTERS_MIN: usize = 3;
/// How long the members may take to catch up after a fault.
pub(super) const HEALING_MS: u64 = 60_000;

/// All keys of the load begin with this.
pub(super) const PREFIX: &str = "quorate-demo/";
pub(super) const KEYS: u64 = 100;
/// Sets that one command of a comparison reads. On a busy machine, round trips take the most time.
pub(super) const KEYS_PER_READ: usize = 20;
/// In each lane, at all members together.
pub(super) const WRITES_PER_SECOND: u32 = 50;
/// The load stops after this time …
pub(super) const LOAD_MS: u64 = 600_000;
/// … or when no page has polled for this long.
pub(super) const UNWATCHED_MS: u64 = 5_000;
/// A load that starts with so many writes in a ledger begins new ledgers. So none has more than
/// twice as many.
pub(super) const LEDGER_WRITES: usize = WRITES_PER_SECOND as usize * (LOAD_MS / 1000) as usize;
/// Time limit of a write, and of the question for a member's role.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit of each step of a comparison.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(15);
/// A shorter time between two acknowledgements is no pause.
pub(super) const PAUSE_MS: u64 = 150;

/// The chart has one bar for so many milliseconds …
pub(super) const BUCKET_MS: u64 = 250;
/// … and so many bars.
pub(super) const BUCKETS: u64 = 180;
/// Changes of one member's role that are kept.
pub(super) const ROLES_MAX: usize = 200;
pub(super) const EXPERIMENTS_MAX: usize = 20;

/// How often members are asked for their roles, and the board for its wishes.
pub(super) const TICK: Duration = Duration::from_millis(50);
/// Without a fault, new writes are compared so often.
pub(super) const COMPARISON_INTERVAL: Duration = Duration::from_secs(5);
/// Largest body of a request from the page.
pub(super) const BODY_BYTES_MAX: usize = 1 << 10;

const _: () = assert!(BUCKETS * BUCKET_MS > 2 * FAULT_MS, "a fault and its healing fit the chart");
