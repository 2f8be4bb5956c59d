//! Commands on hashes. Each field has a record of its own.

pub(crate) mod field_deadlines;

use crate::answer::Answer;
use crate::arguments::{Arguments, check_name, float, integer};
use crate::command::Access::{Free, Read, Write};
use crate::command::Merging::{Reads, Refused, Writes, WritesIf};
use crate::command::{Command, command};
use crate::data_types::sorted_sets::{Scored, in_order};
use crate::data_types::strings::add_float;
use crate::failure::{Result, refuse};
use crate::limits::RECORD_BYTES;
use crate::numbers;
use crate::scan;
use crate::state::State;
use crate::value::{Kind, Structure};
use bytes::Bytes;
use store::after_prefix;
use structures::{Space, frame};

pub(crate) const COMMANDS: &[Command] = &[
    command("hdel", -3, Free, Writes, delete)
        .plain()
        .tells_nothing()
        .event("hdel")
        .takes_elements()
        .docs("hash", "2.0.0", "Deletes fields"),
    command("hexists", 3, Read, Reads, exists).quick().docs(
        "hash",
        "2.0.0",
        "Tells whether a field exists",
    ),
    command("hget", 3, Read, Reads, get).quick().docs(
        "hash",
        "2.0.0",
        "Tells the value of a field",
    ),
    command("hgetall", 2, Read, Reads, get_all).docs(
        "hash",
        "2.0.0",
        "Tells all fields and values",
    ),
    command("hincrby", 4, Write, Writes, increment).plain().event("hincrby").docs(
        "hash",
        "2.0.0",
        "Adds to the number in a field",
    ),
    command("hincrbyfloat", 4, Write, Refused, increment_float).plain().event("hincrbyfloat").docs(
        "hash",
        "2.6.0",
        "Adds a fraction to the number in a field",
    ),
    command("hkeys", 2, Read, Reads, fields).docs("hash", "2.0.0", "Tells all fields"),
    command("hlen", 2, Read, Reads, length).quick().docs("hash", "2.0.0", "Counts the fields"),
    command("hmget", -3, Read, Reads, get_several).quick().docs(
        "hash",
        "2.0.0",
        "Tells the values of several fields",
    ),
    command("hmset", -4, Write, Writes, set_several).plain().tells_nothing().event("hset").docs(
        "hash",
        "2.0.0",
        "Sets several fields",
    ),
    command("hscan", -3, Read, Reads, scan).quick().docs(
        "hash",
        "2.8.0",
        "Walks through the fields",
    ),
    command("hset", -4, Write, Writes, set).plain().tells_nothing().event("hset").docs(
        "hash",
        "2.0.0",
        "Sets fields",
    ),
    command("hsetnx", 4, Write, WritesIf, set_new).plain().event("hset").docs(
        "hash",
        "2.0.0",
        "Sets a field unless it exists",
    ),
    command("hstrlen", 3, Read, Reads, value_length).quick().docs(
        "hash",
        "3.2.0",
        "Tells how long the value of a field is",
    ),
    command("hvals", 2, Read, Reads, values).docs("hash", "2.0.0", "Tells all values"),
];

/// Length of a hash in the name of an element.
pub(crate) const HASH: usize = size_of::<u32>();

pub(crate) fn hash(state: &State<'_>, key: &[u8]) -> Result<Option<Structure>> {
    state.structure(key, Kind::Hash)
}

pub(crate) fn value(
    state: &State<'_>,
    hash: Option<&Structure>,
    field: &[u8],
) -> Result<Option<Bytes>> {
    match hash {
        Some(hash) => Ok(state.records.get(&state.element(hash, field))?),
        None => Ok(None),
    }
}

/// The names and values of all elements, for hashes, sets and sorted sets.
pub(crate) fn elements(
    state: &State<'_>,
    structure: Option<&Structure>,
) -> Result<Vec<(Bytes, Bytes)>> {
    let Some(structure) = structure else { return Ok(Vec::new()) };
    if structure.flags.has_tombstones {
        // Only the order of a sorted set skips removed members cheaply.
        let record = |(member, score): Scored| (member, score.to_be_bytes().to_vec().into());
        return Ok(in_order(state, structure)?.into_iter().map(record).collect());
    }
    let prefix = state.within(Space::Elements, structure);
    let end = after_prefix(&prefix);
    let pairs = state.records.scan(&prefix, &end).map(|pair| {
        let (name, value) = pair?;
        Ok((name.slice(prefix.len() + HASH..), value))
    });
    pairs.collect()
}

fn get(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let hash = hash(state, &call[1])?;
    Ok(Answer::optional(value(state, hash.as_ref(), &call[2])?))
}

fn get_several(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let hash = hash(state, &call[1])?;
    let values = call[2..].iter().map(|field| value(state, hash.as_ref(), field));
    let values = values.map(|value| Ok(Answer::optional(value?)));
    Ok(Answer::List(values.collect::<Result<_>>()?))
}

fn get_all(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let all = elements(state, hash(state, &call[1])?.as_ref())?;
    let all = all.into_iter().flat_map(|(field, value)| [Answer::Text(field), Answer::Text(value)]);
    Ok(Answer::Map(all.collect()))
}

fn fields(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let Some(hash) = hash(state, &call[1])? else { return Ok(Answer::List(Vec::new())) };
    let prefix = state.within(Space::Elements, &hash);
    let end = after_prefix(&prefix);
    // Only the fields use fuel, however large their values are.
    let fields = state.records.scan(&prefix, &end).map(|pair| {
        let name = pair?.0;
        frame::charge(RECORD_BYTES + name.len())?;
        Ok(Answer::Text(name.slice(prefix.len() + HASH..)))
    });
    frame::traversal(|| fields.collect::<Result<_>>()).map(Answer::List)
}

pub(crate) fn values(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let all = elements(state, hash(state, &call[1])?.as_ref())?;
    Ok(Answer::texts(all.into_iter().map(|(_, value)| value)))
}

fn length(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::count(hash(state, &call[1])?.map_or(0, |hash| hash.length as usize)))
}

fn exists(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let hash = hash(state, &call[1])?;
    Ok(Answer::Integer(i64::from(value(state, hash.as_ref(), &call[2])?.is_some())))
}

fn value_length(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let hash = hash(state, &call[1])?;
    Ok(Answer::count(value(state, hash.as_ref(), &call[2])?.map_or(0, |value| value.len())))
}

/// Sets fields, and returns how many are new. Their deadlines end, unless a value is only counted
/// up.
pub(crate) fn put(
    state: &mut State<'_>,
    key: &[u8],
    pairs: &[Bytes],
    command: &str,
) -> Result<i64> {
    if !pairs.len().is_multiple_of(2) {
        return refuse(format!("ERR wrong number of arguments for '{command}' command"));
    }
    let mut hash = state.structure_or_new(key, Kind::Hash)?;
    let mut added = 0;
    for pair in pairs.as_chunks::<2>().0 {
        check_name(&pair[0])?;
        let name = state.element(&hash, &pair[0]);
        let old = state.records.get(&name)?;
        added += u64::from(old.is_none());
        state.records.replace(name, old.as_deref(), pair[1].clone());
        if !command.starts_with("hincr") {
            field_deadlines::clear(state, &mut hash, &pair[0])?;
        }
    }
    hash.length += added;
    state.put_structure(key, hash)?;
    Ok(i64::try_from(added).unwrap_or(i64::MAX))
}

fn set(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::Integer(put(state, &call[1], &call[2..], "hset")?))
}

fn set_several(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    put(state, &call[1], &call[2..], "hmset")?;
    Ok(Answer::OK)
}

fn set_new(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let hash = hash(state, &call[1])?;
    if value(state, hash.as_ref(), &call[2])?.is_some() {
        return Ok(Answer::Integer(0));
    }
    set(state, call)
}

fn delete(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let hash = hash(state, &call[1])?;
    remove_elements(state, &call[1], hash, &call[2..])
}

/// Removes elements, and the key with the last one. For hashes and sets.
pub(crate) fn remove_elements(
    state: &mut State<'_>,
    key: &[u8],
    structure: Option<Structure>,
    elements: &[Bytes],
) -> Result<Answer> {
    let Some(mut structure) = structure else { return Ok(Answer::Integer(0)) };
    let before = structure.length;
    for element in elements {
        let name = state.element(&structure, element);
        if frame::traversal(|| state.records.get(&name))?.is_some() {
            state.records.delete(name);
            structure.length -= 1;
            field_deadlines::clear(state, &mut structure, element)?;
        }
    }
    let removed = before - structure.length;
    if removed > 0 {
        state.put_structure(key, structure)?;
    }
    Ok(Answer::Integer(i64::try_from(removed).unwrap_or(i64::MAX)))
}

fn increment(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let amount = integer(&call[3])?;
    let hash = hash(state, &call[1])?;
    let old = match value(state, hash.as_ref(), &call[2])? {
        Some(text) => numbers::integer(&text),
        None => Some(0),
    };
    let Some(old) = old else { return refuse("ERR hash value is not an integer") };
    let Some(sum) = old.checked_add(amount) else {
        return refuse("ERR increment or decrement would overflow");
    };
    state.added = Some(amount.into());
    put(state, &call[1], &[call[2].clone(), numbers::integer_text(sum)], "hincrby")?;
    Ok(Answer::Integer(sum))
}

fn increment_float(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    if float(&call[3])?.is_infinite() {
        return refuse("ERR value is NaN or Infinity");
    }
    let hash = hash(state, &call[1])?;
    let old = value(state, hash.as_ref(), &call[2])?;
    if old.as_ref().is_some_and(|old| numbers::float(old).is_none()) {
        return refuse("ERR hash value is not a float");
    }
    let sum = add_float(old.as_ref(), &call[3])?;
    put(state, &call[1], &[call[2].clone(), sum.clone()], "hincrbyfloat")?;
    Ok(Answer::Text(sum))
}

fn scan(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let hash = hash(state, arguments.next()?)?;
    scan::elements(state, hash, arguments, Some)
}
