//! SQL as PostgreSQL speaks it: text and parameters in, rows out.
//!
//! A [`Session`] answers one [`Request`] after another in [`Step`]s. It does no I/O and has no
//! clock: what it needs from outside, it asks its host for. A large result is never collected; each
//! step holds one row. `sql_tasks` is the host that ships. In short:
//!
//! ```ignore
//! let mut session = Session::new(&login, &startup_settings, locks)?;
//! while let Some(request) = client.read_request().await? {
//!     session.start(request);
//!     loop {
//!         match session.next(unix_micros_now()) {
//!             // The session needs something, such as:
//!             Step::Need(Need::Snapshot) => session.provide(Answer::Snapshot(read().await?)),
//!             Step::Need(Need::Commit(it)) => session.provide(Answer::Outcome(commit(it).await)),
//!             Step::Need(Need::LocalLock(lock)) => locks.freed(lock).await,
//!             // The client is answered.
//!             Step::Columns(columns) => client.write_row_description(columns),
//!             Step::Row(row) => client.write_data_row(row.values()),
//!             Step::Complete(tag) => client.write_command_complete(tag),
//!             Step::Failed(error) => break client.write_error(error),
//!             Step::Done => break,
//!             other => client.write(other),
//!         }
//!     }
//!     client.flush_or_ready(session.transaction_status());
//! }
//! ```
//!
//! # The way of one SELECT
//!
//! `select name from users where id = 7` passes these files:
//!
//! 1. `session.rs` takes the request. `session/shapes.rs` replaces the 7 by a parameter, and finds
//!    the statement again if the node has run one of this shape. Otherwise `parser.rs` reads it.
//! 2. `session/portal.rs` opens a transaction and asks `plan_cache.rs` for a plan. A plan is kept
//!    until the catalog (`catalog.rs`) or the search path changes.
//! 3. `bind.rs` makes one. `bind/from.rs` finds the table, `bind/expression.rs` gives each
//!    expression a type, and `bind/select.rs` builds the nodes (`plan/node.rs`).
//! 4. At the first run, `planner.rs` moves the condition to the scan, and `planner/scans.rs`
//!    chooses the index for it.
//! 5. `execute.rs` opens a cursor for each node. `execute/scan.rs` reads rows through the
//!    transaction in `context.rs`, and `execute/evaluate.rs` computes expressions.
//! 6. The first read finds no snapshot of the rows. It unwinds the statement (`outcome.rs`), the
//!    host supplies one, and the statement begins again. A statement that runs functions of users
//!    waits in place instead (`context/waits.rs`).
//! 7. The portal encodes each row (`sql_types::value`), and hands it out as a step.
//!
//! Writes go on to `write.rs`, schema changes to `ddl.rs`, and functions of users to `plpgsql.rs`.
//! The crate knows transactions over rows (`sql_transactions`). It may not know a socket, a
//! runtime, the log or the wire protocol.
#![forbid(unsafe_code)]

mod access;
mod activity;
mod bind;
mod catalog;
mod changefeeds;
mod command;
mod context;
mod ddl;
mod execute;
mod functions;
mod inverted;
mod lazy;
pub mod limits;
mod locks;
mod names;
mod outcome;
mod outside;
mod parser;
mod partitions;
mod plan;
mod planner;
mod plpgsql;
mod sequences;
mod session;
mod settings;
mod statistics;
mod step;
pub mod stored_tables;
mod system_tables;
mod write;

pub use access::{Account, AccountChange, Accounts, Password, ScramSecret};
pub use activity::{Activity, ClusterActivity, Encryption, StatementCost, TlsDetails};
pub use catalog::SharedCatalogs;
pub use catalog::tenant_keys::tenant_keys;
pub use command::CopyStep;
pub use context::Clock;
pub use context::effects::notifications::RENAME_CHANNEL;
pub use locks::{Attempt, GivenLocks, Guard, LockAnswer, LockRequest, Locks, Owner, Strength};
pub use outcome::spill_error;
pub use outside::{Outside, Reach, StoredStart, WorkflowStart};
pub use session::checkpoint::{BlockEffect, Checkpoint, LostBlock, block_effects};
pub use session::statement_cache::StatementCache;
pub use session::withdrawal::Intent;
pub use session::{Login, Session};
pub use settings::{PostgresVersion, Server, SessionRoute, Timeout};
pub use sql_types::error::{Error, ErrorFields, SqlState, state};
pub use sql_types::work::{Interrupt, Interrupter, MEMORY_PAUSE_MILLIS, MemoryQueue};
pub use statistics::{
    OtherNodes, Report, SampledPlan, StatementCosts, Statistics, StatisticsRequest,
};
pub use step::{
    Answer, ColumnDescription, CommitKind, DataRow, Format, MovingRows, Need, Notice, Outcome,
    PastRows, Request, ShardMove, StatementThread, Step, TransactionStatus, Wait, WaitTerms,
};
pub use stored_tables::related_tables::{
    Family, database_named, database_numbers, database_rows, families, history_retention,
    slot_bytes,
};
