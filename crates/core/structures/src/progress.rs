//! Progress: how far the decisions of a group have come, which is the machine's main record.

use bytes::{BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::get_u64;

/// Decisions have consecutive numbers. Each leadership begins a new *round*, and another one if a
/// decision was lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The round of the last decision.
    pub round: u64,
    /// The number of the last decision.
    pub number: u64,
    /// In this round and those before it, a decision was lost. Nothing more of them is applied.
    pub lost: u64,
    /// The group's time in milliseconds, as of the last decision. It is no date.
    pub time_ms: u64,
}

impl Progress {
    /// Whether a decision relies on nothing but what was applied.
    pub(crate) fn admits(&self, round: u64, number: u64) -> bool {
        round >= self.round && round > self.lost && self.number.checked_add(1) == Some(number)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(32);
        for field in [self.round, self.number, self.lost, self.time_ms] {
            out.put_u64(field);
        }
        out.freeze()
    }

    /// An empty record is that of a new group.
    pub(crate) fn decode(mut record: Bytes) -> Result<Progress, DecodeError> {
        if record.is_empty() {
            return Ok(Progress::default());
        }
        let input = &mut record;
        let (round, number) = (get_u64(input)?, get_u64(input)?);
        let (lost, time_ms) = (get_u64(input)?, get_u64(input)?);
        let known = Progress { round, number, lost, time_ms };
        if record.is_empty() { Ok(known) } else { Err(DecodeError("bytes follow its end")) }
    }
}
