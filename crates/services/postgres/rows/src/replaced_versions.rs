//! Replaced Versions: a scan of an old snapshot reads them in one pass, beside the newest ones.
//!
//! Both spaces have their rows in the same order, so the version of the next changed row is mostly
//! a few records ahead. Where many lie in between, as those of a hot row do, the pass seeks.
//!
//! Invariant: the answers are those of [`Reader::seen_before`].

use crate::commit::Timestamp;
use crate::key_layout::{self, PAST};
use crate::limits::PASSED_VERSIONS_MAX;
use crate::reader::{Direction, ReadError, Reader};
use crate::span::Span;
use crate::version::Version;
use bytes::Bytes;
use mutants::Threshold;
use std::iter::Peekable;
use std::ops::Bound;
use store::{EngineError, Pair, StoreFailure, as_slices};

type Pairs<'a> = Peekable<Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>>;

pub(crate) struct ReplacedVersions<'a> {
    reader: &'a Reader,
    span: &'a Span,
    direction: Direction,
    at: Timestamp,
    /// Most scans meet at most one changed row, which is not worth a pass.
    is_first: bool,
    pairs: Option<Pairs<'a>>,
}

impl<'a> ReplacedVersions<'a> {
    pub(crate) fn new(
        reader: &'a Reader,
        span: &'a Span,
        direction: Direction,
        at: Timestamp,
    ) -> ReplacedVersions<'a> {
        ReplacedVersions { reader, span, direction, at, is_first: true, pairs: None }
    }

    /// The value of a row whose newest version is too late. Rows come in the scan's order.
    pub(crate) fn value(
        &mut self,
        key: &[u8],
        newest: &Version<&[u8]>,
    ) -> Result<Option<Bytes>, StoreFailure> {
        if newest.replaced_another && !std::mem::take(&mut self.is_first) {
            let first = key_layout::past(self.reader.view.layout(), key, self.at);
            let mut pairs = self.pairs.take().unwrap_or_else(|| self.open(key, &first));
            if let Some(record) = self.pass(&mut pairs, &first)? {
                self.pairs = Some(pairs);
                let version = record.map(|record| self.reader.version(record)).transpose()?;
                return Ok(version.and_then(|version| version.value));
            }
        }
        self.reader.seen_before(key, newest, self.at)
    }

    fn open(&self, key: &[u8], first: &Bytes) -> Pairs<'a> {
        let (layout, state) = (self.reader.view.layout(), self.reader.view.snapshot());
        let (start, end) = key_layout::in_space(layout, PAST, self.span);
        let pairs = match self.direction {
            Direction::Ascending => {
                let bounds = (Bound::Included(first.clone()), end);
                let (from, to) = as_slices(&bounds);
                state.scan(from, to)
            }
            Direction::Descending => {
                let bounds = (start, key_layout::past_until(layout, key, self.at).1);
                let (from, to) = as_slices(&bounds);
                state.scan_back(from, to)
            }
        };
        pairs.peekable()
    }

    /// The row's record with the smallest key from `first` on, if it has one. `None`: too many
    /// records lie on the way.
    fn pass(
        &self,
        pairs: &mut Pairs<'a>,
        first: &[u8],
    ) -> Result<Option<Option<Bytes>>, EngineError> {
        let row = &first[..first.len() - size_of::<Timestamp>()];
        let mut found = None;
        for _ in 0..Threshold::DeletedRunRows.of(PASSED_VERSIONS_MAX) {
            let pair = pairs.next_if(|pair| match (pair, self.direction) {
                (Ok((key, _)), Direction::Ascending) => key[..] < *first || key.starts_with(row),
                (Ok((key, _)), Direction::Descending) => key[..] >= *first,
                (Err(_), _) => true,
            });
            let Some((key, record)) = pair.transpose()? else { return Ok(Some(found)) };
            if key[..] >= *first && key.starts_with(row) {
                found = Some(record);
                if self.direction == Direction::Ascending {
                    return Ok(Some(found));
                }
            }
        }
        Ok(None)
    }
}

impl Reader {
    /// The commit that has written the value which a row has at a timestamp. `None`: it has none.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub fn written_at(&self, key: &[u8], at: Timestamp) -> Result<Option<Timestamp>, ReadError> {
        if self.get(key, at)?.is_none() {
            return Ok(None);
        }
        Ok(match self.newest_at(key, at)? {
            Some(newest) if newest.at <= at => Some(newest.at),
            _ => self.replaced_version(key, at)?.map(|version| version.at),
        })
    }
}
