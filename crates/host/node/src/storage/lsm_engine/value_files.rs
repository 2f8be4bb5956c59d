//! Value files: long values of some keys (`store::has_long_value`) lie outside the tables, which
//! hold only their places. Merges of tables would copy these values again and again (WiscKey: Lu et
//! al., 2016).
//!
//! Each flush writes its long values to a new file, in the order of their keys. The tree has a
//! record for each file: its length, and how much of it no key names any more. A file without
//! needed values is deleted. If too much space is wasted, the needed values of a file are written
//! again, by a flush of their own.
//!
//! Invariant: each place in a table names a file with a record in the same tree, or in an earlier
//! version that a snapshot still sees. A file without a record is left from a crash.
//! Not here: the tree, when to flush, and damaged values (`value_repair`).

use super::Shared;
use super::checks::{self, as_damage};
use super::memtable::Change;
use super::value_repair::Repairs;
use crate::storage::damage::{Damage, DamageLog, FileKind};
use crate::storage::private_files::{create_directory, create_file};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use lsm_tree::{AbstractTree, AnyTree, Guard, InternalValue, ValueType};
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{BufReader, BufWriter, Error, ErrorKind, IoSlice, Read, Write};
use std::ops::Bound;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use store::{EngineError, PREFIX_LENGTH, SHARED_VALUE_BYTES, has_long_value};

/// The directory of the files, beside the tables.
const DIRECTORY: &str = "long-values";

/// The keys of the files' records in the tree begin so, and no others do. No group has this id.
pub(super) const RECORDS: [u8; PREFIX_LENGTH] = [u8::MAX; PREFIX_LENGTH];

/// Shorter values lie in the tables.
const LONG: usize = 256;

/// After so many bytes, a new file is written to disk, so that the log does not wait behind a burst
/// at the end.
const WRITTEN_AT_ONCE: u64 = 4 << 20;

/// The first byte of a value in a table, for keys that may have long values.
const HERE: u8 = 0;
const IN_FILE: u8 = 1;

/// Bytes before each key and value in a file: their lengths.
const HEADER_BYTES: u64 = 8;

/// Most files that are kept open for readers.
const OPEN_FILES: usize = 64;

/// Where a value lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) file: u64,
    pub(super) offset: u64,
    length: u32,
    checksum: u32,
}

impl Place {
    fn encode(self) -> Bytes {
        let mut out = BytesMut::with_capacity(25);
        out.put_u8(IN_FILE);
        out.put_u64(self.file);
        out.put_u64(self.offset);
        out.put_u32(self.length);
        out.put_u32(self.checksum);
        out.freeze()
    }

    /// Reads what a table holds for a key. `None` if that is the value itself.
    pub(super) fn decode(mut value: &[u8]) -> Option<Place> {
        if value.len() != 25 || value.get_u8() != IN_FILE {
            return None;
        }
        let (file, offset) = (value.get_u64(), value.get_u64());
        Some(Place { file, offset, length: value.get_u32(), checksum: value.get_u32() })
    }

    /// Whether this is the value that was written here.
    pub(super) fn holds(self, value: &[u8]) -> bool {
        value.len() == self.length as usize && crc32c::crc32c(value) == self.checksum
    }

    /// What stands before the value in its file.
    pub(super) fn header(self, key: &[u8]) -> Vec<u8> {
        [&(key.len() as u32).to_be_bytes()[..], &self.length.to_be_bytes(), key].concat()
    }

    /// The bytes that the value takes in its file.
    pub(super) fn bytes(self, key: &[u8]) -> u64 {
        HEADER_BYTES + key.len() as u64 + u64::from(self.length)
    }
}

/// The size of a file, and how much of that no key names any more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Usage {
    bytes: u64,
    wasted: u64,
}

impl Usage {
    fn encode(self) -> Bytes {
        Bytes::from([self.bytes.to_be_bytes(), self.wasted.to_be_bytes()].concat())
    }

    fn decode(mut record: &[u8]) -> Option<Usage> {
        let is_whole = record.len() == 16;
        is_whole.then(|| Usage { bytes: record.get_u64(), wasted: record.get_u64() })
    }
}

fn record_key(file: u64) -> Bytes {
    Bytes::from([&RECORDS[..], &file.to_be_bytes()].concat())
}

/// The value files of one engine.
pub(super) struct ValueFiles {
    directory: PathBuf,
    files: Mutex<Files>,
    /// Recently read files, the last one first.
    open: Mutex<VecDeque<(u64, Arc<File>)>>,
    pub(super) damage: Arc<DamageLog>,
    pub(super) repairs: Repairs,
}

#[derive(Default)]
struct Files {
    /// The files that keys name.
    used: BTreeMap<u64, Usage>,
    /// Files that only snapshots up to this mark may need, and their sizes.
    retired: Vec<(u64, u64, u64)>,
}

impl ValueFiles {
    /// Opens the files that the tree names, and deletes others.
    pub(super) fn open(
        state: &Path,
        tree: &AnyTree,
        damage: Arc<DamageLog>,
    ) -> Result<ValueFiles, EngineError> {
        let directory = state.join(DIRECTORY);
        let failed = |error: Error| EngineError(format!("{}: {error}", directory.display()));
        create_directory(&directory).map_err(failed)?;
        let mut used = BTreeMap::new();
        let records = (Bound::Included(&RECORDS[..]), Bound::Unbounded);
        for record in tree.range::<&[u8], _>(records, u64::MAX, None) {
            let (key, value) = record
                .into_inner()
                .map_err(|error| checks::failed_to_open(state, error, &damage))?;
            let file = key.get(PREFIX_LENGTH..).and_then(|file| file.try_into().ok());
            let usage = file.map(u64::from_be_bytes).zip(Usage::decode(&value));
            let (file, usage) = usage.ok_or_else(|| failed(Error::other("a corrupt record")))?;
            let path = directory.join(file.to_string());
            let found = std::fs::metadata(&path).map_or(0, |found| found.len());
            if found < usage.bytes {
                let detail = format!("it ends there, and had {} bytes", usage.bytes);
                let cut = Damage { kind: FileKind::Values, file: path, offset: found, detail };
                // The scrub that follows any finding lists and repairs the values themselves.
                tracing::error!("{}", cut.error());
                damage.count(FileKind::Values);
            }
            used.insert(file, usage);
        }
        for entry in std::fs::read_dir(&directory).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name();
            let file = name.to_str().and_then(|name| name.parse().ok());
            if file.is_some_and(|file| !used.contains_key(&file)) {
                std::fs::remove_file(directory.join(name)).map_err(failed)?;
            }
        }
        let files = Mutex::new(Files { used, retired: Vec::new() });
        Ok(ValueFiles {
            directory,
            files,
            open: Mutex::default(),
            damage,
            repairs: Repairs::default(),
        })
    }

    /// Bytes on disk.
    pub(super) fn bytes(&self) -> u64 {
        let files = super::lock(&self.files);
        let used: u64 = files.used.values().map(|usage| usage.bytes).sum();
        used + files.retired.iter().map(|(_, _, bytes)| bytes).sum::<u64>()
    }

    /// The value of a key, given what a table holds for it.
    pub(super) fn resolve(&self, key: &[u8], mut found: Bytes) -> Result<Bytes, EngineError> {
        if !has_long_value(key) {
            return Ok(found);
        }
        let Some(place) = Place::decode(&found) else {
            return match found.first() {
                Some(&HERE) => {
                    found.advance(1);
                    Ok(found)
                }
                _ => Err(EngineError("a long value has no place: its disk is failing".to_owned())),
            };
        };
        self.read(place).or_else(|error| self.repair(key, place, &error))
    }

    /// Reads a value, and compares it with its checksum.
    pub(super) fn read(&self, place: Place) -> Result<Bytes, Error> {
        let mut value = vec![0; place.length as usize];
        self.file(place.file)?.read_exact_at(&mut value, place.offset)?;
        match place.holds(&value) {
            true => Ok(value.into()),
            false => Err(Error::new(ErrorKind::InvalidData, "a value is not as it was written")),
        }
    }

    /// Closes a file, so that the next read opens what has its name then.
    pub(super) fn close(&self, file: u64) {
        super::lock(&self.open).retain(|(open, _)| *open != file);
    }

    pub(super) fn path(&self, file: u64) -> PathBuf {
        self.directory.join(file.to_string())
    }

    pub(super) fn file(&self, number: u64) -> Result<Arc<File>, Error> {
        let mut open = super::lock(&self.open);
        let known = open.iter().position(|(known, _)| *known == number);
        let (number, file) = match known.and_then(|at| open.remove(at)) {
            Some(known) => known,
            None => (number, Arc::new(File::open(self.path(number))?)),
        };
        open.truncate(OPEN_FILES - 1);
        open.push_front((number, Arc::clone(&file)));
        Ok(file)
    }

    /// The file that wastes the largest part of its space, if all of them together waste more than
    /// a third. With `thoroughly`, any file that wastes a tenth. Also returns how many of its bytes
    /// are needed.
    pub(super) fn most_wasteful(&self, thoroughly: bool) -> Option<(u64, u64)> {
        let files = super::lock(&self.files);
        let sum = |of: fn(&Usage) -> u64| files.used.values().map(of).sum::<u64>();
        if !thoroughly && sum(|usage| usage.wasted) <= sum(|usage| usage.bytes) / 3 {
            return None;
        }
        let share = |usage: &Usage| usage.wasted * 1000 / usage.bytes.max(1);
        let (file, usage) = files.used.iter().max_by_key(|(_, usage)| share(usage))?;
        (share(usage) >= 100).then_some((*file, usage.bytes - usage.wasted))
    }

    pub(super) fn is_used(&self, file: u64) -> bool {
        super::lock(&self.files).used.contains_key(&file)
    }

    /// The keys with values in a file that the tree still names, with these values. They end early
    /// at damage, and the file stays in use then.
    pub(super) fn needed<'a>(
        &'a self,
        tree: &'a AnyTree,
        number: u64,
    ) -> Result<impl Iterator<Item = lsm_tree::Result<Change>> + 'a, Error> {
        let mut file = BufReader::with_capacity(1 << 20, File::open(self.path(number))?);
        let mut offset = 0;
        let mut next = move || -> lsm_tree::Result<Option<Change>> {
            loop {
                let mut header = [0; HEADER_BYTES as usize];
                match file.read_exact(&mut header) {
                    Err(error) if checks::is_damage(&error) => return Ok(None),
                    read => read?,
                }
                let (key, value) = ((&header[..4]).get_u32(), (&header[4..]).get_u32());
                let mut entry = Vec::new();
                let bytes = u64::from(key) + u64::from(value);
                match (&mut file).take(bytes).read_to_end(&mut entry) {
                    Err(error) if checks::is_damage(&error) => return Ok(None),
                    read => read?,
                };
                let entry = Bytes::from(entry);
                if entry.len() as u64 != bytes || key == 0 || key as usize > store::KEY_BYTES_MAX {
                    return Ok(None);
                }
                let (key, value) = (entry.slice(..key as usize), entry.slice(key as usize..));
                let at = offset + HEADER_BYTES + key.len() as u64;
                offset += HEADER_BYTES + bytes;
                let place = tree.get(&key, u64::MAX)?.and_then(|found| Place::decode(&found));
                let place = place.filter(|place| (place.file, place.offset) == (number, at));
                let Some(place) = place else { continue };
                // Else the copy of a rotten value would get a valid checksum.
                return Ok(place.holds(&value).then_some((key, Some(value))));
            }
        };
        Ok(std::iter::from_fn(move || next().transpose()))
    }

    /// Deletes files that no snapshot needs. `oldest` is the mark of the oldest one.
    pub(super) fn release(&self, oldest: u64) -> Result<(), EngineError> {
        let is_free = |(_, mark, _): &mut (u64, u64, u64)| *mark < oldest;
        let free: Vec<_> = super::lock(&self.files).retired.extract_if(.., is_free).collect();
        for (file, ..) in free {
            self.close(file);
            let path = self.path(file);
            match std::fs::remove_file(&path) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(EngineError(format!("cannot delete {}: {error}", path.display())));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// A flush that moves long values to a new file.
pub(super) struct ValueFlush<'a> {
    files: &'a ValueFiles,
    engine: &'a Shared,
    /// The number of the new tables, and of the file.
    number: u64,
    /// Whether there is enough for a file. Many small ones would be a burden.
    is_worth_a_file: bool,
    /// The new file and its length, once there is a long value.
    file: Option<(BufWriter<File>, u64)>,
    /// Bytes of each older file that this flush makes useless.
    wasted: BTreeMap<u64, u64>,
    /// The new state of the files that change. `None` for those that nothing needs.
    usages: BTreeMap<u64, Option<Usage>>,
}

impl<'a> ValueFlush<'a> {
    pub(super) fn new(
        engine: &'a Shared,
        (number, is_worth_a_file): (u64, bool),
    ) -> ValueFlush<'a> {
        let (wasted, usages) = (BTreeMap::new(), BTreeMap::new());
        ValueFlush {
            files: &engine.values,
            engine,
            number,
            is_worth_a_file,
            file: None,
            wasted,
            usages,
        }
    }

    /// Converts a change to the format of tables.
    pub(super) fn entry(&mut self, (key, value): Change) -> lsm_tree::Result<InternalValue> {
        let value = if has_long_value(&key) {
            // No table has a later number, since only one flush runs at a time.
            let replaced = match self.engine.tree.get(&key, u64::MAX) {
                // The flush goes on. Only the space of the old value is not given back.
                Err(error) if as_damage(&error).is_some() => {
                    self.engine.suspect(&key);
                    None
                }
                replaced => replaced?,
            };
            if let Some(place) = replaced.and_then(|value| Place::decode(&value)) {
                *self.wasted.entry(place.file).or_default() += place.bytes(&key);
            }
            value.map(|value| self.put(&key, &value)).transpose()?
        } else {
            value
        };
        Ok(entry((key, value), self.number))
    }

    /// Writes a value, and returns what the table holds instead.
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<Bytes, Error> {
        if value.len() < LONG || !self.is_worth_a_file {
            return Ok(Bytes::from([&[HERE], value].concat()));
        }
        let too_long = |_| Error::other("a value is longer than 4 GiB");
        let lengths = [key.len(), value.len()].map(u32::try_from);
        let [key_length, length] = [lengths[0].map_err(too_long)?, lengths[1].map_err(too_long)?];
        let (file, end) = match &mut self.file {
            Some(file) => file,
            none => {
                let file = create_file(&self.files.path(self.number))?;
                none.insert((BufWriter::with_capacity(SHARED_VALUE_BYTES, file), 0))
            }
        };
        write_parts(file, [&key_length.to_be_bytes(), &length.to_be_bytes(), key, value])?;
        let offset = *end + HEADER_BYTES + key.len() as u64;
        let checksum = crc32c::crc32c(value);
        let place = Place { file: self.number, offset, length, checksum };
        let before = *end;
        *end += place.bytes(key);
        if before / WRITTEN_AT_ONCE != *end / WRITTEN_AT_ONCE {
            file.flush()?;
            file.get_ref().sync_data()?;
        }
        Ok(place.encode())
    }

    /// Makes the file durable. Returns the changed records of files, which belong after all other
    /// changes.
    pub(super) fn records(&mut self) -> Vec<lsm_tree::Result<InternalValue>> {
        if let Err(error) = self.finish() {
            return vec![Err(error.into())];
        }
        let record = |(file, usage): (&u64, &Option<Usage>)| {
            Ok(entry((record_key(*file), usage.map(Usage::encode)), self.number))
        };
        self.usages.iter().map(record).collect()
    }

    fn finish(&mut self) -> Result<(), Error> {
        if let Some((file, bytes)) = self.file.take() {
            file.into_inner().map_err(|error| error.into_error())?.sync_all()?;
            File::open(&self.files.directory)?.sync_all()?;
            self.usages.insert(self.number, Some(Usage { bytes, wasted: 0 }));
        }
        let files = super::lock(&self.files.files);
        for (file, wasted) in &self.wasted {
            let mut usage = files.used.get(file).copied().unwrap_or_default();
            usage.wasted += wasted;
            self.usages.insert(*file, (usage.wasted < usage.bytes).then_some(usage));
        }
        Ok(())
    }

    /// The flush has failed: deletes its file. If that fails, the next start does it.
    pub(super) fn abandon(self) {
        drop(self.file);
        let _ = std::fs::remove_file(self.files.path(self.number));
    }

    /// The tables are registered. Snapshots up to this mark may still need the old values.
    pub(super) fn publish(self, mark: u64) {
        let mut files = super::lock(&self.files.files);
        for (file, usage) in self.usages {
            match usage {
                Some(usage) => {
                    files.used.insert(file, usage);
                }
                None => {
                    let bytes = files.used.remove(&file).map_or(0, |usage| usage.bytes);
                    files.retired.push((file, mark, bytes));
                }
            }
        }
    }
}

/// Parts that are longer than the writer's buffer go to the file in one call, without a copy.
fn write_parts(file: &mut BufWriter<File>, parts: [&[u8]; 4]) -> Result<(), Error> {
    let mut left = &mut parts.map(IoSlice::new)[..];
    while !left.is_empty() {
        match file.write_vectored(left) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => IoSlice::advance_slices(&mut left, written),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Converts a change to the format of tables.
fn entry((key, value): Change, number: u64) -> InternalValue {
    match value {
        Some(value) => InternalValue::from_components(key, value, number, ValueType::Value),
        None => InternalValue::new_tombstone(key, number),
    }
}
