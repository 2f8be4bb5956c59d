//! Logical replication: slots, their streams, and the trimming of change logs (`sql_replication`).
//!
//! All state lies in rows of the database. So any member serves a slot, and failovers, moves and
//! backups need nothing for it.

mod held_slot;
pub(crate) mod lease_watch;
mod log_view;
mod slots;
mod stream;
pub(crate) mod trimmer;

pub use held_slot::HeldSlot;
pub use stream::ChangeStream;
