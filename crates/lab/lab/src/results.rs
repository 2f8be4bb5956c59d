//! Results: what papers say about their protocols, as claims that a run can refute.
//!
//! A new result is a file in `results/` and a line in its family's list.

mod availability;
mod byzantine;
mod epaxos;
mod isr;
mod membership;
mod multi_paxos;
mod paxos;
mod raft;
mod sequential_consistency;
mod transactions;
mod vsr;
mod zab;

use std::time::Duration;

use runner::{Experiment, Measurement, Plan, Subject, Verdict};

use crate::failure::Failure;
use crate::protocols::Protocols;

/// What `reproduce NAME` checks.
pub(crate) struct Reproduction {
    pub(crate) name: &'static str,
    /// A binary without this protocol does not offer the result.
    pub(crate) protocol: &'static str,
    pub(crate) reproduce: fn(&Protocols) -> Result<Vec<Claim>, Failure>,
}

pub(crate) fn all() -> impl Iterator<Item = &'static Reproduction> {
    let families = [LOGS, availability::ALL, transactions::ALL, membership::ALL, byzantine::ALL];
    families.into_iter().flatten()
}

const LOGS: &[Reproduction] = &[
    Reproduction { name: "raft", protocol: "raft", reproduce: raft::reproduce },
    Reproduction { name: "paxos", protocol: "paxos", reproduce: paxos::reproduce },
    Reproduction { name: "flp", protocol: "paxos", reproduce: paxos::reproduce_flp },
    Reproduction {
        name: "multi-paxos",
        protocol: "multi-paxos",
        reproduce: multi_paxos::reproduce,
    },
    Reproduction { name: "vsr", protocol: "vsr", reproduce: vsr::reproduce },
    Reproduction { name: "zab", protocol: "zab", reproduce: zab::reproduce },
    Reproduction {
        name: "sequential-consistency",
        protocol: "zab",
        reproduce: sequential_consistency::reproduce,
    },
    Reproduction { name: "isr", protocol: "isr", reproduce: isr::reproduce },
    Reproduction { name: "epaxos", protocol: "epaxos", reproduce: epaxos::reproduce },
];

/// A statement, and what the lab found.
pub(crate) struct Claim {
    /// The statement, with its source.
    pub(crate) expected: String,
    /// The figures of this run.
    pub(crate) here: String,
    pub(crate) holds: bool,
}

/// Measures a protocol. Figures of a run that broke a promise would mean nothing.
fn measured(
    protocols: &Protocols,
    name: &str,
    nodes: u32,
    settings: &[(&str, &str)],
    experiment: &Experiment,
) -> Result<Measurement, Failure> {
    let subject = Subject::from(protocols.find(name)?);
    let mut plan = Plan::new(subject.about);
    plan.set_nodes(nodes)?;
    settings.iter().try_for_each(|(name, value)| plan.set(name, value))?;
    let measurement = runner::measure(&subject, &plan, experiment)?;
    match &measurement.verdict {
        Verdict::Held(_) => Ok(measurement),
        verdict => Err(Failure::Io {
            action: format!("measure {name}"),
            error: std::io::Error::other(verdict.to_string()),
        }),
    }
}

/// `0.84 ms`, `142 ms`, `1.2 s`; a dash for a time that never came.
pub(crate) fn time(time: Option<Duration>) -> String {
    match time.map(|time| time.as_secs_f64() * 1e3) {
        None => "-".to_owned(),
        Some(millis) if millis >= 1000.0 => format!("{:.1} s", millis / 1e3),
        Some(millis) if millis >= 10.0 => format!("{millis:.0} ms"),
        Some(millis) => format!("{millis:.2} ms"),
    }
}
