//! The calls of clients, as a face would make them at a member.
//!
//! The bytes of a write follow from its number, and so does its ETag.

use super::{BUCKET, backups, store_of};
use crate::client::{Call, Response, Sent};
use crate::cluster::task_host::Lifetime;
use crate::cluster::world::World;
use bytes::Bytes;
use determinism::SECOND;
use s3_file_tasks::{Error, FileStore, Writer};
use s3_files::exchange::{
    self, BeginUpload, ChosenPart, Complete, CopyFile, Delete, Deletion, Path, Purpose, Put,
    PutPart, UploadPath,
};
use s3_files::listing::Query;
use s3_files::{Code, File, Part, ReadCondition, WriteCondition};
use std::ops::Range;
use std::time::Duration;
use store::Parcel;
use tasks::SharedHost;

/// Parts of an upload have so many bytes.
const PART_BYTES: usize = 70;

/// One version of a file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Version {
    pub(super) number: u64,
    pub(super) is_multipart: bool,
}

impl Version {
    pub(super) fn bytes(self) -> Vec<u8> {
        let byte = |place: u64| {
            ((self.number ^ (place << 40)).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8
        };
        // Some are empty, but no upload is.
        let length = u64::from(byte(1000)).saturating_sub(20).max(self.is_multipart.into());
        (0..length).map(byte).collect()
    }

    pub(super) fn etag(self) -> String {
        if self.is_multipart {
            s3_files::multipart_etag(&self.parts())
        } else {
            self.number.to_string()
        }
    }

    fn parts(self) -> Vec<ChosenPart> {
        let part = |number| ChosenPart {
            number,
            md5: format!("{}/{number}", self.number).into(),
            checksum: None,
        };
        (1..=self.bytes().len().div_ceil(PART_BYTES) as u32).map(part).collect()
    }
}

#[derive(Clone, Debug)]
pub(super) enum FileCall {
    CreateBucket,
    /// The writer stands still for `stall` before it commits.
    Write {
        name: String,
        version: Version,
        condition: WriteCondition,
        stall: Duration,
    },
    /// Copies the source if it has this ETag.
    Copy {
        source: String,
        etag: String,
        name: String,
    },
    Delete {
        name: String,
    },
    /// The range is cut to the file.
    Read {
        name: String,
        range: Range<u64>,
    },
    /// Lists a prefix in pages of two.
    List {
        prefix: String,
    },
    BackUp {
        stall: Duration,
    },
}

#[derive(Clone, Debug)]
pub(super) enum Told {
    Done,
    ConditionFailed,
    /// Certainly without effect.
    Undone,
    Unknown,
    Absent,
    /// The bytes of a range, unless they could not be read.
    Read {
        etag: String,
        bytes: Option<(Range<u64>, Vec<u8>)>,
    },
    /// Names with their ETags.
    Listed(Vec<(String, String)>),
    Broken {
        invariant: &'static str,
        detail: String,
    },
}

impl Call for FileCall {
    fn max_wait(&self, timeout: u64) -> u64 {
        4 * timeout + 5 * SECOND
    }

    fn begin(self: Box<Self>, world: &mut World, sent: &Sent) {
        let (store, host) = (store_of(world, sent.slot), world.process(sent.slot).tasks.host());
        world.begin_call(sent, Lifetime::OfClient, async move {
            // What fails before its last step has changed no name.
            Response::Returned(Parcel::new(
                self.run(&store, &host).await.unwrap_or_else(|error| refused(&error)),
            ))
        });
    }
}

impl FileCall {
    async fn run(self, store: &FileStore, host: &SharedHost) -> Result<Told, Error> {
        match self {
            FileCall::CreateBucket => store.create_bucket(BUCKET).await.map(|()| Told::Done),
            FileCall::Write { name, version, condition, stall } if version.is_multipart => {
                upload(store, host, path(name), version, condition, stall).await
            }
            FileCall::Write { name, version, condition, stall } => {
                let (path, mut file) =
                    (path(name), File { etag: version.etag(), ..File::default() });
                if version.bytes().is_empty() {
                    let put = exchange::Call::Put(Put { path, condition, file });
                    return Ok(decided(store.decide(BUCKET, put).await));
                }
                let purpose = Purpose {
                    path: path.clone(),
                    condition: condition.clone(),
                    ..Purpose::default()
                };
                let writer = write(store, purpose, &version.bytes()).await?;
                host.pause(stall).await;
                file.content = Some(writer.content());
                Ok(decided(writer.commit(exchange::Call::Put(Put { path, condition, file })).await))
            }
            FileCall::Copy { source, etag, name } => {
                let source_condition =
                    ReadCondition { if_match: Some(etag), ..ReadCondition::default() };
                let copy = CopyFile {
                    source: path(source),
                    source_condition,
                    path: path(name),
                    ..CopyFile::default()
                };
                Ok(decided(store.decide(BUCKET, exchange::Call::Copy(copy)).await))
            }
            FileCall::Delete { name } => {
                let delete = Delete {
                    bucket: BUCKET.to_owned(),
                    files: vec![Deletion { name, if_match: None }],
                };
                Ok(decided(store.decide(BUCKET, exchange::Call::Delete(delete)).await))
            }
            FileCall::Read { name, range } => read(store, path(name), range).await,
            FileCall::List { prefix } => list(store, prefix).await,
            FileCall::BackUp { stall } => backups::back_up(store, host, stall).await,
        }
    }
}

pub(super) fn path(name: String) -> Path {
    Path { bucket: BUCKET.to_owned(), name }
}

fn refused(error: &Error) -> Told {
    match error {
        Error::Refused(refusal)
            if [Code::PreconditionFailed, Code::NoSuchKey].contains(&refusal.code()) =>
        {
            Told::ConditionFailed
        }
        _ => Told::Undone,
    }
}

/// The outcome of the step that switches a name.
fn decided<T>(answer: Result<T, Error>) -> Told {
    match answer {
        Ok(_) => Told::Done,
        Err(error @ Error::Refused(_)) => refused(&error),
        Err(_) => Told::Unknown,
    }
}

async fn write(store: &FileStore, purpose: Purpose, bytes: &[u8]) -> Result<Writer, Error> {
    let mut writer = store.open(purpose, bytes.len() as u64).await?;
    for piece in bytes.chunks(23) {
        writer.write(piece).await?;
    }
    writer.flush().await.map(|()| writer)
}

/// Sends the parts last to first. Afterwards it repeats the completion and aborts, as clients do
/// that have missed an answer.
async fn upload(
    store: &FileStore,
    host: &SharedHost,
    path: Path,
    version: Version,
    condition: WriteCondition,
    stall: Duration,
) -> Result<Told, Error> {
    let limits = store.limits();
    let lifetime_ms = limits.upload_lifetime.as_millis() as u64;
    let begin = BeginUpload { path: path.clone(), lifetime_ms, ..BeginUpload::default() };
    let id = store.decide(BUCKET, exchange::Call::BeginUpload(begin)).await?.upload;
    let upload = UploadPath { path: path.clone(), id: id.expect("it has begun") };
    let (bytes, parts) = (version.bytes(), version.parts());
    for (ChosenPart { number, md5, .. }, bytes) in parts.iter().zip(bytes.chunks(PART_BYTES)).rev()
    {
        let purpose =
            Purpose { path: path.clone(), upload: id, part: *number, ..Purpose::default() };
        let writer = write(store, purpose, bytes).await?;
        let part = Part {
            number: *number,
            content: writer.content(),
            md5: Bytes::clone(md5),
            ..Part::default()
        };
        writer.commit(exchange::Call::PutPart(PutPart { upload: upload.clone(), part })).await?;
    }
    host.pause(stall).await;
    let complete = exchange::Call::Complete(Complete {
        upload: upload.clone(),
        condition,
        parts,
        part_bytes_min: limits.part_bytes_min,
        remembered_ms: limits.completion_memory.as_millis() as u64,
        ..Complete::default()
    });
    let told = decided(store.decide(BUCKET, complete.clone()).await);
    if matches!(told, Told::Done) {
        drop(store.decide(BUCKET, complete).await);
    }
    drop(store.decide(BUCKET, exchange::Call::Abort(upload)).await);
    Ok(told)
}

async fn read(store: &FileStore, path: Path, range: Range<u64>) -> Result<Told, Error> {
    let look_up = || {
        let path = path.clone();
        store.read(BUCKET, move |names| names.file(&path))
    };
    let file = match look_up().await {
        Err(Error::Refused(refusal)) if refusal.code() == Code::NoSuchKey => {
            return Ok(Told::Absent);
        }
        found => found?,
    };
    let range = range.start.min(file.bytes)..range.end.min(file.bytes);
    // Some read less than a block at a time, as nodes do when memory is short.
    let most = if range.start % 16 == 15 { 11 } else { u64::MAX };
    let (mut download, mut bytes) = (store.download(&file, range.clone()), Vec::new());
    loop {
        match download.next_within(most).await {
            Ok(Some(blocks)) => bytes.extend(blocks.bytes.concat()),
            Ok(None) => return Ok(Told::Read { etag: file.etag, bytes: Some((range, bytes)) }),
            // A content that has lost its name never gets one again.
            Err(Error::Missing) if look_up().await.is_ok_and(|now| now.content == file.content) => {
                let detail = format!("blocks of {} are missing", path.name);
                return Ok(Told::Broken { invariant: super::file_contents::WHOLE, detail });
            }
            Err(_) => return Ok(Told::Read { etag: file.etag, bytes: None }),
        }
    }
}

async fn list(store: &FileStore, prefix: String) -> Result<Told, Error> {
    let mut query = Query { bucket: BUCKET.to_owned(), prefix, count: 2, ..Query::default() };
    let mut listed: Vec<(String, String)> = Vec::new();
    loop {
        let asked = query.clone();
        let page = store.read(BUCKET, move |names| names.list_files(&asked)).await?;
        listed.extend(
            page.entries.into_iter().map(|(name, file)| (name, file.unwrap_or_default().etag)),
        );
        match listed.last().filter(|_| page.has_more) {
            Some((last, _)) => query.after.clone_from(last),
            None => return Ok(Told::Listed(listed)),
        }
    }
}
