//! Partition Balancer: after a join, spreads the partitions of existing topics over all groups.
//!
//! Used by Redpanda. The leader of the consistent core founds one group for each voter, and begins
//! one move at a time. It ends when the groups' numbers of partitions differ by at most one, in
//! each topic and over all topics. Partitions that an operator has placed neither move nor count.
//!
//! Invariant: nothing moves again until the cluster has more groups, so deleting a topic or moving
//! a partition by hand causes no further move. Not here: carrying out a move (`partition_moves`).

use crate::creation::{found_topic_groups, topic_groups};
use crate::limits::MOVE_INTERVAL;
use clocks::GroupId;
use cluster::{Command, MoveCommand, Reader, SPREAD_LEVEL};
use replica::RequestError;
use std::collections::BTreeMap;
use std::time::Duration;
use store::StoreFailure;
use tasks::{Host, SharedHost};

const CORE: GroupId = GroupId::CONSISTENT_CORE;

/// Looks for new members once in each `interval`. Never returns.
pub async fn balance_partitions(host: SharedHost, interval: Duration) {
    let mut before = None;
    loop {
        host.pause(interval).await;
        // An engine that fails stops the member by itself.
        let size = host.leads(CORE).and_then(|_| size_of_cluster(&*host).ok().flatten());
        // Nodes often join one after the other, and a new group needs time to get its replicas.
        let is_steady = std::mem::replace(&mut before, size) == size;
        let Some(size) = size.filter(|_| is_steady) else { continue };
        let result = if size.groups < size.voters {
            found_topic_groups(&*host, size.voters).await
        } else {
            balance(&*host, size).await
        };
        if let Err(error) = result {
            tracing::debug!("partitions spread later: {error}");
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ClusterSize {
    voters: usize,
    /// Those that hold partitions.
    groups: usize,
}

/// `None` if there is nothing to balance.
fn size_of_cluster(host: &dyn Host) -> Result<Option<ClusterSize>, StoreFailure> {
    let core = host.cluster()?;
    let groups = topic_groups(&core)?.len();
    if groups == 0 || core.feature_level() < SPREAD_LEVEL {
        return Ok(None);
    }
    let voters = core.listed_members()?.iter().filter(|member| !member.learner).count();
    let is_balanced = groups >= voters && groups <= core.balanced_groups()? as usize;
    Ok((!is_balanced).then_some(ClusterSize { voters, groups }))
}

/// Moves partitions as long as this member leads the core and the cluster keeps its size.
async fn balance(host: &dyn Host, size: ClusterSize) -> Result<(), RequestError> {
    while host.leads(CORE).is_some() && size_of_cluster(host) == Ok(Some(size)) {
        // It reads all topics.
        let next = host.read(|engine| next_command(&Reader::open(engine)?)).await;
        match next.ok_or(RequestError::Stopping)? {
            Ok(Some(command)) => drop(host.write(CORE, Command::Moves(command)).await?),
            Ok(None) | Err(_) => host.pause(MOVE_INTERVAL).await,
        }
    }
    Ok(())
}

/// `None` while a partition moves.
fn next_command(core: &Reader) -> Result<Option<MoveCommand>, StoreFailure> {
    if core.partition_moves()?.iter().any(|known| !known.is_done) {
        return Ok(None);
    }
    let groups = topic_groups(core)?;
    let mut topics = Vec::new();
    for topic in core.topics()? {
        let by_hand = core.placed_by_hand(&topic)?;
        let places = (0..).zip(&topic.partitions).filter(|(index, _)| !by_hand.contains(index));
        let partitions = places.map(|(index, place)| (index, place.group)).collect();
        topics.push(Movable { topic: topic.id, partitions });
    }
    let balanced = MoveCommand::Balanced { groups: groups.len() as u32 };
    Ok(Some(next_move(&groups, &topics).unwrap_or(balanced)))
}

/// The partitions of a topic that may move.
#[derive(Clone, Debug)]
struct Movable {
    topic: u128,
    /// The group of each index.
    partitions: BTreeMap<u32, GroupId>,
}

impl Movable {
    fn count_in(&self, group: GroupId) -> usize {
        self.partitions.values().filter(|own| **own == group).count()
    }

    fn one_move(&self, from: GroupId, to: GroupId) -> Option<MoveCommand> {
        let (index, _) = self.partitions.iter().rfind(|(_, own)| **own == from)?;
        Some(MoveCommand::Spread { topic: self.topic, index: *index, to })
    }
}

/// Balances each topic first, and then the totals with moves that keep each topic balanced. Each
/// move makes the differences smaller, so there is a last one.
fn next_move(groups: &[GroupId], topics: &[Movable]) -> Option<MoveCommand> {
    let total = |group: &GroupId| (*group, topics.iter().map(|one| one.count_in(*group)).sum());
    let totals: BTreeMap<GroupId, usize> = groups.iter().map(total).collect();
    let within_topic = topics.iter().find_map(|topic| {
        let loads = || groups.iter().map(|group| (topic.count_in(*group), totals[group], *group));
        let ((most, _, from), (fewest, _, to)) = (loads().max()?, loads().min()?);
        topic.one_move(from, to).filter(|_| most > fewest + 1)
    });
    within_topic.or_else(|| {
        let loads = || totals.iter().map(|(group, total)| (*total, *group));
        let ((most, from), (fewest, to)) = (loads().max()?, loads().min()?);
        let topic = topics.iter().find(|topic| topic.count_in(from) > topic.count_in(to))?;
        topic.one_move(from, to).filter(|_| most > fewest + 1)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Topics of these sizes, placed in turns on the first groups as at their creation.
    fn created(sizes: &[u32], groups: u32) -> Vec<Movable> {
        let mut turns = (0..groups).map(GroupId).cycle();
        let topic = |(topic, size): (u128, &u32)| Movable {
            topic,
            partitions: (0..*size).zip(turns.by_ref()).collect(),
        };
        (0..).zip(sizes).map(topic).collect()
    }

    /// Makes all moves, and returns their number.
    fn settle(groups: &[GroupId], topics: &mut [Movable]) -> usize {
        let mut moves = 0;
        while let Some(MoveCommand::Spread { topic, index, to }) = next_move(groups, topics) {
            topics[topic as usize].partitions.insert(index, to);
            moves += 1;
            assert!(moves < 1000, "it never ends");
        }
        moves
    }

    fn difference(counts: impl Iterator<Item = usize> + Clone) -> usize {
        counts.clone().max().unwrap() - counts.min().unwrap()
    }

    #[test]
    fn each_topic_and_the_totals_are_balanced_with_few_moves() {
        let sizes: [&[u32]; 5] = [&[24], &[1; 30], &[3; 11], &[20, 1, 2, 7, 1, 50], &[2]];
        for sizes in sizes {
            for (before, after) in [(1, 3), (3, 3), (3, 4), (3, 6), (6, 9)] {
                let groups: Vec<GroupId> = (0..after).map(GroupId).collect();
                let mut topics = created(sizes, before);
                let moves = settle(&groups, &mut topics);
                for topic in &topics {
                    assert!(difference(groups.iter().map(|group| topic.count_in(*group))) <= 1);
                }
                let total = |group: &GroupId| topics.iter().map(|one| one.count_in(*group)).sum();
                assert!(difference(groups.iter().map(total)) <= 1, "{sizes:?} on {after}");
                let in_new_groups: usize = groups[before as usize..].iter().map(total).sum();
                assert!(moves <= in_new_groups * 5 / 4, "{sizes:?} on {after}: {moves} moves");
            }
        }
    }
}
