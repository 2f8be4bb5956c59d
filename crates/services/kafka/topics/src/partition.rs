//! The state of a partition besides its records: its offsets, leader epochs and open transactions.

use crate::limits::{EPOCHS_MAX, SEGMENT_BYTES};
use crate::record_batch::BatchHeader;
use clocks::Term;
use mutants::{Bug, Threshold, planted};
use std::collections::BTreeMap;

/// Whether a group has a partition (`partition_move`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Presence {
    #[default]
    Here,
    /// It is being copied to another group.
    Copied,
    /// It takes no new transactions, since it will move.
    Closing,
    /// It takes nothing any more.
    Gone,
    /// It is being copied here.
    Arriving,
}

impl Presence {
    pub(crate) const ALL: [Presence; 5] =
        [Presence::Here, Presence::Copied, Presence::Closing, Presence::Gone, Presence::Arriving];

    /// Whether the partition takes records.
    pub(crate) fn is_open(self) -> bool {
        !matches!(self, Presence::Gone | Presence::Arriving)
    }
}

/// The state of a partition besides its records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The first offset. Earlier records are deleted.
    pub start: u64,
    /// The offset of the next record: Kafka's high-water mark.
    pub end: u64,
    /// Bytes appended since the partition was created.
    pub appended_bytes: u64,
    /// Log compaction was ordered for the records before this offset.
    pub compacted_until: u64,
    /// The segment that new batches are added to.
    pub(crate) segment: OpenSegment,
    /// The first offset of each leader epoch, ascending.
    pub(crate) epochs: Vec<(i32, u64)>,
    /// Open transactions: producer → first offset.
    pub(crate) transactions: BTreeMap<i64, u64>,
    /// The highest id of a producer that was forgotten, or -1. Ids ascend, so the partition has
    /// never known a producer with a higher one. The largest number after a restore (`refounding`).
    pub forgotten: i64,
    pub presence: Presence,
    /// Added to the group's term, this is the leader epoch. It is above zero if the partition has
    /// moved here.
    pub epochs_before: i32,
}

impl Default for Partition {
    fn default() -> Partition {
        Partition {
            start: 0,
            end: 0,
            appended_bytes: 0,
            compacted_until: 0,
            segment: OpenSegment::default(),
            epochs: Vec::new(),
            transactions: BTreeMap::new(),
            forgotten: -1,
            presence: Presence::Here,
            epochs_before: 0,
        }
    }
}

/// The segment that the next batch belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OpenSegment {
    pub(crate) base: u64,
    /// Bytes of the partition before this segment.
    pub(crate) bytes_before: u64,
    pub(crate) max_timestamp: i64,
}

/// A segment that takes no more batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClosedSegment {
    pub(crate) last_offset: u64,
    pub(crate) is: OpenSegment,
    pub(crate) bytes: u64,
}

impl Partition {
    /// The end for readers of committed transactions only: the first offset of the oldest open
    /// transaction, or the end of the partition.
    #[must_use]
    pub fn last_stable_offset(&self) -> u64 {
        self.transactions.values().copied().min().unwrap_or(self.end)
    }

    /// The newest timestamp in the open segment.
    #[must_use]
    pub fn newest_timestamp(&self) -> i64 {
        self.segment.max_timestamp
    }

    /// The leader epoch while the group has a leader in this term.
    #[must_use]
    pub fn epoch_in(&self, term: Term) -> i32 {
        i32::try_from(term.0).unwrap_or(i32::MAX).saturating_add(self.epochs_before)
    }

    /// The leader epoch of the newest record, or -1 if there is none.
    #[must_use]
    pub fn last_epoch(&self) -> i32 {
        self.epochs.last().map_or(-1, |(epoch, _)| *epoch)
    }

    /// The end offset of the records of `epoch`. If it has none, the answer is for the last earlier
    /// epoch that has some. `None` for an epoch after the `current` one. Kafka's leader epoch cache
    /// gives the same answers.
    #[must_use]
    pub fn end_of_epoch(&self, epoch: i32, current: i32) -> Option<(i32, u64)> {
        if epoch == self.last_epoch() {
            return Some((epoch, self.end));
        }
        if (self.last_epoch()..=current).contains(&epoch) {
            // Also after a restore, for a client that has read records that are lost.
            let has_begun = epoch == current || self.epochs.is_empty();
            return Some((if has_begun { epoch } else { self.last_epoch() }, self.end));
        }
        let after = self.epochs.partition_point(|(known, _)| *known <= epoch);
        let (_, end) = *self.epochs.get(after)?;
        let found = after.checked_sub(1).map_or(epoch, |at| self.epochs[at].0);
        Some((found, end))
    }

    /// The epoch of the record at `offset`.
    #[must_use]
    pub fn epoch_at(&self, offset: u64) -> i32 {
        let after = self.epochs.partition_point(|(_, first)| *first <= offset);
        after.checked_sub(1).map_or(-1, |at| self.epochs[at].0)
    }

    /// Updates the state for a batch at the end of the partition. Returns the segment if the batch
    /// completes it. A batch without a timestamp gets the time of its arrival.
    pub(crate) fn append(
        &mut self,
        header: &BatchHeader,
        epoch: i32,
        at_ms: i64,
    ) -> Option<ClosedSegment> {
        let timestamp = if header.max_timestamp < 0 { at_ms } else { header.max_timestamp };
        if self.last_epoch() != epoch {
            self.epochs.push((epoch, self.end));
            if self.epochs.len() > EPOCHS_MAX {
                self.epochs.remove(1);
            }
        }
        if self.segment.base == self.end {
            self.segment.max_timestamp = timestamp;
        }
        self.segment.max_timestamp = self.segment.max_timestamp.max(timestamp);
        self.appended_bytes += header.bytes as u64;
        self.end += u64::from(header.last_offset_delta) + 1;
        let bytes = self.appended_bytes - self.segment.bytes_before;
        if !Threshold::SegmentBytes.is_reached(bytes as usize, SEGMENT_BYTES as usize) {
            return None;
        }
        let closed = ClosedSegment { last_offset: self.end - 1, is: self.segment, bytes };
        let bytes_before = self.appended_bytes;
        self.segment = OpenSegment { base: self.end, bytes_before, max_timestamp: -1 };
        Some(closed)
    }

    /// Deletes the records before `start`. False if they were deleted before.
    pub(crate) fn trim(&mut self, start: u64) -> bool {
        let start = if planted(Bug::TrimTooFar) { start + 10 } else { start };
        let start = start.min(self.end);
        if start <= self.start {
            return false;
        }
        self.start = start;
        // The epoch of the first remaining record stays.
        let kept = self.epochs.partition_point(|(_, first)| *first <= start).saturating_sub(1);
        self.epochs.drain(..kept);
        true
    }
}
