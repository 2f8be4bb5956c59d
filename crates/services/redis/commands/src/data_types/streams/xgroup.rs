//! XGROUP: creates, moves and deletes consumer groups and their consumers.

use crate::answer::Answer;
use crate::arguments::{Arguments, is_subcommand, is_word};
use crate::command::Access::Write;
use crate::command::Merging::Refused;
use crate::command::{Command, command};
use crate::command_help::{unknown_subcommand, wrong_options};
use crate::data_types::streams::groups::{
    Group, consumer, consumer_or_new, create_group, delete_consumer, delete_group, group,
    put_consumer, put_group,
};
use crate::data_types::streams::{Id, create, marks, put_marks, stream};
use crate::failure::{NO_INTEGER, Result, refuse};
use crate::key_places::Keys;
use crate::notifications::events::End;
use crate::numbers;
use crate::records::sweep;
use crate::state::State;
use crate::value::{Structure, Value};
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[command("xgroup", -2, Write, Refused, change)
    .keys(Keys::SECOND)
    .event_by(event)
    .docs("stream", "5.0.0", "Manages consumer groups")];

/// What follows the name of a group: where it begins, and whether a stream is created.
struct Start {
    /// `None`: behind the last entry.
    after: Option<Id>,
    read: Option<u64>,
    creates: bool,
}

impl Start {
    fn parse(subcommand: &Bytes, id: &Bytes, options: &[Bytes]) -> Result<Start> {
        let may_be_end = is_word(subcommand, "setid");
        let after = match &**id {
            b"$" => None,
            b"-" if may_be_end => Some(Id::default()),
            b"+" if may_be_end => Some(Id::LAST),
            id => Some(Id::read(id, 0)?),
        };
        let (mut start, mut options) =
            (Start { after, read: None, creates: false }, Arguments::all(options));
        while !options.is_empty() {
            if is_word(subcommand, "create") && options.takes("MKSTREAM") {
                start.creates = true;
            } else if options.takes("ENTRIESREAD") {
                start.read = match numbers::integer(options.next()?) {
                    Some(-1) => None,
                    Some(read @ 0..) => Some(read.unsigned_abs()),
                    Some(_) => {
                        return refuse("ERR value for ENTRIESREAD must be positive or -1");
                    }
                    None => return refuse(NO_INTEGER),
                };
            } else {
                return wrong_options("XGROUP", subcommand);
            }
        }
        Ok(start)
    }

    fn place(&self, state: &State<'_>, stream: &Structure) -> Result<(Id, Option<u64>)> {
        let last = match self.after {
            Some(after) => after,
            None => marks(state, stream)?.last,
        };
        Ok((last, self.read))
    }
}

/// The stream of a key, unless it does not exist.
fn existing(state: &State<'_>, key: &[u8]) -> Result<Structure> {
    match stream(state, key)? {
        Some(stream) => Ok(stream),
        None => refuse(
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may \
             want to use the MKSTREAM option to create an empty stream automatically.",
        ),
    }
}

fn existing_group(state: &State<'_>, key: &Bytes, name: &Bytes) -> Result<(Structure, Group)> {
    let stream = existing(state, key)?;
    match group(state, &stream, name)? {
        Some(group) => Ok((stream, group)),
        None => {
            let (key, name) = (String::from_utf8_lossy(key), String::from_utf8_lossy(name));
            refuse(format!("NOGROUP No such consumer group '{name}' for key name '{key}'"))
        }
    }
}

fn create_at(state: &mut State<'_>, key: &Bytes, name: &Bytes, start: &Start) -> Result<Answer> {
    let found = stream(state, key)?;
    let stream = match found {
        Some(stream) => stream,
        None if start.creates => {
            let stream = create(state)?;
            put_marks(state, &stream, crate::data_types::streams::Marks::default());
            stream
        }
        None => existing(state, key)?,
    };
    if group(state, &stream, name)?.is_some() {
        return refuse("BUSYGROUP Consumer Group name already exists");
    }
    let place = start.place(state, &stream)?;
    create_group(state, &stream, name, place)?;
    state.put_value(key, Value::Structure(stream))?;
    Ok(Answer::OK)
}

fn set_id(state: &mut State<'_>, key: &Bytes, name: &Bytes, start: &Start) -> Result<Answer> {
    let (stream, mut group) = existing_group(state, key, name)?;
    (group.last, group.read) = start.place(state, &stream)?;
    put_group(state, &stream, &group);
    state.tell("xgroup-setid", key);
    state.note_ready(key)?;
    Ok(Answer::OK)
}

fn destroy(state: &mut State<'_>, key: &Bytes, name: &Bytes) -> Result<Answer> {
    let stream = existing(state, key)?;
    let Some(group) = group(state, &stream, name)? else { return Ok(Answer::Integer(0)) };
    delete_group(state, &stream, &group);
    // Clients that wait for its entries are told.
    state.put_value(key, Value::Structure(stream))?;
    Ok(Answer::Integer(1))
}

fn create_consumer(state: &mut State<'_>, key: &Bytes, name: &Bytes, of: &Bytes) -> Result<Answer> {
    let (_, group) = existing_group(state, key, name)?;
    if consumer(state, &group, of)?.is_some() {
        return Ok(Answer::Integer(0));
    }
    let (consumer, _) = consumer_or_new(state, &group, of)?;
    put_consumer(state, &group, &consumer);
    state.tell("xgroup-createconsumer", key);
    Ok(Answer::Integer(1))
}

fn remove_consumer(state: &mut State<'_>, key: &Bytes, name: &Bytes, of: &Bytes) -> Result<Answer> {
    let (stream, mut group) = existing_group(state, key, name)?;
    let Some(consumer) = consumer(state, &group, of)? else { return Ok(Answer::Integer(0)) };
    let pending = delete_consumer(state, key, &mut group, &consumer)?;
    if group.records.flags != stream.flags {
        sweep::put_flags(state, key, Structure { flags: group.records.flags, ..stream })?;
    }
    put_group(state, &stream, &group);
    state.tell("xgroup-delconsumer", key);
    Ok(Answer::count(pending as usize))
}

fn change(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let subcommand = call[1].to_ascii_lowercase();
    match (&*subcommand, &call[2..]) {
        (b"create", [key, name, id, options @ ..]) => {
            create_at(state, key, name, &Start::parse(&call[1], id, options)?)
        }
        (b"setid", [key, name, id, options @ ..]) => {
            set_id(state, key, name, &Start::parse(&call[1], id, options)?)
        }
        (b"destroy", [key, name]) => destroy(state, key, name),
        (b"createconsumer", [key, name, consumer]) => create_consumer(state, key, name, consumer),
        (b"delconsumer", [key, name, consumer]) => remove_consumer(state, key, name, consumer),
        _ => unknown_subcommand("xgroup", &call[1], &XGROUP),
    }
}

const XGROUP: [&str; 5] = ["create", "setid", "destroy", "createconsumer", "delconsumer"];

fn event(call: &[Bytes], _: End) -> &'static str {
    if is_subcommand(call, &["CREATE"]) { "xgroup-create" } else { "xgroup-destroy" }
}
