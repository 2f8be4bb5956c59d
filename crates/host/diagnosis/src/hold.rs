//! The oldest snapshot of tables that a member holds. Replaced rows stay on disk until it ends.

use crate::member::Member;
use serde::{Deserialize, Serialize};

/// The oldest snapshot that one member holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldSnapshot {
    /// Orders the snapshots of all members.
    pub timestamp: u64,
    /// For how long its session has used it.
    pub seconds: u64,
    /// Of the session, as `pg_stat_activity` shows it.
    pub process_id: i32,
}

/// The oldest one of the cluster. The cluster is healthy in this state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OldestHold {
    /// The member's name.
    pub member: String,
    pub seconds: u64,
    pub process_id: i32,
}

impl std::fmt::Display for OldestHold {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let OldestHold { member, seconds, process_id } = self;
        write!(
            f,
            "SQL session {process_id} at {member} has held a snapshot for {seconds} s; replaced \
             rows stay on disk until its transaction ends"
        )
    }
}

pub(crate) fn of(members: &[Member]) -> Option<OldestHold> {
    let held = members.iter().filter_map(|member| Some((member, member.report()?.held_snapshot?)));
    let (member, held) = held.min_by_key(|(_, held)| held.timestamp)?;
    let HeldSnapshot { seconds, process_id, .. } = held;
    Some(OldestHold { member: member.name.clone(), seconds, process_id })
}
