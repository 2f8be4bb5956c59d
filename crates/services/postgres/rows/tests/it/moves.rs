//! Rows that move from one group to another.

use crate::support::{Group, key, read, write};
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::{Command, Direction, Outcome, Place, ShardCommand, Span, Timestamp};

const NEW: GroupId = GroupId(17);

fn shard(group: &mut Group, command: ShardCommand) -> Outcome {
    group.enter(&Command::Shard(command))
}

fn table() -> Span {
    Span::prefix(b"t00")
}

/// Brings all rows of the table that have changed after a timestamp.
fn bring(old: &Group, new: &mut Group, id: u128, after: u64) {
    let reader = old.reader();
    let changed = reader.changed(&table(), Timestamp(after)).expect("memory does not fail");
    let row = |key| reader.copy_row(key).expect("memory does not fail");
    let rows = changed.into_iter().filter_map(row).collect();
    assert_eq!(shard(new, ShardCommand::Arrive { id, rows }), Outcome::Done);
}

#[test]
fn moved_rows_keep_their_versions_and_take_transactions_at_one_group_only() {
    let (mut old, mut new) = (Group::new(), Group::new());
    shard(&mut old, ShardCommand::Join(NEW));
    let rows: Vec<Bytes> = (0..40).map(|row| key(&format!("t00{row:02}"))).collect();
    for value in 1..=3 {
        old.commit(vec![], rows.iter().map(|row| write(row, Some(value))).collect());
    }
    old.commit(vec![], vec![write(&rows[5], None)]);
    old.enter(&Command::SetAside(Timestamp(4)));
    old.collect();

    // An attempt that was given up leaves rows behind.
    shard(&mut new, ShardCommand::Expect { span: table(), id: 1 });
    bring(&old, &mut new, 1, 0);
    assert_eq!(shard(&mut new, ShardCommand::Expect { span: table(), id: 2 }), Outcome::Done);
    assert_eq!(shard(&mut new, ShardCommand::Clear { span: table(), id: 2 }), Outcome::Done);
    let late = ShardCommand::Arrive { id: 1, rows: Vec::new() };
    shard(&mut new, late);
    let (copied, is_whole) = old.reader().copy(&table(), usize::MAX).expect("memory does not fail");
    assert!(is_whole);
    shard(&mut new, ShardCommand::Arrive { id: 2, rows: copied });

    // Transactions go on meanwhile, and one of them is still prepared when the rows depart.
    old.commit(vec![], vec![write(&rows[6], None), write(&rows[7], Some(9))]);
    let commit = sql_rows::Commit { writes: vec![write(&rows[8], Some(8))], ..Default::default() };
    let (decided_in, participants) = (GroupId(16), vec![]);
    old.enter(&Command::Prepare { transaction: 7, decided_in, participants, commit });
    assert_eq!(shard(&mut old, ShardCommand::Depart { span: table(), to: NEW }), Outcome::Done);
    assert_eq!(old.commit(vec![], vec![write(&rows[0], Some(1))]), Outcome::Elsewhere);
    assert_eq!(old.commit(vec![read(table(), 5)], vec![]), Outcome::Elsewhere);
    old.enter(&Command::Resolve { transaction: 7, at: Some(Timestamp(9)) });
    bring(&old, &mut new, 2, 4);
    let counts = old.reader().counts(&table()).expect("memory does not fail");
    let shards = old.reader().shards().expect("memory does not fail");
    let since = shards.departure(&table(), NEW).expect("they have left");
    let (clock, horizon) = (Timestamp(9), Timestamp(0));
    let own = |id| {
        let counts = counts.clone();
        ShardCommand::Own { span: table(), id, since, clock, horizon, counts }
    };
    assert_eq!(shard(&mut new, own(1)), Outcome::Elsewhere, "another attempt goes on");
    assert_eq!(shard(&mut new, own(2)), Outcome::Done);
    assert_eq!(shard(&mut new, own(2)), Outcome::Done, "it is sent again");

    let seen = |group: &Group, at| {
        let rows = group.reader().scan(&table(), Direction::Ascending, usize::MAX, Timestamp(at));
        rows.expect("they are there")
    };
    let mut new = new.copied();
    for at in 1..=9 {
        assert_eq!(seen(&new, at), seen(&old, at), "at {at}");
    }
    assert_eq!(new.reader().counts(&table()), Ok(counts.clone()));
    let counted = |group: &Group| group.reader().count(u32::from_be_bytes(*b"t000"));
    assert_eq!(counted(&new), counted(&old));
    let stale = vec![read(Span::key(&rows[8]), 8)];
    assert_eq!(new.commit(stale, vec![]), Outcome::Changed, "it changed before the move");
    let current = vec![read(table(), 9)];
    let written = vec![write(&rows[0], Some(1))];
    assert_eq!(new.commit(current, written), Outcome::Committed(Timestamp(10)));

    removes_its_copy(old, new, since);
}

/// The old copy goes once nobody can read it, and the rows can come back.
fn removes_its_copy(mut old: Group, mut new: Group, since: Timestamp) {
    let counted = |group: &Group| group.reader().count(u32::from_be_bytes(*b"t000"));
    let counts = old.reader().counts(&table()).expect("memory does not fail");
    let leave = Command::Shard(ShardCommand::Leave { span: table(), since, counts });
    old.enter(&leave);
    old.enter(&leave);
    assert_eq!(counted(&old).map(|count| count.rows), Ok(0));
    let pieces = old.reader().shards().expect("memory does not fail").pieces(&table());
    assert!(matches!(pieces[..], [(_, Some(Place::Away { to: NEW, has_arrived: true, .. }))]));
    old.enter(&Command::MoveHorizon(Timestamp(9)));
    old.collect();
    let rows = old.reader().copy(&table(), usize::MAX).map(|(rows, _)| rows.len());
    assert_eq!(rows, Ok(0));

    let expect = ShardCommand::Expect { span: table(), id: 3 };
    assert_eq!(shard(&mut new, expect.clone()), Outcome::Elsewhere, "it has them");
    assert_eq!(shard(&mut old, expect), Outcome::Done);
}

#[test]
fn definitions_stay_in_the_first_group_and_change_in_all() {
    let mut group = Group::new();
    let definition = Bytes::from_static(b"\0\0\0\x01table");
    let writes = || vec![write(&definition, Some(1))];
    assert_eq!(group.commit(vec![], writes()), Outcome::Committed(Timestamp(1)));
    group.commit(vec![], vec![write(&key("t001"), Some(1))]);
    assert_eq!(group.reader().shared_since(), Ok(Timestamp(1)));
    shard(&mut group, ShardCommand::Join(NEW));
    assert_eq!(group.commit(vec![], writes()), Outcome::Elsewhere);
    let prepare = |participants| Command::Prepare {
        transaction: 7,
        decided_in: NEW,
        participants,
        commit: sql_rows::Commit { writes: writes(), ..Default::default() },
    };
    assert_eq!(group.enter(&prepare(vec![GroupId(16)])), Outcome::Elsewhere);
    assert_eq!(group.enter(&prepare(vec![GroupId(16), NEW])), Outcome::Prepared(Timestamp(3)));
    assert_eq!(group.reader().shared_since(), Ok(Timestamp(3)), "it may change");
    group.enter(&Command::Resolve { transaction: 7, at: None });
    assert_eq!(group.reader().shared_since(), Ok(Timestamp(1)));

    // A group that never had the row notes that it is gone.
    let mut other = Group::new();
    let delete = vec![write(&definition, None)];
    assert_eq!(other.commit(vec![], delete), Outcome::Committed(Timestamp(1)));
    let stale = vec![read(Span::key(&definition), 0)];
    assert_eq!(other.commit(stale, vec![]), Outcome::Changed);
    let span = Span { start: definition, end: key("t") };
    assert_eq!(shard(&mut group, ShardCommand::Depart { span, to: NEW }), Outcome::Elsewhere);
}

/// Moves the whole table. Returns when it left.
fn move_all(old: &mut Group, new: &mut Group, to: GroupId, id: u128) -> Timestamp {
    assert_eq!(shard(new, ShardCommand::Expect { span: table(), id }), Outcome::Done);
    assert_eq!(shard(new, ShardCommand::Clear { span: table(), id }), Outcome::Done);
    assert_eq!(shard(old, ShardCommand::Depart { span: table(), to }), Outcome::Done);
    let reader = old.reader();
    let shards = reader.shards().expect("memory does not fail");
    let since = shards.departure(&table(), to).expect("they have left");
    let (rows, _) = reader.copy(&table(), usize::MAX).expect("memory does not fail");
    assert_eq!(shard(new, ShardCommand::Arrive { id, rows }), Outcome::Done);
    assert_eq!(shard(new, own(old, id, since)), Outcome::Done);
    since
}

fn own(old: &Group, id: u128, since: Timestamp) -> ShardCommand {
    let reader = old.reader();
    let counts = reader.counts(&table()).expect("memory does not fail");
    let (clock, horizon) = (reader.clock(), reader.horizon());
    ShardCommand::Own { span: table(), id, since, clock, horizon, counts }
}

fn leave(old: &mut Group, since: Timestamp) {
    let counts = old.reader().counts(&table()).expect("memory does not fail");
    shard(old, ShardCommand::Leave { span: table(), since, counts });
}

fn count(group: &Group) -> u64 {
    let count = group.reader().count(u32::from_be_bytes(*b"t000"));
    count.expect("memory does not fail").rows
}

const FIRST: GroupId = GroupId(16);

#[test]
fn rows_that_come_back_before_their_old_copy_is_removed_are_counted_once() {
    let (mut first, mut second) = (Group::new(), Group::new());
    shard(&mut first, ShardCommand::Join(NEW));
    let rows: Vec<Bytes> = (0..9).map(|row| key(&format!("t000{row}"))).collect();
    first.commit(vec![], rows.iter().map(|row| write(row, Some(1))).collect());
    for id in [1, 3, 5] {
        let since = move_all(&mut first, &mut second, NEW, id);
        leave(&mut first, since);
        assert_eq!((count(&first), count(&second)), (0, 9));
        let since = move_all(&mut second, &mut first, FIRST, id + 1);
        leave(&mut second, since);
        assert_eq!((count(&first), count(&second)), (9, 0));
    }
}

/// The mover died before it told the old group, and the rows have gone on to a third one. What the
/// old group still has is no longer true.
#[test]
fn rows_that_have_gone_on_do_not_come_again() {
    const THIRD: GroupId = GroupId(18);
    let (mut first, mut second, mut third) = (Group::new(), Group::new(), Group::new());
    shard(&mut first, ShardCommand::Join(NEW));
    let row = key("t0001");
    first.commit(vec![], vec![write(&row, Some(1))]);
    let since = move_all(&mut first, &mut second, NEW, 1);
    let gone = move_all(&mut second, &mut third, THIRD, 2);
    leave(&mut second, gone);
    assert!(gone > since);

    let places = |group: &Group| group.reader().shards().expect("memory does not fail");
    assert!(places(&second).had_after(&table(), since));
    assert_eq!(shard(&mut second, ShardCommand::Expect { span: table(), id: 3 }), Outcome::Done);
    assert!(places(&second).had_after(&table(), since), "another attempt forgets nothing");
    let old = own(&first, 3, since);
    assert_eq!(shard(&mut second, old), Outcome::Done, "there is nothing left to do");
    let pieces = places(&second).pieces(&table());
    let still_gone = Place::Arriving { id: 3, gone: Some((THIRD, gone)) };
    assert_eq!(pieces, [(table(), Some(still_gone))]);

    // A departure that was sent long ago, and arrives now, finds that they have left.
    leave(&mut first, since);
    let late = ShardCommand::Depart { span: table(), to: NEW };
    assert_eq!(shard(&mut first, late), Outcome::Elsewhere);
}

/// Members remove old records in their own time. Commands must have the same effect at all of them.
#[test]
fn members_agree_on_moves_whatever_they_have_removed() {
    let (mut first, mut second) = (Group::new(), Group::new());
    shard(&mut first, ShardCommand::Join(NEW));
    let [kept, deleted] = ["t0001", "t0002"].map(key);
    first.commit(vec![], vec![write(&kept, Some(1)), write(&deleted, Some(1))]);
    first.commit(vec![], vec![write(&deleted, None)]);
    let since = move_all(&mut first, &mut second, NEW, 1);
    leave(&mut first, since);
    second.commit(vec![], vec![write(&kept, Some(2)), write(&deleted, Some(2))]);
    second.commit(vec![], vec![write(&deleted, None)]);

    first.enter(&Command::MoveHorizon(since));
    let mut other = first.copied();
    other.collect();
    assert!(other.records() < first.records());
    for member in [&mut first, &mut other] {
        let span = table();
        shard(member, ShardCommand::Expect { span: span.clone(), id: 2 });
        shard(member, ShardCommand::Clear { span: span.clone(), id: 2 });
        let (rows, _) = second.reader().copy(&span, usize::MAX).expect("memory does not fail");
        shard(member, ShardCommand::Arrive { id: 2, rows: rows.clone() });
        // The deletion has arrived, and one of the members removes it.
        member.enter(&Command::Advance(Timestamp(50)));
        member.enter(&Command::MoveHorizon(Timestamp(50)));
    }
    other.collect();
    second.commit(vec![], vec![write(&deleted, Some(3))]);
    let rows = second.reader().copy(&table(), usize::MAX).expect("memory does not fail").0;
    for member in [&mut first, &mut other] {
        shard(member, ShardCommand::Arrive { id: 2, rows: rows.clone() });
    }
    assert_eq!(first.chain_hash(), other.chain_hash());
}

#[test]
fn an_old_copy_is_removed_a_part_at_a_time() {
    let mut group = Group::new();
    let rows: Vec<Bytes> = (0..2_000).map(|row| key(&format!("t00{row:04}\0"))).collect();
    for value in 1..=4 {
        group.commit(vec![], rows.iter().map(|row| write(row, Some(value))).collect());
    }
    let (mut rest, mut steps) = (table(), 0);
    while !rest.is_empty() {
        let step = group.reader().clearable(&rest).expect("memory does not fail");
        assert_eq!(step.start, rest.start);
        rest.start = step.end;
        steps += 1;
    }
    assert_eq!(steps, 2, "6,000 old versions are removed by 4,096");
}

/// X and Y read the same row, and Y writes it. While the row is copied, Z commits in the new group.
/// Returns what X's commit is told there.
fn commit_after_a_move(level: u32) -> Outcome {
    let (mut old, mut new) = (Group::of_level(level), Group::of_level(level));
    shard(&mut old, ShardCommand::Join(NEW));
    let [moved, other] = ["t0001", "u0001"].map(key);
    let written = |outcome| assert!(matches!(outcome, Outcome::Committed(_)), "{outcome:?}");
    written(old.commit(vec![], vec![write(&moved, Some(1))]));
    let read_by_both = old.reader().clock();
    let update =
        |value| (vec![read(Span::key(&moved), read_by_both.0)], vec![write(&moved, Some(value))]);
    new.enter(&Command::Advance(read_by_both));

    shard(&mut new, ShardCommand::Expect { span: table(), id: 1 });
    let (reads, writes) = update(2);
    written(old.commit(reads, writes));
    bring(&old, &mut new, 1, 0);
    written(new.commit(vec![], vec![write(&other, Some(1))]));
    shard(&mut old, ShardCommand::Depart { span: table(), to: NEW });
    let shards = old.reader().shards().expect("memory does not fail");
    let since = shards.departure(&table(), NEW).expect("they have left");
    assert_eq!(shard(&mut new, own(&old, 1, since)), Outcome::Done);

    let (reads, writes) = update(3);
    new.commit(reads, writes)
}

#[test]
fn a_transaction_that_is_open_while_its_row_moves_notices_a_change() {
    assert_eq!(commit_after_a_move(4), Outcome::Changed);
}

/// What a logged entry does never changes. Nothing begins to move below level 4.
#[test]
fn groups_of_feature_level_3_still_miss_that_change() {
    assert!(matches!(commit_after_a_move(3), Outcome::Committed(_)));
}

/// The row was deleted before the horizon, and is written again while it moves.
#[test]
fn a_deleted_row_does_not_come_back() {
    let (mut old, mut new) = (Group::new(), Group::new());
    shard(&mut old, ShardCommand::Join(NEW));
    shard(&mut new, ShardCommand::Begin(Timestamp(5)));
    let row = key("t0001");
    old.commit(vec![], vec![write(&row, Some(1))]);
    old.commit(vec![], vec![write(&row, None)]);
    shard(&mut new, ShardCommand::Expect { span: table(), id: 1 });
    bring(&old, &mut new, 1, 0);

    // The old group forgets the deletion. Then the row is written again.
    old.enter(&Command::Advance(Timestamp(6)));
    old.enter(&Command::MoveHorizon(Timestamp(5)));
    old.collect();
    old.commit(vec![], vec![write(&row, Some(2))]);
    bring(&old, &mut new, 1, 6);
    shard(&mut old, ShardCommand::Depart { span: table(), to: NEW });
    let shards = old.reader().shards().expect("memory does not fail");
    let since = shards.departure(&table(), NEW).expect("they have left");
    assert_eq!(shard(&mut new, own(&old, 1, since)), Outcome::Done);
    new.commit(vec![], vec![write(&row, Some(3))]);
    assert_eq!(new.reader().get(&row, Timestamp(6)), Ok(None), "it was deleted then");
}
