//! Unions, intersections and differences of sorted sets. Sets take part as if all scores were 1.

use crate::answer::Answer;
use crate::arguments::{Arguments, integer};
use crate::command::Access::{Read, Write};
use crate::command::Merging::{Reads, Refused};
use crate::command::{Command, command};
use crate::data_types::hashes::elements;
use crate::data_types::sorted_sets::edit::Edit;
use crate::data_types::sorted_sets::scores::order_of;
use crate::data_types::sorted_sets::{Scored, with_scores};
use crate::failure::{Result, SYNTAX, WRONG_TYPE, refuse};
use crate::key_places::Keys;
use crate::limits::LOOKUP_RECORDS;
use crate::numbers;
use crate::state::State;
use crate::value::{Kind, Structure, Value};
use bytes::Bytes;
use std::collections::BTreeMap;

pub(crate) const COMMANDS: &[Command] = &[
    command("zdiff", -3, Read, Reads, difference).keys(Keys::Counted(1)).docs(
        "sorted_set",
        "6.2.0",
        "Tells what is only in the first set",
    ),
    command("zdiffstore", -4, Write, Refused, store_difference)
        .keys(Keys::TargetAndCounted)
        .event("zdiffstore")
        .docs("sorted_set", "6.2.0", "Stores what is only in the first set"),
    command("zinter", -3, Read, Reads, intersection).keys(Keys::Counted(1)).docs(
        "sorted_set",
        "6.2.0",
        "Tells what is in all sets",
    ),
    command("zintercard", -3, Read, Reads, count_intersection).keys(Keys::Counted(1)).docs(
        "sorted_set",
        "7.0.0",
        "Counts what is in all sets",
    ),
    command("zinterstore", -4, Write, Refused, store_intersection)
        .keys(Keys::TargetAndCounted)
        .event("zinterstore")
        .docs("sorted_set", "2.0.0", "Stores what is in all sets"),
    command("zunion", -3, Read, Reads, union).keys(Keys::Counted(1)).docs(
        "sorted_set",
        "6.2.0",
        "Tells what is in any of the sets",
    ),
    command("zunionstore", -4, Write, Refused, store_union)
        .keys(Keys::TargetAndCounted)
        .event("zunionstore")
        .docs("sorted_set", "2.0.0", "Stores what is in any of the sets"),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    Union,
    Intersection,
    Difference,
}

/// What becomes of the scores of a member that is in several sets.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Aggregate {
    Sum,
    Least,
    Greatest,
}

impl Aggregate {
    fn of(self, one: f64, other: f64) -> f64 {
        match self {
            // Opposite infinities cancel out.
            Aggregate::Sum => Some(one + other).filter(|sum| !sum.is_nan()).unwrap_or(0.0),
            Aggregate::Least => one.min(other),
            Aggregate::Greatest => one.max(other),
        }
    }
}

struct Combination<'a> {
    operation: Operation,
    keys: &'a [Bytes],
    weights: Vec<f64>,
    aggregate: Aggregate,
    has_scores: bool,
}

/// A set or sorted set with its weight.
type Operand = (Structure, f64);

impl<'a> Combination<'a> {
    /// Reads the number of keys, the keys, and options behind them.
    fn read(
        arguments: &mut Arguments<'a>,
        operation: Operation,
        name: &str,
        is_stored: bool,
    ) -> Result<Combination<'a>> {
        let (count, keys) = counted_keys(arguments, name)?;
        let (weights, aggregate, has_scores) = (vec![1.0; count], Aggregate::Sum, false);
        let mut read = Combination { operation, keys, weights, aggregate, has_scores };
        let is_weighed = operation != Operation::Difference;
        while !arguments.is_empty() {
            if is_weighed && arguments.takes("WEIGHTS") {
                for (weight, text) in read.weights.iter_mut().zip(arguments.several(count)?) {
                    *weight = match numbers::float(text) {
                        Some(weight) => weight,
                        None => return refuse("ERR weight value is not a float"),
                    };
                }
            } else if is_weighed && arguments.takes("AGGREGATE") {
                read.aggregate = match arguments.option().as_deref() {
                    Some("SUM") => Aggregate::Sum,
                    Some("MIN") => Aggregate::Least,
                    Some("MAX") => Aggregate::Greatest,
                    _ => return refuse(SYNTAX),
                };
            } else if !is_stored && arguments.takes("WITHSCORES") {
                read.has_scores = true;
            } else {
                return refuse(SYNTAX);
            }
        }
        Ok(read)
    }

    fn operands(&self, state: &State<'_>) -> Result<Vec<Option<Operand>>> {
        let found = self.keys.iter().zip(&self.weights).map(|(key, weight)| {
            match state.find(key)?.map(|record| record.value) {
                None => Ok(None),
                Some(Value::Structure(found @ Structure { kind, .. }))
                    if [Kind::Set, Kind::SortedSet].contains(&kind) =>
                {
                    Ok(Some((found, *weight)))
                }
                Some(_) => refuse(WRONG_TYPE),
            }
        });
        found.collect()
    }

    /// The members in the order of their scores.
    fn combine(&self, state: &State<'_>) -> Result<Vec<Scored>> {
        let operands = self.operands(state)?;
        let found = match self.operation {
            Operation::Union => self.unite(state, operands.into_iter().flatten().collect())?,
            Operation::Intersection => match operands.into_iter().collect::<Option<Vec<_>>>() {
                Some(operands) => self.intersect(state, operands)?,
                None => BTreeMap::new(),
            },
            Operation::Difference => {
                let mut operands = operands.into_iter();
                let Some(first) = operands.next().flatten() else { return Ok(Vec::new()) };
                let mut left = members(state, first)?;
                for other in operands.flatten() {
                    retain(state, &mut left, other, |old, found| found.is_none().then_some(old))?;
                }
                left
            }
        };
        let mut found: Vec<Scored> = found.into_iter().collect();
        // Members with equal scores are in the order of their names already.
        found.sort_by_key(|(_, score)| order_of(*score));
        Ok(found)
    }

    fn unite(&self, state: &State<'_>, mut operands: Vec<Operand>) -> Result<BTreeMap<Bytes, f64>> {
        operands.sort_by_key(|(set, _)| set.length);
        let mut all: Vec<Scored> = Vec::new();
        for operand in operands {
            all.extend(members(state, operand)?);
        }
        // It merges the sorted parts, and keeps the order in which scores are added up.
        all.sort_by(|one, other| one.0.cmp(&other.0));
        all.dedup_by(|next, first| {
            let is_same = next.0 == first.0;
            if is_same {
                first.1 = self.aggregate.of(first.1, next.1);
            }
            is_same
        });
        Ok(all.into_iter().collect())
    }

    fn intersect(
        &self,
        state: &State<'_>,
        mut operands: Vec<Operand>,
    ) -> Result<BTreeMap<Bytes, f64>> {
        operands.sort_by_key(|(set, _)| set.length);
        let mut operands = operands.into_iter();
        let Some(first) = operands.next() else { return Ok(BTreeMap::new()) };
        let mut left = members(state, first)?;
        for other in operands {
            retain(state, &mut left, other, |old, found| {
                found.map(|found| self.aggregate.of(old, found))
            })?;
        }
        Ok(left)
    }
}

/// The number of keys, and the keys behind it.
fn counted_keys<'a>(arguments: &mut Arguments<'a>, name: &str) -> Result<(usize, &'a [Bytes])> {
    let Ok(count @ 1..) = usize::try_from(arguments.integer()?) else {
        return refuse(format!("ERR at least 1 input key is needed for '{name}' command"));
    };
    Ok((count, arguments.several(count)?))
}

/// The weighed score in the record of a member. Members of sets have none.
fn weigh(score: &Bytes, weight: f64) -> f64 {
    let score = score.first_chunk().map_or(1.0, |score| f64::from_be_bytes(*score));
    Some(score * weight).filter(|score| !score.is_nan()).unwrap_or(0.0)
}

fn members(state: &State<'_>, (set, weight): Operand) -> Result<BTreeMap<Bytes, f64>> {
    let all = elements(state, Some(&set))?.into_iter();
    Ok(all.map(|(member, score)| (member, weigh(&score, weight))).collect())
}

/// Gives members the scores that `keep` makes of their own one and that in another set, or removes
/// them.
fn retain(
    state: &State<'_>,
    members: &mut BTreeMap<Bytes, f64>,
    (other, weight): Operand,
    keep: impl Fn(f64, Option<f64>) -> Option<f64>,
) -> Result<()> {
    let looks_up = (members.len() as u64).saturating_mul(LOOKUP_RECORDS) < other.length;
    let all = if looks_up { None } else { Some(self::members(state, (other, weight))?) };
    let mut left = BTreeMap::new();
    for (member, score) in std::mem::take(members) {
        let found = match &all {
            Some(all) => all.get(&member).copied(),
            None => {
                let record = match state.records.get(&state.element(&other, &member))? {
                    Some(score) if super::is_hidden(state, &other, &member, &score)? => None,
                    record => record,
                };
                record.map(|found| weigh(&found, weight))
            }
        };
        if let Some(kept) = keep(score, found) {
            left.insert(member, kept);
        }
    }
    *members = left;
    Ok(())
}

fn answer(state: &State<'_>, call: &[Bytes], operation: Operation, name: &str) -> Result<Answer> {
    let wanted = Combination::read(&mut Arguments::of(call), operation, name, false)?;
    let found = wanted.combine(state)?;
    if wanted.has_scores {
        return Ok(Answer::Pairs(with_scores(found)));
    }
    Ok(Answer::texts(found.into_iter().map(|(member, _)| member)))
}

fn union(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    answer(state, call, Operation::Union, "zunion")
}

fn intersection(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    answer(state, call, Operation::Intersection, "zinter")
}

fn difference(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    answer(state, call, Operation::Difference, "zdiff")
}

fn store(state: &mut State<'_>, call: &[Bytes], of: Operation, name: &str) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let target = arguments.name()?;
    let found = Combination::read(&mut arguments, of, name, true)?.combine(state)?;
    put_all(state, target, &found)
}

/// Gives a key these members alone.
pub(crate) fn put_all(state: &mut State<'_>, key: &Bytes, found: &[Scored]) -> Result<Answer> {
    state.remove(key)?;
    if found.is_empty() {
        return Ok(Answer::Integer(0));
    }
    let mut edit = Edit::of(state.structure_or_new(key, Kind::SortedSet)?);
    edit.fill(state, found)?;
    edit.finish(state, key)?;
    Ok(Answer::count(found.len()))
}

fn store_union(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    store(state, call, Operation::Union, "zunionstore")
}

fn store_intersection(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    store(state, call, Operation::Intersection, "zinterstore")
}

fn store_difference(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    store(state, call, Operation::Difference, "zdiffstore")
}

fn count_intersection(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let (count, keys) = counted_keys(&mut arguments, "zintercard")?;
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
    let (weights, aggregate) = (vec![1.0; count], Aggregate::Sum);
    let operation = Operation::Intersection;
    let wanted = Combination { operation, keys, weights, aggregate, has_scores: false };
    let found = wanted.combine(state)?.len();
    Ok(Answer::count(if limit == 0 { found } else { found.min(limit) }))
}
