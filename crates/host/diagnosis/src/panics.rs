//! Panics that a member has survived. Their messages may quote clients' data, so only the member's
//! log has them.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The panics of one member since its process started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Panics {
    pub parked: Vec<ParkedApplier>,
    pub tasks: Vec<TaskPanics>,
}

/// An applier that has panicked. The member applies no more entries of its groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParkedApplier {
    pub service: String,
    /// All groups of the applier.
    pub groups: BTreeSet<u32>,
    /// The group that it worked on.
    pub group: u32,
    /// The first entry of that group that is not applied.
    pub index: u64,
    /// The last entry of the batch. Any entry from `index` up to it may be the cause.
    pub last_index: u64,
}

/// The panics in the background tasks of one service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskPanics {
    pub service: String,
    pub count: u64,
    /// Time since the last one.
    pub seconds_ago: u64,
}

impl Panics {
    /// Whether the member applies no more entries of this group.
    #[must_use]
    pub fn has_parked(&self, group: u32) -> bool {
        self.parked.iter().any(|applier| applier.groups.contains(&group))
    }
}

/// A sentence without its subject, the member.
impl fmt::Display for ParkedApplier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ParkedApplier { service, group, index, last_index, .. } = self;
        write!(f, "has parked {service}: its applier panicked in group {group} at index {index}")?;
        if last_index > index {
            write!(f, " or a later one up to {last_index}")?;
        }
        Ok(())
    }
}
