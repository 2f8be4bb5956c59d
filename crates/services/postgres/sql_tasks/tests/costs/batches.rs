//! A prepared statement takes one turn, with a snapshot that the runner gets first.

use crate::connection::Connection;
use crate::lone_member::LoneMember;
use crate::{Script, pgbench, transfer};
use mutants::{Assertions, Bug, plant};

#[test]
fn a_prepared_statement_takes_one_turn_and_a_commit_one_more() {
    let connection = &mut pgbench(LoneMember::found());
    connection.take_turns();
    connection.execute("balance", &[1], "SELECT 1");
    assert_eq!(connection.take_turns(), 1);
    for (script, statements) in [(Script::SimpleUpdate, 5), (Script::Tpcb, 7)] {
        transfer(connection, 1, script);
        assert_eq!(connection.take_turns(), statements + 1);
    }
}

/// Whether a statement sees a commit that was acknowledged after its transaction's first read.
fn sees_later_commit(isolation: &str, bug: Option<Bug>) -> bool {
    let host = LoneMember::found();
    let (mut reader, mut writer) = (pgbench(host.clone()), Connection::open(host));
    let _planting = plant(bug, Assertions::On);
    reader.query(&format!("begin isolation level {isolation}"), "BEGIN");
    reader.execute("balance", &[200], "SELECT 0");
    writer.query("insert into accounts values (200)", "INSERT 0 1");
    reader.tag_of("balance", &[200]) == "SELECT 1"
}

#[test]
fn the_snapshot_follows_the_isolation_level_and_one_from_before_the_request_is_caught() {
    assert!(sees_later_commit("read committed", None));
    assert!(!sees_later_commit("read committed", Some(Bug::ViewBeforeRequest)));
    assert!(!sees_later_commit("repeatable read", None));
    assert!(!sees_later_commit("serializable", None));
}
