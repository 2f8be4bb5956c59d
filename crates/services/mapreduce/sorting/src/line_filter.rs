//! Line Filter: applies a stage's options for text to one split, and notices what would spoil its
//! keys without them. It adds a missing last newline, and by default changes nothing else.

use std::collections::BTreeSet;
use std::io::{self, Write};

use serde::{Deserialize, Serialize};

const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";
/// A tar archive has one of these signatures at this offset.
const TAR_SIGNATURES: [&[u8]; 2] = [b"ustar\x0000", b"ustar  \0"];
const TAR_OFFSET: usize = 257;
/// So many first bytes of a file are looked at together.
const HEAD_BYTES: usize = TAR_OFFSET + 8;

/// How a stage reads the files among its inputs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TextOptions {
    /// CRLF and CR become LF, and a byte order mark of UTF-8 is dropped.
    pub normalizes: bool,
    /// The first line of each file is dropped.
    pub skips_header: bool,
}

impl TextOptions {
    /// Whether lines pass unchanged.
    pub fn is_plain(&self) -> bool {
        *self == TextOptions::default()
    }
}

/// What a command gets although its user probably does not expect it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Warning {
    CrLf,
    CrAlone,
    Bom,
    Utf16,
    Tar,
}

impl Warning {
    /// Follows the name of the file.
    pub fn text(self) -> String {
        let remedy = "--normalize-text strips it (in a graph's stage: normalize_text = true)";
        match self {
            Warning::CrLf => format!("CRLF line ends leave a CR in each last field; {remedy}"),
            Warning::CrAlone => format!("CR alone ends the lines, so they count as one; {remedy}"),
            Warning::Bom => format!("a byte order mark (BOM) is in the first field; {remedy}"),
            Warning::Utf16 => "its BOM says UTF-16 or UTF-32; convert it to UTF-8".to_owned(),
            Warning::Tar => {
                "the headers of this tar archive are read as text; unpack it".to_owned()
            }
        }
    }
}

/// Where in its file a split begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Start {
    OfFile,
    Later,
}

pub struct LineFilter<'a> {
    out: &'a mut dyn Write,
    warnings: &'a mut BTreeSet<Warning>,
    normalizes: bool,
    /// The first bytes of the file, until there are enough of them.
    head: Option<Vec<u8>>,
    is_in_header: bool,
    /// Whether the file has had a CR so far. `None` after its first LF.
    has_only_cr: Option<bool>,
    last_read: u8,
    last_written: u8,
}

impl<'a> LineFilter<'a> {
    pub fn new(
        options: TextOptions,
        start: Start,
        out: &'a mut dyn Write,
        warnings: &'a mut BTreeSet<Warning>,
    ) -> LineFilter<'a> {
        let is_first = start == Start::OfFile;
        LineFilter {
            out,
            warnings,
            normalizes: options.normalizes,
            head: is_first.then(Vec::new),
            is_in_header: is_first && options.skips_header,
            has_only_cr: is_first.then_some(false),
            last_read: b'\n',
            last_written: b'\n',
        }
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.pass_head()?;
        self.warnings.extend((self.has_only_cr == Some(true)).then_some(Warning::CrAlone));
        if self.last_written == b'\n' { Ok(()) } else { self.out.write_all(b"\n") }
    }

    fn pass_head(&mut self) -> io::Result<()> {
        let Some(head) = self.head.take() else { return Ok(()) };
        let tar_signature = head.get(TAR_OFFSET..HEAD_BYTES).unwrap_or_default();
        self.warnings.extend(TAR_SIGNATURES.contains(&tar_signature).then_some(Warning::Tar));
        if let [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, 0, 0xfe, 0xff, ..] = head[..] {
            self.warnings.insert(Warning::Utf16);
        }
        match head.strip_prefix(UTF8_BOM) {
            Some(rest) if self.normalizes || self.is_in_header => self.pass(rest),
            marked => {
                self.warnings.extend(marked.map(|_| Warning::Bom));
                self.pass(&head)
            }
        }
    }

    fn pass(&mut self, bytes: &[u8]) -> io::Result<()> {
        let Some(last) = bytes.last() else { return Ok(()) };
        let before = std::mem::replace(&mut self.last_read, *last);
        let has_cr = before == b'\r' || bytes.contains(&b'\r');
        // Each byte after the one before it.
        let pairs = || std::iter::once(&before).chain(bytes).zip(bytes);
        if !self.normalizes {
            let is_new = has_cr && !self.warnings.contains(&Warning::CrLf);
            if is_new && pairs().any(|pair| pair == (&b'\r', &b'\n')) {
                self.warnings.insert(Warning::CrLf);
            }
            let so_far = self.has_only_cr.filter(|_| !bytes.contains(&b'\n'));
            self.has_only_cr = so_far.map(|had_cr| had_cr || has_cr);
        } else if has_cr {
            let normalized = pairs().filter_map(|pair| match pair {
                (b'\r', b'\n') => None,
                (_, b'\r') => Some(b'\n'),
                (_, byte) => Some(*byte),
            });
            return self.write_lines(&normalized.collect::<Vec<u8>>());
        }
        self.write_lines(bytes)
    }

    fn write_lines(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        if self.is_in_header {
            let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else { return Ok(()) };
            (bytes, self.is_in_header) = (&bytes[end + 1..], false);
        }
        self.last_written = bytes.last().copied().unwrap_or(self.last_written);
        self.out.write_all(bytes)
    }
}

impl Write for LineFilter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.head {
            Some(head) => {
                head.extend_from_slice(bytes);
                if head.len() >= HEAD_BYTES {
                    self.pass_head()?;
                }
            }
            None => self.pass(bytes)?,
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: TextOptions = TextOptions { normalizes: false, skips_header: false };
    const NORMALIZED: TextOptions = TextOptions { normalizes: true, ..PLAIN };
    const HEADED: TextOptions = TextOptions { skips_header: true, ..PLAIN };

    /// Writes of every size must give these lines and warnings.
    fn check(options: TextOptions, file: &[u8], lines: &[u8], expected: &[Warning]) {
        for size in 1..=file.len() {
            let (mut out, mut warnings) = (Vec::new(), BTreeSet::new());
            let mut filter = LineFilter::new(options, Start::OfFile, &mut out, &mut warnings);
            file.chunks(size).for_each(|chunk| filter.write_all(chunk).unwrap());
            filter.finish().unwrap();
            assert_eq!((&out[..], &Vec::from_iter(warnings)[..]), (lines, expected), "{size}");
        }
    }

    #[test]
    fn line_ends_and_marks_pass_with_a_warning_or_are_stripped() {
        let long = "x".repeat(HEAD_BYTES);
        let windows = format!("\u{feff}{long}\r\n\r\nb\r\n").into_bytes();
        check(PLAIN, &windows, &windows, &[Warning::CrLf, Warning::Bom]);
        check(NORMALIZED, &windows, format!("{long}\n\nb\n").as_bytes(), &[]);
        check(PLAIN, b"a\rb", b"a\rb\n", &[Warning::CrAlone]);
        check(NORMALIZED, b"a\r\rb\r", b"a\n\nb\n", &[]);
        check(NORMALIZED, UTF8_BOM, b"", &[]);
        check(PLAIN, b"10%\r20%\n", b"10%\r20%\n", &[]);
        check(NORMALIZED, b"\xff\xfea\0", b"\xff\xfea\0\n", &[Warning::Utf16]);
        let tar = [&[0; TAR_OFFSET][..], TAR_SIGNATURES[1], b"\n"].concat();
        check(PLAIN, &tar, &tar, &[Warning::Tar]);
    }

    #[test]
    fn a_header_is_the_first_line_with_its_mark() {
        check(HEADED, "\u{feff}name\nann".as_bytes(), b"ann\n", &[]);
        check(HEADED, b"name", b"", &[]);
        check(TextOptions { normalizes: true, ..HEADED }, b"name\rann\r\n", b"ann\n", &[]);
    }
}
