//! Random stages among small and prepared transactions, compared with the list of all commits.
//!
//! A second member applies the same entries, but restarts, is copied and collects at other times.

use super::{STORAGE, entry, fold, row, table};
use crate::support::Group;
use bytes::Bytes;
use clocks::GroupId;
use mutants::{Assertions, Bug, ShrunkThresholds, Threshold, plant};
use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};
use sql_rows::limits::STAGES_LEVEL;
use sql_rows::{
    Command, Commit, Direction, Intent, Outcome, Read, ReadError, Span, StageCommand, Staged,
    StagedKey, Timestamp, Write,
};
use std::collections::BTreeMap;

const ROWS: u64 = 24;
const STEPS: usize = 90;
const SEEDS: u8 = 40;

type Rows = BTreeMap<Bytes, Bytes>;
type Verdict = Result<(), String>;

#[derive(Clone, Default)]
struct Transaction {
    number: u128,
    /// What its commit has to do: the last entry and all staged keys.
    reads: Vec<Read>,
    writes: Vec<Write>,
    last: Commit,
    entries: Vec<Vec<StagedKey>>,
    sent: usize,
    /// The number of its attempt, and the earliest timestamp.
    prepared: Option<(u128, Timestamp)>,
    is_discarded: bool,
}

struct World {
    rng: TestRng,
    members: [Group; 2],
    open: Vec<Transaction>,
    committed: Vec<(Timestamp, Transaction)>,
    numbers: u128,
}

fn ensure(holds: bool, what: &str) -> Verdict {
    if holds { Ok(()) } else { Err(what.to_owned()) }
}

impl World {
    fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    fn number(&mut self) -> u128 {
        self.numbers += 1;
        self.numbers
    }

    fn clock(&self) -> Timestamp {
        self.members[0].reader().clock()
    }

    fn enter(&mut self, command: &Command) -> Result<Outcome, String> {
        let [one, other] = self.members.each_mut().map(|member| member.enter(command));
        let [hash, other_hash] = self.members.each_ref().map(Group::chain_hash);
        ensure(one == other && hash == other_hash, "the members differ")?;
        Ok(one)
    }

    fn rows(&self, at: Timestamp, without: u128) -> Rows {
        let mut rows = Rows::new();
        let commits =
            self.committed.iter().filter(|(when, one)| *when <= at && one.number != without);
        for Write { key, value } in commits.flat_map(|(_, one)| one.writes.clone()) {
            match value {
                Some(value) => rows.insert(key, value),
                None => rows.remove(&key),
            };
        }
        rows
    }

    fn begin(&mut self, is_large: bool) {
        let mut new = Transaction { number: self.number(), ..Transaction::default() };
        let since = Timestamp(self.clock().0.saturating_sub(self.below(2)));
        let (first, mut keys) = (self.below(ROWS), Vec::new());
        for number in first..ROWS.min(first + if is_large { 12 } else { 3 }) {
            let (key, value) = (row(number as u32), format!("by {}", new.number).into());
            let (intent, write) = match self.below(8) {
                0..3 => (Intent::Put(Bytes::clone(&value)), Some(Some(value))),
                3 => (Intent::Delete, Some(None)),
                4 | 5 => (Intent::Read, None),
                _ => continue,
            };
            let since = (write.is_none() || self.below(2) == 0).then_some(since);
            new.reads.extend(since.map(|since| Read { span: Span::key(&key), since }));
            new.writes.extend(write.map(|value| Write { key: key.clone(), value }));
            keys.push(StagedKey { key, since, intent });
        }
        match is_large && !keys.is_empty() {
            true => {
                new.entries = keys.chunks(1 + self.below(9) as usize).map(<[_]>::to_vec).collect()
            }
            false => (new.last.reads, new.last.writes) = (new.reads.clone(), new.writes.clone()),
        }
        let start = self.below(ROWS) as u32;
        let range = Span { start: row(start), end: row(start + self.below(3) as u32 * 2) };
        new.reads.push(Read { span: range.clone(), since });
        new.last.reads.push(Read { span: range, since });
        if !new.entries.is_empty() {
            let entries = new.entries.len() as u32;
            new.last.stage = Some(Staged { transaction: new.number, entries });
        }
        self.open.push(new);
    }

    /// Takes the next step of a transaction. Returns it unless it has ended.
    fn go_on(&mut self, mut one: Transaction) -> Result<Option<Transaction>, String> {
        if let Some((transaction, earliest)) = one.prepared.take() {
            let at = (self.below(4) > 0).then(|| Timestamp(earliest.0 + self.below(3)));
            self.enter(&Command::Resolve { transaction, at })?;
            return at.map_or(Ok(Some(one.clone())), |at| self.note_commit(at, one));
        }
        if one.sent > 0 && self.below(12) == 0 {
            self.discard(one.number)?;
            if self.below(2) == 0 {
                self.enter(&fold(one.number, 9))?;
            }
            return Ok(Some(Transaction { is_discarded: true, ..one }));
        }
        // Now and then, a commit overtakes the last entries.
        let outcome = if one.sent < one.entries.len() && (one.sent == 0 || self.below(15) > 0) {
            let number = one.sent - usize::from(one.sent > 1 && self.below(6) == 0);
            let outcome =
                self.enter(&entry(one.number, number as u32, one.entries[number].clone()))?;
            one.sent = one.sent.max(number + usize::from(outcome == Outcome::Done));
            outcome
        } else if self.below(2) == 0 {
            self.enter(&Command::Commit(one.last.clone()))?
        } else {
            let (transaction, commit, decided_in) = (self.number(), one.last.clone(), GroupId(17));
            let prepare =
                Command::Prepare { transaction, decided_in, participants: vec![], commit };
            let outcome = self.enter(&prepare)?;
            if let Outcome::Prepared(earliest) = outcome {
                one.prepared = Some((transaction, earliest));
            }
            outcome
        };
        match outcome {
            Outcome::Committed(at) => self.note_commit(at, one),
            Outcome::Done | Outcome::Prepared(_) | Outcome::Held(_) => Ok(Some(one)),
            Outcome::Staged(_) if one.entries.is_empty() => Ok(Some(one)),
            refused => {
                let is_changed = refused != Outcome::Changed || self.is_superseded(&one);
                ensure(is_changed, "a transaction is refused for no change")?;
                self.discard(one.number).map(|()| None)
            }
        }
    }

    fn is_superseded(&self, one: &Transaction) -> bool {
        one.reads.iter().any(|read| {
            let later = self.committed.iter().filter(|(at, _)| *at > read.since);
            later.flat_map(|(_, other)| &other.writes).any(|write| read.span.contains(&write.key))
        })
    }

    fn discard(&mut self, transaction: u128) -> Verdict {
        self.enter(&Command::Stage(StageCommand::Discard { transaction, renewed: None })).map(drop)
    }

    fn note_commit(
        &mut self,
        at: Timestamp,
        one: Transaction,
    ) -> Result<Option<Transaction>, String> {
        ensure(!one.is_discarded, "a discarded stage commits")?;
        self.committed.push((at, one));
        self.committed.sort_by_key(|(at, _)| *at);
        for (at, one) in &self.committed {
            let before = self.rows(*at, one.number);
            for Read { span, since } in &one.reads {
                let seen = self.rows(*since, one.number);
                let range = span.start.clone()..span.end.clone();
                ensure(seen.range(range.clone()).eq(before.range(range)), "a read is not true")?;
            }
        }
        Ok(None)
    }

    fn step(&mut self) -> Verdict {
        match self.below(26) {
            0..4 if self.open.len() < 4 => {
                let is_large = self.below(2) == 0;
                self.begin(is_large);
            }
            4..7 => {
                let stages = self.members[0].reader().stages().expect("memory does not fail");
                if let Some(stage) = stages.get(self.below(stages.len() as u64 + 1) as usize) {
                    let keys = 1 + self.below(10) as usize;
                    self.enter(&fold(stage.transaction, keys))?;
                }
            }
            7 => {
                let horizon = Timestamp(self.clock().0.saturating_sub(4 + self.below(6)));
                self.enter(&Command::MoveHorizon(horizon))?;
                self.members[1].collect();
            }
            24.. => {
                let until = Timestamp(self.clock().0.saturating_sub(self.below(3)));
                self.enter(&Command::SetAside(until))?;
                self.members[1].collect();
            }
            8 if self.below(2) == 0 => self.members[1] = self.members[1].restarted(),
            8 => self.members[1] = self.members[1].copied(),
            _ if self.open.is_empty() => self.begin(true),
            _ => {
                let place = self.below(self.open.len() as u64) as usize;
                let one = self.open.swap_remove(place);
                let one = self.go_on(one)?;
                self.open.extend(one);
            }
        }
        Ok(())
    }

    /// Whether a prepared transaction may still write there at this timestamp.
    fn is_held(&self, span: &Span, at: Timestamp) -> bool {
        let is_early =
            |one: &&Transaction| one.prepared.is_some_and(|(_, earliest)| earliest <= at);
        self.open
            .iter()
            .filter(is_early)
            .flat_map(|one| &one.writes)
            .any(|one| span.contains(&one.key))
    }

    fn check(&mut self) -> Verdict {
        let reader = self.members[1].reader();
        let at = Timestamp(reader.clock().0.saturating_sub(self.below(6))).max(reader.horizon());
        let (rows, start) = (self.rows(at, 0), self.below(ROWS) as u32);
        for span in [table(), Span { start: row(start), end: row(start + 7) }] {
            let mut expected: Vec<_> = rows.clone().into_iter().collect();
            expected.retain(|(key, _)| span.contains(key));
            for direction in [Direction::Ascending, Direction::Descending] {
                let is_right = match reader.scan(&span, direction, usize::MAX, at) {
                    Err(ReadError::Held(_)) => self.is_held(&span, at),
                    found => found.as_ref() == Ok(&expected) && !self.is_held(&span, at),
                };
                ensure(is_right, "a scan finds other rows")?;
                expected.reverse();
            }
        }
        for key in (start..start + 4).map(row).filter(|key| !self.is_held(&Span::key(key), at)) {
            ensure(reader.get(&key, at) == Ok(rows.get(&key).cloned()), "a get finds another row")?;
        }
        let count = reader.count(STORAGE).expect("memory does not fail").rows;
        ensure(count == self.rows(reader.clock(), 0).len() as u64, "the count is wrong")
    }
}

/// Returns how many stages have committed.
fn run(seed: u8) -> Result<usize, String> {
    let block_bytes = [1, 60, 5000][usize::from(seed % 3)];
    let _shrunk = ShrunkThresholds::new(&[(Threshold::StagedBlockBytes, block_bytes)].into());
    let mut world = World {
        rng: TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]),
        members: [(); 2].map(|()| Group::of_level(STAGES_LEVEL)),
        open: Vec::new(),
        committed: Vec::new(),
        numbers: 0,
    };
    for step in 0..STEPS {
        let verdict = world.step().and_then(|()| world.check());
        verdict.map_err(|what| format!("seed {seed}, step {step}: {what}"))?;
    }
    Ok(world.committed.iter().filter(|(_, one)| one.last.stage.is_some()).count())
}

#[test]
#[ignore = "slow"]
fn stages_commit_whole_and_folding_changes_no_answer() {
    let stages: usize = (0..SEEDS).map(|seed| run(seed).unwrap()).sum();
    assert!(stages > 2 * usize::from(SEEDS), "{stages}");
}

#[test]
#[ignore = "slow"]
fn planted_bugs_of_stages_are_caught() {
    let bugs = [
        Bug::LayerSkippedBackward,
        Bug::StageUncounted,
        Bug::WritersPassStage,
        Bug::RelianceUnheld,
        Bug::LaterReadsUnchecked,
        Bug::FoldOverwrites,
        Bug::LayerUnchecked,
        Bug::StageReopened,
    ];
    let is_missed = |bug: &Bug| {
        let _planted = plant(Some(*bug), Assertions::On);
        (0..=u8::MAX).all(|seed| run(seed).is_ok())
    };
    assert_eq!(bugs.into_iter().filter(is_missed).collect::<Vec<_>>(), []);
}
