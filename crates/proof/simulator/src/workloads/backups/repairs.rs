//! Repairs: damage is recorded at random, and coordinators look for it through their faults.
//!
//! The simulated store loses nothing. So no inspection may find a loss, and the first repaired cut
//! must need no older object.

use super::audits::unrestorable;
use super::judge::RESTORABLE;
use super::object_store::{at_once, direct_archive};
use super::profile;
use crate::cluster::witness::{Violation, violation};
use crate::cluster::world::{Phase, World};
use crate::swarm::Swarm;
use archive::{Damage, Stream, Target};
use determinism::{Rng, SECOND};
use std::time::Duration;

const REASON: &str = "the simulation asks for it";
/// Mean nanoseconds between two records.
const INTERVAL: u64 = 10 * SECOND;

pub(super) fn shape(swarm: &mut Swarm, rng: &mut Rng) {
    let Some(archive) = &mut swarm.archive else { return };
    archive.limits.inspection_interval = Some(Duration::from_millis(rng.pick(&[250, 2_000])));
    archive.limits.rebase_manifests = rng.pick(&[8, 16_000]);
}

pub(super) fn plan(world: &mut World) {
    if profile(world).limits.inspection_interval.is_none() {
        return;
    }
    let delay = world.rng.exponential(INTERVAL);
    world.after(delay, |world| {
        if world.phase == Phase::Safety {
            let salt = world.heap.now().0.into();
            let recorded = at_once(direct_archive(world).record_damage(REASON, salt));
            world.check(recorded.map_err(unrestorable));
            plan(world);
        }
    });
}

pub(super) fn check(world: &mut World) -> Result<(), Violation> {
    let archive = direct_archive(world);
    let found = at_once(archive.inspect()).map_err(unrestorable)?;
    let Some(Damage { through, reason, repaired }) = found else { return Ok(()) };
    if reason != REASON {
        return violation(RESTORABLE, format!("an inspection has found that {reason}"));
    }
    let Some(cut) = repaired else { return Ok(()) };
    let point = at_once(archive.find(&Target::Cut(cut.number))).map_err(unrestorable)?;
    let has_old_base =
        |stream: &Stream| stream.base.iter().any(|base| base.pieces > 0 && base.ordered < through);
    if point.manifest.first_needed() <= through || point.manifest.streams.values().any(has_old_base)
    {
        return violation(RESTORABLE, format!("{cut} counts as repaired, but needs old objects"));
    }
    Ok(())
}
