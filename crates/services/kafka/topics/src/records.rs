//! The records within a batch, in Kafka's format 2. Log compaction, the check of new batches, and
//! the search for a time look at them.

use crate::compression::{GZIP, TOO_LARGE, decompress, gzip};
use crate::limits::{GROWN_BATCH_BYTES_MAX, RECORDS_BYTES_MAX};
use crate::record_batch::{
    ATTRIBUTES_AT, BadBatch, BatchHeader, DELETE_HORIZON, HEADER_BYTES, LENGTH_FROM,
    LOG_APPEND_TIME, MAX_TIMESTAMP_AT, seal,
};
use bytes::{BufMut, Bytes, BytesMut};
use std::borrow::Cow;
use store::DecodeError;

const CODEC: i16 = 7;
const BASE_TIMESTAMP_AT: usize = 27;
const COUNT_AT: usize = 57;

const DAMAGED: DecodeError = DecodeError("its records are damaged");

/// A record, as far as compaction looks at it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record<'a> {
    attributes: u8,
    pub(crate) timestamp_delta: i64,
    pub(crate) offset_delta: u32,
    pub(crate) key: Option<&'a [u8]>,
    /// A record without a value deletes its key.
    pub(crate) is_tombstone: bool,
    /// Its bytes from the offset's delta on.
    pub(crate) rest: &'a [u8],
}

/// The decompressed records of a batch. Invariant: all of them can be read.
///
/// They are read one at a time, since small records take several times their size once parsed.
pub(crate) struct Records {
    pub(crate) bytes: Vec<u8>,
}

impl Records {
    /// # Errors
    /// If they cannot be decompressed, or one of them is damaged.
    pub(crate) fn of(batch: &[u8], header: &BatchHeader) -> Result<Records, DecodeError> {
        let records = batch.get(HEADER_BYTES..).ok_or(DAMAGED)?;
        Records::check(decompress(header.attributes & CODEC, records)?, header.records)
    }

    fn check(bytes: Vec<u8>, count: u32) -> Result<Records, DecodeError> {
        let mut input = &bytes[..];
        for _ in 0..count {
            next(&mut input)?;
        }
        if input.is_empty() { Ok(Records { bytes }) } else { Err(DAMAGED) }
    }

    /// Whether a batch with only some of these records may be too large for [`rebuild`].
    pub(crate) fn may_outgrow(&self, header: &BatchHeader) -> bool {
        // What gzip cannot compress becomes a little longer.
        header.is_compressed() && self.bytes.len() > GROWN_BATCH_BYTES_MAX / 16 * 15
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Record<'_>> {
        each(&self.bytes)
    }
}

/// The records up to the first one that is damaged.
fn each(mut input: &[u8]) -> impl Iterator<Item = Record<'_>> {
    std::iter::from_fn(move || next(&mut input).ok())
}

/// The records without their compression. Those that are not compressed are not copied.
fn plain<'a>(batch: &'a [u8], header: &BatchHeader) -> Result<Cow<'a, [u8]>, DecodeError> {
    let records = batch.get(HEADER_BYTES..).ok_or(DAMAGED)?;
    match header.attributes & CODEC {
        0 => Ok(Cow::Borrowed(records)),
        codec => decompress(codec, records).map(Cow::Owned),
    }
}

fn next<'a>(input: &mut &'a [u8]) -> Result<Record<'a>, DecodeError> {
    let length = usize::try_from(varint(input)?).map_err(|_| DAMAGED)?;
    let (record, rest) = input.split_at_checked(length).ok_or(DAMAGED)?;
    *input = rest;
    one(record)
}

fn one(record: &[u8]) -> Result<Record<'_>, DecodeError> {
    let (attributes, mut input) = record.split_first().ok_or(DAMAGED)?;
    let timestamp_delta = varint(&mut input)?;
    let rest = input;
    let offset_delta = u32::try_from(varint(&mut input)?).map_err(|_| DAMAGED)?;
    let key = field(&mut input)?;
    let value = field(&mut input)?;
    let (attributes, is_tombstone) = (*attributes, value.is_none());
    Ok(Record { attributes, timestamp_delta, offset_delta, key, is_tombstone, rest })
}

/// Bytes behind their length; -1 stands for none.
pub(crate) fn field<'a>(input: &mut &'a [u8]) -> Result<Option<&'a [u8]>, DecodeError> {
    let length = varint(input)?;
    if length == -1 {
        return Ok(None);
    }
    let length = usize::try_from(length).map_err(|_| DAMAGED)?;
    let (field, rest) = input.split_at_checked(length).ok_or(DAMAGED)?;
    *input = rest;
    Ok(Some(field))
}

/// A signed number in zigzag coding, seven bits a byte.
pub(crate) fn varint(input: &mut &[u8]) -> Result<i64, DecodeError> {
    let mut number = 0_u64;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = input.split_first().ok_or(DAMAGED)?;
        *input = rest;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok((number >> 1) as i64 ^ -((number & 1) as i64));
        }
    }
    Err(DAMAGED)
}

pub(crate) fn put_varint(out: &mut BytesMut, number: i64) {
    let mut left = (number << 1 ^ number >> 63) as u64;
    while left >= 0x80 {
        out.put_u8(left as u8 | 0x80);
        left >>= 7;
    }
    out.put_u8(left as u8);
}

/// The batch with only these of its records. The others leave gaps in the offsets. With
/// `delete_horizon`, tombstones and markers in it may be deleted from that time on; as in Kafka,
/// the time takes the place of the first timestamp. `None` if the batch became too large: other
/// timestamps, and gzip instead of a better codec, can make it longer.
pub(crate) fn rebuild<'a>(
    batch: &[u8],
    header: &BatchHeader,
    records: impl Iterator<Item = Record<'a>>,
    delete_horizon: Option<i64>,
) -> Option<Bytes> {
    let base_timestamp = delete_horizon.unwrap_or(header.base_timestamp);
    let moved = header.base_timestamp.wrapping_sub(base_timestamp);
    let (mut count, mut newest) = (0_u32, i64::MIN);
    let mut body = BytesMut::with_capacity(batch.len());
    let mut one = BytesMut::new();
    for record in records {
        count += 1;
        newest = newest.max(header.base_timestamp.wrapping_add(record.timestamp_delta));
        one.clear();
        one.put_u8(record.attributes);
        put_varint(&mut one, record.timestamp_delta.wrapping_add(moved));
        one.put_slice(record.rest);
        put_varint(&mut body, one.len() as i64);
        body.put_slice(&one);
        if body.len() > RECORDS_BYTES_MAX {
            return None;
        }
    }
    let mut attributes = header.attributes & !CODEC;
    if delete_horizon.is_some() {
        attributes |= DELETE_HORIZON;
    }
    let mut out = BytesMut::with_capacity(HEADER_BYTES + body.len());
    out.put_slice(&batch[..HEADER_BYTES]);
    if header.is_compressed() {
        attributes |= GZIP;
        out.put_slice(&gzip(&body));
    } else {
        out.put_slice(&body);
    }
    if out.len() > batch.len().max(GROWN_BATCH_BYTES_MAX) {
        return None;
    }
    let length = (out.len() - LENGTH_FROM) as u32;
    out[8..LENGTH_FROM].copy_from_slice(&length.to_be_bytes());
    out[ATTRIBUTES_AT..ATTRIBUTES_AT + 2].copy_from_slice(&attributes.to_be_bytes());
    let timestamp = BASE_TIMESTAMP_AT..BASE_TIMESTAMP_AT + 8;
    out[timestamp].copy_from_slice(&base_timestamp.to_be_bytes());
    // The time of an append is that of the whole batch.
    if header.attributes & LOG_APPEND_TIME == 0 {
        let timestamp = MAX_TIMESTAMP_AT..MAX_TIMESTAMP_AT + 8;
        out[timestamp].copy_from_slice(&newest.to_be_bytes());
    }
    out[COUNT_AT..HEADER_BYTES].copy_from_slice(&count.to_be_bytes());
    seal(&mut out);
    Some(out.freeze())
}

/// The oldest and the newest time of a batch's records, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordTimes {
    pub oldest: i64,
    pub newest: i64,
}

/// Checks that consumers can read the records of a batch, as Kafka does, and returns their times.
/// Compressed records that take more than [`RECORDS_BYTES_MAX`] are not looked at (`None`).
///
/// # Errors
/// If one cannot be read.
pub fn check_records(batch: &[u8]) -> Result<Option<RecordTimes>, BadBatch> {
    let header = BatchHeader::read(batch)?;
    let checked = match plain(batch, &header) {
        Err(TOO_LARGE) => Ok(None),
        records => records.and_then(|records| check_all(&records, &header).map(Some)),
    };
    checked.map_err(|DecodeError(why)| BadBatch::Invalid(why))
}

fn check_all(mut input: &[u8], header: &BatchHeader) -> Result<RecordTimes, DecodeError> {
    let mut times = RecordTimes { oldest: i64::MAX, newest: i64::MIN };
    for _ in 0..header.records {
        let record = next(&mut input)?;
        check_rest(record.rest)?;
        let at = header.base_timestamp.wrapping_add(record.timestamp_delta);
        times = RecordTimes { oldest: times.oldest.min(at), newest: times.newest.max(at) };
    }
    if input.is_empty() { Ok(times) } else { Err(DAMAGED) }
}

/// Checks a record from its offset on: the headers must end where the record does.
fn check_rest(mut input: &[u8]) -> Result<(), DecodeError> {
    varint(&mut input)?;
    for _key_and_value in 0..2 {
        field(&mut input)?;
    }
    for _ in 0..u32::try_from(varint(&mut input)?).map_err(|_| DAMAGED)? {
        field(&mut input)?.ok_or(DAMAGED)?;
        field(&mut input)?;
    }
    if input.is_empty() { Ok(()) } else { Err(DAMAGED) }
}

/// Checks that every record of a batch has a key, as compacted topics need, and can be read.
/// Returns their times.
///
/// # Errors
/// If one has none, or the records cannot be read or are too large.
pub fn check_keys(batch: &[u8]) -> Result<RecordTimes, BadBatch> {
    let header = BatchHeader::read(batch)?;
    let invalid = |DecodeError(why)| BadBatch::Invalid(why);
    let records = Records::of(batch, &header).map_err(invalid)?;
    let times = check_all(&records.bytes, &header).map_err(invalid)?;
    if records.iter().all(|record| record.key.is_some()) {
        return Ok(times);
    }
    Err(BadBatch::Invalid("records of a compacted topic need keys"))
}

/// Offset and timestamp of the first record of a batch that is as new as `timestamp`. If the
/// records cannot be decompressed, the answer is the beginning of the batch: no record is passed
/// over.
#[must_use]
pub fn first_since(batch: &[u8], timestamp: i64) -> Option<(u64, i64)> {
    let header = BatchHeader::read(batch).ok()?;
    let Ok(records) = plain(batch, &header) else {
        return Some((header.base_offset, header.max_timestamp));
    };
    // The time of an append is that of the whole batch.
    let has_one_time = header.attributes & LOG_APPEND_TIME != 0;
    let place = |record: Record<'_>| {
        let own = header.base_timestamp.wrapping_add(record.timestamp_delta);
        let at = if has_one_time { header.max_timestamp } else { own };
        (header.base_offset + u64::from(record.offset_delta), at)
    };
    each(&records).map(place).find(|(_, at)| *at >= timestamp)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn numbers_are_read_as_written(number: i64) {
            let mut out = BytesMut::new();
            put_varint(&mut out, number);
            let mut input = &out[..];
            prop_assert_eq!(varint(&mut input), Ok(number));
            prop_assert!(input.is_empty());
        }

        #[test]
        fn damaged_records_are_refused_never_a_panic(bytes: Vec<u8>, count in 0..4_u32) {
            let _ = Records::check(bytes, count);
        }
    }
}
