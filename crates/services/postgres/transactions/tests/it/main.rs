//! Tests of transactions and movers on groups without a log.

mod group;
mod metered_engine;
mod over_groups;
mod random_moves;
mod reserved_rows;
mod scripts;
mod shard_mover;
mod size_balance;
