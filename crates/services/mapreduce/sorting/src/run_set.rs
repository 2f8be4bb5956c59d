//! Any number of runs, merged in passes of at most [`MERGE_WIDTH`].
//!
//! Runs of one level are merged into one of the next level once there are too many. So a line is
//! written once for each level, and few files are open.

use crate::limits::MERGE_WIDTH;
use crate::merge::merge;
use crate::run_file::{ReadAt, Run, RunWriter};
use crate::whole_lines::TextWriter;
use std::io::{self, Write};

/// Space for what does not fit into memory.
pub trait Scratch: Sync {
    /// An empty file that vanishes when it is dropped.
    fn create(&self) -> io::Result<Box<dyn ScratchFile>>;
}

/// A file that is written once, and then read.
pub trait ScratchFile: Write + ReadAt {}

pub struct RunSet<'a> {
    scratch: &'a dyn Scratch,
    partitions: u32,
    /// Invariant: no level has more than [`MERGE_WIDTH`] runs.
    levels: Vec<Vec<Run>>,
}

impl<'a> RunSet<'a> {
    /// For runs with so many partitions.
    pub fn new(scratch: &'a dyn Scratch, partitions: u32) -> RunSet<'a> {
        RunSet { scratch, partitions, levels: Vec::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.levels.is_empty()
    }

    pub fn add(&mut self, mut run: Run) -> io::Result<()> {
        assert_eq!(run.partitions(), self.partitions, "runs of one set are alike");
        for level in 0..self.levels.len() {
            if self.levels[level].len() < MERGE_WIDTH {
                self.levels[level].push(run);
                return Ok(());
            }
            let full = std::mem::replace(&mut self.levels[level], vec![run]);
            run = self.spill(|out| write_merged(&full, self.partitions, out))?;
        }
        self.levels.push(vec![run]);
        Ok(())
    }

    /// Has a run written to scratch space.
    pub(crate) fn spill(
        &self,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<Run> {
        let mut file = self.scratch.create()?;
        write(&mut file)?;
        Run::open(file, "a temporary file".to_owned())
    }

    /// Writes all lines in order, as text.
    pub fn write_text(mut self, out: &mut dyn Write) -> io::Result<()> {
        let runs = self.last_pass()?;
        let mut writer = TextWriter::new(out);
        for partition in 0..self.partitions {
            merge(&runs, partition, |line, count| writer.push(line, count))?;
        }
        writer.flush()
    }

    /// Writes all lines as one run.
    pub(crate) fn write_run(mut self, out: &mut dyn Write) -> io::Result<()> {
        write_merged(&self.last_pass()?, self.partitions, out)
    }

    /// Merges the smallest runs until the others can be merged at once.
    fn last_pass(&mut self) -> io::Result<Vec<Run>> {
        let mut runs: Vec<Run> = std::mem::take(&mut self.levels).into_iter().flatten().collect();
        while runs.len() > MERGE_WIDTH {
            let count = (runs.len() - MERGE_WIDTH + 1).min(MERGE_WIDTH);
            let smallest: Vec<Run> = runs.drain(..count).collect();
            runs.push(self.spill(|out| write_merged(&smallest, self.partitions, out))?);
        }
        Ok(runs)
    }
}

/// Adds the counts of equal lines.
fn write_merged(runs: &[Run], partitions: u32, out: &mut dyn Write) -> io::Result<()> {
    assert!(runs.len() <= MERGE_WIDTH, "{} runs at once", runs.len());
    let mut writer = RunWriter::new(out, partitions);
    for partition in 0..partitions {
        let (mut last, mut total) = (Vec::new(), 0_u64);
        merge(runs, partition, |line, count| {
            if line != last {
                if total > 0 {
                    writer.push(partition, &last, std::mem::take(&mut total))?;
                }
                line.clone_into(&mut last);
            }
            total = total.saturating_add(count);
            Ok(())
        })?;
        if total > 0 {
            writer.push(partition, &last, total)?;
        }
    }
    writer.finish()
}
