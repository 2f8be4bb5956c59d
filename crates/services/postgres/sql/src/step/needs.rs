//! Needs: what a session asks its host for, and the host's answers.
//!
//! A need ends the session's turn, and [`Session::provide`] takes the answer. On a
//! [`StatementThread`], a statement waits for the answer in place instead.
//!
//! [`Session::provide`]: crate::Session::provide

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use sql_replication::{SlotAnswer, SlotRequest};
use sql_rows::{Commit, GroupId, PledgeName, Span, Timestamp};
use sql_transactions::{Bulk, RowSnapshot, SequenceAnswer, SequenceRequest};

use super::{Notice, Outcome, ShardMove};
use crate::locks::{LockAnswer, LockRequest};
use crate::statistics::{OtherNodes, StatisticsRequest};
use crate::{ClusterActivity, Error};

/// What a session needs from its host. Unless a need names an answer, that is [`Answer::Done`].
#[derive(Clone, Debug)]
pub enum Need {
    /// Make a linearizable read, and answer with its [snapshot](Answer::Snapshot).
    Snapshot,
    /// The same for a small transaction beside the client's.
    AutonomousSnapshot,
    /// Send that transaction, and answer with its [outcome](Answer::Outcome).
    AutonomousCommit {
        commit: Box<Commit>,
        /// It only takes numbers. They stay with the session, also if its transaction runs again.
        takes_numbers: bool,
    },
    /// Ask the counters of sequences, and answer with [`Answer::Sequences`]. If the host sends none
    /// of the requests, the session uses the sequences' rows.
    Sequences(Vec<SequenceRequest>),
    /// Give the transaction its id, and answer with [`Answer::TransactionId`]. A replay of the
    /// transaction asks with the same number, and gets the same id.
    TransactionId(i64),
    /// Resolve what has blocked the last read. The snapshot has recorded it. If that fails, answer
    /// with a snapshot whose reads fail.
    Settle,
    /// Pass this to the other nodes, and answer with [`Answer::Statistics`].
    Statistics(Box<StatisticsRequest>),
    /// Collect what the sessions of all nodes do, and answer with [`Answer::Activity`].
    Activity,
    /// Do this with replication slots, and answer with [`Answer::Slots`].
    Slots(Box<SlotRequest>),
    /// Wait for so long.
    Sleep { micros: u64 },
    /// Wait for [`MEMORY_PAUSE_MILLIS`](crate::MEMORY_PAUSE_MILLIS), while other statements free
    /// memory. The statement keeps its thread's place, so that few of them wait half begun.
    Memory,
    /// Go on on a thread for long statements.
    Thread,
    /// Go on on a thread that may wait. The statement is short so far.
    WaitingThread,
    /// Another session of this node holds this row or advisory lock. Wait until it is free, or for
    /// [`LOCK_WAIT_MILLIS`](crate::limits::LOCK_WAIT_MILLIS) at most.
    LocalLock(Bytes),
    /// A prepared transaction has a lock that the session wants. Wait until its pledge has ended.
    Pledge(GroupId, PledgeName),
    /// Ask for locks that all nodes know, and answer with [`Answer::Locks`]. If others have them
    /// and the session waits, that comes once they are free, or after a second.
    ClusterLocks(Box<LockRequest>),
    /// Keep the commits of others away from these rows, as long as the session
    /// [`holds_tables`](crate::Session::holds_tables). They replace those of the need before. If
    /// the host fails to, the transaction may be refused. Counters of sequences are written back
    /// to their rows first.
    Reserve(Vec<Span>),
    /// A long statement was about to write these rows when others changed one of them. Reserve
    /// them if that goes on.
    ReserveConflicts(Vec<Bytes>),
    /// Send the answer so far, and then these.
    Notices(Vec<Notice>),

    // No statement waits in place for the following ones.
    /// Read as of this timestamp, and answer with [`Answer::ImportedSnapshot`].
    ImportedSnapshot(Timestamp),
    /// Read as of so many milliseconds since 1970, and answer with [`Answer::Past`].
    Past { wall_ms: u64 },
    /// Send the client's transaction, and answer with its [outcome](Answer::Outcome).
    Commit(Box<Commit>),
    /// Stage the bulk of a large transaction, and answer with [`Answer::Staged`]. The next
    /// [`Need::Commit`] commits it too. If the request ends before, it is discarded.
    Stage(Box<Bulk>),
    /// Move rows, and answer with [`Answer::Moved`].
    Move(Box<ShardMove>),
    /// Count `statement_timeout` from now on: another statement of a script begins.
    RestartDeadline,
    /// A procedure has ended a transaction, and goes on in another one. The request must not be
    /// repeated any more. Send the answer so far, and tell a later time from now on.
    NextTransaction,
    /// COPY has used up what the client has sent. Call [`copy_data`](crate::Session::copy_data).
    CopyData,
}

/// The snapshots of a transaction that reads the past.
#[derive(Clone)]
pub struct PastRows {
    /// For definitions and privileges. It has at least what was committed at the past time.
    pub present: Arc<dyn RowSnapshot>,
    pub past: Arc<dyn RowSnapshot>,
}

/// What the host has found for a [`Need`].
pub enum Answer {
    Done,
    TransactionId(Result<sql_transactions::TransactionId, Box<Error>>),
    /// It has at least what was committed when it was asked for.
    Snapshot(Arc<dyn RowSnapshot>),
    /// One of any age, whose reads may fail, if the session
    /// [`may_guess_locks`](crate::Session::may_guess_locks). The statement only learns its locks
    /// from it, and then asks for a snapshot again.
    StaleSnapshot(Arc<dyn RowSnapshot>),
    /// `None` if the timestamp cannot be read any more.
    ImportedSnapshot(Box<Result<Option<Arc<dyn RowSnapshot>>, Error>>),
    /// `None` if that time cannot be read any more.
    Past(Box<Result<Option<PastRows>, Error>>),
    Locks(LockAnswer),
    /// In the order of the requests.
    Sequences(Vec<SequenceAnswer>),
    Outcome(Outcome),
    /// An error is the outcome of the whole transaction.
    Staged(Result<(), Outcome>),
    Moved(Result<(), Box<Error>>),
    Statistics(Box<StatisticsRequest>, OtherNodes),
    Activity(Box<ClusterActivity>),
    Slots(Box<Result<SlotAnswer, Box<Error>>>),
    /// The statement may not wait in place, and fails with this.
    Refused(Box<Error>),
}

/// What a host has to know of the session while it supplies a need.
#[derive(Clone, Copy, Debug, Default)]
pub struct WaitTerms {
    pub lock_timeout: Option<Duration>,
    /// The session has waited for this lock before, and `lock_timeout` counts from then.
    pub continues_lock_wait: bool,
    /// See [`Session::has_sql_privileges`](crate::Session::has_sql_privileges).
    pub has_sql_privileges: bool,
    /// See [`Session::oldest_snapshot`](crate::Session::oldest_snapshot).
    pub oldest_snapshot: Option<Timestamp>,
    /// See [`Session::needs_all_groups`](crate::Session::needs_all_groups).
    pub needs_all_groups: bool,
    /// A snapshot of [one group](sql_transactions::SnapshotScope::Group) will do.
    pub accepts_narrow: bool,
}

/// A need for which a statement waits in place.
#[derive(Debug)]
pub struct Wait {
    pub need: Need,
    pub terms: WaitTerms,
}

impl Wait {
    /// For a need that involves neither locks nor rights.
    pub(crate) fn for_need(need: Need) -> Self {
        Self { need, terms: WaitTerms::default() }
    }

    /// Whether it is known to last as long as a client likes: a sleep, or a wait for a held lock.
    pub fn may_be_long(&self) -> bool {
        matches!(self.need, Need::LocalLock(_) | Need::Pledge(..) | Need::Sleep { .. })
            || self.terms.continues_lock_wait
    }
}

/// A thread that runs one turn of one session, and may block.
pub trait StatementThread: Send + Sync {
    /// Blocks until the host has answered.
    fn wait(&self, wait: Wait) -> Answer;
}
