//! Rows that move to another group while clients use them.

use crate::client::{Client, row, storage};
use crate::cluster::{Cluster, FIRST, Fate, SECOND};
use crate::slot::Slot;
use bytes::Bytes;
use clocks::GroupId;
use replica::Ask;
use sql_rows::Command;
use sql_rows::limits::MOVES_LEVEL;
use sql_transactions::Route;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use store::Refusal;
use table_tasks::{NotMoved, leader_tasks};

const OTHER: GroupId = GroupId(FIRST.0 + 1);
const MOVES: u32 = 30;
const STAYS: u32 = 20;

/// Two groups. The rows are still in the first one.
fn two_groups() -> (Cluster, [Bytes; 2]) {
    let mut cluster = Cluster::new(3);
    let rows = [row(STAYS, 1), row(MOVES, 1)];
    cluster.run(Client::of(&cluster, 0).add(&rows));
    cluster.spread(&[STAYS, 99]);
    (cluster, rows)
}

fn begin_recovery(cluster: &mut Cluster) {
    for task in leader_tasks(&cluster.host(0), &Arc::default(), |_| None, None) {
        drop(cluster.begin(task));
    }
}

/// Has a client add to both rows again and again, with pauses of this length.
fn begin_adding(cluster: &mut Cluster, rows: &[Bytes; 2], times: u32, pause: Duration) -> Slot<()> {
    let (client, rows) = (Client::of(cluster, 1), rows.clone());
    cluster.begin(async move {
        for _ in 0..times {
            client.add(&rows).await;
            client.host.sleep(client.host.now().after(pause)).await;
        }
    })
}

#[test]
#[ignore = "slow"]
fn rows_that_move_while_a_client_commits_are_written_once_in_the_right_group() {
    const TIMES: u32 = 30;
    for pause in [0, 1, 7].map(Duration::from_millis) {
        for events in (0..).step_by(3) {
            let (mut cluster, rows) = two_groups();
            let adding = begin_adding(&mut cluster, &rows, TIMES, pause);
            let mover = Client::of(&cluster, 2);
            let is_over = cluster.run_for(events, mover.move_to(OTHER.0, &[MOVES])).is_some();
            begin_recovery(&mut cluster);
            cluster.run(adding);
            // A move that was left goes on after a while.
            cluster.pass(15 * SECOND);
            let client = Client::of(&cluster, 0);
            let sum = u64::from(1 + TIMES);
            assert_eq!(cluster.run(client.read(&rows)).1, [sum; 2], "stopped after {events}");
            let routes = client.tables.routes().expect("it has read");
            let group = match routes.of(&rows[1]) {
                Route::In(group) => group,
                Route::MovingTo(group) => panic!("the move to {group} never ends"),
            };
            assert!(group == OTHER || !is_over, "the rows have not moved");
            for number in [FIRST, OTHER] {
                let there = cluster.reader(number).count(MOVES).expect("memory does not fail").rows;
                assert_eq!(there, u64::from(number == group), "stopped after {events}");
            }
            assert_eq!(cluster.leftovers(), 0);
            if is_over {
                assert!(events > 20, "a move has several steps");
                break;
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_move_that_was_left_keeps_clients_waiting_until_recovery_finishes_it() {
    let mut has_waited = false;
    for events in 0..60 {
        let (mut cluster, rows) = two_groups();
        let mover = Client::of(&cluster, 2);
        cluster.run_for(events, mover.move_to(OTHER.0, &[MOVES]));
        cluster.kill_all();
        begin_recovery(&mut cluster);
        let begun = cluster.now();
        cluster.run(Client::of(&cluster, 1).add(&rows));
        has_waited |= cluster.now().since(begun) > SECOND;
        assert_eq!(cluster.run(Client::of(&cluster, 0).read(&rows)).1, [2; 2]);
    }
    assert!(has_waited, "no move was left in between");
}

#[test]
fn a_copy_that_nobody_goes_on_with_is_removed_after_a_while() {
    let mut were_left = 0;
    for events in 10..60 {
        let (mut cluster, rows) = two_groups();
        let count = |cluster: &mut Cluster| {
            let all = cluster.reader(OTHER).copy(&storage(MOVES), usize::MAX);
            all.expect("memory does not fail").0.len()
        };
        let mover = Client::of(&cluster, 2);
        cluster.run_for(events, mover.move_to(OTHER.0, &[MOVES]));
        cluster.kill_all();
        let client = Client::of(&cluster, 0);
        cluster.run(client.read(&rows[..1]));
        let route = client.tables.routes().expect("it has read").of(&rows[1]);
        if count(&mut cluster) == 0 || route != Route::In(FIRST) {
            continue;
        }
        were_left += 1;
        begin_recovery(&mut cluster);
        cluster.pass(200 * SECOND);
        assert_eq!(count(&mut cluster), 1, "its mover may be slow");
        cluster.pass(200 * SECOND);
        assert_eq!(count(&mut cluster), 0);
        cluster.run(client.move_to(OTHER.0, &[MOVES]));
        assert_eq!(cluster.run(client.read(&rows)).1, [1; 2]);
        assert_eq!(count(&mut cluster), 1);
    }
    assert!(were_left > 0, "no copy was left");
}

#[test]
#[ignore = "slow"]
fn a_move_that_cannot_end_keeps_no_other_from_ending() {
    let mut longest = Duration::ZERO;
    for events in 10..40 {
        let mut cluster = Cluster::new(3);
        let storages = [MOVES, MOVES + 1];
        let rows = storages.map(|storage| row(storage, 1));
        cluster.run(Client::of(&cluster, 0).add(&rows));
        cluster.spread(&[STAYS, 98, 99]);
        let groups = [OTHER.0, OTHER.0 + 1];
        for (group, storage) in groups.into_iter().zip(storages) {
            cluster.run_for(events, Client::of(&cluster, 2).move_to(group, &[storage]));
            cluster.kill_all();
        }
        cluster.begin_stamps();
        cluster.silence(OTHER);
        begin_recovery(&mut cluster);
        let begun = cluster.now();
        cluster.run(Client::of(&cluster, 1).add(&rows[1..]));
        longest = longest.max(cluster.now().since(begun));
    }
    assert!((5 * SECOND..20 * SECOND).contains(&longest), "{longest:?}");
}

#[test]
fn rows_move_to_a_group_that_is_named_or_to_the_one_with_the_fewest() {
    let mut cluster = Cluster::new(3);
    let client = Client::of(&cluster, 0);
    cluster.run(client.add(&[row(MOVES, 1)]));
    let spans = [storage(MOVES)];
    let moves = |to| client.tables.move_rows(&*client.host, &spans, to);
    assert_eq!(cluster.run(moves(Some(77))), Err(NotMoved::NoGroup(77)));
    let place = || client.tables.routes().expect("it has read").of(&row(MOVES, 1));
    assert_eq!(place(), Route::In(FIRST));
    for _ in 0..2 {
        assert_eq!(cluster.run(moves(None)), Ok(()));
        assert_eq!(cluster.run(client.read(&[row(MOVES, 1)])).1, [1]);
        assert_ne!(place(), Route::In(FIRST));
    }
    assert_eq!(cluster.run(moves(Some(FIRST.0))), Ok(()));
    assert_eq!(cluster.run(client.read(&[row(MOVES, 1)])).1, [1]);
    assert_eq!(place(), Route::In(FIRST));
}

#[test]
fn a_move_that_fails_keeps_no_client_waiting() {
    let mut was_refused = [false; 2];
    for refused in 0..10 {
        let (mut cluster, rows) = two_groups();
        let client = Client::of(&cluster, 0);
        let mut sent = 0;
        cluster.decide(move |_, ask| {
            sent += u32::from(matches!(ask, Ask::Write(_)));
            let is_refused = matches!(ask, Ask::Write(_)) && sent == refused + 1;
            if is_refused { Fate::Refused(Refusal::WRONG_GROUP) } else { Fate::Answered }
        });
        let spans = [storage(MOVES)];
        let moved = cluster.run(client.tables.move_rows(&*client.host, &spans, Some(OTHER.0)));
        was_refused[usize::from(moved.is_ok())] = true;
        cluster.decide(|_, _| Fate::Answered);
        // There is no recovery here.
        cluster.run(client.add(&rows));
        let route = client.tables.routes().expect("it has read").of(&rows[1]);
        // Only a note about the end of the move may be missing after a failure.
        assert!(route == Route::In(OTHER) || route == Route::In(FIRST) && moved.is_err());
    }
    assert_eq!(was_refused, [true; 2]);
}

#[test]
fn two_members_can_move_the_same_rows() {
    for ahead in 0..30 {
        let (mut cluster, rows) = two_groups();
        let moves = [1, 2].map(|member| {
            let client = Client::of(&cluster, member);
            cluster.run(client.read(&rows));
            let moving = async move {
                let spans = [storage(MOVES)];
                client.tables.move_rows(&*client.host, &spans, Some(OTHER.0)).await
            };
            let moving = cluster.begin(moving);
            cluster.run_for(ahead, pending::<()>());
            moving
        });
        let ends = moves.map(|moving| cluster.run(moving));
        let is_refused = |end: &Result<(), NotMoved>| match end {
            Err(NotMoved::Because(why)) => why.starts_with("the rows are moving already"),
            _ => false,
        };
        assert!(ends.contains(&Ok(())), "{ends:?}");
        assert!(ends.iter().all(|end| end.is_ok() || is_refused(end)), "{ends:?}");
        let client = Client::of(&cluster, 0);
        cluster.run(client.add(&rows));
        let route = client.tables.routes().expect("it has read").of(&rows[1]);
        assert_eq!(route, Route::In(OTHER));
    }
}

/// Older members would apply a move in another way.
#[test]
fn rows_move_only_once_all_members_and_groups_know_the_rules() {
    let mut cluster = Cluster::of_level(3, MOVES_LEVEL - 1);
    let client = Client::of(&cluster, 0);
    cluster.run(client.add(&[row(MOVES, 1)]));
    let spans = [storage(MOVES)];
    cluster.upgrade_member(0, MOVES_LEVEL);
    let refused = cluster.run(client.tables.move_rows(&*client.host, &spans, None));
    let Err(NotMoved::Because(why)) = refused else { panic!("{refused:?}") };
    assert!(why.ends_with("older: n2, n3"), "{why}");
    [1, 2].iter().for_each(|member| cluster.upgrade_member(*member, MOVES_LEVEL));
    let mover = client.clone();
    let moving =
        cluster.begin(async move { mover.tables.move_rows(&*mover.host, &spans, None).await });
    cluster.pass(SECOND);
    let is_moving = |(_, sent): &(GroupId, Command)| matches!(sent, Command::Shard(_));
    assert!(!cluster.written().iter().any(is_moving), "it does not wait for the groups");
    cluster.raise_rules(MOVES_LEVEL);
    assert_eq!(cluster.run(moving), Ok(()));
    assert_eq!(cluster.run(client.read(&[row(MOVES, 1)])).1, [1]);
}
