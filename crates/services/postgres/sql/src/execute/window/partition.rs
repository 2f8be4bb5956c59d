//! Partition: the rows of one window that have been read, in order. Many lie in a file.

use sql_types::value::datum::{Datum, Row};

use crate::context::Context;
use crate::execute::aggregate_state::State;
use crate::execute::evaluate;
use crate::execute::paged_rows::{PagedRows, gallop};
use crate::outcome::Result;
use crate::plan::{AggregateCall, Expr};

pub(super) struct Partition {
    /// Each has the number of its group of peers in front, then its computed keys.
    rows: PagedRows,
    /// How many values lie in front of a row.
    added: usize,
    groups: usize,
}

/// The row whose values are being computed.
#[derive(Clone, Copy, Default)]
pub(super) struct Current {
    pub(super) place: usize,
    pub(super) peers: Peers,
}

/// The rows that are equal to one in the window's order.
#[derive(Clone, Copy, Default)]
pub(super) struct Peers {
    pub(super) first: usize,
    /// Behind the last of them that has been read.
    pub(super) end: usize,
    /// How many groups of peers there are up to this one.
    pub(super) number: usize,
}

impl Partition {
    /// For rows with so many computed keys in front.
    pub(super) fn new(keys: usize, context: &Context) -> Self {
        // The sorts before and behind it have memory too.
        Self { rows: PagedRows::new(context.work_memory() / 2), added: 1 + keys, groups: 0 }
    }

    /// The rows that follow are no peers of those before.
    pub(super) fn begin_group(&mut self) {
        self.groups += 1;
    }

    pub(super) fn push(&mut self, keyed: Row, context: &mut Context) -> Result<()> {
        let number = Datum::Int(self.groups as i64);
        self.rows.push(std::iter::once(number).chain(keyed).collect(), context)
    }

    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    /// A copy, with room for so many more values.
    pub(super) fn row(&self, place: usize, room: usize) -> Result<Row> {
        let stored = self.rows.get(place)?;
        let mut row = Row::with_capacity(stored.len() - self.added + room);
        row.extend_from_slice(&stored[self.added..]);
        Ok(row)
    }

    pub(super) fn evaluate(
        &self,
        value: &Expr,
        place: usize,
        context: &mut Context,
    ) -> Result<Datum> {
        match value {
            Expr::Constant(value) => Ok(value.clone()),
            value => evaluate(value, &self.rows.get(place)?[self.added..], context),
        }
    }

    /// Adds a row to an aggregate.
    pub(super) fn add(
        &self,
        place: usize,
        state: &mut State,
        call: &AggregateCall,
        context: &mut Context,
    ) -> Result<()> {
        state.add(call, &self.rows.get(place)?[self.added..], context)
    }

    /// See [`Peers::number`].
    pub(super) fn group_of(&self, place: usize) -> Result<usize> {
        Ok(self.rows.first_values(place, 1)?[0].as_int().unwrap_or(0) as usize)
    }

    /// The peers of a row, given those of the row before it.
    pub(super) fn peers(&self, place: usize, before: Peers) -> Result<Peers> {
        if place < before.end {
            return Ok(before);
        }
        let number = self.group_of(place)?;
        let end = match number == self.groups {
            true => self.len(),
            false => gallop(self.len(), place + 1, |row| Ok(self.group_of(row)? <= number))?,
        };
        Ok(Peers { first: if number == before.number { before.first } else { place }, end, number })
    }
}
