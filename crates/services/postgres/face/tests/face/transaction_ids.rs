//! The ids of transactions, and the snapshots that list the open ones.

use crate::client::{Client, Server};

const ID: &str = "select pg_current_xact_id()";
const OPEN: &str =
    "select string_agg(id::text, ' ') from pg_snapshot_xip(pg_current_snapshot()) id";
const BOUND: &str = "select pg_snapshot_xmin(pg_current_snapshot())";

fn value(client: &mut Client, query: &str) -> String {
    client.query(query).swap_remove(0)
}

fn number(client: &mut Client, query: &str) -> u64 {
    value(client, query).parse().unwrap()
}

#[test]
fn the_lower_bound_passes_a_transaction_only_once_it_has_ended() {
    let server = Server::start();
    let (writer, reader) = (&mut server.log_in(), &mut server.log_in());
    writer.query("create table events (stamp xid8 default pg_current_xact_id())");
    let insert = "insert into events default values";
    for (work, end, rows) in [
        (insert, "commit", "1"),
        (insert, "rollback", "0"),
        ("select 1", "commit", "0"),
        ("select 1 / 0", "commit", "0"),
        ("insert into events select from generate_series(1, 2500)", "commit", "2500"),
    ] {
        writer.query("begin; savepoint first");
        let id = number(writer, ID);
        assert!(id > 1_900_000_000_000_000, "earlier releases gave out microseconds");
        writer.query("rollback to first");
        assert_eq!(number(writer, "select txid_current()"), id);
        writer.query(work);
        assert!(number(reader, ID) > id);
        assert_eq!((number(reader, BOUND), value(reader, OPEN)), (id, id.to_string()));
        writer.query(end);
        assert!(number(reader, BOUND) > id, "{work}; {end}");
        let stamped = format!("select count(*) from events where stamp = '{id}'");
        assert_eq!([value(reader, OPEN), value(reader, &stamped)], ["", rows]);
    }

    let ids = writer.query(&format!("begin; {ID}; rollback; begin read only; {ID}; commit"));
    assert!(ids[1] < ids[5], "{ids:?}");
    let assigned = "select txid_current_if_assigned() = txid_current()";
    assert_eq!(writer.query(&format!("{insert}; {assigned}"))[1], "t");

    writer.query("begin");
    let id = number(writer, ID);
    reader.query("begin isolation level repeatable read");
    let before = value(reader, "select pg_current_snapshot()");
    writer.query(&format!("{insert}; commit"));
    assert_eq!(value(reader, "select pg_current_snapshot()"), before);
    assert_eq!(number(reader, BOUND), id);
}

#[test]
fn a_replay_after_a_conflict_keeps_the_id() {
    let server = Server::start();
    let (client, other) = (&mut server.log_in(), &mut server.log_in());
    client.query("create table t (id int primary key, n bigint); insert into t values (1), (2)");
    client.query("begin isolation level serializable");
    let id = value(client, ID);
    client.query("select id from t where id = 2");
    client.query("update t set n = txid_current() where id = 1");
    other.query("update t set n = 0 where id = 2");
    assert_eq!(client.query("commit"), ["COMMIT"]);
    assert_eq!([value(other, "select max(n) from t"), value(other, OPEN)], [id, String::new()]);
}
