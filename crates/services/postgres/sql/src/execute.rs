//! Execution: cursors that compute the rows of a plan, one after another.
//!
//! An operator keeps up to `work_mem` in memory, and spills the rest to temporary files. Invariant:
//! when it spills follows from its rows alone, so a query that begins again gives the same order.

mod aggregate;
mod aggregate_state;
mod append;
mod arbiters;
mod combine;
pub(crate) mod copy;
mod distinct;
pub(crate) mod evaluate;
mod function_scan;
mod intersection;
mod join;
mod key_table;
mod lists;
mod lock;
mod locked_rows;
mod lookup;
mod members;
mod merge;
mod meter;
mod offset;
mod paged_rows;
mod prefetch;
mod proven;
mod recursion;
mod restart;
mod row_map;
mod row_queue;
mod row_spool;
mod scan;
mod sort;
mod sorted_rows;
mod sorter;
pub(crate) mod spans;
mod window;
mod writes;

use std::collections::VecDeque;
use std::sync::Arc;

use sql_types::error::state;
use sql_types::value::datum::{Datum, Row};

use self::copy::{CopyIn, CopyOut};
use self::evaluate::{evaluate, evaluate_all, evaluate_into, is_true};
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plan::{
    CommonTable, CommonTablePlan, Expr, Node, OutputColumn, Plan, PlanKind, SortKey,
};
pub(crate) use crate::planner::UsedPlans;
use crate::planner::{has_effects, may_be_noticed};

pub(crate) use arbiters::no_arbiter;
pub(crate) use lists::{Lists, SHORT_LIST};
pub(crate) use locked_rows::Children;
pub(crate) use lookup::Lookups;
pub(crate) use members::Members;
pub(crate) use meter::{Measure, Meter};
pub(crate) use restart::{DetachedQuery, Restartable};
pub(crate) use row_queue::{RowHistory, RowQueue};
pub(crate) use row_spool::{RowSpool, SpooledRows};
pub(crate) use scan::{
    Blocks, is_selected, large_value, row_key, spans_of_searches, stored_columns, stored_row,
    visit_rows, whole_bytes, whole_row,
};

pub(crate) trait Cursor: Send {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>>;

    /// As `next`, for a caller that keeps no rows: a cursor may reuse the memory of `row`. Returns
    /// whether there was a row.
    fn next_into(&mut self, row: &mut Row, context: &mut Context) -> Result<bool> {
        Ok(self.next(context)?.map(|next| *row = next).is_some())
    }

    /// Passes so many rows, whose values are not needed. Returns how many there were.
    fn skip(&mut self, rows: u64, context: &mut Context) -> Result<u64> {
        offset::read_and_drop(self, rows, context)
    }
}

/// [`Cursor::next`] of a cursor that has its own [`Cursor::next_into`].
fn next_owned(cursor: &mut impl Cursor, context: &mut Context) -> Result<Option<Row>> {
    let mut row = Row::new();
    Ok(cursor.next_into(&mut row, context)?.then_some(row))
}

/// How many rows of a cursor will be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Demand {
    All,
    /// Probably so many. Scans size their first read by it.
    About(usize),
    /// Certainly no more. A sort keeps only these.
    AtMost(usize),
}

impl Demand {
    /// For the input of a node that may drop rows.
    fn loosened(self) -> Self {
        match self {
            Self::AtMost(rows) => Self::About(rows),
            other => other,
        }
    }

    fn most(self) -> Option<usize> {
        if let Self::AtMost(rows) = self { Some(rows) } else { None }
    }
}

/// A statement that runs, or has run.
pub(crate) enum Running {
    Complete(String),
    /// There was no statement.
    Empty,
    Rows {
        columns: Arc<[OutputColumn]>,
        rows: Rows,
        tag: Tag,
    },
    CopyIn(Box<CopyIn>),
    CopyOut(Box<CopyOut>),
}

pub(crate) enum Rows {
    /// Computed while they are read.
    Cursor(Restartable),
    Ready(RowQueue),
}

/// The command tag; some count the rows that were read.
pub(crate) enum Tag {
    Select,
    Fetch,
    Fixed(String),
}

/// Begins a plan. What it writes is written when this returns.
pub(crate) fn start(plan: &Plan, context: &mut Context) -> Result<Running> {
    let chosen = plan.kept.for_run(&plan.kind, context)?;
    context.statement.run.meter.watch(&chosen);
    start_as(plan, &chosen.kind, context)
}

/// Begins a plan with the nodes that the planner has made for it.
pub(crate) fn start_as(plan: &Plan, kind: &PlanKind, context: &mut Context) -> Result<Running> {
    let columns = plan.columns.clone();
    let changed = match kind {
        PlanKind::Update(update) => Some(update.table.oid),
        PlanKind::Delete(delete) => Some(delete.table.oid),
        PlanKind::Merge(merge) => Some(merge.table.oid),
        PlanKind::Query { .. } | PlanKind::Insert(_) | PlanKind::Call(_) => None,
    };
    if plan.is_of_past && !context.transaction.obeys_query_time {
        let message = "EXECUTE and DECLARE cannot run a query with AS OF SYSTEM TIME";
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    context.check_past(&plan.resolved)?;
    context.check_revocations(&plan.resolved, plan.calls_programs)?;
    crate::ddl::lock_referring(context, &plan.resolved, changed)?;
    context.statement.run.resolved = Some(plan.resolved.clone());
    context.statement.run.collects_first = plan.calls_programs;
    match kind {
        PlanKind::Query { root, has_effects } => {
            if plan.calls_programs {
                // The query does not see what functions write meanwhile.
                context.keep_earlier();
                context.statement.run.sees_earlier = true;
            }
            let rows = match has_effects {
                true => {
                    let rows = spooled(root, context)?;
                    crate::write::end_statement(context)?;
                    let rows = RowQueue::from(rows);
                    // Only the update of a catalog is a query without columns.
                    if columns.is_none() {
                        return Ok(Running::Complete(format!("UPDATE {}", rows.len())));
                    }
                    Rows::Ready(rows)
                }
                false => Rows::Cursor(Restartable::open(root, context)?),
            };
            let columns = columns.unwrap_or_else(|| Arc::from([]));
            Ok(Running::Rows { columns, rows, tag: Tag::Select })
        }
        PlanKind::Call(call) => {
            let value = evaluate(call, &[], context)?;
            crate::write::end_statement(context)?;
            let tag = "CALL".to_owned();
            let Some(columns) = columns else { return Ok(Running::Complete(tag)) };
            let row = match value {
                Datum::Record(record) => record.values.clone(),
                value => vec![value],
            };
            let rows = Rows::Ready(vec![row].into());
            Ok(Running::Rows { columns, rows, tag: Tag::Fixed(tag) })
        }
        kind => {
            let written = writes::run(kind, context)?;
            crate::write::end_statement(context)?;
            Ok(match columns {
                Some(columns) => {
                    let rows = Rows::Ready(written.rows.into());
                    Running::Rows { columns, rows, tag: Tag::Fixed(written.tag) }
                }
                None => Running::Complete(written.tag),
            })
        }
    }
}

/// All rows of a node. Beyond `work_mem` they lie in a file.
fn spooled(node: &Arc<Node>, context: &mut Context) -> Result<RowSpool> {
    RowSpool::for_query(context).fill(open(node, context)?.as_mut(), context)
}

pub(crate) fn open(node: &Arc<Node>, context: &mut Context) -> Result<Box<dyn Cursor>> {
    open_for(node, Demand::All, context)
}

fn open_for(node: &Arc<Node>, demand: Demand, context: &mut Context) -> Result<Box<dyn Cursor>> {
    let loose = demand.loosened();
    Ok(match &**node {
        Node::Values(_) => Box::new(Values { node: node.clone(), next: 0 }),
        Node::Scan(_) => scan::open(node, demand, context)?,
        Node::Append(append) => append::open(append, demand, context)?,
        Node::SystemScan { relation, key } => scan::open_system(relation, key.as_ref(), context)?,
        Node::FunctionScan { calls, widths, declared, ordinality } => {
            function_scan::open(calls, widths, declared, *ordinality, context)?
        }
        Node::Kept(id) => match context.statement.run.results.get(id).cloned() {
            Some(rows) => Box::new(SpooledRows::new(rows, 0)),
            None => recursion::open_late(*id, context),
        },
        Node::Filter { input, condition } if condition.is_fixed() => {
            match is_true(condition, &[], context)? {
                true => open_for(input, demand, context)?,
                false => Box::new(Ready([].into())),
            }
        }
        Node::Filter { input, .. } => {
            Box::new(Filter { input: open_for(input, loose, context)?, node: node.clone() })
        }
        Node::Project { input, .. } => {
            // Rows that LIMIT leaves out must not be locked.
            let is_limited_lock =
                demand.most().is_some() && matches!(input.unmeasured(), Node::Lock { .. });
            let collects =
                context.statement.run.collects_first && !is_limited_lock && reads_as_it_goes(input);
            let input = match collects {
                true => Box::new(spooled(input, context)?.into_rows()),
                false => open_for(input, demand, context)?,
            };
            Box::new(Project { input, node: node.clone(), source: Row::new() })
        }
        Node::ProjectSet { input, calls } => {
            function_scan::open_set(open_for(input, loose, context)?, calls.clone())
        }
        Node::Join(_) => join::open(node, loose, context)?,
        Node::Lookup { input, lookup } => lookup::open(input, lookup, loose, context)?,
        Node::Aggregate { .. } => aggregate::open(node, loose, context)?,
        Node::Window { .. } => window::open(node, loose, context)?,
        Node::Sort { input, keys, presorted } => {
            sort::open(input, keys, *presorted, demand, context)?
        }
        Node::Distinct { input, on } => {
            distinct::open(open_for(input, loose, context)?, on.clone(), context)
        }
        Node::Limit { input, offset, count, ties } => {
            open_limit(input, [offset, count], ties, context)?
        }
        Node::Combine { .. } => combine::open(node, demand, context)?,
        Node::With { tables, body } => {
            compute_tables(tables, body, context)?;
            open_for(body, demand, context)?
        }
        Node::Lock { .. } => lock::open(node, demand, context)?,
        Node::Measured { input, id, .. } => meter::open(input, *id, demand, context)?,
    })
}

/// Keeps the rows of the tables of a WITH.
fn compute_tables(tables: &[CommonTable], body: &Node, context: &mut Context) -> Result<()> {
    if tables.iter().any(|table| matches!(table.plan, CommonTablePlan::Write(_))) {
        context.transaction()?.keep_earlier();
        (context.statement.run.sees_earlier, context.statement.run.notes_written) = (true, true);
    }
    for (place, table) in tables.iter().enumerate() {
        if place + 1 == tables.len() && recursion::put_off(table, body, context) {
            continue;
        }
        let rows = combine::common_table(table, context)?;
        context.statement.run.results.insert(table.id, Arc::new(rows));
    }
    Ok(())
}

/// Whether a node may still read tables once it is open, in a statement that
/// [collects first](crate::context::Run::collects_first). Others give their rows one by one, so
/// that functions run when their row is wanted.
fn reads_as_it_goes(node: &Node) -> bool {
    match node {
        Node::Values(_) | Node::Project { .. } => false,
        Node::With { body: input, .. }
        | Node::Filter { input, .. }
        | Node::Limit { input, .. }
        | Node::Measured { input, .. }
        | Node::ProjectSet { input, .. } => reads_as_it_goes(input),
        Node::Combine { left, right, .. } => reads_as_it_goes(left) || reads_as_it_goes(right),
        _ => true,
    }
}

struct Values {
    node: Arc<Node>,
    next: usize,
}

impl Cursor for Values {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let Node::Values(rows) = &*self.node else { return Ok(None) };
        let Some(row) = rows.get(self.next) else { return Ok(None) };
        self.next += 1;
        evaluate_all(row, &[], context).map(Some)
    }
}

/// Rows that are there already.
pub(crate) struct Ready(pub(crate) VecDeque<Row>);

impl Cursor for Ready {
    fn next(&mut self, _: &mut Context) -> Result<Option<Row>> {
        Ok(self.0.pop_front())
    }
}

struct Filter {
    input: Box<dyn Cursor>,
    node: Arc<Node>,
}

impl Cursor for Filter {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        next_owned(self, context)
    }

    fn next_into(&mut self, row: &mut Row, context: &mut Context) -> Result<bool> {
        let Node::Filter { condition, .. } = &*self.node else { return Ok(false) };
        while self.input.next_into(row, context)? {
            if is_true(condition, row, context)? {
                return Ok(true);
            }
            context.statement.run.meter.note_removed();
            row.clear();
        }
        Ok(false)
    }
}

struct Project {
    input: Box<dyn Cursor>,
    node: Arc<Node>,
    /// Room for a row of the input.
    source: Row,
}

impl Cursor for Project {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        next_owned(self, context)
    }

    fn next_into(&mut self, row: &mut Row, context: &mut Context) -> Result<bool> {
        let Node::Project { values, .. } = &*self.node else { return Ok(false) };
        let is_found = self.input.next_into(&mut self.source, context)?;
        if is_found {
            evaluate_into(values, &self.source, row, context)?;
        }
        self.source.clear();
        Ok(is_found)
    }

    fn skip(&mut self, rows: u64, context: &mut Context) -> Result<u64> {
        match self.node.expressions().into_iter().any(has_effects) {
            true => offset::read_and_drop(self, rows, context),
            false => self.input.skip(rows, context),
        }
    }
}

struct Limit {
    input: Box<dyn Cursor>,
    skipped: u64,
    left: u64,
    /// WITH TIES: rows that are equal to the last one in this order follow.
    ties: Vec<SortKey>,
    last: Option<Vec<Datum>>,
}

impl Limit {
    fn next_tie(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let Some(last) = &self.last else { return Ok(None) };
        let Some(row) = self.input.next(context)? else { return Ok(None) };
        let is_tie = *last == keys_of(&self.ties, &row, context)?;
        Ok(is_tie.then_some(row))
    }
}

fn keys_of(keys: &[SortKey], row: &[Datum], context: &mut Context) -> Result<Vec<Datum>> {
    keys.iter().map(|key| evaluate(&key.value, row, context)).collect()
}

fn open_limit(
    input: &Arc<Node>,
    [offset, count]: [&Option<Expr>; 2],
    ties: &[SortKey],
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let mut number = |expr: &Option<Expr>, name: &str| {
        let Some(expr) = expr else { return Ok(None) };
        match evaluate(expr, &[], context)? {
            Datum::Int(value) => match u64::try_from(value) {
                Ok(value) => Ok(Some(value)),
                Err(_) => refuse(state::INVALID_LIMIT, format!("{name} must not be negative")),
            },
            _ => Ok(None),
        }
    };
    let skipped = number(offset, "OFFSET")?.unwrap_or(0);
    let left = number(count, "LIMIT")?.unwrap_or(u64::MAX);
    if left == 0 && !input.locks_or_writes() {
        return Ok(Box::new(Ready([].into())));
    }
    let demand = match usize::try_from(skipped.saturating_add(left)) {
        Ok(rows) if ties.is_empty() => Demand::AtMost(rows),
        Ok(rows) => Demand::About(rows.saturating_add(1)),
        Err(_) => Demand::All,
    };
    let input = open_for(input, demand, context)?;
    Ok(Box::new(Limit { input, skipped, left, ties: ties.to_vec(), last: None }))
}

impl Cursor for Limit {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        if self.left == 0 {
            return self.next_tie(context);
        }
        let skipped = std::mem::take(&mut self.skipped);
        if skipped > 0 && self.input.skip(skipped, context)? < skipped {
            return Ok(None);
        }
        self.left -= 1;
        let row = self.input.next(context)?;
        if self.left == 0 && !self.ties.is_empty() {
            let keys = row.as_ref().map(|row| keys_of(&self.ties, row, context));
            self.last = keys.transpose()?;
        }
        Ok(row)
    }
}
