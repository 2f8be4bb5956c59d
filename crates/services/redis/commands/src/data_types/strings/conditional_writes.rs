//! SET, MSETEX and DELEX: writes with options, which may depend on what a key holds.

use super::pieces::text_in;
use super::{positive_deadline, put_text};
use crate::answer::Answer;
use crate::arguments::{Arguments, find_word, has_word, integer};
use crate::command::Access::{Free, Read, Write};
use crate::command::Merging::{Reads, Refused, Writes};
use crate::command::{Command, command};
use crate::failure::{Result, SYNTAX, WRONG_TYPE, refuse};
use crate::key_places::Keys;
use crate::keys::expiry::Moment;
use crate::state::State;
use crate::value::KeyRecord;
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[
    command("delex", -2, Free, Refused, delete).tells_only_if(|call| call.len() > 2).docs(
        "string",
        "8.4.0",
        "Deletes a key if its text meets a condition",
    ),
    command("digest", 2, Read, Reads, digest).docs("string", "8.4.0", "Tells the hash of a string"),
    command("msetex", -4, Write, Refused, set_several)
        .keys(Keys::CountedPairs)
        .tells_nothing()
        .event("set")
        .sets_deadline_if(|call| pairs_and_options(call).is_ok_and(|(_, rest)| has_expiry(rest)))
        .docs("string", "8.4.0", "Sets several strings that expire together"),
    command("set", -3, Write, Writes, set)
        .plain()
        .tells_only_if(|call| has_word(call, 3, &["GET", "IFEQ", "IFNE", "IFDEQ", "IFDNE"]))
        .ordered_by(|call| {
            find_word(call, 3, &["NX", "XX", "GET", "IFEQ", "IFNE", "IFDEQ", "IFDNE"])
        })
        .linearizable_if(|call| !has_word(call, 3, &["KEEPTTL"]))
        .event("set")
        .sets_deadline_if(|call| has_expiry(&call[3..]))
        .docs("string", "1.0.0", "Gives a key a text"),
];

/// Hexadecimal digits of a digest.
const DIGEST_LENGTH: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition {
    Exists(bool),
    Equals(bool),
    HasDigest(bool),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Expiry {
    Kept,
    Removed,
    At(Moment),
}

/// They come in any order. One may be repeated, and then its last value counts.
#[derive(Default)]
pub(super) struct Options<'a> {
    condition: Option<(Condition, &'a [u8])>,
    returns_old: bool,
    pub(super) expiry: Option<(Expiry, &'a [u8])>,
}

/// The options of each command, beside those of [`Moment::named`].
const OF_SET: &[&str] = &["NX", "XX", "KEEPTTL", "GET", "IFEQ", "IFNE", "IFDEQ", "IFDNE"];
const OF_MSETEX: &[&str] = &["NX", "XX", "KEEPTTL"];

impl<'a> Options<'a> {
    pub(super) fn read(given: &'a [Bytes], known: &[&str]) -> Result<Options<'a>> {
        let (mut arguments, mut options) = (Arguments::all(given), Options::default());
        while let Some(option) = arguments.option() {
            match &*option {
                _ if let Some(moment) = Moment::named(&option) => {
                    choose(&mut options.expiry, Expiry::At(moment), arguments.next()?)?;
                }
                option if !known.contains(&option) => return refuse(SYNTAX),
                "GET" => options.returns_old = true,
                "KEEPTTL" => choose(&mut options.expiry, Expiry::Kept, b"")?,
                "PERSIST" => choose(&mut options.expiry, Expiry::Removed, b"")?,
                option => match Condition::on_text(option) {
                    Some(on_text) => choose(&mut options.condition, on_text, arguments.next()?)?,
                    None => choose(&mut options.condition, Condition::Exists(option == "XX"), b"")?,
                },
            }
        }
        Ok(options)
    }

    /// The deadline that they name. `Some(None)` if it has passed.
    pub(super) fn deadline(&self, state: &State<'_>, command: &str) -> Result<Option<Option<u64>>> {
        let Some((Expiry::At(moment), number)) = self.expiry else { return Ok(None) };
        positive_deadline(state, (moment, integer(number)?), command).map(Some)
    }

    fn allow(&self, state: &State<'_>, found: Option<&KeyRecord>) -> Result<bool> {
        let Some((condition, operand)) = self.condition else { return Ok(true) };
        if let Condition::Exists(wanted) = condition {
            return Ok(wanted == found.is_some());
        }
        match found.map(|record| text_in(state, record.value.clone())).transpose()? {
            Some(None) => refuse(WRONG_TYPE),
            text => condition.holds(operand, text.flatten().as_ref()),
        }
    }

    fn put(
        &self,
        state: &mut State<'_>,
        [key, value]: [&Bytes; 2],
        found: Option<KeyRecord>,
        until: Option<Option<u64>>,
    ) -> Result<()> {
        let keeps = matches!(self.expiry, Some((Expiry::Kept, _)));
        let kept = found.and_then(|found| found.deadline_ms).filter(|_| keeps);
        put_text(state, key, value.clone(), until.unwrap_or(kept))?;
        if until == Some(None) {
            state.remove(key)?;
        }
        Ok(())
    }
}

fn choose<'a, T: PartialEq>(
    chosen: &mut Option<(T, &'a [u8])>,
    option: T,
    value: &'a [u8],
) -> Result<()> {
    if chosen.as_ref().is_some_and(|(earlier, _)| *earlier != option) {
        return refuse(SYNTAX);
    }
    *chosen = Some((option, value));
    Ok(())
}

fn has_expiry(options: &[Bytes]) -> bool {
    let options = Options::read(options, OF_SET);
    options.is_ok_and(|options| matches!(options.expiry, Some((Expiry::At(_), _))))
}

impl Condition {
    fn on_text(option: &str) -> Option<Condition> {
        match option {
            "IFEQ" | "IFNE" => Some(Condition::Equals(option == "IFEQ")),
            "IFDEQ" | "IFDNE" => Some(Condition::HasDigest(option == "IFDEQ")),
            _ => None,
        }
    }

    fn holds(self, operand: &[u8], text: Option<&Bytes>) -> Result<bool> {
        match (self, text) {
            (Condition::Exists(wanted), text) => Ok(wanted == text.is_some()),
            (Condition::Equals(wanted) | Condition::HasDigest(wanted), None) => Ok(!wanted),
            (Condition::Equals(wanted), Some(text)) => Ok(wanted == (text == operand)),
            (Condition::HasDigest(_), Some(_)) if operand.len() != DIGEST_LENGTH => {
                refuse(format!("ERR must be exactly {DIGEST_LENGTH} hexadecimal characters"))
            }
            (Condition::HasDigest(wanted), Some(text)) => {
                Ok(wanted == digest_of(text).eq_ignore_ascii_case(operand))
            }
        }
    }
}

/// Clients compute it too, so it has to be XXH3.
fn digest_of(text: &[u8]) -> Bytes {
    format!("{:016x}", xxhash_rust::xxh3::xxh3_64(text)).into()
}

fn digest(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::optional(state.string(&call[1])?.as_deref().map(digest_of)))
}

fn set(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let (key, value) = (arguments.name()?, arguments.next()?);
    let options = Options::read(arguments.rest(), OF_SET)?;
    let until = options.deadline(state, "set")?;
    let old = if options.returns_old { state.string(key)? } else { None };
    let found = state.find(key)?;
    if !options.allow(state, found.as_ref())? {
        return Ok(Answer::optional(old));
    }
    options.put(state, [key, value], found, until)?;
    Ok(if options.returns_old { Answer::optional(old) } else { Answer::OK })
}

fn pairs_and_options(call: &[Bytes]) -> Result<(&[Bytes], &[Bytes])> {
    let Ok(count @ 1..) = usize::try_from(integer(&call[1]).unwrap_or(0)) else {
        return refuse("ERR invalid numkeys value");
    };
    let parts = call[2..].split_at_checked(count.saturating_mul(2));
    parts.map_or_else(|| refuse("ERR wrong number of key-value pairs"), Ok)
}

fn set_several(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let (pairs, options) = pairs_and_options(call)?;
    let options = Options::read(options, OF_MSETEX)?;
    let until = options.deadline(state, "msetex")?;
    for key in pairs.iter().step_by(2) {
        if !options.allow(state, state.find(key)?.as_ref())? {
            return Ok(Answer::Integer(0));
        }
    }
    for pair in pairs.as_chunks::<2>().0 {
        options.put(state, [&pair[0], &pair[1]], state.find(&pair[0])?, until)?;
    }
    Ok(Answer::Integer(1))
}

fn delete(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    if ![2, 4].contains(&call.len()) {
        return refuse("ERR wrong number of arguments for 'delex' command");
    }
    let mut arguments = Arguments::of(call);
    let key = arguments.next()?;
    let Some(record) = state.find(key)? else { return Ok(Answer::Integer(0)) };
    if let Some(option) = arguments.option() {
        let Some(text) = text_in(state, record.value)? else {
            return refuse("ERR Key should be of string type if conditions are specified");
        };
        let Some(condition) = Condition::on_text(&option) else {
            return refuse("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
        };
        if !condition.holds(arguments.next()?, Some(&text))? {
            return Ok(Answer::Integer(0));
        }
    }
    Ok(Answer::Integer(state.remove(key)?.into()))
}
