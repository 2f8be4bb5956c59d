//! Lines of COPY: text with backslashes, or comma-separated values with quotes.

use bytes::Bytes;
use sql_syntax::session::{CopyFormat, CopyOptions};
use sql_types::error::{Error, state};
use std::ops::Range;

pub(super) enum Field {
    Null,
    Text(String),
    Binary(Vec<u8>),
}

/// Collects data until a line is complete.
pub(super) struct Lines {
    data: Vec<u8>,
    /// Where the next line begins.
    at: usize,
    /// Where the line is that [`Lines::next`] has just read.
    last: Option<Range<usize>>,
    /// So many bytes of the next line were searched for its end …
    searched: usize,
    /// … and whether they end within quotes, and after an escape.
    within: (bool, bool),
    /// The byte that lines end with, as the first one has shown: LF, also behind CR, or CR alone.
    line_end: Option<u8>,
    /// The first line names the columns.
    skips_header: bool,
    /// HEADER MATCH: these are its names.
    header: Option<Vec<String>>,
    forced: Forced,
    /// The end was marked: what follows is ignored.
    ended: bool,
    /// There is no more data.
    is_over: bool,
}

/// Places of columns in which a quoted value can be NULL, too, and of those in which none is.
#[derive(Default)]
pub(super) struct Forced {
    pub(super) null: Vec<usize>,
    pub(super) not_null: Vec<usize>,
}

fn delimiter(options: &CopyOptions) -> char {
    let usual = if options.format == CopyFormat::Csv { ',' } else { '\t' };
    options.delimiter.unwrap_or(usual)
}

fn null(options: &CopyOptions) -> &str {
    let usual = if options.format == CopyFormat::Csv { "" } else { "\\N" };
    options.null.as_deref().unwrap_or(usual)
}

impl Lines {
    pub(super) fn new(options: &CopyOptions, forced: Forced) -> Self {
        Self {
            data: Vec::new(),
            at: 0,
            last: None,
            searched: 0,
            within: (false, false),
            line_end: None,
            skips_header: options.header,
            header: None,
            forced,
            ended: false,
            is_over: false,
        }
    }

    /// The header has to name these columns, in their order.
    pub(super) fn require_header(&mut self, names: Vec<String>) {
        (self.skips_header, self.header) = (false, Some(names));
    }

    pub(super) fn add(&mut self, data: &[u8]) {
        self.data.drain(..self.at);
        self.at = 0;
        if !self.ended {
            self.data.extend_from_slice(data);
        }
    }

    /// The place of the line that was just read. It is valid until more data is added.
    pub(super) fn take_last(&mut self) -> Option<Range<usize>> {
        self.last.take()
    }

    pub(super) fn text(&self, place: Range<usize>) -> Option<&str> {
        std::str::from_utf8(self.data.get(place)?).ok()
    }

    /// What is left is a line, too.
    pub(super) fn end(&mut self) {
        self.is_over = true;
    }

    /// Up to the end of the line; quoted values may hold several. A long line comes in many parts,
    /// so each byte is looked at once.
    fn line_length(&mut self, options: &CopyOptions) -> Result<Option<usize>, Error> {
        let rest = &self.data[self.at..];
        let is_csv = options.format == CopyFormat::Csv;
        let quote = u8::try_from(options.quote).unwrap_or(b'"');
        let escape = options.escape.and_then(|escape| u8::try_from(escape).ok()).unwrap_or(quote);
        let (mut is_quoted, mut is_escaped) = std::mem::take(&mut self.within);
        let mut length = std::mem::take(&mut self.searched);
        while let Some(&byte) = rest.get(length) {
            let escapes =
                if is_csv { is_quoted && byte == escape && escape != quote } else { byte == b'\\' };
            if !is_quoted && !is_escaped && matches!(byte, b'\n' | b'\r') {
                let is_end = match (byte, self.line_end, rest.get(length + 1)) {
                    (b'\n', Some(b'\r'), _) => return Err(stray_newline(is_csv)),
                    (b'\r', None, None) if !self.is_over => break,
                    (b'\r', None, next) => next != Some(&b'\n'),
                    (_, known, _) => known.is_none_or(|known| known == byte),
                };
                if is_end {
                    self.line_end = Some(byte);
                    return Ok(Some(length));
                }
            }
            is_quoted ^= is_csv && byte == quote && !is_escaped;
            is_escaped = escapes && !is_escaped;
            length += 1;
        }
        match self.is_over {
            true if is_quoted => Err(unterminated()),
            true => Ok((length > 0).then_some(length)),
            false => {
                (self.searched, self.within) = (length, (is_quoted, is_escaped));
                Ok(None)
            }
        }
    }

    /// The fields of the next line, if it is complete.
    pub(super) fn next(&mut self, options: &CopyOptions) -> Result<Option<Vec<Field>>, Error> {
        loop {
            let found = self.line_length(options)?;
            let rest = &self.data[self.at..];
            let Some(length) = found else {
                if rest.len() > sql_types::limits::VALUE_BYTES {
                    return Err(Error::new(
                        state::PROGRAM_LIMIT,
                        "a line of COPY data is too long",
                    ));
                }
                return Ok(None);
            };
            let line = rest[..length].strip_suffix(b"\r").unwrap_or(&rest[..length]);
            let line = std::str::from_utf8(line).map_err(|_| invalid_bytes(""))?;
            self.last = Some(self.at..self.at + line.len());
            let fields = match line {
                "\\." => {
                    self.ended = true;
                    self.at = self.data.len();
                    return Ok(None);
                }
                line if options.format == CopyFormat::Csv => read_csv(line, options, &self.forced)?,
                line => read_text(line, options)?,
            };
            if fields.iter().any(|field| matches!(field, Field::Text(text) if text.contains('\0')))
            {
                return Err(invalid_bytes(": 0x00"));
            }
            self.at = self.data.len().min(self.at + length + 1);
            if let Some(names) = self.header.take() {
                compare_header(&fields, &names)?;
            } else if !std::mem::take(&mut self.skips_header) {
                return Ok(Some(fields));
            }
            self.last = None;
        }
    }
}

fn compare_header(found: &[Field], names: &[String]) -> Result<(), Error> {
    let refuse = |message| Err(Error::new(state::BAD_COPY_FORMAT, message));
    if found.len() != names.len() {
        let (found, wanted) = (found.len(), names.len());
        return refuse(format!(
            "wrong number of fields in header line: got {found}, expected {wanted}"
        ));
    }
    for ((field, name), number) in found.iter().zip(names).zip(1..) {
        let found = if let Field::Text(text) = field { text } else { "" };
        if found != name {
            return refuse(format!(
                "column name mismatch in header line field {number}: got \"{found}\", expected \
                 \"{name}\""
            ));
        }
    }
    Ok(())
}

fn stray_newline(is_csv: bool) -> Error {
    let kind = if is_csv { "unquoted" } else { "literal" };
    Error::new(state::BAD_COPY_FORMAT, format!("{kind} newline found in data"))
        .hint("The first line ends with a carriage return, so all have to.")
}

fn unterminated() -> Error {
    Error::new(state::BAD_COPY_FORMAT, "unterminated CSV quoted field")
}

fn invalid_bytes(which: &str) -> Error {
    let message = format!("invalid byte sequence for encoding \"UTF8\"{which}");
    Error::new(state::INVALID_CHARACTER, message)
}

fn read_text(line: &str, options: &CopyOptions) -> Result<Vec<Field>, Error> {
    let null = null(options);
    let field = |field: &str| {
        if field == null {
            return Ok(Field::Null);
        }
        let text = if field.contains('\\') { unescaped(field)? } else { field.to_owned() };
        Ok(Field::Text(text))
    };
    let delimiter = delimiter(options);
    if !line.contains('\\') {
        return line.split(delimiter).map(field).collect();
    }
    // A backslash may stand before the delimiter.
    let (mut fields, mut start, mut escaped) = (Vec::new(), 0, false);
    for (at, letter) in line.char_indices() {
        if letter == delimiter && !escaped {
            fields.push(field(&line[start..at])?);
            start = at + letter.len_utf8();
        }
        escaped = letter == '\\' && !escaped;
    }
    fields.push(field(&line[start..])?);
    Ok(fields)
}

/// Escapes stand for bytes, several of which may be one letter.
fn unescaped(field: &str) -> Result<String, Error> {
    let mut result = Vec::with_capacity(field.len());
    let mut letters = field.chars().peekable();
    while let Some(letter) = letters.next() {
        if letter != '\\' {
            put(letter, &mut result);
            continue;
        }
        let (radix, most) = match letters.peek() {
            Some('x') => (16, 2),
            Some('0'..='7') => (8, 3),
            _ => {
                let letter = match letters.next() {
                    Some('n') => '\n',
                    Some('r') => '\r',
                    Some('t') => '\t',
                    Some('b') => '\u{8}',
                    Some('f') => '\u{c}',
                    Some('v') => '\u{b}',
                    other => other.unwrap_or('\\'),
                };
                put(letter, &mut result);
                continue;
            }
        };
        letters.next_if_eq(&'x');
        let digit = |letter: &char| letter.is_digit(radix);
        let digits: String = std::iter::from_fn(|| letters.next_if(digit)).take(most).collect();
        match u32::from_str_radix(&digits, radix) {
            Ok(code) => result.push((code & 0xff) as u8),
            Err(_) => result.push(b'x'),
        }
    }
    String::from_utf8(result).map_err(|_| invalid_bytes(""))
}

fn put(letter: char, bytes: &mut Vec<u8>) {
    bytes.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
}

fn read_csv(line: &str, options: &CopyOptions, forced: &Forced) -> Result<Vec<Field>, Error> {
    let (delimiter, quote) = (delimiter(options), options.quote);
    let escape = options.escape.unwrap_or(quote);
    let mut fields = Vec::new();
    let (mut text, mut quoted, mut inside) = (String::new(), false, false);
    let mut letters = line.chars().peekable();
    loop {
        match letters.next() {
            Some(letter)
                if inside
                    && letter == escape
                    && letters.peek().is_some_and(|next| *next == quote || *next == escape) =>
            {
                text.extend(letters.next());
            }
            Some(letter) if letter == quote => {
                inside = !inside;
                quoted = true;
            }
            Some(letter) if letter != delimiter || inside => text.push(letter),
            end => {
                let text = std::mem::take(&mut text);
                let place = fields.len();
                let can_be_null = match quoted {
                    true => forced.null.contains(&place),
                    false => !forced.not_null.contains(&place),
                };
                let is_null = can_be_null && text == null(options);
                fields.push(if is_null { Field::Null } else { Field::Text(text) });
                quoted = false;
                if end.is_none() {
                    break;
                }
            }
        }
    }
    if inside {
        return Err(unterminated());
    }
    Ok(fields)
}

/// The values in the columns at the places `quoted` get quotes anyway.
pub(super) fn write(
    options: &CopyOptions,
    quoted: &[usize],
    fields: impl Iterator<Item = Option<String>>,
) -> Bytes {
    let mut line = String::new();
    for (place, field) in fields.enumerate() {
        if place > 0 {
            line.push(delimiter(options));
        }
        match field {
            None => line.push_str(null(options)),
            Some(text) if options.format == CopyFormat::Csv => {
                let is_quoted = options.force_quote_all || quoted.contains(&place);
                write_csv(&text, options, is_quoted, &mut line);
            }
            Some(text) => write_text(&text, options, &mut line),
        }
    }
    line.push('\n');
    line.into()
}

fn write_text(text: &str, options: &CopyOptions, line: &mut String) {
    for letter in text.chars() {
        match letter {
            '\\' => line.push_str("\\\\"),
            '\n' => line.push_str("\\n"),
            '\r' => line.push_str("\\r"),
            '\t' => line.push_str("\\t"),
            '\u{8}' => line.push_str("\\b"),
            '\u{b}' => line.push_str("\\v"),
            '\u{c}' => line.push_str("\\f"),
            letter if letter == delimiter(options) => line.extend(['\\', letter]),
            letter => line.push(letter),
        }
    }
}

fn write_csv(text: &str, options: &CopyOptions, is_quoted: bool, line: &mut String) {
    let quote = options.quote;
    let special = |letter: char| {
        letter == quote || letter == delimiter(options) || letter == '\n' || letter == '\r'
    };
    if !is_quoted && text != null(options) && text != "\\." && !text.contains(special) {
        line.push_str(text);
        return;
    }
    let escape = options.escape.unwrap_or(quote);
    line.push(quote);
    for letter in text.chars() {
        if letter == quote || letter == escape {
            line.push(escape);
        }
        line.push(letter);
    }
    line.push(quote);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first field of each line, if the data comes in parts of this length.
    fn read(format: CopyFormat, data: &str, part: usize) -> Result<Vec<String>, Error> {
        let options = CopyOptions { format, header: true, ..CopyOptions::default() };
        let (mut lines, mut found) = (Lines::new(&options, Forced::default()), Vec::new());
        for part in data.as_bytes().chunks(part).map(Some).chain([None]) {
            match part {
                Some(part) => lines.add(part),
                None => lines.end(),
            }
            while let Some(fields) = lines.next(&options)? {
                let Field::Text(text) = &fields[0] else { panic!("a text") };
                found.push(text.clone());
            }
        }
        Ok(found)
    }

    #[test]
    fn lines_end_as_the_first_one_does() {
        for part in [1, 2, 5, 100] {
            for end in ["\n", "\r\n", "\r"] {
                for last in [end, ""] {
                    let csv = format!("name{end}\"a\r\nb\"{end}c{last}");
                    assert_eq!(read(CopyFormat::Csv, &csv, part).unwrap(), ["a\r\nb", "c"]);
                    let text = format!("name{end}a\\\nb\\\\{end}c{last}");
                    assert_eq!(read(CopyFormat::Text, &text, part).unwrap(), ["a\nb\\", "c"]);
                }
            }
            let mixed = read(CopyFormat::Csv, "name\ra\nb\r", part).unwrap_err();
            assert_eq!(mixed.message, "unquoted newline found in data");
            let open = read(CopyFormat::Csv, "name\r\"a\r", part).unwrap_err();
            assert_eq!(open.message, "unterminated CSV quoted field");
        }
    }
}
