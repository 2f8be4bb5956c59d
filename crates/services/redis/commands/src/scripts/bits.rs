//! The library `bit` for scripts: operations on 32 bits.

use super::interpreter::fail;
use mlua::{Lua, Table, Value, Variadic};

/// The lower 32 bits of a number, rounded to the nearest integer.
fn bits(lua: &Lua, value: Option<&Value>, name: &str, place: usize) -> mlua::Result<u32> {
    let number = match value {
        Some(Value::Integer(number)) => return Ok(*number as u32),
        Some(Value::Number(number)) => Some(*number),
        Some(Value::String(text)) => text.to_str().ok().and_then(|text| text.parse().ok()),
        _ => None,
    };
    match number {
        Some(number) => Ok(number.round_ties_even().rem_euclid(4_294_967_296.0) as u32),
        None => {
            let found = value.map_or("no value", |value| match value {
                Value::Integer(_) | Value::Number(_) => "number",
                value => value.type_name(),
            });
            let why = format!("bad argument #{place} to '{name}' (number expected, got {found})");
            fail(lua, why)
        }
    }
}

fn signed(bits: u32) -> i32 {
    bits.cast_signed()
}

pub(super) fn library(lua: &Lua) -> mlua::Result<Table> {
    type Two = fn(u32, u32) -> u32;
    type One = fn(u32) -> u32;
    let library = lua.create_table()?;
    let all: [(&str, Two); 3] =
        [("band", |a, b| a & b), ("bor", |a, b| a | b), ("bxor", |a, b| a ^ b)];
    for (name, operation) in all {
        let function = lua.create_function(move |lua, given: Variadic<Value>| {
            let mut result = bits(lua, given.first(), name, 1)?;
            for (value, place) in given.iter().zip(1..).skip(1) {
                result = operation(result, bits(lua, Some(value), name, place)?);
            }
            Ok(signed(result))
        })?;
        library.set(name, function)?;
    }
    let shifts: [(&str, Two); 5] = [
        ("lshift", |a, n| a << (n & 31)),
        ("rshift", |a, n| a >> (n & 31)),
        ("arshift", |a, n| (a.cast_signed() >> (n & 31)).cast_unsigned()),
        ("rol", |a, n| a.rotate_left(n & 31)),
        ("ror", |a, n| a.rotate_right(n & 31)),
    ];
    for (name, operation) in shifts {
        let function = lua.create_function(move |lua, (value, count): (Value, Value)| {
            let value = bits(lua, Some(&value), name, 1)?;
            Ok(signed(operation(value, bits(lua, Some(&count), name, 2)?)))
        })?;
        library.set(name, function)?;
    }
    let ones: [(&str, One); 3] = [("tobit", |a| a), ("bnot", |a| !a), ("bswap", u32::swap_bytes)];
    for (name, operation) in ones {
        let function = lua.create_function(move |lua, value: Value| {
            Ok(signed(operation(bits(lua, Some(&value), name, 1)?)))
        })?;
        library.set(name, function)?;
    }
    let tohex = lua.create_function(|lua, (value, digits): (Value, Option<i64>)| {
        let value = bits(lua, Some(&value), "tohex", 1)?;
        let digits = digits.unwrap_or(8);
        let text = match digits {
            0.. => format!("{value:08x}"),
            _ => format!("{value:08X}"),
        };
        let count = digits.unsigned_abs().min(8) as usize;
        Ok(text[8 - count..].to_owned())
    })?;
    library.set("tohex", tohex)?;
    Ok(library)
}
