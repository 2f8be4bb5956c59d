//! Blocked clients in the leader's lines: who is served when, and what is put back.

use super::{Bytes, Call, Ending, GROUP, Program, Server, call, text};
use redis_commands::limits::{SERVED_MAX, WAITERS_FEATURE_LEVEL};
use redis_commands::{END_OF_TRANSACTION, START_OF_PIPELINE, START_OF_TRANSACTION};
use redis_commands::{Standing, Ticket};
use std::time::Duration;
use structures::{Reader, Space};

fn ticket(number: u64) -> Ticket {
    Ticket { owner: 7, number }
}

impl Server {
    fn with_lines() -> Server {
        let mut server = Server::new();
        server.raise_level(WAITERS_FEATURE_LEVEL);
        server
    }

    fn program(&mut self, calls: Vec<Call>) -> Vec<String> {
        match self.run(&Program { wall_ms: 1_000_000, watched: vec![], calls }) {
            Ending::Done(answers) => answers.iter().map(text).collect(),
            other => panic!("{other:?}"),
        }
    }

    fn wait(&mut self, number: u64, line: &str) -> String {
        self.program(vec![ticket(number).wait(&call(line))]).remove(0)
    }

    fn standing(&self, number: u64) -> String {
        let reader = Reader::open(&self.engine, GROUP).expect("it is readable");
        match ticket(number).standing(&reader).expect("it is readable") {
            Standing::Served(answer) => text(&answer),
            other => format!("{other:?}"),
        }
    }

    /// No record of a waiter is left, and the counted bytes are right.
    fn check_clean(&self) {
        let reader = Reader::open(&self.engine, GROUP).expect("it is readable");
        for kind in [231, 232, 234] {
            let [from, to] = [kind, kind + 1].map(|kind| [Space::Counters as u8, kind]);
            assert_eq!(reader.scan(&from, &to).count(), 0, "{kind}");
        }
        assert_eq!(redis_commands::owners(&reader), Ok(Vec::new()));
        let miscount = redis_commands::find_miscount(&reader, redis_commands::Layout::Databases);
        assert!(miscount.expect("it is readable").is_none());
    }
}

#[test]
fn clients_are_served_in_order_before_the_next_command() {
    let mut server = Server::with_lines();
    let lines = ["blpop other l 0", "brpop l l 0", "blmpop 0 1 l left count 5"];
    for (number, line) in [3, 1, 2].into_iter().zip(lines) {
        assert_eq!(server.wait(number, line), "nils");
    }
    assert_eq!(server.wait(3, lines[0]), "nils", "it keeps its place");
    let writes = ["rpush l a", "lpop l", "rpush l b c d", "llen l", "rpush other e", "llen other"];
    assert_eq!(server.program(writes.map(call).into()), ["1", "nil", "3", "0", "1", "1"]);
    let answers = [3, 1, 2].into_iter().zip(lines).map(|(number, line)| server.wait(number, line));
    assert_eq!(answers.collect::<Vec<_>>(), ["[l a]", "[l d]", "[l [b c]]"]);
    server.check_clean();
}

#[test]
fn transactions_and_scripts_end_before_a_client_is_served() {
    let mut server = Server::with_lines();
    let mark = |mark: &redis_commands::Command| call(mark.name);
    let body = || vec![call("rpush l a b"), call("lpop l"), mark(&END_OF_TRANSACTION)];
    let start = vec![mark(&START_OF_PIPELINE), mark(&START_OF_TRANSACTION)];
    let script = call("eval redis.call('rpush','l','a','b')_return_redis.call('lpop','l') 0");
    for calls in
        [body(), [start, body(), vec![call("del l")]].concat(), vec![script, call("del l")]]
    {
        server.wait(1, "blpop l 0");
        assert!(server.program(calls).contains(&"a".to_owned()));
        assert_eq!(server.wait(1, "blpop l 0"), "[l b]");
    }
}

#[test]
fn a_moved_element_serves_the_clients_of_its_target() {
    let mut server = Server::with_lines();
    server.wait(1, "bzpopmin b 0");
    server.wait(2, "blpop b 0");
    server.wait(3, "blmove a text left left 0");
    server.wait(4, "blmove a b left left 0");
    server.expect(&[
        ("set text v", "OK"),
        ("rpush c x", "1"),
        ("rename c a", "OK"),
        ("dbsize", "1"),
    ]);
    assert_eq!(
        [1, 2, 3, 4].map(|one| server.standing(one)),
        ["Waiting", "[b x]", "-WRONGTYPE", "x"]
    );
}

#[test]
fn every_reader_gets_an_entry_and_one_consumer_of_each_group() {
    let mut server = Server::with_lines();
    server.expect(&[("xgroup create x g $ mkstream", "OK"), ("xgroup create x h $", "OK")]);
    let lines = ["xread block 0 streams x 9", "xread block 0 streams x 0"].map(str::to_owned);
    let in_group =
        ["g a", "g b", "h a"].map(|of| format!("xreadgroup group {of} block 0 streams x >"));
    for (number, line) in (0..).zip(lines.iter().chain(&in_group)) {
        assert_eq!(server.wait(number, line), "nils");
    }
    server.program(["xadd x maxlen 1 1-1 f v", "xadd x maxlen 1 2-1 f w"].map(call).into());
    let (first, second) = ("[x [[1-1 [f v]]]]", "[x [[2-1 [f w]]]]");
    let expected = ["Waiting", first, first, second, first];
    assert_eq!([0, 1, 2, 3, 4].map(|number| server.standing(number)), expected);
}

#[test]
fn a_claimed_answer_can_be_given_back() {
    let mut server = Server::with_lines();
    server.call("rpush k a b");
    let blocking = call("blpop k 0");
    let calls = vec![ticket(1).wait(&blocking)];
    let taken = server.answer(&Program { wall_ms: 1_000_000, watched: vec![], calls });
    let calls = vec![call("llen k"), Ticket::give_back(&blocking, &taken), call("lrange k 0 -1")];
    assert_eq!(server.program(calls), ["1", "OK", "[a b]"]);
    server.check_clean();
}

#[test]
fn what_was_taken_for_clients_that_have_left_is_put_back() {
    let (pushed, scored) =
        (("rpush k a b c d e", "lrange k 0 -1"), "zadd k -inf a 0.1 b 3 c 4 d inf e");
    let scored = (scored, "zrange k 0 -1 withscores");
    for (waiting, (write, look)) in [
        ("blpop k 0", pushed),
        ("brpop other k 0", pushed),
        ("brpoplpush k mine 0", pushed),
        ("blmove k mine left right 0", pushed),
        ("blmpop 0 2 left k right count 2", pushed),
        ("blmpop 0 1 k left count 3", pushed),
        ("bzpopmin k 0", scored),
        ("bzpopmax k 0", scored),
        ("bzmpop 0 1 k min count 2", scored),
    ] {
        let (mut server, mut alone) = (Server::with_lines(), Server::with_lines());
        (1..=3).for_each(|number| drop(server.wait(number, waiting)));
        for server in [&mut server, &mut alone] {
            server.call("rpush mine a e");
            server.call(write);
        }
        assert_ne!(server.call(look), alone.call(look), "{waiting}");
        assert_eq!(server.program(vec![Ticket::dismiss(7), Ticket::dismiss(7)]), ["3", "0"]);
        for look in [look, "lrange mine 0 -1"] {
            assert_eq!(server.call(look), alone.call(look), "{waiting}");
        }
        server.check_clean();
    }
}

#[test]
fn an_element_that_is_put_back_goes_to_the_next_client_and_cannot_be_claimed() {
    let mut server = Server::with_lines();
    (1..=2).for_each(|number| drop(server.wait(number, "blpop l 0")));
    server.call("rpush l a");
    assert_eq!(server.program(vec![ticket(1).leave(), call("lpop l")]), ["1", "nil"]);
    assert_eq!([1, 2].map(|number| server.wait(number, "blpop l 0")), ["nils", "[l a]"]);
}

#[test]
fn nothing_is_put_back_that_would_be_gone_by_now() {
    for (meanwhile, seconds, expected) in [
        ("set other 1", 1, ["1", "9"]),
        ("set other 1", 11, ["0", "-2"]),
        ("flushall", 1, ["0", "-2"]),
        ("set l text", 1, ["-WRONGTYPE", "-1"]),
    ] {
        let mut server = Server::with_lines();
        server.wait(1, "blpop l 0");
        let writes = ["set other 0", "rpush l a", "expire l 10", END_OF_TRANSACTION.name];
        server.program(writes.map(call).into());
        server.pass(Duration::from_secs(seconds));
        let answers =
            server.program(vec![call(meanwhile), ticket(1).leave(), call("llen l"), call("ttl l")]);
        assert_eq!(answers[2..], expected, "{meanwhile}");
        server.check_clean();
    }
}

#[test]
fn entries_of_a_consumer_that_has_left_are_delivered_again() {
    for option in ["count 9", "noack"] {
        let mut server = Server::with_lines();
        server.call("xgroup create x g $ mkstream");
        server.wait(1, &format!("xreadgroup group g gone {option} block 0 streams x >"));
        server.program(["xadd x 1-1 f v", "xadd x 2-1 f v", "xadd x 3-1 f v"].map(call).into());
        server.expect(&[("xreadgroup group g c count 1 streams x >", "[x [[2-1 [f v]]]]")]);
        server.program(vec![ticket(1).leave()]);
        assert!(text(&server.call("xinfo groups x")).contains("lag 2"));
        server.expect(&[
            ("xpending x g", "[1 2-1 2-1 [[c 1]]]"),
            ("xdelex x acked ids 1 1-1", "[2]"),
            ("xreadgroup group g c streams x >", "[x [[1-1 [f v]] [3-1 [f v]]]]"),
            ("xreadgroup group g c streams x >", "nils"),
            ("xpending x g", "[3 1-1 3-1 [[c 3]]]"),
        ]);
        server.check_clean();
    }
}

#[test]
fn clients_beyond_the_limit_of_a_program_are_served_in_order_by_the_next_wait() {
    let mut server = Server::with_lines();
    let (last, waiting) = (SERVED_MAX as u64 + 1, call("blpop l 0"));
    server.program((0..=last).map(|number| ticket(number).wait(&waiting)).collect());
    server.call(&format!("rpush l{} one other", " x".repeat(SERVED_MAX)));
    assert_eq!([last - 2, last - 1].map(|number| server.standing(number)), ["[l x]", "Waiting"]);
    assert_eq!(server.wait(last, "blpop l 0"), "[l other]");
    assert_eq!(server.standing(last - 1), "[l one]");
}

#[test]
fn a_client_that_asks_for_too_much_fails_no_write() {
    let mut server = Server::with_lines();
    let element = Bytes::from(vec![b'x'; 10 << 20]);
    for _ in 0..7 {
        let arguments = vec!["rpush".into(), "large".into(), element.clone()];
        server.program(vec![Call { database: 0, arguments }]);
    }
    server.wait(1, "blmpop 0 1 l left count 7");
    server.expect(&[("rename large l", "OK"), ("llen l", "7")]);
    assert_eq!(server.standing(1), "Waiting");
}

#[test]
fn only_members_at_the_feature_level_make_such_calls() {
    assert_eq!(Server::new().wait(1, "blpop l 0"), "-ERR");
    let name = ticket(1).leave().arguments.remove(0);
    assert!(redis_commands::named(&name).is_none(), "neither clients nor scripts find it");
}
