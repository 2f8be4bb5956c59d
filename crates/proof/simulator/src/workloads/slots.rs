//! Slots: clients of Redis Cluster use keys whose ranges move between groups all the time.
//!
//! Routing, movers and the controller are those of production (`redis_slot_tasks`). The runs cover
//! the tests of MIT 6.824's sharded store: joins and leaves under load, snapshots, missed
//! configurations, restarts of whole groups, lost messages and the deletion of old copies.

mod key_client;
mod operator;
mod shadow_groups;
mod stalling_host;

use crate::cluster::judges::Judges;
use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::mutant::Mutant;
use crate::feature::Feature;
use crate::workloads::roster::Roster;
use crate::workloads::{Committed, Workload};
use clocks::GroupId;
use cluster::{SLOTS_KIND, SlotCommand, SlotMap};
use key_client::{KeyClient, KeyJudge};
use operator::{Duty, Operator};
use redis_commands::ranges;
use redis_slot_tasks::PartSizes;
use shadow_groups::ShadowGroups;
use std::collections::BTreeSet;
use std::sync::Arc;
use store::{Engine, Kind};
use structures::Reader;

impl Feature {
    /// Clients use the slots of Redis Cluster, and an operator moves them.
    pub const SLOTS: Feature = Feature::new(30, "Slots", 10).busy();
    /// Members are drained and take their share again, so that the controller plans again.
    pub const SLOT_DRAINS: Feature = Feature::new(31, "SlotDrains", 40);
    /// Further movers stall between their steps, as deposed leaders do.
    pub const STALLED_MOVERS: Feature = Feature::new(32, "StalledMovers", 50);
    /// Ranges of a sound cluster are repaired, also in the middle of a move.
    pub const SLOT_REPAIRS: Feature = Feature::new(33, "SlotRepairs", 40);
}

const KEY_CLIENTS: usize = 6;
const OPERATORS: [(Feature, Duty); 4] = [
    (Feature::SLOTS, Duty::Move),
    (Feature::SLOT_DRAINS, Duty::Drain),
    (Feature::STALLED_MOVERS, Duty::Stall),
    (Feature::SLOT_REPAIRS, Duty::Repair),
];

/// So small that a range needs several parts and passes.
const SIZES: PartSizes = PartSizes { part_bytes: 1_500, rest_bytes: 400 };

/// Clients use the slots of these hash tags. Two of them share a range.
const TAGS: [&str; 3] = ["a", "b", "gv"];

fn range_of(tag: &str) -> u8 {
    ranges::range_of(ranges::slot(tag.as_bytes()))
}

fn kind() -> Kind {
    redis_slot_tasks::kind(|| redis_commands::range_decider(None))
}

fn map_in(engine: &Arc<dyn Engine>) -> Option<SlotMap> {
    cluster::Reader::open(engine).and_then(|core| core.slot_map()).expect("memory does not fail")
}

pub(super) struct Slots;

impl Workload for Slots {
    fn features(&self) -> &'static [Feature] {
        &[Feature::SLOTS, Feature::SLOT_DRAINS, Feature::STALLED_MOVERS, Feature::SLOT_REPAIRS]
    }

    fn kinds(&self, features: &BTreeSet<Feature>, _: Option<Mutant>) -> Vec<Kind> {
        features.contains(&Feature::SLOTS).then(kind).into_iter().collect()
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        roster.add(Feature::SLOTS, KEY_CLIENTS, KeyClient::new);
        if roster.features.contains(&Feature::SLOTS) {
            for (feature, duty) in OPERATORS {
                roster.add(feature, 1, move |_, rng| Operator::new(duty, rng));
            }
        }
    }

    fn reconcile(&self, drawn: &mut BTreeSet<Feature>) {
        // A restored cluster may lack what was acknowledged.
        if !drawn.contains(&Feature::SLOTS) || drawn.contains(&Feature::RESTORES) {
            drawn.retain(|feature| !self.features().contains(feature));
        }
    }

    fn on_started(&self, world: &mut World, slot: Slot) {
        if world.swarm.features.contains(&Feature::SLOTS) {
            world.judges.of::<ShadowGroups>().limits = world.swarm.core_config(0).store;
            let host = world.process(slot).tasks.host();
            world.begin_background(slot, Box::pin(redis_slot_tasks::control(Arc::clone(&host))));
            world.begin_background(slot, Box::pin(redis_slot_tasks::move_ranges(host, SIZES)));
        }
    }

    fn on_committed(
        &self,
        judges: &mut Judges,
        committed: &Committed<'_>,
    ) -> Result<(), Violation> {
        if committed.kind != SLOTS_KIND {
            return Ok(());
        }
        judges.workloads.of::<ShadowGroups>().apply(committed, &mut judges.marks)
    }

    fn on_refounded(&self, world: &mut World, cut: &archive::Cut) {
        world.judges.of::<ShadowGroups>().refound(cut);
    }

    /// Every move has ended, and every key with a deadline has expired.
    fn is_settled(&self, world: &mut World) -> bool {
        if !world.swarm.features.contains(&Feature::SLOTS) {
            return true;
        }
        let Some((slot, state)) =
            world.occupied().into_iter().find_map(|slot| Some((slot, world.state(slot)?)))
        else {
            return false;
        };
        let Some(map) = map_in(&state.0) else { return true };
        if map.places().any(|(_, place)| place.work.is_none() && !place.is_at_rest()) {
            call_off_moves(world, slot, &map);
        }
        map.places().all(|(_, place)| place.is_at_rest())
            && !world.judges.of::<ShadowGroups>().has_deadlines()
    }

    fn check_final(&self, world: &mut World) -> Result<(), Violation> {
        if !world.swarm.features.contains(&Feature::SLOTS) {
            return Ok(());
        }
        world.judges.of::<ShadowGroups>().ended()?;
        let judge = std::mem::take(world.judges.of::<KeyJudge>());
        judge.check_history()?;
        for state in world.final_states() {
            let Some(map) = map_in(&state.0) else { continue };
            judge.check_counters(|range| {
                Reader::open(&state.0, map.place(range).owner).expect("memory does not fail")
            })?;
        }
        Ok(())
    }
}

/// Moves that have not begun stay undone: in a slow world, a whole share takes minutes.
fn call_off_moves(world: &mut World, slot: Slot, map: &SlotMap) {
    let stays = |range: usize| {
        let place = map.place(range as u8);
        place.moving().map_or(place.owner, |moving| moving.to)
    };
    let (shares, wanted) = (map.shares, Box::new(std::array::from_fn(stays)));
    let plan = cluster::Command::Slots(SlotCommand::Plan { replaces: shares, shares, wanted });
    let host = world.process(slot).tasks.host();
    // If it fails, the next look asks again.
    let asked = async move { drop(host.write(GroupId::CONSISTENT_CORE, plan).await) };
    world.begin_background(slot, Box::pin(asked));
}
