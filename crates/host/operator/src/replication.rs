//! A change of the replication factor, and the checks that only a running node can make: whether
//! enough members respond, and whether they have room.

use clocks::{GroupId, NodeId};
use cluster::{Command, GroupTable, Member, REPLICATION_LEVEL, ReplicationFactor};
use etcd::{Deadline, refusal};
use node::{NodeHandle, shown_name};
use std::collections::BTreeMap;
use store::StoreFailure;
use tonic::Status;

const CORE: GroupId = GroupId::CONSISTENT_CORE;

pub(crate) async fn set_factor(
    node: &NodeHandle,
    voters: u32,
    deadline: Deadline,
) -> Result<(), Status> {
    let invalid =
        || Status::invalid_argument(format!("the replication factor is 3 or 5, not {voters}"));
    let factor = ReplicationFactor::new(voters).ok_or_else(invalid)?;
    let failed = |error| refusal::status(deadline.explain(error));
    node.read_barrier(CORE, deadline.timeout).await.map_err(failed)?;
    let before = Replicas::read(node).map_err(|failure| refusal::failed_read(&failure))?;
    if factor == before.factor {
        return Ok(());
    }
    if factor > before.factor {
        let bytes = node.group_bytes(deadline.timeout / 4).await;
        let mut rooms = BTreeMap::new();
        for voter in &before.voters {
            rooms.extend(node.room_at(voter.id).await.map(|room| (voter.id, room)));
        }
        before.check_growth(factor, &bytes, &rooms)?;
    }
    node.write(CORE, Command::SetReplicationFactor(factor), deadline.timeout)
        .await
        .map_err(failed)?;
    Ok(())
}

/// Where the replicas are before the change.
struct Replicas {
    feature_level: u32,
    factor: ReplicationFactor,
    voters: Vec<Member>,
    groups: GroupTable,
}

impl Replicas {
    fn read(node: &NodeHandle) -> Result<Replicas, StoreFailure> {
        let core = node.cluster()?;
        let voters = core.listed_members()?.into_iter().filter(|listed| !listed.learner);
        Ok(Replicas {
            feature_level: core.feature_level(),
            factor: core.replication_factor()?,
            voters: voters.map(|listed| listed.member).collect(),
            groups: core.groups()?,
        })
    }

    /// `rooms` has the free bytes of the voters that respond. Each needs room for an even share.
    fn check_growth(
        &self,
        factor: ReplicationFactor,
        bytes: &BTreeMap<GroupId, u64>,
        rooms: &BTreeMap<NodeId, u64>,
    ) -> Result<(), Status> {
        let (wanted, all, up) = (factor.voters(), self.voters.len(), rooms.len());
        let lacks = |what: String| {
            Err(Status::failed_precondition(format!("{wanted} replicas need {what}")))
        };
        if self.feature_level < REPLICATION_LEVEL {
            return lacks(format!(
                "feature level {REPLICATION_LEVEL}: upgrade all nodes, then finalize"
            ));
        }
        if up < wanted {
            return lacks(format!(
                "{wanted} voting nodes; the cluster has {all}, and {up} respond"
            ));
        }
        let total: u64 = self.groups.keys().filter_map(|group| bytes.get(group)).sum();
        let share = total / up as u64 * wanted as u64;
        for voter in &self.voters {
            let own = self.groups.values().filter(|group| {
                !group.is_placed_without(voter.id) || group.copies.contains(&voter.id)
            });
            let more = share.saturating_sub(own.filter_map(|group| bytes.get(&group.id)).sum());
            if let Some(room) = rooms.get(&voter.id).filter(|room| **room < more) {
                let (name, more, room) = (shown_name(voter), more.div_ceil(1 << 20), room >> 20);
                return lacks(format!("{more} MiB more on {name}, which has room for {room} MiB"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::{Duty, FoundedGroup};

    /// The first three of five members hold a group of 100 MiB.
    fn refusal(feature_level: u32, rooms_mib: &[u64]) -> Option<String> {
        let member = |id| Member { id: NodeId(id), name: format!("n{id}"), ..Member::default() };
        let (id, placement) = (GroupId(16), [1, 2, 3].map(NodeId).into());
        let (voters, copies) = ([].into(), Vec::new());
        let group = FoundedGroup { id, kind: 4, voters, placement, copies, duty: Duty::Unknown };
        let (voters, groups) = ((1..=5).map(member).collect(), [(id, group)].into());
        let before = Replicas { feature_level, factor: ReplicationFactor::Three, voters, groups };
        let rooms = (1..).map(NodeId).zip(rooms_mib.iter().map(|mib| mib << 20)).collect();
        let checked =
            before.check_growth(ReplicationFactor::Five, &[(id, 100 << 20)].into(), &rooms);
        checked.err().map(|status| status.message().to_owned())
    }

    #[test]
    fn growth_needs_the_level_five_members_and_room_for_what_they_lack() {
        assert_eq!(refusal(6, &[1, 1, 1, 100, 100]), None);
        for (refusal, cause) in [
            (refusal(5, &[]), "feature level 6"),
            (refusal(6, &[100; 4]), "has 5, and 4 respond"),
            (refusal(6, &[1, 1, 1, 100, 99]), "100 MiB more on n5, which has room for 99 MiB"),
        ] {
            assert!(refusal.as_ref().is_some_and(|why| why.contains(cause)), "{refusal:?}");
        }
    }
}
