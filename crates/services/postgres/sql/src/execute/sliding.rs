//! Sliding frames: aggregates over a frame whose start moves, with each row added twice at most.
//!
//! The frame is divided in the middle. For each row before that, the aggregate from there to the
//! middle is kept; those behind it are added as they come. When the start reaches the middle, the
//! frame's end becomes the new one. This is Two-Stacks (Tangwongsan, Hirzel and Schneider,
//! "Low-Latency Sliding-Window Aggregation in Worst-Case Constant Time", 2017).

use std::ops::Range;

use sql_types::functions::aggregate::Partial;
use sql_types::value::datum::{Datum, Row};

use super::aggregate::State;
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{AggregateCall, Expr};
use crate::planner::PlanChoice;

pub(super) struct Sliding<'a> {
    call: &'a AggregateCall,
    /// Of the last row before the middle, of the last two, and so on.
    before: Vec<Partial>,
    middle: usize,
    /// Of the rows from the middle to `end`.
    behind: State,
    end: usize,
}

impl<'a> Sliding<'a> {
    /// `None` if each frame has to be added up by itself.
    pub(super) fn of(call: &'a AggregateCall, context: &Context) -> Option<Self> {
        let behind = State::new(call);
        let slides = behind.accumulator.is_divisible()
            && !call.distinct
            && call.order.is_empty()
            && !call.arguments.iter().chain(&call.filter).any(Expr::is_volatile)
            && context.settings.plan_choice != PlanChoice::Plain;
        slides.then_some(Self { call, before: Vec::new(), middle: 0, behind, end: 0 })
    }

    /// The aggregate over the rows at these places.
    pub(super) fn value<'r>(
        &mut self,
        frame: Range<usize>,
        row: impl Fn(usize) -> &'r Row,
        context: &mut Context,
    ) -> Result<Datum> {
        let call = self.call;
        let known = self.middle - self.before.len()..self.middle;
        if !known.contains(&frame.start) || frame.end < self.end {
            self.before.clear();
            for place in frame.clone().rev() {
                let mut state = State::new(call);
                state.add(call, row(place), context)?;
                if let Some(later) = self.before.last() {
                    state.accumulator.add_partial(later, &mut context.for_call())?;
                }
                self.before.push(state.accumulator.partial());
            }
            (self.middle, self.end, self.behind) = (frame.end, frame.end, State::new(call));
        }
        for place in self.end..frame.end {
            self.behind.add(call, row(place), context)?;
        }
        self.end = frame.end;
        self.before.truncate(self.middle - frame.start);
        let mut state = State::new(call);
        for part in self.before.last().into_iter().chain([&self.behind.accumulator.partial()]) {
            state.accumulator.add_partial(part, &mut context.for_call())?;
        }
        state.finish(call, context)
    }
}
