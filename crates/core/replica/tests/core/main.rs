//! Tests of several node cores through their public interface.

mod accounts_before_events;
mod admission;
mod answering_kind;
mod cluster;
mod copies;
mod damage;
mod direct_writes;
mod disk_space;
mod durable_registration;
mod expired_session;
mod golden;
mod hostile_forwards;
mod incoming_snapshot;
mod large_commands;
mod log_chunks;
mod main_writers;
mod membership;
mod non_voting_copies;
mod rated_cluster;
mod read_deadlines;
mod setbacks;
mod snapshots_for_members;
mod thinnest_thread;
mod upgrades;
mod whole_log;
mod write_fence;
