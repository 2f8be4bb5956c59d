//! Joins: their order is greedy and left-deep.
//!
//! Each of the cheapest members is tried as the start. Then the cheapest connected member follows,
//! again and again; cross products come last. Pairs keep the order of their left rows, so a start
//! with the wanted order pays only for the rows that LIMIT takes. For n members that makes 12 n²
//! steps, which share their plans.
//!
//! A join that still looks dear is planned once more. That search keeps several partial orders at
//! each step (a beam), since a cheap step can lead to dear ones.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use super::costs::{EQUAL_SHARE, Goal, ROW_WORK, selectivity_of_all};
use super::join_graph::{JoinGraph, Members};
use super::lookups::{is_hint, map_cost};
use super::rewrites::{conjunction, conjuncts_of};
use super::semi_joins::is_never_null;
use super::{Planned, Planner, has_effects};
use crate::catalog::system::key_columns;
use crate::limits::JOIN_STARTS;
use crate::outcome::Result;
use crate::plan::{Comparison, Estimate, Expr, Join, JoinKind, Lookup, Matching, Node};

/// What a row of a partial result is expected to cost in later joins.
const LATER_COST: f64 = 5.0;
/// The written order stays unless another one costs less than this share of it.
const WORTHWHILE_SHARE: f64 = 0.75;

/// An order with a list of keys counts with this share of its cost.
const LIST_SHARE: f64 = 0.5;
/// The cost from which a join is planned once more.
const DEAR_JOIN_COST: f64 = 10_000.0;
/// Partial orders that its search keeps, if it has no more members than starts are tried.
const BEAM_WIDTH: usize = 6;

/// One reason why a member belongs to those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Tie {
    Link(usize),
    /// Its column `own` is in a class with `other`.
    Class {
        class: usize,
        own: usize,
        other: usize,
    },
}

/// How a member is joined, given its ties.
struct Edge {
    member: usize,
    /// Its values number the columns as the graph does.
    lookup: Lookup,
    on: Vec<Expr>,
    /// Conditions on the rows of an outer join.
    after: Vec<Expr>,
    /// Rows of the join for each left row, before the conditions `after`.
    fanout: f64,
    /// Of one search, by index and in the map.
    index_cost: Option<f64>,
    probe_cost: f64,
    /// `None` if no map is ever built.
    map_cost: Option<f64>,
}

/// The members in one order.
struct Chain {
    start: usize,
    first: Planned,
    /// Each with the number of its left rows.
    steps: Vec<(Rc<Edge>, f64)>,
    rows: f64,
    /// Its start has a list of keys, so its cost depends little on the estimates.
    has_list: bool,
}

/// Some of the members in one order.
struct Partial {
    joined: Members,
    steps: Vec<(Rc<Edge>, f64)>,
    rows: f64,
    cost: f64,
    products: usize,
}

pub(super) struct Search<'a> {
    pub(super) graph: &'a JoinGraph,
    /// All rows of each member that meet its own conditions.
    pub(super) all: Vec<Planned>,
    edges: BTreeMap<(usize, Vec<Tie>), Rc<Edge>>,
}

impl Edge {
    /// For so many left rows.
    fn cost(&self, rows: f64) -> f64 {
        let by_map = self.map_cost.map(|map| map + rows * self.probe_cost);
        let search = match (self.index_cost.map(|each| each * rows), by_map) {
            // The index is asked first, until its budget is spent.
            (Some(by_index), Some(by_map)) => by_index.min(1.25 * by_map),
            (by_index, by_map) => by_index.or(by_map).unwrap_or(0.0),
        };
        search + rows * self.fanout * ROW_WORK
    }

    fn rows(&self, left_rows: f64) -> f64 {
        (left_rows * self.fanout * selectivity_of_all(&self.after)).clamp(1.0, 1e30)
    }
}

impl Chain {
    fn cost(&self, goal: &Goal) -> f64 {
        let sorted = self.first.sorted;
        let wanted = goal.rows.filter(|_| goal.streams(sorted));
        let share = wanted.map_or(1.0, |rows| (rows / self.rows).min(1.0));
        let first = self.first.estimate.limited(Some(self.first.estimate.rows * share)).total;
        let joins: f64 = self.steps.iter().map(|(edge, rows)| edge.cost(rows * share)).sum();
        let sort = goal.cost(Estimate { rows: self.rows, ..Estimate::default() }, sorted);
        (first + joins + sort) * if self.has_list { LIST_SHARE } else { 1.0 }
    }
}

impl Planner<'_> {
    pub(super) fn plan_join(
        &mut self,
        join: &Join,
        conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        let Some(graph) = JoinGraph::of(join, &conditions) else {
            let joined = self.plan_full_join(join)?;
            return Ok(self.filtered(joined, conditions));
        };
        let goal = goal.before(&Vec::from_iter(graph.late.iter().map(|one| one.condition.clone())));
        let mut found = self.search(&graph, &goal)?;
        let is_dear = self.random().map_or(found.1.cost(&goal) > DEAR_JOIN_COST, |one| one < 0.2);
        if is_dear && !self.takes_samples {
            self.takes_samples = true;
            found = self.search(&graph, &goal)?;
        }
        let (search, best) = found;
        Ok(self.build(&search, best, &goal))
    }

    /// The cheapest order that is found.
    fn search<'a>(&mut self, graph: &'a JoinGraph, goal: &Goal) -> Result<(Search<'a>, Chain)> {
        let mut search = Search { graph, all: Vec::new(), edges: BTreeMap::new() };
        for member in &graph.members {
            search.all.push(self.plan(&member.node, member.conditions.clone(), &Goal::ALL)?);
        }
        let mut best = self.chain(&mut search, None, goal)?;
        let mut least = self.judged(WORTHWHILE_SHARE * best.cost(goal));
        // Effects happen in the order and as often as the statement says.
        let has_effects = graph.members.iter().any(|member| !member.node.is_repeatable());
        let mut starts: Vec<usize> = (0..graph.members.len()).filter(|_| !has_effects).collect();
        starts.retain(|at| !graph.members[*at].is_optional && graph.members[*at].lateral.is_none());
        let weight = |at: &usize| search.all[*at].estimate.with_work(LATER_COST).total;
        starts.sort_by(|one, other| weight(one).total_cmp(&weight(other)));
        for start in starts.into_iter().take(JOIN_STARTS) {
            let chain = self.chain(&mut search, Some(start), goal)?;
            let cost = self.judged(chain.cost(goal));
            if cost < least {
                (best, least) = (chain, cost);
            }
        }
        Ok((search, best))
    }

    /// The greedy order from a start, or the written one.
    fn chain(
        &mut self,
        search: &mut Search<'_>,
        start: Option<usize>,
        goal: &Goal,
    ) -> Result<Chain> {
        let (graph, first) = (search.graph, start.unwrap_or(0));
        let rows = search.all[first].estimate.rows;
        let mut beam =
            vec![Partial { joined: 1 << first, steps: Vec::new(), rows, cost: 0.0, products: 0 }];
        let is_wide = self.takes_samples && graph.members.len() <= JOIN_STARTS;
        let choices = if start.is_some() { usize::MAX } else { 1 };
        for _ in 1..graph.members.len() {
            beam = self.extended(search, &beam, choices, if is_wide { BEAM_WIDTH } else { 1 })?;
        }
        let Partial { steps, rows, .. } =
            beam.pop().expect("a member needs only those that are written before it");
        let mut chain =
            Chain { start: first, first: search.all[first].clone(), steps, rows, has_list: false };
        let is_own = |key: &&Expr| graph.members_of(key) == 1 << first;
        let mut own =
            goal.translated(|key| Some(graph.localized(Some(key).filter(is_own)?, first)));
        own.rows = own.rows.map(|wanted| (wanted * chain.first.estimate.rows / rows).max(1.0));
        if (own.rows.is_some() || !own.order.is_empty()) && self.may_compare() {
            let member = &graph.members[first];
            chain.first = self.plan(&member.node, member.conditions.clone(), &own)?;
            if own.is_page()
                && let Some(listed) = self.with_list(search, &chain, own, goal)?
            {
                return Ok(listed);
            }
        }
        Ok(chain)
    }

    /// The same order with a start that returns only rows with a partner (`key_lists`), if that is
    /// better. `own` is the goal of the start.
    fn with_list(
        &mut self,
        search: &Search<'_>,
        chain: &Chain,
        mut own: Goal,
        goal: &Goal,
    ) -> Result<Option<Chain>> {
        let Some((partner, list)) = self.list_of_partner(search, chain.start)? else {
            return Ok(None);
        };
        let member = &search.graph.members[chain.start];
        let conditions = [&member.conditions[..], &[list]].concat();
        let rows = self.plan(&member.node, conditions.clone(), &Goal::ALL)?.estimate.rows;
        let share = (rows / search.all[chain.start].estimate.rows).min(1.0);
        own.rows = goal.rows.map(|wanted| (wanted * rows / chain.rows).max(wanted.min(rows)));
        let mut first = self.plan(&member.node, conditions, &own)?;
        first.estimate.startup += search.all[partner].estimate.total;
        first.estimate.total += search.all[partner].estimate.total;
        let mut steps = chain.steps.clone();
        let last = steps.iter().position(|(edge, _)| edge.member == partner).unwrap_or(0);
        steps[..=last].iter_mut().for_each(|(_, rows)| *rows = (*rows * share).max(1.0));
        let listed = Chain { first, steps, has_list: true, ..*chain };
        // Without the list, an ordered start reads all rows if few have a partner.
        let is_better = chain.first.sorted > 0 || listed.cost(goal) < chain.cost(goal);
        let is_better = self.random().map_or(is_better, |random| random < 0.7);
        Ok((listed.first.sorted > 0 && is_better).then_some(listed))
    }

    /// The best `width` orders that have one more member than these, each with other members. Only
    /// the first `choices` of the members that may follow are tried.
    fn extended(
        &mut self,
        search: &mut Search<'_>,
        beam: &[Partial],
        choices: usize,
        width: usize,
    ) -> Result<Vec<Partial>> {
        let (graph, mut ranked) = (search.graph, Vec::new());
        for known in beam {
            let is_next = |at: &usize| {
                known.joined & 1 << at == 0 && graph.members[*at].needs & !known.joined == 0
            };
            for member in (0..graph.members.len()).filter(is_next).take(choices) {
                let ties = ties(graph, known.joined, member);
                let is_product = ties.is_empty()
                    && graph.members[member].needs == 0
                    && search.all[member].estimate.rows > 1.0;
                let edge = self.edge(search, member, ties)?;
                let cost = known.cost + edge.cost(known.rows);
                let rank = self.judged(cost + LATER_COST * edge.rows(known.rows));
                ranked.push((known.products + usize::from(is_product), rank, known, edge));
            }
        }
        ranked.sort_by(|one, other| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1)));
        let mut seen = BTreeSet::new();
        ranked.retain(|(_, _, known, edge)| seen.insert(known.joined | 1 << edge.member));
        let best = ranked.into_iter().take(width).map(|(products, _, known, edge)| Partial {
            joined: known.joined | 1 << edge.member,
            rows: edge.rows(known.rows),
            cost: known.cost + edge.cost(known.rows),
            steps: known.steps.iter().cloned().chain([(edge, known.rows)]).collect(),
            products,
        });
        Ok(best.collect())
    }

    fn edge(&mut self, search: &mut Search<'_>, member: usize, ties: Vec<Tie>) -> Result<Rc<Edge>> {
        self.context.charge(1)?;
        let name = (member, ties);
        if let Some(known) = search.edges.get(&name) {
            return Ok(known.clone());
        }
        let (graph, all) = (search.graph, search.all[member].estimate);
        let own = &graph.members[member];
        let (mut lookup, mut on, mut after) = (Lookup::default(), Vec::new(), Vec::new());
        // How many different values each key has.
        let (mut counts, mut skew) = (Vec::new(), 1.0_f64);
        for tie in &name.1 {
            let (condition, count) = match *tie {
                Tie::Class { class, own, other } => {
                    let class = &graph.classes[class];
                    let count =
                        if class.is_fixed { 1.0 } else { self.values_in(search, &class.columns)? };
                    (Expr::equal(Expr::Column(own), Expr::Column(other)), Some(count))
                }
                Tie::Link(link) if own.is_optional && graph.links[link].owner.is_none() => {
                    after.push(graph.links[link].condition.clone());
                    continue;
                }
                Tie::Link(link) => (graph.links[link].condition.clone(), None),
            };
            let Some((key, value)) =
                graph.sides(&condition, member).filter(|_| own.lateral.is_none())
            else {
                on.push(condition);
                continue;
            };
            let count = match count {
                Some(count) => count,
                None => self.values_in(search, &[key.columns(), value.columns()].concat())?,
            };
            if let (&Expr::Column(key), &Expr::Column(value)) = (key, value)
                && count > 1.0
            {
                skew = skew.max(self.skew_of(search, [key, value], count)?);
            }
            counts.push(count);
            lookup.keys.push(graph.localized(key, member));
            lookup.values.push(value.clone());
        }
        // Several keys together have no more values than their table has rows.
        let most = counts.iter().copied().fold(self.rows_behind(search, member)?, f64::max);
        // Keys that are common one by one are seldom common together.
        let skew = if counts.iter().filter(|count| **count > 1.0).count() > 1 { 1.0 } else { skew };
        let candidates = skew * all.rows / counts.iter().product::<f64>().min(most);
        let fanout = (candidates * selectivity_of_all(&on)).max(f64::from(own.is_optional));
        let (probe_cost, map_cost) = ((1.0 + candidates) * ROW_WORK, Some(map_cost(all)));
        let mut edge =
            Edge { member, lookup, on, after, fanout, index_cost: None, probe_cost, map_cost };
        match own.lateral {
            Some(_) => (edge.index_cost, edge.map_cost) = (Some(all.total), None),
            None => self.add_index(search, &mut edge, skew)?,
        }
        Ok(search.edges.entry(name).or_insert(Rc::new(edge)).clone())
    }

    /// Lets an edge search by index, if there is a good one. Its keys have `skew` times the mean
    /// number of rows.
    fn add_index(&mut self, search: &Search<'_>, edge: &mut Edge, skew: f64) -> Result<()> {
        let (graph, member) = (search.graph, &search.graph.members[edge.member]);
        let mut values = edge.lookup.values.clone();
        let mut hints: Vec<Expr> = edge.on.iter().filter(|one| is_hint(one)).cloned().collect();
        for hint in &mut hints {
            *hint = hint.clone().deepened();
            hint.visit(0, &mut |expr, _| match *expr {
                Expr::Column(column) if graph.member_of(column) == edge.member => {
                    *expr = Expr::Column(column - member.offset);
                }
                Expr::Column(column) => {
                    *expr = Expr::Outer { level: 1, column: values.len() };
                    values.push(Expr::Column(column));
                }
                _ => {}
            });
        }
        let has_index = |node: &Node| match node {
            Node::Scan(scan) => !scan.table.indexes.is_empty() || scan.system_columns.count() > 0,
            Node::SystemScan { relation, .. } => !key_columns(relation).is_empty(),
            node => matches!(node, Node::Append(_)),
        };
        let may_plan = has_index(&member.node) || self.may_compare();
        if values.is_empty()
            || !may_plan
            || !member.node.contains(&has_index)
            || !member.node.is_repeatable()
        {
            return Ok(());
        }
        let found =
            self.plan_by_index(&member.node, &member.conditions, &edge.lookup.keys, hints)?;
        if self.is_better_than_map(
            found.estimate,
            search.all[edge.member].estimate,
            &edge.lookup.keys,
        ) {
            (edge.lookup.values, edge.lookup.by_index) = (values, Some(found.node));
            let Estimate { startup, total, .. } = found.estimate;
            edge.index_cost = Some(startup + (total - startup) * skew);
            if edge.lookup.keys.is_empty() {
                edge.lookup.map_search_cost = edge.probe_cost as u64;
            }
        }
        Ok(())
    }

    /// The nodes of a chain, with the columns in the graph's order.
    fn build(&mut self, search: &Search<'_>, chain: Chain, goal: &Goal) -> Planned {
        let graph = search.graph;
        let order: Vec<usize> = [chain.start]
            .into_iter()
            .chain(chain.steps.iter().map(|(edge, _)| edge.member))
            .collect();
        let columns = order.iter().map(|at| &graph.members[*at]);
        let columns: Vec<usize> =
            columns.flat_map(|one| one.offset..one.offset + one.width).collect();
        let mut places = vec![0; columns.len()];
        columns.iter().enumerate().for_each(|(place, column)| places[*column] = place);
        let wanted = goal.rows.filter(|_| goal.streams(chain.first.sorted));
        let share = wanted.map_or(1.0, |rows| (rows / chain.rows).min(1.0));
        let rows: Vec<f64> =
            chain.steps.iter().map(|(_, rows)| *rows).chain([chain.rows]).collect();
        // The step after which each late condition has its columns, and the fewest rows.
        let step_of = |members: Members| {
            let first = order.iter().rposition(|at| members & 1 << at != 0).unwrap_or(0);
            (first..order.len()).min_by(|one, other| rows[*one].total_cmp(&rows[*other]))
        };
        let (mut planned, mut width) = (chain.first, graph.members[chain.start].width);
        for step in 0..order.len() {
            let mut after = Vec::new();
            if let Some((edge, _)) = step.checked_sub(1).map(|earlier| &chain.steps[earlier]) {
                planned = self.joined(search, planned, width, edge, &places, share);
                width += graph.members[edge.member].width;
                after.clone_from(&edge.after);
                after.retain(|one| !means_no_partner(graph, edge, one));
            }
            let late = graph.late.iter().filter(|late| step_of(late.members) == Some(step));
            after.extend(late.map(|late| late.condition.clone()));
            planned = self.filtered(planned, placed(&after, &places));
        }
        if !columns.is_sorted() {
            let values = places.into_iter().map(Expr::Column).collect();
            planned.node = Arc::new(Node::Project { input: planned.node, values });
        }
        planned
    }

    /// `places` says where the graph's columns lie now. Only `share` of the left rows may be read.
    fn joined(
        &mut self,
        search: &Search<'_>,
        left: Planned,
        left_width: usize,
        edge: &Edge,
        places: &[usize],
        share: f64,
    ) -> Planned {
        let (member, rows) = (&search.graph.members[edge.member], left.estimate.rows);
        let mut right = search.all[edge.member].node.clone();
        if let Some(first) = member.lateral {
            Arc::make_mut(&mut right).visit(1, &mut |expr, depth| match expr {
                Expr::Outer { level, column } if *level == depth => {
                    *column = places[first + *column]
                }
                _ => {}
            });
        }
        let mut lookup =
            Lookup { values: placed(&edge.lookup.values, places), ..edge.lookup.clone() };
        let by_index = edge.index_cost.map_or(f64::INFINITY, |each| each * rows * share);
        let by_index = by_index - lookup.map_search_cost as f64 * rows * share;
        lookup.expects_map = edge.map_cost.is_some_and(|map| by_index > map);
        lookup.budget = match edge.map_cost {
            // A map that is all but certain is built sooner.
            Some(map) => self.budget(if by_index > 2.0 * map { map / 4.0 } else { map }),
            None => u64::MAX,
        };
        lookup.few_left_rows = self.few_left_rows(search.all[edge.member].estimate);
        let is_anti = edge.after.iter().any(|one| means_no_partner(search.graph, edge, one));
        if is_anti && edge.on.is_empty() {
            lookup.matching = Matching::Existence;
        }
        let mut values = member.conditions.iter().chain(&lookup.keys);
        if self.is_stable(&member.node) && values.all(|value| self.is_stable_value(value)) {
            lookup.shared_as = member.lateral.is_none().then_some(self.take_id());
        }
        let built = edge.map_cost.filter(|_| edge.index_cost.is_none()).unwrap_or(0.0);
        let estimate = Estimate {
            rows: (rows * edge.fanout * if is_anti { EQUAL_SHARE } else { 1.0 }).clamp(1.0, 1e30),
            startup: left.estimate.startup + built,
            total: left.estimate.total + edge.cost(rows),
        };
        let join = Join {
            left: left.node,
            right,
            left_width,
            right_width: member.width,
            kind: match member.is_optional {
                true if is_anti => JoinKind::Anti,
                true => JoinKind::Left,
                false => JoinKind::Inner,
            },
            condition: conjunction(placed(&edge.on, places)).unwrap_or(Expr::TRUE),
            lateral: member.lateral.is_some(),
            lookup,
        };
        self.planned(Arc::new(Node::Join(join)), estimate, left.sorted)
    }

    /// Both sides keep their rows, so no condition reaches them and no index helps.
    fn plan_full_join(&mut self, join: &Join) -> Result<Planned> {
        let left = self.plan(&join.left, Vec::new(), &Goal::ALL)?;
        let right = self.plan(&join.right, Vec::new(), &Goal::ALL)?;
        let is_left = |side: &Expr| side.columns().iter().all(|column| *column < join.left_width);
        let is_right = |side: &Expr| side.columns().iter().all(|column| *column >= join.left_width);
        let (mut lookup, mut on) = (Lookup { expects_map: true, ..Lookup::default() }, Vec::new());
        for condition in conjuncts_of(&join.condition) {
            let sides = match &condition {
                Expr::Compare { comparison: Comparison::Equal, left, right } => {
                    [(left, right), (right, left)]
                        .into_iter()
                        .find(|(one, other)| is_left(one) && is_right(other))
                }
                _ => None,
            };
            let Some((value, key)) = sides.filter(|_| !condition.is_volatile()) else {
                on.push(condition);
                continue;
            };
            let mut key = (**key).clone();
            key.map_columns(&mut |column| column - join.left_width);
            lookup.keys.push(key);
            lookup.values.push((**value).clone());
        }
        let both = left.estimate.followed_by(right.estimate).with_work(ROW_WORK);
        let estimate = Estimate { startup: right.estimate.total, ..both };
        let condition = conjunction(on).unwrap_or(Expr::TRUE);
        let join = Join { left: left.node, right: right.node, condition, lookup, ..join.clone() };
        Ok(self.planned(Arc::new(Node::Join(join)), estimate, 0))
    }
}

/// Whether a condition on the rows of an outer join holds exactly for those without a partner.
fn means_no_partner(graph: &JoinGraph, edge: &Edge, condition: &Expr) -> bool {
    let Expr::IsNull(value) = condition else { return false };
    let &Expr::Column(column) = &**value else { return false };
    let member = &graph.members[edge.member];
    graph.member_of(column) == edge.member
        && member.lateral.is_none()
        && !edge.on.iter().any(has_effects)
        && is_never_null(&member.node, &edge.lookup.keys, column - member.offset)
}

/// What becomes known when `member` follows those that are joined.
fn ties(graph: &JoinGraph, joined: Members, member: usize) -> Vec<Tie> {
    let mut ties = Vec::new();
    for (class, known) in graph.classes.iter().enumerate() {
        let among = |members: Members| {
            known
                .columns
                .iter()
                .copied()
                .find(|column| members & 1 << graph.member_of(*column) != 0)
        };
        if let Some((own, other)) = among(1 << member).zip(among(joined)) {
            ties.push(Tie::Class { class, own, other });
        }
    }
    let is_due = |link: &usize| {
        let link = &graph.links[*link];
        link.members & !joined == 1 << member && link.owner.is_none_or(|owner| owner == member)
    };
    ties.extend((0..graph.links.len()).filter(is_due).map(Tie::Link));
    ties
}

fn placed(exprs: &[Expr], places: &[usize]) -> Vec<Expr> {
    let mut exprs = exprs.to_vec();
    exprs.iter_mut().for_each(|expr| expr.map_columns(&mut |column| places[column]));
    exprs
}
