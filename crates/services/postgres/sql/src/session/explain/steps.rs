//! Steps: the nodes of a plan under PostgreSQL's names.
//!
//! A lookup has two methods. The expected one is shown, and the other one if it ran.

use std::collections::BTreeMap;

use sql_transactions::Direction;
use sql_types::value::data_type::DataType;

use crate::execute::Measure;
use crate::plan::{
    Access, CommonTablePlan, Estimate, Expr, Join, JoinKind, Lookup, Node, PlanKind, Scan,
    SetOperation,
};

type Measures = BTreeMap<usize, Measure>;

/// One operator with those below it.
#[derive(Default)]
pub(super) struct Step {
    /// PostgreSQL's node type.
    pub(super) kind: &'static str,
    /// The line of the text form, if that is more than the type.
    pub(super) title: Option<String>,
    /// What the title says, for JSON.
    pub(super) properties: Vec<(&'static str, String)>,
    pub(super) estimate: Option<Estimate>,
    /// The bytes of a row, judged by its types.
    pub(super) width: usize,
    /// `None` if the step is no node of its own.
    pub(super) measure: Option<Measure>,
    pub(super) below: Vec<Step>,
}

impl Step {
    fn new(kind: &'static str, below: Vec<Step>) -> Self {
        let width = below.first().map_or(0, |input| input.width);
        Self { kind, width, below, ..Self::default() }
    }

    fn on(kind: &'static str, table: &str, below: Vec<Step>) -> Self {
        let properties = vec![("Relation Name", table.to_owned())];
        Self { title: Some(format!("{kind} on {table}")), properties, ..Self::new(kind, below) }
    }

    fn has_run(&self) -> bool {
        self.measure.is_some_and(|measure| measure.loops > 0)
            || self.below.iter().any(Self::has_run)
    }
}

pub(super) fn of_plan(kind: &PlanKind, measures: &Measures) -> Step {
    let write = |name, table: &str, source| Step::on(name, table, vec![of_node(source, measures)]);
    let mut step = match kind {
        PlanKind::Query { root, .. } => of_node(root, measures),
        PlanKind::Insert(insert) => write("Insert", &insert.table.name, &insert.source),
        PlanKind::Update(update) => write("Update", &update.table.name, &update.source),
        PlanKind::Delete(delete) => write("Delete", &delete.table.name, &delete.source),
        PlanKind::Merge(merge) => write("Merge", &merge.table.name, &merge.source),
        PlanKind::Call(_) => Step::new("Call", Vec::new()),
    };
    let mut kind = kind.clone();
    step.below.extend(subplans(kind.expressions_mut().into_iter().map(|expr| &*expr), measures));
    step
}

fn of_node(node: &Node, measures: &Measures) -> Step {
    let of = |node: &Node| of_node(node, measures);
    let step = |kind| Step::new(kind, node.inputs().iter().map(|(input, _)| of(input)).collect());
    let mut step = match node {
        Node::Measured { input, id, estimate } => {
            let measure = Some(measures.get(id).copied().unwrap_or_default());
            Step { estimate: *estimate, measure, ..of(input) }
        }
        Node::Values(rows) if rows.len() == 1 => step("Result"),
        Node::Values(_) => step("Values Scan"),
        Node::Scan(scan) => Step { width: width_of_scan(scan), ..of_scan(scan, &scan.access) },
        Node::Append(append) if append.order.is_empty() => step("Append"),
        Node::Append(_) => step("Merge Append"),
        Node::SystemScan { relation, key } => {
            let kind = if key.is_some() { "Index Scan" } else { "Seq Scan" };
            Step::on(kind, &relation.name, Vec::new())
        }
        Node::FunctionScan { .. } => step("Function Scan"),
        Node::Kept(_) => step("CTE Scan"),
        Node::Filter { .. } => step("Filter"),
        // A projection is no step of its own in PostgreSQL's plans.
        Node::Project { input, .. } => of(input),
        Node::ProjectSet { .. } => step("ProjectSet"),
        Node::Join(join) => of_join(join, measures),
        Node::Lookup { input, lookup } => Step::new("Lookup", methods(input, lookup, measures)),
        Node::Aggregate { groups, .. } if groups.is_empty() => step("Aggregate"),
        Node::Aggregate { presorted, .. } => {
            let title = if presorted.is_empty() { "HashAggregate" } else { "GroupAggregate" };
            Step { title: Some(title.to_owned()), ..step("Aggregate") }
        }
        Node::Window { .. } => step("WindowAgg"),
        Node::Sort { presorted: 0, .. } => step("Sort"),
        Node::Sort { .. } => step("Incremental Sort"),
        Node::Distinct { .. } => step("Unique"),
        Node::Limit { .. } => step("Limit"),
        Node::Combine { order, .. } if !order.is_empty() => step("Merge Append"),
        Node::Combine { operation: SetOperation::Union, .. } => step("Append"),
        Node::Combine { .. } => step("SetOp"),
        Node::With { tables, body } => {
            let mut result = of(body);
            result.below.extend(tables.iter().map(|table| match &table.plan {
                CommonTablePlan::Once(plan) => Step::new("CTE", vec![of(plan)]),
                CommonTablePlan::Recursive { first, step, .. } => {
                    Step::new("Recursive Union", vec![of(first), of(step)])
                }
                CommonTablePlan::Write(write) => Step::new("CTE", vec![of_plan(write, measures)]),
            }));
            result
        }
        Node::Lock { .. } => step("LockRows"),
    };
    step.below.extend(subplans(node.expressions(), measures));
    step
}

/// The subqueries within some expressions, each once.
fn subplans<'a>(exprs: impl IntoIterator<Item = &'a Expr>, measures: &Measures) -> Vec<Step> {
    let mut found = BTreeMap::new();
    for expr in exprs {
        expr.walk(0, &mut |expr, depth| {
            if let (Expr::Subquery(subquery), 0) = (expr, depth) {
                let kind = if subquery.correlated { "SubPlan" } else { "InitPlan" };
                let step = || Step::new(kind, vec![of_node(&subquery.plan, measures)]);
                found.entry(subquery.id).or_insert_with(step);
            }
        });
    }
    found.into_values().collect()
}

/// As PostgreSQL guesses without statistics: 32 bytes for a value of varying length.
pub(super) fn width(types: impl Iterator<Item = DataType>) -> usize {
    types.map(|kind| usize::try_from(kind.size()).unwrap_or(32)).sum()
}

fn width_of_scan(scan: &Scan) -> usize {
    let is_returned =
        |at: usize| scan.returned.as_ref().is_none_or(|all| all.get(at) == Some(&true));
    let returned = scan.table.live_columns().filter(|(at, _)| is_returned(*at));
    width(returned.map(|(_, column)| column.data_type))
}

fn of_scan(scan: &Scan, access: &Access) -> Step {
    let table = &scan.table.name;
    let index = match access {
        Access::All => return Step::on("Seq Scan", table, Vec::new()),
        Access::Blocks(_) => return Step::on("Sample Scan", table, Vec::new()),
        Access::Nearest(search) => &scan.table.stored_index(search.index).name,
        Access::Keys(_) => return Step::on("Tid Scan", table, Vec::new()),
        Access::Guarded { access, .. } | Access::Counted { access, .. } => {
            return of_scan(scan, access);
        }
        Access::Union(accesses) => {
            let below = accesses.iter().map(|access| of_scan(scan, access)).collect();
            return Step::on("Bitmap Heap Scan", table, vec![Step::new("BitmapOr", below)]);
        }
        Access::Both { access, filter } => {
            let below = vec![of_scan(scan, access), of_scan(scan, filter)];
            return Step::on("Bitmap Heap Scan", table, vec![Step::new("BitmapAnd", below)]);
        }
        Access::Inverted(searches) if searches.iter().any(|one| one.index != searches[0].index) => {
            let of_index = searches.chunk_by(|one, next| one.index == next.index);
            let below = of_index.map(|own| of_scan(scan, &Access::Inverted(own.to_vec())));
            let both = Step::new("BitmapAnd", below.collect());
            return Step::on("Bitmap Heap Scan", table, vec![both]);
        }
        Access::Inverted(searches) => &scan.table.stored_index(searches[0].index).name,
        Access::Index { index, .. } => &scan.table.stored_index(*index).name,
    };
    let (direction, shown) = match scan.direction {
        Direction::Ascending => ("Forward", ""),
        Direction::Descending => ("Backward", " Backward"),
    };
    let kind = if scan.covering.is_some() { "Index Only Scan" } else { "Index Scan" };
    let merged = if access.is_merged() { ", merging ranges" } else { "" };
    let mut step = Step::on(kind, table, Vec::new());
    step.title = Some(format!("{kind}{shown} using {index} on {table}{merged}"));
    step.properties
        .extend([("Index Name", index.clone()), ("Scan Direction", direction.to_owned())]);
    step
}

fn of_join(join: &Join, measures: &Measures) -> Step {
    let is_hashed = join.lookup.expects_map && !join.lookup.keys.is_empty();
    let (kind, method) =
        if is_hashed { ("Hash Join", "Hash") } else { ("Nested Loop", "Nested Loop") };
    let side = match join.kind {
        JoinKind::Inner => "Inner",
        JoinKind::Left => "Left",
        JoinKind::Right => "Right",
        JoinKind::Full => "Full",
        JoinKind::Semi => "Semi",
        JoinKind::Anti => "Anti",
    };
    let mut below = vec![of_node(&join.left, measures)];
    match join.lateral {
        true => below.push(of_node(&join.right, measures)),
        false => below.extend(methods(&join.right, &join.lookup, measures)),
    }
    let title = (join.kind != JoinKind::Inner).then(|| format!("{method} {side} Join"));
    let width = below.iter().take(2).map(|input| input.width).sum();
    let properties = vec![("Join Type", side.to_owned())];
    Step { title, properties, width, ..Step::new(kind, below) }
}

fn methods(input: &Node, lookup: &Lookup, measures: &Measures) -> Vec<Step> {
    let kind = if lookup.keys.is_empty() { "Materialize" } else { "Hash" };
    let map = Step::new(kind, vec![of_node(input, measures)]);
    let Some(by_index) = &lookup.by_index else { return vec![map] };
    let methods = [(of_node(by_index, measures), !lookup.expects_map), (map, lookup.expects_map)];
    let shown = methods.into_iter().filter(|(step, is_expected)| *is_expected || step.has_run());
    shown.map(|(step, _)| step).collect()
}
