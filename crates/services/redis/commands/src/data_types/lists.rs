//! Commands on lists. Not here: how their elements are stored (`list`).

mod list;
mod places;

use crate::answer::Answer;
use crate::arguments::{Arguments, integer, is_word, positive, slice};
use crate::command::Access::{Free, Read, Write};
use crate::command::Merging::Refused;
use crate::command::{Command, command};
use crate::failure::{Result, SYNTAX, refuse};
use crate::key_places::Keys;
use crate::notifications::events::End;
use crate::state::State;
use crate::value::{Kind, Structure};
use bytes::Bytes;
use list::{List, Search};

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

pub(crate) fn all(state: &State<'_>, list: &Structure) -> Result<Vec<Bytes>> {
    List::open(state, *list)?.elements(state, 0..list.length)
}

pub(crate) fn push(
    state: &mut State<'_>,
    key: &[u8],
    values: &[Bytes],
    side: Side,
) -> Result<Answer> {
    let structure = state.structure_or_new(key, Kind::List)?;
    let mut list = List::open(state, structure)?;
    list.push(state, values, side)?;
    list.store(state, key)?;
    Ok(Answer::count(list.length() as usize))
}

fn push_left(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    push(state, &call[1], &call[2..], Side::Left)
}

fn push_right(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    push(state, &call[1], &call[2..], Side::Right)
}

fn push_existing(state: &mut State<'_>, call: &[Bytes], side: Side) -> Result<Answer> {
    match List::find(state, &call[1])? {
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
    let Some(mut list) = List::find(state, key)? else { return Ok(Vec::new()) };
    let count = count.min(list.length());
    if count == 0 {
        return Ok(Vec::new());
    }
    let mut taken = list.elements(state, list.outermost(count, side))?;
    if side == Side::Right {
        taken.reverse();
    }
    list.cut(state, key, count, side)?;
    list.store(state, key)?;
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
    if List::find(state, &call[1])?.is_none() {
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
    if List::find(state, &call[1])?.is_none() {
        return Ok(Answer::Null);
    }
    let target = List::find(state, &call[2])?;
    if let Some(list) = target.filter(|list| call[1] == call[2] && list.length() == 1) {
        // It stays where it is, and so does the deadline.
        return Ok(Answer::optional(list.element(state, 0)?));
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
    Ok(Answer::count(List::find(state, &call[1])?.map_or(0, |list| list.length() as usize)))
}

fn range(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (start, end) = (integer(&call[2])?, integer(&call[3])?);
    let Some(list) = List::find(state, &call[1])? else { return Ok(Answer::List(Vec::new())) };
    let Some((start, end)) = slice(start, end, list.length()) else {
        return Ok(Answer::List(Vec::new()));
    };
    Ok(Answer::texts(list.elements(state, start..end + 1)?))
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
    let Some(list) = List::find(state, &call[1])? else { return Ok(Answer::Null) };
    let Some(offset) = offset(place, list.length()) else { return Ok(Answer::Null) };
    Ok(Answer::optional(list.element(state, offset)?))
}

fn set(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let Some(list) = List::find(state, &call[1])? else { return refuse("ERR no such key") };
    let Some(offset) = offset(integer(&call[2])?, list.length()) else {
        return refuse("ERR index out of range");
    };
    list.set(state, offset, call[3].clone())?;
    list.store(state, &call[1])?;
    Ok(Answer::OK)
}

fn insert(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let after = match call[2].to_ascii_uppercase().as_slice() {
        b"BEFORE" => 0,
        b"AFTER" => 1,
        _ => return refuse(SYNTAX),
    };
    let Some(mut list) = List::find(state, &call[1])? else { return Ok(Answer::Integer(0)) };
    let search =
        Search { wanted: &call[3], from: Side::Left, elements_max: usize::MAX, matches_max: 1 };
    let mut pivot = None;
    list.search(state, &search, |offset, _| pivot = Some(offset))?;
    let Some(pivot) = pivot else { return Ok(Answer::Integer(-1)) };
    list.insert(state, pivot + after, call[4].clone())?;
    list.store(state, &call[1])?;
    Ok(Answer::count(list.length() as usize))
}

/// A negative count removes the last ones.
fn remove(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let count = integer(&call[2])?;
    let Some(mut list) = List::find(state, &call[1])? else { return Ok(Answer::Integer(0)) };
    let most = if count == 0 { usize::MAX } else { count.unsigned_abs() as usize };
    let from = if count < 0 { Side::Right } else { Side::Left };
    let search = Search { wanted: &call[3], from, elements_max: usize::MAX, matches_max: most };
    let removed = list.remove(state, &call[1], &search)?;
    if removed > 0 {
        list.store(state, &call[1])?;
    }
    Ok(Answer::count(removed as usize))
}

fn trim(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (start, end) = (integer(&call[2])?, integer(&call[3])?);
    let Some(mut list) = List::find(state, &call[1])? else { return Ok(Answer::OK) };
    let Some((start, end)) = slice(start, end, list.length()) else {
        state.remove(&call[1])?;
        return Ok(Answer::OK);
    };
    if end + 1 - start < list.length() {
        list.trim(state, &call[1], start..end + 1)?;
        list.store(state, &call[1])?;
    }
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
    let search =
        Search { wanted, from, elements_max: looked_at, matches_max: most.saturating_add(skipped) };
    let (mut found, mut matches) = (Vec::new(), 0);
    if let Some(list) = List::find(state, key)? {
        list.search(state, &search, |offset, _| {
            matches += 1;
            found.extend((matches > skipped).then(|| Answer::count(offset as usize)));
        })?;
    }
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
