//! Deadlines of single fields of hashes: HEXPIRE and its kin.
//!
//! The hash counts such fields. Its order holds their deadlines and the name of its key, and the
//! order of all deadlines leads back to the field. A field is there until a logged decision has
//! deleted it.

use crate::answer::Answer;
use crate::arguments::{Arguments, integer};
use crate::command::Access::{Ask, Free, Read, Write};
use crate::command::Merging::{Reads, Refused};
use crate::command::{Command, command};
use crate::data_types::hashes::{hash, put, value};
use crate::failure::{Result, refuse};
use crate::keys::expiry::{Conditions, Moment, deadline};
use crate::limits::HASH_DEADLINES_FEATURE_LEVEL;
use crate::state::State;
use crate::value::{Kind, Structure};
use bytes::{BufMut, Bytes};
use store::after_prefix;
use store::codec::get_u64;
use structures::Space;

pub(crate) const COMMANDS: &[Command] = &[
    command("hexpire", -6, Write, Refused, expire_seconds).docs(
        "hash",
        "7.4.0",
        "Lets fields expire after seconds",
    ),
    command("hexpireat", -6, Write, Refused, expire_at).docs(
        "hash",
        "7.4.0",
        "Lets fields expire at a date",
    ),
    command("hexpiretime", -5, Read, Reads, date).docs(
        "hash",
        "7.4.0",
        "Tells the dates at which fields expire",
    ),
    command("hgetdel", -5, Free, Refused, get_delete).event("hdel").takes_elements().docs(
        "hash",
        "8.0.0",
        "Tells the values of fields and deletes them",
    ),
    command("hgetex", -5, Write, Refused, get_expire).docs(
        "hash",
        "8.0.0",
        "Tells the values of fields and changes when they expire",
    ),
    command("hpersist", -5, Free, Refused, persist).docs("hash", "7.4.0", "Lets fields stay"),
    command("hpexpire", -6, Write, Refused, expire_ms).docs(
        "hash",
        "7.4.0",
        "Lets fields expire after milliseconds",
    ),
    command("hpexpireat", -6, Write, Refused, expire_at_ms).docs(
        "hash",
        "7.4.0",
        "Lets fields expire at a date in milliseconds",
    ),
    command("hpexpiretime", -5, Read, Reads, date_ms).docs(
        "hash",
        "7.4.0",
        "Tells the dates at which fields expire, in milliseconds",
    ),
    command("hpttl", -5, Ask, Reads, left_ms).docs(
        "hash",
        "7.4.0",
        "Tells how many milliseconds fields still live",
    ),
    command("hsetex", -6, Write, Refused, set_expire).docs(
        "hash",
        "8.0.0",
        "Sets fields and when they expire",
    ),
    command("httl", -5, Ask, Reads, left).docs(
        "hash",
        "7.4.0",
        "Tells how many seconds fields still live",
    ),
];

/// Tags in the order of a hash.
const OWNER: u8 = 0;
const DEADLINE: u8 = 1;
/// Ends the record of a field's deadline, which tells it from those of keys.
const OF_FIELD: u8 = 1;

/// Whether this is in the record of a field's deadline.
pub(crate) fn is_of_field(record: &[u8]) -> bool {
    record.len() == size_of::<u64>() + 1
}

fn owner_name(state: &State<'_>, hash: &Structure) -> Bytes {
    let mut name = state.within(Space::Order, hash);
    name.put_u8(OWNER);
    name.freeze()
}

/// The name of a field's own record.
fn own_name(state: &State<'_>, hash: &Structure, field: &[u8]) -> Bytes {
    let mut name = state.within(Space::Order, hash);
    name.put_u8(DEADLINE);
    name.put_slice(field);
    name.freeze()
}

/// The name in the order of all deadlines.
fn due_name(state: &State<'_>, hash: &Structure, field: &[u8], deadline_ms: u64) -> Bytes {
    let rest = [&hash.number.to_be_bytes()[..], field].concat();
    state.deadline_name(deadline_ms, &rest)
}

/// The deadline of a field with its date.
fn find(state: &State<'_>, hash: &Structure, field: &[u8]) -> Result<Option<(u64, u64)>> {
    if hash.kind != Kind::Hash || hash.first == 0 {
        return Ok(None);
    }
    let Some(mut record) = state.records.get(&own_name(state, hash, field))? else {
        return Ok(None);
    };
    match (get_u64(&mut record), get_u64(&mut record)) {
        (Ok(deadline), Ok(date)) => Ok(Some((deadline, date))),
        _ => Err(state.broken("the deadline of a field")),
    }
}

pub(crate) fn has_any(hash: &Structure) -> bool {
    hash.first > 0
}

/// The date at which a field expires.
pub(crate) fn date_of(state: &State<'_>, hash: &Structure, field: &[u8]) -> Result<Option<u64>> {
    Ok(find(state, hash, field)?.map(|(_, date)| date))
}

/// Ends the deadline of a field, if it has one.
pub(crate) fn clear(state: &mut State<'_>, hash: &mut Structure, field: &[u8]) -> Result<bool> {
    let Some((deadline_ms, _)) = find(state, hash, field)? else { return Ok(false) };
    let names = (own_name(state, hash, field), due_name(state, hash, field, deadline_ms));
    state.records.delete(names.0);
    state.records.delete(names.1);
    hash.first -= 1;
    Ok(true)
}

fn set(
    state: &mut State<'_>,
    hash: &mut Structure,
    (key, field): (&[u8], &[u8]),
    deadline_ms: u64,
) -> Result<()> {
    if state.records.reader.feature_level() < HASH_DEADLINES_FEATURE_LEVEL {
        return refuse("ERR fields can have deadlines once all members have been upgraded");
    }
    clear(state, hash, field)?;
    if hash.first == 0 {
        let owner = owner_name(state, hash);
        state.records.put(owner, Bytes::copy_from_slice(key));
    }
    hash.first += 1;
    let date = state.wall_ms + deadline_ms.saturating_sub(state.time_ms);
    put_record(state, hash, field, (deadline_ms, date));
    Ok(())
}

fn put_record(
    state: &mut State<'_>,
    hash: &Structure,
    field: &[u8],
    (deadline_ms, date): (u64, u64),
) {
    let own = own_name(state, hash, field);
    state.records.put(own, [deadline_ms, date].map(u64::to_be_bytes).concat().into());
    let due = due_name(state, hash, field, deadline_ms);
    state.records.put(due, [&date.to_be_bytes()[..], &[OF_FIELD]].concat().into());
}

/// The structure has another key from now on.
pub(crate) fn give_to(state: &mut State<'_>, structure: &Structure, key: &[u8]) {
    if structure.kind == Kind::Hash && structure.first > 0 {
        let owner = owner_name(state, structure);
        state.records.put(owner, Bytes::copy_from_slice(key));
    }
}

/// The fields of a copied hash get their own deadlines.
pub(crate) fn copy_to(state: &mut State<'_>, copied: &Structure, key: &[u8]) -> Result<()> {
    if copied.kind != Kind::Hash || copied.first == 0 {
        return Ok(());
    }
    give_to(state, copied, key);
    let prefix = own_name(state, copied, b"");
    let end = after_prefix(&prefix);
    let found = state.records.scan(&prefix, &end);
    let fields = found.map(|pair| Ok(pair?.0.slice(prefix.len()..))).collect::<Result<Vec<_>>>()?;
    for field in fields {
        if let Some(known) = find(state, copied, &field)? {
            put_record(state, copied, &field, known);
        }
    }
    Ok(())
}

/// Deletes a field whose deadline has passed. `rest` is what follows the database in its name.
pub(crate) fn expire(state: &mut State<'_>, rest: &Bytes) -> Result<()> {
    let mut field = rest.clone();
    let Ok(number) = get_u64(&mut field) else { return Err(state.broken("a deadline")) };
    let structure = Structure::new(Kind::Hash, number);
    let Some(key) = state.records.get(&owner_name(state, &structure))? else { return Ok(()) };
    // The key may be gone, or have another value.
    let found = hash(state, &key).ok().flatten().filter(|hash| hash.number == number);
    let Some(mut hash) = found else { return Ok(()) };
    clear(state, &mut hash, &field)?;
    let name = state.element(&hash, &field);
    if state.records.get(&name)?.is_some() {
        state.records.delete(name);
        hash.length -= 1;
        state.tell("hexpired", &key);
    }
    state.put_structure(&key, hash)
}

/// Reads `FIELDS count field …`.
fn fields<'a>(arguments: &mut Arguments<'a>) -> Result<&'a [Bytes]> {
    if !arguments.takes("FIELDS") {
        return refuse("ERR Mandatory argument FIELDS is missing or not at the right position");
    }
    let Ok(count @ 1..) = usize::try_from(integer(arguments.next()?).unwrap_or(0)) else {
        return refuse("ERR Number of fields must be a positive integer");
    };
    if count != arguments.rest().len() {
        return refuse("ERR The `numfields` parameter must match the number of arguments");
    }
    arguments.several(count)
}

/// Reads `FIELDS` with `size` words for each field, and the options before and behind these.
/// `take_option` returns whether the next argument was one. `no_fields` is the error for a count
/// that is not positive.
fn fields_and_options<'a>(
    arguments: &mut Arguments<'a>,
    (size, no_fields): (usize, &str),
    mut take_option: impl FnMut(&mut Arguments<'a>) -> Result<bool>,
) -> Result<&'a [Bytes]> {
    let mut fields = None;
    while let [next, ..] = arguments.rest() {
        if arguments.takes("FIELDS") {
            if fields.is_some() {
                return refuse("ERR FIELDS keyword specified multiple times");
            }
            let Ok(count @ 1..) = usize::try_from(integer(arguments.next()?).unwrap_or(0)) else {
                return refuse(no_fields);
            };
            let given = arguments.several(count.saturating_mul(size));
            fields = Some(given.or_else(|_| refuse("ERR wrong number of arguments"))?);
        } else if !take_option(arguments)? {
            let shown = String::from_utf8_lossy(&next[..next.len().min(128)]);
            return refuse(format!("ERR unknown argument: {shown}"));
        }
    }
    fields.map_or_else(|| refuse("ERR missing FIELDS argument"), Ok)
}

const NO_FIELDS: &str = "ERR invalid number of fields";
const NEGATIVE_TIME: &str = "ERR invalid expire time, must be >= 0";

fn expire_in(state: &mut State<'_>, call: &[Bytes], moment: Moment, name: &str) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let key = arguments.next()?;
    let number = arguments.integer()?;
    let (mut conditions, none) = (Conditions::default(), Conditions::default());
    let no_fields = "ERR Parameter `numFields` should be greater than 0";
    let fields = fields_and_options(&mut arguments, (1, no_fields), |arguments| {
        match Conditions::take_one(arguments) {
            given if given == none => return Ok(false),
            given if conditions == none || conditions == given => conditions = given,
            _ => return refuse("ERR Multiple condition flags specified"),
        }
        Ok(true)
    })?;
    if number < 0 {
        return refuse(NEGATIVE_TIME);
    }
    let until = deadline(state, moment, number, name)?;
    let Some(mut hash) = hash(state, key)? else { return Ok(each(fields, -2)) };
    let mut answers = Vec::new();
    for field in fields {
        let answer = match (value(state, Some(&hash), field)?, until) {
            (None, _) => -2,
            _ if !allows(state, &hash, field, &conditions, until)? => 0,
            (_, Some(until)) => {
                set(state, &mut hash, (key, field), until)?;
                1
            }
            (_, None) => {
                clear(state, &mut hash, field)?;
                let element = state.element(&hash, field);
                state.records.delete(element);
                hash.length -= 1;
                2
            }
        };
        answers.push(Answer::Integer(answer));
    }
    for (event, done) in [("hexpire", 1), ("hdel", 2)] {
        if answers.contains(&Answer::Integer(done)) {
            state.tell(event, key);
        }
    }
    if answers.iter().any(|answer| matches!(answer, Answer::Integer(1 | 2))) {
        state.put_structure(key, hash)?;
    }
    Ok(Answer::List(answers))
}

fn allows(
    state: &State<'_>,
    hash: &Structure,
    field: &[u8],
    conditions: &Conditions,
    until: Option<u64>,
) -> Result<bool> {
    let old = find(state, hash, field)?.map(|(deadline, _)| deadline);
    Ok(conditions.allow(old, until.unwrap_or(0)))
}

fn each(fields: &[Bytes], answer: i64) -> Answer {
    Answer::List(fields.iter().map(|_| Answer::Integer(answer)).collect())
}

fn expire_seconds(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    expire_in(state, call, Moment::SECONDS, "hexpire")
}

fn expire_ms(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    expire_in(state, call, Moment::MILLISECONDS, "hpexpire")
}

fn expire_at(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    expire_in(state, call, Moment::DATE, "hexpireat")
}

fn expire_at_ms(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    expire_in(state, call, Moment::DATE_MS, "hpexpireat")
}

/// Tells something of each field's deadline: -2 if there is no such field, -1 if it has none.
fn tell(
    state: &State<'_>,
    call: &[Bytes],
    unit_ms: u64,
    tell: impl Fn(u64, u64) -> u64,
) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let key = arguments.next()?;
    let fields = fields(&mut arguments)?;
    let Some(hash) = hash(state, key)? else { return Ok(each(fields, -2)) };
    let told = fields.iter().map(|field| {
        let told = match find(state, &hash, field)? {
            Some((deadline, date)) => tell(deadline, date).div_ceil(unit_ms) as i64,
            None if value(state, Some(&hash), field)?.is_some() => -1,
            None => -2,
        };
        Ok(Answer::Integer(told))
    });
    Ok(Answer::List(told.collect::<Result<_>>()?))
}

fn left(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    tell(state, call, 1000, |deadline, _| deadline.saturating_sub(state.now_ms).max(1))
}

fn left_ms(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    tell(state, call, 1, |deadline, _| deadline.saturating_sub(state.now_ms).max(1))
}

fn date(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    tell(state, call, 1000, |_, date| date)
}

fn date_ms(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    tell(state, call, 1, |_, date| date)
}

fn persist(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let key = arguments.next()?;
    let fields = fields(&mut arguments)?;
    let Some(mut hash) = hash(state, key)? else { return Ok(each(fields, -2)) };
    let (before, mut answers) = (hash.first, Vec::new());
    for field in fields {
        let answer = match value(state, Some(&hash), field)? {
            None => -2,
            Some(_) if clear(state, &mut hash, field)? => 1,
            Some(_) => -1,
        };
        answers.push(Answer::Integer(answer));
    }
    if hash.first != before {
        state.tell("hpersist", key);
        state.put_structure(key, hash)?;
    }
    Ok(Answer::List(answers))
}

/// What becomes of the deadlines of fields that HGETEX or HSETEX names.
enum Until {
    Kept,
    None,
    At(Moment, i64),
}

impl Until {
    /// Takes the next option if it is a time or the word `ending`. Returns whether it was.
    fn take(
        arguments: &mut Arguments<'_>,
        ending: &str,
        until: &mut Option<Until>,
    ) -> Result<bool> {
        let words = ["EX", "PX", "EXAT", "PXAT", ending];
        let Some(word) = words.into_iter().find(|word| arguments.takes(word)) else {
            return Ok(false);
        };
        if until.is_some() {
            return refuse(format!(
                "ERR Only one of EX, PX, EXAT, PXAT or {ending} arguments can be specified"
            ));
        }
        *until = Some(match Moment::named(word) {
            Some(_) if arguments.is_empty() => return refuse("ERR missing expire time"),
            Some(moment) => match arguments.integer()? {
                ..0 => return refuse(NEGATIVE_TIME),
                number => Until::At(moment, number),
            },
            None if word == "KEEPTTL" => Until::Kept,
            None => Until::None,
        });
        Ok(true)
    }
}

fn set_until(
    state: &mut State<'_>,
    key: &Bytes,
    fields: &[&Bytes],
    (moment, number): (Moment, i64),
    name: &str,
) -> Result<()> {
    let until = deadline(state, moment, number, name)?;
    let Some(mut hash) = hash(state, key)? else { return Ok(()) };
    state.tell(if until.is_some() { "hexpire" } else { "hdel" }, key);
    for field in fields {
        set_or_delete(state, &mut hash, (key, field), until)?;
    }
    state.put_structure(key, hash)
}

/// Gives restored fields the dates at which they expire. One whose date has passed is deleted.
pub(crate) fn restore(state: &mut State<'_>, key: &Bytes, dates: &[(Bytes, i64)]) -> Result<()> {
    let Some(mut hash) = hash(state, key)? else { return Ok(()) };
    for (field, date_ms) in dates {
        let until = deadline(state, Moment::DATE_MS, *date_ms, "restore")?;
        set_or_delete(state, &mut hash, (key, field), until)?;
    }
    state.put_structure(key, hash)
}

fn set_or_delete(
    state: &mut State<'_>,
    hash: &mut Structure,
    (key, field): (&[u8], &[u8]),
    until: Option<u64>,
) -> Result<()> {
    let element = state.element(hash, field);
    if state.records.get(&element)?.is_none() {
        return Ok(());
    }
    if let Some(until) = until {
        return set(state, hash, (key, field), until);
    }
    clear(state, hash, field)?;
    state.records.delete(element);
    hash.length -= 1;
    Ok(())
}

fn get_expire(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let key = arguments.next()?;
    let mut until = None;
    let fields = fields_and_options(&mut arguments, (1, NO_FIELDS), |arguments| {
        Until::take(arguments, "PERSIST", &mut until)
    })?;
    let Some(mut found) = hash(state, key)? else {
        return Ok(Answer::List(fields.iter().map(|_| Answer::Null).collect()));
    };
    let values = fields.iter().map(|field| value(state, Some(&found), field));
    let values = values.map(|value| Ok(Answer::optional(value?))).collect::<Result<Vec<_>>>()?;
    match until {
        Some(Until::At(moment, number)) => {
            let fields: Vec<&Bytes> = fields.iter().collect();
            set_until(state, key, &fields, (moment, number), "hgetex")?;
        }
        Some(Until::None) if found.first > 0 => {
            for field in fields {
                clear(state, &mut found, field)?;
            }
            state.tell("hpersist", key);
            state.put_structure(key, found)?;
        }
        _ => {}
    }
    Ok(Answer::List(values))
}

fn set_expire(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let key = arguments.name()?;
    let (mut exists, mut until) = (None, None);
    let pairs = fields_and_options(&mut arguments, (2, NO_FIELDS), |arguments| {
        let Some(word) = ["FNX", "FXX"].into_iter().find(|word| arguments.takes(word)) else {
            return Until::take(arguments, "KEEPTTL", &mut until);
        };
        match exists.replace(word == "FXX") {
            Some(_) => refuse("ERR Only one of FXX or FNX arguments can be specified"),
            None => Ok(true),
        }
    })?;
    let found = hash(state, key)?;
    if let Some(exists) = exists {
        for pair in pairs.as_chunks::<2>().0 {
            if value(state, found.as_ref(), &pair[0])?.is_some() != exists {
                return Ok(Answer::Integer(0));
            }
        }
    }
    state.tell("hset", key);
    // As HINCRBY, which keeps the deadlines of fields.
    let keeps = matches!(until, Some(Until::Kept));
    put(state, key, pairs, if keeps { "hincrby" } else { "hset" })?;
    if let Some(Until::At(moment, number)) = until {
        let fields: Vec<&Bytes> = pairs.iter().step_by(2).collect();
        set_until(state, key, &fields, (moment, number), "hsetex")?;
    }
    Ok(Answer::Integer(1))
}

fn get_delete(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let key = arguments.next()?;
    let fields = fields(&mut arguments)?;
    let found = hash(state, key)?;
    let values = fields.iter().map(|field| value(state, found.as_ref(), field));
    let values = values.map(|value| Ok(Answer::optional(value?))).collect::<Result<Vec<_>>>()?;
    crate::data_types::hashes::remove_elements(state, key, found, fields)?;
    Ok(Answer::List(values))
}
