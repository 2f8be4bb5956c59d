//! Queries that exceed `work_mem`.
