//! Batch jobs: workers run the shipped driver and commit on random graphs, as real workflows.
//!
//! Functions stand in for commands, and memory for the store. Workers die, stand still beyond their
//! heartbeats and go on, or work slowly. What is checked is in `job_output`.

mod job_output;
mod job_worker;
mod memory_store;
mod random_job;
mod submitter;
mod workflow_calls;

use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::mutant::Mutant;
use crate::feature::Feature;
use crate::workloads::Workload;
use crate::workloads::roster::Roster;
use determinism::{MILLISECOND, Seed};
use job_worker::JobWorker;
use mapreduce_jobs::assignment::Worker;
use random_job::Job;
use std::collections::{BTreeMap, BTreeSet};
use store::Kind;
use submitter::Submitter;

impl Feature {
    /// Batch jobs run as workflows.
    pub const JOBS: Feature = Feature::new(80, "Jobs", 12);
}

const WORKERS: usize = 4;
/// A job's timeout where members are near, and where they are far apart.
const TIMEOUT_MS: u64 = 800;
const FAR_TIMEOUT_MS: u64 = 4_000;
/// Requests of workers that a healed cluster has to answer before a job must have ended. A cluster
/// that is slower says nothing about the driver.
const ANSWERS_FOR_A_JOB: u64 = 1_500;

/// What the clients of this workload share.
#[derive(Default)]
struct Site {
    /// By their ids.
    jobs: BTreeMap<String, Job>,
    /// The living workers, by the numbers of their clients.
    workers: BTreeMap<u64, Worker>,
    timeout_ms: u64,
    /// Answers to workers since the faults ended. None before that.
    answers_since_healing: Option<u64>,
}

pub(super) struct Jobs;

impl Workload for Jobs {
    fn features(&self) -> &'static [Feature] {
        &[Feature::JOBS]
    }

    fn kinds(&self, features: &BTreeSet<Feature>, _: Option<Mutant>) -> Vec<Kind> {
        let founds = features.contains(&Feature::JOBS) && !features.contains(&Feature::WORKFLOWS);
        founds.then(workflows::kind).into_iter().collect()
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        roster.add(Feature::JOBS, 1, Submitter::new);
        roster.add(Feature::JOBS, WORKERS, JobWorker::new);
    }

    fn on_created(&self, world: &mut World, _: Seed) {
        let network = &world.swarm.network;
        let is_near = network.regions.is_empty() && network.min_delay < 10 * MILLISECOND;
        world.judges.of::<Site>().timeout_ms = if is_near { TIMEOUT_MS } else { FAR_TIMEOUT_MS };
    }

    fn on_healed(&self, world: &mut World) {
        world.judges.of::<Site>().answers_since_healing = Some(0);
    }

    fn check_progress(&self, world: &mut World) -> Result<(), Violation> {
        let site = world.judges.of::<Site>();
        let answers = site.answers_since_healing.unwrap_or(0);
        let is_due = site.timeout_ms == TIMEOUT_MS && answers >= ANSWERS_FOR_A_JOB;
        match site.jobs.iter().find(|(_, job)| is_due && job.end.is_none()) {
            Some((id, _)) => {
                let detail = format!("{id} is open after {answers} answers to its workers");
                Err(Violation { invariant: job_output::ENDS, detail })
            }
            None => Ok(()),
        }
    }

    /// Late attempts have changed nothing since a job ended.
    fn check_final(&self, world: &mut World) -> Result<(), Violation> {
        world.judges.of::<Site>().jobs.values().try_for_each(job_output::check)
    }
}
