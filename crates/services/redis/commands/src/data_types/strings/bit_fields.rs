//! BITFIELD: integers of any width within a string.

use crate::answer::Answer;
use crate::arguments::Arguments;
use crate::command::Access::{Read, Write};
use crate::command::Merging::{Reads, Refused};
use crate::command::{Command, command};
use crate::data_types::strings::bitmaps::bit_at;
use crate::data_types::strings::pieces::Patched;
use crate::failure::{Result, SYNTAX, refuse};
use crate::limits::STRING_BYTES_MAX;
use crate::numbers;
use crate::state::State;
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[
    command("bitfield", -2, Write, Refused, change).event("setbit").docs(
        "bitmap",
        "3.2.0",
        "Reads and changes integers within a string",
    ),
    command("bitfield_ro", -2, Read, Reads, read).docs(
        "bitmap",
        "6.0.0",
        "Reads integers within a string",
    ),
];

/// `u8` or `i64`, for example.
#[derive(Clone, Copy)]
struct Width {
    is_signed: bool,
    bits: u32,
}

#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

enum Action {
    Get,
    Set(i64),
    Increment(i64),
}

struct Step {
    width: Width,
    offset: usize,
    action: Action,
    overflow: Overflow,
}

impl Width {
    fn read(text: &[u8]) -> Result<Width> {
        let width = |digits: &[u8], most: i64| {
            numbers::integer(digits).filter(|bits| (1..=most).contains(bits))
        };
        let found = match text.split_first() {
            Some((b'i', digits)) => width(digits, 64).map(|bits| (true, bits)),
            Some((b'u', digits)) => width(digits, 63).map(|bits| (false, bits)),
            _ => None,
        };
        match found {
            Some((is_signed, bits)) => Ok(Width { is_signed, bits: bits as u32 }),
            None => refuse(
                "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not \
                 supported but i64 is.",
            ),
        }
    }

    fn least(self) -> i128 {
        if self.is_signed { -(1 << (self.bits - 1)) } else { 0 }
    }

    fn greatest(self) -> i128 {
        (1 << (self.bits - u32::from(self.is_signed))) - 1
    }

    /// The value as it fits, or `None` if it is to fail.
    fn fit(self, value: i128, overflow: Overflow) -> Option<i64> {
        let fits = (self.least()..=self.greatest()).contains(&value);
        let fitted = match overflow {
            _ if fits => value,
            Overflow::Fail => return None,
            Overflow::Saturate => value.clamp(self.least(), self.greatest()),
            Overflow::Wrap => {
                let wrapped = value.rem_euclid(1 << self.bits);
                let is_negative = self.is_signed && wrapped > self.greatest();
                if is_negative { wrapped - (1 << self.bits) } else { wrapped }
            }
        };
        Some(i64::try_from(fitted).expect("it has at most 64 bits"))
    }
}

/// An offset in bits, or in widths behind `#`.
fn offset(text: &[u8], width: Width) -> Result<usize> {
    let (digits, unit) = match text.strip_prefix(b"#") {
        Some(digits) => (digits, width.bits as usize),
        None => (text, 1),
    };
    let offset = numbers::integer(digits).and_then(|offset| usize::try_from(offset).ok());
    let offset = offset.and_then(|offset| offset.checked_mul(unit));
    match offset.filter(|offset| *offset < STRING_BYTES_MAX * 8 - width.bits as usize) {
        Some(offset) => Ok(offset),
        None => refuse("ERR bit offset is not an integer or out of range"),
    }
}

fn read_steps(mut arguments: Arguments<'_>, only_reads: bool) -> Result<Vec<Step>> {
    let (mut steps, mut overflow) = (Vec::new(), Overflow::Wrap);
    while !arguments.is_empty() {
        if arguments.takes("OVERFLOW") {
            overflow = match arguments.option().as_deref() {
                Some("WRAP") => Overflow::Wrap,
                Some("SAT") => Overflow::Saturate,
                Some("FAIL") => Overflow::Fail,
                _ => return refuse("ERR Invalid OVERFLOW type specified"),
            };
            continue;
        }
        let kind = arguments.option().unwrap_or_default();
        if !["GET", "SET", "INCRBY"].contains(&&*kind) {
            return refuse(SYNTAX);
        }
        let width = Width::read(arguments.next()?)?;
        let offset = offset(arguments.next()?, width)?;
        let action = match &*kind {
            "GET" => Action::Get,
            _ if only_reads => {
                return refuse("ERR BITFIELD_RO only supports the GET subcommand");
            }
            "SET" => Action::Set(arguments.integer()?),
            _ => Action::Increment(arguments.integer()?),
        };
        steps.push(Step { width, offset, action, overflow });
    }
    Ok(steps)
}

fn get(text: &[u8], width: Width, offset: usize) -> i64 {
    let bits = (offset..offset + width.bits as usize).map(|place| bit_at(text, place));
    let value = bits.fold(0_i128, |value, bit| value << 1 | i128::from(bit));
    width.fit(value, Overflow::Wrap).expect("it is cut to fit")
}

fn put(text: &mut [u8], width: Width, offset: usize, value: i64) {
    let end = offset + width.bits as usize;
    for place in offset..end {
        let (bit, within) = (value >> (end - 1 - place) & 1, 7 - place % 8);
        text[place / 8] = text[place / 8] & !(1 << within) | (bit as u8) << within;
    }
}

fn run(state: &mut State<'_>, call: &[Bytes], only_reads: bool) -> Result<Answer> {
    let steps = read_steps(Arguments::all(&call[2..]), only_reads)?;
    let mut text = Patched::open(state, &call[1])?;
    let (mut answers, mut writes) = (Vec::new(), false);
    for Step { width, offset, action, overflow } in steps {
        let mut bytes = text.get(state, offset / 8..(offset + width.bits as usize).div_ceil(8))?;
        let old = get(&bytes, width, offset % 8);
        let (new, told) = match action {
            Action::Get => (None, Some(old)),
            Action::Set(value) => {
                // Numbers without a sign are read as such.
                let value = match width.is_signed {
                    true => i128::from(value),
                    false => i128::from(value.cast_unsigned()),
                };
                let new = width.fit(value, overflow);
                (new, new.map(|_| old))
            }
            Action::Increment(by) => {
                let new = width.fit(i128::from(old) + i128::from(by), overflow);
                (new, new)
            }
        };
        if let Some(new) = new {
            put(&mut bytes, width, offset % 8, new);
        }
        // A step that fails makes the string longer too.
        if !matches!(action, Action::Get) {
            writes = true;
            text.put(state, offset / 8, &bytes)?;
        }
        answers.push(told.map_or(Answer::Null, Answer::Integer));
    }
    if writes {
        text.store(state, &call[1])?;
    }
    Ok(Answer::List(answers))
}

fn change(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    run(state, call, false)
}

fn read(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    run(state, call, true)
}
