//! Large values lie apart: statements read and write only those that they need.

use bytes::Bytes;

use crate::memory_host::{Client, MemoryHost};
use crate::schema_changes::migrations::works;

const TABLE: &str = "
    create table t (id int primary key, views int check (views >= 0), body text not null,
        doc jsonb);
    insert into t select n, 0, repeat(n::text, 9000), jsonb_build_object('k', repeat('x', 9000))
    from generate_series(1, 5) n";

fn host() -> (MemoryHost, Client) {
    let mut host = MemoryHost::default();
    host.set_feature_level(7);
    let mut client = host.connect();
    works(&mut client, TABLE);
    assert_eq!(host.value_pieces().len(), 10);
    (host, client)
}

#[test]
fn statements_read_only_the_values_that_they_name() {
    let (host, mut client) = host();
    for (query, pieces) in [
        ("select sum(views) from t", 0),
        ("select length(body) from t", 5),
        ("select doc ->> 'k' from t where id = 2", 1),
        // The first row, and the one that passes.
        ("select * from t where id + views = 4", 4),
        ("update t set views = views + 1 returning id", 0),
        ("update t set views = u.id from t u where u.id = t.id + 1", 0),
        ("delete from t where id = 5", 0),
    ] {
        works(&mut client, query);
        assert_eq!(host.pieces_read(), pieces, "{query}");
    }
    assert_eq!((host.value_pieces().len(), host.piece_faults()), (8, (0, 0)));
}

#[test]
fn an_update_writes_only_the_values_that_it_changes() {
    let (host, mut client) = host();
    let mut expect = |query: &str, written: usize| {
        let before = host.value_pieces();
        works(&mut client, query);
        assert_eq!(host.value_pieces().difference(&before).count(), written, "{query}");
        assert_eq!(host.piece_faults(), (0, 0), "{query}");
    };
    expect("update t set views = 1", 0);
    expect("update t set views = 2, body = repeat(id::text, 9000) returning *", 0);
    expect("insert into t values (1, 0, '') on conflict (id) do update set views = 3", 0);
    expect("update t set body = body || 'x' where id < 3", 2);
    expect("update t set body = repeat('y', 600000) where id = 1", 3);
    expect("update t set id = 12 where id = 2", 2);
    expect("alter table t drop body; update t set views = 4", 0);
    assert_eq!(host.value_pieces().len(), 5, "a dropped column loses its values");
}

#[test]
fn an_error_shows_the_values_that_the_update_has_not_read() {
    let (_, mut client) = host();
    let answer = client.query("update t set views = -1 where id = 3", "");
    let row = format!("(3, -1, {}..., {{\"k\": \"{}...)", "3".repeat(64), "x".repeat(57));
    assert!(answer.contains(&row), "{answer}");
}

#[test]
fn older_rows_are_converted_when_they_are_written() {
    let mut host = MemoryHost::default();
    host.set_feature_level(6);
    let mut client = host.connect();
    works(&mut client, TABLE);
    works(&mut client, "update t set body = repeat('a', 300000) where id = 1");
    let sum = "select md5(string_agg(body || doc::text, '' order by id)) from t";
    let before = client.query(sum, "");
    works(&mut client, "update t set views = 1");
    assert_eq!((host.pieces(), host.value_pieces().len()), (2, 0));
    host.set_feature_level(7);
    assert_eq!(client.query(sum, ""), before);
    works(&mut client, "update t set views = 2 where id <= 2");
    assert_eq!((host.pieces(), host.value_pieces().len()), (0, 5));
    assert_eq!((client.query(sum, ""), host.piece_faults()), (before, (0, 0)));
}

#[test]
fn rows_with_many_values_or_the_longest_keys_are_stored_too() {
    let (host, mut client) = host();
    let columns: Vec<String> = (0..40).map(|n| format!("repeat('v', 8000) c{n}")).collect();
    works(&mut client, &format!("create table wide as select {}", columns.join(", ")));
    assert_eq!((host.pieces(), host.value_pieces().len()), (0, 10 + 24));
    assert_eq!(client.query("select length(c0 || c39) from wide", ""), "length\n16000\n");
    works(&mut client, "create table named (name text primary key, n int, body text)");
    works(&mut client, "insert into named values (repeat('k', 29990), 0, repeat('b', 300000))");
    works(&mut client, "update named set n = 1");
    assert_eq!(client.query("select length(body) from named", ""), "length\n300000\n");
    assert_eq!((host.pieces(), host.piece_faults()), (2, (0, 0)));
}

/// Trap: one update keeps a reference whose pieces the other one deletes.
#[test]
fn an_update_that_keeps_a_value_conflicts_with_one_that_replaces_it() {
    let updates = ["update t set views = 7 where id = 1", "update t set body = body || 'x'"];
    for [first, second] in [updates, [updates[1], updates[0]]] {
        let (host, mut client) = host();
        let mut other = host.another_node().connect();
        works(&mut client, &format!("begin; {first}; select clock_timestamp()"));
        works(&mut other, second);
        if client.query("commit", "").contains("40001") {
            works(&mut client, first);
        }
        let answer = other.query("select views, length(body) from t where id = 1", "");
        assert_eq!((&answer[..], host.piece_faults()), ("views|length\n7|9001\n", (0, 0)));
    }
}

#[test]
fn an_update_that_has_waited_keeps_the_newer_value() {
    let (mut host, mut client) = host();
    let mut other = host.connect();
    works(&mut client, "begin; update t set body = body || 'x' where id = 1");
    assert_eq!(other.query("update t set views = 7 where id = 1", ""), "waits\n");
    works(&mut client, "commit");
    assert_eq!(other.resume(), "UPDATE 1\n");
    let answer = other.query("select views, length(body) from t where id = 1", "");
    assert_eq!((&answer[..], host.piece_faults()), ("views|length\n7|9001\n", (0, 0)));
}

#[test]
fn a_cursor_reads_values_that_others_have_replaced_since() {
    let (mut host, mut client) = host();
    works(&mut client, "begin; declare c cursor for select length(body) from t; fetch c");
    works(&mut host.connect(), "update t set body = 'short'");
    assert_eq!(client.query("select max(length(body)) from t", ""), "max\n5\n");
    assert_eq!(client.query("fetch all c", ""), format!("length\n{}", "9000\n".repeat(4)));
}

#[test]
fn missing_and_orphaned_pieces_are_found() {
    let (host, mut client) = host();
    works(&mut client, "insert into t select n, 0, '' from generate_series(6, 200) n");
    let piece = host.value_pieces().pop_first().unwrap();
    host.damage(piece.clone(), None);
    assert_eq!(host.piece_faults(), (1, 0));
    let answer = client.query("select body from t where id = 1", "");
    assert!(answer.contains("a large value is corrupt"), "{answer}");
    for row in [sql_rows::row_of_piece(&piece).unwrap(), &[&piece[..4], &[2]].concat()] {
        host.damage(sql_rows::piece_key(row, &[9; 26]), Some(Bytes::new()));
    }
    assert_eq!(host.piece_faults(), (1, 2));
}

#[test]
fn the_lock_of_a_referred_row_reads_none_of_its_values() {
    let (host, mut client) = host();
    works(&mut client, "create table notes (t int references t)");
    host.pieces_read();
    works(&mut client, "select id from t for update");
    assert_eq!(host.pieces_read(), 0);
}
