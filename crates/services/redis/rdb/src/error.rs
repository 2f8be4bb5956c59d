//! Why reading has ended, and where.

use std::{fmt, io};

use crate::item::Text;
use crate::limits::SHOWN_BYTES_MAX;

pub(crate) type Result<T> = std::result::Result<T, Problem>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// The input ends too early.
    Truncated,
    /// The bytes break this rule of the format.
    Damaged(&'static str),
    /// The input may be sound, but the end of this part cannot be found.
    Unsupported(String),
    /// The system cannot read the input.
    Unreadable(String),
    /// The receiver of the items has asked to stop.
    Stopped,
}

/// A problem of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    pub problem: Problem,
    /// Bytes that were read when the problem showed. Damage can lie before that.
    pub offset: u64,
    /// The last key whose name was read.
    pub key: Option<Text>,
    /// Whether the problem lies in the value of that key, not behind it.
    pub is_in_value: bool,
}

impl From<io::Error> for Problem {
    fn from(error: io::Error) -> Problem {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Problem::Truncated,
            _ => Problem::Unreadable(error.to_string()),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Truncated => f.write_str("the file is truncated"),
            Problem::Damaged(rule) => write!(f, "the file is corrupt: {rule}"),
            Problem::Unsupported(why) | Problem::Unreadable(why) => f.write_str(why),
            Problem::Stopped => f.write_str("reading was stopped"),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Error { problem, offset, key, is_in_value } = self;
        match key.as_deref().map(shown) {
            Some(key) if *is_in_value => write!(f, "key {key}, offset {offset}: {problem}"),
            Some(key) => write!(f, "after key {key}, offset {offset}: {problem}"),
            None => write!(f, "before the first key, offset {offset}: {problem}"),
        }
    }
}

impl std::error::Error for Error {}

/// A name in quotes, with escapes for what a terminal must not get.
#[must_use]
pub fn shown(name: &[u8]) -> String {
    let beginning = &name[..name.len().min(SHOWN_BYTES_MAX)];
    let more = if beginning.len() < name.len() { "…" } else { "" };
    match str::from_utf8(beginning) {
        Ok(text) => format!("{text:?}{more}"),
        Err(_) => format!("\"{}\"{more}", beginning.escape_ascii()),
    }
}

/// Fails unless the rule holds.
pub(crate) fn ensure(holds: bool, rule: &'static str) -> Result<()> {
    if holds { Ok(()) } else { Err(Problem::Damaged(rule)) }
}
