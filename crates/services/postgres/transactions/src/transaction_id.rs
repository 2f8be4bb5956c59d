//! Transaction ids: a transaction that asks for one commits a small *open row* ahead of itself. The
//! timestamp of that commit is its id, so ids need no counter, and no two of them conflict.
//!
//! The transaction's own commit depends on its open row, and deletes it. So a snapshot that lacks
//! the row, although it is as late as the id, has the transaction's writes or will never see any:
//!
//! ```text
//! timestamp  commit                       open rows  pg_current_snapshot()
//! 5          A's open row                 5          5:6:5
//! 6          B's open row                 5, 6       5:7:5,6
//! 7          B's writes, without its row  5          5:8:5
//! 8          another node deletes A's     none       9:9:          A's commit is now refused
//! ```
//!
//! Invariant: a transaction commits only while its open row exists. That needs no leader, clock or
//! lock. Not here: who deletes the rows of transactions that never end (`table_tasks`).

use crate::home::{OPEN_TRANSACTION, RENEWAL, bookkeeping_key};
use crate::{Direction, RowSnapshot, Unready};
use bytes::Bytes;
use mutants::{Bug, planted};
use sql_rows::{Commit, Read, Span, Timestamp, Write};

/// Added to each timestamp. Earlier releases gave out microseconds, which stay below this.
const FIRST_ID: u64 = 1 << 51;
/// Open rows that one scan reads.
const SCANNED_ROWS: usize = 256;

/// The row of an open transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpenRow {
    pub database: u32,
    /// Unique. It begins with the time, so that deleted rows follow each other and scans skip them.
    pub name: u128,
}

/// An open row that is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionId {
    pub row: OpenRow,
    pub at: Timestamp,
}

/// The ids of one snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenIds {
    /// Those of its open rows, ascending.
    pub open: Vec<i64>,
    /// No transaction had this id or a greater one.
    pub next: i64,
}

fn number_of(at: Timestamp) -> i64 {
    i64::try_from(at.0.saturating_add(FIRST_ID)).unwrap_or(i64::MAX)
}

impl OpenRow {
    /// All open rows of a database in a snapshot.
    ///
    /// # Errors
    /// They cannot be read now.
    pub fn all(snapshot: &dyn RowSnapshot, database: u32) -> Result<Vec<OpenRow>, Unready> {
        let mut rest = Span::prefix(&bookkeeping_key(database, &[OPEN_TRANSACTION]));
        let mut all = Vec::new();
        loop {
            let rows = snapshot.scan(&rest, Direction::Ascending, SCANNED_ROWS)?;
            let names = rows.iter().filter_map(|(key, _)| key.last_chunk().copied());
            all.extend(names.map(|name| OpenRow { database, name: u128::from_be_bytes(name) }));
            match rows.get(SCANNED_ROWS - 1) {
                Some((last, _)) => rest.start = Span::key(last).end,
                None => return Ok(all),
            }
        }
    }

    /// Gives the transaction its id.
    #[must_use]
    pub fn opening(self) -> Commit {
        let writes = vec![Write { key: self.key(OPEN_TRANSACTION), value: Some(Bytes::new()) }];
        Commit { writes, ..Commit::default() }
    }

    /// Ends the transaction without its writes.
    #[must_use]
    pub fn closing(self) -> Commit {
        let deletion = |kind| Write { key: self.key(kind), value: None };
        Commit { writes: [OPEN_TRANSACTION, RENEWAL].map(deletion).into(), ..Commit::default() }
    }

    /// The same, unless its node has [renewed](TransactionId::renewal) it after a timestamp.
    #[must_use]
    pub fn expiry(self, since: Timestamp) -> Commit {
        Commit {
            reads: vec![Read { span: Span::key(&self.key(RENEWAL)), since }],
            ..self.closing()
        }
    }

    fn key(self, kind: u8) -> Bytes {
        bookkeeping_key(self.database, &[&[kind][..], &self.name.to_be_bytes()].concat())
    }
}

impl TransactionId {
    /// What clients see.
    #[must_use]
    pub fn number(self) -> i64 {
        number_of(self.at)
    }

    /// The id that an open row would have if it were committed at this timestamp.
    #[must_use]
    pub fn number_at(at: Timestamp) -> i64 {
        number_of(at)
    }

    /// Shows that the transaction goes on. It is refused if the open row is gone.
    #[must_use]
    pub fn renewal(self) -> Commit {
        let writes = vec![Write { key: self.row.key(RENEWAL), value: Some(Bytes::new()) }];
        Commit { reads: vec![self.read()], writes, ..Commit::default() }
    }

    /// Has the transaction's commit end the id, and refused if the id has ended before.
    pub fn add_to(self, commit: &mut Commit) {
        commit.reads.extend((!planted(Bug::EndedIdCommits)).then(|| self.read()));
        commit.writes.extend(self.row.closing().writes);
    }

    pub(crate) fn read(self) -> Read {
        Read { span: Span::key(&self.row.key(OPEN_TRANSACTION)), since: self.at }
    }
}

impl OpenIds {
    /// # Errors
    /// The open rows cannot be read now.
    pub fn read(snapshot: &dyn RowSnapshot, database: u32) -> Result<OpenIds, Unready> {
        let keys =
            OpenRow::all(snapshot, database)?.into_iter().map(|row| row.key(OPEN_TRANSACTION));
        let spans = Vec::from_iter(keys.map(|key| Span::key(&key)));
        snapshot.prefetch(&spans, Direction::Ascending, 1);
        let mut open = Vec::with_capacity(spans.len());
        for span in spans {
            open.extend(snapshot.written_at(&span.start)?.map(number_of));
        }
        open.sort_unstable();
        // A repair can write several rows at once.
        open.dedup();
        Ok(OpenIds { open, next: number_of(Timestamp(snapshot.timestamp().0 + 1)) })
    }

    /// All transactions with smaller ids have ended.
    #[must_use]
    pub fn lower_bound(&self) -> i64 {
        self.open.first().copied().unwrap_or(self.next)
    }
}
