//! Tests of the face from outside: a node that serves it, and a client that speaks its messages.

mod backups;
mod batches;
mod client;
mod logins;
mod long_sessions;
mod memory_pressure;
mod messages;
mod neighbours;
mod notifications;
mod outbox;
mod past;
mod prepared_transactions;
mod replication;
mod retries;
mod roles;
mod sessions;
mod shards;
mod statistics;
mod stops;
mod transaction_ids;
mod waits;

use memory::CountingAllocator;
use std::alloc::System;

/// Sessions are held to their share of the memory.
#[global_allocator]
static ALLOCATOR: CountingAllocator<System> = CountingAllocator(System);
