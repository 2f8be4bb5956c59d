//! Append: the rows of a partitioned table, one partition after the other.

use std::collections::VecDeque;
use std::sync::Arc;

use transactions::Check;

use super::{Cursor, Row, open as open_node};
use crate::catalog::Relation;
use crate::context::Context;
use crate::outcome::Result;
use crate::partitions::{Restriction, Router};
use crate::plan::Node;

struct Append {
    waiting: VecDeque<Arc<Node>>,
    current: Option<Box<dyn Cursor>>,
}

pub(super) fn open(
    table: &Relation,
    router: &Router,
    inputs: &[Arc<Node>],
    restrictions: &[Restriction],
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    if context.look() == Check::AtCommit {
        // A partition may be added.
        context.rely_on(table)?;
    }
    let wanted = router.wanted(restrictions, context)?;
    let waiting = wanted.into_iter().map(|place| inputs[place].clone()).collect();
    Ok(Box::new(Append { waiting, current: None }))
}

impl Cursor for Append {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        loop {
            if let Some(cursor) = &mut self.current
                && let Some(row) = cursor.next(context)?
            {
                return Ok(Some(row));
            }
            let Some(next) = self.waiting.pop_front() else {
                self.current = None;
                return Ok(None);
            };
            self.current = Some(open_node(&next, context)?);
        }
    }
}
