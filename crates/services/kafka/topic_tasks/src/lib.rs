//! The work of leaders for topics: coordinating consumer groups and transactions, and moving
//! partitions between groups.
//!
//! All of it waits through a [`tasks::Host`], so the Kafka face and the simulator run the same
//! code. Not here: what is decided between two waits (`kafka_coordinators`), protocols and
//! permissions.
#![forbid(unsafe_code)]

mod coordinator;
mod creation;
mod error;
mod led;
mod limits;
mod named_locks;
mod partition_balancer;
mod partition_moves;
pub mod reports;
mod transactions;

pub use coordinator::{Coordinator, Leadership, coordinate_groups, read_offsets, write_fenced};
pub use creation::{NewTopic, check_topic_name, create_topic, found_topic_groups};
pub use error::CoordinatorError;
pub use led::Led;
pub use limits::{BALANCE_INTERVAL, MOVED_RECORDS_KEPT};
pub use partition_balancer::balance_partitions;
pub use partition_moves::{drop_abandoned, move_partitions};
pub use transactions::{LockedTransaction, end_abandoned_transactions};
