//! Write Fence: whether the cluster rejects writes, because a standby takes its place.
//!
//! Invariants: a permanent fence stays. Changes count only in the term and the order in which a
//! leader has made them, so a late one cannot lift a newer fence. Not here: the rejection itself,
//! which each member does before the log (`replica`).

use crate::key_layout::META_FENCE;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{Monotonic, Term};
use store::codec::{get_u8, get_u64};
use store::{Batch, DecodeError, EngineSnapshot, Layout, Refusal, Stop, StoreFailure};

pub(crate) const FENCE_LEVEL: u32 = 6;
const OUTDATED: Refusal = Refusal { code: 63, detail: 0 };

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WriteFence {
    #[default]
    Open = 0,
    /// A planned promotion is under way, and can still be canceled.
    Temporary = 1,
    /// A standby was promoted.
    Permanent = 2,
}

/// A command of the leader, and the record of the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FenceChange {
    pub fence: WriteFence,
    pub term: Term,
    /// By that leader's clock.
    pub made: Monotonic,
}

impl FenceChange {
    pub(crate) fn run(self, batch: &mut Batch) -> Result<(), Stop> {
        let is_outdated = read(&batch.overlay, batch.layout)?.is_some_and(|last| {
            last.fence == WriteFence::Permanent || (self.term, self.made) < (last.term, last.made)
        });
        if is_outdated || self.term != batch.position.term {
            return Err(Stop::Refused(OUTDATED));
        }
        let mut record = BytesMut::new();
        self.encode(&mut record);
        batch.hash.note("fence", &record);
        batch.overlay.put(batch.layout.meta(META_FENCE), record.freeze());
        Ok(())
    }

    pub(crate) fn encode(self, out: &mut BytesMut) {
        out.put_u8(self.fence as u8);
        out.put_u64(self.term.0);
        out.put_u64(self.made.0);
    }

    pub(crate) fn decode(input: &mut Bytes) -> Result<FenceChange, DecodeError> {
        let all = [WriteFence::Open, WriteFence::Temporary, WriteFence::Permanent];
        let fence =
            *all.get(usize::from(get_u8(input)?)).ok_or(DecodeError("its fence is unknown"))?;
        Ok(FenceChange { fence, term: Term(get_u64(input)?), made: Monotonic(get_u64(input)?) })
    }
}

pub(crate) fn read(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<Option<FenceChange>, StoreFailure> {
    let record = snapshot.get(&layout.meta(META_FENCE))?;
    let change = record.map(|mut record| FenceChange::decode(&mut record)).transpose();
    change
        .map_err(|_| StoreFailure::CorruptState { group: layout.group, record: "the write fence" })
}
