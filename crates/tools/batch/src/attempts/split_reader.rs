//! Reads the lines of a split: those that begin within its range of bytes.
//!
//! A compressed file is one split, with all its members or frames. A last newline that is missing
//! is added.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};

use flate2::bufread::MultiGzDecoder;
use jobs::splits::{Compression, Split};
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{FrameDecoder, StreamingDecoder};

use crate::error::permanent;
use crate::limits::CHUNK_BYTES;
use crate::storage::Opened;

pub(super) fn copy(split: &Split, file: &mut Opened, out: &mut dyn Write) -> io::Result<()> {
    file.check_unchanged(&split.file)?;
    let start = line_start(file, split.range.start, split.file.bytes)?;
    let end = line_start(file, split.range.end, split.file.bytes)?;
    file.go_to(start)?;
    let mut bytes = BufReader::with_capacity(CHUNK_BYTES, (&mut *file).take(end - start));
    let mut lines = Lines { out, last_byte: b'\n' };
    let copied = match split.file.compression {
        None => lines.copy(&mut bytes, |error| error),
        Some(Compression::Gzip) => lines.copy(&mut MultiGzDecoder::new(&mut bytes), undecodable),
        Some(Compression::Zstd) => lines.copy_zstd(&mut bytes),
    };
    let unread = bytes.get_ref().limit();
    file.check_unchanged(&split.file).and(copied)?;
    if unread > 0 {
        return Err(permanent("the file is shorter than it was"));
    }
    if lines.last_byte == b'\n' { Ok(()) } else { lines.out.write_all(b"\n") }
}

/// The first offset from `offset` on at which a line begins, or the file's planned length.
fn line_start(file: &mut Opened, offset: u64, length: u64) -> io::Result<u64> {
    if offset == 0 || offset >= length {
        return Ok(offset.min(length));
    }
    file.go_to(offset - 1)?;
    let skipped = BufReader::new(file.take(length - (offset - 1))).skip_until(b'\n')?;
    Ok(offset - 1 + skipped.max(1) as u64)
}

struct Lines<'a> {
    out: &'a mut dyn Write,
    last_byte: u8,
}

impl Lines<'_> {
    fn copy(&mut self, from: &mut dyn Read, of_read: fn(io::Error) -> io::Error) -> io::Result<()> {
        let mut chunk = vec![0; CHUNK_BYTES];
        while let length @ 1.. = from.read(&mut chunk).map_err(of_read)? {
            self.out.write_all(&chunk[..length])?;
            self.last_byte = chunk[length - 1];
        }
        Ok(())
    }

    fn copy_zstd(&mut self, from: &mut impl BufRead) -> io::Result<()> {
        let mut decoder = FrameDecoder::new();
        while !from.fill_buf()?.is_empty() {
            let skipped = match StreamingDecoder::new_with_decoder(&mut *from, &mut decoder) {
                Ok(mut frame) => {
                    self.copy(&mut frame, undecodable)?;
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
}

fn undecodable(error: io::Error) -> io::Error {
    permanent(format!("it cannot be decompressed, and may be truncated or damaged: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input_files::list;
    use crate::input_files::path_of;
    use crate::named_file::NamedFile;
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};
    use std::path::Path;

    /// The lines of all splits of this size.
    fn read(content: &[u8], split_bytes: u64) -> io::Result<Vec<u8>> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(file.path(), content)?;
        let (file, mut lines) = (list(file.path(), Path::new(""), 1)?.remove(0), Vec::new());
        for start in (0..file.bytes).step_by(split_bytes as usize) {
            let range = start..file.bytes.min(start + split_bytes);
            let mut opened = Opened::File(NamedFile::open(path_of(&file.path))?);
            copy(&Split { file: file.clone(), range }, &mut opened, &mut lines)?;
            assert!(lines.is_empty() || lines.ends_with(b"\n"), "a split ends with a line");
        }
        Ok(lines)
    }

    #[test]
    fn every_size_of_splits_yields_each_line_once() {
        let text = b"\n\none\r\ntwo\0\r\n\r\na longer line\nlast";
        for split_bytes in 1..=text.len() as u64 {
            assert_eq!(read(text, split_bytes).unwrap(), [&text[..], b"\n"].concat());
        }
    }

    #[test]
    fn all_members_and_frames_are_read_and_a_truncated_or_damaged_one_fails() {
        let gzip = |text: &[u8]| {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
            encoder.write_all(text).and_then(|()| encoder.finish()).unwrap()
        };
        let zstd = |text: &[u8]| compress_to_vec(text, CompressionLevel::Fastest);
        let skippable = b"\x50\x2a\x4d\x18\x02\0\0\0ab".to_vec();
        for members in [
            vec![gzip(b"one\nt"), gzip(b"wo")],
            vec![skippable.clone(), zstd(b"one\nt"), skippable, zstd(b"wo")],
        ] {
            let whole = members.concat();
            assert_eq!(read(&whole, 1000).unwrap(), b"one\ntwo\n");
            for cut in 1..members[members.len() - 1].len() {
                read(&whole[..whole.len() - cut], 1000).expect_err("its end is missing");
            }
            let mut damaged = whole;
            *damaged.last_mut().unwrap() ^= 1;
            read(&damaged, 1000).expect_err("its trailer does not fit its content");
        }
    }
}
