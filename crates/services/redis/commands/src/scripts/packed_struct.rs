//! The library `struct` for scripts: numbers and texts in binary formats.

use super::budget::Budget;
use super::interpreter::fail;
use super::values::number_of;
use mlua::{Lua, LuaString, MultiValue, Table, Value, Variadic};

/// Largest integers, in bytes.
const INTEGER_MAX: usize = 32;
/// Largest text of a format with a fixed length.
const TEXT_MAX: usize = 1 << 24;

/// A part of a format.
#[derive(Clone, Copy)]
enum Part {
    Integer {
        size: usize,
        is_signed: bool,
    },
    Float,
    Double,
    /// A byte without a meaning.
    Gap,
    /// A text with a zero behind it.
    Ended,
    /// A text of this length. 0: the whole text, or as long as the number before it says.
    Text(usize),
}

struct Format<'a> {
    rest: &'a [u8],
    is_big: bool,
    alignment: usize,
}

impl<'a> Format<'a> {
    fn new(format: &'a [u8]) -> Format<'a> {
        Format { rest: format, is_big: cfg!(target_endian = "big"), alignment: 1 }
    }

    fn number(&mut self) -> Option<usize> {
        let digits = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (digits, rest) = self.rest.split_at(digits);
        self.rest = rest;
        (!digits.is_empty()).then(|| {
            str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok()).unwrap_or(usize::MAX)
        })
    }

    /// The next part, with the bytes that its alignment needs before `offset`.
    fn next(
        &mut self,
        lua: &Lua,
        name: &str,
        offset: usize,
    ) -> mlua::Result<Option<(Part, usize)>> {
        loop {
            let Some((option, rest)) = self.rest.split_first() else { return Ok(None) };
            self.rest = rest;
            let is_signed = option.is_ascii_lowercase();
            let integer = |size| Part::Integer { size, is_signed };
            let part = match option {
                b' ' => continue,
                b'>' => {
                    self.is_big = true;
                    continue;
                }
                b'<' => {
                    self.is_big = false;
                    continue;
                }
                b'!' => {
                    let alignment = self.number().unwrap_or(size_of::<f64>());
                    if !alignment.is_power_of_two() {
                        return fail(lua, "alignment is not a power of 2");
                    }
                    self.alignment = alignment;
                    continue;
                }
                b'b' | b'B' => integer(1),
                b'h' | b'H' => integer(2),
                b'l' | b'L' | b'T' => integer(8),
                b'i' | b'I' => match self.number().unwrap_or(4) {
                    size @ 1..=INTEGER_MAX => integer(size),
                    size => {
                        let most = INTEGER_MAX;
                        let why = format!("integral size {size} is larger than limit of {most}");
                        return fail(lua, why);
                    }
                },
                b'f' => Part::Float,
                b'd' => Part::Double,
                b'x' => Part::Gap,
                b's' => Part::Ended,
                b'c' => match self.number().unwrap_or(1) {
                    length @ ..=TEXT_MAX => Part::Text(length),
                    _ => return fail(lua, "integral size overflow"),
                },
                other => {
                    let option = char::from(*other).escape_default();
                    return fail(
                        lua,
                        format!("bad argument #1 to '{name}' (invalid format option '{option}')"),
                    );
                }
            };
            let alignment = match part {
                Part::Integer { size, .. } => size,
                Part::Float => 4,
                Part::Double => 8,
                Part::Gap | Part::Ended | Part::Text(_) => 1,
            };
            let alignment = alignment.min(self.alignment);
            let gap = if alignment > 1 { offset.next_multiple_of(alignment) - offset } else { 0 };
            return Ok(Some((part, gap)));
        }
    }

    /// Puts bytes, which begin with the least, into this order or back.
    fn order(&self, bytes: &mut [u8]) {
        if self.is_big {
            bytes.reverse();
        }
    }
}

impl Part {
    /// `None` if it depends on the text.
    fn size(self) -> Option<usize> {
        match self {
            Part::Integer { size, .. } => Some(size),
            Part::Float => Some(4),
            Part::Double => Some(8),
            Part::Gap => Some(1),
            Part::Text(length @ 1..) => Some(length),
            Part::Ended | Part::Text(_) => None,
        }
    }
}

pub(super) fn library(lua: &Lua) -> mlua::Result<Table> {
    let library = lua.create_table()?;
    library.set("pack", lua.create_function(pack)?)?;
    library.set("unpack", lua.create_function(unpack)?)?;
    let size = lua.create_function(|lua, format: LuaString| {
        let format = format.as_bytes();
        let (mut format, mut total) = (Format::new(&format), 0);
        while let Some((part, gap)) = format.next(lua, "size", total)? {
            match part.size() {
                Some(size) => total += gap + size,
                None => {
                    let option = if matches!(part, Part::Ended) { 's' } else { 'c' };
                    let why = format!("option '{option}' has no fixed size");
                    return fail(lua, format!("bad argument #1 to 'size' ({why})"));
                }
            }
        }
        Ok(total)
    })?;
    library.set("size", size)?;
    Ok(library)
}

fn pack(lua: &Lua, (format, given): (LuaString, Variadic<Value>)) -> mlua::Result<LuaString> {
    let format = format.as_bytes();
    let (mut format, mut out) = (Format::new(&format), Vec::new());
    let mut given = given.iter().zip(2..);
    while let Some((part, gap)) = format.next(lua, "pack", out.len())? {
        out.resize(out.len() + gap, 0);
        if matches!(part, Part::Gap) {
            out.push(0);
            continue;
        }
        let (value, place) = given.next().unwrap_or((&Value::Nil, 2));
        let wrong = |expected: &str| {
            let found = match value {
                Value::Integer(_) | Value::Number(_) => "number",
                value => value.type_name(),
            };
            let why = format!("{expected} expected, got {found}");
            fail(lua, format!("bad argument #{place} to 'pack' ({why})"))
        };
        match part {
            Part::Ended | Part::Text(_) => {
                let Value::String(text) = value else { return wrong("string") };
                let text = text.as_bytes();
                let length = part.size().unwrap_or(text.len());
                if text.len() < length {
                    let why = format!("bad argument #{place} to 'pack' (string too short)");
                    return fail(lua, why);
                }
                Budget::copy(length)?;
                out.extend(&text[..length]);
                out.extend(matches!(part, Part::Ended).then_some(0));
            }
            _ => {
                let Some(number) = number_of(value) else { return wrong("number") };
                let mut bytes = number_bytes(part, value, number);
                format.order(&mut bytes);
                out.extend(bytes);
            }
        }
    }
    lua.create_string(out)
}

/// The bytes of a number, the least first.
fn number_bytes(part: Part, value: &Value, number: f64) -> Vec<u8> {
    match part {
        Part::Float => (number as f32).to_le_bytes().to_vec(),
        Part::Double => number.to_le_bytes().to_vec(),
        _ => {
            let integer =
                if let Value::Integer(integer) = value { *integer } else { number as i64 };
            let mut bytes = integer.to_le_bytes().to_vec();
            bytes.resize(part.size().unwrap_or_default(), if integer < 0 { u8::MAX } else { 0 });
            bytes
        }
    }
}

fn unpack(
    lua: &Lua,
    (format, text, from): (LuaString, LuaString, Option<usize>),
) -> mlua::Result<MultiValue> {
    let (format, text) = (format.as_bytes(), text.as_bytes());
    let (mut format, mut at) = (Format::new(&format), from.unwrap_or(1).saturating_sub(1));
    let mut values = Vec::new();
    while let Some((part, gap)) = format.next(lua, "unpack", at)? {
        at += gap;
        let rest = text.get(at..).unwrap_or_default();
        let length = match part {
            Part::Ended => match rest.iter().position(|byte| *byte == 0) {
                Some(length) => length,
                None => return fail(lua, "unfinished string in data"),
            },
            Part::Text(0) => match values.pop().as_ref().and_then(number_of) {
                Some(length) => length as usize,
                None => return fail(lua, "format 'c0' needs a previous size"),
            },
            part => part.size().unwrap_or_default(),
        };
        let Some(bytes) = rest.get(..length) else {
            return fail(lua, "bad argument #2 to 'unpack' (data string too short)");
        };
        at += length + usize::from(matches!(part, Part::Ended));
        match part {
            Part::Gap => {}
            Part::Ended | Part::Text(_) => values.push(Value::String(lua.create_string(bytes)?)),
            _ => {
                let mut bytes = bytes.to_vec();
                format.order(&mut bytes);
                values.push(read_number(part, &bytes));
            }
        }
    }
    values.push(Value::Integer(at as i64 + 1));
    Ok(MultiValue::from_vec(values))
}

/// The number in these bytes, the least first.
fn read_number(part: Part, bytes: &[u8]) -> Value {
    match part {
        Part::Float => {
            Value::Number(bytes.first_chunk().map_or(0.0, |b| f32::from_le_bytes(*b)).into())
        }
        Part::Double => Value::Number(bytes.first_chunk().map_or(0.0, |b| f64::from_le_bytes(*b))),
        _ => {
            let is_signed = matches!(part, Part::Integer { is_signed: true, .. });
            let is_negative = is_signed && bytes.last().is_some_and(|last| last >> 7 == 1);
            let mut whole = [if is_negative { u8::MAX } else { 0 }; 8];
            let length = bytes.len().min(8);
            whole[..length].copy_from_slice(&bytes[..length]);
            match (i64::from_le_bytes(whole), is_signed) {
                (number @ ..0, false) => Value::Number(number.cast_unsigned() as f64),
                (number, _) => Value::Integer(number),
            }
        }
    }
}
