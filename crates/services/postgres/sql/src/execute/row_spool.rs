//! Row spool: a list of rows whose beginning is in memory, and the rest in a temporary file.
//!
//! Invariant: a row is read as it was added.

use std::borrow::Borrow;
use std::sync::Arc;

use mutants::Threshold;
use sql_transactions::spill::{Records, Spool};
use sql_types::value::datum::{Datum, Row};
use sql_types::value::row_encoding::{decode_exact, encode_exact};
use sql_types::work::footprint;

use super::{Cursor, RowQueue};
use crate::context::{Context, Grant};
use crate::outcome::Result;

/// What a spool keeps in memory unless `work_mem` applies.
const SPOOLED_BYTES: usize = 4 << 20;

pub(crate) struct RowSpool {
    first: Vec<Row>,
    /// What the rows take that were pushed to `first`.
    bytes: usize,
    grant: Grant,
    threshold: Threshold,
    rest: Option<Spool>,
}

impl Default for RowSpool {
    fn default() -> Self {
        Self::new(Threshold::SpooledBytes, SPOOLED_BYTES)
    }
}

impl RowSpool {
    /// Keeps up to `work_mem` in memory.
    pub(crate) fn for_query(context: &Context) -> Self {
        Self::new(Threshold::WorkMemory, context.work_memory())
    }

    fn new(threshold: Threshold, bytes: usize) -> Self {
        let grant = Grant::up_to(threshold.of(bytes));
        Self { first: Vec::new(), bytes: 0, grant, threshold, rest: None }
    }

    /// After an error, the row is not added. A row beyond the first few may fail with
    /// `Need::Thread`.
    pub(crate) fn push(&mut self, row: Row, context: &mut Context) -> Result<()> {
        let rest = match &mut self.rest {
            Some(rest) => rest,
            none => {
                let bytes = self.bytes + footprint(&row);
                if !self.threshold.crossed_if(!self.grant.covers(bytes, context)?) {
                    self.bytes = bytes;
                    self.first.push(row);
                    return Ok(());
                }
                none.insert(Spool::new(context.temp_space()?))
            }
        };
        context.work.reserve_for(&row, 2)?;
        Ok(rest.push(|out| encode_exact(&row, out))?)
    }

    /// Adds the rows that the cursor has left.
    pub(crate) fn fill(mut self, cursor: &mut dyn Cursor, context: &mut Context) -> Result<Self> {
        while let Some(row) = cursor.next(context)? {
            context.charge(1)?;
            self.push(row, context)?;
        }
        Ok(self)
    }

    pub(crate) fn len(&self) -> usize {
        self.first.len() + self.rest.as_ref().map_or(0, Spool::len)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All rows, unless some are in the file.
    pub(crate) fn in_memory(&self) -> Option<&[Row]> {
        self.rest.is_none().then_some(&self.first)
    }

    /// Copies of the rows from `position` on.
    pub(crate) fn rows_from(&self, position: usize) -> SpooledRows<&Self> {
        SpooledRows::new(self, position)
    }

    /// What its rows take in memory.
    pub(crate) fn memory(&self) -> usize {
        self.first.iter().map(|row| footprint(row)).sum()
    }

    /// Moves the rows out.
    pub(crate) fn into_rows(self) -> RowQueue {
        self.into()
    }

    /// Removes the rows that are in memory.
    pub(crate) fn take_first(&mut self) -> Vec<Row> {
        std::mem::take(&mut self.first)
    }
}

impl std::fmt::Debug for RowSpool {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{} rows", self.len())
    }
}

/// Rows that are in memory already stay there.
impl From<Vec<Row>> for RowSpool {
    fn from(first: Vec<Row>) -> Self {
        Self { first, ..Self::default() }
    }
}

fn decoded(record: &[u8]) -> Result<Vec<Datum>> {
    Ok(decode_exact(&mut &*record)?)
}

/// Reads a spool in order. `S` shares or borrows it.
pub(crate) struct SpooledRows<S> {
    spool: S,
    position: usize,
    rest: Option<Records<Rest<S>>>,
}

/// The file of a spool that has one.
struct Rest<S>(S);

impl<S: Borrow<RowSpool>> Borrow<Spool> for Rest<S> {
    fn borrow(&self) -> &Spool {
        self.0.borrow().rest.as_ref().expect("rows beyond those in memory are in the file")
    }
}

impl<S: Borrow<RowSpool> + Clone> SpooledRows<S> {
    pub(crate) fn new(spool: S, position: usize) -> Self {
        Self { spool, position, rest: None }
    }
}

impl<S: Borrow<RowSpool> + Clone> Iterator for SpooledRows<S> {
    type Item = Result<Row>;

    fn next(&mut self) -> Option<Result<Row>> {
        let (spool, position) = (self.spool.borrow(), self.position);
        if position >= spool.len() {
            return None;
        }
        self.position += 1;
        if let Some(row) = spool.first.get(position) {
            return Some(Ok(row.clone()));
        }
        let open = || Records::new(Rest(self.spool.clone()), position - spool.first.len());
        Some(
            self.rest
                .get_or_insert_with(open)
                .next()?
                .map_or_else(|error| Err(error.into()), |record| decoded(&record)),
        )
    }
}

impl Cursor for SpooledRows<Arc<RowSpool>> {
    fn next(&mut self, _: &mut Context) -> Result<Option<Row>> {
        Iterator::next(self).transpose()
    }
}
