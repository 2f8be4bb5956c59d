//! Long polls: calls that wait on purpose, so that their duration says nothing about the node.

/// By the names under which they are counted.
pub const LONG_POLLS: &[&str] = &["Fetch", "JoinGroup", "SyncGroup"];
