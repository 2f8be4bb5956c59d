//! A transaction is retried only if its prepared statements and cursors still mean the same.

use crate::batches::{ask, execute, has_text, parse, unnamed};
use crate::client::{Client, Message, Server, kinds};

const BEGIN: &str = "begin isolation level serializable";
const DEBIT: &str = "update t set money = money - 1 where id = 1";
const CREDIT: &str = "update t set money = money + 1 where id = 2";
const BALANCES: &str = "select money from t where id < 3 order by id";
const COMMITTED: [&str; 3] = ["COMMIT", "-1", "1"];
const ABORTED: [&str; 3] = ["error 40001", "0", "0"];

fn succeed(client: &mut Client, messages: &[Vec<Message>]) {
    let answer = ask(client, &messages.concat());
    assert!(!kinds(&answer).contains('E'), "{answer:?}");
}

fn renamed(name: &str, text: &str) -> Vec<Message> {
    let close = (b'C', format!("S{name}\0").into_bytes());
    [vec![close, parse(name, text)], execute(name, None)].concat()
}

/// Commits after a conflict that changes no answer. Returns the outcome and both balances.
fn commit_after_conflict(client: &mut Client, other: &mut Client) -> Vec<String> {
    assert_eq!(client.query("select id from t where id = 3"), ["3", "SELECT 1"]);
    other.query("update t set money = money + 1 where id = 3");
    let found = [&client.query("commit")[..], &other.query(BALANCES)[..2]].concat();
    other.query("update t set money = 0");
    found
}

#[test]
fn what_outlives_a_rollback_is_not_retried_with_another_meaning() {
    let server = Server::start();
    let (client, other) = (&mut server.log_in(), &mut server.log_in());
    client.query("create table t (id int primary key, money int default 0)");
    client.query("insert into t values (1), (2), (3)");
    names_of_messages(client, other);
    names_of_sql(client, other);
    a_failed_retry_keeps_the_last_unnamed_statement(client, other);

    client.query("declare held cursor with hold for select generate_series(1, 9)");
    client.query(&format!("{BEGIN}; move 1 in held; {DEBIT}"));
    assert_eq!(commit_after_conflict(client, other), ABORTED);
    assert_eq!(client.query("fetch held"), ["2", "FETCH 1"]);
    client.query(&format!("{BEGIN}; {DEBIT}; {CREDIT}"));
    assert_eq!(commit_after_conflict(client, other), COMMITTED);
}

fn names_of_messages(client: &mut Client, other: &mut Client) {
    for (names, expected) in [
        (["a", "b", "b"], ABORTED),
        (["a", "b", "a"], ABORTED),
        (["a", "b", "c"], COMMITTED),
        (["", "", ""], COMMITTED),
    ] {
        for (name, text) in names.into_iter().zip([BEGIN, DEBIT, CREDIT]) {
            succeed(client, &[renamed(name, text)]);
        }
        assert_eq!(commit_after_conflict(client, other), expected, "{names:?}");
    }
    succeed(client, &[vec![parse("", DEBIT)]]);
    succeed(client, &[renamed("a", BEGIN), execute("", None), unnamed(CREDIT)]);
    assert_eq!(commit_after_conflict(client, other), ABORTED);
}

fn names_of_sql(client: &mut Client, other: &mut Client) {
    client.query(&format!("prepare s as {DEBIT}"));
    client.query(&format!("{BEGIN}; execute s; {CREDIT}"));
    assert_eq!(commit_after_conflict(client, other), COMMITTED);
    client.query(&format!("{BEGIN}; execute s; deallocate s; prepare s as {CREDIT}; execute s"));
    assert_eq!(commit_after_conflict(client, other), ABORTED);
    client.query(&format!("{BEGIN}; execute s"));
    succeed(client, &[renamed("s", DEBIT)]);
    assert_eq!(commit_after_conflict(client, other), ABORTED);
}

fn a_failed_retry_keeps_the_last_unnamed_statement(client: &mut Client, other: &mut Client) {
    let read = unnamed("select money from t where id = 3");
    succeed(client, &[unnamed(BEGIN), read, unnamed(CREDIT)]);
    other.query("update t set money = 7 where id = 3");
    assert!(has_text(&ask(client, &renamed("c", "commit")), "40001"));
    succeed(client, &[execute("", None)]);
    assert_eq!(other.query(BALANCES), ["0", "1", "SELECT 2"]);
    other.query("update t set money = 0");
}
