//! Backtracking: the engine for patterns that look around or refer back.
//!
//! It gives up after many steps, but each step may read the whole text. The library cannot be told
//! to stop. It does ask its input for the bytes at each step, so the input charges for that, and
//! unwinds out of the library if the statement has to end.

use std::cell::RefCell;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use fancy_regex::Input;

use super::translation::Translation;
use super::{Length, refused, too_complex};
use crate::error::Error;
use crate::limits;
use crate::work::{Meter, Result, Stop};

/// Bytes that steps may have read for one unit of work.
const BYTES_PER_UNIT: usize = 4096;
/// One step may also track so many groups over a part of the pattern, and cannot be interrupted
/// then. This bounds the product of all three lengths.
const TRACKED_STEPS_MAX: usize = 1 << 30;
/// A text counts as this long at least, which bounds the memory for the groups.
const TRACKED_BYTES_MIN: usize = 1 << 10;
/// A nested quantifier has too many ways to try them all. The first match then stands.
const LONGEST_STEPS: usize = 10_000;
/// Fewer groups cost little.
const UNTRACKED_GROUPS: usize = 10;

pub(super) struct Backtracking {
    regex: Box<fancy_regex::Regex>,
    /// Tries all ways to match at one place, if the first one may not be the longest.
    longest: Option<Box<fancy_regex::Regex>>,
    /// Groups times parts of the pattern.
    tracked: usize,
}

struct MeteredText<'a, 'm> {
    text: &'a str,
    /// With the bytes that were not charged for yet.
    meter: RefCell<(Meter<'m>, usize)>,
}

impl Backtracking {
    pub(super) fn new(translation: &Translation) -> Result<Self, Error> {
        let build = |is_longest| {
            let built = fancy_regex::RegexBuilder::new(&translation.pattern)
                .delegate_size_limit(limits::REGEX_BYTES)
                .backtrack_limit(if is_longest { LONGEST_STEPS } else { limits::REGEX_STEPS })
                .leftmost_longest(is_longest)
                .build();
            built.map(Box::new).map_err(|error| refused(&error.to_string()))
        };
        let regex = build(false)?;
        let longest = (translation.length == Some(Length::Longest)).then(|| build(true));
        let longest = longest.transpose()?;
        let groups = regex.captures_len().saturating_sub(UNTRACKED_GROUPS);
        Ok(Self { regex, longest, tracked: groups * translation.pieces.len().max(groups) })
    }

    /// With the whole match.
    pub(super) fn groups(&self) -> usize {
        self.regex.captures_len()
    }

    pub(super) fn is_match(&self, text: &str, meter: Meter<'_>) -> Result<bool> {
        self.search(text, meter, |text| self.regex.is_match(text).ok())
    }

    pub(super) fn find_at(
        &self,
        text: &str,
        start: usize,
        meter: Meter<'_>,
    ) -> Result<Option<Vec<Option<Range<usize>>>>> {
        self.search(text, meter, |text| {
            let first = self.regex.captures_from_pos(text, start).ok()?;
            let from = first.as_ref().and_then(|first| first.get(0)).map(|whole| whole.start);
            let longest = self.longest.as_ref().zip(from);
            let found =
                longest.and_then(|(it, from)| it.captures_from_pos(text, from).ok()?).or(first);
            Some(found.map(|found| (0..self.groups()).map(|number| found.get(number)).collect()))
        })
    }

    /// `run` returns `None` if the library has given up.
    fn search<T>(
        &self,
        text: &str,
        meter: Meter<'_>,
        run: impl FnOnce(&MeteredText<'_, '_>) -> Option<T>,
    ) -> Result<T> {
        if self.tracked.saturating_mul(text.len().max(TRACKED_BYTES_MIN)) > TRACKED_STEPS_MAX {
            return Err(too_complex().into());
        }
        let text = MeteredText { text, meter: RefCell::new((meter, 0)) };
        match catch_unwind(AssertUnwindSafe(|| run(&text))) {
            Ok(result) => result.ok_or_else(|| too_complex().into()),
            Err(cause) => Err(*cause.downcast::<Stop>().unwrap_or_else(|bug| resume_unwind(bug))),
        }
    }
}

impl Input for MeteredText<'_, '_> {
    type Match<'t>
        = Range<usize>
    where
        Self: 't;

    fn as_bytes(&self) -> &[u8] {
        let (meter, unpaid) = &mut *self.meter.borrow_mut();
        *unpaid += self.text.len();
        if *unpaid >= BYTES_PER_UNIT
            && let Err(stop) = meter(std::mem::take(unpaid) / BYTES_PER_UNIT)
        {
            // Unlike a panic, this runs no hook.
            resume_unwind(Box::new(stop));
        }
        self.text.as_bytes()
    }

    fn len(&self) -> usize {
        self.text.len()
    }

    fn is_char_boundary(&self, at: usize) -> bool {
        self.text.is_char_boundary(at)
    }

    fn is_ascii(&self) -> bool {
        self.text.is_ascii()
    }

    fn prev_codepoint_ix(&self, at: usize) -> usize {
        Input::prev_codepoint_ix(self.text, at)
    }

    fn make_match(&self, start: usize, end: usize) -> Range<usize> {
        start..end
    }

    fn advance_position(&self, at: usize) -> usize {
        Input::advance_position(self.text, at)
    }
}
