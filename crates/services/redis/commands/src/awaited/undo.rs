//! Undo: puts back what a blocking command has taken for a client that has left.
//!
//! Elements return to the end that they were taken from. They stay away if they would be gone by
//! now in any case: their database was flushed, or their key has expired.

use super::waiters::Handover;
use crate::answer::Answer;
use crate::arguments::is_word;
use crate::data_types::streams::reads::Reading;
use crate::data_types::streams::{Id, returned_entries};
use crate::decider::call_in;
use crate::failure::Result;
use crate::limits::DATABASES;
use crate::numbers::float_text;
use crate::program::Call;
use crate::state::State;
use bytes::Bytes;

/// The list or sorted set from which an answer was taken.
pub(super) fn source<'a>(call: &'a Call, answer: &'a Answer) -> Option<&'a Bytes> {
    match answer {
        Answer::Text(_) => call.arguments.get(1),
        Answer::List(parts) if let Some(Answer::Text(key)) = parts.first() => Some(key),
        _ => None,
    }
}

pub(super) fn put_back(state: &mut State<'_>, call: &Call, handover: &Handover) -> Result<()> {
    let Handover { answer, database, deadline_ms } = handover;
    let numbers = (0..DATABASES).map(|index| Ok(state.database_at(index)?.number));
    let numbers = numbers.collect::<Result<Vec<u32>>>()?;
    let Some((index, _)) = (0..).zip(numbers).find(|(_, number)| number == database) else {
        return Ok(());
    };
    state.select(index)?;
    if let (Ok(reading), Answer::Table(streams)) = (Reading::parse(&call.arguments), answer) {
        return streams
            .as_chunks::<2>()
            .0
            .iter()
            .try_for_each(|pair| return_entries(state, &reading, pair));
    }
    let Some(key) = source(call, answer) else { return Ok(()) };
    let was_gone = state.find(key)?.is_none();
    if was_gone && deadline_ms.is_some_and(|deadline| deadline <= state.time_ms) {
        return Ok(());
    }
    put_elements(state, call, key, answer)?;
    match state.find(key)? {
        Some(new) if was_gone && deadline_ms.is_some() => state.put(key, new.value, *deadline_ms),
        _ => Ok(()),
    }
}

fn put_elements(state: &mut State<'_>, call: &Call, key: &Bytes, answer: &Answer) -> Result<()> {
    let (words, name) = (&call.arguments, call.arguments[0].to_ascii_lowercase());
    let is_left = |at: usize| words.get(at).is_some_and(|side| is_word(side, "LEFT"));
    let mut run = |command: &'static str, key: &Bytes, rest: Vec<Bytes>| {
        let arguments = [command.into(), key.clone()].into_iter().chain(rest).collect();
        call_in(state, &Call { database: state.index, arguments })
    };
    let mut taken = Vec::new();
    add_texts(answer, &mut taken);
    // Scores then come before their members, and the last element that was taken comes first.
    taken.reverse();
    let was_left = if let Answer::Text(element) = answer {
        let (from_left, to_left) =
            if name == b"blmove" { (is_left(3), is_left(4)) } else { (false, true) };
        let one = if to_left { "1" } else { "-1" };
        // Another client may have taken it from the target already.
        if run("lrem", &words[2], vec![one.into(), element.clone()])? != Answer::Integer(1) {
            return Ok(());
        }
        from_left
    } else {
        taken.pop();
        name == b"blpop" || name == b"blmpop" && is_left(3 + call.looks().len())
    };
    let (command, option) = match (name.starts_with(b"bz"), was_left) {
        (true, _) => ("zadd", Some(Bytes::from_static(b"nx"))),
        (false, true) => ("lpush", None),
        (false, false) => ("rpush", None),
    };
    run(command, key, option.into_iter().chain(taken).collect()).map(drop)
}

/// The keys, elements and scores of an answer, in their order.
fn add_texts(answer: &Answer, texts: &mut Vec<Bytes>) {
    match answer {
        Answer::Text(text) => texts.push(text.clone()),
        Answer::Double(score) => texts.push(float_text(*score).into()),
        Answer::List(parts) => parts.iter().for_each(|part| add_texts(part, texts)),
        _ => {}
    }
}

/// `delivered` is a key and its entries.
fn return_entries(
    state: &mut State<'_>,
    reading: &Reading<'_>,
    delivered: &[Answer],
) -> Result<()> {
    let [Answer::Text(key), Answer::List(entries)] = delivered else { return Ok(()) };
    let ids = entries.iter().filter_map(|entry| match entry {
        Answer::List(parts) if let Some(Answer::Text(id)) = parts.first() => Some(Id::read(id, 0)),
        _ => None,
    });
    returned_entries::add(state, key, reading, &ids.collect::<Result<Vec<_>>>()?)
}
