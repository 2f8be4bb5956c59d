//! Backup Label: when a backup was taken, and what it may lack.
//!
//! It is JSON in an extra entry of the description's list of members, which every release reads and
//! none uses. So releases that know no label restore the file too.

use archive::GroupAtCut;
use clocks::{GroupId, WallTime};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Stands in place of a member's name. No command line can hold it.
pub(super) const LABEL_NAME: &str = "\0label";

/// The date and the quality of a backup. Fields are only added.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupLabel {
    /// Milliseconds since 1970, by the clock of the member that made the backup.
    pub taken_ms: u64,
    /// The groups that may lack acknowledged writes, each with the name of its service.
    pub stale: BTreeMap<u32, String>,
    /// Whether the snapshots of the groups fit together (`backup_rules`).
    pub is_consistent: bool,
    /// For how long the state of a group had not changed by then, where that is known.
    pub(crate) idle_ms: BTreeMap<u32, u64>,
    /// The chain hash of each group at the consistent cut. Empty if the backup is none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) cut: BTreeMap<u32, u64>,
}

impl BackupLabel {
    /// Without a date yet.
    pub(crate) fn of_cut(groups: &BTreeMap<u32, GroupAtCut>) -> BackupLabel {
        BackupLabel {
            is_consistent: true,
            idle_ms: groups.iter().map(|(group, at)| (*group, at.idle_ms)).collect(),
            cut: groups.iter().map(|(group, at)| (*group, at.chain_hash)).collect(),
            ..BackupLabel::default()
        }
    }

    /// Whether the backup is one instant of all groups.
    #[must_use]
    pub fn is_cut(&self) -> bool {
        !self.cut.is_empty()
    }

    /// One sentence for each flaw of the backup.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.stale.is_empty() {
            let title = |(group, service)| format!("{service} (group {group})");
            let groups: Vec<String> = self.stale.iter().map(title).collect();
            warnings.push(format!(
                "the backup may lack acknowledged writes of {}: the node reached no majority \
                 there, or could not catch up",
                groups.join(", ")
            ));
        }
        if !self.is_consistent {
            warnings.push(
                "the groups in the backup do not fit together: a cluster restored from it may lack \
                 the last transactions or S3 objects, or repeat records in topics and keys"
                    .to_owned(),
            );
        }
        warnings
    }

    /// A date at which the group had its state in the backup already. The clocks in that state have
    /// stood still since then at least.
    #[must_use]
    pub fn date_of(&self, group: GroupId) -> WallTime {
        WallTime(self.taken_ms.saturating_sub(self.idle_ms.get(&group.0).copied().unwrap_or(0)))
    }
}
