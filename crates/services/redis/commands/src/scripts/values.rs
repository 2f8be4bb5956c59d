//! Values: answers as scripts see them, and what scripts return as answers. Also the library
//! `redis` but for its commands.

use super::budget::Budget;
use super::digest::hexadecimal_digest;
use super::interpreter::fail;
use crate::answer::Answer;
use crate::limits::ANSWER_DEPTH_MAX;
use crate::numbers::float_text;
use bytes::Bytes;
use mlua::{Lua, LuaString, MultiValue, Table, Value, Variadic};

/// Whether a script has chosen version 3 of the protocol, which keeps more types apart.
struct IsThree(bool);

/// The arguments of a command. The inner error is for the script.
pub(super) fn arguments(given: &MultiValue) -> mlua::Result<Result<Vec<Bytes>, &'static str>> {
    if given.is_empty() {
        return Ok(Err("ERR Please specify at least one argument for this redis lib call"));
    }
    let mut arguments = Vec::with_capacity(given.len());
    for value in given {
        arguments.push(match value {
            Value::String(text) => {
                let text = text.as_bytes();
                Budget::copy(text.len())?;
                Bytes::copy_from_slice(&text)
            }
            Value::Integer(number) => Budget::copy(0).map(|()| number.to_string().into())?,
            Value::Number(number) => Budget::copy(0).map(|()| float_text(*number).into())?,
            _ => return Ok(Err("ERR Lua redis lib command arguments must be strings or integers")),
        });
    }
    Ok(Ok(arguments))
}

/// A number, whether it has a fraction or not.
pub(super) fn number_of(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(number) => Some(*number as f64),
        Value::Number(number) => Some(*number),
        _ => None,
    }
}

pub(super) fn to_lua(lua: &Lua, answer: &Answer) -> mlua::Result<Value> {
    let is_three = lua.app_data_ref::<IsThree>().is_some_and(|chosen| chosen.0);
    let text = |text: &[u8]| lua.create_string(text).map(Value::String);
    let only = |field: &str, value: Value| {
        let table = lua.create_table_with_capacity(0, 1)?;
        table.raw_set(field, value)?;
        Ok(Value::Table(table))
    };
    match answer {
        Answer::Status(status) => only("ok", text(status)?),
        Answer::Error(error) => only("err", text(error.as_bytes())?),
        Answer::Integer(number) => Ok(Value::Number(*number as f64)),
        Answer::Text(found) | Answer::Decimal(found) => text(found),
        Answer::Double(number) if is_three => only("double", Value::Number(*number)),
        Answer::Double(number) => text(float_text(*number).as_bytes()),
        Answer::Null | Answer::NullList if is_three => Ok(Value::Nil),
        Answer::Null | Answer::NullList | Answer::Moved(_) => Ok(Value::Boolean(false)),
        Answer::Map(items) if is_three => {
            let map = lua.create_table_with_capacity(0, items.len() / 2)?;
            for pair in items.as_chunks::<2>().0 {
                map.raw_set(to_lua(lua, &pair[0])?, to_lua(lua, &pair[1])?)?;
            }
            only("map", Value::Table(map))
        }
        Answer::Set(items) if is_three => {
            let set = lua.create_table_with_capacity(0, items.len())?;
            for item in items {
                set.raw_set(to_lua(lua, item)?, true)?;
            }
            only("set", Value::Table(set))
        }
        Answer::Table(items) if is_three => to_lua(lua, &Answer::Map(items.clone())),
        Answer::Pairs(items) if is_three => {
            let pairs = items
                .as_chunks::<2>()
                .0
                .iter()
                .map(|pair| to_lua(lua, &Answer::List(pair.to_vec())));
            list(lua, pairs)
        }
        Answer::Table(items) => {
            let pairs = items
                .as_chunks::<2>()
                .0
                .iter()
                .map(|pair| to_lua(lua, &Answer::List(pair.to_vec())));
            list(lua, pairs)
        }
        Answer::List(items) | Answer::Map(items) | Answer::Set(items) | Answer::Pairs(items) => {
            list(lua, items.iter().map(|item| to_lua(lua, item)))
        }
    }
}

fn list(
    lua: &Lua,
    items: impl ExactSizeIterator<Item = mlua::Result<Value>>,
) -> mlua::Result<Value> {
    let list = lua.create_table_with_capacity(items.len(), 0)?;
    for (item, place) in items.zip(1_i64..) {
        list.raw_set(place, item?)?;
    }
    Ok(Value::Table(list))
}

/// What a script has returned, for its client.
pub(super) fn from_lua(value: &Value) -> mlua::Result<Answer> {
    nested(value, 0)
}

fn nested(value: &Value, depth: usize) -> mlua::Result<Answer> {
    Budget::copy_value(value)?;
    Ok(match value {
        Value::String(text) => Answer::Text(copy(text)),
        Value::Integer(number) => Answer::Integer(*number),
        // Scripts return fractions as texts if they need them.
        Value::Number(number) => Answer::Integer(*number as i64),
        Value::Boolean(true) => Answer::Integer(1),
        Value::Table(_) if depth >= ANSWER_DEPTH_MAX => {
            return Err(mlua::Error::runtime("reached lua stack limit"));
        }
        Value::Table(table) => of_table(table, depth)?,
        _ => Answer::Null,
    })
}

fn copy(text: &LuaString) -> Bytes {
    Bytes::copy_from_slice(&text.as_bytes())
}

fn of_table(table: &Table, depth: usize) -> mlua::Result<Answer> {
    if let Value::String(error) = table.raw_get("err")? {
        Budget::copy(error.as_bytes().len())?;
        return Ok(Answer::Error(error.to_string_lossy()));
    }
    if let Value::String(status) = table.raw_get("ok")? {
        Budget::copy(status.as_bytes().len())?;
        return Ok(Answer::Status(copy(&status)));
    }
    if let number @ (Value::Integer(_) | Value::Number(_)) = table.raw_get("double")? {
        return Ok(Answer::Double(number_of(&number).unwrap_or(f64::NAN)));
    }
    if let Value::Table(map) = table.raw_get("map")? {
        let mut items = Vec::new();
        map.for_each(|key: Value, value: Value| {
            items.extend([nested(&key, depth + 1)?, nested(&value, depth + 1)?]);
            Ok(())
        })?;
        return Ok(Answer::Map(items));
    }
    if let Value::Table(set) = table.raw_get("set")? {
        let mut items = Vec::new();
        set.for_each(|member: Value, _: Value| {
            items.push(nested(&member, depth + 1)?);
            Ok(())
        })?;
        return Ok(Answer::Set(items));
    }
    // A list ends before the first nil.
    let mut items = Vec::new();
    for place in 1_i64.. {
        match table.raw_get::<Value>(place)? {
            Value::Nil => break,
            item => items.push(nested(&item, depth + 1)?),
        }
    }
    Ok(Answer::List(items))
}

/// Numbers that scripts name, and which change nothing here.
const NUMBERS: [(&str, i64); 9] = [
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_SLAVE", 2),
    ("REPL_REPLICA", 2),
    ("REPL_ALL", 3),
];

/// The library `redis`, to which each run adds `call` and `pcall`.
pub(super) fn library(lua: &Lua) -> mlua::Result<Table> {
    let library = lua.create_table()?;
    for (name, number) in NUMBERS {
        library.set(name, number)?;
    }
    library.set("REDIS_VERSION", crate::REDIS_VERSION)?;
    library.set("REDIS_VERSION_NUM", version_number())?;
    let reply = |field: &'static str| {
        lua.create_function(move |lua, given: Variadic<Value>| {
            let table = lua.create_table()?;
            match &given[..] {
                [Value::String(text)] => {
                    let text = text.as_bytes();
                    // An error may begin as it does in the protocol.
                    let is_error = field == "err";
                    let text = text.strip_prefix(b"-").filter(|_| is_error).unwrap_or(&text);
                    // A single word is no code.
                    let code: &[u8] = if is_error && !text.contains(&b' ') { b"ERR " } else { b"" };
                    table.raw_set(field, lua.create_string([code, text].concat())?)?;
                }
                _ => table.raw_set("err", "ERR wrong number or type of arguments")?,
            }
            Ok(table)
        })
    };
    library.set("error_reply", reply("err")?)?;
    library.set("status_reply", reply("ok")?)?;
    let digest = lua.create_function(|lua, given: Variadic<Value>| match &given[..] {
        [Value::String(text)] => {
            Budget::spend(lua, text.as_bytes().len() as u64 / 8)?;
            lua.create_string(hexadecimal_digest(&text.as_bytes()))
        }
        [Value::Integer(number)] => {
            lua.create_string(hexadecimal_digest(number.to_string().as_bytes()))
        }
        [_] => lua.create_string(hexadecimal_digest(b"")),
        _ => fail(lua, "wrong number of arguments"),
    })?;
    library.set("sha1hex", digest)?;
    let choose = lua.create_function(|lua, version: i64| {
        if !(2..=3).contains(&version) {
            return fail(lua, "RESP version must be 2 or 3.");
        }
        lua.set_app_data(IsThree(version == 3));
        Ok(())
    })?;
    library.set("setresp", choose)?;
    // The effects of scripts are what is replicated, always.
    library.set("replicate_commands", lua.create_function(|_, ()| Ok(true))?)?;
    for name in ["log", "set_repl", "breakpoint", "debug"] {
        library.set(name, lua.create_function(|_, _: Variadic<Value>| Ok(()))?)?;
    }
    Ok(library)
}

/// Forgets what the last script has chosen.
pub(super) fn begin(lua: &Lua) {
    lua.set_app_data(IsThree(false));
}

/// As `0x00MMmmpp`.
fn version_number() -> u32 {
    let parts = crate::REDIS_VERSION.split('.').map(|part| part.parse::<u32>().unwrap_or(0));
    parts.fold(0, |number, part| number << 8 | part)
}
