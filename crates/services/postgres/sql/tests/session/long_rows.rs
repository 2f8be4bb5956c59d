//! Long rows: statements see them as all others, and leave no pieces behind.

mod large_values;
mod model;

use crate::memory_host::{Client, MemoryHost};

/// A text of a megabyte, which does not fit into one write.
const LONG: &str = "repeat('a', 1000000)";

fn host() -> (MemoryHost, Client) {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    client.query("create table t (id int primary key, name text, v text)", "");
    client.query("create index on t (name)", "");
    let insert = format!("insert into t values (1, 'one', {LONG}), (2, 'two', 'short')");
    assert_eq!(client.query(&insert, ""), "INSERT 0 2\n");
    assert_eq!(host.pieces(), 4);
    (host, client)
}

#[test]
fn statements_read_long_rows_whole() {
    let (_, mut client) = host();
    let mut expect = |query: &str, answer: &str| assert_eq!(client.query(query, ""), answer);
    expect("select id, length(v) from t order by id desc", "id|length\n2|5\n1|1000000\n");
    expect("select md5(v) from t where name = 'one'", "md5\n7707d6ae4e027c70eea2a935c2296f21\n");
    expect("select count(*) from t", "count\n2\n");
    expect("select max(id) from t where v like 'a%a'", "max\n1\n");
    expect("insert into t values (1, 'x', '') on conflict (id) do nothing", "INSERT 0 0\n");
}

#[test]
fn a_long_row_that_changes_gets_new_pieces() {
    let (host, mut client) = host();
    let mut run = |query: &str, pieces: usize| {
        let answer = client.query(query, "");
        assert!(!answer.contains("ERROR"), "{answer}");
        assert_eq!(host.pieces(), pieces, "{query}");
    };
    run("update t set v = v || v where id = 1", 8);
    run("begin; select id from t for update; commit", 8);
    run("insert into t values (1, 'x', '') on conflict (id) do update set name = 'new'", 8);
    run("update t set id = id + 10", 8);
    run("update t set v = 'short' where id = 11", 0);
    run(&format!("update t set v = {LONG}"), 8);
    run("alter table t alter v type varchar using v || ''", 16);
    run("begin; delete from t where id = 11; rollback", 16);
    run("delete from t where id = 11", 12);
    run(&format!("begin; savepoint a; update t set v = {LONG}; rollback to a; commit"), 12);
}

/// Trap: the old row's pieces are deleted by the time that a later part of the statement reads it.
#[test]
fn parts_of_a_statement_see_long_rows_as_they_were() {
    let (_, mut client) = host();
    let answer = client.query(
        "with gone as (delete from t returning id) select length(v) from t, gone where t.id = 1 \
         and gone.id = 1",
        "",
    );
    assert_eq!(answer, "length\n1000000\n");
}

#[test]
fn a_program_changes_the_long_rows_that_it_goes_through() {
    let (host, mut client) = host();
    client
        .query(&format!("insert into t select n, 'more', {LONG} from generate_series(3, 5) n"), "");
    let program = "do $$ declare r record; begin
        for r in select id, v from t order by id loop
            update t set v = 'x' where id >= r.id;
            if length(r.v) not in (5, 1000000) then raise exception 'another row'; end if;
        end loop; end $$";
    assert_eq!(client.query(program, ""), "DO\n");
    assert_eq!(host.pieces(), 0);
}

#[test]
fn temporary_tables_have_long_rows_too() {
    let (host, mut client) = host();
    client.query("create temp table own as select * from t", "");
    assert_eq!(client.query("select sum(length(v)) from own", ""), "sum\n1000005\n");
    client.query("update own set v = 'short'", "");
    assert_eq!(client.query("select sum(length(v)) from own", ""), "sum\n10\n");
    assert_eq!(host.pieces(), 4, "those of the other table");
}

#[test]
fn copy_brings_and_takes_long_rows() {
    let (host, mut client) = host();
    let line = format!("3\tthree\t{}\n", "b".repeat(1_000_000));
    assert_eq!(client.query("copy t from stdin", &line), "COPY 1\n");
    assert_eq!(host.pieces(), 8);
    let copied = client.query("copy (select * from t where id = 3) to stdout", "");
    assert!(copied == line, "{} bytes came back", copied.len());
}
