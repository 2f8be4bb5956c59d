//! Reads the files of tables without the tree, which neither says where a read has failed nor reads
//! on behind damage.
//!
//! A table is a sequence of blocks, each with a checksum, and ends with a table of contents and a
//! trailer. The list of tables has a checksum of the whole file.

use super::TABLES;
use super::checks::{is_damage, uncache};
use crate::storage::damage::{Damage, FileKind};
use bytes::Bytes;
use lsm_tree::checksum::ChecksummedWriter;
use lsm_tree::file::MAGIC_BYTES;
use lsm_tree::table::block::BlockType;
use lsm_tree::table::block::decoder::ParsedItem;
use lsm_tree::table::{Block, DataBlock};
use lsm_tree::{Checksum, CompressionType, SeqNo, ValueType};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Error, ErrorKind, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Bytes of a file that are read at a time.
const READ_AT_ONCE: usize = 1 << 20;

/// A table ends with the checksum, the offset and the length of its table of contents.
const TRAILER_END_BYTES: usize = 16 + 8 + 8;
/// No table of contents is longer, with the trailer behind it.
const CONTENTS_BYTES_MAX: u64 = 4096;
/// The whole trailer: its mark, two flags, and its end.
const TRAILER_BYTES: usize = 4 + 2 + TRAILER_END_BYTES;

/// Reads a table from the disk. Returns the damage if it does not have this checksum.
/// `go_on` hears how many bytes were read since its last call, and can end the check.
///
/// # Errors
/// The file cannot be read for another reason than damage, or `go_on` has ended the check.
pub(super) fn check(
    path: &Path,
    expected: Checksum,
    go_on: &mut dyn FnMut(u64) -> bool,
) -> Result<Option<Damage>, Error> {
    let (mut summing, mut offset) = (ChecksummedWriter::new(std::io::sink()), 0);
    let mut read = || {
        let file = File::open(path)?;
        uncache(&file);
        let mut file = BufReader::with_capacity(READ_AT_ONCE, file);
        loop {
            let bytes = file.fill_buf()?;
            let length = bytes.len();
            summing.write_all(bytes)?;
            file.consume(length);
            offset += length as u64;
            if length == 0 {
                return Ok(());
            } else if !go_on(length as u64) {
                return Err(Error::from(ErrorKind::Interrupted));
            }
        }
    };
    let (offset, detail) = match read() {
        Ok(()) if summing.checksum() == expected => return Ok(None),
        Ok(()) => (end_of_sound_blocks(path)?, "it is not as it was written".to_owned()),
        Err(error) if is_damage(&error) => (offset, error.to_string()),
        Err(error) => return Err(error),
    };
    Ok(Some(Damage { kind: FileKind::Table, file: path.to_owned(), offset, detail }))
}

fn end_of_sound_blocks(path: &Path) -> Result<u64, Error> {
    let mut file = BufReader::with_capacity(READ_AT_ONCE, File::open(path)?);
    loop {
        let offset = file.stream_position()?;
        if Block::from_reader(&mut file, CompressionType::None).is_ok() {
            continue;
        }
        // One byte, the table's version, stands before the last block.
        file.seek(SeekFrom::Start(offset + 1))?;
        let is_sound = Block::from_reader(&mut file, CompressionType::None).is_ok();
        let mut version = [0];
        let has_version = file.get_ref().read_exact_at(&mut version, offset).is_ok();
        let is_last = is_sound && has_version && version[0] == MAGIC_BYTES[3];
        return if is_last { file.stream_position() } else { Ok(offset) };
    }
}

/// Whether a table's contents match their checksum. The tree allocates by a count in them before it
/// verifies that, so a flipped bit there would end the process.
pub(super) fn has_sound_contents(path: &Path) -> Result<bool, Error> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let first = length.saturating_sub(CONTENTS_BYTES_MAX);
    let mut tail = vec![0; (length - first) as usize];
    file.read_exact_at(&mut tail, first)?;
    let contents = || {
        let end = tail.last_chunk::<TRAILER_END_BYTES>()?;
        let offset = u64::from_le_bytes(*end[16..].first_chunk()?).checked_sub(first)?;
        let contents = usize::try_from(offset).ok()?..tail.len().checked_sub(TRAILER_BYTES)?;
        Some((tail.get(contents)?, u128::from_le_bytes(*end.first_chunk()?)))
    };
    let Some((contents, checksum)) = contents() else { return Ok(false) };
    let mut summing = ChecksummedWriter::new(std::io::sink());
    summing.write_all(contents)?;
    Ok(summing.checksum().into_u128() == checksum)
}

/// The pairs with these keys in all sound blocks of an engine's tables, whatever else is damaged.
/// An older value shows where the newest one is lost.
#[must_use]
pub fn readable_pairs(directory: &Path, keys: &Range<Bytes>) -> BTreeMap<Bytes, Bytes> {
    let mut newest: BTreeMap<Bytes, (SeqNo, Option<Bytes>)> = BTreeMap::new();
    for file in std::fs::read_dir(directory.join(TABLES)).into_iter().flatten().flatten() {
        let bytes = readable_bytes(&file.path());
        let mut rest = &bytes[..];
        while let Some(at) = rest.windows(MAGIC_BYTES.len()).position(|mark| mark == MAGIC_BYTES) {
            let mut input = &rest[at..];
            let Ok(block) = Block::from_reader(&mut input, CompressionType::None) else {
                rest = &rest[at + 1..];
                continue;
            };
            rest = input;
            if block.header.block_type != BlockType::Data {
                continue;
            }
            let block = DataBlock::new(block);
            for item in block.iter().map(|item| item.materialize(block.as_slice())) {
                let (key, number) = (Bytes::from(item.key.user_key), item.key.seqno);
                if keys.contains(&key) && newest.get(&key).is_none_or(|known| known.0 < number) {
                    let is_value = item.key.value_type == ValueType::Value;
                    let value = is_value.then(|| Bytes::copy_from_slice(&item.value));
                    newest.insert(Bytes::copy_from_slice(&key), (number, value));
                }
            }
        }
    }
    newest.into_iter().filter_map(|(key, (_, value))| Some((key, value?))).collect()
}

/// The content of a file, with zeros where the disk refuses to read.
fn readable_bytes(path: &Path) -> Vec<u8> {
    let Ok(file) = File::open(path) else { return Vec::new() };
    let mut bytes = vec![0; file.metadata().map_or(0, |file| file.len() as usize)];
    for (page, offset) in bytes.chunks_mut(4096).zip((0..).step_by(4096)) {
        // The checksums of the blocks there fail.
        let _ = file.read_exact_at(page, offset);
    }
    bytes
}
