//! Memory Share: the memory limits of each group at this node.
//!
//! Each group from the settings has the full limits. All groups that were created later share the
//! same amount once more, in equal parts, so many groups need little more memory than few. A part
//! always has room for a large command.

use crate::CoreConfig;
use clocks::GroupId;

/// The smallest part, unless the full limit is smaller.
const PART_LEAST: usize = 4 << 20;

/// Limits of one group, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemoryShare {
    /// Recent entries kept in memory.
    pub(crate) cache_bytes: usize,
    /// Entries that a leader has appended but not committed, and as much again to decide. Groups do
    /// not divide it: admission control keeps these few.
    pub(crate) uncommitted_bytes: usize,
    /// Entries that the applier has received but not applied.
    pub(crate) unapplied_bytes: usize,
}

impl CoreConfig {
    /// The limits of `group` if `founded` groups were created after the first start.
    pub(crate) fn memory_share(&self, group: GroupId, founded: usize) -> MemoryShare {
        let is_founded = self.groups.iter().all(|(always, _)| *always != group);
        let parts = if is_founded { founded.max(1) } else { 1 };
        let part = |whole: usize| (whole / parts).max(whole.min(PART_LEAST));
        MemoryShare {
            cache_bytes: self.window.cache_bytes / parts,
            uncommitted_bytes: self.window.uncommitted_bytes,
            unapplied_bytes: part(self.limits.unapplied_bytes),
        }
    }
}
