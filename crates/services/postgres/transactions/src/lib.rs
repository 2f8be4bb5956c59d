//! Transactions over rows: snapshot, own writes, savepoints, and what is checked at commit.
//!
//! Sans-IO and synchronous: rows come from a [`RowSnapshot`], and the result is a
//! [`sql_rows::Commit`] that the host sends. May not know SQL, sockets, clocks or the log.
#![forbid(unsafe_code)]

mod bulk;
mod co_written;
mod delegations;
mod home;
mod large_value;
mod load_balance;
mod lock_call;
mod lock_keeper;
mod lock_layout;
mod lock_names;
mod lock_table;
mod long_row;
mod prepared;
mod progress;
mod read_set;
mod recent_holders;
mod reserved_rows;
mod routes;
mod row_set;
mod row_snapshot;
mod sequence_call;
mod sequence_counter;
mod sequence_row;
mod shard_mover;
mod size_balance;
pub mod spill;
mod stamp_counter;
mod tenant_split;
mod transaction;
mod transaction_id;
mod two_phase_commit;
mod wait_graph;

pub use bulk::{Bulk, KeyStream, NewStorages, SortedKeys};
pub use co_written::{Changed, united};
pub use delegations::{Admission, Delegation, Delegations, Extent, Grant, OwnDelegations, Recall};
pub use home::{DatabaseRows, Home, HomeState, database_guard_key, database_guards, outbox_trace};
pub use large_value::{LargeValue, REFERENCE_BYTES};
pub use load_balance::{DatabaseLoad, LoadBalance, Work};
pub use lock_call::{
    CommitNotice, FreedLocks, GUARD_STORAGE, Given, GivenEnd, GrantTime, Handover, LockAnswer,
    LockAsk, LockCall, SessionReport, WaitPolicy, guard_key,
};
pub use lock_keeper::{LockKeeper, Locked, OpenChanges, Wakes};
pub use lock_layout::{KeeperRole, LockLayout, LockRanges, LockSite, SiteId};
pub use lock_names::{LockMode, LockName, Scope, WantedLock, is_advisory};
pub use lock_table::{Attempt, LockTable, SessionLock};
pub use long_row::{LONG_ROWS_LEVEL, Pieces, RowName};
pub use prepared::{Finish, Preparation, PreparedRecord, PreparedStep, StagedPart};
pub use progress::{Phase, Progress};
pub use read_set::compact_reads;
pub use recent_holders::RecentHolders;
pub use reserved_rows::{ReservationRequests, ReservedRows};
pub use routes::{Route, Routes};
pub use row_set::{ROW_SETS_LEVEL, RowParts, RowSet, locks_overlap, row_hash};
pub use row_snapshot::{Direction, Row, RowSnapshot, SnapshotScope, Unready};
pub use sequence_call::{
    SequenceAction, SequenceAnswer, SequenceCall, SequenceDefinition, SequenceReply,
    SequenceRequest,
};
pub use sequence_counter::{COUNTERS_LEVEL, NextMark, SequenceCounter};
pub use sequence_row::{NumberBlock, SequenceRow, SequenceState, SequenceSteps, UnusedNumbers};
pub use shard_mover::{Action, ShardMover};
pub use size_balance::{
    GroupSize, KeyRange, SizeBalance, SizeStep, StepKind, Weights, detach, is_detached,
};
pub use stamp_counter::{StampCounter, StampRequest};
pub use tenant_split::{TenantKey, TenantSplit, groups_for};
pub use transaction::{
    Check, CursorSnapshot, KeySet, OUTBOX_STORAGES, ReadAhead, ReadMark, RowSorter, Savepoint,
    SortedBatch, Transaction,
};
pub use transaction_id::{OpenIds, OpenRow, TransactionId};
pub use two_phase_commit::{TwoPhaseCommit, Verdict};
pub use wait_graph::{WaitGraph, WaitingSession};
