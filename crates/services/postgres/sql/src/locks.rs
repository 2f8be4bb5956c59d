//! Locks: who may write a row next, and advisory locks.
//!
//! Row locks are hints. They make writers wait instead of failing; the check at commit keeps
//! transactions apart even if a lock is lost. Each node has a table of locks. Those that clients
//! ask for are also kept by a leader, so that all nodes know them: see [`LockRequest`].

use bytes::Bytes;
use rows::Timestamp;
use sql_types::error::Error;
use transactions::Patience;

/// Names the session that holds a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner(pub u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strength {
    Shared,
    Exclusive,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The owner has it now, or had it already.
    Taken,
    /// Others hold it.
    Held,
    /// Others hold it, and wait for the owner.
    Deadlock,
}

/// A table of locks that all sessions of a node share.
pub trait Locks: Send + Sync {
    /// `waits` says that the owner will wait if the lock is held.
    fn lock(&self, owner: Owner, key: &Bytes, strength: Strength, waits: bool) -> Attempt;

    /// Whether the row under a lock was written after this timestamp, perhaps by the lock's last
    /// holder. An owner that has read it before then reads it again.
    fn is_written_after(&self, key: &Bytes, seen: Timestamp) -> bool;

    /// Frees these locks, once the owner's transaction has ended.
    fn unlock(&self, owner: Owner, keys: &[Bytes]);

    /// Whether the session with this process waits for a lock: PostgreSQL's isolation tester asks.
    fn is_waiting(&self, process_id: i64) -> bool;

    /// The locks that the session with this process holds, of those whose keys begin with `prefix`.
    fn held_by(&self, _process_id: i32, _prefix: &Bytes) -> Vec<(Bytes, Strength)> {
        Vec::new()
    }

    /// Whether all nodes can know a lock. Then the session asks with
    /// [`Need::ClusterLocks`](crate::Need::ClusterLocks) before it takes one that its client wants.
    fn are_shared(&self) -> bool {
        false
    }
}

/// Locks that all nodes are to know. [`Locks::unlock`] frees them, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockRequest {
    pub strength: Strength,
    pub patience: Patience,
    /// How many are needed, if others are skipped.
    pub enough: usize,
    /// When the rows were read.
    pub seen: Timestamp,
    /// In the order in which they are wanted.
    pub keys: Vec<Bytes>,
}

/// The answer to a [`LockRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockAnswer {
    Given {
        /// With the last change of each row.
        taken: Vec<(Bytes, Timestamp)>,
        /// So many of the keys were looked at.
        examined: usize,
        /// Others have this one. The session asks again, if it waits.
        held: Option<Bytes>,
        guard: Guard,
    },
    Deadlock,
    /// Not all nodes know such locks. Those of this node have to do.
    Unknown,
    Refused(Error),
}

/// A row that changes when the session has lost its advisory locks. Until then it has this value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guard {
    pub key: Bytes,
    pub value: Option<Bytes>,
}
