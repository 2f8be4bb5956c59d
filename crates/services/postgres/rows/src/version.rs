//! One version of a row, as the engine has it.

use crate::Timestamp;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use store::DecodeError;

const DELETED: u8 = 1;
const REPLACED_ANOTHER: u8 = 2;
const INGESTED: u8 = 4;
/// The timestamp and the flags, which come before the value.
pub(crate) const HEAD_BYTES: usize = 9;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version<Value = Bytes> {
    pub(crate) at: Timestamp,
    /// `None`: the row was deleted.
    pub(crate) value: Option<Value>,
    /// Whether there was a version before. The horizon may have passed that one.
    pub(crate) replaced_another: bool,
    /// It is older than its commit, and in no list of changes (`stages::ingestion`).
    pub(crate) is_ingested: bool,
}

impl<Value: AsRef<[u8]>> Version<Value> {
    pub(crate) fn put(&self, out: &mut BytesMut) {
        out.put_u64(self.at.0);
        let deleted = if self.value.is_none() { DELETED } else { 0 };
        let replaced = if self.replaced_another { REPLACED_ANOTHER } else { 0 };
        out.put_u8(deleted | replaced | if self.is_ingested { INGESTED } else { 0 });
        out.put_slice(self.value.as_ref().map_or(&[], AsRef::as_ref));
    }
}

impl Version {
    /// Of its value; `None` for a deletion.
    pub(crate) fn size(&self) -> Option<usize> {
        self.value.as_ref().map(Bytes::len)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out =
            BytesMut::with_capacity(HEAD_BYTES + self.value.as_ref().map_or(0, Bytes::len));
        self.put(&mut out);
        out.freeze()
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<Version, DecodeError> {
        let Version { at, value, replaced_another, is_ingested } = Version::borrowed(&record)?;
        let has_value = value.is_some();
        record.advance(HEAD_BYTES);
        Ok(Version { at, value: has_value.then_some(record), replaced_another, is_ingested })
    }
}

impl<'a> Version<&'a [u8]> {
    pub(crate) fn borrowed(record: &'a [u8]) -> Result<Self, DecodeError> {
        let (&[at @ .., flags], value) = record
            .split_first_chunk::<HEAD_BYTES>()
            .ok_or(DecodeError("a version is too short"))?;
        if flags & !(DELETED | REPLACED_ANOTHER | INGESTED) != 0 {
            return Err(DecodeError("a version has an unknown flag"));
        }
        let is_deleted = flags & DELETED != 0;
        if is_deleted && !value.is_empty() {
            return Err(DecodeError("a deleted row has a value"));
        }
        let (at, replaced_another) =
            (Timestamp(u64::from_be_bytes(at)), flags & REPLACED_ANOTHER != 0);
        let is_ingested = flags & INGESTED != 0;
        Ok(Version { at, value: (!is_deleted).then_some(value), replaced_another, is_ingested })
    }
}
