//! Functions and operators over bit strings.

use crate::error::{Error, state};
use crate::functions::{Function, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::Result;

pub static FUNCTIONS: &[Function] = &[
    function("&", &[BIT, BIT], BIT, |_, a, _| combine(&a[0], &a[1], "AND", |a, b| a & b)),
    function("|", &[BIT, BIT], BIT, |_, a, _| combine(&a[0], &a[1], "OR", |a, b| a | b)),
    function("#", &[BIT, BIT], BIT, |_, a, _| combine(&a[0], &a[1], "XOR", |a, b| a ^ b)),
    function("~", &[BIT], BIT, |_, a, _| {
        let digits = a[0].as_text().bytes().map(|digit| if digit == b'1' { '0' } else { '1' });
        Ok(Datum::text(digits.collect::<String>()))
    }),
    function("<<", &[BIT, INT4], BIT, |_, a, _| Ok(shifted(a, 1))),
    function(">>", &[BIT, INT4], BIT, |_, a, _| Ok(shifted(a, -1))),
    function("||", &[VARBIT, VARBIT], VARBIT, |_, a, _| {
        Ok(Datum::text(format!("{}{}", a[0].as_text(), a[1].as_text())))
    }),
    function("length", &[BIT], INT4, |_, a, _| Ok(count(a[0].as_text().len()))),
    function("bit_length", &[BIT], INT4, |_, a, _| Ok(count(a[0].as_text().len()))),
    function("octet_length", &[BIT], INT4, |_, a, _| Ok(count(a[0].as_text().len().div_ceil(8)))),
    function("bit_count", &[BIT], INT8, |_, a, _| Ok(count(a[0].as_text().matches('1').count()))),
    function("get_bit", &[BIT, INT4], INT4, |_, a, _| {
        let place = place(a)?;
        Ok(Datum::Int(i64::from(a[0].as_text().as_bytes()[place] & 1)))
    }),
    function("set_bit", &[BIT, INT4, INT4], BIT, |_, a, _| {
        let (place, text) = (place(a)?, a[0].as_text());
        let digit = match a[2].as_int() {
            Some(0) => "0",
            Some(1) => "1",
            _ => return refuse(state::INVALID_PARAMETER_VALUE, "new bit must be 0 or 1"),
        };
        Ok(Datum::text([&text[..place], digit, &text[place + 1..]].concat()))
    }),
    function("substring", &[BIT, INT4], BIT, |_, a, _| part(a)),
    function("substring", &[BIT, INT4, INT4], BIT, |_, a, _| part(a)),
    function("strpos", &[BIT, BIT], INT4, |_, a, _| {
        Ok(count(a[0].as_text().find(a[1].as_text()).map_or(0, |at| at + 1)))
    }),
    function("overlay", &[BIT, BIT, INT4], BIT, |_, a, _| overlay(a)),
    function("overlay", &[BIT, BIT, INT4, INT4], BIT, |_, a, _| overlay(a)),
];

fn count(value: usize) -> Datum {
    Datum::Int(i64::try_from(value).unwrap_or(i64::MAX))
}

pub(super) fn combine(
    left: &Datum,
    right: &Datum,
    name: &str,
    compute: fn(u8, u8) -> u8,
) -> Result<Datum> {
    let (left, right) = (left.as_text(), right.as_text());
    if left.len() != right.len() {
        let message = format!("cannot {name} bit strings of different sizes");
        return refuse(state::STRING_LENGTH_MISMATCH, message);
    }
    let digits = left.bytes().zip(right.bytes());
    let digits = digits.map(|(left, right)| char::from(b'0' + compute(left & 1, right & 1)));
    Ok(Datum::text(digits.collect::<String>()))
}

/// To the left for direction 1. The length stays.
fn shifted(arguments: &[Datum], direction: i64) -> Datum {
    let text = arguments[0].as_text();
    let by = arguments[1].as_int().unwrap_or(0) * direction;
    let zeros = usize::try_from(by.unsigned_abs()).unwrap_or(usize::MAX).min(text.len());
    let filled = "0".repeat(zeros);
    Datum::text(match by {
        0.. => format!("{}{filled}", &text[zeros..]),
        _ => format!("{filled}{}", &text[..text.len() - zeros]),
    })
}

fn place(arguments: &[Datum]) -> Result<usize> {
    let (length, index) = (arguments[0].as_text().len(), arguments[1].as_int().unwrap_or(0));
    let found = usize::try_from(index).ok().filter(|place| *place < length);
    found.ok_or_else(|| {
        let last = length as i64 - 1;
        let message = format!("bit index {index} out of valid range (0..{last})");
        Error::new(state::ARRAY_SUBSCRIPT, message).into()
    })
}

/// Positions count from 1, and may begin before the first bit.
fn part(arguments: &[Datum]) -> Result<Datum> {
    let text = arguments[0].as_text();
    let start = arguments[1].as_int().unwrap_or(1);
    let end = match arguments.get(2).and_then(Datum::as_int) {
        Some(length) if length < 0 => {
            return refuse(state::SUBSTRING, "negative substring length not allowed");
        }
        Some(length) => start.saturating_add(length),
        None => i64::MAX,
    };
    let place = |value: i64| usize::try_from(value.max(1) - 1).unwrap_or(0).min(text.len());
    let (start, end) = (place(start), place(end));
    Ok(Datum::text(&text[start..end.max(start)]))
}

fn overlay(arguments: &[Datum]) -> Result<Datum> {
    let (bits, new) = (arguments[0].as_text(), arguments[1].as_text());
    let (start, end) = super::text::replaced_part(arguments, new.len())?;
    let [start, end] = [start, end].map(|place| place.min(bits.len()));
    Ok(Datum::text([&bits[..start], new, &bits[end..]].concat()))
}
