//! Key Places: which arguments of a command are keys. Calls are routed by them.

use crate::command::{Command, FindArgument};
use crate::command_table::find;
use crate::data_types::streams::reads::Reading;
use crate::numbers;
use bytes::Bytes;

/// Where the keys are among the arguments. The command's name is argument 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyPlaces {
    /// 0 if the places depend on the arguments, or if there are no keys.
    pub(crate) first: i8,
    /// Negative: counted from the last argument, which is -1.
    pub(crate) last: i8,
    pub(crate) step: i8,
}

/// How the keys of a command are found.
#[derive(Clone, Copy)]
pub(crate) enum Keys {
    At(KeyPlaces),
    /// Their number is at this place, and they follow it.
    Counted(usize),
    /// Their number is the first argument, and each is followed by its value.
    CountedPairs,
    /// The key of the result, the number of further keys, and these.
    TargetAndCounted,
    /// Behind the word STREAMS.
    Streams,
    /// The first argument, and one that an option may name.
    FirstAnd(FindArgument),
}

impl Keys {
    pub(crate) const NONE: Keys = Keys::at(0, 0, 0);
    pub(crate) const FIRST: Keys = Keys::at(1, 1, 1);
    pub(crate) const SECOND: Keys = Keys::at(2, 2, 1);
    pub(crate) const FIRST_TWO: Keys = Keys::at(1, 2, 1);
    pub(crate) const ALL: Keys = Keys::at(1, -1, 1);

    pub(crate) const fn at(first: i8, last: i8, step: i8) -> Keys {
        Keys::At(KeyPlaces { first, last, step })
    }
}

impl Command {
    /// Whether it has keys at fixed places, or behind their number.
    #[must_use]
    pub fn names_keys(&self) -> bool {
        !matches!(self.keys, Keys::At(KeyPlaces { first: 0, .. }) | Keys::Streams)
    }

    pub(crate) fn key_places(&self) -> KeyPlaces {
        match self.keys {
            Keys::At(places) => places,
            Keys::FirstAnd(_) => KeyPlaces { first: 1, last: 1, step: 1 },
            Keys::Counted(_) | Keys::CountedPairs | Keys::TargetAndCounted | Keys::Streams => {
                KeyPlaces { first: 0, last: 0, step: 0 }
            }
        }
    }
}

/// The keys in a call.
///
/// # Errors
/// The text for the client.
pub fn keys_in(arguments: &[Bytes]) -> Result<Vec<Bytes>, &'static str> {
    const NO_KEYS: &str = "ERR The command has no key arguments";
    const WRONG_NUMBER: &str = "ERR Invalid number of arguments specified for command";
    let name = arguments.first().ok_or(WRONG_NUMBER)?;
    let command = find(name).map_err(|_| "ERR Invalid command specified")?;
    command.check(arguments).map_err(|_| WRONG_NUMBER)?;
    if let Keys::Streams = command.keys {
        let parts = Reading::parse(arguments);
        let keys = parts.map(|parts| parts.keys.to_vec());
        return keys.map_err(|_| "ERR Invalid arguments specified for command");
    }
    let counted = match command.keys {
        Keys::Counted(at) => Some((at, 1)),
        Keys::CountedPairs => Some((1, 2)),
        Keys::TargetAndCounted => Some((2, 1)),
        Keys::At(_) | Keys::Streams | Keys::FirstAnd(_) => None,
    };
    if let Some((at, step)) = counted {
        let count = numbers::integer(&arguments[at]).and_then(|count| usize::try_from(count).ok());
        let end = count.and_then(|count| (at + 1).checked_add(count.checked_mul(step)?));
        let keys = end.and_then(|end| arguments.get(at + 1..end));
        let keys = keys.ok_or("ERR Invalid arguments specified for command")?;
        let target = matches!(command.keys, Keys::TargetAndCounted).then(|| arguments[1].clone());
        let keys: Vec<Bytes> =
            target.into_iter().chain(keys.iter().step_by(step).cloned()).collect();
        return if keys.is_empty() { Err(NO_KEYS) } else { Ok(keys) };
    }
    let KeyPlaces { first, last, step } = command.key_places();
    let (Ok(first @ 1..), Ok(step)) = (usize::try_from(first), usize::try_from(step)) else {
        return Err(NO_KEYS);
    };
    let last = match usize::try_from(last) {
        Ok(last) => last,
        Err(_) => arguments.len() - usize::from(last.unsigned_abs()),
    };
    let keys = arguments.get(first..=last).ok_or(NO_KEYS)?;
    let target = match command.keys {
        Keys::FirstAnd(find) => find(arguments),
        _ => None,
    };
    Ok(keys.iter().step_by(step).chain(target).cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_table::all;

    fn keys(line: &str) -> Result<Vec<Bytes>, &'static str> {
        keys_in(&line.split(' ').map(|word| Bytes::from(word.to_owned())).collect::<Vec<_>>())
    }

    #[test]
    fn keys_are_found_among_the_arguments() {
        assert_eq!(keys("SET a b"), Ok(vec!["a".into()]));
        assert_eq!(keys("mset a 1 b 2"), Ok(vec!["a".into(), "b".into()]));
        assert_eq!(keys("rename a b"), Ok(vec!["a".into(), "b".into()]));
        assert_eq!(keys("sintercard 2 a b limit 1"), Ok(vec!["a".into(), "b".into()]));
        assert_eq!(keys("sort a get store store b store c"), Ok(vec!["a".into(), "c".into()]));
        assert!(keys("sintercard 9 a b").is_err() && keys("sintercard -1 a b").is_err());
        assert!(keys("dbsize").is_err() && keys("nonsense a").is_err() && keys("get").is_err());
    }

    #[test]
    fn no_number_of_arguments_is_a_panic() {
        for command in all() {
            let least = usize::from(command.arity.unsigned_abs());
            for more in 0..3 {
                let arguments = std::iter::repeat_n(Bytes::from("1"), least - 1 + more);
                let name = Bytes::from(command.name);
                drop(keys_in(&std::iter::once(name).chain(arguments).collect::<Vec<_>>()));
            }
        }
    }
}
