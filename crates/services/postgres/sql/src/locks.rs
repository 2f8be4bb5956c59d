//! Locks: who may write a row next, and advisory locks.
//!
//! Row locks are hints. They make writers wait instead of failing; the check at commit keeps
//! transactions apart even if a lock is lost. Each node has a table of locks. Unless a lock is
//! delegated to the node, a session first gets it from a leader: see [`LockRequest`].

use bytes::Bytes;
use sql_rows::{GroupId, LockMark, PledgeName, Timestamp};
pub use sql_transactions::Attempt;
pub(crate) use sql_transactions::GrantTime;
use sql_transactions::{LockMode, WaitPolicy, WantedLock};
use sql_types::error::Error;

/// Names the session that holds a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner(pub u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Strength {
    Shared,
    Exclusive,
}

impl From<Strength> for LockMode {
    fn from(strength: Strength) -> LockMode {
        match strength {
            Strength::Shared => LockMode::Shared,
            Strength::Exclusive => LockMode::Exclusive,
        }
    }
}

/// A table of locks that all sessions of a node share.
pub trait Locks: Send + Sync {
    /// `waits` says that the owner will wait if the lock is held.
    fn lock(&self, owner: Owner, key: &Bytes, strength: Strength, waits: bool) -> Attempt;

    /// The same, unless the owner [needs the leader](Locks::needs_leader) for it.
    fn lock_if_delegated(
        &self,
        owner: Owner,
        key: &Bytes,
        strength: Strength,
        waits: bool,
    ) -> Option<Attempt>;

    /// Takes no lock. The owner has to wait if another one of this node may have changed the row.
    fn await_change(&self, owner: Owner, row: &Bytes) -> Attempt;

    /// The exclusive lock of this row stands for no change, until its holder takes it again.
    fn note_unchanged(&self, row: &Bytes);

    /// Whether locks are delegated, this one is not, and the owner does not hold it yet.
    fn needs_leader(&self, owner: Owner, key: &Bytes, mode: LockMode) -> bool;

    /// Whether the row under a lock was written after this timestamp, perhaps by the lock's last
    /// holder. An owner that has read it before then reads it again.
    fn is_written_after(&self, key: &Bytes, seen: Timestamp) -> bool;

    /// The holder of these locks has committed, and is about to free them.
    fn note_commit(&self, locks: &mut dyn Iterator<Item = (&Bytes, Strength)>, at: Timestamp);

    /// No holder that conflicts with this lock has committed later, as far as this node gives the
    /// lock. For a set: no holder of any lock.
    fn last_conflicting_commit(&self, key: &Bytes, strength: Strength) -> Timestamp;

    /// Frees these locks, once the owner's transaction has ended.
    fn unlock(&self, owner: Owner, keys: &[Bytes]);

    /// Whether it is worth asking for [pledges](Locks::pledge_on).
    fn knows_pledges(&self) -> bool {
        false
    }

    /// The pledge of a prepared transaction that excludes this lock of a row or definition.
    fn pledge_on(&self, _key: &Bytes, _lock: LockMark) -> Option<(GroupId, PledgeName)> {
        None
    }

    /// How many prepared transactions the session's database has, about.
    fn prepared_transactions(&self) -> usize {
        0
    }

    /// Whether all nodes can know a lock. Then the session asks with
    /// [`Need::ClusterLocks`](crate::Need::ClusterLocks) before it takes one that its client wants.
    fn are_shared(&self) -> bool {
        false
    }

    /// Whether all nodes know the locks of writers too, or would learn them before they give one.
    fn are_delegated(&self) -> bool {
        false
    }
}

/// Locks that all nodes are to know. [`Locks::unlock`] frees them, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockRequest {
    pub wait_policy: WaitPolicy,
    /// How many are needed, if others are skipped.
    pub enough: usize,
    /// When the rows were read.
    pub seen: Timestamp,
    /// In the order in which they are wanted.
    pub locks: Vec<WantedLock>,
}

/// The answer to a [`LockRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockAnswer {
    Given(GivenLocks),
    Deadlock,
    /// Not all nodes know such locks. Those of this node have to do.
    Unknown,
    Refused(Error),
}

/// What the leader has given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GivenLocks {
    /// With the last change of each row.
    pub taken: Vec<(WantedLock, Timestamp)>,
    /// So many of the locks were looked at.
    pub examined: usize,
    /// Others have this one. The session asks again, if it waits.
    pub held: Option<Bytes>,
    pub has_waited: bool,
    pub granted: GrantTime,
    /// Empty unless the leader has answered a request for advisory locks.
    pub guards: Vec<Guard>,
}

/// A row that changes when the session has lost its advisory locks. Until then it has this value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guard {
    pub key: Bytes,
    pub value: Option<Bytes>,
}
