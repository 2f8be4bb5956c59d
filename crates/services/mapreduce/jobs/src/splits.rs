//! Cuts inputs into the shares of tasks.
//!
//! A split is a range of bytes, and owns the lines that begin within it. So planning reads no data,
//! and each line has exactly one split. Not here: reading (`mapreduce_batch`).

use crate::limits::{SPLIT_BYTES_MAX, SPLIT_BYTES_MIN};
use crate::location::RawPath;
use crate::plan::Source;
pub use mapreduce_sorting::file_format::Compression;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;

/// What the start of a process costs, in bytes of input.
const PROCESS_BYTES: u64 = 64 << 10;
/// What a record is taken to have. Offsets say nothing about sizes.
const RECORD_BYTES: u64 = 128;
/// What a compressed byte is taken to grow to.
const EXPANSION: u64 = 4;
/// Small files are packed into about so many tasks for each slot.
const PACKS_PER_SLOT: u64 = 4;

/// An input as it was at the start of the job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Extent {
    File { machine: Option<String>, file: InputFile },
    Records(Records),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InputFile {
    /// Absolute, in a bucket, or a name in the job's store.
    pub path: RawPath,
    /// What the command is told.
    pub name: RawPath,
    pub bytes: u64,
    pub compression: Option<Compression>,
    /// Only for a file in the file system, outside the job's store.
    pub version: Option<FileVersion>,
    /// Only for a file in a bucket, outside the job's store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<ObjectVersion>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectVersion {
    pub etag: String,
    /// The members that have its first bytes.
    pub copies: Vec<String>,
}

impl InputFile {
    /// Whether it is a user's file, and not the copy of a table.
    pub fn is_outside_store(&self) -> bool {
        self.version.is_some() || self.object.is_some()
    }
}

/// Tells a file that was changed from one that only grew.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileVersion {
    pub inode: u64,
    pub modified_ns: i64,
    /// Of its first and last bytes.
    pub edges_checksum: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Split {
    pub file: InputFile,
    pub range: Range<u64>,
}

/// Offsets of one partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Records {
    pub topic: String,
    pub partition: u32,
    pub offsets: Range<u64>,
    /// Compaction may move a key's record behind these offsets. So one task reads them all, and
    /// what follows if need be.
    pub is_compacted: bool,
}

/// How large the shares of a stage are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// Larger files are cut.
    pub split_bytes: u64,
    /// Smaller ones share a task up to this size.
    pub pack_bytes: u64,
}

impl Sizes {
    /// Sizes that fill so many slots.
    pub fn filling(extents: &[Extent], slots: u32) -> Sizes {
        let share = extents.iter().map(weight).sum::<u64>().div_ceil(slots.max(1).into());
        // Equal rounds, so that no slot is idle in the last one.
        let share = share.div_ceil(share.div_ceil(SPLIT_BYTES_MAX).max(1));
        let split_bytes = share.max(SPLIT_BYTES_MIN);
        let pack_bytes = if share > SPLIT_BYTES_MAX / 2 { share } else { share / PACKS_PER_SLOT };
        Sizes { split_bytes, pack_bytes }
    }

    pub(crate) fn at_least(self, bytes: u64) -> Sizes {
        Sizes { split_bytes: self.split_bytes.max(bytes), pack_bytes: self.pack_bytes.max(bytes) }
    }
}

pub(crate) fn weight(extent: &Extent) -> u64 {
    match extent {
        Extent::File { file, .. } if file.compression.is_some() => {
            file.bytes.saturating_mul(EXPANSION).saturating_add(PROCESS_BYTES)
        }
        Extent::File { file, .. } => file.bytes.saturating_add(PROCESS_BYTES),
        Extent::Records(records) => {
            (records.offsets.end - records.offsets.start).saturating_mul(RECORD_BYTES)
        }
    }
}

/// The sources of a stage's tasks, in the order of its inputs.
pub fn cut(extents: &[Extent], sizes: Sizes) -> Vec<Source> {
    let mut sources = Vec::new();
    // The last task of each machine or set of members, and its weight, if it may take more files.
    let mut packs = BTreeMap::<_, (usize, u64)>::new();
    for extent in extents {
        let (machine, file) = match extent {
            Extent::File { machine, file } => (machine, file),
            Extent::Records(all) if all.is_compacted && !all.offsets.is_empty() => {
                sources.push(Source::Records(all.clone()));
                continue;
            }
            Extent::Records(all) => {
                let ranges = ranges(all.offsets.clone(), sizes.split_bytes.div_ceil(RECORD_BYTES));
                let source = |offsets| Source::Records(Records { offsets, ..all.clone() });
                sources.extend(ranges.map(source));
                continue;
            }
        };
        let place = (machine, file.object.as_ref().map(|object| &object.copies));
        let split = |range| Split { file: file.clone(), range };
        let source =
            |range| Source::Splits { machine: machine.clone(), splits: vec![split(range)] };
        if file.compression.is_none() && file.bytes > sizes.split_bytes {
            match file.object {
                Some(_) => sources.extend(aligned(file.bytes, sizes.split_bytes).map(source)),
                None => sources.extend(ranges(0..file.bytes, sizes.split_bytes).map(source)),
            }
            packs.remove(&place);
        } else if let Some((task, packed)) = packs.get_mut(&place)
            && packed.saturating_add(weight(extent)) <= sizes.pack_bytes
            && let Source::Splits { splits, .. } = &mut sources[*task]
        {
            splits.push(split(0..file.bytes));
            *packed += weight(extent);
        } else {
            packs.insert(place, (sources.len(), weight(extent)));
            sources.push(source(0..file.bytes));
        }
    }
    sources
}

/// Ranges whose length is a power of two. So none lies in two chunks of a bucket, which different
/// members may have.
fn aligned(bytes: u64, length_max: u64) -> impl Iterator<Item = Range<u64>> {
    let length = 1 << length_max.max(1).ilog2();
    (0..bytes.div_ceil(length)).map(move |index| index * length..bytes.min((index + 1) * length))
}

/// As few ranges of about equal length as cover `all`.
fn ranges(all: Range<u64>, length_max: u64) -> impl Iterator<Item = Range<u64>> {
    let length = all.end - all.start;
    let count = length.div_ceil(length_max.max(1));
    let edge = move |index: u64| {
        all.start + (u128::from(length) * u128::from(index) / u128::from(count)) as u64
    };
    (0..count).map(move |index| edge(index)..edge(index + 1))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn file(bytes: u64, compression: Option<Compression>) -> Extent {
        let path = RawPath(b"/f".to_vec());
        let file =
            InputFile { name: path.clone(), path, bytes, compression, version: None, object: None };
        Extent::File { machine: None, file }
    }

    fn shares(extents: &[Extent], slots: u32) -> Vec<Vec<u64>> {
        let lengths = |source| match source {
            Source::Splits { splits, .. } => {
                splits.iter().map(|split| split.range.end - split.range.start).collect()
            }
            other => panic!("{other:?}"),
        };
        cut(extents, Sizes::filling(extents, slots)).into_iter().map(lengths).collect()
    }

    #[test]
    fn large_files_are_cut_to_fill_the_slots_and_compressed_ones_are_not() {
        assert_eq!(shares(&[file(1_000_000_000, None)], 2), vec![vec![62_500_000]; 16]);
        assert_eq!(shares(&[file(30_000_000, None)], 3), vec![vec![10_000_000]; 3]);
        assert_eq!(shares(&[file(1 << 30, Some(Compression::Gzip))], 8), [[1 << 30]]);
    }

    #[test]
    fn a_partition_is_cut_unless_it_is_compacted() {
        let tasks = |is_compacted| {
            let records = Records { topic: "t".into(), partition: 0, offsets: 0..8, is_compacted };
            let sizes = Sizes { split_bytes: 2 * RECORD_BYTES, pack_bytes: 0 };
            cut(&[Extent::Records(records)], sizes).len()
        };
        assert_eq!((tasks(false), tasks(true)), (4, 1));
    }

    #[test]
    fn small_files_share_tasks_but_leave_no_slot_idle() {
        assert_eq!(shares(&[file(0, None), file(9, None)], 2), [[0], [9]]);
        assert_eq!(shares(&vec![file(10, None); 800], 2), vec![vec![10; 100]; 8]);
    }
}
