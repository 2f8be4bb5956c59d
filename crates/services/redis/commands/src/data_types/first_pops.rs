//! Pops from the first of several keys that has something, among them those that a client waits
//! for. Here they do not wait: the answer is null if nothing is there. They are called again.

use crate::answer::Answer;
use crate::arguments::{Arguments, has_word, positive};
use crate::awaited::{WaitedKeys, Waiting, check_timeout};
use crate::command::Access::{Free, Write};
use crate::command::Merging::Refused;
use crate::command::{Command, command};
use crate::data_types::lists::{self, Side, move_between, move_event, pop_push_event, take};
use crate::data_types::sorted_sets::{take_ends, with_scores};
use crate::failure::{Result, SYNTAX, refuse};
use crate::key_places::Keys;
use crate::notifications::events::End;
use crate::state::State;
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[
    command("blmove", 6, Write, Refused, move_element)
        .keys(Keys::FIRST_TWO)
        .waits(Waiting::new("llen", WaitedKeys::First).checked_by(check_sides))
        .event_by(move_event)
        .moves_elements()
        .docs("list", "6.2.0", "Moves an element between lists, once there is one"),
    command("blmpop", -5, Free, Refused, counted_waiting)
        .keys(Keys::Counted(2))
        .waits(Waiting::new("llen", WaitedKeys::Counted).checked_by(check_side))
        .event_by(counted_event)
        .takes_elements()
        .docs("list", "7.0.0", "Takes elements of the first list that has any, once there is one"),
    command("blpop", -3, Free, Refused, left)
        .keys(Keys::at(1, -2, 1))
        .waits(Waiting::new("llen", WaitedKeys::All))
        .event("lpop")
        .takes_elements()
        .docs("list", "2.0.0", "Takes the first element of a list, once there is one"),
    command("brpop", -3, Free, Refused, right)
        .keys(Keys::at(1, -2, 1))
        .waits(Waiting::new("llen", WaitedKeys::All))
        .event("rpop")
        .takes_elements()
        .docs("list", "2.0.0", "Takes the last element of a list, once there is one"),
    command("brpoplpush", 4, Write, Refused, pop_push)
        .keys(Keys::FIRST_TWO)
        .waits(Waiting::new("llen", WaitedKeys::First))
        .event_by(pop_push_event)
        .moves_elements()
        .docs("list", "2.2.0", "Moves the last element of a list to another, once there is one"),
    command("bzmpop", -5, Free, Refused, counted_sorted_waiting)
        .keys(Keys::Counted(2))
        .waits(Waiting::new("zcard", WaitedKeys::Counted).checked_by(check_end))
        .event_by(counted_sorted_event)
        .takes_elements()
        .docs(
            "sorted_set",
            "7.0.0",
            "Takes members of the first sorted set that has any, once there is one",
        ),
    command("bzpopmax", -3, Free, Refused, greatest)
        .keys(Keys::at(1, -2, 1))
        .waits(Waiting::new("zcard", WaitedKeys::All))
        .event("zpopmax")
        .takes_elements()
        .docs("sorted_set", "5.0.0", "Takes the member with the greatest score, once there is one"),
    command("bzpopmin", -3, Free, Refused, least)
        .keys(Keys::at(1, -2, 1))
        .waits(Waiting::new("zcard", WaitedKeys::All))
        .event("zpopmin")
        .takes_elements()
        .docs("sorted_set", "5.0.0", "Takes the member with the least score, once there is one"),
    command("lmpop", -4, Free, Refused, counted)
        .keys(Keys::Counted(1))
        .event_by(counted_event)
        .takes_elements()
        .docs("list", "7.0.0", "Takes elements of the first list that has any"),
    command("zmpop", -4, Free, Refused, counted_sorted)
        .keys(Keys::Counted(1))
        .event_by(counted_sorted_event)
        .takes_elements()
        .docs("sorted_set", "7.0.0", "Takes members of the first sorted set that has any"),
];

/// Elements of the first list that has any: its key, and up to `count` elements.
fn pop_lists(
    state: &mut State<'_>,
    keys: &[Bytes],
    side: Side,
    count: u64,
) -> Result<Option<(Bytes, Vec<Bytes>)>> {
    for key in keys {
        let taken = take(state, key, count, side)?;
        if !taken.is_empty() {
            return Ok(Some((key.clone(), taken)));
        }
    }
    Ok(None)
}

fn pop_list(state: &mut State<'_>, call: &[Bytes], side: Side) -> Result<Answer> {
    check_timeout(call)?;
    let found = pop_lists(state, &call[1..call.len() - 1], side, 1)?;
    Ok(found
        .map_or(Answer::NullList, |(key, taken)| Answer::texts(std::iter::once(key).chain(taken))))
}

fn left(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    pop_list(state, call, Side::Left)
}

fn right(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    pop_list(state, call, Side::Right)
}

fn move_element(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    check_timeout(call)?;
    lists::move_element(state, call)
}

fn pop_push(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    check_timeout(call)?;
    move_between(state, call, Side::Right, Side::Left)
}

fn pop_sorted(state: &mut State<'_>, call: &[Bytes], is_back: bool) -> Result<Answer> {
    check_timeout(call)?;
    for key in &call[1..call.len() - 1] {
        let taken = take_ends(state, key, 1, is_back)?;
        if !taken.is_empty() {
            let taken = with_scores(taken);
            let key = Answer::Text(key.clone());
            return Ok(Answer::List(std::iter::once(key).chain(taken).collect()));
        }
    }
    Ok(Answer::NullList)
}

fn least(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    pop_sorted(state, call, false)
}

fn greatest(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    pop_sorted(state, call, true)
}

/// Keys with their number before them, a word, and how many elements to take.
fn read_counted(given: &[Bytes]) -> Result<(&[Bytes], String, u64)> {
    let mut arguments = Arguments::all(given);
    let Ok(count @ 1..) = usize::try_from(arguments.integer().unwrap_or(0)) else {
        return refuse("ERR numkeys should be greater than 0");
    };
    let keys = arguments.several(count)?;
    let Some(end) = arguments.option() else { return refuse(SYNTAX) };
    let mut count = 1;
    if arguments.takes("COUNT") {
        count = match positive(arguments.next()?) {
            Ok(count @ 1..) => count,
            _ => return refuse("ERR count should be greater than 0"),
        };
    }
    arguments.end()?;
    Ok((keys, end, count))
}

fn pop_counted_lists(state: &mut State<'_>, given: &[Bytes]) -> Result<Answer> {
    let (keys, side, count) = read_counted(given)?;
    let found = pop_lists(state, keys, Side::read(side.as_bytes())?, count)?;
    Ok(found.map_or(Answer::NullList, |(key, taken)| {
        Answer::List(vec![Answer::Text(key), Answer::texts(taken)])
    }))
}

fn counted(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    pop_counted_lists(state, &call[1..])
}

fn counted_waiting(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    check_timeout(call)?;
    pop_counted_lists(state, &call[2..])
}

fn is_back(end: &str) -> Result<bool> {
    match end {
        "MIN" => Ok(false),
        "MAX" => Ok(true),
        _ => refuse(SYNTAX),
    }
}

fn pop_counted_sorted(state: &mut State<'_>, given: &[Bytes]) -> Result<Answer> {
    let (keys, end, count) = read_counted(given)?;
    let is_back = is_back(&end)?;
    for key in keys {
        let taken = take_ends(state, key, count as usize, is_back)?;
        if !taken.is_empty() {
            let pair = |pair: &[Answer; 2]| Answer::List(pair.to_vec());
            let pairs = with_scores(taken).as_chunks::<2>().0.iter().map(pair).collect();
            return Ok(Answer::List(vec![Answer::Text(key.clone()), Answer::List(pairs)]));
        }
    }
    Ok(Answer::NullList)
}

fn counted_sorted(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    pop_counted_sorted(state, &call[1..])
}

fn counted_sorted_waiting(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    check_timeout(call)?;
    pop_counted_sorted(state, &call[2..])
}

fn counted_event(call: &[Bytes], _: End) -> &'static str {
    if has_word(call, 2, &["LEFT"]) { "lpop" } else { "rpop" }
}

fn counted_sorted_event(call: &[Bytes], _: End) -> &'static str {
    if has_word(call, 2, &["MIN"]) { "zpopmin" } else { "zpopmax" }
}

fn check_side(call: &[Bytes]) -> Result<()> {
    Side::read(read_counted(&call[2..])?.1.as_bytes()).map(drop)
}

fn check_end(call: &[Bytes]) -> Result<()> {
    is_back(&read_counted(&call[2..])?.1).map(drop)
}

fn check_sides(call: &[Bytes]) -> Result<()> {
    Side::read(&call[3]).and_then(|_| Side::read(&call[4])).map(drop)
}
