//! Makes record batches in Kafka's format 2, for records that no Kafka client has sent.

use crate::command::Producer;
use crate::record_batch::{HEADER_BYTES, LENGTH_FROM, MAGIC, seal};
use crate::records::put_varint;
use bytes::{BufMut, Bytes, BytesMut};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewRecord {
    pub key: Option<Bytes>,
    /// `None` deletes the key in a compacted topic.
    pub value: Option<Bytes>,
    pub headers: Vec<RecordHeader>,
    /// In milliseconds since 1970.
    pub timestamp_ms: i64,
}

/// A record may have several headers of one name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    pub name: Bytes,
    pub value: Option<Bytes>,
}

/// The first batch of an idempotent producer's epoch: its sequence numbers begin at 0.
///
/// # Panics
/// If there are no records.
#[must_use]
pub fn new_batch(producer: Producer, records: &[NewRecord]) -> Bytes {
    let base = records.first().expect("a batch has records").timestamp_ms;
    let newest = records.iter().map(|record| record.timestamp_ms).max().unwrap_or(base);
    let mut body = BytesMut::new();
    let mut one = BytesMut::new();
    for (offset, record) in records.iter().enumerate() {
        one.clear();
        one.put_u8(0);
        put_varint(&mut one, record.timestamp_ms.wrapping_sub(base));
        put_varint(&mut one, offset as i64);
        put_field(&mut one, record.key.as_deref());
        put_field(&mut one, record.value.as_deref());
        put_varint(&mut one, record.headers.len() as i64);
        for header in &record.headers {
            put_field(&mut one, Some(&header.name));
            put_field(&mut one, header.value.as_deref());
        }
        put_varint(&mut body, one.len() as i64);
        body.put_slice(&one);
    }
    let length = HEADER_BYTES + body.len();
    let mut batch = BytesMut::with_capacity(length);
    batch.put_i64(0);
    batch.put_u32((length - LENGTH_FROM) as u32);
    batch.put_i32(-1);
    batch.put_u8(MAGIC);
    batch.put_u32(0);
    batch.put_i16(0);
    batch.put_u32(records.len() as u32 - 1);
    batch.put_i64(base);
    batch.put_i64(newest);
    batch.put_i64(producer.id);
    batch.put_i16(producer.epoch);
    batch.put_i32(0);
    batch.put_u32(records.len() as u32);
    batch.put_slice(&body);
    seal(&mut batch);
    batch.freeze()
}

fn put_field(out: &mut BytesMut, field: Option<&[u8]>) {
    match field {
        Some(field) => {
            put_varint(out, field.len() as i64);
            out.put_slice(field);
        }
        None => put_varint(out, -1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record_batch::check_batch;
    use crate::records::{Records, check_keys};

    #[test]
    fn a_new_batch_is_accepted_and_read_as_written() {
        let record = |key: Option<&'static str>, timestamp_ms| NewRecord {
            key: key.map(|key| Bytes::from_static(key.as_bytes())),
            value: key.map(|_| Bytes::from(vec![7; 300])),
            headers: vec![RecordHeader { name: "h".into(), value: key.map(Bytes::from) }],
            timestamp_ms,
        };
        let records = [record(Some("a"), 50), record(Some(""), 40), record(None, 60)];
        let batch = new_batch(Producer { id: 9, epoch: 4 }, &records);
        let header = check_batch(&batch).expect("it is valid");
        assert_eq!((header.records, header.last_sequence()), (3, 2));
        assert_eq!((header.base_timestamp, header.max_timestamp), (50, 60));
        assert_eq!((header.producer_id, header.producer_epoch), (9, 4));
        let read = Records::of(&batch, &header).expect("the records are valid");
        let keys: Vec<_> = read.iter().map(|record| (record.key, record.is_tombstone)).collect();
        assert_eq!(keys, [(Some(&b"a"[..]), false), (Some(&b""[..]), false), (None, true)]);
        assert!(batch.ends_with(b"\x02\x02h\x01"), "one header, whose value is null");
        assert!(check_keys(&batch).is_err(), "one has no key");
        assert!(check_keys(&new_batch(Producer { id: 9, epoch: 4 }, &records[..2])).is_ok());
    }
}
