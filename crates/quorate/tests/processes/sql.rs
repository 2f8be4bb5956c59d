//! SQL clients at several nodes.

pub(crate) mod sql_locks;
pub(crate) mod sql_migrations;
