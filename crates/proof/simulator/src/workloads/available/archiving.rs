//! The available databases in the archive, where they are the exception to the cut: a restored copy
//! has what the coordinator could reach, and may be a moment ahead.

use super::clients::SESSIONS;
use super::judge::{Checked, require};
use super::member::member_at;
use super::{documents, judge, keeper_host};
use crate::cluster::network::Slot;
use crate::cluster::task_host::world_link::Responder;
use crate::cluster::world::World;
use clocks::NodeId;
use crdt_available_tasks::Host;
use crdt_leaderless::Vector;
use crdt_merging::{Backup, inspection};
use determinism::{Instant, MILLISECOND};
use store::{Engine, MemEngine};

/// Nanoseconds between two looks at the coordinator's copy, and how many there are.
const LOOK_INTERVAL: u64 = 10 * MILLISECOND;
const LOOKS: u32 = 300;

/// Waits, as the Redis face does, until a member has what those have that it can reach. Returns
/// these changes.
pub(crate) fn gather(world: &mut World, responder: Responder<bool>) -> Vector {
    let (slot, mut wanted) = (responder.slot, Vector::default());
    let Some(member) = member_at(world, slot) else {
        responder.respond(world, 0, true);
        return wanted;
    };
    for id in member.host.members().value {
        let other = world.slot_of(id);
        let answers = |other: &Slot| {
            let network = &mut world.network;
            let is_open = network.is_open(slot, *other) && network.is_open(*other, slot);
            *other == slot || network.is_up(slot, *other) && is_open && !world.nodes[*other].paused
        };
        let other = other.filter(answers);
        other.and_then(|other| merged(world, other)).iter().for_each(|has| wanted.join(has));
    }
    await_changes(world, responder, wanted.clone(), LOOKS);
    wanted
}

fn await_changes(world: &mut World, responder: Responder<bool>, wanted: Vector, looks: u32) {
    let has_all = merged(world, responder.slot).is_some_and(|has| has.covers(&wanted));
    if has_all || looks == 0 {
        return responder.respond(world, 0, has_all);
    }
    world.in_process(responder.slot, LOOK_INTERVAL, move |world| {
        await_changes(world, responder, wanted, looks - 1);
    });
}

/// `None` unless the member runs and has a whole copy.
fn merged(world: &mut World, slot: Slot) -> Option<Vector> {
    let backup = Backup::open(&member_at(world, slot)?.host.engine());
    backup.expect("memory does not fail")?.has().expect("memory does not fail")
}

fn changes_in(copy: &MemEngine) -> Vector {
    inspection::inventory(&*copy.snapshot()).expect("memory does not fail").has
}

/// A restored copy has what was gathered for its cut, and its elements follow from its changes.
pub(crate) fn check_restored(world: &mut World, copy: &MemEngine, gathered: &Vector) -> Checked {
    let has = changes_in(copy);
    require(has.covers(gathered), "a cut has what reachable members had", || {
        format!("the restored copy has {has:?} and not {gathered:?}")
    })?;
    judge(world).check_copy(&*copy.snapshot(), &has)
}

/// Whether the clients of an instant can go on with this copy. Registers and editors remember their
/// writes, so their databases must be neither behind nor ahead.
pub(crate) fn can_go_on(rehearsal: &mut World, copy: &MemEngine, instant: Instant) -> bool {
    judge(rehearsal).databases_apart(&changes_in(copy), instant).all(|one| one <= SESSIONS)
}

/// All members begin with a copy that is restored from the archive of the rehearsal.
pub(crate) fn begin_with(world: &mut World, rehearsal: &mut World, copy: &MemEngine) -> Checked {
    let members: Vec<NodeId> = world.occupied().iter().map(|slot| world.nodes[*slot].id).collect();
    members.iter().for_each(|member| keeper_host::install_disk(world, *member, copy.crash(0)));
    documents::on_restored(world, &members);
    judge(world).on_restored(judge(rehearsal), &members, &changes_in(copy))
}
