//! Matcher: regular expressions as PostgreSQL reads them, with its choice among matches.
//!
//! Most run in linear time (`automata`). Those that look around or refer back need to try again and
//! again (`backtracking`), and give up after many steps. Every search charges for its work.

mod automata;
mod backtracking;
mod cases;
mod pike_vm;
mod required_text;
mod rust_dialect;
mod translation;

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use self::automata::Automata;
use self::backtracking::Backtracking;
pub use self::required_text::{Required, required_text};
use self::translation::{Bounds, Translation, translate};
use crate::error::{Error, state};
use crate::limits;
use crate::value::datum::Datum;
use crate::work::{Meter, Result};

pub struct Matcher {
    engine: Engine,
    groups: usize,
    /// PostgreSQL rejects the pattern.
    is_rust_dialect: bool,
}

enum Engine {
    Automata(Box<Automata>),
    Backtracking(Backtracking),
}

/// Where a match and its groups are.
#[derive(Clone, Debug)]
pub struct Found(Vec<Option<Range<usize>>>);

impl Found {
    pub fn whole(&self) -> Range<usize> {
        self.0.first().cloned().flatten().unwrap_or(0..0)
    }

    pub fn range(&self, number: usize) -> Option<Range<usize>> {
        self.0.get(number).cloned().flatten()
    }

    /// With the whole match as the first one.
    pub fn groups(&self) -> usize {
        self.0.len()
    }

    pub fn text<'a>(&self, number: usize, text: &'a str) -> Option<&'a str> {
        text.get(self.0.get(number)?.clone()?)
    }

    pub fn group(&self, number: usize, text: &str) -> Datum {
        self.text(number, text).map_or(Datum::Null, Datum::text)
    }
}

/// The flags of a regular expression.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Options {
    pub ignore_case: bool,
    /// `.` and `[^…]` match no newline.
    pub stops_at_newline: bool,
    /// `^` and `$` match at each line.
    pub multiline: bool,
    /// White space and `#` comments are ignored.
    pub expanded: bool,
    pub literal: bool,
}

impl Options {
    /// `None` for an unknown flag. Later flags override earlier ones.
    pub(crate) fn with(mut self, flag: char) -> Option<Self> {
        match flag {
            'i' | 'c' => self.ignore_case = flag == 'i',
            'x' | 't' => self.expanded = flag == 'x',
            'q' => self.literal = true,
            'n' | 'm' | 'p' | 'w' | 's' => {
                self.stops_at_newline = !matches!(flag, 'w' | 's');
                self.multiline = !matches!(flag, 'p' | 's');
            }
            _ => return None,
        }
        Some(self)
    }

    /// Those about newlines.
    fn inline_flags(self) -> String {
        let flags = [(self.multiline, "(?m)"), (!self.stops_at_newline, "(?s)")];
        flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)).collect()
    }
}

/// Which of the matches that begin at one place a pattern prefers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Length {
    Longest,
    Shortest,
}

pub(crate) fn refused(reason: &str) -> Error {
    let reason = reason.lines().last().unwrap_or_default().trim();
    let message = format!("invalid regular expression: {reason}");
    Error::new(state::INVALID_REGULAR_EXPRESSION, message)
}

/// How many expressions a thread keeps, since each row of a table needs the same ones.
const KEPT: usize = 16;

type Kept = (String, Options, Rc<Matcher>);

thread_local! {
    static RECENT: RefCell<Vec<Kept>> = const { RefCell::new(Vec::new()) };
}

/// The matcher of a pattern.
pub fn matcher(pattern: &str, ignore_case: bool) -> Result<Rc<Matcher>, Error> {
    matcher_with(pattern, Options { ignore_case, ..Options::default() })
}

pub(crate) fn matcher_with(pattern: &str, options: Options) -> Result<Rc<Matcher>, Error> {
    RECENT.with_borrow_mut(|recent| {
        let known = |(known, flags, _): &Kept| known == pattern && *flags == options;
        if let Some(at) = recent.iter().position(known) {
            recent[..=at].rotate_right(1);
            return Ok(recent[0].2.clone());
        }
        let made = Rc::new(Matcher::new(pattern, options)?);
        recent.truncate(KEPT - 1);
        recent.insert(0, (pattern.to_owned(), options, made.clone()));
        Ok(made)
    })
}

/// What all texts begin with in which a pattern finds a match, as far as that is easy to tell.
/// Empty for an invalid pattern.
pub fn beginning_of_matches(pattern: &str) -> String {
    let mut beginning = String::new();
    let is_plain = !pattern.contains('|') && matcher(pattern, false).is_ok();
    let Some(rest) = pattern.strip_prefix('^').filter(|_| is_plain) else { return beginning };
    let mut letters = rest.chars();
    while let Some(letter) = letters.next() {
        let plain = match letter {
            '\\' => letters.next().filter(|next| r"\.+*?()[]{}^$-/".contains(*next)),
            '.' | '[' | ']' | ')' | '}' | '^' | '$' => None,
            '(' if !letters.as_str().starts_with('?') => None,
            // The letter before may be left out. A comment may stand between both.
            '*' | '+' | '?' | '{' | '(' => {
                beginning.pop();
                None
            }
            letter => Some(letter),
        };
        let Some(plain) = plain else { break };
        beginning.push(plain);
    }
    beginning
}

impl Matcher {
    fn new(pattern: &str, options: Options) -> Result<Self, Error> {
        if pattern.len() > limits::REGEX_PATTERN_BYTES {
            return Err(refused("regular expression is too complex"));
        }
        let Some(unrolled) = translate(pattern, options, Bounds::Unrolled) else {
            let matcher = Self::compile(rust_dialect::translate(pattern, options))?;
            return Ok(Self { is_rust_dialect: true, ..matcher });
        };
        Self::compile(unrolled).or_else(|error| {
            match translate(pattern, options, Bounds::Counted) {
                Some(counted) if (1..=limits::REGEX_CLASSES).contains(&counted.classes) => {
                    Self::compile(counted)
                }
                _ => Err(error),
            }
        })
    }

    fn compile(translation: Translation) -> Result<Self, Error> {
        // Each one takes kilobytes before the library notices that the pattern is too large.
        if translation.pattern.matches(r"\p").count().max(translation.classes)
            > limits::REGEX_CLASSES_READ
        {
            return Err(refused("regular expression is too complex"));
        }
        let engine = match translation.backtracks {
            true => Engine::Backtracking(Backtracking::new(&translation)?),
            false => {
                Engine::Automata(Automata::new(&translation.pattern, translation.length)?.into())
            }
        };
        let groups = match &engine {
            Engine::Automata(automata) => automata.groups(),
            Engine::Backtracking(backtracking) => backtracking.groups(),
        };
        Ok(Self { engine, groups: groups.max(translation.groups + 1), is_rust_dialect: false })
    }

    pub(crate) fn is_rust_dialect(&self) -> bool {
        self.is_rust_dialect
    }

    pub fn is_match(&self, text: &str, meter: Meter<'_>) -> Result<bool> {
        match &self.engine {
            Engine::Automata(automata) => automata.is_match(text, meter),
            Engine::Backtracking(backtracking) => backtracking.is_match(text, meter),
        }
    }

    /// The first match that begins there or later.
    pub fn find_at(&self, text: &str, start: usize, meter: Meter<'_>) -> Result<Option<Found>> {
        meter(self.groups)?;
        let groups = match &self.engine {
            Engine::Automata(automata) => automata.find_at(text, start, meter)?,
            Engine::Backtracking(backtracking) => backtracking.find_at(text, start, meter)?,
        };
        Ok(groups.map(|mut groups| {
            groups.resize(self.groups, None);
            Found(groups)
        }))
    }

    /// All matches from there on, none of which overlap.
    pub fn all<'a>(&'a self, text: &'a str, start: usize) -> Matches<'a> {
        Matches { matcher: self, text, next: (start <= text.len()).then_some(start) }
    }
}

fn too_complex() -> Error {
    Error::new(state::TOO_COMPLEX, "regular expression is too complex for this text")
}

pub struct Matches<'a> {
    matcher: &'a Matcher,
    text: &'a str,
    next: Option<usize>,
}

impl Matches<'_> {
    pub fn next_match(&mut self, meter: Meter<'_>) -> Result<Option<Found>> {
        let Some(start) = self.next.take() else { return Ok(None) };
        let Some(found) = self.matcher.find_at(self.text, start, meter)? else { return Ok(None) };
        let whole = found.whole();
        let following = self.text[whole.end..].chars().next().map(char::len_utf8);
        self.next = match whole.is_empty() {
            true => following.map(|length| whole.end + length),
            false => Some(whole.end),
        };
        Ok(Some(found))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::work::Stop;

    fn found(pattern: &str, text: &str) -> Vec<String> {
        let matcher = matcher(pattern, false).expect("the pattern is right");
        let mut all = matcher.all(text, 0);
        let all = std::iter::from_fn(|| all.next_match(&mut |_| Ok(())).unwrap());
        all.map(|found| text[found.whole()].to_owned()).collect()
    }

    #[test]
    fn the_longest_alternative_counts() {
        assert_eq!(found("foo|foobar", "foobar foo"), ["foobar", "foo"]);
        assert_eq!(found("(a|ab)(c|bcd)?", "abcd"), ["abcd"]);
        assert_eq!(found("(a|ab)+?", "ab"), ["a"]);
        assert_eq!(found("[|]b", "|b"), ["|b"]);
    }

    #[test]
    fn patterns_that_postgresql_rejects_keep_their_meaning() {
        assert_eq!(found(r"\b\p{Lu}", "aB Éa"), ["É"]);
        assert_eq!(found(r"(?P<name>a)(?i)b\z", "ab aB"), ["aB"]);
        assert_eq!(found(r"\x{61}{256}", &"a".repeat(300)).len(), 1);
    }

    #[test]
    fn a_unicode_class_may_be_repeated_often() {
        assert_eq!(found("[[:alpha:]]{2,255}", "Zoë x Müller"), ["Zoë", "Müller"]);
    }

    #[test]
    fn a_large_pattern_has_classes_up_to_the_limit() {
        let large = |classes| format!(r"(x{{255}}){{0,255}}{}", r"\d".repeat(classes));
        assert!(matcher(&large(limits::REGEX_CLASSES), false).is_ok());
        assert!(matcher(&large(limits::REGEX_CLASSES + 1), false).is_err());
    }

    #[test]
    fn many_unicode_classes_may_follow_each_other() {
        assert_eq!(found(&"[[:alnum:]]".repeat(25), &"é".repeat(30)), ["é".repeat(25)]);
    }

    #[test]
    fn groups_nest_up_to_the_limit() {
        let nested = |depth| format!(r"{}\y{}", "(".repeat(depth), ")".repeat(depth));
        assert!(matcher(&nested(limits::REGEX_DEPTH), false).is_ok());
        assert!(matcher(&nested(limits::REGEX_DEPTH + 1), false).is_err());
    }

    #[test]
    fn empty_matches_go_forward() {
        assert_eq!(found("x*", "axé"), ["", "x", "", ""]);
        assert_eq!(found("x*|q", "axé").len(), 4);
        assert_eq!(found("x*(?!q)", "axé").len(), 4);
    }

    #[test]
    fn patterns_may_look_around_and_refer_back() {
        assert_eq!(found(r"(ab)\1", "xabab"), ["abab"]);
        assert_eq!(found("foo(?!x)", "foox foobar"), ["foo"]);
        let slow = matcher(r"(a*)*\1b", false).unwrap().is_match(&"a".repeat(64), &mut |_| Ok(()));
        assert!(matches!(slow, Err(Stop::Error(error)) if error.code == state::TOO_COMPLEX));
    }

    #[test]
    fn every_engine_ends_a_long_search_when_its_meter_says_so() {
        let groups = format!("^(({}c)*)$", "(a)|(b)|".repeat(100));
        let text = "é".to_owned() + &"ab".repeat(3_000_000);
        for pattern in [&groups[1..], "(a|b)*a(a|b){20}c", r"\y(a|b)*c", "(?=[ab]*c)."] {
            let mut charged = 0;
            let mut meter = |units| {
                charged += units;
                if charged > 10_000 { Err(Stop::GiveWay) } else { Ok(()) }
            };
            let found = matcher(pattern, false).unwrap().find_at(&text, 0, &mut meter);
            assert!(matches!(found, Err(Stop::GiveWay)), "{pattern}");
        }
    }
}
