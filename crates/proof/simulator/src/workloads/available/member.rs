//! The available databases of one process: they open once the consistent core declares one, and
//! follow its member table.

use super::gossip_host::{GossipHost, Tasks, run_tasks};
use super::judge;
use super::judge::{Checked, Presence, require};
use super::keeper_host::KeeperThread;
use crate::cluster::network::Slot;
use crate::cluster::world::World;
use crate::mark::Mark;
use bytes::Bytes;
use clocks::NodeId;
use cluster::AvailableDatabases;
use crdt_available::Electorate;
use crdt_available_tasks::{Host, Release};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::Engine;
use tokio::sync::oneshot;

/// What a process keeps of the available databases. It is lost in a crash.
pub(super) struct Member {
    pub(super) databases: AvailableDatabases,
    pub(super) keeper: KeeperThread,
    pub(super) host: GossipHost,
    pub(super) tasks: Tasks,
    /// Where the answers to its open questions go, by their numbers.
    pub(super) questions: BTreeMap<u64, oneshot::Sender<Bytes>>,
    /// Members that it releases, with the result once there is one.
    releases: BTreeMap<NodeId, Option<Release>>,
}

/// `None` if the process is down, or knows of no available database.
pub(super) fn member_at(world: &mut World, slot: Slot) -> Option<&mut Member> {
    world.nodes[slot].process.as_mut()?.workloads.of::<Option<Member>>().as_mut()
}

/// Takes what the member has applied of the consistent core.
pub(super) fn follow_core(world: &mut World, slot: Slot) {
    let (core, id) = (world.process(slot).core(), world.nodes[slot].id);
    let databases = core.available_databases().expect("memory does not fail");
    let table = core.member_table().expect("memory does not fail");
    let Some(table) = table.filter(|_| !databases.is_empty()) else { return };
    let listed = core.listed_members().expect("memory does not fail");
    let electorate =
        crdt_available_tasks::electorate(id, &listed, &table.regions, table.changed_at);
    let checked = judge(world).on_voters(core.applied().index, &electorate.voters);
    world.check(checked);
    let members = electorate.members.iter().copied().collect();
    match member_at(world, slot) {
        Some(member) => {
            member.databases = databases;
            member.keeper.electorate = Some(electorate);
        }
        None => open(world, slot, databases, electorate),
    }
    member_at(world, slot).expect("it is open").host.set_members(members);
    run_tasks(world, slot);
}

fn open(world: &mut World, slot: Slot, databases: AvailableDatabases, electorate: Electorate) {
    let id = world.nodes[slot].id;
    let is_founder = databases.values().any(|known| known.founders.contains(&id));
    let keeper = KeeperThread::open(world, slot, is_founder, electorate);
    let host = GossipHost::new(world, slot, Arc::new(keeper.engine.clone()));
    host.set_version(keeper.version());
    host.spawn(Box::pin(crdt_available_tasks::gossip(host.clone())));
    *world.process(slot).workloads.of() = Some(Member {
        databases,
        keeper,
        host,
        tasks: Tasks::default(),
        questions: BTreeMap::new(),
        releases: BTreeMap::new(),
    });
}

/// Whether the member in `via` has released another one for its removal, as etcd's face does.
/// Begins that if it is not under way.
pub(super) fn is_released(world: &mut World, via: Slot, leaver: NodeId) -> bool {
    let acknowledged = judge(world).acknowledged_by(leaver);
    let Some(member) = member_at(world, via) else { return true };
    match member.releases.get(&leaver).copied() {
        Some(None) => return false,
        Some(Some(release)) => {
            member.releases.remove(&leaver);
            return release != Release::Unfinished;
        }
        None => member.releases.insert(leaver, None),
    };
    let host = member.host.clone();
    member.host.spawn(Box::pin(async move {
        let was_listed = host.members().value.contains(&leaver);
        let release = crdt_available_tasks::release_member(&host, leaver).await;
        if release == Release::Unfinished {
            crdt_available_tasks::keep_member(&host, leaver).await;
        }
        host.order(move |world, slot| {
            member_at(world, slot).expect("it runs").releases.insert(leaver, Some(release));
            if was_listed && release == Release::HandedOver {
                world.marks.reach(Mark::WritesHandedOver);
                let checked = judge(world).on_handed_over(leaver, &acknowledged);
                world.check(checked);
            }
        });
    }));
    run_tasks(world, via);
    false
}

/// The copies that are open.
pub(super) fn copies(world: &mut World) -> BTreeMap<NodeId, Arc<dyn Engine>> {
    let slots = world.occupied();
    let copy = |slot| member_at(world, slot).map(|one| (one.host.member(), one.host.engine()));
    slots.into_iter().filter_map(copy).collect()
}

/// The copies have merged, or no database is declared.
pub(super) fn check_settled(world: &mut World) -> Checked {
    let (copies, slots) = (copies(world), world.occupied());
    let Some(process) = world.nodes.iter().find_map(|node| node.process.as_ref()) else {
        return Ok(());
    };
    let core = process.core();
    if core.available_databases().expect("memory does not fail").is_empty() {
        return Ok(());
    }
    require(copies.len() == slots.len(), "healed members converge", || {
        format!("only {:?} have opened the available databases", copies.keys())
    })?;
    let listed = core.members().expect("memory does not fail");
    match listed.iter().all(|member| copies.contains_key(&member.id)) {
        true if judge(world).has_shown_lost_changes(&copies.keys().copied().collect()) => {
            judge::check_merged(&copies, Presence::AllAfterLoss)
        }
        true => judge::check_merged(&copies, Presence::All),
        false => judge::check_merged(&copies, Presence::SomeAbsent),
    }
}
