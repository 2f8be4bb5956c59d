//! Runs the golden scripts. Each line is a command for a group, which a prefix names (`g16:` if
//! none).
//!
//! ```text
//! a@3      the transaction has read row a at timestamp 3
//! a..d@3   it has read all rows from a to d, without d
//! a=5      it writes row a; without a value, it deletes the row
//! ```

use crate::support::{Group, read};
use bytes::Bytes;
use clocks::GroupId;
use goldenscript::ArgumentConsumer;
use sql_rows::{
    Command, Commit, Direction, Holder, Outcome, Parts, Place, ReadError, ShardCommand, Span,
    Timestamp, Write,
};
use std::collections::BTreeMap;
use std::error::Error;

type Answer = Result<String, Box<dyn Error>>;

/// The storage of all rows here.
const TABLE: &str = "tab:";
/// The number of the only move.
const MOVE: u128 = 1;

fn run_all(mechanism: &str) {
    let directory = format!("{}/testscripts/{mechanism}", env!("CARGO_MANIFEST_DIR"));
    let scripts = std::fs::read_dir(directory).expect("the mechanism has scripts");
    for script in scripts {
        let path = script.expect("the directory is readable").path();
        goldenscript::run(&mut World::default(), &path).expect("the script is readable");
    }
}

#[test]
fn commits() {
    run_all("commits");
}

#[test]
fn two_phase_commits() {
    run_all("two_phase_commits");
}

#[test]
fn moves() {
    run_all("moves");
}

/// The time table in `lib.rs` has the commands and answers of its script.
#[test]
fn the_worked_transaction_is_true() {
    let table = include_str!("../../src/lib.rs").split("```").nth(1).expect("there is a table");
    let steps = table.lines().filter_map(|line| line.strip_prefix("//! ")).skip(1);
    let steps = steps.filter(|line| !line.is_empty());
    let cells = |line: &'static str| {
        let mut cells = line.split("  ").map(str::trim).filter(|cell| !cell.is_empty());
        (cells.next().expect("a command"), cells.last().expect("an answer"))
    };
    let (commands, answers): (Vec<_>, Vec<_>) = steps.map(cells).unzip();
    let script = include_str!("../../testscripts/commits/two_clients");
    let expected = format!("{}\n---\n{}\n", commands.join("\n"), answers.join("\n"));
    assert!(!commands.is_empty() && script.ends_with(&expected), "{expected}");
}

#[derive(Default)]
struct World {
    groups: BTreeMap<u32, Group>,
}

impl goldenscript::Runner for World {
    type Command = goldenscript::Command;

    fn run(&mut self, command: &Self::Command, context: &goldenscript::Context) -> Answer {
        let id = context.prefix.as_ref().map_or(Ok(16), |prefix| number(prefix))?;
        let mut words = Words::of(command.consume_args())?;
        let mut group = self.groups.remove(&id).unwrap_or_else(Group::new);
        let answer = match command.name.as_str() {
            "get" => get(&group, &words.next()?, words.at()?),
            "rows" => history(&group),
            "places" => places(&group)?,
            "crash" => {
                group = group.restarted();
                String::new()
            }
            "copy" | "own" => {
                let from = self.groups.get(&number(&words.next()?)?).ok_or("no such group")?;
                outcome(group.enter(&bring(from, &command.name, &span(&words.next()?))?))
            }
            name => outcome(group.enter(&words.command(name)?)),
        };
        self.groups.insert(id, group);
        Ok(answer)
    }
}

/// Reads the number in a name such as `g16`.
fn number(name: &str) -> Result<u32, Box<dyn Error>> {
    Ok(name.trim_start_matches('g').parse()?)
}

fn key(row: &str) -> Bytes {
    format!("{TABLE}{row}").into()
}

/// `a..d`, or a single row.
fn span(text: &str) -> Span {
    match text.split_once("..") {
        Some((start, end)) => Span { start: key(start), end: key(end) },
        None => Span::key(&key(text)),
    }
}

/// The arguments of a command.
struct Words {
    plain: std::vec::IntoIter<String>,
    commit: Commit,
    /// `at=9`.
    at: Option<Timestamp>,
}

impl Words {
    fn of(mut arguments: ArgumentConsumer<'_>) -> Result<Words, Box<dyn Error>> {
        let (mut plain, mut commit, mut at) = (Vec::new(), Commit::default(), None);
        while let Some((name, value)) = arguments.next_key() {
            match name {
                "at" => at = Some(Timestamp(value.parse()?)),
                "parts" => {
                    commit.parts = Some(Parts { transaction: 1, count: value.parse()? });
                }
                row => {
                    let value = (!value.is_empty()).then(|| value.to_owned().into());
                    commit.writes.push(Write { key: key(row), value });
                }
            }
        }
        while let Some(word) = arguments.next_pos() {
            match word.split_once('@') {
                Some((rows, since)) => commit.reads.push(read(span(rows), since.parse()?)),
                None => plain.push(word.to_owned()),
            }
        }
        Ok(Words { plain: plain.into_iter(), commit, at })
    }

    fn next(&mut self) -> Result<String, Box<dyn Error>> {
        Ok(self.plain.next().ok_or("a word is missing")?)
    }

    fn at(&self) -> Result<Timestamp, Box<dyn Error>> {
        Ok(self.at.ok_or("at=?")?)
    }

    fn command(mut self, name: &str) -> Result<Command, Box<dyn Error>> {
        Ok(match name {
            "commit" => Command::Commit(self.commit),
            "part" => {
                let (transaction, number) = (1, self.next()?.parse()?);
                Command::Part { transaction, number, writes: self.commit.writes }
            }
            "horizon" => Command::MoveHorizon(self.at()?),
            "advance" => Command::Advance(self.at()?),
            "prepare" => Command::Prepare {
                transaction: self.next()?.parse()?,
                decided_in: GroupId(16),
                participants: vec![GroupId(16), GroupId(17)],
                commit: self.commit,
            },
            "decide" => {
                let transaction = self.next()?.parse()?;
                Command::Decide { transaction, start: Timestamp(0), at: self.at }
            }
            "resolve" => Command::Resolve { transaction: self.next()?.parse()?, at: self.at },
            "forget" => Command::Forget(vec![self.next()?.parse()?]),
            "join" => Command::Shard(ShardCommand::Join(GroupId(number(&self.next()?)?))),
            "expect" => {
                Command::Shard(ShardCommand::Expect { span: span(&self.next()?), id: MOVE })
            }
            "depart" => {
                let (span, to) = (span(&self.next()?), GroupId(number(&self.next()?)?));
                Command::Shard(ShardCommand::Depart { span, to })
            }
            other => return Err(format!("no command {other}").into()),
        })
    }
}

/// What the new group of some rows gets from the old one.
fn bring(old: &Group, step: &str, span: &Span) -> Result<Command, Box<dyn Error>> {
    let (reader, span) = (old.reader(), span.clone());
    let ended = |failure| format!("{failure:?}");
    if step == "copy" {
        let (rows, _) = reader.copy(&span, usize::MAX).map_err(ended)?;
        return Ok(Command::Shard(ShardCommand::Arrive { id: MOVE, rows }));
    }
    let shards = reader.shards().map_err(ended)?;
    let since = shards.departure(&span, GroupId(17)).ok_or("the rows have not left")?;
    let (clock, horizon) = (reader.clock(), reader.horizon());
    let counts = reader.counts(&span).map_err(ended)?;
    Ok(Command::Shard(ShardCommand::Own { span, id: MOVE, since, clock, horizon, counts }))
}

fn outcome(outcome: Outcome) -> String {
    match outcome {
        Outcome::Committed(at) => format!("committed at {}\n", at.0),
        Outcome::Prepared(at) => format!("prepared, not before {}\n", at.0),
        Outcome::Held(Holder { transaction, .. }) => format!("refused: held by {transaction}\n"),
        Outcome::Changed => "refused: what was read has changed\n".to_owned(),
        Outcome::Done => String::new(),
        refused => format!("refused: {refused:?}\n"),
    }
}

fn value(value: Result<Option<Bytes>, ReadError>) -> String {
    match value {
        Ok(Some(value)) => String::from_utf8_lossy(&value).into_owned(),
        Ok(None) => "none".to_owned(),
        Err(ReadError::Held(holder)) => format!("held by {}", holder.transaction),
        Err(refused) => format!("refused: {refused:?}"),
    }
}

fn get(group: &Group, row: &str, at: Timestamp) -> String {
    value(group.reader().get(&key(row), at)) + "\n"
}

/// What readers see of each row, from which timestamp on.
fn history(group: &Group) -> String {
    let reader = group.reader();
    let all = Span::prefix(TABLE.as_bytes());
    let mut rows: BTreeMap<Bytes, Vec<String>> = BTreeMap::new();
    for at in (reader.horizon().0..=reader.clock().0).map(Timestamp) {
        let seen = reader.scan(&all, Direction::Ascending, usize::MAX, at).unwrap_or_default();
        for (row, _) in seen {
            rows.entry(row).or_default();
        }
        for (row, versions) in &mut rows {
            let now = value(reader.get(row, at));
            let is_same = versions.last().is_some_and(|last| last.ends_with(&format!(" {now}")));
            if !is_same {
                versions.push(format!("from {} on {now}", at.0));
            }
        }
    }
    let line = |(row, versions): (Bytes, Vec<String>)| {
        let row = String::from_utf8_lossy(&row[TABLE.len()..]).into_owned();
        format!("{row}: {}\n", versions.join(", "))
    };
    rows.into_iter().map(line).collect()
}

/// Where the rows are that have moved.
fn places(group: &Group) -> Answer {
    let shards = group.reader().shards().map_err(|failure| format!("{failure:?}"))?;
    let name = |row: &Bytes| String::from_utf8_lossy(&row[TABLE.len()..]).into_owned();
    let line = |(span, place): (Span, Option<Place>)| {
        let place = match place? {
            Place::Here { since } => format!("here since {}", since.0),
            Place::Arriving { .. } => "arriving".to_owned(),
            Place::Away { to, since, .. } => format!("in {to} since {}", since.0),
        };
        Some(format!("{}..{}: {place}\n", name(&span.start), name(&span.end)))
    };
    let all = Span { start: key("a"), end: key("z") };
    Ok(shards.pieces(&all).into_iter().filter_map(line).collect())
}
