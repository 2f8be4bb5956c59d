//! Cuts a stream of bytes at line ends, and adds a last newline that is missing.

use crate::limits::LINE_BYTES_MAX;
use std::io::{self, ErrorKind, Write};

/// Bytes that are gathered before they are written.
const WRITE_BYTES: usize = 64 << 10;

/// Takes lines.
pub trait LineSink {
    /// `lines` ends with a newline, and no line is longer than [`LINE_BYTES_MAX`].
    fn take(&mut self, lines: &[u8]) -> io::Result<()>;
}

/// A writer that passes whole lines on. A line that is too long fails with `InvalidData`.
pub struct WholeLines<'a> {
    sink: &'a mut (dyn LineSink + Send),
    /// The beginning of a line whose end has not come yet.
    begun: Vec<u8>,
}

impl<'a> WholeLines<'a> {
    pub fn new(sink: &'a mut (dyn LineSink + Send)) -> WholeLines<'a> {
        WholeLines { sink, begun: Vec::new() }
    }

    /// Ends the stream.
    pub fn finish(mut self) -> io::Result<()> {
        if self.begun.is_empty() { Ok(()) } else { self.write_all(b"\n") }
    }
}

impl Write for WholeLines<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // So only the first line can be too long.
        let bytes = &bytes[..bytes.len().min(LINE_BYTES_MAX)];
        let first_end = memchr::memchr(b'\n', bytes);
        if self.begun.len() + first_end.unwrap_or(bytes.len()) > LINE_BYTES_MAX {
            let why = format!("a line is longer than {} MiB", LINE_BYTES_MAX >> 20);
            return Err(io::Error::new(ErrorKind::InvalidData, why));
        }
        let mut rest = bytes;
        if let Some(end) = first_end.filter(|_| !self.begun.is_empty()) {
            self.begun.extend_from_slice(&bytes[..=end]);
            self.sink.take(&self.begun)?;
            self.begun.clear();
            rest = &bytes[end + 1..];
        }
        if let Some(end) = memchr::memrchr(b'\n', rest) {
            self.sink.take(&rest[..=end])?;
            rest = &rest[end + 1..];
        }
        self.begun.extend_from_slice(rest);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes counted lines as text: each as often as its count says.
pub(crate) struct TextWriter<'a> {
    out: &'a mut dyn Write,
    text: Vec<u8>,
}

impl<'a> TextWriter<'a> {
    pub(crate) fn new(out: &'a mut dyn Write) -> TextWriter<'a> {
        TextWriter { out, text: Vec::with_capacity(2 * WRITE_BYTES) }
    }

    pub(crate) fn push(&mut self, line: &[u8], mut count: u64) -> io::Result<()> {
        let width = line.len() + 1;
        while count > 0 {
            let start = self.text.len();
            self.text.extend_from_slice(line);
            self.text.push(b'\n');
            let mut copies = 1;
            while copies < count && self.text.len() < WRITE_BYTES {
                let more = copies.min(count - copies);
                self.text.extend_from_within(start..start + more as usize * width);
                copies += more;
            }
            count -= copies;
            if self.text.len() >= WRITE_BYTES {
                self.flush()?;
            }
        }
        Ok(())
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.out.write_all(&self.text)?;
        self.text.clear();
        Ok(())
    }
}
