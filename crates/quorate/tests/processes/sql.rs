//! SQL clients at several nodes.

mod function_limits;
pub(crate) mod sql_locks;
pub(crate) mod sql_migrations;
