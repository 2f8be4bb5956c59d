//! Regular expressions that consumers subscribe to (KIP-848), in the syntax of Google's RE2.
//!
//! Names are ASCII, and a pattern has to match a whole name. Not served: flags, and classes by
//! name. The `regex` crate does the matching, in linear time. Its syntax differs in literal braces,
//! `\Q`, and the signs within classes, so a pattern is rewritten for it first.
//!
//! Invariant: members of all releases accept the same patterns, since the records of groups hold
//! them.

use regex::bytes::{Regex, RegexBuilder};

/// Longest pattern, its size once all repetitions are written out, and how deep its groups may be
/// nested.
const PATTERN_BYTES_MAX: usize = 4096;
const SIZE_MAX: u32 = 2000;
const DEPTH_MAX: usize = 32;
/// Most repetitions that may be counted, as in RE2.
const COUNTED_MAX: u32 = 1000;
/// Memory of a compiled pattern, which the largest size stays below, and of its cache of states.
const COMPILED_BYTES_MAX: usize = 4 << 20;
const CACHE_BYTES_MAX: usize = 64 << 10;

const TOO_LARGE: &str = "the pattern is too large";
const CUT_OFF: &str = "the pattern ends in the middle of a group, class or escape";

/// A pattern for the names of topics.
#[derive(Clone, Debug)]
pub struct TopicPattern {
    text: String,
    regex: Regex,
}

impl PartialEq for TopicPattern {
    fn eq(&self, other: &TopicPattern) -> bool {
        self.text == other.text
    }
}

impl Eq for TopicPattern {}

impl TopicPattern {
    /// Reads a regular expression.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn new(text: &str) -> Result<TopicPattern, &'static str> {
        if text.len() > PATTERN_BYTES_MAX || !text.is_ascii() {
            return Err("the pattern is too long, or has characters that no topic has");
        }
        let mut rewriter = Rewriter { rest: text.as_bytes(), written: String::new() };
        let size = rewriter.alternatives(0)?;
        if !rewriter.rest.is_empty() {
            return Err("the pattern closes a group that it does not open");
        }
        if size > SIZE_MAX {
            return Err(TOO_LARGE);
        }
        let mut builder = RegexBuilder::new(&format!("^(?:{})$", rewriter.written));
        builder.unicode(false).size_limit(COMPILED_BYTES_MAX).dfa_size_limit(CACHE_BYTES_MAX);
        let regex = builder.build().map_err(|error| match error {
            regex::Error::Syntax(_) => "the pattern has a range that ends before it begins",
            _ => TOO_LARGE,
        })?;
        Ok(TopicPattern { text: text.to_owned(), regex })
    }

    /// As the client wrote it.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether the pattern matches the whole name.
    #[must_use]
    pub fn matches(&self, topic: &str) -> bool {
        self.regex.is_match(topic.as_bytes())
    }
}

/// Rewrites a pattern in the syntax of `regex`. What reads a part of it returns the part's size.
struct Rewriter<'a> {
    rest: &'a [u8],
    written: String,
}

impl Rewriter<'_> {
    fn alternatives(&mut self, depth: usize) -> Result<u32, &'static str> {
        let mut size: u32 = 2;
        while !matches!(self.rest.first(), None | Some(b')')) {
            if self.eat(b"|") {
                self.written.push('|');
                size = size.saturating_add(1);
                continue;
            }
            self.written.push_str("(?:");
            let mut part = self.part(depth)?;
            self.written.push(')');
            if let Some((least, most)) = self.repetition()? {
                let bound = most.map(|most| most.to_string()).unwrap_or_default();
                self.written.push_str(&format!("{{{least},{bound}}}"));
                part = part.saturating_mul(most.unwrap_or(least + 1)).saturating_add(1);
            }
            size = size.saturating_add(part);
        }
        Ok(size)
    }

    fn part(&mut self, depth: usize) -> Result<u32, &'static str> {
        match self.next()? {
            b'(' => return self.group(depth + 1),
            b'[' => self.class()?,
            b'*' | b'+' | b'?' => return Err("the pattern repeats nothing"),
            sign @ (b'.' | b'^' | b'$') => self.written.push(sign.into()),
            b'\\' if self.eat(b"A") => self.written.push('^'),
            b'\\' if self.eat(b"z") => self.written.push('$'),
            b'\\' if self.eat(b"Q") => {
                let mut size = 1;
                while !self.rest.is_empty() && !self.eat(b"\\E") {
                    let quoted = self.next()?;
                    self.literal(quoted);
                    size += 1;
                }
                return Ok(size);
            }
            first => _ = self.character(first)?,
        }
        Ok(1)
    }

    fn group(&mut self, depth: usize) -> Result<u32, &'static str> {
        if self.eat(b"?P<") || self.eat(b"?<") {
            while self.next()? != b'>' {}
        } else if !self.eat(b"?:") && self.rest.first() == Some(&b'?') {
            return Err("flags within patterns are not served");
        }
        if depth > DEPTH_MAX {
            return Err("the pattern's groups are nested too deeply");
        }
        let size = self.alternatives(depth)?;
        if self.eat(b")") { Ok(size) } else { Err(CUT_OFF) }
    }

    /// Reads a class up to its end.
    fn class(&mut self) -> Result<(), &'static str> {
        let opening = if self.eat(b"^") { "[^" } else { "[" };
        self.written.push_str(opening);
        let mut is_first = true;
        while std::mem::take(&mut is_first) || !self.eat(b"]") {
            if self.rest.starts_with(b"[:") {
                return Err("the pattern has a class by name, which is not served");
            }
            let first = self.next()?;
            if self.character(first)? && matches!(self.rest, [b'-', last, ..] if *last != b']') {
                self.eat(b"-");
                self.written.push('-');
                let last = self.next()?;
                self.character(last)?;
            }
        }
        self.written.push(']');
        Ok(())
    }

    /// Reads a character or an escape. Returns whether it stands for a single character.
    fn character(&mut self, first: u8) -> Result<bool, &'static str> {
        let character = if first == b'\\' { self.next()? } else { first };
        if first != b'\\' || !character.is_ascii_alphanumeric() {
            self.literal(character);
            return Ok(true);
        }
        if !b"dDwWsS".contains(&character) {
            return Err("the pattern has an escape that is not served");
        }
        self.written.extend(['\\', character.into()]);
        Ok(false)
    }

    fn literal(&mut self, character: u8) {
        self.written.push_str(&format!(r"\x{character:02x}"));
    }

    /// How often the last part is to match, at least and at most.
    fn repetition(&mut self) -> Result<Option<Times>, &'static str> {
        let (times, length) = match self.rest.first() {
            Some(b'*') => ((0, None), 1),
            Some(b'+') => ((1, None), 1),
            Some(b'?') => ((0, Some(1)), 1),
            Some(b'{') => match counted(self.rest) {
                Some(counted) => counted,
                // Braces that count nothing stand for themselves.
                None => return Ok(None),
            },
            _ => return Ok(None),
        };
        let (least, most) = times;
        if least > COUNTED_MAX || most.is_some_and(|most| !(least..=COUNTED_MAX).contains(&most)) {
            return Err("the pattern counts repetitions wrongly, or too many");
        }
        self.rest = &self.rest[length..];
        // It may prefer few repetitions. That changes nothing for whole names.
        self.eat(b"?");
        Ok(Some(times))
    }

    fn eat(&mut self, beginning: &[u8]) -> bool {
        let rest = self.rest.strip_prefix(beginning);
        rest.inspect(|rest| self.rest = rest).is_some()
    }

    fn next(&mut self) -> Result<u8, &'static str> {
        let (next, rest) = self.rest.split_first().ok_or(CUT_OFF)?;
        self.rest = rest;
        Ok(*next)
    }
}

type Times = (u32, Option<u32>);

/// Reads numbers in braces. Returns them with the length of their text.
fn counted(text: &[u8]) -> Option<(Times, usize)> {
    let end = text.iter().position(|character| *character == b'}')?;
    let inside = std::str::from_utf8(&text[1..end]).ok()?;
    let times = match inside.split_once(',') {
        None => {
            let times = inside.parse().ok()?;
            (times, Some(times))
        }
        Some((least, "")) => (least.parse().ok()?, None),
        Some((least, most)) => (least.parse().ok()?, Some(most.parse().ok()?)),
    };
    Some((times, end + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matching<'a>(pattern: &str, topics: &[&'a str]) -> Vec<&'a str> {
        let pattern = TopicPattern::new(pattern).expect("it is one");
        topics.iter().copied().filter(|topic| pattern.matches(topic)).collect()
    }

    #[test]
    fn a_pattern_matches_whole_names() {
        let topics = ["orders", "orders.eu", "orders-2", "old.orders", "logs", ""];
        let cases: [(&str, &[&str]); 14] = [
            ("orders", &["orders"]),
            ("^orders$", &["orders"]),
            ("orders.*", &["orders", "orders.eu", "orders-2"]),
            (r"orders\.\w+", &["orders.eu"]),
            (r"(^orders\..*)|(^logs$)", &["orders.eu", "logs"]),
            ("(?:old\\.)?orders", &["orders", "old.orders"]),
            ("[a-z]+", &["orders", "logs"]),
            ("[^.-]+", &["orders", "logs"]),
            (r"orders[-.][\da-e]{1,2}u?", &["orders.eu", "orders-2"]),
            ("l(o|g|s){3}", &["logs"]),
            ("l(o|g|s){4,}", &[]),
            (r"\Qorders.eu\E|x", &["orders.eu"]),
            ("", &[""]),
            ("(a*)*", &[""]),
        ];
        for (pattern, expected) in cases {
            assert_eq!(matching(pattern, &topics), expected, "{pattern}");
        }
        assert_eq!(matching("a{", &["a{", "a"]), ["a{"]);
        assert_eq!(matching("[]a-]+", &["a-]", "b"]), ["a-]"]);
    }

    #[test]
    fn what_is_no_pattern_or_too_large_is_refused() {
        let deep = "(".repeat(100) + &")".repeat(100);
        let wrong =
            ["(a", "a)", "[a", "*a", "a**", r"a\", r"\p{L}", "a{2,1}", "a{1001}", "(?i)a", "é"];
        for pattern in
            wrong.into_iter().chain(["((a{100}){100}){100}", "(((){999}){999}){999}", &deep])
        {
            assert!(TopicPattern::new(pattern).is_err(), "{pattern}");
        }
    }

    /// `regex` would refuse these, or read them in another way.
    #[test]
    fn signs_that_mean_nothing_in_re2_stand_for_themselves() {
        let cases = [
            ("a{,2}", "a{,2}"),
            ("[a&&b]", "&"),
            ("[[a]", "["),
            (r"[\d-a]", "-"),
            (r"\<a\>", "<a>"),
            ("(?P<1 1>a)(?<1 1>b)", "ab"),
            (r"\Qa.", "a."),
        ];
        for (pattern, topic) in cases {
            assert_eq!(matching(pattern, &[topic, "x"]), [topic], "{pattern}");
        }
    }

    #[test]
    fn the_largest_patterns_are_compiled() {
        let every_other: String =
            (0..128_u8).step_by(2).map(char::from).filter(|sign| *sign != '\\').collect();
        let wide = |times: u32| format!("[{every_other}]{{0,998}}[^{every_other}]{{0,{times}}}");
        assert_eq!(matching(&wide(998), &["ba", "ab"]), ["ba"]);
        assert_eq!(TopicPattern::new(&wide(999)), Err(TOO_LARGE));
        let deep = "(b|a".repeat(DEPTH_MAX) + &")?".repeat(DEPTH_MAX);
        assert_eq!(matching(&deep, &["aab", "ba"]), ["aab"]);
    }

    /// Trap: searching with backtracking takes 2^60 steps.
    #[test]
    fn no_pattern_takes_long() {
        let pattern = TopicPattern::new("(a?){60}a{60}b").expect("it is one");
        assert!(!pattern.matches(&"a".repeat(249)));
        assert!(pattern.matches(&("a".repeat(120) + "b")));
    }
}
