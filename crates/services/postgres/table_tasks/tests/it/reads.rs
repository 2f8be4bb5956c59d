//! Reads of several groups at one moment, of which some do not answer.

use crate::client::{Client, addition, row};
use crate::cluster::{Cluster, FIRST, Fate, SECOND, STORAGES, three_groups};
use bytes::Bytes;
use clocks::GroupId;
use replica::Ask;
use sql_rows::Timestamp;
use sql_transactions::{RowSnapshot, Unready};
use std::time::Duration;
use table_tasks::Ending;

const SECOND_GROUP: GroupId = GroupId(FIRST.0 + 1);
const THIRD_GROUP: GroupId = GroupId(FIRST.0 + 2);
const SOON: Duration = Duration::from_millis(50);

/// Only stamps order a read after the commits of a group that it has left out.
fn three_groups_with_stamps() -> (Cluster, [Bytes; 3]) {
    let (mut cluster, rows) = three_groups();
    cluster.begin_stamps();
    (cluster, rows)
}

#[test]
fn a_read_holds_what_was_acknowledged_at_any_member() {
    let (mut cluster, rows) = three_groups();
    let clients = [0, 1, 2].map(|member| Client::of(&cluster, member));
    let mut last = Timestamp(0);
    for number in 2..20 {
        cluster.run(clients[number % 3].add(&rows));
        let (at, seen) = cluster.run(clients[(number + 1) % 3].read(&rows));
        assert_eq!(seen, [number as u64; 3]);
        assert!(at >= last, "reads go back in time");
        last = at;
    }
}

#[test]
fn a_read_without_a_silent_group_shows_no_half_of_a_transaction() {
    for events in 0.. {
        let (mut cluster, rows) = three_groups_with_stamps();
        let clients = [0, 1, 2].map(|member| Client::of(&cluster, member));
        let numbers = cluster.run(clients[0].read(&rows));
        let mut ending = None;
        let is_over = cluster.run_for(events, async {
            ending = Some(clients[0].commit(addition(&rows, &numbers)).await);
            clients[0].host.sleep(clients[0].host.now().after(SECOND / 10)).await;
        });
        cluster.kill_all();
        cluster.silence(THIRD_GROUP);
        let (first, seen) = cluster.run(clients[1].read(&rows[..2]));
        let is_whole = seen == [2; 2] || seen == [1; 2] && ending.is_none();
        assert!(is_whole, "{seen:?} after {events} events");
        // Another member has not noticed that the group is silent.
        let (second, again) = cluster.run(clients[2].read(&rows[..2]));
        assert_eq!(again, seen, "after {events} events");
        cluster.hear(THIRD_GROUP);
        let (third, whole) = cluster.run(clients[1].read(&rows));
        assert_eq!(whole, [seen[0]; 3], "after {events} events");
        assert!(first <= second && second <= third, "{first:?}, {second:?}, {third:?}");
        if is_over.is_some() {
            return;
        }
    }
}

/// The client has its answer, but the third group was not told, and the second one, which could
/// tell it, has become silent. Its clock is far ahead, and so is the transaction.
#[test]
fn a_read_without_the_deciding_group_overlooks_no_acknowledged_transaction() {
    for has_copy in [true, false] {
        let (mut cluster, rows) = three_groups_with_stamps();
        if !has_copy {
            cluster.remove_copy(1, SECOND_GROUP);
        }
        let clients = [0, 1].map(|member| Client::of(&cluster, member));
        let numbers = cluster.run(clients[0].read(&rows[1..]));
        // The reader knows the groups, of which only the second one goes on.
        cluster.run(clients[1].read(&rows));
        for _ in 0..20 {
            cluster.run(clients[0].add(&[row(STORAGES[1], 2)]));
        }
        let ending = cluster.run(clients[0].commit(addition(&rows[1..], &numbers)));
        assert!(matches!(ending, Ending::Committed(_)), "{ending:?}");
        cluster.kill_all();
        cluster.silence(SECOND_GROUP);
        let (client, row) = (clients[1].clone(), rows[2].clone());
        let read = cluster.begin(async move { client.read(&[row]).await });
        cluster.pass(5 * SECOND);
        cluster.hear(SECOND_GROUP);
        assert_eq!(cluster.run(read).1, [2]);
    }
}

/// The group has gone on for others, further than the member knows. The client has its answer, but
/// the third group was not told.
#[test]
fn a_group_that_was_silent_once_hides_no_acknowledged_transaction() {
    let (mut cluster, rows) = three_groups_with_stamps();
    cluster.remove_copy(1, SECOND_GROUP);
    let clients = [0, 1].map(|member| Client::of(&cluster, member));
    cluster.run(clients[1].read(&rows));
    cluster.silence(SECOND_GROUP);
    assert_eq!(cluster.run(clients[1].read(&rows[2..])).1, [1]);
    cluster.hear(SECOND_GROUP);
    cluster.run(clients[0].add(&rows));
    let numbers = cluster.run(clients[0].read(&rows[1..]));
    for _ in 0..20 {
        cluster.run(clients[0].add(&[row(STORAGES[1], 2)]));
    }
    let ending = cluster.run(clients[0].commit(addition(&rows[1..], &numbers)));
    assert!(matches!(ending, Ending::Committed(_)), "{ending:?}");
    cluster.kill_all();
    assert_eq!(cluster.run(clients[1].read(&rows[2..])).1, [3]);
}

#[test]
fn only_transactions_that_need_the_rows_of_a_silent_group_wait_for_it() {
    let (mut cluster, rows) = three_groups_with_stamps();
    let clients = [(); 2].map(|()| Client::of(&cluster, 1));
    let client = clients[0].clone();
    cluster.run(client.read(&rows));
    cluster.silence(THIRD_GROUP);
    // The first one finds out.
    cluster.run(client.add(&rows[..2]));
    let begun = cluster.now();
    cluster.run(client.add(&rows[..2]));
    assert!(cluster.now().since(begun) < SOON, "it waits for a group that it does not need");
    let (waiting, row) = (client.clone(), rows[2].clone());
    let needs_it = cluster.begin(async move { waiting.add(&[row]).await });
    cluster.pass(10 * SECOND);
    assert_eq!(cluster.run(client.read(&rows[..2])).1, [3; 2]);
    let heard = cluster.now();
    cluster.hear(THIRD_GROUP);
    cluster.run(needs_it);
    let waited = cluster.now().since(heard);
    assert!(waited < 2 * SOON, "it goes on {waited:?} after the group");
    assert_eq!(cluster.run(client.read(&rows)).1, [3, 3, 2]);
}

#[test]
fn a_transaction_that_began_without_a_group_restarts_if_it_needs_it() {
    let (mut cluster, rows) = three_groups_with_stamps();
    let client = Client::of(&cluster, 1);
    cluster.run(client.read(&rows));
    cluster.silence(THIRD_GROUP);
    let snapshot = cluster.run(client.snapshot());
    assert!(cluster.run(client.read_in(&snapshot, &rows[..2])).is_some());
    assert_eq!(snapshot.0.get(&rows[2]), Err(Unready::Unsettled));
    cluster.hear(THIRD_GROUP);
    // Since then, the group may have committed something that the snapshot would have to show.
    let other = Client::of(&cluster, 0);
    cluster.run(other.add(&rows));
    assert_eq!(cluster.run(client.read(&rows)).1, [2; 3]);
    assert_eq!(snapshot.0.get(&rows[2]), Err(Unready::Missed));
    assert_eq!(
        cluster.run(client.read_in(&snapshot, &rows[..2])).expect("it is settled").1,
        [1; 2]
    );
}

#[test]
fn without_stamps_a_read_needs_all_groups() {
    let (mut cluster, rows) = three_groups();
    let client = Client::of(&cluster, 1);
    cluster.run(client.read(&rows));
    cluster.silence(THIRD_GROUP);
    assert!(cluster.run(client.tables.read(&client.host, &Default::default())).is_err());
}

#[test]
fn nothing_is_read_while_the_first_group_is_silent() {
    let (mut cluster, rows) = three_groups();
    let client = Client::of(&cluster, 1);
    cluster.run(client.read(&rows));
    cluster.silence(FIRST);
    let read = cluster.run(client.tables.read(&client.host, &Default::default()));
    let why = read.err().expect("what was acknowledged last may be missing");
    assert!(why.contains("too few nodes answer"), "{why}");
    cluster.hear(FIRST);
    cluster.run(client.add(&rows));
}

#[test]
fn a_long_transaction_reads_the_rows_of_one_moment() {
    let (mut cluster, rows) = three_groups();
    let clients = [0, 1].map(|member| Client::of(&cluster, member));
    let snapshot = cluster.run(clients[0].snapshot());
    for _ in 0..10 {
        cluster.run(clients[1].add(&rows));
        cluster.pass(SECOND / 2);
        assert_eq!(
            cluster.run(clients[0].read_in(&snapshot, &rows)).expect("all answer").1,
            [1; 3]
        );
        snapshot.0.rest();
    }
    let conflict =
        cluster.run(clients[0].commit(addition(&rows, &(snapshot.0.timestamp(), vec![1; 3]))));
    assert_eq!(conflict, Ending::Conflict);
}

/// A new group is there for the cluster before each member has opened it.
#[test]
fn a_member_waits_until_it_has_opened_a_group() {
    let mut cluster = Cluster::new(3);
    let mut refusals = 5;
    cluster.decide(move |group, ask| {
        if group != FIRST || !matches!(ask, Ask::ReadBarrier) || refusals == 0 {
            return Fate::Answered;
        }
        refusals -= 1;
        Fate::Refused(store::Refusal::WRONG_GROUP)
    });
    let rows = [row(20, 1)];
    let client = Client::of(&cluster, 2);
    cluster.run(client.add(&rows));
    assert_eq!(cluster.run(client.read(&rows)).1, [1]);
}

#[test]
fn snapshots_share_a_reader_until_the_member_has_applied_more() {
    let (mut cluster, rows) = (Cluster::new(2), [row(20, 1)]);
    let (writer, reader) = (Client::of(&cluster, 0), Client::of(&cluster, 1));
    cluster.run(writer.add(&rows));
    let before = cluster.open_snapshots(1);
    let snapshots = [(); 3].map(|()| cluster.run(reader.snapshot()));
    assert_eq!(cluster.open_snapshots(1), before + 1);
    drop(snapshots);
    for number in 2..5 {
        // This member applies the commit only for the read's barrier.
        cluster.run(writer.add(&rows));
        assert_eq!(cluster.run(reader.read(&rows)).1, [number]);
        assert_eq!(cluster.open_snapshots(1), before + 1);
    }
    cluster.begin_member(&reader, 1);
    cluster.pass(3 * SECOND);
    assert_eq!(cluster.open_snapshots(1), before, "an idle reader is closed");
}
