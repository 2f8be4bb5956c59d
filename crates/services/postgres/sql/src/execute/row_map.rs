//! Row map: the rows of an input in a hash table, found by their keys. Beyond its grant, it sorts
//! them in a file, unless a join partitions them.
//!
//! Invariant: rows with equal keys are found in the input's order. Not here: when a map is built
//! (`lookup`).

use sql_types::value::datum::{Datum, Row};
use sql_types::work::footprint;

use super::Cursor;
use super::evaluate::with_values;
use super::key_table::KeyTable;
use super::sorted_rows::SortedRows;
use super::sorter::{Keep, RowOrder, Sorted, Sorter};
use crate::context::{Context, Grant};
use crate::outcome::Result;
use crate::plan::{Expr, Matching};

pub(super) enum RowMap {
    InMemory(Chains),
    /// Each row has its key and its number in the input in front of it.
    InFile {
        rows: SortedRows,
        key_width: usize,
    },
}

/// Rows with equal keys form a chain.
pub(super) struct Chains {
    keys: KeyTable,
    /// The first and the last row of each key. A key that is wanted may have none.
    ends: Vec<Option<(u32, u32)>>,
    rows: Vec<SparseRow>,
    next: Vec<Option<usize>>,
    /// What the rows take.
    row_bytes: usize,
}

/// A row without its NULLs. Most columns of a wide table are not in use, and so NULL.
struct SparseRow {
    values: Box<[(usize, Datum)]>,
    width: usize,
}

/// What a map keeps of its input.
#[derive(Clone, Copy)]
pub(super) struct Contents<'a> {
    /// Over the input's row.
    pub(super) keys: &'a [Expr],
    pub(super) matching: Matching,
    /// No other keys will be searched for, so their rows are dropped.
    pub(super) wanted: Option<&'a KeyTable>,
    /// What it keeps in memory at most: [`Context::work_memory`], or a part of it.
    pub(super) bytes: usize,
}

/// The rows of an input, as far as they fit into a grant.
pub(super) struct Filled<'a> {
    contents: Contents<'a>,
    chains: Chains,
    /// `None` if all have fitted.
    rest: Option<Box<dyn Cursor>>,
}

impl Contents<'_> {
    fn wants(&self, key: &[Datum]) -> bool {
        self.wanted.is_none_or(|wanted| wanted.find(key).is_some())
    }

    /// Lends the key and the kept values of a row, unless the row is dropped.
    fn with_key(
        &self,
        row: &[Datum],
        context: &mut Context,
        inside: impl FnOnce(&[Datum], &[Datum], &mut Context) -> Result<()>,
    ) -> Result<()> {
        context.charge(1)?;
        with_values(self.keys, row, context, |key, context| match self.matching {
            _ if !self.wants(key) => Ok(()),
            Matching::Rows => inside(key, row, context),
            Matching::Existence => inside(key, &[], context),
        })
    }
}

impl<'a> Filled<'a> {
    pub(super) fn of(
        mut input: Box<dyn Cursor>,
        contents: Contents<'a>,
        context: &mut Context,
    ) -> Result<Self> {
        let (mut chains, mut grant) = (Chains::new(context), Grant::up_to(contents.bytes));
        // With the wanted keys as its own, one search serves each row.
        if let Some(wanted) = contents.wanted {
            (chains.keys, chains.ends) = (wanted.clone(), vec![None; wanted.len()]);
        }
        let (mut row, unfiltered) = (Row::new(), Contents { wanted: None, ..contents });
        while input.next_into(&mut row, context)? {
            unfiltered.with_key(&row, context, |key, row, _| {
                match contents.wanted.map(|_| chains.keys.find(key)) {
                    None => chains.push(key, row, contents.matching),
                    Some(None) => {}
                    Some(number) => {
                        chains.link(number.filter(|_| !has_null(key)), row, contents.matching)
                    }
                }
                Ok(())
            })?;
            if grant.is_exceeded(chains.bytes(), context)? {
                return Ok(Self { contents, chains, rest: Some(input) });
            }
        }
        Ok(Self { contents, chains, rest: None })
    }

    pub(super) fn is_complete(&self) -> bool {
        self.rest.is_none()
    }

    pub(super) fn matching(&self) -> Matching {
        self.contents.matching
    }

    /// The mean length of the chains so far.
    pub(super) fn rows_per_key(&self) -> usize {
        let linked = self.chains.next.iter().flatten().count();
        1 + linked / self.chains.ends.iter().flatten().count().max(1)
    }

    pub(super) fn into_map(self, context: &mut Context) -> Result<RowMap> {
        if self.is_complete() {
            return Ok(RowMap::InMemory(self.chains));
        }
        let key_width = self.contents.keys.len();
        let keep = match self.contents.matching {
            Matching::Rows => Keep::All,
            Matching::Existence => Keep::Unique,
        };
        let mut sorter = Sorter::new(RowOrder::ascending(0..key_width), keep, self.contents.bytes);
        self.drain(context, |key, number, row, context| {
            sorter.push([key, &[Datum::Int(number as i64)], row].concat(), context)
        })?;
        Ok(RowMap::InFile { rows: SortedRows::of(sorter, key_width, context)?, key_width })
    }

    /// Gives each row with its key and its number in the input. Those of one key are in order.
    pub(super) fn drain(
        self,
        context: &mut Context,
        mut take: impl FnMut(&[Datum], usize, &[Datum], &mut Context) -> Result<()>,
    ) -> Result<()> {
        let Chains { keys, ends, rows, next, .. } = self.chains;
        let (mut number, mut rows) = (rows.len(), Vec::from_iter(rows.into_iter().map(Some)));
        context.charge(rows.len())?;
        for (key, ends) in ends.into_iter().enumerate() {
            let first = ends.map(|(first, _)| first as usize);
            for place in std::iter::successors(first, |place| next[*place]) {
                let row = rows[place].take().map(|row| row.to_row());
                take(keys.key(key), place, &row.unwrap_or_default(), context)?;
            }
        }
        drop((keys, next));
        // Rows with NULL in their key are in no chain.
        let nulls = vec![Datum::Null; self.contents.keys.len()];
        for (place, row) in rows.into_iter().enumerate() {
            row.map_or(Ok(()), |row| take(&nulls, place, &row.to_row(), context))?;
        }
        let Some(mut rest) = self.rest else { return Ok(()) };
        let mut row = Row::new();
        while rest.next_into(&mut row, context)? {
            self.contents.with_key(&row, context, |key, row, it| take(key, number, row, it))?;
            number += 1;
        }
        Ok(())
    }
}

impl RowMap {
    /// The place of the first row with a key, which has no NULL.
    pub(super) fn first(&self, key: &[Datum]) -> Result<Option<usize>> {
        match self {
            Self::InMemory(chains) => {
                Ok(chains.keys.find(key).and_then(|key| Some(chains.ends[key]?.0 as usize)))
            }
            Self::InFile { rows, .. } => rows.find(key),
        }
    }

    /// Appends the row at a place, and returns the place of the next one with its key.
    pub(super) fn append(&self, place: usize, row: &mut Row) -> Result<Option<usize>> {
        match self {
            Self::InMemory(chains) => {
                chains.rows[place].append_to(row);
                Ok(chains.next[place])
            }
            Self::InFile { rows, key_width } => {
                let stored = rows.rows.get(place)?;
                row.extend_from_slice(&stored[key_width + 1..]);
                Ok(rows.has_key(place + 1, &stored[..*key_width])?.then_some(place + 1))
            }
        }
    }

    /// The rows at some places in the input's order, each behind its number there.
    pub(super) fn numbered(
        &self,
        is_wanted: impl Fn(usize) -> bool,
        context: &mut Context,
    ) -> Result<Sorted> {
        let mut sorter = Sorter::new(RowOrder::ascending(0..1), Keep::All, context.work_memory());
        let length = match self {
            Self::InMemory(chains) => chains.rows.len(),
            Self::InFile { rows, .. } => rows.rows.len(),
        };
        for place in (0..length).filter(|place| is_wanted(*place)) {
            context.charge(1)?;
            let row = match self {
                Self::InMemory(chains) => {
                    let mut row = vec![Datum::Int(place as i64)];
                    chains.rows[place].append_to(&mut row);
                    row
                }
                Self::InFile { rows, key_width } => rows.rows.get(place)?[*key_width..].to_vec(),
            };
            sorter.push(row, context)?;
        }
        sorter.finish(context)
    }
}

impl Chains {
    pub(super) fn new(context: &Context) -> Self {
        let (ends, rows, next) = Default::default();
        Self { keys: KeyTable::new(context), ends, rows, next, row_bytes: 0 }
    }

    pub(super) fn bytes(&self) -> usize {
        self.keys.bytes() + self.row_bytes
    }

    /// If only its existence counts, a key gets one row.
    pub(super) fn push(&mut self, key: &[Datum], row: &[Datum], matching: Matching) {
        let number = (!has_null(key)).then(|| self.keys.insert(key));
        self.ends.resize(self.keys.len(), None);
        self.link(number, row, matching);
    }

    /// Adds a row to the chain of the key with this number, or to no chain.
    fn link(&mut self, key: Option<usize>, row: &[Datum], matching: Matching) {
        let place = self.rows.len();
        let short = u32::try_from(place).expect("a grant holds fewer rows");
        match key.map(|key| &mut self.ends[key]) {
            Some(ends @ None) => *ends = Some((short, short)),
            _ if matching == Matching::Existence => return,
            Some(Some((_, last))) => {
                self.next[std::mem::replace(last, short) as usize] = Some(place)
            }
            None => {}
        }
        self.row_bytes += SparseRow::footprint(row);
        self.rows.push(SparseRow::of(row));
        self.next.push(None);
    }
}

fn has_null(key: &[Datum]) -> bool {
    key.iter().any(Datum::is_null)
}

impl SparseRow {
    fn of(row: &[Datum]) -> Self {
        let mut values = Vec::with_capacity(row.iter().filter(|value| !value.is_null()).count());
        let known = row.iter().enumerate().filter(|(_, value)| !value.is_null());
        values.extend(known.map(|(column, value)| (column, value.clone())));
        Self { values: values.into(), width: row.len() }
    }

    /// What a row takes in this form.
    fn footprint(row: &[Datum]) -> usize {
        let values = row.iter().filter(|value| !value.is_null()).count();
        footprint(row) - size_of_val(row) + values * size_of::<(usize, Datum)>()
    }

    fn append_to(&self, row: &mut Row) {
        let start = row.len();
        row.resize_with(start + self.width, Datum::default);
        self.values.iter().for_each(|(column, value)| row[start + column] = value.clone());
    }

    fn to_row(&self) -> Row {
        let mut row = Row::new();
        self.append_to(&mut row);
        row
    }
}
