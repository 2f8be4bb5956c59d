//! Functions over regular expressions.

use std::rc::Rc;
use std::sync::Arc;

use crate::error::{Error, state};
use crate::functions::buffer::{ListBuffer, TextBuffer};
use crate::functions::{CallContext, Function, function, refuse};
use crate::matcher::{Found, Matcher, Matches, Options, matcher, matcher_with, refused};
use crate::value::data_type::oid::*;
use crate::value::datum::{Array, Datum};
use crate::work::Result;

const TEXTS: u32 = 1009;

pub static FUNCTIONS: &[Function] = &[
    function("regexp_replace", &[TEXT, TEXT, TEXT], TEXT, |c, a, _| replace(c, a, 1, 1, "")),
    function("regexp_replace", &[TEXT, TEXT, TEXT, TEXT], TEXT, |c, a, _| {
        let flags = a[3].as_text();
        replace(c, a, 1, if flags.contains('g') { 0 } else { 1 }, flags)
    }),
    function("regexp_replace", &[TEXT, TEXT, TEXT, INT4], TEXT, |c, a, _| {
        replace(c, a, int(a, 3, 1), 1, "")
    }),
    function("regexp_replace", &[TEXT, TEXT, TEXT, INT4, INT4], TEXT, |c, a, _| {
        replace(c, a, int(a, 3, 1), int(a, 4, 1), "")
    }),
    function("regexp_replace", &[TEXT, TEXT, TEXT, INT4, INT4, TEXT], TEXT, |c, a, _| {
        replace(c, a, int(a, 3, 1), int(a, 4, 1), a[5].as_text())
    }),
    function("regexp_match", &[TEXT, TEXT], TEXTS, |c, a, _| first_match(c, a, "")),
    function("regexp_match", &[TEXT, TEXT, TEXT], TEXTS, |c, a, _| {
        first_match(c, a, a[2].as_text())
    }),
    function("regexp_matches", &[TEXT, TEXT], TEXTS, |c, a, _| matches(c, a, "")).set(),
    function("regexp_matches", &[TEXT, TEXT, TEXT], TEXTS, |c, a, _| matches(c, a, a[2].as_text()))
        .set(),
    function("regexp_split_to_array", &[TEXT, TEXT], TEXTS, |c, a, _| split(c, a, "")),
    function("regexp_split_to_array", &[TEXT, TEXT, TEXT], TEXTS, |c, a, _| {
        split(c, a, for_one("regexp_split_to_array", &a[2])?)
    }),
    function("regexp_split_to_table", &[TEXT, TEXT], TEXT, |c, a, _| split(c, a, "")).set(),
    function("regexp_split_to_table", &[TEXT, TEXT, TEXT], TEXT, |c, a, _| {
        split(c, a, for_one("regexp_split_to_table", &a[2])?)
    })
    .set(),
    function("regexp_like", &[TEXT, TEXT], BOOL, |c, a, _| {
        Ok(Datum::Bool(flagged(a, "")?.is_match(a[0].as_text(), &mut c.meter())?))
    }),
    function("regexp_like", &[TEXT, TEXT, TEXT], BOOL, |c, a, _| {
        Ok(Datum::Bool(
            flagged(a, for_one("regexp_like", &a[2])?)?.is_match(a[0].as_text(), &mut c.meter())?,
        ))
    }),
    function("regexp_count", &[TEXT, TEXT], INT4, |c, a, _| count(c, a, "")),
    function("regexp_count", &[TEXT, TEXT, INT4], INT4, |c, a, _| count(c, a, "")),
    function("regexp_count", &[TEXT, TEXT, INT4, TEXT], INT4, |c, a, _| {
        count(c, a, for_one("regexp_count", &a[3])?)
    }),
    function("regexp_substr", &[TEXT, TEXT], TEXT, |c, a, _| part(c, a, "")),
    function("regexp_substr", &[TEXT, TEXT, INT4], TEXT, |c, a, _| part(c, a, "")),
    function("regexp_substr", &[TEXT, TEXT, INT4, INT4], TEXT, |c, a, _| part(c, a, "")),
    function("regexp_substr", &[TEXT, TEXT, INT4, INT4, TEXT], TEXT, |c, a, _| {
        part(c, a, for_one("regexp_substr", &a[4])?)
    }),
    function("regexp_substr", &[TEXT, TEXT, INT4, INT4, TEXT, INT4], TEXT, |c, a, _| {
        part(c, a, for_one("regexp_substr", &a[4])?)
    }),
    function("regexp_instr", &[TEXT, TEXT], INT4, |c, a, _| position(c, a, "")),
    function("regexp_instr", &[TEXT, TEXT, INT4], INT4, |c, a, _| position(c, a, "")),
    function("regexp_instr", &[TEXT, TEXT, INT4, INT4], INT4, |c, a, _| position(c, a, "")),
    function("regexp_instr", &[TEXT, TEXT, INT4, INT4, INT4], INT4, |c, a, _| position(c, a, "")),
    function("regexp_instr", &[TEXT, TEXT, INT4, INT4, INT4, TEXT], INT4, |c, a, _| {
        position(c, a, for_one("regexp_instr", &a[5])?)
    }),
    function("regexp_instr", &[TEXT, TEXT, INT4, INT4, INT4, TEXT, INT4], INT4, |c, a, _| {
        position(c, a, for_one("regexp_instr", &a[5])?)
    }),
    function("regexp_match", &[CITEXT, CITEXT], TEXTS, |c, a, _| first_match(c, a, &folding(a, 2))),
    function("regexp_match", &[CITEXT, CITEXT, TEXT], TEXTS, |c, a, _| {
        first_match(c, a, &folding(a, 2))
    }),
    function("regexp_matches", &[CITEXT, CITEXT], TEXTS, |c, a, _| matches(c, a, &folding(a, 2)))
        .set(),
    function("regexp_matches", &[CITEXT, CITEXT, TEXT], TEXTS, |c, a, _| {
        matches(c, a, &folding(a, 2))
    })
    .set(),
    function("regexp_split_to_array", &[CITEXT, CITEXT], TEXTS, |c, a, _| {
        split(c, a, &folding(a, 2))
    }),
    function("regexp_split_to_array", &[CITEXT, CITEXT, TEXT], TEXTS, |c, a, _| {
        split(c, a, &folding(a, 2))
    }),
    function("regexp_split_to_table", &[CITEXT, CITEXT], TEXT, |c, a, _| {
        split(c, a, &folding(a, 2))
    })
    .set(),
    function("regexp_split_to_table", &[CITEXT, CITEXT, TEXT], TEXT, |c, a, _| {
        split(c, a, &folding(a, 2))
    })
    .set(),
    function("regexp_replace", &[CITEXT, CITEXT, TEXT], TEXT, |c, a, _| replace(c, a, 1, 1, "i")),
    function("regexp_replace", &[CITEXT, CITEXT, TEXT, TEXT], TEXT, |c, a, _| {
        replace(c, a, 1, i64::from(!a[3].as_text().contains('g')), &folding(a, 3))
    }),
    function("similar_to_escape", &[TEXT], TEXT, |_, a, _| {
        Ok(Datum::text(similar_pattern(a[0].as_text(), Some('\\'))))
    }),
    function("similar_to_escape", &[TEXT, TEXT], TEXT, |_, a, _| {
        let pattern = super::operator::like_escape(a)?;
        Ok(Datum::text(similar_pattern(pattern.as_text(), Some('\\'))))
    }),
];

fn int(arguments: &[Datum], at: usize, absent: i64) -> i64 {
    arguments.get(at).and_then(Datum::as_int).unwrap_or(absent)
}

/// The flags of a function over `citext`, which ignores case unless they have `c`.
fn folding(arguments: &[Datum], at: usize) -> String {
    format!("i{}", arguments.get(at).map_or("", Datum::as_text))
}

/// The flags of a function for which `g` means nothing.
fn for_one<'a>(name: &str, flags: &'a Datum) -> Result<&'a str> {
    if flags.as_text().contains('g') {
        let message = format!("{name}() does not support the \"global\" option");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    Ok(flags.as_text())
}

/// Which group a function returns.
fn group_number(arguments: &[Datum], at: usize) -> Result<usize> {
    let number = int(arguments, at, 0);
    usize::try_from(number).or_else(|_| {
        let message = format!("invalid value for parameter \"subexpr\": {number}");
        refuse(state::INVALID_PARAMETER_VALUE, message)
    })
}

/// The second argument as an expression.
fn flagged(arguments: &[Datum], flags: &str) -> Result<Rc<Matcher>> {
    let mut options = Options::default();
    // `g` is for the caller. POSIX's extended dialect differs only in what a backslash means.
    let is_extended = flags.contains('e') && arguments[1].as_text().contains('\\');
    if flags.contains('b') || is_extended {
        return Err(Error::unsupported("A regular expression in this dialect of POSIX").into());
    }
    for flag in flags.chars().filter(|flag| !"gae".contains(*flag)) {
        options = options.with(flag).ok_or_else(|| {
            let message = format!("invalid regular expression option: \"{flag}\"");
            Error::new(state::INVALID_PARAMETER_VALUE, message)
        })?;
    }
    Ok(matcher_with(arguments[1].as_text(), options)?)
}

/// The expression that a pattern of SIMILAR TO stands for. `greedy` is false where its parts are to
/// match as little as they can.
fn similar_expression(pattern: &str, escape: Option<char>, greedy: bool) -> String {
    let (mut result, mut brackets, mut first_member) = (String::new(), 0_usize, 0);
    let mut letters = pattern.chars();
    while let Some(letter) = letters.next() {
        match letter {
            letter if Some(letter) == escape => {
                result.push('\\');
                result.extend(letters.next());
            }
            '\\' => result.push_str("\\\\"),
            // A bracket that comes first is a member.
            ']' if brackets > 0 && !matches!(&result[first_member..], "" | "^") => {
                brackets -= 1;
                result.push(']');
            }
            '[' if brackets == 0 || letters.as_str().starts_with([':', '.', '=']) => {
                brackets += 1;
                result.push('[');
                first_member = result.len();
            }
            letter if brackets > 0 => result.push(letter),
            '%' => result.push_str(if greedy { ".*" } else { ".*?" }),
            '_' => result.push('.'),
            '(' => result.push_str("(?:"),
            '.' | '^' | '$' => result.extend(['\\', letter]),
            letter => result.push(letter),
        }
    }
    result
}

pub fn similar_pattern(pattern: &str, escape: Option<char>) -> String {
    format!("^(?:{})$", similar_expression(pattern, escape, true))
}

/// A quantifier behind `%` is an error. Rust's dialect accepts it, and `%*%` would match any text.
pub fn similar_matcher(pattern: &str) -> Result<Rc<Matcher>> {
    let found = matcher(&similar_pattern(pattern, Some('\\')), false)?;
    if found.is_rust_dialect() && ["%*", "%+", "%{"].iter().any(|pair| pattern.contains(pair)) {
        return Err(refused("quantifier operand invalid").into());
    }
    Ok(found)
}

/// `SUBSTRING(text SIMILAR pattern ESCAPE escape)`: the part between two escaped quotes.
pub(super) fn similar_part(
    context: &mut CallContext<'_>,
    text: &str,
    pattern: &str,
    escape: &str,
) -> Result<Datum> {
    let mut letters = escape.chars();
    let (escape, None) = (letters.next(), letters.next()) else {
        return Err(Error::new(state::INVALID_ESCAPE, "invalid escape string")
            .hint("Escape string must be empty or one character.")
            .into());
    };
    let separator = escape.map(|escape| format!("{escape}\""));
    let parts: Vec<&str> = match &separator {
        Some(separator) => pattern.split(separator.as_str()).collect(),
        None => vec![pattern],
    };
    let expression = match parts[..] {
        [whole] => format!("^({})$", similar_expression(whole, escape, true)),
        [before, part] => format!(
            "^(?:{})({})$",
            similar_expression(before, escape, false),
            similar_expression(part, escape, true)
        ),
        [before, part, after] => format!(
            "^(?:{})({})(?:{})$",
            similar_expression(before, escape, false),
            similar_expression(part, escape, true),
            similar_expression(after, escape, true)
        ),
        _ => {
            let message = "SQL regular expression may not contain more than two \
                           escape-double-quote separators";
            return refuse(state::INVALID_ESCAPE_USE, message);
        }
    };
    let found = matcher(&expression, false)?.find_at(text, 0, &mut context.meter())?;
    Ok(found.map_or(Datum::Null, |found| found.group(1, text)))
}

/// Where the character with this number begins, counted from 1. It may lie beyond the end.
fn offset(text: &str, start: i64) -> Result<usize> {
    if start < 1 {
        let message = format!("invalid value for parameter \"start\": {start}");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    let skipped = usize::try_from(start - 1).unwrap_or(usize::MAX);
    let mut offsets = text.char_indices().map(|(at, _)| at).chain([text.len()]);
    Ok(offsets.nth(skipped).unwrap_or(usize::MAX))
}

/// All groups, or the whole match if there are none.
fn groups(found: &Found, text: &str, context: &mut CallContext<'_>) -> Result<Datum> {
    let mut values = ListBuffer::default();
    for number in usize::from(found.groups() > 1)..found.groups() {
        values.push(found.group(number, text), context)?;
    }
    Ok(Datum::Array(Arc::new(Array::list(TEXT, 1, values.finish()))))
}

fn first_match(context: &mut CallContext<'_>, arguments: &[Datum], flags: &str) -> Result<Datum> {
    if flags.contains('g') {
        let message = "regexp_match() does not support the \"global\" option";
        return Err(Error::new(state::INVALID_PARAMETER_VALUE, message)
            .hint("Use the regexp_matches function instead.")
            .into());
    }
    let text = arguments[0].as_text();
    let found = flagged(arguments, flags)?.find_at(text, 0, &mut context.meter())?;
    found.map_or(Ok(Datum::Null), |found| groups(&found, text, context))
}

fn matches(context: &mut CallContext<'_>, arguments: &[Datum], flags: &str) -> Result<Datum> {
    let (matcher, text) = (flagged(arguments, flags)?, arguments[0].as_text());
    let (mut all, mut rows) = (matcher.all(text, 0), ListBuffer::default());
    while let Some(found) = next(&mut all, context)? {
        rows.push(groups(&found, text, context)?, context)?;
        if !flags.contains('g') {
            break;
        }
    }
    Ok(Datum::array(TEXTS, rows.finish()))
}

fn next(all: &mut Matches<'_>, context: &mut CallContext<'_>) -> Result<Option<Found>> {
    all.next_match(&mut context.meter())
}

fn split(context: &mut CallContext<'_>, arguments: &[Datum], flags: &str) -> Result<Datum> {
    let (matcher, text) = (flagged(arguments, flags)?, arguments[0].as_text());
    let (mut all, mut parts, mut start) = (matcher.all(text, 0), ListBuffer::default(), 0);
    while let Some(found) = next(&mut all, context)? {
        let found = found.whole();
        // An empty match separates characters, but not at the ends or right behind another match.
        if found.end > start && found.start < text.len() {
            parts.push(Datum::text(&text[start..found.start]), context)?;
            start = found.end;
        }
    }
    parts.push(Datum::text(&text[start..]), context)?;
    Ok(Datum::array(TEXT, parts.finish()))
}

fn count(context: &mut CallContext<'_>, arguments: &[Datum], flags: &str) -> Result<Datum> {
    let text = arguments[0].as_text();
    let start = offset(text, int(arguments, 2, 1))?;
    let matcher = flagged(arguments, flags)?;
    let (mut all, mut found) = (matcher.all(text, start), 0);
    while next(&mut all, context)?.is_some() {
        found += 1;
    }
    Ok(Datum::Int(found))
}

/// The match whose number the fourth argument is, from the third one on.
fn nth(context: &mut CallContext<'_>, arguments: &[Datum], flags: &str) -> Result<Option<Found>> {
    let (text, wanted) = (arguments[0].as_text(), int(arguments, 3, 1));
    let start = offset(text, int(arguments, 2, 1))?;
    let Ok(wanted @ 1..) = usize::try_from(wanted) else {
        let message = format!("invalid value for parameter \"n\": {wanted}");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    };
    let matcher = flagged(arguments, flags)?;
    let mut all = matcher.all(text, start);
    for _ in 1..wanted {
        if next(&mut all, context)?.is_none() {
            return Ok(None);
        }
    }
    next(&mut all, context)
}

fn part(context: &mut CallContext<'_>, arguments: &[Datum], flags: &str) -> Result<Datum> {
    let number = group_number(arguments, 5)?;
    let text = arguments[0].as_text();
    let found = nth(context, arguments, flags)?;
    let range = found.and_then(|found| subexpression(&found, number));
    Ok(range.map_or(Datum::Null, |range| Datum::text(&text[range])))
}

/// In a pattern without groups, the whole match is also the first group.
fn subexpression(found: &Found, number: usize) -> Option<std::ops::Range<usize>> {
    found.range(if number == 1 && found.groups() == 1 { 0 } else { number })
}

fn position(context: &mut CallContext<'_>, arguments: &[Datum], flags: &str) -> Result<Datum> {
    let text = arguments[0].as_text();
    let end = int(arguments, 4, 0);
    if !(0..=1).contains(&end) {
        let message = format!("invalid value for parameter \"endoption\": {end}");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    let number = group_number(arguments, 6)?;
    let found = nth(context, arguments, flags)?;
    let range = found.and_then(|found| subexpression(&found, number));
    let at = range.map(|range| if end == 1 { range.end } else { range.start });
    let place = at.map_or(0, |at| text[..at].chars().count() + 1);
    Ok(Datum::Int(i64::try_from(place).unwrap_or(i64::MAX)))
}

/// Replaces the match with this number, counted from 1, or all for 0.
fn replace(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    start: i64,
    number: i64,
    flags: &str,
) -> Result<Datum> {
    if number < 0 {
        let message = format!("invalid value for parameter \"n\": {number}");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    let text = arguments[0].as_text();
    let start = offset(text, start)?;
    let matcher = flagged(arguments, flags)?;
    let replacement = replacement(arguments[2].as_text());
    let (mut result, mut copied) = (TextBuffer::default(), 0);
    let (mut all, mut count) = (matcher.all(text, start), 0);
    while let Some(found) = next(&mut all, context)? {
        count += 1;
        if number != 0 && count != number {
            continue;
        }
        let whole = found.whole();
        result.push(&text[copied..whole.start], context)?;
        context.charge(1 + arguments[2].as_text().len() / 1024)?;
        for part in &replacement {
            let part = match part {
                Part::Text(text) => text,
                Part::Group(number) => found.text(*number, text).unwrap_or_default(),
            };
            result.push(part, context)?;
        }
        copied = whole.end;
        if number != 0 {
            break;
        }
    }
    result.push(&text[copied..], context)?;
    Ok(result.finish())
}

/// A part of a replacement.
enum Part {
    Text(String),
    Group(usize),
}

/// `\1` is a group, and `\&` the whole match.
fn replacement(written: &str) -> Vec<Part> {
    let (mut parts, mut text) = (Vec::new(), String::new());
    let mut letters = written.chars().peekable();
    while let Some(letter) = letters.next() {
        let group = match letters.peek() {
            Some('&') => Some(0),
            Some(digit) => digit.to_digit(10).filter(|group| *group > 0),
            None => None,
        };
        match group.and_then(|group| usize::try_from(group).ok()) {
            Some(group) if letter == '\\' => {
                parts.push(Part::Text(std::mem::take(&mut text)));
                parts.push(Part::Group(group));
                letters.next();
            }
            _ => {
                text.push(letter);
                if letter == '\\' && letters.peek() == Some(&'\\') {
                    letters.next();
                }
            }
        }
    }
    parts.push(Part::Text(text));
    parts
}
