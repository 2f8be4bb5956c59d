//! Samples: about 1,000 rows from all over a table, which tell what share of it meets a condition,
//! and which values of a column are common. Not here: how they are drawn (`sampling`).
//!
//! A sample ignores row security, so its values never leave the planner. The errors of conditions
//! are dropped, no function of a user sees a sampled row, and a security barrier lets only
//! leakproof conditions reach its table.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use sql_types::error::state;
use sql_types::value::datum::{Datum, Row};

use super::Planner;
use super::costs::{selectivity_of_all, work_per_byte};
use super::index_samples::IndexSample;
use super::probes::unless_refused;
use super::sampling::{Lacking, is_shared};
use crate::catalog::Relation;
use crate::context::Context;
use crate::execute::evaluate::is_true;
use crate::outcome::{Result, refuse};
use crate::plan::Expr;

/// A sample is renewed once this share of its table has changed.
const CHANGED_SHARE: f64 = 0.1;
/// Or after an hour, in microseconds, since updates at other nodes are not counted here.
const AGE_MAX: i64 = 3_600_000_000;
/// A sample is not used for a table that has grown by this factor.
const GROWTH_MAX: f64 = 4.0;
/// So many sampled rows that meet a condition tell its share well enough.
const ENOUGH_ROWS: usize = 24;
/// A scan of fewer entries costs less than a look at the sample.
const LEAST_ENTRIES: f64 = 32.0;
/// A value that a sample has so often is common.
pub(super) const COMMON_ROWS: usize = 3;

#[derive(Default)]
pub(super) struct Sample {
    /// In random order.
    pub(super) rows: Vec<Row>,
    /// Of the table's columns when it was drawn.
    pub(super) types: Vec<u32>,
    /// For each column, whether its values are missing because some are long.
    pub(super) is_left_out: Vec<bool>,
    /// The table's rows, and the changes of it that this node had counted, when it was drawn.
    pub(super) table_rows: f64,
    pub(super) changes: u64,
    /// Microseconds since 2000-01-01 UTC.
    pub(super) drawn_at: i64,
    /// Its memory, with that of the next two.
    pub(super) bytes: usize,
    /// By the storage of the index. `None` if the sample cannot tell its entries.
    pub(super) indexes: Mutex<BTreeMap<u32, Option<Arc<IndexSample>>>>,
    pub(super) columns: Mutex<BTreeMap<usize, Arc<Frequencies>>>,
}

/// How often the values of one column occur.
pub(super) struct Frequencies {
    /// Ascending, each with its share of the rows.
    common: Vec<(Datum, f64)>,
    /// The chance that two rows have the same value.
    pub(super) repetition: f64,
    pub(super) distinct: f64,
}

impl Sample {
    pub(super) fn fits(&self, table: &Relation) -> bool {
        self.types.iter().copied().eq(table.columns.iter().map(|column| column.data_type.oid))
    }

    /// Whether it has the columns of an expression. It has no system columns.
    pub(super) fn has_columns(&self, expr: &Expr) -> bool {
        expr.columns().into_iter().all(|column| self.is_left_out.get(column) == Some(&false))
    }

    pub(super) fn frequencies(&self, column: usize) -> Option<Arc<Frequencies>> {
        self.has_columns(&Expr::Column(column)).then_some(())?;
        let mut known = self.columns.lock().unwrap_or_else(PoisonError::into_inner);
        Some(known.entry(column).or_insert_with(|| Arc::new(Frequencies::of(self, column))).clone())
    }
}

impl Frequencies {
    fn of(sample: &Sample, column: usize) -> Self {
        let values = sample.rows.iter().map(|row| &row[column]).filter(|value| !value.is_null());
        let mut values: Vec<&Datum> = values.collect();
        values.sort();
        let (rows, groups) =
            (sample.rows.len() as f64, || values.chunk_by(|one, next| one == next));
        let common = groups().filter(|group| group.len() >= COMMON_ROWS);
        let pairs: usize = groups().map(|group| group.len() * (group.len() - 1)).sum();
        // The estimator Duj1 of Haas and Stokes, "Estimating the Number of Classes in a Finite
        // Population", 1998.
        let singles = groups().filter(|group| group.len() == 1).count() as f64;
        let unseen = singles * (1.0 - rows / sample.table_rows) / (values.len() as f64).max(1.0);
        Self {
            common: common.map(|group| (group[0].clone(), group.len() as f64 / rows)).collect(),
            repetition: pairs as f64 / (rows * rows),
            distinct: (groups().count() as f64 / (1.0 - unseen))
                .clamp(1.0, sample.table_rows.max(1.0)),
        }
    }

    /// The chance that a row of each column has the same value, and one that is common in both.
    pub(super) fn shared_with(&self, other: &Self) -> f64 {
        let share = |(value, own): &(Datum, f64)| {
            let place = other.common.binary_search_by(|(known, _)| known.cmp(value)).ok()?;
            Some(own * other.common[place].1)
        };
        self.common.iter().filter_map(share).sum()
    }
}

impl Context {
    /// Computes something for a sampled row. `None` if that fails, or would run code of a user.
    pub(super) fn on_sample<T>(
        &mut self,
        compute: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<Option<T>> {
        let outer = std::mem::replace(&mut self.statement.reads_sample, true);
        let result = compute(self);
        self.statement.reads_sample = outer;
        unless_refused(result)
    }

    /// Precedes code of a user. Casts and built-in functions reach it through domains, so the
    /// planner cannot tell from an expression.
    pub(crate) fn refuse_if_sampling(&self) -> Result<()> {
        match self.statement.reads_sample {
            true => refuse(state::FEATURE_NOT_SUPPORTED, "code of a user cannot read a sample"),
            false => Ok(()),
        }
    }
}

impl Planner<'_> {
    /// The sample of a large table. If it is missing or outdated, the statement works on a new one.
    pub(super) fn sample_of(&mut self, table: &Arc<Relation>) -> Result<Option<Arc<Sample>>> {
        if !self.is_worth_probing(table)? {
            return Ok(None);
        }
        if let Some(known) = self.statistics.samples.get(&table.storage) {
            return Ok(known.clone());
        }
        let rows = self.rows_in(table.storage)?;
        let kept = (!table.is_temporary()).then(|| self.context.samples().get(table.storage));
        let kept = kept.flatten().filter(|sample| sample.fits(table));
        let committed = self.context.transaction()?.estimate(table.storage).map_or(0, |it| it.rows);
        let changes = self.context.tally.changes_of(table.oid);
        let is_current = kept.as_ref().is_some_and(|sample| {
            let changed = changes.saturating_sub(sample.changes) as f64;
            changed.max((committed as f64 - sample.table_rows).abs())
                <= CHANGED_SHARE * sample.table_rows
                && self.context.now - sample.drawn_at < AGE_MAX
        });
        let may_share = is_shared(table, self.context) && rows <= GROWTH_MAX * committed as f64;
        if may_share && !is_current {
            let lacking = Lacking { table: table.clone(), rows, is_urgent: false };
            self.statistics.lacking.insert(table.storage, lacking);
        }
        let mut sample = kept.filter(|sample| rows <= GROWTH_MAX * sample.table_rows);
        if sample.is_none() && !may_share {
            if !self.takes_samples {
                return Ok(None);
            }
            sample = self.own_sample(table, rows)?.map(Arc::new);
        }
        let sample = sample.filter(|sample| !sample.rows.is_empty());
        Ok(self.statistics.samples.entry(table.storage).or_insert(sample).clone())
    }

    /// The share of a table's rows that meet all these conditions. A scan tests so many `entries`.
    pub(super) fn share_of(
        &mut self,
        table: &Arc<Relation>,
        conditions: Vec<&Expr>,
        entries: f64,
    ) -> Result<f64> {
        let is_worth_it = (entries >= LEAST_ENTRIES || self.random.is_some())
            && conditions.iter().any(|one| self.is_of_row(one));
        let Some(sample) = (if is_worth_it { self.sample_of(table)? } else { None }) else {
            if let Some(lacking) = self.statistics.lacking.get_mut(&table.storage) {
                lacking.is_urgent |= is_worth_it && self.takes_samples;
            }
            return Ok(selectivity_of_all(conditions));
        };
        let (known, open): (Vec<&Expr>, Vec<&Expr>) =
            conditions.into_iter().partition(|one| self.is_of_row(one) && sample.has_columns(one));
        let (guess, rest) = (selectivity_of_all(known.iter().copied()), selectivity_of_all(open));
        let condition = Expr::and(known.into_iter().cloned().collect());
        let name = (table.storage, condition);
        if let Some((_, share)) = self.statistics.shares.iter().find(|(known, _)| *known == name) {
            return Ok(rest * share);
        }
        let (mut tested, mut met) = (0.0, 0);
        for row in &sample.rows {
            let Some(holds) = self.context.on_sample(|it| is_true(&name.1, row, it))? else {
                continue;
            };
            met += usize::from(holds);
            tested += 1.0;
            if met == ENOUGH_ROWS {
                break;
            }
        }
        let share = if met > 0 { met as f64 / tested } else { guess.min(0.5 / tested) };
        self.statistics.has_probed = true;
        self.statistics.shares.push((name, share));
        Ok(rest * share)
    }

    /// Whether the planner can compute a condition for a row, and that is cheap.
    fn is_of_row(&self, condition: &Expr) -> bool {
        !matches!(condition, Expr::Implied(_))
            && !condition.contains(|part, _| !matches!(part, Expr::Column(_)) && self.is_open(part))
            && work_per_byte(condition) == 0.0
    }
}
