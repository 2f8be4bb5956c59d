//! Folding: moves the writes of a committed stage into the rows, with the commit's timestamp.
//!
//! Invariant: the versions of a row are written in the order of their timestamps. So a commit or a
//! fold first folds the earlier staged writes of its rows. A staged write counts as folded once its
//! row's newest version is not older.

use super::blocks::Blocks;
use super::head::{Head, Lane, StageState};
use super::newest_versions::NewestVersions;
use crate::commit::{Timestamp, Write};
use crate::key_layout;
use crate::row_counts::storage_of;
use crate::row_machine::RowMachine;
use crate::span::Span;
use crate::version::Version;
use bytes::Bytes;
use mutants::{Bug, planted};
use store::{Batch, Stop, StoreFailure};

/// Most keys and bytes of one command.
type Limits = (usize, usize);
/// A write, and the newest version of its row.
type Replacement = (Write, Option<Version>);

impl RowMachine {
    pub(super) fn fold(
        &mut self,
        batch: &mut Batch,
        transaction: u128,
        limits: Limits,
    ) -> Result<(), Stop> {
        let Some(head) = self.stages.0.get(&transaction).filter(|head| !head.is_undecided()) else {
            return Ok(());
        };
        let mut head = Head { folds: head.folds.saturating_add(1), ..head.clone() };
        if let (StageState::Committed(at), Lane::Written) = (head.state, head.swept.0) {
            self.fold_next(batch, &mut head, at, limits)?;
        }
        head.claim.delete_next(batch, limits)?;
        let is_folded = head.state == StageState::Discarded || head.swept.0 == Lane::Read;
        if is_folded && head.claim.is_empty() && remove_blocks(batch, &mut head, limits.1)? {
            self.stages.remove(batch, transaction);
            // Old versions have waited for it.
            self.collection.begin();
        } else {
            self.stages.save(batch, head);
        }
        Ok(())
    }

    fn fold_next(
        &mut self,
        batch: &mut Batch,
        head: &mut Head,
        at: Timestamp,
        (keys_max, bytes_max): Limits,
    ) -> Result<(), Stop> {
        let (mut writes, mut ends, mut bytes, mut is_last) = (Vec::new(), Vec::new(), 0, true);
        for block in Blocks::of_batch(batch).from(head, Lane::Written, &head.swept.1) {
            if !writes.is_empty() && (writes.len() >= keys_max || bytes >= bytes_max) {
                is_last = false;
                break;
            }
            let block = block?;
            bytes += block.writes.iter().map(Write::weight).sum::<usize>();
            writes.extend(block.writes.into_iter().filter(|write| write.key >= head.swept.1));
            ends.push((writes.len(), block.record_key));
        }
        let found = writes.len();
        writes.truncate(keys_max.max(1));
        self.fold_keys(batch, at, &writes)?;
        // The versions that are replaced are written again, and may be much longer.
        let replacements = with_newest(self, Blocks::of_batch(batch), writes, bytes_max)?;
        let folded = replacements.len();
        head.swept = match replacements.last() {
            Some((last, _)) if folded < found || !is_last => {
                (Lane::Written, Span::key(&last.key).end)
            }
            _ => (Lane::Read, Bytes::new()),
        };
        self.write_folded(batch, head, at, replacements)?;
        let whole = ends.into_iter().take_while(|(end, _)| *end <= folded);
        whole.for_each(|(_, record_key)| batch.overlay.delete(record_key));
        Ok(())
    }

    /// Folds what stages from before `at` have for the rows of these writes.
    pub(crate) fn fold_keys(
        &mut self,
        batch: &mut Batch,
        at: Timestamp,
        writes: &[Write],
    ) -> Result<(), Stop> {
        let earlier = self.stages.committed().into_iter().filter(|(earlier, _)| *earlier < at);
        let earlier: Vec<_> = earlier.map(|(at, head)| (at, head.transaction)).collect();
        for (at, transaction) in earlier {
            let (blocks, head) = (Blocks::of_batch(batch), &self.stages.0[&transaction]);
            let (mut probe, mut staged) = (blocks.probe(head, Lane::Written), Vec::new());
            for write in writes {
                staged.extend(probe.find(&write.key)?.cloned());
            }
            if staged.is_empty() {
                continue;
            }
            staged.sort_unstable_by(|one, other| one.key.cmp(&other.key));
            staged.dedup();
            let (mut head, replacements) =
                (head.clone(), with_newest(self, blocks, staged, usize::MAX)?);
            self.write_folded(batch, &mut head, at, replacements)?;
            self.stages.save(batch, head);
        }
        Ok(())
    }

    /// Leaves out what is folded already.
    fn write_folded(
        &mut self,
        batch: &mut Batch,
        head: &mut Head,
        at: Timestamp,
        mut replacements: Vec<Replacement>,
    ) -> Result<(), Stop> {
        let is_older = |newest: &Version| newest.at < at || planted(Bug::FoldOverwrites);
        replacements.retain(|(_, newest)| newest.as_ref().is_none_or(is_older));
        let part = self.next_part(batch, at)?;
        let mut writer = self.writer(batch, (at, part));
        for (write, before) in replacements {
            let size_before = before.as_ref().and_then(Version::size);
            batch.bytes += size_before.unwrap_or(0);
            head.growth.change(&write.key, write.value.as_ref().map(Bytes::len), size_before);
            let now = key_layout::now(batch.layout, &write.key);
            self.put_version(batch, &mut writer, now, write, before);
        }
        self.finish(batch, writer);
        Ok(())
    }
}

/// The first writes, until the rows that they replace have about so many bytes. At least one.
fn with_newest(
    machine: &RowMachine,
    rows: Blocks<'_>,
    writes: Vec<Write>,
    bytes_max: usize,
) -> Result<Vec<Replacement>, StoreFailure> {
    let (mut versions, mut bytes) = (Vec::with_capacity(writes.len()), 0);
    'all: for writes in writes.chunk_by(|one, next| storage_of(&one.key) == storage_of(&next.key)) {
        let mut newest = NewestVersions::of(machine, rows, writes.iter().map(|write| &write.key))?;
        for write in writes {
            let version = newest.next(&write.key)?;
            // Deletions count nothing: some members have removed them already.
            bytes += version.as_ref().and_then(Version::size).unwrap_or(0);
            versions.push(version);
            if bytes >= bytes_max {
                break 'all;
            }
        }
    }
    Ok(writes.into_iter().zip(versions).collect())
}

/// Removes blocks of about so many bytes. Returns whether none is left.
fn remove_blocks(batch: &mut Batch, head: &mut Head, bytes_max: usize) -> Result<bool, Stop> {
    let (mut removed, mut bytes, mut is_last) = (Vec::new(), 0, true);
    let (first_lane, first_key) = head.swept.clone();
    'all: for lane in [Lane::Written, Lane::Read].into_iter().filter(|lane| *lane >= first_lane) {
        let first = if lane == first_lane { &first_key[..] } else { &[] };
        for block in Blocks::of_batch(batch).from(head, lane, first) {
            let block = block?;
            if !removed.is_empty() && bytes >= bytes_max {
                (head.swept, is_last) =
                    ((lane, Bytes::copy_from_slice(&block.writes[0].key)), false);
                break 'all;
            }
            bytes += block.writes.iter().map(Write::weight).sum::<usize>();
            removed.push(block.record_key);
        }
    }
    removed.into_iter().for_each(|key| batch.overlay.delete(key));
    Ok(is_last)
}
