//! Shared snapshots and catalogs, and programs that commit.
