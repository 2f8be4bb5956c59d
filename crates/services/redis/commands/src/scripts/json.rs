//! The library `cjson` for scripts.

use super::budget::Budget;
use super::interpreter::fail;
use super::native_stack;
use super::values::number_of;
use crate::numbers::general_text;
use mlua::{Lua, Table, Value, Variadic};

/// Objects and lists within each other, at most.
const DEPTH_MAX: usize = 1000;
/// Digits of numbers.
const DIGITS: usize = 14;
/// A list may have so many times more places than elements …
const SPARSE_RATIO: i64 = 2;
/// … and any list up to this length may have gaps.
const SPARSE_SAFE: i64 = 10;
/// Bytes that take as long as an instruction.
const BYTES_PER_INSTRUCTION: usize = 16;

pub(super) fn library(lua: &Lua) -> mlua::Result<Table> {
    let library = lua.create_table()?;
    library.set("null", Value::NULL)?;
    library.set("_NAME", "cjson")?;
    let encode = lua.create_function(|lua, given: Variadic<Value>| {
        let [value] = &given[..] else {
            return fail(lua, "bad argument #1 to 'encode' (expected 1 argument)");
        };
        let mut out = Vec::new();
        match put(&mut out, value, 1) {
            Ok(()) => {}
            Err(Wrong::Value(why)) => return fail(lua, why),
            Err(Wrong::Lua(error)) => return Err(error),
        }
        Budget::spend(lua, (out.len() / BYTES_PER_INSTRUCTION) as u64)?;
        lua.create_string(out)
    })?;
    library.set("encode", encode)?;
    let decode = lua.create_function(|lua, text: mlua::LuaString| {
        let text = text.as_bytes();
        Budget::spend(lua, (text.len() / BYTES_PER_INSTRUCTION) as u64)?;
        let mut parser = Parser { lua, text: &text, at: 0 };
        let parsed = parser.value(1).and_then(|value| match parser.next_sign() {
            None => Ok(value),
            Some(_) => Err(parser.expected("the end")),
        });
        match parsed {
            Ok(value) => Ok(value),
            Err(Wrong::Value(why)) => fail(lua, why),
            Err(Wrong::Lua(error)) => Err(error),
        }
    })?;
    library.set("decode", decode)?;
    Ok(library)
}

enum Wrong {
    Value(String),
    Lua(mlua::Error),
}

impl From<mlua::Error> for Wrong {
    fn from(error: mlua::Error) -> Wrong {
        Wrong::Lua(error)
    }
}

fn wrong<T>(why: impl Into<String>) -> Result<T, Wrong> {
    Err(Wrong::Value(why.into()))
}

fn put(out: &mut Vec<u8>, value: &Value, depth: usize) -> Result<(), Wrong> {
    Budget::copy_value(value)?;
    match value {
        Value::Nil => out.extend(b"null"),
        value if *value == Value::NULL => out.extend(b"null"),
        Value::Boolean(is_true) => out.extend(is_true.to_string().as_bytes()),
        Value::Integer(number) => put_number(out, *number as f64)?,
        Value::Number(number) => put_number(out, *number)?,
        Value::String(text) => put_text(out, &text.as_bytes()),
        Value::Table(_) if depth > DEPTH_MAX || native_stack::is_used_up() => {
            return wrong(format!("Cannot serialise, excessive depth ({depth})"));
        }
        Value::Table(table) => put_table(out, table, depth)?,
        other => {
            let kind = other.type_name();
            return wrong(format!("Cannot serialise {kind}: type not supported"));
        }
    }
    Ok(())
}

fn put_number(out: &mut Vec<u8>, number: f64) -> Result<(), Wrong> {
    if !number.is_finite() {
        return wrong("Cannot serialise number: must not be NaN or Inf");
    }
    out.extend(general_text(number, DIGITS).as_bytes());
    Ok(())
}

fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    out.push(b'"');
    for byte in text {
        match byte {
            b'"' | b'\\' | b'/' => out.extend([b'\\', *byte]),
            b'\n' => out.extend(b"\\n"),
            b'\r' => out.extend(b"\\r"),
            b'\t' => out.extend(b"\\t"),
            8 => out.extend(b"\\b"),
            12 => out.extend(b"\\f"),
            0..b' ' | 127 => out.extend(format!("\\u{byte:04x}").as_bytes()),
            byte => out.push(*byte),
        }
    }
    out.push(b'"');
}

/// The length of a list; `None` for an object, and for an empty table.
fn list_length(table: &Table) -> Result<Option<i64>, Wrong> {
    let (mut length, mut count, mut is_list) = (0, 0, true);
    table.for_each(|key: Value, _: Value| {
        match key {
            Value::Integer(place @ 1..) => length = length.max(place),
            _ => is_list = false,
        }
        count += 1;
        Ok(())
    })?;
    if !is_list || count == 0 {
        return Ok(None);
    }
    if length > SPARSE_SAFE && length > count * SPARSE_RATIO {
        return wrong("Cannot serialise table: excessively sparse array");
    }
    Ok(Some(length))
}

fn put_table(out: &mut Vec<u8>, table: &Table, depth: usize) -> Result<(), Wrong> {
    if let Some(length) = list_length(table)? {
        for place in 1..=length {
            out.push(if place == 1 { b'[' } else { b',' });
            put(out, &table.raw_get::<Value>(place)?, depth + 1)?;
        }
        out.push(b']');
        return Ok(());
    }
    out.push(b'{');
    let mut is_first = true;
    for pair in table.pairs::<Value, Value>() {
        let (key, value) = pair?;
        if !is_first {
            out.push(b',');
        }
        is_first = false;
        Budget::copy_value(&key)?;
        match &key {
            Value::String(text) => put_text(out, &text.as_bytes()),
            Value::Integer(_) | Value::Number(_) => {
                out.push(b'"');
                put_number(out, number_of(&key).unwrap_or_default())?;
                out.push(b'"');
            }
            _ => return wrong("Cannot serialise table: table key must be a number or string"),
        }
        out.push(b':');
        put(out, &value, depth + 1)?;
    }
    out.push(b'}');
    Ok(())
}

struct Parser<'a> {
    lua: &'a Lua,
    text: &'a [u8],
    at: usize,
}

impl Parser<'_> {
    /// The next byte that is no blank, which stays.
    fn next_sign(&mut self) -> Option<u8> {
        while let Some(b' ' | b'\t' | b'\n' | b'\r') = self.text.get(self.at) {
            self.at += 1;
        }
        self.text.get(self.at).copied()
    }

    fn expected(&self, what: &str) -> Wrong {
        let found = match self.text.get(self.at) {
            None => "T_END",
            Some(b'{') => "T_OBJ_BEGIN",
            Some(b'}') => "T_OBJ_END",
            Some(b'[') => "T_ARR_BEGIN",
            Some(b']') => "T_ARR_END",
            Some(b'"') => "T_STRING",
            Some(b':') => "T_COLON",
            Some(b',') => "T_COMMA",
            Some(b'0'..=b'9') => "T_NUMBER",
            Some(_) => "invalid token",
        };
        let place = self.at + 1;
        Wrong::Value(format!("Expected {what} but found {found} at character {place}"))
    }

    fn take(&mut self, sign: u8) -> bool {
        let is_next = self.next_sign() == Some(sign);
        self.at += usize::from(is_next);
        is_next
    }

    fn value(&mut self, depth: usize) -> Result<Value, Wrong> {
        if depth > DEPTH_MAX || native_stack::is_used_up() {
            let place = self.at + 1;
            return wrong(format!("Found too many nested data structures ({place})"));
        }
        for (word, value) in [
            (&b"null"[..], Value::NULL),
            (b"true", Value::Boolean(true)),
            (b"false", Value::Boolean(false)),
        ] {
            self.next_sign();
            if self.text[self.at..].starts_with(word) {
                self.at += word.len();
                return Ok(value);
            }
        }
        match self.next_sign() {
            Some(b'"') => Ok(Value::String(self.lua.create_string(self.string()?)?)),
            Some(b'[') => self.list(depth),
            Some(b'{') => self.object(depth),
            Some(b'-' | b'0'..=b'9') => self.number(),
            _ => Err(self.expected("value")),
        }
    }

    fn list(&mut self, depth: usize) -> Result<Value, Wrong> {
        self.at += 1;
        let list = self.lua.create_table()?;
        if self.take(b']') {
            return Ok(Value::Table(list));
        }
        for place in 1_i64.. {
            list.raw_set(place, self.value(depth + 1)?)?;
            if self.take(b']') {
                break;
            }
            if !self.take(b',') {
                return Err(self.expected("comma or array end"));
            }
        }
        Ok(Value::Table(list))
    }

    fn object(&mut self, depth: usize) -> Result<Value, Wrong> {
        self.at += 1;
        let object = self.lua.create_table()?;
        if self.take(b'}') {
            return Ok(Value::Table(object));
        }
        loop {
            if self.next_sign() != Some(b'"') {
                return Err(self.expected("object key string"));
            }
            let key = self.lua.create_string(self.string()?)?;
            if !self.take(b':') {
                return Err(self.expected("colon"));
            }
            object.raw_set(key, self.value(depth + 1)?)?;
            if self.take(b'}') {
                return Ok(Value::Table(object));
            }
            if !self.take(b',') {
                return Err(self.expected("comma or object end"));
            }
        }
    }

    fn number(&mut self) -> Result<Value, Wrong> {
        let is_part = |byte: &&u8| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E');
        let length = self.text[self.at..].iter().take_while(is_part).count();
        let text = str::from_utf8(&self.text[self.at..self.at + length]).unwrap_or_default();
        match text.parse::<f64>() {
            Ok(number) => {
                self.at += length;
                Ok(Value::Number(number))
            }
            Err(_) => Err(self.expected("value")),
        }
    }

    fn string(&mut self) -> Result<Vec<u8>, Wrong> {
        self.at += 1;
        let mut out = Vec::new();
        loop {
            let rest = &self.text[self.at..];
            let plain = rest.iter().take_while(|byte| !matches!(byte, b'"' | b'\\' | 0..b' '));
            let plain = plain.count();
            out.extend(&rest[..plain]);
            self.at += plain + 1;
            match rest.get(plain) {
                Some(b'"') => return Ok(out),
                Some(b'\\') => self.escaped(&mut out)?,
                _ => {
                    self.at -= 1;
                    return Err(self.expected("string end"));
                }
            }
        }
    }

    fn escaped(&mut self, out: &mut Vec<u8>) -> Result<(), Wrong> {
        let sign = self.text.get(self.at).copied();
        self.at += 1;
        out.push(match sign {
            Some(sign @ (b'"' | b'\\' | b'/')) => sign,
            Some(b'b') => 8,
            Some(b'f') => 12,
            Some(b'n') => b'\n',
            Some(b'r') => b'\r',
            Some(b't') => b'\t',
            Some(b'u') => {
                let letter = self.letter();
                let Some(letter) = letter else {
                    let place = self.at + 1;
                    return wrong(format!(
                        "Expected value but found invalid unicode escape code at character {place}"
                    ));
                };
                out.extend(letter.encode_utf8(&mut [0; 4]).as_bytes());
                return Ok(());
            }
            _ => {
                let place = self.at;
                return wrong(format!(
                    "Expected value but found invalid escape code at character {place}"
                ));
            }
        });
        Ok(())
    }

    /// A letter that is written in one or two groups of hexadecimal digits.
    fn letter(&mut self) -> Option<char> {
        let first = self.group()?;
        if !(0xd800..0xdc00).contains(&first) {
            return char::from_u32(first);
        }
        if !self.text[self.at..].starts_with(b"\\u") {
            return None;
        }
        self.at += 2;
        let second = self.group()?.checked_sub(0xdc00).filter(|second| *second < 0x400)?;
        char::from_u32(0x1_0000 + ((first - 0xd800) << 10) + second)
    }

    fn group(&mut self) -> Option<u32> {
        let digits = self.text.get(self.at..self.at + 4)?;
        if !digits.iter().all(u8::is_ascii_hexdigit) {
            return None;
        }
        self.at += 4;
        u32::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
    }
}
