//! Words as clients write them in a tsvector or tsquery: plain, or between quotes.

use super::vector::{Position, read_weight};
use crate::error::{Error, state};
use crate::whitespace::is_locale_space;

/// What ends a word of a query, besides blanks.
const OPERATORS: [char; 5] = ['!', '&', '|', '(', ')'];

#[derive(Debug)]
pub(super) struct Word {
    pub(super) text: String,
    pub(super) positions: Vec<Position>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Within {
    Vector,
    Query,
    /// Quotes and backslashes mean nothing.
    WebQuery,
}

#[derive(Debug)]
pub(super) struct WordReader<'a> {
    whole: &'a str,
    pub(super) rest: &'a str,
    within: Within,
}

pub(super) fn is_operator(letter: char) -> bool {
    OPERATORS.contains(&letter)
}

impl<'a> WordReader<'a> {
    pub(super) fn of_vector(text: &'a str) -> Self {
        Self { whole: text, rest: text, within: Within::Vector }
    }

    pub(super) fn of_query(text: &'a str, is_web: bool) -> Self {
        let within = if is_web { Within::WebQuery } else { Within::Query };
        Self { whole: text, rest: text, within }
    }

    pub(super) fn refused(&self) -> Error {
        let kind = if self.within == Within::Vector { "tsvector" } else { "tsquery" };
        let message = format!("syntax error in {kind}: \"{}\"", self.whole);
        Error::new(state::SYNTAX_ERROR, message)
    }

    fn take(&mut self) -> Option<char> {
        let letter = self.rest.chars().next()?;
        self.rest = &self.rest[letter.len_utf8()..];
        Some(letter)
    }

    fn escaped(&mut self) -> Result<char, Error> {
        let message = format!("there is no escaped character: \"{}\"", self.whole);
        self.take().ok_or_else(|| Error::new(state::SYNTAX_ERROR, message))
    }

    /// The next word; `None` if there are only blanks left.
    pub(super) fn next(&mut self) -> Result<Option<Word>, Error> {
        self.rest = self.rest.trim_start_matches(is_locale_space);
        let is_plain = self.within == Within::WebQuery;
        let Some(first) = self.rest.chars().next() else { return Ok(None) };
        let text = match first {
            '\'' if !is_plain => {
                self.take();
                self.quoted()?
            }
            '"' if is_plain => return Err(self.refused()),
            first if self.within != Within::Vector && is_operator(first) => {
                return Err(self.refused());
            }
            _ => self.plain()?,
        };
        if text.is_empty() {
            return Err(self.refused());
        }
        let has_positions = self.within == Within::Vector && self.rest.starts_with(':');
        let positions = if has_positions { self.positions()? } else { Vec::new() };
        Ok(Some(Word { text, positions }))
    }

    fn quoted(&mut self) -> Result<String, Error> {
        let mut text = String::new();
        loop {
            match self.take().ok_or_else(|| self.refused())? {
                '\\' => text.push(self.escaped()?),
                '\'' if self.rest.starts_with('\'') => text.extend(self.take()),
                '\'' => return Ok(text),
                letter => text.push(letter),
            }
        }
    }

    fn plain(&mut self) -> Result<String, Error> {
        let mut text = String::new();
        while let Some(letter) = self.rest.chars().next() {
            let ends = is_locale_space(letter)
                || (letter == ':' && !text.is_empty())
                || (self.within != Within::Vector && is_operator(letter))
                || (self.within == Within::WebQuery && letter == '"');
            if ends {
                break;
            }
            self.take();
            match letter {
                '\\' if self.within != Within::WebQuery => text.push(self.escaped()?),
                letter => text.push(letter),
            }
        }
        Ok(text)
    }

    /// `:3A,5`
    fn positions(&mut self) -> Result<Vec<Position>, Error> {
        let mut positions = Vec::new();
        while self.rest.starts_with([':', ',']) {
            self.take();
            let digits = self.rest.bytes().take_while(u8::is_ascii_digit).count();
            if digits == 0 {
                return Err(self.refused());
            }
            let place = self.rest[..digits].parse::<usize>().unwrap_or(usize::MAX);
            if place == 0 {
                let message = format!("wrong position info in tsvector: \"{}\"", self.whole);
                return Err(Error::new(state::SYNTAX_ERROR, message));
            }
            self.rest = &self.rest[digits..];
            let mut weight = 0;
            while let Some(letter) = self.rest.chars().next()
                && letter != ','
                && !letter.is_whitespace()
            {
                let found = if letter == '*' { Some(3) } else { read_weight(letter) };
                match found {
                    Some(found) if weight == 0 => weight = found,
                    None if letter.is_ascii_digit() => {}
                    _ => return Err(self.refused()),
                }
                self.take();
            }
            positions.push(Position::new(place, weight));
        }
        if self.rest.is_empty() || self.rest.starts_with(char::is_whitespace) {
            return Ok(positions);
        }
        Err(self.refused())
    }
}
