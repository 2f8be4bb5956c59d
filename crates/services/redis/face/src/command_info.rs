//! COMMAND: tells clients which commands there are, and where their keys are.

mod command_table;

use crate::limits::OWN_ANSWER_BYTES_MAX;
use crate::own_commands::{error, text, wrong_number};
use crate::own_table::OwnCommand;
use bytes::Bytes;
use command_table::{Entry, entries, entry, statuses};
use redis_commands::{Answer, Docs, fits, keys_in, named};
use std::collections::BTreeSet;

fn commands() -> impl Iterator<Item = &'static Entry> {
    entries().filter(|entry| !entry.is_subcommand())
}

/// Answers COMMAND with these arguments.
pub(crate) fn command(arguments: &[Bytes]) -> Answer {
    let Some((subcommand, rest)) = arguments.split_first() else {
        return Answer::List(commands().map(Entry::answer).collect());
    };
    match (&*subcommand.to_ascii_lowercase(), rest) {
        (b"count", []) => Answer::count(commands().count()),
        (b"info", []) => command(&[]),
        (b"info", wanted) => info(wanted),
        (b"list", []) => Answer::List(entries().map(|entry| text(entry.name)).collect()),
        (b"list", [filter, kind, wanted]) if filter.eq_ignore_ascii_case(b"filterby") => {
            list(kind, wanted)
        }
        (b"list", _) => error("ERR syntax error"),
        (b"getkeys", [_, ..]) => list_keys(rest, |key, _| text(key)),
        (b"getkeysandflags", [_, ..]) => {
            list_keys(rest, |key, flags| Answer::List(vec![text(key), statuses(flags)]))
        }
        (b"docs", []) => Answer::Map(commands().flat_map(document).collect()),
        (b"docs", wanted) => {
            Answer::Map(wanted.iter().filter_map(|name| entry(name)).flat_map(document).collect())
        }
        (known @ (b"count" | b"getkeys" | b"getkeysandflags"), _) => {
            error(wrong_number(&format!("command|{}", String::from_utf8_lossy(known))))
        }
        _ => error(unknown_subcommand("COMMAND", subcommand)),
    }
}

/// The error for a subcommand that does not exist.
pub(crate) fn unknown_subcommand(command: &str, subcommand: &[u8]) -> String {
    let subcommand = String::from_utf8_lossy(&subcommand[..subcommand.len().min(128)]);
    format!("ERR unknown subcommand '{subcommand}'. Try {command} HELP.")
}

fn info(wanted: &[Bytes]) -> Answer {
    let (mut answers, mut bytes) = (Vec::new(), 0);
    for name in wanted {
        let answer = entry(name).map_or(Answer::Null, Entry::answer);
        bytes += answer.weight();
        if bytes > OWN_ANSWER_BYTES_MAX {
            return error("ERR the answer is too large: ask about fewer commands");
        }
        answers.push(answer);
    }
    Answer::List(answers)
}

fn list(kind: &[u8], wanted: &Bytes) -> Answer {
    const WANTED_MAX: usize = 1000;
    // All names are short.
    let wanted = wanted[..wanted.len().min(WANTED_MAX)].to_ascii_lowercase();
    let names = entries().map(|entry| entry.name);
    let found: Vec<&'static str> = match &*kind.to_ascii_lowercase() {
        b"pattern" => names.filter(|name| fits(&wanted, name.as_bytes())).collect(),
        b"aclcat" => in_category(&String::from_utf8_lossy(&wanted)),
        b"module" => Vec::new(),
        _ => return error("ERR syntax error"),
    };
    Answer::List(found.into_iter().map(text).collect())
}

/// The name of a command and what is known of it, or nothing.
fn document(entry: &Entry) -> Vec<Answer> {
    let of_keys = named(entry.name.as_bytes()).map(|command| command.docs);
    let docs = of_keys.or_else(|| OwnCommand::find(entry.name).map(|own| own.docs));
    let Some(Docs { group, since, summary }) = docs.filter(|docs| !docs.group.is_empty()) else {
        return Vec::new();
    };
    let parts = ["summary", summary, "since", since, "group", group];
    vec![text(entry.name), Answer::Map(parts.map(text).into())]
}

/// The categories of commands, for ACL CAT.
pub(crate) fn categories() -> BTreeSet<&'static str> {
    entries().flat_map(|entry| &entry.categories).map(|category| &category[1..]).collect()
}

/// The commands and subcommands in a category.
pub(crate) fn in_category(category: &str) -> Vec<&'static str> {
    let is_in = |entry: &&Entry| entry.categories.iter().any(|one| one[1..] == *category);
    entries().filter(is_in).map(|entry| entry.name).collect()
}

fn list_keys(call: &[Bytes], show: impl Fn(Bytes, &[&'static str]) -> Answer) -> Answer {
    match keys_with_flags(call) {
        Ok(keys) => Answer::List(keys.into_iter().map(|(key, flags)| show(key, flags)).collect()),
        Err(why) => error(why),
    }
}

type Flags = &'static [&'static str];

fn keys_with_flags(call: &[Bytes]) -> Result<Vec<(Bytes, Flags)>, &'static str> {
    const WRONG: &str = "ERR Invalid arguments specified for command";
    let found = entry(&call[0]).filter(|entry| !entry.is_subcommand());
    let found = match (found, call.get(1)) {
        (Some(found), Some(subcommand)) if found.subcommands().next().is_some() => {
            entry(&[found.name.as_bytes(), b"|", subcommand].concat())
        }
        _ => found,
    };
    let entry = found.ok_or("ERR Invalid command specified")?;
    if entry.key_specs.iter().all(|spec| spec.flags.contains(&"not_key")) {
        return Err("ERR The command has no key arguments");
    }
    let least = entry.arity.unsigned_abs() as usize;
    if call.len() < least || entry.arity > 0 && call.len() > least {
        return Err("ERR Invalid number of arguments specified for command");
    }
    let mut keys = Vec::new();
    for spec in &entry.key_specs {
        let flags = variable_flags(entry.name, call).unwrap_or(&spec.flags);
        keys.extend(spec.keys(call).ok_or(WRONG)?.into_iter().map(|key| (key.clone(), flags)));
    }
    if let ("sort", Some(of_target)) = (entry.name, entry.key_specs.last()) {
        keys.extend(keys_in(call)?.into_iter().skip(1).map(|key| (key, &of_target.flags[..])));
    }
    let may_have_none = entry.flags.contains(&"no_mandatory_keys");
    if keys.is_empty() && !may_have_none { Err(WRONG) } else { Ok(keys) }
}

/// The flags of a key whose specification says `variable_flags`.
fn variable_flags(name: &str, call: &[Bytes]) -> Option<Flags> {
    let has = |from: usize, words: &[&str]| {
        let is_one =
            |own: &Bytes| words.iter().any(|word| own.eq_ignore_ascii_case(word.as_bytes()));
        call.iter().skip(from).any(is_one)
    };
    Some(match name {
        "set" if has(3, &["GET"]) => &["RW", "access", "update"],
        "set" if has(3, &["IFEQ", "IFNE", "IFDEQ", "IFDNE"]) => &["RW", "update"],
        "set" => &["OW", "update"],
        "bitfield" if has(2, &["SET", "INCRBY"]) => &["RW", "access", "update"],
        "bitfield" => &["RO", "access"],
        "delex" if call.len() > 2 => &["RW", "delete"],
        "delex" => &["RM", "delete"],
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::own_table::OWN;

    #[test]
    fn the_table_has_exactly_the_commands_that_are_served() {
        let of_keys = redis_commands::all().iter().map(|command| (command.name, command.arity));
        let served = of_keys.chain(OWN.iter().map(|own| (own.name, own.arity)));
        let served: BTreeSet<_> = served.map(|(name, arity)| (name, i64::from(arity))).collect();
        assert_eq!(commands().map(|one| (one.name, one.arity)).collect::<BTreeSet<_>>(), served);
    }

    /// Otherwise a client would send a call to another node than the one that serves it.
    #[test]
    fn clients_find_the_keys_that_calls_are_routed_by() {
        let special = [
            "xread count 1 streams a b 0 0",
            "xreadgroup group g c streams a b > >",
            "georadius a 1 1 1 m store b",
            "georadiusbymember a m 1 m storedist b",
            "sort a by nosort store b",
            "msetex 2 a 1 b 2 nx",
            "object encoding a",
            "memory usage a",
            "xgroup create a g 0",
            "xinfo stream a",
        ];
        let usual = redis_commands::all().iter().filter_map(|command| {
            let is_special =
                special.iter().any(|line| line.split(' ').next() == Some(command.name));
            let more =
                usize::from(command.arity.unsigned_abs()) - 1 + 2 * usize::from(command.arity < 0);
            let words =
                (0..more).map(|at| if at < 2 { " 2".to_owned() } else { format!(" k{at}") });
            (!is_special).then(|| command.name.to_owned() + &words.collect::<String>())
        });
        for line in usual.chain(special.map(str::to_owned)) {
            let call: Vec<Bytes> = line.split(' ').map(|word| word.to_owned().into()).collect();
            let found = keys_with_flags(&call).unwrap_or_default().into_iter().map(|(key, _)| key);
            assert_eq!(found.collect::<Vec<_>>(), keys_in(&call).unwrap_or_default(), "{line}");
        }
    }
}
