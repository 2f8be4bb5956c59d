//! XINFO: tells of streams, their groups and consumers.

use crate::answer::Answer;
use crate::arguments::Arguments;
use crate::command::Access::Ask;
use crate::command::Merging::Refused;
use crate::command::{Command, command};
use crate::command_help::{unknown_subcommand, wrong_options};
use crate::data_types::streams::groups::{
    Consumer, Counting, Group, consumers, date_ms, group, groups, ids_of, now_ms, pending,
    pending_in,
};
use crate::data_types::streams::{Entry, Id, entries, entry_answer, list, marks, stream};
use crate::failure::{Result, refuse};
use crate::key_places::Keys;
use crate::state::State;
use crate::value::Structure;
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[command("xinfo", -2, Ask, Refused, information)
    .keys(Keys::SECOND)
    .docs("stream", "5.0.0", "Tells of a stream, its groups and consumers")];

/// Redis keeps so many entries in a node of its tree. Some clients expect to hear of these.
const NODE_ENTRIES: u64 = 100;

fn map(parts: impl IntoIterator<Item = (&'static str, Answer)>) -> Answer {
    let parts = parts.into_iter().flat_map(|(name, value)| [Answer::Text(name.into()), value]);
    Answer::Map(parts.collect())
}

fn optional(count: Option<u64>) -> Answer {
    count.map_or(Answer::Null, |count| Answer::count(count as usize))
}

fn information(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let subcommand = call[1].to_ascii_lowercase();
    let existing = |key: &Bytes| match stream(state, key)? {
        Some(stream) => Ok(stream),
        None => refuse("ERR no such key"),
    };
    match (&*subcommand, &call[2..]) {
        (b"stream", [key]) => of_stream(state, &existing(key)?),
        (b"stream", [key, options @ ..]) => {
            let mut options = Arguments::all(options);
            if !options.takes("FULL") {
                return wrong_options("XINFO", &call[1]);
            }
            let mut count = 10;
            if options.takes("COUNT") {
                count = usize::try_from(options.integer()?).unwrap_or(10);
            }
            options.end()?;
            in_full(state, &existing(key)?, if count == 0 { usize::MAX } else { count })
        }
        (b"groups", [key]) => {
            let stream = existing(key)?;
            let counting = Counting::of(state, &stream)?;
            let all = groups(state, &stream)?;
            let all = all.iter().map(|group| of_group(state, &counting, group));
            Ok(Answer::List(all.collect::<Result<_>>()?))
        }
        (b"consumers", [key, name]) => {
            let Some(group) = group(state, &existing(key)?, name)? else {
                let (key, name) = (String::from_utf8_lossy(key), String::from_utf8_lossy(name));
                return refuse(format!(
                    "NOGROUP No such consumer group '{name}' for key name '{key}'"
                ));
            };
            let all = consumers(state, &group)?.into_iter();
            Ok(Answer::List(all.map(|consumer| of_consumer(state, consumer)).collect()))
        }
        _ => unknown_subcommand("xinfo", &call[1], &["stream", "groups", "consumers"]),
    }
}

fn of_stream(state: &State<'_>, stream: &Structure) -> Result<Answer> {
    let end = |is_back| -> Result<_> {
        Ok(entries(state, stream, Id::default()..=Id::LAST, 1, is_back)?.pop())
    };
    let (first, last) = (end(false)?, end(true)?);
    let mut parts = beginning(state, stream, first.as_ref())?;
    parts.extend([
        ("groups", Answer::count(groups(state, stream)?.len())),
        ("first-entry", first.map_or(Answer::Null, entry_answer)),
        ("last-entry", last.map_or(Answer::Null, entry_answer)),
    ]);
    Ok(map(parts))
}

/// What is told of a stream with and without FULL.
fn beginning(
    state: &State<'_>,
    stream: &Structure,
    first: Option<&Entry>,
) -> Result<Vec<(&'static str, Answer)>> {
    let (marks, nodes) = (marks(state, stream)?, stream.length.div_ceil(NODE_ENTRIES));
    Ok(vec![
        ("length", Answer::count(stream.length as usize)),
        ("radix-tree-keys", Answer::count(nodes as usize)),
        ("radix-tree-nodes", Answer::count(nodes as usize + 1)),
        ("last-generated-id", marks.last.text()),
        ("max-deleted-entry-id", marks.deleted.text()),
        ("entries-added", Answer::count(marks.added as usize)),
        ("recorded-first-entry-id", first.map_or(Id::default(), |(id, _)| *id).text()),
    ])
}

fn of_group(state: &State<'_>, counting: &Counting, group: &Group) -> Result<Answer> {
    Ok(map([
        ("name", Answer::Text(group.name.clone())),
        ("consumers", Answer::count(consumers(state, group)?.len())),
        ("pending", Answer::count(group.records.length as usize)),
        ("last-delivered-id", group.last.text()),
        ("entries-read", optional(group.read)),
        ("lag", optional(counting.lag(group))),
    ]))
}

fn of_consumer(state: &State<'_>, consumer: Consumer) -> Answer {
    let since = |moment: i64| now_ms(state).saturating_sub(moment).max(0);
    map([
        ("name", Answer::Text(consumer.name)),
        ("pending", Answer::count(consumer.pending as usize)),
        ("idle", Answer::Integer(since(consumer.seen_ms))),
        ("inactive", Answer::Integer(consumer.active_ms.map_or(-1, since))),
    ])
}

fn in_full(state: &State<'_>, stream: &Structure, count: usize) -> Result<Answer> {
    let counting = Counting::of(state, stream)?;
    let found = entries(state, stream, Id::default()..=Id::LAST, count, false)?;
    let mut parts = beginning(state, stream, found.first())?;
    let groups = groups(state, stream)?;
    let groups = groups.iter().map(|group| group_in_full(state, &counting, group, count));
    let groups = Answer::List(groups.collect::<Result<_>>()?);
    parts.extend([("entries", list(found)), ("groups", groups)]);
    Ok(map(parts))
}

fn group_in_full(
    state: &State<'_>,
    counting: &Counting,
    group: &Group,
    count: usize,
) -> Result<Answer> {
    let all = pending_in(state, group, Id::default()..=Id::LAST, count)?;
    let all = all.into_iter().map(|entry| {
        let date = Answer::Integer(date_ms(state, entry.delivered_ms));
        let deliveries = Answer::count(entry.deliveries as usize);
        Answer::List(vec![entry.id.text(), Answer::Text(entry.consumer), date, deliveries])
    });
    let consumers = consumers(state, group)?.into_iter();
    let consumers = consumers.map(|consumer| consumer_in_full(state, group, consumer, count));
    Ok(map([
        ("name", Answer::Text(group.name.clone())),
        ("last-delivered-id", group.last.text()),
        ("entries-read", optional(group.read)),
        ("lag", optional(counting.lag(group))),
        ("pel-count", Answer::count(group.records.length as usize)),
        ("pending", Answer::List(all.collect())),
        ("consumers", Answer::List(consumers.collect::<Result<_>>()?)),
    ]))
}

fn consumer_in_full(
    state: &State<'_>,
    group: &Group,
    consumer: Consumer,
    count: usize,
) -> Result<Answer> {
    let mut own = Vec::new();
    for id in ids_of(state, group, &consumer, Id::default()..=Id::LAST, count)? {
        if let Some(entry) = pending(state, group, id)? {
            let date = Answer::Integer(date_ms(state, entry.delivered_ms));
            let deliveries = Answer::count(entry.deliveries as usize);
            own.push(Answer::List(vec![id.text(), date, deliveries]));
        }
    }
    let active = consumer.active_ms.map_or(-1, |active| date_ms(state, active));
    Ok(map([
        ("name", Answer::Text(consumer.name)),
        ("seen-time", Answer::Integer(date_ms(state, consumer.seen_ms))),
        ("active-time", Answer::Integer(active)),
        ("pel-count", Answer::count(consumer.pending as usize)),
        ("pending", Answer::List(own)),
    ]))
}
