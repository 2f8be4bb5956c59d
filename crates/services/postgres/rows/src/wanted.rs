//! The records that a [`Reader`] will look up, for a group that is read at another member.
//!
//! They are hints (`store::EngineSnapshot::prefetch`). Older versions and stages are not among
//! them: a reader asks for those when it meets them.

use crate::key_layout::{COUNTS, HELD_ROWS, NOW, space_of};
use crate::{Direction, Reader, Span};
use bytes::Bytes;
use store::Wanted;

/// Rows of prepared transactions that are fetched with other reads.
const HELD_ROWS_MAX: u32 = 256;

fn name(space: u8, key: &[u8]) -> Bytes {
    [&[space], key].concat().into()
}

/// For [`Reader::get`].
#[must_use]
pub fn row(key: &[u8]) -> Wanted {
    Wanted::Record(name(space_of(key), key))
}

/// For a scan of the first `limit` rows of a span.
#[must_use]
pub fn rows(span: &Span, direction: Direction, limit: usize) -> Wanted {
    let span = span.with_short_bounds();
    Wanted::Range {
        from: name(NOW, &span.start),
        to: name(NOW, &span.end),
        is_back: direction == Direction::Descending,
        pairs_max: u32::try_from(limit).unwrap_or(u32::MAX),
    }
}

/// For [`Reader::count`].
#[must_use]
pub fn count(storage: u32) -> Wanted {
    Wanted::Record(name(COUNTS, &storage.to_be_bytes()))
}

/// While transactions are prepared, each read looks whether they hold its rows.
#[must_use]
pub fn held_rows() -> Wanted {
    let (from, to) = (name(HELD_ROWS, &[]), name(HELD_ROWS + 1, &[]));
    Wanted::Range { from, to, is_back: false, pairs_max: HELD_ROWS_MAX }
}

impl Reader {
    /// Whether its reads wait for another member.
    #[must_use]
    pub fn is_remote(&self) -> bool {
        self.view.snapshot().is_remote(self.view.layout().group)
    }

    /// Asks that member for records, and returns before the answer.
    pub fn prefetch(&self, mut wanted: Vec<Wanted>) {
        if self.has_held() {
            wanted.insert(0, held_rows());
        }
        self.view.snapshot().prefetch(self.view.layout().group, 0, wanted);
    }
}
