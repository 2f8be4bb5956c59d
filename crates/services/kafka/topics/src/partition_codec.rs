//! The encoding of partitions, their segments and their producers in the state.

use crate::partition::{ClosedSegment, OpenSegment, Partition, Presence};
use crate::producer_state::{ProducerBatch, ProducerState};
use bytes::{BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_flags, get_i64, get_u8, get_u32, get_u64, put_count};

fn ended(input: &Bytes) -> Result<(), DecodeError> {
    if input.is_empty() { Ok(()) } else { Err(DecodeError("bytes follow the end of a record")) }
}

pub(crate) fn encode_partition(partition: &Partition) -> Bytes {
    let mut out = BytesMut::with_capacity(64 + 12 * partition.epochs.len());
    out.put_u64(partition.start);
    out.put_u64(partition.end);
    out.put_u64(partition.appended_bytes);
    put_segment(&mut out, partition.segment);
    put_count(&mut out, partition.epochs.len());
    for (epoch, first) in &partition.epochs {
        out.put_i32(*epoch);
        out.put_u64(*first);
    }
    put_count(&mut out, partition.transactions.len());
    for (producer, first) in &partition.transactions {
        out.put_i64(*producer);
        out.put_u64(*first);
    }
    out.put_i64(partition.forgotten);
    out.put_u64(partition.compacted_until);
    if partition.presence != Presence::Here || partition.epochs_before != 0 {
        out.put_u8(partition.presence as u8);
        out.put_i32(partition.epochs_before);
    }
    out.freeze()
}

pub(crate) fn decode_partition(mut record: Bytes) -> Result<Partition, DecodeError> {
    let input = &mut record;
    let (start, end, appended_bytes) = (get_u64(input)?, get_u64(input)?, get_u64(input)?);
    let segment = get_segment(input)?;
    let epochs = get_u32(input)?;
    let epochs = (0..epochs).map(|_| Ok((get_u32(input)?.cast_signed(), get_u64(input)?)));
    let epochs = epochs.collect::<Result<_, DecodeError>>()?;
    let open = get_u32(input)?;
    let open = (0..open).map(|_| Ok((get_i64(input)?, get_u64(input)?)));
    let transactions = open.collect::<Result<_, DecodeError>>()?;
    let forgotten = get_i64(input)?;
    let compacted_until = get_u64(input)?;
    // Most partitions never move.
    let (mut presence, mut epochs_before) = (Presence::Here, 0);
    if !input.is_empty() {
        let known = Presence::ALL.get(usize::from(get_u8(input)?));
        presence = *known.ok_or(DecodeError("the place of a partition is unknown"))?;
        epochs_before = get_u32(input)?.cast_signed();
    }
    ended(&record)?;
    if start > end || segment.base > end || segment.bytes_before > appended_bytes {
        return Err(DecodeError("a partition ends before it begins"));
    }
    Ok(Partition {
        start,
        end,
        appended_bytes,
        compacted_until,
        segment,
        epochs,
        transactions,
        forgotten,
        presence,
        epochs_before,
    })
}

fn put_segment(out: &mut BytesMut, segment: OpenSegment) {
    out.put_u64(segment.base);
    out.put_u64(segment.bytes_before);
    out.put_i64(segment.max_timestamp);
}

fn get_segment(input: &mut Bytes) -> Result<OpenSegment, DecodeError> {
    let (base, bytes_before) = (get_u64(input)?, get_u64(input)?);
    Ok(OpenSegment { base, bytes_before, max_timestamp: get_i64(input)? })
}

/// Encodes a segment without its last offset, which is in the key.
pub(crate) fn encode_segment(segment: &ClosedSegment) -> Bytes {
    let mut out = BytesMut::with_capacity(32);
    put_segment(&mut out, segment.is);
    out.put_u64(segment.bytes);
    out.freeze()
}

pub(crate) fn decode_segment(
    last_offset: u64,
    mut record: Bytes,
) -> Result<ClosedSegment, DecodeError> {
    let is = get_segment(&mut record)?;
    let bytes = get_u64(&mut record)?;
    ended(&record)?;
    Ok(ClosedSegment { last_offset, is, bytes })
}

/// Flags behind a producer's batches.
const MAY_SKIP: u8 = 1;
/// The number of the first batch follows.
const EXPECTS: u8 = 2;

pub(crate) fn encode_producer(producer: &ProducerState) -> Bytes {
    let mut out = BytesMut::with_capacity(16 + 16 * producer.batches.len());
    out.put_i32(producer.epoch.into());
    out.put_u64(producer.coordinator);
    out.put_i64(producer.at_ms);
    put_count(&mut out, producer.batches.len());
    for batch in &producer.batches {
        out.put_i32(batch.first_sequence);
        out.put_i32(batch.last_sequence);
        out.put_u64(batch.offset);
    }
    // Only after a restore or an admission, until the producer writes again.
    let may_skip = if producer.may_skip { MAY_SKIP } else { 0 };
    match producer.expects {
        Some(first) => {
            out.put_u8(may_skip | EXPECTS);
            out.put_i32(first);
        }
        None if producer.may_skip => out.put_u8(may_skip),
        None => {}
    }
    out.freeze()
}

pub(crate) fn decode_producer(mut record: Bytes) -> Result<ProducerState, DecodeError> {
    let input = &mut record;
    let epoch = i16::try_from(get_u32(input)?.cast_signed());
    let epoch = epoch.map_err(|_| DecodeError("an epoch is too large"))?;
    let coordinator = get_u64(input)?;
    let (at_ms, count) = (get_i64(input)?, get_u32(input)?);
    let batch = |_| {
        let first_sequence = get_u32(input)?.cast_signed();
        let last_sequence = get_u32(input)?.cast_signed();
        Ok(ProducerBatch { first_sequence, last_sequence, offset: get_u64(input)? })
    };
    let batches = (0..count).map(batch).collect::<Result<_, DecodeError>>()?;
    let flags = if input.is_empty() { 0 } else { get_flags(input, MAY_SKIP | EXPECTS)? };
    let expects = (flags & EXPECTS != 0).then(|| get_u32(input)).transpose()?;
    ended(&record)?;
    Ok(ProducerState {
        epoch,
        coordinator,
        at_ms,
        batches,
        may_skip: flags & MAY_SKIP != 0,
        expects: expects.map(u32::cast_signed),
    })
}
