//! Lookup: finds the rows that match some values, for joins and for correlated subqueries.
//!
//! It asks an index until that has cost as much as reading all rows. Then it reads them into a map.
//! So it costs at most about twice the better method, whatever the planner has estimated.
//! It stays with the index if the map fails on a row that no search may ask for. It also stays
//! with an index whose searches are cheap if the map does not fit into its memory.
//!
//! Invariant: the moment of the switch follows from the plan, the snapshot and the run's grants. A
//! query that begins again after a wait therefore gives its rows in the same order.

mod memo;

use std::sync::Arc;

use sql_transactions::Savepoint;
use sql_types::value::datum::{Datum, Row};

use self::memo::Memos;
pub(super) use self::memo::memoized;
use super::evaluate::{evaluate_into, with_outer};
use super::row_map::{Alternative, RowMap};
use super::{Cursor, Demand, open_for};
use crate::context::Context;
use crate::lazy::LazyMap;
use crate::outcome::{Fail, Result};
use crate::plan::{Lookup, Node};

/// What a search by index may cost on average, in the planner's unit, to beat a map in a file.
const CHEAP_SEARCH_COST: u64 = 64;

/// The class of SQLSTATE for wrong values, such as a text that is no number.
const DATA_ERRORS: &str = "22";

/// The lookups of a run whose maps last as long as it does.
#[derive(Clone, Default)]
pub(crate) struct Lookups {
    shared: LazyMap<usize, Progress>,
    memos: Memos,
}

impl Lookups {
    pub(super) fn begin_again(&mut self) {
        self.shared.clear();
        self.memos.clear();
    }
}

#[derive(Clone, Default)]
struct Progress {
    /// What the index has cost so far.
    spent: u64,
    searches: u64,
    map: Option<Arc<RowMap>>,
    /// What the transaction had written when the map was built.
    written: Savepoint,
    is_refused: bool,
    /// The map would lie in a file.
    is_large: bool,
}

/// Runs one [`Lookup`], for one set of values after the other.
#[derive(Default)]
pub(super) struct Finder {
    /// Counts unless the run shares the map.
    progress: Progress,
    shared_as: Option<usize>,
    matches: Matches,
    /// Room for the values of a search, and then for each match of a plan.
    spare: Row,
}

#[derive(Default)]
enum Matches {
    #[default]
    None,
    InMap {
        map: Arc<RowMap>,
        next: Option<usize>,
    },
    OfPlan {
        cursor: Box<dyn Cursor>,
        values: Row,
    },
}

impl Finder {
    /// Begins to look for the rows of `input` that match `row`.
    pub(super) fn seek(
        &mut self,
        input: &Arc<Node>,
        lookup: &Lookup,
        row: &[Datum],
        demand: Demand,
        context: &mut Context,
    ) -> Result<()> {
        (self.matches, self.shared_as) = (Matches::None, lookup.shared_as);
        evaluate_into(&lookup.values, row, &mut self.spare, context)?;
        if self.spare[..lookup.keys.len()].iter().any(Datum::is_null) {
            return Ok(());
        }
        match (self.map(input, lookup, context)?, &lookup.by_index) {
            (Some(map), _) => {
                let next = map.first(&self.spare[..lookup.keys.len()])?;
                self.matches = Matches::InMap { map, next };
                Ok(())
            }
            (None, Some(by_index)) => {
                let progress = self.progress(context);
                progress.spent = progress.spent.saturating_sub(lookup.map_search_cost);
                progress.searches += 1;
                let values = std::mem::take(&mut self.spare);
                self.run(by_index, values, demand, context)
            }
            (None, None) => unreachable!("a lookup without an index has a map"),
        }
    }

    /// Takes the rows of a plan as the matches. It sees `values` as a row around it.
    pub(super) fn run(
        &mut self,
        plan: &Arc<Node>,
        mut values: Row,
        demand: Demand,
        context: &mut Context,
    ) -> Result<()> {
        let before = context.statement.run.meter.cost;
        let cursor = with_outer(&mut values, context, |context| open_for(plan, demand, context))?;
        self.matches = Matches::OfPlan { cursor, values };
        let cost = 1 + context.statement.run.meter.cost - before;
        self.progress(context).spent += cost;
        Ok(())
    }

    /// Appends the next match to `row`. Returns whether there is one.
    pub(super) fn append_next(&mut self, row: &mut Row, context: &mut Context) -> Result<bool> {
        match &mut self.matches {
            Matches::InMap { map, next } => {
                let Some(place) = *next else { return Ok(false) };
                context.charge(1)?;
                *next = map.append(place, row)?;
                Ok(true)
            }
            Matches::OfPlan { cursor, values } => {
                let before = context.statement.run.meter.cost;
                let next = |context: &mut Context| cursor.next_into(&mut self.spare, context);
                let is_found = with_outer(values, context, next)?;
                let cost = context.statement.run.meter.cost - before;
                self.progress(context).spent += cost;
                context.charge(1)?;
                if is_found {
                    row.append(&mut self.spare);
                }
                Ok(is_found)
            }
            Matches::None => Ok(false),
        }
    }

    /// Whether the last search has used the map.
    pub(super) fn has_map(&self) -> bool {
        matches!(self.matches, Matches::InMap { .. })
    }

    /// Where the map has the match that comes next.
    pub(super) fn next_place(&self) -> Option<usize> {
        if let Matches::InMap { next, .. } = self.matches { next } else { None }
    }

    /// The map, which is built when its time has come.
    pub(super) fn map(
        &mut self,
        input: &Arc<Node>,
        lookup: &Lookup,
        context: &mut Context,
    ) -> Result<Option<Arc<RowMap>>> {
        let written = context.written_so_far();
        // A statement that does not look behind its writes sees those of its triggers.
        let run = &context.statement.run;
        let may_change = lookup.shared_as.is_some() && !run.sees_earlier && !run.is_detached;
        let progress = self.progress(context);
        if may_change && progress.map.is_some() && progress.written != written {
            *progress = Progress::default();
        }
        let has_index = lookup.by_index.is_some();
        // Without keys, each search would read the whole file.
        let is_cheap =
            lookup.keys.is_empty() || progress.spent <= progress.searches * CHEAP_SEARCH_COST;
        let is_ruled_out = progress.is_refused || progress.is_large && is_cheap;
        if progress.map.is_some() || has_index && (progress.spent < lookup.budget || is_ruled_out) {
            return Ok(progress.map.clone());
        }
        let alternative =
            if has_index && is_cheap { Alternative::CheapIndex } else { Alternative::None };
        let map = match RowMap::of(input, &lookup.keys, alternative, context) {
            Ok(Some(map)) => Some(Arc::new(map)),
            Ok(None) => {
                self.progress(context).is_large = true;
                return Ok(None);
            }
            Err(Fail::Error(error)) if has_index && error.code.0.starts_with(DATA_ERRORS) => None,
            Err(fail) => return Err(fail),
        };
        let progress = self.progress(context);
        (progress.is_refused, progress.written) = (map.is_none(), written);
        progress.map.clone_from(&map);
        Ok(map)
    }

    fn progress<'a>(&'a mut self, context: &'a mut Context) -> &'a mut Progress {
        match self.shared_as {
            Some(id) => context.statement.run.lookups.shared.entry(id).or_default(),
            None => &mut self.progress,
        }
    }
}

/// For a [`Node::Lookup`].
pub(super) fn open(
    input: &Arc<Node>,
    lookup: &Lookup,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let mut finder = Finder::default();
    finder.seek(input, lookup, &[], demand, context)?;
    Ok(Box::new(finder))
}

impl Cursor for Finder {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let mut row = Row::new();
        Ok(self.append_next(&mut row, context)?.then_some(row))
    }
}
