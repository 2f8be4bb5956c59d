//! XREAD and XREADGROUP. Here they do not wait: the answer is null if nothing is there.

use crate::answer::Answer;
use crate::arguments::{Arguments, is_word};
use crate::command::Access::{Free, Read};
use crate::command::Merging::Refused;
use crate::command::{Command, command};
use crate::data_types::streams::groups::{
    Consumer, Counting, Group, Pending, consumer_or_new, group, ids_of, known_group, now_ms,
    pending, put_consumer, put_group, put_pending,
};
use crate::data_types::streams::{
    Entry, Id, around, entries, entry_answer, list, read_entry, returned_entries, stream,
};
use crate::failure::{Result, SYNTAX, refuse};
use crate::key_places::Keys;
use crate::limits::{DELIVERED_BYTES, RECORD_BYTES};
use crate::records::tombstones;
use crate::state::State;
use crate::value::Structure;
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[
    command("xread", -4, Read, Refused, read).keys(Keys::Streams).docs(
        "stream",
        "5.0.0",
        "Tells new entries, and may wait for them",
    ),
    command("xreadgroup", -7, Free, Refused, read_group).keys(Keys::Streams).docs(
        "stream",
        "5.0.0",
        "Gives a consumer new entries, and may wait for them",
    ),
];

/// For whom XREADGROUP reads.
pub(crate) struct Member<'a> {
    pub(crate) group: &'a Bytes,
    pub(crate) consumer: &'a Bytes,
}

/// The parts of XREAD and XREADGROUP.
pub(crate) struct Reading<'a> {
    count: usize,
    /// As the client wrote it, if it waits.
    pub(crate) timeout: Option<&'a Bytes>,
    pub(crate) member: Option<Member<'a>>,
    /// Entries count as acknowledged at once.
    pub(crate) is_forgetful: bool,
    pub(crate) keys: &'a [Bytes],
    pub(crate) ids: &'a [Bytes],
}

impl<'a> Reading<'a> {
    pub(crate) fn parse(call: &'a [Bytes]) -> Result<Reading<'a>> {
        let is = |wanted| call.first().is_some_and(|name| is_word(name, wanted));
        let is_group = is("xreadgroup");
        if !is_group && !is("xread") {
            return refuse(SYNTAX);
        }
        let mut arguments = Arguments::of(call);
        let (mut count, mut timeout) = (usize::MAX, None);
        let (mut member, mut is_forgetful) = (None, false);
        while !arguments.takes("STREAMS") {
            if arguments.takes("COUNT") {
                let given = usize::try_from(arguments.integer()?).ok();
                count = given.filter(|count| *count > 0).unwrap_or(usize::MAX);
            } else if arguments.takes("BLOCK") {
                timeout = Some(arguments.next()?);
            } else if arguments.rest().len() >= 3 && arguments.takes("GROUP") {
                check_group_option("GROUP", is_group)?;
                member = Some(Member { group: arguments.next()?, consumer: arguments.next()? });
            } else if arguments.takes("NOACK") {
                check_group_option("NOACK", is_group)?;
                is_forgetful = true;
            } else {
                return refuse(SYNTAX);
            }
        }
        let rest = arguments.rest();
        if rest.is_empty() || !rest.len().is_multiple_of(2) {
            let (name, last) = if is_group { ("xreadgroup", ">") } else { ("xread", "$") };
            return refuse(format!(
                "ERR Unbalanced '{name}' list of streams: for each stream key an ID or '{last}' \
                 must be specified."
            ));
        }
        if is_group && member.is_none() {
            return refuse("ERR Missing GROUP option for XREADGROUP");
        }
        let (keys, ids) = rest.split_at(rest.len() / 2);
        Ok(Reading { count, timeout, member, is_forgetful, keys, ids })
    }
}

fn check_group_option(option: &str, is_group: bool) -> Result<()> {
    if is_group {
        return Ok(());
    }
    refuse(format!(
        "ERR The {option} option is only supported by XREADGROUP. You called XREAD instead."
    ))
}

/// Entries behind an id of each stream. `$` stands for its last entry, so nothing is behind it, and
/// `+` asks for that entry.
fn read(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let Reading { count, keys, ids, .. } = Reading::parse(call)?;
    let mut found = Vec::new();
    for (key, id) in keys.iter().zip(ids) {
        if **id == *b"+" {
            let stream = stream(state, key)?;
            let last =
                stream.map(|stream| entries(state, &stream, Id::default()..=Id::LAST, 1, true));
            let last = last.transpose()?.unwrap_or_default();
            if !last.is_empty() {
                found.extend([Answer::Text(key.clone()), list(last)]);
            }
            continue;
        }
        let after = match &**id {
            b"$" => Id::LAST,
            b">" => {
                return refuse(
                    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP \
                     <group> <consumer> option.",
                );
            }
            id => Id::read(id, 0)?,
        };
        let Some((stream, from)) = stream(state, key)?.zip(after.next()) else { continue };
        let entries = entries(state, &stream, from..=Id::LAST, count, false)?;
        if !entries.is_empty() {
            found.extend([Answer::Text(key.clone()), list(entries)]);
        }
    }
    Ok(if found.is_empty() { Answer::NullList } else { Answer::Table(found) })
}

/// What is left of an answer for entries. Others come with the next call: a large backlog must not
/// stop a consumer that asks for all of it.
pub(crate) struct Room(usize);

impl Room {
    pub(crate) fn of_answer() -> Room {
        Room(DELIVERED_BYTES)
    }

    /// Takes room for an entry. The first one always has some.
    pub(crate) fn takes(&mut self, (_, fields): &Entry) -> bool {
        let bytes = RECORD_BYTES + fields.iter().map(Answer::weight).sum::<usize>();
        let has_room = bytes <= self.0 || self.0 == DELIVERED_BYTES;
        if has_room {
            self.0 = self.0.saturating_sub(bytes);
        }
        has_room
    }
}

/// Entries for a consumer: new ones of its group, or those that it has not acknowledged.
fn read_group(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let reading = Reading::parse(call)?;
    let Some(member) = &reading.member else { return refuse(SYNTAX) };
    let mut wanted = Vec::new();
    for (key, id) in reading.keys.iter().zip(reading.ids) {
        let after = match &**id {
            b">" => None,
            b"$" => {
                return refuse(
                    "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read \
                     the history of this consumer by specifying a proper ID, or use the > ID to \
                     get new messages. The $ ID would just return an empty result set.",
                );
            }
            id => Some(Id::read(id, 0)?),
        };
        known_group(state, key, member.group, " in XREADGROUP with GROUP option")?;
        wanted.push((key, after));
    }
    let (mut found, mut room) = (Vec::new(), Room::of_answer());
    for (key, after) in wanted {
        // An earlier key may be the same one.
        let (stream, mut group) = known_group(state, key, member.group, "")?;
        let (mut consumer, is_new) = consumer_or_new(state, &group, member.consumer)?;
        if is_new {
            state.tell("xgroup-createconsumer", key);
        }
        let entries = match after {
            Some(after) => {
                let wanted = (after, reading.count);
                Some(history(state, &stream, (&mut group, &consumer), wanted, &mut room)?)
            }
            None => deliver(state, &stream, (&mut group, &mut consumer), &reading, &mut room)?,
        };
        put_consumer(state, &group, &consumer);
        if let Some(entries) = entries {
            put_group(state, &stream, &group);
            found.extend([Answer::Text(key.clone()), Answer::List(entries)]);
        }
    }
    Ok(if found.is_empty() { Answer::NullList } else { Answer::Table(found) })
}

/// Delivers new entries, if there are any.
fn deliver(
    state: &mut State<'_>,
    stream: &Structure,
    (group, consumer): (&mut Group, &mut Consumer),
    reading: &Reading<'_>,
    room: &mut Room,
) -> Result<Option<Vec<Answer>>> {
    let mut new = returned_entries::take(state, (stream, group), reading.count, room)?;
    if let Some(next) = group.last.next() {
        let (from, to) = around(state, stream, &(next..=Id::LAST));
        for pair in tombstones::scan(state, stream, &from, &to).take(reading.count - new.len()) {
            let (name, record) = pair?;
            let entry = read_entry(state, &name, record)?;
            if !room.takes(&entry) {
                break;
            }
            new.push(entry);
        }
    }
    if new.is_empty() {
        return Ok(None);
    }
    let (counting, now) = (Counting::of(state, stream)?, now_ms(state));
    consumer.active_ms = Some(now);
    for (id, _) in &new {
        if *id > group.last {
            (group.read, group.last) = (counting.after(group, *id), *id);
        }
        if !reading.is_forgetful {
            let name = consumer.name.clone();
            let entry = Pending { id: *id, delivered_ms: now, deliveries: 1, consumer: name };
            put_pending(state, group, consumer, &entry)?;
        }
    }
    Ok(Some(new.into_iter().map(entry_answer).collect()))
}

/// What the consumer has not acknowledged, also if it is gone from the stream. Nothing is found
/// only if there is nothing, since consumers then go on to new entries.
fn history(
    state: &mut State<'_>,
    stream: &Structure,
    (group, consumer): (&mut Group, &Consumer),
    (after, count): (Id, usize),
    room: &mut Room,
) -> Result<Vec<Answer>> {
    let Some(from) = after.next() else { return Ok(Vec::new()) };
    let (mut found, now) = (Vec::new(), now_ms(state));
    for id in ids_of(state, group, consumer, from..=Id::LAST, count)? {
        let Some(entry) = entry(state, stream, id)? else {
            found.push(Answer::List(vec![id.text(), Answer::NullList]));
            continue;
        };
        if !room.takes(&entry) && !found.is_empty() {
            break;
        }
        found.push(entry_answer(entry));
        if let Some(known) = pending(state, group, id)? {
            let deliveries = known.deliveries + 1;
            let again = Pending { delivered_ms: now, deliveries, ..known };
            put_pending(state, group, &mut consumer.clone(), &again)?;
        }
    }
    Ok(found)
}

pub(crate) fn entry(state: &State<'_>, stream: &Structure, id: Id) -> Result<Option<Entry>> {
    Ok(entries(state, stream, id..=id, 1, false)?.pop())
}

/// How many clients that wait for new entries of a group have a reason to ask again: one for each
/// entry, and all if the group is gone.
pub(crate) fn new_entries(state: &State<'_>, call: &[Bytes]) -> Result<usize> {
    const LOOKED_AT: usize = 100;
    let Reading { member: Some(member), keys: [key], .. } = Reading::parse(call)? else {
        return Ok(usize::MAX);
    };
    let Some(stream) = stream(state, key)? else { return Ok(usize::MAX) };
    let Some(group) = group(state, &stream, member.group)? else { return Ok(usize::MAX) };
    let returned = returned_entries::count(&group) as usize;
    let Some(from) = group.last.next() else { return Ok(returned) };
    Ok(returned + entries(state, &stream, from..=Id::LAST, LOOKED_AT, false)?.len())
}
