//! `RowSnapshot`: the committed rows at one moment.

use bytes::Bytes;
use sql_rows::{PackedRows, RowCount, Span, Timestamp};
use std::sync::Arc;

pub use sql_rows::{Direction, Row};

/// Why a row cannot be read now. The statement is undone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unready {
    /// The versions at the snapshot's timestamp are gone: the transaction is open for too long.
    TooOld,
    /// Another transaction or a move of rows has to end first. The host knows which, and the
    /// statement runs again then.
    Unsettled,
    /// The rows' group was out of reach when the snapshot was made. The transaction has to restart.
    Missed,
    /// A [narrow](SnapshotScope::Group) snapshot cannot serve the read. The statement runs again in
    /// another snapshot.
    TooNarrow,
    /// The rows are at another member, and this thread may not wait for it. The statement runs
    /// again on one that may.
    Remote,
    /// The rows cannot be read at all, and waiting does not help: the reason.
    Failed(String),
}

/// The rows of which a snapshot has all commits that were acknowledged before it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotScope {
    Cluster,
    /// Those of a spread database and of the outbox. Its timestamp is a stamp: it is *wide*.
    Database,
    /// Those of a whole database.
    Home,
    /// Those of a spread database in this group. It is *narrow*, and reads no others.
    Group(u32),
}

/// Committed rows at one [`Timestamp`], whatever is committed later.
pub trait RowSnapshot: Send + Sync {
    fn timestamp(&self) -> Timestamp;

    /// All members can read what this feature level allows to write.
    fn feature_level(&self) -> u32 {
        3
    }

    /// Shared rows, such as definitions, are in this snapshot what they were at that timestamp. So
    /// two snapshots with the same answer have the same ones. `None` if that is not known.
    fn shared_since(&self) -> Option<Timestamp> {
        None
    }

    /// Calls `read` with the shared rows that this member has applied, if they may be newer than
    /// its own. That snapshot serves only during the call, and may lack acknowledged commits.
    fn with_newer_shared_rows(&self, _read: &mut dyn FnMut(Arc<dyn RowSnapshot>)) {}

    fn scope(&self) -> SnapshotScope {
        SnapshotScope::Cluster
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready>;

    /// The rows with these ascending keys of one storage. It may end once they have `bytes_max`.
    fn get_sorted(&self, keys: &[&[u8]], bytes_max: usize) -> Result<PackedRows, Unready> {
        let mut rows = PackedRows::default();
        for key in keys {
            if rows.bytes() >= bytes_max {
                break;
            }
            self.get(key)?.inspect(|value| rows.push(key, value));
        }
        Ok(rows)
    }

    /// The first `limit` rows of `span` in this direction. Fewer mean that there are no more.
    /// Pieces (`sql_rows::is_piece`) are no rows: only [`RowSnapshot::get`] reads them.
    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Result<Vec<Row>, Unready>;

    /// The same in one buffer. A snapshot of the engine overrides this, and allocates nothing per
    /// row.
    fn scan_packed(
        &self,
        span: &Span,
        direction: Direction,
        limit: usize,
    ) -> Result<PackedRows, Unready> {
        self.scan(span, direction, limit).map(PackedRows::from)
    }

    /// Whether some of these rows are read at another member, so that each read of them takes a
    /// round trip. `None` stands for all rows.
    fn is_remote(&self, _span: Option<&Span>) -> bool {
        false
    }

    /// Must come before the host is asked whether a row was written after the snapshot. Without a
    /// key, it comes before reads whose errors are ignored. It fails only with
    /// [`Unready::Remote`] or [`Unready::TooNarrow`].
    fn check_thread(&self, _key: Option<&[u8]>) -> Result<(), Unready> {
        Ok(())
    }

    /// Announces gets of the spans that are single keys, and scans of the first `limit` rows of the
    /// others. Remote rows are then fetched together, from all their groups at once. It changes no
    /// result.
    fn prefetch(&self, _spans: &[Span], _direction: Direction, _limit: usize) {}

    /// The keys of the first `limit` pieces in `span`, for checks of integrity.
    fn piece_keys(&self, _span: &Span, _limit: usize) -> Result<Vec<Bytes>, Unready> {
        Err(Unready::Failed("this view cannot list the pieces of rows".to_owned()))
    }

    /// The commit that has written a row's value. `None` if the row does not exist.
    fn written_at(&self, _key: &[u8]) -> Result<Option<Timestamp>, Unready> {
        Err(Unready::Failed("this view has no timestamps of rows".to_owned()))
    }

    /// Cuts a span where its rows change groups, with the number of each group.
    fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready>;

    /// Number and size of a storage's rows. May be newer than the snapshot's timestamp.
    fn count(&self, storage: u32) -> Result<RowCount, Unready>;

    /// The same for the planner, which can do with a count that is some seconds old.
    fn estimate(&self, storage: u32) -> Result<RowCount, Unready> {
        self.count(storage)
    }

    /// The count of its rows in one group. A snapshot of several groups overrides this.
    fn count_in(&self, _group: u32, storage: u32) -> Result<RowCount, Unready> {
        self.count(storage)
    }
}
