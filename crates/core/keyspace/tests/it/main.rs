//! Tests of the keyspace through its public interface.

mod auth;
mod deleted_generations;
mod delivery;
mod envelope;
mod history_size;
mod keyspace_view;
mod lease;
mod recovery;
mod refounding;
mod scripts;
mod shared_buffers;
mod state_watch;
mod support;
