//! Reads the names, on any thread. Not here: pages of files and uploads (`listing`).

use crate::exchange::{Path, UploadPath};
use crate::names;
use crate::records::{Bucket, Content, File, Garbage, Id, Part, Totals, Upload};
use crate::refusal::{Refusal, Result};
use bytes::Bytes;
use clocks::GroupId;
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::{Engine, StateView, StoreFailure, after_prefix};

/// The names at one moment. It holds a snapshot of the engine, so drop it soon.
///
/// Every method fails if the engine does, or if this version cannot read the state.
pub struct Reader {
    pub(crate) records: structures::Reader,
}

/// The counters of the whole group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// The bytes that are allotted in each group of chunks, also to open contents and garbage.
    pub allotted: BTreeMap<GroupId, u64>,
    /// No chunk was dropped whose content was reachable after this decision.
    pub collected: u64,
}

impl Reader {
    /// The state as of the engine's last write.
    pub fn open(
        engine: &Arc<dyn Engine>,
        group: GroupId,
    ) -> std::result::Result<Reader, StoreFailure> {
        Reader::of(&StateView::open(engine, group)?)
    }

    pub fn of(state: &StateView) -> std::result::Result<Reader, StoreFailure> {
        Ok(Reader { records: structures::Reader::of(state)? })
    }

    /// The number of the last decision that this state holds.
    #[must_use]
    pub fn decisions(&self) -> u64 {
        self.records.progress().number
    }

    pub fn census(&self) -> Result<Census> {
        let Totals { allotted, collected, .. } = self.get(&names::TOTALS)?.unwrap_or_default();
        let allotted = allotted.into_iter().map(|(group, bytes)| (GroupId(group), bytes));
        Ok(Census { allotted: allotted.collect(), collected })
    }

    /// All buckets, by name.
    pub fn buckets(&self) -> Result<Vec<Bucket>> {
        self.under(names::BUCKETS, names::BUCKETS).collect()
    }

    pub fn bucket(&self, name: &str) -> Result<Bucket> {
        Ok(self.get(&names::bucket(name))?.ok_or_else(|| Refusal::no_bucket(name))?)
    }

    pub fn file(&self, path: &Path) -> Result<File> {
        let file = self.get(&names::file(self.bucket(&path.bucket)?.number, &path.name))?;
        Ok(file.ok_or_else(|| Refusal::no_file(&path.name))?)
    }

    /// `None` once it is collected.
    pub fn content(&self, id: Id) -> Result<Option<Content>> {
        self.get(&names::content(id))
    }

    /// All contents, also open ones and garbage.
    pub fn contents(&self) -> impl Iterator<Item = Result<Content>> {
        self.under(names::CONTENTS, names::CONTENTS)
    }

    /// The parts of a joined content that end at `offset` or later.
    pub fn joined_parts(&self, content: Id, offset: u64) -> impl Iterator<Item = Result<Part>> {
        self.under(&names::joined_parts(content), &names::joined_part(content, offset, 0))
    }

    pub fn upload(&self, upload: &UploadPath) -> Result<Upload> {
        let bucket = self.bucket(&upload.path.bucket)?.number;
        let found = self.get(&names::upload(bucket, &upload.path.name, upload.id))?;
        Ok(found.ok_or_else(Refusal::no_upload)?)
    }

    /// The parts of an upload with higher numbers than `after`.
    pub fn parts(&self, upload: Id, after: u32) -> impl Iterator<Item = Result<Part>> {
        self.under(&names::parts(upload), &names::part(upload, after.saturating_add(1)))
    }

    /// Whether any content waits for the collector.
    pub fn has_garbage(&self) -> Result<bool> {
        Ok(self.under::<Garbage>(names::GARBAGE, names::GARBAGE).next().transpose()?.is_some())
    }

    pub(crate) fn get<M: Message + Default>(&self, name: &[u8]) -> Result<Option<M>> {
        self.records.get(name)?.map(|record| self.decode(record)).transpose()
    }

    /// The records with a prefix, from a name on.
    fn under<'a, M: Message + Default>(
        &'a self,
        prefix: &[u8],
        from: &[u8],
    ) -> impl Iterator<Item = Result<M>> + use<'a, M> {
        self.records.scan(from, &after_prefix(prefix)).map(|pair| self.decode(pair?.1))
    }

    pub(crate) fn decode<M: Message + Default>(&self, record: Bytes) -> Result<M> {
        M::decode(record).map_err(|_| self.records.corrupt("a record of objects").into())
    }
}
