//! Costs: what the planner assumes where it has not looked at the data.
//!
//! The unit is one row of a table scan, about a microsecond. Not here: estimates from the data
//! (`probes`).

use sql_types::value::data_type::oid;
use sql_types::value::datum::Datum;

use super::rewrites::through_projection;
use crate::plan::{Comparison, Estimate, Expr, Quantifier, SortKey, SubqueryKind};

/// Finding one row by its key. With its index entry, that makes nine.
pub(crate) const GET_COST: u64 = 8;
/// Beginning to read a span.
pub(crate) const SEEK_COST: u64 = 10;
/// Handling a row in memory.
pub(super) const ROW_WORK: f64 = 0.3;
/// Putting a row into a map.
pub(super) const MAP_WORK: f64 = 1.0;

/// For each byte of a text: finding its lexemes or trigrams, and looking through its lexemes.
const PARSING_WORK: f64 = 0.1;
const MATCHING_WORK: f64 = 0.005;

/// Rows of a function or system relation. Smaller tables are taken to have as many.
pub(super) const UNKNOWN_ROWS: f64 = 100.0;
/// Different values of a column about which nothing is known.
pub(super) const UNKNOWN_VALUES: f64 = 200.0;
/// Elements of an array that is not known yet.
pub(super) const UNKNOWN_ELEMENTS: f64 = 10.0;
/// What an index may cost more than the whole table. The commit depends on fewer rows then, and the
/// plan stays good while a small table grows.
pub(super) const INDEX_PREFERENCE: f64 = 1000.0;

/// The cost from which a plan is dear.
pub(super) const DEAR_COST: f64 = 5000.0;

/// Shares of the rows that conditions keep.
pub(super) const EQUAL_SHARE: f64 = 0.1;
pub(super) const RANGE_SHARE: f64 = 1.0 / 3.0;
const OTHER_SHARE: f64 = 0.5;

/// What the node above wants of some rows.
#[derive(Clone)]
pub(super) struct Goal {
    /// It sorts them, as far as they lack this order.
    pub(super) order: Vec<SortKey>,
    /// It stops after so many rows in that order.
    pub(super) rows: Option<f64>,
    /// It drops so many of the first rows unseen. Only projections and sorts pass this on.
    pub(super) skipped: f64,
}

impl Goal {
    pub(super) const ALL: Self = Self { order: Vec::new(), rows: None, skipped: 0.0 };

    /// For the input of a node that does not keep the order.
    pub(super) fn unordered(&self) -> Self {
        Self { rows: self.rows.filter(|_| self.order.is_empty()), ..Self::ALL }
    }

    /// For the rows that have yet to meet these conditions.
    pub(super) fn before(&self, conditions: &[Expr]) -> Self {
        let rows = self.rows.map(|rows| rows / selectivity_of_all(conditions));
        Self { order: self.order.clone(), rows, skipped: 0.0 }
    }

    /// The first keys, as far as `translate` can express them over other rows.
    pub(super) fn translated(&self, mut translate: impl FnMut(&Expr) -> Option<Expr>) -> Self {
        let key = |key: &SortKey| Some(SortKey { value: translate(&key.value)?, ..*key });
        let order: Vec<SortKey> = self.order.iter().map_while(key).collect();
        let rows = self.rows.filter(|_| order.is_empty() == self.order.is_empty());
        Self { order, rows, skipped: 0.0 }
    }

    /// For the input of a projection. One with effects computes all rows before they are sorted.
    pub(super) fn through(&self, values: &[Expr]) -> Self {
        if values.iter().any(Expr::is_volatile) {
            return self.unordered();
        }
        let below = self.translated(|key| through_projection(key, values));
        let is_whole = below.order.len() == self.order.len();
        Self { skipped: if is_whole { self.skipped } else { 0.0 }, ..below }
    }

    /// Whether only the first rows in some order are wanted.
    pub(super) fn is_page(&self) -> bool {
        self.rows.is_some() && !self.order.is_empty()
    }

    /// Whether the rows are read only until there are enough.
    pub(super) fn streams(&self, sorted: usize) -> bool {
        self.order.is_empty() || sorted > 0
    }

    /// What it costs to meet the goal with rows that have the order of `sorted` keys.
    pub(super) fn cost(&self, estimate: Estimate, sorted: usize) -> f64 {
        let work = if sorted < self.order.len() { sort_cost(self.rows) } else { 0.0 };
        estimate.with_work(work).limited(self.rows.filter(|_| self.streams(sorted))).total
    }
}

/// For each row of a sort, of which `wanted` are kept.
pub(super) fn sort_cost(wanted: Option<f64>) -> f64 {
    if wanted.is_some() { ROW_WORK } else { 5.0 * ROW_WORK }
}

impl Estimate {
    /// With further work for each row.
    pub(super) fn with_work(self, work: f64) -> Self {
        Self { total: self.total + self.rows * work, ..self }
    }

    pub(super) fn keeping(self, share: f64) -> Self {
        Self { rows: (self.rows * share).max(1.0), ..self }
    }

    /// Of a node that works through all these rows before it returns its own.
    pub(super) fn blocking(self, work: f64, rows: f64) -> Self {
        let total = self.with_work(work).total;
        Self { rows: rows.max(1.0), startup: total, total }
    }

    /// Of the first rows only.
    pub(super) fn limited(self, rows: Option<f64>) -> Self {
        let Some(rows) = rows.filter(|rows| *rows < self.rows) else { return self };
        Self { rows, total: self.startup + (self.total - self.startup) * rows / self.rows, ..self }
    }

    pub(super) fn followed_by(self, next: Self) -> Self {
        Self { rows: self.rows + next.rows, total: self.total + next.total, ..self }
    }
}

/// What a condition costs for each byte of a row, if it works through a text.
pub(super) fn work_per_byte(condition: &Expr) -> f64 {
    let mut work = 0.0;
    condition.walk(0, &mut |part, _| match part {
        _ if parses_text(part) => work += PARSING_WORK,
        Expr::Call(call) if matches!(call.function.name, "@@" | "@@@") => work += MATCHING_WORK,
        _ => {}
    });
    work
}

/// Whether this is a call that splits a text of the row into words.
pub(super) fn parses_text(expr: &Expr) -> bool {
    let Expr::Call(call) = expr else { return false };
    let parses = match call.function.name {
        "to_tsvector" | "json_to_tsvector" | "jsonb_to_tsvector" | "ts_headline" => true,
        "@@" | "%" | "<%" | "%>" | "<<%" | "%>>" => call.function.argument(0) == Some(oid::TEXT),
        _ => false,
    };
    parses && !expr.is_fixed()
}

pub(super) fn selectivity_of_all<'a>(conditions: impl IntoIterator<Item = &'a Expr>) -> f64 {
    // Conditions are seldom independent, and a share of zero would hide all later costs.
    conditions.into_iter().map(selectivity).product::<f64>().max(1e-6)
}

/// The share of the rows that meet a condition.
fn selectivity(condition: &Expr) -> f64 {
    match condition {
        Expr::Implied(_) | Expr::Constant(Datum::Bool(true)) => 1.0,
        Expr::And(all) => selectivity_of_all(all),
        Expr::Or(any) => 1.0 - any.iter().map(|one| 1.0 - selectivity(one)).product::<f64>(),
        Expr::Not(inner) => (1.0 - selectivity(inner)).max(EQUAL_SHARE),
        Expr::Compare { comparison: Comparison::Equal, .. } | Expr::IsNull(_) => EQUAL_SHARE,
        Expr::Compare { comparison: Comparison::NotEqual, .. } => 1.0 - EQUAL_SHARE,
        Expr::Compare { .. } => RANGE_SHARE,
        Expr::Quantified { quantifier: Quantifier::Any, .. } => 2.0 * EQUAL_SHARE,
        Expr::Subquery(query) if matches!(query.kind, SubqueryKind::Quantified { .. }) => {
            RANGE_SHARE
        }
        Expr::Call(_) => EQUAL_SHARE,
        _ => OTHER_SHARE,
    }
}
