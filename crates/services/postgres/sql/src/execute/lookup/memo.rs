//! Memoization: a correlated subquery runs once for each set of values that it takes from outside.
//!
//! Its results are kept until they fill a small budget, or the statement changes a row or a
//! setting. A memo that fills up with few hits is given up.
//!
//! Invariant: which results are kept follows from the plan and the snapshot alone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_transactions::Savepoint;
use sql_types::value::datum::Datum;
use sql_types::value::row_encoding::encode_exact;
use sql_types::work::{footprint, units};

use crate::context::Context;
use crate::lazy::LazyMap;
use crate::limits::MEMO_BYTES;
use crate::outcome::Result;
use crate::plan::{Expr, Node, Subquery, SubqueryKind};
use crate::settings::PlanChoice;

/// A full memo needs a hit for so many results to be filled again.
const RESULTS_PER_HIT: usize = 8;

/// The memos of a run, by the address of their plan: copies of a subquery share its number.
pub(super) type Memos = LazyMap<usize, Memo>;

#[derive(Clone)]
pub(super) struct Memo {
    /// Keeps its address from being used by another plan.
    plan: Arc<Node>,
    state: State,
}

#[derive(Clone)]
enum State {
    /// Many subqueries run only once, so nothing is prepared before the second time.
    RanOnce,
    Keeping(Results),
    Useless,
}

#[derive(Clone, Default)]
struct Results {
    /// Each is a column of the row so many rows outwards from the one at hand.
    inputs: BTreeSet<(usize, usize)>,
    /// By the encoded inputs, which tell 1.0 from 1.00.
    values: BTreeMap<Vec<u8>, Datum>,
    bytes: usize,
    hits: usize,
    changes: Changes,
}

/// What the statement has changed, as far as its subqueries can see it.
#[derive(Clone, Default, PartialEq)]
struct Changes {
    written: Savepoint,
    settings: usize,
}

enum Search {
    Found(Datum),
    /// The result is to be kept under this key.
    Missing(Vec<u8>),
    NotKept,
}

/// The value of a subquery for a row. `compute` runs it.
pub(in crate::execute) fn memoized(
    subquery: &Subquery,
    row: &[Datum],
    context: &mut Context,
    compute: impl FnOnce(&mut Context) -> Result<Datum>,
) -> Result<Datum> {
    if !subquery.correlated
        || matches!(subquery.kind, SubqueryKind::Quantified { .. })
        || context.settings.plan_choice == PlanChoice::Plain
    {
        return compute(context);
    }
    let (address, changes) = (Arc::as_ptr(&subquery.plan).addr(), Changes::of(context));
    let run = &mut context.statement.run;
    let Some(memo) = run.lookups.memos.get_mut(&address) else {
        run.lookups
            .memos
            .insert(address, Memo { plan: subquery.plan.clone(), state: State::RanOnce });
        return compute(context);
    };
    match memo.search(row, &run.outer, changes) {
        Search::Found(value) => context.charge(1).map(|()| value),
        Search::NotKept => compute(context),
        Search::Missing(key) => {
            let value = compute(context)?;
            if let Some(memo) = context.statement.run.lookups.memos.get_mut(&address) {
                memo.keep(key, &value);
            }
            Ok(value)
        }
    }
}

impl Changes {
    /// `None` if the run reads in a snapshot of its own.
    fn of(context: &Context) -> Option<Self> {
        let run = &context.statement.run;
        let written =
            if run.sees_earlier { Savepoint::default() } else { context.written_so_far() };
        (!run.is_detached).then_some(Self { written, settings: context.changed_settings.len() })
    }
}

impl Memo {
    fn search(&mut self, row: &[Datum], outer: &[Vec<Datum>], changes: Option<Changes>) -> Search {
        if matches!(self.state, State::RanOnce) {
            self.state = match depends_on_inputs_alone(&self.plan) {
                true => State::Keeping(Results::of(&self.plan)),
                false => State::Useless,
            };
        }
        let State::Keeping(results) = &mut self.state else { return Search::NotKept };
        if let Some(changes) = changes.filter(|changes| *changes != results.changes) {
            results.clear();
            results.changes = changes;
        }
        let mut key = Vec::new();
        for &(level, column) in &results.inputs {
            let input = if level == 0 { &row[column] } else { &outer[outer.len() - level][column] };
            if units(input) > 0 {
                return Search::NotKept;
            }
            encode_exact(std::slice::from_ref(input), &mut key);
        }
        let Some(value) = results.values.get(&key) else { return Search::Missing(key) };
        results.hits += 1;
        Search::Found(value.clone())
    }

    fn keep(&mut self, key: Vec<u8>, value: &Datum) {
        let State::Keeping(results) = &mut self.state else { return };
        results.bytes += key.len() + footprint(std::slice::from_ref(value));
        if results.bytes <= MEMO_BYTES {
            results.values.insert(key, value.clone());
        } else if results.hits * RESULTS_PER_HIT > results.values.len() {
            results.clear();
        } else {
            self.state = State::Useless;
        }
    }
}

impl Results {
    fn of(plan: &Node) -> Self {
        let mut inputs = BTreeSet::new();
        plan.walk(1, &mut |expr, depth| match *expr {
            Expr::Outer { level, column } if level >= depth => {
                inputs.insert((level - depth, column));
            }
            _ => {}
        });
        Self { inputs, ..Self::default() }
    }

    fn clear(&mut self) {
        self.values.clear();
        (self.bytes, self.hits) = (0, 0);
    }
}

/// A table of WITH may be computed again, and a user's function may raise notices.
fn depends_on_inputs_alone(plan: &Node) -> bool {
    let varies = |expr: &Expr, depth: usize| match expr {
        Expr::Program(_) => true,
        Expr::Subquery(inner) => depth == 0 && !depends_on_inputs_alone(&inner.plan),
        expr => expr.is_volatile_call(),
    };
    !plan.locks_or_writes()
        && !plan.contains(&|node| {
            matches!(node, Node::Kept(_) | Node::SystemScan { .. })
                || node.expressions().into_iter().any(|expr| expr.contains(varies))
        })
}
