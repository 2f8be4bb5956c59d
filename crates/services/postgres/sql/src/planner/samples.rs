//! Samples: some rows from all over a table, which tell what share of it meets a condition.
//!
//! They cost more than most statements, so only joins that look dear take them. As with probes,
//! what is read here decides a plan only.

use std::rc::Rc;

use bytes::Bytes;
use sql_rows::Span;
use sql_transactions::Direction;
use sql_types::value::datum::Row;

use super::Planner;
use super::costs::selectivity_of_all;
use super::probes::{key_number, shared_bytes, unless_refused};
use crate::catalog::{Relation, storage_prefix};
use crate::execute::evaluate::is_true;
use crate::execute::{stored_row, whole_bytes};
use crate::limits::PIECE_BYTES;
use crate::outcome::Result;
use crate::plan::Expr;

/// A sample has so many neighbouring rows from each of so many places.
const ROWS_PER_PLACE: usize = 8;
const PLACES: u32 = 24;
const SAMPLED_ROWS: usize = ROWS_PER_PLACE * PLACES as usize;
/// Tables with longer rows are not sampled.
const SAMPLED_ROW_BYTES: f64 = 8192.0;

impl Planner<'_> {
    /// The share of a table's rows that meet all these conditions.
    pub(super) fn share_of(&mut self, table: &Relation, conditions: Vec<&Expr>) -> Result<f64> {
        let (known, open): (Vec<&Expr>, Vec<&Expr>) = conditions
            .into_iter()
            .partition(|one| self.takes_samples && self.is_of_row(table, one));
        let (guess, rest) = (selectivity_of_all(known.iter().copied()), selectivity_of_all(open));
        if known.is_empty() || self.statistics.is_blind {
            return Ok(guess * rest);
        }
        let condition = Expr::and(known.into_iter().cloned().collect());
        let (sample, mut met) = (self.sample_of(table)?, 0.0);
        for row in sample.iter() {
            met += f64::from(unless_refused(is_true(&condition, row, self.context))? == Some(true));
        }
        self.statistics.has_probed = true;
        let rows = sample.len() as f64;
        Ok(rest * if met > 0.0 { met / rows } else { guess.min(0.5 / rows) })
    }

    /// Whether the planner can compute a condition for a row. Samples have no system columns.
    fn is_of_row(&self, table: &Relation, condition: &Expr) -> bool {
        !matches!(condition, Expr::Implied(_))
            && !condition.contains(|part, _| !matches!(part, Expr::Column(_)) && self.is_open(part))
            && condition.columns().into_iter().all(|column| column < table.columns.len())
    }

    fn sample_of(&mut self, table: &Relation) -> Result<Rc<[Row]>> {
        if let Some(known) = self.statistics.samples.get(&table.storage) {
            return Ok(known.clone());
        }
        let mut rows = Vec::new();
        for (key, stored) in self.spread_rows(table.storage)? {
            if whole_bytes(&key, &stored) <= PIECE_BYTES {
                rows.extend(unless_refused(stored_row(table, &key, &stored, self.context))?);
            }
        }
        Ok(self.statistics.samples.entry(table.storage).or_insert(rows.into()).clone())
    }

    fn spread_rows(&mut self, storage: u32) -> Result<Vec<sql_transactions::Row>> {
        let all = Span::prefix(&storage_prefix(storage));
        if self.row_bytes_in(storage)? > SAMPLED_ROW_BYTES {
            return Ok(Vec::new());
        }
        if self.rows_in(storage)? <= SAMPLED_ROWS as f64 {
            return Ok(self.read(&all, Direction::Ascending, SAMPLED_ROWS)?.unwrap_or_default());
        }
        let mut ends = Vec::new();
        for direction in [Direction::Ascending, Direction::Descending] {
            ends.extend(self.read(&all, direction, 1)?.into_iter().flatten());
        }
        let [(first, _), (last, _)] = &ends[..] else { return Ok(Vec::new()) };
        let mut rows: Vec<sql_transactions::Row> = Vec::new();
        for place in 0..PLACES {
            // Where keys are sparse, several places lie before the same rows.
            let behind = rows.last().map(|(key, _)| Span::key(key).end);
            let start = key_between(first, last, place).max(behind.unwrap_or_default());
            let span = Span { start, end: all.end.clone() };
            rows.extend(
                self.read(&span, Direction::Ascending, ROWS_PER_PLACE)?.unwrap_or_default(),
            );
        }
        Ok(rows)
    }
}

/// The key at one of the places that lie evenly between two others, by their bytes as numbers.
fn key_between(first: &[u8], last: &[u8], place: u32) -> Bytes {
    let shared = shared_bytes(first, last);
    let (low, high) = (key_number(first, shared), key_number(last, shared));
    let number = low + high.saturating_sub(low) / u128::from(PLACES) * u128::from(place);
    [&first[..shared], &number.to_be_bytes()].concat().into()
}
