//! Commands on keys of any type, and on whole databases.

pub(crate) mod dumps;
pub(crate) mod expiry;
pub(crate) mod object;
pub(crate) mod payloads;
pub(crate) mod sort;
pub(crate) mod watched_keys;

use crate::answer::Answer;
use crate::arguments::{Arguments, has_word, integer};
use crate::command::Access::{Free, Read, Write};
use crate::command::Merging::{Reads, Refused, Writes};
use crate::command::{Command, command};
use crate::data_types::hashes::field_deadlines;
use crate::data_types::streams::groups::{Group, groups, put_group};
use crate::failure::{Failure, Result, SYNTAX, refuse};
use crate::key_places::Keys;
use crate::limits::{DATABASES, RECORD_BYTES};
use crate::records::sweep;
use crate::scan::{self, Options};
use crate::state::State;
use crate::value::{
    DatabaseRecord, KeyRecord, Kind, NEXT_DATABASE, NEXT_STRUCTURE, Structure, Value, key_in,
    key_place,
};
use bytes::Bytes;
use mutants::{Bug, planted};
use store::after_prefix;
use structures::{Space, frame};

pub(crate) const COMMANDS: &[Command] = &[
    command("copy", -3, Write, Refused, copy)
        .keys(Keys::FIRST_TWO)
        .spans_databases_if(|call| has_word(call, 3, &["DB"]))
        .event("copy_to")
        .docs("generic", "6.2.0", "Copies a key"),
    command("dbsize", 1, Read, Reads, size).keys(Keys::NONE).quick().docs(
        "server",
        "1.0.0",
        "Counts the keys of the database",
    ),
    command("del", -2, Free, Writes, delete)
        .plain()
        .keys(Keys::ALL)
        .tells_nothing()
        .linearizable_if(|_| true)
        .divisible()
        .docs("generic", "1.0.0", "Deletes keys"),
    command("exists", -2, Read, Reads, exist).keys(Keys::ALL).quick().docs(
        "generic",
        "1.0.0",
        "Counts which of the keys exist",
    ),
    command("flushall", -1, Free, Refused, flush_all)
        .keys(Keys::NONE)
        .tells_nothing()
        .spans_databases_if(|_| true)
        .docs("server", "1.0.0", "Deletes all keys of all databases"),
    command("flushdb", -1, Free, Writes, flush).keys(Keys::NONE).tells_nothing().docs(
        "server",
        "1.0.0",
        "Deletes all keys of the database",
    ),
    command("keys", 2, Read, Reads, fitting).keys(Keys::NONE).docs(
        "generic",
        "1.0.0",
        "Finds keys by a pattern",
    ),
    command("move", 3, Write, Refused, move_key)
        .spans_databases_if(|_| true)
        .event("move_to")
        .removal_event("move_from")
        .docs("generic", "1.0.0", "Moves a key to another database"),
    command("randomkey", 1, Read, Reads, random).keys(Keys::NONE).docs(
        "generic",
        "1.0.0",
        "Draws a key",
    ),
    command("rename", 3, Write, Refused, rename)
        .keys(Keys::FIRST_TWO)
        .event_by(|_, end| end.choose("rename_from", "rename_to"))
        .removal_event("rename_from")
        .docs("generic", "1.0.0", "Gives a key another name"),
    command("renamenx", 3, Write, Refused, rename_new)
        .keys(Keys::FIRST_TWO)
        .event_by(|_, end| end.choose("rename_from", "rename_to"))
        .removal_event("rename_from")
        .docs("generic", "1.0.0", "Gives a key another name unless that exists"),
    command("scan", -2, Read, Reads, scan).keys(Keys::NONE).docs(
        "generic",
        "2.8.0",
        "Walks through the keys",
    ),
    command("swapdb", 3, Free, Refused, swap_databases)
        .keys(Keys::NONE)
        .spans_databases_if(|_| true)
        .docs("server", "4.0.0", "Exchanges two databases"),
    command("touch", -2, Read, Reads, exist).keys(Keys::ALL).quick().docs(
        "generic",
        "3.2.1",
        "Counts which of the keys exist",
    ),
    command("type", 2, Read, Reads, kind).quick().docs(
        "generic",
        "1.0.0",
        "Tells what kind of value a key has",
    ),
    command("unlink", -2, Free, Writes, delete)
        .plain()
        .keys(Keys::ALL)
        .tells_nothing()
        .linearizable_if(|_| true)
        .divisible()
        .docs("generic", "4.0.0", "Deletes keys"),
];

fn delete(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut deleted = 0;
    for key in &call[1..] {
        deleted += i64::from(frame::traversal(|| state.remove(key))?);
    }
    Ok(Answer::Integer(deleted))
}

/// A key counts as often as it is named.
fn exist(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut found = 0;
    for key in &call[1..] {
        found += i64::from(frame::traversal(|| state.find(key))?.is_some());
    }
    Ok(Answer::Integer(found))
}

fn name_of(record: &KeyRecord) -> &'static str {
    match &record.value {
        Value::String(_) => "string",
        Value::Structure(structure) => match structure.kind {
            Kind::List => "list",
            Kind::Hash => "hash",
            Kind::Set => "set",
            Kind::SortedSet => "zset",
            Kind::Stream => "stream",
            Kind::Pieces => "string",
        },
    }
}

fn kind(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let found = state.find(&call[1])?;
    let name = found.as_ref().map_or("none", name_of);
    Ok(Answer::Status(Bytes::from_static(name.as_bytes())))
}

fn size(state: &mut State<'_>, _: &[Bytes]) -> Result<Answer> {
    Ok(Answer::Integer(i64::try_from(state.database.keys).unwrap_or(i64::MAX)))
}

fn flush(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    check_flush(call)?;
    empty(state)?;
    Ok(Answer::OK)
}

fn flush_all(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    check_flush(call)?;
    for index in 0..DATABASES {
        // Available databases have an order of their own.
        if state.database_at(index)?.number != DatabaseRecord::ELSEWHERE {
            state.select(index)?;
            empty(state)?;
        }
    }
    Ok(Answer::OK)
}

/// The records are removed in the background in any case.
fn check_flush(call: &[Bytes]) -> Result<()> {
    let mut arguments = Arguments::of(call);
    let _ = arguments.takes("ASYNC") || arguments.takes("SYNC");
    arguments.end()
}

/// The keys stay behind under the old number.
fn empty(state: &mut State<'_>) -> Result<()> {
    let DatabaseRecord { number: old, keys, .. } = state.database;
    if keys == 0 {
        return Ok(());
    }
    let number = new_database(state)?;
    delete_database(state, old);
    state.put_database(state.counted_if_empty(DatabaseRecord::empty(number)));
    let index = state.index;
    if let Some(changed) = &mut state.changed {
        changed.add_all(index);
    }
    Ok(())
}

/// A number that no database of the group has had.
pub(crate) fn new_database(state: &mut State<'_>) -> Result<u32> {
    let number = u32::try_from(state.new_number(NEXT_DATABASE)?);
    number.or_else(|_| refuse("ERR databases were emptied too often"))
}

/// Has the records of a database removed in the background.
pub(crate) fn delete_database(state: &mut State<'_>, number: u32) {
    let deleted = [&[Space::Deleted as u8][..], &number.to_be_bytes()].concat();
    state.records.put(deleted.into(), Bytes::new());
}

pub(crate) fn index(argument: &Bytes) -> Result<u8> {
    match u8::try_from(integer(argument)?).ok().filter(|index| *index < DATABASES) {
        Some(index) => Ok(index),
        None => refuse("ERR DB index is out of range"),
    }
}

fn swap_databases(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    for (argument, name) in call[1..].iter().zip(["first", "second"]) {
        if integer(argument).is_err() {
            return refuse(format!("ERR invalid {name} DB index"));
        }
    }
    let (one, other) = (index(&call[1])?, index(&call[2])?);
    let (of_one, of_other) = (state.database_at(one)?, state.database_at(other)?);
    state.select(one)?;
    state.put_database(of_other);
    state.select(other)?;
    state.put_database(of_one);
    // Each of the two may have a budget.
    state.may_grow = true;
    if let Some(changed) = &mut state.changed {
        [one, other].into_iter().for_each(|index| changed.add_all(index));
    }
    Ok(Answer::OK)
}

fn fitting(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    frame::traversal(|| keys_matching(state, &call[1]))
}

fn keys_matching(state: &State<'_>, pattern: &[u8]) -> Result<Answer> {
    let from = key_place(state.database.number, 0);
    let mut found = Vec::new();
    for pair in state.records.scan(&from, &after_prefix(&from[..5])) {
        let (_, key, record) = key_and_record(state, pair?)?;
        if !state.is_over(&record) && state.records.fits(pattern, &key)? {
            frame::charge(RECORD_BYTES + key.len())?;
            found.push(key);
        }
    }
    Ok(Answer::texts(found))
}

pub(crate) fn key_and_record(
    state: &State<'_>,
    (name, record): (Bytes, Bytes),
) -> Result<(u64, Bytes, KeyRecord)> {
    let found = key_in(&name).zip(KeyRecord::decode(record).ok());
    let Some(((place, key), record)) = found else { return Err(state.broken("a key")) };
    Ok((place, key, record))
}

fn scan(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let options = Options::read(&mut Arguments::of(call))?;
    let from = key_place(state.database.number, options.cursor);
    let (mut looked, mut bytes, mut last, mut found) = (0, 0, 0, Vec::new());
    for pair in state.records.scan(&from, &after_prefix(&from[..5])) {
        let pair = pair?;
        let size = pair.0.len() + pair.1.len();
        let (place, key, record) = key_and_record(state, pair)?;
        if options.is_enough(looked, bytes) && place != last {
            return Ok(scan::answer(Some(place), found));
        }
        (looked, bytes, last) = (looked + 1, bytes + size, place);
        let is_kind = options.kind.as_ref().is_none_or(|kind| kind == name_of(&record));
        if is_kind && !state.is_over(&record) && options.take(&state.records, &key)? {
            found.push(Answer::Text(key));
        }
    }
    Ok(scan::answer(None, found))
}

/// The first key from a random place on.
fn random(state: &mut State<'_>, _: &[Bytes]) -> Result<Answer> {
    let place = state.random(1 << 46);
    for place in [place, 0] {
        let from = key_place(state.database.number, place);
        for pair in state.records.scan(&from, &after_prefix(&from[..5])) {
            let (_, key, record) = key_and_record(state, pair?)?;
            if !state.is_over(&record) {
                return Ok(Answer::Text(key));
            }
        }
    }
    Ok(Answer::Null)
}

fn no_such_key() -> Failure {
    Failure::Refused("ERR no such key".to_owned())
}

fn rename_to(state: &mut State<'_>, from: &Bytes, to: &Bytes) -> Result<()> {
    if from == to {
        return state.find(from)?.map(drop).ok_or_else(no_such_key);
    }
    let dated = dated(state, from)?;
    let record = state.take(from, true)?.ok_or_else(no_such_key)?;
    if let Value::Structure(structure) = &record.value {
        field_deadlines::give_to(state, structure, to);
        sweep::schedule(state, to, structure);
    }
    if planted(Bug::OverwrittenKeyCounts) {
        let bytes = state.database.bytes;
        state.remove(to)?;
        state.put_database(DatabaseRecord { bytes, ..state.database });
    }
    state.put(to, record.value, record.deadline_ms)?;
    if let Some((deadline_ms, date)) = dated {
        state.put_date(to, deadline_ms, date);
    }
    Ok(())
}

/// The deadline of a key with its date.
fn dated(state: &State<'_>, key: &[u8]) -> Result<Option<(u64, Bytes)>> {
    let Some(deadline_ms) = state.find(key)?.and_then(|record| record.deadline_ms) else {
        return Ok(None);
    };
    Ok(state.date_of(key, deadline_ms)?.map(|date| (deadline_ms, date)))
}

fn rename(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    rename_to(state, &call[1], &call[2])?;
    Ok(Answer::OK)
}

fn rename_new(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    state.find(&call[1])?.ok_or_else(no_such_key)?;
    if state.find(&call[2])?.is_some() {
        return Ok(Answer::Integer(0));
    }
    rename_to(state, &call[1], &call[2])?;
    Ok(Answer::Integer(1))
}

fn copy(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let (from, to) = (arguments.next()?, arguments.name()?);
    let (source, mut target, mut replaces) = (state.index, state.index, false);
    while let Some(option) = arguments.option() {
        match &*option {
            "DB" => target = index(arguments.next()?)?,
            "REPLACE" => replaces = true,
            _ => return refuse(SYNTAX),
        }
    }
    if source == target && from == to {
        return refuse("ERR source and destination objects are the same");
    }
    let Some(record) = state.find(from)? else { return Ok(Answer::Integer(0)) };
    let dated = dated(state, from)?;
    let (elements, groups) = match &record.value {
        Value::String(_) => (Vec::new(), Vec::new()),
        Value::Structure(structure) => {
            (records_of(state, structure)?, with_records(state, structure)?)
        }
    };
    state.select(target)?;
    if !replaces && state.find(to)?.is_some() {
        return Ok(Answer::Integer(0));
    }
    let value = match record.value {
        Value::String(text) => Value::String(text),
        Value::Structure(structure) => {
            let number = state.new_number(NEXT_STRUCTURE)?;
            let copied = Structure { number, ..structure };
            put_records(state, &copied, &elements);
            field_deadlines::copy_to(state, &copied, to)?;
            sweep::schedule(state, to, &copied);
            for (mut group, records) in groups {
                group.records.number = state.new_number(NEXT_STRUCTURE)?;
                put_records(state, &group.records, &records);
                put_group(state, &copied, &group);
            }
            Value::Structure(copied)
        }
    };
    state.put(to, value, record.deadline_ms)?;
    if let Some((deadline_ms, date)) = dated {
        state.put_date(to, deadline_ms, date);
    }
    Ok(Answer::Integer(1))
}

/// Moves a key to another database, unless that has such a key.
fn move_key(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (source, key, to) = (state.index, &call[1], &call[2]);
    if index(to)? == source {
        return refuse("ERR source and destination objects are the same");
    }
    let copied = copy(state, &["copy".into(), key.clone(), key.clone(), "db".into(), to.clone()])?;
    if copied == Answer::Integer(1) {
        state.select(source)?;
        state.remove(key)?;
    }
    Ok(copied)
}

/// Records of a structure: space, rest of the name, value.
type Inner = Vec<(Space, Bytes, Bytes)>;

fn put_records(state: &mut State<'_>, structure: &Structure, records: &[(Space, Bytes, Bytes)]) {
    let mut named = Vec::with_capacity(records.len());
    for same_space in records.chunk_by(|one, next| one.0 == next.0) {
        let prefix = state.within(same_space[0].0, structure);
        for (_, rest, value) in same_space {
            named.push((state.records.join(&prefix, rest), value.clone()));
        }
    }
    state.records.put_sorted(named);
}

/// The consumer groups of a stream, which are structures within it.
fn with_records(state: &State<'_>, structure: &Structure) -> Result<Vec<(Group, Inner)>> {
    if structure.kind != Kind::Stream {
        return Ok(Vec::new());
    }
    let groups = groups(state, structure)?.into_iter();
    groups.map(|group| Ok((group.clone(), records_of(state, &group.records)?))).collect()
}

fn records_of(state: &State<'_>, structure: &Structure) -> Result<Inner> {
    let mut found = Vec::new();
    for space in [Space::Elements, Space::Order] {
        let prefix = state.within(space, structure);
        for pair in state.records.scan(&prefix, &after_prefix(&prefix)) {
            let (name, value) = pair?;
            found.push((space, name.slice(prefix.len()..), value));
        }
    }
    Ok(found)
}
