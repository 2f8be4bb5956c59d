//! Planner: makes a cheap tree of nodes from the one that the binder has made.
//!
//! Invariant: every plan gives the same rows. `quorate.plan` lets tests compare them: `plain` runs
//! the bound tree, and a seed makes all costs random.
//!
//! One recursion does the work. It takes a bound node, the conditions on its rows, and a [`Goal`]:
//! the order and the number of rows that are wanted. It returns nodes with the same columns, and an
//! estimate.
//!
//! | File                      | Decides                                                  |
//! |---------------------------|----------------------------------------------------------|
//! | `rewrites`, `implied`     | what conditions say, and through which nodes they pass   |
//! | `derived`                 | what they say about the bare keys of an index            |
//! | `fallible`                | which conditions can fail, and so are computed late      |
//! | `fixed_conditions`        | which conditions are computed once, and which ones now   |
//! | `common_tables`           | which tables of WITH are computed in place               |
//! | `functions`               | which calls in FROM are replaced by their queries        |
//! | `access_paths`, `orders`  | what an index can find, and in which order               |
//! | `probes`, `samples`       | how many rows that are                                   |
//! | `index_samples`           | how many entries and distinct keys an index has          |
//! | `sampling`                | when samples are drawn; `sample_cache` keeps them        |
//! | `costs`                   | what reading them costs                                  |
//! | `scans`                   | the access to a table                                    |
//! | `partitions`, `router`    | which partitions are read                                |
//! | `key_lists`               | which joins and subqueries become lists of keys          |
//! | `late_bounds`             | which indexes a run counts before it chooses the access  |
//! | `late_values`             | which subqueries of select lists wait for fewer rows     |
//! | `system_scans`            | which objects a system relation is computed for          |
//! | `aggregates`, `windows`   | which groups, extremes and windows an index serves       |
//! | `join_graph`, `joins`     | the order of joins                                       |
//! | `join_estimates`          | how many rows have equal keys                            |
//! | `lookups`                 | how joins and correlated subqueries find their rows      |
//! | `semi_joins`              | which uses of EXISTS become semi-joins and anti-joins    |
//! | `columns_in_use`          | which columns are decoded, and whether an index has them |
//! | `subqueries`              | plans within expressions                                 |
//! | `kept_plan`               | when a statement is planned again                         |

mod access_paths;
mod aggregates;
mod columns_in_use;
mod common_tables;
mod costs;
mod derived;
mod fallible;
mod fixed_conditions;
mod functions;
mod implied;
mod index_filters;
mod index_samples;
mod join_estimates;
mod join_graph;
mod joins;
mod kept_plan;
mod key_lists;
mod late_bounds;
mod late_values;
mod lookups;
mod orders;
mod partitions;
mod probes;
mod rewrites;
pub(crate) mod router;
mod sample_cache;
mod samples;
mod sampling;
mod scans;
mod semi_joins;
mod subqueries;
mod system_scans;
mod windows;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_types::value::datum::Datum;

pub(crate) use self::columns_in_use::{has_effects, may_be_noticed};
use self::common_tables::KnownTable;
pub(crate) use self::costs::{GET_COST, SEEK_COST};
use self::costs::{Goal, ROW_WORK, UNKNOWN_ROWS, selectivity_of_all, sort_cost};
use self::fixed_conditions::{Assumption, is_gate};
pub(crate) use self::index_samples::IndexSample;
pub(crate) use self::kept_plan::{ChosenPlan, KeptPlan, UsedPlans};
use self::partitions::Pruning;
use self::probes::Statistics;
pub(crate) use self::probes::unless_refused;

use self::rewrites::{conjunction, conjuncts_of, passing};
pub(crate) use self::sampling::analyze;
use crate::context::Context;
use crate::limits::PLANNING_STEPS;
use crate::outcome::Result;
use crate::plan::{Estimate, Expr, Node, PlanKind, SetOperation, SortKey};
use crate::plpgsql::inlining::Inlined;
use crate::settings::PlanChoice;

/// The share of its rows that a cursor is planned for.
const CURSOR_SHARE: f64 = 0.1;

/// Nodes that give the rows of a bound node.
#[derive(Clone)]
struct Planned {
    node: Arc<Node>,
    estimate: Estimate,
    /// The rows have the order of so many keys of the goal.
    sorted: usize,
}

/// Plans one statement.
struct Planner<'a> {
    context: &'a mut Context,
    /// The state of the random numbers, under a seed.
    random: Option<u64>,
    statistics: Statistics,
    /// A join has looked dear, so a wider search is worth its cost, and so is a sample of a table
    /// that cannot share one.
    takes_samples: bool,
    assumptions: Vec<Assumption>,
    /// Partitions that the values of this run rule out are left out.
    prunes: bool,
    prunings: Vec<Pruning>,
    /// The estimates are shown, so they must tell nothing about the rows behind a security barrier.
    is_shown: bool,
    inlined: Vec<Inlined>,
    /// Nodes count their rows, for EXPLAIN.
    measures: bool,
    /// Scans that depend on a row around them may keep a map. Not so within another lookup.
    keeps_maps: bool,
    common_tables: BTreeMap<usize, KnownTable>,
    /// Those that are not correlated, by their numbers.
    subqueries: BTreeMap<usize, Planned>,
    /// What all subqueries cost, about.
    subquery_cost: f64,
    /// Numbers lookups, measured nodes and derived subqueries, far from the binder's numbers.
    last_id: usize,
    steps: usize,
}

/// Plans a query that runs once.
pub(crate) fn plan_query(query: Node, context: &mut Context) -> Result<Arc<Node>> {
    if context.settings.plan_choice == PlanChoice::Plain {
        return Ok(Arc::new(query));
    }
    Ok(Planner::new(context).query(&Arc::new(query), &Goal::ALL, None)?.node)
}

/// Plans a search for rows by their values, without a look at the data.
pub(crate) fn plan_without_probes(query: Node, context: &mut Context) -> Result<Arc<Node>> {
    let mut planner = Planner { random: None, ..Planner::new(context) };
    planner.statistics.is_blind = true;
    Ok(planner.plan(&Arc::new(query), Vec::new(), &Goal::ALL)?.node)
}

/// Plans a statement with nodes that count their rows. `runs` says whether it is run as well.
pub(crate) fn plan_measured(
    bound: &PlanKind,
    runs: bool,
    context: &mut Context,
) -> Result<PlanKind> {
    let is_plain = context.settings.plan_choice == PlanChoice::Plain;
    let setup = |planner: &mut Planner<'_>| (planner.measures, planner.is_shown) = (true, !runs);
    if !is_plain {
        return Ok(plan_with_samples(bound, 0, context, setup)?.1);
    }
    let mut planner = Planner::new(context);
    let mut kind = bound.clone();
    kind.source_mut().into_iter().for_each(|source| planner.measure_all(source));
    Ok(kind)
}

/// Plans a statement, works on the samples that it has lacked, and plans it again if that is worth
/// it. An earlier run has read `reads` rows.
fn plan_with_samples<'a>(
    bound: &PlanKind,
    reads: u64,
    context: &'a mut Context,
    setup: impl Fn(&mut Planner<'_>),
) -> Result<(Planner<'a>, PlanKind, f64)> {
    let (mut planner, mut is_final) = (Planner::new(context), false);
    loop {
        setup(&mut planner);
        let (kind, estimate) = planner.statement_for_run(bound)?;
        let cost = estimate.total + planner.subquery_cost;
        if is_final || !planner.draw_samples(cost, reads)? {
            return Ok((planner, kind, cost));
        }
        (planner, is_final) = (Planner::new(planner.context), true);
    }
}

impl<'a> Planner<'a> {
    fn new(context: &'a mut Context) -> Self {
        let random = match context.settings.plan_choice {
            PlanChoice::Seeded(seed) => Some(seed),
            PlanChoice::Cheapest | PlanChoice::Plain => None,
        };
        Self {
            context,
            random,
            statistics: Statistics::default(),
            takes_samples: false,
            assumptions: Vec::new(),
            prunes: true,
            prunings: Vec::new(),
            is_shown: false,
            inlined: Vec::new(),
            measures: false,
            keeps_maps: true,
            common_tables: BTreeMap::new(),
            subqueries: BTreeMap::new(),
            subquery_cost: 0.0,
            last_id: usize::MAX / 2,
            steps: 0,
        }
    }

    /// As PostgreSQL does, it expects that a tenth of a cursor's rows are fetched.
    fn statement_for_run(&mut self, bound: &PlanKind) -> Result<(PlanKind, Estimate)> {
        let (kind, all) = self.statement(bound, &Goal::ALL)?;
        let is_lazy = matches!(kind, PlanKind::Query { has_effects: false, .. });
        if !self.context.statement.run.is_cursor
            || !is_lazy
            || all.startup <= all.total * CURSOR_SHARE
        {
            return Ok((kind, all));
        }
        self.statement(bound, &Goal { rows: Some((all.rows * CURSOR_SHARE).max(1.0)), ..Goal::ALL })
    }

    fn statement(&mut self, bound: &PlanKind, goal: &Goal) -> Result<(PlanKind, Estimate)> {
        let (mut kind, mut estimate) = (bound.clone(), Estimate::default());
        let used = kind.source_columns();
        if let Some(source) = kind.source_mut() {
            Planned { node: *source, estimate, .. } = self.query(source, goal, used)?;
        }
        for expr in kind.expressions_mut() {
            self.complete_expression(expr, estimate)?;
        }
        Ok((kind, estimate))
    }

    /// Plans a query with its subqueries. `used` are the columns that are read, if not all.
    fn query(
        &mut self,
        node: &Arc<Node>,
        goal: &Goal,
        used: Option<BTreeSet<usize>>,
    ) -> Result<Planned> {
        let mut node = node.clone();
        self.inline_functions(&mut node)?;
        // An index that has all columns costs less, so scans have to know theirs.
        columns_in_use::narrow(&mut node, used.clone());
        let mut planned = self.plan(&node, Vec::new(), goal)?;
        columns_in_use::narrow(&mut planned.node, used);
        self.complete(&mut planned.node, planned.estimate)?;
        self.make_semi_joins(&mut planned, goal);
        Ok(planned)
    }

    /// The rows of a bound node that meet the conditions.
    fn plan(
        &mut self,
        node: &Arc<Node>,
        mut conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        self.context.charge(1)?;
        self.steps += 1;
        let gates = conditions.extract_if(.., |one| is_gate(node, one)).collect();
        let planned = match self.plan_correlated(node, &conditions, goal)? {
            Some(planned) => planned,
            None => self.plan_directly(node, conditions, goal)?,
        };
        Ok(self.gated(planned, gates))
    }

    fn plan_directly(
        &mut self,
        node: &Arc<Node>,
        conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        if let Some(planned) = self.plan_with_late_values(node, &conditions, goal)? {
            return Ok(planned);
        }
        match &**node {
            Node::Filter { input, condition } => {
                // A view's own conditions come first: they may keep errors from the others.
                let mut own = conjuncts_of(&*self.for_this_run(condition)?);
                if goal.is_page() {
                    own.iter_mut().for_each(|one| self.exists_as_list(input, one));
                }
                let mut all = self.with_implied(own);
                all.extend(conditions);
                self.plan(input, all, goal)
            }
            Node::Scan(scan) => self.plan_scan(scan, conditions, goal),
            Node::SystemScan { relation, .. } => Ok(self.plan_system_scan(relation, conditions)),
            Node::Join(join) => self.plan_join(join, conditions, goal),
            Node::With { tables, body } => self.plan_with(tables, body, conditions, goal),
            _ => {
                let (below, above) = passing(node, conditions);
                let node = &windows::up_to_rank(node, &above).unwrap_or_else(|| node.clone());
                let mut own = goal.before(&above);
                if above.is_empty() && matches!(**node, Node::Project { .. } | Node::Sort { .. }) {
                    own.skipped = goal.skipped;
                }
                let planned = self.plan_operator(node, below, &own)?;
                Ok(self.filtered(planned, above))
            }
        }
    }

    /// `conditions` are over the rows of the node's inputs.
    fn plan_operator(
        &mut self,
        node: &Arc<Node>,
        conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        let leaf = |rows: f64| Estimate { rows, startup: 0.0, total: rows * ROW_WORK };
        let estimate = match &**node {
            Node::Values(rows) => leaf(rows.len() as f64),
            Node::FunctionScan { calls, .. } => leaf(self.function_rows(calls)?),
            Node::Kept(id) => leaf(self.common_tables.get(id).map_or(UNKNOWN_ROWS, |one| one.rows)),
            Node::Append(append) => return self.plan_append(append, conditions, goal),
            Node::Sort { input, keys, .. } => return self.plan_sort(input, keys, conditions, goal),
            Node::Aggregate { .. } => return self.plan_aggregate(node, conditions, goal),
            Node::Window { .. } => return self.plan_window(node, conditions, goal),
            Node::Combine { .. } => return self.plan_combine(node, conditions, goal),
            Node::Limit { input, .. } if node.is_barrier() => {
                let hid = self.statistics.hides_values;
                self.statistics.hides_values |= self.is_shown;
                let planned = self.plan(input, conditions, goal);
                self.statistics.hides_values = hid;
                return planned;
            }
            _ => return self.plan_above_input(node, conditions, goal),
        };
        Ok(self.planned(node.clone(), estimate, 0))
    }

    /// For a node with one input that it keeps.
    fn plan_above_input(
        &mut self,
        node: &Node,
        conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        let (input, _) = node.inputs()[0];
        let limit = self.limit_of(node)?;
        let below = match node {
            Node::Project { values, .. } => goal.through(values),
            Node::Distinct { on: None, .. } => goal.clone(),
            Node::Distinct { .. } | Node::Lock { .. } | Node::ProjectSet { .. } => goal.unordered(),
            Node::Limit { offset, .. } => {
                let known = offset.as_ref().map(|offset| self.value_of(offset)).transpose()?;
                let skipped = known.flatten().and_then(|rows| rows.as_int()).unwrap_or(0);
                Goal { order: Vec::new(), rows: limit, skipped: skipped.max(0) as f64 }
            }
            _ => Goal::ALL,
        };
        let input = self.plan(input, conditions, &below)?;
        let known = input.estimate;
        let estimate = match node {
            Node::Limit { .. } => known.limited(limit),
            Node::ProjectSet { .. } => Estimate { rows: known.rows * 10.0, ..known },
            Node::Project { .. } => known,
            _ => known.with_work(ROW_WORK),
        };
        let mut node = node.clone();
        *node.inputs_mut()[0].0 = input.node;
        Ok(self.planned(Arc::new(node), estimate, input.sorted))
    }

    /// How many rows a LIMIT reads of its input.
    fn limit_of(&mut self, node: &Node) -> Result<Option<f64>> {
        let Node::Limit { offset, count: Some(count), .. } = node else { return Ok(None) };
        let mut rows = 0.0;
        for number in offset.iter().chain([count]) {
            rows += match self.value_of(number)? {
                Some(Datum::Int(number)) => number.max(0) as f64,
                Some(_) if number == count => return Ok(None),
                Some(_) => 0.0,
                None => UNKNOWN_ROWS,
            };
        }
        Ok(Some(rows.max(1.0)))
    }

    fn plan_sort(
        &mut self,
        input: &Arc<Node>,
        keys: &[SortKey],
        conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        let is_plain = |key: &&SortKey| !key.value.has_subquery() && !key.value.is_volatile();
        let order: Vec<SortKey> = keys.iter().take_while(is_plain).cloned().collect();
        let rows = goal.unordered().rows.filter(|_| !order.is_empty());
        let is_last = goal.order.is_empty() && order.len() == keys.len();
        let skipped = if is_last { goal.skipped } else { 0.0 };
        let input = self.plan(input, conditions, &Goal { order, rows, skipped })?;
        Ok(Planned { sorted: 0, ..self.sorted(input, keys, rows) })
    }

    /// Sorts the rows as far as they lack the order. Only `wanted` of them may be read.
    fn sorted(&mut self, input: Planned, keys: &[SortKey], wanted: Option<f64>) -> Planned {
        let estimate = match input.sorted {
            sorted if sorted >= keys.len() => return input,
            0 => input.estimate.blocking(sort_cost(wanted), input.estimate.rows),
            _ => input.estimate.with_work(sort_cost(wanted)),
        };
        let sort = Node::Sort { input: input.node, keys: keys.to_vec(), presorted: input.sorted };
        self.planned(Arc::new(sort), estimate, keys.len())
    }

    /// The sides of a union are merged if an index gives one of them the wanted order.
    fn plan_combine(&mut self, node: &Node, conditions: Vec<Expr>, goal: &Goal) -> Result<Planned> {
        let &Node::Combine { ref left, ref right, operation, all, .. } = node else {
            unreachable!("the node combines queries")
        };
        let goal = match operation {
            SetOperation::Union if goal.rows.is_some() && node.is_repeatable() => goal.clone(),
            SetOperation::Union => goal.unordered(),
            _ => Goal::ALL,
        };
        let left = self.plan(left, conditions.clone(), &goal)?;
        let right = self.plan(right, conditions, &goal)?;
        let order = goal.order[..left.sorted.max(right.sorted)].to_vec();
        let [left, right] = [left, right].map(|side| self.sorted(side, &order, goal.rows));
        let both = left.estimate.followed_by(right.estimate);
        let estimate = match operation {
            SetOperation::Union if order.is_empty() => both,
            SetOperation::Union => {
                Estimate { startup: both.startup + right.estimate.startup, ..both }
            }
            _ => both.blocking(ROW_WORK, left.estimate.rows),
        };
        let sorted = order.len();
        let node = Node::Combine { left: left.node, right: right.node, operation, all, order };
        Ok(self.planned(Arc::new(node), estimate, sorted))
    }

    fn filtered(&mut self, input: Planned, conditions: Vec<Expr>) -> Planned {
        let kept = selectivity_of_all(&conditions);
        let Some(condition) = conjunction(conditions) else { return input };
        let estimate = input.estimate.with_work(ROW_WORK).keeping(kept);
        self.planned(
            Arc::new(Node::Filter { input: input.node, condition }),
            estimate,
            input.sorted,
        )
    }

    fn planned(&mut self, mut node: Arc<Node>, estimate: Estimate, sorted: usize) -> Planned {
        // A projection is no step of its own in PostgreSQL's plans.
        if self.measures && !matches!(*node, Node::Project { .. }) {
            let (id, estimate) = (self.take_id(), Some(estimate));
            node = Arc::new(Node::Measured { input: node, id, estimate });
        }
        Planned { node, estimate, sorted }
    }

    fn measure_all(&mut self, node: &mut Arc<Node>) {
        Arc::make_mut(node).inputs_mut().into_iter().for_each(|(input, _)| self.measure_all(input));
        if !matches!(**node, Node::Project { .. } | Node::With { .. }) {
            let (input, id) = (node.clone(), self.take_id());
            *node = Arc::new(Node::Measured { input, id, estimate: None });
        }
    }

    fn take_id(&mut self) -> usize {
        self.last_id += 1;
        self.last_id
    }

    /// Whether a subquery may be planned once more, to compare the plans.
    fn may_compare(&self) -> bool {
        self.steps < PLANNING_STEPS
    }

    /// Uniform in [0, 1) under a seed (SplitMix64).
    fn random(&mut self) -> Option<f64> {
        let state = self.random.as_mut()?;
        *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = *state;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        Some(((bits ^ (bits >> 31)) >> 11) as f64 / (1_u64 << 53) as f64)
    }

    /// A cost as it is compared with others. Under a seed, any alternative may win.
    fn judged(&mut self, cost: f64) -> f64 {
        self.random().unwrap_or(cost)
    }
}
