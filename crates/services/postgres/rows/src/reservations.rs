//! Reservations: rows that only one transaction may write for a while.
//!
//! The check of a commit favours short transactions: one that rewrites a large table never finds it
//! as it has read it, if others change rows all the time. So after some attempts it reserves what
//! it reads. Other transactions that write there are refused and wait, and its next attempt finds
//! nothing changed. A transaction that locks a table reserves it at once. Readers do not notice.
//!
//! No result depends on a reservation, since a commit with one is checked like any other. So it can
//! end at any time: with the commit, by its holder, by those who wait in vain for a sign of life,
//! or once the horizon has passed the last sign.
//!
//! Invariant: no two reservations have a row in common.

use crate::command::{Outcome, get_list, put_list};
use crate::commit::{Timestamp, Write};
use crate::key_layout::{self, RESERVATIONS};
use crate::limits::{RESERVATIONS_MAX, RESERVED_SPANS_MAX};
use crate::lock_mark::is_lock_mark;
use crate::reader::Reader;
use crate::row_machine::RowMachine;
use crate::span::Span;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use std::collections::BTreeMap;
use std::ops::Bound;
use store::codec::{get_bytes, get_u64, put_bytes};
use store::{Batch, DecodeError, PREFIX_LENGTH, StateView, StoreFailure, as_slices};

/// Names the rows that a transaction has reserved in one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reservation {
    /// A number that no other transaction uses.
    pub transaction: u128,
    pub group: GroupId,
    /// The last sign of life of its holder.
    pub renewed: Timestamp,
}

#[derive(Debug, Default)]
pub(crate) struct Reservations {
    renewed: BTreeMap<u128, Timestamp>,
    /// Start → end, and the transaction.
    spans: BTreeMap<Bytes, (Bytes, u128)>,
}

fn encode(renewed: Timestamp, spans: &[Span]) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u64(renewed.0);
    put_list(&mut out, spans, |out, span| {
        put_bytes(out, &span.start);
        put_bytes(out, &span.end);
    });
    out.freeze()
}

pub(crate) fn decode(mut record: Bytes) -> Result<(Timestamp, Vec<Span>), DecodeError> {
    let input = &mut record;
    let renewed = Timestamp(get_u64(input)?);
    let spans =
        get_list(input, |input| Ok(Span { start: get_bytes(input)?, end: get_bytes(input)? }))?;
    if record.is_empty() {
        Ok((renewed, spans))
    } else {
        Err(DecodeError("a reservation is too long"))
    }
}

impl Reservations {
    pub(crate) fn open(view: &StateView) -> Result<Reservations, StoreFailure> {
        let mut reservations = Reservations::default();
        let bounds = view.layout().space_bounds(RESERVATIONS);
        let (from, to) = as_slices(&bounds);
        for pair in view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            let corrupt = || view.corrupt("a reservation");
            let transaction = key[PREFIX_LENGTH..].try_into().map_err(|_| corrupt())?;
            let (renewed, spans) = decode(record).map_err(|_| corrupt())?;
            reservations.insert(u128::from_be_bytes(transaction), renewed, &spans);
        }
        Ok(reservations)
    }

    fn insert(&mut self, transaction: u128, renewed: Timestamp, spans: &[Span]) {
        self.renewed.insert(transaction, renewed);
        let entry = |span: &Span| (span.start.clone(), (span.end.clone(), transaction));
        self.spans.extend(spans.iter().map(entry));
    }

    /// The transaction that has reserved one of these rows, if that is not `own`.
    pub(crate) fn meets<'a>(
        &self,
        writes: impl Iterator<Item = &'a Write>,
        own: Option<u128>,
    ) -> Option<u128> {
        if self.spans.is_empty() {
            return None;
        }
        let holder = |write: &Write| {
            let until = (Bound::Unbounded, Bound::Included(&write.key[..]));
            let (_, (end, holder)) = self.spans.range::<[u8], _>(until).next_back()?;
            (write.key < *end && Some(*holder) != own).then_some(*holder)
        };
        writes.filter(|write| !is_lock_mark(&write.key)).find_map(holder)
    }

    /// Each reserved span with its transaction.
    pub(crate) fn all(&self) -> impl Iterator<Item = (Span, u128)> {
        let span = |start: &Bytes, end: &Bytes| Span { start: start.clone(), end: end.clone() };
        self.spans.iter().map(move |(start, (end, holder))| (span(start, end), *holder))
    }

    /// Another transaction that has reserved some of these rows.
    fn overlapping(&self, own: u128, span: &Span) -> Option<u128> {
        let until = (Bound::Unbounded, Bound::Excluded(&span.end[..]));
        let before = self.spans.range::<[u8], _>(until).rev();
        let mut inside = before.take_while(|(_, (end, _))| *end > span.start);
        inside.find(|(_, (_, holder))| *holder != own).map(|(_, (_, holder))| *holder)
    }

    pub(crate) fn end(&mut self, batch: &mut Batch, transaction: u128) {
        if self.renewed.remove(&transaction).is_some() {
            self.spans.retain(|_, (_, holder)| *holder != transaction);
            batch.hash.note("released", &transaction.to_be_bytes());
            batch.overlay.delete(key_layout::reservation(batch.layout, transaction));
        }
    }

    /// Ends those whose holders gave no sign of life after this.
    pub(crate) fn end_until(&mut self, batch: &mut Batch, horizon: Timestamp) {
        let old = self.renewed.iter().filter(|(_, renewed)| **renewed <= horizon);
        let old: Vec<u128> = old.map(|(transaction, _)| *transaction).collect();
        old.into_iter().for_each(|transaction| self.end(batch, transaction));
    }
}

impl RowMachine {
    /// What a transaction is told that meets this reservation.
    pub(crate) fn reserved_by(&self, batch: &Batch, transaction: u128) -> Outcome {
        let renewed = self.reservations.renewed.get(&transaction).copied().unwrap_or_default();
        Outcome::Reserved(Reservation { transaction, group: batch.layout.group, renewed })
    }

    pub(crate) fn reserve(
        &mut self,
        batch: &mut Batch,
        transaction: u128,
        spans: Vec<Span>,
    ) -> Outcome {
        let mut spans = Span::without_overlaps(spans);
        spans.truncate(RESERVED_SPANS_MAX);
        if !spans.iter().all(|span| self.shards.has(span)) {
            return Outcome::Elsewhere;
        }
        let reservations = &self.reservations;
        let is_new = !reservations.renewed.contains_key(&transaction);
        let is_full = is_new && reservations.renewed.len() >= RESERVATIONS_MAX;
        let mut other = spans.iter().find_map(|span| reservations.overlapping(transaction, span));
        if is_full {
            other = other.or(reservations.renewed.keys().next().copied());
        }
        if let Some(other) = other {
            return self.reserved_by(batch, other);
        }
        self.reservations.end(batch, transaction);
        self.main.clock.0 += 1;
        let renewed = self.main.clock;
        let record = encode(renewed, &spans);
        batch.hash.note("reserved", &record);
        batch.overlay.put(key_layout::reservation(batch.layout, transaction), record);
        self.reservations.insert(transaction, renewed, &spans);
        Outcome::Done
    }

    /// Ends a reservation, unless its holder gave a sign of life after `renewed`.
    pub(crate) fn release(
        &mut self,
        batch: &mut Batch,
        transaction: u128,
        renewed: Option<Timestamp>,
    ) {
        let last = self.reservations.renewed.get(&transaction);
        if renewed.is_none_or(|renewed| last == Some(&renewed)) {
            self.reservations.end(batch, transaction);
        }
    }
}

impl Reader {
    /// The last sign of life of a transaction that has reserved rows here. `None`: it has none.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn reservation(&self, transaction: u128) -> Result<Option<Timestamp>, StoreFailure> {
        Ok(self.reservation_record(transaction)?.map(|(renewed, _)| renewed))
    }

    /// The rows that a transaction has reserved here. `None`: it has no reservation.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn reserved_rows(&self, transaction: u128) -> Result<Option<Vec<Span>>, StoreFailure> {
        Ok(self.reservation_record(transaction)?.map(|(_, spans)| spans))
    }

    fn reservation_record(
        &self,
        transaction: u128,
    ) -> Result<Option<(Timestamp, Vec<Span>)>, StoreFailure> {
        let key = key_layout::reservation(self.view.layout(), transaction);
        let Some(record) = self.view.snapshot().get(&key)? else { return Ok(None) };
        decode(record).map(Some).map_err(|_| self.view.corrupt("a reservation"))
    }
}
