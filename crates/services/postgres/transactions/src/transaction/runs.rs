//! Runs: the records that have left memory, as a small log-structured merge tree for each storage.
//!
//! A spill whose keys follow those of its storage's last run extends that run, so a load in the
//! order of its keys is written once. Other runs are merged when `MERGED_RUNS` neighbours are of
//! about one size, so a record is written about log(spills) times.
//!
//! Invariant: of two records of one key, the later one is not in an earlier run.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use sql_rows::Span;

use super::block::{BlockCache, BlockHandle, OpenFile, Record};
use super::merge::{Merge, OwnedSource, Source};
use super::numbering::{Dead, Visible};
use super::run::{Fetch, Run};
use crate::Direction;
use crate::reserved_rows::storage_of;
use crate::spill::{SpillError, TempSpace};

/// Memory of writes and reads at which they go to a temporary file.
pub(super) const SPILLED_BYTES: usize = 8 << 20;
const MERGED_RUNS: usize = 8;
/// With so many times as many runs, a storage merges some whatever their sizes.
const MERGES_POSTPONED: usize = 4;

#[derive(Default)]
pub(super) struct Runs {
    /// The oldest first; none is empty.
    storages: BTreeMap<u32, Vec<Arc<Run>>>,
    /// Merges have files of their own, so that their inputs free theirs.
    spill_file: OpenFile,
    cache: BlockCache,
    /// The first number of the running statement. Its runs are not merged with earlier ones, so
    /// that its failure frees their files.
    pub(super) statement_start: u64,
    memory: usize,
}

impl Runs {
    pub(super) fn is_empty(&self) -> bool {
        self.storages.is_empty()
    }

    /// Of indexes and filters, as of the last spill.
    pub(super) fn memory(&self) -> usize {
        self.memory
    }

    /// Adds sorted records that are later than all others: all of them, or none.
    pub(super) fn add(
        &mut self,
        records: impl Iterator<Item = Record>,
        space: &TempSpace,
    ) -> Result<(), SpillError> {
        let (mut records, mut written) = (records.peekable(), Vec::new());
        while let Some(storage) = records.peek().map(|first| storage_of(&first.key)) {
            let own = std::iter::from_fn(|| records.next_if(|one| storage_of(&one.key) == storage));
            written.push((storage, Run::write(own.map(Ok), &mut self.spill_file, space)?));
        }
        for (storage, mut run) in written {
            let runs = self.storages.entry(storage).or_default();
            if let Some(last) = runs.last_mut().and_then(Arc::get_mut) {
                last.append(&mut run);
            }
            if !run.is_empty() {
                runs.push(Arc::new(run));
            }
        }
        Ok(())
    }

    /// Merges the runs that are due. It leaves out dead records, from the number `pinned` on.
    pub(super) fn merge(
        &mut self,
        dead: &Dead,
        pinned: u64,
        space: &TempSpace,
    ) -> Result<(), SpillError> {
        let kept = |record: Record| match dead.range_of(record.number) {
            Some(range) if planted(Bug::DeadWritesMerged) => {
                Some(Record { number: range.start.saturating_sub(1), ..record })
            }
            Some(_) if record.number >= pinned => None,
            _ => Some(record),
        };
        let fetch = |handle: &BlockHandle| self.spill_file.read(handle);
        let mut has_merged = true;
        while std::mem::take(&mut has_merged) {
            // The next round may read what this one has written.
            let mut file = OpenFile::default();
            for runs in self.storages.values_mut() {
                let Some(due) = due(runs, self.statement_start) else { continue };
                let records = merged(&runs[due.clone()], &Bytes::new(), fetch);
                let records = records.filter_map(|record| record.map(kept).transpose());
                let mut run = Run::write(records, &mut file, space)?;
                run.spills = spills(&runs[due.clone()]);
                runs.splice(due, (!run.is_empty()).then(|| Arc::new(run)));
                has_merged = true;
            }
        }
        self.tidy_up();
        Ok(())
    }

    /// Frees what it can of the records from this number on.
    pub(super) fn drop_from(&mut self, number: u64) {
        for runs in self.storages.values_mut() {
            runs.iter_mut().filter_map(Arc::get_mut).for_each(|run| run.drop_from(number));
            runs.retain(|run| !run.is_empty());
        }
        self.tidy_up();
    }

    fn fetch(&self) -> impl Fetch {
        |handle: &BlockHandle| self.cache.read(handle, &self.spill_file)
    }

    fn tidy_up(&mut self) {
        self.spill_file.drop_if_unused();
        self.storages.retain(|_, runs| !runs.is_empty());
        self.memory = self.storages.values().flatten().map(|run| run.memory()).sum();
    }

    /// The latest record of a key that is wanted.
    pub(super) fn find(
        &self,
        key: &[u8],
        is_wanted: impl Fn(&Record) -> bool,
    ) -> Result<Option<Record>, SpillError> {
        let runs = self.storages.get(&storage_of(key)).into_iter().flatten().rev();
        let mut found = runs.filter_map(|run| run.find(key, self.fetch(), &is_wanted).transpose());
        found.next().transpose()
    }

    /// For each run, the latest visible record of each key of a span that is not empty.
    pub(super) fn scans<'a>(
        &'a self,
        span: &Span,
        direction: Direction,
        visible: Visible<'a>,
    ) -> Vec<Source<'a>> {
        let storages = self.storages.range(storage_of(&span.start)..=storage_of(&span.end));
        let runs = storages.flat_map(|(_, runs)| runs);
        let runs = runs.filter(|run| run.least_number < visible.below && run.meets(span));
        runs.map(|run| Box::new(run.scan(span.clone(), direction, visible, self.fetch())) as Source)
            .collect()
    }

    /// Must come before [`Runs::freeze`].
    pub(super) fn close_file(&mut self) {
        self.spill_file.close();
    }

    /// The records of some storages, together with the sorted ones that are still in memory.
    pub(super) fn freeze(
        &self,
        memory: impl Iterator<Item = Record>,
        dead: &Dead,
        is_wanted: impl Fn(u32) -> bool,
    ) -> Frozen {
        let storages = self.storages.iter().filter(|(storage, _)| is_wanted(**storage));
        Frozen {
            memory: memory.filter(|record| is_wanted(storage_of(&record.key))).collect(),
            storages: storages.map(|(_, runs)| runs.clone()).collect(),
            dead: dead.clone(),
        }
    }
}

/// Records that do not change any more, and that another thread can read.
pub(super) struct Frozen {
    memory: Arc<[Record]>,
    storages: Vec<Vec<Arc<Run>>>,
    dead: Dead,
}

impl Frozen {
    /// Those of a span that are not dead. It has the blocks of one storage in memory at a time.
    pub(super) fn within(&self, span: &Span) -> Merge<OwnedSource> {
        let memory = Arc::clone(&self.memory);
        let position = |bound: &Bytes| memory.partition_point(|record| record.key < bound);
        let positions = position(&span.start)..position(&span.end);
        let memory = positions.map(move |position| Ok(memory[position].clone()));

        let meets = |runs: &&Vec<Arc<Run>>| runs.iter().any(|run| run.meets(span));
        let storages: Vec<_> = self.storages.iter().filter(meets).cloned().collect();
        let Span { start, end } = span.clone();
        let spilled =
            storages.into_iter().flat_map(move |runs| merged(&runs, &start, BlockHandle::read));
        let spilled = spilled.take_while(move |one| !one.as_ref().is_ok_and(|one| one.key >= end));

        let alive = |source: OwnedSource| -> OwnedSource {
            let dead = self.dead.clone();
            Box::new(
                source.filter(move |one| !one.as_ref().is_ok_and(|one| dead.contains(one.number))),
            )
        };
        Merge::new(vec![alive(Box::new(memory)), alive(Box::new(spilled))], Direction::Ascending)
    }
}

/// All records of these runs, from a key on.
pub(super) fn merged<F: Fetch>(
    runs: &[Arc<Run>],
    start: &Bytes,
    fetch: F,
) -> impl Iterator<Item = Result<Record, SpillError>> + use<F> {
    let sources = runs.iter().map(|run| run.records(start.clone(), fetch));
    Merge::new(sources.collect(), Direction::Ascending)
}

fn spills(runs: &[Arc<Run>]) -> usize {
    runs.iter().map(|run| run.spills).sum()
}

/// The neighbours that are to be merged next.
fn due(runs: &[Arc<Run>], statement_start: u64) -> Option<Range<usize>> {
    let count = Threshold::MergedRuns.of(MERGED_RUNS).max(2);
    let is_due = |window: &[Arc<Run>]| {
        let is_earlier = |run: &Run| run.least_number < statement_start;
        // Then each of them grows by a factor of `count / 2` at least.
        let is_even = window.iter().all(|run| run.spills * count <= 2 * spills(window));
        runs.len() >= MERGES_POSTPONED * count
            || (is_even && is_earlier(&window[0]) == is_earlier(&window[count - 1]))
    };
    let windows = runs.windows(count).enumerate().filter(|(_, window)| is_due(window));
    let (first, _) = windows.min_by_key(|(_, window)| spills(window))?;
    Threshold::MergedRuns.crossed_if(true).then_some(first..first + count)
}
