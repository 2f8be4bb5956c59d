//! Late bounds: an index serves a range whose bounds only the run knows, if the range is narrow.

use crate::memory_host::{Client, MemoryHost};

const ROWS: usize = 3000;

/// `at` and `id` grow together. The mark lies five rows before the end.
fn log() -> Client {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table log (id int primary key, at int, kind int, note text);
         create index on log (at); create index on log (kind);
         insert into log select g, g, (g > 2995)::int + (g > 1500)::int * 2, 'x'
         from generate_series(1, 3000) g;
         create table mark (at int); insert into mark values (2995);
         create function cutoff() returns int stable language sql as 'select at from mark';
         create function since(first int) returns bigint language plpgsql as $$
         begin return (select count(note) from log where at > first); end $$",
    );
    client
}

#[test]
fn a_narrow_range_is_read_by_index() {
    let mut client = log();
    for statement in [
        "select * from log where at > cutoff()",
        "select * from log where id > cutoff()",
        "select * from log where at < 3001 - cutoff()",
        "select * from log where at between cutoff() and cutoff() + 3",
        "select * from log where at > cutoff() or at < 3",
        "select * from log where at = cutoff()",
        "select * from log where kind = (select 3 from mark)",
        "select * from log where at > (select at from mark)",
        "select * from log where at > (select max(at) from log) - 5",
        "select * from log where at > (select at from mark) order by id desc",
        "select * from log where at > (select at from mark) order by id limit 2",
        "select * from log where at > (select at from mark) - 2000 limit 2",
        "select * from log where at > (select at from mark where false)",
        "select exists (select from log where at > (select at from mark) - 1500 and at > 0)",
        "select min(id) from log where at > (select at from mark)",
        "select l.* from log l, mark m where l.at > m.at",
        "select l.* from log l, mark m where l.id > m.at",
        "select l.* from mark m left join log l on l.at > m.at and l.note = 'x'",
        "select (select count(note) from log where at > m.at) from mark m",
        "select since(2995)",
        "update log set note = 'y' where at > cutoff() returning id",
        "delete from log using mark where log.at > mark.at returning id",
    ] {
        client.measure("begin");
        let (answer, reads) = client.measure(statement);
        client.measure("rollback");
        let most = if statement.contains("at > 0") { 1100 } else { 150 };
        assert!(reads.rows < most, "{statement}: {reads:?}");
        if !statement.contains("2000 limit") {
            client.measure("begin; set local quorate.plan = plain");
            let plain = statement.replace("cutoff()", "(select at from mark)");
            let mut lines = [&answer, &client.measure(&plain).0]
                .map(|all| all.lines().map(String::from).collect::<Vec<_>>());
            if !statement.contains("order by") {
                lines.iter_mut().for_each(|lines| lines.sort());
            }
            assert_eq!(lines[0], lines[1], "{statement}");
            client.measure("rollback");
        }
    }
}

#[test]
fn a_wide_range_costs_little_more_than_the_table() {
    let mut client = log();
    client.measure("update mark set at = 10");
    for from in [
        "log where at > cutoff()",
        "log where at > (select at from mark)",
        "log l, mark m where l.at > m.at",
    ] {
        let (answer, reads) = client.measure(&format!("select count(note) from {from}"));
        assert_eq!(answer, "count\n2990\n");
        assert!(reads.gets < 10 && reads.rows < ROWS + ROWS / 5, "{from}: {reads:?}");
    }
}

#[test]
fn a_join_keeps_the_table_in_memory_only_for_wide_ranges() {
    let mut client = log();
    client.measure("insert into mark select 2995 from generate_series(1, 9)");
    let join = "select count(note) from mark m left join log l on l.at > m.at";
    let (answer, reads) = client.measure(join);
    assert!(answer == "count\n50\n" && reads.rows < 300, "{answer} {reads:?}");
    client.measure("update mark set at = 0");
    let (answer, reads) = client.measure(join);
    assert!(answer == "count\n30000\n" && reads.rows < 5 * ROWS, "{answer} {reads:?}");
}

#[test]
fn a_kept_plan_follows_the_bound_of_each_run() {
    let mut client = log();
    client.measure("prepare q as select count(note) from log where at > cutoff()");
    for (mark, count, most) in [(2995, 5, 50), (0, 3000, ROWS + ROWS / 5), (2990, 10, 50)] {
        client.measure(&format!("update mark set at = {mark}"));
        let (answer, reads) = client.measure("execute q");
        assert_eq!(answer, format!("count\n{count}\n"));
        assert!(reads.rows < most, "{mark}: {reads:?}");
    }
}

#[test]
fn a_bound_that_fails_matters_only_if_a_row_comes_to_it() {
    let mut client = log();
    client.measure("insert into mark values (0)");
    let none = "select * from log where note = 'none' and at > (select at from mark)";
    client.measure(none);
    client.measure(&format!("{none} limit 1"));
    let some = client.query("select * from log where at > (select at from mark)", "");
    assert!(some.contains("21000"), "{some}");
}
