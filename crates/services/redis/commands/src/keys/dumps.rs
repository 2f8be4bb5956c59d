//! DUMP and RESTORE: values in the format of Redis' files, so that tools can move keys between this
//! server and Redis. Streams are not among them.

use crate::answer::Answer;
use crate::arguments::Arguments;
use crate::command::Access::{Read, Write};
use crate::command::Merging::{Reads, Refused};
use crate::command::{Command, command};
use crate::failure::{Result, SYNTAX, refuse};
use crate::hashes::{self, elements};
use crate::keys::expiry::{Moment, deadline};
use crate::keys::rdb::{Loaded, read, write};
use crate::lists;
use crate::sorted_sets::algebra;
use crate::sorted_sets::in_order;
use crate::state::State;
use crate::strings::pieces::Text;
use crate::value::{Kind, Structure, Value};
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[
    command("dump", 2, Read, Reads, dump).docs(
        "generic",
        "2.6.0",
        "Tells a value in the format of Redis' files",
    ),
    command("restore", -4, Write, Refused, restore).event("restore").docs(
        "generic",
        "2.6.0",
        "Creates a key from what DUMP has told",
    ),
];

fn load(state: &State<'_>, value: Value) -> Result<Loaded> {
    let structure = match value {
        Value::String(text) => return Ok(Loaded::String(text)),
        Value::Structure(structure) => structure,
    };
    let all = |structure: &Structure| elements(state, Some(structure));
    Ok(match structure.kind {
        Kind::List => Loaded::List(lists::all(state, &structure)?),
        Kind::Set => Loaded::Set(all(&structure)?.into_iter().map(|(member, _)| member).collect()),
        Kind::Hash => Loaded::Hash(
            all(&structure)?.into_iter().flat_map(|(field, value)| [field, value]).collect(),
        ),
        Kind::SortedSet => Loaded::SortedSet(in_order(state, &structure)?),
        Kind::Pieces => Loaded::String(Text::Pieces(structure).read(state)?),
        Kind::Stream => return refuse("ERR streams cannot be dumped"),
    })
}

fn dump(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    match state.find(&call[1])? {
        Some(record) => Ok(Answer::Text(write(&load(state, record.value)?))),
        None => Ok(Answer::Null),
    }
}

fn put(state: &mut State<'_>, key: &Bytes, value: Loaded) -> Result<()> {
    match value {
        Loaded::String(text) => state.put(key, Value::String(text), None)?,
        Loaded::List(values) => drop(lists::push(state, key, &values, lists::Side::Right)?),
        Loaded::Set(members) => drop(crate::sets::put(state, key, &members)?),
        Loaded::Hash(pairs) => drop(hashes::put(state, key, &pairs, "restore")?),
        Loaded::SortedSet(members) => {
            algebra::put_all(state, key, &members)?;
        }
    }
    Ok(())
}

fn restore(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let (key, ttl, payload) = (arguments.name()?, arguments.integer()?, arguments.next()?);
    let (mut replaces, mut moment) = (false, Moment::MILLISECONDS);
    while !arguments.is_empty() {
        if arguments.takes("REPLACE") {
            replaces = true;
        } else if arguments.takes("ABSTTL") {
            moment = Moment::DATE_MS;
        } else if arguments.takes("IDLETIME") || arguments.takes("FREQ") {
            // They help Redis to choose keys that give way. Here none does.
            if arguments.integer()? < 0 {
                return refuse("ERR Invalid IDLETIME value, must be >= 0");
            }
        } else {
            return refuse(SYNTAX);
        }
    }
    if !replaces && state.find(key)?.is_some() {
        return refuse("BUSYKEY Target key name already exists.");
    }
    if ttl < 0 {
        return refuse("ERR Invalid TTL value, must be >= 0");
    }
    let value = read(payload)?;
    let until = if ttl > 0 { Some(deadline(state, moment, ttl, "restore")?) } else { None };
    state.remove(key)?;
    // A date that has passed leaves nothing.
    if until == Some(None) {
        return Ok(Answer::OK);
    }
    put(state, key, value)?;
    if let Some(Some(until)) = until
        && let Some(record) = state.find(key)?
    {
        state.put(key, record.value, Some(until))?;
    }
    Ok(Answer::OK)
}
