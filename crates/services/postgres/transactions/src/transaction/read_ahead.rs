//! Read-ahead: committed rows that one scan has fetched, for gets that will follow.
//!
//! Invariant: it changes neither what a get returns nor what the commit checks. Own writes still
//! come first, and the rows count only in the view that they were read from.

use std::sync::{Arc, Weak};

use sql_rows::Span;

use super::Transaction;
use crate::{Direction, Row, RowView};

pub struct ReadAhead {
    view: Weak<dyn RowView>,
    /// Ascending.
    rows: Vec<Row>,
}

impl ReadAhead {
    /// How many rows it has.
    pub fn rows(&self) -> usize {
        self.rows.len()
    }
}

impl Transaction {
    /// The first `limit` committed rows of a span. `None` if some cannot be read now: these may be
    /// none that the transaction needs.
    pub fn read_ahead(&self, span: &Span, limit: usize) -> Option<ReadAhead> {
        let rows = self.view.scan(span, Direction::Ascending, limit).ok()?;
        Some(ReadAhead { view: Arc::downgrade(&self.view), rows })
    }

    /// Saves the next get its lookup in the view, if the row was read ahead.
    pub fn prepare_get(&mut self, key: &[u8], ahead: &ReadAhead) {
        if std::ptr::addr_eq(ahead.view.as_ptr(), Arc::as_ptr(&self.view))
            && let Ok(position) = ahead.rows.binary_search_by(|(known, _)| known[..].cmp(key))
        {
            self.last_found = Some(ahead.rows[position].clone());
        }
    }
}
