//! The keys, values and headers of a batch's records, for people who look at a topic.

use crate::record_batch::BatchHeader;
use crate::records::{Record, Records, field, varint};
use store::DecodeError;

/// The decompressed records of one batch.
pub struct BatchContents {
    header: BatchHeader,
    records: Records,
}

/// One record, as a consumer gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordContents<'a> {
    pub offset: u64,
    pub timestamp_ms: i64,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// Their count, then names and values in turn.
    headers: &'a [u8],
}

impl BatchContents {
    /// # Errors
    /// If the records cannot be decompressed, or one of them is damaged.
    pub fn of(batch: &[u8], header: BatchHeader) -> Result<BatchContents, DecodeError> {
        Ok(BatchContents { records: Records::of(batch, &header)?, header })
    }

    /// In the order of their offsets.
    pub fn records(&self) -> impl Iterator<Item = RecordContents<'_>> {
        self.records.iter().filter_map(|record| contents(&self.header, &record).ok())
    }
}

impl<'a> RecordContents<'a> {
    /// Names and values, up to the first header that is damaged.
    pub fn headers(&self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + use<'a> {
        let mut input = self.headers;
        let count = varint(&mut input).unwrap_or(0);
        (0..count).map_while(move |_| Some((field(&mut input).ok()??, field(&mut input).ok()?)))
    }
}

fn contents<'a>(
    header: &BatchHeader,
    record: &Record<'a>,
) -> Result<RecordContents<'a>, DecodeError> {
    let mut input = record.rest;
    varint(&mut input)?;
    let (key, value) = (field(&mut input)?, field(&mut input)?);
    let own_time = header.base_timestamp.wrapping_add(record.timestamp_delta);
    Ok(RecordContents {
        offset: header.base_offset + u64::from(record.offset_delta),
        timestamp_ms: if header.has_append_time() { header.max_timestamp } else { own_time },
        key,
        value,
        headers: input,
    })
}
