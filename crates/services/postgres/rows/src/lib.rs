//! Rows: a state machine for versioned rows, written by whole transactions.
//!
//! A transaction reads at a [`Timestamp`], and sends one [`Commit`]: what it read, and what it
//! writes. All members check it at the same place in the log, and take it whole or not at all. So
//! there are no locks in the state, and a member that fails leaves nothing behind.
//!
//! Two clients add to x, which was 5 at timestamp 1. `x@1` is a read of x at 1, `x=6` a write:
//! ```text
//! client A          client B          answer
//! get x at=1                          5
//!                   get x at=1        5
//!                   commit x@1 x=6    committed at 2
//! get x at=1                          5
//! commit x@1 x=7                      refused: what was read has changed
//! get x at=2                          6
//! commit x@2 x=7                      committed at 3
//! ```
//! A still sees 5 after B has committed, because it reads a snapshot. Its commit would undo B's
//! change, so it is refused, and A repeats it on a new snapshot. `testscripts` has more of these.
//!
//! A large transaction is staged first, in many entries (`stages`).
//!
//! This crate does not know SQL, consensus, the log, a clock, a specific engine or other state
//! machines. Not here: the buffer of an open transaction (`sql_transactions`).
#![forbid(unsafe_code)]

mod command;
mod commit;
mod commit_feed;
mod commit_index;
mod conflict_check;
mod deleted_runs;
mod fence;
mod garbage;
mod group_load;
mod key_layout;
pub mod limits;
mod lock_mark;
mod main_record;
mod packed_rows;
mod piece;
mod pledges;
mod reader;
mod refounding;
mod replaced_versions;
mod reservations;
mod row_counts;
mod row_machine;
mod shards;
mod snapshot;
mod sorted_gets;
mod span;
mod staged_key;
mod stages;
mod stamps;
mod time_marks;
mod two_phase;
mod version;
pub mod wanted;

pub use clocks::GroupId;
pub use command::{Command, Outcome, decode_writes, encode_writes};
pub use commit::{
    Commit, Holder, Parts, Read, Staged, Timestamp, Write, is_movable, is_shared, is_table_row,
};
pub use commit_feed::{Feed, FeedPosition, Lookahead};
pub use commit_index::CommitIndex;
pub use deleted_runs::DeletedRuns;
pub use fence::{ChangeList, FENCED, Fence, RepairCommand, RepairStep, Rollback};
pub use garbage::holds::RETENTION_HOLDER;
pub use lock_mark::{LockMark, is_lock_mark};
pub use packed_rows::PackedRows;
pub use piece::{PIECE_KEY_BYTES, PieceName, is_piece, piece_key, row_of_piece};
pub use pledges::{PLEDGE_STORAGE, Pledge, PledgeName, is_pledge};
pub use reader::{Committed, Direction, ReadError, Reader, Row};
pub use refounding::{LostTail, Refounding, agree, lost_tails, refounding};
pub use reservations::Reservation;
pub use row_counts::RowCount;
pub use row_machine::{CODE, kind, kind_with};
pub use shards::shard_command::{MovedRow, ShardCommand, StorageCount};
pub use shards::shard_count::ShardCount;
pub use shards::shard_table::{Place, Shard, ShardTable};
pub use span::Span;
pub use staged_key::{Intent, StagedKey};
pub use stages::{
    IngestEntry, SortedRows, SortedRowsBuilder, StageCommand, StageEntry, StageHolder, StageState,
    StageStatus,
};
pub use stamps::{stamp_block, stamp_step};
pub use time_marks::{Past, TimeMark};
