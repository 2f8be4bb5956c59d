//! SORT: elements of a list, set or sorted set in an order that other keys may give.

use crate::answer::Answer;
use crate::arguments::{Arguments, find_word};
use crate::command::Access::{Read, Write};
use crate::command::Merging::Reads;
use crate::command::{Command, command};
use crate::data_types::hashes::elements;
use crate::data_types::lists;
use crate::data_types::sorted_sets::in_order;
use crate::data_types::strings::pieces::text_in;
use crate::failure::{Result, SYNTAX, WRONG_TYPE, refuse};
use crate::key_places::Keys;
use crate::numbers;
use crate::state::State;
use crate::value::{Kind, Structure, Value};
use bytes::Bytes;
use std::cmp::Ordering;
use structures::frame;

pub(crate) const COMMANDS: &[Command] = &[
    command("sort", -2, Write, Reads, sort)
        .keys(Keys::FirstAnd(target))
        .reads_only_if(|call| store_option(call).is_none())
        .ordered_by(store_option)
        .event("sortstore")
        .docs("generic", "1.0.0", "Sorts the elements of a key, and may store them"),
    command("sort_ro", -2, Read, Reads, sort_reading).docs(
        "generic",
        "7.0.0",
        "Sorts the elements of a key",
    ),
];

struct Options<'a> {
    by: Option<&'a Bytes>,
    gets: Vec<&'a Bytes>,
    is_back: bool,
    is_text: bool,
    skipped: i64,
    count: i64,
    target: Option<&'a Bytes>,
}

impl<'a> Options<'a> {
    fn read(mut arguments: Arguments<'a>, may_store: bool) -> Result<Options<'a>> {
        let (by, gets, target) = (None, Vec::new(), None);
        let (is_back, is_text, skipped, count) = (false, false, 0, -1);
        let mut options = Options { by, gets, is_back, is_text, skipped, count, target };
        while !arguments.is_empty() {
            if arguments.takes("ASC") {
                options.is_back = false;
            } else if arguments.takes("DESC") {
                options.is_back = true;
            } else if arguments.takes("ALPHA") {
                options.is_text = true;
            } else if arguments.takes("BY") {
                options.by = Some(arguments.next()?);
            } else if arguments.takes("GET") {
                options.gets.push(arguments.next()?);
            } else if arguments.takes("LIMIT") {
                (options.skipped, options.count) = (arguments.integer()?, arguments.integer()?);
            } else if may_store && arguments.takes("STORE") {
                options.target = Some(arguments.name()?);
            } else {
                return refuse(SYNTAX);
            }
        }
        Ok(options)
    }

    /// A pattern without a place for the element gives all of them the same weight.
    fn keeps_order(&self) -> bool {
        self.by.is_some_and(|by| !by.contains(&b'*'))
    }
}

/// What a pattern names for an element: a string, or the field of a hash behind `->`.
fn look_up(state: &State<'_>, pattern: &Bytes, element: &Bytes) -> Result<Option<Bytes>> {
    let Some(place) = pattern.iter().position(|byte| *byte == b'*') else {
        // It reads nothing, and any number of such patterns can come for each element.
        frame::charge_record(pattern.len())?;
        return Ok((**pattern == *b"#").then(|| element.clone()));
    };
    let rest = &pattern[place + 1..];
    let arrow = rest.windows(2).position(|pair| pair == b"->");
    let (rest, field) = match arrow.filter(|arrow| arrow + 2 < rest.len()) {
        Some(arrow) => (&rest[..arrow], Some(&rest[arrow + 2..])),
        None => (rest, None),
    };
    let key = [&pattern[..place], element, rest].concat();
    match (state.find(&key)?.map(|record| record.value), field) {
        (Some(value), None) => text_in(state, value),
        (Some(Value::Structure(hash)), Some(field)) if hash.kind == Kind::Hash => {
            state.records.get(&state.element(&hash, field))
        }
        _ => Ok(None),
    }
}

fn elements_of(state: &State<'_>, found: Option<Value>) -> Result<Vec<Bytes>> {
    match found {
        None => Ok(Vec::new()),
        Some(Value::Structure(list @ Structure { kind: Kind::List, .. })) => {
            lists::all(state, &list)
        }
        Some(Value::Structure(set @ Structure { kind: Kind::Set, .. })) => {
            Ok(elements(state, Some(&set))?.into_iter().map(|(member, _)| member).collect())
        }
        Some(Value::Structure(set @ Structure { kind: Kind::SortedSet, .. })) => {
            Ok(in_order(state, &set)?.into_iter().map(|(member, _)| member).collect())
        }
        Some(_) => refuse(WRONG_TYPE),
    }
}

fn by_weight(state: &State<'_>, all: Vec<Bytes>, options: &Options<'_>) -> Result<Vec<Bytes>> {
    let weight = |element: &Bytes| match options.by {
        Some(by) => look_up(state, by, element),
        None => Ok(Some(element.clone())),
    };
    let mut weighed = Vec::with_capacity(all.len());
    for element in all {
        let (text, mut number) = (weight(&element)?, 0.0);
        if !options.is_text
            && let Some(text) = &text
        {
            number = match numbers::float(text) {
                Some(number) => number,
                None => return refuse("ERR One or more scores can't be converted into double"),
            };
        }
        weighed.push((text.filter(|_| options.is_text), number, element));
    }
    weighed.sort_by(|one, other| {
        let numbers = one.1.partial_cmp(&other.1).unwrap_or(Ordering::Equal);
        let order = one.0.cmp(&other.0).then(numbers);
        // Equal weights leave the order to the elements, unless texts were compared already.
        let order = order.then_with(|| one.2.cmp(&other.2));
        if options.is_back { order.reverse() } else { order }
    });
    Ok(weighed.into_iter().map(|(_, _, element)| element).collect())
}

fn sorted(state: &mut State<'_>, call: &[Bytes], may_store: bool) -> Result<Answer> {
    let options = Options::read(Arguments::all(&call[2..]), may_store)?;
    let found = state.find(&call[1])?.map(|record| record.value);
    let is_set = matches!(&found, Some(Value::Structure(set)) if set.kind == Kind::Set);
    let mut all = elements_of(state, found)?;
    if !options.keeps_order() {
        all = by_weight(state, all, &options)?;
    } else if is_set {
        // The order of a set means nothing, but should be the same each time.
        all.sort();
    } else if options.is_back {
        all.reverse();
    }
    let skipped = usize::try_from(options.skipped).unwrap_or(0);
    let count = usize::try_from(options.count).unwrap_or(usize::MAX);
    let all = all.into_iter().skip(skipped).take(count);
    let mut result = Vec::new();
    for element in all {
        if options.gets.is_empty() {
            result.push(Some(element));
            continue;
        }
        for pattern in &options.gets {
            result.push(look_up(state, pattern, &element)?);
        }
    }
    let Some(target) = options.target else {
        return Ok(Answer::List(result.into_iter().map(Answer::optional).collect()));
    };
    let count = result.len();
    state.remove(target)?;
    if count > 0 {
        let values: Vec<Bytes> = result.into_iter().map(Option::unwrap_or_default).collect();
        lists::push(state, target, &values, lists::Side::Right)?;
    }
    Ok(Answer::count(count))
}

pub(crate) fn sort(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    sorted(state, call, true)
}

fn sort_reading(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    sorted(state, call, false)
}

/// The option by which SORT and GEORADIUS write.
pub(crate) fn store_option(call: &[Bytes]) -> Option<&Bytes> {
    find_word(call, 2, &["STORE", "STOREDIST"])
}

/// Where SORT stores its result. The last one counts if there are several.
fn target(call: &[Bytes]) -> Option<&Bytes> {
    let (mut at, mut target) = (2, None);
    while let Some(option) = call.get(at) {
        at += match option.to_ascii_lowercase().as_slice() {
            b"limit" => 3,
            b"by" | b"get" => 2,
            b"store" => {
                target = call.get(at + 1).or(target);
                2
            }
            _ => 1,
        };
    }
    target
}
