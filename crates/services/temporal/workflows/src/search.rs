//! Search: finds the runs that a filter may match, in the order of lists.
//!
//! A plan (`plan`) turns the filter into cursors (`cursor`) over a secondary index (`index`,
//! `terms`). Invariant: the candidates include every match. The caller applies the filter to each,
//! so the index decides only the cost of a search, never its result.

pub(crate) mod attributes;
mod cursor;
pub(crate) mod index;
mod plan;
pub(crate) mod terms;

pub(crate) use cursor::Position;

use crate::names;
use crate::reads::visibility_filter::Filter;
use crate::records::Summary;
use bytes::Bytes;
use cursor::Cursor;
use prost::Message;
use store::{EngineError, Pair, StoreFailure, after_prefix};
use structures::Reader;

/// Skipping so many bytes of summaries costs about as much as a new scan.
const SKIPPED_BYTES_MAX: usize = 2048;

pub(crate) struct Search<'a> {
    reader: &'a Reader,
    list: Bytes,
    candidates: Cursor,
    summaries: Option<Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>>,
    /// `None` at the end.
    next: Option<Position>,
}

impl<'a> Search<'a> {
    /// `token` is empty, or from [`Search::token`].
    pub(crate) fn new(
        reader: &'a Reader,
        namespace: u32,
        filter: &Filter,
        token: &[u8],
    ) -> Result<Search<'a>, StoreFailure> {
        let list = names::all_visible(namespace);
        let next = token.strip_prefix(&list[..]).and_then(Position::at_end_of).unwrap_or_default();
        let candidates = plan::candidates(reader, namespace, filter)?;
        Ok(Search { reader, list, candidates, summaries: None, next: Some(next) })
    }

    pub(crate) fn is_done(&self) -> bool {
        self.next.is_none()
    }

    /// Where another search continues this one. It is empty at the end.
    pub(crate) fn token(&self) -> Bytes {
        self.next.map(|next| next.after(&self.list)).unwrap_or_default()
    }

    /// Does a bounded amount of work, and returns a candidate with its number if it finds one.
    pub(crate) fn step(&mut self) -> Result<Option<(u64, Summary)>, StoreFailure> {
        let Some(from) = self.next.take() else { return Ok(None) };
        let Some(bound) = self.candidates.seek(self.reader, from)? else { return Ok(None) };
        self.next = self.candidates.seek(self.reader, bound)?;
        if self.next != Some(bound) {
            return Ok(None);
        }
        self.next = None;
        let Some((name, record)) = self.summary_from(bound)? else { return Ok(None) };
        let corrupt = || self.reader.corrupt("a run in a list");
        let position = Position::at_end_of(&name).ok_or_else(corrupt)?;
        self.next = Some(position.successor());
        Ok(Some((position.run, Summary::decode(record).map_err(|_| corrupt())?)))
    }

    /// Dense candidates share one scan, so they cost little more than a search without an index.
    fn summary_from(&mut self, position: Position) -> Result<Option<Pair>, EngineError> {
        let (from, mut skipped) = (position.after(&self.list), 0);
        while let Some(summaries) = self.summaries.as_mut().filter(|_| skipped < SKIPPED_BYTES_MAX)
        {
            match summaries.next().transpose()? {
                Some((name, record)) if name < from => skipped += name.len() + record.len(),
                found => return Ok(found),
            }
        }
        self.summaries.insert(self.reader.scan(&from, &after_prefix(&self.list))).next().transpose()
    }
}
