//! One version of a row, as the engine has it.

use crate::Timestamp;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_flags, get_u64};

const DELETED: u8 = 1;
const REPLACED_ANOTHER: u8 = 2;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) at: Timestamp,
    /// `None`: the row was deleted.
    pub(crate) value: Option<Bytes>,
    /// Whether there was a version before. The horizon may have passed that one.
    pub(crate) replaced_another: bool,
}

impl Version {
    /// Of its value; `None` for a deletion.
    pub(crate) fn size(&self) -> Option<usize> {
        self.value.as_ref().map(Bytes::len)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(9 + self.value.as_ref().map_or(0, Bytes::len));
        out.put_u64(self.at.0);
        let deleted = if self.value.is_none() { DELETED } else { 0 };
        let replaced = if self.replaced_another { REPLACED_ANOTHER } else { 0 };
        out.put_u8(deleted | replaced);
        out.put_slice(self.value.as_deref().unwrap_or_default());
        out.freeze()
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<Version, DecodeError> {
        let at = Timestamp(get_u64(&mut record)?);
        let flags = get_flags(&mut record, DELETED | REPLACED_ANOTHER)?;
        let is_deleted = flags & DELETED != 0;
        if is_deleted && record.has_remaining() {
            return Err(DecodeError("a deleted row has a value"));
        }
        let replaced_another = flags & REPLACED_ANOTHER != 0;
        Ok(Version { at, value: (!is_deleted).then_some(record), replaced_another })
    }
}
