//! Flips a bit in an old, synced part of a write-ahead log. docs/internals/formats.md describes the
//! file.
//!
//! The damaged batch is in the newest segment, which recovery always reads. It is not one of the
//! last batches, where damage looks like a torn write. It also holds no state of a group, without
//! which the member would have to be replaced. Not here: how the member reacts.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// Batches begin at multiples of this offset.
const BLOCK: u64 = 4096;

/// With fewer batches, none is old enough.
const BATCHES_MIN: usize = 8;

/// The position of the flipped bit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FlippedBit {
    pub(crate) file: PathBuf,
    pub(crate) offset: u64,
}

/// The header of a batch.
#[derive(Debug, Clone, Copy)]
struct Batch {
    offset: u64,
    sequence: u64,
    /// Sequence number of the earlier batch that holds the newest state.
    newest_state: u64,
    records_bytes: u32,
}

/// Flips one bit in the log in `directory`. The member must be down.
///
/// # Errors
/// One sentence: there is no log, or it is too short.
pub(crate) fn flip(directory: &Path) -> Result<FlippedBit, String> {
    let (file, bytes, batches) = newest_segment(directory)?;
    let failed = |error: std::io::Error| format!("cannot flip bits in {}: {error}", file.display());
    let old = choose(&batches).ok_or_else(|| {
        format!("{} holds {} batches: too few to damage an old one", file.display(), batches.len())
    })?;
    // After the headers of the batch and its first record, in data that a client wrote.
    let offset = old.offset + 72 + u64::from(old.records_bytes / 2);
    let at = usize::try_from(offset).expect("it was read into memory");
    let options = File::options().write(true).open(&file).map_err(failed)?;
    options.write_all_at(&[bytes[at] ^ 0x10], offset).map_err(failed)?;
    options.sync_all().map_err(failed)?;
    Ok(FlippedBit { file, offset })
}

/// The newest segment with content, and its batches. Files with higher numbers are only prepared.
fn newest_segment(directory: &Path) -> Result<(PathBuf, Vec<u8>, Vec<Batch>), String> {
    let failed = |error: std::io::Error| format!("cannot read {}: {error}", directory.display());
    let files = std::fs::read_dir(directory).map_err(failed)?.flatten().map(|file| file.path());
    let mut segments: Vec<PathBuf> =
        files.filter(|path| path.extension().is_some_and(|extension| extension == "log")).collect();
    segments.sort();
    let read = |path: PathBuf| {
        let bytes = std::fs::read(&path).ok().filter(|bytes| bytes.starts_with(b"QUOR-WAL"))?;
        // A recycled file keeps its old content until it is used.
        let is_used = path.ends_with(format!("{:016x}.log", number(&bytes, 16)?));
        let batches = batches(&bytes);
        (is_used && !batches.is_empty()).then_some((path, bytes, batches))
    };
    let newest = segments.into_iter().rev().find_map(read);
    newest.ok_or_else(|| format!("{} holds no log segment", directory.display()))
}

/// The batches of the segment's current use, in order. A reused file also contains older ones.
fn batches(bytes: &[u8]) -> Vec<Batch> {
    let Some(incarnation) = number(bytes, 16) else { return Vec::new() };
    let mut found: Vec<Batch> = Vec::new();
    let mut offset = BLOCK;
    while let Some(head) = usize::try_from(offset).ok().and_then(|at| bytes.get(at..)?.get(..72)) {
        let own = head[4..8] == *b"QBAT"
            && number(head, 8) == Some(incarnation)
            && number(head, 16) == Some(offset);
        if own {
            found.push(Batch {
                offset,
                sequence: number(head, 32).expect("the head is long enough"),
                newest_state: number(head, 56).expect("the head is long enough"),
                records_bytes: u32::from_le_bytes(head[64..68].try_into().expect("four bytes")),
            });
        }
        offset += BLOCK;
    }
    found
}

fn number(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.get(at..at + 8)?.try_into().ok()?))
}

/// A batch from the middle that has content and holds no state.
fn choose(batches: &[Batch]) -> Option<Batch> {
    if batches.len() < BATCHES_MIN {
        return None;
    }
    let middle = &batches[batches.len() / 2..batches.len() - 2];
    // Each later batch names the last one before it that holds a state.
    let holds_state = |batch: &Batch| batches.iter().any(|one| one.newest_state == batch.sequence);
    let fits = |batch: &&Batch| !holds_state(batch) && batch.records_bytes > 0;
    middle.iter().find(fits).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(sequence: u64) -> Batch {
        Batch { offset: sequence * BLOCK, sequence, newest_state: 5, records_bytes: 100 }
    }

    /// A segment with one block per batch; the last three blocks are left over from another.
    fn segment(count: u64) -> Vec<u8> {
        let mut bytes = vec![0; usize::try_from((count + 4) * BLOCK).expect("small")];
        bytes[..8].copy_from_slice(b"QUOR-WAL");
        bytes[16..24].copy_from_slice(&7_u64.to_le_bytes());
        for sequence in 1..=count + 3 {
            let offset = sequence * BLOCK;
            let at = usize::try_from(offset).expect("small");
            let incarnation: u64 = if sequence <= count { 7 } else { 6 };
            let fields = [(8, incarnation), (16, offset), (32, sequence), (56, 5), (64, 100)];
            bytes[at + 4..at + 8].copy_from_slice(b"QBAT");
            for (field, value) in fields {
                bytes[at + field..at + field + 8].copy_from_slice(&value.to_le_bytes());
            }
        }
        bytes
    }

    #[test]
    fn an_old_batch_without_a_state_is_chosen() {
        let mut batches: Vec<Batch> = (1..=9).map(batch).collect();
        assert_eq!(choose(&batches).map(|batch| batch.sequence), Some(6), "5 holds the state");
        batches[6].newest_state = 6;
        assert_eq!(choose(&batches).map(|batch| batch.sequence), Some(7), "6 holds one, too");
        assert!(choose(&batches[..7]).is_none(), "too few");
    }

    #[test]
    fn one_bit_of_the_newest_segment_is_flipped() {
        let directory = std::env::temp_dir().join(format!("quorate-rot-{}", std::process::id()));
        std::fs::create_dir_all(&directory).expect("mkdir");
        let path = |number: u64| directory.join(format!("{number:016x}.log"));
        let good = segment(12);
        std::fs::write(path(6), &good).expect("write");
        std::fs::write(path(7), &good).expect("write");
        std::fs::write(path(8), vec![0; good.len()]).expect("a file that was only prepared");
        std::fs::write(path(9), &good).expect("a file that was only recycled");
        let rot = flip(&directory).expect("there is enough to damage");
        assert_eq!((&rot.file, rot.offset), (&path(7), 7 * BLOCK + 72 + 50));
        let bad = std::fs::read(path(7)).expect("read");
        let differing = good.iter().zip(&bad).filter(|(good, bad)| good != bad).count();
        assert_eq!(differing, 1);
        assert_eq!(std::fs::read(path(6)).expect("read"), good);
        std::fs::remove_dir_all(&directory).expect("remove");
        let refusal = flip(&directory).expect_err("nothing is there");
        assert!(refusal.contains(&directory.display().to_string()), "{refusal}");
    }
}
