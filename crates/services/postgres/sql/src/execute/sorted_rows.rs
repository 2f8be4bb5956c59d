//! Sorted rows: a list that is searched by the first values of its rows, and a set made of those.
//!
//! A list in a file has the last key of each page in another such list. That makes a static B-tree,
//! and a search usually reads one page. Keys compare as values, so no type needs a hash.

use std::collections::BTreeSet;

use sql_types::value::datum::{Datum, Row};
use sql_types::work::footprint;

use super::Cursor;
use super::paged_rows::{PagedRows, bisect};
use super::sorter::Sorter;
use crate::context::{Context, Grant};
use crate::outcome::Result;

pub(super) struct SortedRows {
    pub(super) rows: PagedRows,
    /// `None` if there is one page.
    last_keys: Option<Box<SortedRows>>,
}

impl SortedRows {
    /// The sorter's order is that of the first `width` columns, ascending.
    pub(super) fn of(sorter: Sorter, width: usize, context: &mut Context) -> Result<Self> {
        let mut sorted = sorter.finish(context)?;
        let mut rows = PagedRows::new(context.work_memory());
        while let Some(row) = sorted.next(context)? {
            rows.push(row, context)?;
        }
        drop(sorted);
        Self::over(rows, width, context)
    }

    fn over(rows: PagedRows, width: usize, context: &mut Context) -> Result<Self> {
        if rows.pages() == 1 {
            return Ok(Self { rows, last_keys: None });
        }
        let mut keys = PagedRows::new(context.work_memory());
        for page in 0..rows.pages() {
            context.charge(1)?;
            keys.push(rows.first_values(rows.page(page).end - 1, width)?.into_owned(), context)?;
        }
        Ok(Self { rows, last_keys: Some(Box::new(Self::over(keys, width, context)?)) })
    }

    /// The position of the first row with this key.
    pub(super) fn find(&self, key: &[Datum]) -> Result<Option<usize>> {
        let position = self.first_from(key)?;
        Ok(self.has_key(position, key)?.then_some(position))
    }

    /// False behind the last row.
    pub(super) fn has_key(&self, position: usize, key: &[Datum]) -> Result<bool> {
        Ok(position < self.rows.len() && *self.rows.first_values(position, key.len())? == *key)
    }

    /// The position of the first row whose key is not less.
    fn first_from(&self, key: &[Datum]) -> Result<usize> {
        let page = self.last_keys.as_ref().map_or(Ok(0), |keys| keys.first_from(key))?;
        if page == self.rows.pages() {
            return Ok(self.rows.len());
        }
        bisect(self.rows.page(page), |place| Ok(*self.rows.first_values(place, key.len())? < *key))
    }
}

/// A set of rows of one width that answers each insertion at once. Beyond its grant it is a
/// log-structured merge tree, in which an insertion searches each run.
#[derive(Default)]
pub(super) struct RowSet {
    recent: BTreeSet<Row>,
    /// What `recent` takes.
    bytes: usize,
    /// `None` while `recent` is empty.
    grant: Option<Grant>,
    /// Each has at least twice the rows of the next one.
    runs: Vec<SortedRows>,
}

impl RowSet {
    /// Returns whether the row is new.
    pub(super) fn insert(&mut self, row: Row, context: &mut Context) -> Result<bool> {
        for run in &self.runs {
            if run.find(&row)?.is_some() {
                return Ok(false);
            }
        }
        let (width, bytes) = (row.len(), footprint(&row));
        if !self.recent.insert(row) {
            return Ok(false);
        }
        self.bytes += bytes;
        let grant = self.grant.get_or_insert_with(|| Grant::up_to(context.work_memory()));
        if grant.is_exceeded(self.bytes, context)? {
            self.write_run(width, context)?;
        }
        Ok(true)
    }

    fn write_run(&mut self, width: usize, context: &mut Context) -> Result<()> {
        let mut rows = PagedRows::new(0);
        context.charge(self.recent.len())?;
        std::mem::take(&mut self.recent).into_iter().try_for_each(|row| rows.push(row, context))?;
        (self.bytes, self.grant) = (0, None);
        while let Some(older) = self.runs.pop_if(|older| older.rows.len() < 2 * rows.len()) {
            rows = merged([&older.rows, &rows], context)?;
        }
        self.runs.push(SortedRows::over(rows, width, context)?);
        Ok(())
    }
}

fn merged(lists: [&PagedRows; 2], context: &mut Context) -> Result<PagedRows> {
    let mut rests = lists.map(|list| (0..list.len()).map(|place| list.get(place)));
    let mut heads = [rests[0].next().transpose()?, rests[1].next().transpose()?];
    let mut all = PagedRows::new(0);
    loop {
        let side = match &heads {
            [Some(one), Some(other)] => usize::from(other < one),
            [one, _] => usize::from(one.is_none()),
        };
        let next = rests[side].next().transpose()?;
        let Some(row) = std::mem::replace(&mut heads[side], next) else { return Ok(all) };
        context.charge(1)?;
        all.push(row.into_owned(), context)?;
    }
}
