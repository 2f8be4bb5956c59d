//! Reads the arguments of a command, one after the other.

use crate::failure::{Failure, NO_FLOAT, NO_INTEGER, Result, SYNTAX, refuse};
use crate::limits::NAME_BYTES_MAX;
use crate::numbers;
use bytes::Bytes;

pub(crate) struct Arguments<'a> {
    rest: &'a [Bytes],
}

impl<'a> Arguments<'a> {
    /// All but the command's name.
    pub(crate) fn of(call: &'a [Bytes]) -> Arguments<'a> {
        Arguments { rest: &call[1..] }
    }

    /// Arguments without a name before them.
    pub(crate) fn all(rest: &'a [Bytes]) -> Arguments<'a> {
        Arguments { rest }
    }

    pub(crate) fn next(&mut self) -> Result<&'a Bytes> {
        let Some((first, rest)) = self.rest.split_first() else { return refuse(SYNTAX) };
        self.rest = rest;
        Ok(first)
    }

    /// A key, or the name of a field or member.
    pub(crate) fn name(&mut self) -> Result<&'a Bytes> {
        let name = self.next()?;
        check_name(name)?;
        Ok(name)
    }

    pub(crate) fn integer(&mut self) -> Result<i64> {
        integer(self.next()?)
    }

    /// Takes the next argument if it is this word, in any case.
    pub(crate) fn takes(&mut self, word: &str) -> bool {
        let is_next = self.rest.first().is_some_and(|next| is_word(next, word));
        if is_next {
            self.rest = &self.rest[1..];
        }
        is_next
    }

    /// The next word in capitals, for options.
    pub(crate) fn option(&mut self) -> Option<String> {
        let (first, rest) = self.rest.split_first()?;
        self.rest = rest;
        Some(String::from_utf8_lossy(first).to_ascii_uppercase())
    }

    pub(crate) fn rest(&self) -> &'a [Bytes] {
        self.rest
    }

    /// Takes this many arguments.
    pub(crate) fn several(&mut self, count: usize) -> Result<&'a [Bytes]> {
        if count > self.rest.len() {
            return refuse(SYNTAX);
        }
        let (taken, rest) = self.rest.split_at(count);
        self.rest = rest;
        Ok(taken)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Nothing more may follow.
    pub(crate) fn end(&self) -> Result<()> {
        if self.rest.is_empty() { Ok(()) } else { refuse(SYNTAX) }
    }
}

pub(crate) fn is_word(argument: &[u8], word: &str) -> bool {
    argument.eq_ignore_ascii_case(word.as_bytes())
}

pub(crate) fn integer(text: &[u8]) -> Result<i64> {
    numbers::integer(text).ok_or_else(|| Failure::Refused(NO_INTEGER.to_owned()))
}

/// A number of things.
pub(crate) fn positive(text: &[u8]) -> Result<u64> {
    let number = numbers::integer(text).and_then(|number| u64::try_from(number).ok());
    number.ok_or_else(|| Failure::Refused("ERR value is out of range, must be positive".to_owned()))
}

pub(crate) fn float(text: &[u8]) -> Result<f64> {
    numbers::float(text).ok_or_else(|| Failure::Refused(NO_FLOAT.to_owned()))
}

pub(crate) fn check_name(name: &[u8]) -> Result<()> {
    if name.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    refuse(format!(
        "ERR keys, fields and members have at most {NAME_BYTES_MAX} bytes, and one has {}",
        name.len()
    ))
}

/// A part of a sequence, from start to end, where negative places count from the end. `None` if it
/// is empty.
pub(crate) fn slice(start: i64, end: i64, length: u64) -> Option<(u64, u64)> {
    let length = i64::try_from(length).expect("sequences are shorter");
    let place = |place: i64| if place < 0 { place.saturating_add(length) } else { place };
    let (start, end) = (place(start).max(0), place(end).min(length - 1));
    (start <= end).then(|| (start.unsigned_abs(), end.unsigned_abs()))
}

/// The options by which a write depends on what was there.
pub(crate) const CONDITIONS: &[&str] = &["NX", "XX", "GT", "LT"];

/// The first argument from the place `from` on that is one of these words.
pub(crate) fn find_word<'a>(call: &'a [Bytes], from: usize, words: &[&str]) -> Option<&'a Bytes> {
    call.iter().skip(from).find(|argument| words.iter().any(|word| is_word(argument, word)))
}

pub(crate) fn has_word(call: &[Bytes], from: usize, words: &[&str]) -> bool {
    find_word(call, from, words).is_some()
}

/// Whether the first argument behind the command's name is one of these words.
pub(crate) fn is_subcommand(call: &[Bytes], words: &[&str]) -> bool {
    call.get(..2).is_some_and(|call| has_word(call, 1, words))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_count_from_both_ends() {
        assert_eq!(slice(0, -1, 5), Some((0, 4)));
        assert_eq!(slice(-3, 99, 5), Some((2, 4)));
        assert_eq!(slice(-99, 0, 5), Some((0, 0)));
        assert_eq!((slice(3, 1, 5), slice(0, -1, 0), slice(5, 9, 5)), (None, None, None));
        assert_eq!(slice(i64::MIN, i64::MIN, 5), None);
    }
}
