//! DUMP and RESTORE: values in the format of Redis' files, so that tools can move keys between this
//! server and Redis. Streams are restored, but not dumped.

use crate::answer::Answer;
use crate::arguments::Arguments;
use crate::command::Access::{Read, Write};
use crate::command::Merging::{Reads, Refused};
use crate::command::{Command, command};
use crate::data_types::hashes::{self, elements, field_deadlines};
use crate::data_types::lists;
use crate::data_types::sorted_sets::algebra;
use crate::data_types::sorted_sets::in_order;
use crate::data_types::streams::restored;
use crate::data_types::strings::pieces::Text;
use crate::failure::{Result, SYNTAX, refuse};
use crate::keys::expiry::{Moment, deadline};
use crate::keys::payloads::{Loaded, read, write};
use crate::state::State;
use crate::value::{Kind, Structure, Value};
use bytes::Bytes;
use rdb::Item;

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
    command("restore-asking", -4, Write, Refused, restore).event("restore").docs(
        "server",
        "3.0.0",
        "RESTORE, as MIGRATE sends it from a node of Redis Cluster",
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
        Kind::Hash if field_deadlines::has_any(&structure) => {
            let dated = all(&structure)?.into_iter().map(|(field, value)| {
                let date = field_deadlines::date_of(state, &structure, &field)?;
                Ok((field, value, date))
            });
            Loaded::HashWithTtls(dated.collect::<Result<_>>()?)
        }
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

/// Stores the items of one value under a key that does not exist.
fn put(state: &mut State<'_>, key: &Bytes, items: Vec<Item>) -> Result<()> {
    let (mut elements, mut members, mut scored) = (Vec::new(), Vec::new(), Vec::new());
    let (mut pairs, mut dates) = (Vec::new(), Vec::new());
    if matches!(items.first(), Some(Item::Entry { .. } | Item::Marks(_))) {
        return restored::put(state, key, items);
    }
    for item in items {
        match item {
            Item::String(text) => state.put(key, Value::String(text.into()), None)?,
            Item::Element(text) => elements.push(text.into()),
            Item::Member(text) => members.push(text.into()),
            Item::Scored { member, score } => scored.push((member.into(), score)),
            Item::Field { name, value, expires_ms } => {
                let name = Bytes::from(name);
                dates.extend(expires_ms.map(|date_ms| (name.clone(), date_ms)));
                pairs.extend([name, value.into()]);
            }
            _ => unreachable!("only streams have other items"),
        }
    }
    if !elements.is_empty() {
        lists::push(state, key, &elements, lists::Side::Right)?;
    } else if !members.is_empty() {
        crate::data_types::sets::put(state, key, &members)?;
    } else if !scored.is_empty() {
        algebra::put_all(state, key, &scored)?;
    } else if !pairs.is_empty() {
        hashes::put(state, key, &pairs, "restore")?;
    }
    if dates.is_empty() { Ok(()) } else { field_deadlines::restore(state, key, &dates) }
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
