//! Late bounds: values for an index that only the run knows, such as those of subqueries, stable
//! functions and outer rows.
//!
//! No probe tells how many entries they select, so the planner first chooses by a cautious guess.
//! The run then counts the entries of the indexes that have lost, and takes one that has few. An
//! entry costs a ninth of its row, so a count in vain adds a ninth to the first choice.

use super::Planner;
use super::costs::{GET_COST, RANGE_SHARE};
use super::rewrites::is_identical;
use super::scans::{Candidate, NARROW_SHARE};
use crate::limits::PROBED_ENTRIES;
use crate::plan::{Access, Estimate, Expr, KeyBound, KeyPart, KeyRange, Node};

/// Indexes that one scan counts.
const COUNTED_INDEXES: usize = 2;
/// A choice that costs less than so many entries with their rows is taken without a count.
const LEAST_ENTRIES: f64 = 32.0;
/// The most entries that are counted under a seed.
const SEEDED_ENTRIES: f64 = 20.0;

/// The access that a scan has so far.
pub(super) struct Choice {
    pub(super) access: Access,
    pub(super) estimate: Estimate,
    /// It stops after so many rows.
    pub(super) wanted: Option<f64>,
    /// The nodes above depend on the order of its rows.
    pub(super) is_ordered: bool,
}

impl Planner<'_> {
    /// Lets the run take another candidate that finds few rows. The scan has so many `conditions`.
    pub(super) fn with_late_bounds(
        &mut self,
        mut choice: Choice,
        mut others: Vec<&Candidate>,
        conditions: usize,
    ) -> Choice {
        if matches!(choice.access, Access::Nearest(_)) {
            return choice;
        }
        others.retain(|Candidate { path, .. }| {
            path.guards.is_empty() && self.is_late(&path.access) && !path.access.is_merged()
        });
        others.sort_by(|one, other| one.reading.cost.total_cmp(&other.reading.cost));
        others.truncate(COUNTED_INDEXES);
        let first = choice.estimate;
        // The most promising one is counted first, so it lies outermost.
        for Candidate { path, reading, .. } in others.into_iter().rev() {
            let entries_max = match self.random() {
                Some(random) => random * SEEDED_ENTRIES,
                None => entries_max(first, choice.wanted, &path.access),
            };
            if self.random.is_none() && entries_max < LEAST_ENTRIES {
                continue;
            }
            // Joins above correct an estimate that is too low, and never one that is too high.
            let share = NARROW_SHARE / RANGE_SHARE;
            if self.has_one_late_bound(&path.access) && reading.cost * share < choice.estimate.total
            {
                let total = reading.cost * share;
                let startup = first.startup.min(total);
                choice.estimate = Estimate { startup, total, ..first.keeping(share) };
            }
            choice.access = Access::Counted {
                access: Box::new(path.access.clone()),
                sample: None,
                entries_max: entries_max as usize,
                is_exact: !choice.is_ordered && (0..conditions).all(|at| path.used.contains(&at)),
                otherwise: Box::new(choice.access),
            };
        }
        choice
    }

    /// Has the functions of users in a scan's access called once in a run, not for each row.
    pub(super) fn compute_bounds_once(&mut self, node: &mut Node) {
        let Node::Scan(scan) = node else { return };
        let mut calls = Vec::new();
        scan.access.expressions().into_iter().for_each(|value| collect_calls(value, &mut calls));
        for call in calls {
            let kept = self.computed_once(call.clone());
            for expr in scan.access.expressions_mut().into_iter().chain(&mut scan.condition) {
                replace(expr, &call, &kept);
            }
        }
    }

    fn is_late(&self, access: &Access) -> bool {
        // A list may take long to compute, and lookups have their own choice for outer values.
        let is_late_part = |part: &KeyPart| match part {
            KeyPart::Equal(value) => !self.is_known(value) && !value.refers_outside(),
            KeyPart::Null | KeyPart::Any(_) => false,
        };
        let is_late_list =
            |part: &KeyPart| matches!(part, KeyPart::Any(array) if !self.is_known(array));
        let ranges = ranges_of(access);
        let mut parts = ranges.iter().flat_map(|range| &range.parts);
        !parts.clone().any(is_late_list)
            && (parts.any(is_late_part) || ranges.iter().any(|range| self.late_bounds(range) > 0))
    }

    /// Whether its cost rests on the guess for a range that is open at one end.
    fn has_one_late_bound(&self, access: &Access) -> bool {
        ranges_of(access).into_iter().any(|range| self.late_bounds(range) == 1)
    }

    fn late_bounds(&self, range: &KeyRange) -> usize {
        let is_late = |bound: &&KeyBound| match bound {
            KeyBound::Compare(_, value) | KeyBound::Begins(_, value) => !self.is_known(value),
            KeyBound::NotNull => false,
        };
        range.bounds.iter().filter(is_late).count()
    }
}

/// How many entries cost, with their rows, as much as the first choice.
fn entries_max(first: Estimate, wanted: Option<f64>, access: &Access) -> f64 {
    let each = 1.0 + GET_COST as f64;
    let limited = first.limited(wanted).total / each;
    match access.expressions().into_iter().any(Expr::refers_outside) {
        true => limited,
        // A LIMIT is reached late if few rows match. One count may cost as much as a probe.
        false => limited.max((first.total / each).min(PROBED_ENTRIES as f64)),
    }
}

fn ranges_of(access: &Access) -> Vec<&KeyRange> {
    match access {
        Access::Index { ranges, .. } => ranges.iter().collect(),
        Access::Union(accesses) => accesses.iter().flat_map(ranges_of).collect(),
        _ => Vec::new(),
    }
}

/// Adds the calls that have one value throughout a run. An access has no volatile ones.
fn collect_calls(expr: &Expr, calls: &mut Vec<Expr>) {
    let varies = |part: &Expr, _| matches!(part, Expr::Outer { .. } | Expr::Subquery(_));
    if !matches!(expr, Expr::Program(_)) || expr.contains(varies) || !expr.is_fixed() {
        expr.children().into_iter().for_each(|child| collect_calls(child, calls));
    } else if !calls.iter().any(|known| is_identical(known, expr)) {
        calls.push(expr.clone());
    }
}

fn replace(expr: &mut Expr, call: &Expr, kept: &Expr) {
    match is_identical(expr, call) {
        true => expr.clone_from(kept),
        false => expr.children_mut().into_iter().for_each(|child| replace(child, call, kept)),
    }
}
