//! The machine of a group of chunks.
//!
//! Invariants: a chunk's record lists exactly its stored blocks, and the main record is the sum of
//! all blocks' lengths.

use crate::ChunkId;
use crate::command::Command;
use crate::records::{IN_SNAPSHOTS, Stored, block_key, chunk_key, total_bytes};
use bytes::Bytes;
use std::sync::Arc;
use store::{
    Batch, Caller, DecodeError, EngineSnapshot, Kind, Layout, Machine, MachineKind, Needs, Parcel,
    Proposable, Proposal, SnapshotParts, SnapshotSink, StateView, Stop, StoreFailure,
};

/// The number of this kind (`store::MachineKind::code`).
pub const CODE: u8 = 10;

/// The kind of groups that hold chunks.
#[must_use]
pub fn kind() -> Kind {
    Arc::new(ChunkKind)
}

#[derive(Debug)]
struct ChunkKind;

impl MachineKind for ChunkKind {
    fn code(&self) -> u8 {
        CODE
    }

    fn open(&self, view: &StateView) -> Result<Box<dyn Machine>, StoreFailure> {
        let bytes = total_bytes(view.own_record());
        let bytes = bytes.map_err(|_| view.corrupt("the sum of its blocks"))?;
        Ok(Box::new(ChunkMachine { bytes }))
    }

    fn takes(&self, command: &Proposal) -> bool {
        command.of::<Command>().is_some()
    }

    fn needs(&self, command: &Bytes) -> Result<Needs, DecodeError> {
        Command::decode(command.clone()).map(|command| command.needs())
    }

    fn encode_answer(&self, _: &Parcel) -> Option<Bytes> {
        Some(Bytes::new())
    }

    fn decode_answer(&self, answer: Bytes) -> Result<Parcel, DecodeError> {
        if answer.is_empty() { Ok(Parcel::new(())) } else { Err(DecodeError("it has content")) }
    }

    fn snapshot_parts(&self) -> Box<dyn SnapshotParts> {
        Box::new(IN_SNAPSHOTS)
    }

    fn snapshot_sink(
        &self,
        layout: Layout,
        own: &Bytes,
    ) -> Result<Box<dyn SnapshotSink>, DecodeError> {
        total_bytes(own)?;
        Ok(IN_SNAPSHOTS.sink(layout))
    }
}

struct ChunkMachine {
    bytes: u64,
}

impl Machine for ChunkMachine {
    fn apply(
        &mut self,
        batch: &mut Batch,
        _: Option<&Caller>,
        command: Bytes,
    ) -> Result<Parcel, Stop> {
        match Command::decode(command)? {
            Command::Put { chunk, index, bytes } => self.put(batch, chunk, index, bytes)?,
            Command::Drop(chunks) => {
                chunks.into_iter().try_for_each(|chunk| self.drop_chunk(batch, chunk))?;
            }
        }
        Ok(Parcel::new(()))
    }

    fn record(&self) -> Bytes {
        Bytes::copy_from_slice(&self.bytes.to_be_bytes())
    }
}

impl ChunkMachine {
    fn put(
        &mut self,
        batch: &mut Batch,
        chunk: ChunkId,
        index: u8,
        block: Bytes,
    ) -> Result<(), StoreFailure> {
        let mut stored = stored(batch, chunk)?.unwrap_or_default();
        if stored.has(index) {
            return Ok(());
        }
        stored.add(index, block.len());
        self.bytes += block.len() as u64;
        let key = block_key(batch.layout, chunk, index);
        batch.hash.note("block", &key[store::PREFIX_LENGTH..]);
        batch.hash.absorb_bytes(&block);
        batch.bytes += key.len() + block.len();
        batch.overlay.put(key, block);
        batch.overlay.put(chunk_key(batch.layout, chunk), stored.encode());
        Ok(())
    }

    fn drop_chunk(&mut self, batch: &mut Batch, chunk: ChunkId) -> Result<(), StoreFailure> {
        let Some(stored) = stored(batch, chunk)? else { return Ok(()) };
        self.bytes = self.bytes.saturating_sub(stored.bytes);
        batch.hash.note("drop", &chunk.encode());
        for index in (0..=u8::MAX).filter(|index| stored.has(*index)) {
            let key = block_key(batch.layout, chunk, index);
            batch.bytes += key.len();
            batch.overlay.delete(key);
        }
        batch.overlay.delete(chunk_key(batch.layout, chunk));
        Ok(())
    }
}

fn stored(batch: &Batch, chunk: ChunkId) -> Result<Option<Stored>, StoreFailure> {
    let corrupt = |_| StoreFailure::CorruptState { group: batch.layout.group, record: "a chunk" };
    let record = batch.overlay.get(&chunk_key(batch.layout, chunk))?;
    record.map(Stored::decode).transpose().map_err(corrupt)
}
