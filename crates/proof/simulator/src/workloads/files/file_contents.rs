//! Judges files.
//!
//! Each name is a register with compare-and-set that holds an ETag, and a listing reads every name
//! of its folder. Every read returns bytes of the one version that it names. At the end the stored
//! chunks are exactly those that files refer to, and all counters agree with the records.

use super::BUCKET;
use super::file_calls::{FileCall, Told, Version};
use crate::cluster::witness::{Violation, violation};
use checkers::history::{History, Input, OperationId, Output};
use checkers::linearizability::{self, Verdict};
use clocks::GroupId;
use determinism::{Instant, SECOND};
use s3_chunks::ChunkId;
use s3_files::listing::Query;
use s3_files::{Content, File, Id, Reader};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::Engine;

const LINEARIZABLE: &str = "operations on files are linearizable";
const ONE_VERSION: &str = "a read returns one version of a file";
pub(super) const WHOLE: &str = "a file has all its blocks";
const COLLECTED: &str = "chunks without a file are dropped";
const COUNTED: &str = "the counters of files agree with them";

pub(super) const NAMES: [&str; 3] = ["a", "a/b", "c"];

/// The value of a name without a file.
const ABSENT: &str = "";

/// Clients move on to new names, so that each has a short history.
pub(super) fn folder(now: Instant) -> String {
    format!("{:03}/", now.0 / (3 * SECOND))
}

#[derive(Default)]
pub(super) struct FileJudge {
    history: History,
    names: BTreeSet<String>,
    /// By ETag.
    versions: BTreeMap<String, Version>,
}

impl FileJudge {
    /// A client is about to write this version.
    pub(super) fn know(&mut self, version: Version) {
        self.versions.insert(version.etag(), version);
    }

    /// Returns the call's operation on each name.
    pub(super) fn begin(
        &mut self,
        client: u64,
        call: &FileCall,
        now: Instant,
    ) -> Vec<(String, OperationId)> {
        let put = |etag: &str| Input::Put { value: etag.into() };
        let inputs = match call {
            FileCall::CreateBucket | FileCall::BackUp { .. } => Vec::new(),
            FileCall::Write { name, version, condition, .. } => {
                self.know(*version);
                let vacant = condition.if_none_match.as_ref().map(|_| ABSENT);
                let input = match condition.if_match.as_deref().or(vacant) {
                    Some(etag) => Input::CompareAndSet {
                        expect: Some(etag.into()),
                        set: version.etag().into(),
                    },
                    None => put(&version.etag()),
                };
                vec![(name.clone(), input)]
            }
            FileCall::Copy { name, etag, .. } => vec![(name.clone(), put(etag))],
            FileCall::Delete { name } => vec![(name.clone(), put(ABSENT))],
            FileCall::Read { name, .. } => vec![(name.clone(), Input::Get)],
            FileCall::List { prefix } => {
                NAMES.map(|name| (format!("{prefix}{name}"), Input::Get)).into()
            }
        };
        inputs
            .into_iter()
            .map(|(name, input)| (name.clone(), self.operation(client, &name, input, now)))
            .collect()
    }

    pub(super) fn end(
        &mut self,
        call: &FileCall,
        operations: &[(String, OperationId)],
        told: Told,
        now: Instant,
    ) -> Result<(), Violation> {
        let got = |etag: &str| Output::Get { value: Some(etag.into()), mod_revision: None };
        let is_conditional =
            matches!(call, FileCall::Write { condition, .. } if *condition != Default::default());
        for (name, id) in operations {
            let output = match &told {
                Told::Done if is_conditional => Output::CompareAndSet { succeeded: true },
                Told::ConditionFailed if is_conditional => {
                    Output::CompareAndSet { succeeded: false }
                }
                Told::Done => Output::Put,
                Told::Absent => got(ABSENT),
                Told::Read { etag, .. } => got(etag),
                Told::Listed(all) => {
                    got(all.iter().find(|one| one.0 == *name).map_or(ABSENT, |one| &one.1))
                }
                Told::ConditionFailed | Told::Undone => {
                    self.history.fail(*id);
                    continue;
                }
                Told::Unknown | Told::Broken { .. } => continue,
            };
            self.history.succeed(*id, None, output, now.0);
        }
        match told {
            Told::Broken { invariant, detail } => violation(invariant, detail),
            Told::Listed(all) if !all.is_sorted_by(|one, next| one.0 < next.0) => {
                violation(LINEARIZABLE, format!("a listing has {all:?}"))
            }
            Told::Read { etag, bytes: Some((range, bytes)) } => {
                let whole =
                    self.versions.get(&etag).map(|version| version.bytes()).unwrap_or_default();
                if whole.get(range.start as usize..range.end as usize) == Some(&bytes) {
                    return Ok(());
                }
                violation(ONE_VERSION, format!("{range:?} of {etag} reads as {bytes:?}"))
            }
            _ => Ok(()),
        }
    }

    fn operation(&mut self, client: u64, name: &str, input: Input, now: Instant) -> OperationId {
        if self.names.insert(name.to_owned()) {
            let first = self.history.begin(
                client,
                name.as_bytes(),
                Input::Put { value: ABSENT.into() },
                now.0,
            );
            self.history.succeed(first, None, Output::Put, now.0);
        }
        self.history.begin(client, name.as_bytes(), input, now.0)
    }

    pub(super) fn check_history(&self) -> Result<(), Violation> {
        match linearizability::check(&self.history) {
            Verdict::Linearizable => Ok(()),
            Verdict::Violation(found) => {
                violation(LINEARIZABLE, format!("{}: {}", found.key.escape_ascii(), found.why))
            }
            Verdict::Unknown { why } => {
                violation(LINEARIZABLE, format!("it was not decided: {why}"))
            }
        }
    }

    /// Reads every name of a member's final state into the history, and compares the records.
    pub(super) fn check_state(
        &mut self,
        engine: &Arc<dyn Engine>,
        now: Instant,
    ) -> Result<(), Violation> {
        let Some(stored) = Stored::open(engine) else { return Ok(()) };
        let files = stored.files();
        for name in self.names.clone() {
            let id = self.operation(u64::MAX, &name, Input::Get, now);
            let etag = files.get(&name).map_or(ABSENT, |file| &file.etag);
            let output = Output::Get { value: Some(etag.into()), mod_revision: None };
            self.history.succeed(id, None, output, now.0);
        }
        for (name, file) in &files {
            let Some(bytes) = stored.bytes(file) else {
                return violation(WHOLE, format!("blocks of {name} are missing at the end"));
            };
            if self.versions.get(&file.etag).map(|version| version.bytes()) != Some(bytes) {
                return violation(
                    ONE_VERSION,
                    format!("{name} has other bytes than {}", file.etag),
                );
            }
        }
        stored.check_counters(&files)
    }
}

/// Whether all that no file refers to is gone.
pub(super) fn check_collected(engine: &Arc<dyn Engine>) -> Result<(), Violation> {
    let Some(stored) = Stored::open(engine) else { return Ok(()) };
    let contents = stored.contents();
    let known: BTreeSet<ChunkId> =
        contents.iter().flat_map(Content::chunks).map(|(id, ..)| id).collect();
    let uploads = stored.names.bucket(BUCKET).map_or(0, |bucket| bucket.uploads);
    let unused = contents.iter().filter(|content| content.references == 0).count();
    let strays = stored.chunk_ids().difference(&known).count();
    if (uploads, unused, strays) == (0, 0, 0) {
        return Ok(());
    }
    violation(COLLECTED, format!("{uploads} uploads, {unused} contents and {strays} chunks stay"))
}

/// The groups of files, each at some moment.
pub(super) struct Stored {
    pub(super) names: Reader,
    pub(super) chunks: BTreeMap<GroupId, s3_chunks::Reader>,
}

const MEMORY: &str = "memory does not fail";

impl Stored {
    pub(super) fn open(engine: &Arc<dyn Engine>) -> Option<Stored> {
        let groups = cluster::Reader::open(engine).and_then(|core| core.groups()).expect(MEMORY);
        let of_kind =
            |kind| groups.values().filter(move |group| group.kind == kind).map(|group| group.id);
        let names = Reader::open(engine, of_kind(s3_files::CODE).next()?).expect(MEMORY);
        let open = |group| (group, s3_chunks::Reader::open(engine, group).expect(MEMORY));
        Some(Stored { names, chunks: of_kind(s3_chunks::CODE).map(open).collect() })
    }

    pub(super) fn files(&self) -> BTreeMap<String, File> {
        let query = Query { bucket: BUCKET.to_owned(), count: usize::MAX, ..Query::default() };
        let entries =
            self.names.list_whole_files(&query).map(|page| page.entries).unwrap_or_default();
        entries.into_iter().filter_map(|(name, file)| Some((name, file?))).collect()
    }

    pub(super) fn chunk_ids(&self) -> BTreeSet<ChunkId> {
        self.chunks
            .values()
            .flat_map(|group| group.chunks(None, usize::MAX).expect(MEMORY))
            .collect()
    }

    /// Reads a file block by block, without the code of downloads. `None` if one is missing.
    pub(super) fn bytes(&self, file: &File) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        for id in file.content.into_iter().flat_map(|id| self.parts(id).unwrap_or_else(|| vec![id]))
        {
            let content = self.names.content(id).expect(MEMORY)?;
            for (chunk, group, length) in content.chunks() {
                let last = (length.div_ceil(content.shape.block_bytes.into()) - 1) as u8;
                bytes.extend(
                    self.chunks.get(&group)?.blocks(chunk, 0..=last).expect(MEMORY)?.concat(),
                );
            }
        }
        (bytes.len() as u64 == file.bytes).then_some(bytes)
    }

    /// Of a joined content.
    fn parts(&self, id: Id) -> Option<Vec<Id>> {
        self.names.content(id).expect(MEMORY).filter(|content| content.is_joined)?;
        Some(self.names.joined_parts(id, 0).map(|part| part.expect(MEMORY).content).collect())
    }

    fn contents(&self) -> Vec<Content> {
        self.names.contents().map(|content| content.expect(MEMORY)).collect()
    }

    fn check_counters(&self, files: &BTreeMap<String, File>) -> Result<(), Violation> {
        let contents = self.contents();
        let mut references = BTreeMap::<Id, u64>::new();
        let parts = contents.iter().flat_map(|content| self.parts(content.id).unwrap_or_default());
        let named = files.values().filter_map(|file| file.content);
        named.chain(parts).for_each(|id| *references.entry(id).or_default() += 1);
        let counted: BTreeMap<Id, u64> =
            contents.iter().map(|one| (one.id, one.references)).collect();
        if counted != references {
            return violation(COUNTED, format!("references are {references:?}, not {counted:?}"));
        }
        let bucket = self.names.bucket(BUCKET).unwrap_or_default();
        let bytes = files.values().map(|file| file.bytes).sum();
        if (bucket.files, bucket.bytes, bucket.part_bytes) != (files.len() as u64, bytes, 0) {
            return violation(
                COUNTED,
                format!("{} files have {bytes} bytes: {bucket:?}", files.len()),
            );
        }
        let allotted = self.names.census().expect(MEMORY).allotted;
        for (group, reader) in &self.chunks {
            let (bytes, allotted) = (reader.bytes().expect(MEMORY), allotted.get(group).copied());
            if bytes != allotted.unwrap_or(0) {
                return violation(COUNTED, format!("{group} has {bytes} bytes, not {allotted:?}"));
            }
        }
        Ok(())
    }
}
