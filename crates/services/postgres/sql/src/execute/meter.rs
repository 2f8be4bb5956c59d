//! Meter: what a run has read, for its lookups, for the next plan and for EXPLAIN ANALYZE.

use std::sync::Arc;

use sql_types::value::datum::Row;

use super::{Cursor, Demand, open_for};
use crate::context::Context;
use crate::lazy::LazyMap;
use crate::outcome::Result;
use crate::plan::Node;
use crate::planner::ChosenPlan;

#[derive(Clone, Default)]
pub(crate) struct Meter {
    /// Of its reads, in the planner's unit.
    pub(super) cost: u64,
    /// Rows and index entries.
    reads: u64,
    /// Is told if the run reads far more than it expects.
    plan: Option<Arc<ChosenPlan>>,
    /// Rows that conditions have dropped since the innermost measured node was called.
    removed: u64,
    /// Bytes that sorts have written to files since then.
    spilled: u64,
    /// By the number of a [`Node::Measured`].
    pub(crate) measures: LazyMap<usize, Measure>,
}

/// Of one node, in all its loops.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Measure {
    pub(crate) loops: u64,
    pub(crate) rows: u64,
    pub(crate) removed: u64,
    /// Bytes of sorted runs.
    pub(crate) spilled: u64,
}

impl Meter {
    pub(super) fn watch(&mut self, plan: &Arc<ChosenPlan>) {
        self.plan = Some(plan.clone());
    }

    pub(crate) fn plan(&self) -> Option<&Arc<ChosenPlan>> {
        self.plan.as_ref()
    }

    /// The query starts from its first row after a wait.
    pub(super) fn begin_again(&mut self) {
        self.reads = 0;
    }

    pub(super) fn note_read(&mut self, rows: usize, cost: u64) {
        self.cost += cost;
        self.reads += rows as u64;
        if let Some(plan) = &self.plan {
            plan.note_reads(self.reads);
        }
    }

    pub(super) fn note_spilled(&mut self, bytes: usize) {
        self.spilled += bytes as u64;
    }

    pub(super) fn note_removed(&mut self) {
        self.removed += 1;
    }
}

struct Measured {
    input: Box<dyn Cursor>,
    id: usize,
}

pub(super) fn open(
    input: &Arc<Node>,
    id: usize,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let input = measured(id, context, |context| open_for(input, demand, context))?;
    context.statement.run.meter.measures.entry(id).or_default().loops += 1;
    Ok(Box::new(Measured { input, id }))
}

/// Gives a node what is dropped and spilled inside, unless a node below takes it.
fn measured<T>(
    id: usize,
    context: &mut Context,
    inside: impl FnOnce(&mut Context) -> Result<T>,
) -> Result<T> {
    let meter = &mut context.statement.run.meter;
    let outer = (std::mem::take(&mut meter.removed), std::mem::take(&mut meter.spilled));
    let result = inside(context);
    let meter = &mut context.statement.run.meter;
    let measure = meter.measures.entry(id).or_default();
    measure.removed += meter.removed;
    measure.spilled += meter.spilled;
    (meter.removed, meter.spilled) = outer;
    result
}

impl Cursor for Measured {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let row = measured(self.id, context, |context| self.input.next(context))?;
        let measure = context.statement.run.meter.measures.entry(self.id).or_default();
        measure.rows += u64::from(row.is_some());
        Ok(row)
    }

    fn skip(&mut self, rows: u64, context: &mut Context) -> Result<u64> {
        let skipped = measured(self.id, context, |context| self.input.skip(rows, context))?;
        context.statement.run.meter.measures.entry(self.id).or_default().rows += skipped;
        Ok(skipped)
    }
}
