//! Options that several commands share: those that make a plan, and their values.

use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use protocol::{About, Fault, SyntaxError};
use runner::{Distribution, Plan, PlanError, Traffic};

/// The settings of a protocol.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct PlanOptions {
    /// The number of servers [default: the protocol's]
    #[arg(long, alias = "node-count")]
    pub(crate) nodes: Option<u32>,
    /// Set a parameter that `show` lists; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) set: Vec<Setting>,
    /// What clients do [default: the protocol's first workload]
    #[arg(long, short)]
    pub(crate) workload: Option<String>,
    /// Switch on a case that `show` lists
    #[arg(long)]
    pub(crate) case: Option<String>,
}

/// The network and the load, with Maelstrom's names.
#[derive(Args, Clone, Debug)]
pub(crate) struct TrafficOptions {
    /// The mean time of a message between two servers, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 0)]
    #[arg(value_parser = clap::value_parser!(u64).range(..=10_000))]
    latency: u64,
    /// How latencies vary: constant, uniform or exponential
    #[arg(long, value_name = "NAME", default_value = "constant")]
    latency_dist: Distribution,
    /// Operations per second, of all clients together [default: each pauses between its calls]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    rate: Option<u64>,
}

impl TrafficOptions {
    pub(crate) fn traffic(&self) -> Traffic {
        let latency = Duration::from_millis(self.latency);
        Traffic { latency, distribution: self.latency_dist, rate: self.rate }
    }
}

/// `NAME=VALUE`.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    pub(crate) name: String,
    pub(crate) value: String,
}

/// Faults separated by commas, or `none`.
#[derive(Clone, Debug)]
pub(crate) struct Faults(pub(crate) Vec<Fault>);

/// The help text of `--faults`.
pub(crate) const FAULTS_HELP: &str = "Any of loss, duplication, reordering, delay, partition, \
    kill, power-loss, wipe, pause, slow-node, slow-disk, clock-drift and clock-step, separated by \
    commas; or none [default: those that the protocol tolerates]";

/// The help text of `--twins`.
pub(crate) const TWINS_HELP: &str = "Make the first N servers Byzantine: each runs twice under one \
    identity, and may withhold messages";

/// `FROM..TO`, without the last.
#[derive(Clone, Debug)]
pub(crate) struct Seeds(pub(crate) Range<u64>);

impl PlanOptions {
    pub(crate) fn plan(&self, about: &'static About) -> Result<Plan, PlanError> {
        let mut plan = Plan::new(about);
        if let Some(case) = &self.case {
            plan.set_case(case)?;
        }
        if let Some(nodes) = self.nodes.or(plan.case.and_then(|case| case.nodes)) {
            plan.set_nodes(nodes)?;
        }
        plan.set_twins(plan.case.map_or(0, |case| case.twins))?;
        if let Some(workload) = &self.workload {
            plan.set_workload(workload)?;
        }
        self.set.iter().try_for_each(|setting| plan.set(&setting.name, &setting.value))?;
        plan.check()?;
        Ok(plan)
    }
}

impl FromStr for Setting {
    type Err = SyntaxError;

    fn from_str(text: &str) -> Result<Setting, SyntaxError> {
        let (name, value) =
            text.split_once('=').ok_or_else(|| SyntaxError::new("NAME=VALUE", text))?;
        Ok(Setting { name: name.to_owned(), value: value.to_owned() })
    }
}

impl FromStr for Faults {
    type Err = SyntaxError;

    fn from_str(text: &str) -> Result<Faults, SyntaxError> {
        let names = text.split(',').filter(|_| text != "none");
        names.map(str::parse).collect::<Result<_, _>>().map(Faults)
    }
}

impl FromStr for Seeds {
    type Err = SyntaxError;

    fn from_str(text: &str) -> Result<Seeds, SyntaxError> {
        let range =
            text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
        let seeds = range.filter(|range| !range.is_empty()).map(Seeds);
        seeds.ok_or_else(|| SyntaxError::new("a range of seeds such as 0..200", text))
    }
}
