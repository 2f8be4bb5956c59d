//! All limits of this crate.

use std::time::Duration;

/// Most versions that one step of [`crate::HistorySize`] reads.
pub const COUNTED_VERSIONS: usize = 2048;
/// The step also ends after this many bytes.
pub const COUNTED_BYTES: u64 = 4 << 20;

/// Deepest nesting of transactions that the decoder accepts. Front ends allow less.
pub const TXN_DEPTH_MAX: usize = 128;
/// Most comparisons and operations in one command that the decoder accepts, over all levels.
pub const TXN_ITEMS_MAX: usize = 1 << 16;
/// Longest key. The engine accepts keys of up to 65,535 bytes, and the encoding of a key in the
/// history can take twice its length.
pub const KEY_BYTES_MAX: usize = 32_000;
/// Most bytes of pairs in the answer to a read. gRPC clients do not accept longer messages.
pub const REPLY_BYTES_MAX: usize = i32::MAX as usize;
/// Most bytes of replaced versions that are read for one revision when a watcher catches up.
pub const PREVIOUS_BYTES_MAX: usize = 128 << 20;
/// Most leases renewed by one command.
pub const LEASE_RENEW_MAX: usize = 1024;
/// Longest time to live of a lease in seconds (etcd's `MaxLeaseTTL`).
pub const LEASE_TTL_MAX_S: u64 = 9_000_000_000;
/// Extra time that a lease has on the lease clock after its time to live. It covers the delay
/// between the proposal of a renewal and the answer to the client.
pub const LEASE_SLACK_MS: u64 = 1000;
pub const USERS_MAX: usize = 1 << 16;
pub const ROLES_MAX: usize = 1 << 16;
pub const USER_ROLES_MAX: usize = 1 << 10;
pub const USER_ACCESS_KEYS_MAX: usize = 4;
pub const ROLE_PERMISSIONS_MAX: usize = 1 << 12;
/// Most bytes of one role, since a snapshot contains it as one record.
pub const ROLE_BYTES_MAX: usize = 1 << 20;
/// Longest name of a topic, database or namespace in a permission, including its prefix.
pub const RESOURCE_NAME_BYTES_MAX: usize = 300;
/// Most bytes of the data for SCRAM logins of one user.
pub const VERIFIERS_BYTES_MAX: usize = 1 << 10;

/// Limits of one keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyspaceLimits {
    /// Most bytes that a writing transaction may read and change, approximately. Every member needs
    /// this memory to apply the transaction. A read that sorts counts more than it returns. The
    /// limit decides whether a transaction is refused, so it must be equal on every member with the
    /// same feature level.
    pub txn_bytes_max: usize,
    /// If the events of a batch take more bytes, watchers read them from the history instead.
    pub event_bytes_max: usize,
}

impl Default for KeyspaceLimits {
    fn default() -> KeyspaceLimits {
        KeyspaceLimits { txn_bytes_max: 1 << 30, event_bytes_max: 128 << 20 }
    }
}

/// Limits of the watch hub of one node. They may differ between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatchLimits {
    /// Most bytes of responses that a stream has not consumed yet. If there are more, its watchers
    /// wait and later catch up from the history. One response may exceed the limit.
    pub stream_bytes_max: usize,
    /// A response with several revisions ends after this many bytes of events. If a watcher accepts
    /// fragments, larger responses are split.
    pub response_bytes_max: usize,
    /// Most watchers of one stream.
    pub stream_watchers_max: usize,
    /// Most watchers that catch up in one pass over the history.
    pub catch_up_watchers_max: usize,
    /// A pass over the history ends after the revision at which it has read this many bytes.
    pub catch_up_bytes_max: usize,
}

impl Default for WatchLimits {
    fn default() -> WatchLimits {
        WatchLimits {
            stream_bytes_max: 1024 * 1024,
            response_bytes_max: 512 * 1024,
            stream_watchers_max: 1 << 17,
            catch_up_watchers_max: 512,
            catch_up_bytes_max: 4 * 1024 * 1024,
        }
    }
}

/// When there are leases, a new leader first logs its lease clock after this time.
pub(crate) const LEASE_FIRST_TICK: Duration = Duration::from_millis(250);
/// Longest interval between regular ticks. A new leader loses at most this much time.
pub(crate) const LEASE_TICK_INTERVAL: Duration = Duration::from_secs(1);
/// Leases and keys that one tick revokes. The keys of the last lease may exceed the limit.
pub(crate) const LEASE_REVOKE_MAX: u32 = 512;
/// Shortest pause between ticks that revoke leases. The pause is as long as the last tick took, so
/// that other requests get half of the time.
pub(crate) const LEASE_REVOKE_PACE: Duration = Duration::from_millis(10);
/// Longest pause between such ticks. A tick may have taken long only because it waited for a
/// quorum.
pub(crate) const LEASE_REVOKE_PACE_MAX: Duration = Duration::from_millis(500);

const _: () = {
    core::assert!(TXN_DEPTH_MAX <= TXN_ITEMS_MAX);
    core::assert!(2 * KEY_BYTES_MAX + 64 <= u16::MAX as usize);
    core::assert!(LEASE_TTL_MAX_S < u64::MAX / 1000 - LEASE_SLACK_MS);
};
