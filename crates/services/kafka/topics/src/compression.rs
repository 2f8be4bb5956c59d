//! The compression codecs of Kafka's clients.
//!
//! Partitions store compressed batches as they come.

use crate::limits::RECORDS_BYTES_MAX;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use std::io::{Read, Write};
use store::DecodeError;

/// The number of gzip in a batch's attributes.
pub(crate) const GZIP: i16 = 1;
const SNAPPY: i16 = 2;
const LZ4: i16 = 3;
const ZSTD: i16 = 4;

/// Java's clients put snappy blocks behind this magic and two version numbers.
const XERIAL: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER: usize = 16;

const UNREADABLE: DecodeError = DecodeError("its records cannot be decompressed");
pub(crate) const TOO_LARGE: DecodeError =
    DecodeError("its records take more than 16 MiB uncompressed");
const _: () = assert!(RECORDS_BYTES_MAX == 16 << 20, "the message names the limit");

/// Decompresses the records of a batch.
///
/// # Errors
/// If they are damaged, too many, or of an unknown codec.
pub(crate) fn decompress(codec: i16, records: &[u8]) -> Result<Vec<u8>, DecodeError> {
    match codec {
        0 if records.len() > RECORDS_BYTES_MAX => Err(TOO_LARGE),
        0 => Ok(records.to_vec()),
        GZIP => read(GzDecoder::new(records), RECORDS_BYTES_MAX),
        SNAPPY => snappy(records),
        LZ4 => read(lz4_flex::frame::FrameDecoder::new(records), RECORDS_BYTES_MAX),
        ZSTD => {
            let decoder = ruzstd::decoding::StreamingDecoder::new(records);
            read(decoder.map_err(|_| UNREADABLE)?, RECORDS_BYTES_MAX)
        }
        _ => Err(DecodeError("its codec is unknown")),
    }
}

/// Reads everything, unless it is more than `most` bytes.
fn read(from: impl Read, most: usize) -> Result<Vec<u8>, DecodeError> {
    let mut records = Vec::new();
    from.take(most as u64 + 1).read_to_end(&mut records).map_err(|_| UNREADABLE)?;
    if records.len() > most { Err(TOO_LARGE) } else { Ok(records) }
}

fn snappy(mut input: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let mut records = Vec::new();
    if !input.starts_with(XERIAL) {
        block(input, &mut records)?;
        return Ok(records);
    }
    input = input.get(XERIAL_HEADER..).ok_or(UNREADABLE)?;
    while !input.is_empty() {
        let (length, rest) = input.split_first_chunk().ok_or(UNREADABLE)?;
        let length = u32::from_be_bytes(*length) as usize;
        let (compressed, rest) = rest.split_at_checked(length).ok_or(UNREADABLE)?;
        block(compressed, &mut records)?;
        input = rest;
    }
    Ok(records)
}

fn block(compressed: &[u8], records: &mut Vec<u8>) -> Result<(), DecodeError> {
    let length = snap::raw::decompress_len(compressed).map_err(|_| UNREADABLE)?;
    if records.len() + length > RECORDS_BYTES_MAX {
        return Err(TOO_LARGE);
    }
    let block = snap::raw::Decoder::new().decompress_vec(compressed).map_err(|_| UNREADABLE)?;
    records.extend_from_slice(&block);
    Ok(())
}

/// Compresses records with gzip, which every client reads.
pub(crate) fn gzip(records: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(records).expect("memory does not fail");
    encoder.finish().expect("memory does not fail")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn every_codec_is_read() {
        let records = b"records, records and more records".repeat(100);
        assert_eq!(decompress(GZIP, &gzip(&records)), Ok(records.clone()));
        let snappy = snap::raw::Encoder::new().compress_vec(&records).expect("it is small");
        assert_eq!(decompress(SNAPPY, &snappy), Ok(records.clone()));
        let mut framed = [XERIAL, &[0, 0, 0, 1, 0, 0, 0, 1]].concat();
        for _ in 0..2 {
            framed.extend_from_slice(&(snappy.len() as u32).to_be_bytes());
            framed.extend_from_slice(&snappy);
        }
        assert_eq!(decompress(SNAPPY, &framed), Ok(records.repeat(2)));
        let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
        lz4.write_all(&records).expect("memory does not fail");
        assert_eq!(decompress(LZ4, &lz4.finish().expect("complete")), Ok(records.clone()));
        let level = ruzstd::encoding::CompressionLevel::Fastest;
        let zstd = ruzstd::encoding::compress_to_vec(&records[..], level);
        assert_eq!(decompress(ZSTD, &zstd), Ok(records));
        assert!(decompress(7, &[]).is_err());
    }

    #[test]
    fn small_input_does_not_take_any_amount_of_memory() {
        let zipped = gzip(&[0; 1000]);
        assert!(zipped.len() < 100);
        let limited = |most| read(GzDecoder::new(&zipped[..]), most).map(|records| records.len());
        assert_eq!((limited(1000), limited(999)), (Ok(1000), Err(TOO_LARGE)));
    }

    proptest! {
        #[test]
        fn damaged_records_are_refused_never_a_panic(codec in 0..6_i16, bytes: Vec<u8>) {
            let _ = decompress(codec, &bytes);
            let _ = decompress(SNAPPY, &[XERIAL, &bytes].concat());
        }
    }
}
