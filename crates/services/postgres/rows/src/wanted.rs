//! The records that a [`Reader`] will look up, for a group that is read at another member.
//!
//! They are hints (`store::EngineSnapshot::prefetch`). Only a move announces older versions. Other
//! readers ask for those, for deletions that are aside, and for stages,
//! when they meet them.

use crate::key_layout::{self, ASIDE, COUNTS, HELD_ROWS, NOW, space_of};
use crate::{Direction, Reader, Span, Timestamp};
use bytes::Bytes;
use store::{PREFIX_LENGTH, Wanted};

/// Rows of prepared transactions that are fetched with other reads.
const HELD_ROWS_MAX: u32 = 256;
/// Rows whose versions a move announces at once, and how many versions of each.
pub const ANNOUNCED_ROWS: usize = 256;
const ANNOUNCED_VERSIONS: u32 = 64;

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

    /// Announces reads of all versions of these rows, which would take a round trip each.
    pub fn prefetch_versions<'a>(&self, keys: impl IntoIterator<Item = &'a Bytes>) {
        if !self.is_remote() {
            return;
        }
        let versions = |key: &Bytes| {
            let past =
                |at| key_layout::past(self.view.layout(), key, at).slice(PREFIX_LENGTH - 1..);
            let (from, to) = (past(Timestamp(u64::MAX)), Span::key(&past(Timestamp(0))).end);
            let past = Wanted::Range { from, to, is_back: false, pairs_max: ANNOUNCED_VERSIONS };
            let aside = self.needs_aside(self.horizon()).then(|| Wanted::Record(name(ASIDE, key)));
            [row(key), past].into_iter().chain(aside)
        };
        self.prefetch(keys.into_iter().flat_map(versions).collect());
    }

    /// Asks that member for records, and returns before the answer.
    pub fn prefetch(&self, mut wanted: Vec<Wanted>) {
        if self.has_held() {
            wanted.insert(0, held_rows());
        }
        self.view.snapshot().prefetch(self.view.layout().group, 0, wanted);
    }
}
