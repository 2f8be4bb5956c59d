//! `ts_headline`: the part of a text that shows best why it was found.
//!
//! Which part that is follows PostgreSQL's rules: whole covers of the query first, then many of its
//! words, then an end that is no short word.

use super::headline_options::Options;
use super::mapping::Mapping;
use super::matching::{Text, holds};
use super::query::{Node, Operand};
use super::tokens::{Kind, Tokens};
use super::vector::{LEXEME_BYTES, Position};
use crate::work::Result;

/// A token of the text. One that several operands mean comes several times.
struct Word<'a, 'q> {
    token: &'a str,
    kind: Kind,
    place: u16,
    operand: Option<&'q Operand>,
    is_repeated: bool,
    is_shown: bool,
    is_marked: bool,
}

impl Word<'_, '_> {
    /// Compounds and URLs are shown by their parts.
    fn is_whole(&self) -> bool {
        matches!(self.kind, Kind::Url | Kind::NumCompound | Kind::AsciiCompound | Kind::Compound)
    }

    fn counts(&self) -> bool {
        !(matches!(self.kind, Kind::Blank | Kind::Tag) || self.is_whole())
    }

    fn is_wanted(&self) -> bool {
        self.operand.is_some() && !self.is_repeated
    }

    /// Whether a headline should not end here.
    fn ends_badly(&self, short_word: usize) -> bool {
        let is_number = matches!(
            self.kind,
            Kind::Scientific
                | Kind::Version
                | Kind::Decimal
                | Kind::SignedInt
                | Kind::UnsignedInt
                | Kind::Protocol
                | Kind::Entity
        );
        (is_number || !self.counts() || self.token.len() <= short_word) && !self.is_wanted()
    }
}

struct Words<'a, 'q>(Vec<Word<'a, 'q>>);

/// A part of the words in which the query is looked for.
struct Part<'a, 'b, 'q>(&'a [Word<'b, 'q>]);

impl Text for Part<'_, '_, '_> {
    fn has(&self, operand: &Operand) -> bool {
        self.0.iter().any(|word| word.means(operand))
    }

    fn places(&self, operand: &Operand) -> Option<Vec<u16>> {
        let words = self.0.iter().filter(|word| word.means(operand));
        let mut places: Vec<u16> = words.map(|word| word.place).collect();
        places.dedup();
        Some(places)
    }
}

impl Word<'_, '_> {
    fn means(&self, operand: &Operand) -> bool {
        self.operand.is_some_and(|known| std::ptr::eq(known, operand))
    }
}

/// The text with its marks. `charge` is told of the work.
pub fn headline(
    text: &str,
    mapping: Mapping<'_>,
    query: Option<&Node>,
    options: &Options,
    charge: &mut dyn FnMut(usize) -> Result<()>,
) -> Result<String> {
    let mut operands = Vec::new();
    if let Some(query) = query {
        query.operands(&mut operands);
    }
    let mut words = Words::of(text, mapping, &operands);
    charge(words.0.len())?;
    match options.max_fragments {
        0 => words.choose_one(query, options, charge)?,
        _ => words.choose_fragments(query, options, charge)?,
    }
    Ok(words.shown(options))
}

impl<'a, 'q> Words<'a, 'q> {
    fn of(text: &'a str, mapping: Mapping<'_>, operands: &[&'q Operand]) -> Self {
        let (mut words, mut place) = (Vec::new(), 0);
        for (kind, token) in Tokens::new(text).filter(|(_, token)| token.len() <= LEXEME_BYTES) {
            let rule = mapping.rule(kind);
            place += usize::from(rule.is_some());
            let lexeme = rule.and_then(|rule| rule.lexeme(token));
            let means = |operand: &&&Operand| {
                lexeme.as_ref().is_some_and(|lexeme| match operand.is_prefix {
                    true => lexeme.starts_with(&operand.text),
                    false => *lexeme == operand.text,
                })
            };
            let word = |operand, is_repeated| Word {
                token,
                kind,
                place: Position::new(place, 0).place(),
                operand,
                is_repeated,
                is_shown: false,
                is_marked: false,
            };
            let mut found = operands.iter().filter(means).copied();
            words.push(word(found.next(), false));
            words.extend(found.map(|operand| word(Some(operand), true)));
        }
        Self(words)
    }

    fn next_wanted(&self, from: usize) -> Option<usize> {
        (from..self.0.len()).find(|&at| self.0[at].operand.is_some())
    }

    /// The next shortest part that meets the query, from `start` on.
    fn cover(
        &self,
        query: Option<&Node>,
        start: usize,
        longest: usize,
        charge: &mut dyn FnMut(usize) -> Result<()>,
    ) -> Result<Option<(usize, usize)>> {
        let Some(query) = query else { return Ok(None) };
        let mut begin = self.next_wanted(start);
        while let Some(first) = begin {
            let mut last = first;
            begin = self.next_wanted(first + 1);
            loop {
                charge(1 + (last - first) / 16)?;
                if holds(query, &Part(&self.0[first..=last])) {
                    return Ok(Some((first, last)));
                }
                match self.next_wanted(last + 1) {
                    Some(next) if next - first < longest => last = next,
                    _ => break,
                }
            }
        }
        Ok(None)
    }

    /// The end of the first words, which are shown if nothing is found.
    fn beginning(&self, most: usize) -> usize {
        let (mut end, mut count) = (0, 0);
        while end < self.0.len() && count < most {
            count += usize::from(self.0[end].counts());
            end += 1;
        }
        end
    }

    fn show(&mut self, start: usize, end: usize) {
        for word in &mut self.0[start..end] {
            word.is_shown = !word.is_repeated;
            word.is_marked = word.operand.is_some();
        }
    }

    fn choose_one(
        &mut self,
        query: Option<&Node>,
        options: &Options,
        charge: &mut dyn FnMut(usize) -> Result<()>,
    ) -> Result<()> {
        if options.highlight_all {
            self.show(0, self.0.len());
            return Ok(());
        }
        let mut best: Option<Candidate> = None;
        let mut start = 0;
        while let Some((first, last)) = self.cover(query, start, options.longest_cover(), charge)? {
            charge(1 + options.max_words / 16)?;
            let next = self.candidate(first, last, options);
            if best.as_ref().is_none_or(|best| next.rank() > best.rank()) {
                best = Some(next);
            }
            start = first + 1;
        }
        match best {
            Some(best) => self.show(best.start, best.end),
            None => self.show(0, self.beginning(options.min_words)),
        }
        Ok(())
    }

    /// A headline around a cover: longer up to a good end, or shorter down to one.
    fn candidate(&self, first: usize, last: usize, options: &Options) -> Candidate {
        let words = &self.0;
        let counts = |at: usize| usize::from(words[at].counts());
        let ends_badly = |at: usize| words[at].ends_badly(options.short_word);
        let (mut start, mut at, mut count) = (first, first, 0);
        while at <= last && count < options.max_words {
            count += counts(at);
            at += 1;
        }
        let mut end = at - 1;
        if count < options.max_words {
            while ends_badly(end) || count < options.min_words {
                if end + 1 == words.len() || count >= options.max_words {
                    break;
                }
                end += 1;
                count += counts(end);
            }
            while count < options.min_words && start > 0 {
                start -= 1;
                count += counts(start);
                // The first good beginning, once there are enough words.
                while count < options.max_words && ends_badly(start) && start > 0 {
                    start -= 1;
                    count += counts(start);
                }
            }
        } else {
            at = at.min(last);
            while count > options.min_words && at > 0 && ends_badly(at) {
                count -= counts(at);
                at -= 1;
                end = at;
            }
        }
        let shown = words.get(start..=end).unwrap_or_default();
        let wanted = shown.iter().filter(|word| word.is_wanted()).count();
        let has_cover = start <= first && end >= last;
        Candidate { start, end: end + 1, has_cover, wanted, ends_well: !ends_badly(end) }
    }

    fn choose_fragments(
        &mut self,
        query: Option<&Node>,
        options: &Options,
        charge: &mut dyn FnMut(usize) -> Result<()>,
    ) -> Result<()> {
        let mut fragments = Vec::new();
        let mut start = 0;
        while let Some((first, last)) = self.cover(query, start, options.longest_cover(), charge)? {
            let mut from = first;
            while from <= last {
                let fragment = self.fragment(from, last, options.max_words);
                from = fragment.end;
                fragments.push(fragment);
            }
            charge(fragments.len() / 16)?;
            start = first + 1;
        }
        let mut is_any = false;
        for _ in 0..options.max_fragments {
            charge(1 + fragments.len() / 16)?;
            // The most words of the query, and of those the shortest; the first one of equals.
            let by_worth = |one: &&Fragment| (one.wanted, std::cmp::Reverse(one.words));
            let Some(best) = fragments.iter().rev().max_by_key(by_worth) else { break };
            let (start, end) = self.stretched(best, options);
            self.show(start, end);
            is_any = true;
            fragments.retain(|other| other.end <= start || other.start >= end);
        }
        if !is_any {
            self.show(0, self.beginning(options.min_words));
        }
        Ok(())
    }

    /// The next part of a cover, with words of the query at both ends.
    fn fragment(&self, from: usize, last: usize, max_words: usize) -> Fragment {
        let words = &self.0;
        let start = (from..last).find(|&at| words[at].is_wanted()).unwrap_or(last);
        let (mut at, mut count, mut wanted) = (start, 0, 0);
        while at <= last && count < max_words {
            count += usize::from(words[at].counts());
            wanted += usize::from(words[at].is_wanted());
            at += 1;
        }
        let mut end = last;
        if last > at {
            end = at;
            while end > start && !words[end].is_wanted() {
                count = count.saturating_sub(usize::from(words[end].counts()));
                end -= 1;
            }
        }
        Fragment { start, end: end + 1, words: count, wanted }
    }

    /// Adds words on both sides, as far as there is room.
    fn stretched(&self, fragment: &Fragment, options: &Options) -> (usize, usize) {
        let (words, mut count) = (&self.0, fragment.words);
        if count >= options.max_words {
            return (fragment.start, fragment.end);
        }
        let ends_badly = |at: usize| words[at].ends_badly(options.short_word);
        let (mut start, mut added) = (fragment.start, 0);
        let most = (options.max_words - count) / 2;
        while start > 0 && added < most && !words[start - 1].is_shown {
            start -= 1;
            added += usize::from(words[start].counts());
        }
        count += added;
        while start < fragment.start && ends_badly(start) {
            count -= usize::from(words[start].counts());
            start += 1;
        }
        let mut end = fragment.end;
        while end < words.len() && count < options.max_words && !words[end].is_shown {
            count += usize::from(words[end].counts());
            end += 1;
        }
        while end > fragment.end && ends_badly(end - 1) {
            end -= 1;
        }
        (start, end)
    }

    fn shown(&self, options: &Options) -> String {
        let (mut out, mut fragments, mut is_within) = (String::new(), 0, false);
        for word in self.0.iter().filter(|word| !word.is_repeated) {
            if !word.is_shown {
                is_within = false;
                continue;
            }
            if !is_within {
                (is_within, fragments) = (true, fragments + 1);
                out.push_str(if fragments > 1 { &options.delimiter } else { "" });
            }
            if word.kind == Kind::Tag && !options.highlight_all {
                out.push(' ');
            } else if !word.is_whole() {
                out.push_str(if word.is_marked { &options.start } else { "" });
                out.push_str(word.token);
                out.push_str(if word.is_marked { &options.stop } else { "" });
            }
        }
        out
    }
}

struct Candidate {
    start: usize,
    end: usize,
    has_cover: bool,
    /// Words of the query.
    wanted: usize,
    ends_well: bool,
}

impl Candidate {
    fn rank(&self) -> (bool, usize, bool) {
        (self.has_cover, self.wanted, self.ends_well)
    }
}

struct Fragment {
    start: usize,
    end: usize,
    /// Those that count.
    words: usize,
    /// Those of the query.
    wanted: usize,
}
