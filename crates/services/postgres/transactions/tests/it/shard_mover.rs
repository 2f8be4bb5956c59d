//! Movers of rows that lose answers, are slow, or die.

use bytes::Bytes;
use clocks::GroupId;
use sql_rows::limits::{INGESTION_LEVEL, MOVES_LEVEL};
use sql_rows::{
    Command, Commit, Direction, IngestEntry, Outcome, Read, Reader, ShardCommand,
    SortedRowsBuilder, Span, StageCommand, Staged, Timestamp, Write,
};
use sql_transactions::{Action, ShardMover};
use store::Proposable;

use crate::group::{Group, MEMBERS};

const GROUPS: [GroupId; 2] = [GroupId(16), GroupId(17)];
/// No move here takes as many commands.
const STEPS_MAX: u32 = 1000;

struct Groups([Group; 2]);

impl Groups {
    fn new() -> Groups {
        Groups::of_level(MOVES_LEVEL)
    }

    /// They follow the rules of this feature level.
    fn of_level(level: u32) -> Groups {
        Groups(GROUPS.map(|id| Group::of_level(id, level)))
    }

    fn enter(&mut self, group: GroupId, command: &Command) -> Outcome {
        self.0[usize::from(group == GROUPS[1])].enter(command)
    }

    /// The new group takes part from the beginning. So it can show all versions that arrive.
    fn join(&mut self) {
        self.enter(GROUPS[0], &Command::Shard(ShardCommand::Join(GROUPS[1])));
        self.enter(GROUPS[1], &Command::Shard(ShardCommand::Begin(Timestamp(1))));
    }

    fn write(&mut self, row: &str, value: Option<&str>) {
        let value = value.map(|value| Bytes::copy_from_slice(value.as_bytes()));
        let write = Write { key: key(row), value };
        let commit = Command::Commit(Commit { writes: vec![write], ..Commit::default() });
        assert!(matches!(self.enter(GROUPS[0], &commit), Outcome::Committed(_)));
    }

    fn reader(&self, group: GroupId) -> Reader {
        self.0[usize::from(group == GROUPS[1])].reader(0)
    }

    /// Whether the table has left the old group, and may not have arrived.
    fn has_departed(&self) -> bool {
        let shards = self.reader(GROUPS[0]).shards().expect("memory does not fail");
        shards.departure(&table(), GROUPS[1]).is_some()
    }

    fn rows(&self, group: GroupId) -> Vec<(Bytes, Bytes)> {
        let reader = self.reader(group);
        let rows = reader.scan(&table(), Direction::Ascending, usize::MAX, reader.clock());
        rows.expect("they can be read")
    }

    /// Moves the table. `between` runs before each command, and says whether it arrives.
    fn run(&mut self, id: u128, between: impl FnMut(&mut Groups, &ShardCommand) -> bool) {
        let end = self.run_mover(ShardMover::new(table(), GROUPS[0], GROUPS, id), between);
        assert!(matches!(end, None | Some(Action::Done)), "nothing is in the way: {end:?}");
    }

    /// Returns the action that ends the move, or `None` if the mover gives up without an answer.
    fn run_mover(
        &mut self,
        mut mover: ShardMover,
        mut between: impl FnMut(&mut Groups, &ShardCommand) -> bool,
    ) -> Option<Action> {
        for _ in 0..STEPS_MAX {
            let readers = mover.groups().map(|group| self.reader(group));
            let action = mover.next(readers.each_ref()).expect("memory does not fail");
            let Action::Send(group, command) = action else { return Some(action) };
            let arrives = match &command {
                Command::Shard(step) => between(self, step),
                _ => true,
            };
            if arrives {
                mover.on_answer(self.enter(group, &command));
            } else if !mover.is_awaited() {
                return None;
            }
        }
        panic!("the mover does not end");
    }
}

fn key(row: &str) -> Bytes {
    Bytes::copy_from_slice(row.as_bytes())
}

fn table() -> Span {
    Span::prefix(b"t00")
}

/// Ingests and publishes a storage within the moving span before the command with this number.
/// Returns the rows and the count that arrive, or `None` if the span has left by then.
fn arrival_of_ingested_rows(command: usize) -> Option<(usize, u64)> {
    let (mut groups, mut commands, mut is_published) =
        (Groups::of_level(INGESTION_LEVEL), 0, false);
    groups.write("t009", Some("old"));
    groups.run(1, |groups, _| {
        commands += 1;
        if commands != command + 1 || groups.has_departed() {
            return true;
        }
        let mut rows = SortedRowsBuilder::default();
        ["t001a", "t001b"].iter().for_each(|row| rows.push(row.as_bytes(), b"a"));
        let (rows, since) = (rows.finish().unwrap(), groups.reader(GROUPS[0]).clock());
        let entry = IngestEntry { transaction: 7, number: 0, began: 0, since, rows };
        groups.enter(GROUPS[0], &Command::Stage(StageCommand::Ingest(entry)));
        let stage = Some(Staged { transaction: 7, entries: 1 });
        let outcome = groups.enter(GROUPS[0], &Command::Commit(Commit { stage, ..<_>::default() }));
        is_published = matches!(outcome, Outcome::Committed(_));
        true
    });
    let count = groups.reader(GROUPS[1]).count(u32::from_be_bytes(*b"t001")).unwrap();
    is_published.then(|| (groups.rows(GROUPS[1]).len(), count.rows))
}

#[test]
fn a_storage_that_is_published_during_a_move_arrives() {
    let all: Vec<_> = (0..).map_while(arrival_of_ingested_rows).collect();
    assert!(all.len() > 4 && all.iter().all(|arrived| *arrived == (3, 2)), "{all:?}");
}

#[test]
fn the_last_changes_are_sent_until_they_are_answered() {
    let mut groups = Groups::new();
    groups.write("t001", Some("old"));
    let mut lost = 0;
    groups.run(1, |groups, step| {
        match step {
            ShardCommand::Depart { .. } => groups.write("t001", Some("new")),
            ShardCommand::Arrive { .. } if groups.reader(GROUPS[0]).clock() > Timestamp(2) => {
                lost += 1;
                return lost > 2;
            }
            _ => {}
        }
        true
    });
    assert_eq!(lost, 3);
    assert_eq!(groups.rows(GROUPS[1]), [(key("t001"), Bytes::from("new"))]);
}

/// Transactions wait from the departure of the rows to their arrival.
#[test]
fn a_mover_reads_little_while_transactions_wait() {
    const ROWS: usize = 2_000;
    let mut groups = Groups::new();
    (0..ROWS).for_each(|row| groups.write(&format!("t00{row:04}"), Some("value")));
    let mut mover = ShardMover::new(table(), GROUPS[0], GROUPS, 1);
    let (mut waits, mut read_meanwhile) = (false, 0);
    loop {
        let before = groups.0[0].records_read(0);
        let readers = mover.groups().map(|group| groups.reader(group));
        let action = mover.next(readers.each_ref()).expect("memory does not fail");
        if waits {
            read_meanwhile += groups.0[0].records_read(0) - before;
        }
        let Action::Send(group, command) = action else { break };
        match &command {
            // The last changes.
            Command::Shard(ShardCommand::Depart { .. }) => {
                waits = true;
                (0..9).for_each(|row| groups.write(&format!("t00{row:04}"), None));
            }
            Command::Shard(ShardCommand::Own { .. }) => waits = false,
            _ => {}
        }
        mover.on_answer(groups.enter(group, &command));
    }
    assert!((1..ROWS / 10).contains(&read_meanwhile), "{read_meanwhile} records");
    let count = groups.reader(GROUPS[1]).count(u32::from_be_bytes(*b"t000"));
    assert_eq!(count.expect("memory does not fail").rows, ROWS as u64 / 2 - 9);
}

/// Their transaction commits later than another one can that is prepared after the departure.
#[test]
fn rows_are_counted_that_appear_after_their_departure() {
    let mut groups = Groups::new();
    groups.join();
    groups.write("t001", Some("before"));
    let prepare = |transaction, row| Command::Prepare {
        transaction,
        decided_in: GROUPS[1],
        participants: GROUPS.to_vec(),
        commit: Commit {
            writes: vec![Write { key: key(row), value: Some(Bytes::new()) }],
            ..Commit::default()
        },
    };
    groups.enter(GROUPS[0], &prepare(7, "t002"));
    let mut mover = ShardMover::new(table(), GROUPS[0], GROUPS, 1);
    loop {
        let readers = mover.groups().map(|group| groups.reader(group));
        match mover.next(readers.each_ref()).expect("memory does not fail") {
            Action::Send(group, command) => mover.on_answer(groups.enter(group, &command)),
            Action::Settle(group, _) => {
                assert!(groups.has_departed());
                groups.enter(group, &prepare(8, "u001"));
                groups.enter(group, &Command::Resolve { transaction: 7, at: Some(Timestamp(50)) });
            }
            end => break assert_eq!(end, Action::Done),
        }
    }
    let count = groups.reader(GROUPS[1]).count(u32::from_be_bytes(*b"t002"));
    assert_eq!(count.expect("memory does not fail").rows, 1);
}

/// Trap: the group that decides about those transactions has lost its majority.
#[test]
fn a_move_waits_only_for_transactions_that_have_its_rows() {
    let reads = |start: &str, end: &str| Commit {
        reads: vec![Read { span: Span { start: key(start), end: key(end) }, since: Timestamp(1) }],
        ..Commit::default()
    };
    let writes = vec![Write { key: key("u002"), value: Some(Bytes::new()) }];
    let cases = [
        (Commit { writes, ..reads("u", "u001") }, None),
        (reads("t", "t00"), None),
        (reads("t", "t001"), Some(7)),
    ];
    for (commit, expected) in cases {
        let mut groups = Groups::new();
        groups.join();
        groups.write("t001", Some("moved"));
        let (transaction, decided_in, participants) = (7, GROUPS[1], GROUPS.to_vec());
        let prepare = Command::Prepare { transaction, decided_in, participants, commit };
        assert!(matches!(groups.enter(GROUPS[0], &prepare), Outcome::Prepared(_)));
        let mover = ShardMover::new(table(), GROUPS[0], GROUPS, 1);
        let holder = match groups.run_mover(mover, |_, _| true) {
            Some(Action::Settle(_, holder)) => Some(holder.transaction),
            end => {
                assert_eq!(end, Some(Action::Done));
                None
            }
        };
        assert_eq!(holder, expected);
    }
}

/// The old group has removed the deletion before the mover looked for it.
#[test]
fn a_mover_that_is_too_slow_begins_again() {
    let mut groups = Groups::new();
    groups.write("t001", Some("kept"));
    groups.write("t002", Some("deleted"));
    let mut copies = 0;
    groups.run(1, |groups, step| {
        copies += u32::from(matches!(step, ShardCommand::Clear { .. }));
        if matches!(step, ShardCommand::Depart { .. }) && copies == 1 {
            groups.write("t002", None);
            groups.enter(GROUPS[0], &Command::MoveHorizon(Timestamp(3)));
            for member in 0..MEMBERS {
                while groups.0[0].collect(member) {}
            }
        }
        true
    });
    assert_eq!(copies, 2);
    assert_eq!(groups.rows(GROUPS[1]), [(key("t001"), Bytes::from("kept"))]);
}

#[test]
fn the_next_mover_finishes_what_a_dead_one_has_left() {
    let steps: [fn(&ShardCommand) -> bool; 4] = [
        |step| matches!(step, ShardCommand::Clear { .. }),
        |step| matches!(step, ShardCommand::Arrive { .. }),
        |step| matches!(step, ShardCommand::Depart { .. }),
        |step| matches!(step, ShardCommand::Leave { .. }),
    ];
    for is_last in steps {
        let mut groups = Groups::new();
        groups.write("t001", Some("kept"));
        groups.run(1, |_, step| !is_last(step));
        groups.run(2, |_, _| true);
        assert_eq!(groups.rows(GROUPS[1]), [(key("t001"), Bytes::from("kept"))]);
        let storage = u32::from_be_bytes(*b"t001");
        let count = |group| groups.reader(group).count(storage).expect("memory does not fail");
        assert_eq!(GROUPS.map(count).map(|count| count.rows), [0, 1]);
    }
}

/// A command must fit into a log entry, whatever a row's history weighs.
#[test]
fn a_row_with_large_versions_arrives_in_several_commands() {
    const VERSION_BYTES: usize = 100_000;
    const VERSIONS: usize = (16 << 20) / VERSION_BYTES + 1;
    let values = "abc".chars().map(|letter| letter.to_string().repeat(VERSION_BYTES));
    let values: Vec<String> = values.cycle().take(VERSIONS).collect();
    let mut groups = Groups::new();
    groups.join();
    values.iter().for_each(|value| groups.write("t001", Some(value)));

    let mut arrivals = 0;
    groups.run(1, |_, step| {
        if matches!(step, ShardCommand::Arrive { .. }) {
            arrivals += 1;
            let command = Command::Shard(step.clone()).to_bytes();
            assert!(command.len() < (1 << 20) + VERSION_BYTES, "{} bytes", command.len());
        }
        true
    });
    assert!(arrivals > 16, "{arrivals} commands");
    let reader = groups.reader(GROUPS[1]);
    for (at, value) in (1..).map(Timestamp).zip(values) {
        assert!(reader.get(b"t001", at) == Ok(Some(value.into())), "another value at {at:?}");
    }
}

/// The rows were here before. The mover's member has removed them all, and another one is behind.
#[test]
#[ignore = "slow"]
fn no_entry_removes_a_whole_old_copy_at_once() {
    const ROWS: usize = 9_000;
    let mut groups = Groups::new();
    let rows: Vec<Write> = (0..ROWS)
        .map(|row| Write { key: key(&format!("t00{row:04}")), value: Some(Bytes::new()) })
        .collect();
    for writes in rows.chunks(1_000) {
        let commit = Commit { writes: writes.to_vec(), ..Commit::default() };
        groups.enter(GROUPS[0], &Command::Commit(commit));
    }
    groups.run(1, |_, _| true);
    let clock = groups.reader(GROUPS[0]).clock();
    groups.enter(GROUPS[0], &Command::MoveHorizon(clock));
    while groups.0[0].collect(0) {}

    let mut back = ShardMover::new(table(), GROUPS[0], [GROUPS[1], GROUPS[0]], 2);
    let mut removed = Vec::new();
    loop {
        let readers = back.groups().map(|group| groups.reader(group));
        let action = back.next(readers.each_ref()).expect("memory does not fail");
        let Action::Send(group, command) = action else { break };
        back.on_answer(groups.enter(group, &command));
        if matches!(command, Command::Shard(ShardCommand::Clear { .. })) {
            removed.push(groups.0[0].records_written(MEMBERS - 1));
        }
    }
    assert!(removed.iter().sum::<usize>() >= ROWS, "{removed:?}");
    assert!(removed.iter().all(|records| *records < 5_000), "{removed:?}");
}

#[test]
fn nothing_begins_to_move_before_all_members_are_upgraded() {
    let groups = Groups::of_level(MOVES_LEVEL - 1);
    let mut mover = ShardMover::new(table(), GROUPS[1], [GROUPS[0], GROUPS[1]], 1);
    let readers = mover.groups().map(|group| groups.reader(group));
    let action = mover.next(readers.each_ref()).expect("memory does not fail");
    assert_eq!(action, Action::Failed("rows move once all nodes run this version"));
}

/// The mover of an older version died after the rows had left. Clients wait for them.
#[test]
fn what_has_left_arrives_during_an_upgrade_with_all_its_changes() {
    let mut groups = Groups::of_level(MOVES_LEVEL - 1);
    groups.write("t001", Some("read"));
    groups.join();
    groups.write("t001", Some("changed"));
    let depart = ShardCommand::Depart { span: table(), to: GROUPS[1] };
    groups.enter(GROUPS[0], &Command::Shard(depart));

    let elsewhere = Write { key: key("u001"), value: Some(Bytes::new()) };
    let elsewhere = Commit { writes: vec![elsewhere], ..Commit::default() };
    groups.run(1, |groups, step| {
        if matches!(step, ShardCommand::Own { .. }) {
            groups.enter(GROUPS[1], &Command::Commit(elsewhere.clone()));
        }
        true
    });
    let reads = vec![Read { span: Span::key(&key("t001")), since: Timestamp(1) }];
    let stale = Command::Commit(Commit { reads, ..Commit::default() });
    assert_eq!(groups.enter(GROUPS[1], &stale), Outcome::Changed);
}

/// Another mover begins with more rows than have left. It cannot have them depart, and fails.
#[test]
fn rows_that_have_left_arrive_although_another_mover_begins() {
    let mut groups = Groups::new();
    groups.write("t001", Some("kept"));
    let mut is_superseded = false;
    groups.run(1, |groups, step| {
        if matches!(step, ShardCommand::Own { .. }) && !std::mem::replace(&mut is_superseded, true)
        {
            let span = Span { start: key("t"), end: key("u") };
            let expect = Command::Shard(ShardCommand::Expect { span, id: 9 });
            assert_eq!(groups.enter(GROUPS[1], &expect), Outcome::Done);
        }
        true
    });
    assert!(is_superseded);
    assert_eq!(groups.rows(GROUPS[1]), [(key("t001"), Bytes::from("kept"))]);
}

/// Another mover brings the rows meanwhile, and they return to where they were.
#[test]
fn a_late_mover_does_not_move_rows_again() {
    let mut groups = Groups::new();
    groups.write("t001", Some("kept"));
    let mut is_late = false;
    let mover = ShardMover::new(table(), GROUPS[0], GROUPS, 1);
    let end = groups.run_mover(mover, |groups, step| {
        match step {
            ShardCommand::Depart { .. } => groups.write("t001", Some("new")),
            ShardCommand::Arrive { .. } if groups.has_departed() && !is_late => {
                is_late = true;
                groups.run(2, |_, _| true);
                let back = ShardMover::new(table(), GROUPS[0], [GROUPS[1], GROUPS[0]], 3);
                assert_eq!(groups.run_mover(back, |_, _| true), Some(Action::Done));
            }
            _ => {}
        }
        true
    });
    assert!(is_late);
    assert_eq!(end, Some(Action::Failed("another mover was faster")));
    assert_eq!(groups.rows(GROUPS[0]), [(key("t001"), Bytes::from("new"))]);
    assert!(!groups.has_departed());
}

/// It would have to begin again after each command: the old group forgets changes up to its
/// horizon, and this transaction may still make some.
#[test]
fn a_transaction_from_before_the_horizon_has_to_end() {
    let mut groups = Groups::new();
    groups.join();
    groups.write("t001", Some("kept"));
    let held = Write { key: key("t002"), value: Some(Bytes::new()) };
    let prepare = Command::Prepare {
        transaction: 7,
        decided_in: GROUPS[1],
        participants: GROUPS.to_vec(),
        commit: Commit { writes: vec![held], ..Commit::default() },
    };
    assert!(matches!(groups.enter(GROUPS[0], &prepare), Outcome::Prepared(_)));
    (0..5).for_each(|_| groups.write("v001", Some("later")));
    groups.enter(GROUPS[0], &Command::MoveHorizon(Timestamp(5)));
    let end = groups.run_mover(ShardMover::new(table(), GROUPS[0], GROUPS, 1), |_, _| true);
    let Some(Action::Settle(group, holder)) = end else { panic!("it goes on: {end:?}") };
    assert_eq!((group, holder.transaction), (GROUPS[0], 7));
}
