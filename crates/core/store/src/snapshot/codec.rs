//! Encodes and decodes the chunks of a snapshot (docs/internals/formats.md, State). A chunk
//! contains tagged records and a checksum. The checksum also covers the snapshot's position and the
//! chunk's number.

use crate::chain_hash::ChainHash;
use crate::codec::{DecodeError, get_u8, put_bytes};
use crate::failure::StoreFailure;
use crate::key_layout::{PREFIX_LENGTH, StateRecord, as_slices};
use crate::limits::SNAPSHOT_VERSION;
use crate::state_view::StateView;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::LogPosition;
use std::ops::Bound;

// The tags of the common records. Those of the machines are listed in docs/internals/formats.md. No
// number is used twice.
pub(super) const HEADER: u8 = 1;
pub(super) const SESSION: u8 = 3;
pub(super) const TRAILER: u8 = 5;
/// A single record, which several machines have.
pub const SINGLE: u8 = 12;

/// How much of a part was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Filled {
    /// All of it.
    Whole,
    /// The chunk is full. The next one continues from here.
    Until(Bytes),
}

/// Writes the records of one chunk.
pub struct ChunkWriter {
    out: BytesMut,
    checksum: ChainHash,
    chunk_bytes: usize,
}

/// Bytes of the version at the start and the CRC-32C at the end.
const FRAME: usize = 5;

impl ChunkWriter {
    pub(super) fn new(checksum: u64, chunk_bytes: usize) -> ChunkWriter {
        let mut out = BytesMut::new();
        out.put_u8(SNAPSHOT_VERSION);
        ChunkWriter { out, checksum: ChainHash(checksum), chunk_bytes }
    }

    fn length(&self) -> usize {
        self.out.len() + FRAME - 1
    }

    /// Whether the chunk has reached its size and must end.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.length() >= self.chunk_bytes
    }

    /// Whether a record of this size would make the chunk too long. An empty chunk accepts any
    /// record.
    #[must_use]
    pub fn has_no_room_for(&self, bytes: usize) -> bool {
        self.length() > FRAME && self.length() + bytes > self.chunk_bytes
    }

    /// Writes a record.
    pub fn put(&mut self, tag: u8, write: impl FnOnce(&mut BytesMut)) {
        let start = self.out.len();
        self.out.put_u8(tag);
        write(&mut self.out);
        self.checksum.note("record", &self.out[start..]);
    }

    /// The checksum of the snapshot's records up to here.
    pub(super) fn checksum(&self) -> u64 {
        self.checksum.0
    }

    pub(super) fn put_header(
        &mut self,
        kind: u8,
        record: &StateRecord,
        membership: Option<&Bytes>,
    ) {
        self.put(HEADER, |out| {
            out.put_u8(kind);
            put_bytes(out, &record.encode());
            out.put_u8(u8::from(membership.is_some()));
            put_bytes(out, membership.map_or(&[], |membership| &membership[..]));
        });
    }

    pub(super) fn put_trailer(&mut self) {
        self.out.put_u8(TRAILER);
        self.out.put_u64(self.checksum.0);
    }

    pub(super) fn finish(mut self, position: LogPosition, chunk: u64) -> Bytes {
        let checksum = chunk_checksum(&self.out, position, chunk);
        self.out.put_u32(checksum);
        self.out.freeze()
    }
}

/// Writes the records of a space without changing them: the key within the space, and the value.
///
/// # Errors
/// If the engine fails.
pub fn fill_space(
    view: &StateView,
    space: u8,
    tag: u8,
    from: &Bytes,
    out: &mut ChunkWriter,
) -> Result<Filled, StoreFailure> {
    let mut bounds = view.layout().space_bounds(space);
    if !from.is_empty() {
        bounds.0 = Bound::Excluded(from.clone());
    }
    let mut written = from.clone();
    let (from, to) = as_slices(&bounds);
    for pair in view.snapshot().scan(from, to) {
        let (key, value) = pair?;
        // The largest record fills almost a whole message to a peer, so it gets its own chunk.
        if value.len() >= out.chunk_bytes && out.has_no_room_for(value.len()) {
            return Ok(Filled::Until(written));
        }
        written = key.clone();
        out.put(tag, |out| {
            put_bytes(out, &key[PREFIX_LENGTH..]);
            put_bytes(out, &value);
        });
        if out.is_full() {
            return Ok(Filled::Until(key));
        }
    }
    Ok(Filled::Whole)
}

/// Writes the single record with this name, if it exists.
///
/// # Errors
/// If the engine fails.
pub fn fill_single(
    view: &StateView,
    name: u8,
    out: &mut ChunkWriter,
) -> Result<Filled, StoreFailure> {
    if let Some(record) = view.snapshot().get(&view.layout().meta(name))? {
        out.put(SINGLE, |out| {
            out.put_u8(name);
            put_bytes(out, &record);
        });
    }
    Ok(Filled::Whole)
}

fn chunk_checksum(bytes: &[u8], position: LogPosition, chunk: u64) -> u32 {
    let mut place = BytesMut::with_capacity(24);
    place.put_u64(position.term.0);
    place.put_u64(position.index);
    place.put_u64(chunk);
    crc32c::crc32c_append(crc32c::crc32c(&place), bytes)
}

/// A chunk of these records and bytes, as a peer may send it.
#[cfg(test)]
pub(super) fn seal(
    records: impl FnOnce(&mut ChunkWriter),
    bytes: &[u8],
    position: LogPosition,
    chunk: u64,
) -> Bytes {
    let mut writer = ChunkWriter::new(0, usize::MAX);
    records(&mut writer);
    writer.out.put_slice(bytes);
    writer.finish(position, chunk)
}

/// Why a chunk cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChunkError {
    /// The checksum is wrong.
    Damaged,
    /// The checksum is right, but this version cannot read the content.
    Foreign(&'static str),
}

impl From<DecodeError> for ChunkError {
    fn from(error: DecodeError) -> ChunkError {
        ChunkError::Foreign(error.0)
    }
}

/// Checks a chunk, and returns the bytes between version and checksum.
pub(super) fn open_chunk(
    data: &[u8],
    position: LogPosition,
    chunk: u64,
) -> Result<Bytes, ChunkError> {
    let Some((bytes, stored)) = data.split_last_chunk::<4>() else {
        return Err(ChunkError::Damaged);
    };
    if u32::from_be_bytes(*stored) != chunk_checksum(bytes, position, chunk) {
        return Err(ChunkError::Damaged);
    }
    let mut input = Bytes::copy_from_slice(bytes);
    if get_u8(&mut input)? != SNAPSHOT_VERSION {
        return Err(ChunkError::Foreign("the snapshot's version is unknown"));
    }
    Ok(input)
}
