//! Decodes a compressed file, with all its members, streams or frames.
//!
//! Invariant: a file that is cut or damaged fails, as far as its format can tell. Snappy has no end
//! mark, so a cut between two of its blocks goes unnoticed.

use std::io::{self, BufRead, ErrorKind, Read, Write};

use bzip2::bufread::MultiBzDecoder;
use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{FrameDecoder, StreamingDecoder};
use xz4rust::XzDecoder;

use crate::file_format::Compression;
use crate::limits::{CHUNK_BYTES, DECODER_BYTES_MAX};
use crate::permanent;

pub fn copy(
    compression: Option<Compression>,
    from: &mut dyn BufRead,
    out: &mut dyn Write,
) -> io::Result<()> {
    let Some(compression) = compression else { return pump(from, out, |error| error) };
    match compression {
        Compression::Gzip => pump(&mut MultiGzDecoder::new(from), out, undecodable),
        Compression::Bzip2 => pump(&mut MultiBzDecoder::new(from), out, undecodable),
        Compression::Snappy => pump(&mut snap::read::FrameDecoder::new(from), out, undecodable),
        Compression::Xz => copy_xz(from, out),
        Compression::Zstd => copy_zstd(from, out),
        Compression::Lz4 => copy_lz4(from, out),
        Compression::HadoopSnappy => copy_hadoop_snappy(from, out),
    }
}

/// Errors of `out` stay as they are: a closed pipe is no damage.
fn pump(
    from: &mut dyn Read,
    out: &mut dyn Write,
    of_read: fn(io::Error) -> io::Error,
) -> io::Result<()> {
    let mut chunk = vec![0; CHUNK_BYTES];
    while let length @ 1.. = from.read(&mut chunk).map_err(of_read)? {
        out.write_all(&chunk[..length])?;
    }
    Ok(())
}

fn copy_xz(from: &mut dyn BufRead, out: &mut dyn Write) -> io::Result<()> {
    let mut decoder = XzDecoder::in_heap_with_alloc_dict_size(0, DECODER_BYTES_MAX);
    let mut chunk = vec![0; CHUNK_BYTES];
    while !from.fill_buf()?.is_empty() {
        let step = decoder.decode(from.fill_buf()?, &mut chunk);
        let step = step.map_err(|error| undecodable(io::Error::other(error)))?;
        from.consume(step.input_consumed());
        out.write_all(&chunk[..step.output_produced()])?;
        if step.is_end_of_stream() {
            // Zeros may follow a stream.
            while from.fill_buf()?.first() == Some(&0) {
                from.consume(1);
            }
            if from.fill_buf()?.is_empty() {
                return Ok(());
            }
            decoder.reset();
        }
    }
    Err(undecodable(ErrorKind::UnexpectedEof.into()))
}

fn copy_zstd(from: &mut dyn BufRead, out: &mut dyn Write) -> io::Result<()> {
    let mut decoder = FrameDecoder::new();
    while !from.fill_buf()?.is_empty() {
        let skipped = match StreamingDecoder::new_with_decoder(&mut *from, &mut decoder) {
            Ok(mut frame) => {
                pump(&mut frame, out, undecodable)?;
                None
            }
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                length,
                ..
            })) => Some(u64::from(length)),
            Err(error) => return Err(undecodable(io::Error::other(error))),
        };
        let is_whole = match skipped {
            Some(length) => io::copy(&mut from.take(length), &mut io::sink())? == length,
            None => decoder
                .get_checksum_from_data()
                .is_none_or(|stored| Some(stored) == decoder.get_calculated_checksum()),
        };
        if !is_whole {
            return Err(undecodable(ErrorKind::InvalidData.into()));
        }
    }
    Ok(())
}

fn copy_lz4(from: &mut dyn BufRead, out: &mut dyn Write) -> io::Result<()> {
    /// `lz4_flex` takes the end of its input for the end of a frame.
    struct WithinFrame<'a>(&'a mut dyn Read);

    impl Read for WithinFrame<'_> {
        fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
            match self.0.read(bytes)? {
                0 if !bytes.is_empty() => Err(io::Error::other("it ends within a frame")),
                length => Ok(length),
            }
        }
    }

    while !from.fill_buf()?.is_empty() {
        pump(&mut lz4_flex::frame::FrameDecoder::new(WithinFrame(from)), out, undecodable)?;
    }
    Ok(())
}

/// Hadoop's `SnappyCodec`: each block is its decoded length and then chunks of raw Snappy, each
/// after its own length.
fn copy_hadoop_snappy(from: &mut dyn BufRead, out: &mut dyn Write) -> io::Result<()> {
    let length = |from: &mut dyn BufRead| {
        let mut bytes = [0; 4];
        from.read_exact(&mut bytes)?;
        let length = u32::from_be_bytes(bytes) as usize;
        if length > DECODER_BYTES_MAX { Err(ErrorKind::InvalidData.into()) } else { Ok(length) }
    };
    let chunk = |from: &mut dyn BufRead, bytes_max: usize| {
        let mut compressed = vec![0; length(from)?];
        from.read_exact(&mut compressed)?;
        if snap::raw::decompress_len(&compressed)? > bytes_max {
            return Err(ErrorKind::InvalidData.into());
        }
        Ok(snap::raw::Decoder::new().decompress_vec(&compressed)?)
    };
    while !from.fill_buf()?.is_empty() {
        let mut missing = length(from).map_err(undecodable)?;
        while missing > 0 {
            let bytes = chunk(from, missing).map_err(undecodable)?;
            out.write_all(&bytes)?;
            missing -= bytes.len();
        }
    }
    Ok(())
}

fn undecodable(error: io::Error) -> io::Error {
    permanent(format!("it cannot be decompressed, and may be truncated or corrupt: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file_format;

    /// `one\nt` and `wo`, compressed apart. Those of zstd have skippable frames too.
    const MEMBERS: [(&str, [&[u8]; 2]); 7] = [
        (
            "gzip",
            [
                b"\x1f\x8b\x08\0\0\0\0\0\0\x03\xcb\xcfK\xe5\x2a\x01\0\xd5\xc3\x22\xe5\x05\0\
                  \0\0",
                b"\x1f\x8b\x08\0\0\0\0\0\0\x03\x2b\xcf\x07\0\x07\x81\xaa\xfc\x02\0\0\0",
            ],
        ),
        (
            "bzip2",
            [
                b"BZh\x39\x31AY\x26SY\x97\x3bY\x2f\0\0\x01\xc1\x80\0\x10\x02\x01\x84\0\x20\0\
                  \x21\x83A\x9a\x09pqw\x24S\x85\x09\x09s\xb5\x92\xf0",
                b"BZh\x39\x31AY\x26SY\x2d\xd9\x5f\xab\0\0\0\x81\x80\0\0\x80\x80\x20\0\x21\0\
                  \x82\xb1w\x24S\x85\x09\x02\xdd\x95\xfa\xb0",
            ],
        ),
        (
            "xz",
            [
                b"\xfd\x37zXZ\0\0\x04\xe6\xd6\xb4F\x02\0\x21\x01\x0c\0\0\0\x8f\x98A\x9c\x01\
                  \0\x04one\x0at\0\0\0\0\x28\xd4\x11\xaf\x9eGie\0\x01\x1d\x05\xb8\x2d\x80\xaf\
                  \x1f\xb6\xf3\x7d\x01\0\0\0\0\x04YZ",
                b"\xfd\x37zXZ\0\0\x04\xe6\xd6\xb4F\x02\0\x21\x01\x0c\0\0\0\x8f\x98A\x9c\x01\
                  \0\x01wo\0\0\0\x19buG\x89\xba\xd1\xcb\0\x01\x1a\x02\xdc\x2e\xa5\x7e\x1f\xb6\
                  \xf3\x7d\x01\0\0\0\0\x04YZ",
            ],
        ),
        (
            "lz4",
            [
                b"\x04\x22M\x18d\x40\xa7\x05\0\0\x80one\x0at\0\0\0\0\x04\xa0\x34\x0d",
                b"\x04\x22M\x18d\x40\xa7\x02\0\0\x80wo\0\0\0\0\x17\xe7\x31\x0d",
            ],
        ),
        (
            "zstd",
            [
                b"P\x2aM\x18\x02\0\0\0ab\x28\xb5\x2f\xfd\x04X\x29\0\0one\x0at\x88\xb6\xa5RP\
                  \x2aM\x18\x02\0\0\0ab",
                b"\x28\xb5\x2f\xfd\x04X\x11\0\0wo\x8f\x01\x14\xd1",
            ],
        ),
        (
            "snappy",
            [
                b"\xff\x06\0\0sNaPpY\x01\x09\0\0\xc3\xa2\x9bxone\x0at",
                b"\x01\x06\0\0\xd9\x01\x2f\x2dwo",
            ],
        ),
        (
            "hadoop.snappy",
            [
                b"\0\0\0\x05\0\0\0\x05\x03\x08one\0\0\0\x04\x02\x04\x0at",
                b"\0\0\0\x02\0\0\0\x04\x02\x04wo",
            ],
        ),
    ];

    fn read(name: &str, file: &[u8]) -> io::Result<Vec<u8>> {
        let mut out = Vec::new();
        let compression = file_format::compression(name.as_bytes(), file)?;
        // The end of a buffer may lie anywhere in a file.
        copy(compression, &mut io::BufReader::with_capacity(1, file), &mut out).map(|()| out)
    }

    #[test]
    fn all_members_are_read_and_a_truncated_or_damaged_one_fails() {
        for (name, members) in MEMBERS {
            let mut whole = members.concat();
            assert_eq!(read(name, &whole).expect(name), b"one\ntwo", "{name}");
            for cut in 1..members[1].len() {
                read(name, &whole[..whole.len() - cut]).expect_err(name);
            }
            let place = whole.len() - 3;
            whole[place] ^= 0x10;
            read(name, &whole).expect_err(name);
        }
    }

    #[test]
    fn a_block_may_not_ask_for_more_than_the_memory_of_a_decoder() {
        let length = (DECODER_BYTES_MAX as u32 + 1).to_be_bytes();
        let said = read("a.snappy", &[&[0, 0, 0, 1], &length[..]].concat()).unwrap_err();
        assert!(said.to_string().ends_with("invalid data"), "{said}");
    }
}
