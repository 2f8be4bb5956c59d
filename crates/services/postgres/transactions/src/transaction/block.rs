//! Blocks of sorted records in temporary files.
//!
//! A block has its records, then where each of them ends (u32), then their count (u32). A record is
//! the length of its key (u32), twice its number plus one if it has a value (u64), key and value.
//!
//! The records of a sorted batch have one number, and their keys differ little. A block of these is
//! stored *packed* if that halves it: its [`SortedRows`], the number (u64), and the count 0.

use std::cell::RefCell;
use std::sync::{Arc, OnceLock, Weak};

use bytes::{Buf, BufMut, Bytes};
use mutants::Threshold;
use sql_rows::{SortedRows, SortedRowsBuilder};

use crate::spill::{BlockFile, SpillError, TempSpace};

/// A lookup reads one block.
const BLOCK_BYTES: usize = 16 << 10;
/// A block is so many times as long as its first key at least, since that stays in memory.
const BYTES_PER_KEY_BYTE: usize = 64;
const HEAD_BYTES: usize = 12;
const OFFSET_BYTES: usize = 4;
/// Space is freed by whole files. They are longer if a session would have more than `FILES`.
const FILE_BYTES: usize = 16 << 20;
const FILES: u64 = 32;
const CACHED_BLOCKS: usize = 64;

/// One write or read of a key. Records are sorted by key, and then by descending number.
#[derive(Clone)]
pub(super) struct Record {
    pub(super) key: Bytes,
    pub(super) number: u64,
    pub(super) value: Option<Bytes>,
}

#[derive(Clone)]
pub(super) struct Block {
    bytes: Bytes,
    pub(super) records: usize,
}

impl Block {
    fn of(bytes: Bytes) -> Option<Block> {
        let (packed, count) = bytes.split_last_chunk()?;
        let records = u32::from_be_bytes(*count) as usize;
        if records > 0 {
            return Some(Block { bytes, records });
        }
        let (rows, number) = packed.split_last_chunk()?;
        let (rows, number) = (SortedRows::decode(bytes.slice_ref(rows)).ok()?, *number);
        let bytes = Vec::with_capacity(BLOCK_BYTES + BLOCK_BYTES / 4);
        let mut block = BlockBuilder { bytes, ..BlockBuilder::default() };
        rows.for_each(|key, value| block.put(key, u64::from_be_bytes(number), Some(value)));
        let records = block.put_ends();
        Some(Block { bytes: block.bytes.into(), records })
    }

    fn number_at(&self, offset: usize) -> usize {
        (&self.bytes[offset..]).get_u32() as usize
    }

    /// Where the record before this one ends.
    fn start(&self, record: usize) -> usize {
        let ends = self.bytes.len() - OFFSET_BYTES * (self.records + 1);
        record.checked_sub(1).map_or(0, |before| self.number_at(ends + OFFSET_BYTES * before))
    }

    pub(super) fn key(&self, record: usize) -> &[u8] {
        let start = self.start(record);
        &self.bytes[start + HEAD_BYTES..][..self.number_at(start)]
    }

    /// It keeps the block in memory.
    pub(super) fn record(&self, record: usize) -> Record {
        let start = self.start(record);
        let mut head = &self.bytes[start..];
        let (key_end, tagged) = (start + HEAD_BYTES + head.get_u32() as usize, head.get_u64());
        let value = (tagged & 1 == 1).then(|| self.bytes.slice(key_end..self.start(record + 1)));
        Record { key: self.bytes.slice(start + HEAD_BYTES..key_end), number: tagged >> 1, value }
    }

    /// The first record whose key is not smaller.
    pub(super) fn position(&self, key: &[u8]) -> usize {
        let (mut low, mut high) = (0, self.records);
        while low < high {
            let middle = low.midpoint(high);
            if self.key(middle) < key { low = middle + 1 } else { high = middle }
        }
        low
    }
}

/// Has its file once that is closed, and can be shared between threads.
type FileCell = OnceLock<BlockFile>;

/// An entry of a run's sparse index. A file vanishes with its last one.
pub(super) struct BlockHandle {
    pub(super) first_key: Box<[u8]>,
    pub(super) least_number: u64,
    file: Arc<FileCell>,
    place: usize,
}

impl BlockHandle {
    /// Its file must be closed: see [`OpenFile::read`].
    pub(super) fn read(&self) -> Result<Block, SpillError> {
        OpenFile::default().read(self)
    }
}

/// The blocks that lookups have read last, the latest first.
#[derive(Default)]
pub(super) struct BlockCache(RefCell<Vec<(Weak<FileCell>, usize, Block)>>);

impl BlockCache {
    pub(super) fn read(&self, handle: &BlockHandle, open: &OpenFile) -> Result<Block, SpillError> {
        let mut cached = self.0.borrow_mut();
        let known = cached.iter().position(|(file, place, _)| {
            *place == handle.place && file.as_ptr() == Arc::as_ptr(&handle.file)
        });
        match known {
            Some(known) => cached[..=known].rotate_right(1),
            None => {
                let block = open.read(handle)?;
                cached.truncate(CACHED_BLOCKS - 1);
                cached.insert(0, (Arc::downgrade(&handle.file), handle.place, block));
            }
        }
        Ok(cached[0].2.clone())
    }
}

/// The file that takes the next blocks. It is closed when this is dropped.
#[derive(Default)]
pub(super) struct OpenFile(Option<(BlockFile, Arc<FileCell>)>);

impl OpenFile {
    /// A block of this file, or of one that is closed.
    pub(super) fn read(&self, handle: &BlockHandle) -> Result<Block, SpillError> {
        let own = self.0.as_ref().filter(|(_, cell)| Arc::ptr_eq(cell, &handle.file));
        let file = own.map(|(file, _)| file).or(handle.file.get());
        let bytes = file.expect("other files are closed").read(handle.place)?;
        Block::of(bytes).ok_or_else(SpillError::damaged)
    }

    pub(super) fn close(&mut self) {
        if let Some((file, cell)) = self.0.take() {
            cell.get_or_init(|| file);
        }
    }

    /// Frees the file if none of its blocks is needed any more.
    pub(super) fn drop_if_unused(&mut self) {
        self.0.take_if(|(_, cell)| Arc::strong_count(cell) == 1);
    }

    fn append(
        &mut self,
        block: &mut Vec<u8>,
        space: &TempSpace,
    ) -> Result<(Arc<FileCell>, usize), SpillError> {
        let (file, cell) = match &mut self.0 {
            Some(open) => open,
            none => none.insert((BlockFile::create(space)?, Arc::default())),
        };
        let appended = file.append(block).map(|place| (Arc::clone(cell), place));
        let least = Threshold::SpilledWriteBytes.of(FILE_BYTES) as u64;
        if appended.is_err() || file.bytes() >= least.max(space.progress.temporary_bytes() / FILES)
        {
            self.close();
        }
        appended
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        self.close();
    }
}

#[derive(Default)]
pub(super) struct BlockBuilder {
    bytes: Vec<u8>,
    ends: Vec<u32>,
    first_key: Box<[u8]>,
    least_number: u64,
    /// The same records, as long as they can be packed.
    packed: Option<SortedRowsBuilder>,
}

impl BlockBuilder {
    pub(super) fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        let most = BLOCK_BYTES.max(BYTES_PER_KEY_BYTE * self.first_key.len());
        Threshold::SpillBlockBytes.is_reached(self.bytes.len(), most)
    }

    pub(super) fn push(&mut self, Record { key, number, value }: &Record) {
        if self.is_empty() {
            (self.first_key, self.least_number) = (key[..].into(), *number);
            self.packed = Some(SortedRowsBuilder::default());
        }
        match (&mut self.packed, value) {
            (Some(packed), Some(value)) if *number == self.least_number => packed.push(key, value),
            _ => self.packed = None,
        }
        self.least_number = self.least_number.min(*number);
        self.put(key, *number, value.as_deref());
    }

    fn put(&mut self, key: &[u8], number: u64, value: Option<&[u8]>) {
        let short = |length: usize| u32::try_from(length).expect("keys and rows have a limit");
        self.bytes.put_u32(short(key.len()));
        self.bytes.put_u64(number << 1 | u64::from(value.is_some()));
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value.unwrap_or_default());
        self.ends.push(short(self.bytes.len()));
    }

    /// Ends the block, and returns the number of its records.
    fn put_ends(&mut self) -> usize {
        let count = self.ends.len();
        self.ends.drain(..).chain([count as u32]).for_each(|end| self.bytes.put_u32(end));
        count
    }

    /// Moves the records to a file.
    pub(super) fn write(
        &mut self,
        open: &mut OpenFile,
        space: &TempSpace,
    ) -> Result<BlockHandle, SpillError> {
        self.put_ends();
        // Duplicates of a unique key, and the rows of fixed storages, cannot be packed.
        let packed = self.packed.take().and_then(|packed| packed.finish().ok());
        if let Some(rows) = packed.filter(|rows| 2 * rows.encoded().len() <= self.bytes.len()) {
            self.bytes.clear();
            self.bytes.extend_from_slice(rows.encoded());
            self.bytes.put_u64(self.least_number);
            self.bytes.put_u32(0);
        }
        let (file, place) = open.append(&mut self.bytes, space)?;
        let first_key = std::mem::take(&mut self.first_key);
        Ok(BlockHandle { first_key, least_number: self.least_number, file, place })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes a block and reads it back. Returns its size in the file.
    fn stored_bytes(records: &[Record]) -> u64 {
        let (mut block, mut file) = (BlockBuilder::default(), OpenFile::default());
        let space = TempSpace::default();
        records.iter().for_each(|record| block.push(record));
        let handle = block.write(&mut file, &space).unwrap();
        let read = file.read(&handle).unwrap();
        let fields = |Record { key, number, value }| (key, number, value);
        let read = (0..read.records).map(|record| fields(read.record(record)));
        assert!(read.eq(records.iter().cloned().map(fields)));
        space.progress.temporary_bytes()
    }

    #[test]
    fn only_the_puts_of_one_sorted_batch_are_packed() {
        let entry = |row: u8| {
            let key = Bytes::from([&b"tab:value"[..], &[row]].concat());
            Record { value: Some(key.slice(9..)), key, number: 7 }
        };
        let batch: Vec<Record> = (0..100).map(entry).collect();
        assert!(stored_bytes(&batch) < 5 * 100);
        let last = [
            Record { number: 8, ..entry(100) },
            Record { number: 6, ..entry(100) },
            Record { value: None, ..entry(100) },
            Record { value: Some(Bytes::new()), ..entry(99) },
        ];
        for last in last {
            assert!(stored_bytes(&[&batch[..], &[last]].concat()) > 20 * 100);
        }
    }
}
