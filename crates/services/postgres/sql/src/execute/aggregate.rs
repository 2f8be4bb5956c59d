//! Grouping and aggregates. The groups lie in a map until the input ends, or until its order shows
//! that they are complete.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_types::error::state;
use sql_types::value::datum::{Datum, Row};
use sql_types::work::units;

use super::sort::{burn_for, order};
use super::{Cursor, Demand, Ready, evaluate, evaluate_all, is_true, open_for};
use crate::context::Context;
use crate::functions::Accumulator;
use crate::outcome::{Result, refuse};
use crate::plan::{AggregateCall, Expr, Node};

/// One aggregate of one group.
pub(super) struct State {
    pub(super) accumulator: Accumulator,
    /// With DISTINCT, the arguments that were counted.
    seen: BTreeSet<Vec<Datum>>,
    /// With ORDER BY, what is added at the end.
    waiting: Vec<(Vec<Datum>, Vec<Datum>)>,
}

impl State {
    pub(super) fn new(call: &AggregateCall) -> Self {
        let accumulator = call.aggregate.start(&call.types, call.result);
        Self { accumulator, seen: BTreeSet::new(), waiting: Vec::new() }
    }

    pub(super) fn add(
        &mut self,
        call: &AggregateCall,
        row: &[Datum],
        context: &mut Context,
    ) -> Result<()> {
        if let Some(filter) = &call.filter
            && !is_true(filter, row, context)?
        {
            return Ok(());
        }
        let arguments = evaluate_all(&call.arguments, row, context)?;
        context.burn(1 + arguments.iter().map(units).sum::<usize>())?;
        if call.distinct && !self.seen.insert(arguments.clone()) {
            return Ok(());
        }
        if call.order.is_empty() && !call.distinct {
            return Ok(self.accumulator.add(&arguments, &mut context.for_call())?);
        }
        let mut keys = Vec::new();
        for key in &call.order {
            keys.push(evaluate(&key.value, row, context)?);
        }
        self.waiting.push((keys, arguments));
        Ok(())
    }

    /// The same state once more; `None` if that would cost too much.
    pub(super) fn copied(&self) -> Option<Self> {
        let accumulator = self.accumulator.copied()?;
        let small = self.seen.is_empty() && self.waiting.is_empty();
        small.then(|| Self { accumulator, seen: BTreeSet::new(), waiting: Vec::new() })
    }

    pub(super) fn finish(mut self, call: &AggregateCall, context: &mut Context) -> Result<Datum> {
        burn_for(self.waiting.len(), context)?;
        if call.order.is_empty() {
            // DISTINCT sorts.
            self.waiting.sort_by(|left, right| left.1.cmp(&right.1));
        } else {
            self.waiting.sort_by(|left, right| order(&call.order, &left.0, &right.0));
        }
        for (_, arguments) in &self.waiting {
            self.accumulator.add(arguments, &mut context.for_call())?;
        }
        Ok(self.accumulator.finish(&mut context.for_call())?)
    }
}

/// GROUPING: a bit for each argument, which is set if the grouping set leaves it out.
fn left_out(arguments: &[Expr], groups: &[Expr], set: &[usize]) -> Result<Datum> {
    let mut bits = 0;
    for argument in arguments {
        let Some(place) = groups.iter().position(|group| group == argument) else {
            let message =
                "arguments to GROUPING must be grouping expressions of the associated query level";
            return refuse(state::GROUPING_ERROR, message);
        };
        bits = bits << 1 | i64::from(!set.contains(&place));
    }
    Ok(Datum::Int(bits))
}

struct Grouping {
    node: Arc<Node>,
    input: Box<dyn Cursor>,
    /// The first row of the groups that come next.
    ahead: Option<Row>,
    ready: Ready,
}

/// The groups of one grouping set.
type Groups = BTreeMap<Vec<Datum>, Vec<State>>;

pub(super) fn open(
    node: &Arc<Node>,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let Node::Aggregate { input, presorted, .. } = &**node else { unreachable!("it aggregates") };
    let mut input =
        open_for(input, if presorted.is_empty() { Demand::All } else { demand }, context)?;
    let ahead = input.next(context)?;
    let mut grouping = Grouping { node: node.clone(), input, ahead, ready: Ready([].into()) };
    grouping.read_groups(context)?;
    Ok(Box::new(grouping))
}

impl Grouping {
    /// Reads the rows that agree in the presorted groups: all rows, if there are none.
    fn read_groups(&mut self, context: &mut Context) -> Result<()> {
        let Node::Aggregate { groups, sets, calls, presorted, .. } = &*self.node else {
            unreachable!("it aggregates")
        };
        let mut found: Vec<Groups> = sets.iter().map(|_| BTreeMap::new()).collect();
        let start = || calls.iter().map(State::new).collect::<Vec<State>>();
        for (set, found) in sets.iter().zip(&mut found) {
            // Without groups there is a result even without rows.
            if set.is_empty() {
                found.insert(vec![Datum::Null; groups.len()], start());
            }
        }
        while let Some(row) = &self.ahead {
            context.burn(1)?;
            let mut values = evaluate_all(groups, row, context)?;
            let differs = |first: &Vec<Datum>| presorted.iter().any(|at| first[*at] != values[*at]);
            if !presorted.is_empty() && found[0].keys().next().is_some_and(differs) {
                break;
            }
            for (set, found) in sets.iter().zip(&mut found) {
                let mut key =
                    if sets.len() == 1 { std::mem::take(&mut values) } else { values.clone() };
                for (position, value) in key.iter_mut().enumerate() {
                    if !set.contains(&position) {
                        *value = Datum::Null;
                    }
                }
                for (state, call) in found.entry(key).or_insert_with(start).iter_mut().zip(calls) {
                    state.add(call, row, context)?;
                }
            }
            self.ahead = self.input.next(context)?;
        }
        for (set, found) in sets.iter().zip(found) {
            for (mut row, states) in found {
                for (state, call) in states.into_iter().zip(calls) {
                    row.push(match call.aggregate.is_grouping() {
                        true => left_out(&call.arguments, groups, set)?,
                        false => state.finish(call, context)?,
                    });
                }
                self.ready.0.push_back(row);
            }
        }
        Ok(())
    }
}

impl Cursor for Grouping {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        if self.ready.0.is_empty() && self.ahead.is_some() {
            self.read_groups(context)?;
        }
        self.ready.next(context)
    }
}
