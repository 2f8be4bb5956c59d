//! Kept plans: a statement is planned for the values of its first run, and again when that is due.
//!
//! - A run that reads ten times its estimate has the next one planned again. That covers tables
//!   that have grown, and values that are more common than the first ones.
//! - A dear plan that rests on the values of a run is not used again. Planning costs little beside
//!   it, and the next values may be rare.
//! - Nor is one that has inlined a function with a literal such as `'now'`.
//! - A plan that has left out a branch of a condition serves only runs that rule it out too.
//! - The same holds for partitions. Once the new plans for other partitions have cost about as
//!   much as one for all of them, that one is made.
//! - ANALYZE outdates all plans of its node.
//! - A transaction that the host repeats keeps its plans, so that its rows come in the same order.
//!   Other sessions may replace the kept plan meanwhile, so it remembers those that it has used.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use super::costs::DEAR_COST;
use super::fixed_conditions::Assumption;
use super::partitions::Pruning;
use super::{Planner, plan_with_samples};
use crate::context::Context;
use crate::limits::UNWATCHED_READS;
use crate::outcome::Result;
use crate::plan::PlanKind;
use crate::plpgsql::inlining::Inlined;
use crate::settings::PlanChoice;

/// A run may read so many times its estimate.
const TOLERANCE: f64 = 10.0;

/// Statements of one transaction whose plans it remembers.
const USED_PLANS_MAX: usize = 64;

#[derive(Debug)]
pub(crate) struct ChosenPlan {
    pub(crate) kind: PlanKind,
    choice: PlanChoice,
    /// Rows and index entries that a run may read.
    reads_max: u64,
    /// The most that a dear run has read. The next plan may read as much for its samples.
    most_reads: AtomicU64,
    is_outdated: AtomicBool,
    is_for_cursor: bool,
    /// See `SampleCache::analyses`.
    analyses: u64,
    assumptions: Vec<Assumption>,
    prunings: Vec<Pruning>,
    /// So many plans in a row were replaced because they lacked a partition.
    misses: usize,
    inlined: Vec<Inlined>,
}

impl ChosenPlan {
    /// A run has read so much by now.
    pub(crate) fn note_reads(&self, reads: u64) {
        if reads > self.reads_max {
            self.is_outdated.store(true, Ordering::Relaxed);
        }
        if reads > DEAR_COST as u64 {
            self.most_reads.fetch_max(reads, Ordering::Relaxed);
        }
    }

    fn new(bound: &PlanKind, last: Option<&Self>, context: &mut Context) -> Result<Self> {
        let misses = match last {
            Some(last) if last.lacks_partition(context)? => last.misses + 1,
            _ => 0,
        };
        let (choice, is_for_cursor) =
            (context.settings.plan_choice, context.statement.run.is_cursor);
        let (analyses, literals) = (context.samples().analyses(), context.momentary_literals);
        let prunes = last.is_none_or(|last| misses <= last.misses_max());
        let reads = last.map_or(0, |last| last.most_reads.load(Ordering::Relaxed));
        let (planner, kind, cost) = match choice {
            PlanChoice::Plain => (Planner::new(context), bound.clone(), f64::INFINITY),
            _ => plan_with_samples(bound, reads, context, |planner| planner.prunes = prunes)?,
        };
        let is_dear = planner.statistics.has_probed && cost > DEAR_COST;
        let Planner { assumptions, prunings, inlined, .. } = planner;
        Ok(Self {
            kind,
            choice,
            reads_max: UNWATCHED_READS.max((TOLERANCE * cost) as u64),
            most_reads: AtomicU64::new(0),
            is_outdated: AtomicBool::new(is_dear || context.momentary_literals > literals),
            is_for_cursor,
            analyses,
            assumptions,
            prunings,
            // A plan that serves one run only is not worth making for all partitions.
            misses: if is_dear { 0 } else { misses },
            inlined,
        })
    }

    fn misses_max(&self) -> usize {
        self.prunings.iter().map(Pruning::partitions).max().unwrap_or(0) / 2
    }

    fn lacks_partition(&self, context: &mut Context) -> Result<bool> {
        for pruning in &self.prunings {
            if !pruning.holds(context)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn serves(&self, context: &mut Context) -> Result<bool> {
        for assumption in &self.assumptions {
            if !assumption.holds(context)? {
                return Ok(false);
            }
        }
        let is_outdated = self.is_outdated.load(Ordering::Relaxed)
            || self.analyses != context.samples().analyses();
        Ok(self.choice == context.settings.plan_choice
            && self.is_for_cursor == context.statement.run.is_cursor
            && (!is_outdated || context.locks.is_retrying())
            && !self.lacks_partition(context)?)
    }
}

/// The plan of a statement's last run, in any session.
#[derive(Debug)]
pub(crate) struct KeptPlan {
    /// No other one of the process has it.
    id: u64,
    chosen: Mutex<Option<Arc<ChosenPlan>>>,
}

/// The plans that a transaction has run, by the id of their [`KeptPlan`].
#[derive(Default)]
pub(crate) struct UsedPlans(Vec<(u64, Arc<ChosenPlan>)>);

impl Default for KeptPlan {
    fn default() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self { id: NEXT.fetch_add(1, Ordering::Relaxed), chosen: Mutex::default() }
    }
}

impl KeptPlan {
    /// The plan for the run that begins, whose parameters the context has.
    pub(crate) fn for_run(
        &self,
        bound: &PlanKind,
        context: &mut Context,
    ) -> Result<Arc<ChosenPlan>> {
        let slot = || self.chosen.lock().unwrap_or_else(PoisonError::into_inner);
        let used = context.locks.is_retrying().then(|| context.used_plans.get(self.id)).flatten();
        let chosen = match used.or_else(|| slot().clone()) {
            Some(known) if known.serves(context)? => {
                known.inlined.iter().try_for_each(|inlined| inlined.enter(context))?;
                known
            }
            last => {
                let chosen = Arc::new(ChosenPlan::new(bound, last.as_deref(), context)?);
                *slot() = Some(chosen.clone());
                chosen
            }
        };
        context.used_plans.note(self.id, &chosen);
        Ok(chosen)
    }
}

impl UsedPlans {
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    fn get(&self, id: u64) -> Option<Arc<ChosenPlan>> {
        self.0.iter().find(|(known, _)| *known == id).map(|(_, plan)| plan.clone())
    }

    fn note(&mut self, id: u64, plan: &Arc<ChosenPlan>) {
        match self.0.iter().position(|(known, _)| *known == id) {
            Some(place) => self.0[place].1 = plan.clone(),
            None if self.0.len() < USED_PLANS_MAX => self.0.push((id, plan.clone())),
            None => {}
        }
    }
}
