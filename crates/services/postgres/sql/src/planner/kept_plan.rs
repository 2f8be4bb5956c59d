//! Kept plans: a statement is planned for the values of its first run, and again when that is due.
//!
//! - A run that reads ten times its estimate has the next one planned again. That covers tables
//!   that have grown, and values that are more common than the first ones.
//! - A dear plan that rests on the values of a run is not used again. Planning costs little beside
//!   it, and the next values may be rare.
//! - A plan that has left out a branch of a condition serves only runs that rule it out too.
//! - A transaction that the host repeats keeps its plans, so that its rows come in the same order.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use super::Planner;
use super::fixed_conditions::Assumption;
use crate::context::Context;
use crate::limits::UNWATCHED_READS;
use crate::outcome::Result;
use crate::plan::PlanKind;
use crate::plpgsql::inlining::Inlined;
use crate::settings::PlanChoice;

/// A run may read so many times its estimate.
const TOLERANCE: f64 = 10.0;
/// The cost from which a plan is dear.
const DEAR_COST: f64 = 5000.0;

#[derive(Debug)]
pub(crate) struct ChosenPlan {
    pub(crate) kind: PlanKind,
    choice: PlanChoice,
    /// Rows and index entries that a run may read.
    reads_max: u64,
    is_outdated: AtomicBool,
    assumptions: Vec<Assumption>,
    inlined: Vec<Inlined>,
}

impl ChosenPlan {
    /// A run has read so much by now.
    pub(crate) fn note_reads(&self, reads: u64) {
        if reads > self.reads_max {
            self.is_outdated.store(true, Ordering::Relaxed);
        }
    }

    fn new(bound: &PlanKind, context: &mut Context) -> Result<Self> {
        let choice = context.settings.plan_choice;
        if choice == PlanChoice::Plain {
            let (kind, is_outdated) = (bound.clone(), AtomicBool::new(false));
            return Ok(Self {
                kind,
                choice,
                reads_max: u64::MAX,
                is_outdated,
                assumptions: Vec::new(),
                inlined: Vec::new(),
            });
        }
        let mut planner = Planner::new(context);
        let (kind, estimate) = planner.statement(bound)?;
        let cost = estimate.total + planner.subquery_cost;
        let is_outdated = AtomicBool::new(planner.statistics.has_probed && cost > DEAR_COST);
        let reads_max = UNWATCHED_READS.max((TOLERANCE * cost) as u64);
        let Planner { assumptions, inlined, .. } = planner;
        Ok(Self { kind, choice, reads_max, is_outdated, assumptions, inlined })
    }

    fn serves(&self, context: &mut Context) -> Result<bool> {
        for assumption in &self.assumptions {
            if !assumption.holds(context)? {
                return Ok(false);
            }
        }
        Ok(self.choice == context.settings.plan_choice
            && (!self.is_outdated.load(Ordering::Relaxed) || context.locks.is_retrying()))
    }
}

/// The plan of a statement's last run.
#[derive(Debug, Default)]
pub(crate) struct KeptPlan(Mutex<Option<Arc<ChosenPlan>>>);

impl KeptPlan {
    /// The plan for the run that begins, whose parameters the context has.
    pub(crate) fn for_run(
        &self,
        bound: &PlanKind,
        context: &mut Context,
    ) -> Result<Arc<ChosenPlan>> {
        let slot = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = slot().clone();
        if let Some(known) = known
            && known.serves(context)?
        {
            known.inlined.iter().try_for_each(|inlined| inlined.enter(context))?;
            return Ok(known);
        }
        let chosen = Arc::new(ChosenPlan::new(bound, context)?);
        *slot() = Some(chosen.clone());
        Ok(chosen)
    }
}
