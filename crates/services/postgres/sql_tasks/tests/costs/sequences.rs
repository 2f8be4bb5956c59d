//! Sequences count in memory, and SQL sees their exact values. The expected ones are PostgreSQL's.

use crate::connection::Connection;
use crate::lone_member::LoneMember;
use sql_transactions::COUNTERS_LEVEL;

fn two_sessions(definitions: &str) -> [Connection; 2] {
    let mut first = Connection::open(LoneMember::of_level(COUNTERS_LEVEL));
    first.rows(definitions);
    let second = first.another();
    [first, second]
}

#[test]
fn only_the_commit_of_an_insert_is_logged_from_the_level_of_counters_on() {
    for (level, entries) in [(COUNTERS_LEVEL - 1, 11), (COUNTERS_LEVEL, 1)] {
        let mut session = Connection::open(LoneMember::of_level(level));
        session.rows("create table t (id serial primary key)");
        session.rows("insert into t default values");
        let before = session.entries();
        session.rows(&"insert into t default values;".repeat(10));
        assert_eq!(session.entries() - before, entries);
    }
}

#[test]
fn last_value_is_exact_and_blocks_leave_no_gap() {
    let [mut first, mut second] = two_sessions("create sequence s");
    let state = "select last_value, is_called from s";
    assert_eq!(second.rows(state), "1|f");
    assert_eq!(first.rows("select max(nextval('s')) from generate_series(1, 5)"), "5");
    assert_eq!(second.rows(state), "5|t");
    first.rows("select nextval('s')");
    assert_eq!(second.rows("select last_value from pg_sequences"), "6");
    second.rows("begin isolation level serializable; select last_value from s");
    first.rows("select nextval('s')");
    assert_eq!(second.rows(state), "7|t");
    first.rows(
        "create function both_values() returns text language plpgsql as $$ begin \
         perform nextval('s') from generate_series(1, 3); \
         return (select last_value from s) || ' ' || nextval('s'); end $$",
    );
    assert_eq!(first.rows("select both_values()"), "10 11");
}

#[test]
fn a_snapshot_of_all_sequences_asks_for_most_of_them_at_once() {
    let create = (1..=20).map(|number| format!("create sequence s{number} start {number};"));
    let [mut session, _] = two_sessions(&create.collect::<String>());
    session.rows("select nextval(seqrelid) from pg_sequence");
    session.take_turns();
    assert_eq!(session.rows("select sum(last_value) from pg_sequences"), "210");
    assert!(session.take_turns() < 10);
}

#[test]
fn setval_restart_and_alter_go_on_from_the_exact_value() {
    let [mut first, mut second] = two_sessions("create sequence s");
    for (change, next) in [
        ("", "1"),
        ("select setval('s', last_value + 10) from s", "12"),
        ("select setval('s', 3, false)", "3"),
        ("alter sequence s increment by 10", "13"),
        ("begin; alter sequence s restart with 500; rollback", "23"),
        ("begin; alter sequence s increment by 2; select nextval('s'); commit", "27"),
        ("alter sequence s restart", "1"),
        ("alter sequence s rename to r; alter sequence r rename to s", "3"),
        ("alter sequence s maxvalue 6 cycle", "5"),
        ("", "1"),
    ] {
        first.rows(change);
        assert_eq!(second.rows("select nextval('s')"), next, "{change}");
    }
}

#[test]
fn an_altered_sequence_voids_a_counter_that_was_not_written_back() {
    let [mut first, _] = two_sessions("create sequence s");
    // Each has counters of its own, as a deposed leader and the new one do.
    let mut second = Connection::open(first.host());
    assert_eq!(second.rows("select nextval('s')"), "1");
    first.rows("alter sequence s increment by 100");
    assert_eq!(second.rows("select nextval('s')"), "133");
}

#[test]
fn a_sequence_cycles_or_ends_at_its_limit() {
    let [mut session, _] = two_sessions(
        "create sequence round increment by -2 minvalue 1 maxvalue 5 cycle; \
         create sequence high start 9223372036854775806",
    );
    let round = session.rows("select nextval('round') from generate_series(1, 7)");
    assert_eq!(round, "5 3 1 5 3 1 5");
    let high = session.rows("select nextval('high') % 10 from generate_series(1, 2)");
    assert_eq!(high, "6 7");
    assert_eq!(session.rows("select nextval('high')"), "2200H");
}

#[test]
fn a_migration_does_not_count_the_new_sequence_of_another_one() {
    let [mut first, mut second] = two_sessions("");
    second.rows("begin; create table b (id serial)");
    first.rows("begin; create table a (id serial)");
    second.rows("commit");
    let next = "select nextval('b_id_seq')";
    assert_eq!([first.rows(next), second.rows(next), first.rows(next)], ["1", "2", "3"]);
}
