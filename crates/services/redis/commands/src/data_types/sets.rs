//! Commands on sets. Each member has a record of its own.

use crate::answer::Answer;
use crate::arguments::{Arguments, check_name, integer, positive};
use crate::command::Access::{Free, Read, Write};
use crate::command::Merging::{Reads, Refused, Writes};
use crate::command::{Command, command};
use crate::data_types::hashes::{HASH, elements, remove_elements};
use crate::data_types::sorted_sets::member_at;
use crate::failure::{Result, SYNTAX, refuse};
use crate::key_places::Keys;
use crate::limits::{CUT_AT_ONCE, DRAWN_MAX, LOOKUP_RECORDS};
use crate::records::movable;
use crate::scan;
use crate::state::State;
use crate::value::{Kind, NEXT_STRUCTURE, Structure};
use bytes::{BufMut, Bytes};
use std::collections::BTreeSet;
use store::after_prefix;
use structures::{Space, frame};

pub(crate) const COMMANDS: &[Command] = &[
    command("sadd", -3, Write, Writes, add).plain().tells_nothing().event("sadd").docs(
        "set",
        "1.0.0",
        "Adds members",
    ),
    command("scard", 2, Read, Reads, length).quick().docs("set", "1.0.0", "Counts the members"),
    command("sdiff", -2, Read, Reads, difference).keys(Keys::ALL).docs(
        "set",
        "1.0.0",
        "Tells what is only in the first set",
    ),
    command("sdiffstore", -3, Write, Refused, store_difference)
        .keys(Keys::ALL)
        .event("sdiffstore")
        .docs("set", "1.0.0", "Stores what is only in the first set"),
    command("sinter", -2, Read, Reads, intersection).keys(Keys::ALL).docs(
        "set",
        "1.0.0",
        "Tells what is in all sets",
    ),
    command("sintercard", -3, Read, Reads, count_intersection).keys(Keys::Counted(1)).docs(
        "set",
        "7.0.0",
        "Counts what is in all sets",
    ),
    command("sinterstore", -3, Write, Refused, store_intersection)
        .keys(Keys::ALL)
        .event("sinterstore")
        .docs("set", "1.0.0", "Stores what is in all sets"),
    command("sismember", 3, Read, Reads, has).quick().docs(
        "set",
        "1.0.0",
        "Tells whether something is a member",
    ),
    command("smembers", 2, Read, Reads, members).docs("set", "1.0.0", "Tells all members"),
    command("smismember", -3, Read, Reads, has_several).quick().docs(
        "set",
        "6.2.0",
        "Tells which things are members",
    ),
    command("smove", 4, Write, Refused, move_member)
        .plain()
        .keys(Keys::FIRST_TWO)
        .event_by(|_, end| end.choose("srem", "sadd"))
        .takes_elements()
        .docs("set", "1.0.0", "Moves a member to another set"),
    command("spop", -2, Free, Refused, pop).event("spop").takes_elements().docs(
        "set",
        "1.0.0",
        "Draws members and removes them",
    ),
    command("srandmember", -2, Read, Reads, random).docs("set", "1.0.0", "Draws members"),
    command("srem", -3, Free, Writes, remove)
        .plain()
        .tells_nothing()
        .event("srem")
        .takes_elements()
        .docs("set", "1.0.0", "Removes members"),
    command("sscan", -3, Read, Reads, scan).quick().docs(
        "set",
        "2.8.0",
        "Walks through the members",
    ),
    command("sunion", -2, Read, Reads, union).keys(Keys::ALL).docs(
        "set",
        "1.0.0",
        "Tells what is in any of the sets",
    ),
    command("sunionstore", -3, Write, Refused, store_union)
        .keys(Keys::ALL)
        .event("sunionstore")
        .docs("set", "1.0.0", "Stores what is in any of the sets"),
];

/// In sets up to this size, all members are equally likely to be drawn. In larger ones, the first
/// from a random place on is drawn.
const DRAWN_EVENLY: u64 = 1000;
/// A set moves only after so many members were removed.
const REMOVED_MIN: u64 = 1000;

fn set(state: &State<'_>, key: &[u8]) -> Result<Option<Structure>> {
    state.structure(key, Kind::Set)
}

fn contains(state: &State<'_>, set: Option<&Structure>, member: &[u8]) -> Result<bool> {
    match set {
        Some(set) => Ok(state.records.get(&state.element(set, member))?.is_some()),
        None => Ok(false),
    }
}

pub(crate) fn put<'a>(
    state: &mut State<'_>,
    key: &[u8],
    members: impl IntoIterator<Item = &'a Bytes>,
) -> Result<i64> {
    let mut set = state.structure_or_new(key, Kind::Set)?;
    let mut added = 0;
    for member in members {
        check_name(member)?;
        let name = state.element(&set, member);
        let old = state.records.get(&name)?;
        let is_new = old.is_none();
        if is_new || state.is_available {
            state.records.replace(name, old.as_deref(), Bytes::new());
        }
        added += u64::from(is_new);
    }
    set.length += added;
    if added > 0 {
        state.put_structure(key, set)?;
    }
    Ok(i64::try_from(added).unwrap_or(i64::MAX))
}

fn add(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::Integer(put(state, &call[1], &call[2..])?))
}

fn remove(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let set = set(state, &call[1])?;
    remove_members(state, &call[1], set, &call[2..])
}

/// Removed members lie between the others as tombstones, which each walk has to pass. So a set of
/// which little is left moves to a new one, and the old one is deleted in the background.
fn remove_members(
    state: &mut State<'_>,
    key: &[u8],
    found: Option<Structure>,
    members: &[Bytes],
) -> Result<Answer> {
    let answer = remove_elements(state, key, found, members)?;
    if state.is_available || answer == Answer::Integer(0) {
        return Ok(answer);
    }
    let Some((before, mut set)) = found.zip(set(state, key)?) else { return Ok(answer) };
    set.first = set.first.saturating_add_unsigned(before.length - set.length);
    if set.length <= CUT_AT_ONCE && set.first.unsigned_abs() > REMOVED_MIN.max(8 * set.length) {
        let [from, to] = bounds(state, &set);
        let left = state.records.scan(&from, &to).take(set.length as usize);
        // What is too large to move is not read again soon.
        set.first = 0;
        if let Some(left) = movable(left)? {
            set.number = state.new_number(NEXT_STRUCTURE)?;
            for (old, value) in left {
                let mut name = state.within(Space::Elements, &set);
                name.put_slice(&old[from.len()..]);
                state.records.put(name.freeze(), value);
            }
        }
    }
    state.put_structure(key, set)?;
    Ok(answer)
}

fn length(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::count(set(state, &call[1])?.map_or(0, |set| set.length as usize)))
}

fn has(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let set = set(state, &call[1])?;
    Ok(Answer::Integer(i64::from(contains(state, set.as_ref(), &call[2])?)))
}

fn has_several(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let set = set(state, &call[1])?;
    let found = call[2..].iter().map(|member| contains(state, set.as_ref(), member));
    let found = found.map(|found| Ok(Answer::Integer(i64::from(found?))));
    Ok(Answer::List(found.collect::<Result<_>>()?))
}

fn answer(members: impl IntoIterator<Item = Bytes>) -> Answer {
    Answer::Set(members.into_iter().map(Answer::Text).collect())
}

fn members(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let all = elements(state, set(state, &call[1])?.as_ref())?;
    Ok(answer(all.into_iter().map(|(member, _)| member)))
}

fn scan(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let set = set(state, arguments.next()?)?;
    scan::elements(state, set, arguments, |_| None)
}

fn move_member(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (from, to, member) = (&call[1], &call[2], &call[3]);
    let source = set(state, from)?;
    // From nothing, nothing is moved, whatever the target is.
    if source.is_none() {
        return Ok(Answer::Integer(0));
    }
    set(state, to)?;
    if !contains(state, source.as_ref(), member)? {
        return Ok(Answer::Integer(0));
    }
    if from != to {
        remove_members(state, from, source, std::slice::from_ref(member))?;
        put(state, to, [member])?;
    }
    Ok(Answer::Integer(1))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    Union,
    Intersection,
    Difference,
}

/// The sets of a command, in the order in which they are read.
///
/// Each set is read in the order of its members' places, which is the same in all sets. So two of
/// them can be compared in one pass.
struct Operands {
    operation: Operation,
    /// The result is within it, unless it is a union.
    first: Option<Structure>,
    others: Vec<Structure>,
}

impl Operands {
    fn find(state: &State<'_>, keys: &[Bytes], operation: Operation) -> Result<Operands> {
        let found = keys.iter().map(|key| set(state, key)).collect::<Result<Vec<_>>>()?;
        let is_empty = match operation {
            Operation::Union => false,
            Operation::Intersection => found.contains(&None),
            Operation::Difference => found[0].is_none() || found[1..].contains(&found[0]),
        };
        if is_empty {
            return Ok(Operands { operation, first: None, others: Vec::new() });
        }
        let mut sets: Vec<Structure> = found.into_iter().flatten().collect();
        // The smallest first, and each once: a set changes nothing the second time.
        let unchanged = usize::from(operation == Operation::Difference);
        sets[unchanged..].sort_by_key(|set| (set.length, set.number));
        sets.dedup();
        let mut sets = sets.into_iter();
        Ok(Operands { operation, first: sets.next(), others: sets.collect() })
    }

    /// Whether `limit` members that all sets have are among the first of the smallest one. The
    /// search is given up before it costs more than the whole intersection.
    fn soon_share(&self, state: &State<'_>, limit: usize) -> Result<bool> {
        let Some(first) = &self.first else { return Ok(false) };
        let costs = LOOKUP_RECORDS * (self.others.len() as u64 + 1);
        let looked_at = first.length.min(state.records.readable_records()) / costs;
        let (bounds, mut shared) = (bounds(state, first), 0);
        for member in placed(state, &bounds).take(looked_at as usize) {
            let (member, mut is_shared) = (member?, true);
            for other in &self.others {
                is_shared = is_shared && contains(state, Some(other), &member[HASH..])?;
            }
            shared += usize::from(is_shared);
            if shared == limit {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether single members are looked for in a set, since that takes less than to read it all.
    fn looks_up(members: u64, other: &Structure) -> bool {
        members.saturating_mul(LOOKUP_RECORDS) < other.length
    }

    /// Refuses at once what would read too much.
    fn check_costs(&self, state: &State<'_>) -> Result<()> {
        let first = self.first.map_or(0, |set| set.length);
        let of_other = |other: &Structure| match self.operation {
            Operation::Union => other.length,
            _ => other.length.min(first.saturating_mul(LOOKUP_RECORDS)),
        };
        let costs = self.others.iter().map(of_other).fold(first, u64::saturating_add);
        let most = state.records.readable_records();
        if costs <= most {
            return Ok(());
        }
        if structures::frame::is_first_attempt() {
            return Err(crate::failure::Failure::TooLarge);
        }
        refuse(format!("ERR these sets are too large: {costs} members to read, and {most} at most"))
    }

    /// The members, in the order of their places. Each begins with its hash.
    fn combine(&self, state: &State<'_>) -> Result<Vec<Bytes>> {
        self.check_costs(state)?;
        let Some(first) = &self.first else { return Ok(Vec::new()) };
        let mut result = placed(state, &bounds(state, first)).collect::<Result<Vec<_>>>()?;
        for other in &self.others {
            result = match self.operation {
                Operation::Union => {
                    for member in placed(state, &bounds(state, other)) {
                        result.push(member?);
                    }
                    // Both parts are in order, which makes this fast.
                    result.sort();
                    result.dedup();
                    result
                }
                operation => filter(state, result, other, operation == Operation::Intersection)?,
            };
        }
        Ok(result)
    }
}

/// The names around the members of a set.
fn bounds(state: &State<'_>, set: &Structure) -> [Bytes; 2] {
    let from = state.within(Space::Elements, set).freeze();
    let to = after_prefix(&from);
    [from, to]
}

/// The members between these names with their hashes, in order.
fn placed<'s>(
    state: &'s State<'_>,
    [from, to]: &'s [Bytes; 2],
) -> impl Iterator<Item = Result<Bytes>> + 's {
    state.records.scan(from, to).map(|pair| Ok(pair?.0.slice(from.len()..)))
}

/// Keeps the members that are in the other set, or those that are not.
fn filter(
    state: &State<'_>,
    members: Vec<Bytes>,
    other: &Structure,
    stays: bool,
) -> Result<Vec<Bytes>> {
    let mut kept = Vec::new();
    if Operands::looks_up(members.len() as u64, other) {
        for member in members {
            let mut name = state.within(Space::Elements, other);
            name.put_slice(&member);
            if state.records.get(&name)?.is_some() == stays {
                kept.push(member);
            }
        }
        return Ok(kept);
    }
    let bounds = bounds(state, other);
    let mut others = placed(state, &bounds);
    let mut next = others.next().transpose()?;
    for member in members {
        while next.as_ref().is_some_and(|next| *next < member) {
            next = others.next().transpose()?;
        }
        if (next.as_ref() == Some(&member)) == stays {
            kept.push(member);
        }
    }
    Ok(kept)
}

fn combine(state: &State<'_>, keys: &[Bytes], operation: Operation) -> Result<Vec<Bytes>> {
    let members = Operands::find(state, keys, operation)?.combine(state)?;
    Ok(members.into_iter().map(|member| member.slice(HASH..)).collect())
}

fn store(state: &mut State<'_>, call: &[Bytes], operation: Operation) -> Result<Answer> {
    let members = Operands::find(state, &call[2..], operation)?.combine(state)?;
    state.remove(&call[1])?;
    if members.is_empty() {
        return Ok(Answer::Integer(0));
    }
    let mut set = state.structure_or_new(&call[1], Kind::Set)?;
    for member in &members {
        let mut name = state.within(Space::Elements, &set);
        name.put_slice(member);
        state.records.put(name.freeze(), Bytes::new());
    }
    set.length = members.len() as u64;
    state.put_structure(&call[1], set)?;
    Ok(Answer::count(members.len()))
}

fn union(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(answer(combine(state, &call[1..], Operation::Union)?))
}

fn intersection(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(answer(combine(state, &call[1..], Operation::Intersection)?))
}

fn difference(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(answer(combine(state, &call[1..], Operation::Difference)?))
}

fn store_union(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    store(state, call, Operation::Union)
}

fn store_intersection(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    store(state, call, Operation::Intersection)
}

fn store_difference(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    store(state, call, Operation::Difference)
}

fn count_intersection(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let Ok(count @ 1..) = usize::try_from(arguments.integer().unwrap_or(0)) else {
        return refuse("ERR numkeys should be greater than 0");
    };
    if count > arguments.rest().len() {
        return refuse("ERR Number of keys can't be greater than number of args");
    }
    let keys = arguments.several(count)?;
    let mut limit = 0;
    while !arguments.is_empty() {
        if !arguments.takes("LIMIT") {
            return refuse(SYNTAX);
        }
        let Ok(given) = usize::try_from(integer(arguments.next()?).unwrap_or(-1)) else {
            return refuse("ERR LIMIT can't be negative");
        };
        limit = given;
    }
    let operands = Operands::find(state, keys, Operation::Intersection)?;
    if limit > 0 && operands.soon_share(state, limit)? {
        return Ok(Answer::count(limit));
    }
    let found = operands.combine(state)?.len();
    Ok(Answer::count(if limit == 0 { found } else { found.min(limit) }))
}

/// Draws a member.
pub(crate) fn draw(state: &mut State<'_>, set: &Structure) -> Result<Bytes> {
    if set.flags.has_tombstones {
        // Only the order of a sorted set skips removed members cheaply.
        let rank = state.random(set.length);
        return member_at(state, set, rank);
    }
    let prefix = state.within(Space::Elements, set);
    let end = after_prefix(&prefix);
    let (skipped, hash) = match set.length {
        ..=DRAWN_EVENLY => (state.random(set.length), 0),
        _ => (0, state.random(1 << 32)),
    };
    for hash in [hash, 0] {
        let mut from = prefix.clone();
        from.put_u32(u32::try_from(hash).expect("it is below 2^32"));
        let found = frame::traversal(|| state.records.scan(&from, &end).nth(skipped as usize));
        if let Some((name, _)) = found.transpose()? {
            return Ok(name.slice(from.len()..));
        }
    }
    Err(state.broken("the length of a set"))
}

/// Draws different elements one by one, if few are wanted of many. Otherwise, it is better to read
/// all.
pub(crate) fn draw_few(
    state: &mut State<'_>,
    structure: &Structure,
    wanted: u64,
) -> Result<Option<Vec<Bytes>>> {
    /// To draw an element takes as long as to read so many.
    const DRAWN_RECORDS: u64 = 64;
    if structure.length <= DRAWN_EVENLY || wanted.saturating_mul(DRAWN_RECORDS) > structure.length {
        return Ok(None);
    }
    let (mut drawn, mut known) = (Vec::new(), BTreeSet::new());
    // Elements can be made to lie at one place, where the same one is drawn again and again.
    for _ in 0..2 * wanted + 10 {
        if drawn.len() as u64 == wanted {
            return Ok(Some(drawn));
        }
        let element = draw(state, structure)?;
        if known.insert(element.clone()) {
            drawn.push(element);
        }
    }
    Ok(None)
}

/// Reads all members, and draws different ones.
fn draw_of_all(state: &mut State<'_>, set: &Structure, wanted: u64) -> Result<Vec<Bytes>> {
    let mut rest: Vec<Bytes> =
        elements(state, Some(set))?.into_iter().map(|(member, _)| member).collect();
    if rest.is_empty() {
        return Err(state.broken("the length of a set"));
    }
    let mut drawn = Vec::new();
    while !rest.is_empty() && (drawn.len() as u64) < wanted {
        let place = state.random(rest.len() as u64);
        drawn.push(rest.swap_remove(place as usize));
    }
    Ok(drawn)
}

fn pop(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let count = match call {
        [_, _] => None,
        [_, _, count] => Some(positive(count)?),
        _ => return refuse(SYNTAX),
    };
    let key = &call[1];
    let found = set(state, key)?;
    let wanted = count.unwrap_or(1).min(found.map_or(0, |set| set.length));
    let mut drawn = Vec::new();
    if found.is_some_and(|set| set.length == wanted) {
        drawn.extend(elements(state, found.as_ref())?.into_iter().map(|(member, _)| member));
        state.remove(key)?;
    }
    while (drawn.len() as u64) < wanted {
        let set = set(state, key)?.expect("it has more members than were drawn");
        let members = match wanted - drawn.len() as u64 {
            missing @ 2.. if set.length <= DRAWN_EVENLY => draw_of_all(state, &set, missing)?,
            _ => vec![draw(state, &set)?],
        };
        remove_members(state, key, Some(set), &members)?;
        drawn.extend(members);
    }
    Ok(match count {
        Some(_) => answer(drawn),
        None => Answer::optional(drawn.pop()),
    })
}

/// With a negative count, members are drawn again and again.
fn random(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let set = set(state, &call[1])?;
    let count = match call {
        [_, _] => None,
        [_, _, count] => Some(integer(count)?),
        _ => return refuse(SYNTAX),
    };
    let Some(set) = set else {
        return Ok(if count.is_some() { Answer::List(Vec::new()) } else { Answer::Null });
    };
    let Some(count) = count else { return Ok(Answer::Text(draw(state, &set)?)) };
    let repeats = count < 0;
    let wanted = count.unsigned_abs();
    if repeats {
        if wanted > DRAWN_MAX {
            return refuse("ERR value is out of range");
        }
        let drawn = (0..wanted).map(|_| draw(state, &set));
        return Ok(Answer::texts(drawn.collect::<Result<Vec<_>>>()?));
    }
    if let Some(drawn) = draw_few(state, &set, wanted)? {
        return Ok(Answer::texts(drawn));
    }
    Ok(Answer::texts(draw_of_all(state, &set, wanted)?))
}
