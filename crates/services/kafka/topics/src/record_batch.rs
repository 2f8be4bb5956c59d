//! Record batches in Kafka's format 2: the header, the checksum, and the markers that end
//! transactions. Field names follow Apache Kafka's documentation of the message format.
//!
//! The checksum does not cover the offset and the leader epoch. So a broker can set them without
//! reading the records, which may be compressed. Keys and values are opaque, so schema evolution
//! is up to producers and consumers.

use bytes::{BufMut, Bytes, BytesMut};

/// Bytes before the first record.
pub const HEADER_BYTES: usize = 61;
pub(crate) const MAGIC: u8 = 2;
const MAGIC_AT: usize = 16;
/// The length field counts the bytes from this offset on.
pub(crate) const LENGTH_FROM: usize = 12;
/// The checksum covers the bytes from this offset on.
const CHECKED_FROM: usize = 21;

pub(crate) const ATTRIBUTES_AT: usize = 21;
pub(crate) const MAX_TIMESTAMP_AT: usize = 35;

pub(crate) const LOG_APPEND_TIME: i16 = 1 << 3;
const TRANSACTIONAL: i16 = 1 << 4;
const CONTROL: i16 = 1 << 5;
/// The first timestamp is the time from which tombstones and markers in the batch may be deleted.
pub(crate) const DELETE_HORIZON: i16 = 1 << 6;

/// Why a partition refuses a record batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadBatch {
    /// The batch has format 0 or 1, as from clients before Kafka 0.11.
    OldFormat,
    /// The checksum does not match, or the length is wrong.
    Corrupt,
    /// The checksum is right, but a field is invalid.
    Invalid(&'static str),
}

/// The fields of a batch's header that a partition needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    pub base_offset: u64,
    /// Length of the whole batch.
    pub bytes: usize,
    pub leader_epoch: i32,
    pub attributes: i16,
    pub last_offset_delta: u32,
    pub base_timestamp: i64,
    pub max_timestamp: i64,
    /// -1 if the producer is not idempotent.
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub base_sequence: i32,
    pub records: u32,
}

fn field<const N: usize>(batch: &[u8], at: usize) -> Option<[u8; N]> {
    batch.get(at..at + N)?.try_into().ok()
}

impl BatchHeader {
    /// Reads the header without looking at the records.
    ///
    /// # Errors
    /// If there is no header or it is inconsistent.
    pub fn read(batch: &[u8]) -> Result<BatchHeader, BadBatch> {
        // Messages of older formats are shorter than this header.
        match batch.get(MAGIC_AT) {
            Some(&MAGIC) => {}
            Some(..MAGIC) => return Err(BadBatch::OldFormat),
            _ => return Err(BadBatch::Corrupt),
        }
        let header = BatchHeader::fields(batch).ok_or(BadBatch::Corrupt)?;
        header.ok_or(BadBatch::Invalid("a count or an offset of the batch is negative"))
    }

    fn fields(batch: &[u8]) -> Option<Option<BatchHeader>> {
        let length = i32::from_be_bytes(field(batch, 8)?);
        let base_offset = i64::from_be_bytes(field(batch, 0)?);
        let last_offset_delta = i32::from_be_bytes(field(batch, 23)?);
        let records = i32::from_be_bytes(field(batch, 57)?);
        let numbers = || {
            Some(BatchHeader {
                base_offset: u64::try_from(base_offset).ok()?,
                bytes: usize::try_from(length).ok()? + LENGTH_FROM,
                leader_epoch: i32::from_be_bytes(field(batch, 12)?),
                attributes: i16::from_be_bytes(field(batch, ATTRIBUTES_AT)?),
                last_offset_delta: u32::try_from(last_offset_delta).ok()?,
                base_timestamp: i64::from_be_bytes(field(batch, 27)?),
                max_timestamp: i64::from_be_bytes(field(batch, MAX_TIMESTAMP_AT)?),
                producer_id: i64::from_be_bytes(field(batch, 43)?),
                producer_epoch: i16::from_be_bytes(field(batch, 51)?),
                base_sequence: i32::from_be_bytes(field(batch, 53)?),
                records: u32::try_from(records).ok()?,
            })
        };
        Some(numbers())
    }

    #[must_use]
    pub fn last_offset(&self) -> u64 {
        self.base_offset + u64::from(self.last_offset_delta)
    }

    /// Whether the producer numbers its batches.
    #[must_use]
    pub fn is_idempotent(&self) -> bool {
        self.producer_id >= 0
    }

    #[must_use]
    pub fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL != 0
    }

    /// Whether the batch is a marker that ends a transaction.
    #[must_use]
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// The time from which log compaction may delete tombstones and markers in the batch. `None` if
    /// it was never compacted.
    #[must_use]
    pub fn delete_horizon(&self) -> Option<i64> {
        (self.attributes & DELETE_HORIZON != 0).then_some(self.base_timestamp)
    }

    /// Whether all records have the time of their append, which is the newest time of the header.
    #[must_use]
    pub fn has_append_time(&self) -> bool {
        self.attributes & LOG_APPEND_TIME != 0
    }

    #[must_use]
    pub fn is_compressed(&self) -> bool {
        self.attributes & 7 != 0
    }

    /// The sequence number of the last record.
    #[must_use]
    pub fn last_sequence(&self) -> i32 {
        sequence_after(self.base_sequence, self.last_offset_delta)
    }
}

/// Adds to a sequence number. After the largest one, the numbers continue at 0.
pub(crate) fn sequence_after(base: i32, delta: u32) -> i32 {
    let next = i64::from(base) + i64::from(delta);
    (next % (i64::from(i32::MAX) + 1)) as i32
}

/// Checks a batch from a producer, including its checksum.
///
/// # Errors
/// Why partitions refuse it.
pub fn check_batch(batch: &[u8]) -> Result<BatchHeader, BadBatch> {
    let header = BatchHeader::read(batch)?;
    if header.bytes != batch.len() {
        // A producer sends exactly one batch for each partition.
        let is_longer = header.bytes < batch.len();
        let two = BadBatch::Invalid("a partition takes one batch in a request");
        return Err(if is_longer { two } else { BadBatch::Corrupt });
    }
    let checksum = u32::from_be_bytes(field(batch, 17).ok_or(BadBatch::Corrupt)?);
    if crc32c::crc32c(&batch[CHECKED_FROM..]) != checksum {
        return Err(BadBatch::Corrupt);
    }
    if header.records == 0 || header.records != header.last_offset_delta.wrapping_add(1) {
        return Err(BadBatch::Invalid("the batch counts its records wrongly"));
    }
    if header.is_control() {
        return Err(BadBatch::Invalid("clients may not write control records"));
    }
    if header.is_idempotent() && (header.base_sequence < 0 || header.producer_epoch < 0) {
        return Err(BadBatch::Invalid("an idempotent producer's batch has no sequence number"));
    }
    if header.is_transactional() && !header.is_idempotent() {
        return Err(BadBatch::Invalid("a transactional batch has no producer id"));
    }
    Ok(header)
}

/// A copy of the batch with its offset and leader epoch, as a partition stores it.
pub(crate) fn place_batch(batch: &[u8], offset: u64, leader_epoch: i32) -> Bytes {
    let mut placed = BytesMut::with_capacity(batch.len());
    placed.put_u64(offset);
    placed.put_slice(&batch[8..12]);
    placed.put_i32(leader_epoch);
    placed.put_slice(&batch[16..]);
    placed.freeze()
}

/// Replaces the producer's timestamps with one, for topics that store the time of the append.
#[must_use]
pub fn stamp_append_time(batch: &[u8], now_ms: i64) -> Bytes {
    with_time(batch, |attributes| attributes | LOG_APPEND_TIME, now_ms)
}

/// Corrects the newest time in the header of a batch whose records keep their own times.
#[must_use]
pub fn correct_newest_time(batch: &[u8], newest_ms: i64) -> Bytes {
    with_time(batch, |attributes| attributes & !LOG_APPEND_TIME, newest_ms)
}

fn with_time(batch: &[u8], change: impl Fn(i16) -> i16, time_ms: i64) -> Bytes {
    let mut changed = BytesMut::from(batch);
    let attributes = i16::from_be_bytes([changed[ATTRIBUTES_AT], changed[ATTRIBUTES_AT + 1]]);
    let attributes = change(attributes).to_be_bytes();
    changed[ATTRIBUTES_AT..ATTRIBUTES_AT + 2].copy_from_slice(&attributes);
    changed[MAX_TIMESTAMP_AT..MAX_TIMESTAMP_AT + 8].copy_from_slice(&time_ms.to_be_bytes());
    seal(&mut changed);
    changed.freeze()
}

pub(crate) fn seal(batch: &mut BytesMut) {
    let checksum = crc32c::crc32c(&batch[CHECKED_FROM..]);
    batch[17..21].copy_from_slice(&checksum.to_be_bytes());
}

/// Creates the marker batch that ends a producer's transaction.
pub(crate) fn marker_batch(
    (producer_id, producer_epoch): (i64, i16),
    (is_commit, coordinator_epoch): (bool, i32),
    now_ms: i64,
) -> Bytes {
    let mut record = BytesMut::new();
    // Attributes, and the deltas of timestamp and offset.
    record.put_slice(&[0, 0, 0]);
    // Lengths are zigzag varints: twice the number.
    record.put_u8(2 * 4);
    record.put_i16(0);
    record.put_i16(i16::from(is_commit));
    record.put_u8(2 * 6);
    record.put_i16(0);
    record.put_i32(coordinator_epoch);
    record.put_u8(0);
    let length = HEADER_BYTES + 1 + record.len();
    let mut batch = BytesMut::with_capacity(length);
    batch.put_i64(0);
    batch.put_i32((length - LENGTH_FROM) as i32);
    batch.put_i32(0);
    batch.put_u8(MAGIC);
    batch.put_u32(0);
    batch.put_i16(TRANSACTIONAL | CONTROL);
    batch.put_i32(0);
    batch.put_i64(now_ms);
    batch.put_i64(now_ms);
    batch.put_i64(producer_id);
    batch.put_i16(producer_epoch);
    batch.put_i32(-1);
    batch.put_i32(1);
    batch.put_u8(2 * record.len() as u8);
    batch.put_slice(&record);
    seal(&mut batch);
    batch.freeze()
}
