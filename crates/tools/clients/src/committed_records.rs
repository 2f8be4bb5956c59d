//! The records of a fetch that a consumer with `read_committed` sees.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read};

use bytes::Bytes;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::records::{Compression, Record, RecordBatchDecoder};

use crate::kafka_connection::Failure;

/// Bytes of a batch before its attributes and the distance of its last offset from the first.
const LAST_OFFSET_DELTA_AT: usize = 23;

/// Most bytes of a batch's records once they are decompressed.
const RECORDS_BYTES_MAX: usize = 128 << 20;

/// Java's clients put snappy blocks behind this magic and two version numbers.
const XERIAL: &[u8] = b"\x82SNAPPY\0";

#[derive(Debug)]
pub struct Committed {
    pub records: Vec<Record>,
    pub next_offset: i64,
    /// Whether compaction has removed records before `next_offset`.
    pub has_gaps: bool,
}

/// Takes the key and the value of a record.
pub type RecordSink<'a> = &'a mut dyn FnMut(Option<&[u8]>, Option<&[u8]>) -> io::Result<()>;

impl Committed {
    /// Passes on the records below an offset. Unlike its callers, this loop is optimised.
    pub fn pass_below(self, end: i64, sink: RecordSink<'_>) -> io::Result<()> {
        let mut records = self.records.into_iter().filter(|record| record.offset < end);
        records.try_for_each(|record| sink(record.key.as_deref(), record.value.as_deref()))
    }
}

/// The committed records from an offset on. An aborted transaction ends at its producer's next
/// marker.
pub fn committed(answered: PartitionData, from: i64) -> Result<Committed, Failure> {
    let damaged = |why: String| Failure::Damaged(format!("a node sent corrupt records: {why}"));
    let mut batches = answered.records.unwrap_or_default();
    let mut aborted = answered.aborted_transactions.unwrap_or_default();
    aborted.sort_unstable_by_key(|one| one.first_offset);
    let mut aborted = aborted.into_iter().peekable();
    let mut ignored = BTreeSet::new();
    let mut read = Committed { records: Vec::new(), next_offset: from, has_gaps: false };
    let mut seen = 0;
    let infos = RecordBatchDecoder::decode_batch_info(&mut batches.clone());
    for info in infos.map_err(|error| damaged(error.to_string()))? {
        let last = last_offset(&batches).ok_or_else(|| damaged("a batch is too short".into()))?;
        let plain = |records: &mut Bytes, codec| Ok(decompress(std::mem::take(records), codec)?);
        let batch = RecordBatchDecoder::decode_with_custom_compression(&mut batches, Some(plain));
        let records = batch.map_err(|error| damaged(error.to_string()))?.records;
        seen += records.iter().filter(|record| record.offset >= from).count() as u64;
        while let Some(one) = aborted.next_if(|one| one.first_offset <= last) {
            ignored.insert(one.producer_id.0);
        }
        if info.control {
            ignored.remove(&info.producer_id);
        } else if !info.transactional || !ignored.contains(&info.producer_id) {
            read.records.extend(records.into_iter().filter(|record| record.offset >= from));
        }
        read.next_offset = read.next_offset.max(last.saturating_add(1));
    }
    Ok(Committed { has_gaps: seen < read.next_offset.abs_diff(from), ..read })
}

/// The last offset of the first batch. After compaction it may have no record.
fn last_offset(batches: &[u8]) -> Option<i64> {
    let first = i64::from_be_bytes(*batches.first_chunk()?);
    let delta = i32::from_be_bytes(*batches.get(LAST_OFFSET_DELTA_AT..)?.first_chunk()?);
    first.checked_add(delta.into())
}

fn decompress(records: Bytes, codec: Compression) -> io::Result<Bytes> {
    let packed = &records[..];
    let reader: Box<dyn Read> = match codec {
        Compression::None => return Ok(records.clone()),
        Compression::Snappy => return snappy(packed),
        Compression::Gzip => Box::new(flate2::read::MultiGzDecoder::new(packed)),
        Compression::Lz4 => Box::new(lz4_flex::frame::FrameDecoder::new(packed)),
        Compression::Zstd => {
            Box::new(ruzstd::decoding::StreamingDecoder::new(packed).map_err(io::Error::other)?)
        }
    };
    let mut plain = Vec::new();
    reader.take(RECORDS_BYTES_MAX as u64 + 1).read_to_end(&mut plain)?;
    if plain.len() > RECORDS_BYTES_MAX { Err(too_large()) } else { Ok(plain.into()) }
}

fn snappy(packed: &[u8]) -> io::Result<Bytes> {
    let mut plain = Vec::new();
    let mut add = |block: &[u8]| {
        if plain.len() + snap::raw::decompress_len(block)? > RECORDS_BYTES_MAX {
            return Err(too_large());
        }
        plain.extend(snap::raw::Decoder::new().decompress_vec(block)?);
        Ok(())
    };
    if let Some(mut rest) = packed.strip_prefix(XERIAL).and_then(|rest| rest.get(8..)) {
        while let Some((length, blocks)) = rest.split_first_chunk() {
            let parts = blocks.split_at_checked(u32::from_be_bytes(*length) as usize);
            let (block, after) = parts.ok_or(ErrorKind::UnexpectedEof)?;
            add(block)?;
            rest = after;
        }
    } else {
        add(packed)?;
    }
    Ok(plain.into())
}

fn too_large() -> io::Error {
    io::Error::other(format!("a batch has more than {} MiB", RECORDS_BYTES_MAX >> 20))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record_batch::{ProducerId, encode_batch};
    use kafka_protocol::messages::fetch_response::AbortedTransaction;
    use std::io::Write;

    /// As a member sends it: with the offset that it got.
    fn batch(first: i64, values: &[&'static str], transaction_of: Option<i64>) -> Vec<u8> {
        let contents = values.iter().map(|value| (None, Bytes::from_static(value.as_bytes())));
        let producer = ProducerId { id: transaction_of.unwrap_or(1), epoch: 0 };
        let mut batch = encode_batch(contents, transaction_of.is_some(), producer, 0).to_vec();
        // The first offset is not part of the checksum.
        batch[..8].copy_from_slice(&first.to_be_bytes());
        batch
    }

    #[test]
    fn records_of_aborted_transactions_and_old_ones_are_left_out() {
        let batches = [
            batch(4, &["old", "a"], None),
            batch(6, &["aborted"], Some(7)),
            batch(7, &["b"], Some(8)),
        ];
        let aborted = AbortedTransaction::default().with_producer_id(7.into()).with_first_offset(6);
        let answered = PartitionData::default()
            .with_records(Some(batches.concat().into()))
            .with_aborted_transactions(Some(vec![aborted]));
        let read = committed(answered, 5).expect("whole");
        assert!(!read.has_gaps, "an aborted record is no gap");
        let values: Vec<Bytes> = read.records.into_iter().filter_map(|it| it.value).collect();
        assert_eq!((values, read.next_offset), (vec![Bytes::from("a"), Bytes::from("b")], 8));
        assert_eq!(committed(PartitionData::default(), 5).expect("empty").next_offset, 5);
    }

    #[test]
    fn an_offset_without_a_record_is_a_gap() {
        let batches = [batch(4, &["a"], None), batch(6, &["b"], None)].concat();
        let answered = PartitionData::default().with_records(Some(batches.into()));
        assert!(committed(answered, 4).expect("whole").has_gaps);
    }

    #[test]
    fn every_codec_of_kafkas_clients_is_read() {
        let plain = b"records ".repeat(100);
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
        gzip.write_all(&plain).and_then(|()| lz4.write_all(&plain)).expect("in memory");
        let snappy = snap::raw::Encoder::new().compress_vec(&plain).expect("it is small");
        let framed = [XERIAL, &[0; 8], &(snappy.len() as u32).to_be_bytes(), &snappy].concat();
        let level = ruzstd::encoding::CompressionLevel::Fastest;
        for (codec, packed) in [
            (Compression::Gzip, gzip.finish().expect("in memory")),
            (Compression::Lz4, lz4.finish().expect("in memory")),
            (Compression::Snappy, snappy),
            (Compression::Snappy, framed),
            (Compression::Zstd, ruzstd::encoding::compress_to_vec(&plain[..], level)),
        ] {
            assert_eq!(decompress(packed.into(), codec).expect("whole"), plain);
        }
    }
}
