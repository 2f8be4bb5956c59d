//! The limits that all tasks share.

use std::time::Duration;

/// How long a group may take for an answer.
pub const CLUSTER_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause before a group is asked again that its member is still opening.
pub const OPENING_INTERVAL: Duration = Duration::from_millis(20);
/// How long the cluster may take for a request to a decided group.
pub(crate) const DECISION_TIMEOUT: Duration = Duration::from_secs(10);
