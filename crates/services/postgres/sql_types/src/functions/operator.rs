//! Operators as functions: arithmetic, matching, and access to documents and arrays.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::error::{Error, state};
use crate::functions::buffer::{TextBuffer, joined_bytes};
use crate::functions::{CallContext, Function, function, refuse};
use crate::matcher::matcher;
use crate::value::cast::{Strictness, cast, fits, integer_out_of_range};
use crate::value::data_type::DataType;
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::value::json::Json;
use crate::value::json_text;
use crate::value::jsonb::JsonRef;
use crate::work::Result;

/// Keys of `?|` and `?&` that are each looked for in the document. More are looked up in a set.
const WALKED_KEYS: usize = 8;

pub static FUNCTIONS: &[Function] = &[
    function("+", &[INT2, INT2], INT2, |_, a, _| integer(a, INT2, i64::checked_add)),
    function("+", &[INT4, INT4], INT4, |_, a, _| integer(a, INT4, i64::checked_add)),
    function("+", &[INT8, INT8], INT8, |_, a, _| integer(a, INT8, i64::checked_add)),
    function("-", &[INT2, INT2], INT2, |_, a, _| integer(a, INT2, i64::checked_sub)),
    function("-", &[INT4, INT4], INT4, |_, a, _| integer(a, INT4, i64::checked_sub)),
    function("-", &[INT8, INT8], INT8, |_, a, _| integer(a, INT8, i64::checked_sub)),
    function("*", &[INT2, INT2], INT2, |_, a, _| integer(a, INT2, i64::checked_mul)),
    function("*", &[INT4, INT4], INT4, |_, a, _| integer(a, INT4, i64::checked_mul)),
    function("*", &[INT8, INT8], INT8, |_, a, _| integer(a, INT8, i64::checked_mul)),
    function("/", &[INT2, INT2], INT2, |_, a, _| divide(a, INT2)),
    function("/", &[INT4, INT4], INT4, |_, a, _| divide(a, INT4)),
    function("/", &[INT8, INT8], INT8, |_, a, _| divide(a, INT8)),
    function("%", &[INT2, INT2], INT2, |_, a, _| remainder(a)),
    function("%", &[INT4, INT4], INT4, |_, a, _| remainder(a)),
    function("%", &[INT8, INT8], INT8, |_, a, _| remainder(a)),
    function("+", &[NUMERIC, NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().add(&a[1].as_numeric())?))
    }),
    function("-", &[NUMERIC, NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().subtract(&a[1].as_numeric())?))
    }),
    function("*", &[NUMERIC, NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().multiply(&a[1].as_numeric())?))
    }),
    function("/", &[NUMERIC, NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().divide(&a[1].as_numeric())?))
    }),
    function("%", &[NUMERIC, NUMERIC], NUMERIC, |_, a, _| {
        Ok(Datum::numeric(a[0].as_numeric().remainder(&a[1].as_numeric())?))
    }),
    function("+", &[FLOAT4, FLOAT4], FLOAT4, |_, a, _| {
        float(a[0].as_float() + a[1].as_float(), a, true)
    }),
    function("-", &[FLOAT4, FLOAT4], FLOAT4, |_, a, _| {
        float(a[0].as_float() - a[1].as_float(), a, true)
    }),
    function("*", &[FLOAT4, FLOAT4], FLOAT4, |_, a, _| multiply_floats(a, true)),
    function("/", &[FLOAT4, FLOAT4], FLOAT4, |_, a, _| divide_floats(a, true)),
    function("+", &[FLOAT8, FLOAT8], FLOAT8, |_, a, _| {
        float(a[0].as_float() + a[1].as_float(), a, false)
    }),
    function("-", &[FLOAT8, FLOAT8], FLOAT8, |_, a, _| {
        float(a[0].as_float() - a[1].as_float(), a, false)
    }),
    function("*", &[FLOAT8, FLOAT8], FLOAT8, |_, a, _| multiply_floats(a, false)),
    function("/", &[FLOAT8, FLOAT8], FLOAT8, |_, a, _| divide_floats(a, false)),
    function("+", &[FLOAT4, FLOAT8], FLOAT8, |_, a, _| {
        float(a[0].as_float() + a[1].as_float(), a, false)
    }),
    function("+", &[FLOAT8, FLOAT4], FLOAT8, |_, a, _| {
        float(a[0].as_float() + a[1].as_float(), a, false)
    }),
    function("-", &[FLOAT4, FLOAT8], FLOAT8, |_, a, _| {
        float(a[0].as_float() - a[1].as_float(), a, false)
    }),
    function("-", &[FLOAT8, FLOAT4], FLOAT8, |_, a, _| {
        float(a[0].as_float() - a[1].as_float(), a, false)
    }),
    function("*", &[FLOAT4, FLOAT8], FLOAT8, |_, a, _| multiply_floats(a, false)),
    function("*", &[FLOAT8, FLOAT4], FLOAT8, |_, a, _| multiply_floats(a, false)),
    function("/", &[FLOAT4, FLOAT8], FLOAT8, |_, a, _| divide_floats(a, false)),
    function("/", &[FLOAT8, FLOAT4], FLOAT8, |_, a, _| divide_floats(a, false)),
    function("^", &[FLOAT8, FLOAT8], FLOAT8, |_, a, _| super::math::power(a)),
    function("-", &[INT2], INT2, |_, a, _| {
        integer(&[Datum::Int(0), a[0].clone()], INT2, i64::checked_sub)
    }),
    function("-", &[INT4], INT4, |_, a, _| {
        integer(&[Datum::Int(0), a[0].clone()], INT4, i64::checked_sub)
    }),
    function("-", &[INT8], INT8, |_, a, _| {
        integer(&[Datum::Int(0), a[0].clone()], INT8, i64::checked_sub)
    }),
    function("-", &[NUMERIC], NUMERIC, |_, a, _| Ok(Datum::numeric(a[0].as_numeric().negate()))),
    function("-", &[FLOAT4], FLOAT4, |_, a, _| Ok(Datum::Float(-a[0].as_float()))),
    function("-", &[FLOAT8], FLOAT8, |_, a, _| Ok(Datum::Float(-a[0].as_float()))),
    function("&", &[INT4, INT4], INT4, |_, a, _| bits(a, |a, b| a & b)),
    function("&", &[INT8, INT8], INT8, |_, a, _| bits(a, |a, b| a & b)),
    function("&", &[INT2, INT2], INT2, |_, a, _| bits(a, |a, b| a & b)),
    function("|", &[INT2, INT2], INT2, |_, a, _| bits(a, |a, b| a | b)),
    function("|", &[INT4, INT4], INT4, |_, a, _| bits(a, |a, b| a | b)),
    function("|", &[INT8, INT8], INT8, |_, a, _| bits(a, |a, b| a | b)),
    function("#", &[INT2, INT2], INT2, |_, a, _| bits(a, |a, b| a ^ b)),
    function("#", &[INT4, INT4], INT4, |_, a, _| bits(a, |a, b| a ^ b)),
    function("#", &[INT8, INT8], INT8, |_, a, _| bits(a, |a, b| a ^ b)),
    // The processor shifts a smallint as an integer.
    function("<<", &[INT2, INT4], INT2, |_, a, _| {
        bits(a, |a, b| i64::from((a as i32).wrapping_shl(b as u32) as i16))
    }),
    function("<<", &[INT4, INT4], INT4, |_, a, _| {
        bits(a, |a, b| i64::from((a as i32).wrapping_shl(b as u32)))
    }),
    function("<<", &[INT8, INT4], INT8, |_, a, _| bits(a, |a, b| a.wrapping_shl(b as u32))),
    function(">>", &[INT2, INT4], INT2, |_, a, _| {
        bits(a, |a, b| i64::from((a as i32).wrapping_shr(b as u32) as i16))
    }),
    function(">>", &[INT4, INT4], INT4, |_, a, _| {
        bits(a, |a, b| i64::from((a as i32).wrapping_shr(b as u32)))
    }),
    function(">>", &[INT8, INT4], INT8, |_, a, _| bits(a, |a, b| a.wrapping_shr(b as u32))),
    function("~", &[INT2], INT2, |_, a, _| Ok(Datum::Int(!a[0].as_int().unwrap_or(0)))),
    function("~", &[INT4], INT4, |_, a, _| Ok(Datum::Int(!a[0].as_int().unwrap_or(0)))),
    function("~", &[INT8], INT8, |_, a, _| Ok(Datum::Int(!a[0].as_int().unwrap_or(0)))),
    // Texts.
    function("||", &[TEXT, TEXT], TEXT, |c, a, _| {
        TextBuffer::joined(a.iter().map(Datum::as_text), c)
    }),
    function("||", &[TEXT, ANY], TEXT, |c, a, s| {
        let right = appended(c, &a[1], s.arguments[1])?;
        TextBuffer::joined([a[0].as_text(), right.as_text()].into_iter(), c)
    }),
    function("||", &[ANY, TEXT], TEXT, |c, a, s| {
        let left = appended(c, &a[0], s.arguments[0])?;
        TextBuffer::joined([left.as_text(), a[1].as_text()].into_iter(), c)
    }),
    function("||", &[BYTEA, BYTEA], BYTEA, |c, a, _| {
        joined_bytes(a.iter().map(Datum::as_bytes), c)
    }),
    function("||", &[ANYARRAY, ANYARRAY], ANYARRAY, |_, a, _| super::array::joined(a)).lenient(),
    function("||", &[ANYARRAY, ANYELEMENT], ANYARRAY, |c, a, s| {
        super::array::append(c, &a[0], a[1].clone(), s)
    })
    .lenient(),
    function("||", &[ANYELEMENT, ANYARRAY], ANYARRAY, |c, a, s| {
        super::array::prepend(c, a[0].clone(), &a[1], s)
    })
    .lenient(),
    function("~", &[TEXT, TEXT], BOOL, |c, a, _| matches(c, a, false)),
    function("~*", &[TEXT, TEXT], BOOL, |c, a, _| matches(c, a, true)),
    function("~~", &[TEXT, TEXT], BOOL, |c, a, _| {
        Ok(Datum::Bool(like(c, a[0].as_text(), a[1].as_text(), false)?))
    }),
    function("~~*", &[TEXT, TEXT], BOOL, |c, a, _| {
        Ok(Datum::Bool(like(c, a[0].as_text(), a[1].as_text(), true)?))
    }),
    function("^@", &[TEXT, TEXT], BOOL, |_, a, _| {
        Ok(Datum::Bool(a[0].as_text().starts_with(a[1].as_text())))
    }),
    function("~<~", &[TEXT, TEXT], BOOL, |_, a, _| {
        Ok(Datum::Bool(a[0].as_text() < a[1].as_text()))
    }),
    function("~<=~", &[TEXT, TEXT], BOOL, |_, a, _| {
        Ok(Datum::Bool(a[0].as_text() <= a[1].as_text()))
    }),
    function("~>=~", &[TEXT, TEXT], BOOL, |_, a, _| {
        Ok(Datum::Bool(a[0].as_text() >= a[1].as_text()))
    }),
    function("~>~", &[TEXT, TEXT], BOOL, |_, a, _| {
        Ok(Datum::Bool(a[0].as_text() > a[1].as_text()))
    }),
    function("~<~", &[CITEXT, CITEXT], BOOL, |_, a, _| Ok(Datum::Bool(a[0] < a[1]))),
    function("~<=~", &[CITEXT, CITEXT], BOOL, |_, a, _| Ok(Datum::Bool(a[0] <= a[1]))),
    function("~>=~", &[CITEXT, CITEXT], BOOL, |_, a, _| Ok(Datum::Bool(a[0] >= a[1]))),
    function("~>~", &[CITEXT, CITEXT], BOOL, |_, a, _| Ok(Datum::Bool(a[0] > a[1]))),
    function("like_escape", &[TEXT, TEXT], TEXT, |_, a, _| like_escape(a)),
    function("similar_to", &[TEXT, TEXT], BOOL, |c, a, _| is_similar(c, a)),
    function("any_matches", &[TEXT, TEXT, ANYARRAY], BOOL, |c, a, _| quantified(c, a, true)),
    function("all_match", &[TEXT, TEXT, ANYARRAY], BOOL, |c, a, _| quantified(c, a, false)),
    function("has_no_null", &[RECORD], BOOL, |_, a, _| match &a[0] {
        Datum::Record(record) => Ok(Datum::Bool(!record.values.iter().any(Datum::is_null))),
        value => Ok(Datum::Bool(!value.is_null())),
    })
    .lenient(),
    function("has_only_nulls", &[RECORD], BOOL, |_, a, _| match &a[0] {
        Datum::Record(record) => Ok(Datum::Bool(record.values.iter().all(Datum::is_null))),
        value => Ok(Datum::Bool(value.is_null())),
    })
    .lenient(),
    // Documents.
    function("->", &[JSON, TEXT], JSON, |_, a, _| Ok(written(member(&a[0], &a[1])))),
    function("->", &[JSON, INT4], JSON, |_, a, _| Ok(written(element(&a[0], &a[1])))),
    function("->", &[JSONB, TEXT], JSONB, |_, a, _| Ok(as_jsonb(jsonb_member(&a[0], &a[1])))),
    function("->", &[JSONB, INT4], JSONB, |_, a, _| Ok(as_jsonb(element_or_scalar(&a[0], &a[1])))),
    function("->>", &[JSON, TEXT], TEXT, |_, a, _| Ok(shown(member(&a[0], &a[1])))),
    function("->>", &[JSON, INT4], TEXT, |_, a, _| Ok(shown(element(&a[0], &a[1])))),
    function("->>", &[JSONB, TEXT], TEXT, |_, a, _| Ok(as_text(jsonb_member(&a[0], &a[1])))),
    function("->>", &[JSONB, INT4], TEXT, |_, a, _| Ok(as_text(element_or_scalar(&a[0], &a[1])))),
    function("#>", &[JSONB, 1009], JSONB, |_, a, _| Ok(as_jsonb(path(&a[0], elements(&a[1]))))),
    function("#>", &[JSON, 1009], JSON, |_, a, _| Ok(written(text_at(&a[0], &a[1])))),
    function("#>>", &[JSONB, 1009], TEXT, |_, a, _| Ok(as_text(path(&a[0], elements(&a[1]))))),
    function("#>>", &[JSON, 1009], TEXT, |_, a, _| Ok(shown(text_at(&a[0], &a[1])))),
    function("@>", &[JSONB, JSONB], BOOL, |c, a, _| holds(c, &a[0], &a[1])),
    function("<@", &[JSONB, JSONB], BOOL, |c, a, _| holds(c, &a[1], &a[0])),
    function("?", &[JSONB, TEXT], BOOL, |_, a, _| Ok(has_one(a))),
    function("?|", &[JSONB, 1009], BOOL, |_, a, _| has_any(a)),
    function("?&", &[JSONB, 1009], BOOL, |_, a, _| has_all(a)),
    // Clients whose parameters are question marks call these operators by their functions.
    function("jsonb_contains", &[JSONB, JSONB], BOOL, |c, a, _| holds(c, &a[0], &a[1])),
    function("jsonb_contained", &[JSONB, JSONB], BOOL, |c, a, _| holds(c, &a[1], &a[0])),
    function("jsonb_exists", &[JSONB, TEXT], BOOL, |_, a, _| Ok(has_one(a))),
    function("jsonb_exists_any", &[JSONB, 1009], BOOL, |_, a, _| has_any(a)),
    function("jsonb_exists_all", &[JSONB, 1009], BOOL, |_, a, _| has_all(a)),
    function("||", &[JSONB, JSONB], JSONB, |c, a, _| {
        super::json::concatenate(&*document(&a[0])?, &*document(&a[1])?, c)
    }),
    function("-", &[JSONB, TEXT], JSONB, |_, a, _| {
        super::json::without_keys(&*document(&a[0])?, &a[1..])
    }),
    function("-", &[JSONB, 1009], JSONB, |_, a, _| {
        super::json::without_keys(&*document(&a[0])?, elements(&a[1]))
    }),
    function("-", &[JSONB, INT4], JSONB, |_, a, _| {
        super::json::without_index(&*document(&a[0])?, a[1].as_int().unwrap_or(0))
    }),
    // Arrays.
    function("@>", &[ANYARRAY, ANYARRAY], BOOL, |_, a, _| Ok(Datum::Bool(includes(&a[0], &a[1])))),
    function("<@", &[ANYARRAY, ANYARRAY], BOOL, |_, a, _| Ok(Datum::Bool(includes(&a[1], &a[0])))),
    function("&&", &[ANYARRAY, ANYARRAY], BOOL, |_, a, _| {
        let known: BTreeSet<&Datum> = elements(&a[1]).iter().collect();
        let mut values = elements(&a[0]).iter();
        Ok(Datum::Bool(values.any(|value| !value.is_null() && known.contains(value))))
    }),
];

fn integer(arguments: &[Datum], kind: u32, compute: fn(i64, i64) -> Option<i64>) -> Result<Datum> {
    let (left, right) = (arguments[0].as_int().unwrap_or(0), arguments[1].as_int().unwrap_or(0));
    let result = compute(left, right).filter(|&result| fits(result, kind));
    Ok(Datum::Int(result.ok_or_else(|| integer_out_of_range(kind))?))
}

/// A value as `||` appends it: as its cast to text.
fn appended(context: &CallContext<'_>, value: &Datum, from: DataType) -> Result<Datum, Error> {
    cast(value.clone(), from, DataType::TEXT, Strictness::Explicit, &context.forms)
}

fn division_by_zero() -> Error {
    Error::new(state::DIVISION_BY_ZERO, "division by zero")
}

fn divide(arguments: &[Datum], kind: u32) -> Result<Datum> {
    if arguments[1].as_int() == Some(0) {
        return Err(division_by_zero().into());
    }
    integer(arguments, kind, i64::checked_div)
}

fn remainder(arguments: &[Datum]) -> Result<Datum> {
    match (arguments[0].as_int(), arguments[1].as_int()) {
        (Some(left), Some(right)) if right != 0 => Ok(Datum::Int(left.wrapping_rem(right))),
        _ => Err(division_by_zero().into()),
    }
}

fn float(result: f64, arguments: &[Datum], single: bool) -> Result<Datum> {
    let result = if single { f64::from(result as f32) } else { result };
    if result.is_infinite() && arguments.iter().all(|value| value.as_float().is_finite()) {
        return Err(Error::new(state::NUMERIC_OUT_OF_RANGE, "value out of range: overflow").into());
    }
    Ok(Datum::Float(result))
}

/// A product of numbers other than zero must not become zero.
fn multiply_floats(arguments: &[Datum], single: bool) -> Result<Datum> {
    let (left, right) = (arguments[0].as_float(), arguments[1].as_float());
    without_underflow(left * right, left == 0.0 || right == 0.0, arguments, single)
}

fn without_underflow(
    result: f64,
    may_be_zero: bool,
    arguments: &[Datum],
    single: bool,
) -> Result<Datum> {
    let result = float(result, arguments, single)?;
    if result.as_float() == 0.0 && !may_be_zero {
        return refuse(state::NUMERIC_OUT_OF_RANGE, "value out of range: underflow");
    }
    Ok(result)
}

fn divide_floats(arguments: &[Datum], single: bool) -> Result<Datum> {
    let (left, right) = (arguments[0].as_float(), arguments[1].as_float());
    if right == 0.0 && !left.is_nan() {
        return Err(division_by_zero().into());
    }
    without_underflow(left / right, left == 0.0 || right.is_infinite(), arguments, single)
}

fn bits(arguments: &[Datum], compute: fn(i64, i64) -> i64) -> Result<Datum> {
    Ok(Datum::Int(compute(arguments[0].as_int().unwrap_or(0), arguments[1].as_int().unwrap_or(0))))
}

pub(super) fn matches(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    ignore_case: bool,
) -> Result<Datum> {
    let (text, pattern) = (arguments[0].as_text(), arguments[1].as_text());
    // Clients look for a plain name as `^(name)$`, which needs no automaton.
    let plain = |text: &str| text.chars().all(|letter| letter.is_alphanumeric() || letter == '_');
    if let Some(name) = pattern.strip_prefix("^(").and_then(|rest| rest.strip_suffix(")$"))
        && plain(name)
        && !ignore_case
    {
        return Ok(Datum::Bool(text == name));
    }
    Ok(Datum::Bool(matcher(pattern, ignore_case)?.is_match(text, &mut context.meter())?))
}

pub(super) fn is_similar(context: &mut CallContext<'_>, arguments: &[Datum]) -> Result<Datum> {
    let matcher = super::pattern::similar_matcher(arguments[1].as_text())?;
    Ok(Datum::Bool(matcher.is_match(arguments[0].as_text(), &mut context.meter())?))
}

/// `%` stands for any text, `_` for any character, and a backslash takes the next one as it is.
pub(super) fn like(
    context: &mut CallContext<'_>,
    text: &str,
    pattern: &str,
    ignore_case: bool,
) -> Result<bool> {
    if ignore_case {
        return is_like(&text.to_lowercase(), &pattern.to_lowercase(), |steps| {
            context.charge(steps)
        });
    }
    is_like(text, pattern, |steps| context.charge(steps))
}

/// `charge` is told of steps that go back in the text.
fn is_like(text: &str, pattern: &str, charge: impl FnMut(usize) -> Result<()>) -> Result<bool> {
    match pattern.bytes().any(|byte| matches!(byte, b'_' | b'\\')) {
        true => matches_by_letters(text, pattern, charge),
        false => Ok(has_parts(text, pattern)),
    }
}

/// For a pattern whose only wildcard is `%`. The first place of each part leaves most for the next.
fn has_parts(text: &str, pattern: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('%') else { return text == pattern };
    let (middle, last) = rest.rsplit_once('%').unwrap_or(("", rest));
    let Some(text) = text.strip_prefix(first).and_then(|text| text.strip_suffix(last)) else {
        return false;
    };
    // `contains` is faster than a search for the place.
    let Some((earlier, latest)) = middle.rsplit_once('%') else { return text.contains(middle) };
    let behind = earlier.split('%').try_fold(text, |text, part| Some(text.split_once(part)?.1));
    behind.is_some_and(|text| text.contains(latest))
}

fn matches_by_letters(
    text: &str,
    pattern: &str,
    mut charge: impl FnMut(usize) -> Result<()>,
) -> Result<bool> {
    let text: Vec<char> = text.chars().collect();
    let pattern: Vec<char> = pattern.chars().collect();
    let (mut at, mut place) = (0, 0);
    // Where to go on after the last `%` if the rest does not match.
    let mut retry: Option<(usize, usize)> = None;
    loop {
        let matched = match pattern.get(place) {
            Some('%') => {
                retry = Some((at, place + 1));
                place += 1;
                continue;
            }
            Some('\\') => match pattern.get(place + 1) {
                Some(letter) if text.get(at) == Some(letter) => Some(2),
                Some(_) => None,
                None => {
                    let message = "LIKE pattern must not end with escape character";
                    return refuse(state::INVALID_ESCAPE, message);
                }
            },
            Some('_') if at < text.len() => Some(1),
            Some(letter) if text.get(at) == Some(letter) => Some(1),
            Some(_) => None,
            None if at == text.len() => return Ok(true),
            None => None,
        };
        match (matched, retry) {
            (Some(length), _) => {
                at += 1;
                place += length;
            }
            (None, Some((start, after))) if start < text.len() => {
                charge((at - start) / 64)?;
                retry = Some((start + 1, after));
                (at, place) = (start + 1, after);
            }
            (None, _) => return Ok(false),
        }
    }
}

/// Rewrites a pattern with another escape character into one with a backslash.
pub(super) fn like_escape(arguments: &[Datum]) -> Result<Datum> {
    let escape = arguments[1].as_text();
    let mut letters = escape.chars();
    let (escape, None) = (letters.next(), letters.next()) else {
        return Err(Error::new(state::INVALID_ESCAPE, "invalid escape string")
            .hint("Escape string must be empty or one character.")
            .into());
    };
    let mut result = String::new();
    let mut pattern = arguments[0].as_text().chars();
    while let Some(letter) = pattern.next() {
        if Some(letter) == escape {
            result.push('\\');
            result.extend(pattern.next());
        } else {
            if letter == '\\' {
                result.push('\\');
            }
            result.push(letter);
        }
    }
    Ok(Datum::text(result))
}

pub(super) fn quantified(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    any: bool,
) -> Result<Datum> {
    let symbol = arguments[0].as_text();
    let (negated, name) = match symbol.strip_prefix('!') {
        Some(rest) => (true, rest),
        None => (false, symbol),
    };
    let mut open = false;
    for pattern in elements(&arguments[2]) {
        if pattern.is_null() {
            open = true;
            continue;
        }
        let (text, pattern_text) = (arguments[1].as_text(), pattern.as_text());
        let found = match name {
            "~~" | "LIKE" => like(context, text, pattern_text, false)?,
            "~~*" | "ILIKE" => like(context, text, pattern_text, true)?,
            "~" => matcher(pattern_text, false)?.is_match(text, &mut context.meter())?,
            "~*" => matcher(pattern_text, true)?.is_match(text, &mut context.meter())?,
            other => return Err(Error::unsupported(format!("{other} ANY or ALL")).into()),
        };
        if (found != negated) == any {
            return Ok(Datum::Bool(any));
        }
    }
    Ok(if open { Datum::Null } else { Datum::Bool(!any) })
}

pub fn document(value: &Datum) -> Result<Arc<Json>, Error> {
    match value {
        Datum::Json(json) => json.tree().cloned(),
        value => Json::parse(value.as_text()).map(Arc::new),
    }
}

/// `None` unless the value is of the type jsonb or hstore.
pub(super) fn root(value: &Datum) -> Option<JsonRef<'_>> {
    if let Datum::Json(json) = value { Some(json.root()) } else { None }
}

pub(super) fn as_jsonb(found: Option<JsonRef<'_>>) -> Datum {
    found.map_or(Datum::Null, JsonRef::to_jsonb)
}

pub(super) fn as_text(found: Option<JsonRef<'_>>) -> Datum {
    found.map_or(Datum::Null, JsonRef::to_text)
}

pub(super) fn jsonb_member<'a>(json: &'a Datum, key: &Datum) -> Option<JsonRef<'a>> {
    root(json)?.get(key.as_text())
}

fn member<'a>(json: &'a Datum, key: &Datum) -> Option<&'a str> {
    json_text::member(json.as_text(), key.as_text())
}

fn element<'a>(json: &'a Datum, position: &Datum) -> Option<&'a str> {
    json_text::element(json.as_text(), position.as_int().unwrap_or(0))
}

/// For `->` and `->>`, a scalar of the type jsonb is an array of one element.
fn element_or_scalar<'a>(json: &'a Datum, position: &Datum) -> Option<JsonRef<'a>> {
    let (json, position) = (root(json)?, position.as_int()?);
    match json.type_name() {
        "array" | "object" => json.index(position),
        _ => matches!(position, 0 | -1).then_some(json),
    }
}

/// A part of a document of the type json, which stays as it was written.
fn written(found: Option<&str>) -> Datum {
    found.map_or(Datum::Null, Datum::text)
}

fn shown(found: Option<&str>) -> Datum {
    found.and_then(json_text::plain).map_or(Datum::Null, Datum::text)
}

fn text_at<'a>(json: &'a Datum, keys: &Datum) -> Option<&'a str> {
    let keys = elements(keys);
    if keys.iter().any(Datum::is_null) {
        return None;
    }
    keys.iter().try_fold(json.as_text(), |json, key| match json_text::is_array(json) {
        true => json_text::element(json, key.as_text().trim().parse().ok()?),
        false => json_text::member(json, key.as_text()),
    })
}

pub(super) fn path<'a>(json: &'a Datum, steps: &[Datum]) -> Option<JsonRef<'a>> {
    root(json)?.at_path(steps)
}

pub(super) fn holds(context: &mut CallContext<'_>, whole: &Datum, part: &Datum) -> Result<Datum> {
    let (Datum::Json(whole), Datum::Json(part)) = (whole, part) else { return Ok(Datum::Null) };
    Ok(Datum::Bool(whole.contains(part, &mut |units| context.charge(units))?))
}

fn has_one(arguments: &[Datum]) -> Datum {
    Datum::Bool(root(&arguments[0]).is_some_and(|json| json.has_key(arguments[1].as_text())))
}

fn has_any(arguments: &[Datum]) -> Result<Datum> {
    Ok(Datum::Bool(has_each(arguments)?.contains(&true)))
}

fn has_all(arguments: &[Datum]) -> Result<Datum> {
    Ok(Datum::Bool(!has_each(arguments)?.contains(&false)))
}

/// Whether a document has each key of an array that is not NULL.
fn has_each(arguments: &[Datum]) -> Result<Vec<bool>> {
    let keys = elements(&arguments[1]);
    let is_few = keys.len() <= WALKED_KEYS;
    let keys = keys.iter().filter(|key| !key.is_null()).map(Datum::as_text);
    if let Some(json) = root(&arguments[0]).filter(|_| is_few) {
        return Ok(keys.map(|key| json.has_key(key)).collect());
    }
    Ok(match &*document(&arguments[0])? {
        Json::Array(values) => {
            let texts = values.iter().filter_map(|value| JsonRef::Tree(value).string());
            let texts: BTreeSet<_> = texts.collect();
            keys.map(|key| texts.contains(key)).collect()
        }
        json => keys.map(|key| JsonRef::Tree(json).has_key(key)).collect(),
    })
}

pub fn elements(value: &Datum) -> &[Datum] {
    match value {
        Datum::Array(array) => &array.values,
        _ => &[],
    }
}

fn includes(all: &Datum, wanted: &Datum) -> bool {
    let known: BTreeSet<&Datum> = elements(all).iter().collect();
    elements(wanted).iter().all(|value| !value.is_null() && known.contains(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_a_whole() {
        let found = |text, pattern| is_like(text, pattern, |_| Ok(())).unwrap();
        assert!(found("hello", "h%o") && found("hello", "_ell_") && found("", "%"));
        assert!(found("a%b", "a\\%b") && !found("axb", "a\\%b"));
        assert!(found("aXbXc", "%X_") && !found("aXb", "%X"));
        assert!(is_like("x", "\\", |_| Ok(())).is_err());
        assert!(!found(&"a".repeat(5000), &"%a".repeat(10).replace("%a", "%a%b")));
    }

    #[test]
    fn parts_match_as_letters_do() {
        let words = |letters: &'static [char], longest: u32| {
            let base = letters.len();
            let word = move |length: u32, number: usize| {
                String::from_iter((0..length).map(|at| letters[number / base.pow(at) % base]))
            };
            (0..=longest)
                .flat_map(move |length| (0..base.pow(length)).map(move |at| word(length, at)))
        };
        for pattern in words(&['a', 'é', '%'], 5) {
            for text in words(&['a', 'é'], 4) {
                let plain = matches_by_letters(&text, &pattern, |_| Ok(())).unwrap();
                assert_eq!(has_parts(&text, &pattern), plain, "{text} like {pattern}");
            }
        }
    }
}
