//! Outbox: what a SQL transaction adds to topics, writes to the keyspace and starts as workflows,
//! exactly once if it commits.
//!
//! ```text
//! sql ── Effect, a row of the transaction ──▶ rows ──▶ Relay ─┬─ a batch a partition ──▶ topics
//!                                                             ├─ a delivery ──▶ keyspace
//!                                                             └─ a round of starts ──▶ workflows
//! ```
//! The pattern is the transactional outbox with a message relay. The relay numbers rounds of
//! effects in the rows' own group before it delivers them. Another relay therefore repeats exactly
//! the round that its predecessor left, and the receivers know the number. Partitions that do not
//! answer keep their last batch until they do, and get a backlog; the others go on. What can never
//! be delivered becomes a dead letter. This crate does no I/O. NOTIFY leaves rows here as well,
//! which nodes with listeners read by themselves.
#![forbid(unsafe_code)]

mod backlog;
mod dead_letter;
mod effect;
mod feed_record;
pub mod limits;
mod message;
mod next_round;
mod notification;
mod partitioner;
mod pending_copy;
mod relay;
mod round;
mod stamps;
mod unanswered;
mod waiting;

pub use dead_letter::{DeadLetter, Failures};
pub use effect::{Effect, Lane};
pub use feed_record::{FeedRecord, Stamp, Tail};
pub use message::{Envelope, Message, RecordOptions};
pub use notification::{NOTIFICATION_STORAGE, Notification, REMOVED_NOTIFICATIONS};
pub use partitioner::{Partitioner, Partitioning};
pub use pending_copy::PendingCopy;
pub use relay::{Action, Relay, Topic};
pub use round::{LastRounds, last_rounds};
pub use topics::RecordHeader;
pub use unanswered::Shipment;
pub use waiting::{LaneWatch, WaitingEffects, waiting_bytes, waiting_count};
