//! Sampling: one pass over a table takes a row at a random place from each of about 1,000 strata.
//!
//! ANALYZE makes the whole pass. Otherwise it begins once the statements that lacked a current
//! sample have cost four times as much as the pass, and the next ones each read a part. So sampling
//! adds at most a quarter to their cost, and an idle node does no work. Only a dear join does not
//! wait, for the tables on which it has conditions.
//!
//! Invariant: a shared sample has only committed rows, and no commit depends on reading them.

use std::sync::Arc;

use mutants::Threshold;
use sql_rows::{PackedRows, Span};
use sql_transactions::{Check, Direction, Pieces};
use sql_types::value::row_encoding::{Field, fields};
use sql_types::work::footprint;

use super::Planner;
use super::costs::{DEAR_COST, UNKNOWN_ROWS};
use super::probes::unless_refused;
use super::samples::Sample;
use crate::catalog::{Relation, storage_prefix};
use crate::context::Context;
use crate::execute::stored_columns;
use crate::limits::CHUNK_BYTES;
use crate::outcome::Result;
use crate::partitions::{hash_of_bytes, leaves};

const SAMPLED_ROWS: usize = 1000;
/// A column with a longer value is left out of the sample.
const VALUE_BYTES_MAX: usize = 256;
/// A sample that takes more gets fewer rows.
const SAMPLE_BYTES_MAX: usize = 2 << 20;
/// What the entry of a sampled row takes in each index, about.
const ENTRY_BYTES: usize = 128;
/// Rows that one read fetches, at least and at most.
const SMALLEST_CHUNK: usize = 64;
const LARGEST_CHUNK: usize = 1024;
/// What an estimated cost counts for at most, since it may be far too high.
const ESTIMATED_ROWS_MAX: f64 = 200_000.0;
/// What statements must have cost for each row of a table before its pass begins.
const CREDIT_PER_ROW: f64 = 4.0;
/// Rows of a pass that even a cheap statement reads.
const LEAST_PART: f64 = 8192.0;

/// A table whose sample is missing or outdated.
pub(super) struct Lacking {
    pub(super) table: Arc<Relation>,
    pub(super) rows: f64,
    /// A dear join has conditions on it.
    pub(super) is_urgent: bool,
}

/// A sample that is being drawn.
pub(super) struct Pass {
    rest: Span,
    sample: Sample,
    passed: usize,
    /// Rows of each stratum.
    stride: usize,
    /// The position of the next row to take, and the end of its stratum.
    next: usize,
    stratum_end: usize,
}

impl Pass {
    fn new(table: &Relation, rows: f64, context: &Context) -> Self {
        let sample = Sample {
            types: table.columns.iter().map(|column| column.data_type.oid).collect(),
            is_left_out: vec![false; table.columns.len()],
            changes: context.tally.changes_of(table.oid),
            drawn_at: context.now,
            ..Sample::default()
        };
        let (rest, stride) =
            (Span::prefix(&storage_prefix(table.storage)), rows as usize / SAMPLED_ROWS);
        let mut pass =
            Self { rest, sample, passed: 0, stride: stride.max(1), next: 0, stratum_end: 0 };
        pass.begin_stratum();
        pass
    }

    pub(super) fn passed(&self) -> usize {
        self.passed
    }

    pub(super) fn bytes(&self) -> usize {
        self.sample.bytes
    }

    /// A fixed place would miss the values that repeat with the period of the strata.
    fn begin_stratum(&mut self) {
        let random = hash_of_bytes(&(self.stratum_end as u64).to_be_bytes(), 0);
        self.next = self.stratum_end + (random % self.stride as u64) as usize;
        self.stratum_end += self.stride;
    }

    /// Passes up to `budget` rows, and takes them off it. Returns whether the table has ended.
    fn advance(
        &mut self,
        table: &Relation,
        budget: &mut usize,
        context: &mut Context,
        scan: fn(&Span, usize, &mut Context) -> Option<PackedRows>,
    ) -> Result<bool> {
        let mut chunk = SMALLEST_CHUNK;
        while *budget > 0 {
            let limit = Threshold::ScanChunk.of(chunk).min(*budget);
            let Some(rows) = scan(&self.rest, limit, context) else { break };
            context.charge(rows.len())?;
            while let Some((key, stored)) = rows.get(self.next - self.passed) {
                self.take(table, key, stored, context)?;
                self.begin_stratum();
            }
            (self.passed, *budget) = (self.passed + rows.len(), *budget - rows.len());
            let Some(last) = rows.last_key().filter(|_| rows.len() == limit) else {
                return Ok(true);
            };
            self.rest.start = Span::key(&last).end;
            chunk =
                (CHUNK_BYTES / (1 + rows.bytes() / limit)).clamp(1, LARGEST_CHUNK.min(4 * chunk));
        }
        Ok(false)
    }

    fn take(
        &mut self,
        table: &Relation,
        key: &[u8],
        stored: &[u8],
        context: &mut Context,
    ) -> Result<()> {
        if Pieces::of(key, stored).is_some() {
            return Ok(());
        }
        let Sample { rows, is_left_out, bytes, .. } = &mut self.sample;
        for (field, is_left_out) in fields(stored).flatten().zip(is_left_out.iter_mut()) {
            *is_left_out |=
                !matches!(field, Field::Inline(value) if value.len() <= VALUE_BYTES_MAX);
        }
        let (wanted, mut row) = (Vec::from_iter(is_left_out.iter().map(|it| !it)), Vec::new());
        let decoded = stored_columns(table, key, stored, Some(&wanted), &mut row, context);
        if unless_refused(decoded)?.is_none() {
            return Ok(());
        }
        *bytes += footprint(&row) + ENTRY_BYTES * table.stored_indexes().count();
        rows.push(row);
        if rows.len() >= 2 * SAMPLED_ROWS || *bytes > SAMPLE_BYTES_MAX {
            *rows = std::mem::take(rows).into_iter().step_by(2).collect();
            (*bytes, self.stride) = (*bytes / 2, 2 * self.stride);
        }
        Ok(())
    }

    /// Shuffles the rows, so that the first ones are a smaller sample.
    fn finish(mut self) -> Sample {
        for place in 1..self.sample.rows.len() {
            let random = hash_of_bytes(&(place as u64).to_be_bytes(), 1);
            self.sample.rows.swap(place, (random % (place as u64 + 1)) as usize);
        }
        Sample { table_rows: self.passed as f64, ..self.sample }
    }
}

fn committed_rows(span: &Span, limit: usize, context: &mut Context) -> Option<PackedRows> {
    context.transaction().ok()?.snapshot().scan_packed(span, Direction::Ascending, limit).ok()
}

fn own_rows(span: &Span, limit: usize, context: &mut Context) -> Option<PackedRows> {
    context.scan_packed(span, Direction::Ascending, limit, Check::Never).ok()
}

/// Whether other sessions know the table as this one does.
pub(super) fn is_shared(table: &Relation, context: &Context) -> bool {
    !table.is_temporary() && !context.transaction.catalog_is_changed
}

/// Goes on with a pass. Returns whether the table has a new sample.
fn advance(
    table: &Relation,
    pass: Option<Pass>,
    budget: &mut usize,
    context: &mut Context,
) -> Result<bool> {
    let rows = context.transaction()?.estimate(table.storage)?.rows as f64;
    let pass = pass.filter(|pass| pass.sample.fits(table));
    let mut pass = pass.unwrap_or_else(|| Pass::new(table, rows, context));
    let has_ended = pass.advance(table, budget, context, committed_rows);
    match has_ended {
        Ok(true) => context.samples().put(table.storage, pass.finish()),
        _ => context.samples().put_pass(table.storage, pass),
    }
    has_ended
}

/// ANALYZE of these tables, or of all. It passes over those that the role may not alter.
pub(crate) fn analyze(context: &mut Context, tables: &[Arc<Relation>]) -> Result<()> {
    let (catalog, principal) = (context.catalog()?, context.principal()?);
    let mut tables = Vec::from_iter(tables.iter().flat_map(|table| leaves(&catalog, table)));
    if tables.is_empty() {
        tables.extend(catalog.relations.values().cloned());
    }
    context.transaction()?.snapshot().check_thread(None)?;
    for table in tables.iter().filter(|it| it.has_rows() && principal.may_alter(it.securable())) {
        if is_shared(table, context)
            && context.transaction()?.estimate(table.storage)?.rows as f64 > UNKNOWN_ROWS
        {
            let mut all = usize::MAX;
            advance(table, None, &mut all, context)?;
        }
    }
    context.samples().note_analysis();
    Ok(())
}

impl Planner<'_> {
    /// Works on the samples that the plan has lacked, smallest table first. Returns whether the
    /// statement should be planned again.
    pub(super) fn draw_samples(&mut self, cost: f64, earlier_reads: u64) -> Result<bool> {
        let mut lacking =
            Vec::from_iter(std::mem::take(&mut self.statistics.lacking).into_values());
        lacking.sort_by(|one, other| one.rows.total_cmp(&other.rows));
        let is_seeded = self.random.is_some();
        let spent = cost.min(ESTIMATED_ROWS_MAX).max(earlier_reads as f64)
            + self.statistics.probed_entries as f64;
        let (mut budget, mut has_new) = (spent.max(LEAST_PART) as usize, false);
        for Lacking { table, rows, is_urgent } in lacking {
            // Probes tell enough about a small table.
            let is_due = || {
                rows > SAMPLED_ROWS as f64
                    && self.context.samples().add_credit(table.storage, spent)
                        >= CREDIT_PER_ROW * rows
            };
            if is_urgent || is_seeded || is_due() {
                let pass = self.context.samples().take_pass(table.storage);
                has_new |= advance(&table, pass, &mut budget, self.context)?;
            }
        }
        Ok(has_new && (is_seeded || self.takes_samples || cost > DEAR_COST))
    }

    /// A sample for this statement alone, with the transaction's own writes.
    pub(super) fn own_sample(&mut self, table: &Relation, rows: f64) -> Result<Option<Sample>> {
        let (mut pass, mut budget) =
            (Pass::new(table, rows, self.context), ESTIMATED_ROWS_MAX as usize);
        let has_ended = rows < ESTIMATED_ROWS_MAX
            && pass.advance(table, &mut budget, self.context, own_rows)?;
        Ok(has_ended.then(|| pass.finish()))
    }
}
