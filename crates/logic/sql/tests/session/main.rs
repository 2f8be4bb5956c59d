//! Sessions over rows in memory.

mod advisory_locks;
mod concurrency;
mod cursors;
mod databases;
mod effects;
mod extended;
mod inverted_indexes;
mod long_rows;
mod memory_host;
mod migration_reads;
mod migrations;
mod notifications;
mod other_changes;
mod plans;
mod programs;
mod row_locks;
mod rows_read;
mod scripts;
mod shared_locks;
mod sizes;
mod storages;
mod stored_expressions;
mod temporary;
mod transactions;
mod validation;
mod witnesses;
