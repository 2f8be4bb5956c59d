//! Silent Groups: lets transactions go on that need no rows of a group without a majority.
//!
//! Only the first read waits for such a group in vain. Those after it leave the group out, until it
//! answers again.

use crate::limits::{CLUSTER_TIMEOUT, LISTENING_INTERVAL, SILENCE};
use crate::{Tables, lock, unread};
use clocks::GroupId;
use replica::RequestError;
use sql_rows::Timestamp;
use std::collections::BTreeSet;
use std::sync::Arc;
use tasks::join::all;
use tasks::{Host, SharedHost};

/// A group has fewer commits than this that a member does not know of.
pub(crate) const COMMITS_UNHEARD_MAX: u64 = 1 << 32;

/// Asks silent groups again until it is dropped.
pub(crate) async fn run((host, tables): (SharedHost, Arc<Tables>)) {
    loop {
        host.pause(LISTENING_INTERVAL).await;
        let silent: Vec<GroupId> = lock(&tables.silent).keys().copied().collect();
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
            others.partition(|group| silent.contains_key(group));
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
                    lock(&self.silent).entry(group).or_default();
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
            lock(&self.silent).entry(group).or_default();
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
        lock(&self.silent).contains_key(&group)
    }

    /// A timestamp that none of the missing groups had reached when it fell silent. Whoever reads
    /// without them reads at this one or a later one. Then what follows is later than what they
    /// have committed. A group that goes on for other members can pass it (`ClusterSnapshot`,
    /// doubtful).
    pub(crate) fn above(&self, missing: &BTreeSet<GroupId>, clock: Timestamp) -> Option<Timestamp> {
        let leap = Timestamp(clock.0 + COMMITS_UNHEARD_MAX);
        let mut silent = lock(&self.silent);
        let above = |group| {
            silent.get_mut(group).map_or(leap, |above: &mut Option<_>| *above.get_or_insert(leap))
        };
        missing.iter().map(above).max()
    }
}
