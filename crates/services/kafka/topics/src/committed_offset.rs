//! The encoding of committed offsets, in commands and in the state.

use crate::command::{CommittedOffset, TopicPartition};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::LogIndex;
use store::DecodeError;
use store::codec::{get_i64, get_string, get_u32, get_u64, get_u128, put_bytes};

pub(crate) fn put_place(out: &mut BytesMut, place: TopicPartition) {
    out.put_u128(place.topic);
    out.put_u32(place.index);
}

pub(crate) fn get_place(input: &mut Bytes) -> Result<TopicPartition, DecodeError> {
    Ok(TopicPartition { topic: get_u128(input)?, index: get_u32(input)? })
}

pub(crate) fn put_offset(out: &mut BytesMut, offset: &CommittedOffset) {
    out.put_u64(offset.offset);
    out.put_i32(offset.leader_epoch);
    put_bytes(out, offset.metadata.as_bytes());
    out.put_i64(offset.at_ms);
}

/// The log index at which an offset was committed, which the state has behind the offset. Zero for
/// offsets from before members kept it.
pub(crate) fn committed_at(record: &Bytes) -> LogIndex {
    let mut record = record.clone();
    get_offset(&mut record).and_then(|_| get_u64(&mut record)).unwrap_or(0)
}

pub(crate) fn get_offset(input: &mut Bytes) -> Result<CommittedOffset, DecodeError> {
    Ok(CommittedOffset {
        offset: get_u64(input)?,
        leader_epoch: get_u32(input)?.cast_signed(),
        metadata: get_string(input)?,
        at_ms: get_i64(input)?,
    })
}
