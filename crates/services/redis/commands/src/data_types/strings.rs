//! Commands on strings, and on the numbers in them.

pub(crate) mod bit_fields;
pub(crate) mod bitmaps;
pub(crate) mod common_text;
pub(crate) mod conditional_writes;
pub(crate) mod hyperloglog;
pub(crate) mod pieces;
pub(crate) mod throttle;

use crate::answer::Answer;
use crate::arguments::{check_name, float, has_word, integer, slice};
use crate::command::Access::{Free, Read, Write};
use crate::command::Merging::{Reads, Refused, Touches, Writes, WritesIf};
use crate::command::{Command, command};
use crate::data_types::strings::conditional_writes::Options;
use crate::data_types::strings::pieces::{Patched, Text, for_new_deadline, text_in};
use crate::failure::{NO_INTEGER, Result, WRONG_TYPE, refuse};
use crate::key_places::Keys;
use crate::keys::expiry::{Moment, deadline};
use crate::limits::STRING_BYTES_MAX;
use crate::notifications::events::End;
use crate::numbers;
use crate::state::State;
use crate::value::Value;
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[
    command("append", 3, Write, Refused, append).plain().event("append").docs(
        "string",
        "2.0.0",
        "Adds text to the end of a string",
    ),
    command("decr", 2, Write, Writes, decrement).plain().event("incrby").docs(
        "string",
        "1.0.0",
        "Subtracts one from a number",
    ),
    command("decrby", 3, Write, Writes, decrement_by).plain().event("incrby").docs(
        "string",
        "1.0.0",
        "Subtracts from a number",
    ),
    command("get", 2, Read, Reads, get).quick().docs("string", "1.0.0", "Tells a string"),
    command("getdel", 2, Free, Refused, get_delete).plain().docs(
        "string",
        "6.2.0",
        "Tells a string and deletes it",
    ),
    command("getex", -2, Free, Touches, get_expire)
        .plain()
        .quick()
        .reads_only_if(|call| call.len() == 2)
        .event_by(get_expire_event)
        .docs("string", "6.2.0", "Tells a string and changes when it expires"),
    command("getrange", 4, Read, Reads, get_range).quick().docs(
        "string",
        "2.4.0",
        "Tells a part of a string",
    ),
    command("getset", 3, Write, Refused, get_set).plain().event("set").docs(
        "string",
        "1.0.0",
        "Gives a key another text, and tells the old one",
    ),
    command("incr", 2, Write, Writes, increment).plain().event("incrby").docs(
        "string",
        "1.0.0",
        "Adds one to a number",
    ),
    command("incrby", 3, Write, Writes, increment_by).plain().event("incrby").docs(
        "string",
        "1.0.0",
        "Adds to a number",
    ),
    command("incrbyfloat", 3, Write, Refused, increment_float).plain().event("incrbyfloat").docs(
        "string",
        "2.6.0",
        "Adds a fraction to a number",
    ),
    command("mget", -2, Read, Reads, get_several).keys(Keys::ALL).quick().docs(
        "string",
        "1.0.0",
        "Tells several strings",
    ),
    command("mset", -3, Write, Writes, set_several)
        .plain()
        .keys(Keys::at(1, -1, 2))
        .tells_nothing()
        .linearizable_if(|_| true)
        .event("set")
        .docs("string", "1.0.1", "Sets several strings"),
    command("msetnx", -3, Write, WritesIf, set_several_new)
        .plain()
        .keys(Keys::at(1, -1, 2))
        .event("set")
        .docs("string", "1.0.1", "Sets several strings unless one of the keys exists"),
    command("psetex", 4, Write, Writes, set_expiring_ms)
        .plain()
        .linearizable_if(|_| true)
        .tells_nothing()
        .event("set")
        .sets_deadline_if(|_| true)
        .docs("string", "2.6.0", "Sets a string that expires after milliseconds"),
    command("setex", 4, Write, Writes, set_expiring)
        .plain()
        .linearizable_if(|_| true)
        .tells_nothing()
        .event("set")
        .sets_deadline_if(|_| true)
        .docs("string", "2.0.0", "Sets a string that expires after seconds"),
    command("setnx", 3, Write, WritesIf, set_new).plain().event("set").docs(
        "string",
        "1.0.0",
        "Sets a string unless the key exists",
    ),
    command("setrange", 4, Write, Refused, set_range).event("setrange").docs(
        "string",
        "2.2.0",
        "Replaces a part of a string",
    ),
    command("strlen", 2, Read, Reads, length).quick().docs(
        "string",
        "2.2.0",
        "Tells how long a string is",
    ),
    command("substr", 4, Read, Reads, get_range).quick().docs(
        "string",
        "1.0.0",
        "Tells a part of a string",
    ),
];

const TOO_LONG: &str = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";

fn get(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::optional(state.string(&call[1])?))
}

fn get_several(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let text = |key: &Bytes| match state.find(key)? {
        Some(record) => Ok(Answer::optional(text_in(state, record.value)?)),
        None => Ok(Answer::Null),
    };
    Ok(Answer::List(call[1..].iter().map(text).collect::<Result<_>>()?))
}

fn length(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::count(Text::or_empty(state, &call[1])?.length()))
}

fn get_range(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (start, end) = (integer(&call[2])?, integer(&call[3])?);
    let text = Text::or_empty(state, &call[1])?;
    let length = i64::try_from(text.length()).expect("strings are shorter");
    // An end before the first byte stands for that, unless the start lies behind it.
    let end = if start < 0 && end < 0 && start > end { end } else { end.max(-length) };
    let part = slice(start, end, text.length() as u64);
    let part = part.map_or(0..0, |(start, end)| start as usize..end as usize + 1);
    Ok(Answer::Text(text.part(state, part)?))
}

fn put_text(state: &mut State<'_>, key: &[u8], text: Bytes, deadline: Option<u64>) -> Result<()> {
    if text.len() > STRING_BYTES_MAX {
        return refuse(TOO_LONG);
    }
    state.put(key, Value::String(text), deadline)
}

/// Gives a string a new text, and leaves its deadline.
pub(crate) fn change_text(state: &mut State<'_>, key: &[u8], text: Bytes) -> Result<()> {
    let deadline_ms = state.find(key)?.and_then(|record| record.deadline_ms);
    put_text(state, key, text, deadline_ms)
}

/// `None` if the date has passed.
fn positive_deadline(
    state: &State<'_>,
    (moment, number): (Moment, i64),
    command: &str,
) -> Result<Option<u64>> {
    if number <= 0 {
        return refuse(format!("ERR invalid expire time in '{command}' command"));
    }
    deadline(state, moment, number, command)
}

/// A date that has passed deletes the key.
fn put_until(
    state: &mut State<'_>,
    key: &[u8],
    value: &Bytes,
    moment: (Moment, i64),
    command: &str,
) -> Result<()> {
    let until = positive_deadline(state, moment, command)?;
    put_text(state, key, value.clone(), until)?;
    if until.is_none() {
        state.remove(key)?;
    }
    Ok(())
}

fn set_expiring(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let until = (Moment::SECONDS, integer(&call[2])?);
    put_until(state, &call[1], &call[3], until, "setex")?;
    Ok(Answer::OK)
}

fn set_expiring_ms(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let until = (Moment::MILLISECONDS, integer(&call[2])?);
    put_until(state, &call[1], &call[3], until, "psetex")?;
    Ok(Answer::OK)
}

fn set_new(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let is_new = state.find(&call[1])?.is_none();
    if is_new {
        put_text(state, &call[1], call[2].clone(), None)?;
    }
    Ok(Answer::Integer(i64::from(is_new)))
}

fn get_set(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let old = state.string(&call[1])?;
    put_text(state, &call[1], call[2].clone(), None)?;
    Ok(Answer::optional(old))
}

fn get_delete(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let old = state.string(&call[1])?;
    state.remove(&call[1])?;
    Ok(Answer::optional(old))
}

fn get_expire(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (key, options) = (&call[1], Options::read(&call[2..], &["PERSIST"])?);
    if options.expiry.is_none() {
        return get(state, call);
    }
    let Some(record) = state.find(key)? else { return Ok(Answer::Null) };
    let Some(text) = text_in(state, record.value.clone())? else { return refuse(WRONG_TYPE) };
    let until = options.deadline(state, "getex")?;
    let value = match until {
        Some(Some(_)) => for_new_deadline(state, record)?,
        _ => record.value,
    };
    state.put(key, value, until.flatten())?;
    if until == Some(None) {
        state.remove(key)?;
    }
    Ok(Answer::Text(text))
}

fn pairs<'a>(
    call: &'a [Bytes],
    name: &str,
) -> Result<impl Iterator<Item = [&'a Bytes; 2]> + use<'a>> {
    if call.len().is_multiple_of(2) {
        return refuse(format!("ERR wrong number of arguments for '{name}' command"));
    }
    Ok(call[1..].as_chunks::<2>().0.iter().map(|pair| [&pair[0], &pair[1]]))
}

fn set_several(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    for [key, value] in pairs(call, "mset")? {
        put_text(state, key, value.clone(), None)?;
    }
    Ok(Answer::OK)
}

fn set_several_new(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    for [key, _] in pairs(call, "msetnx")? {
        if state.find(key)?.is_some() {
            return Ok(Answer::Integer(0));
        }
    }
    set_several(state, call)?;
    Ok(Answer::Integer(1))
}

fn append(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut text = Patched::open(state, &call[1])?;
    text.put(state, text.length(), &call[2])?;
    let length = text.length();
    text.store(state, &call[1])?;
    Ok(Answer::count(length))
}

fn set_range(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (offset, part) = (integer(&call[2])?, &call[3]);
    let Ok(offset) = usize::try_from(offset) else {
        return refuse("ERR offset is out of range");
    };
    let mut text = Patched::open(state, &call[1])?;
    if part.is_empty() {
        return Ok(Answer::count(text.length()));
    }
    text.put(state, offset, part)?;
    let length = text.length();
    text.store(state, &call[1])?;
    Ok(Answer::count(length))
}

fn add(state: &mut State<'_>, key: &[u8], amount: i64) -> Result<Answer> {
    check_name(key)?;
    let old = match state.string(key)? {
        Some(text) => numbers::integer(&text),
        None => Some(0),
    };
    let Some(old) = old else { return refuse(NO_INTEGER) };
    let Some(sum) = old.checked_add(amount) else {
        return refuse("ERR increment or decrement would overflow");
    };
    state.added = Some(amount.into());
    change_text(state, key, numbers::integer_text(sum))?;
    Ok(Answer::Integer(sum))
}

fn increment(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    add(state, &call[1], 1)
}

fn decrement(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    add(state, &call[1], -1)
}

fn increment_by(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    add(state, &call[1], integer(&call[2])?)
}

fn decrement_by(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    match integer(&call[2])?.checked_neg() {
        Some(amount) => add(state, &call[1], amount),
        None => refuse("ERR decrement would overflow"),
    }
}

/// The sum as a text, for strings and fields of hashes.
pub(crate) fn add_float(old: Option<&Bytes>, amount: &Bytes) -> Result<Bytes> {
    let old = old.map_or(&b"0"[..], |old| old);
    let sum = float(old)? + float(amount)?;
    if !sum.is_finite() {
        return refuse("ERR increment would produce NaN or Infinity");
    }
    let exact = numbers::decimal_sum(old, amount);
    Ok(exact.unwrap_or_else(|| numbers::plain_float_text(sum)).into())
}

fn increment_float(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let old = state.string(&call[1])?;
    let sum = add_float(old.as_ref(), &call[2])?;
    change_text(state, &call[1], sum.clone())?;
    Ok(Answer::Text(sum))
}

fn get_expire_event(call: &[Bytes], _: End) -> &'static str {
    if has_word(call, 2, &["PERSIST"]) { "persist" } else { "expire" }
}
