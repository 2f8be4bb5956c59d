//! tsvector: the lexemes of a text, sorted, each with its positions and their weights.
//!
//! Kept as bytes: the size that the value has in PostgreSQL, because that comes first in its order,
//! and then its binary form.

use std::collections::BTreeMap;

use super::words::{Word, WordReader};
use crate::error::{Error, state};
use crate::value::datum::Datum;

/// Bytes of a lexeme, of all with their positions, and positions of one, as in PostgreSQL.
pub(crate) const LEXEME_BYTES: usize = 2046;
const VECTOR_BYTES: usize = (1 << 20) - 1;
pub(super) const POSITIONS: usize = 256;
/// All further words have this position.
pub(super) const LAST_POSITION: u16 = (1 << 14) - 1;

/// Two bits for the weight, D to A, and the number of the word in the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position(pub(super) u16);

impl Position {
    pub fn new(place: usize, weight: u8) -> Self {
        let place = u16::try_from(place).unwrap_or(LAST_POSITION).min(LAST_POSITION);
        Self(u16::from(weight) << 14 | place)
    }

    pub fn place(self) -> u16 {
        self.0 & LAST_POSITION
    }

    /// 0 for D, 3 for A.
    pub fn weight(self) -> u8 {
        (self.0 >> 14) as u8
    }
}

/// 0 for D, 3 for A.
pub fn read_weight(letter: char) -> Option<u8> {
    "dcba".find(letter.to_ascii_lowercase()).and_then(|weight| u8::try_from(weight).ok())
}

pub fn weight_letter(weight: u8) -> char {
    char::from(b'D' - weight.min(3))
}

/// A lexeme of a stored vector.
#[derive(Clone, Copy, Debug)]
pub struct Lexeme<'a> {
    pub text: &'a str,
    /// Two bytes each.
    positions: &'a [u8],
}

impl<'a> Lexeme<'a> {
    pub fn positions(self) -> impl ExactSizeIterator<Item = Position> + 'a {
        let pairs = self.positions.as_chunks::<2>().0.iter();
        pairs.map(|pair| Position(u16::from_be_bytes([pair[0], pair[1]])))
    }

    pub fn has_positions(self) -> bool {
        !self.positions.is_empty()
    }
}

/// The lexemes of a vector, sorted.
pub fn lexemes(value: &Datum) -> Vec<Lexeme<'_>> {
    match value {
        Datum::Bytes(bytes) => bytes.get(4..).and_then(read).unwrap_or_default(),
        _ => Vec::new(),
    }
}

/// Reads the binary form; `None` if it is damaged.
fn read(bytes: &[u8]) -> Option<Vec<Lexeme<'_>>> {
    let (count, mut rest) = bytes.split_first_chunk::<4>()?;
    let count = usize::try_from(u32::from_be_bytes(*count)).ok()?;
    // Each takes three bytes at least.
    let mut all = Vec::with_capacity(count.min(rest.len() / 3));
    for _ in 0..count {
        let end = rest.iter().position(|&byte| byte == 0)?;
        let text = std::str::from_utf8(&rest[..end]).ok()?;
        let (positions, after) = rest[end + 1..].split_first_chunk::<2>()?;
        let length = 2 * usize::from(u16::from_be_bytes(*positions));
        let (positions, after) = after.split_at_checked(length)?;
        all.push(Lexeme { text, positions });
        rest = after;
    }
    rest.is_empty().then_some(all)
}

/// Collects lexemes in any order.
#[derive(Debug, Default)]
pub struct Builder {
    lexemes: BTreeMap<String, Vec<Position>>,
}

impl Builder {
    pub fn add(&mut self, text: &str, positions: impl IntoIterator<Item = Position>) {
        match self.lexemes.get_mut(text) {
            Some(known) => known.extend(positions),
            None => {
                self.lexemes.insert(text.to_owned(), positions.into_iter().collect());
            }
        }
    }

    pub(crate) fn positions_of(&self, text: &str) -> usize {
        self.lexemes.get(text).map_or(0, Vec::len)
    }

    pub fn finish(mut self) -> Result<Datum, Error> {
        let mut text_bytes = 0;
        for (text, positions) in &mut self.lexemes {
            settle(positions);
            text_bytes += text.len();
            if !positions.is_empty() {
                text_bytes += text_bytes % 2 + 2 + 2 * positions.len();
            }
        }
        if text_bytes > VECTOR_BYTES {
            let message = format!(
                "string is too long for tsvector ({text_bytes} bytes, max {VECTOR_BYTES} bytes)"
            );
            return Err(Error::new(state::PROGRAM_LIMIT, message));
        }
        let mut out = Vec::with_capacity(8 + text_bytes + 3 * self.lexemes.len());
        let size = 8 + 4 * self.lexemes.len() + text_bytes;
        out.extend_from_slice(&u32::try_from(size).unwrap_or(u32::MAX).to_be_bytes());
        let count = u32::try_from(self.lexemes.len()).unwrap_or(u32::MAX);
        out.extend_from_slice(&count.to_be_bytes());
        for (text, positions) in &self.lexemes {
            out.extend_from_slice(text.as_bytes());
            out.push(0);
            out.extend_from_slice(&(positions.len() as u16).to_be_bytes());
            positions.iter().for_each(|one| out.extend_from_slice(&one.0.to_be_bytes()));
        }
        Ok(Datum::Bytes(out.into()))
    }
}

/// Sorts positions. Of equal ones, that with the greatest weight stays.
fn settle(positions: &mut Vec<Position>) {
    positions.sort_by_key(|one| (one.place(), std::cmp::Reverse(one.weight())));
    positions.dedup_by_key(|one| one.place());
    positions.truncate(POSITIONS);
}

/// `'cat':3A,5 'fat'`
pub fn read_text(text: &str) -> Result<Datum, Error> {
    let mut builder = Builder::default();
    let mut reader = WordReader::of_vector(text);
    while let Some(Word { text, positions }) = reader.next()? {
        if text.len() > LEXEME_BYTES {
            let bytes = text.len();
            let message = format!("word is too long ({bytes} bytes, max {LEXEME_BYTES} bytes)");
            return Err(Error::new(state::PROGRAM_LIMIT, message));
        }
        builder.add(&text, positions);
    }
    builder.finish()
}

/// A lexeme between quotes, which are doubled within it.
pub(super) fn write_quoted(text: &str, out: &mut String) {
    out.push('\'');
    for letter in text.chars() {
        if matches!(letter, '\'' | '\\') {
            out.push(letter);
        }
        out.push(letter);
    }
    out.push('\'');
}

pub fn to_text(value: &Datum) -> String {
    let mut out = String::new();
    for lexeme in lexemes(value) {
        if !out.is_empty() {
            out.push(' ');
        }
        write_quoted(lexeme.text, &mut out);
        for (number, position) in lexeme.positions().enumerate() {
            out.push(if number == 0 { ':' } else { ',' });
            out.push_str(&position.place().to_string());
            if position.weight() > 0 {
                out.push(weight_letter(position.weight()));
            }
        }
    }
    out
}

pub(crate) fn write_binary(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(bytes.get(4..).unwrap_or_default());
}

pub fn read_binary(bytes: &[u8]) -> Result<Datum, Error> {
    let invalid = || Error::new(state::INVALID_BINARY, "invalid tsvector");
    let mut builder = Builder::default();
    for lexeme in read(bytes).ok_or_else(invalid)? {
        let has_place = lexeme.positions().all(|position| position.place() > 0);
        if lexeme.text.len() > LEXEME_BYTES || lexeme.text.is_empty() || !has_place {
            return Err(invalid());
        }
        builder.add(lexeme.text, lexeme.positions());
    }
    builder.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_keep_lexemes_and_positions() {
        let text = r"'a b':1 'cat':3A,5 'it''s' 'x\\y':16383C";
        let value = read_text(text).unwrap();
        assert_eq!(to_text(&value), text);
        let Datum::Bytes(bytes) = &value else { panic!("a vector is bytes") };
        let mut binary = Vec::new();
        write_binary(bytes, &mut binary);
        assert_eq!(read_binary(&binary).unwrap(), value);
        assert!(read_binary(&binary[..binary.len() - 1]).is_err());
        assert!(read_binary(&[0, 0, 0, 200, 0]).is_err());
    }

    #[test]
    fn words_come_sorted_and_once() {
        let shown = |text| to_text(&read_text(text).unwrap());
        assert_eq!(shown("b:2 a b:2B,1"), "'a' 'b':1,2B");
        assert_eq!(shown("a:20000"), "'a':16383");
        assert_eq!(shown("  "), "");
        assert!(read_text("a:0").is_err() && read_text("'a").is_err() && read_text("a:b").is_err());
    }
}
