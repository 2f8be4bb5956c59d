//! Probes: estimates from short looks at the data, for the values that a sample lacks.
//!
//! A table's row count is exact. A probe counts the first entries of a span. If there are more, it
//! reads the last key too, and assumes that the keys between are as dense as the first ones.
//!
//! Invariant: what is read here decides a plan only. No commit depends on it, and a read that would
//! have to wait is left out.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_rows::{PackedRows, Span};
use sql_transactions::{Check, Direction, Row, Unready};
use sql_types::error::{Error, state};
use sql_types::value::datum::Datum;
use sql_types::value::key_encoding;

use super::Planner;
use super::costs::{EQUAL_SHARE, RANGE_SHARE, UNKNOWN_ELEMENTS, UNKNOWN_ROWS};
use super::samples::Sample;
use super::sampling::Lacking;
use crate::catalog::{Relation, storage_prefix};
use crate::execute::evaluate::evaluate;
use crate::execute::spans::Spans;
use crate::execute::{row_key, stored_row, whole_bytes};
use crate::limits::PIECE_BYTES;
use crate::outcome::{Fail, Result};
use crate::plan::{Access, Expr};

/// Spans of one access that are looked at. The others are taken to be alike.
const PROBED_SPANS: usize = 8;
/// So many sampled entries in some spans make a probe needless.
const TRUSTED_ENTRIES: f64 = 5.0;
/// Entries with one key that are counted at an end of an index.
const SAMPLED_ENTRIES: usize = 32;
/// A transaction's own writes to a table that are counted, and how many a probe may find instead.
const COUNTED_WRITES: usize = 256;
const PROBED_WRITES: f64 = 20_000.0;
/// Entries of the first read of a probe, which tells how large they are.
const FIRST_ENTRIES: usize = 16;
/// What one probe reads at most, about.
const PROBED_BYTES: usize = 256 << 10;

#[derive(Default)]
pub(super) struct Statistics {
    /// No data is looked at.
    pub(super) is_blind: bool,
    /// Only the sizes of tables are looked at.
    pub(super) hides_values: bool,
    /// An estimate depends on the values of this run.
    pub(super) has_probed: bool,
    /// By storage.
    sizes: BTreeMap<u32, Size>,
    pub(super) samples: BTreeMap<u32, Option<Arc<Sample>>>,
    pub(super) lacking: BTreeMap<u32, Lacking>,
    /// The share of a sample that meets a condition.
    pub(super) shares: Vec<((u32, Expr), f64)>,
    /// Entries that all probes have read.
    pub(super) probed_entries: usize,
    /// By the storage of an index and a number of its keys.
    rows_per_key: BTreeMap<(u32, usize), Option<f64>>,
}

#[derive(Clone, Copy)]
struct Size {
    rows: f64,
    row_bytes: f64,
}

impl Planner<'_> {
    /// Rows of a table or entries of an index; at least one.
    pub(super) fn rows_in(&mut self, storage: u32) -> Result<f64> {
        Ok(self.size_of(storage)?.rows)
    }

    /// The mean size of its rows or entries, with their keys.
    pub(super) fn row_bytes_in(&mut self, storage: u32) -> Result<f64> {
        Ok(self.size_of(storage)?.row_bytes)
    }

    fn size_of(&mut self, storage: u32) -> Result<Size> {
        let unknown = Size { rows: UNKNOWN_ROWS, row_bytes: 0.0 };
        if self.statistics.is_blind {
            return Ok(unknown);
        }
        if let Some(size) = self.statistics.sizes.get(&storage) {
            return Ok(*size);
        }
        let transaction = self.context.transaction()?;
        let count = transaction.estimate(storage);
        if let Err(remote @ Unready::Remote) = count {
            return Err(remote.into());
        }
        let committed = count.map_or(unknown, |count| Size {
            rows: count.rows as f64,
            row_bytes: count.bytes as f64 / count.rows.max(1) as f64,
        });
        let span = Span::prefix(&storage_prefix(storage));
        let own = transaction.count_written(&span, COUNTED_WRITES);
        let mut rows = committed.rows + own as f64;
        if own == COUNTED_WRITES {
            rows = self.entries_in(&span, own)?.clamp(rows, committed.rows + PROBED_WRITES);
        }
        let size = Size { rows: rows.max(1.0), ..committed };
        self.statistics.sizes.insert(storage, size);
        Ok(size)
    }

    /// Whether a table is large enough for a probe to matter.
    pub(super) fn is_worth_probing(&mut self, table: &Relation) -> Result<bool> {
        let is_large = self.rows_in(table.storage)? > UNKNOWN_ROWS;
        let may_look = !self.statistics.is_blind && !self.statistics.hides_values;
        Ok(may_look && self.random().map_or(is_large, |random| random < 0.5))
    }

    /// Whether the planner can compute an expression.
    pub(super) fn is_known(&self, expr: &Expr) -> bool {
        !expr.contains(|part, _| self.is_open(part))
    }

    /// Whether only the run can compute this part of an expression, whatever its operands are.
    pub(super) fn is_open(&self, part: &Expr) -> bool {
        match part {
            Expr::Column(_) | Expr::Outer { .. } | Expr::Subquery(_) | Expr::Program(_) => true,
            Expr::Parameter(position) => *position >= self.context.statement.run.parameters.len(),
            part => part.is_volatile_call() || part.returns_set(),
        }
    }

    /// Its value in this run, if the planner can compute it.
    pub(super) fn value_of(&mut self, expr: &Expr) -> Result<Option<Datum>> {
        match self.is_known(expr) {
            true => unless_refused(evaluate(expr, &[], self.context)),
            false => Ok(None),
        }
    }

    /// How many elements an array has.
    pub(super) fn elements_of(&mut self, array: &Expr) -> Result<f64> {
        Ok(match array {
            Expr::Subquery(subquery) if !subquery.correlated => {
                self.subquery(subquery)?.estimate.rows
            }
            Expr::Array { values, .. } => values.len() as f64,
            array => match self.value_of(array)? {
                Some(Datum::Array(array)) => array.values.len() as f64,
                _ => UNKNOWN_ELEMENTS,
            },
        })
    }

    /// How many rows the functions in FROM return.
    pub(super) fn function_rows(&mut self, calls: &[Expr]) -> Result<f64> {
        let Some(first) = calls.iter().find(|call| call.returns_set()) else { return Ok(1.0) };
        let Expr::Call(call) = first else { return Ok(UNKNOWN_ROWS) };
        let rows = match (call.function.name, &call.arguments[..]) {
            ("unnest", [array]) => self.elements_of(array)?,
            ("generate_series", [first, last]) => {
                match (self.value_of(first)?, self.value_of(last)?) {
                    (Some(Datum::Int(first)), Some(Datum::Int(last))) => {
                        last as f64 - first as f64 + 1.0
                    }
                    _ => UNKNOWN_ROWS,
                }
            }
            _ => UNKNOWN_ROWS,
        };
        Ok(rows.max(1.0))
    }

    /// The spans of an access and the entries in them. `None` if its values are not known yet.
    /// Unless the sample has enough of them, up to `limit` entries are counted.
    pub(super) fn probe(
        &mut self,
        table: &Arc<Relation>,
        access: &Access,
        limit: usize,
    ) -> Result<Option<(f64, f64)>> {
        if !access.expressions().into_iter().all(|value| self.is_known(value)) {
            return Ok(None);
        }
        let Some(spans) = unless_refused(Spans::of(table, access, self.context))? else {
            return Ok(None);
        };
        let spans = spans.to_count(self.context)?.into_owned();
        self.statistics.has_probed = true;
        let rows = self.rows_in(table.storage)?;
        // Far beyond what is counted, a guess is as good as an extrapolation.
        let mut most = (rows * guessed_share(access)).max(10.0 * limit as f64);
        if let Access::Index { index, .. } = access
            && !spans.iter().all(Span::is_key)
            && let Some((all, sample)) =
                self.sample_of(table)?.zip(self.sample_of_index(table, *index)?)
        {
            let sampled = sample.count(&spans) as f64;
            if sampled >= TRUSTED_ENTRIES {
                return Ok(Some((
                    spans.len() as f64,
                    sampled * sample.weight * rows / all.table_rows,
                )));
            }
            // All new rows may lie in the spans.
            let new = (rows - all.table_rows).max(0.0);
            most = ((sampled + 3.0) * sample.weight + new).max(limit as f64);
        }
        let probed = spans.iter().step_by(spans.len().div_ceil(PROBED_SPANS).max(1));
        let (count, mut entries) = (probed.len().max(1), 0.0);
        for span in probed {
            entries += if span.is_key() { 1.0 } else { self.entries_in(span, limit / count)? };
        }
        Ok(Some((
            spans.len() as f64,
            (entries * spans.len() as f64 / count as f64).min(most).min(rows),
        )))
    }

    /// Infinite if nothing tells their number.
    pub(super) fn entries_in(&mut self, span: &Span, limit: usize) -> Result<f64> {
        let Some(first) = self.read_packed(span, Direction::Ascending, FIRST_ENTRIES)? else {
            return Ok(f64::INFINITY);
        };
        let Some(last) = first.last_key().filter(|_| first.len() == FIRST_ENTRIES) else {
            return Ok(first.len() as f64);
        };
        let limit = limit.min(PROBED_BYTES * FIRST_ENTRIES / first.bytes()).max(FIRST_ENTRIES);
        let rest = Span { start: Span::key(&last).end, end: span.end.clone() };
        let more = self.read_packed(&rest, Direction::Ascending, limit - FIRST_ENTRIES)?;
        let more = more.unwrap_or_default();
        if first.len() + more.len() < limit {
            return Ok((first.len() + more.len()) as f64);
        }
        let last = more.last_key().unwrap_or(last);
        let end = self.read_packed(span, Direction::Descending, 1)?.and_then(|end| end.last_key());
        let share =
            first.get(0).zip(end).map(|((first, _), end)| share_between(first, &last, &end));
        Ok(limit as f64 / share.unwrap_or(0.0))
    }

    fn read(
        &mut self,
        span: &Span,
        direction: Direction,
        limit: usize,
    ) -> Result<Option<Vec<Row>>> {
        Ok(self.read_packed(span, direction, limit)?.map(PackedRows::into_rows))
    }

    fn read_packed(
        &mut self,
        span: &Span,
        direction: Direction,
        limit: usize,
    ) -> Result<Option<PackedRows>> {
        let transaction = self.context.transaction()?;
        let rows = transaction.scan_packed(span, direction, limit, Check::Never).ok();
        let entries = rows.as_ref().map_or(0, PackedRows::len);
        self.statistics.probed_entries += entries;
        self.context.charge(entries)?;
        Ok(rows)
    }

    /// How many entries of an index share their first `depth` keys, judged by both of its ends.
    pub(super) fn rows_per_key_at_ends(
        &mut self,
        table: &Relation,
        index: usize,
        depth: usize,
    ) -> Result<Option<f64>> {
        let storage = table.stored_index(index).storage;
        if let Some(known) = self.statistics.rows_per_key.get(&(storage, depth)) {
            return Ok(*known);
        }
        let first = self.entries_at_end(table, index, depth, Direction::Ascending)?;
        let last = self.entries_at_end(table, index, depth, Direction::Descending)?;
        let mean = first.zip(last).map(|(first, last)| (first * last).sqrt().max(1.0));
        let mean = mean.filter(|mean| mean.is_finite());
        self.statistics.rows_per_key.insert((storage, depth), mean);
        Ok(mean)
    }

    /// The entries that share `depth` keys with the first one in a direction.
    fn entries_at_end(
        &mut self,
        table: &Relation,
        index: usize,
        depth: usize,
        direction: Direction,
    ) -> Result<Option<f64>> {
        let index = table.stored_index(index);
        let mut prefix = storage_prefix(index.storage);
        let mut values = prefix.clone();
        key_encoding::encode_any_value(&mut values);
        let first = self.read(&Span::prefix(&values), direction, 1)?.and_then(|mut all| all.pop());
        let Some((key, stored)) = first else { return Ok(None) };
        let (key, stored): (Bytes, _) = match index.primary {
            true => (key, Some(stored)),
            false => {
                let key = row_key(table, &stored);
                let stored = self.context.transaction()?.get(&key, Check::Never);
                (key, stored.ok().flatten())
            }
        };
        let Some(stored) = stored.filter(|stored| whole_bytes(&key, stored) <= PIECE_BYTES) else {
            return Ok(None);
        };
        let Some(row) = unless_refused(stored_row(table, &key, &stored, self.context))? else {
            return Ok(None);
        };
        for (position, key) in index.entry_keys(table).iter().take(depth).enumerate() {
            let owner = table.primary_key().filter(|_| position >= index.keys.len());
            let Expr::Column(_) = key.value.split_key().0 else { return Ok(None) };
            let value = evaluate(&key.value, &row, self.context)?;
            let format = owner.unwrap_or(index).key_format;
            format.encode(&value, key.descending, key.nulls_first, &mut prefix);
        }
        self.entries_in(&Span::prefix(&prefix), SAMPLED_ENTRIES).map(Some)
    }
}

/// `None` for an error that the run may never come to. What stops the statement passes.
pub(crate) fn unless_refused<T>(result: Result<T>) -> Result<Option<T>> {
    let stops = |error: &Error| {
        [state::QUERY_CANCELED, state::ADMIN_SHUTDOWN, state::LOCK_NOT_AVAILABLE]
            .contains(&error.code)
    };
    match result {
        Ok(value) => Ok(Some(value)),
        Err(Fail::Error(error)) if !stops(&error) => Ok(None),
        Err(fail) => Err(fail),
    }
}

/// The share of the keys from `first` to `end` that lie up to `last`, by their bytes as numbers.
fn share_between(first: &[u8], last: &[u8], end: &[u8]) -> f64 {
    let number = |key| key_number(key, shared_bytes(first, end));
    let distance = |key| number(key).saturating_sub(number(first)) as f64;
    if distance(end) == 0.0 { 1.0 } else { distance(last) / distance(end) }
}

fn shared_bytes(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

/// The 16 bytes of a key that follow the shared ones.
fn key_number(key: &[u8], shared: usize) -> u128 {
    let bytes = key.iter().skip(shared).copied().chain(std::iter::repeat(0)).take(16);
    bytes.fold(0, |number, byte| number << 8 | u128::from(byte))
}

/// The share of the rows that an access keeps, without a look at them.
fn guessed_share(access: &Access) -> f64 {
    match access {
        Access::Index { ranges, .. } if ranges.iter().any(|range| range.parts.is_empty()) => {
            RANGE_SHARE
        }
        _ => EQUAL_SHARE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_interpolated_behind_what_they_share() {
        let key = |number: u64| [&b"table"[..], &number.to_be_bytes()].concat();
        assert_eq!(share_between(&key(1000), &key(2000), &key(5000)), 0.25);
        assert_eq!(share_between(&key(7), &key(7), &key(7)), 1.0);
        assert_eq!(share_between(b"a", b"a", b"b"), 0.0);
    }
}
