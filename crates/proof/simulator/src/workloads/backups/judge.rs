//! The judge of the archive: checks each manifest at the moment of its creation.
//!
//! Not here: reading the objects that it names (`audits`).

use super::object_store::{at_once, direct_archive, objects};
use super::profile;
use super::settings::AMPLE_LOG_BYTES;
use super::timeline::{Groups, Moment, Timeline};
use crate::cluster::witness::{Violation, violation};
use crate::cluster::world::World;
use crate::faults::fault_kind::FaultKind;
use crate::feature::Feature;
use crate::mark::Mark;
use crate::workloads::available::archived_copy::AVAILABLE;
use archive::{Archiver, Cut, Error, Manifest, ObjectStore, Stream};
use clocks::{GroupId, LogIndex};
use crdt_leaderless::Vector;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) const RESTORABLE: &str = "every kept cut can be restored";

#[derive(Default)]
pub(super) struct ArchiveJudge {
    /// Also those that have expired.
    pub(super) manifests: Vec<Arc<Manifest>>,
    pub(super) takes: Vec<Take>,
    /// By group: the last index up to which a member has got a snapshot in place of the log.
    replaced: BTreeMap<u32, LogIndex>,
    /// Since when the cluster has waited for nothing but the archive.
    settled: Option<Moment>,
}

/// A coordinator has taken a cut.
#[derive(Clone)]
pub(super) struct Take {
    pub(super) begun: Moment,
    pub(super) ended: Moment,
    /// What the members that it could reach had of the available databases.
    pub(super) gathered: Vector,
}

impl ArchiveJudge {
    pub(super) fn on_log_replaced(&mut self, group: GroupId, index: LogIndex) {
        let replaced = self.replaced.entry(group.0).or_default();
        *replaced = index.max(*replaced);
    }

    /// The spans since `log_since` must lead from each base to the cut.
    fn check_logs(&self, manifest: &Manifest, cut: &Cut) -> Result<(), Violation> {
        for (group, at) in &cut.groups {
            let (stream, wanted) = (&manifest.streams[group], at.position.index);
            let base = stream.base.as_ref().map(|base| base.position.index);
            let since = stream.log_since.map_or(self.manifests.len(), |since| since as usize - 1);
            let spans = self.manifests[since..].iter().flat_map(|manifest| &manifest.spans);
            let mut reached = base.filter(|base| *base <= wanted);
            for span in spans.filter(|span| span.group == *group) {
                if Some(span.after.index) <= reached {
                    reached = reached.max(Some(span.through.index));
                }
            }
            if reached < Some(wanted) {
                return violation(RESTORABLE, format!("{stream:?} does not lead to {at:?}"));
            }
        }
        Ok(())
    }
}

/// The takes that may have given a cut. There are several if nothing was committed between them.
pub(super) fn takes_of(world: &mut World, cut: &Groups) -> Vec<Take> {
    let timeline = world.judges.of::<Timeline>();
    let (included, (excluded, _)) = (timeline.last_included(cut), timeline.first_excluded(cut));
    let takes = world.judges.of::<ArchiveJudge>().takes.iter();
    takes.filter(|take| included <= take.ended && take.begun <= excluded).cloned().collect()
}

/// Checks the manifest after the last known one, if it exists.
pub(super) fn check_new_manifest(world: &mut World) -> Result<(), Violation> {
    let before = world.judges.of::<ArchiveJudge>().manifests.last().cloned().unwrap_or_default();
    let manifest = match at_once(direct_archive(world).manifest(before.number + 1)) {
        Ok(manifest) => Arc::new(manifest),
        Err(Error::Missing { .. }) => return Ok(()),
        Err(error) => return violation(RESTORABLE, error.to_string()),
    };
    world.detail(|| format!("{manifest:?}"));
    world.judges.of::<ArchiveJudge>().manifests.push(Arc::clone(&manifest));
    for span in manifest.spans.iter().filter(|span| span.group != AVAILABLE.0) {
        world.judges.of::<Timeline>().check_committed(span.group, span.through)?;
    }
    for piece in manifest.spans.iter().filter_map(|span| span.piece.as_ref()) {
        if at_once(objects(world).get(&format!("{:016x}/{piece}", world.cluster))) == Ok(None) {
            let detail = format!("manifest {} names {piece}", manifest.number);
            return violation("a manifest names only what exists", detail);
        }
    }
    for (group, then) in &before.streams {
        let now = &manifest.streams[group];
        if now.epoch != then.epoch {
            check_gap(world, *group, then)?;
        } else if then.base.is_some() && now.base != then.base {
            world.marks.reach(Mark::BaseReplaced);
        }
    }
    for cut in &manifest.cuts {
        world.marks.reach(Mark::CutArchived);
        let included = world.judges.of::<Timeline>().last_included(&cut.groups);
        let takes = world.judges.of::<ArchiveJudge>().takes.iter();
        let begun = takes.filter(|take| included <= take.ended).map(|take| take.begun).min();
        let begun = begun.unwrap_or(Moment::now(world));
        world.judges.of::<Timeline>().check_cut(&cut.groups, begun)?;
        world.judges.of::<ArchiveJudge>().check_logs(&manifest, cut)?;
    }
    Ok(())
}

/// The archive has given up the log after the end of this stream. Some member must have had a
/// reason to lack it.
fn check_gap(world: &mut World, group: u32, stream: &Stream) -> Result<(), Violation> {
    world.marks.reach(Mark::ArchiveGap);
    let has_happened = |fault| world.faults.counts.contains_key(&fault);
    let has_reason = if has_happened(FaultKind::DiskFull) {
        true
    } else if group == AVAILABLE.0 {
        world.swarm.features.contains(&Feature::SHORT_LOGS)
            || world.marks.count(Mark::StatesCompared) > 0
    } else {
        profile(world).log_bytes < AMPLE_LOG_BYTES
            || has_happened(FaultKind::Corruption)
            || world.judges.of::<ArchiveJudge>().replaced.get(&group) > Some(&stream.end.index)
    };
    if has_reason {
        return Ok(());
    }
    violation("logs are kept for the archive", format!("group {group} has a gap after {stream:?}"))
}

/// The newest cut has all that the healed cluster has committed for its clients.
pub(super) fn check_caught_up(world: &mut World) -> Result<(), Violation> {
    let now = Moment::now(world);
    let judge = world.judges.of::<ArchiveJudge>();
    let settled = *judge.settled.get_or_insert(now);
    let newest = judge.manifests.iter().rev().find_map(|manifest| manifest.cuts.last()).cloned();
    let timeline = world.judges.of::<Timeline>();
    let lacks_since = newest.map(|cut| timeline.first_excluded(&cut.groups).0);
    if lacks_since > Some(settled) {
        return Ok(());
    }
    let processes = world.nodes.iter().filter_map(|node| node.process.as_ref());
    let problems = processes.filter(|process| process.tasks.led.contains_key(&super::CORE));
    let problems = problems.filter_map(|process| {
        let archiver = process.workloads.get::<Option<Arc<Archiver>>>()?.as_ref()?;
        Some(archiver.health(&*process.tasks.backup_host()).problems)
    });
    let problems: Vec<String> = problems.flatten().collect();
    let detail = format!("it has {lacks_since:?} and not {settled:?}: {problems:?}");
    violation("the archive catches up", detail)
}
