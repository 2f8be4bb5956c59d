//! Sliding frames: aggregates over a frame whose start moves, with each row added twice at most.
//!
//! The frame is divided in the middle. For each row before that, the aggregate from there to the
//! middle is kept; those behind it are added as they come. When the start reaches the middle, the
//! frame's end becomes the new one. This is Two-Stacks (Tangwongsan, Hirzel and Schneider,
//! "Low-Latency Sliding-Window Aggregation in Worst-Case Constant Time", 2017).

use std::ops::Range;

use sql_types::value::datum::Datum;

use super::partition::Partition;
use crate::context::Context;
use crate::execute::aggregate_state::State;
use crate::execute::paged_rows::PagedRows;
use crate::outcome::Result;
use crate::plan::{AggregateCall, Expr};
use crate::settings::PlanChoice;

pub(super) struct Sliding {
    /// Of the last row before the middle, of the last two, and so on.
    before: PagedRows,
    middle: usize,
    /// Of the rows from the middle to `end`.
    behind: State,
    end: usize,
}

impl Sliding {
    /// `None` if each frame has to be added up by itself.
    pub(super) fn of(call: &AggregateCall, context: &Context) -> Option<Self> {
        let behind = State::new(call);
        let slides = behind.accumulator.is_divisible()
            && !call.distinct
            && call.order.is_empty()
            && !call.arguments.iter().chain(&call.filter).any(Expr::is_volatile)
            && context.settings.plan_choice != PlanChoice::Plain;
        slides.then_some(Self { before: PagedRows::new(0), middle: 0, behind, end: 0 })
    }

    /// The aggregate over the rows at these places.
    pub(super) fn value(
        &mut self,
        call: &AggregateCall,
        frame: Range<usize>,
        partition: &Partition,
        context: &mut Context,
    ) -> Result<Datum> {
        let known = self.middle - self.before.len()..self.middle;
        if !known.contains(&frame.start) || frame.end < self.end {
            self.before = PagedRows::new(context.work_memory() / 4);
            for (later, place) in frame.clone().rev().enumerate() {
                let mut state = State::new(call);
                partition.add(place, &mut state, call, context)?;
                self.add_last(later, &mut state, context)?;
                self.before.push(state.accumulator.partial(), context)?;
            }
            (self.middle, self.end, self.behind) = (frame.end, frame.end, State::new(call));
        }
        for place in self.end..frame.end {
            partition.add(place, &mut self.behind, call, context)?;
        }
        self.end = frame.end;
        let mut state = State::new(call);
        self.add_last(self.middle - frame.start, &mut state, context)?;
        state
            .accumulator
            .add_partial(&self.behind.accumulator.partial(), &mut context.for_call())?;
        state.finish(call, context)
    }

    /// Adds so many of the last rows before the middle.
    fn add_last(&self, rows: usize, state: &mut State, context: &mut Context) -> Result<()> {
        let Some(place) = rows.checked_sub(1) else { return Ok(()) };
        Ok(state.accumulator.add_partial(&self.before.get(place)?, &mut context.for_call())?)
    }
}
