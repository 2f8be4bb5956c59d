//! Held Transactions: the parts of transactions over several groups that are prepared here.
//!
//! From its preparation until it is resolved, a part holds what it has read and what it will write.
//! No other transaction may write what it has read, or read or write what it writes (two-phase
//! commit with strict locks). Nothing waits in the state: a command that meets a held part is
//! refused, and the answer names the holder.
//!
//! Invariant: no two held transactions meet. A lock mark meets only a read of that mark.

use crate::command::{get_list, put_list};
use crate::commit::{Holder, Read, Timestamp, Write};
use crate::key_layout::{self, HELD, HELD_ROWS, TRANSACTION_BYTES};
use crate::lock_mark::{held_key, held_keys, is_lock_mark};
use crate::span::Span;
use crate::two_phase::held_ranges::HeldRanges;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use store::codec::{get_bytes, get_u32, get_u64, get_u128, put_bytes};
use store::{
    Batch, DecodeError, EngineSnapshot, PREFIX_LENGTH, StateView, Stop, StoreFailure, after_prefix,
    as_slices,
};

/// A prepared part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) holder: Holder,
    /// The transaction commits at this timestamp or later.
    pub(crate) prepared: Timestamp,
    pub(crate) participants: Vec<GroupId>,
    pub(crate) reads: Vec<Span>,
    /// The number of lists in which its writes are kept.
    pub(crate) lists: u32,
}

impl Held {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        put_holder(&mut out, &self.holder, self.prepared);
        put_list(&mut out, &self.participants, |out, group| out.put_u32(group.0));
        put_list(&mut out, &self.reads, |out, span| {
            put_bytes(out, &span.start);
            put_bytes(out, &span.end);
        });
        out.put_u32(self.lists);
        out.freeze()
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<Held, DecodeError> {
        let input = &mut record;
        let (holder, prepared) = get_holder(input)?;
        let participants = get_list(input, |input| get_u32(input).map(GroupId))?;
        let reads =
            get_list(input, |input| Ok(Span { start: get_bytes(input)?, end: get_bytes(input)? }))?;
        let lists = get_u32(input)?;
        match record.is_empty() {
            true => Ok(Held { holder, prepared, participants, reads, lists }),
            false => Err(DecodeError("a held transaction is too long")),
        }
    }

    /// What it has read besides single rows.
    fn ranges(&self) -> Vec<Span> {
        let ranges = self.reads.iter().filter(|span| !span.is_key());
        Span::without_overlaps(ranges.cloned().collect())
    }
}

pub(crate) fn put_holder(out: &mut BytesMut, holder: &Holder, prepared: Timestamp) {
    out.put_u128(holder.transaction);
    out.put_u64(holder.start.0);
    out.put_u32(holder.decided_in.0);
    out.put_u64(prepared.0);
}

pub(crate) fn get_holder(input: &mut Bytes) -> Result<(Holder, Timestamp), DecodeError> {
    let holder = Holder {
        transaction: get_u128(input)?,
        start: Timestamp(get_u64(input)?),
        decided_in: GroupId(get_u32(input)?),
    };
    Ok((holder, Timestamp(get_u64(input)?)))
}

/// The records of the prepared parts, without their writes, which can be large.
pub(crate) fn heads(view: &StateView) -> Result<Vec<Bytes>, StoreFailure> {
    let (layout, mut heads) = (view.layout(), Vec::new());
    let (mut next, end) = (layout.prefix(HELD, 0).freeze(), layout.after(HELD));
    loop {
        let mut pairs = view.snapshot().scan(Bound::Included(&next), Bound::Excluded(&end));
        let Some((key, head)) = pairs.next().transpose()? else { return Ok(heads) };
        heads.push(head);
        // Behind the lists of its writes.
        next = after_prefix(&key[..PREFIX_LENGTH + TRANSACTION_BYTES]);
    }
}

/// The transaction of a head, and its earliest timestamp.
pub(crate) fn holder_of_head(mut head: Bytes) -> Result<(Holder, Timestamp), DecodeError> {
    get_holder(&mut head)
}

/// The record of a row that a prepared transaction will write.
pub(crate) fn encode_row(holder: &Holder, prepared: Timestamp) -> Bytes {
    let mut out = BytesMut::with_capacity(36);
    put_holder(&mut out, holder, prepared);
    out.freeze()
}

pub(crate) fn decode_row(mut record: Bytes) -> Result<(Holder, Timestamp), DecodeError> {
    let row = get_holder(&mut record)?;
    if record.is_empty() { Ok(row) } else { Err(DecodeError("a held row is too long")) }
}

#[derive(Debug, Default)]
pub(crate) struct HeldTransactions {
    all: BTreeMap<u128, Held>,
    /// Rows that will be written. Each has one writer: see [`held_key`].
    written: BTreeMap<Bytes, u128>,
    /// Single rows that were read, often by several.
    read_keys: BTreeMap<Bytes, BTreeSet<u128>>,
    /// What was read otherwise.
    read_ranges: HeldRanges,
}

impl HeldTransactions {
    pub(crate) fn open(view: &StateView) -> Result<HeldTransactions, StoreFailure> {
        let mut held = HeldTransactions::default();
        let corrupt = |_| view.corrupt("a held transaction");
        for head in heads(view)? {
            held.insert(Held::decode(head).map_err(corrupt)?);
        }
        let bounds = view.layout().space_bounds(HELD_ROWS);
        let (from, to) = as_slices(&bounds);
        for pair in view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            let (holder, _) = decode_row(record).map_err(corrupt)?;
            held.written.insert(key.slice(PREFIX_LENGTH..), holder.transaction);
        }
        Ok(held)
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Held> {
        self.all.values()
    }

    pub(crate) fn prepared_after(&self, timestamp: Timestamp) -> Vec<u128> {
        let later = self.all.values().filter(|held| held.prepared > timestamp);
        later.map(|held| held.holder.transaction).collect()
    }

    pub(crate) fn get(&self, transaction: u128) -> Option<&Held> {
        self.all.get(&transaction)
    }

    fn insert(&mut self, held: Held) {
        let transaction = held.holder.transaction;
        for span in held.reads.iter().filter(|span| span.is_key()) {
            self.read_keys.entry(span.start.clone()).or_default().insert(transaction);
        }
        held.ranges().iter().for_each(|range| self.read_ranges.add(range));
        self.all.insert(transaction, held);
    }

    /// Whom a transaction would meet that depends on `reads` and writes `writes`.
    pub(crate) fn meets<'a>(
        &self,
        reads: &[Read],
        mut writes: impl Iterator<Item = &'a Write>,
    ) -> Option<Holder> {
        if self.all.is_empty() {
            return None;
        }
        let written = reads.iter().filter(|read| !read.span.is_empty()).find_map(|read| {
            let is_of_mark = read.is_of_lock_mark();
            let span = if is_of_mark { &held_keys(&read.span.start) } else { &read.span };
            let mut keys = self.written.range::<Bytes, _>(&span.start..&span.end);
            keys.find(|(key, _)| is_lock_mark(key) == is_of_mark).map(|(_, holder)| *holder)
        });
        let holder = written.or_else(|| writes.find_map(|write| self.holder_of(&write.key)))?;
        Some(self.all[&holder].holder)
    }

    /// The parts that will write a row of this span.
    pub(crate) fn writers_of(&self, span: &Span) -> impl Iterator<Item = &Held> + use<'_> {
        let written = self.written.range(span.start.clone()..span.end.clone());
        written.map(|(_, transaction)| &self.all[transaction])
    }

    fn holder_of(&self, key: &Bytes) -> Option<u128> {
        let writer = self.written.get(key);
        let holder = writer.or_else(|| self.read_keys.get(key)?.first());
        if holder.is_some() || is_lock_mark(key) || !self.read_ranges.cover(key) {
            return holder.copied();
        }
        // Looks at all ranges, but only for the first row that meets one.
        let has_read = |held: &&Held| held.reads.iter().any(|span| span.contains(key));
        self.all.values().find(has_read).map(|held| held.holder.transaction)
    }

    /// Keeps a prepared part until it is resolved.
    pub(crate) fn hold(&mut self, batch: &mut Batch, held: Held, lists: &[Vec<Write>]) {
        let (transaction, layout) = (held.holder.transaction, batch.layout);
        let row = encode_row(&held.holder, held.prepared);
        for (number, list) in (1..).zip(lists) {
            let mut record = BytesMut::new();
            crate::command::put_writes(&mut record, list);
            batch.bytes += record.len();
            batch.overlay.put(key_layout::held(layout, transaction, number), record.freeze());
            for write in list {
                // This copies the key, which may be a part of a large log entry.
                let key = held_key(&write.key, transaction);
                batch.overlay.put(key_layout::held_row(layout, &key), row.clone());
                self.written.insert(key, transaction);
            }
        }
        let record = held.encode();
        batch.hash.note("held", &record);
        batch.overlay.put(key_layout::held(layout, transaction, 0), record);
        self.insert(held);
    }

    /// Lets a part go, and returns its writes.
    pub(crate) fn release(
        &mut self,
        batch: &mut Batch,
        transaction: u128,
    ) -> Result<Option<Vec<Vec<Write>>>, Stop> {
        let Some(held) = self.all.remove(&transaction) else { return Ok(None) };
        let layout = batch.layout;
        held.ranges().iter().for_each(|range| self.read_ranges.remove(range));
        for span in held.reads.iter().filter(|span| span.is_key()) {
            if let Some(readers) = self.read_keys.get_mut(&span.start) {
                readers.remove(&transaction);
                if readers.is_empty() {
                    self.read_keys.remove(&span.start);
                }
            }
        }
        let mut lists = Vec::new();
        for number in 1..=held.lists {
            let key = key_layout::held(layout, transaction, number);
            let record = batch.overlay.get(&key)?;
            let mut record = record.ok_or(DecodeError("writes of a held transaction are gone"))?;
            let writes = crate::command::get_writes(&mut record)?;
            for write in &writes {
                let key = held_key(&write.key, transaction);
                self.written.remove(&key);
                batch.overlay.delete(key_layout::held_row(layout, &key));
            }
            batch.overlay.delete(key);
            lists.push(writes);
        }
        batch.overlay.delete(key_layout::held(layout, transaction, 0));
        Ok(Some(lists))
    }
}
