//! Runs the golden scripts. The prefix of a line names the transaction: `t1:` is number 1. Rows
//! before `m` are in group 16, the others in group 17.
//!
//! ```text
//! begin        it reads what is committed now
//! long a=value writes a row in pieces of three bytes
//! scan a..d    the rows that it sees from a to d, without d
//! send         sends the next messages of its commit, and shows the answers
//! send g16     sends only the one to this group
//! tell         tells the other groups how the commit has ended
//! ```

use crate::group::Group;
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::limits::MOVES_LEVEL;
use sql_rows::{Command, Holder, Outcome, Reader, RowCount, ShardCommand, Span, Timestamp};
use sql_transactions::{
    Action, Check, Direction, LONG_ROWS_LEVEL, LockTable, Route, Routes, Row, RowSnapshot,
    Savepoint, ShardMover, Transaction, TwoPhaseCommit, Unready, Verdict,
};
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write;
use std::sync::Arc;

type Answer = Result<String, Box<dyn Error>>;

const GROUPS: [GroupId; 2] = [GroupId(16), GroupId(17)];
/// The storage of all rows here.
const TABLE: &str = "tab:";

#[test]
fn scripts() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts");
    for script in std::fs::read_dir(directory).expect("there are scripts") {
        let path = script.expect("the directory is readable").path();
        goldenscript::run(&mut World::new(), &path).expect("the script is readable");
    }
}

/// All rows at one timestamp.
struct Snapshot {
    at: Timestamp,
    readers: BTreeMap<GroupId, Reader>,
    routes: Routes,
}

impl Snapshot {
    fn reader(&self, route: Route) -> Result<&Reader, Unready> {
        let Route::In(group) = route else { return Err(Unready::Unsettled) };
        Ok(&self.readers[&group])
    }
}

impl RowSnapshot for Snapshot {
    fn timestamp(&self) -> Timestamp {
        self.at
    }

    fn feature_level(&self) -> u32 {
        LONG_ROWS_LEVEL
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
        self.reader(self.routes.of(key))?.get(key, self.at).map_err(|_| Unready::Unsettled)
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Result<Vec<Row>, Unready> {
        let mut rows = Vec::new();
        for (piece, route) in self.routes.cut(span) {
            let more = self.reader(route)?.scan(&piece, direction, limit - rows.len(), self.at);
            rows.extend(more.map_err(|_| Unready::Unsettled)?);
        }
        Ok(rows)
    }

    fn places(&self, _: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        Err(Unready::Unsettled)
    }

    fn count(&self, _: u32) -> Result<RowCount, Unready> {
        Err(Unready::Unsettled)
    }
}

struct World {
    groups: BTreeMap<GroupId, Group>,
    routes: Routes,
    locks: LockTable,
    open: BTreeMap<u64, (Transaction, Savepoint)>,
    /// Commits, and their messages that are still to be sent.
    commits: BTreeMap<u64, (TwoPhaseCommit, Vec<(GroupId, Command)>)>,
}

impl World {
    fn new() -> World {
        let mut groups = BTreeMap::from(GROUPS.map(|id| (id, Group::of_level(id, MOVES_LEVEL))));
        let mut enter = |group, command| groups.get_mut(&group).expect("it exists").enter(&command);
        enter(GROUPS[0], Command::Shard(ShardCommand::Join(GROUPS[1])));
        enter(GROUPS[1], Command::Shard(ShardCommand::Begin(Timestamp(1))));
        let mut mover = ShardMover::new(span("m..z"), GROUPS[0], GROUPS, 1000);
        loop {
            let readers = mover.groups().map(|group| groups[&group].reader(0));
            match mover.next(readers.each_ref()).expect("memory does not fail") {
                Action::Send(group, command) => {
                    let group = groups.get_mut(&group).expect("it exists");
                    mover.on_answer(group.enter(&command));
                }
                Action::Done => break,
                action => panic!("nothing is in the way: {action:?}"),
            }
        }
        let table = |id| (id, groups[&id].reader(0).shards().expect("memory does not fail"));
        let routes = Routes::new(&GROUPS.map(table));
        let (locks, open, commits) = Default::default();
        World { groups, routes, locks, open, commits }
    }

    fn enter(&mut self, group: GroupId, command: &Command) -> Outcome {
        self.groups.get_mut(&group).expect("it exists").enter(command)
    }

    fn snapshot(&mut self) -> Arc<Snapshot> {
        let clock = |group: &Group| group.reader(0).clock();
        let at = self.groups.values().map(clock).max().expect("there are groups");
        for group in GROUPS {
            self.enter(group, &Command::Advance(at));
        }
        let readers = self.groups.iter().map(|(id, group)| (*id, group.reader(0))).collect();
        Arc::new(Snapshot { at, readers, routes: self.routes.clone() })
    }

    /// Returns what the groups answer, and how the commit has ended.
    fn send(&mut self, number: u64, only_to: &str) -> Answer {
        if let Some((transaction, _)) = self.open.remove(&number) {
            let parts = self.routes.split(transaction.commit()).map_err(|_| "rows move")?;
            if let Some((group, part)) = parts.first_key_value().filter(|_| parts.len() == 1) {
                let answer = self.enter(*group, &Command::Commit(part.clone()));
                return Ok(format!("{group}: {}\n", outcome(answer)));
            }
            self.commits.insert(number, (TwoPhaseCommit::new(number.into(), parts), Vec::new()));
        }
        let (mut commit, mut requests) = self.commits.remove(&number).ok_or("it is not open")?;
        if requests.is_empty() {
            requests = commit.requests();
        }
        let is_sent = |(group, _): &mut (GroupId, Command)| group.to_string().contains(only_to);
        let mut lines = String::new();
        for (group, command) in requests.extract_if(.., is_sent).collect::<Vec<_>>() {
            let answer = self.enter(group, &command);
            writeln!(lines, "{group}: {}", outcome(answer))?;
            commit.on_answer(group, Some(answer));
        }
        if !requests.is_empty() {
            self.commits.insert(number, (commit, requests));
            return Ok(lines);
        }
        match (commit.waits_for(), commit.verdict()) {
            (Some((_, holder)), _) => writeln!(lines, "waits for {}", holder.transaction)?,
            (None, Some(Verdict::Behind(..))) => writeln!(lines, "lets go")?,
            (None, Some(Verdict::Refused(_))) => writeln!(lines, "refused")?,
            _ => {}
        }
        self.commits.insert(number, (commit, requests));
        Ok(lines)
    }

    fn tell(&mut self, number: u64) -> Answer {
        let (commit, _) = self.commits.get(&number).ok_or("it does not commit")?;
        let (resolutions, mut lines) = (commit.resolutions(), String::new());
        for (group, command) in resolutions {
            writeln!(lines, "{group}: {}", outcome(self.enter(group, &command)))?;
        }
        Ok(lines)
    }
}

impl goldenscript::Runner for World {
    type Command = goldenscript::Command;

    fn run(&mut self, command: &Self::Command, context: &goldenscript::Context) -> Answer {
        let name = context.prefix.as_deref().ok_or("which transaction?")?;
        let number: u64 = name.trim_start_matches('t').parse()?;
        let mut arguments = command.consume_args();
        let written = arguments.next_key();
        let row = arguments.next_pos().unwrap_or_default();
        match command.name.as_str() {
            "begin" => {
                let transaction = Transaction::new(self.snapshot());
                self.open.insert(number, (transaction, Savepoint::default()));
                return Ok(String::new());
            }
            "send" => return self.send(number, row),
            "tell" => return self.tell(number),
            "lock" => {
                let attempt = self.locks.lock(number, &key(row), true, true);
                return Ok(format!("{attempt:?}\n").to_lowercase());
            }
            "unlock" => {
                self.locks.unlock(number, &[key(row)]);
                return Ok(String::new());
            }
            _ => {}
        }
        let (transaction, savepoint) = self.open.get_mut(&number).ok_or("it is not open")?;
        match (command.name.as_str(), written) {
            ("get", _) => {
                let value = read(transaction, row);
                return Ok(match value {
                    Ok(value) => text(&value.unwrap_or_else(|| "none".into())) + "\n",
                    Err(why) => format!("{why:?}\n").to_lowercase(),
                });
            }
            ("scan", _) => {
                let rows =
                    transaction.scan(&span(row), Direction::Ascending, usize::MAX, Check::AtCommit);
                let rows = rows.map_err(|why| format!("{why:?}"))?;
                let row = |(key, stored): &Row| {
                    let value = transaction.whole(key, stored).map_err(|why| format!("{why:?}"));
                    value.map(|value| format!("{}={}", text(&key[TABLE.len()..]), text(&value)))
                };
                let rows = rows.iter().map(row).collect::<Result<Vec<String>, _>>()?;
                return Ok(format!("[{}]\n", rows.join(" ")));
            }
            ("put", Some((row, value))) => transaction.put(key(row), value.to_owned().into()),
            ("long", Some((row, value))) => {
                take_pieces(transaction, row).map_err(|why| format!("{why:?}"))?;
                let mut name = [0; 20];
                name[..value.len()].copy_from_slice(value.as_bytes());
                transaction.put_row(key(row), value.to_owned().into(), 3, name);
            }
            ("delete", _) => {
                take_pieces(transaction, row).map_err(|why| format!("{why:?}"))?;
                transaction.delete(key(row));
            }
            ("savepoint", _) => *savepoint = transaction.savepoint(),
            ("rollback", _) => transaction.roll_back_to(*savepoint),
            (other, _) => return Err(format!("no command {other}").into()),
        }
        Ok(String::new())
    }
}

/// The whole value of a row.
fn read(transaction: &mut Transaction, row: &str) -> Result<Option<Bytes>, Unready> {
    let stored = transaction.get(&key(row), Check::AtCommit)?;
    stored.map(|stored| transaction.whole(&key(row), &stored)).transpose()
}

/// Deletes the pieces of a row that is about to be written or deleted.
fn take_pieces(transaction: &mut Transaction, row: &str) -> Result<(), Unready> {
    if let Some(stored) = transaction.get(&key(row), Check::AtCommit)? {
        transaction.delete_pieces(&key(row), &stored);
    }
    Ok(())
}

fn key(row: &str) -> Bytes {
    format!("{TABLE}{row}").into()
}

fn span(text: &str) -> Span {
    let (start, end) = text.split_once("..").expect("a span has two ends");
    Span { start: key(start), end: key(end) }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn outcome(outcome: Outcome) -> String {
    match outcome {
        Outcome::Committed(at) => format!("committed at {}", at.0),
        Outcome::Prepared(at) => format!("prepared, not before {}", at.0),
        Outcome::Held(Holder { transaction, .. }) => format!("held by {transaction}"),
        other => format!("{other:?}").to_lowercase(),
    }
}
