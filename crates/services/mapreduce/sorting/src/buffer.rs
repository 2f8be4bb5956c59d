//! Sorts lines in a bounded piece of memory.
//!
//! Lines lie one after the other, each behind its count. The sort moves entries of 16 bytes, and
//! compares the prefixes in them. Many entries with the same prefix get the next eight bytes as
//! their prefix and are sorted again, so lines that begin alike cost one look at each for every
//! eight bytes.

use crate::limits::{BUFFER_BYTES_MAX, PARTITIONS_MAX};
use crate::line_counts::{Line, LineCounts};
use crate::order::{self, ONES};
use crate::run_file::RunWriter;
use crate::whole_lines::TextWriter;
use std::io::{self, Write};

const COUNT_BYTES: usize = 4;
/// So few entries with one prefix are sorted by their lines.
const FEW: usize = 8;
/// So are those that agree in so many bytes.
const DEPTH_MAX: usize = 128;
/// The part of the memory that the table of counts may take.
const COUNTS_PART: usize = 4;

#[derive(Clone, Copy)]
struct Entry {
    /// At first the partition and seven bytes of the line's prefix.
    prefix: u64,
    offset: u32,
    length: u32,
}

impl Entry {
    fn line(self, text: &[u8]) -> &[u8] {
        &text[self.offset as usize..][..self.length as usize]
    }

    fn count(self, text: &[u8]) -> u64 {
        let bytes = text[..self.offset as usize].last_chunk().expect("a count precedes each line");
        u32::from_le_bytes(*bytes).into()
    }
}

pub struct Buffer {
    text: Vec<u8>,
    entries: Vec<Entry>,
    counts: LineCounts,
    /// Lines that were added. Invariant: no count can overflow.
    seen: usize,
    partitions: u32,
    bytes_max: usize,
}

impl Buffer {
    /// A buffer that is full at so many bytes. Its last line may take it beyond them.
    pub fn new(bytes_max: usize, partitions: u32) -> Buffer {
        assert!((1..=PARTITIONS_MAX).contains(&partitions), "{partitions} partitions");
        let bytes_max = bytes_max.min(BUFFER_BYTES_MAX);
        Buffer {
            // Memory that is never written is never resident, while growing would copy it.
            text: Vec::with_capacity(bytes_max),
            entries: Vec::with_capacity(bytes_max / size_of::<Entry>()),
            counts: LineCounts::new(bytes_max / COUNTS_PART),
            seen: 0,
            partitions,
            bytes_max,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn partitions(&self) -> u32 {
        self.partitions
    }

    /// Adds whole lines until it is full, and returns the others. An empty buffer takes at least
    /// one.
    pub fn fill<'a>(&mut self, mut lines: &'a [u8]) -> &'a [u8] {
        while !lines.is_empty() && self.seen < u32::MAX as usize {
            let line = first_line(lines);
            let offset = (self.text.len() + COUNT_BYTES) as u32;
            lines = lines.get(line.bytes.len() + 1..).unwrap_or_default();
            self.seen += 1;
            if self.counts.is_used() {
                if self.counts.count(line, &self.text, offset) {
                    continue;
                }
                if !self.counts.adapt(self.seen, self.entries.len() + 1) {
                    self.end_counting();
                }
            }
            self.keep(line.bytes, offset);
            if self.is_full() {
                break;
            }
        }
        lines
    }

    /// Whether it has to be written before it is filled further.
    pub fn is_full(&self) -> bool {
        let bytes = self.text.len() + self.entries.len() * size_of::<Entry>() + self.counts.bytes();
        !self.is_empty() && bytes >= self.bytes_max || self.seen == u32::MAX as usize
    }

    fn keep(&mut self, line: &[u8], offset: u32) {
        self.text.extend_from_slice(&1_u32.to_le_bytes());
        self.text.extend_from_slice(line);
        let partition = u64::from(order::partition(line, self.partitions));
        let prefix = partition << 56 | order::prefix(line, 0) >> 8;
        self.entries.push(Entry { prefix, offset, length: line.len() as u32 });
    }

    fn end_counting(&mut self) {
        for slot in self.counts.take_repeated() {
            let end = slot.offset as usize;
            self.text[end - COUNT_BYTES..end].copy_from_slice(&slot.count.to_le_bytes());
        }
    }

    /// Writes the lines in order, as text, and forgets them.
    pub fn write_text(&mut self, out: &mut dyn Write) -> io::Result<()> {
        let mut writer = TextWriter::new(out);
        self.drain(|_, line, count| writer.push(line, count))?;
        writer.flush()
    }

    /// Writes the lines as a run, and forgets them.
    pub(crate) fn write_run(&mut self, out: &mut dyn Write) -> io::Result<()> {
        let mut writer = RunWriter::new(out, self.partitions);
        self.drain(|partition, line, count| writer.push(partition, line, count))?;
        writer.finish()
    }

    /// Passes each distinct line on, with its partition and count. The buffer is empty afterwards,
    /// also after an error.
    fn drain(&mut self, mut take: impl FnMut(u32, &[u8], u64) -> io::Result<()>) -> io::Result<()> {
        self.end_counting();
        let text = &self.text[..];
        self.entries.sort_unstable_by_key(|entry| entry.prefix);
        let result = self.entries.chunk_by_mut(|a, b| a.prefix == b.prefix).try_for_each(|alike| {
            let partition = (alike[0].prefix >> 56) as u32;
            sort_alike(alike, text, 7);
            let is_equal =
                |a: &Entry, b: &Entry| a.prefix == b.prefix && a.line(text) == b.line(text);
            alike.chunk_by(is_equal).try_for_each(|equal| {
                let count = equal.iter().map(|entry| entry.count(text)).sum();
                take(partition, equal[0].line(text), count)
            })
        });
        self.text.clear();
        self.entries.clear();
        self.counts = LineCounts::new(self.bytes_max / COUNTS_PART);
        self.seen = 0;
        result
    }
}

/// Sorts entries whose prefixes were equal up to `depth`.
fn sort_alike(entries: &mut [Entry], text: &[u8], depth: usize) {
    if entries.len() == 1 {
        return;
    }
    let have_ended = || entries.iter().all(|entry| entry.length as usize <= depth);
    if entries.len() <= FEW || depth > DEPTH_MAX || have_ended() {
        return entries.sort_unstable_by(|a, b| order::compare(a.line(text), b.line(text)));
    }
    for entry in entries.iter_mut() {
        entry.prefix = order::prefix(entry.line(text), depth);
    }
    entries.sort_unstable_by_key(|entry| entry.prefix);
    for alike in entries.chunk_by_mut(|a, b| a.prefix == b.prefix) {
        sort_alike(alike, text, depth + 8);
    }
}

/// Most lines of a word count end within eight bytes, and one load finds their end and their head.
#[inline]
fn first_line(lines: &[u8]) -> Line<'_> {
    let Some(first) = lines.first_chunk() else {
        let bytes = lines.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let head = bytes.iter().rev().fold(0, |head, byte| head << 8 | u64::from(*byte));
        return Line { bytes, head };
    };
    let word = u64::from_le_bytes(*first);
    let zeroed = word ^ (ONES * u64::from(b'\n'));
    let newlines = zeroed.wrapping_sub(ONES) & !zeroed & (ONES << 7);
    if newlines != 0 {
        let length = newlines.trailing_zeros() as usize / 8;
        return Line { bytes: &lines[..length], head: word & ((1 << (8 * length)) - 1) };
    }
    let length = memchr::memchr(b'\n', lines).unwrap_or(lines.len());
    Line { bytes: &lines[..length], head: word }
}
