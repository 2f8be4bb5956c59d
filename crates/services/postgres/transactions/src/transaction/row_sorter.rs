//! Row Sorter: an external merge sort of rows by their keys, for the entries of a new index.

use std::sync::Arc;

use bytes::Bytes;
use mutants::Threshold;

use super::block::{BlockHandle, OpenFile, Record};
use super::merge::{Merge, Source};
use super::run::Run;
use super::runs::{SPILLED_BYTES, merged};
use crate::spill::{SpillError, TempSpace};
use crate::{Direction, Row};

/// Memory of one row besides its key and value, about.
const ROW_BYTES: usize = 80;
/// Runs that are merged at once. Each has one block in memory then.
const MERGED_RUNS: usize = 1024;

#[derive(Default)]
pub struct RowSorter {
    memory: Vec<Row>,
    bytes: usize,
    /// Those of each level were merged so many times.
    levels: Vec<Vec<Arc<Run>>>,
    file: OpenFile,
}

impl RowSorter {
    pub fn push(&mut self, key: Bytes, value: Bytes) {
        self.bytes += ROW_BYTES + key.len() + value.len();
        self.memory.push((key, value));
    }

    /// Whether it is time to [spill](RowSorter::spill).
    #[must_use]
    pub fn is_full(&self) -> bool {
        Threshold::SpilledWriteBytes.is_exceeded(self.bytes, SPILLED_BYTES)
    }

    #[must_use]
    pub fn is_spilled(&self) -> bool {
        !self.levels.is_empty()
    }

    /// After an error, rows are lost.
    pub fn spill(&mut self, space: &TempSpace) -> Result<(), SpillError> {
        let mut records = self.take_memory();
        for level in 0.. {
            let run = Run::write(records, &mut self.file, space)?;
            self.levels.resize_with(self.levels.len().max(level + 1), Vec::new);
            let runs = &mut self.levels[level];
            runs.extend((!run.is_empty()).then(|| Arc::new(run)));
            if !Threshold::MergedRuns.is_reached(runs.len(), MERGED_RUNS) || runs.len() < 2 {
                break;
            }
            self.file.close();
            records = Box::new(merged(&std::mem::take(runs), &Bytes::new(), BlockHandle::read));
        }
        Ok(())
    }

    /// All rows in ascending order of their keys. Those with equal keys all come.
    pub fn into_sorted(mut self) -> impl Iterator<Item = Result<Row, SpillError>> {
        self.file.close();
        let spilled = Box::new(merged(&self.levels.concat(), &Bytes::new(), BlockHandle::read));
        let records = Merge::new(vec![self.take_memory(), spilled], Direction::Ascending);
        records.map(|record| record.map(|one| (one.key, one.value.unwrap_or_default())))
    }

    fn take_memory(&mut self) -> Source<'static> {
        let mut rows = std::mem::take(&mut self.memory);
        self.bytes = 0;
        rows.sort_by(|(one, _), (other, _)| one.cmp(other));
        Box::new(
            rows.into_iter().map(|(key, value)| Ok(Record { key, number: 0, value: Some(value) })),
        )
    }
}
