//! Statements whose rows others change all the time.

use crate::client::{Client, addition, row};
use crate::cluster::{Cluster, Fate, SECOND, three_groups};
use crate::commits::command;
use bytes::Bytes;
use clocks::GroupId;
use replica::Ask;
use sql_rows::{Command, ShardCommand};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use store::Refusal;
use table_tasks::{Attempts, Ending};

/// A statement needs so long between its read and its commit.
const THOUGHT: Duration = Duration::from_millis(100);
const PAUSE: Duration = Duration::from_millis(10);

fn is_reserving(ask: &Ask) -> bool {
    matches!(command(ask), Some(Command::Shard(ShardCommand::Reserve { .. })))
}

async fn pause(client: &Client, length: Duration) {
    client.host.sleep(client.host.now().after(length)).await;
}

/// Adds to rows after some thought. Returns how many attempts it took.
async fn add_slowly(client: Client, rows: Vec<Bytes>, thought: Duration) -> u32 {
    let attempts = Attempts::new(client.host.random());
    for number in 1.. {
        client.tables.reserve(&client.host, &attempts).await;
        let numbers = client.read(&rows).await;
        pause(&client, thought).await;
        let commit = addition(&rows, &numbers);
        match client.tables.commit(&client.host, &attempts, commit).await {
            Ending::Committed(_) => return number,
            Ending::Conflict => {}
            other => panic!("nothing hinders it: {other:?}"),
        }
    }
    unreachable!("it goes on until it has committed")
}

/// Adds to rows again and again, and counts.
fn begin_hurrying(cluster: &mut Cluster, member: usize, rows: &[Bytes]) -> Arc<AtomicU32> {
    let count = Arc::new(AtomicU32::new(0));
    let (client, rows, counted) = (Client::of(cluster, member), rows.to_vec(), Arc::clone(&count));
    drop(cluster.begin(async move {
        loop {
            client.add(&rows).await;
            counted.fetch_add(1, Ordering::Relaxed);
            pause(&client, PAUSE).await;
        }
    }));
    count
}

#[test]
fn a_statement_that_is_refused_again_and_again_ends_by_reserving_its_rows() {
    for groups in [1, 3] {
        let (mut cluster, rows) = three_groups();
        let rows = &rows[..groups];
        let hurried = begin_hurrying(&mut cluster, 1, rows);
        let client = Client::of(&cluster, 0);
        let attempts = cluster.run(add_slowly(client.clone(), rows.to_vec(), THOUGHT));
        assert!((3..5).contains(&attempts), "{attempts} attempts");
        // Others go on at once.
        let before = hurried.load(Ordering::Relaxed);
        cluster.pass(SECOND);
        let after = hurried.load(Ordering::Relaxed);
        assert!(after > before + 30, "{before} before, {after} after");
        cluster.kill_all();
        let numbers = cluster.run(client.read(rows)).1;
        assert!(numbers.iter().all(|number| *number >= u64::from(after) + 2), "{numbers:?}");
    }
}

/// As sessions do that lock their rows before they write them.
#[test]
fn a_statement_that_has_a_write_conflict_before_each_commit_reserves_its_rows_too() {
    let (mut cluster, rows) = three_groups();
    let rows = rows[..2].to_vec();
    begin_hurrying(&mut cluster, 1, &rows);
    let client = Client::of(&cluster, 0);
    let attempts = Attempts::new(client.host.random());
    let number = cluster.run(async move {
        for number in 1.. {
            client.tables.reserve(&client.host, &attempts).await;
            let numbers = client.read(&rows).await;
            pause(&client, THOUGHT).await;
            let changed =
                |row: &Bytes| client.tables.is_written_after(&*client.host, None, row, numbers.0);
            if rows.iter().any(changed) {
                attempts.on_write_conflicts(&rows);
                continue;
            }
            let commit = addition(&rows, &numbers);
            let ending = client.tables.commit(&client.host, &attempts, commit).await;
            assert!(matches!(ending, Ending::Committed(_)), "{ending:?}");
            return number;
        }
        unreachable!("it goes on until it has committed")
    });
    assert_eq!(number, 3);
}

#[test]
#[ignore = "slow"]
fn a_reservation_lasts_as_long_as_its_holder_gives_signs_of_life() {
    let (mut cluster, rows) = three_groups();
    begin_hurrying(&mut cluster, 1, &rows[..2]);
    let attempts = add_slowly(Client::of(&cluster, 0), rows[..2].to_vec(), 12 * SECOND);
    let attempts = cluster.run(attempts);
    assert!((3..5).contains(&attempts), "{attempts} attempts");
}

#[test]
fn the_reservation_of_a_dead_statement_ends_after_a_while() {
    let (mut cluster, rows) = three_groups();
    let hurried = begin_hurrying(&mut cluster, 1, &rows);
    let slow = add_slowly(Client::of(&cluster, 0), rows.to_vec(), SECOND);
    // Two attempts are refused, and the third one has begun.
    let ended = cluster.run_until(cluster.now().after(SECOND * 5 / 2), slow);
    assert_eq!(ended, None);
    cluster.kill_all();
    let before = hurried.load(Ordering::Relaxed);
    assert!(before > 50, "{before}");
    let other = Client::of(&cluster, 2);
    let begun = cluster.now();
    cluster.run(other.add(&rows));
    let waited = cluster.now().since(begun);
    // Five seconds for the first group, and two for each other one.
    assert!(waited > 4 * SECOND && waited < 10 * SECOND, "{waited:?}");
}

/// Its signs fail to arrive for so long that others end its reservation in the first group.
#[test]
#[ignore = "slow"]
fn a_statement_that_was_taken_for_dead_keeps_its_other_reservations_if_it_lives() {
    let (mut cluster, rows) = three_groups();
    begin_hurrying(&mut cluster, 1, &rows);
    let mut reserved: BTreeMap<GroupId, u32> = BTreeMap::new();
    cluster.decide(move |group, ask| {
        if !is_reserving(ask) {
            return Fate::Answered;
        }
        let count = reserved.entry(group).or_default();
        *count += 1;
        let is_lost = (2..7).contains(count);
        if is_lost { Fate::Refused(Refusal::WRONG_GROUP) } else { Fate::Answered }
    });
    let thought = 12 * SECOND;
    let attempts = cluster.run(add_slowly(Client::of(&cluster, 0), rows.to_vec(), thought));
    assert_eq!(attempts, 3);
    let is_release = |sent: &&(GroupId, Command)| {
        matches!(sent.1, Command::Shard(ShardCommand::Release { renewed: Some(_), .. }))
    };
    assert_eq!(cluster.written().iter().filter(is_release).count(), 1);
}

#[test]
fn the_reservation_of_a_statement_that_is_given_up_ends_at_once() {
    let (mut cluster, rows) = three_groups();
    let hurried = begin_hurrying(&mut cluster, 1, &rows);
    let slow = add_slowly(Client::of(&cluster, 0), rows.to_vec(), SECOND);
    assert_eq!(cluster.run_until(cluster.now().after(SECOND * 5 / 2), slow), None);
    let before = hurried.load(Ordering::Relaxed);
    cluster.pass(SECOND);
    let after = hurried.load(Ordering::Relaxed);
    assert!(after > before + 20, "{before} before, {after} after");
}

#[test]
fn two_statements_that_reserve_do_not_wait_for_each_other_for_ever() {
    let (mut cluster, rows) = three_groups();
    let reversed: Vec<Bytes> = rows.iter().rev().cloned().collect();
    for (member, row) in rows.iter().enumerate() {
        begin_hurrying(&mut cluster, member, std::slice::from_ref(row));
    }
    // Their requests arrive in a different order at each group.
    let mut count = 0;
    cluster.decide(move |_, ask| {
        count += 1;
        if is_reserving(ask) { Fate::Late(PAUSE * (count * 7 % 5)) } else { Fate::Answered }
    });
    let statements = [(0, rows.to_vec()), (1, reversed), (2, rows[1..].to_vec())];
    let slow = statements.map(|(member, rows)| {
        let client = Client::of(&cluster, member);
        cluster.begin(add_slowly(client, rows, THOUGHT))
    });
    let begun = cluster.now();
    for statement in slow {
        let attempts = cluster.run(statement);
        assert!(attempts < 10, "{attempts} attempts");
    }
    let needed = cluster.now().since(begun);
    assert!(needed < 5 * SECOND, "{needed:?}");
}

#[test]
fn a_statement_that_meets_no_other_reserves_nothing() {
    let (mut cluster, rows) = three_groups();
    let before = cluster.written().len();
    let client = Client::of(&cluster, 0);
    assert_eq!(cluster.run(add_slowly(client, vec![rows[0].clone(), row(20, 2)], THOUGHT)), 1);
    let sent = cluster.written().split_off(before);
    assert!(!sent.iter().any(|(_, sent)| matches!(sent, Command::Shard(_))), "{sent:?}");
}

/// The attempts of a statement that was refused so often that it reserves `row`.
async fn reserving(client: &Client, row: &Bytes) -> Attempts {
    let attempts = Attempts::new(client.host.random());
    client.read(std::slice::from_ref(row)).await;
    (0..2).for_each(|_| attempts.on_write_conflicts(std::slice::from_ref(row)));
    client.tables.reserve(&client.host, &attempts).await;
    attempts
}

/// As sessions do that wait for a lock. Who has it may have to write there first.
#[test]
fn a_statement_that_waits_for_others_gives_its_rows_back() {
    let (mut cluster, rows) = three_groups();
    let (client, other) = (Client::of(&cluster, 0), Client::of(&cluster, 1));
    let attempts = cluster.run({
        let (client, row) = (client.clone(), rows[0].clone());
        async move { reserving(&client, &row).await }
    });
    let begun = cluster.now();
    cluster.run(async move {
        client.tables.give_back(&client.host, &attempts).await;
        other.add(&rows).await;
        drop(attempts);
    });
    let waited = cluster.now().since(begun);
    assert!(waited < SECOND, "{waited:?}");
}

#[test]
fn two_statements_that_write_what_the_other_has_reserved_both_commit() {
    let (mut cluster, rows) = three_groups();
    let add = |client: Client, own: usize, rows: Vec<Bytes>| async move {
        let attempts = reserving(&client, &rows[own]).await;
        pause(&client, THOUGHT).await;
        loop {
            let numbers = client.read(&rows).await;
            let commit = addition(&rows, &numbers);
            match client.tables.commit(&client.host, &attempts, commit).await {
                Ending::Committed(_) => return,
                Ending::Conflict => client.tables.reserve(&client.host, &attempts).await,
                other => panic!("nothing hinders it: {other:?}"),
            }
        }
    };
    let rows = rows[..2].to_vec();
    let begun = cluster.now();
    drop(cluster.begin(add(Client::of(&cluster, 1), 1, rows.clone())));
    cluster.run(add(Client::of(&cluster, 0), 0, rows.clone()));
    let client = Client::of(&cluster, 2);
    cluster.run(async move {
        while client.read(&rows).await.1 != [3, 3] {
            pause(&client, PAUSE).await;
        }
    });
    let waited = cluster.now().since(begun);
    assert!(waited < 3 * SECOND, "{waited:?}");
}
