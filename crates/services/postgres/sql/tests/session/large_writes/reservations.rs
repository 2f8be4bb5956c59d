//! Statements that change many existing rows, beside other writers.

use mutants::{ShrunkThresholds, Threshold};

use super::FILLED;
use crate::isolation::concurrency::run;
use crate::memory_host::MemoryHost;
use crate::schema_changes::migrations::{Nodes, clients, is_done, waits, works};

fn reserve_early() -> ShrunkThresholds {
    ShrunkThresholds::new(&[(Threshold::ReservedRows, 5)].into())
}

#[test]
fn many_changed_rows_are_reserved_until_the_transaction_ends() {
    let _shrunk = reserve_early();
    for statement in [
        "update t set x = 0 where id between 10 and 19",
        "delete from t where id between 10 and 19",
        "merge into t using generate_series(10, 19) g on id = g when matched then delete",
    ] {
        let (mut client, _) = clients(Nodes::One, FILLED);
        works(&mut client, "begin; update t set x = 0 where id <= 5");
        assert_eq!(client.reservations, 0);
        works(&mut client, statement);
        works(&mut client, "update t set x = 1 where id between 11 and 18");
        assert_eq!((client.reservations, client.reserved.len()), (1, 1), "{statement}");
        let span = &client.reserved[0];
        assert_eq!((span.start.last(), span.end[span.end.len() - 2]), (Some(&10), 19));
        assert!(client.session.holds_tables() && client.session.used_table_locks().is_empty());
        works(&mut client, "commit");
        assert!(!client.session.holds_tables());
    }
}

#[test]
fn a_large_upsert_reserves_its_table_before_it_goes_on() {
    let _shrunk = reserve_early();
    let (mut client, _) = clients(Nodes::One, FILLED);
    let upsert =
        "insert into t select generate_series(1, 200) on conflict (id) do update set x = 0";
    let (_, reads) = client.measure(upsert);
    assert!(reads.gets < 220, "{reads:?}");
    assert_eq!((client.reservations, client.reserved[0].start.len()), (1, 4));
}

#[test]
fn the_second_of_two_large_updates_waits_and_sees_the_first() {
    let _shrunk = reserve_early();
    let (mut first, mut second) = clients(Nodes::Two, FILLED);
    works(&mut first, "begin; update t set x = x + 1");
    waits(&mut second, "update t set x = x * 2");
    works(&mut first, "commit");
    is_done(&second.resume(), "the second update");
    run(&mut first, "select count(*) from t where x = (id + 1) * 2", "count\n200");
}

#[test]
fn nothing_is_reserved_while_older_members_are_left() {
    let _shrunk = reserve_early();
    let mut host = MemoryHost::default();
    host.set_feature_level(5);
    let mut client = host.connect();
    works(&mut client, FILLED);
    works(&mut client, "update t set x = 0");
    assert_eq!(client.reservations, 0);
}
