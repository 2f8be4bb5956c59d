//! Sorts any number of lines into one run. A full buffer is spilled to scratch space.

use crate::buffer::Buffer;
use crate::run_set::{RunSet, Scratch};
use crate::whole_lines::LineSink;
use std::io::{self, Write};

pub struct Sorter<'a> {
    buffer: Buffer,
    spilled: RunSet<'a>,
}

impl<'a> Sorter<'a> {
    pub fn new(buffer: Buffer, scratch: &'a dyn Scratch) -> Sorter<'a> {
        Sorter { spilled: RunSet::new(scratch, buffer.partitions()), buffer }
    }

    /// Writes the run.
    pub fn finish(mut self, out: &mut dyn Write) -> io::Result<()> {
        if self.spilled.is_empty() {
            return self.buffer.write_run(out);
        }
        self.spill()?;
        drop(self.buffer);
        self.spilled.write_run(out)
    }

    fn spill(&mut self) -> io::Result<()> {
        let run = self.spilled.spill(|out| self.buffer.write_run(out))?;
        self.spilled.add(run)
    }
}

impl LineSink for Sorter<'_> {
    fn take(&mut self, mut lines: &[u8]) -> io::Result<()> {
        while !lines.is_empty() {
            if self.buffer.is_full() {
                self.spill()?;
            }
            lines = self.buffer.fill(lines);
        }
        Ok(())
    }
}
