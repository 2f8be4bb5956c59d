//! Steps that run real nodes under faults.

pub(super) mod backup_steps;
pub(super) mod chaos_steps;
pub(super) mod failover_steps;
pub(super) mod healing_steps;
pub(super) mod outbox_steps;
pub(super) mod shard_steps;
