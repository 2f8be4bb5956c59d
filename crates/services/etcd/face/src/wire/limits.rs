//! Limits on messages of the etcd face.
//!
//! Three of them are settings (`node::RequestLimits`). They apply to the whole process, because
//! messages are checked in code that has no handle of a node.

use node::RequestLimits;
use std::sync::OnceLock;

static TOLD: OnceLock<RequestLimits> = OnceLock::new();

/// Sets the limits. A process calls this once, before it serves clients.
pub fn tell(limits: RequestLimits) {
    let told = TOLD.get_or_init(|| limits);
    assert!(*told == limits, "limits of requests do not change while clients are served");
}

fn told() -> RequestLimits {
    TOLD.get().copied().unwrap_or_default()
}

/// Largest encoded size of a request (etcd's `--max-request-bytes`).
#[must_use]
pub fn request_bytes_max() -> usize {
    told().request_bytes
}

/// Largest encoded size of a message: the limit on requests plus etcd's allowance for framing.
#[must_use]
pub fn message_bytes_max() -> usize {
    request_bytes_max() + MESSAGE_OVERHEAD_BYTES
}

/// Most comparisons of a transaction, and most operations in each branch. Nested transactions count
/// together with their outer ones (etcd's `--max-txn-ops`).
#[must_use]
pub fn transaction_operations_max() -> usize {
    told().transaction_operations
}

/// Most simultaneous calls on one connection; `None`: the face's default.
#[must_use]
pub fn concurrent_streams_max() -> Option<u32> {
    told().concurrent_streams
}

/// The same as in etcd.
const MESSAGE_OVERHEAD_BYTES: usize = 512 * 1024;

/// Default limit on the encoded size of a request.
pub const REQUEST_BYTES_MAX: usize = 1_572_864;

/// Default limit on the encoded size of a message.
pub const MESSAGE_BYTES_MAX: usize = REQUEST_BYTES_MAX + MESSAGE_OVERHEAD_BYTES;

/// Default limit on the operations of a transaction.
pub const TRANSACTION_OPERATIONS_MAX: usize = 128;

/// Most levels of nested transactions. The protobuf decoder stops at 100 levels of messages, two
/// for each transaction. This limit is lower, so that the client gets a clear error.
pub const TRANSACTION_DEPTH_MAX: usize = 32;

/// Most comparisons and operations of a transaction, on all levels together. It never exceeds what
/// an entry of the log may hold: a committed entry that cannot be decoded stops every member.
pub const TRANSACTION_ITEMS_MAX: usize = 1 << 14;

/// Longest name of a user or role. Every command of a user contains the name.
pub const ACCOUNT_NAME_BYTES_MAX: usize = 1024;

/// What an item takes in an entry besides the bytes it names
/// (`keyspace::command::Command::weight`).
const ITEM_OVERHEAD_BYTES: usize = 96;

const _: () = assert!(REQUEST_BYTES_MAX < MESSAGE_BYTES_MAX);
const _: () = assert!(TRANSACTION_DEPTH_MAX < TRANSACTION_OPERATIONS_MAX);
const _: () = assert!(TRANSACTION_DEPTH_MAX <= keyspace::limits::TXN_DEPTH_MAX);
const _: () = assert!(TRANSACTION_ITEMS_MAX <= keyspace::limits::TXN_ITEMS_MAX);
const _: () = assert!(
    node::REQUEST_BYTES_MOST + TRANSACTION_ITEMS_MAX * ITEM_OVERHEAD_BYTES + 256
        <= replica::COMMAND_BYTES
);
const _: () = assert!(node::TRANSACTION_OPERATIONS_MOST <= TRANSACTION_ITEMS_MAX);
const _: () = assert!(2 * TRANSACTION_DEPTH_MAX + 8 < 100);
