//! The formats of logical replication: how changes and slots are stored, and what subscribers get.
//!
//! ```text
//! writer ─ Change ─▶ pack ─ commit ─▶ change log ─▶ Encoder ─ pgoutput ─▶ subscriber
//!                                         ▲                                   │
//!                                       trimmed ◀──────── Slot ◀─ confirms ───┘
//! ```
//! Not here: which rows are published (`sql`), and all work that waits (`table_tasks`).
#![forbid(unsafe_code)]

mod change_log;
mod command;
pub mod limits;
mod pack;
mod pgoutput;
mod request;
mod slot;

pub use change_log::{ChangeLog, LogHead, Lsn, PackName, Position};
pub use command::{CommandError, ReplicationCommand, SlotSnapshot};
pub use pack::{Action, Change, Route, pack_rows, pack_time};
pub use pgoutput::{ColumnForm, Encoder, Message, RelationForm, StreamError, type_message};
pub use request::{Reader, SlotAnswer, SlotError, SlotRequest, SlotState};
pub use slot::{Lease, Loss, Slot};
