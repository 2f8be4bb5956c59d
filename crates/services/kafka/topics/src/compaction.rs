//! Log compaction: of all records with the same key, a partition keeps the last one. As Kafka's log
//! cleaner, it also removes the batches of aborted transactions, and, after a while, tombstones and
//! the markers of transactions. Offsets never change.
//!
//! The leader logs what is to be compacted, with the time. Every member then does the same work at
//! its own pace, in bounded steps. So all members end with the same records. A restart begins the
//! work again, which is harmless. The chain hash covers the command and not its effect.
//!
//! A pass first collects the last offset of each key among records that were not compacted before,
//! and then rewrites all batches. If there are too many keys, several passes follow each other.

use crate::command::Compaction;
use crate::key_layout::{self, ABORTED, BATCHES, COMPACTIONS};
use crate::limits::{COMPACTION_KEYS_BYTES, RECORDS_BYTES_MAX};
use crate::reader::aborted_between;
use crate::record_batch::BatchHeader;
use crate::records::{Record, Records, rebuild};
use bytes::{BufMut, Bytes, BytesMut};
use mutants::Threshold;
use std::collections::BTreeMap;
use store::codec::{get_i64, get_u64};
use store::{Batch, DecodeError, EngineSnapshot, Layout, StoreFailure, WriteBatch, as_slices};

/// Approximate memory of a key besides its bytes.
const KEY_OVERHEAD: usize = 64;

/// A compaction that every member must do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Job {
    /// Records before this offset were compacted before.
    pub(crate) from: u64,
    /// Only records before this offset are compacted.
    pub(crate) until: u64,
    /// The time of the leader that ordered it, in milliseconds.
    pub(crate) at_ms: i64,
    /// How long tombstones and markers are kept.
    pub(crate) retention_ms: i64,
}

pub(crate) fn encode_job(job: &Job) -> Bytes {
    let mut out = BytesMut::with_capacity(32);
    out.put_u64(job.from);
    out.put_u64(job.until);
    out.put_i64(job.at_ms);
    out.put_i64(job.retention_ms);
    out.freeze()
}

pub(crate) fn decode_job(mut record: Bytes) -> Result<Job, DecodeError> {
    let input = &mut record;
    let (from, until) = (get_u64(input)?, get_u64(input)?);
    let job = Job { from, until, at_ms: get_i64(input)?, retention_ms: get_i64(input)? };
    if record.is_empty() { Ok(job) } else { Err(DecodeError("bytes follow a compaction")) }
}

/// The compactions of a group that are not finished on this member.
#[derive(Debug, Default)]
pub(crate) struct Compactions {
    /// By partition and the index of the entry that ordered it. Those of one partition are done in
    /// order, so that all members end with the same records. Their order among partitions does not
    /// matter.
    jobs: BTreeMap<(u64, u64), Job>,
    /// Invariant: its job is in `jobs`.
    running: Option<Pass>,
}

/// The progress of one job.
#[derive(Debug)]
struct Pass {
    of: (u64, u64),
    /// The last offset of each key from `job.from` on.
    latest: BTreeMap<Box<[u8]>, u64>,
    keys_bytes: usize,
    /// The first offset whose keys are not collected yet.
    collected: u64,
    /// The next offset to rewrite, once the keys are collected.
    rewriting: Option<u64>,
    /// A batch was kept whole, so an older value of a deleted key may remain.
    has_leftovers: bool,
}

/// The result of one step.
#[derive(Debug, Default)]
pub(crate) struct Step {
    pub(crate) partition: u64,
    pub(crate) changes: WriteBatch,
    /// Bytes of batches that this step removed. A rewritten batch can be longer than before.
    pub(crate) freed_bytes: i64,
}

impl Compactions {
    pub(crate) fn load(&mut self, at: (u64, u64), record: Bytes) -> Result<(), DecodeError> {
        self.jobs.insert(at, decode_job(record)?);
        Ok(())
    }

    pub(crate) fn add(&mut self, batch: &mut Batch, partition: u64, job: Job) {
        let at = (partition, batch.position.index);
        batch.overlay.put(key(batch.layout, at), encode_job(&job));
        self.jobs.insert(at, job);
    }

    /// Forgets the compactions of a deleted partition.
    pub(crate) fn drop_partition(&mut self, batch: &mut Batch, partition: u64) {
        let dropped = self.jobs.extract_if((partition, 0)..=(partition, u64::MAX), |_, _| true);
        dropped.for_each(|(at, _)| batch.overlay.delete(key(batch.layout, at)));
        self.running.take_if(|pass| pass.of.0 == partition);
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.jobs.is_empty()
    }

    /// Reads and rewrites about `budget` batches and `max_bytes`, which include the decompressed
    /// records. `start` is the first offset of a
    /// partition.
    pub(crate) fn step(
        &mut self,
        (state, layout): (&dyn EngineSnapshot, Layout),
        (budget, max_bytes): (usize, usize),
        start: impl Fn(u64) -> u64,
    ) -> Result<Step, StoreFailure> {
        let Some((&first, job)) = self.jobs.first_key_value() else { return Ok(Step::default()) };
        // A pass knows the keys of its own partition only, so it ends before another job begins.
        let pass = self.running.get_or_insert_with(|| Pass::new(first, job.from));
        let (of, job) = (pass.of, &self.jobs[&pass.of]);
        let mut step = Step { partition: of.0, ..Step::default() };
        let from = pass.rewriting.unwrap_or(pass.collected).max(start(of.0));
        let bounds = key_layout::from(layout, BATCHES, of.0, from);
        let (first, last) = as_slices(&bounds);
        let (mut read, mut bytes) = (0, 0);
        for pair in state.scan(first, last) {
            let (key, batch) = pair?;
            let header = BatchHeader::read(&batch).map_err(|_| StoreFailure::CorruptState {
                group: layout.group,
                record: "a record batch",
            })?;
            let end = if pass.rewriting.is_some() { pass.collected } else { job.until };
            if header.last_offset() >= end || pass.is_full() && pass.rewriting.is_none() {
                break;
            }
            if read >= budget || bytes >= max_bytes {
                return Ok(step);
            }
            let is_aborted = header.is_transactional()
                && !header.is_control()
                && is_aborted((state, layout), of.0, &header)?;
            let records = (!is_aborted).then(|| Records::of(&batch, &header));
            // Records that cannot be read may have taken as much work as the largest.
            let unpacked = records.as_ref().map_or(0, |records| {
                records.as_ref().map_or(RECORDS_BYTES_MAX, |records| records.bytes.len())
            });
            (read, bytes) = (read + 1, bytes + batch.len() + unpacked);
            match &mut pass.rewriting {
                None => {
                    // Batches that cannot be read are kept whole.
                    if let Some(Ok(records)) = &records {
                        pass.collect(records, &header);
                    }
                    pass.collected = header.last_offset() + 1;
                }
                Some(at) => {
                    *at = header.last_offset() + 1;
                    let kept = match records {
                        Some(records) => pass.rewrite(&batch, &header, records.ok(), job),
                        None => Kept::None,
                    };
                    step.replace(layout, (key, &batch, &header), kept);
                }
            }
        }
        self.advance(&mut step, layout);
        Ok(step)
    }

    /// All batches of this part of the work are done.
    fn advance(&mut self, step: &mut Step, layout: Layout) {
        let pass = self.running.as_mut().expect("a step runs a pass");
        let job = self.jobs[&pass.of];
        let is_last = !pass.is_full();
        match pass.rewriting {
            None => {
                if is_last {
                    pass.collected = pass.collected.max(job.until);
                }
                pass.rewriting = Some(0);
            }
            Some(_) if is_last => {
                step.changes.delete(key(layout, pass.of));
                self.jobs.remove(&pass.of);
                self.running = None;
            }
            Some(_) => *pass = Pass::new(pass.of, pass.collected),
        }
    }
}

impl Step {
    fn replace(
        &mut self,
        layout: Layout,
        (key, batch, header): (Bytes, &Bytes, &BatchHeader),
        kept: Kept,
    ) {
        let left = match kept {
            Kept::All => return,
            Kept::Some(rebuilt) => {
                let length = rebuilt.len();
                self.changes.put(key, rebuilt);
                length
            }
            Kept::None => {
                if header.is_control() {
                    let (marker, id) = (header.base_offset, header.producer_id);
                    let aborted = key_layout::aborted(layout, self.partition, marker, id);
                    self.changes.delete(aborted);
                }
                self.changes.delete(key);
                0
            }
        };
        self.freed_bytes += batch.len() as i64 - left as i64;
    }
}

enum Kept {
    All,
    Some(Bytes),
    None,
}

impl Pass {
    fn new(of: (u64, u64), from: u64) -> Pass {
        Pass {
            of,
            latest: BTreeMap::new(),
            keys_bytes: 0,
            collected: from,
            rewriting: None,
            has_leftovers: false,
        }
    }

    fn is_full(&self) -> bool {
        Threshold::CompactedKeyBytes.is_reached(self.keys_bytes, COMPACTION_KEYS_BYTES)
    }

    fn collect(&mut self, records: &Records, header: &BatchHeader) {
        if header.is_control() {
            return;
        }
        for record in records.iter() {
            let Some(key) = record.key else { continue };
            let offset = header.base_offset + u64::from(record.offset_delta);
            match self.latest.get_mut(key) {
                Some(latest) => *latest = offset,
                None => {
                    self.keys_bytes += key.len() + KEY_OVERHEAD;
                    self.latest.insert(key.into(), offset);
                }
            }
        }
    }

    /// Decides what is left of a batch. `records` is `None` if they cannot be read.
    fn rewrite(
        &mut self,
        batch: &[u8],
        header: &BatchHeader,
        records: Option<Records>,
        job: &Job,
    ) -> Kept {
        let horizon = header.delete_horizon();
        let is_expired = horizon.is_some_and(|horizon| horizon <= job.at_ms) && !self.has_leftovers;
        if header.is_control() && is_expired {
            return Kept::None;
        }
        let Some(records) = records else {
            self.has_leftovers = true;
            return Kept::All;
        };
        let is_kept = |record: &Record<'_>| {
            if header.is_control() {
                return true;
            }
            let Some(key) = record.key else { return false };
            let offset = header.base_offset + u64::from(record.offset_delta);
            let is_latest = self.latest.get(key).is_none_or(|latest| *latest <= offset);
            is_latest && !(record.is_tombstone && is_expired)
        };
        let (mut count, mut has_deletions) = (0, header.is_control());
        for record in records.iter().filter(is_kept) {
            count += 1;
            has_deletions |= record.is_tombstone;
        }
        let new_horizon = (has_deletions && horizon.is_none())
            // Later than the job itself, which would otherwise delete more when it is repeated.
            .then(|| job.at_ms.saturating_add(job.retention_ms.max(1)));
        if count == 0 {
            return Kept::None;
        }
        let rebuilt = |horizon| rebuild(batch, header, records.iter().filter(is_kept), horizon);
        let is_whole = count == header.records;
        let rebuilt = match new_horizon {
            Some(_) => rebuilt(new_horizon).or_else(|| rebuilt(None).filter(|_| !is_whole)),
            None if is_whole => None,
            None => rebuilt(None),
        };
        match rebuilt {
            Some(rebuilt) => Kept::Some(rebuilt),
            None => {
                // An earlier compaction may have failed to remove records from it.
                self.has_leftovers |= records.may_outgrow(header);
                Kept::All
            }
        }
    }
}

/// Whether the batch belongs to an aborted transaction. All transactions before the job's end have
/// ended.
fn is_aborted(
    (state, layout): (&dyn EngineSnapshot, Layout),
    partition: u64,
    header: &BatchHeader,
) -> Result<bool, StoreFailure> {
    let at = header.base_offset;
    let bounds = key_layout::from(layout, ABORTED, partition, at);
    let aborted = aborted_between(state, layout.group, &bounds, at + 1)?;
    Ok(aborted.iter().any(|(producer, _)| *producer == header.producer_id))
}

fn key(layout: Layout, (partition, index): (u64, u64)) -> Bytes {
    key_layout::within(layout, COMPACTIONS, partition, index)
}

impl Compaction {
    /// The job for a partition whose records before `from` were compacted before.
    pub(crate) fn job(&self, from: u64, stable_end: u64, at_ms: i64) -> Option<Job> {
        let until = self.until.min(stable_end);
        let retention_ms = self.delete_retention_ms;
        (until > from).then_some(Job { from, until, at_ms, retention_ms })
    }
}
