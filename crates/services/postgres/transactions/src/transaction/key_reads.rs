//! Key Reads: the single keys that a transaction depends on, each checked by itself.
//!
//! They are numbered and spilled as writes are. The value of a record is the read's timestamp.

use bytes::Bytes;
use sql_rows::{Read, Span, Timestamp};

use super::block::Record;
use super::numbering::Dead;
use super::runs::{Frozen, Runs};
use crate::spill::{SpillError, TempSpace};

/// Memory of one read besides its key, about.
const READ_BYTES: usize = 64;

#[derive(Default)]
pub(super) struct KeyReads {
    /// In the order of their numbers, which begin at `spilled_below`.
    memory: Vec<(Bytes, Timestamp)>,
    bytes: usize,
    runs: Runs,
    spilled_below: u64,
    forgotten: Dead,
}

impl KeyReads {
    pub(super) fn note(&mut self, key: &Bytes, since: Timestamp) {
        if self.memory.last().is_none_or(|(last, then)| last != key || since < *then) {
            self.bytes += READ_BYTES + key.len();
            self.memory.push((key.clone(), since));
        }
    }

    /// The number of the next read.
    pub(super) fn next(&self) -> u64 {
        self.spilled_below + self.memory.len() as u64
    }

    pub(super) fn begin_statement(&mut self) {
        self.runs.statement_start = self.next();
    }

    /// The reads from this number on. `None` if some are spilled.
    pub(super) fn starting_at(&self, number: u64) -> Option<impl Iterator<Item = Read>> {
        let reads = self.memory.get(number.checked_sub(self.spilled_below)? as usize..)?;
        Some(reads.iter().map(|(key, since)| Read { span: Span::key(key), since: *since }))
    }

    pub(super) fn forget_from(&mut self, number: u64) {
        let kept = (number.saturating_sub(self.spilled_below) as usize).min(self.memory.len());
        let forgotten = self.memory.drain(kept..);
        self.bytes -= forgotten.map(|(key, _)| READ_BYTES + key.len()).sum::<usize>();
        if number < self.spilled_below {
            self.forgotten.add(number..self.spilled_below);
            self.runs.drop_from(number);
        }
    }

    pub(super) fn spill(&mut self, space: &TempSpace) -> Result<(), SpillError> {
        self.runs.add(self.sorted().into_iter(), space)?;
        self.spilled_below = self.next();
        (self.memory, self.bytes) = (Vec::new(), 0);
        self.runs.merge(&self.forgotten, 0, space)
    }

    /// Those in memory, without the ones that an earlier read covers.
    fn sorted(&self) -> Vec<Record> {
        let mut reads: Vec<_> = self.memory.iter().zip(self.spilled_below..).collect();
        reads.sort_by(|((one, _), _), ((other, _), _)| one.cmp(other));
        reads.dedup_by(|((key, since), _), ((first, then), _)| key == first && since >= then);
        reads.chunk_by_mut(|((one, _), _), ((next, _), _)| one == next).for_each(<[_]>::reverse);
        let mut last = Bytes::new();
        let record = |((key, since), number): (&(Bytes, Timestamp), u64)| {
            if last != since.0.to_be_bytes()[..] {
                last = Bytes::copy_from_slice(&since.0.to_be_bytes());
            }
            Record { key: key.clone(), number, value: Some(last.clone()) }
        };
        reads.into_iter().map(record).collect()
    }

    pub(super) fn is_spilled(&self) -> bool {
        !self.runs.is_empty()
    }

    pub(super) fn spillable_bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.bytes + self.runs.memory()
    }

    /// At most so many.
    pub(super) fn keys_in_memory(&self) -> usize {
        self.memory.len()
    }

    pub(super) fn freeze(&mut self, is_wanted: impl Fn(u32) -> bool) -> Frozen {
        self.runs.close_file();
        self.runs.freeze(self.sorted().into_iter(), &self.forgotten, is_wanted)
    }

    /// None may be spilled.
    pub(super) fn into_reads(self) -> impl Iterator<Item = Read> {
        self.memory.into_iter().map(|(key, since)| Read { span: Span::key(&key), since })
    }
}

/// When the read of a record was made.
pub(super) fn since(record: &Record) -> Timestamp {
    let bytes = record.value.as_ref().and_then(|value| value.first_chunk());
    Timestamp(bytes.map_or(0, |bytes| u64::from_be_bytes(*bytes)))
}
