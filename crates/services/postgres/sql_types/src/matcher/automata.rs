//! Automata: the engines for a pattern that needs no backtracking, and which of them runs.
//!
//! A search may take as many steps as the text has bytes times the pattern has positions. While
//! that is little, the library searches. Otherwise a lazy DFA finds the bounds of the match, and a
//! Pike VM its groups. Both go byte by byte here, and so notice a timeout.

use std::cell::{OnceCell, RefCell};
use std::ops::Range;

use regex_automata::hybrid::{self, LazyStateID, dfa};
use regex_automata::nfa::thompson::{self, NFA, State};
use regex_automata::{Anchored, Input};

use super::pike_vm::{self, SLOTS_PER_STEP, Wanted};
use super::{Length, refused};
use crate::error::Error;
use crate::limits::REGEX_BYTES;
use crate::work::{Meter, Result};

/// Steps that the library may need for one search. It usually needs far fewer.
const LIBRARY_STEPS_MAX: usize = 4 << 20;
/// Positions of groups for which the library may allocate: a row of them for each state.
const LIBRARY_SLOTS_MAX: usize = 1 << 20;
/// Possible steps that count as one unit of work.
const STEPS_PER_UNIT: usize = 4096;
/// The DFA charges after so many bytes.
const CHARGED_BYTES: usize = 256;
/// The library needs no NFA for a long literal, so one may exceed its limit by this factor.
const LITERAL_TIMES: usize = 8;

type Groups = Vec<Option<Range<usize>>>;

pub(super) struct Automata {
    library: regex::Regex,
    nfa: NFA,
    /// `None` if the first match that the library finds is the right one.
    length: Option<Length>,
    /// Steps that one byte of a text takes at most.
    weight: usize,
    /// The longest text that the library searches; `None` for none.
    library_bytes: Option<usize>,
    /// Built for the first long text. `None` if that fails.
    dfas: OnceCell<Option<(hybrid::regex::Regex, RefCell<hybrid::regex::Cache>)>>,
}

/// What a DFA has found out.
enum Scan<T> {
    Match(T),
    NoMatch,
    /// It cannot tell, as for a word's boundary at a letter that is not ASCII.
    Unknown,
}

impl Automata {
    pub(super) fn new(pattern: &str, length: Option<Length>) -> Result<Self, Error> {
        let library = regex::RegexBuilder::new(pattern).size_limit(REGEX_BYTES).build();
        let library = library.map_err(|error| refused(&error.to_string()))?;
        let most = REGEX_BYTES * if length.is_some() { 1 } else { LITERAL_TIMES };
        let nfa = NFA::compiler()
            .configure(thompson::Config::new().nfa_size_limit(Some(most)))
            .build(pattern)
            .map_err(|error| refused(&error.to_string()))?;
        let slots = nfa.group_info().slot_len();
        let positions = nfa.states().iter().filter(|state| !is_within_letter(state)).count();
        let weight = positions * (1 + slots / SLOTS_PER_STEP);
        let fits = nfa.states().len() * slots <= LIBRARY_SLOTS_MAX;
        let library_bytes = fits.then_some(LIBRARY_STEPS_MAX / weight);
        Ok(Self { library, nfa, length, weight, library_bytes, dfas: OnceCell::new() })
    }

    /// With the whole match.
    pub(super) fn groups(&self) -> usize {
        self.library.captures_len()
    }

    pub(super) fn is_match(&self, text: &str, meter: Meter<'_>) -> Result<bool> {
        if self.leaves_to_library(text.len(), meter)? {
            return Ok(self.library.is_match(text));
        }
        Ok(match self.end_of_match(&Input::new(text).earliest(true), meter)? {
            Scan::Match(end) if text.is_char_boundary(end) => true,
            Scan::NoMatch => false,
            _ => pike_vm::search(&self.nfa, text, 0, Wanted::Leftmost, meter)?.is_some(),
        })
    }

    /// The groups of the first match that begins there or later.
    pub(super) fn find_at(
        &self,
        text: &str,
        start: usize,
        meter: Meter<'_>,
    ) -> Result<Option<Groups>> {
        let first = match self.leaves_to_library(text.len() - start, meter)? {
            true if self.length.is_none() => return Ok(self.library_groups(text, start)),
            true => self.library.find_at(text, start).map(|found| found.range()),
            false => self.bounds(text, start, meter)?,
        };
        let Some(first) = first else { return Ok(None) };
        let wanted = match self.length {
            Some(length) => Wanted::Of(length),
            None if self.groups() == 1 => return Ok(Some(vec![Some(first)])),
            None => Wanted::First,
        };
        pike_vm::search(&self.nfa, text, first.start, wanted, meter)
    }

    /// Whether the library may search so many bytes. If so, this charges for them.
    fn leaves_to_library(&self, bytes: usize, meter: Meter<'_>) -> Result<bool> {
        let is_short = self.library_bytes.is_some_and(|most| bytes <= most);
        meter(if is_short { bytes * self.weight / STEPS_PER_UNIT } else { 0 })?;
        Ok(is_short)
    }

    fn library_groups(&self, text: &str, start: usize) -> Option<Groups> {
        let mut places = self.library.capture_locations();
        self.library.captures_read_at(&mut places, text, start)?;
        let group = |number| places.get(number).map(|(start, end)| start..end);
        Some((0..places.len()).map(group).collect())
    }

    /// Where the match lies that the library would find.
    fn bounds(&self, text: &str, start: usize, meter: Meter<'_>) -> Result<Option<Range<usize>>> {
        let input = Input::new(text).range(start..);
        match self.end_of_match(&input, meter)? {
            Scan::NoMatch => return Ok(None),
            Scan::Match(end) if text.is_char_boundary(end) => {
                let before = input.range(start..end).anchored(Anchored::Yes);
                if let Scan::Match(start) = self.start_of_match(&before, meter)? {
                    return Ok(Some(start..end));
                }
            }
            _ => {}
        }
        let groups = pike_vm::search(&self.nfa, text, start, Wanted::Leftmost, meter)?;
        Ok(groups.and_then(|mut groups| groups.swap_remove(0)))
    }

    fn end_of_match(&self, input: &Input<'_>, meter: Meter<'_>) -> Result<Scan<usize>> {
        let Some((dfas, cache)) = self.dfas() else { return Ok(Scan::Unknown) };
        let (dfa, mut cache) = (dfas.forward(), cache.borrow_mut());
        let Ok(state) = dfa.start_state_forward(cache.forward_mut(), input) else {
            return Ok(Scan::Unknown);
        };
        let text = input.haystack();
        let bytes = (input.start()..=input.end()).map(|at| (at, text.get(at).copied()));
        self.scan((dfa, cache.forward_mut()), state, bytes, input.get_earliest(), meter)
    }

    fn start_of_match(&self, input: &Input<'_>, meter: Meter<'_>) -> Result<Scan<usize>> {
        let Some((dfas, cache)) = self.dfas() else { return Ok(Scan::Unknown) };
        let (dfa, mut cache) = (dfas.reverse(), cache.borrow_mut());
        let Ok(state) = dfa.start_state_reverse(cache.reverse_mut(), input) else {
            return Ok(Scan::Unknown);
        };
        let before = |at: usize| (at, at.checked_sub(1).map(|before| input.haystack()[before]));
        let bytes = (input.start()..=input.end()).rev().map(before);
        self.scan((dfa, cache.reverse_mut()), state, bytes, false, meter)
    }

    /// Each position comes with the byte that follows it in the DFA's direction, since a DFA shows
    /// a match one byte late.
    fn scan(
        &self,
        (dfa, cache): (&dfa::DFA, &mut dfa::Cache),
        mut state: LazyStateID,
        bytes: impl Iterator<Item = (usize, Option<u8>)>,
        takes_earliest: bool,
        meter: Meter<'_>,
    ) -> Result<Scan<usize>> {
        let mut found = Scan::NoMatch;
        for (at, byte) in bytes {
            if at.is_multiple_of(CHARGED_BYTES) {
                meter(1 + CHARGED_BYTES * self.weight / STEPS_PER_UNIT)?;
            }
            let next = match byte {
                Some(byte) => dfa.next_state(cache, state, byte),
                None => dfa.next_eoi_state(cache, state),
            };
            state = match next {
                Ok(next) if !next.is_quit() => next,
                _ => return Ok(Scan::Unknown),
            };
            if state.is_match() {
                found = Scan::Match(at);
            }
            if state.is_dead() || state.is_match() && takes_earliest {
                break;
            }
        }
        Ok(found)
    }

    fn dfas(&self) -> Option<&(hybrid::regex::Regex, RefCell<hybrid::regex::Cache>)> {
        let build = || {
            let config = dfa::Config::new().unicode_word_boundary(true);
            let mut builder = hybrid::regex::Regex::builder();
            let dfas =
                builder.dfa(config.skip_cache_capacity_check(true)).build(self.library.as_str());
            dfas.ok().map(|dfas| {
                let cache = dfas.create_cache();
                (dfas, RefCell::new(cache))
            })
        };
        self.dfas.get_or_init(build).as_ref()
    }

    /// Has every search take the way of long texts.
    #[cfg(test)]
    pub(super) fn without_library(self) -> Self {
        Self { library_bytes: None, ..self }
    }
}

/// Whether a state takes a later byte of a letter. A Unicode class has hundreds of those, but only
/// one of them has a thread at a time.
fn is_within_letter(state: &State) -> bool {
    let first = match state {
        State::ByteRange { trans } => Some(trans),
        State::Sparse(sparse) => sparse.transitions.first(),
        _ => None,
    };
    first.is_some_and(|first| first.start & 0xc0 == 0x80)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn patterns() -> impl Strategy<Value = String> {
        let atoms = ["a", "b", "é", ".", "[^a]", "", "^", "$", r"\b", r"\B", "(?m:^)", " "];
        prop::sample::select(atoms.map(String::from).to_vec()).prop_recursive(4, 12, 2, |inner| {
            let quantifiers = prop::sample::select(&["*", "+", "?", "*?", "+?", "{2}", ""][..]);
            prop_oneof![
                (inner.clone(), inner.clone()).prop_map(|(left, right)| left + &right),
                (inner.clone(), inner.clone())
                    .prop_map(|(left, right)| format!("(?:{left}|{right})")),
                (inner, quantifiers).prop_map(|(part, times)| format!("({part}){times}")),
            ]
        })
    }

    proptest! {
        #[test]
        fn long_texts_get_the_matches_of_the_library(
            pattern in patterns(),
            text in "[abé \n]{0,8}",
        ) {
            let own = Automata::new(&pattern, None).unwrap().without_library();
            let meter = &mut |_| Ok(());
            prop_assert_eq!(own.is_match(&text, meter).unwrap(), own.library.is_match(&text));
            for start in (0..=text.len()).filter(|at| text.is_char_boundary(*at)) {
                let found = own.find_at(&text, start, meter).unwrap();
                prop_assert_eq!(found, own.library_groups(&text, start));
            }
        }
    }
}
