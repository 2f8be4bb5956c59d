//! Elements by chance: ZRANDMEMBER, HRANDFIELD and SRANDMEMBER.

use crate::answer::Answer;
use crate::arguments::{Arguments, integer};
use crate::command::Access::Read;
use crate::command::Merging::Reads;
use crate::command::{Command, command};
use crate::data_types::hashes::elements;
use crate::data_types::sets::{draw, draw_few};
use crate::failure::{Result, SYNTAX, refuse};
use crate::limits::DRAWN_MAX;
use crate::state::State;
use crate::value::{Kind, Structure};
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[
    command("hrandfield", -2, Read, Reads, of_hash).docs("hash", "6.2.0", "Draws fields"),
    command("zrandmember", -2, Read, Reads, of_sorted_set).docs(
        "sorted_set",
        "6.2.0",
        "Draws members",
    ),
];

/// Answers with one element, or with as many as the client wants. `option` asks for values, which
/// `show` turns into answers. With a negative count, elements are drawn again and again.
fn random(
    state: &mut State<'_>,
    call: &[Bytes],
    (kind, option): (Kind, &str),
    show: impl Fn(&Bytes) -> Answer,
) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let key = arguments.next()?;
    let count = if arguments.is_empty() { None } else { Some(integer(arguments.next()?)?) };
    let has_values = !arguments.is_empty();
    if has_values && !arguments.takes(option) {
        return refuse(SYNTAX);
    }
    arguments.end()?;
    let Some(structure) = state.structure(key, kind)? else {
        return Ok(if count.is_some() { Answer::List(Vec::new()) } else { Answer::Null });
    };
    let Some(count) = count else { return Ok(Answer::Text(draw(state, &structure)?)) };
    // Half of all numbers are more than Redis takes with values.
    if count == i64::MIN || has_values && count.unsigned_abs() > i64::MAX.unsigned_abs() / 2 {
        return refuse("ERR value is out of range");
    }
    let drawn = match count {
        ..0 => draw_again(state, &structure, count.unsigned_abs())?,
        _ => draw_once(state, &structure, count.unsigned_abs())?,
    };
    if !has_values {
        return Ok(Answer::texts(drawn.into_iter().map(|(element, _)| element)));
    }
    let pairs = drawn.into_iter().flat_map(|(element, value)| {
        let value = show(&value);
        [Answer::Text(element), value]
    });
    Ok(Answer::Pairs(pairs.collect()))
}

type Elements = Vec<(Bytes, Bytes)>;

fn draw_again(state: &mut State<'_>, structure: &Structure, count: u64) -> Result<Elements> {
    if count > DRAWN_MAX {
        return refuse("ERR value is out of range");
    }
    let drawn = (0..count).map(|_| {
        let element = draw(state, structure)?;
        with_value(state, structure, element)
    });
    drawn.collect()
}

fn with_value(state: &State<'_>, structure: &Structure, element: Bytes) -> Result<(Bytes, Bytes)> {
    let value = state.records.get(&state.element(structure, &element))?;
    Ok((element, value.unwrap_or_default()))
}

fn draw_once(state: &mut State<'_>, structure: &Structure, count: u64) -> Result<Elements> {
    if let Some(drawn) = draw_few(state, structure, count)? {
        return drawn.into_iter().map(|element| with_value(state, structure, element)).collect();
    }
    let mut rest = elements(state, Some(structure))?;
    if count >= rest.len() as u64 {
        return Ok(rest);
    }
    let mut drawn = Vec::new();
    while (drawn.len() as u64) < count {
        let place = state.random(rest.len() as u64);
        drawn.push(rest.swap_remove(place as usize));
    }
    Ok(drawn)
}

fn of_sorted_set(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    random(state, call, (Kind::SortedSet, "WITHSCORES"), |score| {
        Answer::Double(score.first_chunk().map_or(0.0, |score| f64::from_be_bytes(*score)))
    })
}

fn of_hash(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    random(state, call, (Kind::Hash, "WITHVALUES"), |value| Answer::Text(value.clone()))
}
