//! Awaited: for what a client waits, how long, and how any member sees whether it is there.

pub(crate) mod handovers;
pub(crate) mod subjects;
mod undo;
pub(crate) mod waiters;

use crate::answer::Answer;
use crate::arguments::positive;
use crate::command::Command;
use crate::command_table::find;
use crate::data_types::streams::reads::{Member, Reading};
use crate::failure::{Failure, refuse};
use crate::key_places::Keys;
use crate::numbers;
use crate::program::Call;
use bytes::Bytes;
use std::time::Duration;

/// How a command that waits names its keys, and how it looks for something.
#[derive(Clone, Copy)]
pub(crate) struct Waiting {
    /// The command that tells how much a key has.
    look: &'static str,
    keys: WaitedKeys,
    check_words: CheckWords,
}

/// Refuses options that are wrong whatever the keys hold.
type CheckWords = fn(&[Bytes]) -> crate::failure::Result<()>;

#[derive(Clone, Copy)]
pub(crate) enum WaitedKeys {
    /// All arguments but the timeout at the end.
    All,
    /// Only the first one, from which something is taken. The timeout is at the end.
    First,
    /// Counted, behind the timeout.
    Counted,
}

impl Waiting {
    pub(crate) const fn new(look: &'static str, keys: WaitedKeys) -> Waiting {
        Waiting { look, keys, check_words: |_| Ok(()) }
    }

    pub(crate) const fn checked_by(self, check_words: CheckWords) -> Waiting {
        Waiting { check_words, ..self }
    }
}

impl Command {
    /// Whether a client waits for the answer until there is something.
    #[must_use]
    pub fn is_waiting(&self, arguments: &[Bytes]) -> bool {
        let is_blocking = || Reading::parse(arguments).is_ok_and(|read| read.timeout.is_some());
        self.waiting.is_some() || matches!(self.keys, Keys::Streams) && is_blocking()
    }
}

impl Call {
    /// Whether it may take several elements at once.
    #[must_use]
    pub fn takes_several(&self) -> bool {
        let waiting = waiting(&self.arguments);
        waiting.is_some_and(|waiting| matches!(waiting.keys, WaitedKeys::Counted))
    }

    /// How long the client waits; `None` for ever.
    ///
    /// # Errors
    /// The text for the client.
    pub fn max_wait(&self) -> Result<Option<Duration>, &'static str> {
        max_wait(&self.arguments)
    }

    /// Whether its words can be right, whatever the keys hold.
    ///
    /// # Errors
    /// The text for the client.
    pub fn check_words(&self) -> Result<(), String> {
        match waiting(&self.arguments).map(|waiting| (waiting.check_words)(&self.arguments)) {
            Some(Err(Failure::Refused(why))) => Err(why),
            _ => Ok(()),
        }
    }

    /// Calls that tell whether there is something, see [`crate::found`].
    #[must_use]
    pub fn looks(&self) -> Vec<Call> {
        let arguments = &self.arguments[..];
        let call = |arguments: Vec<Bytes>| Call { database: self.index(), arguments };
        if let Ok(Reading { keys, ids, member, .. }) = Reading::parse(arguments) {
            if let Some(Member { group, .. }) = member {
                // All consumers of the group look for the same.
                let look = |key: &Bytes| {
                    let (group, consumer) = (group.clone(), Bytes::new());
                    let mut words = vec!["xreadgroup".into(), "group".into(), group, consumer];
                    words.extend(["streams".into(), key.clone(), ">".into()]);
                    call(words)
                };
                return keys.iter().map(look).collect();
            }
            let look = |(key, id): (&Bytes, &Bytes)| {
                let words = ["xread", "count", "1", "streams"]
                    .map(|word| Bytes::from_static(word.as_bytes()));
                call(words.into_iter().chain([key.clone(), id.clone()]).collect())
            };
            return keys.iter().zip(ids).map(look).collect();
        }
        let Some(Waiting { look, keys, .. }) = waiting(arguments) else {
            return Vec::new();
        };
        let keys = match keys {
            WaitedKeys::All => arguments.get(1..arguments.len() - 1),
            WaitedKeys::First => arguments.get(1..2),
            WaitedKeys::Counted => {
                let count = arguments.get(2).and_then(|count| positive(count).ok());
                count.and_then(|count| arguments.get(3..3_usize.checked_add(count as usize)?))
            }
        };
        let keys = keys.unwrap_or_default().iter();
        keys.map(|key| call(vec![look.into(), key.clone()])).collect()
    }

    /// Arguments that stand for the last entry of a stream, with the calls that find it. They have
    /// to be replaced before the client waits.
    #[must_use]
    pub fn moving_ids(&self) -> Vec<(usize, Call)> {
        let Ok(Reading { keys, ids, member: None, .. }) = Reading::parse(&self.arguments) else {
            return Vec::new();
        };
        let first = self.arguments.len() - ids.len();
        let moving = keys.iter().zip(ids).zip(first..).filter(|((_, id), _)| ***id == *b"$");
        let find = |((key, _), place): ((&Bytes, _), usize)| {
            let words = ["xrevrange".into(), key.clone(), "+".into(), "-".into()];
            let arguments = words.into_iter().chain(["count".into(), "1".into()]).collect();
            (place, Call { database: self.index(), arguments })
        };
        moving.map(find).collect()
    }
}

impl Answer {
    /// Whether a blocking call has found nothing.
    #[must_use]
    pub fn is_null(&self) -> bool {
        matches!(self, Answer::Null | Answer::NullList)
    }

    /// How much a look has found: elements, or entries that all waiting clients get.
    #[must_use]
    pub fn found(&self) -> usize {
        match self {
            Answer::Integer(count) => usize::try_from(*count).unwrap_or(0),
            Answer::Table(_) => usize::MAX,
            _ => 0,
        }
    }

    /// The id of the first entry in a list of them.
    #[must_use]
    pub fn first_id(&self) -> Option<Bytes> {
        let Answer::List(entries) = self else { return None };
        match entries.first()? {
            Answer::List(entry) => match entry.first()? {
                Answer::Text(id) => Some(id.clone()),
                _ => None,
            },
            _ => None,
        }
    }
}

fn waiting(arguments: &[Bytes]) -> Option<Waiting> {
    find(arguments.first()?).ok()?.waiting
}

fn max_wait(arguments: &[Bytes]) -> Result<Option<Duration>, &'static str> {
    const NO_TIMEOUT: &str = "ERR timeout is not a float or out of range";
    const NO_INTEGER: &str = "ERR timeout is not an integer or out of range";
    const NEGATIVE: &str = "ERR timeout is negative";
    /// No client waits for more than a year.
    const LONGEST: f64 = 365.0 * 24.0 * 3600.0;
    let seconds = match waiting(arguments).map(|waiting| waiting.keys) {
        Some(WaitedKeys::All | WaitedKeys::First) => {
            arguments.last().and_then(|text| numbers::float(text))
        }
        Some(WaitedKeys::Counted) => arguments.get(1).and_then(|text| numbers::float(text)),
        None => {
            let timeout = Reading::parse(arguments).ok().and_then(|read| read.timeout);
            let millis = timeout.and_then(|timeout| numbers::integer(timeout));
            Some(millis.ok_or(NO_INTEGER)? as f64 / 1000.0)
        }
    };
    match seconds {
        Some(..0.0) => Err(NEGATIVE),
        Some(0.0) => Ok(None),
        Some(seconds) if seconds.is_finite() => {
            Ok(Some(Duration::from_secs_f64(seconds.min(LONGEST))))
        }
        _ => Err(NO_TIMEOUT),
    }
}

/// Within a transaction nobody waits, but a wrong timeout is still wrong.
pub(crate) fn check_timeout(call: &[Bytes]) -> crate::failure::Result<()> {
    max_wait(call).map(drop).or_else(refuse)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_would_wait_in_vain_is_told_so() {
        let check = |words: &str| {
            let arguments = words.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes()));
            Call { database: 0, arguments: arguments.collect() }.check_words()
        };
        let right = ["blmpop 0 1 a left", "bzmpop 0 2 a b max count 2", "blmove a b left right 0"];
        assert!(right.iter().all(|words| check(words) == Ok(())));
        let wrong = ["blmpop 0 1 a up", "bzmpop 0 1 a max max", "blmove a b left up 0"];
        assert!(wrong.iter().all(|words| check(words) == Err("ERR syntax error".to_owned())));
    }
}
