//! The journal: batches that are synced before the engine has them on disk. After a crash, those
//! that the engine lacks are written to it again.
//!
//! A new file begins when the last one is long enough. The earlier ones go once the engine has
//! flushed what they hold. Only the last batch can be torn, and no member has seen it then.
//!
//! A checksum covers the place of its batch. So after damage, the next sound batch is found by
//! trying every offset. Not here: what becomes of the batches behind damage.

use crate::storage::damage::{Damage, DamageLog, FileKind};
use crate::storage::free_space::away_log_bytes;
use crate::storage::private_files::{FILE_MODE, close_to_others, create_directory, create_file};
use bytes::{BufMut, Bytes, BytesMut};
use std::fs::{File, OpenOptions};
use std::io::{Error, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A file ends after the batch that exceeds this.
const FILE_BYTES: u64 = 64 << 20;

const MAGIC: &[u8; 8] = b"QJRN\0\0\0\x01";
/// Length and checksum.
const HEAD_BYTES: usize = 8;

/// Bytes that the search behind damage checks in one file. Clients can store bytes that look like
/// batches.
const SEARCHED_BYTES_MAX: usize = 4 << 30;

/// Whether bytes begin as batches do. It spares the search behind damage most checksums.
pub type MayBeBatch = fn(&[u8]) -> bool;

/// A folder for one journal, and for further ones by name.
#[derive(Clone, Debug)]
pub struct Journals {
    directory: PathBuf,
    damage: Arc<DamageLog>,
}

impl Journals {
    pub(crate) fn new(directory: PathBuf, damage: &Arc<DamageLog>) -> Journals {
        Journals { directory, damage: Arc::clone(damage) }
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.directory
    }

    /// The folder of a further journal.
    #[must_use]
    pub fn named(&self, name: &str) -> Journals {
        Journals::new(self.directory.join(name), &self.damage)
    }

    /// Passes all sound batches to `take`, oldest first, and begins a new file. Reports the damage
    /// between them; the caller has to get rid of the earlier files.
    ///
    /// # Errors
    /// A sentence: the folder cannot be used, or `take` has failed.
    pub fn open(
        &self,
        may_be_batch: MayBeBatch,
        take: impl FnMut(Bytes) -> Result<(), String>,
    ) -> Result<Journal, String> {
        let (journal, damage) = Journal::open(&self.directory, may_be_batch, take)?;
        self.report(&damage);
        Ok(journal)
    }

    /// Begins a new file, for a journal that is read later.
    ///
    /// # Errors
    /// A sentence: the folder cannot be used.
    pub fn open_to_add(&self) -> Result<Journal, String> {
        Journal::open(&self.directory, |_| true, |_| Ok(())).map(|(journal, _)| journal)
    }

    /// Reports the damage in a journal that is in use. Returns whether there is any.
    #[must_use]
    pub fn scrub(&self, may_be_batch: MayBeBatch) -> bool {
        let damage = check(&self.directory, may_be_batch);
        self.report(&damage);
        !damage.is_empty()
    }

    /// Creates an empty file beside the journal, durably.
    pub fn mark(&self, name: &str) -> Result<(), Error> {
        create_file(&self.directory.join(name))?;
        self.sync()
    }

    /// Makes the names in the folder durable.
    pub fn sync(&self) -> Result<(), Error> {
        File::open(&self.directory)?.sync_all()
    }

    /// What this disk can spare for changes that are kept for members that are away.
    #[must_use]
    pub fn away_log_bytes(&self) -> u64 {
        away_log_bytes(&self.directory)
    }

    /// The owner removes these files next, so the places need no further repair.
    fn report(&self, damage: &[Damage]) {
        for damage in damage {
            self.damage.report(damage);
            self.damage.resolve(&damage.file, damage.offset);
        }
    }
}

/// The file that batches are added to.
pub struct Journal {
    directory: PathBuf,
    number: u64,
    file: File,
    length: u64,
}

impl Journal {
    /// Reads all sound batches, oldest first, and begins a new file. Also returns the damage
    /// between them.
    ///
    /// # Errors
    /// A sentence: the directory cannot be used.
    fn open(
        directory: &Path,
        may_be_batch: MayBeBatch,
        mut take: impl FnMut(Bytes) -> Result<(), String>,
    ) -> Result<(Journal, Vec<Damage>), String> {
        let failed = |error: Error| format!("cannot use {}: {error}", directory.display());
        create_directory(directory).and_then(|()| close_to_others(directory)).map_err(failed)?;
        let numbers = numbers(directory).map_err(failed)?;
        let mut damage = Vec::new();
        for number in &numbers {
            let is_last = Some(number) == numbers.last();
            let content =
                Content::read(directory, *number, is_last, may_be_batch).map_err(failed)?;
            if is_last {
                content.cut_torn_end(directory, *number).map_err(failed)?;
            }
            damage.extend(content.damage);
            content.batches.into_iter().try_for_each(&mut take)?;
        }
        let number = numbers.last().map_or(1, |last| last + 1);
        let (file, length) = begin(directory, number).map_err(failed)?;
        Ok((Journal { directory: directory.to_owned(), number, file, length }, damage))
    }

    /// Adds a batch, durably.
    pub fn add(&mut self, batch: &Bytes) -> Result<(), Error> {
        let mut out = BytesMut::with_capacity(HEAD_BYTES + batch.len());
        out.put_u32(u32::try_from(batch.len()).map_err(|_| Error::other("a batch is too long"))?);
        out.put_u32(checksum(self.number, self.length, batch));
        out.put_slice(batch);
        self.file.write_all(&out)?;
        self.file.sync_data()?;
        self.length += out.len() as u64;
        Ok(())
    }

    pub fn is_long(&self) -> bool {
        self.length >= FILE_BYTES
    }

    /// Begins a new file. The ones before it can go once the engine has flushed their batches.
    pub fn turn(&mut self) -> Result<Earlier, Error> {
        let before = self.number;
        let (file, length) = begin(&self.directory, before + 1)?;
        (self.number, self.file, self.length) = (before + 1, file, length);
        Ok(self.earlier())
    }

    /// The files before the current one.
    pub fn earlier(&self) -> Earlier {
        Earlier { directory: self.directory.clone(), before: self.number }
    }
}

/// Files that are not needed once the engine has what they hold.
pub struct Earlier {
    directory: PathBuf,
    before: u64,
}

impl Earlier {
    pub fn remove(&self) -> Result<(), Error> {
        for number in numbers(&self.directory)?.into_iter().filter(|number| *number < self.before) {
            std::fs::remove_file(place(&self.directory, number))?;
        }
        File::open(&self.directory)?.sync_all()
    }
}

/// The damage in a journal that may be in use.
fn check(directory: &Path, may_be_batch: MayBeBatch) -> Vec<Damage> {
    let numbers = numbers(directory).unwrap_or_default();
    let read = |number: &u64| {
        // It may have been removed meanwhile.
        Content::read(directory, *number, Some(number) == numbers.last(), may_be_batch).ok()
    };
    numbers.iter().filter_map(read).flat_map(|content| content.damage).collect()
}

fn place(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:016x}.journal"))
}

/// The numbers of all files, ascending.
fn numbers(directory: &Path) -> Result<Vec<u64>, Error> {
    let mut numbers = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let name = entry?.file_name();
        let number = name.to_str().and_then(|name| name.strip_suffix(".journal"));
        numbers.extend(number.and_then(|number| u64::from_str_radix(number, 16).ok()));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

fn begin(directory: &Path, number: u64) -> Result<(File, u64), Error> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(FILE_MODE);
    let mut file = options.open(place(directory, number))?;
    file.write_all(MAGIC)?;
    file.sync_all()?;
    File::open(directory)?.sync_all()?;
    Ok((file, MAGIC.len() as u64))
}

/// Covers where a batch stands, so that no other bytes can pass for it.
fn checksum(number: u64, offset: u64, batch: &[u8]) -> u32 {
    let place = [number, offset].map(u64::to_be_bytes).concat();
    crc32c::crc32c_append(crc32c::crc32c(&place), batch)
}

/// What one file holds.
struct Content {
    batches: Vec<Bytes>,
    damage: Vec<Damage>,
    /// Where the last sound batch ends; 0 if the file did not begin.
    end: usize,
    length: usize,
}

impl Content {
    fn read(
        directory: &Path,
        number: u64,
        is_last: bool,
        may_be_batch: MayBeBatch,
    ) -> Result<Content, Error> {
        let path = place(directory, number);
        let bytes = Bytes::from(std::fs::read(&path)?);
        let (mut batches, mut damage) = (Vec::new(), Vec::new());
        let mut note = |from: usize, to: usize| {
            let detail = format!("{} bytes of the journal are not as they were written", to - from);
            let (file, offset) = (path.clone(), from as u64);
            damage.push(Damage { kind: FileKind::Journal, file, offset, detail });
        };
        let mut end = if bytes.starts_with(MAGIC) { MAGIC.len() } else { 0 };
        let (mut at, mut searched) = (MAGIC.len(), 0);
        while at < bytes.len() && searched < SEARCHED_BYTES_MAX {
            let is_worth = |(batch, _): &(&[u8], u32)| at == end || may_be_batch(batch);
            let found = batch_at(&bytes, at).filter(is_worth);
            match found.filter(|(batch, sum)| checksum(number, at as u64, batch) == *sum) {
                Some((batch, _)) => {
                    if at != end {
                        note(end, at);
                    }
                    batches.push(bytes.slice_ref(batch));
                    end = at + HEAD_BYTES + batch.len();
                    at = end;
                }
                None => {
                    searched += found.map_or(0, |(batch, _)| batch.len());
                    at += 1;
                }
            }
        }
        let is_whole = end > 0 && end == bytes.len();
        if !(is_whole || is_last && is_torn(&bytes, end)) {
            if end == 0 && bytes.len() > MAGIC.len() && bytes.starts_with(&MAGIC[..4]) {
                let text = format!("{} has a format that this version lacks", path.display());
                return Err(Error::new(ErrorKind::InvalidData, text));
            }
            note(end, bytes.len());
        }
        Ok(Content { batches, damage, end, length: bytes.len() })
    }

    /// Cuts off what a crash has left of the last batch. Rot in that batch looks the same.
    fn cut_torn_end(&self, directory: &Path, number: u64) -> Result<(), Error> {
        let path = place(directory, number);
        if self.end == 0 {
            std::fs::remove_file(&path)?;
            return File::open(directory)?.sync_all();
        }
        if self.end < self.length {
            tracing::warn!(
                "the journal {} is cut at byte {}: its last {} bytes are corrupt, or a write that \
                 a crash interrupted",
                path.display(),
                self.end,
                self.length - self.end
            );
        }
        // The process may have ended before it had synced the last batch.
        let file = OpenOptions::new().write(true).open(&path)?;
        file.set_len(self.end as u64)?;
        file.sync_all()
    }
}

/// The bytes that the head at this offset announces, and their checksum. No batch is empty.
fn batch_at(bytes: &[u8], at: usize) -> Option<(&[u8], u32)> {
    let (length, rest) = bytes.get(at..)?.split_first_chunk()?;
    let (sum, rest) = rest.split_first_chunk()?;
    let batch = rest.get(..u32::from_be_bytes(*length) as usize)?;
    (!batch.is_empty()).then_some((batch, u32::from_be_bytes(*sum)))
}

/// Whether a crash explains what follows the last sound batch. Each batch is synced before the next
/// one is written, so nothing follows a torn one.
fn is_torn(bytes: &[u8], end: usize) -> bool {
    if end == 0 {
        return bytes.len() <= MAGIC.len();
    }
    batch_at(bytes, end).is_none_or(|(batch, _)| end + HEAD_BYTES + batch.len() == bytes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(directory: &Path) -> Result<(Journal, Vec<Bytes>), String> {
        let mut found = Vec::new();
        let journal = Journal::open(
            directory,
            |_| true,
            |batch| {
                found.push(batch);
                Ok(())
            },
        );
        journal.map(|(journal, _)| (journal, found))
    }

    #[test]
    fn what_was_added_is_there_until_the_engine_has_it() {
        let root = tempfile::tempdir().expect("a directory");
        let path = root.path().join("available");
        let (mut journal, found) = open(&path).expect("new");
        assert!(found.is_empty());
        for batch in ["one", "two"] {
            journal.add(&batch.into()).expect("written");
        }
        let earlier = journal.turn().expect("a new file");
        journal.add(&"three".into()).expect("written");
        let (_, found) = open(&path).expect("sound");
        assert_eq!(found, ["one", "two", "three"]);
        earlier.remove().expect("removed");
        assert_eq!(open(&path).expect("sound").1, ["three"]);
    }

    #[test]
    fn a_torn_end_is_left_out_however_often_the_node_is_killed() {
        let root = tempfile::tempdir().expect("a directory");
        let (mut journal, _) = open(root.path()).expect("new");
        journal.add(&"one".into()).expect("written");
        journal.add(&"two".into()).expect("written");
        let first = place(root.path(), 1);
        let whole = std::fs::read(&first).expect("it is there");
        let ends = [11, 22].map(|bytes| MAGIC.len() + bytes);
        for length in 0..=whole.len() {
            let scratch = tempfile::tempdir().expect("a directory");
            std::fs::write(place(scratch.path(), 1), &whole[..length]).expect("cut");
            let sound = ends.iter().filter(|end| **end <= length).count();
            for start in 0..3 {
                let (_, found) = open(scratch.path()).expect("torn");
                assert_eq!(found, ["one", "two"][..sound], "{length} bytes, start {start}");
            }
        }
    }

    #[test]
    fn a_flipped_bit_before_the_last_batch_is_named_and_costs_one_batch_at_most() {
        let root = tempfile::tempdir().expect("a directory");
        let (mut journal, _) = open(root.path()).expect("new");
        let all = ["one", "two", "end"];
        all.iter().for_each(|batch| journal.add(&Bytes::from(*batch)).expect("written"));
        let sound = std::fs::read(place(root.path(), 1)).expect("it is there");
        let each = HEAD_BYTES + 3;
        for bit in 0..(sound.len() - each) * 8 {
            let scratch = tempfile::tempdir().expect("a directory");
            let mut rotten = sound.clone();
            rotten[bit / 8] ^= 1 << (bit % 8);
            std::fs::write(place(scratch.path(), 1), rotten).expect("written");
            let hit = (bit / 8).checked_sub(MAGIC.len()).map(|at| at / each);
            let kept = (0..3).filter(|nth| Some(*nth) != hit).map(|nth| all[nth]);
            let kept: Vec<&str> = kept.collect();
            for place in ["the last file", "an earlier file"] {
                let offsets: Vec<u64> =
                    check(scratch.path(), |_| true).iter().map(|one| one.offset).collect();
                let offset = hit.map_or(0, |nth| MAGIC.len() + nth * each) as u64;
                assert_eq!(offsets, [offset], "bit {bit} in {place}");
                assert_eq!(open(scratch.path()).expect("it opens").1, kept, "bit {bit} in {place}");
            }
        }
    }
}
