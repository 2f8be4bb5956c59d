//! The stages of the course: what each one asks of a program, and the scenarios that check it.
//!
//! Invariant: a stage's page names each of its scenarios. Directed scenarios come first, since
//! their failures are the easiest to read.

use std::time::Duration;

use protocol::{About, Clients, Fault};
use runner::promises::PROGRESS;
use runner::{Director, PlanError, Violation};

use super::skeleton::{self, Program};
use super::{raft_scenarios as raft, scenarios};
use crate::maelstrom::topology;

/// A stage's protocol, as `.run` files name it, is this and the stage's name.
const PREFIX: &str = "course-";

pub(crate) struct Stage {
    pub(crate) about: About,
    pub(super) program: &'static Program,
    pub(super) page: &'static str,
    pub(super) scenarios: &'static [Scenario],
}

#[derive(Clone, Copy)]
pub(super) struct Scenario {
    pub(super) name: &'static str,
    pub(super) method: Method,
    /// It runs the seeds below this number.
    pub(super) runs: u64,
    /// In place of the stage's number, of the usual size of a batch, and of the stage's faults.
    pub(super) nodes: Option<u32>,
    pub(super) batch: Option<usize>,
    pub(super) faults: Option<&'static [Fault]>,
}

#[derive(Clone, Copy)]
pub(super) enum Method {
    /// Code leads the nodes into one situation, and may find fault itself. Healing follows.
    Directed(fn(&mut Director) -> Result<(), Violation>),
    /// Load and faults in simulated time.
    Timed,
    /// Short runs with freely chosen steps.
    Adversary,
    Measured(Budget),
}

/// What a run without faults may cost at this latency and rate.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub(super) latency: Duration,
    pub(super) rate: u64,
    pub(super) messages_per_operation: f64,
    pub(super) stable_latency: Duration,
}

impl Stage {
    pub(crate) fn name(&self) -> &'static str {
        &self.about.name[PREFIX.len()..]
    }
}

pub(crate) fn find(name: &str) -> Result<&'static Stage, PlanError> {
    STAGES.iter().find(|stage| stage.name() == name).ok_or_else(|| PlanError::Unknown {
        kind: "stage",
        name: name.to_owned(),
        known: STAGES.iter().map(Stage::name).collect(),
    })
}

/// The stage that a `.run` file names as its protocol.
pub(crate) fn of_protocol(name: &str) -> Option<&'static Stage> {
    find(name.strip_prefix(PREFIX)?).ok()
}

const fn scenario(name: &'static str, method: Method, runs: u64) -> Scenario {
    Scenario { name, method, runs, nodes: None, batch: None, faults: None }
}

const fn directed(
    name: &'static str,
    direct: fn(&mut Director) -> Result<(), Violation>,
) -> Scenario {
    scenario(name, Method::Directed(direct), 1)
}

const fn faults(runs: u64) -> Scenario {
    scenario("faults", Method::Timed, runs)
}

const fn adversary(runs: u64) -> Scenario {
    scenario("adversary", Method::Adversary, runs)
}

const CALM: Scenario = Scenario { faults: Some(&[]), ..scenario("calm", Method::Timed, 1) };
const FIVE_NODES: Scenario = Scenario { name: "five-nodes", nodes: Some(5), ..adversary(20) };

const NETWORK: &[Fault] = &[
    Fault::Loss,
    Fault::Duplication,
    Fault::Reordering,
    Fault::Delay,
    Fault::Partition,
    Fault::Pause,
];
const CRASHES: &[Fault] = &[
    Fault::Loss,
    Fault::Duplication,
    Fault::Reordering,
    Fault::Delay,
    Fault::Partition,
    Fault::Kill,
    Fault::PowerLoss,
    Fault::Pause,
    Fault::SlowDisk,
];

const IN_MEMORY: About = About {
    family: "The course",
    tolerates: NETWORK,
    clients: Clients::AtMostOnce,
    heartbeats: &["heartbeat"],
    ..About::REGISTER
};
const LOG: About = About { promises: About::LOG.promises, ..IN_MEMORY };
const DURABLE_LOG: About = About { tolerates: CRASHES, ..LOG };
const TRANSFERS: About = About { workloads: &["transfer"], tolerates: CRASHES, ..IN_MEMORY };

macro_rules! stage {
    ($name:literal, $program:ident, $summary:literal, $about:expr, [$($scenario:expr),* $(,)?]) => {
        Stage {
            about: About { name: concat!("course-", $name), summary: $summary, ..$about },
            program: &skeleton::$program,
            page: include_str!(concat!("../../../../../docs/learn/course/", $name, ".md")),
            scenarios: &[$($scenario),*],
        }
    };
}

const BROADCAST_BUDGET: Budget = Budget {
    latency: Duration::from_millis(100),
    rate: 100,
    messages_per_operation: 8.0,
    stable_latency: Duration::from_secs(2),
};

pub(super) const STAGES: &[Stage] = &[
    stage!(
        "broadcast",
        BROADCAST,
        "Spread messages to all nodes, within a budget",
        About {
            workloads: &["broadcast"],
            promises: &["broadcast", PROGRESS],
            nodes: 5,
            parameters: &[topology::PARAMETER],
            ..IN_MEMORY
        },
        [
            CALM,
            directed("partition", scenarios::broadcast_across_a_partition),
            faults(6),
            Scenario {
                name: "budget",
                method: Method::Measured(BROADCAST_BUDGET),
                nodes: Some(25),
                ..CALM
            },
        ]
    ),
    stage!(
        "counter",
        COUNTER,
        "A counter that merges (CRDT)",
        About { workloads: &["pn-counter"], promises: &["convergence", PROGRESS], ..IN_MEMORY },
        [CALM, directed("partition", scenarios::count_on_both_sides), faults(10)]
    ),
    stage!(
        "set",
        SET,
        "A set in which an addition wins (CRDT)",
        About { workloads: &["or-set"], promises: &["convergence", PROGRESS], ..IN_MEMORY },
        [
            directed("remove-and-add", scenarios::remove_and_add_again),
            directed("add-wins", scenarios::add_wins),
            faults(8),
        ]
    ),
    stage!(
        "mapreduce",
        MAPREDUCE,
        "Count words on workers that crash",
        About {
            workloads: &["word-count"],
            promises: &["word-count", PROGRESS],
            tolerates: CRASHES,
            clients: Clients::Retrying,
            nodes: 4,
            ..IN_MEMORY
        },
        [
            directed("workers", scenarios::workers_share_a_job),
            directed("dead-worker", scenarios::a_worker_is_dead),
            directed("lost-output", scenarios::map_output_is_lost),
            faults(6),
        ]
    ),
    stage!(
        "election",
        RAFT,
        "Raft: elect one leader",
        About {
            workloads: &["leader"],
            promises: &["agreement", "election", PROGRESS],
            ..IN_MEMORY
        },
        [
            directed("stable-leader", raft::the_leader_stays),
            directed("minority", raft::a_minority_elects_nobody),
            directed("two-candidates", raft::two_candidates),
            Scenario { nodes: Some(5), ..directed("repeated-vote", raft::a_vote_arrives_twice) },
            directed("old-leader", raft::an_old_leader_returns),
            faults(8),
            adversary(50),
        ]
    ),
    stage!(
        "replication",
        RAFT,
        "Raft: replicate a log",
        LOG,
        [
            directed("all-execute", raft::all_nodes_execute),
            directed("stale-candidate", raft::a_stale_candidate_loses),
            directed("conflicting-entries", raft::conflicting_entries_are_replaced),
            Scenario {
                batch: Some(1),
                ..directed("partial-match", raft::a_heartbeat_matches_in_part)
            },
            Scenario {
                nodes: Some(5),
                ..directed("late-response", raft::an_acknowledgement_arrives_late)
            },
            Scenario { batch: Some(1), ..directed("figure-8", raft::figure_8) },
            faults(6),
            adversary(60),
            FIVE_NODES,
        ]
    ),
    stage!(
        "persistence",
        RAFT,
        "Raft: survive crashes",
        DURABLE_LOG,
        [
            directed("remembered-vote", raft::a_vote_survives),
            directed("power-failure", raft::a_write_survives),
            faults(6),
            adversary(80),
        ]
    ),
    stage!(
        "snapshots",
        RAFT,
        "Raft: compact the log",
        DURABLE_LOG,
        [
            directed("small-journal", raft::the_journal_stays_small),
            directed("lagging-follower", raft::a_follower_gets_a_snapshot),
            directed("late-snapshot", raft::a_snapshot_arrives_late),
            faults(10),
        ]
    ),
    stage!(
        "kv",
        RAFT,
        "A key-value service that drops repeated requests",
        About { clients: Clients::Retrying, ..DURABLE_LOG },
        [
            directed("lost-reply", raft::a_write_is_repeated),
            directed("lost-reply-and-snapshot", raft::a_write_is_repeated_after_a_snapshot),
            directed("stale-read", raft::a_deposed_leader_is_read),
            faults(6),
            adversary(60),
        ]
    ),
    stage!(
        "shards",
        SHARDS,
        "Move shards between two Raft groups",
        About { workloads: &["sharded-kv"], clients: Clients::Retrying, nodes: 6, ..DURABLE_LOG },
        [
            directed("move", raft::a_shard_moves),
            directed("lost-handover", raft::a_handover_is_lost),
            directed("late-handover", raft::a_handover_arrives_late),
            directed("lost-reply", raft::a_write_is_repeated_after_a_move),
            faults(6),
        ]
    ),
    stage!(
        "two-phase-commit",
        TWO_PHASE_COMMIT,
        "Commit at two nodes while the coordinator crashes",
        About { promises: &["atomic-commit", "termination", "balances", PROGRESS], ..TRANSFERS },
        [
            directed("commit-and-abort", scenarios::commit_and_abort),
            directed("silent-coordinator", scenarios::the_coordinator_is_silent),
            directed("coordinator-crash", scenarios::the_coordinator_crashes),
            faults(8),
            adversary(80),
        ]
    ),
    stage!(
        "saga",
        SAGA,
        "Transfer money in steps, with an outbox",
        About { promises: &["balances", PROGRESS], ..TRANSFERS },
        [
            directed("compensation", scenarios::a_saga_is_compensated),
            directed("outbox", scenarios::the_outbox_survives),
            faults(8),
            adversary(80),
        ]
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_page_names_its_scenarios_and_each_stage_has_a_plan() {
        for stage in STAGES {
            runner::Plan::new(&stage.about).check().unwrap();
            for Scenario { name, .. } in stage.scenarios {
                assert!(stage.page.contains(&format!("`{name}`")), "{}: {name}", stage.name());
            }
        }
    }
}
