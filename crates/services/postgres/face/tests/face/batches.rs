//! Messages that arrive together get the same answers as those that arrive one by one.

use crate::client::{Client, Message, Server, TIMEOUT, kinds};
use std::time::Instant;

const CANCEL_REQUEST: u32 = 80_877_102;

pub(crate) fn parse(name: &str, text: &str) -> Message {
    (b'P', format!("{name}\0{text}\0\0\0").into_bytes())
}

/// Bind, Describe and Execute.
pub(crate) fn execute(name: &str, parameter: Option<u8>) -> Vec<Message> {
    let values = parameter.map_or(vec![0, 0], |letter| vec![0, 1, 0, 0, 0, 1, letter]);
    let bind = [b"\0", name.as_bytes(), b"\0\0\0", &values, b"\0\0"].concat();
    vec![(b'B', bind), (b'D', b"P\0".to_vec()), (b'E', vec![0; 5])]
}

pub(crate) fn unnamed(text: &str) -> Vec<Message> {
    [vec![parse("", text)], execute("", None)].concat()
}

fn send_with_sync(client: &mut Client, messages: &[Message]) {
    let messages = messages.iter().map(|(kind, body)| (*kind, &body[..]));
    client.send(&messages.chain([(b'S', &b""[..])]).collect::<Vec<_>>());
}

pub(crate) fn ask(client: &mut Client, messages: &[Message]) -> Vec<Message> {
    send_with_sync(client, messages);
    client.until(b'Z')
}

pub(crate) fn has_text(answer: &[Message], text: &str) -> bool {
    answer.iter().any(|(_, body)| String::from_utf8_lossy(body).contains(text))
}

#[test]
fn batches_are_answered_as_single_messages_are() {
    let server = Server::start();
    let (mut client, mut other) = (server.log_in(), server.log_in());
    client.query("create table t (a int primary key, n int default 0)");
    let statements = [
        parse("add", "insert into t values ($1)"),
        parse("get", "select a, 6 / a from t where a >= $1 order by a desc"),
        parse("raise", "update t set n = n + 1 where a = $1 returning 'now ' || n"),
    ];
    assert_eq!(kinds(&ask(&mut client, &statements)), "111Z");
    errors_end_a_batch_at_any_message(&mut client);
    a_copy_ignores_the_first_sync(&mut client);
    a_conflict_is_retried_unseen(&mut client, &mut other);
    a_wait_ends_with_a_timeout_a_cancel_or_a_newer_snapshot(&server, &mut client, &mut other);

    let mut malformed = execute("get", Some(b'1'));
    malformed[2].1.pop();
    send_with_sync(&mut client, &malformed);
    let answer = client.until(b'E');
    assert!(kinds(&answer) == "2TE" && has_text(&answer, "08P01"), "{answer:?}");
}

fn errors_end_a_batch_at_any_message(client: &mut Client) {
    let (add, get) = (|a| execute("add", Some(a)), |a| execute("get", Some(a)));
    let script = [
        (add(b'1'), "2nCZ"),
        (add(b'1'), "2nEZ"),
        (add(b'x'), "EZ"),
        (execute("unknown", None), "EZ"),
        (unnamed(""), "12nIZ"),
        (unnamed("selec"), "EZ"),
        (execute("", None), "EZ"),
        ([add(b'2'), add(b'1'), add(b'3')].concat(), "2nC2nEZ"),
        ([add(b'0'), get(b'1')].concat(), "2nC2TDCZ"),
        (get(b'0'), "2TDEZ"),
        (unnamed("begin"), "12nCZ"),
        (add(b'4'), "2nCZ"),
        (add(b'x'), "EZ"),
        (get(b'1'), "2TEZ"),
        (unnamed("commit"), "12nCZ"),
        (get(b'1'), "2TDCZ"),
        // The Sync has closed the portal.
        (get(b'1').split_off(2), "EZ"),
    ];
    let together = script.each_ref().map(|(messages, _)| ask(client, messages));
    client.query("delete from t");
    for ((messages, expected), together) in script.into_iter().zip(together) {
        assert_eq!(kinds(&together), expected, "{messages:?}");
        let apart: Vec<_> =
            messages.into_iter().flat_map(|one| [(b'H', Vec::new()), one]).collect();
        assert_eq!(ask(client, &apart), together);
    }
}

fn a_copy_ignores_the_first_sync(client: &mut Client) {
    send_with_sync(client, &unnamed("copy t (a) from stdin"));
    assert_eq!(kinds(&client.until(b'G')), "12nG");
    assert_eq!(kinds(&ask(client, &[(b'd', b"5\n".to_vec()), (b'c', Vec::new())])), "CZ");
    send_with_sync(client, &unnamed("copy t (a) from stdin"));
    client.until(b'G');
    let failing = [(b'd', b"6\n".to_vec()), (b'c', Vec::new()), parse("", "selec")];
    assert_eq!(kinds(&ask(client, &failing)), "CEZ");
    assert_eq!(client.query("select max(a) from t"), ["5", "SELECT 1"]);
}

fn a_conflict_is_retried_unseen(client: &mut Client, other: &mut Client) {
    for (change, added, end) in [("n = 1", b'2', "COMMIT"), ("a = 6", b'3', "40001")] {
        ask(client, &unnamed("begin isolation level serializable"));
        ask(client, &execute("get", Some(b'5')));
        ask(client, &execute("add", Some(added)));
        assert_eq!(other.query(&format!("update t set {change} where a = 5")), ["UPDATE 1"]);
        let answer = ask(client, &unnamed("commit"));
        assert!(has_text(&answer, end), "{answer:?}");
    }
    assert_eq!(client.query("select a from t where a in (2, 3)"), ["2", "SELECT 1"]);
}

fn a_wait_ends_with_a_timeout_a_cancel_or_a_newer_snapshot(
    server: &Server,
    client: &mut Client,
    other: &mut Client,
) {
    let (raise, mut observer) = (execute("raise", Some(b'1')), server.log_in());
    let mut begin_to_wait = |client: &mut Client| {
        send_with_sync(client, &raise);
        let waiting = "select from pg_stat_activity where wait_event_type = 'Lock'";
        let give_up = Instant::now() + TIMEOUT;
        while observer.query(waiting) == ["SELECT 0"] {
            assert!(Instant::now() < give_up, "the statement does not wait");
        }
    };
    other.query("begin; update t set n = 10 where a = 1");
    client.query("begin; set local statement_timeout = 200");
    assert!(has_text(&ask(client, &raise), "statement timeout"));
    client.query("rollback");

    begin_to_wait(client);
    let mut canceller = Client { stream: server.connect(), cancel_key: Vec::new() };
    canceller.send_packet(&[&CANCEL_REQUEST.to_be_bytes()[..], &client.cancel_key].concat());
    assert!(has_text(&client.until(b'Z'), "user request"));

    begin_to_wait(client);
    other.query("commit");
    assert!(has_text(&client.until(b'Z'), "now 11"));
}
