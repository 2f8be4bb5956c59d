//! Transactions over several groups, and clients that stop in the middle of them.

use crate::client::{Client, addition, row, storage};
use crate::cluster::{Cluster, FIRST, Fate, SECOND, STORAGES, three_groups};
use bytes::Bytes;
use clocks::GroupId;
use replica::{Ask, RequestError};
use sql_rows::{Command, Commit, Read, Write};
use std::sync::Arc;
use store::{Proposable, Refusal};
use table_tasks::limits::TRANSACTION_BYTES_MAX;
use table_tasks::{Ending, Refused, Tables, leader_tasks};

pub(crate) fn command(ask: &Ask) -> Option<&Command> {
    match ask {
        Ask::Write(command) => command.of(),
        _ => None,
    }
}

pub(crate) fn is_decision(ask: &Ask) -> bool {
    matches!(command(ask), Some(Command::Decide { .. }))
}

/// Stops a client after each event of its commit, and of the notes about its end to the groups.
fn stop_everywhere(client: impl Fn(&Cluster) -> Client, check: impl Fn(Cluster, &[Bytes], bool)) {
    for is_lost in [false, true] {
        for events in 0.. {
            let (mut cluster, rows) = three_groups();
            let client = client(&cluster);
            let numbers = cluster.run(client.read(&rows));
            cluster.lose_orphans(is_lost);
            let mut ending = None;
            let is_over = cluster.run_for(events, async {
                ending = Some(client.commit(addition(&rows, &numbers)).await);
                client.host.sleep(client.host.now().after(SECOND / 10)).await;
            });
            cluster.kill_all();
            assert!(matches!(ending, None | Some(Ending::Committed(_))), "{ending:?}");
            check(cluster, &rows, ending.is_some());
            if is_over.is_some() {
                assert!(events > 10, "a commit has several steps");
                break;
            }
        }
    }
}

/// A client whose member logs everything in small parts.
fn in_parts(cluster: &Cluster) -> Client {
    Client { tables: Arc::new(Tables::with_parts_of(10)), ..Client::of(cluster, 1) }
}

#[test]
#[ignore = "slow"]
fn a_transaction_is_there_whole_or_not_at_all_wherever_its_client_stops() {
    for client in [|cluster: &Cluster| Client::of(cluster, 1), in_parts] {
        stop_everywhere(client, |mut cluster, rows, is_acknowledged| {
            let others = [0, 2].map(|member| Client::of(&cluster, member));
            let (_, seen) = cluster.run(others[0].read(rows));
            assert!(seen == [2; 3] || seen == [1; 3] && !is_acknowledged, "{seen:?}");
            cluster.run(others[1].add(rows));
            cluster.pass(SECOND);
            let (_, after) = cluster.run(others[0].read(rows));
            assert_eq!(after, [seen[0] + 1; 3]);
        });
    }
}

#[test]
#[ignore = "slow"]
fn recovery_finishes_what_none_meets() {
    stop_everywhere(in_parts, |mut cluster, rows, is_acknowledged| {
        let (host, tables) = (cluster.host(0), Arc::default());
        for task in leader_tasks(&host, &tables, |_| None, None) {
            drop(cluster.begin(task));
        }
        cluster.pass(10 * SECOND);
        assert_eq!(cluster.leftovers(), 0);
        let clocks = [0, 1, 2].map(|number| cluster.reader(GroupId(FIRST.0 + number)).clock());
        assert_eq!(clocks, [clocks[0]; 3], "backups go back to what all groups have reached");
        let (_, seen) = cluster.run(Client::of(&cluster, 2).read(rows));
        assert!(seen == [2; 3] || seen == [1; 3] && !is_acknowledged, "{seen:?}");
    });
}

/// Both need the same groups, so they are ended one after the other.
#[test]
fn a_transaction_that_cannot_be_ended_keeps_no_other_from_ending() {
    let mut were_two_left = false;
    for events in 0..40 {
        let (mut cluster, _) = three_groups();
        for number in [1, 2] {
            let rows = [row(STORAGES[0], number), row(STORAGES[1], number)];
            let client = Client::of(&cluster, 1);
            cluster.run_for(events, async move { client.add(&rows).await });
            cluster.kill_all();
        }
        let left = cluster.leftovers();
        let mut refused = None;
        cluster.decide(move |_, ask| match command(ask) {
            Some(Command::Decide { transaction, .. } | Command::Resolve { transaction, .. })
                if *refused.get_or_insert(*transaction) == *transaction =>
            {
                Fate::Refused(Refusal::WRONG_GROUP)
            }
            _ => Fate::Answered,
        });
        for task in leader_tasks(&cluster.host(0), &Arc::default(), |_| None, None) {
            drop(cluster.begin(task));
        }
        cluster.pass(15 * SECOND);
        if left == 4 {
            were_two_left = true;
            assert_eq!(cluster.leftovers(), 2, "stopped after {events}");
        }
    }
    assert!(were_two_left);
}

#[test]
fn recovery_leaves_a_slow_transaction_alone() {
    for begins in 0..8 {
        let (mut cluster, rows) = three_groups();
        let (host, tables) = (cluster.host(0), Arc::default());
        for task in leader_tasks(&host, &tables, |_| None, None) {
            drop(cluster.begin(task));
        }
        cluster.pass(begins * SECOND / 4);
        let client = Client::of(&cluster, 1);
        let numbers = cluster.run(client.read(&rows));
        cluster.decide(|_, ask| match command(ask) {
            Some(Command::Decide { at: Some(_), .. }) => Fate::Late(SECOND * 19 / 10),
            _ => Fate::Answered,
        });
        let ending = cluster.run(client.commit(addition(&rows, &numbers)));
        assert!(matches!(ending, Ending::Committed(_)), "{ending:?}");
    }
}

#[test]
fn a_transaction_waits_for_a_slow_one_and_ends_a_dead_one() {
    // The decision takes so long, another transaction waits so long, and then the rows are these.
    let slow = (SECOND / 2, SECOND / 2, [3; 3]);
    let dead = (20 * SECOND, SECOND, [2; 3]);
    for (delay, waits, sums) in [slow, dead] {
        let (mut cluster, rows) = three_groups();
        let clients = [0, 1].map(|member| Client::of(&cluster, member));
        let numbers = cluster.run(clients[0].read(&rows));
        let mut is_first = true;
        cluster.decide(move |_, ask| match is_decision(ask) {
            true if std::mem::take(&mut is_first) => Fate::Late(delay),
            _ => Fate::Answered,
        });
        let (client, commit) = (clients[0].clone(), addition(&rows, &numbers));
        let first = cluster.begin(async move { client.commit(commit).await });
        cluster.pass(SECOND / 100);
        let begun = cluster.now();
        cluster.run(clients[1].add(&rows));
        let waited = cluster.now().since(begun);
        assert!(waited > waits * 9 / 10 && waited < waits * 11 / 10, "{waited:?}");
        let ending = cluster.run(first);
        match delay > SECOND {
            true => assert_eq!(ending, Ending::Conflict),
            false => assert!(matches!(ending, Ending::Committed(_)), "{ending:?}"),
        }
        assert_eq!(cluster.run(clients[1].read(&rows)).1, sums);
    }
}

/// A refused commit is checked and sent again. Its own parts must not look like changes then.
#[test]
fn a_refused_transaction_has_no_prepared_part_left_when_its_client_learns_of_it() {
    let (mut cluster, rows) = three_groups();
    let client = Client::of(&cluster, 1);
    let numbers = cluster.run(client.read(&rows));
    cluster.run(Client::of(&cluster, 0).add(&rows[..1]));
    cluster.decide(|_, ask| match command(ask) {
        Some(Command::Resolve { .. }) => Fate::Late(SECOND / 10),
        _ => Fate::Answered,
    });
    assert_eq!(cluster.run(client.commit(addition(&rows, &numbers))), Ending::Conflict);
    let is_written = |row| client.tables.is_written_after(&*client.host, None, row, numbers.0);
    assert_eq!(rows.iter().map(|row| is_written(row)).collect::<Vec<_>>(), [true, false, false]);
}

#[test]
fn a_lost_answer_gives_unknown_and_never_a_second_commit() {
    for groups in [1, 3] {
        for (fate, number) in [(Fate::Lost, 1), (Fate::Unanswered, 2)] {
            let (mut cluster, rows) = three_groups();
            let rows = &rows[..groups];
            let client = Client::of(&cluster, 1);
            let numbers = cluster.run(client.read(rows));
            cluster.decide(move |_, ask| match command(ask) {
                Some(Command::Commit(_) | Command::Decide { at: Some(_), .. }) => fate,
                _ => Fate::Answered,
            });
            let ending = cluster.run(client.commit(addition(rows, &numbers)));
            assert_eq!(ending, Ending::Unknown, "{groups} groups, {fate:?}");
            let seen = cluster.run(client.read(rows)).1;
            assert_eq!(seen, vec![number; groups], "{groups} groups, {fate:?}");
        }
    }
}

#[test]
fn a_transaction_whose_parts_are_lost_never_takes_place() {
    for fate in [Fate::Lost, Fate::Unanswered] {
        for client in [|cluster: &Cluster| Client::of(cluster, 1), in_parts] {
            let (mut cluster, rows) = three_groups();
            let client = client(&cluster);
            let numbers = cluster.run(client.read(&rows));
            let mut is_first = true;
            cluster.decide(move |group, ask| match command(ask) {
                Some(Command::Part { .. } | Command::Prepare { .. }) if group != FIRST => {
                    if std::mem::take(&mut is_first) {
                        fate
                    } else {
                        Fate::Answered
                    }
                }
                _ => Fate::Answered,
            });
            let ending = cluster.run(client.commit(addition(&rows, &numbers)));
            assert_eq!(ending, Ending::Refused(Refused::By(RequestError::TimedOut)));
            assert_eq!(cluster.run(client.read(&rows)).1, [1; 3]);
            cluster.run(client.add(&rows));
            assert_eq!(cluster.run(client.read(&rows)).1, [2; 3]);
        }
    }
}

#[test]
fn an_expired_session_is_opened_again() {
    let (mut cluster, rows) = three_groups();
    let client = Client::of(&cluster, 1);
    let mut count = 0;
    cluster.decide(move |_, ask| {
        count += u32::from(command(ask).is_some());
        if command(ask).is_some() && count % 2 == 1 {
            Fate::Refused(Refusal::SESSION_EXPIRED)
        } else {
            Fate::Answered
        }
    });
    cluster.run(client.add(&rows[..1]));
    assert_eq!(cluster.run(client.read(&rows)).1, [2, 1, 1]);
}

#[test]
fn a_commit_of_any_size_arrives_in_parts() {
    const PART: usize = 500;
    let (mut cluster, _) = three_groups();
    let tables = Arc::new(Tables::with_parts_of(PART));
    let client = Client { tables, ..Client::of(&cluster, 1) };
    cluster.run(client.snapshot());
    for storages in [&STORAGES[..1], &STORAGES[..]] {
        for count in [1, 10, 300] {
            let before = cluster.written().len();
            let rows: Vec<Bytes> = (0..count)
                .map(|number| row(storages[number % storages.len()], 10 + number as u32))
                .collect();
            let numbers = cluster.run(client.read(&rows));
            let span = |number: &u32| Read { span: storage(*number), since: numbers.0 };
            let reads = storages.iter().map(span).collect();
            let commit = Commit { reads, ..addition(&rows, &numbers) };
            let ending = cluster.run(client.commit(commit));
            assert!(matches!(ending, Ending::Committed(_)), "{ending:?}");
            let after = cluster.run(client.read(&rows)).1;
            assert!(after.iter().zip(&numbers.1).all(|(after, before)| *after == before + 1));
            let sent = cluster.written().split_off(before);
            let largest = sent.iter().map(|(_, sent)| sent.weight()).max();
            assert!(largest < Some(PART + 100), "{largest:?} for {count} rows");
        }
    }
}

#[test]
fn a_transaction_that_is_too_large_is_refused_before_anything_is_sent() {
    let (mut cluster, rows) = three_groups();
    let client = Client::of(&cluster, 1);
    cluster.run(client.snapshot());
    let before = cluster.written().len();
    let value = Some(vec![0; TRANSACTION_BYTES_MAX].into());
    let writes = vec![Write { key: rows[0].clone(), value }];
    let ending = cluster.run(client.commit(Commit { writes, ..Commit::default() }));
    assert!(matches!(ending, Ending::Refused(Refused::TooLarge(_))), "{ending:?}");
    assert_eq!(cluster.written().len(), before);
}

#[test]
fn each_addition_of_many_clients_counts() {
    const EACH: usize = 10;
    let (mut cluster, rows) = three_groups();
    let mut ends = Vec::new();
    for number in 0..6 {
        let client = Client::of(&cluster, number % 3);
        // Two groups each, in any combination.
        let rows = [0, 1].map(|step| rows[(number + step) % 3].clone());
        ends.push(cluster.begin(async move {
            for _ in 0..EACH {
                client.add(&rows).await;
            }
        }));
    }
    ends.into_iter().for_each(|end| cluster.run(end));
    let (_, seen) = cluster.run(Client::of(&cluster, 0).read(&rows));
    assert_eq!(seen, [1 + 4 * EACH as u64; 3]);
    cluster.pass(SECOND);
    assert_eq!(cluster.leftovers(), 0);
}
