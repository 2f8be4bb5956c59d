//! Reads the lines of a split: those that begin within its range of bytes.
//!
//! A compressed file is one split (`decompression`). The lines pass through a [`LineFilter`].

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Read, Write};

use mapreduce_jobs::graph::TextOptions;
use mapreduce_jobs::splits::Split;
use mapreduce_sorting::decompression;
use mapreduce_sorting::file_format::{self, HEAD_BYTES};
use mapreduce_sorting::line_filter::{LineFilter, Start, Warning};

use crate::error::permanent;
use crate::limits::CHUNK_BYTES;
use crate::storage::Opened;

/// Adds to `warnings` even if it fails, as it does when the command closes its input.
pub(super) fn copy(
    split: &Split,
    options: TextOptions,
    file: &mut Opened,
    out: &mut dyn Write,
    warnings: &mut BTreeSet<Warning>,
) -> io::Result<()> {
    file.check_unchanged(&split.file)?;
    let start = line_start(file, split.range.start, split.file.bytes)?;
    let end = line_start(file, split.range.end, split.file.bytes)?;
    file.go_to(start)?;
    let mut bytes = BufReader::with_capacity(CHUNK_BYTES, (&mut *file).take(end - start));
    // The copy of a table has no header, mark or CR.
    let is_first = split.range.start == 0 && split.file.is_outside_store();
    if is_first && split.file.compression.is_none() {
        check_is_plain(split, bytes.fill_buf()?)?;
    }
    let start = if is_first { Start::OfFile } else { Start::Later };
    let mut lines = LineFilter::new(options, start, out, warnings);
    let copied = decompression::copy(split.file.compression, &mut bytes, &mut lines);
    let unread = bytes.get_ref().limit();
    file.check_unchanged(&split.file).and(copied)?;
    if unread > 0 {
        return Err(permanent("the file is shorter than it was"));
    }
    lines.finish()
}

/// A planner of feature level 5 takes most compressed files for text.
fn check_is_plain(split: &Split, first_bytes: &[u8]) -> io::Result<()> {
    let head = &first_bytes[..first_bytes.len().min(HEAD_BYTES)];
    match file_format::compression(&split.file.name.0, head)? {
        Some(_) => Err(permanent("it is compressed, but an older quorate has planned it as text")),
        None => Ok(()),
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input_files::list;
    use crate::input_files::path_of;
    use crate::named_file::NamedFile;
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};
    use std::path::Path;

    const ALL_OPTIONS: TextOptions = TextOptions { normalizes: true, skips_header: true };

    /// The lines of all splits of this size.
    fn read(content: &[u8], options: TextOptions, split_bytes: u64) -> io::Result<Vec<u8>> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(file.path(), content)?;
        let (file, mut lines) = (list(file.path(), Path::new(""), 1)?.remove(0), Vec::new());
        for start in (0..file.bytes).step_by(split_bytes as usize) {
            let range = start..file.bytes.min(start + split_bytes);
            let mut opened = Opened::File(NamedFile::open(path_of(&file.path))?);
            let split = Split { file: file.clone(), range };
            copy(&split, options, &mut opened, &mut lines, &mut BTreeSet::new())?;
            assert!(lines.is_empty() || lines.ends_with(b"\n"), "a split ends with a line");
        }
        Ok(lines)
    }

    #[test]
    fn every_size_of_splits_yields_each_line_once() {
        let text = b"\n\none\r\ntwo\0\r\n\r\na longer line\nlast";
        for split_bytes in 1..=text.len() as u64 {
            let lines = read(text, TextOptions::default(), split_bytes).unwrap();
            assert_eq!(lines, [&text[..], b"\n"].concat());
        }
    }

    #[test]
    fn a_header_is_skipped_once_at_every_size_of_splits() {
        let (text, options) = (b"\xef\xbb\xbfname\r\nann\r\nbob\rcy", ALL_OPTIONS);
        for split_bytes in 1..=text.len() as u64 {
            assert_eq!(read(text, options, split_bytes).unwrap(), b"ann\nbob\ncy\n");
        }
    }

    #[test]
    fn a_compressed_file_is_decoded_first_and_never_read_as_text() {
        let packed = compress_to_vec(&b"name\r\nann"[..], CompressionLevel::Fastest);
        assert_eq!(read(&packed, ALL_OPTIONS, 1000).unwrap(), b"ann\n");
        let stored = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(stored.path(), packed).unwrap();
        let mut file = list(stored.path(), Path::new(""), 1).unwrap().remove(0);
        file.compression = None;
        let split = Split { range: 0..file.bytes, file };
        let opened = &mut Opened::File(NamedFile::open(stored.path()).unwrap());
        let copied = copy(&split, ALL_OPTIONS, opened, &mut io::sink(), &mut BTreeSet::new());
        assert!(copied.unwrap_err().to_string().contains("planned it as text"));
    }
}
