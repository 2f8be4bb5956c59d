//! OBJECT and MEMORY USAGE: how a key is stored.
//!
//! Programs know the names of Redis' encodings and choose by them. Here a key has none, so the
//! answer is the one that Redis would give with its standard settings.

use crate::answer::Answer;
use crate::arguments::Arguments;
use crate::command::Access::Read;
use crate::command::Merging::Reads;
use crate::command::{Command, command};
use crate::command_help::unknown_subcommand;
use crate::failure::{Result, refuse};
use crate::key_places::Keys;
use crate::limits::RECORD_BYTES;
use crate::numbers;
use crate::state::State;
use crate::value::{Kind, Structure, Value};
use bytes::Bytes;
use store::after_prefix;
use structures::Space;

pub(crate) const COMMANDS: &[Command] = &[
    command("memory", -2, Read, Reads, memory).keys(Keys::SECOND).docs(
        "server",
        "4.0.0",
        "Tells about how much room a key takes",
    ),
    command("object", -2, Read, Reads, object).keys(Keys::SECOND).docs(
        "generic",
        "2.2.3",
        "Tells how Redis would store a value",
    ),
];

fn object(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let subcommand = call[1].to_ascii_lowercase();
    let (b"encoding" | b"freq" | b"idletime" | b"refcount", [key]) = (&*subcommand, &call[2..])
    else {
        let known = ["encoding", "freq", "idletime", "refcount"];
        return unknown_subcommand("object", &call[1], &known);
    };
    let Some(record) = state.find(key)? else { return Ok(Answer::Null) };
    match &*subcommand {
        b"encoding" => {
            let encoding = match &record.value {
                Value::String(text) => of_string(text),
                Value::Structure(structure) => of_structure(state, structure)?,
            };
            Ok(Answer::Text(Bytes::from_static(encoding.as_bytes())))
        }
        b"refcount" => Ok(Answer::Integer(1)),
        b"idletime" => refuse("ERR idle times of keys are not tracked"),
        _ => refuse(
            "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please \
             note that when switching between policies at runtime LRU and LFU data will take some \
             time to adjust.",
        ),
    }
}

fn of_string(text: &Bytes) -> &'static str {
    const EMBEDDED: usize = 44;
    match numbers::integer(text) {
        Some(_) => "int",
        None if text.len() <= EMBEDDED => "embstr",
        None => "raw",
    }
}

fn of_structure(state: &State<'_>, structure: &Structure) -> Result<&'static str> {
    const LIST_BYTES: usize = 8 << 10;
    const ELEMENT_BYTES: usize = 64;
    let (small, most) = match structure.kind {
        Kind::Stream => return Ok("stream"),
        Kind::Pieces => return Ok("raw"),
        Kind::List => (LIST_BYTES, LIST_BYTES as u64),
        Kind::Set | Kind::Hash | Kind::SortedSet => {
            let most = if structure.kind == Kind::Hash { 512 } else { 128 };
            (ELEMENT_BYTES, most)
        }
    };
    let large = match structure.kind {
        Kind::List => "quicklist",
        Kind::SortedSet => "skiplist",
        _ => "hashtable",
    };
    let prefix = state.within(Space::Elements, structure);
    // Names begin with a hash or a place.
    let from = prefix.len() + if structure.kind == Kind::List { 8 } else { 4 };
    let (mut whole, mut is_small, mut is_numbers) = (0, true, structure.kind == Kind::Set);
    if structure.flags.has_tombstones
        || structure.length > most.max(if is_numbers { 512 } else { 0 })
    {
        return Ok(large);
    }
    for pair in state.records.scan(&prefix, &after_prefix(&prefix)) {
        let (name, value) = pair?;
        let element = &name[from.min(name.len())..];
        whole += value.len() + 2;
        is_numbers &= numbers::integer(element).is_some();
        is_small &= element.len().max(value.len()) <= small && whole <= LIST_BYTES.max(64 << 10);
    }
    Ok(match structure.kind {
        Kind::Set if is_numbers => "intset",
        Kind::List if whole > LIST_BYTES => large,
        _ if is_small && structure.length <= most => "listpack",
        _ => large,
    })
}

/// MEMORY USAGE: about the bytes of a key's records, without what the engine saves by compression.
fn memory(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (true, [key, options @ ..]) = (call[1].eq_ignore_ascii_case(b"usage"), &call[2..]) else {
        return unknown_subcommand("memory", &call[1], &["usage"]);
    };
    let mut arguments = Arguments::all(options);
    let mut samples = 5;
    if !arguments.is_empty() {
        if !arguments.takes("SAMPLES") {
            return refuse(crate::failure::SYNTAX);
        }
        samples = match usize::try_from(arguments.integer()?) {
            Ok(0) => usize::MAX,
            Ok(samples) => samples,
            Err(_) => return refuse(crate::failure::SYNTAX),
        };
        arguments.end()?;
    }
    let Some(record) = state.find(key)? else { return Ok(Answer::Null) };
    let structure = match record.value {
        Value::String(text) => return Ok(Answer::count(RECORD_BYTES + key.len() + text.len())),
        Value::Structure(Structure { kind: Kind::Pieces, length, .. }) => {
            return Ok(Answer::count(RECORD_BYTES + key.len() + length as usize));
        }
        Value::Structure(structure) => structure,
    };
    let prefix = state.within(Space::Elements, &structure);
    let (mut seen, mut bytes) = (0, 0);
    for pair in state.records.scan(&prefix, &after_prefix(&prefix)).take(samples) {
        let (name, value) = pair?;
        // Members of sorted sets have a second record.
        let records = if structure.kind == Kind::SortedSet { 2 } else { 1 };
        (seen, bytes) = (seen + 1, bytes + records * (name.len() + value.len() + RECORD_BYTES));
    }
    let all = bytes as u64 * structure.length / seen.max(1);
    Ok(Answer::count(RECORD_BYTES + key.len() + all as usize))
}
