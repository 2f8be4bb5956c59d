//! Restores the disk of one member with the shipped code, and converts its groups for the new
//! cluster as the node and the backup rules of the faces do.

use super::audits::unrestorable;
use super::object_store::{at_once, direct_archive};
use super::{CORE, SOUND, all_kinds};
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::swarm::KEYSPACES;
use crate::workloads::available::archived_copy::{AVAILABLE, ArchivedCopy};
use archive::{Cut, Error, Point, Restore};
use clocks::{GroupId, NodeId, WallTime};
use cluster::{Member, Placements};
use keyspace::command::TokenSecret;
use std::collections::BTreeSet;
use std::sync::Arc;
use store::{Engine, MemEngine, Parcel, StateMachine, StoreFailure};
use structures::RestoredFrom;

/// No member of the old cluster has such an id.
const FIRST_MEMBER: u64 = 1_001;

pub(super) struct NewCluster {
    pub(super) founders: Vec<Member>,
    placements: Placements,
}

impl NewCluster {
    pub(super) fn ids(members: usize) -> BTreeSet<NodeId> {
        (FIRST_MEMBER..).take(members).map(NodeId).collect()
    }

    pub(super) fn of(
        world: &mut World,
        point: &Point,
        members: usize,
    ) -> Result<NewCluster, Violation> {
        let core: Arc<dyn Engine> = Arc::new(restore(world, point, [CORE.0].into(), &|restore| {
            Ok(restore.engine.flush()?)
        })?);
        let (core, kinds) =
            (cluster::Reader::open(&core).expect(SOUND), logged_groups(&point.cut).collect());
        let placements = archive::placements(&core, &kinds, &NewCluster::ids(members));
        Ok(NewCluster::placed(members, placements.expect(SOUND)))
    }

    pub(super) fn placed(members: usize, placements: Placements) -> NewCluster {
        let founder = |id: &NodeId| Member {
            id: *id,
            peer_addresses: vec![format!("n{}:2380", id.0)],
            ..Member::default()
        };
        NewCluster { founders: NewCluster::ids(members).iter().map(founder).collect(), placements }
    }

    pub(super) fn voters(&self, group: GroupId) -> Vec<NodeId> {
        let all = || self.founders.iter().map(|founder| founder.id).collect();
        self.placements.get(&group).cloned().unwrap_or_else(all)
    }
}

/// The Raft groups of a cut, with their kinds.
pub(super) fn logged_groups(cut: &Cut) -> impl Iterator<Item = (GroupId, u8)> {
    let groups = cut.groups.iter().map(|(group, at)| (GroupId(*group), at.kind));
    groups.filter(|(group, _)| *group != AVAILABLE)
}

/// The groups in which this member votes.
pub(super) fn restore_groups(
    world: &mut World,
    point: &Point,
    new: &NewCluster,
    member: NodeId,
) -> Result<MemEngine, Violation> {
    let groups = logged_groups(&point.cut).map(|(group, _)| group);
    let own = groups.filter(|group| new.voters(*group).contains(&member));
    restore(world, point, own.map(|group| group.0).collect(), &|restore| refound(restore, new))
}

/// The available databases, which have an engine of their own here. Empty if the cut has none.
pub(super) fn restore_available(world: &mut World, point: &Point) -> Result<MemEngine, Violation> {
    let groups = point.cut.groups.keys().copied().filter(|group| *group == AVAILABLE.0);
    restore(world, point, groups.collect(), &|_| Ok(()))
}

fn restore(
    world: &mut World,
    point: &Point,
    groups: BTreeSet<u32>,
    refound: &dyn Fn(&Restore<'_>) -> Result<(), StoreFailure>,
) -> Result<MemEngine, Violation> {
    let (engine, archiving) = (MemEngine::new(), ArchivedCopy::default());
    let restore = Restore {
        archive: &direct_archive(world),
        point,
        groups,
        engine: &(Arc::new(engine.clone()) as Arc<dyn Engine>),
        kinds: &all_kinds(world),
        leaderless: Some(&archiving),
        store_limits: world.nodes[0].config.store,
    };
    let mut refound = || refound(&restore).map_err(Error::from);
    at_once(restore.run(&mut |_| Ok(()), &mut refound)).map_err(unrestorable)?;
    // Only what the restore has flushed counts.
    Ok(engine.crash(0))
}

pub(super) fn refound(restore: &Restore<'_>, new: &NewCluster) -> Result<(), StoreFailure> {
    let (engine, cut) = (restore.engine, &restore.point.cut);
    let topics = cluster::Reader::open(engine)?.topics()?;
    let is_own = |(group, _): &(GroupId, u8)| *group != CORE && restore.groups.contains(&group.0);
    for (group, code) in logged_groups(cut).filter(is_own) {
        let kind = restore.kinds.iter().find(|kind| kind.code() == code).expect("it is restored");
        let mut machine =
            StateMachine::open(Arc::clone(engine), group, Arc::clone(kind), restore.store_limits)?;
        if KEYSPACES.contains(&group) {
            keyspace::refound(&mut machine, keyspace::Refounding::default(), TokenSecret([9; 32]))?;
            continue;
        }
        machine.refound(&match code {
            topics::CODE => {
                let places = topics.iter().flat_map(|topic| &topic.partitions);
                let own = places.filter(|place| place.group == group && place.epochs_before == 0);
                let partitions = own.map(|place| place.id).collect();
                Parcel::new(topics::Refounding { cluster: cut.number, partitions })
            }
            sql_rows::CODE => Parcel::new(sql_rows::Refounding::default()),
            structures::CODE | cluster::SLOTS_KIND => Parcel::new(restored_from(cut, group)),
            _ => Parcel::new(()),
        })?;
    }
    cluster::refound_placed(engine, cut.feature_level, &new.founders, new.placements.clone())
}

/// The date of a group's state at a cut.
pub(crate) fn restored_from(cut: &Cut, group: GroupId) -> RestoredFrom {
    RestoredFrom(WallTime(cut.time_ms.saturating_sub(cut.groups[&group.0].idle_ms)))
}
