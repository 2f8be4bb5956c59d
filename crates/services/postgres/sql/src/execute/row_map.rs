//! Row map: all rows of an input, found by their keys. Beyond its grant, it sorts them in a file.
//!
//! Invariant: rows with equal keys are found in the input's order. Not here: when a map is built
//! (`lookup`).

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use sql_types::value::datum::{Datum, Row};
use sql_types::work::footprint;

use super::evaluate::with_values;
use super::sorted_rows::SortedRows;
use super::sorter::{Keep, RowOrder, Sorted, Sorter};
use super::{Cursor, evaluate_all, open};
use crate::context::{Context, Grant};
use crate::outcome::Result;
use crate::plan::{Expr, Node};

pub(super) enum RowMap {
    InMemory(Chains),
    /// Each row has its key and its number in the input in front of it.
    InFile {
        rows: SortedRows,
        key_width: usize,
    },
}

/// Rows with equal keys form a chain.
#[derive(Default)]
pub(super) struct Chains {
    rows: Vec<SparseRow>,
    next: Vec<Option<usize>>,
    /// The first and the last row of each chain.
    ends: BTreeMap<Key, (usize, usize)>,
}

/// A row without its NULLs. Most columns of a wide table are not in use, and so NULL.
struct SparseRow {
    values: Box<[(usize, Datum)]>,
    width: usize,
}

/// A single value lies in the tree's node, so a search follows no pointer to it.
enum Key {
    One(Datum),
    Several(Box<[Datum]>),
}

/// What a search can do without the map.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Alternative {
    None,
    /// It is better than a map in a file.
    CheapIndex,
}

impl RowMap {
    /// `None` if the rows exceed their grant and there is a cheap index.
    pub(super) fn of(
        input: &Arc<Node>,
        keys: &[Expr],
        alternative: Alternative,
        context: &mut Context,
    ) -> Result<Option<Self>> {
        let (mut chains, mut bytes) = (Chains::default(), 0);
        let mut grant = Grant::up_to(context.work_memory());
        let mut input = open(input, context)?;
        let mut row = Row::new();
        while input.next_into(&mut row, context)? {
            context.charge(1)?;
            let key = with_values(keys, &row, context, |key, _| Ok(Key::of(key)))?;
            bytes += SparseRow::footprint(&row) + footprint(key.values());
            chains.push(key, SparseRow::take(&mut row));
            if grant.is_exceeded(bytes, context)? {
                return match alternative {
                    Alternative::CheapIndex => Ok(None),
                    Alternative::None => Self::spilled(chains, input, keys, context).map(Some),
                };
            }
        }
        Ok(Some(Self::InMemory(chains)))
    }

    fn spilled(
        chains: Chains,
        mut rest: Box<dyn Cursor>,
        keys: &[Expr],
        context: &mut Context,
    ) -> Result<Self> {
        let key_width = keys.len();
        let order = RowOrder::ascending(0..key_width);
        let mut sorter = Sorter::new(order, Keep::All, context.work_memory());
        let mut push = |key: &[Datum], number: usize, row: Row, context: &mut Context| {
            context.charge(1)?;
            sorter.push([key, &[Datum::Int(number as i64)], &row].concat(), context)
        };
        let Chains { rows, next, ends } = chains;
        let (mut number, mut rows) = (rows.len(), Vec::from_iter(rows.into_iter().map(Some)));
        for (key, (first, _)) in ends {
            for place in std::iter::successors(Some(first), |place| next[*place]) {
                let row = rows[place].take().map(|row| row.to_row());
                push(key.values(), place, row.unwrap_or_default(), context)?;
            }
        }
        // Rows with NULL in their key are in no chain.
        let nulls = vec![Datum::Null; key_width];
        for (place, row) in rows.into_iter().enumerate() {
            row.map_or(Ok(()), |row| push(&nulls, place, row.to_row(), context))?;
        }
        while let Some(row) = rest.next(context)? {
            push(&evaluate_all(keys, &row, context)?, number, row, context)?;
            number += 1;
        }
        Ok(Self::InFile { rows: SortedRows::of(sorter, key_width, context)?, key_width })
    }

    /// The place of the first row with a key, which has no NULL.
    pub(super) fn first(&self, key: &[Datum]) -> Result<Option<usize>> {
        match self {
            Self::InMemory(chains) => Ok(chains.ends.get(key).map(|(first, _)| *first)),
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
    fn push(&mut self, key: Key, row: SparseRow) {
        let place = self.rows.len();
        if !key.values().iter().any(Datum::is_null) {
            let (_, last) = self.ends.entry(key).or_insert((place, place));
            if let Some(next) = self.next.get_mut(std::mem::replace(last, place)) {
                *next = Some(place);
            }
        }
        self.rows.push(row);
        self.next.push(None);
    }
}

impl SparseRow {
    /// Leaves NULLs behind.
    fn take(row: &mut [Datum]) -> Self {
        let mut values = Vec::with_capacity(row.iter().filter(|value| !value.is_null()).count());
        let known = row.iter_mut().enumerate().filter(|(_, value)| !value.is_null());
        values.extend(known.map(|(column, value)| (column, std::mem::take(value))));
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

impl Key {
    fn of(values: &[Datum]) -> Self {
        match values {
            [one] => Self::One(one.clone()),
            several => Self::Several(several.into()),
        }
    }

    fn values(&self) -> &[Datum] {
        match self {
            Self::One(one) => std::slice::from_ref(one),
            Self::Several(several) => several,
        }
    }
}

impl Borrow<[Datum]> for Key {
    fn borrow(&self) -> &[Datum] {
        self.values()
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        self.values().cmp(other.values())
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Key {}
