//! Transactions that have locked tables, and keep the commits of others away.

use crate::client::{Client, addition, row, storage};
use crate::cluster::{Cluster, Fate, SECOND, three_groups};
use crate::commits::command;
use bytes::Bytes;
use sql_rows::limits::RESERVATIONS_MAX;
use sql_rows::{Command, Span};
use sql_transactions::Route;
use std::sync::Arc;
use table_tasks::{Attempts, Ending};

fn table_of(row: &Bytes) -> Span {
    Span::prefix(&row[..4])
}

fn lock(cluster: &mut Cluster, client: &Client, tables: Vec<Span>) -> Arc<Attempts> {
    let client = client.clone();
    cluster.run(async move {
        let attempts = Arc::new(Attempts::new(client.host.random()));
        client.snapshot().await;
        client.tables.reserve_tables(&client.host, &attempts, tables).await;
        attempts
    })
}

/// Whether a commit of another member meets a reservation.
fn is_reserved(cluster: &mut Cluster, row: &Bytes) -> bool {
    let (client, rows) = (Client::of(cluster, 1), [row.clone()]);
    cluster.run(async move {
        let commit = addition(&rows, &client.read(&rows).await);
        let attempts = Attempts::new(client.host.random());
        client.tables.commit_unless_blocked(&client.host, &attempts, commit).await.is_err()
    })
}

#[test]
fn locked_tables_stay_reserved_until_the_transaction_ends() {
    let (mut cluster, rows) = three_groups();
    let client = Client::of(&cluster, 0);
    let attempts = lock(&mut cluster, &client, rows[..2].iter().map(table_of).collect());
    cluster.pass(40 * SECOND);
    assert_eq!(rows.clone().map(|row| is_reserved(&mut cluster, &row)), [true, true, false]);
    let commit = addition(&rows, &cluster.run(client.read(&rows)));
    let ending = cluster.run(client.tables.commit(&client.host, &attempts, commit));
    assert!(matches!(ending, Ending::Committed(_)), "{ending:?}");
    cluster.run(client.tables.release_tables(&client.host, &attempts));
    assert_eq!(rows.map(|row| is_reserved(&mut cluster, &row)), [false; 3]);
    cluster.pass(2 * SECOND);
    let entries = cluster.written().len();
    cluster.pass(5 * SECOND);
    assert_eq!(cluster.written().len(), entries, "no signs of life are left");
}

/// A commit carries one number, so both kinds share it.
#[test]
fn a_statement_gives_its_own_rows_back_but_no_locked_table() {
    let (mut cluster, rows) = three_groups();
    let client = Client::of(&cluster, 0);
    let attempts = lock(&mut cluster, &client, vec![table_of(&rows[0])]);
    (0..2).for_each(|_| attempts.on_write_conflicts(&rows));
    cluster.run(client.tables.reserve(&client.host, &attempts));
    assert_eq!(rows.clone().map(|row| is_reserved(&mut cluster, &row)), [true; 3]);
    cluster.run(client.tables.give_back(&client.host, &attempts));
    assert_eq!(rows.clone().map(|row| is_reserved(&mut cluster, &row)), [true, false, false]);
    cluster.run(client.tables.reserve(&client.host, &attempts));
    cluster.pass(25 * SECOND);
    assert_eq!(rows.map(|row| is_reserved(&mut cluster, &row)), [true, false, false]);
}

#[test]
fn signs_of_life_follow_the_rows() {
    let (mut cluster, rows) = three_groups();
    let (client, mover) = (Client::of(&cluster, 0), Client::of(&cluster, 2));
    let _attempts = lock(&mut cluster, &client, vec![table_of(&rows[0])]);
    let routes = client.tables.routes().expect("it has read");
    let Route::In(other) = routes.of(&rows[1]) else { panic!("nothing moves") };
    let table = [table_of(&rows[0])];
    cluster.run(mover.snapshot());
    cluster.run(mover.tables.move_rows(&*mover.host, &table, Some(other.0))).expect("it moves");
    cluster.pass(2 * SECOND);
    assert!(is_reserved(&mut cluster, &rows[0]));
}

#[test]
fn a_reservation_for_which_a_group_has_no_room_is_not_waited_for() {
    let mut cluster = Cluster::new(3);
    let client = Client::of(&cluster, 0);
    let tables = 100..100 + RESERVATIONS_MAX as u32;
    let _held: Vec<_> = tables.map(|one| lock(&mut cluster, &client, vec![storage(one)])).collect();
    let begun = cluster.now();
    let _further = lock(&mut cluster, &client, vec![storage(999)]);
    assert!(cluster.now().since(begun) < SECOND);
    assert!(is_reserved(&mut cluster, &row(100, 1)) && !is_reserved(&mut cluster, &row(999, 1)));
}

#[test]
fn a_lock_waits_for_transactions_that_were_prepared_before_it() {
    let (mut cluster, rows) = three_groups();
    cluster.decide(|_, ask| match command(ask) {
        Some(Command::Decide { at: Some(_), .. }) => Fate::Late(SECOND / 2),
        _ => Fate::Answered,
    });
    let (client, writer) = (Client::of(&cluster, 0), Client::of(&cluster, 1));
    let written = rows.clone();
    drop(cluster.begin(async move { writer.add(&written).await }));
    cluster.pass(SECOND / 5);
    let _attempts = lock(&mut cluster, &client, vec![table_of(&rows[1])]);
    let routes = client.tables.routes().expect("it has read");
    let Route::In(group) = routes.of(&rows[1]) else { panic!("nothing moves") };
    assert_eq!(cluster.reader(group).held(), Ok(Vec::new()));
    assert_eq!(cluster.run(client.read(&rows)).1, [2, 2, 2]);
}
