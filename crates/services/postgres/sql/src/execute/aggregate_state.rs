//! Aggregate state: one aggregate of one group or frame.
//!
//! With DISTINCT or ORDER BY, the arguments wait in a sort that can spill until all are there.

use sql_types::value::built::check_built;
use sql_types::value::data_type::category;
use sql_types::value::datum::{Datum, Row};
use sql_types::work::{footprint, units};

use super::evaluate::with_values;
use super::paged_rows::PagedRows;
use super::sorter::{Keep, RowOrder, SortColumn, Sorted, Sorter};
use super::{Cursor, evaluate, is_true};
use crate::context::Context;
use crate::functions::Accumulator;
use crate::outcome::Result;
use crate::plan::{AggregateCall, Fold};

pub(super) struct State {
    pub(super) accumulator: Accumulator,
    /// The values of ORDER BY, then the arguments.
    waiting: Option<Box<Sorter>>,
    /// So many sorts share `work_mem` with this one, itself included.
    sorts: u32,
    keeps: Keeps,
    /// What the accumulator keeps of the arguments.
    collected: usize,
}

/// Which arguments of its rows a state keeps.
#[derive(Clone, Copy)]
enum Keeps {
    Nothing,
    One,
    All,
    Sorted,
}

/// Whether the arguments of a call wait until all are there.
pub(super) fn is_sorted(call: &AggregateCall) -> bool {
    call.distinct || !call.order.is_empty() || call.aggregate.picked_argument().is_some()
}

/// Whether the state of a call can take more memory with each row.
pub(super) fn can_grow(call: &AggregateCall) -> bool {
    is_sorted(call) || call.aggregate.collects() || keeps_long_value(call)
}

/// For `min` and `max` of a type such as text.
fn keeps_long_value(call: &AggregateCall) -> bool {
    call.aggregate.extreme().is_some() && !matches!(category(call.result.oid), 'D' | 'N' | 'T')
}

impl State {
    pub(super) fn new(call: &AggregateCall) -> Self {
        Self::among(call, 1)
    }

    /// For an operator with so many calls that [sort](is_sorted).
    pub(super) fn among(call: &AggregateCall, sorts: usize) -> Self {
        let accumulator = call.aggregate.start(&call.types, call.result);
        let keeps = match call.aggregate.extreme() {
            _ if is_sorted(call) => Keeps::Sorted,
            _ if call.aggregate.collects() => Keeps::All,
            Some(_) => Keeps::One,
            None => Keeps::Nothing,
        };
        Self { accumulator, waiting: None, sorts: sorts as u32, keeps, collected: 0 }
    }

    /// What it keeps of its rows, in bytes.
    pub(super) fn memory(&self) -> usize {
        let waiting = self.waiting.as_ref();
        self.collected + waiting.map_or(0, |rows| size_of::<Sorter>() + rows.memory())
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
        with_values(&call.arguments, row, context, |arguments, context| {
            context.charge(1 + arguments.iter().map(units).sum::<usize>())?;
            match self.keeps {
                Keeps::Sorted => return self.add_to_sort(call, arguments, row, context),
                Keeps::All => self.collected += footprint(arguments),
                Keeps::One => self.collected = self.collected.max(footprint(arguments)),
                Keeps::Nothing => {}
            }
            self.accumulate(call, arguments, context)
        })
    }

    #[inline]
    fn accumulate(
        &mut self,
        call: &AggregateCall,
        arguments: &[Datum],
        context: &mut Context,
    ) -> Result<()> {
        match &call.fold {
            None => Ok(self.accumulator.add(arguments, &mut context.for_call())?),
            Some(fold) => self.fold(fold, arguments, context),
        }
    }

    fn fold(&mut self, fold: &Fold, arguments: &[Datum], context: &mut Context) -> Result<()> {
        let known = self.accumulator.state();
        let state = known.unwrap_or(&fold.initial);
        let next = match fold.is_strict {
            true if arguments.iter().any(Datum::is_null) => return Ok(()),
            true if state.is_null() && known.is_some() => return Ok(()),
            true if state.is_null() => arguments[0].clone(),
            _ => {
                let row: Row = std::iter::once(state).chain(arguments).cloned().collect();
                evaluate(&fold.transition, &row, context)?
            }
        };
        context.charge(units(&next))?;
        self.collected = footprint(std::slice::from_ref(&next));
        self.accumulator.set_state(next);
        Ok(())
    }

    fn add_to_sort(
        &mut self,
        call: &AggregateCall,
        arguments: &[Datum],
        row: &[Datum],
        context: &mut Context,
    ) -> Result<()> {
        let mut keyed = Row::with_capacity(call.order.len() + arguments.len());
        for key in &call.order {
            keyed.push(evaluate(&key.value, row, context)?);
        }
        keyed.extend_from_slice(arguments);
        let budget = context.work_memory() / self.sorts as usize;
        self.waiting.get_or_insert_with(|| Box::new(sorter(call, budget))).push(keyed, context)
    }

    /// The same state once more; `None` if that would cost too much.
    pub(super) fn copied(&self) -> Option<Self> {
        let accumulator = self.accumulator.copied()?;
        self.waiting.is_none().then_some(Self { accumulator, waiting: None, ..*self })
    }

    pub(super) fn finish(mut self, call: &AggregateCall, context: &mut Context) -> Result<Datum> {
        if let Some(waiting) = self.waiting.take() {
            let mut sorted = waiting.finish(context)?;
            if let Some(argument) = call.aggregate.picked_argument() {
                let picked = self.pick(sorted, call.order.len(), argument, context)?;
                return Ok(check_built(&picked, &context.work).map(|()| picked)?);
            }
            while let Some(keyed) = sorted.next(context)? {
                self.accumulate(call, &keyed[call.order.len()..], context)?;
            }
        }
        if let Some(fold) = &call.fold {
            let state = self.accumulator.state().unwrap_or(&fold.initial).clone();
            let Some(finish) = &fold.finish else { return Ok(state) };
            return evaluate(finish, &[state], context);
        }
        let value = self.accumulator.finish(&mut context.for_call())?;
        check_built(&value, &context.work)?;
        Ok(value)
    }

    /// A percentile or the mode, of rows that have so many keys before their arguments.
    fn pick(
        &self,
        mut sorted: Sorted,
        keys: usize,
        argument: usize,
        context: &mut Context,
    ) -> Result<Datum> {
        let (mut values, mut fraction) = (PagedRows::new(context.work_memory()), Datum::Null);
        while let Some(keyed) = sorted.next(context)? {
            fraction = keyed[keys].clone();
            if !keyed[keys + argument].is_null() {
                values.push(vec![keyed[keys + argument].clone()], context)?;
            }
        }
        self.accumulator.pick(&fraction, values.len(), |place| {
            let value = values.get(place)?[0].clone();
            context.charge(1 + units(&value)).map(|()| value)
        })
    }
}

/// With DISTINCT, the keys are among the arguments. So equal arguments come together.
fn sorter(call: &AggregateCall, budget: usize) -> Sorter {
    let keys = call.order.iter().enumerate().map(|(column, key)| SortColumn {
        column,
        descending: key.descending,
        nulls_first: key.nulls_first,
    });
    let (keep, compared) =
        if call.distinct { (Keep::Unique, call.arguments.len()) } else { (Keep::All, 0) };
    let arguments = (call.order.len()..call.order.len() + compared).map(SortColumn::ascending);
    Sorter::new(RowOrder(keys.chain(arguments).collect()), keep, budget)
}
