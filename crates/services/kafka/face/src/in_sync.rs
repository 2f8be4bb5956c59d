//! Tells which replicas keep up: the leader of each group watches its followers, and records
//! changes in the group's log, where every broker finds them.
//!
//! Also waits for more replicas than the majority that commits a batch, where a topic asks for that
//! (`min.insync.replicas`).

use crate::directory::Directory;
use crate::dispatch::Dispatch;
use crate::error_code::ErrorCode;
use crate::front_end::Shared;
use crate::limits::CALL_TIMEOUT;
use crate::wire::messages::ProducedTopic;
use clocks::{GroupId, LogIndex, Monotonic, NodeId};
use cluster::{ReplicationFactor, Topic};
use node::{NodeHandle, monotonic_now};
use replica::{GroupStatus, NodeStatus};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use topics::{Reader, record_in_sync};

const INTERVAL: Duration = Duration::from_secs(1);
/// A replica that was not up to date for so long is not in sync, as with Kafka's
/// `replica.lag.time.max.ms`.
const LAG_TIME_MAX: Duration = Duration::from_secs(5);
/// How often a waiting producer's batch is looked for at the followers.
const COPIES_INTERVAL: Duration = Duration::from_millis(5);
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// What the leader of a group remembers about its followers.
#[derive(Debug, Default)]
struct Followers {
    /// What was committed at the last look.
    committed: LogIndex,
    /// When each follower last had all of that.
    up_to_date: BTreeMap<NodeId, Monotonic>,
}

/// What a replica has, and when it last answered.
#[derive(Clone, Copy, Debug)]
struct Follower {
    id: NodeId,
    matched: LogIndex,
    heard: Monotonic,
}

impl Followers {
    /// Updates what is known. Returns those that keep up.
    fn look(
        &mut self,
        committed: LogIndex,
        replicas: impl Iterator<Item = Follower>,
        now: Monotonic,
    ) -> BTreeSet<NodeId> {
        let mut in_sync = BTreeSet::new();
        for replica in replicas {
            // A new leader gives each follower the time to answer.
            let since = self.up_to_date.entry(replica.id).or_insert(now);
            if replica.matched >= self.committed {
                *since = (*since).max(replica.heard);
            }
            if now.since(*since) <= LAG_TIME_MAX {
                in_sync.insert(replica.id);
            }
        }
        self.committed = committed;
        in_sync
    }
}

/// Records which replicas are in sync, for the groups that this node leads, until the node stops.
pub(crate) async fn run(node: NodeHandle, shared: Arc<Shared>) {
    let mut led: BTreeMap<GroupId, Followers> = BTreeMap::new();
    loop {
        tokio::select! {
            () = tokio::time::sleep(INTERVAL) => {}
            () = node.stopping() => return,
        }
        let groups = shared.directories.get(&node).groups.clone();
        led.retain(|group, _| groups.contains(group) && node.led_term(*group).is_some());
        if !groups.iter().any(|group| node.led_term(*group).is_some()) {
            continue;
        }
        let Ok(status) = node.status(STATUS_TIMEOUT).await else { continue };
        for group in groups {
            // The next look tries again.
            if let Err(error) = record(&node, &status, group, &mut led).await {
                tracing::debug!(%error, %group, "the replicas in sync were not recorded");
            }
        }
    }
}

async fn record(
    node: &NodeHandle,
    status: &NodeStatus,
    group: GroupId,
    led: &mut BTreeMap<GroupId, Followers>,
) -> Result<(), String> {
    let Some(term) = node.led_term(group) else { return Ok(()) };
    let Some(status) = status.groups.iter().find(|status| status.group == group) else {
        return Ok(());
    };
    let followers = led.entry(group).or_default();
    let replicas = status.peers.iter().filter(|peer| is_replica(status, peer.node));
    let replicas =
        replicas.map(|peer| Follower { id: peer.node, matched: peer.matched, heard: peer.heard });
    let mut in_sync = followers.look(status.committed, replicas, monotonic_now());
    in_sync.insert(node.member_id());
    let reader = Reader::open(node.engine(), group).map_err(|failure| failure.to_string())?;
    if reader.in_sync().map_err(|failure| failure.to_string())?.as_ref() == Some(&in_sync) {
        return Ok(());
    }
    let written = node.write(group, record_in_sync(term, &in_sync), CALL_TIMEOUT).await;
    written.map(drop).map_err(|error| error.to_string())
}

/// Whether a member keeps the group's records, with a vote or without.
fn is_replica(group: &GroupStatus, member: NodeId) -> bool {
    group.membership.members().contains(&member)
}

/// The members in sync in a group, if its leader has recorded them and this node has a copy.
pub(crate) fn recorded(node: &NodeHandle, group: GroupId) -> Option<BTreeSet<NodeId>> {
    let is_here = node.engine().holds(group);
    // A node whose engine fails stops by itself.
    let recorded = || Reader::open(node.engine(), group).and_then(|reader| reader.in_sync());
    is_here.then(recorded).and_then(Result::ok).flatten()
}

/// The brokers in sync in a group. All its replicas, before its leader has recorded any, or if this
/// node has no copy of the record.
pub(crate) fn in_sync(node: &NodeHandle, directory: &Directory, group: GroupId) -> Vec<i32> {
    let recorded = recorded(node, group);
    let is_in_sync = |node: NodeId| recorded.as_ref().is_none_or(|nodes| nodes.contains(&node));
    let brokers = directory.replicas(group).filter(|broker| is_in_sync(broker.node));
    brokers.map(|broker| broker.id).collect()
}

/// A batch that more replicas must have than the majority that commits it.
pub(crate) struct Demanding {
    group: GroupId,
    replicas: usize,
    /// Its answer: topic and partition in the response.
    answer: (usize, usize),
}

impl Dispatch {
    /// The brokers in sync, for each group that holds partitions of the topic.
    pub(crate) fn in_sync_brokers(
        &self,
        directory: &Directory,
        topic: &Topic,
    ) -> BTreeMap<GroupId, Vec<i32>> {
        let groups: BTreeSet<GroupId> = topic.partitions.iter().map(|place| place.group).collect();
        groups.into_iter().map(|group| (group, in_sync(&self.node, directory, group))).collect()
    }

    /// Checks that a topic's `min.insync.replicas` are in sync. Returns what the batch must wait
    /// for after a majority has it.
    pub(crate) fn check_replicas(
        &self,
        directory: &Directory,
        (group, replicas): (GroupId, usize),
        answer: (usize, usize),
    ) -> Result<Option<Demanding>, ErrorCode> {
        if replicas <= 1 {
            return Ok(None);
        }
        if in_sync(&self.node, directory, group).len() < replicas {
            return Err(ErrorCode::NotEnoughReplicas);
        }
        // With a factor of five, the group may still have three voters.
        let majority = directory.voters.min(ReplicationFactor::Three.voters()) / 2 + 1;
        Ok((replicas > majority).then_some(Demanding { group, replicas, answer }))
    }

    /// Waits for the replicas that appended batches need beyond the majority.
    pub(crate) async fn await_replicas(
        &self,
        demanding: Vec<Demanding>,
        timeout: Duration,
        topics: &mut [ProducedTopic],
    ) {
        for Demanding { group, replicas, answer: (topic, partition) } in demanding {
            let answer = &mut topics[topic].partitions[partition];
            let is_appended = answer.error_code == i16::from(ErrorCode::None);
            if is_appended && !await_copies(&self.node, group, replicas, timeout).await {
                answer.error_code = ErrorCode::NotEnoughReplicasAfterAppend.into();
            }
        }
    }
}

/// Waits until this many replicas have everything that is committed now. False if that takes too
/// long, or this node leads no more.
async fn await_copies(node: &NodeHandle, group: GroupId, copies: usize, timeout: Duration) -> bool {
    let (deadline, mut wanted) = (monotonic_now().after(timeout), None);
    while monotonic_now() < deadline && node.led_term(group).is_some() {
        let status = node.status(STATUS_TIMEOUT).await.unwrap_or_default();
        if let Some(status) = status.groups.iter().find(|status| status.group == group) {
            let wanted = *wanted.get_or_insert(status.committed);
            let replicas = status.peers.iter().filter(|peer| is_replica(status, peer.node));
            if 1 + replicas.filter(|peer| peer.vouched >= wanted).count() >= copies {
                return true;
            }
        }
        tokio::time::sleep(COPIES_INTERVAL).await;
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_and_lagging_followers_drop_out_and_come_back() {
        let second = |second| Monotonic(0).after(Duration::from_secs(second));
        let follower =
            |id, matched, heard| Follower { id: NodeId(id), matched, heard: second(heard) };
        let mut followers = Followers::default();
        let mut look = |at, committed, replicas: [Follower; 2]| {
            let in_sync = followers.look(committed, replicas.into_iter(), second(at));
            in_sync.into_iter().map(|node| node.0).collect::<Vec<_>>()
        };
        assert_eq!(look(10, 100, [follower(1, 0, 0), follower(2, 0, 0)]), [1, 2], "a new leader");
        // 1 is dead. 2 answers, but its log does not grow.
        assert_eq!(look(15, 200, [follower(1, 0, 10), follower(2, 50, 15)]), [1, 2]);
        assert_eq!(look(16, 300, [follower(1, 0, 10), follower(2, 50, 16)]), [0; 0]);
        // 2 has what was committed a look ago, not yet what has been since.
        assert_eq!(look(17, 400, [follower(1, 0, 10), follower(2, 300, 17)]), [2]);
        // Without new entries, silence alone tells.
        assert_eq!(look(23, 400, [follower(1, 400, 23), follower(2, 400, 17)]), [1]);
    }
}
