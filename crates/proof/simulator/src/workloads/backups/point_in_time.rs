//! Point-in-time recovery: the cluster loses power at the instant of a random cut, and a new one
//! starts on disks that are restored from the archive. Clients and judges stay the same.
//!
//! A cut is published only after its instant, when clients have been told more. So a *rehearsal*
//! runs the seed first and writes the archive. The judged run then repeats it, event by event, up
//! to the last moment before anything is committed that the cut lacks.
//!
//! The judges forget nothing of Raft's groups. They learn of the entries that were appended but not
//! yet applied, as they do after any power loss. Available databases are the exception of the
//! design (`available::archiving`).

use super::audits::{check_restore, kept_cuts};
use super::judge::{ArchiveJudge, Take, takes_of};
use super::restored_member::{NewCluster, logged_groups, restore_available, restore_groups};
use super::timeline::{Moment, Timeline};
use super::{CORE, SOUND};
use crate::cluster::disk::Crash;
use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::{Event, World};
use crate::faults::fault_atlas::FaultAtlas;
use crate::faults::fault_kind::FaultKind;
use crate::faults::membership_nemesis::MembershipNemesis;
use crate::faults::membership_operator::Tenants;
use crate::faults::rolling_upgrade::LEVEL;
use crate::feature::Feature;
use crate::mark::Mark;
use crate::run::Options;
use crate::swarm::Swarm;
use crate::workloads::{Committed, WORKLOADS, available};
use archive::Point;
use checkers::membership::Memberships;
use clocks::{NodeId, Term};
use cluster::Member;
use determinism::{Instant, Rng, SECOND, Seed};
use std::sync::Arc;
use store::{Engine, MemEngine};

/// Nanoseconds after the cut at which the new members start, at the earliest and at the latest.
const DOWNTIME: (u64, u64) = (SECOND / 2, 2 * SECOND);
/// What the members of the new cluster are told, as if the clock had said so.
const INHERITED_TERM: Term = Term(1 << 20);
/// Cuts that are looked at before the rehearsal goes on.
const CANDIDATES: usize = 8;

pub(super) struct Choice {
    pub(super) point: Point,
    /// The power fails just before this.
    pub(super) instant: Moment,
    pub(super) available: MemEngine,
    pub(super) new: NewCluster,
    /// Those of its founders.
    pub(super) engines: Vec<MemEngine>,
}

/// A restore shortens times to live by the time since the cut, so it needs true dates.
pub(super) fn shape(swarm: &mut Swarm) {
    let has_deadlines = [Feature::STRUCTURES, Feature::SLOTS, Feature::AVAILABLE];
    if has_deadlines.iter().any(|feature| swarm.features.contains(feature)) {
        swarm.faults.remove(&FaultKind::WallStep);
    }
}

pub(super) fn restore_at_random_cut(world: &mut World, seed: Seed, options: &Options) {
    let mut rehearsal = World::new(seed, world.swarm.clone(), options);
    let checked = rehearse(&mut rehearsal, &mut seed.stream("point in time", 0))
        .and_then(|choice| choice.map_or(Ok(()), |it| replace(world, &mut rehearsal, &it, seed)));
    world.check_told(checked);
}

/// `None` if no cut is published in time, or after a violation, which the judged run meets too.
fn rehearse(rehearsal: &mut World, rng: &mut Rng) -> Result<Option<Choice>, Violation> {
    let safety = rehearsal.plan.safety;
    let mut until = rng.between(safety / 8, safety / 2);
    while until < safety * 7 / 8 {
        rehearsal.go_until(Instant(until));
        if rehearsal.is_over() {
            break;
        }
        let mut kept = kept_cuts(rehearsal);
        for _ in 0..CANDIDATES.min(kept.len()) {
            // Later cuts have more history.
            let point = kept.remove(rng.index(kept.len()).max(rng.index(kept.len())));
            let [take] = &takes_of(rehearsal, &point.cut.groups)[..] else { continue };
            let instant = instant_of(rehearsal, &point, take);
            let copy = restore_available(rehearsal, &point)?;
            if available::archiving::can_go_on(rehearsal, &copy, instant.at) {
                check_restore(rehearsal, &point)?;
                let new = NewCluster::of(rehearsal, &point, rehearsal.swarm.nodes)?;
                let restore = |it: &Member| restore_groups(rehearsal, &point, &new, it.id);
                let engines = new.founders.iter().map(restore).collect::<Result<_, _>>()?;
                return Ok(Some(Choice { point, instant, available: copy, new, engines }));
            }
        }
        until += safety / 8;
    }
    Ok(None)
}

/// The last moment of a take at which nothing is committed that its cut lacks.
pub(super) fn instant_of(rehearsal: &mut World, point: &Point, take: &Take) -> Moment {
    let (excluded, _) = rehearsal.judges.of::<Timeline>().first_excluded(&point.cut.groups);
    excluded.min(take.ended)
}

pub(super) fn replace(
    world: &mut World,
    rehearsal: &mut World,
    Choice { point, instant, available, new, engines }: &Choice,
    seed: Seed,
) -> Result<(), Violation> {
    while world.counts.events + 1 < instant.event {
        world.step();
    }
    assert!(world.heap.now() <= instant.at, "the run repeats its rehearsal");
    world.detail(|| format!("the cluster is restored to {:?}", point.cut));
    for (group, kind) in logged_groups(&point.cut) {
        let last = point.cut.groups[&group.0].position.index;
        let entries = rehearsal.judges.of::<Timeline>().entries(group.0, last);
        world.judges.on_handed(&Committed { group, kind, entries, now: world.heap.now() })?;
    }
    (0..world.nodes.len()).for_each(|slot| destroy(world, slot));
    forget_members(world, point, new, seed);
    for (slot, engine) in engines.iter().enumerate() {
        world.nodes[slot].engine = engine.clone();
        move_in(world, slot, new);
    }
    let engine: Arc<dyn Engine> = Arc::new(world.nodes[0].engine.clone());
    world.judges.of::<Timeline>().on_core(&cluster::Reader::open(&engine).expect(SOUND));
    WORKLOADS.iter().for_each(|workload| workload.on_refounded(world, &point.cut));
    world.clients.iter_mut().for_each(|client| client.reconnect());
    world.marks.reach(Mark::RestoredToCut);
    available::archiving::begin_with(world, rehearsal, available)
}

fn destroy(world: &mut World, slot: Slot) {
    if world.nodes[slot].is_up() {
        world.crash(slot, Crash::PowerLoss);
    }
    let kinds = world.kinds(LEVEL);
    let node = &mut world.nodes[slot];
    // A start that was planned must not happen.
    node.life += 1;
    node.wipe();
    node.install_build(LEVEL, kinds);
    (node.vacant, node.rolled_back) = (true, false);
}

/// The new cluster has other members, other hashes of its states, and an archive of its own.
fn forget_members(world: &mut World, point: &Point, new: &NewCluster, seed: Seed) {
    let numbers = |group| new.voters(group).into_iter().map(|NodeId(number)| number);
    world.cluster += 1;
    // Else it would draw the ids and origins again that the rehearsal drew after the cut.
    world.rng = seed.stream("world", world.cluster);
    world.witness.refounded();
    world.nemesis = MembershipNemesis::new(seed);
    world.faults.atlas = FaultAtlas::default();
    world.judges.tenants = Tenants::of(&new.voters(CORE), world.nodes.len());
    world.judges.memberships = Memberships::new(numbers(CORE));
    *world.judges.of() = ArchiveJudge::default();
    world.groups = logged_groups(&point.cut).map(|(group, _)| group).collect();
    for group in &world.groups {
        world.judges.memberships.founded(group.0.into(), numbers(*group).collect());
    }
}

fn move_in(world: &mut World, slot: Slot, new: &NewCluster) {
    let Member { id, peer_addresses, .. } = new.founders[slot].clone();
    let (node, mut config) = (&mut world.nodes[slot], world.swarm.core_config(slot));
    config.member = Member { id, peer_addresses, directory_id: id.0.into(), ..config.member };
    (config.node, config.initial_voters) = (id, new.voters(CORE));
    (config.founders, config.first_inherited_term) = (new.founders.clone(), INHERITED_TERM);
    (node.id, node.config, node.vacant) = (id, config, false);
    let delay = world.rng.between(DOWNTIME.0, DOWNTIME.1);
    world.heap.after(delay, Event::Start { slot, life: node.life });
}
