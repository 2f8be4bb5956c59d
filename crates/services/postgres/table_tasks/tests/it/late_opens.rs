//! Snapshots of a spread database, which open a remote group on first use.

use crate::client::Client;
use crate::cluster::{Cluster, FIRST, STORAGES};
use crate::spread::spread_database;
use bytes::Bytes;
use clocks::GroupId;
use mutants::{Assertions, Bug, plant};
use sql_rows::{Command, Span};
use sql_transactions::{Direction, RowSnapshot, Unready};
use table_tasks::{Groups, without_waiting};
use tasks::join::all;

/// A client of the leader, and one of a member that has only the first of three groups.
fn with_first_group() -> (Cluster, [Bytes; 3], Client, Client) {
    let (mut cluster, rows, [leader, _, client]) = spread_database();
    (1..3).for_each(|number| cluster.remove_copy(2, GroupId(FIRST.0 + number)));
    cluster.run(leader.read(&rows));
    cluster.run(client.read(&rows));
    (cluster, rows, leader, client)
}

#[test]
fn a_snapshot_opens_only_the_groups_that_it_reads() {
    let (mut cluster, rows, _, client) = with_first_group();
    let before = cluster.open_snapshots(0);
    let snapshot = cluster.run(client.snapshot_of(Groups::Home));
    cluster.run(client.read_in(&snapshot, &rows[..1]));
    let opened = cluster.open_snapshots(0);
    assert!(opened <= before + 1, "the counter reads the first group");
    cluster.run(client.read_in(&snapshot, &rows[1..2]));
    assert_eq!(cluster.open_snapshots(0), opened + 1);
}

#[test]
fn a_thread_that_serves_others_reads_only_its_own_copies() {
    let (mut cluster, rows, _, client) = with_first_group();
    let settled = cluster.run(client.snapshot_of(Groups::Home));
    cluster.run(client.read_in(&settled, &rows));
    let (snapshot, _) = cluster.run(client.snapshot_of(Groups::Home));
    assert!(matches!(without_waiting(|| snapshot.get(&rows[0])), (Ok(Some(_)), false)));
    assert_eq!(without_waiting(|| snapshot.get(&rows[1])), (Err(Unready::Remote), true));
    assert!(matches!(snapshot.get(&rows[1]), Ok(Some(_))));
}

/// The old group still has the row, and does not know of its change.
#[test]
fn a_late_open_follows_rows_that_have_moved() {
    let (mut cluster, rows, leader, client) = with_first_group();
    let early = cluster.run(client.snapshot_of(Groups::Home));
    cluster.run(leader.move_to(FIRST.0 + 2, &STORAGES[1..2]));
    cluster.run(leader.add(&rows));
    let late = cluster.run(client.snapshot_of(Groups::Home));
    assert_eq!(cluster.run(client.read_in(&late, &rows)).expect("it goes on").1, [2; 3]);
    assert_eq!(cluster.run(client.read_in(&early, &rows)).expect("it goes on").1, [1; 3]);
}

#[test]
fn a_late_open_by_old_routes_is_caught() {
    let _planted = plant(Some(Bug::LateOpenUsesOldRoutes), Assertions::On);
    assert!(std::panic::catch_unwind(a_late_open_follows_rows_that_have_moved).is_err());
}

/// The leader has not applied the write when it is asked for its clock.
#[test]
fn a_snapshot_sees_a_write_that_another_member_has_acknowledged() {
    for (bug, seen) in [(None, 12), (Some(Bug::ClockBeforeBarrier), 11)] {
        let (mut cluster, rows, writer, client) = with_first_group();
        let (leader, database) = (Client::of(&cluster, 1), cluster.run(client.open_database()));
        cluster.hand_over(1);
        cluster.answer_calls(&leader, 1);
        (0..10).for_each(|_| _ = cluster.run(leader.add(&rows[1..2])));
        cluster.run(writer.add(&rows[1..2]));
        let _planted = plant(bug, Assertions::On);
        let narrow = Groups::One(GroupId(FIRST.0 + 1));
        let snapshot = cluster.run(client.snapshot_in(&database, narrow));
        let read = cluster.run(client.read_in(&snapshot, &rows[1..2]));
        assert_eq!(read.expect("it is settled").1, [seen], "{bug:?}");
    }
}

#[test]
fn statements_advance_each_lagging_group_once() {
    let (mut cluster, rows, leader, client) = with_first_group();
    cluster.run(leader.add(&rows[..1]));
    cluster.pass(crate::cluster::SECOND);
    let before = cluster.written().len();
    let read = async |_| {
        let snapshot = client.snapshot_of(Groups::Home).await;
        snapshot.0.prefetch(&rows.each_ref().map(Span::key), Direction::Ascending, 1);
        client.read_in(&snapshot, &rows[1..2]).await.expect("it goes on");
        // It was advanced together with the other one.
        snapshot.0.get(&rows[2]).expect("it has reached the timestamp");
    };
    cluster.run(all((0..5).map(read)));
    let written = cluster.written().split_off(before);
    let is_advance =
        |(_, command): &&(_, Command)| matches!(command.unstamped(), Command::Advance(_));
    let mut advanced: Vec<u32> = written.iter().filter(is_advance).map(|it| it.0.0).collect();
    advanced.retain(|group| *group != FIRST.0);
    advanced.sort_unstable();
    assert_eq!(advanced, [FIRST.0 + 1, FIRST.0 + 2]);
}

#[test]
fn a_leader_that_answers_no_call_is_asked_for_a_barrier() {
    let (mut cluster, rows, leader, client) = with_first_group();
    cluster.run(leader.add(&rows[2..]));
    cluster.cut_off(0, true);
    assert_eq!(cluster.run(client.read(&rows)).1, [1, 1, 2]);
}
