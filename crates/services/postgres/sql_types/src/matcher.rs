//! Matcher: regular expressions as PostgreSQL reads them, of which the longest alternative counts.
//!
//! Most run in linear time (`regex`). Those that look around or refer back need to try again and
//! again (`fancy_regex`), and give up after many steps.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use regex_automata::nfa::thompson::{self, pikevm};
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input, MatchKind};

use crate::error::{Error, state};
use crate::limits;
use crate::value::datum::Datum;

pub struct Matcher {
    engine: Engine,
    groups: usize,
}

enum Engine {
    Plain(regex::Regex),
    /// The first finds where a match begins, the second its longest form.
    Longest(regex::Regex, Box<pikevm::PikeVM>),
    Recalling(Box<fancy_regex::Regex>),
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

/// What a pattern uses.
#[derive(Default)]
struct Uses {
    alternatives: bool,
    /// `*?` and its like: then PostgreSQL prefers short matches.
    lazy: bool,
    /// `\1`, `(?=…)`, `(?!…)`, `(?<=…)`, `(?<!…)`.
    memory: bool,
}

impl Uses {
    fn of(pattern: &str) -> Self {
        let (mut uses, mut in_class) = (Self::default(), false);
        let mut rest = pattern.as_bytes();
        while let [first, after @ ..] = rest {
            rest = after;
            match (first, after) {
                (b'\\', [escaped, after @ ..]) => {
                    uses.memory |= !in_class && matches!(escaped, b'1'..=b'9');
                    rest = after;
                }
                (b'[', _) if !in_class => {
                    in_class = true;
                    // A bracket that comes first is a member.
                    let after = after.strip_prefix(b"^").unwrap_or(after);
                    rest = after.strip_prefix(b"]").unwrap_or(after);
                }
                // `[:alpha:]`
                (b'[', [kind @ (b':' | b'.' | b'='), after @ ..]) => {
                    let end = after.windows(2).position(|pair| pair == [*kind, b']']);
                    rest = end.map_or(after, |end| &after[end + 2..]);
                }
                (b']', _) => in_class = false,
                _ if in_class => {}
                (b'|', _) => uses.alternatives = true,
                (b'*' | b'+' | b'?' | b'}', [b'?', ..]) => uses.lazy = true,
                (b'(', [b'?', b'=' | b'!', ..] | [b'?', b'<', b'=' | b'!', ..]) => {
                    uses.memory = true;
                }
                _ => {}
            }
        }
        uses
    }
}

fn refused(reason: &str) -> Error {
    let reason = reason.lines().last().unwrap_or_default().trim();
    let message = format!("invalid regular expression: {reason}");
    Error::new(state::INVALID_REGULAR_EXPRESSION, message)
}

/// How many expressions a thread keeps, since each row of a table needs the same ones.
const KEPT: usize = 16;

type Kept = (String, bool, Rc<Matcher>);

thread_local! {
    static RECENT: RefCell<Vec<Kept>> = const { RefCell::new(Vec::new()) };
}

/// The matcher of a pattern.
pub fn matcher(pattern: &str, ignore_case: bool) -> Result<Rc<Matcher>, Error> {
    RECENT.with_borrow_mut(|recent| {
        let known = |(known, case, _): &Kept| known == pattern && *case == ignore_case;
        if let Some(at) = recent.iter().position(known) {
            recent[..=at].rotate_right(1);
            return Ok(recent[0].2.clone());
        }
        let made = Rc::new(Matcher::new(pattern, ignore_case)?);
        recent.truncate(KEPT - 1);
        recent.insert(0, (pattern.to_owned(), ignore_case, made.clone()));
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
    fn new(pattern: &str, ignore_case: bool) -> Result<Self, Error> {
        let (pattern, ignore_case) = match pattern.strip_prefix("(?i)") {
            Some(rest) => (rest, true),
            None => (pattern, ignore_case),
        };
        let uses = Uses::of(pattern);
        let pattern = pattern.replace("\\m", "\\b").replace("\\M", "\\b").replace("\\Z", "\\z");
        if uses.memory {
            let built = fancy_regex::RegexBuilder::new(&pattern)
                .case_insensitive(ignore_case)
                .dot_matches_new_line(true)
                .delegate_size_limit(limits::REGEX_BYTES)
                .backtrack_limit(limits::REGEX_STEPS)
                .build();
            let regex = built.map_err(|error| refused(&error.to_string()))?;
            let groups = regex.captures_len();
            return Ok(Self { engine: Engine::Recalling(Box::new(regex)), groups });
        }
        let regex = regex::RegexBuilder::new(&pattern)
            .case_insensitive(ignore_case)
            .dot_matches_new_line(true)
            .size_limit(limits::REGEX_BYTES)
            .build()
            .map_err(|error| refused(&error.to_string()))?;
        let groups = regex.captures_len();
        if !uses.alternatives || uses.lazy {
            return Ok(Self { engine: Engine::Plain(regex), groups });
        }
        let syntax = syntax::Config::new().case_insensitive(ignore_case).dot_matches_new_line(true);
        let longest = pikevm::PikeVM::builder()
            .syntax(syntax)
            .thompson(thompson::Config::new().nfa_size_limit(Some(limits::REGEX_BYTES)))
            .configure(pikevm::Config::new().match_kind(MatchKind::All))
            .build(&pattern)
            .map_err(|error| refused(&error.to_string()))?;
        Ok(Self { engine: Engine::Longest(regex, Box::new(longest)), groups })
    }

    pub fn is_match(&self, text: &str) -> Result<bool, Error> {
        match &self.engine {
            Engine::Plain(regex) | Engine::Longest(regex, _) => Ok(regex.is_match(text)),
            Engine::Recalling(regex) => regex.is_match(text).map_err(|_| too_complex()),
        }
    }

    /// The first match that begins there or later.
    pub fn find_at(&self, text: &str, start: usize) -> Result<Option<Found>, Error> {
        match &self.engine {
            Engine::Plain(regex) => {
                let mut places = regex.capture_locations();
                let found = regex.captures_read_at(&mut places, text, start);
                let group = |number| places.get(number).map(|(start, end)| start..end);
                Ok(found.map(|_| Found((0..self.groups).map(group).collect())))
            }
            Engine::Longest(regex, longest) => {
                let Some(first) = regex.find_at(text, start) else { return Ok(None) };
                let mut places = longest.create_captures();
                let input = Input::new(text).range(first.start()..).anchored(Anchored::Yes);
                longest.search(&mut longest.create_cache(), &input, &mut places);
                let group = |number| places.get_group(number).map(|span| span.start..span.end);
                Ok(places.is_match().then(|| Found((0..self.groups).map(group).collect())))
            }
            Engine::Recalling(regex) => {
                let found = regex.captures_from_pos(text, start).map_err(|_| too_complex())?;
                let group = |found: &fancy_regex::Captures<'_, str>, number| {
                    found.get(number).map(|part| part.range())
                };
                Ok(found.map(|found| {
                    Found((0..self.groups).map(|number| group(&found, number)).collect())
                }))
            }
        }
    }

    /// All matches from there on, none of which overlap.
    pub fn all<'a>(&'a self, text: &'a str, start: usize) -> Matches<'a> {
        Matches { matcher: self, text, next: Some(start), end: None }
    }
}

fn too_complex() -> Error {
    Error::new(state::TOO_COMPLEX, "regular expression is too complex for this text")
}

pub struct Matches<'a> {
    matcher: &'a Matcher,
    text: &'a str,
    next: Option<usize>,
    /// Where the last match ended.
    end: Option<usize>,
}

impl Iterator for Matches<'_> {
    type Item = Result<Found, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let found = match self.matcher.find_at(self.text, self.next.take()?) {
                Ok(found) => found?,
                Err(error) => return Some(Err(error)),
            };
            let whole = found.whole();
            let following = self.text[whole.end..].chars().next().map(char::len_utf8);
            self.next = match whole.is_empty() {
                true => following.map(|length| whole.end + length),
                false => Some(whole.end),
            };
            // No empty match follows another one at once.
            if !whole.is_empty() || self.end != Some(whole.end) {
                self.end = Some(whole.end);
                return Some(Ok(found));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(pattern: &str, text: &str) -> Vec<String> {
        let matcher = matcher(pattern, false).expect("the pattern is right");
        let all = matcher.all(text, 0).map(|found| text[found.unwrap().whole()].to_owned());
        all.collect()
    }

    #[test]
    fn the_longest_alternative_counts() {
        assert_eq!(found("foo|foobar", "foobar foo"), ["foobar", "foo"]);
        assert_eq!(found("(a|ab)(c|bcd)?", "abcd"), ["abcd"]);
        assert_eq!(found("(a|ab)+?", "ab"), ["a"]);
        assert_eq!(found("[|]b", "|b"), ["|b"]);
    }

    #[test]
    fn empty_matches_go_forward() {
        assert_eq!(found("x*", "axé"), ["", "x", ""]);
        assert_eq!(found("x*|q", "axé").len(), 3);
        assert_eq!(found("x*(?!q)", "axé").len(), 3);
    }

    #[test]
    fn patterns_may_look_around_and_refer_back() {
        assert_eq!(found(r"(ab)\1", "xabab"), ["abab"]);
        assert_eq!(found("foo(?!x)", "foox foobar"), ["foo"]);
        let slow = matcher(r"(a*)*\1b", false).unwrap().is_match(&"a".repeat(64));
        assert!(slow.is_err_and(|error| error.code == state::TOO_COMPLEX));
    }
}
