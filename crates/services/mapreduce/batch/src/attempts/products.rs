//! Turns the lines of a task into its files: as they come, and sorted for grouped stages.
//!
//! A combiner gets each full buffer in order, and its lines are sorted again, since it may change
//! their keys. All buffers of an attempt share the slot's memory for sorting.

use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use mapreduce_jobs::attempt::{AttemptId, Report};
use mapreduce_jobs::plan;
use mapreduce_sorting::{Buffer, LineSink, Scratch, Sorter, WholeLines};

use super::Attempt;
use super::cancellation::Cancellation;
use super::process::Shell;
use crate::limits::CHUNK_BYTES;
use crate::named_file::NamedFile;

pub(super) struct Products<'a> {
    store: &'a Path,
    cancellation: &'a Cancellation,
    lines: Option<BufWriter<NamedFile>>,
    combiner: Option<Combiner<'a>>,
    sorters: Sorters<'a>,
    /// The file of each sorter, and then that of the lines.
    files: Vec<String>,
    report: Report,
}

struct Sorters<'a>(Vec<Sorter<'a>>);

struct Combiner<'a> {
    shell: &'a Shell<'a>,
    command: &'a str,
    buffer: Buffer,
}

impl<'a> Products<'a> {
    pub(super) fn create(
        attempt: &Attempt<'a>,
        id: AttemptId,
        wanted: &plan::Products,
        scratch: &'a dyn Scratch,
        combiner: Option<(&'a Shell<'a>, &'a str)>,
    ) -> io::Result<Products<'a>> {
        let Attempt { staging: store, cancellation, sort_bytes, .. } = *attempt;
        let bytes = sort_bytes / (wanted.runs.len() + usize::from(combiner.is_some())).max(1);
        let sorter = |partitions: &u32| Sorter::new(Buffer::new(bytes, *partitions), scratch);
        let sorters = Sorters(wanted.runs.iter().map(sorter).collect());
        let combiner = combiner.map(|(shell, command)| Combiner {
            shell,
            command,
            buffer: Buffer::new(bytes, 1),
        });
        let files = wanted.files(id);
        let mut lines = None;
        if wanted.has_lines {
            let file = NamedFile::create(&store.join(id.lines_file()))?;
            lines = Some(BufWriter::with_capacity(CHUNK_BYTES, file));
        }
        let report = Report::default();
        Ok(Products { store, cancellation, lines, combiner, sorters, files, report })
    }

    /// Writes the files. They are not synced yet.
    pub(super) fn finish(mut self) -> io::Result<Report> {
        if let Some(lines) = &mut self.lines {
            lines.flush()?;
        }
        if let Some(mut combiner) = self.combiner.filter(|it| !it.buffer.is_empty()) {
            combiner.run(&mut self.sorters)?;
        }
        for (sorter, name) in self.sorters.0.into_iter().zip(&self.files) {
            sorter.finish(&mut NamedFile::create(&self.store.join(name))?)?;
        }
        Ok(self.report)
    }
}

impl LineSink for Products<'_> {
    fn take(&mut self, mut lines: &[u8]) -> io::Result<()> {
        self.cancellation.check()?;
        if let Some(file) = &mut self.lines {
            file.write_all(lines)?;
            self.report.bytes += lines.len() as u64;
            self.report.checksum = crc32c::crc32c_append(self.report.checksum, lines);
        }
        let Some(combiner) = &mut self.combiner else { return self.sorters.take(lines) };
        while !lines.is_empty() {
            if combiner.buffer.is_full() {
                combiner.run(&mut self.sorters)?;
            }
            lines = combiner.buffer.fill(lines);
        }
        Ok(())
    }
}

impl LineSink for Sorters<'_> {
    fn take(&mut self, lines: &[u8]) -> io::Result<()> {
        self.0.iter_mut().try_for_each(|sorter| sorter.take(lines))
    }
}

impl Combiner<'_> {
    fn run(&mut self, sorters: &mut Sorters<'_>) -> io::Result<()> {
        let (buffer, mut lines) = (Mutex::new(&mut self.buffer), WholeLines::new(sorters));
        let feed = |out: &mut dyn Write| {
            buffer.lock().unwrap_or_else(PoisonError::into_inner).write_text(out)
        };
        self.shell.run(Some(self.command), None, &feed, &mut lines)?;
        lines.finish()
    }
}
