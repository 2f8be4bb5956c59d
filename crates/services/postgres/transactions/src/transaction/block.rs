//! Blocks of sorted records in temporary files.
//!
//! A block has its records, then where each of them ends (u32), then their count (u32). A record is
//! the length of its key (u32), twice its number plus one if it has a value (u64), key and value.

use std::cell::RefCell;
use std::sync::{Arc, OnceLock, Weak};

use bytes::{Buf, BufMut, Bytes};
use mutants::Threshold;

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
        let count = bytes.last_chunk().ok_or_else(SpillError::damaged)?;
        Ok(Block { records: u32::from_be_bytes(*count) as usize, bytes })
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
        }
        let short = |length: usize| u32::try_from(length).expect("keys and rows have a limit");
        self.least_number = self.least_number.min(*number);
        self.bytes.put_u32(short(key.len()));
        self.bytes.put_u64(number << 1 | u64::from(value.is_some()));
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value.as_deref().unwrap_or_default());
        self.ends.push(short(self.bytes.len()));
    }

    /// Moves the records to a file.
    pub(super) fn write(
        &mut self,
        open: &mut OpenFile,
        space: &TempSpace,
    ) -> Result<BlockHandle, SpillError> {
        let count = self.ends.len() as u32;
        self.ends.drain(..).chain([count]).for_each(|end| self.bytes.put_u32(end));
        let (file, place) = open.append(&mut self.bytes, space)?;
        let first_key = std::mem::take(&mut self.first_key);
        Ok(BlockHandle { first_key, least_number: self.least_number, file, place })
    }
}
