//! Commands on the bits of strings. The first bit is the highest one of the first byte.

use crate::answer::Answer;
use crate::arguments::{integer, is_word, slice};
use crate::command::Access::{Read, Write};
use crate::command::Merging::{Reads, Refused};
use crate::command::{Command, command};
use crate::data_types::strings::pieces::{Patched, Text};
use crate::failure::{Result, SYNTAX, refuse};
use crate::key_places::Keys;
use crate::limits::STRING_BYTES_MAX;
use crate::numbers;
use crate::state::State;
use crate::value::Value;
use bytes::Bytes;
use std::ops::RangeInclusive;

pub(crate) const COMMANDS: &[Command] = &[
    command("bitcount", -2, Read, Reads, count).docs(
        "bitmap",
        "2.6.0",
        "Counts the set bits of a string",
    ),
    command("bitop", -4, Write, Refused, combine).keys(Keys::at(2, -1, 1)).event("set").docs(
        "bitmap",
        "2.6.0",
        "Combines the bits of strings",
    ),
    command("bitpos", -3, Read, Reads, position).docs(
        "bitmap",
        "2.8.7",
        "Finds the first set or clear bit",
    ),
    command("getbit", 3, Read, Reads, get).docs("bitmap", "2.2.0", "Tells a bit of a string"),
    command("setbit", 4, Write, Refused, set).event("setbit").docs(
        "bitmap",
        "2.2.0",
        "Changes a bit of a string",
    ),
];

const WRONG_OFFSET: &str = "ERR bit offset is not an integer or out of range";
const WRONG_BIT: &str = "ERR bit is not an integer or out of range";

fn offset(text: &[u8]) -> Result<usize> {
    let offset = numbers::integer(text).and_then(|offset| usize::try_from(offset).ok());
    match offset.filter(|offset| *offset < STRING_BYTES_MAX * 8) {
        Some(offset) => Ok(offset),
        None => refuse(WRONG_OFFSET),
    }
}

pub(crate) fn bit_at(text: &[u8], offset: usize) -> u8 {
    text.get(offset / 8).map_or(0, |byte| byte >> (7 - offset % 8) & 1)
}

fn put_bit(text: &mut [u8], offset: usize, bit: u8) {
    let place = 7 - offset % 8;
    text[offset / 8] = text[offset / 8] & !(1 << place) | bit << place;
}

fn set(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let offset = offset(&call[2])?;
    let bit = match &*call[3] {
        b"0" => 0,
        b"1" => 1,
        _ => return refuse(WRONG_BIT),
    };
    let mut text = Patched::open(state, &call[1])?;
    let mut byte = text.get(state, offset / 8..offset / 8 + 1)?;
    let old = bit_at(&byte, offset % 8);
    put_bit(&mut byte, offset % 8, bit);
    text.put(state, offset / 8, &byte)?;
    text.store(state, &call[1])?;
    Ok(Answer::Integer(old.into()))
}

fn get(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let offset = offset(&call[2])?;
    let byte = Text::or_empty(state, &call[1])?.part(state, offset / 8..offset / 8 + 1)?;
    Ok(Answer::Integer(bit_at(&byte, offset % 8).into()))
}

/// A range of bits, named in bytes or bits. `None` if it is empty.
fn bits(
    text: &[u8],
    start: i64,
    end: i64,
    unit: Option<&Bytes>,
) -> Result<Option<RangeInclusive<usize>>> {
    let in_bits = match unit {
        None => false,
        Some(unit) if is_word(unit, "BYTE") => false,
        Some(unit) if is_word(unit, "BIT") => true,
        Some(_) => return refuse(SYNTAX),
    };
    let unit = if in_bits { 1 } else { 8 };
    let length = (text.len() * 8 / unit) as i64;
    // An end before the first byte stands for that.
    let end = end.max(-length);
    let part = slice(start, end, length.unsigned_abs());
    Ok(part.map(|(start, end)| start as usize * unit..=end as usize * unit + unit - 1))
}

fn count_in(text: &[u8], range: RangeInclusive<usize>) -> usize {
    let (start, end) = (*range.start(), *range.end() + 1);
    let (first, last) = (start.div_ceil(8), end / 8);
    if first > last {
        return (start..end).filter(|offset| bit_at(text, *offset) == 1).count();
    }
    let whole: u32 = text[first..last].iter().map(|byte| byte.count_ones()).sum();
    let edges = (start..first * 8).chain(last * 8..end);
    whole as usize + edges.filter(|offset| bit_at(text, *offset) == 1).count()
}

fn count(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (start, end, unit) = match call {
        [_, _] => (0, -1, None),
        [_, _, start, end] => (integer(start)?, integer(end)?, None),
        [_, _, start, end, unit] => (integer(start)?, integer(end)?, Some(unit)),
        _ => return refuse(SYNTAX),
    };
    let text = state.string(&call[1])?.unwrap_or_default();
    let is_backwards = start < 0 && end < 0 && start > end;
    let range = bits(&text, start, end, unit)?.filter(|_| !is_backwards);
    Ok(Answer::count(range.map_or(0, |range| count_in(&text, range))))
}

fn position(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let bit = match integer(&call[2])? {
        0 => 0,
        1 => 1,
        _ => return refuse("ERR The bit argument must be 1 or 0."),
    };
    let (start, end, unit) = match &call[3..] {
        [] => (0, None, None),
        [start] => (integer(start)?, None, None),
        [start, end] => (integer(start)?, Some(integer(end)?), None),
        [start, end, unit] => (integer(start)?, Some(integer(end)?), Some(unit)),
        _ => return refuse(SYNTAX),
    };
    let Some(text) = state.string(&call[1])? else {
        return Ok(Answer::Integer(if bit == 1 { -1 } else { 0 }));
    };
    let Some(range) = bits(&text, start, end.unwrap_or(-1), unit)? else {
        return Ok(Answer::Integer(-1));
    };
    let (first, last) = (*range.start(), *range.end());
    // Whole bytes without such a bit are passed at once.
    let none = if bit == 1 { 0 } else { u8::MAX };
    let mut offset = first;
    while offset <= last {
        if offset.is_multiple_of(8) && last - offset >= 7 && text[offset / 8] == none {
            offset += 8;
        } else if bit_at(&text, offset) == bit {
            return Ok(Answer::count(offset));
        } else {
            offset += 1;
        }
    }
    // Behind a string without an end in the question, there are zeros.
    Ok(if bit == 0 && end.is_none() { Answer::count(last + 1) } else { Answer::Integer(-1) })
}

fn combine(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (operation, target, sources) = (call[1].to_ascii_uppercase(), &call[2], &call[3..]);
    let combine: fn(u8, u8) -> u8 = match &*operation {
        b"AND" => |one, other| one & other,
        b"OR" => |one, other| one | other,
        b"XOR" => |one, other| one ^ other,
        b"NOT" if sources.len() != 1 => {
            return refuse("ERR BITOP NOT must be called with a single source key.");
        }
        b"NOT" => |one, _| !one,
        _ => return refuse(SYNTAX),
    };
    let texts = sources.iter().map(|key| Ok(state.string(key)?.unwrap_or_default()));
    let texts = texts.collect::<Result<Vec<Bytes>>>()?;
    let length = texts.iter().map(Bytes::len).max().unwrap_or(0);
    if length == 0 {
        state.remove(target)?;
        return Ok(Answer::Integer(0));
    }
    let mut result = texts[0].to_vec();
    result.resize(length, 0);
    if &*operation == b"NOT" {
        result.iter_mut().for_each(|byte| *byte = combine(*byte, 0));
    }
    for text in &texts[1..] {
        let others = text.iter().copied().chain(std::iter::repeat(0));
        result.iter_mut().zip(others).for_each(|(byte, other)| *byte = combine(*byte, other));
    }
    state.put(target, Value::String(result.into()), None)?;
    Ok(Answer::count(length))
}
