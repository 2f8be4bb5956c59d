//! COMMAND: tells clients which commands there are, and where their keys are.

use crate::own_table::{OWN, OwnCommand};
use bytes::Bytes;
use redis_commands::{Access, Answer, Command, Docs, KeyPlaces, all, find, fits, keys_in};

fn text(text: &'static str) -> Answer {
    Answer::Text(Bytes::from_static(text.as_bytes()))
}

fn names() -> impl Iterator<Item = &'static str> {
    all().iter().map(|command| command.name).chain(OWN.iter().map(|own| own.name))
}

/// Answers COMMAND with these arguments.
pub(crate) fn command(arguments: &[Bytes]) -> Answer {
    let Some((subcommand, rest)) = arguments.split_first() else {
        return Answer::List(names().map(|name| info(name.as_bytes())).collect());
    };
    match (&*subcommand.to_ascii_lowercase(), rest) {
        (b"count", []) => Answer::count(names().count()),
        (b"info", []) => command(&[]),
        (b"info", wanted) => Answer::List(wanted.iter().map(|name| info(name)).collect()),
        (b"list", []) => Answer::List(names().map(text).collect()),
        (b"list", [filter, kind, wanted]) if filter.eq_ignore_ascii_case(b"filterby") => {
            list(kind, wanted)
        }
        (b"list", _) => Answer::Error("ERR syntax error".to_owned()),
        (b"getkeys", [_, _, ..]) => match keys_in(rest) {
            Ok(keys) => Answer::List(keys.into_iter().map(Answer::Text).collect()),
            Err(why) => Answer::Error(why.to_owned()),
        },
        (b"docs", []) => Answer::Map(names().flat_map(document).collect()),
        (b"docs", wanted) => {
            let wanted = wanted.iter().map(|name| String::from_utf8_lossy(name).to_lowercase());
            Answer::Map(wanted.flat_map(|name| document(&name)).collect())
        }
        (known @ (b"count" | b"getkeys"), _) => Answer::Error(format!(
            "ERR wrong number of arguments for 'command|{}' command",
            String::from_utf8_lossy(known)
        )),
        _ => Answer::Error(unknown_subcommand("COMMAND", subcommand)),
    }
}

/// The error for a subcommand that does not exist.
pub(crate) fn unknown_subcommand(command: &str, subcommand: &[u8]) -> String {
    let subcommand = String::from_utf8_lossy(&subcommand[..subcommand.len().min(128)]);
    format!("ERR unknown subcommand '{subcommand}'. Try {command} HELP.")
}

fn list(kind: &[u8], wanted: &Bytes) -> Answer {
    const WANTED_MAX: usize = 1000;
    // All names are short.
    let wanted = wanted[..wanted.len().min(WANTED_MAX)].to_ascii_lowercase();
    let found: Vec<Answer> = match &*kind.to_ascii_lowercase() {
        b"pattern" => names().filter(|name| fits(&wanted, name.as_bytes())).map(text).collect(),
        b"aclcat" => in_category(&String::from_utf8_lossy(&wanted)).into_iter().map(text).collect(),
        b"module" => Vec::new(),
        _ => return Answer::Error("ERR syntax error".to_owned()),
    };
    Answer::List(found)
}

/// The name of a command and what is known of it, or nothing.
fn document(name: &str) -> Vec<Answer> {
    let known = Description::of(name.as_bytes()).filter(|known| !known.docs().group.is_empty());
    let Some(known) = known else { return Vec::new() };
    let Docs { group, since, summary } = known.docs();
    let parts = [("summary", summary), ("since", since), ("group", group)];
    let parts = parts.into_iter().flat_map(|(part, value)| [text(part), text(value)]);
    vec![text(known.name()), Answer::Map(parts.collect())]
}

/// The categories of commands, for ACL CAT.
pub(crate) fn categories() -> &'static [&'static str] {
    &[
        "read",
        "write",
        "fast",
        "slow",
        "connection",
        "bitmap",
        "geo",
        "hash",
        "hyperloglog",
        "keyspace",
        "list",
        "pubsub",
        "scripting",
        "set",
        "sortedset",
        "stream",
        "string",
        "transaction",
    ]
}

/// The commands in a category.
pub(crate) fn in_category(category: &str) -> Vec<&'static str> {
    let is_in = |name: &&str| {
        let description = Description::of(name.as_bytes());
        description.is_some_and(|found| found.categories().iter().any(|one| one[1..] == *category))
    };
    names().filter(is_in).collect()
}

fn info(name: &[u8]) -> Answer {
    match Description::of(name) {
        Some(description) => description.answer(),
        None => Answer::NullList,
    }
}

enum Description {
    OfKeys(&'static Command),
    OfConnection(&'static OwnCommand),
}

impl Description {
    fn of(name: &[u8]) -> Option<Description> {
        if let Ok(command) = find(name) {
            return Some(Description::OfKeys(command));
        }
        let name = String::from_utf8_lossy(name).to_ascii_lowercase();
        OwnCommand::find(&name).map(Description::OfConnection)
    }

    fn flags(&self) -> Vec<&'static str> {
        match self {
            Description::OfConnection(own) => own.flags.iter().map(|flag| flag.name()).collect(),
            Description::OfKeys(command) => {
                let writes = match command.access {
                    Access::Read | Access::Ask => &["readonly"][..],
                    Access::Free => &["write"],
                    Access::Write => &["write", "denyoom"],
                };
                let moves = command.counts_keys_at().map(|_| "movablekeys");
                let fast = command.is_quick().then_some("fast");
                writes.iter().copied().chain(fast).chain(moves).collect()
            }
        }
    }

    fn name(&self) -> &'static str {
        match self {
            Description::OfKeys(command) => command.name,
            Description::OfConnection(own) => own.name,
        }
    }

    fn docs(&self) -> Docs {
        match self {
            Description::OfKeys(command) => command.docs,
            Description::OfConnection(own) => own.docs,
        }
    }

    fn categories(&self) -> Vec<&'static str> {
        let flags = self.flags();
        let has = |flag: &str| flags.contains(&flag);
        let access = match self {
            Description::OfConnection(_) => None,
            Description::OfKeys(_) if has("readonly") => Some("@read"),
            Description::OfKeys(_) => Some("@write"),
        };
        let group = match self.docs().group {
            "generic" => "@keyspace",
            "sorted_set" => "@sortedset",
            "transactions" => "@transaction",
            "bitmap" => "@bitmap",
            "geo" => "@geo",
            "hash" => "@hash",
            "hyperloglog" => "@hyperloglog",
            "list" => "@list",
            "pubsub" => "@pubsub",
            "scripting" => "@scripting",
            "set" => "@set",
            "stream" => "@stream",
            "string" => "@string",
            _ => "@connection",
        };
        access.into_iter().chain([group, if has("fast") { "@fast" } else { "@slow" }]).collect()
    }

    /// The ten parts that Redis 7 tells.
    fn answer(&self) -> Answer {
        let (arity, places) = match self {
            Description::OfKeys(command) => (command.arity, command.key_places()),
            Description::OfConnection(own) => {
                let [first, last, step] = if own.name == "watch" { [1, -1, 1] } else { [0; 3] };
                (own.arity, KeyPlaces { first, last, step })
            }
        };
        let number = |number: i8| Answer::Integer(number.into());
        let status = |text: &'static str| Answer::Status(Bytes::from_static(text.as_bytes()));
        let flags = self.flags().into_iter().map(status).collect();
        let categories = self.categories().into_iter().map(status).collect();
        Answer::List(vec![
            text(self.name()),
            number(arity),
            Answer::Set(flags),
            number(places.first),
            number(places.last),
            number(places.step),
            Answer::Set(categories),
            Answer::Set(Vec::new()),
            Answer::Set(Vec::new()),
            Answer::Set(Vec::new()),
        ])
    }
}
