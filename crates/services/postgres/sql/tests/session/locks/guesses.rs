//! Statements that find their locks in a stale snapshot, which is here the session's last one.

use super::nodes;

const SCHEMA: &str = "create table t (id int primary key, state text, n int);
    insert into t values (1, 'new', 0), (2, 'done', 1); create sequence s";

#[test]
fn a_write_asks_for_its_locks_once() {
    let (_, [mut one]) = nodes(SCHEMA);
    one.measure("begin");
    for statement in [
        "update t set n = 5 where id = 1",
        "select from t where id = 2 for update",
        "insert into t values (3, 'new', 0)",
    ] {
        let before = one.lock_requests;
        one.measure(statement);
        assert_eq!(one.lock_requests - before, 1, "{statement}");
    }
}

#[test]
fn no_result_or_error_comes_from_the_stale_snapshot() {
    let (_, [mut one, mut other]) = nodes(SCHEMA);
    for (change, statement, answer) in [
        ("insert into t values (3, 'new', 0)", "update t set n = 1 where id = 3", "UPDATE 1"),
        ("update t set n = 2 where id = 1", "update t set n = 4 / n where id = 1", "UPDATE 1"),
        ("delete from t where id = 2", "insert into t values (2, 'new', 0)", "INSERT 0 1"),
        ("delete from t where id = 3", "delete from t where id = 3", "DELETE 0"),
        ("create table u (id int primary key)", "insert into u values (1)", "INSERT 0 1"),
        ("drop table u", "insert into u values (2)", "does not exist"),
    ] {
        other.measure(change);
        let told = one.query(statement, "");
        assert!(told.contains(answer), "{statement}: {told}");
    }
}

#[test]
fn the_stale_run_has_no_lasting_effect() {
    for effect in ["nextval('s')", "setval('s', 9)", "pg_try_advisory_lock(2)::int", "free()"] {
        let (_, [mut one, mut other]) = nodes(SCHEMA);
        one.measure("create function free() returns int return pg_advisory_unlock(1)::int");
        one.measure("select pg_advisory_lock(1), count(*) from t");
        other.measure("update t set state = 'done'");
        let insert = format!("insert into t select 9, '', {effect} from t where state = 'new'");
        assert!(one.query(&insert, "").contains("INSERT 0 0"));
        let look = "select concat_ws(' ', nextval('s'), pg_try_advisory_lock(1), \
            pg_try_advisory_lock(2))";
        let told = other.query(look, "");
        assert!(told.contains("1 f t"), "{effect}: {told}");
    }
}

#[test]
fn a_statement_neither_waits_for_nor_keeps_a_row_that_only_the_stale_snapshot_leads_to() {
    for statement in
        ["update t set n = 7 where state = 'new'", "select id from t where n = 0 for update"]
    {
        for holder in ["begin; select from t for update", "begin"] {
            let (_, [mut one, mut other]) = nodes(SCHEMA);
            other.measure("update t set state = 'done', n = 1");
            other.measure(holder);
            one.measure("begin");
            let told = one.query(statement, "");
            assert!(["UPDATE 0\n", "id\n"].contains(&&*told), "{statement}: {told}");
            other.measure("select from t for update nowait");
        }
    }
}

/// Trap: the holder of the earlier row comes to the guessed one next.
#[test]
fn a_statement_waits_without_the_guessed_locks_that_come_later() {
    let (_, [mut one, mut other]) = nodes(SCHEMA);
    other.measure("update t set state = 'done' where id = 1");
    other.measure("begin; select from t where id = 1 for update");
    one.measure("begin");
    let waiting = one.query("select id from t where state = 'done' order by id for update", "");
    assert_eq!(waiting, "waits\n");
    other.measure("select from t where id = 2 for update nowait; commit");
    assert_eq!(one.resume(), "id\n1\n2\n");
}
