//! Segmented Log: one logical log in several files of bounded length, so that old files can be
//! deleted while new ones are written.
//!
//! Used by Kafka, etcd, PostgreSQL and most Raft implementations. A segment is allocated before it
//! is needed and written once from front to back. Released files are reused for new segments. A
//! segment's number is also the number of its file, and is never used again.
//!
//! Not here: the content of batches (`write_ahead_log`), and when a segment can be released
//! (`low_water_mark`).

use crate::limits::{BLOCK, WalConfig, round_up_to_block};
use crate::{DiskOp, FileId};
use std::collections::BTreeMap;

/// A file that holds batches.
#[derive(Clone, Debug)]
struct Segment {
    len: u64,
    base_sequence: u64,
    /// The first block of each batch, from batch `base_sequence` on.
    blocks: Vec<u32>,
    /// Offset of the next batch.
    end: u64,
    /// Number of reads in progress. The file stays as long as there are any.
    readers: u32,
}

/// The file for the next segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    None,
    Allocating { number: u64, len: u64, recycled: Option<FileId> },
    Ready { number: u64, len: u64 },
}

/// Whether a batch can be placed now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    /// In the current segment.
    Current,
    /// In the next one, which is ready.
    Next,
    /// The batch must wait for a next segment of this length.
    Wait { segment_len: u64 },
}

/// The files of the log.
#[derive(Clone, Debug)]
pub(crate) struct SegmentedLog {
    segment_bytes: u64,
    recycled_limit: usize,
    /// By number. The last one is being written.
    segments: BTreeMap<u64, Segment>,
    next: Next,
    next_number: u64,
    /// Released files of ordinary length, kept for reuse.
    recycled: Vec<FileId>,
    /// Whether the last allocation failed because the disk was full.
    full: bool,
    /// Whether the disk may have space again, so that a new attempt makes sense.
    retry: bool,
}

impl SegmentedLog {
    /// A log without segments. The first new one gets `next_number`.
    pub(crate) fn new(config: &WalConfig, next_number: u64) -> SegmentedLog {
        SegmentedLog {
            segment_bytes: config.segment_bytes,
            recycled_limit: config.recycled_segments,
            segments: BTreeMap::new(),
            next: Next::None,
            next_number,
            recycled: Vec::new(),
            full: false,
            retry: false,
        }
    }

    /// The number of the current segment, and the offset of its next batch.
    pub(crate) fn current(&self) -> (u64, u64) {
        let (&number, segment) = self.segments.last_key_value().expect("a segment is open");
        (number, segment.end)
    }

    /// Sequence number of the first batch in the current segment.
    pub(crate) fn base_sequence(&self) -> u64 {
        self.segments.values().next_back().expect("a segment is open").base_sequence
    }

    /// Number of segments that hold batches.
    pub(crate) fn len(&self) -> usize {
        self.segments.len()
    }

    /// Whether segment `number` exists and contains batches.
    pub(crate) fn holds(&self, number: u64) -> bool {
        self.segments.contains_key(&number)
    }

    /// Bytes of all files.
    pub(crate) fn disk_bytes(&self) -> u64 {
        let next = match self.next {
            Next::None => 0,
            Next::Allocating { len, .. } | Next::Ready { len, .. } => len,
        };
        self.live_bytes() + next + self.recycled.len() as u64 * self.segment_bytes
    }

    /// Bytes of the segments that hold batches.
    pub(crate) fn live_bytes(&self) -> u64 {
        self.segments.values().map(|segment| segment.len).sum()
    }

    /// Whether the last allocation failed because the disk was full.
    pub(crate) fn is_full(&self) -> bool {
        self.full
    }

    /// Makes `number` the current segment. Its first batch has the number `base_sequence` and the
    /// offset `first_batch`.
    pub(crate) fn open(&mut self, number: u64, len: u64, base_sequence: u64, first_batch: u64) {
        if let Some((&current, segment)) = self.segments.last_key_value() {
            assert!(number > current, "segment numbers grow");
            assert!(base_sequence >= segment.base_sequence, "batch sequences grow");
        }
        let segment =
            Segment { len, base_sequence, blocks: Vec::new(), end: first_batch, readers: 0 };
        self.segments.insert(number, segment);
        self.next_number = self.next_number.max(number + 1);
    }

    /// Takes the next segment, which must be ready. Returns its number and length.
    pub(crate) fn take_next(&mut self) -> (u64, u64) {
        let Next::Ready { number, len } = self.next else {
            panic!("the next segment is not ready")
        };
        self.next = Next::None;
        (number, len)
    }

    /// Adds batch `sequence` of `len` bytes to the current segment.
    pub(crate) fn push_batch(&mut self, sequence: u64, len: u64) {
        let mut current = self.segments.last_entry().expect("a segment is open");
        let segment = current.get_mut();
        assert_eq!(
            sequence,
            segment.base_sequence + segment.blocks.len() as u64,
            "batches of a segment are consecutive"
        );
        let block = u32::try_from(segment.end / BLOCK).expect("segments are below 16 TiB");
        segment.blocks.push(block);
        segment.end += round_up_to_block(len);
        assert!(segment.end <= segment.len, "a batch crosses the end of its segment");
    }

    /// The segment and the offset of batch `sequence`, which must be written already.
    pub(crate) fn place_of(&self, sequence: u64) -> (u64, u64) {
        let mut newest_first = self.segments.iter().rev();
        let (&number, segment) = newest_first
            .find(|(_, segment)| segment.base_sequence <= sequence && !segment.blocks.is_empty())
            .expect("the index names batches of live segments");
        let nth = usize::try_from(sequence - segment.base_sequence).expect("batches are counted");
        (number, u64::from(segment.blocks[nth]) * BLOCK)
    }

    /// Where a batch of at most `len` bytes can be written, with `kept` bytes left in the segment.
    /// A new segment would begin with `opening` bytes.
    pub(crate) fn placement(&self, len: u64, kept: u64, opening: u64) -> Placement {
        let segment = self.segments.values().next_back().expect("a segment is open");
        if segment.end + round_up_to_block(len) + kept <= segment.len {
            return Placement::Current;
        }
        let needed = round_up_to_block(opening) + round_up_to_block(len) + round_up_to_block(kept);
        match self.next {
            Next::Ready { len, .. } if len >= needed => Placement::Next,
            _ => Placement::Wait { segment_len: needed.max(self.segment_bytes) },
        }
    }

    /// Whether to prepare the next segment, because a quarter of the current one is used.
    pub(crate) fn wants_next(&self) -> bool {
        let segment = self.segments.values().next_back().expect("a segment is open");
        self.next == Next::None && (!self.full || self.retry) && segment.end >= segment.len / 4
    }

    /// The operations that prepare a segment of at least `len` bytes. None if an allocation is in
    /// progress, or if the disk was full and nothing has changed since. A prepared segment that is
    /// too short is released first.
    pub(crate) fn allocate(&mut self, len: u64) -> Vec<DiskOp> {
        let mut operations = Vec::new();
        match self.next {
            // Trying again at once on a full disk would never end.
            Next::None if self.full && !self.retry => return operations,
            Next::Allocating { .. } => return operations,
            Next::Ready { len: ready, .. } if ready >= len => return operations,
            Next::Ready { number, len: ready } => {
                operations.extend(self.give_back(FileId(number), ready));
            }
            Next::None => {}
        }
        self.retry = false;
        let len = round_up_to_block(len.max(self.segment_bytes));
        let number = self.next_number;
        self.next_number += 1;
        let recycled = if len == self.segment_bytes { self.recycled.pop() } else { None };
        self.next = Next::Allocating { number, len, recycled };
        operations.push(DiskOp::Allocate { file: FileId(number), len, recycled });
        operations
    }

    /// The allocation succeeded.
    pub(crate) fn on_allocated(&mut self) {
        let Next::Allocating { number, len, .. } = self.next else {
            panic!("nothing was allocated")
        };
        self.next = Next::Ready { number, len };
        self.full = false;
    }

    /// Allows another attempt, because the disk may have space again.
    pub(crate) fn retry(&mut self) {
        self.retry = true;
    }

    /// The allocation failed because the disk is full. Returns false if the disk was already full
    /// before.
    pub(crate) fn on_full(&mut self) -> bool {
        if let Next::Allocating { recycled, .. } = std::mem::replace(&mut self.next, Next::None) {
            self.recycled.extend(recycled);
        }
        !std::mem::replace(&mut self.full, true)
    }

    /// Releases the segments before `oldest`, which must be the durable low-water mark. Keeps some
    /// files for reuse, and returns the operations that delete the others.
    pub(crate) fn retire(&mut self, oldest: u64) -> Vec<DiskOp> {
        let mut operations = Vec::new();
        let unread = |_: &u64, segment: &mut Segment| segment.readers == 0;
        let retired: Vec<(u64, Segment)> = self.segments.extract_if(..oldest, unread).collect();
        self.retry |= !retired.is_empty();
        for (number, segment) in retired {
            operations.extend(self.give_back(FileId(number), segment.len));
        }
        operations
    }

    /// Keeps a released file for reuse, or returns the operation that deletes it.
    pub(crate) fn give_back(&mut self, file: FileId, len: u64) -> Option<DiskOp> {
        if len == self.segment_bytes && self.recycled.len() < self.recycled_limit {
            self.recycled.push(file);
            return None;
        }
        Some(DiskOp::Remove { file })
    }

    /// The number that the next allocated segment gets.
    pub(crate) fn next_number(&self) -> u64 {
        self.next_number
    }

    /// The operation that deletes one of the files for reuse, if there are more than `kept`.
    pub(crate) fn remove_recycled(&mut self, kept: usize) -> Option<DiskOp> {
        if self.recycled.len() <= kept {
            return None;
        }
        self.recycled.pop().map(|file| DiskOp::Remove { file })
    }

    /// A read of segment `number` begins, so its file must stay.
    pub(crate) fn pin(&mut self, number: u64) {
        self.segments.get_mut(&number).expect("reads go to live segments").readers += 1;
    }

    /// A read of segment `number` ended.
    pub(crate) fn unpin(&mut self, number: u64) {
        let segment = self.segments.get_mut(&number).expect("a pinned segment stays");
        segment.readers -= 1;
    }
}
