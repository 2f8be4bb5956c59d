//! Paged rows: a list that is read at any position, in memory or in the small pages of a file.
//!
//! A read decodes one row, and costs at most one page. Not here: lists that are read in order
//! (`row_spool`), and searches by value (`sorted_rows`).

use std::borrow::Cow;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use mutants::Threshold;
use sql_transactions::spill::{BlockFile, SpillError};
use sql_types::value::datum::{Datum, Row};
use sql_types::value::row_encoding::{decode_exact_first, encode_exact};
use sql_types::work::footprint;

use crate::context::{Context, Grant};
use crate::outcome::Result;

const PAGE_BYTES: usize = 4 << 10;
/// Rows that a page has at least, so that a list of one row for each page is shorter.
const PAGE_ROWS_MIN: usize = 2;
/// Pages that stay in memory. A window reads at several places at once.
const CACHED_PAGES: usize = 12;
const LENGTH_BYTES: usize = 4;

pub(super) enum PagedRows {
    InMemory {
        rows: Vec<Row>,
        /// What they take.
        bytes: usize,
        grant: Grant,
    },
    InFile(Box<PageFile>),
}

pub(super) struct PageFile {
    file: BlockFile,
    /// How many rows lie in the file up to the end of each page.
    counts: Vec<usize>,
    /// It is not written yet.
    last: Page,
    /// The one that was read last comes first.
    cache: Mutex<Vec<Page>>,
}

/// Rows, each behind its length.
#[derive(Default)]
struct Page {
    /// The position of its first row.
    first: usize,
    bytes: Vec<u8>,
    starts: Vec<usize>,
}

impl PagedRows {
    /// Beyond a grant of up to `budget` bytes, all rows move to a file.
    pub(super) fn new(budget: usize) -> Self {
        Self::InMemory { rows: Vec::new(), bytes: 0, grant: Grant::up_to(budget) }
    }

    pub(super) fn push(&mut self, row: Row, context: &mut Context) -> Result<()> {
        context.work.reserve_for(&row, 2)?;
        let (rows, bytes, grant) = match self {
            Self::InMemory { rows, bytes, grant } => (rows, bytes, grant),
            Self::InFile(file) => return file.push(&row),
        };
        *bytes += footprint(&row);
        rows.push(row);
        if !grant.is_exceeded(*bytes, context)? {
            return Ok(());
        }
        let file = BlockFile::create(&context.temp_space()?)?;
        let mut file =
            PageFile { file, counts: Vec::new(), last: Page::default(), cache: Mutex::default() };
        context.charge(rows.len())?;
        rows.iter().try_for_each(|row| file.push(row))?;
        *self = Self::InFile(Box::new(file));
        Ok(())
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::InMemory { rows, .. } => rows.len(),
            Self::InFile(file) => file.last.rows().end,
        }
    }

    pub(super) fn get(&self, position: usize) -> Result<Cow<'_, [Datum]>> {
        self.first_values(position, usize::MAX)
    }

    /// Up to so many values from the beginning of a row.
    pub(super) fn first_values(&self, position: usize, count: usize) -> Result<Cow<'_, [Datum]>> {
        Ok(match self {
            Self::InMemory { rows, .. } => {
                let row = &rows[position];
                Cow::Borrowed(&row[..count.min(row.len())])
            }
            Self::InFile(file) => Cow::Owned(file.read(position, count)?),
        })
    }

    /// Rows in memory count as one page.
    pub(super) fn pages(&self) -> usize {
        if let Self::InFile(file) = self { file.counts.len() + 1 } else { 1 }
    }

    /// The positions of the rows of a page.
    pub(super) fn page(&self, number: usize) -> Range<usize> {
        let counts = if let Self::InFile(file) = self { &file.counts[..] } else { &[] };
        let start = number.checked_sub(1).map_or(0, |before| counts[before]);
        start..counts.get(number).copied().unwrap_or_else(|| self.len())
    }
}

impl PageFile {
    fn push(&mut self, row: &[Datum]) -> Result<()> {
        let page = &mut self.last;
        if page.starts.len() >= PAGE_ROWS_MIN
            && Threshold::SpillBlockBytes.is_reached(page.bytes.len(), PAGE_BYTES)
        {
            self.file.append(&mut page.bytes)?;
            page.first = page.rows().end;
            page.starts.clear();
            self.counts.push(page.first);
        }
        let start = page.bytes.len() + LENGTH_BYTES;
        page.bytes.resize(start, 0);
        encode_exact(row, &mut page.bytes);
        let length = u32::try_from(page.bytes.len() - start)
            .map_err(|_| SpillError::Failed("a row is too long for a temporary file".to_owned()))?;
        page.bytes[start - LENGTH_BYTES..start].copy_from_slice(&length.to_be_bytes());
        page.starts.push(start);
        Ok(())
    }

    fn read(&self, position: usize, count: usize) -> Result<Row> {
        if position >= self.last.first {
            return self.last.row(position, count);
        }
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        match cache.iter().position(|page| page.rows().contains(&position)) {
            Some(place) => cache[..=place].rotate_right(1),
            None => {
                let number = self.counts.partition_point(|count| *count <= position);
                let first = number.checked_sub(1).map_or(0, |before| self.counts[before]);
                let page = Page::parsed(first..self.counts[number], self.file.read(number)?.into());
                cache.truncate(CACHED_PAGES - 1);
                cache.insert(0, page.ok_or_else(SpillError::damaged)?);
            }
        }
        cache[0].row(position, count)
    }
}

impl Page {
    fn parsed(rows: Range<usize>, bytes: Vec<u8>) -> Option<Self> {
        let (mut starts, mut end) = (Vec::with_capacity(rows.len()), 0);
        for _ in 0..rows.len() {
            let length = u32::from_be_bytes(*bytes.get(end..)?.first_chunk()?);
            starts.push(end + LENGTH_BYTES);
            end += LENGTH_BYTES + length as usize;
        }
        Some(Self { first: rows.start, bytes, starts })
    }

    fn rows(&self) -> Range<usize> {
        self.first..self.first + self.starts.len()
    }

    fn row(&self, position: usize, count: usize) -> Result<Row> {
        Ok(decode_exact_first(&self.bytes[self.starts[position - self.first]..], count)?)
    }
}

/// The first position of a range for which `is_before` is false. It is false for all later ones.
pub(super) fn bisect(
    Range { mut start, mut end }: Range<usize>,
    mut is_before: impl FnMut(usize) -> Result<bool>,
) -> Result<usize> {
    while start < end {
        let middle = start.midpoint(end);
        match is_before(middle)? {
            true => start = middle + 1,
            false => end = middle,
        }
    }
    Ok(start)
}

/// As [`bisect`] of `0..length`, with steps that double from `near` on. So it reads few pages if
/// the result is near.
pub(super) fn gallop(
    length: usize,
    near: usize,
    mut is_before: impl FnMut(usize) -> Result<bool>,
) -> Result<usize> {
    let (mut start, mut end, mut step) = (near.min(length), near.min(length), 1);
    while end < length && is_before(end)? {
        (start, end, step) = (end + 1, length.min(end + step), 2 * step);
    }
    if step == 1 {
        while start > 0 && !is_before(start - 1)? {
            (end, start, step) = (start - 1, start.saturating_sub(step), 2 * step);
        }
    }
    bisect(start..end, is_before)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn galloping_finds_every_border_from_every_start() {
        for length in 0..20 {
            for border in 0..=length {
                for near in 0..22 {
                    let is_before = |place| {
                        assert!(place < length);
                        Ok(place < border)
                    };
                    assert_eq!(gallop(length, near, is_before).unwrap(), border);
                }
            }
        }
    }
}
