//! `ltree`: paths of labels, such as `Top.Science.Astronomy`, and two kinds of queries for them.
//!
//! A path is kept as its text. The dot sorts before all characters of labels, so texts sort as
//! paths do, and the descendants of a path follow it without a gap. A query is kept as the bytes
//! of its canonical text.

pub mod functions;
mod path_query;
mod word_query;

use std::borrow::Cow;
use std::fmt;

use crate::error::{Error, state};
use crate::limits::{LTREE_LABEL_CHARACTERS, LTREE_LABELS};
use crate::value::data_type::oid;
use crate::value::datum::Datum;
use path_query::PathQuery;
use word_query::WordQuery;

pub(crate) fn read_text(text: &str, kind: u32) -> Result<Datum, Error> {
    let canonical = match kind {
        oid::LQUERY => PathQuery::parse(text)?.to_string(),
        oid::LTXTQUERY => WordQuery::parse(text)?.to_string(),
        _ => return read_path(text),
    };
    Ok(Datum::Bytes(canonical.as_bytes().into()))
}

fn read_path(text: &str) -> Result<Datum, Error> {
    check_count("ltree labels", labels(text).count())?;
    let mut scanner = Scanner::new("ltree", text);
    while !text.is_empty() {
        scanner.label()?;
        if !scanner.take('.') {
            break;
        }
    }
    scanner.end()?;
    Ok(Datum::text(text))
}

fn labels(path: &str) -> impl Iterator<Item = &str> {
    path.split_terminator('.')
}

fn check_count(what: &str, count: usize) -> Result<(), Error> {
    if count <= LTREE_LABELS {
        return Ok(());
    }
    let message =
        format!("number of {what} ({count}) exceeds the maximum allowed ({LTREE_LABELS})");
    Err(Error::new(state::PROGRAM_LIMIT, message))
}

struct Scanner<'a> {
    type_name: &'static str,
    whole: &'a str,
    rest: &'a str,
    patterns: usize,
}

impl<'a> Scanner<'a> {
    fn new(type_name: &'static str, text: &'a str) -> Self {
        Self { type_name, whole: text, rest: text, patterns: 0 }
    }

    fn take(&mut self, sign: char) -> bool {
        self.rest.strip_prefix(sign).map(|rest| self.rest = rest).is_some()
    }

    fn take_while(&mut self, fits: impl Fn(char) -> bool) -> &'a str {
        let end = self.rest.find(|letter| !fits(letter)).unwrap_or(self.rest.len());
        let (taken, rest) = self.rest.split_at(end);
        self.rest = rest;
        taken
    }

    fn label(&mut self) -> Result<&'a str, Error> {
        let label = self.take_while(|letter| letter.is_alphanumeric() || letter == '_');
        match label.chars().count() {
            0 => Err(self.unexpected()),
            1..=LTREE_LABEL_CHARACTERS => Ok(label),
            length => {
                Err(Error::new(state::NAME_TOO_LONG, "label string is too long").detail(format!(
                    "Label length is {length}, must be at most {LTREE_LABEL_CHARACTERS}, at \
                     character {}.",
                    self.position()
                )))
            }
        }
    }

    fn pattern(&mut self) -> Result<LabelPattern<'a>, Error> {
        self.patterns += 1;
        check_count("labels in a query", self.patterns)?;
        let text = self.label()?;
        let flags = self.take_while(|sign| "%@*".contains(sign));
        let [by_words, ignores_case, is_prefix] = ['%', '@', '*'].map(|flag| flags.contains(flag));
        Ok(LabelPattern { text, by_words, ignores_case, is_prefix })
    }

    fn end(&self) -> Result<(), Error> {
        if self.rest.is_empty() { Ok(()) } else { Err(self.unexpected()) }
    }

    fn position(&self) -> usize {
        self.whole[..self.whole.len() - self.rest.len()].chars().count() + 1
    }

    fn unexpected(&self) -> Error {
        let message = format!("{} syntax error", self.type_name);
        if self.rest.is_empty() {
            return Error::new(state::SYNTAX_ERROR, message).detail("Unexpected end of input.");
        }
        Error::new(state::SYNTAX_ERROR, format!("{message} at character {}", self.position()))
    }
}

/// A label in a query, with its flags.
struct LabelPattern<'a> {
    text: &'a str,
    /// Each of its words, which underscores separate, must be a word of the label.
    by_words: bool,
    ignores_case: bool,
    is_prefix: bool,
}

impl LabelPattern<'_> {
    fn matches(&self, label: &str) -> bool {
        let [wanted, label] = [self.text, label].map(|text| match self.ignores_case {
            true => Cow::Owned(text.to_lowercase()),
            false => Cow::Borrowed(text),
        });
        let fits = |wanted: &str, found: &str| match self.is_prefix {
            true => found.starts_with(wanted),
            false => found == wanted,
        };
        if !self.by_words {
            return fits(&wanted, &label);
        }
        wanted.split('_').all(|word| word.is_empty() || label.split('_').any(|it| fits(word, it)))
    }
}

impl fmt::Display for LabelPattern<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.text)?;
        let flags = [(self.by_words, "%"), (self.ignores_case, "@"), (self.is_prefix, "*")];
        flags.iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, flag)| out.write_str(flag))
    }
}
