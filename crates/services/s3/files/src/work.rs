//! Work: one decision while it is made, with typed access to the records.

use crate::names;
use crate::records::{Bucket, Id, Totals};
use crate::refusal::{Refusal, Result};
use bytes::Bytes;
use prost::{Message, Oneof};
use store::{GroupBudget, after_prefix};
use structures::Draft;

pub(crate) struct Work<'a> {
    pub(crate) draft: Draft<'a>,
    /// For the one content or upload that a decision may make.
    pub(crate) id: Id,
    /// The group's time.
    pub(crate) now_ms: u64,
    pub(crate) date_ms: u64,
    pub(crate) budgets: &'a [GroupBudget],
}

/// The value of a deadline's record.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Deadline {
    #[prost(oneof = "Due", tags = "1, 2, 3, 4")]
    pub(crate) due: Option<Due>,
}

/// What ends at a deadline.
#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Due {
    #[prost(message, tag = "1")]
    OpenContent(Id),
    #[prost(message, tag = "2")]
    Upload(crate::exchange::UploadPath),
    /// The name of a record that is only deleted.
    #[prost(bytes = "bytes", tag = "3")]
    Record(Bytes),
    /// The number of a deleted bucket.
    #[prost(uint64, tag = "4")]
    UploadsOf(u64),
}

impl Work<'_> {
    pub(crate) fn get<M: Message + Default>(&self, name: &[u8]) -> Result<Option<M>> {
        self.draft.get(name)?.map(|record| self.decode(record)).transpose()
    }

    /// The first records from one name up to another, which is not included.
    pub(crate) fn between<M: Message + Default>(
        &self,
        from: &[u8],
        to: &[u8],
        count: usize,
    ) -> Result<Vec<(Bytes, M)>> {
        let pairs = self.draft.scan(from, to).take(count);
        pairs.map(|pair| pair.map(|(name, record)| Ok((name, self.decode(record)?)))?).collect()
    }

    /// The first records whose names begin so.
    pub(crate) fn under<M: Message + Default>(
        &self,
        prefix: &[u8],
        count: usize,
    ) -> Result<Vec<(Bytes, M)>> {
        self.between(prefix, &after_prefix(prefix), count)
    }

    fn decode<M: Message + Default>(&self, record: Bytes) -> Result<M> {
        M::decode(record).map_err(|_| self.draft.reader().corrupt("a record of objects").into())
    }

    pub(crate) fn put(&mut self, name: Bytes, record: &impl Message) {
        self.draft.put(name, record.encode_to_vec().into());
    }

    pub(crate) fn bucket(&self, name: &str) -> Result<Bucket> {
        Ok(self.get(&names::bucket(name))?.ok_or_else(|| Refusal::no_bucket(name))?)
    }

    pub(crate) fn put_bucket(&mut self, bucket: &Bucket) {
        self.put(names::bucket(&bucket.name), bucket);
    }

    pub(crate) fn totals(&self) -> Result<Totals> {
        Ok(self.get(&names::TOTALS)?.unwrap_or_default())
    }

    /// The group's time after so long.
    pub(crate) fn after(&self, length_ms: u64) -> u64 {
        self.now_ms.saturating_add(length_ms)
    }

    pub(crate) fn set_deadline(&mut self, at_ms: u64, subject: Id, due: Due) {
        self.put(names::deadline(at_ms, subject.into()), &Deadline { due: Some(due) });
    }

    pub(crate) fn clear_deadline(&mut self, at_ms: u64, subject: Id) {
        self.draft.delete(names::deadline(at_ms, subject.into()));
    }
}
