//! Gaps: ranges in which a snapshot has no rows, so that a load need not look for each of its keys.
//!
//! After a key was absent, one seek finds the next row of its storage. If keys interleave with the
//! rows, seeks save nothing, and become rarer. Invariant: gaps belong to one snapshot.

use std::collections::BTreeMap;

use bytes::Bytes;
use sql_rows::Span;
use sql_rows::limits::STORAGE_BYTES;

use crate::{Direction, RowSnapshot, Unready};

/// Absent keys before the first seek. Short statements make none.
const FIRST_MISSES: u32 = 16;
/// Most absent keys between two seeks in one storage.
const BACKOFF_MAX: u32 = 4096;

#[derive(Default)]
pub(super) struct Gaps {
    misses: u32,
    storages: BTreeMap<[u8; STORAGE_BYTES], Gap>,
}

#[derive(Default)]
struct Gap {
    span: Option<Span>,
    is_used: bool,
    misses: u32,
    /// Absent keys outside the span after which the next seek is made.
    backoff: u32,
}

impl Gaps {
    /// Whether the snapshot is known to have no such row.
    pub(super) fn contains(&self, key: &Bytes) -> bool {
        let gap = key.first_chunk().and_then(|storage| self.storages.get(storage));
        gap.and_then(|gap| gap.span.as_ref()).is_some_and(|span| span.contains(key))
    }

    /// As [`RowSnapshot::get`].
    pub(super) fn get(
        &mut self,
        snapshot: &dyn RowSnapshot,
        key: &Bytes,
    ) -> Result<Option<Bytes>, Unready> {
        let Some(storage) = key.first_chunk().filter(|_| self.misses >= FIRST_MISSES) else {
            return snapshot.get(key).inspect(|value| self.misses += u32::from(value.is_none()));
        };
        let gap = self.storages.entry(*storage).or_default();
        if gap.span.as_ref().is_some_and(|span| span.contains(key)) {
            gap.is_used = true;
            return Ok(None);
        }
        let value = snapshot.get(key)?;
        gap.misses += u32::from(value.is_none());
        if gap.misses > gap.backoff {
            let backoff = if gap.is_used { 0 } else { (2 * gap.backoff + 1).min(BACKOFF_MAX) };
            let rest = Span { start: key.clone(), end: store::after_prefix(storage) };
            // Rows that cannot be read now may be none that the transaction needs.
            let next = snapshot.scan(&rest, Direction::Ascending, 1).ok();
            let span = next.map(|mut next| match next.pop() {
                Some((end, _)) => Span { end, ..rest },
                None => rest,
            });
            *gap = Gap { span, is_used: false, misses: 0, backoff };
        }
        Ok(value)
    }
}
