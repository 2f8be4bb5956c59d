//! Silent Groups: lets transactions go on that need no rows of a group without a majority.
//!
//! Only the first read waits for such a group in vain. Those after it leave the group out, until it
//! answers again. Their stamp still orders them after all that it has committed. Below feature
//! level 8 there are no stamps, and reads wait for all groups.

use crate::limits::{CLUSTER_TIMEOUT, LISTENING_INTERVAL, SILENCE};
use crate::{Tables, lock, unread};
use clocks::GroupId;
use replica::RequestError;
use std::collections::BTreeSet;
use std::sync::Arc;
use tasks::join::all;
use tasks::{Host, SharedHost};

/// Asks silent groups again until it is dropped.
pub(crate) async fn run((host, tables): (SharedHost, Arc<Tables>)) {
    loop {
        host.pause(LISTENING_INTERVAL).await;
        let silent: Vec<GroupId> = lock(&tables.silent).iter().copied().collect();
        let ask = async |group| (group, answers(&*host, group).await);
        for (group, heard) in all(silent.into_iter().map(ask)).await {
            if heard {
                lock(&tables.silent).remove(&group);
            }
        }
    }
}

async fn answers(host: &dyn Host, group: GroupId) -> bool {
    matches!(host.barrier_within(group, SILENCE).await, Ok(()) | Err(RequestError::Behind))
}

/// Has this member catch up with a group whose leader answers soon.
async fn hear(host: &dyn Host, group: GroupId) -> Result<(), RequestError> {
    match host.barrier_within(group, SILENCE).await {
        // It still applies what was committed, which takes its time after a large transaction.
        Err(RequestError::Behind) => host.barrier(group).await,
        heard => heard,
    }
}

impl Tables {
    /// Has this member catch up with the first group, and with these others unless they are silent.
    /// Returns those that are.
    pub(crate) async fn hear_from(
        &self,
        host: &dyn Host,
        first: GroupId,
        others: impl Iterator<Item = GroupId>,
    ) -> Result<BTreeSet<GroupId>, String> {
        let silent = lock(&self.silent).clone();
        let (missing, asked): (Vec<GroupId>, Vec<GroupId>) =
            others.partition(|group| silent.contains(group));
        let mut missing = BTreeSet::from_iter(missing);
        let ask = async |group| {
            let heard = if group == first {
                host.barrier_within(group, CLUSTER_TIMEOUT).await
            } else {
                Box::pin(hear(host, group)).await
            };
            (group, heard)
        };
        if asked.is_empty() {
            ask(first).await.1.map_err(|error| unread(&error))?;
            return Ok(missing);
        }
        for (group, heard) in all([first].into_iter().chain(asked).map(ask)).await {
            match heard {
                Ok(()) => {}
                Err(error) if group == first => return Err(unread(&error)),
                Err(_) => {
                    lock(&self.silent).insert(group);
                    missing.insert(group);
                }
            }
        }
        Ok(missing)
    }

    /// Has this member catch up with a group other than the first. If not, it counts as silent.
    pub(crate) async fn hears(&self, host: &dyn Host, group: GroupId) -> bool {
        let is_heard = hear(host, group).await.is_ok();
        if !is_heard {
            lock(&self.silent).insert(group);
        }
        is_heard
    }

    /// Waits for a group that has been silent.
    pub(crate) async fn await_answer(&self, host: &dyn Host, group: GroupId) -> Result<(), String> {
        host.barrier(group).await.map_err(|error| unread(&error))?;
        lock(&self.silent).remove(&group);
        Ok(())
    }

    pub(crate) fn is_silent(&self, group: GroupId) -> bool {
        lock(&self.silent).contains(&group)
    }
}
