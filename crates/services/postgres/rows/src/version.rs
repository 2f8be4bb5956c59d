//! One version of a row, as the engine has it.
//!
//! A record is a timestamp, flags and the value. An ingested entry of an index can have a *short*
//! one instead, since its value repeats the end of its key: the timestamp without leading zeros,
//! and the value's length. Only a row's newest version can be short, and it is read with its key.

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
    fn put(&self, out: &mut BytesMut) {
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

    pub(crate) fn as_borrowed(&self) -> Version<&[u8]> {
        let Version { at, replaced_another, is_ingested, .. } = *self;
        Version { at, value: self.value.as_deref(), replaced_another, is_ingested }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out =
            BytesMut::with_capacity(HEAD_BYTES + self.value.as_ref().map_or(0, Bytes::len));
        self.put(&mut out);
        out.freeze()
    }

    /// Reads a record that is not the newest version of a row.
    pub(crate) fn decode(record: Bytes) -> Result<Version, DecodeError> {
        Version::newest(&[], record)
    }

    /// Reads the newest version of a row. `key` is the row's key, or ends with it.
    pub(crate) fn newest(key: &[u8], mut record: Bytes) -> Result<Version, DecodeError> {
        let Version { at, value, replaced_another, is_ingested } = Version::borrowed(key, &record)?;
        let value = match value {
            None => None,
            Some(end_of_key) if record.len() < HEAD_BYTES => {
                Some(Bytes::copy_from_slice(end_of_key))
            }
            Some(_) => {
                record.advance(HEAD_BYTES);
                Some(record)
            }
        };
        Ok(Version { at, value, replaced_another, is_ingested })
    }

    /// The same, if the row has a record.
    pub(crate) fn found(key: &[u8], record: Option<Bytes>) -> Result<Option<Version>, DecodeError> {
        record.map(|record| Version::newest(key, record)).transpose()
    }
}

/// Writes the record of an ingested row.
pub(crate) fn put_ingested(out: &mut BytesMut, (key, value): (&[u8], &[u8]), at: Timestamp) {
    let digits = &at.0.to_be_bytes()[at.0.leading_zeros() as usize / 8..];
    match u8::try_from(value.len()) {
        Ok(length) if digits.len() + 1 < HEAD_BYTES && key.ends_with(value) => {
            out.put_slice(digits);
            out.put_u8(length);
        }
        _ => {
            Version { at, value: Some(value), replaced_another: false, is_ingested: true }.put(out)
        }
    }
}

impl<'a> Version<&'a [u8]> {
    /// As [`Version::newest`].
    pub(crate) fn borrowed(key: &'a [u8], record: &'a [u8]) -> Result<Self, DecodeError> {
        let Some((&[at @ .., flags], value)) = record.split_first_chunk::<HEAD_BYTES>() else {
            return Version::short(key, record).ok_or(DecodeError("a version is too short"));
        };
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

    fn short(key: &'a [u8], record: &[u8]) -> Option<Self> {
        let (length, digits) = record.split_last().filter(|_| !key.is_empty())?;
        let at = Timestamp(digits.iter().fold(0, |at, digit| at << 8 | u64::from(*digit)));
        let value = Some(&key[key.len().checked_sub(usize::from(*length))?..]);
        Some(Version { at, value, replaced_another: false, is_ingested: true })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ingested_row_is_short_if_its_key_ends_with_its_value() {
        let key = [7; 300];
        let cases = [
            (&key[..9], 0x1234, 3),
            (&key[..0], 1, 2),
            (&key[..255], (1 << 56) - 1, 8),
            (&key[..255], 1 << 56, HEAD_BYTES + 255),
            (&key[..256], 1, HEAD_BYTES + 256),
            (&[8][..], 1, HEAD_BYTES + 1),
        ];
        for (value, at, bytes) in cases {
            let (mut out, at) = (BytesMut::new(), Timestamp(at));
            put_ingested(&mut out, (&key, value), at);
            let (record, value) = (out.freeze(), Some(Bytes::copy_from_slice(value)));
            let version = Version { at, value, replaced_another: false, is_ingested: true };
            assert_eq!(Version::newest(&key, record.clone()).as_ref(), Ok(&version));
            assert_eq!(
                (record.len(), Version::decode(record).is_ok()),
                (bytes, bytes >= HEAD_BYTES)
            );
            assert_eq!(Version::decode(version.encode()), Ok(version));
        }
        assert!(
            Version::borrowed(b"key", &[1, 4]).is_err() && Version::borrowed(b"key", &[]).is_err()
        );
    }
}
