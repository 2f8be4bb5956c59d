//! AS OF SYSTEM TIME.

use crate::client::{Client, Server};
use std::time::Duration;

const TABLE: &str = "create table prices (id int primary key, cents int);
    insert into prices values (1, 250), (2, 990)";

/// The clause for a time that has all earlier commits and no later one.
fn clause(client: &mut Client) -> String {
    let pause = || std::thread::sleep(Duration::from_millis(25));
    pause();
    let now = client.query("select now()").swap_remove(0);
    pause();
    format!("as of system time '{now}'")
}

fn last(client: &mut Client, query: &str) -> String {
    client.query(query).pop().unwrap()
}

fn total(client: &mut Client, clause: &str) -> String {
    client.query(&format!("select sum(cents) from prices {clause}")).swap_remove(0)
}

#[test]
fn each_time_has_its_rows_also_after_a_restart() {
    let server = Server::start();
    let client = &mut server.log_in();
    client.query(TABLE);
    let changes = ["update prices set cents = 1", "delete from prices where id = 1", "select"];
    let times = changes.map(|change| (clause(client), client.query(change)).0);
    let totals = |client: &mut Client| times.each_ref().map(|time| total(client, time));
    assert_eq!(totals(client), ["1240", "2", "1"]);
    assert_eq!(totals(&mut server.restart().log_in()), ["1240", "2", "1"]);
}

#[test]
fn a_transaction_of_the_past_is_read_only() {
    let server = Server::start();
    let client = &mut server.log_in();
    client.query(TABLE);
    let then = clause(client);
    client.query("update prices set cents = 0");
    for begin in [format!("begin {then}"), format!("begin; set transaction {then}")] {
        client.query(&begin);
        assert_eq!([total(client, ""), total(client, &then)], ["1240", "1240"]);
        assert_eq!(last(client, "savepoint s; delete from prices"), "error 25006");
        assert_eq!(last(client, "rollback to s; set transaction read write"), "error 25001");
        client.query("rollback");
        assert_eq!(total(client, ""), "0");
    }
    assert_eq!(last(client, &format!("begin; select 1; set transaction {then}")), "error 25001");
    client.query("rollback; begin");
    assert_eq!(total(client, &then), "error 25001");
    client.query("rollback");
    for nested in ["select * from (Q) old", "insert into prices Q", "create view old as Q"] {
        let statement = nested.replace('Q', &format!("select * from prices {then}"));
        assert_eq!(last(client, &statement), "error 0A000", "{statement}");
    }
}

#[test]
fn a_statement_around_the_query_obeys_its_time_or_fails() {
    let server = Server::start();
    let client = &mut server.log_in();
    client.query(TABLE);
    let then = clause(client);
    client.query("delete from prices");
    let query = format!("select id from prices join prices other using (id) {then}");
    assert_eq!(last(client, &query), "SELECT 2");
    assert!(client.query(&format!("explain analyze {query}"))[0].contains("actual rows=2"));
    client.query(&format!("prepare old as {query}"));
    for statement in ["execute old", "explain analyze execute old"] {
        assert_eq!(last(client, statement), "error 0A000");
    }
    assert_eq!(total(client, "as of system time now()::date"), "error 0A000");
}

#[test]
fn a_temporary_table_undoes_an_update() {
    let server = Server::start();
    let client = &mut server.log_in();
    client.query(TABLE);
    let then = clause(client);
    client.query("update prices set cents = 0");
    client.query("create temp table old (like prices); insert into old values (3, 5)");
    client.query(&format!("begin {then}"));
    assert_eq!(last(client, "insert into old select * from prices"), "INSERT 0 2");
    assert_eq!(client.query("select count(*) from old; commit"), ["3", "SELECT 1", "COMMIT"]);
    client.query("update prices set cents = old.cents from old where old.id = prices.id");
    assert_eq!(total(client, ""), "1240");
}

#[test]
fn a_time_that_cannot_be_read_is_an_error() {
    let server = Server::start();
    let client = &mut server.log_in();
    client.query(TABLE);
    for (time, error) in [
        ("'-1 hour'", "72000"),
        ("now() - interval '1 hour'", "72000"),
        ("'1 hour'", "22023"),
        ("'soon'", "22007"),
        ("clock_timestamp()", "0A000"),
    ] {
        assert_eq!(total(client, &format!("as of system time {time}")), format!("error {error}"));
    }
    assert_eq!(last(client, "set quorate.history_retention = '1h'"), "error 0A000");
    let alter = "alter database postgres set quorate.history_retention";
    assert_eq!(last(client, &format!("{alter} = '30d'")), "error 22023");
    assert_eq!(last(client, &format!("{alter} = '2h'")), "ALTER DATABASE");
    assert_eq!(server.log_in().query("show quorate.history_retention")[0], "2h");
    client.query("create role keeper; alter database postgres owner to keeper; set role keeper");
    assert_eq!(last(client, &format!("{alter} = '3h'")), "error 42501");
}

#[test]
fn old_rows_are_read_by_todays_definition_or_not_at_all() {
    for (change, query, expected) in [
        ("create index on prices (cents)", "count(*) from prices T where cents = 250", "1"),
        ("alter table prices add tax int default 7", "sum(tax) from prices T", "14"),
        ("alter table prices rename to costs", "sum(cents) from costs T", "1240"),
        ("alter table prices add check (cents < 9)", "count(*) from prices T where cents > 9", "2"),
        ("truncate prices", "count(*) from prices T", "error 55000"),
        ("alter table prices alter cents type text", "count(*) from prices T", "error 55000"),
        ("create table other (id int)", "count(*) from other T", "error 55000"),
    ] {
        let server = Server::start();
        let client = &mut server.log_in();
        client.query(TABLE);
        let then = clause(client);
        client.query("update prices set cents = 0");
        assert!(!last(client, change).starts_with("error"), "{change}");
        let mut answer = client.query(&format!("select {}", query.replace('T', &then)));
        answer.retain(|line| !line.starts_with("notice"));
        assert_eq!(answer[0], expected, "{change}");
    }
}

#[test]
fn todays_privileges_and_policies_apply() {
    let server = Server::start();
    let (owner, reader) = (&mut server.log_in(), &mut server.log_in());
    owner.query(&format!("{TABLE}; create role clerk; grant select on prices to clerk"));
    owner.query("create table allowed as select 2 id; grant select on allowed to clerk");
    let then = clause(owner);
    reader.query("set role clerk");
    assert_eq!(total(reader, &then), "1240");
    owner.query("alter table prices enable row level security");
    owner.query("create policy own on prices using (id = 1)");
    assert_eq!(total(reader, &then), "250");
    owner.query("delete from allowed; alter policy own on prices using (id in (table allowed))");
    assert_eq!(total(reader, &then), "error 0A000");
    owner.query("drop policy own on prices; revoke select on prices from clerk");
    assert_eq!(total(reader, &then), "error 42501");
}

#[test]
fn rows_that_have_granted_access_grant_none_in_the_past() {
    let server = Server::start();
    let client = &mut server.log_in();
    client.query(&format!(
        "{TABLE}; create role clerk; create table members as select 1 id;
        create view own as select * from prices where id in (table members);
        create function own_cents() returns int security definer language sql
            as 'select cents from prices join members using (id)';
        grant select on own, members to clerk;
        select lo_from_bytea(7, 'a'); grant select on large object 7 to clerk"
    ));
    let then = clause(client);
    client.query("delete from members; revoke select on large object 7 from clerk");
    for (role, expected) in [("postgres", "SELECT 1"), ("clerk", "error 42501")] {
        client.query(&format!("set role {role}"));
        for query in ["* from own", "* from own_cents()", "lo_get(7) from members"] {
            assert_eq!(last(client, &format!("select {query} {then}")), expected, "{query}");
        }
    }
    client.query("reset role; grant select on prices to clerk; set role clerk");
    assert_eq!(last(client, &format!("select * from own {then}")), "SELECT 1");
    client.query(&format!("begin {then}"));
    assert_eq!(last(client, "commit and chain"), "error 0A000");

    client.query("rollback");
    client.query(
        "reset role; create materialized view copied as table prices;
        create view own_copied as select * from copied where id in (table members);
        grant select on own_copied to clerk; set role clerk",
    );
    let then = clause(client);
    assert_eq!(last(client, &format!("select * from own_copied {then}")), "error 42501");
}

#[test]
#[ignore = "processes"]
fn the_past_stays_readable_through_splits_and_moves() {
    let server = Server::start();
    let client = &mut server.log_in();
    client.query(TABLE);
    let mut times = Vec::new();
    let split = "alter table prices split at values (2)";
    for change in ["alter database postgres move", split, "alter database postgres move", split] {
        times.push((clause(client), total(client, "")));
        client.query("update prices set cents = cents + 1");
        assert!(last(client, change).starts_with("ALTER"), "{change}");
        times.push((clause(client), total(client, "")));
        client.query("update prices set cents = cents + 1");
        for (time, expected) in &times {
            let found = total(client, time);
            assert!([expected, "error 72000"].contains(&&*found), "{found} after {change}");
        }
        let (time, expected) = times.last().unwrap();
        assert_eq!(&total(client, time), expected, "{change}");
    }
}
