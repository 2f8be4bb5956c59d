//! What a run tells: totals, and the violation if there was one, in plain words.

use crate::faults::fault_kind::FaultKind;
use crate::faults::fault_schedule::FaultSchedule;
use crate::feature::Feature;
use crate::mark::Marks;
use checkers::history::Operation;
use determinism::{Instant, SECOND};
use mutants::{Crossings, Threshold, Thresholds};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A promise that was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Which invariant, in a few words.
    pub invariant: String,
    /// What was seen, in plain words.
    pub detail: String,
    /// True time of the world, in nanoseconds.
    pub at: Instant,
    /// The operations that contradict each other, if that is what was found.
    pub window: Vec<Operation>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = self.at.0 * 1_000 / SECOND;
        write!(f, "{} after {millis} ms: {}", self.invariant, self.detail)
    }
}

/// What one seed did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeedReport {
    /// The seed.
    pub seed: u64,
    /// Rolling hash of every event.
    pub trace_hash: u64,
    /// Simulated seconds.
    pub simulated_seconds: u64,
    /// Events of the world.
    pub events: u64,
    /// Members.
    pub nodes: usize,
    /// Operations that clients began.
    pub operations: u64,
    /// Operations that were answered.
    pub acknowledged: u64,
    /// Events that watchers received.
    pub watched: u64,
    /// Faults injected, by kind.
    pub faults: BTreeMap<FaultKind, u64>,
    /// Times that a node became leader of a group.
    pub elections: u64,
    /// Snapshots installed.
    pub snapshots: u64,
    /// Rare branches reached.
    pub marks: Marks,
    /// What was exercised beside keys and watches.
    pub features: BTreeSet<Feature>,
    /// The values of shrunk thresholds.
    pub thresholds: Thresholds,
    /// How often those were crossed.
    pub crossings: Crossings,
    /// The faults in their order, to be repeated.
    pub schedule: FaultSchedule,
    /// The first promise broken, if any.
    pub violation: Option<Failure>,
}

impl SeedReport {
    /// Operations begun in a simulated second.
    #[must_use]
    pub fn rate(&self) -> u64 {
        self.operations / self.simulated_seconds.max(1)
    }

    fn least(&self) -> Least {
        let SeedReport { simulated_seconds, acknowledged, .. } = *self;
        Least { simulated_seconds, rate: self.rate(), acknowledged }
    }
}

impl fmt::Display for SeedReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "seed {} ({} nodes): {} s simulated, {} operations, {} acknowledged, {} watched, \
             {} elections, {} snapshots, faults:",
            self.seed,
            self.nodes,
            self.simulated_seconds,
            self.operations,
            self.acknowledged,
            self.watched,
            self.elections,
            self.snapshots,
        )?;
        for (kind, count) in &self.faults {
            write!(f, " {kind:?} {count}")?;
        }
        if !self.thresholds.is_empty() {
            write!(f, ", thresholds: {:?}", self.thresholds)?;
        }
        write!(f, ", marks:{}, trace {:016x}", self.marks, self.trace_hash)?;
        match &self.violation {
            Some(violation) => write!(f, "\nseed {} VIOLATES {violation}", self.seed),
            None => Ok(()),
        }
    }
}

/// The least that any of many seeds did; not all by the same seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Least {
    /// Simulated seconds.
    pub simulated_seconds: u64,
    /// Operations begun in a simulated second.
    pub rate: u64,
    /// Operations answered.
    pub acknowledged: u64,
}

/// Totals over many seeds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Seeds run.
    pub seeds: u64,
    /// Simulated seconds.
    pub simulated_seconds: u64,
    /// Operations begun.
    pub operations: u64,
    /// Operations answered.
    pub acknowledged: u64,
    /// Events that watchers received.
    pub watched: u64,
    /// Elections won.
    pub elections: u64,
    /// Snapshots installed.
    pub snapshots: u64,
    /// Faults by kind.
    pub faults: BTreeMap<FaultKind, u64>,
    /// How many seeds had so many faults.
    seeds_by_faults: BTreeMap<u64, u64>,
    /// What the seed that did least did; none before the first.
    pub least: Option<Least>,
    /// Rare branches reached.
    pub marks: Marks,
    /// How often shrunk thresholds were crossed.
    pub crossings: Crossings,
    /// The seeds that broke a promise.
    pub failed: Vec<u64>,
}

impl Totals {
    /// Adds one seed.
    pub fn add(&mut self, report: &SeedReport) {
        self.seeds += 1;
        self.simulated_seconds += report.simulated_seconds;
        self.operations += report.operations;
        self.acknowledged += report.acknowledged;
        self.watched += report.watched;
        self.elections += report.elections;
        self.snapshots += report.snapshots;
        for (kind, count) in &report.faults {
            *self.faults.entry(*kind).or_default() += count;
        }
        *self.seeds_by_faults.entry(report.faults.values().sum()).or_default() += 1;
        let least = self.least.get_or_insert(report.least());
        let Least { simulated_seconds, rate, acknowledged } = report.least();
        least.simulated_seconds = least.simulated_seconds.min(simulated_seconds);
        least.rate = least.rate.min(rate);
        least.acknowledged = least.acknowledged.min(acknowledged);
        self.marks.add(&report.marks);
        for (threshold, count) in &report.crossings {
            *self.crossings.entry(*threshold).or_default() += count;
        }
        if report.violation.is_some() {
            self.failed.push(report.seed);
        }
    }
}

impl Totals {
    /// The thresholds that no seed has both shrunk and crossed.
    #[must_use]
    pub fn never_crossed(&self) -> Vec<Threshold> {
        Threshold::ALL.iter().copied().filter(|one| !self.crossings.contains_key(one)).collect()
    }

    /// Faults of the seed in the middle.
    #[must_use]
    pub fn median_faults(&self) -> u64 {
        let mut seen = 0;
        let reaches_half = |(_, seeds): &(&u64, &u64)| {
            seen += **seeds;
            2 * seen >= self.seeds
        };
        self.seeds_by_faults.iter().find(reaches_half).map_or(0, |(faults, _)| *faults)
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} seeds, {} s simulated, {} operations, {} acknowledged, {} watched, {} elections, \
             {} snapshots, faults:",
            self.seeds,
            self.simulated_seconds,
            self.operations,
            self.acknowledged,
            self.watched,
            self.elections,
            self.snapshots,
        )?;
        for (kind, count) in &self.faults {
            write!(f, " {kind:?} {count}")?;
        }
        write!(f, ", a median of {} a seed", self.median_faults())?;
        if let Some(Least { simulated_seconds, rate, acknowledged }) = self.least {
            write!(
                f,
                "; at least {simulated_seconds} s, {rate} operations a second, {acknowledged} \
                 acknowledged a seed"
            )?;
        }
        write!(f, "; marks:{}", self.marks)?;
        match self.failed.len() {
            0 => f.write_str("; no violation"),
            failed => write!(f, "; {failed} seeds violate: {:?}", self.failed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_know_the_median_and_the_least() {
        let report = |faults, operations| SeedReport {
            seed: 0,
            trace_hash: 0,
            simulated_seconds: 60,
            events: 0,
            nodes: 3,
            operations,
            acknowledged: operations / 2,
            watched: 0,
            faults: [(FaultKind::Kill, faults), (FaultKind::Pause, 1)].into(),
            elections: 0,
            snapshots: 0,
            marks: Marks::default(),
            features: BTreeSet::new(),
            thresholds: [(Threshold::FeedBytes, 9), (Threshold::ReadSpans, 9)].into(),
            crossings: [(Threshold::FeedBytes, 2)].into(),
            schedule: FaultSchedule::default(),
            violation: None,
        };
        let mut totals = Totals::default();
        for (faults, operations) in [(9, 6_000), (1, 12_000), (30, 9_000)] {
            totals.add(&report(faults, operations));
        }
        assert_eq!(totals.median_faults(), 10);
        let least = Least { simulated_seconds: 60, rate: 100, acknowledged: 3_000 };
        assert_eq!(totals.least, Some(least));
        assert_eq!(totals.crossings, [(Threshold::FeedBytes, 6)].into());
    }
}
