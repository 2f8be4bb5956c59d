//! Commands on sorted sets. A member has two records: its score, and its place in the order.

pub(crate) mod algebra;
pub(crate) mod ranges;
pub(crate) mod scores;

use crate::answer::Answer;
use crate::arguments::{Arguments, CONDITIONS, check_name, find_word, float, is_word, positive};
use crate::command::Access::{Free, Read, Write};
use crate::command::Merging::{Reads, Refused, Writes};
use crate::command::{Command, command};
use crate::failure::{Result, SYNTAX, refuse};
use crate::limits::CUT_AT_ONCE;
use crate::notifications::events::End;
use crate::numbers;
use crate::records::movable;
use crate::scan;
use crate::sorted_sets::scores::{order_of, score_of};
use crate::state::State;
use crate::value::{Kind, NEXT_STRUCTURE, Structure};
use bytes::{BufMut, Bytes, BytesMut};
use store::after_prefix;
use structures::Space;

pub(crate) const COMMANDS: &[Command] = &[
    command("zadd", -4, Write, Writes, add)
        .plain()
        .ordered_by(condition_before_scores)
        .event_by(add_event)
        .docs("sorted_set", "1.2.0", "Gives members scores"),
    command("zcard", 2, Read, Reads, length).quick().docs(
        "sorted_set",
        "1.2.0",
        "Counts the members",
    ),
    command("zincrby", 4, Write, Writes, increment).plain().event("zincr").docs(
        "sorted_set",
        "1.2.0",
        "Adds to a score",
    ),
    command("zmscore", -3, Read, Reads, scores).quick().docs(
        "sorted_set",
        "6.2.0",
        "Tells the scores of members",
    ),
    command("zpopmax", -2, Free, Refused, pop_greatest).event("zpopmax").takes_elements().docs(
        "sorted_set",
        "5.0.0",
        "Takes the members with the greatest scores",
    ),
    command("zpopmin", -2, Free, Refused, pop_least).event("zpopmin").takes_elements().docs(
        "sorted_set",
        "5.0.0",
        "Takes the members with the least scores",
    ),
    command("zrank", -3, Read, Reads, rank).docs(
        "sorted_set",
        "2.0.0",
        "Tells the place of a member",
    ),
    command("zrem", -3, Free, Writes, remove)
        .plain()
        .tells_nothing()
        .event("zrem")
        .takes_elements()
        .docs("sorted_set", "1.2.0", "Removes members"),
    command("zrevrank", -3, Read, Reads, rank_back).docs(
        "sorted_set",
        "2.0.0",
        "Tells the place of a member from the end",
    ),
    command("zscan", -3, Read, Reads, scan).docs(
        "sorted_set",
        "2.8.0",
        "Walks through the members",
    ),
    command("zscore", 3, Read, Reads, score).quick().docs(
        "sorted_set",
        "1.2.0",
        "Tells the score of a member",
    ),
];

/// A member and its score.
pub(crate) type Scored = (Bytes, f64);

pub(crate) fn sorted_set(state: &State<'_>, key: &[u8]) -> Result<Option<Structure>> {
    state.structure(key, Kind::SortedSet)
}

/// The start of the order's names at a score.
pub(crate) fn place(state: &State<'_>, set: &Structure, order: u64) -> BytesMut {
    let mut name = state.within(Space::Order, set);
    name.put_u64(order);
    name
}

/// The member and the score in a name of the order.
pub(crate) fn scored(state: &State<'_>, name: &Bytes) -> Result<Scored> {
    const ORDER_AT: usize = 13;
    let order = name.get(ORDER_AT..).and_then(|rest| rest.first_chunk());
    let Some(order) = order else { return Err(state.broken("the order of a sorted set")) };
    Ok((name.slice(ORDER_AT + order.len()..), score_of(u64::from_be_bytes(*order))))
}

pub(crate) fn score_in(state: &State<'_>, set: &Structure, member: &[u8]) -> Result<Option<f64>> {
    let Some(score) = state.records.get(&state.element(set, member))? else { return Ok(None) };
    match score.first_chunk() {
        Some(score) => Ok(Some(f64::from_be_bytes(*score))),
        None => Err(state.broken("a score")),
    }
}

fn order_name(state: &State<'_>, set: &Structure, member: &[u8], score: f64) -> Bytes {
    let mut name = place(state, set, order_of(score));
    name.put_slice(member);
    name.freeze()
}

/// Gives a member a score, without the record of the key.
pub(crate) fn put_score(
    state: &mut State<'_>,
    set: &mut Structure,
    member: &Bytes,
    score: f64,
) -> Result<()> {
    check_name(member)?;
    match score_in(state, set, member)? {
        Some(old) => {
            let name = order_name(state, set, member, old);
            state.records.delete(name);
        }
        None => set.length += 1,
    }
    put_new(state, set, member, score);
    Ok(())
}

/// Removes members, and the key with the last one. Returns how many were there.
fn remove_members(state: &mut State<'_>, key: &[u8], members: &[Bytes]) -> Result<usize> {
    let Some(mut set) = sorted_set(state, key)? else { return Ok(0) };
    let before = set.length;
    for member in members {
        if let Some(score) = score_in(state, &set, member)? {
            let names = (state.element(&set, member), order_name(state, &set, member, score));
            state.records.delete(names.0);
            state.records.delete(names.1);
            set.length -= 1;
        }
    }
    let removed = before - set.length;
    if removed > 0 {
        state.put_structure(key, set)?;
    }
    Ok(removed as usize)
}

/// Removes members whose scores are known, in ascending order, and the key with the last one. If
/// little is left of much, that moves to a new set, and the old one is deleted in the background.
pub(crate) fn remove_scored(state: &mut State<'_>, key: &[u8], found: &[Scored]) -> Result<()> {
    let Some(mut set) = sorted_set(state, key)?.filter(|_| !found.is_empty()) else {
        return Ok(());
    };
    set.length = set.length.saturating_sub(found.len() as u64);
    if set.length == 0 {
        return state.put_structure(key, set);
    }
    if let Some(others) = few_others(state, &set, found)? {
        set.number = state.new_number(NEXT_STRUCTURE)?;
        for (member, score) in &others {
            put_new(state, &set, member, *score);
        }
    } else {
        for (member, score) in found {
            let names = (state.element(&set, member), order_name(state, &set, member, *score));
            state.records.delete(names.0);
            state.records.delete(names.1);
        }
    }
    state.put_structure(key, set)
}

/// The members around many that follow one another, if they are few. The set has their number.
fn few_others(state: &State<'_>, set: &Structure, found: &[Scored]) -> Result<Option<Vec<Scored>>> {
    let [first, .., last] = found else { return Ok(None) };
    if found.len() as u64 <= CUT_AT_ONCE || state.is_available {
        return Ok(None);
    }
    let name = |(member, score): &Scored| order_name(state, set, member, *score);
    let (first, behind) = (name(first), [&name(last)[..], &[0]].concat());
    let from = state.within(Space::Order, set);
    let to = after_prefix(&from);
    let others = state.records.scan(&from, &first).chain(state.records.scan(&behind, &to));
    let others = movable(others)?.filter(|others| others.len() as u64 == set.length);
    let scored = |others: Vec<_>| others.iter().map(|(name, _)| scored(state, name)).collect();
    others.map(scored).transpose()
}

/// Writes the records of a member that has none.
fn put_new(state: &mut State<'_>, set: &Structure, member: &[u8], score: f64) {
    let (element, order) = (state.element(set, member), order_name(state, set, member, score));
    state.records.put(element, Bytes::copy_from_slice(&score.to_be_bytes()));
    state.records.put(order, Bytes::new());
}

#[derive(Default)]
struct AddOptions {
    /// Only members that are there, or only others.
    exists: Option<bool>,
    /// Only if the score grows, or only if it shrinks.
    grows: Option<bool>,
    counts_changed: bool,
    increments: bool,
}

impl AddOptions {
    fn read(arguments: &mut Arguments<'_>) -> Result<AddOptions> {
        let mut options = AddOptions::default();
        let (mut nx, mut xx, mut gt, mut lt) = (false, false, false, false);
        loop {
            if arguments.takes("NX") {
                nx = true;
            } else if arguments.takes("XX") {
                xx = true;
            } else if arguments.takes("GT") {
                gt = true;
            } else if arguments.takes("LT") {
                lt = true;
            } else if arguments.takes("CH") {
                options.counts_changed = true;
            } else if arguments.takes("INCR") {
                options.increments = true;
            } else {
                break;
            }
        }
        if nx && xx {
            return refuse("ERR XX and NX options at the same time are not compatible");
        }
        if gt && lt || nx && (gt || lt) {
            return refuse("ERR GT, LT, and/or NX options at the same time are not compatible");
        }
        options.exists = if nx || xx { Some(xx) } else { None };
        options.grows = if gt || lt { Some(gt) } else { None };
        Ok(options)
    }

    fn allow(&self, old: Option<f64>, new: f64) -> bool {
        let fits = |grows: bool| old.is_none_or(|old| if grows { new > old } else { new < old });
        self.exists.is_none_or(|exists| exists == old.is_some()) && self.grows.is_none_or(fits)
    }
}

/// An increment that other members add up in another order.
fn added_parts(text: &[u8], score: f64) -> Result<i128> {
    let parts = numbers::decimal_parts(text);
    match parts.or_else(|| numbers::decimal_parts(format!("{score:.17}").as_bytes())) {
        Some(parts) => Ok(parts),
        None => refuse("ERR increments in available databases are less than 10^20"),
    }
}

pub(crate) fn add(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let key = arguments.next()?;
    let options = AddOptions::read(&mut arguments)?;
    let pairs = arguments.rest();
    if pairs.is_empty() || !pairs.len().is_multiple_of(2) {
        return refuse(SYNTAX);
    }
    if options.increments && pairs.len() > 2 {
        return refuse("ERR INCR option supports a single increment-element pair");
    }
    let scores = pairs.chunks_exact(2).map(|pair| float(&pair[0])).collect::<Result<Vec<_>>>()?;
    let mut set = state.structure_or_new(key, Kind::SortedSet)?;
    let (before, mut changed, mut last) = (set.length, 0, None);
    for (pair, score) in pairs.chunks_exact(2).zip(scores) {
        let old = score_in(state, &set, &pair[1])?;
        let new = if options.increments { old.unwrap_or(0.0) + score } else { score };
        if new.is_nan() {
            return refuse("ERR resulting score is not a number (NaN)");
        }
        if !options.allow(old, new) {
            continue;
        }
        last = Some(new);
        if options.increments && state.is_available {
            state.added = Some(added_parts(&pair[0], score)?);
        }
        let is_changed = old != Some(new);
        if is_changed || state.is_available {
            put_score(state, &mut set, &pair[1], new)?;
        }
        changed += usize::from(is_changed);
    }
    if changed > 0 {
        state.put_structure(key, set)?;
    }
    if options.increments {
        return Ok(last.map_or(Answer::Null, Answer::Double));
    }
    let added = (set.length - before) as usize;
    Ok(Answer::count(if options.counts_changed { changed } else { added }))
}

fn increment(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let [_, key, amount, member] = call else { return refuse(SYNTAX) };
    let increment = Bytes::from_static(b"INCR");
    let call = [Bytes::new(), key.clone(), increment, amount.clone(), member.clone()];
    add(state, &call)
}

fn remove(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::count(remove_members(state, &call[1], &call[2..])?))
}

fn length(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::count(sorted_set(state, &call[1])?.map_or(0, |set| set.length as usize)))
}

fn score_answer(state: &State<'_>, set: Option<&Structure>, member: &[u8]) -> Result<Answer> {
    let score = match set {
        Some(set) => score_in(state, set, member)?,
        None => None,
    };
    Ok(score.map_or(Answer::Null, Answer::Double))
}

fn score(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let set = sorted_set(state, &call[1])?;
    score_answer(state, set.as_ref(), &call[2])
}

pub(crate) fn scores(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let set = sorted_set(state, &call[1])?;
    let scores = call[2..].iter().map(|member| score_answer(state, set.as_ref(), member));
    Ok(Answer::List(scores.collect::<Result<_>>()?))
}

/// How many members have names of the order from one up to another. It counts those or the others,
/// whichever are fewer.
pub(crate) fn count_between(
    state: &State<'_>,
    set: &Structure,
    from: &[u8],
    to: &[u8],
) -> Result<usize> {
    /// To open the scans of the others takes as long as to read so many records.
    const HEAD_START: usize = 32;
    if from >= to {
        return Ok(0);
    }
    let whole = state.within(Space::Order, set);
    let end = after_prefix(&whole);
    let mut outside = None;
    let mut inside: usize = 0;
    for pair in state.records.scan(from, to) {
        pair?;
        inside += 1;
        let Some(others) = inside.checked_sub(HEAD_START) else { continue };
        let open = || state.records.scan(&whole, from).chain(state.records.scan(to, &end));
        if outside.get_or_insert_with(open).next().transpose()?.is_none() {
            return Ok((set.length as usize).saturating_sub(others));
        }
    }
    Ok(inside)
}

fn rank_from(state: &State<'_>, call: &[Bytes], is_back: bool) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let (key, member) = (arguments.next()?, arguments.next()?);
    let has_score = arguments.takes("WITHSCORE");
    arguments.end()?;
    let set = sorted_set(state, key)?;
    let score = match &set {
        Some(set) => score_in(state, set, member)?,
        None => None,
    };
    let Some((set, score)) = set.zip(score) else {
        return Ok(if has_score { Answer::NullList } else { Answer::Null });
    };
    let (from, to) = (place(state, &set, 0), order_name(state, &set, member, score));
    let before = count_between(state, &set, &from, &to)?;
    let rank = Answer::count(if is_back { set.length as usize - 1 - before } else { before });
    Ok(if has_score { Answer::List(vec![rank, Answer::Double(score)]) } else { rank })
}

fn rank(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    rank_from(state, call, false)
}

fn rank_back(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    rank_from(state, call, true)
}

/// Members and scores in turn.
pub(crate) fn with_scores(found: Vec<Scored>) -> Vec<Answer> {
    let found = found.into_iter();
    found.flat_map(|(member, score)| [Answer::Text(member), Answer::Double(score)]).collect()
}

fn pop(state: &mut State<'_>, call: &[Bytes], is_back: bool) -> Result<Answer> {
    let count = match call {
        [_, _] => None,
        [_, _, count] => Some(positive(count)? as usize),
        _ => return refuse(SYNTAX),
    };
    let found = with_scores(take_ends(state, &call[1], count.unwrap_or(1), is_back)?);
    Ok(if count.is_some() { Answer::Pairs(found) } else { Answer::List(found) })
}

/// All members in the order of their scores.
pub(crate) fn in_order(state: &State<'_>, set: &Structure) -> Result<Vec<Scored>> {
    let from = state.within(Space::Order, set);
    let to = after_prefix(&from);
    state.records.scan(&from, &to).map(|pair| scored(state, &pair?.0)).collect()
}

/// Takes the members with the least or the greatest scores.
pub(crate) fn take_ends(
    state: &mut State<'_>,
    key: &[u8],
    wanted: usize,
    is_back: bool,
) -> Result<Vec<Scored>> {
    let Some(set) = sorted_set(state, key)? else { return Ok(Vec::new()) };
    let from = state.within(Space::Order, &set);
    let to = after_prefix(&from);
    let take = |pair: std::result::Result<(Bytes, Bytes), _>| scored(state, &pair?.0);
    let found: Result<Vec<Scored>> = match is_back {
        true => state.records.scan_back(&from, &to).take(wanted).map(take).collect(),
        false => state.records.scan(&from, &to).take(wanted).map(take).collect(),
    };
    let mut found = found?;
    if is_back {
        found.reverse();
    }
    remove_scored(state, key, &found)?;
    if is_back {
        found.reverse();
    }
    Ok(found)
}

fn pop_least(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    pop(state, call, false)
}

fn pop_greatest(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    pop(state, call, true)
}

fn scan(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let set = sorted_set(state, arguments.next()?)?;
    scan::elements(state, set, arguments, |score| scan::score_text(&score))
}

fn add_event(call: &[Bytes], _: End) -> &'static str {
    if call.iter().skip(2).take(5).any(|word| is_word(word, "INCR")) { "zincr" } else { "zadd" }
}

/// Members can be named like options. They come behind a number.
pub(crate) fn condition_before_scores(call: &[Bytes]) -> Option<&Bytes> {
    let options = call.iter().skip(2).take_while(|word| numbers::float(word).is_none()).count();
    find_word(call.get(..2 + options)?, 2, CONDITIONS)
}
