//! Restart: a cursor that can be left in the middle of a read.
//!
//! A read may have to wait, for a transaction that is being committed in several groups. By then
//! some cursors have used up rows of others. So all of them are dropped, and the query begins again
//! with the same snapshot, behind the rows that were taken already.

use std::sync::Arc;

use sql_types::error::state;
use sql_types::value::datum::Row;

use super::{Cursor, open};
use crate::context::Context;
use crate::outcome::{Fail, Result, refuse};
use crate::plan::Node;

pub(crate) struct Restartable {
    root: Arc<Node>,
    /// `None` while the query waits.
    cursor: Option<Box<dyn Cursor>>,
    /// Rows that were taken.
    taken: u64,
    /// Rows that were taken and not used yet, because a later one had to wait.
    kept: Vec<Row>,
    /// So that random numbers are the same again.
    random_state: u64,
}

impl Restartable {
    pub(crate) fn open(root: &Arc<Node>, context: &mut Context) -> Result<Self> {
        let random_state = context.random_state();
        let cursor = Some(open(root, context)?);
        Ok(Self { root: root.clone(), cursor, taken: 0, kept: Vec::new(), random_state })
    }

    /// Reads so many rows, or all that are left. If it has to wait, it goes on with the next call.
    pub(crate) fn up_to(&mut self, rows: usize, context: &mut Context) -> Result<Vec<Row>> {
        while self.kept.len() < rows
            && let Some(row) = self.next(context)?
        {
            self.kept.push(row);
        }
        Ok(std::mem::take(&mut self.kept))
    }

    fn reopened(&self, context: &mut Context) -> Result<Box<dyn Cursor>> {
        context.set_random_state(self.random_state);
        context.statement.run.meter.begin_again();
        context.statement.run.lookups.begin_again();
        let mut cursor = open(&self.root, context)?;
        for _ in 0..self.taken {
            cursor.next(context)?;
        }
        if self.taken > 0 && context.statement.run.lookups.was_refused() {
            // Rows of a map and of an index come in different orders.
            let message = "the statement needs too much memory to go on after a wait";
            return refuse(state::OUT_OF_MEMORY, message);
        }
        Ok(cursor)
    }
}

impl Cursor for Restartable {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let mut cursor = match self.cursor.take() {
            Some(cursor) => cursor,
            None => self.reopened(context)?,
        };
        let next = cursor.next(context);
        if !matches!(next, Err(Fail::Pause(_))) {
            self.cursor = Some(cursor);
        }
        self.taken += u64::from(matches!(next, Ok(Some(_))));
        next
    }
}
