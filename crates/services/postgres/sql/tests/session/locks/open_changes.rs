//! A statement whose outcome depends on an open transaction waits for it, as in PostgreSQL.

use mutants::{ShrunkThresholds, Threshold};

use super::clusters;
use crate::isolation::concurrency::{fails, run};
use crate::schema_changes::migrations::{is_done, waits, works};

const TAGS: &str = "
    create table tags (id int primary key, name text unique, n int);
    insert into tags values (1, 'a', 0), (2, 'b', 0);
    create table uses (id int primary key, tag int references tags);
    insert into uses values (1, 2);
    create table rooms (during int4range, exclude using gist (during with &&));
    insert into rooms values ('[3,4)')";
const DELETE: &str = "delete from tags where id = 1; delete from rooms";
const SKIPS: [&str; 3] = [
    "insert into tags values (1, 'z') on conflict do nothing",
    "insert into tags values (9, 'a') on conflict do nothing",
    "insert into rooms values ('[1,9)') on conflict do nothing",
];
const DUPLICATES: [&str; 4] = [
    "insert into tags values (1, 'z')",
    "insert into tags values (9, 'a')",
    "update tags set name = 'a' where id = 2",
    "insert into rooms values ('[1,9)')",
];

#[test]
fn a_duplicate_waits_for_the_deletion_of_the_conflicting_row() {
    for [mut first, mut second] in clusters(TAGS) {
        for statement in SKIPS.into_iter().chain(DUPLICATES) {
            works(&mut first, &format!("begin; {DELETE}"));
            waits(&mut second, &format!("begin; {statement}"));
            works(&mut first, "commit");
            assert!(second.resume().ends_with(" 1\n"), "{statement}");
            works(&mut second, "rollback");
            works(
                &mut first,
                "insert into tags values (1, 'a'); insert into rooms values ('[3,4)')",
            );
        }
    }
}

#[test]
fn do_nothing_waits_for_an_update_and_then_holds_no_lock() {
    for [mut first, mut second] in clusters(TAGS) {
        works(&mut first, "begin; select from tags for update; update tags set n = 1");
        works(&mut first, "select from tags for update");
        waits(&mut second, &format!("begin; {}", SKIPS[1]));
        works(&mut first, "commit");
        assert_eq!(second.resume(), "INSERT 0 0\n");
        works(&mut first, DELETE);
        works(&mut second, "insert into tags values (5); commit");
    }
}

#[test]
fn a_row_that_is_only_locked_delays_no_duplicate() {
    for [mut first, mut second] in clusters(TAGS) {
        works(&mut first, "begin; select from tags for update; select from rooms for update");
        works(&mut first, "select from tags for no key update");
        SKIPS.iter().for_each(|skip| assert_eq!(second.query(skip, ""), "INSERT 0 0\n"));
        DUPLICATES.iter().take(2).for_each(|one| fails(&second.query(one, ""), "23505"));
    }
}

#[test]
fn a_wait_for_a_change_can_close_a_circle() {
    for [mut first, mut second] in clusters(TAGS) {
        works(&mut first, "begin; update tags set n = 1 where id = 1");
        works(&mut second, "begin; update tags set n = 1 where id = 2");
        waits(&mut first, "insert into tags values (2) on conflict do nothing");
        fails(&second.query(SKIPS[0], ""), "40P01");
        assert_eq!(first.resume(), "INSERT 0 0\n");
    }
}

#[test]
fn a_deletion_waits_for_that_of_its_child() {
    for [mut first, mut second] in clusters(TAGS) {
        for (end, answer) in [("rollback", "23503"), ("commit", "DELETE 1")] {
            works(&mut first, "begin; delete from uses");
            waits(&mut second, "delete from tags where id = 2");
            works(&mut first, end);
            assert!(second.resume().contains(answer), "{end}");
        }
    }
}

#[test]
fn many_new_keys_are_locked_and_those_between_them_are_free() {
    let _shrunk = ShrunkThresholds::new(&[(Threshold::ReservedRows, 5)].into());
    let load = "insert into tags select g, g from generate_series(11, 69, 2) g";
    for [mut batch, mut other] in clusters(TAGS) {
        works(&mut other, "begin; insert into tags values (8, '69')");
        waits(&mut batch, &format!("begin; {load} on conflict do nothing"));
        works(&mut other, "commit");
        assert_eq!(batch.resume(), "INSERT 0 29\n");
        works(&mut other, "insert into tags values (60, '60')");
        waits(&mut other, "insert into tags values (67)");
        works(&mut batch, "commit");
        fails(&other.resume(), "23505");
    }
}

#[test]
fn a_copy_beyond_its_locks_reports_a_duplicate_at_commit() {
    let [[mut batch, mut other], _] = clusters("create table t (id int primary key)");
    let rows: String = (0..10_002).map(|id| format!("{id}\n")).collect();
    works(&mut batch, "begin");
    is_done(&batch.query("copy t from stdin", &rows), "copy");
    works(&mut other, "insert into t values (10001)");
    let answer = batch.query("commit", "");
    assert!(answer.contains("23505") && answer.contains("(id)=(10001)"), "{answer}");
    run(&mut other, "select count(*) from t", "count\n1");
}

#[test]
fn an_insert_that_a_copy_has_preceded_reports_the_duplicate_at_commit() {
    let [[mut batch, mut other], _] = clusters("create table t (id int primary key)");
    let rows: String = (0..10_002).map(|id| format!("{id}\n")).collect();
    works(&mut other, "begin; insert into t values (10001)");
    is_done(&batch.query("copy t from stdin", &rows), "copy");
    let answer = other.query("commit", "");
    assert!(answer.contains("23505") && answer.contains("(id)=(10001)"), "{answer}");
}
