//! Commands on sorted sets. A member has two records: its score, and its place in the order.

pub(crate) mod algebra;
mod edit;
pub(crate) mod ranges;
mod ranks;
pub(crate) mod scores;

use crate::answer::Answer;
use crate::arguments::{Arguments, CONDITIONS, find_word, float, is_word, positive};
use crate::command::Access::{Free, Read, Write};
use crate::command::Merging::{Reads, Refused, Writes};
use crate::command::{Command, command};
use crate::data_types::sorted_sets::edit::Edit;
use crate::data_types::sorted_sets::ranks::{before, name_at, whole_order};
use crate::data_types::sorted_sets::scores::{order_of, score_of};
use crate::failure::{Result, SYNTAX, refuse};
use crate::limits::{CUT_AT_ONCE, DELETED_BYTES_MAX, RECORD_BYTES};
use crate::notifications::events::End;
use crate::numbers;
use crate::records::tombstones;
use crate::scan;
use crate::state::State;
use crate::value::{Kind, Structure};
use bytes::{BufMut, Bytes, BytesMut};
use std::ops::Range;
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
    let Some(score) = stored_score(state, set, member)? else { return Ok(None) };
    Ok((!is_hidden(state, set, member, &score.to_be_bytes())?).then_some(score))
}

/// Whether the record of a score belongs to a member that a tombstone has removed from the order.
pub(crate) fn is_hidden(
    state: &State<'_>,
    set: &Structure,
    member: &[u8],
    score: &[u8],
) -> Result<bool> {
    match score.first_chunk().filter(|_| set.flags.has_tombstones) {
        Some(score) => {
            let name = order_name(state, set, member, f64::from_be_bytes(*score));
            tombstones::covers(state, set, &name)
        }
        None => Ok(false),
    }
}

/// Deletes the score that goes with a hidden name of the order, unless the member has a new one.
pub(crate) fn delete_score_of(state: &mut State<'_>, set: &Structure, name: &Bytes) -> Result<()> {
    let (member, score) = scored(state, name)?;
    if stored_score(state, set, &member)? == Some(score) {
        state.records.delete(state.element(set, &member));
    }
    Ok(())
}

/// The member with a rank that the set has.
pub(crate) fn member_at(state: &State<'_>, set: &Structure, rank: u64) -> Result<Bytes> {
    let name = name_at(state, set, rank)?.ok_or_else(|| state.broken("the length of a set"))?;
    Ok(scored(state, &name)?.0)
}

fn stored_score(state: &State<'_>, set: &Structure, member: &[u8]) -> Result<Option<f64>> {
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

/// Removes members, and the key with the last one. Returns how many were there.
fn remove_members(state: &mut State<'_>, key: &[u8], members: &[Bytes]) -> Result<usize> {
    let Some(set) = sorted_set(state, key)? else { return Ok(0) };
    let mut edit = Edit::of(set);
    for member in members {
        if let Some(score) = score_in(state, &set, member)? {
            edit.remove(state, member, score);
        }
    }
    let removed = set.length - edit.set.length;
    if removed > 0 {
        edit.finish(state, key)?;
    }
    Ok(removed as usize)
}

/// Removes members whose scores are known, in ascending order, and the key with the last one.
fn remove_scored(state: &mut State<'_>, key: &[u8], found: &[Scored]) -> Result<()> {
    let Some(set) = sorted_set(state, key)?.filter(|_| !found.is_empty()) else { return Ok(()) };
    let mut edit = Edit::of(set);
    edit.remove_run(state, found)?;
    edit.finish(state, key)
}

/// Removes the members with these names of the order, and returns how many they were. An available
/// database has no tombstones, and removes a large range in steps.
fn remove_range(
    state: &mut State<'_>,
    key: &[u8],
    set: Structure,
    names: Range<Bytes>,
) -> Result<usize> {
    let (mut found, mut bytes, mut is_large, mut rest) = (Vec::new(), 0, false, None);
    for pair in tombstones::scan(state, &set, &names.start, &names.end) {
        let name = pair?.0;
        if state.is_available && (found.len() as u64 >= CUT_AT_ONCE || bytes > DELETED_BYTES_MAX) {
            rest = Some(name..names.end.clone());
            break;
        }
        found.push(scored(state, &name)?);
        bytes += 2 * name.len();
        is_large = tombstones::is_needed(state, found.len(), bytes);
        if is_large {
            break;
        }
    }
    state.unremoved = rest;
    if !is_large {
        return remove_scored(state, key, &found).map(|()| found.len());
    }
    let mut edit = Edit::of(set);
    let count = edit.cut(state, key, names)?;
    edit.finish(state, key).map(|()| count as usize)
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
        None => refuse("ERR increments in active-active databases are less than 10^20"),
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
    let scores =
        pairs.as_chunks::<2>().0.iter().map(|pair| float(&pair[0])).collect::<Result<Vec<_>>>()?;
    let set = state.structure_or_new(key, Kind::SortedSet)?;
    let (mut edit, mut changed, mut last) = (Edit::of(set), 0, None);
    for (pair, score) in pairs.as_chunks::<2>().0.iter().zip(scores) {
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
            edit.replace(state, &pair[1], old, new)?;
        }
        changed += usize::from(is_changed);
    }
    let added = (edit.set.length - set.length) as usize;
    if changed > 0 {
        edit.finish(state, key)?;
    }
    if options.increments {
        return Ok(last.map_or(Answer::Null, Answer::Double));
    }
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
    let before = before(state, &set, &order_name(state, &set, member, score))? as usize;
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
    let (from, to) = whole_order(state, set);
    tombstones::scan(state, set, &from, &to).map(|pair| scored(state, &pair?.0)).collect()
}

/// Takes the members with the least or the greatest scores.
pub(crate) fn take_ends(
    state: &mut State<'_>,
    key: &[u8],
    wanted: usize,
    is_back: bool,
) -> Result<Vec<Scored>> {
    let Some(set) = sorted_set(state, key)? else { return Ok(Vec::new()) };
    let (from, to) = whole_order(state, &set);
    let take = |pair: std::result::Result<(Bytes, Bytes), _>| scored(state, &pair?.0);
    let found: Result<Vec<Scored>> = match is_back {
        true => tombstones::scan_back(state, &set, &from, &to).take(wanted).map(take).collect(),
        false => tombstones::scan(state, &set, &from, &to).take(wanted).map(take).collect(),
    };
    let mut found = found?;
    if is_back {
        found.reverse();
    }
    let bytes = found.iter().map(|(member, _)| RECORD_BYTES + 2 * member.len()).sum();
    match &found[..] {
        [first, .., last] if tombstones::is_needed(state, found.len(), bytes) => {
            let name = |(member, score): &Scored| order_name(state, &set, member, *score);
            let (names, mut edit) = (name(first)..tombstones::behind(&name(last)), Edit::of(set));
            edit.cut(state, key, names)?;
            edit.finish(state, key)?;
        }
        _ => remove_scored(state, key, &found)?,
    }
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
