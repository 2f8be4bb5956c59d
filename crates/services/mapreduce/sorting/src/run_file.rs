//! A run: sorted lines with their counts, partition by partition, in one file.
//!
//! ```text
//! file    blocks of partition 0, of partition 1, …, index
//! block   stored length u32, plain length u32, checksum u32, records: LZ4 if the lengths differ
//! record  count varint, length varint, line
//! index   the end of each partition u64, partitions u32, checksum u32
//! ```
//! Numbers are little-endian. A block's CRC-32C covers its offset and its lengths too.

use crate::limits::{BLOCK_BYTES, BLOCK_BYTES_MAX, PARTITIONS_MAX};
use std::io::{self, ErrorKind, Write};
use std::ops::Range;

const HEADER_BYTES: usize = 12;
const TRAILER_BYTES: u64 = 8;
/// After a block that LZ4 cannot shrink by an eighth, so many are stored as they are.
const PLAIN_BLOCKS: u32 = 15;

/// A file that is read by offsets.
pub trait ReadAt: Send {
    fn size(&self) -> io::Result<u64>;

    /// Fills all of `bytes`.
    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()>;
}

/// A run whose index is read.
pub struct Run {
    file: Box<dyn ReadAt>,
    /// Names the file in errors.
    name: String,
    partitions: Vec<Range<u64>>,
}

impl Run {
    /// # Errors
    /// `InvalidData` if the file is no whole run.
    pub fn open(file: Box<dyn ReadAt>, name: String) -> io::Result<Run> {
        let mut run = Run { file, name, partitions: Vec::new() };
        let trailer_at = run.file.size()?.checked_sub(TRAILER_BYTES);
        let trailer_at = trailer_at.ok_or_else(|| run.damaged())?;
        let mut trailer = [0; TRAILER_BYTES as usize];
        run.file.read_at(&mut trailer, trailer_at)?;
        let count = number(&trailer, 0);
        let index_at = trailer_at.checked_sub(8 * u64::from(count));
        let index_at = index_at.filter(|_| count <= PARTITIONS_MAX).ok_or_else(|| run.damaged())?;
        let mut index = vec![0; 8 * count as usize];
        run.file.read_at(&mut index, index_at)?;
        if checksum(index_at, &trailer[..4], &index) != number(&trailer, 4) {
            return Err(run.damaged());
        }
        let mut start = 0;
        for end in index.as_chunks().0.iter().map(|end| u64::from_le_bytes(*end)) {
            run.partitions.push(std::mem::replace(&mut start, end)..end);
        }
        Ok(run)
    }

    /// The run of one partition's lines.
    pub fn only(mut self, partition: u32) -> io::Result<Run> {
        let range = self.partitions.get(partition as usize).ok_or_else(|| self.damaged())?;
        self.partitions = vec![range.clone()];
        Ok(self)
    }

    pub(crate) fn partitions(&self) -> u32 {
        self.partitions.len() as u32
    }

    pub(crate) fn reader(&self, partition: u32) -> RunReader<'_> {
        let unread = self.partitions[partition as usize].clone();
        RunReader { run: self, unread, block: Vec::new(), line: 0..0, count: 0 }
    }

    fn damaged(&self) -> io::Error {
        io::Error::new(ErrorKind::InvalidData, format!("{} is corrupt", self.name))
    }
}

/// Reads one partition of a run.
pub(crate) struct RunReader<'a> {
    run: &'a Run,
    unread: Range<u64>,
    block: Vec<u8>,
    line: Range<usize>,
    pub(crate) count: u64,
}

impl RunReader<'_> {
    pub(crate) fn line(&self) -> &[u8] {
        &self.block[self.line.clone()]
    }

    /// Goes to the next line, if there is one.
    pub(crate) fn advance(&mut self) -> io::Result<bool> {
        if self.line.end == self.block.len() {
            if self.unread.is_empty() {
                return Ok(false);
            }
            self.read_block()?;
        }
        let mut at = self.line.end;
        let record = varint(&self.block, &mut at).zip(varint(&self.block, &mut at));
        let record = record.filter(|(_, length)| *length <= (self.block.len() - at) as u64);
        let (count, length) = record.ok_or_else(|| self.run.damaged())?;
        (self.count, self.line) = (count, at..at + length as usize);
        Ok(true)
    }

    fn read_block(&mut self) -> io::Result<()> {
        let offset = self.unread.start;
        let mut header = [0; HEADER_BYTES];
        self.run.file.read_at(&mut header, offset)?;
        let (stored, plain) = (number(&header, 0) as usize, number(&header, 4) as usize);
        let end = offset.saturating_add((HEADER_BYTES + stored) as u64);
        if stored > plain || plain > BLOCK_BYTES_MAX || end > self.unread.end {
            return Err(self.run.damaged());
        }
        let mut bytes = vec![0; stored];
        self.run.file.read_at(&mut bytes, offset + HEADER_BYTES as u64)?;
        if checksum(offset, &header[..8], &bytes) != number(&header, 8) {
            return Err(self.run.damaged());
        }
        if stored < plain {
            bytes = lz4_flex::block::decompress(&bytes, plain).map_err(|_| self.run.damaged())?;
        }
        (self.block, self.line, self.unread.start) = (bytes, 0..0, end);
        Ok(())
    }
}

/// Writes a run. Lines must come in order.
pub(crate) struct RunWriter<'a> {
    out: &'a mut dyn Write,
    partitions: u32,
    /// Of the partitions that are complete.
    ends: Vec<u64>,
    written: u64,
    block: Vec<u8>,
    /// Room for a header and a compressed block.
    stored: Vec<u8>,
    plain_blocks_left: u32,
}

impl<'a> RunWriter<'a> {
    pub(crate) fn new(out: &'a mut dyn Write, partitions: u32) -> RunWriter<'a> {
        let (ends, block, stored) = (Vec::new(), Vec::new(), Vec::new());
        RunWriter { out, partitions, ends, written: 0, block, stored, plain_blocks_left: 0 }
    }

    pub(crate) fn push(&mut self, partition: u32, line: &[u8], count: u64) -> io::Result<()> {
        self.end_partitions_before(partition)?;
        push_varint(&mut self.block, count);
        push_varint(&mut self.block, line.len() as u64);
        self.block.extend_from_slice(line);
        if self.block.len() >= BLOCK_BYTES { self.write_block() } else { Ok(()) }
    }

    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.end_partitions_before(self.partitions)?;
        let mut index: Vec<u8> = self.ends.iter().flat_map(|end| end.to_le_bytes()).collect();
        let count = self.partitions.to_le_bytes();
        let checksum = checksum(self.written, &count, &index);
        index.extend(count.into_iter().chain(checksum.to_le_bytes()));
        self.out.write_all(&index)
    }

    #[inline]
    fn end_partitions_before(&mut self, partition: u32) -> io::Result<()> {
        assert!(self.ends.len() <= partition as usize, "partitions come in order");
        while self.ends.len() < partition as usize {
            self.write_block()?;
            self.ends.push(self.written);
        }
        Ok(())
    }

    fn write_block(&mut self) -> io::Result<()> {
        let plain = self.block.len();
        if plain == 0 {
            return Ok(());
        }
        let room = HEADER_BYTES + lz4_flex::block::get_maximum_output_size(plain);
        self.stored.resize(room.max(self.stored.len()), 0);
        let (header, body) = self.stored.split_at_mut(HEADER_BYTES);
        let mut stored = plain;
        if self.plain_blocks_left == 0 {
            stored = lz4_flex::block::compress_into(&self.block, body).map_err(io::Error::other)?;
            self.plain_blocks_left = if stored > plain - plain / 8 { PLAIN_BLOCKS } else { 0 };
        } else {
            self.plain_blocks_left -= 1;
        }
        if stored >= plain {
            stored = plain;
            body[..plain].copy_from_slice(&self.block);
        }
        header[..4].copy_from_slice(&(stored as u32).to_le_bytes());
        header[4..8].copy_from_slice(&(plain as u32).to_le_bytes());
        let checksum = checksum(self.written, &header[..8], &body[..stored]);
        header[8..].copy_from_slice(&checksum.to_le_bytes());
        self.out.write_all(&self.stored[..HEADER_BYTES + stored])?;
        self.written += (HEADER_BYTES + stored) as u64;
        self.block.clear();
        Ok(())
    }
}

fn checksum(offset: u64, header: &[u8], body: &[u8]) -> u32 {
    let place = crc32c::crc32c(&offset.to_le_bytes());
    crc32c::crc32c_append(crc32c::crc32c_append(place, header), body)
}

fn number(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(*bytes[at..].first_chunk().expect("headers have a fixed size"))
}

fn push_varint(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

fn varint(bytes: &[u8], at: &mut usize) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.get(*at)?;
        *at += 1;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}
