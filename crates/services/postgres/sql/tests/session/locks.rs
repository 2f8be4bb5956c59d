//! Locks of rows and advisory locks, at one node and at several.

mod advisory_locks;
mod row_locks;
mod shared_locks;
mod writers_across_nodes;
