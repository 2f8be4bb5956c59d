//! Queue: what a statement has yet to do for its rows, in order. The earlier part spills.
//!
//! Unlike a [`RowSpool`](crate::execute::RowSpool), it goes back to an earlier length, a clone
//! shares its files, and its items may refer to definitions. Those stay in memory: a spilled item
//! names a sample that it differs from in its values only.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use mutants::Threshold;
use sql_transactions::spill::{Records, SpillError, Spool, TempSpace};
use sql_types::value::datum::Row;
use sql_types::value::row_encoding::{decode_exact, encode_exact};
use sql_types::work::footprint;

use crate::context::Context;
use crate::limits::QUEUED_BYTES;
use crate::outcome::Result;

pub(crate) trait Queued: Clone {
    /// What its values take in memory, about.
    fn bytes(&self) -> usize;

    /// Whether the other one can be its sample.
    fn is_like(&self, _: &Self) -> bool {
        true
    }

    fn encode(&self, out: &mut Vec<u8>);

    /// An item like this one, with the values from the front of `bytes`.
    fn decode(&self, bytes: &mut &[u8]) -> Result<Self>;
}

#[derive(Clone)]
pub(crate) struct Queue<T> {
    /// Which records of these files are its first items.
    files: Vec<(Arc<Spool>, Range<usize>)>,
    spilled: usize,
    samples: Vec<T>,
    memory: Vec<T>,
    bytes: usize,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self { files: Vec::new(), spilled: 0, samples: Vec::new(), memory: Vec::new(), bytes: 0 }
    }
}

impl<T: Queued> Queue<T> {
    pub(crate) fn of(item: T) -> Self {
        Self { bytes: size_of::<T>() + item.bytes(), memory: vec![item], ..Self::default() }
    }

    pub(crate) fn len(&self) -> usize {
        self.spilled + self.memory.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// For a queue within the context: see [`Context::spill_queues`].
    pub(crate) fn push(&mut self, item: T) {
        self.bytes += size_of::<T>() + item.bytes();
        self.memory.push(item);
    }

    /// Pushes, and spills if it is time to.
    pub(crate) fn add(&mut self, item: T, context: &Context) -> Result<()> {
        if self.is_full() {
            self.spill_if_full(&context.temp_space()?)?;
        }
        self.push(item);
        Ok(())
    }

    pub(crate) fn append(&mut self, later: Self, context: &Context) -> Result<()> {
        if self.is_empty() {
            *self = later;
            return Ok(());
        }
        later.into_items().try_for_each(|item| self.add(item?, context))
    }

    pub(crate) fn is_full(&self) -> bool {
        Threshold::SpooledBytes.is_exceeded(self.bytes, QUEUED_BYTES)
    }

    /// After an error, it has the same items as before.
    pub(crate) fn spill_if_full(&mut self, space: &TempSpace) -> Result<()> {
        if !self.is_full() {
            return Ok(());
        }
        let goes_on = |(file, own): &mut (Arc<Spool>, Range<usize>)| {
            Arc::get_mut(file).is_some_and(|file| file.len() == own.end)
        };
        let last = self.files.pop_if(goes_on);
        let (mut file, own) = last.unwrap_or_else(|| (Arc::new(Spool::new(space.clone())), 0..0));
        let spool = Arc::get_mut(&mut file).expect("no clone shares it");
        let written = self.memory.iter().try_for_each(|item| {
            let sample = self.samples.iter().rposition(|sample| item.is_like(sample));
            let sample = sample.unwrap_or_else(|| {
                self.samples.push(item.clone());
                self.samples.len() - 1
            });
            spool.push(|out| {
                out.put_u32(sample as u32);
                item.encode(out);
            })
        });
        let count = if written.is_ok() { self.memory.len() } else { 0 };
        self.files
            .extend(Some((file, own.start..own.end + count)).filter(|(_, own)| !own.is_empty()));
        written?;
        (self.spilled, self.bytes) = (self.spilled + count, 0);
        self.memory.clear();
        Ok(())
    }

    pub(crate) fn truncate(&mut self, length: usize) {
        if length >= self.len() {
            return;
        }
        let dropped = self.memory.drain(length.saturating_sub(self.spilled)..);
        self.bytes -= dropped.map(|item| size_of::<T>() + item.bytes()).sum::<usize>();
        while self.spilled > length
            && let Some((_, own)) = self.files.last_mut()
        {
            let count = own.len().min(self.spilled - length);
            (own.end, self.spilled) = (own.end - count, self.spilled - count);
            self.files.pop_if(|(_, own)| own.start == own.end);
        }
    }

    /// The items from `position` on. It keeps none borrowed, so the queue may change meanwhile.
    pub(crate) fn copies(&self, position: usize) -> impl Iterator<Item = Result<T>> + use<T> {
        let memory = self.memory[position.saturating_sub(self.spilled)..].to_vec();
        self.spilled_items(position).chain(memory.into_iter().map(Ok))
    }

    /// The items from `position` on.
    pub(crate) fn items(&self, position: usize) -> impl Iterator<Item = Result<Cow<'_, T>>> {
        let memory = self.memory[position.saturating_sub(self.spilled)..].iter();
        let spilled = self.spilled_items(position).map(|item| item.map(Cow::Owned));
        spilled.chain(memory.map(|item| Ok(Cow::Borrowed(item))))
    }

    pub(crate) fn into_items(self) -> impl Iterator<Item = Result<T>> {
        self.spilled_items(0).chain(self.memory.into_iter().map(Ok))
    }

    fn spilled_items(&self, mut position: usize) -> impl Iterator<Item = Result<T>> + use<T> {
        let any = (position < self.spilled).then(|| {
            let samples = self.samples.clone();
            let records = self.files.clone().into_iter().flat_map(move |(file, own)| {
                let skipped = position.min(own.len());
                position -= skipped;
                Records::new(file, own.start + skipped).take(own.len() - skipped)
            });
            Box::new(records.map(move |record| {
                let mut record = &record?[..];
                let sample = record.try_get_u32().ok().and_then(|at| samples.get(at as usize));
                sample.ok_or_else(SpillError::damaged)?.decode(&mut record)
            }))
        });
        any.into_iter().flatten()
    }
}

impl Queued for Row {
    fn bytes(&self) -> usize {
        footprint(self)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        encode_exact(self, out);
    }

    fn decode(&self, bytes: &mut &[u8]) -> Result<Self> {
        Ok(decode_exact(bytes)?)
    }
}

/// The key of a row.
impl Queued for Bytes {
    fn bytes(&self) -> usize {
        self.len()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.put_u32(self.len() as u32);
        out.extend_from_slice(self);
    }

    fn decode(&self, bytes: &mut &[u8]) -> Result<Self> {
        let length = bytes.try_get_u32().ok();
        let key = length.and_then(|length| bytes.split_off(..length as usize));
        Ok(Bytes::copy_from_slice(key.ok_or_else(SpillError::damaged)?))
    }
}

impl<T: Queued> Queued for Option<T> {
    fn bytes(&self) -> usize {
        self.as_ref().map_or(0, T::bytes)
    }

    fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Some(own), Some(other)) => own.is_like(other),
            (own, other) => own.is_none() && other.is_none(),
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.iter().for_each(|item| item.encode(out));
    }

    fn decode(&self, bytes: &mut &[u8]) -> Result<Self> {
        self.as_ref().map(|sample| sample.decode(bytes)).transpose()
    }
}

impl<A: Queued, B: Queued> Queued for (A, B) {
    fn bytes(&self) -> usize {
        self.0.bytes() + self.1.bytes()
    }

    fn is_like(&self, other: &Self) -> bool {
        self.0.is_like(&other.0) && self.1.is_like(&other.1)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
        self.1.encode(out);
    }

    fn decode(&self, bytes: &mut &[u8]) -> Result<Self> {
        Ok((self.0.decode(bytes)?, self.1.decode(bytes)?))
    }
}
