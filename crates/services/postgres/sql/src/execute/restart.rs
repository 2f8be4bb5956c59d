//! Restart: a cursor that can be left in the middle of a read.
//!
//! A read may have to wait, for a transaction that is being committed in several groups. By then
//! some cursors have used up rows of others. So all of them are dropped, and the query begins again
//! with the same snapshot, behind the rows that were taken already.
//!
//! A query that stays open while other statements run is detached first. It then reads on in a
//! snapshot of its own. One that needs more than tables, the catalog and settings reads all its
//! rows instead.

use std::mem::swap;
use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::datum::Row;

use super::{Cursor, RowQueue, open};
use crate::context::{Context, QuerySnapshot, Run, SecretPlace};
use crate::functions::{self, Body};
use crate::outcome::{Fail, Result};
use crate::plan::{Expr, Node};
use crate::planner::unless_refused;

pub(crate) struct Restartable {
    root: Arc<Node>,
    /// `None` while the query waits, and after its end.
    cursor: Option<Box<dyn Cursor>>,
    /// Rows that were taken.
    taken: usize,
    /// Rows that were taken and not used yet.
    kept: RowQueue,
    /// So that random numbers are the same again.
    random_state: u64,
    secrets: SecretPlace,
    snapshot: Option<Box<QuerySnapshot>>,
    has_ended: bool,
    /// Reads behind the kept rows repeat it: they would leave out the row that has failed.
    error: Option<Box<Error>>,
}

/// A query of a program, which other statements do not affect.
pub(crate) struct DetachedQuery {
    query: Restartable,
    run: Run,
}

impl Restartable {
    pub(crate) fn open(root: &Arc<Node>, context: &mut Context) -> Result<Self> {
        let random_state = context.random_state();
        let mut secrets = context.secrets.new_sequence();
        swap(&mut secrets, &mut context.secrets.place);
        let cursor = open(root, context);
        swap(&mut secrets, &mut context.secrets.place);
        Ok(Self {
            root: root.clone(),
            cursor: Some(cursor?),
            taken: 0,
            kept: RowQueue::default(),
            random_state,
            secrets,
            snapshot: None,
            has_ended: false,
            error: None,
        })
    }

    /// Reads so many rows, or all that are left. If it has to wait, it goes on with the next call.
    pub(crate) fn up_to(&mut self, rows: usize, context: &mut Context) -> Result<Vec<Row>> {
        self.fill(rows, context)?;
        self.kept.up_to(rows)
    }

    /// As [`Self::up_to`], for any number of rows. It also gives those that it has read ahead.
    pub(crate) fn at_least(&mut self, rows: usize, context: &mut Context) -> Result<RowQueue> {
        self.fill(rows, context)?;
        Ok(std::mem::take(&mut self.kept))
    }

    /// Reads ahead by so many rows. Returns whether that was all, up to its end or an error.
    pub(crate) fn read_whole(&mut self, rows: usize, context: &mut Context) -> Result<bool> {
        unless_refused(self.fill(rows + 1, context))?;
        Ok(self.has_ended || self.error.is_some())
    }

    /// Whether the query can read rows before its client fetches them, without a visible effect.
    pub(crate) fn may_read_ahead(&self) -> bool {
        is_covered(&self.root)
    }

    /// Whether later statements leave its rows as they are.
    pub(crate) fn is_detached(&self) -> bool {
        self.snapshot.is_some() || self.has_ended
    }

    /// Must come before the transaction writes, or changes its snapshot or settings.
    pub(crate) fn detach(&mut self, context: &mut Context) -> Result<()> {
        if self.is_detached() || self.error.is_some() {
            return Ok(());
        }
        if !is_covered(&self.root) {
            return self.fill(usize::MAX, context);
        }
        self.snapshot = Some(Box::new(context.snapshot_for_query()?));
        context.statement.run.is_detached = true;
        Ok(())
    }

    /// Whether the rest has to be read, before the versions of rows in its snapshot are gone.
    pub(crate) fn is_due(&self, now: i64) -> bool {
        self.snapshot.as_ref().is_some_and(|snapshot| snapshot.is_due(now))
    }

    /// Keeps all rows that are left. An error of the query waits for the next read.
    pub(crate) fn finish(&mut self, context: &mut Context) -> Result<()> {
        unless_refused(self.fill(usize::MAX, context)).map(drop)
    }

    /// Reads until it keeps so many rows, or to the end.
    fn fill(&mut self, rows: usize, context: &mut Context) -> Result<()> {
        if self.kept.len() >= rows {
            return Ok(());
        }
        if let Some(error) = &self.error {
            return Err(Fail::Error(error.clone()));
        }
        if self.has_ended {
            return Ok(());
        }
        swap(&mut self.secrets, &mut context.secrets.place);
        let result = match self.snapshot.take() {
            Some(mut snapshot) => {
                let result = self.read_as_of(&mut snapshot, rows, context);
                let has_failed = matches!(result, Err(Fail::Error(_)));
                self.has_ended |= has_failed;
                self.snapshot = (!self.has_ended).then_some(snapshot);
                result
            }
            None => self.read(rows, context),
        };
        swap(&mut self.secrets, &mut context.secrets.place);
        if let Err(Fail::Error(error)) = &result {
            self.error = Some(error.clone());
            if error.code == state::OUT_OF_MEMORY {
                self.kept = RowQueue::default();
            }
        }
        result
    }

    fn read_as_of(
        &mut self,
        snapshot: &mut QuerySnapshot,
        mut rows: usize,
        context: &mut Context,
    ) -> Result<()> {
        if self.cursor.is_none() {
            context.refuse_failed_snapshot()?;
            // It passes the taken rows again. With as many new ones, that happens seldom.
            rows = rows.max(self.taken);
        }
        context.as_of(snapshot, |context| self.read(rows, context))
    }

    fn read(&mut self, rows: usize, context: &mut Context) -> Result<()> {
        let mut cursor = match self.cursor.take() {
            Some(cursor) => cursor,
            None => self.reopened(context)?,
        };
        while self.kept.len() < rows {
            let Some(row) = cursor.next(context)? else {
                self.has_ended = true;
                return Ok(());
            };
            self.kept.push(row, context)?;
            self.taken += 1;
        }
        self.cursor = Some(cursor);
        Ok(())
    }

    fn reopened(&self, context: &mut Context) -> Result<Box<dyn Cursor>> {
        context.set_random_state(self.random_state);
        context.secrets.place.begin_again();
        context.statement.run.meter.begin_again();
        context.tally.forget_reads();
        context.statement.run.lookups.begin_again();
        context.statement.run.grants.begin_again();
        let mut cursor = open(&self.root, context)?;
        for _ in 0..self.taken {
            cursor.next(context)?;
        }
        Ok(cursor)
    }
}

impl Cursor for Restartable {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        self.fill(1, context)?;
        self.kept.next_row()
    }
}

impl DetachedQuery {
    /// Takes the run of the statement that has opened the query.
    pub(crate) fn new(mut query: Restartable, context: &mut Context) -> Result<Self> {
        // The rows from before a statement's writes are kept only while it runs.
        if context.statement.run.sees_earlier {
            query.finish(context)?;
        }
        query.detach(context)?;
        Ok(Self { query, run: std::mem::take(&mut context.statement.run) })
    }

    /// See [`Restartable::up_to`].
    pub(crate) fn up_to(&mut self, rows: usize, context: &mut Context) -> Result<Vec<Row>> {
        context.in_run(&mut self.run, |context| self.query.up_to(rows, context))
    }

    /// See [`Restartable::at_least`].
    pub(crate) fn at_least(&mut self, rows: usize, context: &mut Context) -> Result<RowQueue> {
        context.in_run(&mut self.run, |context| self.query.at_least(rows, context))
    }

    /// See [`Restartable::is_due`].
    pub(crate) fn finish_if_due(&mut self, context: &mut Context) -> Result<()> {
        match self.query.is_due(context.now) {
            true => context.in_run(&mut self.run, |context| self.query.finish(context)),
            false => Ok(()),
        }
    }
}

/// Whether a snapshot has all that a query needs.
fn is_covered(node: &Node) -> bool {
    !matches!(node, Node::SystemScan { .. } | Node::Lock { .. })
        && node.expressions().into_iter().all(is_expression_covered)
        && node.inputs().into_iter().all(|(input, _)| is_covered(input))
}

fn is_expression_covered(expr: &Expr) -> bool {
    let is_own_covered = match expr {
        // Even a stable one may call another that writes.
        Expr::Program(_) => false,
        Expr::Call(call) => match call.function.body {
            Body::OfValues(_) => !call.function.is_volatile(),
            Body::OfSession(_) if call.function.is_immutable() => {
                !functions::needs_catalog(call.function)
            }
            Body::OfSession(_) => functions::reads_search_language(call.function),
        },
        Expr::Subquery(subquery) => is_covered(&subquery.plan),
        _ => true,
    };
    is_own_covered && expr.children().into_iter().all(is_expression_covered)
}
