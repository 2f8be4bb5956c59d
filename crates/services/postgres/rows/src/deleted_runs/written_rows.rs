//! Written rows: what a scan reads from the lists of changes, to renew runs for its timestamp.
//!
//! Invariant: every call has the same reader and timestamp.

use super::Run;
use crate::commit::Timestamp;
use crate::garbage::collection::{read_changes, read_publication};
use crate::key_layout;
use crate::reader::Reader;
use crate::span::Span;
use bytes::Bytes;
use std::collections::BTreeMap;
use store::{StoreFailure, as_slices};

/// Reading so many changes of a list costs as much as passing one deleted row.
const CHANGES_PER_ROW: usize = 4;

#[derive(Default)]
pub(super) struct WrittenRows(Option<Changes>);

/// The rows that were written after a timestamp and up to that of the scan.
struct Changes {
    after: Timestamp,
    /// Each with its last change.
    rows: BTreeMap<Bytes, Timestamp>,
    /// Storages whose rows no list names.
    published: Vec<Span>,
}

impl WrittenRows {
    /// The keys in a run's span that were written after it and up to `at`, in ascending order.
    /// `None` if the lists may be gone, lack some, or cost more than passing its rows.
    pub(super) fn within<'a>(
        &'a mut self,
        reader: &Reader,
        run: &Run,
        at: Timestamp,
    ) -> Result<Option<impl Iterator<Item = &'a Bytes> + use<'a>>, StoreFailure> {
        let (span, until) = (&run.span, run.until);
        if self.0.as_ref().is_none_or(|changes| changes.after > until) {
            self.0 = changes_between(reader, until, at, run.rows())?;
        }
        let has_all = |changes: &&Changes| !changes.published.iter().any(|one| one.meets(span));
        Ok(self.0.as_ref().filter(has_all).map(|changes| {
            let written = changes.rows.range::<Bytes, _>(&span.start..&span.end);
            written.filter(move |(_, at)| **at > until).map(|(key, _)| key)
        }))
    }
}

fn changes_between(
    reader: &Reader,
    after: Timestamp,
    until: Timestamp,
    mut budget: usize,
) -> Result<Option<Changes>, StoreFailure> {
    if after < reader.horizon() {
        return Ok(None);
    }
    let (view, mut rows, mut published) = (&reader.view, BTreeMap::new(), Vec::new());
    let (first, _) = key_layout::changes_after(view.layout(), after);
    let bounds = (first, key_layout::changes_at(view.layout(), until).1);
    let (from, to) = as_slices(&bounds);
    for pair in view.snapshot().scan(from, to) {
        let (key, record) = pair?;
        published.extend(read_publication(&record));
        let list = read_changes(&key, record);
        let (at, list) = list.map_err(|_| view.corrupt("a list of changes"))?;
        let Some(left) = budget.checked_sub(1 + list.len() / CHANGES_PER_ROW) else {
            return Ok(None);
        };
        budget = left;
        rows.extend(list.into_iter().map(|change| (change.key, at)));
    }
    Ok(Some(Changes { after, rows, published }))
}
