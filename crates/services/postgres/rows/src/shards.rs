//! Key-range shards: where their rows are, and how they move between groups.

pub(crate) mod shard_command;
pub(crate) mod shard_copy;
pub(crate) mod shard_count;
pub(crate) mod shard_move;
pub(crate) mod shard_table;
