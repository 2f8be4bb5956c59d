//! Commands on lists. Elements are in records with consecutive places, so both ends are cheap. What
//! changes the middle moves the elements on the side that has fewer.

use crate::answer::Answer;
use crate::arguments::{Arguments, integer, is_word, positive, slice};
use crate::command::Access::{Free, Read, Write};
use crate::command::Merging::Refused;
use crate::command::{Command, command};
use crate::failure::{Result, SYNTAX, refuse};
use crate::key_places::Keys;
use crate::limits::{CUT_AT_ONCE, DELETED_AT_ONCE};
use crate::notifications::events::End;
use crate::records::movable;
use crate::state::State;
use crate::value::{Kind, NEXT_STRUCTURE, Structure};
use bytes::{BufMut, Bytes};
use std::ops::Range;
use store::Pair;
use structures::Space;

pub(crate) const COMMANDS: &[Command] = &[
    command("lindex", 3, Read, Refused, at).quick().docs(
        "list",
        "1.0.0",
        "Tells an element by its place",
    ),
    command("linsert", 5, Write, Refused, insert).event("linsert").docs(
        "list",
        "2.2.0",
        "Inserts an element beside another",
    ),
    command("llen", 2, Read, Refused, length).quick().docs("list", "1.0.0", "Counts the elements"),
    command("lmove", 5, Write, Refused, move_element)
        .plain()
        .keys(Keys::FIRST_TWO)
        .event_by(move_event)
        .moves_elements()
        .docs("list", "6.2.0", "Moves an element between lists"),
    command("lpop", -2, Free, Refused, pop_left).plain().event("lpop").takes_elements().docs(
        "list",
        "1.0.0",
        "Takes the first elements",
    ),
    command("lpos", -3, Read, Refused, places).docs(
        "list",
        "6.0.6",
        "Finds the places of an element",
    ),
    command("lpush", -3, Write, Refused, push_left).plain().tells_nothing().event("lpush").docs(
        "list",
        "1.0.0",
        "Adds elements to the start",
    ),
    command("lpushx", -3, Write, Refused, push_left_existing).plain().event("lpush").docs(
        "list",
        "2.2.0",
        "Adds elements to the start of an existing list",
    ),
    command("lrange", 4, Read, Refused, range).docs("list", "1.0.0", "Tells a range of elements"),
    command("lrem", 4, Free, Refused, remove).event("lrem").takes_elements().docs(
        "list",
        "1.0.0",
        "Removes equal elements",
    ),
    command("lset", 4, Write, Refused, set).plain().tells_nothing().event("lset").docs(
        "list",
        "1.0.0",
        "Replaces an element",
    ),
    command("ltrim", 4, Free, Refused, trim).event("ltrim").takes_elements().docs(
        "list",
        "1.0.0",
        "Keeps a range of elements",
    ),
    command("rpop", -2, Free, Refused, pop_right).plain().event("rpop").takes_elements().docs(
        "list",
        "1.0.0",
        "Takes the last elements",
    ),
    command("rpoplpush", 3, Write, Refused, pop_push)
        .plain()
        .keys(Keys::FIRST_TWO)
        .event_by(pop_push_event)
        .moves_elements()
        .docs("list", "1.2.0", "Moves the last element of a list to another"),
    command("rpush", -3, Write, Refused, push_right).plain().tells_nothing().event("rpush").docs(
        "list",
        "1.0.0",
        "Adds elements to the end",
    ),
    command("rpushx", -3, Write, Refused, push_right_existing).plain().event("rpush").docs(
        "list",
        "2.2.0",
        "Adds elements to the end of an existing list",
    ),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Left,
    Right,
}

impl Side {
    pub(crate) fn read(argument: &[u8]) -> Result<Side> {
        match argument.to_ascii_uppercase().as_slice() {
            b"LEFT" => Ok(Side::Left),
            b"RIGHT" => Ok(Side::Right),
            _ => refuse(SYNTAX),
        }
    }
}

fn list(state: &State<'_>, key: &[u8]) -> Result<Option<Structure>> {
    state.structure(key, Kind::List)
}

/// The name of the element at an offset from the first one.
fn name(state: &State<'_>, list: &Structure, offset: u64) -> Bytes {
    let place = list.first.wrapping_add_unsigned(offset);
    let mut name = state.within(Space::Elements, list);
    // So that negative places come first.
    name.put_u64(place.cast_unsigned() ^ 1 << 63);
    name.freeze()
}

/// The elements from one offset to another, both included.
fn elements(state: &State<'_>, list: &Structure, from: u64, to: u64) -> Result<Vec<Bytes>> {
    let (from, to) = (name(state, list, from), name(state, list, to + 1));
    let values = state.records.scan(&from, &to).map(|pair| Ok(pair?.1));
    values.collect()
}

pub(crate) fn all(state: &State<'_>, list: &Structure) -> Result<Vec<Bytes>> {
    elements(state, list, 0, list.length - 1)
}

pub(crate) fn push(
    state: &mut State<'_>,
    key: &[u8],
    values: &[Bytes],
    side: Side,
) -> Result<Answer> {
    let mut list = state.structure_or_new(key, Kind::List)?;
    for value in values {
        let offset = match side {
            Side::Left => {
                list.first = list.first.wrapping_sub(1);
                0
            }
            Side::Right => list.length,
        };
        let name = name(state, &list, offset);
        state.records.put(name, value.clone());
        list.length += 1;
    }
    state.put_structure(key, list)?;
    Ok(Answer::count(list.length as usize))
}

fn push_left(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    push(state, &call[1], &call[2..], Side::Left)
}

fn push_right(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    push(state, &call[1], &call[2..], Side::Right)
}

fn push_existing(state: &mut State<'_>, call: &[Bytes], side: Side) -> Result<Answer> {
    match list(state, &call[1])? {
        Some(_) => push(state, &call[1], &call[2..], side),
        None => Ok(Answer::Integer(0)),
    }
}

fn push_left_existing(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    push_existing(state, call, Side::Left)
}

fn push_right_existing(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    push_existing(state, call, Side::Right)
}

/// Takes up to `count` elements from one end, the outermost first.
pub(crate) fn take(
    state: &mut State<'_>,
    key: &[u8],
    count: u64,
    side: Side,
) -> Result<Vec<Bytes>> {
    let Some(mut list) = list(state, key)? else { return Ok(Vec::new()) };
    let count = count.min(list.length);
    if count == 0 {
        return Ok(Vec::new());
    }
    let from = if side == Side::Left { 0 } else { list.length - count };
    let mut taken = elements(state, &list, from, from + count - 1)?;
    if count < list.length {
        for offset in from..from + count {
            let name = name(state, &list, offset);
            state.records.delete(name);
        }
    }
    if side == Side::Left {
        list.first = list.first.wrapping_add_unsigned(count);
    } else {
        taken.reverse();
    }
    list.length -= count;
    state.put_structure(key, list)?;
    Ok(taken)
}

fn pop(state: &mut State<'_>, call: &[Bytes], side: Side) -> Result<Answer> {
    let count = match call {
        [_, _] => None,
        [_, _, count] => Some(positive(count)?),
        _ => {
            return refuse(format!(
                "ERR wrong number of arguments for '{}' command",
                if side == Side::Left { "lpop" } else { "rpop" }
            ));
        }
    };
    let Some(count) = count else {
        return Ok(Answer::optional(take(state, &call[1], 1, side)?.pop()));
    };
    if list(state, &call[1])?.is_none() {
        return Ok(Answer::NullList);
    }
    Ok(Answer::texts(take(state, &call[1], count, side)?))
}

fn pop_left(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    pop(state, call, Side::Left)
}

fn pop_right(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    pop(state, call, Side::Right)
}

pub(crate) fn move_between(
    state: &mut State<'_>,
    call: &[Bytes],
    from: Side,
    to: Side,
) -> Result<Answer> {
    // From nothing, nothing is moved, whatever the target is.
    if list(state, &call[1])?.is_none() {
        return Ok(Answer::Null);
    }
    let target = list(state, &call[2])?;
    if let Some(list) = target.filter(|list| call[1] == call[2] && list.length == 1) {
        // It stays where it is, and so does the deadline.
        return Ok(Answer::optional(state.records.get(&name(state, &list, 0))?));
    }
    let Some(element) = take(state, &call[1], 1, from)?.pop() else { return Ok(Answer::Null) };
    push(state, &call[2], std::slice::from_ref(&element), to)?;
    Ok(Answer::Text(element))
}

pub(crate) fn move_element(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    move_between(state, call, Side::read(&call[3])?, Side::read(&call[4])?)
}

fn pop_push(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    move_between(state, call, Side::Right, Side::Left)
}

fn length(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::count(list(state, &call[1])?.map_or(0, |list| list.length as usize)))
}

fn range(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (start, end) = (integer(&call[2])?, integer(&call[3])?);
    let Some(list) = list(state, &call[1])? else { return Ok(Answer::List(Vec::new())) };
    let Some((start, end)) = slice(start, end, list.length) else {
        return Ok(Answer::List(Vec::new()));
    };
    Ok(Answer::texts(elements(state, &list, start, end)?))
}

/// The offset of a place that may count from the end.
fn offset(place: i64, length: u64) -> Option<u64> {
    slice(place, place, length).map(|(offset, _)| offset).filter(|_| {
        let length = i64::try_from(length).unwrap_or(i64::MAX);
        (-length..length).contains(&place)
    })
}

fn at(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let place = integer(&call[2])?;
    let Some(list) = list(state, &call[1])? else { return Ok(Answer::Null) };
    let Some(offset) = offset(place, list.length) else { return Ok(Answer::Null) };
    Ok(Answer::optional(state.records.get(&name(state, &list, offset))?))
}

fn set(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let Some(list) = list(state, &call[1])? else { return refuse("ERR no such key") };
    let Some(offset) = offset(integer(&call[2])?, list.length) else {
        return refuse("ERR index out of range");
    };
    let name = name(state, &list, offset);
    state.records.put(name, call[3].clone());
    state.put_structure(&call[1], list)?;
    Ok(Answer::OK)
}

/// The offsets of the elements that equal `wanted`, in the order in which a walk from one end meets
/// them. The walk ends after `looked_at` elements, or with the last of `most` equal ones.
fn offsets_of(
    state: &State<'_>,
    list: &Structure,
    (wanted, side): (&Bytes, Side),
    (looked_at, most): (usize, usize),
) -> Result<Vec<u64>> {
    let (from, to) = (name(state, list, 0), name(state, list, list.length));
    let walk: Box<dyn Iterator<Item = (u64, Result<Pair>)>> = match side {
        Side::Left => Box::new((0..list.length).zip(state.records.scan(&from, &to))),
        Side::Right => Box::new((0..list.length).rev().zip(state.records.scan_back(&from, &to))),
    };
    let equal = walk.take(looked_at).filter_map(|(offset, pair)| {
        pair.map(|(_, element)| (element == wanted).then_some(offset)).transpose()
    });
    equal.take(most).collect()
}

/// Puts other elements in the place of those at these offsets, which are at the given end.
fn replace_end(
    state: &mut State<'_>,
    list: &mut Structure,
    (old, side): (Range<u64>, Side),
    new: Vec<Bytes>,
) {
    let count = new.len() as u64;
    let unused = match side {
        Side::Left => old.start..old.end.saturating_sub(count),
        Side::Right => old.start + count..old.end,
    };
    for offset in unused {
        let name = name(state, list, offset);
        state.records.delete(name);
    }
    if side == Side::Left {
        list.first = list.first.wrapping_add_unsigned(old.end).wrapping_sub_unsigned(count);
    }
    list.length = list.length - (old.end - old.start) + count;
    for (offset, element) in (old.start..).zip(new) {
        let name = name(state, list, offset);
        state.records.put(name, element);
    }
}

/// The shortest end of a list that has both of these offsets.
fn end_with(list: &Structure, least: u64, greatest: u64) -> (Range<u64>, Side) {
    match greatest < list.length - least {
        true => (0..greatest + 1, Side::Left),
        false => (least..list.length, Side::Right),
    }
}

fn insert(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let after = match call[2].to_ascii_uppercase().as_slice() {
        b"BEFORE" => 0,
        b"AFTER" => 1,
        _ => return refuse(SYNTAX),
    };
    let Some(mut list) = list(state, &call[1])? else { return Ok(Answer::Integer(0)) };
    let [pivot] = offsets_of(state, &list, (&call[3], Side::Left), (usize::MAX, 1))?[..] else {
        return Ok(Answer::Integer(-1));
    };
    let (old, side) = end_with(&list, pivot, pivot);
    let mut new = elements(state, &list, old.start, old.end - 1)?;
    new.insert((pivot - old.start) as usize + after, call[4].clone());
    replace_end(state, &mut list, (old, side), new);
    state.put_structure(&call[1], list)?;
    Ok(Answer::count(list.length as usize))
}

/// A negative count removes the last ones.
fn remove(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let count = integer(&call[2])?;
    let Some(mut list) = list(state, &call[1])? else { return Ok(Answer::Integer(0)) };
    let most = if count == 0 { usize::MAX } else { count.unsigned_abs() as usize };
    let from = if count < 0 { Side::Right } else { Side::Left };
    let mut found = offsets_of(state, &list, (&call[3], from), (usize::MAX, most))?;
    found.sort_unstable();
    let (Some(&least), Some(&greatest)) = (found.first(), found.last()) else {
        return Ok(Answer::Integer(0));
    };
    if found.len() as u64 == list.length {
        state.remove(&call[1])?;
        return Ok(Answer::count(found.len()));
    }
    let (old, side) = end_with(&list, least, greatest);
    let mut new = Vec::new();
    if (found.len() as u64) < old.end - old.start {
        let all = old.clone().zip(elements(state, &list, old.start, old.end - 1)?);
        let staying = all.filter(|(offset, _)| found.binary_search(offset).is_err());
        new.extend(staying.map(|(_, element)| element));
    }
    replace_end(state, &mut list, (old, side), new);
    state.put_structure(&call[1], list)?;
    Ok(Answer::count(found.len()))
}

/// What is cut off is not read. If little is left of much, that moves to a new list, and the old
/// one is deleted in the background.
fn trim(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (start, end) = (integer(&call[2])?, integer(&call[3])?);
    let Some(mut list) = list(state, &call[1])? else { return Ok(Answer::OK) };
    let Some((start, end)) = slice(start, end, list.length) else {
        state.remove(&call[1])?;
        return Ok(Answer::OK);
    };
    let kept = end + 1 - start;
    if kept == list.length {
        return Ok(Answer::OK);
    }
    let few = match list.length - kept {
        ..=CUT_AT_ONCE => None,
        // To move an element takes three times as long as to delete it, but may log less.
        cut @ ..=DELETED_AT_ONCE if cut < 3 * kept && !state.records.has_changes() => None,
        _ => {
            let (from, to) = (name(state, &list, start), name(state, &list, end + 1));
            movable(state.records.scan(&from, &to))?
        }
    };
    if let Some(few) = few {
        list = Structure { number: state.new_number(NEXT_STRUCTURE)?, first: 0, ..list };
        for (offset, (_, element)) in (0..).zip(few) {
            let name = name(state, &list, offset);
            state.records.put(name, element);
        }
    } else {
        for offset in (0..start).chain(end + 1..list.length) {
            let name = name(state, &list, offset);
            state.records.delete(name);
        }
        list.first = list.first.wrapping_add_unsigned(start);
    }
    list.length = kept;
    state.put_structure(&call[1], list)?;
    Ok(Answer::OK)
}

fn places(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let (key, wanted) = (arguments.next()?, arguments.next()?);
    let (mut rank, mut count, mut looked_at) = (1, None, usize::MAX);
    while let Some(option) = arguments.option() {
        let number = arguments.integer()?;
        match &*option {
            "RANK" if number == i64::MIN => {
                return refuse(format!(
                    "ERR value is out of range, value must between {} and {}",
                    -i64::MAX,
                    i64::MAX
                ));
            }
            "RANK" if number == 0 => {
                return refuse(
                    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the \
                     second ... or use negative to start from the end of the list",
                );
            }
            "RANK" => rank = number,
            "COUNT" | "MAXLEN" if number < 0 => {
                return refuse(format!("ERR {option} can't be negative"));
            }
            "COUNT" => count = Some(number.unsigned_abs() as usize),
            "MAXLEN" if number > 0 => looked_at = number.unsigned_abs() as usize,
            "MAXLEN" => looked_at = usize::MAX,
            _ => return refuse(SYNTAX),
        }
    }
    let most = match count {
        None => 1,
        Some(0) => usize::MAX,
        Some(count) => count,
    };
    let skipped = rank.unsigned_abs() as usize - 1;
    let from = if rank > 0 { Side::Left } else { Side::Right };
    let bounds = (looked_at, most.saturating_add(skipped));
    let found = match list(state, key)? {
        Some(list) => offsets_of(state, &list, (wanted, from), bounds)?,
        None => Vec::new(),
    };
    let found: Vec<Answer> =
        found.into_iter().skip(skipped).map(|offset| Answer::count(offset as usize)).collect();
    match count {
        Some(_) => Ok(Answer::List(found)),
        None => Ok(found.into_iter().next().unwrap_or(Answer::Null)),
    }
}

/// LMOVE and BLMOVE name the side of each list.
pub(crate) fn move_event(call: &[Bytes], end: End) -> &'static str {
    let is_left = |place: usize| call.get(place).is_some_and(|side| is_word(side, "LEFT"));
    let (pop, push) =
        (if is_left(3) { "lpop" } else { "rpop" }, if is_left(4) { "lpush" } else { "rpush" });
    end.choose(pop, push)
}

pub(crate) fn pop_push_event(_: &[Bytes], end: End) -> &'static str {
    end.choose("rpop", "lpush")
}
