//! The names of the group's records (docs/internals/formats.md, Files). Numbers are big-endian, so
//! names sort as their fields do. The names of files contain no NUL.

use crate::records::{Garbage, Id};
use crate::settings::SettingKind;
use bytes::Bytes;
use structures::Space;

pub(crate) const BUCKETS: &[u8] = &[Space::Keys as u8, b'b'];
pub(crate) const CONTENTS: &[u8] = &[Space::Keys as u8, b'c'];
pub(crate) const GARBAGE: &[u8] = &[Space::Keys as u8, b'g'];
pub(crate) const DEADLINES: &[u8] = &[Space::Deadlines as u8];
pub(crate) const TOTALS: Bytes = Bytes::from_static(&[Space::Counters as u8, b't']);

fn tagged(tag: u8, fields: &[&[u8]]) -> Bytes {
    let mut name = vec![Space::Keys as u8, tag];
    fields.iter().for_each(|field| name.extend_from_slice(field));
    name.into()
}

fn id_bytes(id: Id) -> [u8; 16] {
    u128::from(id).to_be_bytes()
}

pub(crate) fn bucket(name: &str) -> Bytes {
    tagged(b'b', &[name.as_bytes()])
}

pub(crate) fn setting(kind: SettingKind, bucket: &str) -> Bytes {
    tagged(b's', &[&[kind as u8], bucket.as_bytes()])
}

/// Also the beginning of the names of all files with this prefix.
pub(crate) fn file(bucket: u64, name: &str) -> Bytes {
    tagged(b'f', &[&bucket.to_be_bytes(), name.as_bytes()])
}

pub(crate) fn content(id: Id) -> Bytes {
    tagged(b'c', &[&id_bytes(id)])
}

/// The beginning of the names of a joined content's parts.
pub(crate) fn joined_parts(content: Id) -> Bytes {
    tagged(b'j', &[&id_bytes(content)])
}

/// A part by its end, so that a scan from an offset finds the part that has it.
pub(crate) fn joined_part(content: Id, end: u64, number: u32) -> Bytes {
    tagged(b'j', &[&id_bytes(content), &end.to_be_bytes(), &number.to_be_bytes()])
}

/// The beginning of the names of all uploads for files with this prefix.
pub(crate) fn uploads(bucket: u64, prefix: &str) -> Bytes {
    tagged(b'u', &[&bucket.to_be_bytes(), prefix.as_bytes()])
}

pub(crate) fn upload(bucket: u64, name: &str, id: Id) -> Bytes {
    tagged(b'u', &[&bucket.to_be_bytes(), name.as_bytes(), &[0], &id_bytes(id)])
}

pub(crate) fn completed(bucket: u64, name: &str, upload: Id) -> Bytes {
    tagged(b'd', &[&bucket.to_be_bytes(), name.as_bytes(), &[0], &id_bytes(upload)])
}

/// The beginning of the names of an upload's parts.
pub(crate) fn parts(upload: Id) -> Bytes {
    tagged(b'p', &[&id_bytes(upload)])
}

pub(crate) fn part(upload: Id, number: u32) -> Bytes {
    tagged(b'p', &[&id_bytes(upload), &number.to_be_bytes()])
}

/// The beginning of the names of the garbage of this moment.
pub(crate) fn garbage_at(since_ms: u64) -> Bytes {
    tagged(b'g', &[&since_ms.to_be_bytes()])
}

pub(crate) fn garbage(garbage: &Garbage) -> Bytes {
    tagged(b'g', &[&garbage.since_ms.to_be_bytes(), &id_bytes(garbage.content)])
}

/// The deadline of a subject, which is a number that is unique at that time.
pub(crate) fn deadline(at_ms: u64, subject: u128) -> Bytes {
    [DEADLINES, &at_ms.to_be_bytes(), &subject.to_be_bytes()].concat().into()
}
