//! Commands on a group with one member, without a protocol.

mod available;
mod blocked_clients;
mod deleted_records;
mod eviction;
mod large_structures;
mod near_the_ends;
mod pieces;
mod pipelines;
mod programs;
mod ranges;
mod ranks;
mod removals;
mod restored;
mod scripting;
mod scripts;
mod sets;
mod sizes;
mod wake_ups;
mod watched_keys;

use bytes::Bytes;
use clocks::{GroupId, LogPosition, Monotonic, NodeId, Term};
use proptest::prelude::*;
use redis_commands::{Answer, Call, Ending, Program, Surroundings, Watched, float_text};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use store::{
    Content, Engine, Envelope, MemEngine, Outcome, Proposable, SessionId, StateMachine,
    StoreLimits, ToApply,
};
use structures::{Outcome as Decided, Reader, Request};

const GROUP: GroupId = GroupId(16);

struct Server {
    engine: Arc<dyn Engine>,
    machine: StateMachine,
    term: Term,
    now: Monotonic,
    /// When a decision was applied last.
    applied_at: Monotonic,
    /// Decisions that are not applied yet.
    logged: VecDeque<Bytes>,
}

impl Server {
    fn new() -> Server {
        Server::with(redis_commands::decider)
    }

    fn with(decider: structures::NewDecider) -> Server {
        Server::on(Arc::new(MemEngine::new()), decider, 5)
    }

    fn on(engine: Arc<dyn Engine>, decider: structures::NewDecider, level: u32) -> Server {
        let kind = structures::kind(decider);
        let opened = StateMachine::open(Arc::clone(&engine), GROUP, kind, StoreLimits::default());
        let (machine, logged) = (opened.expect("it is empty"), VecDeque::new());
        let (now, applied_at) = (Monotonic(0), Monotonic(0));
        let mut server = Server { engine, machine, term: Term(1), now, applied_at, logged };
        server.raise_level(level);
        server
    }

    fn raise_level(&mut self, level: u32) {
        let rules = store::FrameCommand::RaiseRules { level }.encode();
        let leaders =
            Envelope { session: SessionId::LEADER, command: rules, ..Envelope::default() };
        let content = Content::Command(leaders.encode());
        let position = LogPosition::new(self.term, self.machine.applied().index + 1);
        self.machine.apply(vec![ToApply { position, content }]).expect("the engine works");
    }

    fn pass(&mut self, time: Duration) {
        self.now = self.now.after(time);
    }

    /// Decides a request of the leader's own, which needs no session.
    fn decide(&mut self, body: Bytes) {
        let command = Request { takes_space: true, body }.to_bytes();
        let envelope = Envelope { session: SessionId::LEADER, command, ..Envelope::default() };
        let decided = self.machine.decide(self.term, vec![envelope.encode()], self.now);
        self.logged.extend(decided.expect("the engine works"));
    }

    fn apply(&mut self) -> Option<Decided> {
        let command = self.logged.pop_front()?;
        // The leader's own commands have no answers, so this gives each a session.
        let index = self.machine.applied().index + 1;
        let session = SessionId { member: NodeId(1), incarnation: index };
        let opening = store::FrameCommand::OpenSession.encode();
        let command = Envelope::decode(command).expect("it was encoded").command;
        let envelope = |command, sequence| {
            Envelope { session, sequence, command, ..Envelope::default() }.encode()
        };
        let entry = |index, bytes| {
            let position = LogPosition::new(self.term, index);
            ToApply { position, content: Content::Command(bytes) }
        };
        let entries =
            vec![entry(index, envelope(opening, 0)), entry(index + 1, envelope(command, 1))];
        let applied = self.machine.apply(entries).expect("the engine works");
        self.applied_at = self.now;
        match &applied.answers.last().expect("it is answered").outcome {
            Outcome::Done(answer) => answer.open::<Decided>().cloned(),
            other => panic!("{other:?}"),
        }
    }

    fn run(&mut self, program: &Program) -> Ending {
        let Program { wall_ms, watched, calls } = program;
        self.decide(Program::encode(*wall_ms, watched, calls));
        match self.apply().expect("it was decided") {
            Decided::Done(ending) => Ending::decode(ending).expect("it was encoded"),
            Decided::Lost => panic!("nothing was lost"),
        }
    }

    fn call(&mut self, line: &str) -> Answer {
        self.answer(&Program { wall_ms: 1_000_000, watched: vec![], calls: vec![call(line)] })
    }

    /// Runs a program with one call.
    fn answer(&mut self, program: &Program) -> Answer {
        match self.run(program) {
            Ending::Done(mut answers) => answers.pop().expect("one call has one answer"),
            other => panic!("{other:?}"),
        }
    }

    /// Runs a command that only reads, as another member does.
    fn read(&self, line: &str) -> String {
        let reader = Reader::open(&self.engine, GROUP).expect("it is readable");
        let since_applied_ms = self.now.since(self.applied_at).as_millis() as u64;
        let beside = Surroundings { since_applied_ms, ..Surroundings::default() };
        let read = redis_commands::read(&reader, &[call(line)], &beside).expect("the engine works");
        let Ending::Done(answers) = read else { panic!("{line}: {read:?}") };
        text(&answers[0])
    }

    /// Runs commands, and compares each answer's text.
    fn expect(&mut self, said: &[(&str, &str)]) {
        for (line, expected) in said {
            assert_eq!(text(&self.call(line)), *expected, "{line}");
            if call(line).only_reads() && !line.starts_with("srandmember") {
                assert_eq!(self.read(line), *expected, "{line}, read from another member");
            }
        }
    }
}

/// `_` stands for a space within an argument.
fn call(line: &str) -> Call {
    let arguments = line.split(' ').map(|word| Bytes::from(word.replace('_', " ")));
    Call { database: 0, arguments: arguments.collect() }
}

fn text(answer: &Answer) -> String {
    let list = |items: &[Answer]| items.iter().map(text).collect::<Vec<_>>().join(" ");
    match answer {
        Answer::Status(text) | Answer::Text(text) | Answer::Decimal(text) => {
            String::from_utf8_lossy(text).into_owned()
        }
        Answer::Moved(to) => format!("moved to {to:?}"),
        Answer::Error(text) => format!("-{}", text.split(' ').next().unwrap_or_default()),
        Answer::Integer(number) => number.to_string(),
        Answer::Double(number) => float_text(*number),
        Answer::Null => "nil".to_owned(),
        Answer::NullList => "nils".to_owned(),
        Answer::Set(items) => {
            let mut items: Vec<String> = items.iter().map(text).collect();
            items.sort();
            format!("{{{}}}", items.join(" "))
        }
        Answer::Map(items) => {
            let mut pairs: Vec<String> =
                items.as_chunks::<2>().0.iter().map(|pair| list(pair)).collect();
            pairs.sort();
            format!("{{{}}}", pairs.join(", "))
        }
        Answer::List(items) | Answer::Pairs(items) | Answer::Table(items) => {
            format!("[{}]", list(items))
        }
    }
}

#[test]
fn strings_and_their_numbers() {
    Server::new().expect(&[
        ("set a 1", "OK"),
        ("set a 2 nx", "nil"),
        ("set a 2 xx get", "1"),
        ("set b 1 xx", "nil"),
        ("incr a", "3"),
        ("decrby a 5", "-2"),
        ("incrbyfloat a 0.5", "-1.5"),
        ("set f 0.1", "OK"),
        ("incrbyfloat f 0.2", "0.3"),
        ("del f", "1"),
        ("incr a", "-ERR"),
        ("append a xyz", "7"),
        ("getrange a -3 -1", "xyz"),
        ("getrange a 0 -100", "-"),
        ("getrange a -1 -100", ""),
        ("setrange b 2 x", "3"),
        ("strlen b", "3"),
        ("mset a 1 b 2 a 3", "OK"),
        ("mget a b c", "[3 2 nil]"),
        ("msetnx c 1 a 1", "0"),
        ("exists a b c a", "3"),
        ("getdel a", "3"),
        ("del a b c", "1"),
        ("dbsize", "0"),
        ("set a", "-ERR"),
        ("incr big", "1"),
        ("incrby big 9223372036854775807", "-ERR"),
        ("get big", "1"),
    ]);
}

#[test]
fn an_available_database_has_its_keys_elsewhere() {
    Server::new().expect(&[
        ("set a 1", "OK"),
        ("copy a a db 9", "1"),
        ("config set database-9 available", "-ERR"),
        ("config set database-0 available", "-ERR"),
        ("config set database-8 available_w=9", "-ERR"),
        ("config set database-8 available_w=1", "OK"),
        ("config set database-8 available_w=2", "OK"),
        ("config set database-8 strong", "-ERR"),
        ("copy a a db 8", "-ERR"),
        ("move a 8", "-ERR"),
        ("swapdb 0 8", "-ERR"),
        ("get a", "1"),
        ("flushall", "OK"),
        ("dbsize", "0"),
        ("config set database-8 strong", "-ERR"),
    ]);
}

#[test]
fn keys_expire_by_the_group_s_time() {
    let mut server = Server::new();
    server.expect(&[
        ("set a 1 ex 10", "OK"),
        ("ttl a", "10"),
        ("expire a 5 gt", "0"),
        ("expire a 20 gt", "1"),
        ("pexpiretime a", "1020000"),
        ("set dated 1 pxat 1002345", "OK"),
        ("pexpiretime dated", "1002345"),
        ("rename dated e", "OK"),
        ("copy e dated", "1"),
        ("append e 2", "2"),
        ("set b 1 px 5000", "OK"),
        ("append b 2", "2"),
        ("set c 1 exat 1", "OK"),
        ("exists c", "0"),
        ("set d 1 ex 0", "-ERR"),
        ("rpush l 1", "1"),
        ("expire l 1", "1"),
        ("rpoplpush l l", "1"),
        ("ttl l", "1"),
        ("dbsize", "5"),
    ]);
    server.pass(Duration::from_secs(1));
    // Nothing was logged meanwhile.
    assert_eq!([server.read("pttl a"), server.read("ttl e")], ["19000", "1"]);
    server.expect(&[
        ("pexpiretime e", "1002345"),
        ("pexpiretime dated", "1002345"),
        ("del e dated", "2"),
    ]);
    server.pass(Duration::from_secs(5));
    server.expect(&[("ttl b", "-2"), ("exists b l", "0"), ("ttl a", "14"), ("persist a", "1")]);
    // The leader asks for this when a deadline has passed.
    server.decide(Bytes::new());
    server.apply();
    server.pass(Duration::from_secs(60));
    server.expect(&[
        ("dbsize", "1"),
        ("ttl a", "-1"),
        ("rpush l 2", "1"),
        ("lrange l 0 -1", "[2]"),
    ]);
}

#[test]
fn hashes_sets_and_keys() {
    Server::new().expect(&[
        ("hset h a 1 b 2", "2"),
        ("hset h a 3", "0"),
        ("hgetall h", "{a 3, b 2}"),
        ("hincrby h a 4", "7"),
        ("hincrbyfloat h c 1.5", "1.5"),
        ("hmget h a x c", "[7 nil 1.5]"),
        ("hdel h a x", "1"),
        ("hlen h", "2"),
        ("get h", "-WRONGTYPE"),
        ("type h", "hash"),
        ("copy h g", "1"),
        ("hdel h b c", "2"),
        ("exists h", "0"),
        ("rename g h", "OK"),
        ("hget h b", "2"),
        ("sadd s a b c a", "3"),
        ("sadd t b c d", "3"),
        ("sinter s t", "{b c}"),
        ("sunion s t", "{a b c d}"),
        ("sdiffstore u s t", "1"),
        ("smembers u", "{a}"),
        ("sintercard 2 s t limit 1", "1"),
        ("smove s t a", "1"),
        ("smismember t a x", "[1 0]"),
        ("spop s 5", "{b c}"),
        ("type s", "none"),
        ("keys *", "[h u t]"),
        ("scan 0 type set count 100", "[0 [u t]]"),
        ("flushdb", "OK"),
        ("keys *", "[]"),
        ("sadd t x", "1"),
        ("smembers t", "{x}"),
    ]);
}

#[test]
fn sorted_sets() {
    Server::new().expect(&[
        ("zadd z 1 a 2 b 3 c", "3"),
        ("zadd z xx ch 5 a 1 new", "1"),
        ("zadd z nx 9 a", "0"),
        ("zadd z gt incr 1 b", "3"),
        ("zrange z 0 -1 withscores", "[b 3 c 3 a 5]"),
        ("zrevrange z 0 0", "[a]"),
        ("zrange z (3 +inf byscore", "[a]"),
        ("zrevrangebyscore z 5 3 limit 1 1", "[c]"),
        ("zcount z -inf (5", "2"),
        ("zrank z a", "2"),
        ("zrevrank z a withscore", "[0 5]"),
        ("zincrby z -10 a", "-5"),
        ("zpopmin z", "[a -5]"),
        ("zpopmax z 9", "[c 3 b 3]"),
        ("exists z", "0"),
        ("zadd l 0 a 0 b 0 c 0 d", "4"),
        ("zrangebylex l [b (d", "[b c]"),
        ("zrange l [b - bylex rev", "[b a]"),
        ("zremrangebylex l - [b", "2"),
        ("zadd grown 1 a 2 b 3 c 4 d", "4"),
        ("zrange grown [b (d bylex", "[b c]"),
        ("zrange grown (d [b bylex rev limit 1 1", "[b]"),
        ("zlexcount grown [b +", "3"),
        ("zremrangebylex grown [b [c", "2"),
        ("set word w", "OK"),
        ("rpoplpush none word", "nil"),
        ("smove none word a", "0"),
        ("del word grown", "2"),
        ("zrangestore m l 0 0", "1"),
        ("zmscore m c x", "[0 nil]"),
        ("zscan l 0", "[0 [c 0 d 0]]"),
        ("zadd l x e", "-ERR"),
    ]);
}

#[test]
fn a_watched_key_has_changed_if_its_database_was_exchanged() {
    let mut server = Server::new();
    let second = Call { database: 1, ..call("set a new") };
    let both = Program { wall_ms: 1, watched: vec![], calls: vec![call("set a old"), second] };
    assert!(matches!(server.run(&both), Ending::Done(_)));
    let reader = Reader::open(&server.engine, GROUP).expect("it is readable");
    let watched =
        redis_commands::stamps(&reader, 0, &[Bytes::from("a")]).expect("the engine works");
    let program = Program { wall_ms: 1, watched, calls: vec![call("get a")] };
    assert!(matches!(server.run(&program), Ending::Done(_)));
    server.expect(&[("swapdb 0 1", "OK"), ("get a", "new")]);
    assert_eq!(server.run(&program), Ending::Changed);
}

#[test]
fn a_watched_key_that_has_changed_stops_a_transaction() {
    let mut server = Server::new();
    server.expect(&[("set a 1", "OK")]);
    let reader = Reader::open(&server.engine, GROUP).expect("it is readable");
    let keys = [Bytes::from("a"), Bytes::from("b")];
    let watched = redis_commands::stamps(&reader, 0, &keys).expect("the engine works");
    let program = |watched: &[Watched]| Program {
        wall_ms: 1,
        watched: watched.to_vec(),
        calls: vec![call("incr a"), call("get"), call("incr a")],
    };
    let Ending::Done(answers) = server.run(&program(&watched)) else { panic!("none has changed") };
    assert_eq!(text(&Answer::List(answers)), "[2 -ERR 3]");
    assert_eq!(server.run(&program(&watched)), Ending::Changed);
    server.expect(&[("get a", "3"), ("del c", "0")]);
    // The other one did not exist, and does not now.
    let absent = &watched[1..];
    assert!(matches!(server.run(&program(absent)), Ending::Done(_)));
    server.expect(&[("set b 1", "OK"), ("del b", "1")]);
    assert_eq!(server.run(&program(absent)), Ending::Changed, "it was there in between");
}

#[test]
fn decisions_see_those_that_are_not_applied_and_a_lost_one_takes_the_later_ones_with_it() {
    let mut server = Server::new();
    let incr = || Program::encode(0, &[], &[call("incr a")]);
    (0..3).for_each(|_| server.decide(incr()));
    let answer = |decided: Option<Decided>| match decided.expect("it was decided") {
        Decided::Done(ending) => match Ending::decode(ending).expect("it was encoded") {
            Ending::Done(answers) => text(&answers[0]),
            other => panic!("{other:?}"),
        },
        Decided::Lost => "lost".to_owned(),
    };
    assert_eq!(answer(server.apply()), "1");
    server.logged.pop_front();
    assert_eq!(answer(server.apply()), "lost", "it has counted one that is not there");
    server.decide(incr());
    assert_eq!(answer(server.apply()), "2");
    // A new leader knows nothing of what the old one could not log.
    server.decide(incr());
    server.logged.clear();
    server.term = Term(2);
    server.decide(incr());
    assert_eq!(answer(server.apply()), "3");
}

#[test]
fn what_no_entry_can_hold_changes_nothing() {
    let mut server = Server::new();
    let value = Bytes::from(vec![b'x'; 9 << 20]);
    let set = |key: &'static str| Call {
        database: 0,
        arguments: vec!["set".into(), key.into(), value.clone()],
    };
    let program = Program { wall_ms: 0, watched: vec![], calls: vec![set("a"), set("b")] };
    assert_eq!(server.run(&program), Ending::TooLarge);
    server.expect(&[("dbsize", "0"), ("set a 1", "OK")]);
}

#[test]
fn names_that_no_engine_takes_are_refused_or_not_there() {
    let (mut server, long) = (Server::new(), "x".repeat(70_000));
    server.expect(&[
        ("sadd s a", "1"),
        ("zadd z 1 a", "1"),
        ("hset h a 1", "1"),
        ("set k 1", "OK"),
    ]);
    let cases = [
        ("get {}", "nil"),
        ("del {}", "0"),
        ("ttl {}", "-2"),
        ("set {} 1", "-ERR"),
        ("append {} 1", "-ERR"),
        ("incr {}", "-ERR"),
        ("rename k {}", "-ERR"),
        ("lpush {} 1", "-ERR"),
        ("srem s {}", "0"),
        ("sadd s {}", "-ERR"),
        ("hdel h {}", "0"),
        ("hset h {} 1", "-ERR"),
        ("zadd z 1 {}", "-ERR"),
        ("zscore z {}", "nil"),
        ("zrangebylex z - [{}", "-ERR"),
    ];
    for (line, expected) in cases {
        assert_eq!(text(&server.call(&line.replace("{}", &long))), expected, "{line}");
    }
    server.expect(&[("get k", "1"), ("dbsize", "4")]);
}

#[test]
fn a_program_that_reads_too_much_ends_and_changes_nothing() {
    let mut server = Server::new();
    let value = Bytes::from(vec![b'x'; 8 << 20]);
    let set = Call { database: 0, arguments: vec!["set".into(), "a".into(), value] };
    server.run(&Program { wall_ms: 0, watched: vec![], calls: vec![set] });
    let mut calls = vec![call("incr n")];
    calls.extend((0..100_000).map(|_| call("strlen a")));
    let program = Program { wall_ms: 0, watched: vec![], calls };
    assert_eq!(server.run(&program), Ending::TooLarge);
    server.expect(&[("exists n", "0")]);
}

#[test]
fn many_keys_expire_in_steps() {
    let mut server = Server::new();
    let calls = (0..2500).map(|number| call(&format!("set k{number} x px 5"))).collect();
    server.run(&Program { wall_ms: 0, watched: vec![], calls });
    server.pass(Duration::from_secs(1));
    for left in ["1500", "500", "0", "0"] {
        server.decide(Bytes::new());
        server.apply();
        server.expect(&[("dbsize", left)]);
    }
    server.expect(&[("set again x px 5", "OK")]);
    server.pass(Duration::from_secs(1));
    server.decide(Bytes::new());
    server.apply();
    server.expect(&[("dbsize", "0")]);
}

/// Values that are larger together than what a program may read.
#[test]
#[ignore = "slow"]
fn clients_hear_of_all_keys_that_expire_together() {
    let mut server = Server::new();
    server.expect(&[("config set notify-keyspace-events Ex", "OK")]);
    // A large message is kept for a while.
    server.call(&format!("publish c {}", "x".repeat(1_000_000)));
    for key in 0..8 {
        server.expect(&[(&format!("setbit k{key} 100000000 1"), "0")]);
        // Its record then has all of it.
        server.expect(&[(&format!("bitop not k{key} k{key}"), "12500001")]);
        server.expect(&[(&format!("pexpire k{key} 5"), "1")]);
    }
    server.pass(Duration::from_secs(1));
    for _ in 0..8 {
        server.decide(Bytes::new());
        server.apply();
    }
    server.expect(&[("dbsize", "0")]);
    let reader = Reader::open(&server.engine, GROUP).expect("it is readable");
    let (_, messages) = redis_commands::messages_from(&reader, 1).expect("the engine works");
    let told: Vec<&Bytes> = messages.iter().map(|message| &message.text).collect();
    assert_eq!(told, ["k0", "k1", "k2", "k3", "k4", "k5", "k6", "k7"]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    #[ignore = "slow"]
    fn the_pages_of_messages_join_to_the_whole_for_any_sizes(
        sizes in prop::collection::vec(prop_oneof![1..10_usize, 500_000..1_000_000_usize], 8..24),
    ) {
        let mut server = Server::new();
        for size in &sizes {
            server.call(&format!("publish c {}", "x".repeat(*size)));
        }
        let reader = Reader::open(&server.engine, GROUP).expect("it is readable");
        let (mut next, mut found) = (0, Vec::new());
        while next < redis_commands::next_message(&reader).expect("the engine works") {
            let page;
            (next, page) = redis_commands::messages_from(&reader, next).expect("the engine works");
            found.extend(page.iter().map(|message| message.text.len()));
        }
        prop_assert_eq!(found, sizes);
    }
}

/// Small requests can have large decisions.
#[test]
fn a_leader_logs_decisions_before_they_are_too_many() {
    let mut server = Server::new();
    server.expect(&[("setbit map 100000000 1", "0")]);
    let call = call("bitop not other map");
    let body = Program::encode(0, &[], std::slice::from_ref(&call));
    let command = Request { takes_space: true, body }.to_bytes();
    let request = Envelope { session: SessionId::LEADER, command, ..Envelope::default() }.encode();
    let decided = server.machine.decide(server.term, vec![request; 10], server.now);
    assert_eq!(decided.expect("the engine works").len(), 2);
}

fn step() -> impl Strategy<Value = String> {
    let element = || prop::sample::select(vec!["a", "b", "c"]);
    prop_oneof![
        element().prop_map(|e| format!("lpush l {e}")),
        element().prop_map(|e| format!("rpush l {e}")),
        Just("lpop l".to_owned()),
        Just("rpop l".to_owned()),
        (element(), element()).prop_map(|(at, e)| format!("linsert l before {at} {e}")),
        (element(), element()).prop_map(|(at, e)| format!("linsert l after {at} {e}")),
        (element(), -2..3).prop_map(|(e, count)| format!("lrem l {count} {e}")),
        (-4..5, -4..5).prop_map(|(from, to)| format!("ltrim l {from} {to}")),
        (-4..5, element()).prop_map(|(at, e)| format!("lset l {at} {e}")),
        Just("rpoplpush l l".to_owned()),
    ]
}

/// What a step does to a vector.
fn imitate(list: &mut Vec<String>, step: &str) {
    let words: Vec<&str> = step.split(' ').collect();
    let element = words.last().copied().unwrap_or_default().to_owned();
    let place = |word: &str, length: usize| {
        let place: i64 = word.parse().expect("a number");
        if place < 0 { place + length as i64 } else { place }
    };
    match words[0] {
        "lpush" => list.insert(0, element),
        "rpush" => list.push(element),
        "lpop" => drop(list.drain(..list.len().min(1))),
        "rpop" => drop(list.pop()),
        "linsert" => {
            if let Some(at) = list.iter().position(|known| known == words[3]) {
                list.insert(at + usize::from(words[2] == "after"), element);
            }
        }
        "lrem" => {
            let count: i64 = words[2].parse().expect("a number");
            let mut left = if count == 0 { usize::MAX } else { count.unsigned_abs() as usize };
            let mut places: Vec<usize> =
                (0..list.len()).filter(|at| list[*at] == element).collect();
            if count < 0 {
                places.reverse();
            }
            places.retain(|_| {
                let goes = left > 0;
                left = left.saturating_sub(1);
                goes
            });
            places.sort_unstable();
            places.into_iter().rev().for_each(|at| drop(list.remove(at)));
        }
        "ltrim" => {
            let (from, to) = (place(words[2], list.len()), place(words[3], list.len()));
            let kept = (0_i64..).zip(std::mem::take(list));
            let kept = kept.filter(|(at, _)| (from.max(0)..=to).contains(at));
            list.extend(kept.map(|(_, element)| element));
        }
        "lset" => {
            let at = usize::try_from(place(words[2], list.len()));
            if let Some(known) = at.ok().and_then(|at| list.get_mut(at)) {
                *known = element;
            }
        }
        "rpoplpush" => {
            if let Some(last) = list.pop() {
                list.insert(0, last);
            }
        }
        other => panic!("{other}"),
    }
}

proptest! {
    #[test]
    #[ignore = "slow"]
    fn a_list_equals_a_vector(steps in prop::collection::vec(step(), 1..40)) {
        let (mut server, mut list) = (Server::new(), Vec::new());
        for step in steps {
            server.call(&step);
            imitate(&mut list, &step);
            let found = text(&server.call("lrange l 0 -1"));
            prop_assert_eq!(found, format!("[{}]", list.join(" ")), "after {}", step);
            prop_assert_eq!(text(&server.call("llen l")), list.len().to_string());
        }
    }
}

#[test]
fn fields_of_hashes_expire_by_themselves() {
    let mut server = Server::new();
    server.expect(&[
        ("hset h a 1 b 2 c 3", "3"),
        ("hpexpire h 5000 fields 2 a b", "[1 1]"),
        ("hexpire h 100 fields 1 c", "[1]"),
        ("copy h copied", "1"),
        ("rename h renamed", "OK"),
        ("hpexpire copied 1000 fields 1 a", "[1]"),
        ("hset renamed b 5", "0"),
        ("set h other", "OK"),
    ]);
    let expire = |server: &mut Server| {
        // The leader asks for this when a deadline has passed.
        server.decide(Bytes::new());
        server.apply();
    };
    server.pass(Duration::from_secs(2));
    expire(&mut server);
    server.expect(&[("hgetall copied", "{b 2, c 3}"), ("hlen renamed", "3")]);
    server.pass(Duration::from_secs(4));
    expire(&mut server);
    server.expect(&[
        ("hgetall copied", "{c 3}"),
        ("hgetall renamed", "{b 5, c 3}"),
        ("httl renamed fields 2 b c", "[-1 94]"),
        ("del renamed", "1"),
        ("hset renamed x 1", "1"),
        ("get h", "other"),
    ]);
    server.pass(Duration::from_secs(100));
    expire(&mut server);
    server.expect(&[("exists copied", "0"), ("hgetall renamed", "{x 1}"), ("dbsize", "2")]);
}

#[test]
fn a_rate_limiter_lets_bursts_pass_and_then_the_rate() {
    let mut server = Server::new();
    let calls: Vec<String> = (0..4).map(|_| text(&server.call("cl.throttle k 2 1 10"))).collect();
    assert_eq!(calls, ["[0 3 2 -1 10]", "[0 3 1 -1 20]", "[0 3 0 -1 30]", "[1 3 0 10 30]"]);
    server.pass(Duration::from_secs(10));
    server.expect(&[
        ("cl.throttle k 2 1 10", "[0 3 0 -1 30]"),
        ("cl.throttle k 2 1 10 0", "[0 3 0 -1 30]"),
        ("cl.throttle k 2 1 10 5", "[1 3 0 -1 30]"),
        ("cl.throttle k 2 0 10", "-ERR"),
        ("cl.throttle k 2 1 10 0 more", "-ERR"),
        ("cl.throttle k 9223372036854775807 1 10", "-ERR"),
        ("set text x", "OK"),
        ("cl.throttle text 2 1 10", "-ERR"),
    ]);
    server.pass(Duration::from_secs(31));
    server.decide(Bytes::new());
    server.apply();
    server.expect(&[("exists k", "0")]);
}

#[test]
fn places_are_found_across_the_date_line() {
    Server::new().expect(&[
        ("geoadd far 179.9 0 east -179.9 0 west 0 0 middle", "3"),
        ("geosearch far fromlonlat 179.95 0 byradius 100 km asc", "[east west]"),
        ("geosearch far fromlonlat -179.95 0 byradius 100 km asc", "[west east]"),
        ("geosearch far frommember east byradius 100 km desc", "[west east]"),
    ]);
}

#[test]
fn entries_wait_for_their_consumers_by_the_group_s_time() {
    let mut server = Server::new();
    server.expect(&[
        ("xgroup create s g 0 mkstream", "OK"),
        ("xadd s 1-1 a 1", "1-1"),
        ("xreadgroup group g ann streams s >", "[s [[1-1 [a 1]]]]"),
    ]);
    server.pass(Duration::from_secs(5));
    assert_eq!(server.read("xpending s g - + 10"), "[[1-1 ann 5000 1]]");
    server.expect(&[
        ("xclaim s g bob 6000 1-1", "[]"),
        ("xautoclaim s g bob 5000 0", "[0-0 [[1-1 [a 1]]] []]"),
        ("xpending s g - + 10", "[[1-1 bob 0 2]]"),
        ("xclaim s g ann 0 1-1 idle 100 retrycount 9 justid", "[1-1]"),
        ("xpending s g idle 100 - + 10 ann", "[[1-1 ann 100 9]]"),
        ("xpending s g idle 101 - + 10", "[]"),
        ("xclaim s g ann 0 1-1 time 999000", "[[1-1 [a 1]]]"),
        ("xpending s g - + 10", "[[1-1 ann 1000 10]]"),
        ("xack s g 1-1", "1"),
        ("xclaim s g bob 0 1-1 force", "[[1-1 [a 1]]]"),
        ("xpending s g - + 10", "[[1-1 bob 0 2]]"),
    ]);
}
