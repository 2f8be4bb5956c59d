//! Topics: a state machine for partitions of Kafka topics. One group holds many partitions.
//!
//! A batch gets its offset when its log entry is applied, so all members assign the same offsets.
//! At that point the batch is committed and can never be taken back. So the end of a partition is
//! also Kafka's high-water mark. The group also stores the committed offsets of consumers, and
//! records of Kafka's coordinators.
//!
//! This crate does not depend on consensus, the log, a clock, a specific engine or other state
//! machines. Not here: the list of topics (`cluster`), and Kafka's protocol.
#![forbid(unsafe_code)]

mod command;
mod committed_offset;
mod compaction;
mod compression;
mod in_sync;
mod key_layout;
mod known_producers;
pub mod limits;
mod move_command;
mod new_batch;
mod partition;
mod partition_codec;
mod partition_move;
mod producer_state;
mod producer_table;
mod reader;
mod record_batch;
mod record_contents;
mod records;
mod refounding;
mod snapshot;
mod topic_machine;

pub use command::{
    Append, Appended, Command, CommittedOffset, Compaction, Marker, Outcome, Producer, Refusal,
    TopicPartition,
};
pub use in_sync::record_in_sync;
pub use known_producers::KnownProducer;
pub use move_command::MoveCommand;
pub use new_batch::{NewRecord, RecordHeader, new_batch};
pub use partition::{Partition, Presence};
pub use partition_move::CopiedPart;
pub use reader::{Fetched, OpenTransaction, Reader, Segment};
pub use record_batch::{
    BadBatch, BatchHeader, HEADER_BYTES, check_batch, correct_newest_time, stamp_append_time,
};
pub use record_contents::{BatchContents, RecordContents};
pub use records::{RecordTimes, check_keys, check_records, first_since};
pub use refounding::Refounding;
pub use topic_machine::{CODE, kind};
