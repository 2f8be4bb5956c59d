//! What members ask of the names' leader, and what it answers. Fields are only ever added, since a
//! member and its leader may run different versions.

use crate::checksum::{Checksum, Scheme};
use crate::conditions::{ReadCondition, WriteCondition};
use crate::records::{Content, File, Header, Id, Part, Shape};
use crate::refusal::Refusal;
use bytes::Bytes;
use prost::{Message, Oneof};

#[derive(Clone, PartialEq, Message)]
pub struct Ask {
    /// By the clock of the member that asks. It dates files, and decides nothing.
    #[prost(uint64, tag = "1")]
    pub date_ms: u64,
    #[prost(oneof = "Call", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16")]
    pub call: Option<Call>,
}

#[derive(Clone, PartialEq, Oneof)]
pub enum Call {
    #[prost(string, tag = "2")]
    CreateBucket(String),
    #[prost(string, tag = "3")]
    DeleteBucket(String),
    #[prost(message, tag = "4")]
    SetQuota(SetQuota),
    #[prost(message, tag = "5")]
    Open(Open),
    #[prost(message, tag = "6")]
    Renew(Renew),
    /// Gives up a content, if it is still open.
    #[prost(message, tag = "7")]
    Abandon(Id),
    #[prost(message, tag = "8")]
    Put(Put),
    #[prost(message, tag = "9")]
    Copy(CopyFile),
    #[prost(message, tag = "10")]
    Delete(Delete),
    #[prost(message, tag = "11")]
    BeginUpload(BeginUpload),
    #[prost(message, tag = "12")]
    PutPart(PutPart),
    #[prost(message, tag = "13")]
    Complete(Complete),
    #[prost(message, tag = "14")]
    Abort(UploadPath),
    #[prost(message, tag = "15")]
    Collect(Collect),
    #[prost(message, tag = "16")]
    Forget(Forget),
}

impl Call {
    /// Whether a shortage of disk space refuses the call.
    #[must_use]
    pub fn takes_space(&self) -> bool {
        use Call::{BeginUpload, Complete, Copy, CreateBucket, Open, Put, PutPart};
        matches!(
            self,
            CreateBucket(_)
                | Open(_)
                | Put(_)
                | Copy(_)
                | BeginUpload(_)
                | PutPart(_)
                | Complete(_)
        )
    }
}

/// A file by its name.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Path {
    #[prost(string, tag = "1")]
    pub bucket: String,
    #[prost(string, tag = "2")]
    pub name: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct UploadPath {
    #[prost(message, required, tag = "1")]
    pub path: Path,
    #[prost(message, required, tag = "2")]
    pub id: Id,
}

#[derive(Clone, PartialEq, Message)]
pub struct SetQuota {
    #[prost(string, tag = "1")]
    pub bucket: String,
    #[prost(uint64, optional, tag = "2")]
    pub bytes: Option<u64>,
}

/// Allots the chunks of a new content. It is refused if its commit would be refused now.
#[derive(Clone, PartialEq, Message)]
pub struct Open {
    #[prost(message, required, tag = "1")]
    pub purpose: Purpose,
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
    #[prost(message, required, tag = "3")]
    pub shape: Shape,
    /// The groups of chunks to choose from.
    #[prost(uint32, repeated, tag = "4")]
    pub groups: Vec<u32>,
    #[prost(uint64, tag = "5")]
    pub lifetime_ms: u64,
}

/// What a content is written for: a file, or a part of an upload.
#[derive(Clone, PartialEq, Message)]
pub struct Purpose {
    #[prost(message, required, tag = "1")]
    pub path: Path,
    #[prost(message, required, tag = "2")]
    pub condition: WriteCondition,
    #[prost(message, optional, tag = "3")]
    pub upload: Option<Id>,
    #[prost(uint32, tag = "4")]
    pub part: u32,
}

/// Keeps a content open for longer.
#[derive(Clone, PartialEq, Message)]
pub struct Renew {
    #[prost(message, required, tag = "1")]
    pub content: Id,
    #[prost(uint64, tag = "2")]
    pub lifetime_ms: u64,
}

/// Commits an open content as a file.
#[derive(Clone, PartialEq, Message)]
pub struct Put {
    #[prost(message, required, tag = "1")]
    pub path: Path,
    #[prost(message, required, tag = "2")]
    pub condition: WriteCondition,
    /// The decision sets its date and length.
    #[prost(message, required, tag = "3")]
    pub file: File,
}

#[derive(Clone, PartialEq, Message)]
pub struct CopyFile {
    #[prost(message, required, tag = "1")]
    pub source: Path,
    #[prost(message, required, tag = "2")]
    pub source_condition: ReadCondition,
    #[prost(message, required, tag = "3")]
    pub path: Path,
    #[prost(message, required, tag = "4")]
    pub condition: WriteCondition,
    #[prost(bool, tag = "5")]
    pub replaces_headers: bool,
    #[prost(message, repeated, tag = "6")]
    pub headers: Vec<Header>,
    /// Replaces the checksum. The source must still have `summed` as its content.
    #[prost(message, optional, tag = "7")]
    pub checksum: Option<Checksum>,
    #[prost(message, optional, tag = "8")]
    pub summed: Option<Id>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Delete {
    #[prost(string, tag = "1")]
    pub bucket: String,
    #[prost(message, repeated, tag = "2")]
    pub files: Vec<Deletion>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Deletion {
    #[prost(string, tag = "1")]
    pub name: String,
    /// As the header `If-Match`.
    #[prost(string, optional, tag = "2")]
    pub if_match: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct BeginUpload {
    #[prost(message, required, tag = "1")]
    pub path: Path,
    #[prost(message, repeated, tag = "2")]
    pub headers: Vec<Header>,
    #[prost(message, optional, tag = "3")]
    pub scheme: Option<Scheme>,
    #[prost(uint64, tag = "4")]
    pub lifetime_ms: u64,
}

/// Commits an open content as a part.
#[derive(Clone, PartialEq, Message)]
pub struct PutPart {
    #[prost(message, required, tag = "1")]
    pub upload: UploadPath,
    /// The decision sets its date and length.
    #[prost(message, required, tag = "2")]
    pub part: Part,
}

#[derive(Clone, PartialEq, Message)]
pub struct Complete {
    #[prost(message, required, tag = "1")]
    pub upload: UploadPath,
    #[prost(message, required, tag = "2")]
    pub condition: WriteCondition,
    #[prost(message, repeated, tag = "3")]
    pub parts: Vec<ChosenPart>,
    /// What the client expects of the whole file.
    #[prost(message, optional, tag = "4")]
    pub checksum: Option<Checksum>,
    #[prost(uint64, optional, tag = "5")]
    pub bytes: Option<u64>,
    /// The least length of all parts but the last.
    #[prost(uint64, tag = "6")]
    pub part_bytes_min: u64,
    /// For so long, a repetition gets the same answer.
    #[prost(uint64, tag = "7")]
    pub remembered_ms: u64,
}

/// A part as the client knows it.
#[derive(Clone, PartialEq, Message)]
pub struct ChosenPart {
    #[prost(uint32, tag = "1")]
    pub number: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub md5: Bytes,
    #[prost(message, optional, tag = "3")]
    pub checksum: Option<Checksum>,
}

/// Asks for garbage that is old enough to be dropped.
#[derive(Clone, PartialEq, Message)]
pub struct Collect {
    #[prost(uint64, tag = "1")]
    pub delay_ms: u64,
    /// Empty, or [`Answer::next`] of the last call.
    #[prost(bytes = "bytes", tag = "2")]
    pub from: Bytes,
}

/// The chunks of this garbage are dropped.
#[derive(Clone, PartialEq, Message)]
pub struct Forget {
    #[prost(message, repeated, tag = "1")]
    pub garbage: Vec<Collected>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Collected {
    #[prost(message, required, tag = "1")]
    pub content: Content,
    #[prost(uint64, tag = "2")]
    pub since_ms: u64,
}

/// Each call sets the fields that name it.
#[derive(Clone, PartialEq, Message)]
pub struct Answer {
    #[prost(message, optional, tag = "1")]
    pub refusal: Option<Refusal>,
    /// `Open`: the content, and the checksums that its upload asks for.
    #[prost(message, optional, tag = "2")]
    pub content: Option<Content>,
    #[prost(message, optional, tag = "3")]
    pub scheme: Option<Scheme>,
    /// `Put`, `Copy` and `Complete`: the file, without its headers.
    #[prost(message, optional, tag = "4")]
    pub file: Option<File>,
    /// `BeginUpload`.
    #[prost(message, optional, tag = "5")]
    pub upload: Option<Id>,
    /// `Delete`: the places in the request of files that stay, since their condition failed.
    #[prost(uint32, repeated, tag = "6")]
    pub kept: Vec<u32>,
    /// `Collect`: the garbage, and where to go on if there is more.
    #[prost(message, repeated, tag = "7")]
    pub garbage: Vec<Collected>,
    #[prost(bytes = "bytes", optional, tag = "8")]
    pub next: Option<Bytes>,
}

impl Answer {
    pub(crate) fn of_file(file: File) -> Answer {
        Answer { file: Some(File { headers: Vec::new(), ..file }), ..Answer::default() }
    }
}
