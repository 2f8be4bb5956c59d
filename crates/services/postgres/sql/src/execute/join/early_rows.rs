//! Early rows: the left rows that a join has read before their turn.
//!
//! Invariant: an error of the input waits behind the rows before it, since the query may never come
//! so far.

use std::collections::VecDeque;

use sql_types::value::datum::Row;
use sql_types::work::footprint;

use crate::context::{Context, is_interruption};
use crate::execute::Cursor;
use crate::outcome::{Fail, Result};

#[derive(Default)]
pub(in crate::execute) struct EarlyRows {
    /// Each with what it takes in memory.
    rows: VecDeque<(Row, usize)>,
    bytes: usize,
    /// What follows the rows: their end, or an error.
    end: Option<Result<()>>,
}

impl EarlyRows {
    pub(in crate::execute) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(in crate::execute) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(in crate::execute) fn rows(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter().map(|(row, _)| row)
    }

    /// Whether the input has no rows beyond these.
    pub(in crate::execute) fn has_ended(&self) -> bool {
        self.end.is_some()
    }

    /// Returns whether the input had another row.
    pub(in crate::execute) fn read_one(
        &mut self,
        input: &mut dyn Cursor,
        context: &mut Context,
    ) -> Result<bool> {
        if self.has_ended() {
            return Ok(false);
        }
        match input.next(context) {
            Ok(Some(row)) => {
                let bytes = footprint(&row);
                self.bytes += bytes;
                self.rows.push_back((row, bytes));
            }
            Err(Fail::Error(error)) if !is_interruption(&error) => {
                self.end = Some(Err(Fail::Error(error)));
            }
            ended => self.end = Some(Ok(ended.map(drop)?)),
        }
        Ok(!self.has_ended())
    }

    /// As [`Cursor::next_into`] of `input`, beginning with the early rows.
    pub(in crate::execute) fn next_into(
        &mut self,
        input: &mut dyn Cursor,
        row: &mut Row,
        context: &mut Context,
    ) -> Result<bool> {
        if let Some((next, bytes)) = self.rows.pop_front() {
            (*row, self.bytes) = (next, self.bytes - bytes);
            return Ok(true);
        }
        match &mut self.end {
            Some(end) => std::mem::replace(end, Ok(())).map(|()| false),
            None => input.next_into(row, context),
        }
    }
}
