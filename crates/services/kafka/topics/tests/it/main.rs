//! Tests of the state machine for partitions without a log.

mod compaction;
mod known_producers;
mod offsets;
mod partition_moves;
mod partitions;
mod producers;
mod support;
mod transactions;
