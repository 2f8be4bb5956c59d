//! What members ask of the names' leader, and what it answers. Fields are only ever added, since a
//! member and its leader may run different versions.

use crate::checksum::{Algorithm, Checksum, Scheme};
use crate::conditions::{ReadCondition, WriteCondition};
use crate::lifecycle::Expiry;
use crate::limits::SETTINGS_LEVEL;
use crate::records::{Content, File, Header, Id, Part, Shape, Tag};
use crate::refusal::Refusal;
use crate::settings::SettingKind;
use bytes::Bytes;
use prost::{Message, Oneof};

#[derive(Clone, PartialEq, Message)]
pub struct Ask {
    /// By the clock of the member that asks. It dates files, and lifecycle rules go by it.
    #[prost(uint64, tag = "1")]
    pub date_ms: u64,
    #[prost(
        oneof = "Call",
        tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22"
    )]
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
    #[prost(message, tag = "17")]
    Shorten(Shorten),
    #[prost(message, tag = "18")]
    Configure(Configure),
    #[prost(message, tag = "19")]
    SetTags(SetTags),
    #[prost(message, tag = "20")]
    SetPublic(SetPublic),
    #[prost(message, tag = "21")]
    ExpireFiles(ExpireFiles),
    /// Aborts an upload, if a lifecycle rule says so.
    #[prost(message, tag = "22")]
    ExpireUpload(UploadPath),
}

impl Call {
    /// Whether a shortage of disk space refuses the call. It never refuses one that can let files
    /// expire or end their public access.
    #[must_use]
    pub fn takes_space(&self) -> bool {
        use Call::{BeginUpload, Complete, Copy, CreateBucket, Open, Put, PutPart};
        match self {
            CreateBucket(_) | Open(_) | Put(_) | Copy(_) => true,
            BeginUpload(_) | PutPart(_) | Complete(_) => true,
            Call::SetTags(call) => !call.tags.is_empty(),
            Call::Configure(call) => {
                call.record.is_some()
                    && matches!(call.kind(), SettingKind::Cors | SettingKind::Tags)
            }
            _ => false,
        }
    }

    /// What the call would store that members know only from [`SETTINGS_LEVEL`] on. An earlier
    /// leader would drop such a field, so the member that asks must check this.
    #[must_use]
    pub fn newer_feature(&self) -> Option<(&'static str, u32)> {
        let of = |sum: &Option<Checksum>| sum.as_ref().map(Checksum::algorithm);
        let (tags, is_public, algorithm): (&[Tag], _, _) = match self {
            Call::Configure(Configure { record: Some(_), .. }) => {
                return Some(("settings of buckets", SETTINGS_LEVEL));
            }
            Call::Put(Put { file, .. }) => (&file.tags, file.is_public, of(&file.checksum)),
            Call::Copy(call) => (&call.tags, call.is_public, of(&call.checksum)),
            Call::BeginUpload(call) => {
                (&call.tags, call.is_public, call.scheme.map(|scheme| scheme.algorithm()))
            }
            Call::PutPart(call) => (&[], false, of(&call.part.checksum)),
            Call::SetTags(call) => (&call.tags, false, None),
            Call::SetPublic(call) => (&[], call.is_public, None),
            _ => return None,
        };
        let uses = [
            (!tags.is_empty(), "tags"),
            (is_public, "public objects"),
            (algorithm == Some(Algorithm::Sha512), "SHA-512 checksums"),
        ];
        uses.into_iter().find_map(|(is_used, what)| is_used.then_some((what, SETTINGS_LEVEL)))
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

/// Replaces or removes a setting of a bucket.
#[derive(Clone, PartialEq, Message)]
pub struct Configure {
    #[prost(string, tag = "1")]
    pub bucket: String,
    #[prost(enumeration = "SettingKind", tag = "2")]
    pub kind: i32,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub record: Option<Bytes>,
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

/// Gives an open content its true length, which is at most that of its [`Open`].
#[derive(Clone, PartialEq, Message)]
pub struct Shorten {
    #[prost(message, required, tag = "1")]
    pub content: Id,
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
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
    #[prost(bool, tag = "9")]
    pub replaces_tags: bool,
    #[prost(message, repeated, tag = "10")]
    pub tags: Vec<Tag>,
    /// A copy does not inherit this.
    #[prost(bool, tag = "11")]
    pub is_public: bool,
}

/// Replaces the tags of a file. Its date stays.
#[derive(Clone, PartialEq, Message)]
pub struct SetTags {
    #[prost(message, required, tag = "1")]
    pub path: Path,
    #[prost(message, repeated, tag = "2")]
    pub tags: Vec<Tag>,
}

/// Replaces the ACL of a file. Its date stays.
#[derive(Clone, PartialEq, Message)]
pub struct SetPublic {
    #[prost(message, required, tag = "1")]
    pub path: Path,
    #[prost(bool, tag = "2")]
    pub is_public: bool,
}

/// Deletes those of the files that a lifecycle rule has made due.
#[derive(Clone, PartialEq, Message)]
pub struct ExpireFiles {
    #[prost(string, tag = "1")]
    pub bucket: String,
    #[prost(string, repeated, tag = "2")]
    pub names: Vec<String>,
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
    #[prost(message, repeated, tag = "5")]
    pub tags: Vec<Tag>,
    #[prost(bool, tag = "6")]
    pub is_public: bool,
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
    /// `Put`, `Copy` and `Complete`: the file, without its headers and tags.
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
    /// `Put`, `Copy`, `Complete` and `BeginUpload`: when a lifecycle rule will remove it.
    #[prost(message, optional, tag = "9")]
    pub expiry: Option<Expiry>,
    /// `ExpireFiles` and `ExpireUpload`: how many were due.
    #[prost(uint64, tag = "10")]
    pub expired: u64,
}

impl Answer {
    pub(crate) fn of_file(file: File) -> Answer {
        Answer { file: Some(file.brief()), ..Answer::default() }
    }
}
