//! Command Table: what Redis says of each command and subcommand, by which clients route them.
//!
//! `table.txt` is recorded from a Redis server (`xtask/clients/redis/command_table.py`). A line has
//! the fields of one entry of COMMAND, and `-` for an empty list:
//!
//! ```text
//! name arity flags first,last,step categories tips [flags/begin_search/find_keys]…
//! ```

use crate::administration::number;
use crate::own_commands::text;
use bytes::Bytes;
use redis_commands::Answer;
use std::collections::BTreeMap;
use std::sync::LazyLock;

type Words = Vec<&'static str>;

pub(super) struct Entry {
    /// That of a subcommand is like `client|id`.
    pub(super) name: &'static str,
    pub(super) arity: i64,
    pub(super) flags: Words,
    places: Vec<i64>,
    pub(super) categories: Words,
    tips: Words,
    pub(super) key_specs: Vec<KeySpec>,
}

/// Where some keys of a command are, and what it does with them.
pub(super) struct KeySpec {
    pub(super) flags: Words,
    begin: Begin,
    find: Find,
}

enum Begin {
    Index(i64),
    Keyword { keyword: &'static str, from: i64 },
    Unknown,
}

enum Find {
    Range { last: i64, step: i64, limit: i64 },
    Counted { count_at: i64, first: i64, step: i64 },
    Unknown,
}

static TABLE: LazyLock<BTreeMap<&'static str, Entry>> = LazyLock::new(|| {
    let entries = include_str!("table.txt").lines().map(Entry::parse);
    entries.map(|entry| (entry.name, entry)).collect()
});

/// Commands and subcommands, in the order of their names.
pub(super) fn entries() -> impl Iterator<Item = &'static Entry> {
    TABLE.values()
}

pub(super) fn entry(name: &[u8]) -> Option<&'static Entry> {
    TABLE.get(&*std::str::from_utf8(name).ok()?.to_ascii_lowercase())
}

fn words(field: &'static str) -> Words {
    field.split(',').filter(|word| *word != "-").collect()
}

fn integer(word: &str) -> i64 {
    word.parse().expect("the table has a number here")
}

pub(super) fn statuses(words: &[&'static str]) -> Answer {
    Answer::Set(words.iter().map(|word| Answer::Status(Bytes::from(*word))).collect())
}

impl Entry {
    fn parse(line: &'static str) -> Entry {
        let fields: Words = line.split(' ').collect();
        Entry {
            name: fields[0],
            arity: integer(fields[1]),
            flags: words(fields[2]),
            places: fields[3].split(',').map(integer).collect(),
            categories: words(fields[4]),
            tips: words(fields[5]),
            key_specs: fields[6..].iter().copied().map(KeySpec::parse).collect(),
        }
    }

    pub(super) fn is_subcommand(&self) -> bool {
        self.name.contains('|')
    }

    pub(super) fn subcommands(&self) -> impl Iterator<Item = &'static Entry> {
        let prefix = format!("{}|", self.name);
        let behind = TABLE.range(self.name..).map(|(_, entry)| entry);
        let similar = behind.take_while(|entry| entry.name.starts_with(self.name));
        similar.filter(move |entry| entry.name.starts_with(&prefix))
    }

    /// The ten parts that COMMAND tells.
    pub(super) fn answer(&self) -> Answer {
        let subcommands: Vec<Answer> = self.subcommands().map(Entry::answer).collect();
        let mut parts = vec![text(self.name), Answer::Integer(self.arity), statuses(&self.flags)];
        parts.extend(self.places.iter().copied().map(Answer::Integer));
        parts.extend([
            statuses(&self.categories),
            Answer::Set(self.tips.iter().copied().map(text).collect()),
            Answer::Set(self.key_specs.iter().map(KeySpec::answer).collect()),
            if subcommands.is_empty() {
                Answer::Set(subcommands)
            } else {
                Answer::List(subcommands)
            },
        ]);
        Answer::List(parts)
    }
}

impl KeySpec {
    fn parse(field: &'static str) -> KeySpec {
        let parts: Vec<Words> = field.split('/').map(words).collect();
        let begin = match parts[1][..] {
            ["index", index] => Begin::Index(integer(index)),
            ["keyword", keyword, from] => Begin::Keyword { keyword, from: integer(from) },
            _ => Begin::Unknown,
        };
        let numbers: Vec<i64> = parts[2][1..].iter().copied().map(integer).collect();
        let find = match (parts[2][0], &numbers[..]) {
            ("range", &[last, step, limit]) => Find::Range { last, step, limit },
            ("keynum", &[count_at, first, step]) => Find::Counted { count_at, first, step },
            _ => Find::Unknown,
        };
        KeySpec { flags: parts[0].clone(), begin, find }
    }

    fn answer(&self) -> Answer {
        let map = |pairs: Vec<(&'static str, Answer)>| {
            Answer::Map(pairs.into_iter().flat_map(|(name, value)| [text(name), value]).collect())
        };
        let typed = |kind: &'static str, spec| map(vec![("type", text(kind)), ("spec", map(spec))]);
        let numbers = |names: [&'static str; 3], numbers: [i64; 3]| {
            names.into_iter().zip(numbers.map(Answer::Integer)).collect::<Vec<_>>()
        };
        let begin = match self.begin {
            Begin::Index(index) => typed("index", vec![("index", Answer::Integer(index))]),
            Begin::Keyword { keyword, from } => typed(
                "keyword",
                vec![("keyword", text(keyword)), ("startfrom", Answer::Integer(from))],
            ),
            Begin::Unknown => typed("unknown", Vec::new()),
        };
        let find = match self.find {
            Find::Range { last, step, limit } => {
                typed("range", numbers(["lastkey", "keystep", "limit"], [last, step, limit]))
            }
            Find::Counted { count_at, first, step } => typed(
                "keynum",
                numbers(["keynumidx", "firstkey", "keystep"], [count_at, first, step]),
            ),
            Find::Unknown => typed("unknown", Vec::new()),
        };
        map(vec![("flags", statuses(&self.flags)), ("begin_search", begin), ("find_keys", find)])
    }

    /// Its keys in a call, as a client would find them. `None` if the arguments are wrong.
    pub(super) fn keys<'a>(&self, call: &'a [Bytes]) -> Option<Vec<&'a Bytes>> {
        let start = match self.begin {
            Begin::Index(index) => Some(index as usize),
            Begin::Keyword { keyword, from } => {
                let is_keyword = |at: &usize| call[*at].eq_ignore_ascii_case(keyword.as_bytes());
                (from as usize..call.len() - 1).find(is_keyword).map(|at| at + 1)
            }
            Begin::Unknown => None,
        };
        let Some(start) = start else { return Some(Vec::new()) };
        let rest = call.get(start..)?;
        let (keys, step) = match self.find {
            Find::Range { last: last @ 0.., step, .. } => (rest.get(..=last as usize)?, step),
            Find::Range { last, step, limit } => {
                let end =
                    (rest.len() / limit.max(1) as usize + 1).checked_add_signed(last as isize);
                (rest.get(..end?)?, step)
            }
            Find::Counted { count_at, first, step } => {
                let count = number(rest.get(count_at as usize)?)?;
                let length = usize::try_from(count.checked_mul(step)?).ok()?;
                (rest.get(first as usize..)?.get(..length)?, step)
            }
            Find::Unknown => (&rest[..0], 1),
        };
        Some(keys.iter().step_by(step as usize).collect())
    }
}
