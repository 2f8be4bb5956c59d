//! Promotion: a standby follows the archive of a rehearsal, and is promoted while the old cluster
//! still runs. A competing standby of one node tries the same.
//!
//! The rehearsal checks the seal and the write fence. The judged run then loses its cluster at the
//! instant of the last cut, and continues on the standby's disks (`point_in_time`).

use super::audits::check_available;
use super::judge::{ArchiveJudge, check_new_manifest, takes_of};
use super::object_store::{at_once, direct_archive, objects};
use super::point_in_time::{Choice, instant_of, replace};
use super::relay_client::Relays;
use super::restored_member::{NewCluster, refound, restore_groups};
use super::standby_node::{FlakyStore, StandbyNode, split};
use super::{all_kinds, profile};
use crate::cluster::witness::{Violation, violation};
use crate::cluster::world::World;
use crate::faults::rolling_upgrade::LEVEL;
use crate::mark::Mark;
use crate::run::Options;
use crate::workloads::available::archived_copy::ArchivedCopy;
use crate::workloads::available::archiving::can_go_on;
use archive::{Archive, Error, Manifest, Point, Stage, StandbySettings, Step};
use clocks::NodeId;
use cluster::Placements;
use determinism::{Chance, Instant, MILLISECOND, Rng, SECOND, Seed};
use std::sync::{Arc, Mutex};
use store::{Engine, MemEngine, StoreLimits};

const FOLLOWS: &str = "a standby follows the archive";
const ONE_WINNER: &str = "one standby is promoted";
const STANDBY: u64 = 7;
/// Nanoseconds between two steps of the standby, and for which the old cluster outlives the seal.
const POLL_INTERVAL: u64 = 250 * MILLISECOND;
const AFTERMATH: u64 = 3 * SECOND;
/// Steps that find the seal on a sound store, also if the node's next manifest has expired.
const LAST_STEPS: usize = 50;

struct Rehearsal<'a> {
    world: World,
    rng: Rng,
    store: Arc<FlakyStore>,
    archive: &'a Archive,
    /// The competitor comes last.
    nodes: Vec<StandbyNode<'a>>,
    /// The event after which a planned promotion was requested.
    requested: Option<u64>,
    restarts: usize,
}

pub(super) fn promote_standby(world: &mut World, seed: Seed, options: &Options) {
    let mut rehearsed = World::new(seed, world.swarm.clone(), options);
    let faults = Mutex::new((profile(world).failure, seed.stream("standby", 1)));
    let store = Arc::new(FlakyStore { objects: objects(&mut rehearsed), faults });
    let archive = &Archive::new(store.clone(), profile(world).keys.clone(), world.cluster);
    let (members, leaderless) = (&NewCluster::ids(world.swarm.nodes), ArchivedCopy::of_standby());
    let competitor = StandbySettings {
        archive,
        cluster: STANDBY,
        members: &[NodeId(1)].into(),
        member: NodeId(1),
        kinds: &all_kinds(world),
        leaderless: Some(&leaderless),
        store_limits: StoreLimits { feature_level: LEVEL, ..world.nodes[0].config.store },
    };
    let mut rng = seed.stream("standby", 0);
    let all = members.iter().map(|&member| StandbySettings { members, member, ..competitor });
    let nodes = all
        .chain([competitor])
        .map(|it| StandbyNode::start(it, MemEngine::new(), &mut rng))
        .collect();
    let mut rehearsal =
        Rehearsal { world: rehearsed, rng, store, archive, nodes, requested: None, restarts: 0 };
    let checked = rehearsal.run(world, seed);
    // The judged run does not repeat what follows the promotion.
    if let Some(failure) = rehearsal.world.violation.take() {
        world.violate(
            &failure.invariant,
            format!("in the rehearsal, at {:?}: {}", failure.at, failure.detail),
        );
    }
    world.check_told(checked);
}

/// The same call gives the same object in both runs.
fn request_handover(world: &mut World) -> Result<(), Violation> {
    at_once(direct_archive(world).request_handover(STANDBY, 1)).expect("it has a cut, and no seal");
    check_new_manifest(world)
}

impl Rehearsal<'_> {
    fn run(&mut self, judged: &mut World, seed: Seed) -> Result<(), Violation> {
        let safety = self.world.plan.safety;
        let begin = self.rng.between(safety / 8, safety / 2);
        self.follow(Instant(begin), |_| false)?;
        self.follow(Instant(safety * 5 / 8), |head| head.last_cut.is_some())?;
        if self.world.is_over() || self.head().last_cut.is_none() {
            return Ok(());
        }
        if self.rng.flip() {
            self.requested = Some(self.world.counts.events);
            request_handover(&mut self.world)?;
            self.follow(self.world.heap.now().after(safety / 4), |head| head.request().is_none())?;
        }
        let sealed = self.seal()?;
        let is_planned = sealed.seal().is_some_and(|seal| seal.stage == Stage::HandedOver);
        self.follow(self.world.heap.now().after(AFTERMATH.min(safety / 10)), |_| false)?;
        if *self.head() != sealed {
            return violation(
                "the archive ends with its seal",
                format!("{:?} follows", self.head()),
            );
        }
        judged.marks.reach(if is_planned { Mark::ArchiveHandedOver } else { Mark::ArchiveSealed });
        (0..self.restarts).for_each(|_| judged.marks.reach(Mark::StandbyRestarted));
        let Some(choice) = self.promote(is_planned)?.filter(|_| !self.world.is_over()) else {
            return Ok(());
        };
        if let Some(event) = self.requested.filter(|event| *event < choice.instant.event) {
            while judged.counts.events < event {
                judged.step();
            }
            request_handover(judged)?;
        }
        judged.marks.reach(Mark::StandbyPromoted);
        replace(judged, &mut self.world, &choice, seed)
    }

    fn head(&mut self) -> Arc<Manifest> {
        self.world.judges.of::<ArchiveJudge>().manifests.last().cloned().unwrap_or_default()
    }

    fn follow(&mut self, until: Instant, is_done: fn(&Manifest) -> bool) -> Result<(), Violation> {
        while self.world.heap.now() < until && !self.world.is_over() && !is_done(&self.head()) {
            self.world.go_until(until.min(self.world.heap.now().after(POLL_INTERVAL)));
            // Some nodes are so slow that they skip bases, gaps and expired logs.
            for (node, percent) in self.nodes.iter_mut().zip([100, 3, 30].into_iter().cycle()) {
                if self.rng.chance(Chance::percent(percent)) {
                    node.step().map_err(failed)?;
                }
                if self.rng.chance(Chance::percent(5)) {
                    *node = node.restarted(&mut self.rng);
                    self.restarts += 1;
                }
            }
        }
        Ok(())
    }

    /// Both operators repeat their command until they have an answer.
    fn seal(&mut self) -> Result<Manifest, Violation> {
        let competitor = self.nodes.last().expect("it is there").process.id();
        let answers = [STANDBY, competitor].map(|standby| {
            loop {
                match at_once(self.archive.promote(standby, standby.into())) {
                    Err(Error::Unavailable(_)) => {}
                    answer => break answer,
                }
            }
        });
        check_new_manifest(&mut self.world)?;
        match answers {
            [Ok(sealed), Err(_)] => Ok(sealed),
            answers => {
                let seals = answers.map(|answer| answer.map(|head| head.promotion));
                Err(Violation { invariant: ONE_WINNER, detail: format!("{seals:?}") })
            }
        }
    }

    /// `None` if the judges cannot continue at the last cut.
    fn promote(&mut self, is_planned: bool) -> Result<Option<Choice>, Violation> {
        self.store.faults.lock().expect("one thread").0 = Chance(0);
        let step = last_step(&mut self.nodes.pop().expect("the competitor"))?;
        if !matches!(step, Step::Superseded(STANDBY)) {
            violation(ONE_WINNER, format!("the competitor has found {step:?}"))?;
        }
        let (members, point) = (self.nodes.len(), last_cut(&mut self.nodes[0])?);
        let (mut engines, mut copies, mut placed) = (Vec::new(), Vec::new(), Vec::new());
        for mut node in std::mem::take(&mut self.nodes) {
            // It dies once before it has recorded its new identity.
            for _ in 0..2 {
                let (last, settings) = (last_cut(&mut node)?, node.settings);
                let promoted = node.process.promote(&last, &mut |restore, placements| {
                    placed.push(placements.clone());
                    Ok(refound(restore, &NewCluster::placed(members, placements))?)
                });
                promoted.map_err(failed)?;
                node = StandbyNode::start(settings, node.engine.crash(0), &mut self.rng);
            }
            let [logged, available] = split(&node.engine);
            check_available(&mut self.world, &point, &available)?;
            engines.push(logged);
            copies.push(available);
        }
        if placed != vec![placed[0].clone(); members] {
            violation(
                "all nodes of a standby are converted alike, and once",
                format!("{placed:?}"),
            )?;
        }
        if is_planned {
            let clone = NewCluster::placed(1, Placements::new());
            let all = restore_groups(&mut self.world, &point, &clone, clone.founders[0].id)?;
            self.world.judges.of::<Relays>().check_complete(&(Arc::new(all) as Arc<dyn Engine>))?;
        }
        let (new, available) = (NewCluster::placed(members, placed.remove(0)), copies.remove(0));
        // A fenced cluster takes the same cut again and again. Both runs are equal all that time.
        let takes = takes_of(&mut self.world, &point.cut.groups);
        let take = takes.last().filter(|_| is_planned || takes.len() == 1);
        let instant = take.map(|take| instant_of(&mut self.world, &point, take));
        let instant = instant.filter(|it| can_go_on(&mut self.world, &available, it.at));
        Ok(instant.map(|instant| Choice { point, instant, available, new, engines }))
    }
}

fn last_step(node: &mut StandbyNode<'_>) -> Result<Step, Violation> {
    for _ in 1..LAST_STEPS {
        node.step().map_err(failed)?;
    }
    at_once(node.process.step()).map_err(failed)
}

fn last_cut(node: &mut StandbyNode<'_>) -> Result<Point, Violation> {
    match last_step(node)? {
        Step::Chosen { last, .. } => Ok(last),
        other => {
            Err(Violation { invariant: ONE_WINNER, detail: format!("it has found {other:?}") })
        }
    }
}

fn failed(error: Error) -> Violation {
    Violation { invariant: FOLLOWS, detail: error.to_string() }
}
