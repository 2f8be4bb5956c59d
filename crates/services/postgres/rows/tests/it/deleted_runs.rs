//! Scans that hop over deleted rows: what they cost, and that they find what plain scans find.

use crate::support::{Group, write};
use bytes::Bytes;
use clocks::GroupId;
use mutants::{Assertions, Bug, plant};
use proptest::prelude::*;
use sql_rows::limits::{PASSED_VERSIONS_MAX, RUN_BYTES, RUN_MARKS, RUN_ROWS_MIN};
use sql_rows::{
    Command, Commit, DeletedRuns, Direction, PackedRows, Reader, ShardCommand, Span, Timestamp,
    Write,
};
use std::ops::Range;

const DIRECTIONS: [Direction; 2] = [Direction::Ascending, Direction::Descending];

fn job(number: u32) -> Bytes {
    [*b"t001", number.to_be_bytes()].concat().into()
}

fn writes(numbers: Range<u32>, value: Option<u8>) -> Vec<Write> {
    numbers.map(|number| write(&job(number), value)).collect()
}

struct Queue {
    group: Group,
    runs: DeletedRuns,
    direction: Direction,
}

impl Queue {
    fn new(direction: Direction) -> Queue {
        Queue { group: Group::of_level(8), runs: DeletedRuns::default(), direction }
    }

    /// The first jobs that a reader sees, and how many records it has passed for them.
    fn head(&self, reader: &Reader, jobs: usize) -> (Vec<Bytes>, usize) {
        let (all, before) = (Span::prefix(b"t001"), self.group.engine.passed());
        let rows = self
            .runs
            .scan(reader, &all, self.direction, jobs, reader.clock())
            .map(PackedRows::into_rows);
        let keys = rows.expect("they can be read").into_iter().map(|(key, _)| key).collect();
        (keys, self.group.engine.passed() - before)
    }

    /// Deletes the first jobs. Returns how many records the scan has passed.
    fn claim(&mut self, jobs: usize) -> usize {
        let (keys, passed) = self.head(&self.group.reader(), jobs);
        assert_eq!(keys.len(), jobs);
        self.group.commit(vec![], keys.iter().map(|key| write(key, None)).collect());
        passed
    }
}

#[test]
#[ignore = "slow"]
fn a_claim_costs_the_same_after_50_000_others() {
    let mut queue = Queue::new(Direction::Ascending);
    queue.group.commit(vec![], writes(0..50_400, Some(1)));
    let dearest = |queue: &mut Queue| (0..200).map(|_| queue.claim(1)).max();
    let early = dearest(&mut queue);
    (0..100).for_each(|_| _ = queue.claim(500));
    queue.claim(1);
    let late = (1..200).map(|_| queue.claim(1)).max();
    assert!(early.max(late) <= Some(RUN_ROWS_MIN + 10), "{early:?}, and then {late:?}");
}

#[test]
fn new_jobs_between_deleted_ones_are_found_cheaply() {
    const JOBS: u32 = 2_000;
    for direction in DIRECTIONS {
        let mut queue = Queue::new(direction);
        let first_of = |priority: u32| priority * 1_000_000;
        for priority in 0..3 {
            let first = first_of(priority);
            queue.group.commit(vec![], writes(first..first + JOBS, Some(1)));
        }
        queue.claim(3 * JOBS as usize);
        assert_eq!(queue.head(&queue.group.reader(), 1).0, [""; 0]);
        for number in JOBS..JOBS + 200 {
            let jobs = (0..3).map(|priority| write(&job(first_of(priority) + number), Some(1)));
            queue.group.commit(vec![], jobs.collect());
            let passed = queue.claim(3);
            assert!(passed < 8 * RUN_ROWS_MIN, "{direction:?}: {passed} for job {number}");
        }
    }
}

#[test]
fn a_reader_that_is_a_little_behind_hops_too() {
    let mut queue = Queue::new(Direction::Ascending);
    queue.group.commit(vec![], writes(0..6_000, Some(1)));
    queue.claim(5_000);
    for _ in 0..60 {
        let (earlier, claimed) = (queue.group.reader(), queue.head(&queue.group.reader(), 1).0);
        (0..10).for_each(|_| _ = queue.claim(1));
        let (head, passed) = queue.head(&earlier, 1);
        assert_eq!(head, claimed);
        assert!(passed < 2 * RUN_ROWS_MIN, "{passed}");
    }
}

#[test]
fn a_row_that_a_prepared_transaction_writes_into_a_run_is_found() {
    let mut queue = Queue::new(Direction::Ascending);
    queue.group.commit(vec![], [writes(0..1, Some(1)), writes(200..400, Some(1))].concat());
    queue.claim(201);
    queue.head(&queue.group.reader(), 1);
    let commit = Commit { writes: writes(300..301, Some(2)), ..Commit::default() };
    let (decided_in, participants) = (GroupId(17), Vec::new());
    queue.group.enter(&Command::Prepare { transaction: 7, decided_in, participants, commit });
    let at = Some(queue.group.reader().clock());
    // The scan stops before the held row, and renews the run around it.
    queue.group.commit(vec![], writes(100..101, Some(1)));
    assert_eq!(queue.head(&queue.group.reader(), 1).0, [job(100)]);
    queue.group.enter(&Command::Resolve { transaction: 7, at });
    assert_eq!(queue.head(&queue.group.reader(), 9).0, [job(100), job(300)]);
}

#[test]
fn a_row_whose_list_of_changes_is_gone_is_found() {
    let mut queue = Queue::new(Direction::Ascending);
    queue.group.commit(vec![], writes(0..200, Some(1)));
    queue.claim(200);
    queue.head(&queue.group.reader(), 1);
    queue.group.commit(vec![], writes(100..101, Some(2)));
    queue.group.enter(&Command::MoveHorizon(Timestamp(u64::MAX)));
    queue.group.collect();
    assert_eq!(queue.head(&queue.group.reader(), 1).0, [job(100)]);
}

#[test]
fn a_move_ends_the_runs() {
    let mut queue = Queue::new(Direction::Ascending);
    queue.group.commit(vec![], writes(0..1_001, Some(1)));
    queue.claim(1_000);
    let passed = |queue: &Queue| [(); 2].map(|()| queue.head(&queue.group.reader(), 1).1 / 1_000);
    assert_eq!(passed(&queue), [1, 0]);
    let arrival = ShardCommand::Expect { span: Span::prefix(b"t002"), id: 1 };
    queue.group.enter(&Command::Shard(arrival));
    assert_eq!(passed(&queue), [1, 0]);
}

#[test]
fn runs_are_forgotten_beyond_their_memory() {
    const KEY_BYTES: usize = 16 << 10;
    let mut queue = Queue::new(Direction::Ascending);
    queue.group.commit(vec![], writes(0..1_001, Some(1)));
    queue.claim(1_000);
    let passed = |queue: &Queue| queue.head(&queue.group.reader(), 1).1 / 1_000;
    assert_eq!([passed(&queue), passed(&queue)], [1, 0]);
    // The keys around each further run are long.
    let spans = (0..=RUN_BYTES / KEY_BYTES / 2 + RUN_MARKS).map(|run| {
        let key = |end: u8, bytes| [&b"t002"[..], &run.to_be_bytes(), &vec![end; bytes]].concat();
        let rows = (1..=RUN_ROWS_MIN as u8).map(|row| Bytes::from(key(row, 1)));
        let [start, end] = [0, u8::MAX].map(|end| key(end, KEY_BYTES).into());
        (Span { start, end }, rows.collect::<Vec<_>>())
    });
    let (spans, rows): (Vec<Span>, Vec<Vec<Bytes>>) = spans.unzip();
    for value in [Some(1), None] {
        queue.group.commit(vec![], rows.iter().flatten().map(|row| write(row, value)).collect());
    }
    let reader = queue.group.reader();
    let earlier = Timestamp(reader.clock().0 - 2);
    for span in spans {
        assert_eq!(
            queue.runs.scan(&reader, &span, queue.direction, 1, reader.clock()),
            Ok(PackedRows::default())
        );
    }
    let (all, before) = (Span::prefix(b"t001"), queue.group.engine.passed());
    queue.runs.scan(&reader, &all, queue.direction, 1, earlier).expect("it can be read");
    assert!(queue.group.engine.passed() - before > 1_000, "the first run is still known");
}

/// Of so many rows, one is left after scattered deletions.
const SPACING: u32 = 20;

fn scattered(numbers: Range<u32>, spacing: u32) -> Vec<Write> {
    numbers.map(|number| write(&job(number), number.is_multiple_of(spacing).then_some(1))).collect()
}

/// The rows at a timestamp, and how many records the scan has passed.
fn scan_at(queue: &Queue, at: u64) -> (Vec<(Bytes, Bytes)>, usize) {
    let (reader, all) = (queue.group.reader(), Span::prefix(b"t001"));
    let before = queue.group.engine.passed();
    let rows = queue.runs.scan(&reader, &all, queue.direction, usize::MAX, Timestamp(at));
    (rows.expect("it can be read").into_rows(), queue.group.engine.passed() - before)
}

#[test]
fn scattered_deletions_are_set_aside_and_stay_visible_to_old_snapshots() {
    const ROWS: u32 = 100;
    for direction in DIRECTIONS {
        let mut queue = Queue::new(direction);
        queue.group.commit(vec![], writes(0..SPACING * ROWS, Some(0)));
        queue.group.commit(vec![], scattered(0..SPACING * ROWS, SPACING));
        let [old, new] = [1, 2].map(|at| scan_at(&queue, at).0);
        assert_eq!([old.len(), new.len()], [SPACING * ROWS, ROWS].map(|rows| rows as usize));
        queue.group.enter(&Command::SetAside(Timestamp(2)));
        queue.group.collect();
        assert_eq!((scan_at(&queue, 1).0, scan_at(&queue, 2).0), (old, new.clone()));
        // The engine's tombstones are gone after a merge, and a copy has none.
        queue.group = queue.group.copied();
        assert_eq!(scan_at(&queue, 2), (new, ROWS as usize + 1));
        assert_eq!(queue.group.reader().changed_at(&job(1)), Ok(Timestamp(2)));
        let planted = plant(Some(Bug::AsideSkipped), Assertions::On);
        assert_eq!(scan_at(&queue, 1).0.len(), ROWS as usize);
        drop(planted);

        let records = queue.group.records();
        queue.group.enter(&Command::MoveHorizon(Timestamp(2)));
        queue.group.collect();
        assert!(records - queue.group.records() >= (2 * SPACING * ROWS - ROWS) as usize);
    }
}

#[test]
fn an_old_snapshot_reads_the_replaced_versions_in_one_pass() {
    for direction in DIRECTIONS {
        let mut queue = Queue::new(direction);
        (0..3).for_each(|value| _ = queue.group.commit(vec![], writes(0..500, Some(value))));
        let expected = [1, 2].map(|at| scan_at(&queue, at).0);
        let scans = |queue: &Queue| {
            let before = queue.group.engine.scans();
            assert_eq!([1, 2].map(|at| scan_at(queue, at).0), expected);
            (queue.group.engine.scans() - before) / 2
        };
        assert!(expected[0].iter().all(|(_, value)| value[0] == 0));
        assert!(expected[1].iter().all(|(_, value)| value[0] == 1));
        assert_eq!(scans(&queue), 3, "the rows, the first changed row, and the pass");
        for _ in 0..PASSED_VERSIONS_MAX {
            queue.group.commit(vec![], writes(250..251, Some(9)));
        }
        assert_eq!(scans(&queue), 5, "the pass seeks beyond the versions of a hot row");
    }
}

/// Rows of the random tests, of which several make a run.
const ROWS: u32 = 400;

#[derive(Clone, Debug)]
enum Step {
    Write(Range<u32>, Option<u8>),
    /// Deletes all rows but one in so many.
    Scatter(u32),
    /// Prepares a transaction, or commits the prepared one at its earliest timestamp.
    PrepareOrCommit(u32),
    /// So many commits happen elsewhere.
    Advance(u64),
    MoveHorizon {
        age: u64,
    },
    SetAside {
        age: u64,
    },
    KeepReader,
    Scan(Scan),
}

#[derive(Clone, Debug)]
struct Scan {
    rows: Range<u32>,
    direction: Direction,
    limit: usize,
    /// Counts back from the newest one.
    reader: usize,
    age: u64,
}

fn step() -> impl Strategy<Value = Step> {
    let rows = |most| (0..ROWS, 1..most).prop_map(|(first, count)| first..ROWS.min(first + count));
    let seldom = |most| prop_oneof![3 => Just(0), 1 => 1..most];
    let scan = (
        prop_oneof![Just(0..ROWS), rows(ROWS)],
        prop::sample::select(&DIRECTIONS[..]),
        prop_oneof![1..4_usize, 14..24_usize, Just(usize::MAX)],
        seldom(3_u64),
        seldom(4),
    );
    let scan = scan.prop_map(|(rows, direction, limit, reader, age)| {
        Step::Scan(Scan { rows, direction, limit, reader: reader as usize, age })
    });
    prop_oneof![
        4 => rows(ROWS).prop_map(|rows| Step::Write(rows, None)),
        4 => (rows(3), any::<u8>()).prop_map(|(rows, value)| Step::Write(rows, Some(value))),
        2 => (9..20_u32).prop_map(Step::Scatter),
        1 => (0..ROWS).prop_map(Step::PrepareOrCommit),
        2 => (1..600_u64).prop_map(Step::Advance),
        1 => (0..2_000_u64).prop_map(|age| Step::MoveHorizon { age }),
        2 => (0..4_u64).prop_map(|age| Step::SetAside { age }),
        1 => Just(Step::KeepReader),
        14 => scan,
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    #[ignore = "slow"]
    fn scans_that_hop_find_what_plain_ones_find(steps in prop::collection::vec(step(), 30..90)) {
        let Queue { mut group, runs, .. } = Queue::new(Direction::Ascending);
        group.commit(vec![], writes(0..ROWS, Some(0)));
        let (mut readers, mut prepared) = (Vec::new(), None);
        for (step, number) in steps.into_iter().zip(1..) {
            let clock = group.reader().clock().0;
            match step {
                Step::Write(rows, value) => _ = group.commit(vec![], writes(rows, value)),
                Step::Scatter(spacing) => _ = group.commit(vec![], scattered(0..ROWS, spacing)),
                Step::PrepareOrCommit(row) => if let Some((transaction, at)) = prepared.take() {
                    group.enter(&Command::Resolve { transaction, at });
                } else {
                    let writes = writes(row..row + 1, Some(1));
                    let commit = Commit { writes, ..Commit::default() };
                    let (transaction, decided_in, participants) = (number, GroupId(17), vec![]);
                    let part = Command::Prepare { transaction, decided_in, participants, commit };
                    group.enter(&part);
                    prepared = Some((transaction, Some(group.reader().clock())));
                },
                Step::Advance(by) => _ = group.enter(&Command::Advance(Timestamp(clock + by))),
                Step::MoveHorizon { age } => {
                    group.enter(&Command::MoveHorizon(Timestamp(clock.saturating_sub(age))));
                    group.collect();
                }
                Step::SetAside { age } => {
                    group.enter(&Command::SetAside(Timestamp(clock.saturating_sub(age))));
                    group.collect();
                }
                Step::KeepReader => readers.push(group.reader()),
                Step::Scan(Scan { rows, direction, limit, reader, age }) => {
                    let newest = group.reader();
                    let reader = readers.iter().chain([&newest]).nth_back(reader);
                    let reader = reader.unwrap_or(&newest);
                    let at = Timestamp(reader.clock().0.saturating_sub(age));
                    let span = Span { start: job(rows.start), end: job(rows.end) };
                    let plain = reader.scan(&span, direction, limit, at);
                    let hopping = runs.scan(reader, &span, direction, limit, at);
                    prop_assert_eq!(hopping.map(PackedRows::into_rows), plain);
                }
            }
        }
    }
}
