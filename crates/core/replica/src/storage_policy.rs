//! Storage Policy: when a group must stop growing, as the host derives it from sizes and budgets.

use clocks::GroupId;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::{GroupBudget, Shortage};

/// The default leaves everything to the group's kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoragePolicy {
    /// Overrides [`store::MachineKind::gives_way_at`].
    pub gives_way_at: Option<Shortage>,
    /// This node's commands that take space are rejected, however much of the disk is free.
    pub is_full: bool,
    /// For the group's decider.
    pub budgets: Arc<[GroupBudget]>,
}

/// What decides whether non-voting copies fit on this node's disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyRoom {
    /// What copies may still take. At zero, the node drops those that it has.
    pub free_bytes: u64,
    /// The size of one replica, for the groups whose size is known.
    pub group_bytes: BTreeMap<GroupId, u64>,
}
