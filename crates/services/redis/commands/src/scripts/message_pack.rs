//! The library `cmsgpack` for scripts.

use super::budget::Budget;
use super::interpreter::fail;
use super::native_stack;
use mlua::{Lua, LuaString, MultiValue, Table, Value, Variadic};

/// Tables within each other that are packed. Deeper ones become nil.
const PACKED_DEPTH_MAX: usize = 16;
const UNPACKED_DEPTH_MAX: usize = 1000;
/// Values that are returned at once, at most.
const RETURNED_MAX: usize = 7000;
const BYTES_PER_INSTRUCTION: usize = 16;

pub(super) fn library(lua: &Lua) -> mlua::Result<Table> {
    let library = lua.create_table()?;
    library.set("_NAME", "cmsgpack")?;
    let pack = lua.create_function(|lua, given: Variadic<Value>| {
        if given.is_empty() {
            return fail(lua, "bad argument #0 to 'pack' (MessagePack pack needs input.)");
        }
        let mut out = Vec::new();
        for value in given.iter() {
            put(&mut out, value, 0)?;
        }
        Budget::spend(lua, (out.len() / BYTES_PER_INSTRUCTION) as u64)?;
        lua.create_string(out)
    })?;
    library.set("pack", pack)?;
    let unpack = lua.create_function(|lua, text: LuaString| {
        let (values, _) = read(lua, &text, 0, usize::MAX)?;
        Ok(MultiValue::from_vec(values))
    })?;
    library.set("unpack", unpack)?;
    let one = lua.create_function(|lua, (text, from): (LuaString, Option<usize>)| {
        from_place(lua, &text, from.unwrap_or(0), 1)
    })?;
    library.set("unpack_one", one)?;
    let limited =
        lua.create_function(|lua, (text, limit, from): (LuaString, usize, Option<usize>)| {
            from_place(lua, &text, from.unwrap_or(0), limit)
        })?;
    library.set("unpack_limit", limited)?;
    Ok(library)
}

/// The values from a place on, behind the place where the next ones begin: -1 after the last.
fn from_place(lua: &Lua, text: &LuaString, from: usize, limit: usize) -> mlua::Result<MultiValue> {
    let length = text.as_bytes().len();
    if from > length {
        return fail(lua, format!("Start offset {from} greater than input length {length}."));
    }
    let (mut values, end) = read(lua, text, from, limit)?;
    values.insert(0, Value::Integer(if end == length { -1 } else { end as i64 }));
    Ok(MultiValue::from_vec(values))
}

fn read(
    lua: &Lua,
    text: &LuaString,
    from: usize,
    limit: usize,
) -> mlua::Result<(Vec<Value>, usize)> {
    let text = text.as_bytes();
    Budget::spend(lua, (text.len() / BYTES_PER_INSTRUCTION) as u64)?;
    let (mut reader, mut values) = (Reader { lua, text: &text, at: from }, Vec::new());
    while reader.at < text.len() && values.len() < limit {
        if values.len() >= RETURNED_MAX {
            return fail(lua, "too many values to unpack");
        }
        values.push(reader.value(0)?);
    }
    Ok((values, reader.at))
}

fn put(out: &mut Vec<u8>, value: &Value, depth: usize) -> mlua::Result<()> {
    Budget::copy_value(value)?;
    match value {
        Value::Boolean(is_true) => out.push(0xc2 + u8::from(*is_true)),
        Value::Integer(number) => put_integer(out, *number),
        Value::Number(number) if *number == f64::from(*number as f32) => {
            out.push(0xca);
            out.extend((*number as f32).to_be_bytes());
        }
        Value::Number(number) => {
            out.push(0xcb);
            out.extend(number.to_be_bytes());
        }
        Value::String(text) => {
            let text = text.as_bytes();
            match text.len() {
                length @ ..32 => out.push(0xa0 | length as u8),
                length => put_length(out, length, [Some(0xd9), Some(0xda), Some(0xdb)]),
            }
            out.extend(&*text);
        }
        Value::Table(table) if depth < PACKED_DEPTH_MAX => put_table(out, table, depth)?,
        _ => out.push(0xc0),
    }
    Ok(())
}

fn put_integer(out: &mut Vec<u8>, number: i64) {
    match number {
        -32..128 => out.push(number as u8),
        128..256 => out.extend([0xcc, number as u8]),
        256..0x1_0000 => {
            out.push(0xcd);
            out.extend((number as u16).to_be_bytes());
        }
        0x1_0000..0x1_0000_0000 => {
            out.push(0xce);
            out.extend((number as u32).to_be_bytes());
        }
        0x1_0000_0000.. => {
            out.push(0xcf);
            out.extend(number.to_be_bytes());
        }
        -128..-32 => out.extend([0xd0, number as u8]),
        -0x8000..-128 => {
            out.push(0xd1);
            out.extend((number as i16).to_be_bytes());
        }
        -0x8000_0000..-0x8000 => {
            out.push(0xd2);
            out.extend((number as i32).to_be_bytes());
        }
        _ => {
            out.push(0xd3);
            out.extend(number.to_be_bytes());
        }
    }
}

/// Writes a length behind the sign for lengths of one, two or four bytes.
fn put_length(out: &mut Vec<u8>, length: usize, [one, two, four]: [Option<u8>; 3]) {
    match (length, one, two, four) {
        (..0x100, Some(sign), ..) => out.extend([sign, length as u8]),
        (..0x1_0000, _, Some(sign), _) => {
            out.push(sign);
            out.extend((length as u16).to_be_bytes());
        }
        (_, _, _, sign) => {
            out.push(sign.unwrap_or_default());
            out.extend((length as u32).to_be_bytes());
        }
    }
}

/// A table whose keys are the numbers up to its length is a list.
fn put_table(out: &mut Vec<u8>, table: &Table, depth: usize) -> mlua::Result<()> {
    let (mut count, mut greatest, mut is_list) = (0, 0, true);
    table.for_each(|key: Value, _: Value| {
        count += 1;
        match key {
            Value::Integer(place @ 1..) => greatest = greatest.max(place as usize),
            _ => is_list = false,
        }
        Ok(())
    })?;
    let small = |sign: u8| if count < 16 { Some(sign | count as u8) } else { None };
    if is_list && greatest == count {
        match small(0x90) {
            Some(sign) => out.push(sign),
            None => put_length(out, count, [None, Some(0xdc), Some(0xdd)]),
        }
        return (1..=count)
            .try_for_each(|place| put(out, &table.raw_get::<Value>(place)?, depth + 1));
    }
    match small(0x80) {
        Some(sign) => out.push(sign),
        None => put_length(out, count, [None, Some(0xde), Some(0xdf)]),
    }
    table.for_each(|key: Value, value: Value| {
        put(out, &key, depth + 1)?;
        put(out, &value, depth + 1)
    })
}

struct Reader<'a> {
    lua: &'a Lua,
    text: &'a [u8],
    at: usize,
}

impl Reader<'_> {
    fn bytes(&mut self, count: usize) -> mlua::Result<&[u8]> {
        match self.text.get(self.at..).and_then(|rest| rest.get(..count)) {
            Some(bytes) => {
                self.at += count;
                Ok(bytes)
            }
            None => fail(self.lua, "Missing bytes in input."),
        }
    }

    /// A number of so many bytes.
    fn number(&mut self, count: usize) -> mlua::Result<u64> {
        Ok(self.bytes(count)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn text(&mut self, length: u64) -> mlua::Result<Value> {
        let lua = self.lua;
        Ok(Value::String(lua.create_string(self.bytes(length as usize)?)?))
    }

    fn value(&mut self, depth: usize) -> mlua::Result<Value> {
        if depth > UNPACKED_DEPTH_MAX || native_stack::is_used_up() {
            return fail(self.lua, "Too many nested tables in input.");
        }
        let sign = self.number(1)? as u8;
        let size = 1 << (sign & 3);
        Ok(match sign {
            0..0x80 => Value::Integer(sign.into()),
            0xe0.. => Value::Integer(sign.cast_signed().into()),
            0x80..0x90 => self.map(u64::from(sign & 15), depth)?,
            0x90..0xa0 => self.list(u64::from(sign & 15), depth)?,
            0xa0..0xc0 => self.text(u64::from(sign & 31))?,
            0xc0 => Value::Nil,
            0xc2 | 0xc3 => Value::Boolean(sign == 0xc3),
            0xca => Value::Number(f32::from_bits(self.number(4)? as u32).into()),
            0xcb => Value::Number(f64::from_bits(self.number(8)?)),
            0xcc..=0xcf => match i64::try_from(self.number(size)?) {
                Ok(number) => Value::Integer(number),
                Err(_) => Value::Number(u64::MAX as f64),
            },
            0xd0..=0xd3 => {
                let unused = 64 - 8 * size;
                Value::Integer((self.number(size)? << unused).cast_signed() >> unused)
            }
            0xc4..=0xc6 => {
                let length = self.number(1 << (sign - 0xc4))?;
                self.text(length)?
            }
            0xd9..=0xdb => {
                let length = self.number(1 << (sign - 0xd9))?;
                self.text(length)?
            }
            0xdc | 0xdd => {
                let length = self.number(2 << (sign - 0xdc))?;
                self.list(length, depth)?
            }
            0xde | 0xdf => {
                let length = self.number(2 << (sign - 0xde))?;
                self.map(length, depth)?
            }
            0xc1 | 0xc7..=0xc9 | 0xd4..=0xd8 => {
                return fail(self.lua, "Bad data format in input.");
            }
        })
    }

    fn list(&mut self, length: u64, depth: usize) -> mlua::Result<Value> {
        let list = self.lua.create_table()?;
        for place in 1..=length {
            list.raw_set(place, self.value(depth + 1)?)?;
        }
        Ok(Value::Table(list))
    }

    fn map(&mut self, length: u64, depth: usize) -> mlua::Result<Value> {
        let map = self.lua.create_table()?;
        for _ in 0..length {
            let (key, value) = (self.value(depth + 1)?, self.value(depth + 1)?);
            map.raw_set(key, value)?;
        }
        Ok(Value::Table(map))
    }
}
