//! Outcome: what is left of a run when it has ended.

use std::collections::{BTreeMap, BTreeSet};

use determinism::Instant;
use protocol::{NodeId, Report};

use crate::network::COMMON_KINDS;
use crate::plan::unknown;
use crate::promises::Call;
use crate::{Figures, Impossible, Line, Plan, PlanError, Script, Step, Verdict};

/// A finished run.
pub struct Outcome {
    /// Its settings.
    pub plan: Plan,
    /// What the checkers say.
    pub verdict: Verdict,
    /// The single steps that happened, those of `settle` and `heal` included.
    pub steps: Vec<Line>,
    /// The number of steps before healing, if the run was healed.
    pub healed_after: Option<usize>,
    /// The steps of a script that were not possible.
    pub skipped: Vec<Skipped>,
    /// What clients saw.
    pub history: Vec<Call>,
    /// What nodes reported, in order.
    pub reports: Vec<Reported>,
    /// The kinds of messages that were delivered.
    pub kinds: BTreeSet<String>,
    /// The messages that servers sent each other.
    pub(crate) messages: u64,
    /// From [`Detail::Hashes`](crate::Detail) on: a hash of all that had happened after the starts,
    /// and after each step.
    pub hashes: Vec<u64>,
    /// With [`Detail::Trace`](crate::Detail): the events for the viewer.
    pub trace: Option<viewer::Trace>,
}

/// A report, with its time and node.
#[derive(Clone, Debug)]
pub struct Reported {
    /// True time.
    pub at: Instant,
    /// The node that made it.
    pub node: NodeId,
    /// What it said.
    pub report: Report,
}

/// A step of a script that was passed over.
#[derive(Clone, Debug)]
pub struct Skipped {
    /// Its place in the script, from 1.
    pub number: usize,
    /// The step.
    pub step: Step,
    /// Why it could not happen.
    pub reason: Impossible,
}

impl Outcome {
    /// Refuses a script whose step was skipped because the protocol has no such kind of message.
    pub fn check_messages(&self, kinds: &[&'static str]) -> Result<(), PlanError> {
        let known = kinds.iter().copied().chain(COMMON_KINDS);
        for skipped in &self.skipped {
            if let Step::Deliver(it) | Step::Duplicate(it) | Step::Drop(it) = &skipped.step
                && let Some(kind) = &it.kind
                && !self.kinds.contains(kind)
                && !known.clone().any(|known| known == kind)
            {
                return Err(unknown("message", kind, known));
            }
        }
        Ok(())
    }

    /// The script that repeats this run. Its healing phase is the one step `heal`.
    #[must_use]
    pub fn script(&self) -> Script {
        let before_healing = self.steps.iter().take(self.healed_after.unwrap_or(usize::MAX));
        let mut lines: Vec<Line> = before_healing.cloned().collect();
        lines.extend(self.healed_after.map(|_| Step::Heal.into()));
        Script { plan: self.plan.clone(), lines }
    }

    /// The number of operations that the service carried out and answered.
    #[must_use]
    pub fn answers(&self) -> usize {
        self.history.iter().filter(|call| call.answer().is_some()).count()
    }

    /// The messages per operation, and the latencies.
    #[must_use]
    pub fn figures(&self) -> Figures {
        Figures::of(&self.history, self.messages)
    }

    /// How often nodes reported each [`Report::Count`].
    #[must_use]
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        let mut counts = BTreeMap::new();
        for reported in &self.reports {
            if let Report::Count(name) = reported.report {
                *counts.entry(name).or_default() += 1;
            }
        }
        counts
    }

    /// The first step after which two runs differ; 0 is the start of the nodes.
    #[must_use]
    pub fn first_difference(&self, other: &Outcome) -> Option<usize> {
        let equal = self.hashes.iter().zip(&other.hashes).take_while(|(a, b)| a == b).count();
        (self.hashes != other.hashes).then_some(equal)
    }
}
