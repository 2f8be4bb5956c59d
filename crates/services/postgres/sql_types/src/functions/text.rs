//! Functions over texts and bytes.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::{Error, state};
use crate::functions::buffer::{ListBuffer, TextBuffer};
use crate::functions::{CallContext, Function, function, refuse};
use crate::matcher::{Found, matcher};
use crate::value::cast::{Strictness, cast};
use crate::value::data_type::{DataType, category, oid::*};
use crate::value::datum::Datum;
use crate::value::text_form::to_text;
use crate::work::Result;

pub static FUNCTIONS: &[Function] = &[
    function("lower", &[TEXT], TEXT, |_, a, _| Ok(Datum::text(a[0].as_text().to_lowercase()))),
    function("upper", &[TEXT], TEXT, |_, a, _| Ok(Datum::text(a[0].as_text().to_uppercase()))),
    function("initcap", &[TEXT], TEXT, |_, a, _| Ok(Datum::text(capitalised(a[0].as_text())))),
    function("length", &[TEXT], INT4, |_, a, _| Ok(int(a[0].as_text().chars().count()))),
    function("char_length", &[TEXT], INT4, |_, a, _| Ok(int(a[0].as_text().chars().count()))),
    function("character_length", &[TEXT], INT4, |_, a, _| Ok(int(a[0].as_text().chars().count()))),
    function("octet_length", &[TEXT], INT4, |_, a, _| Ok(int(a[0].as_text().len()))),
    function("bit_length", &[TEXT], INT4, |_, a, _| Ok(int(a[0].as_text().len() * 8))),
    function("concat", &[ANY], TEXT, |c, a, s| joined(c, "", a, &s.arguments)).variadic().lenient(),
    function("concat_ws", &[TEXT, ANY], TEXT, |c, a, s| match &a[0] {
        Datum::Null => Ok(Datum::Null),
        separator => joined(c, separator.as_text(), &a[1..], &s.arguments[1..]),
    })
    .variadic()
    .lenient(),
    function("substring", &[TEXT, INT4], TEXT, |_, a, _| substring(a)),
    function("substring", &[TEXT, INT4, INT4], TEXT, |_, a, _| substring(a)),
    function("substr", &[TEXT, INT4], TEXT, |_, a, _| substring(a)),
    function("substr", &[TEXT, INT4, INT4], TEXT, |_, a, _| substring(a)),
    function("substring", &[TEXT, TEXT], TEXT, |c, a, _| {
        let found = matcher(a[1].as_text(), false)?.find_at(a[0].as_text(), 0, &mut c.meter())?;
        let group = |found: Found| found.group(usize::from(found.groups() > 1), a[0].as_text());
        Ok(found.map_or(Datum::Null, group))
    }),
    function("substring", &[TEXT, TEXT, TEXT], TEXT, |c, a, _| {
        super::pattern::similar_part(c, a[0].as_text(), a[1].as_text(), a[2].as_text())
    }),
    function("overlay", &[TEXT, TEXT, INT4], TEXT, |_, a, _| overlay(a)),
    function("overlay", &[TEXT, TEXT, INT4, INT4], TEXT, |_, a, _| overlay(a)),
    function("left", &[TEXT, INT4], TEXT, |_, a, _| {
        let count = a[0].as_text().chars().count();
        Ok(Datum::text(a[0].as_text().chars().take(part_length(&a[1], count)).collect::<String>()))
    }),
    function("right", &[TEXT, INT4], TEXT, |_, a, _| {
        let count = a[0].as_text().chars().count();
        let skipped = count - part_length(&a[1], count);
        Ok(Datum::text(a[0].as_text().chars().skip(skipped).collect::<String>()))
    }),
    function("btrim", &[TEXT], TEXT, |_, a, _| Ok(Datum::text(a[0].as_text().trim_matches(' ')))),
    function("ltrim", &[TEXT], TEXT, |_, a, _| {
        Ok(Datum::text(a[0].as_text().trim_start_matches(' ')))
    }),
    function("rtrim", &[TEXT], TEXT, |_, a, _| {
        Ok(Datum::text(a[0].as_text().trim_end_matches(' ')))
    }),
    function("btrim", &[TEXT, TEXT], TEXT, |_, a, _| {
        let set = letters(&a[1]);
        Ok(Datum::text(a[0].as_text().trim_matches(|letter| set.contains(&letter))))
    }),
    function("ltrim", &[TEXT, TEXT], TEXT, |_, a, _| {
        let set = letters(&a[1]);
        Ok(Datum::text(a[0].as_text().trim_start_matches(|letter| set.contains(&letter))))
    }),
    function("rtrim", &[TEXT, TEXT], TEXT, |_, a, _| {
        let set = letters(&a[1]);
        Ok(Datum::text(a[0].as_text().trim_end_matches(|letter| set.contains(&letter))))
    }),
    function("lpad", &[TEXT, INT4], TEXT, |c, a, _| padded(c, a, " ", true)),
    function("lpad", &[TEXT, INT4, TEXT], TEXT, |c, a, _| padded(c, a, a[2].as_text(), true)),
    function("rpad", &[TEXT, INT4], TEXT, |c, a, _| padded(c, a, " ", false)),
    function("rpad", &[TEXT, INT4, TEXT], TEXT, |c, a, _| padded(c, a, a[2].as_text(), false)),
    function("repeat", &[TEXT, INT4], TEXT, |c, a, _| {
        let count = usize::try_from(a[1].as_int().unwrap_or(0)).unwrap_or(0);
        let mut result = TextBuffer::default();
        result.repeat(a[0].as_text(), count, c).map(|()| result.finish())
    }),
    function("replace", &[TEXT, TEXT, TEXT], TEXT, |c, a, _| replace(c, a)),
    function("translate", &[TEXT, TEXT, TEXT], TEXT, |_, a, _| {
        Ok(Datum::text(translated(a[0].as_text(), a[1].as_text(), a[2].as_text())))
    }),
    function("reverse", &[TEXT], TEXT, |_, a, _| {
        Ok(Datum::text(a[0].as_text().chars().rev().collect::<String>()))
    }),
    function("strpos", &[TEXT, TEXT], INT4, |_, a, _| {
        let found = a[0].as_text().find(a[1].as_text());
        Ok(int(found.map_or(0, |at| a[0].as_text()[..at].chars().count() + 1)))
    }),
    function("starts_with", &[TEXT, TEXT], BOOL, |_, a, _| {
        Ok(Datum::Bool(a[0].as_text().starts_with(a[1].as_text())))
    }),
    function("split_part", &[TEXT, TEXT, INT4], TEXT, |_, a, _| split_part(a)),
    function("string_to_array", &[TEXT, TEXT], 1009, |c, a, _| {
        split(c, &a[0], &a[1], &Datum::Null)
    })
    .lenient(),
    function("string_to_array", &[TEXT, TEXT, TEXT], 1009, |c, a, _| split(c, &a[0], &a[1], &a[2]))
        .lenient(),
    function("array_to_string", &[ANYARRAY, TEXT], TEXT, |c, a, _| unsplit(c, &a[0], &a[1], None)),
    function("array_to_string", &[ANYARRAY, TEXT, TEXT], TEXT, |c, a, _| match &a[1] {
        Datum::Null => Ok(Datum::Null),
        separator => unsplit(c, &a[0], separator, Some(&a[2]).filter(|one| !one.is_null())),
    })
    .lenient(),
    function("ascii", &[TEXT], INT4, |_, a, _| {
        Ok(Datum::Int(
            a[0].as_text().chars().next().map_or(0, |letter| i64::from(u32::from(letter))),
        ))
    }),
    function("chr", &[INT4], TEXT, |_, a, _| {
        let letter = u32::try_from(a[0].as_int().unwrap_or(0)).ok().and_then(char::from_u32);
        match letter.filter(|&letter| letter != '\0') {
            Some(letter) => Ok(Datum::text(letter.to_string())),
            None if a[0].as_int() == Some(0) => {
                refuse(state::PROGRAM_LIMIT, "null character not permitted")
            }
            None => refuse(state::PROGRAM_LIMIT, "requested character not valid for encoding"),
        }
    }),
    function("md5", &[TEXT], TEXT, |_, a, _| Ok(super::bytes::md5_text(a[0].as_text().as_bytes()))),
    function("quote_ident", &[TEXT], TEXT, |_, a, _| {
        Ok(Datum::text(crate::identifier::quoted(a[0].as_text())))
    }),
    function("quote_literal", &[TEXT], TEXT, |_, a, _| Ok(Datum::text(quoted(a[0].as_text())))),
    function("quote_literal", &[ANYELEMENT], TEXT, |c, a, s| {
        Ok(Datum::text(quoted(as_text(&a[0], s.arguments[0], c)?.as_text())))
    }),
    function("quote_nullable", &[ANYELEMENT], TEXT, |c, a, s| match &a[0] {
        Datum::Null => Ok(Datum::text("NULL")),
        value => Ok(Datum::text(quoted(as_text(value, s.arguments[0], c)?.as_text()))),
    })
    .lenient(),
    function("unistr", &[TEXT], TEXT, |_, a, _| unescaped(a[0].as_text())),
    function("quote_nullable", &[TEXT], TEXT, |_, a, _| match &a[0] {
        Datum::Null => Ok(Datum::text("NULL")),
        value => Ok(Datum::text(quoted(value.as_text()))),
    })
    .lenient(),
    function("to_hex", &[INT4], TEXT, |_, a, _| {
        Ok(Datum::text(format!("{:x}", a[0].as_int().unwrap_or(0) as i32)))
    }),
    function("to_hex", &[INT8], TEXT, |_, a, _| {
        Ok(Datum::text(format!("{:x}", a[0].as_int().unwrap_or(0))))
    }),
    function("to_char", &[ANY, TEXT], TEXT, |c, a, s| match category(s.arguments[0].oid) {
        'N' => Ok(super::number_format::to_char(&a[0], a[1].as_text())?),
        _ => super::time::time_format::to_char(c, &a[0], s.arguments[0].oid, a[1].as_text()),
    })
    .stable(),
    function("to_number", &[TEXT, TEXT], NUMERIC, |_, a, _| {
        Ok(super::number_format::to_number(a[0].as_text(), a[1].as_text())?)
    }),
];

/// As a cast writes it: true, not t.
fn as_text(value: &Datum, from: DataType, context: &CallContext<'_>) -> Result<Datum> {
    let how = Strictness::Explicit;
    Ok(cast(value.clone(), from, DataType::TEXT, how, &context.forms)?)
}

fn letters(set: &Datum) -> BTreeSet<char> {
    set.as_text().chars().collect()
}

fn int(value: usize) -> Datum {
    Datum::Int(i64::try_from(value).unwrap_or(i64::MAX))
}

fn replace(context: &mut CallContext<'_>, arguments: &[Datum]) -> Result<Datum> {
    let [text, from, to] = [0, 1, 2].map(|at| arguments[at].as_text());
    if from.is_empty() {
        return Ok(arguments[0].clone());
    }
    let mut result = TextBuffer::default();
    for (number, part) in text.split(from).enumerate() {
        result.push(if number > 0 { to } else { "" }, context)?;
        result.push(part, context)?;
    }
    Ok(result.finish())
}

fn capitalised(text: &str) -> String {
    let mut inside = false;
    let letters = text.chars().flat_map(|letter| {
        let result: Vec<char> = match inside {
            true => letter.to_lowercase().collect(),
            false => letter.to_uppercase().collect(),
        };
        inside = letter.is_alphanumeric();
        result
    });
    letters.collect()
}

fn joined(
    context: &mut CallContext<'_>,
    separator: &str,
    values: &[Datum],
    types: &[DataType],
) -> Result<Datum> {
    let (forms, mut result) = (context.forms, TextBuffer::default());
    let known = values.iter().zip(types).filter(|(value, _)| !value.is_null());
    for (place, (value, kind)) in known.enumerate() {
        result.push(if place == 0 { "" } else { separator }, context)?;
        result.push(&to_text(value, *kind, &forms), context)?;
    }
    Ok(result.finish())
}

/// Positions count from 1, and may begin before the text.
fn substring(arguments: &[Datum]) -> Result<Datum> {
    let start = arguments[1].as_int().unwrap_or(1);
    let end = match arguments.get(2) {
        Some(length) => match length.as_int().unwrap_or(0) {
            length if length < 0 => {
                return refuse(state::SUBSTRING, "negative substring length not allowed");
            }
            length => start.saturating_add(length),
        },
        None => i64::MAX,
    };
    let position = |value: i64| usize::try_from(value.max(1) - 1).unwrap_or(usize::MAX);
    let (start, end) = (position(start), position(end));
    let letters = arguments[0].as_text().chars().skip(start).take(end.saturating_sub(start));
    Ok(Datum::text(letters.collect::<String>()))
}

fn overlay(arguments: &[Datum]) -> Result<Datum> {
    let (text, new) = (arguments[0].as_text(), arguments[1].as_text());
    let (start, end) = replaced_part(arguments, new.chars().count())?;
    let before: String = text.chars().take(start).collect();
    let after: String = text.chars().skip(end).collect();
    Ok(Datum::text(before + new + &after))
}

/// Where the part begins and ends that `overlay` replaces.
pub(super) fn replaced_part(arguments: &[Datum], new: usize) -> Result<(usize, usize)> {
    let start = arguments[2].as_int().unwrap_or(1);
    let length = arguments.get(3).and_then(Datum::as_int).unwrap_or(new as i64);
    if start <= 0 {
        return refuse(state::SUBSTRING, "negative substring length not allowed");
    }
    let place = |place: i64| usize::try_from(place.max(0)).unwrap_or(0);
    Ok((place(start - 1), place((start - 1).saturating_add(length))))
}

/// How many characters `left` and `right` keep; a negative number drops as many.
fn part_length(value: &Datum, count: usize) -> usize {
    let wanted = value.as_int().unwrap_or(0);
    let size = usize::try_from(wanted.unsigned_abs()).unwrap_or(usize::MAX);
    if wanted < 0 { count.saturating_sub(size) } else { size.min(count) }
}

fn padded(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    filling: &str,
    left: bool,
) -> Result<Datum> {
    let text = arguments[0].as_text();
    let length = usize::try_from(arguments[1].as_int().unwrap_or(0)).unwrap_or(0);
    let count = text.chars().count();
    if count >= length {
        return Ok(Datum::text(text.chars().take(length).collect::<String>()));
    }
    let (mut result, letters) = (TextBuffer::default(), filling.chars().count().max(1));
    let (times, rest) = ((length - count) / letters, (length - count) % letters);
    result.push(if left { "" } else { text }, context)?;
    result.repeat(filling, times, context)?;
    result.push(&filling.chars().take(rest).collect::<String>(), context)?;
    result.push(if left { text } else { "" }, context)?;
    Ok(result.finish())
}

pub(super) fn translated(text: &str, from: &str, to: &str) -> String {
    let (mut to, mut known) = (to.chars(), BTreeMap::new());
    for letter in from.chars() {
        let other = to.next();
        known.entry(letter).or_insert(other);
    }
    text.chars().filter_map(|letter| known.get(&letter).copied().unwrap_or(Some(letter))).collect()
}

fn split_part(arguments: &[Datum]) -> Result<Datum> {
    let (text, separator) = (arguments[0].as_text(), arguments[1].as_text());
    let parts: Vec<&str> = match separator {
        "" => vec![text],
        separator => text.split(separator).collect(),
    };
    let wanted = arguments[2].as_int().unwrap_or(0);
    if wanted == 0 {
        return refuse(state::INVALID_PARAMETER_VALUE, "field position must not be zero");
    }
    let position = usize::try_from(wanted.unsigned_abs()).unwrap_or(usize::MAX);
    let position = if wanted > 0 { Some(position - 1) } else { parts.len().checked_sub(position) };
    Ok(Datum::text(position.and_then(|position| parts.get(position)).copied().unwrap_or("")))
}

pub(super) fn split(
    context: &mut CallContext<'_>,
    text: &Datum,
    separator: &Datum,
    null: &Datum,
) -> Result<Datum> {
    if text.is_null() {
        return Ok(Datum::Null);
    }
    let value = |part: &str| match null {
        Datum::Text(null) if **null == *part => Datum::Null,
        _ => Datum::text(part),
    };
    let (text, mut values) = (text.as_text(), ListBuffer::default());
    let mut push = |part: &str| values.push(value(part), context);
    match separator {
        _ if text.is_empty() => {}
        Datum::Null => text.chars().try_for_each(|letter| push(letter.encode_utf8(&mut [0; 4])))?,
        separator if separator.as_text().is_empty() => push(text)?,
        separator => text.split(separator.as_text()).try_for_each(push)?,
    }
    Ok(Datum::array(TEXT, values.finish()))
}

fn unsplit(
    context: &mut CallContext<'_>,
    array: &Datum,
    separator: &Datum,
    null: Option<&Datum>,
) -> Result<Datum> {
    let Datum::Array(array) = array else { return Ok(Datum::Null) };
    let (forms, mut result) = (context.forms, TextBuffer::default());
    let text = |value: &Datum| match (value, null) {
        (Datum::Null, null) => null.map(|null| null.as_text().to_owned()),
        (value, _) => Some(to_text(value, DataType::plain(array.element), &forms)),
    };
    for (place, text) in array.values.iter().filter_map(text).enumerate() {
        result.push(if place == 0 { "" } else { separator.as_text() }, context)?;
        result.push(&text, context)?;
    }
    Ok(result.finish())
}

/// Reads `\0061`, `\+000061`, `\u0061` and `\U00000061` as the letter `a`.
fn unescaped(text: &str) -> Result<Datum> {
    let (mut result, mut rest, mut first_half) = (String::new(), text, None);
    while let Some((before, after)) = rest.split_once('\\') {
        if first_half.is_some() && !before.is_empty() {
            break;
        }
        result.push_str(before);
        if let Some(after) = after.strip_prefix('\\') {
            result.push('\\');
            rest = after;
            continue;
        }
        let (mark, length) = match after.as_bytes().first() {
            Some(b'+') => (1, 6),
            Some(b'u') => (1, 4),
            Some(b'U') => (1, 8),
            _ => (0, 4),
        };
        let digits = after.get(mark..mark + length);
        let digits = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let Some(code) = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok()) else {
            return Err(Error::new(state::SYNTAX_ERROR, "invalid Unicode escape")
                .hint("Unicode escapes must be \\XXXX, \\+XXXXXX, \\uXXXX, or \\UXXXXXXXX.")
                .into());
        };
        rest = &after[mark + length..];
        let code = match (first_half.take(), code) {
            (None, 0xd800..0xdc00) => {
                first_half = Some(code);
                continue;
            }
            (Some(first), 0xdc00..0xe000) => 0x10000 + ((first - 0xd800) << 10) + (code & 0x3ff),
            (None, code) => code,
            _ => return refuse(state::SYNTAX_ERROR, "invalid Unicode surrogate pair"),
        };
        match char::from_u32(code).filter(|letter| *letter != '\0') {
            Some(letter) => result.push(letter),
            None if (0xdc00..0xe000).contains(&code) => {
                return refuse(state::SYNTAX_ERROR, "invalid Unicode surrogate pair");
            }
            None => {
                let message = format!("invalid Unicode code point: {code:04X}");
                return refuse(state::INVALID_PARAMETER_VALUE, message);
            }
        }
    }
    if first_half.is_some() {
        return refuse(state::SYNTAX_ERROR, "invalid Unicode surrogate pair");
    }
    Ok(Datum::text(result + rest))
}

pub fn quoted(text: &str) -> String {
    let escaped = text.replace('\'', "''");
    match escaped.contains('\\') {
        true => format!("E'{}'", escaped.replace('\\', "\\\\")),
        false => format!("'{escaped}'"),
    }
}
