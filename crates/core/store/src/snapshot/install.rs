//! Installs a snapshot: stores its chunks in a new generation of keys, then makes that generation
//! live.

use super::codec::{ChunkError, HEADER, SESSION, TRAILER, open_chunk};
use super::{SnapshotRefusal, SnapshotWrite};
use crate::WriteBatch;
use crate::chain_hash::ChainHash;
use crate::codec::{DecodeError, get_bytes, get_u8, get_u64};
use crate::idempotent_receiver::check_record;
use crate::key_layout::{
    GenerationRecord, Layout, META_MEMBERSHIP, META_STATE, SESSIONS, StateRecord,
};
use crate::limits::STATE_FORMAT;
use crate::machine::{Kind, SnapshotSink};
use bytes::Bytes;
use clocks::{GroupId, LogPosition};

/// A snapshot that is being received. Once its content was refused, it cannot be continued.
pub(crate) struct Staging {
    position: LogPosition,
    layout: Layout,
    kind: Kind,
    next: u64,
    checksum: ChainHash,
    header: Option<Header>,
}

struct Header {
    record: StateRecord,
    membership: Option<Bytes>,
    sink: Box<dyn SnapshotSink>,
}

/// What the caller must do after a chunk.
pub(crate) enum Staged {
    /// Return this result. There is nothing to write.
    Answer(SnapshotWrite),
    /// Write this batch. The chunk is then stored.
    Store(WriteBatch),
    /// Write this batch. The snapshot is then the live state.
    Switch(WriteBatch),
}

/// A record of a snapshot, for tools that inspect it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TakenRecord {
    /// The type of the record (docs/internals/formats.md, State).
    pub tag: u8,
    /// The bytes after the tag.
    pub fields: Bytes,
}

impl Staging {
    /// Begins a snapshot in an empty generation.
    pub(crate) fn new(position: LogPosition, layout: Layout, kind: Kind) -> Staging {
        Staging { position, layout, kind, next: 0, checksum: ChainHash(0), header: None }
    }

    pub(crate) fn position(&self) -> LogPosition {
        self.position
    }

    pub(crate) fn generation(&self) -> u32 {
        self.layout.generation
    }

    /// Checks a chunk and returns the batch to write. The following chunk is then expected, so the
    /// caller must not continue if it fails to write the batch.
    pub(crate) fn take(&mut self, chunk: u64, data: &[u8], done: bool) -> Staged {
        self.take_and_show(chunk, data, done, &mut |_| {})
    }

    fn take_and_show(
        &mut self,
        chunk: u64,
        data: &[u8],
        done: bool,
        show: &mut dyn FnMut(TakenRecord),
    ) -> Staged {
        let refuse = |refusal| Staged::Answer(SnapshotWrite::Refused(refusal));
        if chunk + 1 == self.next {
            return Staged::Answer(SnapshotWrite::Written);
        }
        if chunk != self.next {
            return refuse(SnapshotRefusal::Unexpected { next: self.next });
        }
        let records = match open_chunk(data, self.position, chunk) {
            Ok(records) => records,
            Err(ChunkError::Damaged) => return refuse(SnapshotRefusal::Damaged),
            Err(ChunkError::Foreign(reason)) => return refuse(SnapshotRefusal::Foreign(reason)),
        };
        let batch = match self.translate(records, done, show) {
            Ok(batch) => batch,
            Err(DecodeError(reason)) => return refuse(SnapshotRefusal::Foreign(reason)),
        };
        self.next += 1;
        if done { Staged::Switch(self.switch(batch)) } else { Staged::Store(batch) }
    }

    fn translate(
        &mut self,
        mut input: Bytes,
        done: bool,
        show: &mut dyn FnMut(TakenRecord),
    ) -> Result<WriteBatch, DecodeError> {
        let (mut batch, mut ended) = (WriteBatch::default(), false);
        while !input.is_empty() {
            if ended {
                return Err(DecodeError("the snapshot goes on behind its end"));
            }
            let before = input.clone();
            let tag = get_u8(&mut input)?;
            match (tag, &mut self.header) {
                (HEADER, None) => self.header = Some(self.read_header(&mut input)?),
                (_, None) => {
                    return Err(DecodeError("the snapshot does not begin with its header"));
                }
                (HEADER, Some(_)) => return Err(DecodeError("the snapshot has two headers")),
                (TRAILER, Some(_)) => {
                    if get_u64(&mut input)? != self.checksum.0 {
                        return Err(DecodeError("the snapshot's checksum is wrong"));
                    }
                    ended = true;
                    continue;
                }
                (SESSION, Some(_)) => {
                    let (name, value) = (get_bytes(&mut input)?, get_bytes(&mut input)?);
                    check_record(name.clone(), value.clone())?;
                    batch.put(self.layout.key(SESSIONS, &name), value);
                }
                (tag, Some(header)) => header.sink.take(tag, &mut input, &mut batch)?,
            }
            let record = before.slice(..before.len() - input.len());
            self.checksum.note("record", &record);
            show(TakenRecord { tag, fields: record.slice(1..) });
        }
        if ended != done {
            return Err(DecodeError("the snapshot's end is not where it was announced"));
        }
        Ok(batch)
    }

    fn read_header(&self, input: &mut Bytes) -> Result<Header, DecodeError> {
        let foreign = DecodeError("the snapshot's header is of something else");
        let kind = get_u8(input)?;
        let record = StateRecord::decode(get_bytes(input)?)?;
        let present = get_u8(input)? != 0;
        let membership = get_bytes(input)?;
        let membership = present.then_some(membership);
        if kind != self.kind.code() || record.applied != self.position {
            return Err(foreign);
        }
        let sink = self.kind.snapshot_sink(self.layout, &record.own)?;
        Ok(Header { record, membership, sink })
    }

    fn switch(&self, mut batch: WriteBatch) -> WriteBatch {
        let header = self.header.as_ref().expect("an end comes behind a header");
        batch.put(self.layout.meta(META_STATE), header.record.encode());
        if let Some(membership) = &header.membership {
            batch.put(self.layout.meta(META_MEMBERSHIP), membership.clone());
        }
        let live = GenerationRecord { format: STATE_FORMAT, live: self.layout.generation };
        batch.put(GenerationRecord::key(self.layout.group), live.encode());
        batch
    }
}

/// Checks a snapshot in the same way as an installation, without storing it.
pub struct SnapshotChecker {
    staging: Staging,
}

impl SnapshotChecker {
    /// For a snapshot at `position` of a group of this kind.
    #[must_use]
    pub fn new(position: LogPosition, kind: Kind) -> SnapshotChecker {
        // The batches are never written, so any layout will do.
        let layout = Layout { group: GroupId(0), generation: 1 };
        SnapshotChecker { staging: Staging::new(position, layout, kind) }
    }

    /// The machine's main record. `None` before the header was read.
    #[must_use]
    pub fn own_record(&self) -> Option<&Bytes> {
        self.staging.header.as_ref().map(|header| &header.record.own)
    }

    /// Checks the next chunk, and passes each of its records to `show`.
    ///
    /// # Errors
    /// What is wrong with the snapshot, as part of a sentence. No further chunk can be checked.
    pub fn take(
        &mut self,
        data: &[u8],
        done: bool,
        show: &mut dyn FnMut(TakenRecord),
    ) -> Result<(), &'static str> {
        match self.staging.take_and_show(self.staging.next, data, done, show) {
            Staged::Store(_) | Staged::Switch(_) => Ok(()),
            Staged::Answer(SnapshotWrite::Refused(SnapshotRefusal::Foreign(reason))) => Err(reason),
            Staged::Answer(_) => Err("a chunk of the snapshot is damaged"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::{Batch, Machine, MachineKind};
    use crate::snapshot::codec::seal;
    use crate::{Caller, Needs, Parcel, Proposal, StateView, Stop, StoreFailure};
    use clocks::Term;
    use proptest::prelude::*;
    use std::sync::Arc;

    const POSITION: LogPosition = LogPosition::new(Term(1), 9);

    /// Takes records of one byte.
    #[derive(Debug)]
    struct Bytewise;

    impl MachineKind for Bytewise {
        fn code(&self) -> u8 {
            9
        }
        fn open(&self, _: &StateView) -> Result<Box<dyn Machine>, StoreFailure> {
            Ok(Box::new(Nothing))
        }
        fn takes(&self, _: &Proposal) -> bool {
            false
        }
        fn needs(&self, _: &Bytes) -> Result<Needs, DecodeError> {
            Ok(Needs::NOTHING)
        }
        fn snapshot_sink(
            &self,
            _: Layout,
            _: &Bytes,
        ) -> Result<Box<dyn SnapshotSink>, DecodeError> {
            Ok(Box::new(Nothing))
        }
    }

    struct Nothing;

    impl Machine for Nothing {
        fn apply(&mut self, _: &mut Batch, _: Option<&Caller>, _: Bytes) -> Result<Parcel, Stop> {
            Ok(Parcel::new(()))
        }
        fn record(&self) -> Bytes {
            Bytes::new()
        }
    }

    impl SnapshotSink for Nothing {
        fn take(
            &mut self,
            _: u8,
            input: &mut Bytes,
            _: &mut WriteBatch,
        ) -> Result<(), DecodeError> {
            get_u8(input).map(drop)
        }
    }

    proptest! {
        /// Bytes of a peer whose checksum is right and whose content is anything.
        #[test]
        fn hostile_chunks_are_refused_or_stored_never_a_panic(
            bodies in prop::collection::vec(any::<Vec<u8>>(), 1..4),
            tags in prop::collection::vec(0..19u8, 3),
            done: bool,
        ) {
            let layout = Layout { group: GroupId(1), generation: 2 };
            let mut staging = Staging::new(POSITION, layout, Arc::new(Bytewise));
            let record = StateRecord { applied: POSITION, ..StateRecord::default() };
            let header = |writer: &mut crate::ChunkWriter| writer.put_header(9, &record, None);
            let first = seal(header, &[], POSITION, 0);
            prop_assert!(matches!(staging.take(0, &first, false), Staged::Store(_)));
            for (body, tag) in bodies.into_iter().zip(tags) {
                let garbage = [&[tag][..], &body].concat();
                let chunk = seal(|_| {}, &garbage, POSITION, staging.next);
                staging.take(staging.next, &chunk, done);
            }
        }
    }
}
