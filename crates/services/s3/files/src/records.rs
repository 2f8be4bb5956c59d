//! The values of the group's records, as Protocol Buffers (docs/internals/formats.md, Files). Their
//! names are in `names`. Times that end in `date_ms` are dates for clients; all others are the
//! group's time.

use crate::checksum::{Checksum, Scheme};
use bytes::Bytes;
use clocks::GroupId;
use prost::Message;
use s3_chunks::ChunkId;
use std::fmt;

/// Names a content or an upload after the decision that made it. A restored cluster begins in a
/// later term, so it repeats no id of the cluster that it comes from.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Id {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    #[prost(uint64, tag = "2")]
    pub decision: u64,
}

impl Id {
    /// Reads what [`fmt::Display`] wrote.
    #[must_use]
    pub fn parse(text: &str) -> Option<Id> {
        let id = Id::from(u128::from_str_radix(text, 16).ok()?);
        (id.to_string() == text).then_some(id)
    }

    /// The chunk with this number, if this is the id of a content.
    #[must_use]
    pub fn chunk(self, number: u32) -> ChunkId {
        ChunkId { content: self.into(), number }
    }
}

impl From<Id> for u128 {
    fn from(id: Id) -> u128 {
        (u128::from(id.term) << 64) | u128::from(id.decision)
    }
}

impl From<u128> for Id {
    fn from(id: u128) -> Id {
        Id { term: (id >> 64) as u64, decision: id as u64 }
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from(*self))
    }
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Bucket {
    /// In the names of its records. A later bucket with the same name has another one.
    #[prost(uint64, tag = "1")]
    pub number: u64,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(uint64, tag = "3")]
    pub date_ms: u64,
    #[prost(uint64, tag = "4")]
    pub files: u64,
    /// Of its files. Copies count although they share their chunks.
    #[prost(uint64, tag = "5")]
    pub bytes: u64,
    /// Multipart uploads that have not ended, and the bytes of their parts.
    #[prost(uint64, tag = "6")]
    pub uploads: u64,
    #[prost(uint64, tag = "7")]
    pub part_bytes: u64,
    /// Most bytes of files and parts together.
    #[prost(uint64, optional, tag = "8")]
    pub quota: Option<u64>,
    /// One bit for each kind of setting that it has (`settings`).
    #[prost(uint32, tag = "9")]
    pub settings: u32,
}

/// What a name points at.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct File {
    /// `None` for an empty file that was written at once.
    #[prost(message, optional, tag = "1")]
    pub content: Option<Id>,
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
    /// Without quotes.
    #[prost(string, tag = "3")]
    pub etag: String,
    #[prost(message, optional, tag = "4")]
    pub checksum: Option<Checksum>,
    #[prost(uint64, tag = "5")]
    pub date_ms: u64,
    #[prost(message, repeated, tag = "6")]
    pub headers: Vec<Header>,
    /// Zero unless it comes from a multipart upload.
    #[prost(uint32, tag = "7")]
    pub parts: u32,
    #[prost(message, repeated, tag = "8")]
    pub tags: Vec<Tag>,
    /// Whether its ACL is `public-read`.
    #[prost(bool, tag = "9")]
    pub is_public: bool,
}

impl File {
    /// Without headers and tags, which can be long.
    pub(crate) fn brief(self) -> File {
        File { headers: Vec::new(), tags: Vec::new(), ..self }
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Tag {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(string, tag = "2")]
    pub value: String,
}

/// An HTTP header that readers of a file get, such as its type or a user's metadata.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Header {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

/// How bytes are cut into chunks and blocks.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Shape {
    #[prost(uint32, tag = "1")]
    pub block_bytes: u32,
    #[prost(uint32, tag = "2")]
    pub chunk_blocks: u32,
}

impl Shape {
    #[must_use]
    pub fn chunk_bytes(self) -> u64 {
        u64::from(self.block_bytes) * u64::from(self.chunk_blocks)
    }
}

/// Bytes that never change. Either one request wrote them into chunks, or they are *joined* from
/// the contents of an upload's parts.
///
/// Invariant: a content is open, or has references, or is listed as garbage.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Content {
    #[prost(message, required, tag = "1")]
    pub id: Id,
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
    #[prost(message, required, tag = "3")]
    pub shape: Shape,
    /// The group of each chunk.
    #[prost(uint32, repeated, tag = "4")]
    pub groups: Vec<u32>,
    #[prost(bool, tag = "5")]
    pub is_joined: bool,
    /// Files, parts and joined contents that point at it.
    #[prost(uint64, tag = "6")]
    pub references: u64,
    /// While it is being written: when it expires.
    #[prost(uint64, optional, tag = "7")]
    pub open_until_ms: Option<u64>,
}

impl Content {
    /// Its chunks, each with its group and its length.
    pub fn chunks(&self) -> impl Iterator<Item = (ChunkId, GroupId, u64)> + '_ {
        let whole = self.shape.chunk_bytes();
        (0..).zip(&self.groups).map(move |(number, group)| {
            let bytes = whole.min(self.bytes.saturating_sub(u64::from(number) * whole));
            (self.id.chunk(number), GroupId(*group), bytes)
        })
    }

    /// The group, the chunk and the index of the block that has the byte at `offset`.
    #[must_use]
    pub fn block_at(&self, offset: u64) -> Option<(GroupId, ChunkId, u8)> {
        let block = offset.checked_div(self.shape.block_bytes.into())?;
        let number = block.checked_div(self.shape.chunk_blocks.into())?;
        let group = GroupId(*self.groups.get(usize::try_from(number).ok()?)?);
        let index = u8::try_from(block % u64::from(self.shape.chunk_blocks)).ok()?;
        Some((group, self.id.chunk(u32::try_from(number).ok()?), index))
    }
}

/// A multipart upload that has not ended.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Upload {
    #[prost(message, required, tag = "1")]
    pub id: Id,
    /// Of the file.
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(uint64, tag = "3")]
    pub date_ms: u64,
    #[prost(message, repeated, tag = "4")]
    pub headers: Vec<Header>,
    #[prost(message, optional, tag = "5")]
    pub scheme: Option<Scheme>,
    /// It ends if it gets no part for `lifetime_ms`.
    #[prost(uint64, tag = "6")]
    pub lifetime_ms: u64,
    #[prost(uint64, tag = "7")]
    pub until_ms: u64,
    /// The length of its longest part so far, and the groups of its last stretches.
    #[prost(uint64, tag = "8")]
    pub(crate) longest_part: u64,
    #[prost(message, repeated, tag = "9")]
    pub(crate) stretches: Vec<Stretch>,
    /// Of the file, like `headers`.
    #[prost(message, repeated, tag = "10")]
    pub tags: Vec<Tag>,
    #[prost(bool, tag = "11")]
    pub is_public: bool,
}

/// The parts of an upload that make up about one chunk's length of the file.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Stretch {
    #[prost(uint64, tag = "1")]
    pub(crate) number: u64,
    #[prost(uint32, tag = "2")]
    pub(crate) group: u32,
}

/// A part of an upload, or of the content that was joined from it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Part {
    #[prost(uint32, tag = "1")]
    pub number: u32,
    #[prost(message, required, tag = "2")]
    pub content: Id,
    #[prost(uint64, tag = "3")]
    pub bytes: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub md5: Bytes,
    #[prost(message, optional, tag = "5")]
    pub checksum: Option<Checksum>,
    #[prost(uint64, tag = "6")]
    pub date_ms: u64,
    /// Where it begins in a joined content.
    #[prost(uint64, tag = "7")]
    pub offset: u64,
}

/// An upload that was completed, for clients that repeat the request.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Completed {
    #[prost(message, required, tag = "1")]
    pub(crate) file: File,
}

/// A content that has lost its last reference.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Garbage {
    #[prost(message, required, tag = "1")]
    pub(crate) content: Id,
    #[prost(uint64, tag = "2")]
    pub(crate) since_ms: u64,
    /// The decision that made it unreachable from the names.
    #[prost(uint64, tag = "3")]
    pub(crate) decision: u64,
}

/// Counters of the whole group.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Totals {
    #[prost(uint64, tag = "1")]
    pub(crate) buckets: u64,
    /// The bytes that are allotted in each group of chunks.
    #[prost(btree_map = "uint32, uint64", tag = "2")]
    pub(crate) allotted: std::collections::BTreeMap<u32, u64>,
    /// The latest [`Garbage::decision`] of any content whose chunks may have been dropped.
    #[prost(uint64, tag = "3")]
    pub(crate) collected: u64,
}
