//! REPEATABLE READ under `quorate.repeatable_read = 'snapshot'`, at one node and at two.

use crate::isolation::concurrency::fails;
use crate::memory_host::{Client, MemoryHost};

const BEGIN: &str = "begin isolation level repeatable read; select from parent";
const TABLES: &str = "
    create table parent (id int primary key, x int, name text unique);
    create table child (parent int references parent);
    create table owned (parent int references parent on delete cascade);
    create table slots (during int4range, exclude using gist (during with &&));
    insert into parent values (1, 0, 'a'), (2, 0, 'b');
    alter database postgres set quorate.repeatable_read = 'snapshot'";

fn succeeds(client: &mut Client, statements: &str) -> String {
    let answer = client.query(statements, "");
    assert!(!answer.contains("ERROR") && !answer.contains("waits"), "{statements}: {answer}");
    answer
}

/// Two clients at one node, and two at different ones.
fn pairs() -> [(Client, Client); 2] {
    [false, true].map(|is_apart| {
        let mut host = MemoryHost::default();
        succeeds(&mut host.connect(), TABLES);
        (host.connect(), if is_apart { host.another_node().connect() } else { host.connect() })
    })
}

#[test]
fn reads_keep_their_snapshot_and_conflict_with_no_writer() {
    for (mut job, mut other) in pairs() {
        succeeds(&mut job, BEGIN);
        succeeds(
            &mut other,
            "update parent set x = 5 where id = 1; insert into parent values (3, 7)",
        );
        assert_eq!(succeeds(&mut job, "select sum(x) from parent"), "sum\n0\n");
        // Write skew, and a reference to a row whose other columns have changed.
        succeeds(&mut job, "update parent set x = 1 where name || '' = 'b'");
        succeeds(&mut job, "insert into child values (1); commit");
        assert_eq!(succeeds(&mut job, "select sum(x) from parent"), "sum\n13\n");
    }
}

#[test]
fn the_first_updater_wins_and_constraints_hold() {
    let conflicts = [
        ("update parent set x = 5 where id = 1", "update parent set x = x + 1 where id = 1"),
        ("update parent set x = 5 where id = 1", "update parent set x = 1 where x = 0"),
        ("update parent set x = 5 where id = 1", "delete from parent where id = 1"),
        ("update parent set x = 5 where id = 1", "select from parent where id = 1 for update"),
        ("delete from parent where id = 1", "update parent set x = 1 where id = 1"),
        ("insert into parent values (3)", "insert into parent values (3)"),
        ("insert into parent values (3)", "insert into parent values (3) on conflict do nothing"),
        ("insert into parent values (3, 0, 'c')", "insert into parent values (4, 0, 'c')"),
        ("insert into slots values ('[1,5)')", "insert into slots values ('[4,6)')"),
        ("delete from parent where id = 1", "insert into child values (1)"),
        ("insert into child values (1)", "delete from parent where id = 1"),
        ("insert into owned values (1)", "delete from parent where id = 1"),
        ("insert into child values (null)", "alter table child alter parent set not null"),
        ("alter table child alter parent set not null", "insert into child values (null)"),
    ];
    for (first, second) in conflicts {
        for (mut late, mut other) in pairs() {
            succeeds(&mut late, BEGIN);
            succeeds(&mut other, first);
            let answer = late.query(&format!("{second}; insert into owned values (2); commit"), "");
            assert!(answer.contains("ERROR:  40001"), "{first}, then {second}: {answer}");
        }
    }
}

#[test]
fn a_waiting_updater_goes_on_only_after_a_rollback() {
    for (end, answer) in [("rollback", "UPDATE 1"), ("commit", "ERROR:  40001")] {
        let [(mut second, mut first), _] = pairs();
        succeeds(&mut first, "begin; update parent set x = 5 where id = 1");
        succeeds(&mut second, BEGIN);
        assert_eq!(second.query("update parent set x = 6 where id = 1", ""), "waits\n");
        succeeds(&mut first, end);
        assert!(second.resume().starts_with(answer), "{end}");
    }
}

#[test]
fn the_setting_counts_at_the_first_query_and_only_for_repeatable_read() {
    let commits = |begin: &str| {
        let [(mut job, mut other), _] = pairs();
        succeeds(&mut job, &format!("{begin}; select from child"));
        succeeds(&mut other, "insert into child values (1)");
        !job.query("insert into owned values (2); commit", "").contains("40001")
    };
    let strict = "set quorate.repeatable_read = serializable";
    let level = "begin isolation level repeatable read";
    assert!(commits(level));
    assert!(!commits("begin isolation level serializable"));
    assert!(!commits(&format!("{level}; {strict}")));
    assert!(commits(&format!("{BEGIN}; {strict}")));
}

#[test]
fn it_is_off_by_default_and_a_role_can_have_it() {
    let mut host = MemoryHost::default();
    let (mut client, show) = (host.connect(), "show quorate.repeatable_read");
    fails(&client.query("set quorate.repeatable_read = 'on'", ""), "22023");
    fails(&client.query("alter database postgres set quorate.repeatable_read = 'on'", ""), "22023");
    succeeds(&mut client, "create user ann; alter role ann set quorate.repeatable_read = SNAPSHOT");
    assert!(succeeds(&mut host.connect(), show).ends_with("\nserializable\n"));
    assert!(succeeds(&mut host.connect_as("ann"), show).ends_with("\nsnapshot\n"));
}
