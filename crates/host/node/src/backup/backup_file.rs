//! Backup file: snapshots of all groups as a stream of bytes that can be checked for completeness
//! (format: docs/internals/formats.md, Backup file).
//!
//! `etcdctl snapshot save` writes the stream to a file. It requires only that the length modulo 512
//! is 32, and that the last 32 bytes are the SHA-256 of the rest. The content is snapshots in the
//! form that members send to each other, with a checksum for each chunk. Behind them are the
//! entries up to a consistent cut. The command that saves the file may encrypt all of it.
//!
//! Invariants: writing needs the memory of one chunk and those entries, and one snapshot of the
//! engine. Reading checks the whole file before any of it is used.

mod description;
mod label;
mod opening;

pub use description::{BackupDescription, GroupSnapshot};
pub use label::BackupLabel;
pub(crate) use opening::GroupLog;
pub use opening::Opening;

use crate::leaderless_state::{BackupPart, leaderless};
use crate::metrics::meters::Meters;
use crate::service::{Service, kind_of, service_of_kind};
use crate::{NodeHandle, wall_now};
use archive::{Keys, SEALED_MAGIC, Unsealer, entries};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use description::{MAGIC, PREAMBLE, VERSION};
use keyspace::{SnapshotInspector, SnapshotSummary};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use store::{SnapshotChecker, SnapshotChunk, SnapshotReader, StoreFailure};

const DIGEST: usize = 32;
/// etcd's clients recognize by the length that a snapshot ends with a digest.
const BLOCK: u64 = 512;
/// Only the lists of members and groups make a description longer.
const DESCRIPTION_MAX: u32 = 1 << 20;
/// A chunk has at least one record, and a record at most the key and value of one request.
const CHUNK_MAX: u32 = 16 << 20;

/// Makes a backup, part by part; `NodeHandle::begin_backup` begins it.
pub struct BackupWriter {
    /// As in the description: the keyspace first.
    snapshots: Vec<Part>,
    description: BackupDescription,
    next: Next,
    digest: Sha256,
    sent: u64,
    /// Where the time of the last part is recorded.
    meters: Option<Arc<Meters>>,
}

enum Part {
    Group(Box<SnapshotReader>),
    Leaderless(Box<dyn BackupPart>),
    Log(Vec<Bytes>),
}

impl Part {
    fn chunk(&mut self, number: u64) -> Result<Option<SnapshotChunk>, StoreFailure> {
        match self {
            Part::Group(snapshot) => snapshot.chunk(number),
            Part::Leaderless(part) => part.chunk(number),
            Part::Log(runs) => {
                let done = number + 1 == runs.len() as u64;
                Ok(runs.get(number as usize).map(|run| SnapshotChunk { data: run.clone(), done }))
            }
        }
    }
}

#[derive(Clone, Copy)]
enum Next {
    /// Of this snapshot.
    Measure(usize),
    Description,
    /// Of a snapshot, by its number.
    Chunk(usize, u64),
    Padding,
    Digest,
    Nothing,
}

impl BackupWriter {
    fn new(snapshots: Vec<Part>, mut description: BackupDescription) -> BackupWriter {
        description.bytes = description.encode().len() as u64;
        let (next, digest) = (Next::Measure(0), Sha256::new());
        BackupWriter { snapshots, description, next, digest, sent: 0, meters: None }
    }

    /// Adds the label, with the date of now. Unless it has a flaw, the backup counts as this
    /// member's last one once all of it is read.
    pub(super) fn labelled(self, node: &NodeHandle, mut label: BackupLabel) -> BackupWriter {
        for (snapshot, part) in self.description.snapshots().zip(&self.snapshots) {
            let idle = match part {
                Part::Group(_) => node.since_applied(snapshot.group, snapshot.position.index),
                Part::Leaderless(part) => Some(part.idle()),
                Part::Log(_) => Some(Duration::ZERO),
            };
            label.idle_ms.extend(idle.map(|idle| (snapshot.group.0, idle.as_millis() as u64)));
        }
        label.taken_ms = wall_now().0;
        let meters = label.warnings().is_empty().then(|| Arc::clone(&node.shared.meters));
        let description = BackupDescription { label: Some(label), ..self.description };
        BackupWriter { meters, ..BackupWriter::new(self.snapshots, description) }
    }

    /// Measures the next chunk. Returns whether there is another one to measure.
    ///
    /// # Errors
    /// The engine failed.
    ///
    /// # Panics
    /// If everything was measured already.
    pub fn measure(&mut self) -> Result<bool, StoreFailure> {
        let Next::Measure(at) = self.next else { panic!("a backup is measured once") };
        let description = &mut self.description;
        let chunks = match at.checked_sub(1) {
            None => &mut description.chunks,
            Some(at) => &mut description.groups[at].chunks,
        };
        let chunk = self.snapshots[at].chunk(*chunks)?.expect("the next chunk can be read");
        *chunks += 1;
        description.bytes += 4 + chunk.data.len() as u64;
        let is_last = chunk.done && at + 1 == self.snapshots.len();
        if is_last {
            description.bytes = description.bytes.next_multiple_of(BLOCK) + DIGEST as u64;
            self.next = Next::Description;
        } else if chunk.done {
            self.next = Next::Measure(at + 1);
        }
        Ok(!is_last)
    }

    #[must_use]
    pub fn description(&self) -> &BackupDescription {
        &self.description
    }

    /// Number of bytes that `next_part` will still return.
    #[must_use]
    pub fn remaining(&self) -> u64 {
        self.description.bytes - self.sent
    }

    /// The next part of the file; `None` after the last one.
    ///
    /// # Errors
    /// The engine failed.
    ///
    /// # Panics
    /// If the backup was not measured to its end.
    pub fn next_part(&mut self) -> Result<Option<Bytes>, StoreFailure> {
        let part = match self.next {
            Next::Measure(_) => unreachable!("a backup is measured before it is read"),
            Next::Description => {
                self.next = Next::Chunk(0, 0);
                self.description.encode()
            }
            Next::Chunk(at, number) => {
                let chunk = self.snapshots[at].chunk(number)?.expect("it was there a moment ago");
                self.next = match chunk.done {
                    false => Next::Chunk(at, number + 1),
                    true if at + 1 < self.snapshots.len() => Next::Chunk(at + 1, 0),
                    true => Next::Padding,
                };
                let mut part = BytesMut::with_capacity(4 + chunk.data.len());
                part.put_u32(u32::try_from(chunk.data.len()).expect("far shorter chunks"));
                part.put_slice(&chunk.data);
                part.freeze()
            }
            Next::Padding => {
                self.next = Next::Digest;
                let length = self.sent.next_multiple_of(BLOCK) - self.sent;
                Bytes::from(vec![0; usize::try_from(length).expect("less than a block")])
            }
            Next::Digest => {
                self.next = Next::Nothing;
                if let Some(meters) = &self.meters {
                    meters.backed_up_at.store(wall_now().0 / 1000, Ordering::Relaxed);
                }
                Bytes::copy_from_slice(&self.digest.finalize_reset())
            }
            Next::Nothing => return Ok(None),
        };
        self.digest.update(&part);
        self.sent += part.len() as u64;
        assert!(self.sent <= self.description.bytes, "a snapshot of the engine never changes");
        Ok(Some(part))
    }
}

/// A backup file that was checked completely.
#[derive(Debug)]
pub struct BackupFile {
    path: PathBuf,
    keys: Keys,
    description: BackupDescription,
    summary: SnapshotSummary,
    topics: u64,
    contents: BTreeMap<&'static str, ServiceContents>,
    /// SHA-256 of the file, in hexadecimal.
    digest: String,
}

/// What a backup holds of one service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ServiceContents {
    /// Records of the storage engine: also old versions, index entries and the service's own.
    pub records: u64,
    pub bytes: u64,
}

impl BackupFile {
    /// The name under which a file is sealed.
    pub const SEALED_NAME: &str = "the backup";

    /// Reads and checks the whole file.
    ///
    /// # Errors
    /// One sentence that names the file.
    pub fn check(path: &Path, services: &[Service]) -> Result<BackupFile, String> {
        BackupFile::check_with(path, services, Keys::none())
    }

    /// The same for a file that may be encrypted with one of these keys.
    ///
    /// # Errors
    /// See [`BackupFile::check`].
    pub fn check_with(path: &Path, services: &[Service], keys: Keys) -> Result<BackupFile, String> {
        let mut chunks = ChunkStream::open(path, &keys, None)?;
        // First, because another format may have another kind of digest.
        chunks.preamble()?;
        let digest = check_digest(&mut chunks)?;
        let description = chunks.description()?;
        let mut keyspace = SnapshotInspector::new(description.position);
        let (mut checker, mut topics, mut contents) = (None, 0, BTreeMap::new());
        let mut ends = BTreeMap::new();
        chunks.each(&description, |snapshot, number, chunk, done| {
            if snapshot.is_log() {
                let end = ends.get_mut(&snapshot.group).ok_or("its snapshot is missing")?;
                entries::decode(Bytes::copy_from_slice(chunk), end).map_err(|error| error.0)?;
                let is_whole = !done || *end == snapshot.position;
                return is_whole.then_some(()).ok_or_else(|| "entries are missing".to_owned());
            }
            ends.insert(snapshot.group, snapshot.position);
            if snapshot.group == GroupId::KEYSPACE {
                return keyspace.take(chunk, done).map_err(str::to_owned);
            }
            let state = leaderless(services).filter(|one| one.place().code == snapshot.kind);
            let of_kind = || service_of_kind(services, snapshot.kind);
            let service = state.map_or_else(of_kind, |state| state.place().name);
            let held: &mut ServiceContents = contents.entry(service).or_default();
            held.bytes += chunk.len() as u64;
            if let Some(state) = state {
                held.records += state.restored(number, chunk)?.changes.len() as u64;
                return Ok(());
            }
            if number == 0 {
                let kind = kind_of(services, snapshot.kind)?;
                checker = Some(SnapshotChecker::new(snapshot.position, kind));
            }
            let checker = checker.as_mut().expect("each snapshot begins with its first chunk");
            let is_core = snapshot.group == GroupId::CONSISTENT_CORE;
            let mut count = |record| {
                held.records += 1;
                topics += u64::from(is_core && cluster::is_topic(&record));
            };
            checker.take(chunk, done, &mut count).map_err(str::to_owned)
        })?;
        let summary = keyspace.summary();
        Ok(BackupFile {
            path: path.to_owned(),
            keys,
            description,
            summary,
            topics,
            contents,
            digest,
        })
    }

    #[must_use]
    pub fn description(&self) -> &BackupDescription {
        &self.description
    }

    /// Summary of the keyspace's snapshot. The cut may be a few revisions later.
    #[must_use]
    pub fn summary(&self) -> SnapshotSummary {
        self.summary
    }

    /// Number of topics.
    #[must_use]
    pub fn topics(&self) -> u64 {
        self.topics
    }

    /// What it holds beside the keyspace, by the names of the services.
    #[must_use]
    pub fn contents(&self) -> &BTreeMap<&'static str, ServiceContents> {
        &self.contents
    }

    /// SHA-256 of the file, in hexadecimal.
    #[must_use]
    pub fn digest(&self) -> &str {
        &self.digest
    }

    /// Reads the file again and passes each chunk to `take`, with its snapshot and its number in
    /// that; the flag marks the snapshot's last chunk.
    ///
    /// # Errors
    /// An error of `take`, or the file has changed since it was checked.
    pub(crate) fn chunks(
        &self,
        take: impl FnMut(&GroupSnapshot, u64, &[u8], bool) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut chunks = ChunkStream::open(&self.path, &self.keys, Some(self.description.bytes))?;
        let description = chunks.description()?;
        if description != self.description {
            return Err(chunks.wrong("changed while it was read"));
        }
        chunks.each(&description, take)
    }
}

struct ChunkStream {
    path: PathBuf,
    keys: Keys,
    /// After decryption.
    length: u64,
    file: Box<dyn Read>,
}

impl ChunkStream {
    /// An encrypted file is read once to find its length, unless that is known.
    fn open(path: &Path, keys: &Keys, known_length: Option<u64>) -> Result<ChunkStream, String> {
        let open = || {
            let mut file = BufReader::new(File::open(path)?);
            if !file.fill_buf()?.starts_with(SEALED_MAGIC) {
                return Ok((file.get_ref().metadata()?.len(), Box::new(file) as Box<dyn Read>));
            }
            let unsealer = Unsealer::new(keys, BackupFile::SEALED_NAME, Box::new(file));
            let mut file = unsealer.map_err(std::io::Error::other)?;
            let count = || std::io::copy(&mut file, &mut std::io::sink());
            std::io::Result::Ok((known_length.map_or_else(count, Ok)?, Box::new(file)))
        };
        let (length, file) =
            open().map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        Ok(ChunkStream { path: path.to_owned(), keys: keys.clone(), length, file })
    }

    fn rewind(&mut self) -> Result<(), String> {
        self.file = ChunkStream::open(&self.path, &self.keys, Some(self.length))?.file;
        Ok(())
    }

    fn wrong(&self, what: &str) -> String {
        format!("the backup {} {what}; nothing was changed", self.path.display())
    }

    fn read(&mut self, length: usize) -> Result<Vec<u8>, String> {
        let mut bytes = vec![0; length];
        match self.file.read_exact(&mut bytes) {
            Ok(()) => Ok(bytes),
            Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => {
                Err(self.wrong("ends too early: it was cut off or is corrupt"))
            }
            Err(error) => Err(format!("cannot read {}: {error}", self.path.display())),
        }
    }

    fn u32(&mut self) -> Result<u32, String> {
        let bytes = self.read(4)?;
        Ok(u32::from_be_bytes(bytes.try_into().expect("four bytes")))
    }

    /// Reads the preamble from the start of the file. Returns it with the length of the
    /// description.
    fn preamble(&mut self) -> Result<(Vec<u8>, u32), String> {
        self.rewind()?;
        let preamble = self.read(PREAMBLE)?;
        if !preamble.starts_with(MAGIC) {
            return Err(self.wrong("is not one that quorate wrote"));
        }
        let version = u16::from_be_bytes([preamble[8], preamble[9]]);
        if !(1..=VERSION).contains(&version) {
            return Err(self.wrong(&format!(
                "has format {version}, and this version of quorate knows only 1 to {VERSION}"
            )));
        }
        let length = u32::from_be_bytes(preamble[10..].try_into().expect("four bytes"));
        Ok((preamble, length))
    }

    fn description(&mut self) -> Result<BackupDescription, String> {
        let (preamble, length) = self.preamble()?;
        if length > DESCRIPTION_MAX {
            return Err(self.wrong("is corrupt at byte 10"));
        }
        let body = self.read(length as usize)?;
        let checksum = crc32c::crc32c_append(crc32c::crc32c(&preamble), &body);
        let sound = self.u32()? == checksum;
        let version = u16::from_be_bytes([preamble[8], preamble[9]]);
        let description = BackupDescription::decode(version, &body).filter(|_| sound);
        let description = description.ok_or_else(|| self.wrong("is corrupt in its first bytes"))?;
        if description.bytes != self.length {
            let (found, expected) = (self.length, description.bytes);
            return Err(self.wrong(&format!("has {found} bytes where {expected} were written")));
        }
        Ok(description)
    }

    /// Reads all chunks, up to the end of the file.
    fn each(
        &mut self,
        description: &BackupDescription,
        mut take: impl FnMut(&GroupSnapshot, u64, &[u8], bool) -> Result<(), String>,
    ) -> Result<(), String> {
        let snapshots = description.snapshots();
        let all = snapshots.flat_map(|snapshot| (0..snapshot.chunks).map(move |at| (snapshot, at)));
        for (snapshot, number) in all {
            let place = format!("chunk {} of group {}", number + 1, snapshot.group);
            let length = self.u32()?;
            if length > CHUNK_MAX {
                return Err(self.wrong(&format!("is corrupt in {place}")));
            }
            let chunk = self.read(length as usize)?;
            take(&snapshot, number, &chunk, number + 1 == snapshot.chunks)
                .map_err(|reason| self.wrong(&format!("cannot be read at {place}: {reason}")))?;
        }
        let mut padding = Vec::new();
        let rest = (&mut self.file).take(BLOCK + DIGEST as u64).read_to_end(&mut padding);
        rest.map_err(|error| format!("cannot read {}: {error}", self.path.display()))?;
        let padded = padding.len().checked_sub(DIGEST).filter(|length| *length < BLOCK as usize);
        match padded {
            Some(length) if padding[..length].iter().all(|byte| *byte == 0) => Ok(()),
            _ => Err(self.wrong("has data after its end")),
        }
    }
}

/// Compares the digest at the end of the file with its content.
fn check_digest(chunks: &mut ChunkStream) -> Result<String, String> {
    if chunks.length % BLOCK != DIGEST as u64 {
        return Err(chunks.wrong("is not whole: its length is not that of a snapshot"));
    }
    chunks.rewind()?;
    let mut digest = Sha256::new();
    let mut left = chunks.length - DIGEST as u64;
    while left > 0 {
        let part = chunks.read(usize::try_from(left.min(1 << 16)).expect("at most 64 KiB"))?;
        digest.update(&part);
        left -= part.len() as u64;
    }
    let stored = chunks.read(DIGEST)?;
    if digest.finalize()[..] == stored[..] {
        return Ok(stored.iter().map(|byte| format!("{byte:02x}")).collect());
    }
    Err(chunks.wrong("is corrupt: its SHA-256 is not the one written at its end"))
}

/// Of a state that does not change meanwhile.
#[cfg(test)]
pub(crate) fn opened(
    engine: &Arc<dyn store::Engine>,
    cluster: u64,
    member: clocks::NodeId,
) -> BackupWriter {
    let mut opening = Opening::begin(engine, &Arc::default()).expect("the engine works");
    opening.go_on().expect("the engine works");
    let (writer, agrees) = opening.end(cluster, member).expect("the engine works");
    assert!(agrees, "nothing has changed");
    writer
}

#[cfg(test)]
mod tests;
