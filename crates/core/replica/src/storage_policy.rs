//! Storage Policy: when a group must stop growing, as the host derives it from sizes and budgets.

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
