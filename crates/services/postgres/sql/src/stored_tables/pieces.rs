//! Checks that a table has the pieces of its large values, and no others.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use sql_rows::Span;
use sql_transactions::{Check, Direction, Pieces, RowSnapshot, Transaction};
use sql_types::value::row_encoding::{Field, fields};

use super::Unread;
use crate::catalog::storage_prefix;
use crate::execute::large_value;
use crate::outcome::Result;

/// Rows of one step.
const ROWS: usize = 64;
/// Pieces that one read fetches.
const PIECES: usize = 16;

/// The check of one table, in steps. Each step may have another snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PieceCheck {
    /// Pieces that a row refers to, and that are not there.
    pub missing: u64,
    /// Pieces that no row refers to.
    pub orphaned: u64,
    rest: Span,
}

impl PieceCheck {
    /// For the table whose rows have this storage.
    #[must_use]
    pub fn new(storage: u32) -> Self {
        Self { missing: 0, orphaned: 0, rest: Span::prefix(&storage_prefix(storage)) }
    }

    #[must_use]
    pub fn is_done(&self) -> bool {
        self.rest.is_empty()
    }

    /// The check after some more rows.
    ///
    /// # Errors
    /// See [`Unread`].
    pub fn step(&self, snapshot: &Arc<dyn RowSnapshot>) -> std::result::Result<Self, Unread> {
        Ok(self.next(snapshot)?)
    }

    fn next(&self, snapshot: &Arc<dyn RowSnapshot>) -> Result<Self> {
        let mut transaction = Transaction::new(Arc::clone(snapshot));
        let mut rows =
            transaction.scan(&self.rest, Direction::Ascending, ROWS + 1, Check::Never)?;
        let end = rows.drain(rows.len().min(ROWS)..).next();
        let end = end.map_or_else(|| self.rest.end.clone(), |(key, _)| key);
        let mut wanted = BTreeSet::<Bytes>::new();
        // A long row of an older release refers to no values.
        for (key, stored) in rows.iter().filter(|(key, stored)| Pieces::of(key, stored).is_none()) {
            for field in fields(stored) {
                if let Field::Apart(reference) = field? {
                    wanted.extend(large_value(reference)?.keys(key));
                }
            }
        }
        let (mut span, mut orphaned) =
            (Span { end: end.clone(), ..self.rest.clone() }, self.orphaned);
        loop {
            let found = snapshot.piece_keys(&span, PIECES)?;
            orphaned += found.iter().filter(|key| !wanted.remove(*key)).count() as u64;
            let Some(last) = found.last().filter(|_| found.len() == PIECES) else { break };
            span.start = Span::key(last).end;
        }
        let rest = Span { start: end, end: self.rest.end.clone() };
        Ok(Self { missing: self.missing + wanted.len() as u64, orphaned, rest })
    }
}
