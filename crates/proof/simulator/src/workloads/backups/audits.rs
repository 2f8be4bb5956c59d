//! Audits: now and then, and at the end, the archive is verified and some kept cuts are restored.

use super::judge::{ArchiveJudge, RESTORABLE, takes_of};
use super::object_store::{at_once, direct_archive};
use super::relay_client::Relays;
use super::restored_member::{NewCluster, restore_available, restore_groups};
use super::{SOUND, all_kinds};
use crate::cluster::witness::{Violation, violation};
use crate::cluster::world::World;
use crate::mark::Mark;
use crate::workloads::available;
use archive::{Error, Point, Target};
use cluster::Placements;
use determinism::SECOND;
use std::sync::Arc;
use store::MemEngine;

/// Nanoseconds before the first audit. Each further one waits for twice the time so far.
const FIRST_AUDIT: u64 = 10 * SECOND;

pub(super) fn plan_audit(world: &mut World) {
    world.after(FIRST_AUDIT.max(2 * world.heap.now().0), |world| {
        let checked = audit(world);
        world.check(checked);
        plan_audit(world);
    });
}

pub(super) fn unrestorable(error: Error) -> Violation {
    Violation { invariant: RESTORABLE, detail: error.to_string() }
}

/// The cuts that have not expired, the oldest first.
pub(super) fn kept_cuts(world: &mut World) -> Vec<Point> {
    let start = at_once(direct_archive(world).start()).expect(SOUND);
    let mut points = Vec::new();
    for manifest in &world.judges.of::<ArchiveJudge>().manifests[start as usize - 1..] {
        let cuts = manifest.cuts.iter().cloned();
        points.extend(cuts.map(|cut| Point { manifest: Arc::clone(manifest), cut }));
    }
    points
}

pub(super) fn audit(world: &mut World) -> Result<(), Violation> {
    let (archive, kept) = (direct_archive(world), kept_cuts(world));
    if world.judges.of::<ArchiveJudge>().manifests.last().is_none_or(|it| it.last_cut.is_none()) {
        return Ok(());
    }
    let verified = at_once(archive.verify(&all_kinds(world), &mut |_| {})).map_err(unrestorable)?;
    if kept.is_empty() || verified.cuts != kept.len() as u64 {
        return violation(RESTORABLE, format!("{} cuts are kept: {verified:?}", kept.len()));
    }
    super::repairs::check(world)?;
    // The oldest one needs most of what retention could delete.
    for Point { cut, .. } in [&kept[0], &kept[world.rng.index(kept.len())]] {
        let point = at_once(archive.find(&Target::Cut(cut.number))).map_err(unrestorable)?;
        if point.cut != *cut {
            return violation(RESTORABLE, format!("{:?} is found for {cut:?}", point.cut));
        }
        check_restore(world, &point)?;
    }
    Ok(())
}

pub(super) fn check_restore(world: &mut World, point: &Point) -> Result<(), Violation> {
    let clone = NewCluster::placed(1, Placements::new());
    let engine = restore_groups(world, point, &clone, clone.founders[0].id)?;
    world.judges.of::<Relays>().check(Arc::new(engine))?;
    let copy = restore_available(world, point)?;
    world.marks.reach(Mark::CutRestored);
    check_available(world, point, &copy)
}

pub(super) fn check_available(
    world: &mut World,
    point: &Point,
    copy: &MemEngine,
) -> Result<(), Violation> {
    let takes = takes_of(world, &point.cut.groups).into_iter().map(|take| take.gathered);
    let gathered = takes.reduce(|mut least, other| {
        least.meet(&other);
        least
    });
    available::archiving::check_restored(world, copy, &gathered.unwrap_or_default())
}
