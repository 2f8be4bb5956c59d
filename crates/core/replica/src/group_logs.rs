//! The groups of one node, and which of them rest.
//!
//! Most turns of the log machine concern one group. A group rests once a turn has found nothing to
//! do for it, and later turns pass it by until its deadline. Invariant: each way to change a group
//! ends its rest, so no caller has to remember that.

use crate::group_log::GroupLog;
use clocks::{GroupId, Monotonic};
use std::collections::BTreeMap;
use std::ops::Deref;

/// Whether the next turn must visit a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    /// It may have changed since its last visit.
    Changed,
    /// Only its last visit has changed it, which may have left work for the next one.
    Visited,
    Resting {
        deadline: Option<Monotonic>,
    },
}

#[derive(Default)]
pub(crate) struct GroupLogs(BTreeMap<GroupId, GroupLog>);

impl Deref for GroupLogs {
    type Target = BTreeMap<GroupId, GroupLog>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl GroupLogs {
    pub(crate) fn insert(&mut self, group: GroupId, log: GroupLog) {
        self.0.insert(group, log);
    }

    pub(crate) fn get_mut(&mut self, group: &GroupId) -> Option<&mut GroupLog> {
        self.0.get_mut(group).map(changed)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut GroupLog> {
        self.0.values_mut().map(changed)
    }

    /// Call it when something has changed that any group's visit may depend on.
    pub(crate) fn wake_all(&mut self) {
        self.values_mut().for_each(drop);
    }

    /// The first group behind `after` that needs a visit, and whether it has changed.
    pub(crate) fn next_due(
        &self,
        after: Option<GroupId>,
        now: Monotonic,
    ) -> Option<(GroupId, Activity)> {
        let first = after.map_or(Some(0), |after| after.0.checked_add(1))?;
        let is_due = |log: &&GroupLog| match log.activity {
            Activity::Resting { deadline } => deadline.is_some_and(|deadline| deadline <= now),
            Activity::Changed | Activity::Visited => true,
        };
        let due = self.0.range(GroupId(first)..).map(|(_, log)| log).find(is_due)?;
        Some((due.group, due.activity))
    }

    /// The earliest deadline of any group.
    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        let deadlines = self.0.values().filter_map(|log| match log.activity {
            Activity::Resting { deadline } => deadline,
            Activity::Changed | Activity::Visited => log.deadline(),
        });
        deadlines.min()
    }
}

fn changed(log: &mut GroupLog) -> &mut GroupLog {
    log.activity = Activity::Changed;
    log
}
