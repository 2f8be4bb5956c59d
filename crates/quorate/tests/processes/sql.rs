//! SQL clients at several nodes.

mod function_limits;
mod ingestion;
pub(crate) mod sql_locks;
pub(crate) mod sql_migrations;
