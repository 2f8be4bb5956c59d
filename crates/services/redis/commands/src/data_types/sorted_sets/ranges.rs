//! Ranges of sorted sets: by rank, by score, or by name among members with equal scores.

use crate::answer::Answer;
use crate::arguments::{Arguments, integer, slice};
use crate::command::Access::{Free, Read, Write};
use crate::command::Merging::{Reads, Refused, Writes};
use crate::command::{Command, command};
use crate::data_types::sorted_sets::algebra::put_all;
use crate::data_types::sorted_sets::edit::has_counts;
use crate::data_types::sorted_sets::ranks::{before, count_between, name_at, whole_order};
use crate::data_types::sorted_sets::scores::{NameBound, name_bound, order_of, score_bound};
use crate::data_types::sorted_sets::{
    Scored, place, remove_range, remove_scored, scored, sorted_set, with_scores,
};
use crate::failure::{Result, SYNTAX, refuse};
use crate::key_places::Keys;
use crate::limits::SPAN_MEMBERS_MAX;
use crate::records::tombstones;
use crate::state::State;
use crate::value::Structure;
use bytes::{BufMut, Bytes, BytesMut};
use std::ops::Bound;
use structures::frame;

pub(crate) const COMMANDS: &[Command] = &[
    command("zcount", 4, Read, Reads, count).docs(
        "sorted_set",
        "2.0.0",
        "Counts the members within scores",
    ),
    command("zlexcount", 4, Read, Reads, count_by_name).docs(
        "sorted_set",
        "2.8.9",
        "Counts the members within names",
    ),
    command("zrange", -4, Read, Reads, range).docs(
        "sorted_set",
        "1.2.0",
        "Tells a range of members",
    ),
    command("zrangebylex", -4, Read, Reads, range_by_name).docs(
        "sorted_set",
        "2.8.9",
        "Tells the members within names",
    ),
    command("zrangebyscore", -4, Read, Reads, range_by_score).docs(
        "sorted_set",
        "1.0.5",
        "Tells the members within scores",
    ),
    command("zrangestore", -5, Write, Refused, store_range)
        .keys(Keys::FIRST_TWO)
        .event("zrangestore")
        .docs("sorted_set", "6.2.0", "Stores a range of members"),
    command("zremrangebylex", 4, Free, Writes, remove_by_name)
        .event("zremrangebylex")
        .takes_elements()
        .docs("sorted_set", "2.8.9", "Removes the members within names"),
    command("zremrangebyrank", 4, Free, Writes, remove_by_rank)
        .event("zremrangebyrank")
        .takes_elements()
        .docs("sorted_set", "2.0.0", "Removes the members within places"),
    command("zremrangebyscore", 4, Free, Writes, remove_by_score)
        .event("zremrangebyscore")
        .takes_elements()
        .docs("sorted_set", "1.2.0", "Removes the members within scores"),
    command("zrevrange", -4, Read, Reads, range_back).docs(
        "sorted_set",
        "1.2.0",
        "Tells a range of members, the last first",
    ),
    command("zrevrangebylex", -4, Read, Reads, range_back_by_name).docs(
        "sorted_set",
        "2.8.9",
        "Tells the members within names, the last first",
    ),
    command("zrevrangebyscore", -4, Read, Reads, range_back_by_score).docs(
        "sorted_set",
        "2.2.0",
        "Tells the members within scores, the last first",
    ),
];

enum Range {
    Rank(i64, i64),
    Score(Bound<f64>, Bound<f64>),
    Name(NameBound, NameBound),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum By {
    Rank,
    Score,
    Name,
}

struct Query {
    range: Range,
    is_back: bool,
    skipped: usize,
    count: usize,
    has_scores: bool,
}

impl Query {
    /// A whole range in ascending order.
    fn of(range: Range) -> Query {
        Query { range, is_back: false, skipped: 0, count: usize::MAX, has_scores: false }
    }

    /// The bounds, and the options behind them. Backwards, the greater bound comes first.
    fn read(arguments: &mut Arguments<'_>, by: Option<By>, is_back: bool) -> Result<Query> {
        let bounds = [arguments.next()?, arguments.next()?];
        let (mut of, mut back, mut scores, mut limit) = (by, is_back, false, None);
        while let Some(option) = arguments.option() {
            match &*option {
                "BYSCORE" if of.is_none() => of = Some(By::Score),
                "BYLEX" if of.is_none() => of = Some(By::Name),
                "REV" if by.is_none() => back = true,
                "WITHSCORES" => scores = true,
                "LIMIT" => limit = Some((arguments.integer()?, arguments.integer()?)),
                _ => return refuse(SYNTAX),
            }
        }
        let of = of.unwrap_or(By::Rank);
        if limit.is_some() && of == By::Rank {
            return refuse(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or \
                 BYLEX",
            );
        }
        if scores && of == By::Name {
            return refuse("ERR syntax error, WITHSCORES not supported in combination with BYLEX");
        }
        let [least, greatest] = match back && of != By::Rank {
            true => [bounds[1], bounds[0]],
            false => bounds,
        };
        let range = range_of(of, least, greatest)?;
        // A negative offset finds nothing, and a negative count all.
        let (skipped, count) = limit.unwrap_or((0, -1));
        let count = match usize::try_from(skipped) {
            Ok(_) => usize::try_from(count).unwrap_or(usize::MAX),
            Err(_) => 0,
        };
        let skipped = usize::try_from(skipped).unwrap_or(0);
        Ok(Query { range, is_back: back, skipped, count, has_scores: scores })
    }
}

fn range_of(by: By, least: &Bytes, greatest: &Bytes) -> Result<Range> {
    Ok(match by {
        By::Rank => Range::Rank(integer(least)?, integer(greatest)?),
        By::Score => Range::Score(score_bound(least)?, score_bound(greatest)?),
        By::Name => Range::Name(name_bound(least)?, name_bound(greatest)?),
    })
}

/// The names of the order from where the range begins up to where it has ended.
fn span(state: &State<'_>, set: &Structure, range: &Range) -> Result<(Bytes, Bytes)> {
    let (whole, end) = whole_order(state, set);
    Ok(match range {
        Range::Rank(..) => (whole, end),
        Range::Score(least, greatest) => {
            let from = match least {
                Bound::Included(score) => place(state, set, order_of(*score)).freeze(),
                Bound::Excluded(score) => place(state, set, order_of(*score) + 1).freeze(),
                Bound::Unbounded => whole,
            };
            let to = match greatest {
                Bound::Included(score) => place(state, set, order_of(*score) + 1).freeze(),
                Bound::Excluded(score) => place(state, set, order_of(*score)).freeze(),
                Bound::Unbounded => end,
            };
            (from, to)
        }
        Range::Name(least, greatest) => {
            let Some(first) = tombstones::scan(state, set, &whole, &end).next().transpose()? else {
                return Ok((end.clone(), end));
            };
            // All members are expected to have the score of the first one.
            let (_, score) = scored(state, &first.0)?;
            let at = |member: &Bytes, is_after: bool| {
                let mut name: BytesMut = place(state, set, order_of(score));
                name.put_slice(member);
                name.put_slice(if is_after { &[0] } else { &[] });
                name.freeze()
            };
            let from = match least {
                NameBound::First => whole,
                NameBound::At(Bound::Included(member)) => at(member, false),
                NameBound::At(Bound::Excluded(member)) => at(member, true),
                NameBound::Last | NameBound::At(Bound::Unbounded) => end.clone(),
            };
            let to = match greatest {
                NameBound::Last => end,
                NameBound::At(Bound::Included(member)) => at(member, true),
                NameBound::At(Bound::Excluded(member)) => at(member, false),
                NameBound::First | NameBound::At(Bound::Unbounded) => from.clone(),
            };
            (from, to)
        }
    })
}

/// As [`span`], which it narrows for ranks.
fn span_of_removal(state: &State<'_>, set: &Structure, range: &Range) -> Result<(Bytes, Bytes)> {
    let (from, to) = span(state, set, range)?;
    let Range::Rank(start, end) = *range else { return Ok((from, to)) };
    let Some((start, end)) = slice(start, end, set.length) else { return Ok((to.clone(), to)) };
    Ok((name_at(state, set, start)?.unwrap_or(from), name_at(state, set, end + 1)?.unwrap_or(to)))
}

/// Whether the members of a range follow one another in the order.
fn is_contiguous(state: &State<'_>, set: &Structure, range: &Range) -> Result<bool> {
    match range {
        Range::Rank(..) | Range::Score(..) | Range::Name(NameBound::First, NameBound::Last) => {
            Ok(true)
        }
        Range::Name(..) => has_one_score(state, set),
    }
}

fn has_one_score(state: &State<'_>, set: &Structure) -> Result<bool> {
    let (whole, end) = whole_order(state, set);
    let first = tombstones::scan(state, set, &whole, &end).next().transpose()?;
    let last = tombstones::scan_back(state, set, &whole, &end).next().transpose()?;
    let Some((first, last)) = first.zip(last) else { return Ok(true) };
    Ok(order_of(scored(state, &first.0)?.1) == order_of(scored(state, &last.0)?.1))
}

/// The members with these names in the order of their scores, where these differ.
fn find_by_name(
    state: &State<'_>,
    set: &Structure,
    query: &Query,
    least: &NameBound,
    greatest: &NameBound,
) -> Result<Vec<Scored>> {
    let is_above = |member: &Bytes| match least {
        NameBound::First => true,
        NameBound::At(Bound::Included(bound)) => member >= bound,
        NameBound::At(Bound::Excluded(bound)) => member > bound,
        NameBound::Last | NameBound::At(Bound::Unbounded) => false,
    };
    let is_below = |member: &Bytes| match greatest {
        NameBound::Last => true,
        NameBound::At(Bound::Included(bound)) => member <= bound,
        NameBound::At(Bound::Excluded(bound)) => member < bound,
        NameBound::First | NameBound::At(Bound::Unbounded) => false,
    };
    let (whole, end) = whole_order(state, set);
    let mut found = Vec::new();
    for pair in tombstones::scan(state, set, &whole, &end) {
        let (member, score) = scored(state, &pair?.0)?;
        if is_above(&member) && is_below(&member) {
            found.push((member, score));
        }
    }
    if query.is_back {
        found.reverse();
    }
    Ok(found.into_iter().skip(query.skipped).take(query.count).collect())
}

/// Names of the order without so many members at one end, in a set with counts.
fn without_first(
    state: &State<'_>,
    set: &Structure,
    (from, to): (Bytes, Bytes),
    skipped: u64,
    is_back: bool,
) -> Result<Option<(Bytes, Bytes)>> {
    let rank = match is_back {
        true => before(state, set, &to)?.checked_sub(skipped),
        false => before(state, set, &from)?.checked_add(skipped),
    };
    let name = rank.map(|rank| name_at(state, set, rank)).transpose()?.flatten();
    let narrower = name.map(|name| if is_back { (from, name) } else { (name, to) });
    Ok(narrower.filter(|(from, to)| from < to))
}

fn find(state: &State<'_>, key: &[u8], query: &Query) -> Result<Vec<Scored>> {
    let Some(set) = sorted_set(state, key)? else { return Ok(Vec::new()) };
    let (mut skipped, mut count, mut is_turned) = (query.skipped, query.count, false);
    if let Range::Rank(start, end) = query.range {
        let Some((start, end)) = slice(start, end, set.length) else { return Ok(Vec::new()) };
        // The walk begins at the nearer end.
        let behind = set.length - 1 - end;
        is_turned = behind < start;
        (skipped, count) = (start.min(behind) as usize, (end - start + 1) as usize);
    }
    if let Range::Name(least, greatest) = &query.range
        && !is_contiguous(state, &set, &query.range)?
    {
        return frame::traversal(|| find_by_name(state, &set, query, least, greatest));
    }
    let (mut from, mut to) = span(state, &set, &query.range)?;
    let is_back = query.is_back != is_turned;
    if has_counts(&set) && skipped as u64 > SPAN_MEMBERS_MAX {
        let narrower = without_first(state, &set, (from, to), skipped as u64, is_back)?;
        let Some(narrower) = narrower else { return Ok(Vec::new()) };
        ((from, to), skipped) = (narrower, 0);
    }
    let take = |pair: std::result::Result<(Bytes, Bytes), _>| scored(state, &pair?.0);
    let found: Result<Vec<Scored>> = match is_back {
        true => tombstones::scan_back(state, &set, &from, &to)
            .skip(skipped)
            .take(count)
            .map(take)
            .collect(),
        false => {
            tombstones::scan(state, &set, &from, &to).skip(skipped).take(count).map(take).collect()
        }
    };
    let mut found = found?;
    if is_turned {
        found.reverse();
    }
    Ok(found)
}

fn answer(state: &State<'_>, call: &[Bytes], by: Option<By>, is_back: bool) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let key = arguments.next()?;
    let query = Query::read(&mut arguments, by, is_back)?;
    let found = find(state, key, &query)?;
    if query.has_scores {
        return Ok(Answer::Pairs(with_scores(found)));
    }
    Ok(Answer::texts(found.into_iter().map(|(member, _)| member)))
}

fn range(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    answer(state, call, None, false)
}

fn range_back(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    answer(state, call, Some(By::Rank), true)
}

fn range_by_score(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    answer(state, call, Some(By::Score), false)
}

fn range_back_by_score(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    answer(state, call, Some(By::Score), true)
}

fn range_by_name(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    answer(state, call, Some(By::Name), false)
}

fn range_back_by_name(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    answer(state, call, Some(By::Name), true)
}

/// The members between two bounds, without further options.
fn between(state: &State<'_>, call: &[Bytes], by: By) -> Result<Vec<Scored>> {
    find(state, &call[1], &Query::of(range_of(by, &call[2], &call[3])?))
}

fn count_by(state: &State<'_>, call: &[Bytes], by: By) -> Result<Answer> {
    let range = range_of(by, &call[2], &call[3])?;
    let Some(set) = sorted_set(state, &call[1])? else { return Ok(Answer::Integer(0)) };
    if !is_contiguous(state, &set, &range)? {
        return Ok(Answer::count(between(state, call, by)?.len()));
    }
    let (from, to) = span(state, &set, &range)?;
    Ok(Answer::count(count_between(state, &set, &from, &to)? as usize))
}

fn count(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    count_by(state, call, By::Score)
}

fn count_by_name(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    count_by(state, call, By::Name)
}

fn remove(state: &mut State<'_>, call: &[Bytes], by: By) -> Result<Answer> {
    let range = range_of(by, &call[2], &call[3])?;
    let resumed = state.unremoved.take();
    let Some(set) = sorted_set(state, &call[1])? else { return Ok(Answer::Integer(0)) };
    if let Some(names) = resumed {
        return remove_range(state, &call[1], set, names).map(Answer::count);
    }
    let takes_any_size = state.is_available || tombstones::are_supported(state);
    if takes_any_size && is_contiguous(state, &set, &range)? {
        let (from, to) = span_of_removal(state, &set, &range)?;
        return frame::traversal(|| remove_range(state, &call[1], set, from..to))
            .map(Answer::count);
    }
    let found = find(state, &call[1], &Query::of(range))?;
    remove_scored(state, &call[1], &found)?;
    Ok(Answer::count(found.len()))
}

fn remove_by_rank(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    remove(state, call, By::Rank)
}

fn remove_by_score(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    remove(state, call, By::Score)
}

fn remove_by_name(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    remove(state, call, By::Name)
}

fn store_range(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let (target, source) = (arguments.name()?, arguments.next()?);
    let query = Query::read(&mut arguments, None, false)?;
    if query.has_scores {
        return refuse(SYNTAX);
    }
    let found = find(state, source, &query)?;
    put_all(state, target, &found)
}
