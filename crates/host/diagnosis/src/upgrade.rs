//! Whether an upgrade waits to be finalized.

use crate::member::{Member, names};
use serde::Serialize;

/// An upgrade that can still be rolled back. The cluster is healthy in this state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PendingUpgrade {
    /// The feature level in force.
    pub in_force: u32,
    /// The highest level that a member supports.
    pub supported: u32,
    /// Whether every member has reported that it supports this level.
    pub can_finalize: bool,
    /// The state and the next step, in one sentence.
    pub advice: String,
}

/// `None` if no member reports a level above the one in force.
pub(crate) fn of(members: &[Member]) -> Option<PendingUpgrade> {
    let levels = |member: &Member| member.report()?.feature_levels;
    let in_force = members.iter().filter_map(levels).map(|levels| levels.in_force).max()?;
    let supported = members.iter().filter_map(levels).map(|levels| levels.supported).max()?;
    if supported <= in_force {
        return None;
    }
    let lags = |member: &&Member| levels(member).is_none_or(|own| own.supported < supported);
    let lagging = names(members.iter().filter(lags));
    let advice = match lagging.as_str() {
        "" => format!(
            "all nodes support feature level {supported}, and {in_force} is in force; run \
             quorate upgrade finalize once you no longer need to roll back"
        ),
        lagging => format!(
            "feature level {in_force} is in force; level {supported} needs {lagging} up and \
             upgraded"
        ),
    };
    Some(PendingUpgrade { in_force, supported, can_finalize: lagging.is_empty(), advice })
}
