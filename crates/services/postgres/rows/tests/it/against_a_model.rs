//! Random transactions, restarts, copies and horizons, compared with a list of all states.

use crate::support::{Group, key, read, write};
use bytes::Bytes;
use proptest::prelude::*;
use sql_rows::{Command, Direction, Outcome, Read, RowCount, Span, Timestamp};
use std::collections::BTreeMap;

/// Some keys begin with others, and some hold zero bytes.
const KEYS: [&str; 8] =
    ["t001", "t001\0", "t001\0\0", "t001\u{1}", "t001a", "t002", "t002\0a", "t003"];

#[derive(Clone, Debug)]
enum Step {
    /// Reads are (first key, last key, age), writes (key, value).
    Commit {
        reads: Vec<(usize, usize, u64)>,
        writes: BTreeMap<usize, Option<u8>>,
    },
    MoveHorizon {
        age: u64,
    },
    SetAside {
        age: u64,
    },
    Collect,
    Restart,
    Copy,
}

fn step() -> impl Strategy<Value = Step> {
    let reads = prop::collection::vec((0..KEYS.len(), 0..KEYS.len(), 0..4u64), 0..3);
    let writes = prop::collection::btree_map(0..KEYS.len(), any::<Option<u8>>(), 0..4);
    prop_oneof![
        12 => (reads, writes).prop_map(|(reads, writes)| Step::Commit { reads, writes }),
        1 => (0..6u64).prop_map(|age| Step::MoveHorizon { age }),
        2 => (0..3u64).prop_map(|age| Step::SetAside { age }),
        3 => Just(Step::Collect),
        1 => Just(Step::Restart),
        1 => Just(Step::Copy),
    ]
}

/// The rows after each commit, and what each commit changed.
struct Model {
    states: Vec<BTreeMap<Bytes, Bytes>>,
    changes: Vec<Vec<Bytes>>,
    horizon: u64,
}

impl Model {
    fn clock(&self) -> u64 {
        self.states.len() as u64 - 1
    }

    fn commit(&mut self, reads: &[Read], writes: &[sql_rows::Write]) -> Outcome {
        if reads.iter().any(|read| read.since.0 < self.horizon) {
            return Outcome::TooOld;
        }
        let has_changed = |read: &Read| {
            let later = &self.changes[read.since.0 as usize + 1..];
            later.iter().flatten().any(|key| read.span.contains(key))
        };
        if reads.iter().any(has_changed) {
            return Outcome::Changed;
        }
        let mut state = self.states.last().expect("there is a first one").clone();
        let mut changed = Vec::new();
        for sql_rows::Write { key, value } in writes {
            let before = match value {
                Some(value) => state.insert(key.clone(), value.clone()),
                None => state.remove(key),
            };
            if before.is_some() || value.is_some() {
                changed.push(key.clone());
            }
        }
        self.states.push(state);
        self.changes.push(changed);
        Outcome::Committed(Timestamp(self.clock()))
    }

    fn check(&self, group: &Group) {
        let reader = group.reader();
        assert_eq!(reader.clock().0, self.clock());
        let all = Span::prefix(b"t00");
        for at in self.horizon..=self.clock() {
            let state = &self.states[at as usize];
            let rows = |direction, limit| {
                reader.scan(&all, direction, limit, Timestamp(at)).expect("memory does not fail")
            };
            let expected = state.iter().map(|(key, value)| (key.clone(), value.clone()));
            assert_eq!(
                rows(Direction::Ascending, usize::MAX),
                expected.clone().collect::<Vec<_>>()
            );
            let last = expected.rev().take(2).collect::<Vec<_>>();
            assert_eq!(rows(Direction::Descending, 2), last);
            let sorted = reader.get_sorted(&KEYS.map(str::as_bytes), usize::MAX, Timestamp(at));
            assert_eq!(sorted.map(|rows| rows.into_rows()), Ok(rows(Direction::Ascending, 9)));
            for key in KEYS.map(key) {
                assert_eq!(reader.get(&key, Timestamp(at)), Ok(state.get(&key).cloned()));
            }
        }
        let newest = self.states.last().expect("there is a first one");
        let first = || newest.iter().filter(|(key, _)| key.starts_with(b"t001"));
        let expected = RowCount {
            rows: first().count() as u64,
            bytes: first().map(|(key, value)| (key.len() + value.len()) as u64).sum(),
        };
        assert_eq!(reader.count(u32::from_be_bytes(*b"t001")), Ok(expected));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(192))]
    #[test]
    #[ignore = "slow"]
    fn a_group_does_what_the_model_does(steps in prop::collection::vec(step(), 1..40)) {
        let mut group = Group::of_level(8);
        let mut model =
            Model { states: vec![BTreeMap::new()], changes: vec![Vec::new()], horizon: 0 };
        for step in steps {
            match step {
                Step::Commit { reads, writes } => {
                    let reads: Vec<Read> = reads.into_iter().map(|(first, last, age)| {
                        let (first, last) = (key(KEYS[first]), key(KEYS[last]));
                        let span = if first < last {
                            Span { start: first, end: last }
                        } else {
                            Span::key(&first)
                        };
                        read(span, model.clock().saturating_sub(age))
                    }).collect();
                    let writes: Vec<sql_rows::Write> = writes
                        .into_iter()
                        .map(|(row, value)| write(&key(KEYS[row]), value))
                        .collect();
                    let expected = model.commit(&reads, &writes);
                    prop_assert_eq!(group.commit(reads, writes), expected);
                }
                Step::MoveHorizon { age } => {
                    let horizon = model.clock().saturating_sub(age);
                    group.enter(&Command::MoveHorizon(Timestamp(horizon)));
                    model.horizon = model.horizon.max(horizon);
                }
                Step::SetAside { age } => {
                    group.enter(&Command::SetAside(Timestamp(model.clock().saturating_sub(age))));
                }
                Step::Collect => group.collect(),
                Step::Restart => group = group.restarted(),
                Step::Copy => group = group.copied(),
            }
            model.check(&group);
        }
    }
}
