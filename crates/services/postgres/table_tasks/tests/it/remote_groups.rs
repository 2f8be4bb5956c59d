//! A member without copies of some groups, which reads them at another member.

use crate::client::{Client, addition};
use crate::cluster::{Cluster, FIRST, Fate, SECOND, three_groups};
use crate::commits::is_decision;
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::Timestamp;
use sql_transactions::{RowSnapshot, Unready};
use std::time::Duration;
use table_tasks::{WaitReason, leader_tasks};

const SOON: Duration = Duration::from_millis(50);

/// The last member has a copy of the first of three groups only, or of none.
fn without_copies(kept: u32) -> (Cluster, [Bytes; 3], Client) {
    let (mut cluster, rows) = three_groups();
    (kept..3).for_each(|number| cluster.remove_copy(2, GroupId(FIRST.0 + number)));
    let client = Client::of(&cluster, 2);
    (cluster, rows, client)
}

#[test]
fn a_member_without_copies_reads_and_commits_as_others_do() {
    for kept in [0, 1] {
        let (mut cluster, rows, client) = without_copies(kept);
        let other = Client::of(&cluster, 1);
        for number in 1..10 {
            cluster.run(other.add(&rows));
            assert_eq!(cluster.run(client.read(&rows)).1, [2 * number; 3]);
            cluster.run(client.add(&rows));
            assert_eq!(cluster.run(other.read(&rows)).1, [2 * number + 1; 3]);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_member_without_copies_ends_a_dead_transaction() {
    for events in 0..40 {
        let (mut cluster, rows, client) = without_copies(0);
        let dead = Client::of(&cluster, 1);
        let numbers = cluster.run(dead.read(&rows));
        let ending = cluster.run_for(events, dead.commit(addition(&rows, &numbers)));
        cluster.kill_all();
        let begun = cluster.now();
        let seen = cluster.run(client.read(&rows)).1;
        assert!(seen == [2; 3] || seen == [1; 3] && ending.is_none(), "{seen:?} after {events}");
        cluster.run(client.add(&rows));
        let waited = cluster.now().since(begun);
        assert!(waited < SECOND + 2 * SOON, "{waited:?} after {events}");
    }
}

/// Nothing tells this member that a group which it has no copy of goes on.
#[test]
fn a_member_without_copies_goes_on_when_a_slow_transaction_ends() {
    let (mut cluster, rows, client) = without_copies(0);
    let slow = Client::of(&cluster, 1);
    let commit = addition(&rows, &cluster.run(slow.read(&rows)));
    cluster.decide(|_, ask| match is_decision(ask) {
        true => Fate::Late(SECOND / 2),
        false => Fate::Answered,
    });
    let begun = cluster.now();
    drop(cluster.begin(async move { slow.commit(commit).await }));
    cluster.pass(SOON);
    assert_eq!(cluster.run(client.read(&rows)).1, [2; 3]);
    let waited = cluster.now().since(begun);
    assert!(waited < SECOND / 2 + SOON, "{waited:?}");
}

#[test]
fn a_read_goes_on_at_another_member_when_the_first_one_is_lost() {
    let (mut cluster, rows, client) = without_copies(1);
    let snapshot = cluster.run(client.snapshot());
    cluster.lose_copies(true);
    // No reader keeps one engine snapshot for long.
    cluster.pass(2 * SECOND);
    assert_eq!(snapshot.0.get(&rows[1]), Err(Unready::Unsettled));
    assert_eq!(*snapshot.1.lock().expect("no test panics"), Some(WaitReason::OutOfReach));
    let (reader, read) = (client.clone(), rows.clone());
    let reading = cluster.begin(async move { reader.read_in(&snapshot, &read).await });
    cluster.pass(SECOND);
    // What it changed while the member was lost counts as changed.
    assert!(client.tables.is_written_after(&*client.host, None, &rows[1], Timestamp(u64::MAX - 1)));
    cluster.run(Client::of(&cluster, 0).add(&rows));
    cluster.lose_copies(false);
    let found = cluster.run(reading).expect("older versions are still there");
    assert_eq!(found.1, [1; 3]);
    assert_eq!(cluster.run(client.read(&rows)).1, [2; 3]);
}

#[test]
fn no_snapshot_stays_open_for_long() {
    let (mut cluster, rows, client) = without_copies(1);
    let before = cluster.open_snapshots(0);
    let snapshot = cluster.run(client.snapshot());
    cluster.run(client.read_in(&snapshot, &rows));
    assert!(cluster.open_snapshots(0) > before);
    snapshot.0.rest();
    assert_eq!(cluster.open_snapshots(0), before);
    // This one is used again until the group changes.
    let is_written =
        || client.tables.is_written_after(&*client.host, None, &rows[1], snapshot.0.timestamp());
    assert!(!is_written() && !is_written());
    assert_eq!(cluster.open_snapshots(0), before + 1);
    cluster.run(Client::of(&cluster, 0).add(&rows));
    cluster.pass(SOON);
    assert!(is_written());
    assert_eq!(cluster.open_snapshots(0), before + 1);
    for task in leader_tasks(&client.host, &client.tables, |_| None, None) {
        drop(cluster.begin(task));
    }
    cluster.pass(3 * SECOND);
    assert_eq!(cluster.open_snapshots(0), before);
}
