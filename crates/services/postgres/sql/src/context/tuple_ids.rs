//! Tuple ids: short numbers that stand for row keys in a binary COPY.
//!
//! PostgreSQL's binary `tid` has six bytes, a block and an offset, and a row key is longer. DuckDB
//! reads these bytes, and names the rows to change as `(block,offset)` in the same transaction.
//!
//! Invariant: a session never gives one number to two keys, so a stale id names no other row.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_transactions::Transaction;
use sql_types::error::{Error, state};
use sql_types::value::datum::Datum;

use super::Context;
use crate::outcome::Result;

/// Offsets count from 1. DuckDB reads them with a sign.
const OFFSETS: u64 = i16::MAX as u64;

/// Memory that an id takes besides its key, about.
const ENTRY_BYTES: usize = 80;

/// The ids of the running transaction.
#[derive(Default)]
pub(super) struct TupleIds {
    /// The number of the first key.
    first: u64,
    keys: Vec<Arc<[u8]>>,
    numbers: BTreeMap<Arc<[u8]>, u64>,
    pub(super) bytes: usize,
}

impl TupleIds {
    pub(super) fn end_transaction(&mut self) {
        if !self.keys.is_empty() {
            *self = Self { first: self.first + self.keys.len() as u64, ..Self::default() };
        }
    }

    fn number_of(&mut self, key: &Arc<[u8]>) -> u64 {
        *self.numbers.entry(Arc::clone(key)).or_insert_with(|| {
            self.keys.push(Arc::clone(key));
            self.bytes += ENTRY_BYTES + key.len();
            self.first + self.keys.len() as u64 - 1
        })
    }

    fn key_of(&self, block: u32, offset: u16) -> Option<&Arc<[u8]>> {
        let number = u64::from(block) * OFFSETS + u64::from(offset.checked_sub(1)?);
        self.keys.get(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }
}

impl Context {
    /// The binary `tid` of a row key. It is valid until the transaction ends.
    pub(crate) fn tuple_id(&mut self, key: &Arc<[u8]>) -> Result<Datum> {
        let number = self.tuple_ids.number_of(key);
        let written = self.transaction.rows.as_ref().map_or(0, Transaction::held_bytes);
        self.work.hold_written(written + self.tuple_ids.bytes)?;
        let block = u32::try_from(number / OFFSETS)
            .map_err(|_| Error::new(state::PROGRAM_LIMIT, "the session has used all tuple ids"))?;
        let offset = (number % OFFSETS + 1) as u16;
        Ok(Datum::Bytes([&block.to_be_bytes()[..], &offset.to_be_bytes()].concat().into()))
    }

    /// The row key that `(block,offset)` stands for; `None` for a text of another form.
    pub(crate) fn key_of_tuple_id(&self, text: &str) -> Result<Option<Datum>> {
        let Some((block, offset)) = parse(text) else { return Ok(None) };
        let key = self.tuple_ids.key_of(block, offset).ok_or_else(|| {
            let message = format!("tid \"{text}\" was not read in this transaction");
            Error::new(state::INVALID_TEXT, message)
                .hint("Rows have no blocks. Use a ctid as a query has returned it.")
        })?;
        Ok(Some(Datum::Bytes(Arc::clone(key))))
    }
}

/// As in PostgreSQL, anything may surround the parentheses. DuckDB sends quotes there.
fn parse(text: &str) -> Option<(u32, u16)> {
    let (block, offset) = text.split_once('(')?.1.split_once(')')?.0.split_once(',')?;
    Some((block.trim().parse().ok()?, offset.trim().parse().ok()?))
}
