//! `Host`: all that the keeper needs from its member, but for the engine.

use bytes::Bytes;
use clocks::{LogIndex, Monotonic, NodeId, WallTime};
use crdt_leaderless::{Question, Vector};
use crdt_merging::ChangedKey;
use std::collections::BTreeSet;
use store::{BudgetExceeded, Shortage, StoreFailure};

/// The member that a keeper runs at. An error stops the keeper, and its member.
pub trait Host {
    /// Where an answer goes.
    type Reply<T>;

    /// Answers. The asker may have left.
    fn reply<T>(to: Self::Reply<T>, answer: T);

    fn has_left<T>(asker: &Self::Reply<T>) -> bool;

    fn now(&self) -> Monotonic;

    /// The clock by which keys expire. It may stand still.
    fn expiry_now(&self) -> Monotonic {
        self.now()
    }

    fn wall(&self) -> WallTime;

    /// Returns once a batch is durable.
    fn sync(&mut self, batch: &Bytes) -> Result<(), StoreFailure>;

    /// The shortage of disk space from which clients can only delete.
    fn gives_way_at(&self) -> Shortage {
        Shortage::Streams
    }

    /// Checks that a database may grow. An error rejects only the client's calls.
    fn check_budgets(&self, _database: u8) -> Result<(), BudgetExceeded> {
        Ok(())
    }

    /// What the archive has; `None` without one. The log keeps all later changes.
    fn archived(&self) -> Option<Vector> {
        None
    }

    /// Whether a client listens for changed keys.
    fn has_listeners(&self) -> bool;

    /// The engine has a further batch, which brings the copy to this version. `changes` is `None`
    /// if no client listens.
    fn published(&mut self, version: u64, changes: Option<KeyChanges>) -> Result<(), StoreFailure>;

    /// Sends a question. Its answer comes as [`Input::Told`](crate::Input::Told).
    fn ask(&mut self, question: Urgent);

    /// A quorum of these voters has caught up with the change of members at this index.
    fn settled(&mut self, changed_at: LogIndex, voters: &BTreeSet<NodeId>);

    /// This member's keys are damaged, so it holds up no change of members: there may be no other
    /// copy to wait for.
    fn allow_member_changes(&mut self);

    /// Whether readers have to wait, since writes that they have seen here are being salvaged.
    fn set_mending(&mut self, is_mending: bool);

    /// The member has a whole copy again. Returns whether that is recorded.
    fn end_copying(&mut self) -> bool;

    /// All salvaged entries are merged and synced, so their files can go.
    fn end_salvage(&mut self);

    /// A member as the log names it.
    fn title_of(&self, member: NodeId) -> String;
}

/// The keys of one batch. `None`: any key may have changed.
pub type KeyChanges = Option<Vec<ChangedKey>>;

/// A question that does not wait for changes.
pub struct Urgent {
    pub member: NodeId,
    pub round: u64,
    pub question: Question,
    /// Whether the last answer was of no use, so that this one waits for a moment.
    pub is_repeated: bool,
}
