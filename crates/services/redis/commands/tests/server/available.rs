//! Available databases: members that write alone and merge later.

use super::scripts::{blocks, scripts, show, sorted, words};
use super::{Answer, Bytes, Call, Ending, Program, Server, Surroundings, text};
use clocks::{Monotonic, NodeId, WallTime};
use crdt_leaderless::{Exchange, Origin};
use crdt_merging::{Merger, Reader, Start};
use redis_commands::{
    AvailableProgram, Conditions, Merging, ViewProgram, check_available, check_view, find,
    read_available,
};
use std::collections::{BTreeSet, VecDeque};
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, MemEngine};

const DATABASE: u8 = 8;

struct Member {
    id: NodeId,
    engine: Arc<dyn Engine>,
    merger: Merger,
    exchange: Exchange,
    now: Monotonic,
    date: WallTime,
    conditions: Conditions,
}

impl Member {
    fn new(id: u64) -> Member {
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let now = Monotonic(id * 1_000_000_000);
        let start = Start { member: NodeId(id), origin: Origin(id), is_founder: true };
        let merger = Merger::open(Arc::clone(&engine), start, now).expect("it is empty");
        let mut exchange = Exchange::default();
        exchange.set_members(1, &(1..4).filter(|other| *other != id).map(NodeId).collect());
        Member {
            id: NodeId(id),
            engine,
            merger,
            exchange,
            now,
            date: WallTime(1_000_000),
            conditions: Conditions::Refused,
        }
    }

    fn publish(&mut self) {
        if let Some(batch) = self.merger.finish().expect("memory works") {
            self.merger.publish(batch).expect("memory works");
        }
    }

    /// Runs calls together. Returns their answers, and in how many steps they ran.
    fn run(&mut self, calls: Vec<Call>) -> (Vec<Answer>, usize) {
        let mut program = AvailableProgram::new(calls).with_conditions(|_| self.conditions);
        for steps in 1.. {
            self.merger.pass_time(self.now);
            let done = program.go_on(&mut self.merger, self.date).expect("memory works");
            self.publish();
            if let Some((answers, _)) = done {
                return (answers, steps);
            }
        }
        unreachable!("it ends")
    }

    fn answer(&mut self, call: Call) -> Answer {
        self.run(vec![call]).0.pop().expect("one call has one answer")
    }

    fn read(&self, call: Call) -> Answer {
        let reader = Reader::open(&self.engine, self.now).expect("memory works");
        let beside = Surroundings { wall_ms: self.date.0, ..Surroundings::default() };
        let read = read_available(&reader, &[call], &beside);
        match read.expect("memory works") {
            Ending::Done(mut answers) => answers.pop().expect("one call has one answer"),
            other => panic!("{other:?}"),
        }
    }

    /// Runs commands, and compares each answer's text.
    fn expect(&mut self, said: &[(&str, &str)]) {
        for (line, expected) in said {
            let call = call(line);
            if call.only_reads() {
                assert_eq!(text(&self.read(call.clone())), *expected, "{line}, without the keeper");
            }
            assert_eq!(text(&self.answer(call)), *expected, "{line}");
        }
    }

    fn pass(&mut self, time: Duration) {
        self.now = self.now.after(time);
    }

    /// Removes what has expired, as the node does now and then.
    fn tidy(&mut self) {
        self.merger.pass_time(self.now);
        let members: BTreeSet<NodeId> = (1..4).map(NodeId).collect();
        let vectors = self.exchange.vectors();
        self.merger.tidy(&members, vectors.as_deref(), self.date).expect("memory works");
        self.publish();
    }

    /// Gets everything that another member has.
    fn learn(&mut self, from: &Member) {
        self.merger.pass_time(self.now);
        while !self.merger.seen().covers(from.merger.seen()) {
            let question = self.exchange.question(from.id, self.merger.seen(), self.now);
            let answer =
                crdt_merging::answer(&from.engine, from.id.0, &question).expect("memory works");
            let step = self.exchange.on_answer(from.id, answer, 0, self.now);
            assert!(self.merger.take(from.id, step).expect("memory works"), "it is of use");
            self.publish();
        }
    }
}

fn exchange(one: &mut Member, other: &mut Member) {
    one.learn(other);
    other.learn(one);
}

fn call(line: &str) -> Call {
    Call { database: DATABASE, ..super::call(line) }
}

#[test]
fn what_merges_is_answered_as_by_a_strong_database() {
    let mut differences = String::new();
    let mut compared = 0;
    for (name, script) in scripts() {
        let (mut strong, mut member) = (Server::new(), Member::new(1));
        member.conditions = Conditions::Local;
        for (command, _) in blocks(&script) {
            let arguments = words(command);
            let merges = find(&arguments[0]).is_ok_and(|command| {
                command.merging != Merging::Apart
                    && !command.name.contains("rand")
                    && check_available(command, &arguments, DATABASE, Conditions::Local).is_ok()
            });
            if !merges {
                continue;
            }
            let calls = vec![Call { database: 0, arguments: arguments.clone() }];
            let wanted = strong.answer(&Program { wall_ms: 1_000_000, watched: vec![], calls });
            let answer = member.answer(Call { database: DATABASE, arguments });
            let [answer, wanted] = [answer, wanted].map(|answer| sorted(&show(&answer, 0)));
            compared += 1;
            if answer != wanted {
                writeln!(differences, "{name}: {command}\n  wanted {wanted}\n  got    {answer}")
                    .unwrap();
            }
        }
    }
    assert!(differences.is_empty(), "{differences}");
    assert!(compared > 600, "{compared}");
}

#[test]
fn what_needs_one_order_is_refused() {
    let lines = [
        "setnx a 1",
        "set a 1 nx",
        "set a 1 ex 5 get",
        "append a 1",
        "expire a 5 gt",
        "getset a 1",
        "zadd a nx 1 m",
        "zadd a gt incr 1 m",
        "rpush a 1",
        "lrange a 0 1",
        "xadd a * b c",
        "spop a",
        "zpopmin a",
        "sunionstore a b",
        "sort a store b",
        "rename a b",
        "hsetnx a b c",
        "hincrbyfloat a b 1",
        "eval return 0",
        "getdel a",
        "hexpire a 1 fields 1 b",
    ];
    let mut member = Member::new(1);
    for line in lines {
        let answer = member.answer(call(line));
        let is_refused = matches!(&answer, Answer::Error(why) if why.contains("needs one order"));
        assert!(is_refused, "{line}: {answer:?}");
    }
    member.expect(&[
        ("zadd a 1 nx", "1"),
        ("set b nx", "OK"),
        ("set b 1 keepttl", "OK"),
        ("dbsize", "2"),
    ]);
}

#[test]
fn a_local_condition_holds_once_at_each_side_of_a_cut() {
    let [mut one, mut other] =
        [1, 2].map(|id| Member { conditions: Conditions::Local, ..Member::new(id) });
    other.date = WallTime(2_000_000);
    one.expect(&[("setnx a one", "1"), ("setnx a again", "0"), ("set nx 1 nx ex 9", "OK")]);
    other.expect(&[("set a other nx", "OK"), ("hsetnx h f 1", "1"), ("expire nx 5 xx", "0")]);
    exchange(&mut one, &mut other);
    one.expect(&[("get a", "other"), ("hsetnx h f 2", "0"), ("expire nx 5 gt", "0")]);
    for line in ["set a 1 nx get", "set a 1 get xx", "getset a 1", "sort a store nx", "rpush a 1"] {
        let answer = format!("{:?}", one.answer(call(line)));
        assert!(answer.contains("needs one order") && !answer.contains("conditions="), "{answer}");
    }
    assert!(
        format!("{:?}", Member::new(3).answer(call("set a 1 nx"))).contains("conditions=local")
    );
}

#[test]
fn options_are_chosen_only_once_all_members_know_them() {
    for (level, kind, expected) in [
        (4, "available conditions=local", "have been upgraded"),
        (5, "available conditions=local", "OK"),
        (5, "available w=all", "have been upgraded"),
        (6, "available w=all", "OK"),
    ] {
        let mut server = Server::on(Arc::new(MemEngine::new()), redis_commands::decider, level);
        let words = ["config", "set", "database-8", kind];
        let calls = vec![Call { database: 0, arguments: words.map(Bytes::from).into() }];
        let answer = format!("{:?}", server.answer(&Program { calls, ..Program::default() }));
        assert!(answer.contains(expected), "{answer}");
    }
}

#[test]
fn a_view_takes_deadlines_and_no_conditions() {
    let is_taken = |line| {
        let arguments = call(line).arguments;
        check_view(find(&arguments[0]).expect("it exists"), &arguments, (9, DATABASE)).is_ok()
    };
    let taken = ["set a 1 ex 5", "setex a 5 1", "pexpire a 5", "persist a", "getex a px 5"];
    assert_eq!(taken.map(is_taken), [true; 5]);
    let refused = ["set a 1 nx", "set a 1 keepttl", "setnx a 1", "expire a 5 gt", "incr a"];
    assert_eq!(refused.map(is_taken), [false; 5]);
}

/// The other member hears of the key later, so it would still show it.
#[test]
fn a_view_shows_an_expiry_only_once_a_quorum_has_it() {
    let view = |member: &mut Member, line| {
        member.merger.pass_time(member.now);
        let viewed = ViewProgram::new(vec![call(line)]).run(&mut member.merger, member.date);
        member.publish();
        viewed.expect("memory works")
    };
    for is_tidied in [false, true] {
        let (mut one, mut other) = (Member::new(1), Member::new(2));
        view(&mut one, "set a 1 px 100");
        other.learn(&one);
        one.pass(Duration::from_millis(100));
        if is_tidied {
            one.tidy();
        }
        let viewed = view(&mut one, "get a");
        assert_eq!(viewed.answers, [Answer::Null]);
        assert!(!other.merger.seen().covers(&viewed.result));
        other.learn(&one);
        assert_eq!(view(&mut other, "get a").answers, [Answer::Null]);
    }
}

#[test]
fn a_chain_ends_with_its_first_refusal() {
    let mut member = Member::new(1);
    member.expect(&[("set a 1", "OK")]);
    let mut chain = AvailableProgram::new(vec![call("hset a f 1"), call("del a")]).chained();
    chain.go_on(&mut member.merger, member.date).expect("memory works");
    member.publish();
    member.expect(&[("get a", "1")]);
}

#[test]
fn members_add_up_and_additions_win() {
    let (mut one, mut other) = (Member::new(1), Member::new(2));
    one.expect(&[
        ("hset h a 1 b 1", "2"),
        ("sadd s x y", "2"),
        ("zadd z 1.5 x 2 y", "2"),
        ("incrby n 5", "5"),
    ]);
    exchange(&mut one, &mut other);
    one.expect(&[
        ("hincrby h a 2", "3"),
        ("hdel h b", "1"),
        ("srem s x y", "2"),
        ("zincrby z 0.1 x", "1.6"),
        ("zrem z y", "1"),
        ("del n", "1"),
        ("exists s n", "0"),
    ]);
    other.expect(&[
        ("hincrby h a 3", "4"),
        ("hset h b 2", "0"),
        ("sadd s x", "0"),
        ("zincrby z 0.2 x", "1.7"),
        ("zadd z 2 y", "0"),
        ("incr n", "6"),
    ]);
    exchange(&mut one, &mut other);
    for member in [&mut one, &mut other] {
        member.expect(&[
            ("hgetall h", "{a 6, b 2}"),
            ("hlen h", "2"),
            ("smembers s", "{x}"),
            ("zrange z 0 -1 withscores", "[x 1.8 y 2]"),
            ("zrangebyscore z 1.7 1.9", "[x]"),
            ("get n", "1"),
            ("dbsize", "4"),
        ]);
    }
}

#[test]
fn a_key_with_two_kinds_shows_one_until_it_is_deleted() {
    let (mut one, mut other) = (Member::new(1), Member::new(2));
    one.expect(&[("hset k a 1", "1"), ("sadd l a", "1")]);
    other.expect(&[("sadd k a b", "2"), ("set l text", "OK")]);
    exchange(&mut one, &mut other);
    for member in [&mut one, &mut other] {
        member.expect(&[
            ("type k", "hash"),
            ("scard k", "-WRONGTYPE"),
            ("sadd k c", "-WRONGTYPE"),
            ("get l", "text"),
            ("dbsize", "2"),
        ]);
    }
    one.expect(&[
        ("hdel k a", "1"),
        ("smembers k", "{a b}"),
        ("hset m a 1", "1"),
        ("set l 1", "OK"),
    ]);
    one.expect(&[("del l", "1"), ("exists l", "0"), ("del k", "1"), ("dbsize", "1")]);
    exchange(&mut one, &mut other);
    other.expect(&[("exists k l", "0"), ("hgetall m", "{a 1}")]);
}

#[test]
fn keys_expire_by_the_clock_of_each_member() {
    let (mut one, mut other) = (Member::new(1), Member::new(2));
    // A day ahead.
    other.date = WallTime(1_000_000 + 86_400_000);
    one.expect(&[
        ("set a 1 ex 10", "OK"),
        ("ttl a", "10"),
        ("hset h f 1", "1"),
        ("pexpire h 5000", "1"),
        ("hset h g 1", "1"),
        ("pttl h", "5000"),
        ("set b 1 px 5000", "OK"),
        ("persist b", "1"),
        ("persist b", "0"),
        ("ttl b", "-1"),
        ("set c 1 exat 1", "OK"),
        ("exists c", "0"),
        ("set d 1 ex 0", "-ERR"),
        ("set e 1 ex 100", "OK"),
        ("set e 2 keepttl", "OK"),
        ("incr e", "3"),
        ("ttl e", "100"),
        ("set e 1", "OK"),
        ("ttl e", "-1"),
        ("getex e ex 50", "1"),
        ("ttl e", "50"),
        ("expire missing 5", "0"),
        ("expire e -1", "1"),
        ("dbsize", "3"),
    ]);
    other.learn(&one);
    other.expect(&[("ttl a", "10"), ("pttl h", "5000"), ("get b", "1")]);
    for member in [&mut one, &mut other] {
        member.pass(Duration::from_millis(5001));
        // It is hidden before it is removed.
        member.expect(&[("exists h", "0"), ("hlen h", "0"), ("ttl a", "5"), ("dbsize", "3")]);
    }
    one.expect(&[("hset h new 1", "1"), ("hgetall h", "{new 1}"), ("ttl h", "-1")]);
    one.pass(Duration::from_secs(5));
    one.tidy();
    one.expect(&[("keys *", "[b h]"), ("dbsize", "2")]);
    exchange(&mut one, &mut other);
    other.expect(&[("keys *", "[b h]"), ("dbsize", "2"), ("hgetall h", "{new 1}")]);
}

#[test]
fn a_session_that_is_touched_on_one_side_stays_on_both() {
    let (mut one, mut other) = (Member::new(1), Member::new(2));
    one.expect(&[("set s data ex 10", "OK"), ("hset h f 1", "1"), ("expire h 10", "1")]);
    exchange(&mut one, &mut other);
    other.pass(Duration::from_secs(5));
    other.expect(&[("expire s 100", "1"), ("expire h 100", "1")]);
    one.pass(Duration::from_secs(11));
    one.tidy();
    one.expect(&[("exists s h", "0")]);
    exchange(&mut one, &mut other);
    for member in [&mut one, &mut other] {
        member.expect(&[("get s", "data"), ("hgetall h", "{f 1}"), ("ttl s", "100")]);
    }
}

#[test]
fn many_elements_are_removed_in_steps_and_stay_removed() {
    let (mut one, mut other) = (Member::new(1), Member::new(2));
    for start in 0..3 {
        let members = (0..3000).map(|number| Bytes::from(format!("{start}-{number}")));
        let arguments = ["sadd".into(), "s".into()].into_iter().chain(members).collect();
        one.answer(Call { database: DATABASE, arguments });
    }
    one.expect(&[("scard s", "9000"), ("set t 1", "OK")]);
    exchange(&mut one, &mut other);
    let (answers, steps) = one.run(vec![call("del s missing"), call("incr t")]);
    assert_eq!(answers, [Answer::Integer(1), Answer::Integer(2)]);
    assert!(steps > 1, "others can run in between");
    exchange(&mut one, &mut other);
    other.expect(&[("exists s", "0"), ("smembers s", "{}"), ("flushdb", "OK"), ("dbsize", "0")]);
    exchange(&mut one, &mut other);
    one.expect(&[("dbsize", "0"), ("keys *", "[]")]);
}

#[test]
#[ignore = "slow"]
fn a_large_range_of_a_sorted_set_is_removed_in_steps() {
    let cases = [
        (10_100, 1, "zremrangebyrank z 1 -2"),
        (3_000, 1_000, "zremrangebyscore z 1 2998"),
        (3_000, 1_000, "zremrangebyrank z 1 2998"),
    ];
    for (count, width, removal) in cases {
        let mut member = Member::new(1);
        let pair = |score: i64| [score.to_string(), format!("{score:0width$}")].map(Bytes::from);
        let arguments = ["zadd".into(), "z".into()].into_iter().chain((0..count).flat_map(pair));
        member.answer(Call { database: DATABASE, arguments: arguments.collect() });
        let (answers, steps) = member.run(vec![call(removal), call("zcard z")]);
        assert_eq!(answers, [Answer::Integer(count - 2), Answer::Integer(2)], "{removal}");
        assert!(steps > 1, "others can run in between");
        member.expect(&[(&format!("zcount z 1 {}", count - 2), "0")]);
    }
}

#[test]
fn additions_to_a_large_expired_key_do_not_remove_each_other() {
    let mut member = Member::new(1);
    let members = (0..5000).map(|number| Bytes::from(format!("old-{number}")));
    let arguments = ["sadd".into(), "s".into()].into_iter().chain(members).collect();
    member.answer(Call { database: DATABASE, arguments });
    member.expect(&[("expire s 1", "1")]);
    member.pass(Duration::from_secs(2));
    member.merger.pass_time(member.now);
    let add = |number| AvailableProgram::new(vec![call(&format!("sadd s new-{number}"))]);
    let mut running: VecDeque<AvailableProgram> = (0..40).map(add).collect();
    while let Some(mut program) = running.pop_front() {
        match program.go_on(&mut member.merger, member.date).expect("memory works") {
            Some((answers, _)) => assert_eq!(answers, [Answer::Integer(1)]),
            None => running.push_back(program),
        }
    }
    member.publish();
    member.expect(&[("scard s", "40")]);
}

#[test]
fn transactions_that_replace_a_large_key_at_the_same_time_leave_the_elements_of_one() {
    let mut member = Member::new(1);
    let replace = |from: &str| {
        let members = (0..3000).map(|number| Bytes::from(format!("{from}-{number}")));
        let arguments = ["sadd".into(), "s".into()].into_iter().chain(members).collect();
        AvailableProgram::new(vec![call("del s"), Call { database: DATABASE, arguments }])
    };
    let mut running: VecDeque<_> = ["a", "b", "c", "d", "e"].map(replace).into();
    while let Some(mut program) = running.pop_front() {
        if program.go_on(&mut member.merger, member.date).expect("memory works").is_none() {
            running.push_back(program);
        }
    }
    member.publish();
    member.expect(&[("scard s", "3000")]);
}

/// A member that starts again with what it had synced.
fn restart(member: Member, origin: u64) -> Member {
    let Member { id, engine, exchange: _, merger: _, now, date, conditions } = member;
    let start = Start { member: id, origin: Origin(origin), is_founder: true };
    let merger = Merger::open(Arc::clone(&engine), start, now).expect("it is sound");
    let mut exchange = Exchange::default();
    exchange.set_members(1, &(1..4).map(NodeId).filter(|other| *other != id).collect());
    Member { id, engine, merger, exchange, now, date, conditions }
}

#[test]
#[ignore = "slow"]
fn thirty_thousand_increments_over_three_members_are_all_counted() {
    let [mut one, mut two, mut three] = [1, 2, 3].map(Member::new);
    for round in 0..100 {
        for member in [&mut one, &mut two, &mut three] {
            let calls = (0..50).flat_map(|_| [call("incr n"), call("hincrby h f 1")]).collect();
            member.run(calls);
        }
        two.learn(&one);
        three.learn(&two);
        if round == 50 {
            two = restart(two, 20);
        }
        one.learn(&three);
    }
    two.learn(&one);
    three.learn(&one);
    for member in [&mut one, &mut two, &mut three] {
        member.expect(&[("get n", "15000"), ("hget h f", "15000")]);
    }
}

#[test]
fn deleted_keys_stay_deleted_however_long_a_member_is_away() {
    let [mut one, mut two, mut three] = [1, 2, 3].map(Member::new);
    one.expect(&[("mset a 1 b 2", "OK"), ("hset h f 1 g 2", "2"), ("zadd z 1 m 2 n", "2")]);
    two.learn(&one);
    three.learn(&one);
    // Member 3 is away, and the others forget all about the deletion.
    one.expect(&[("del a z", "2"), ("hdel h f", "1"), ("incr b", "3")]);
    exchange(&mut one, &mut two);
    three.expect(&[("hset h new 3", "1"), ("zadd y 1 m", "1")]);
    let everything = one.merger.seen().clone();
    for member in [&mut one, &mut two] {
        let members: BTreeSet<NodeId> = (1..3).map(NodeId).collect();
        member.merger.tidy(&members, Some(&[&everything]), member.date).expect("memory works");
        member.publish();
    }
    let answer = |member: &Member, of: &Member| {
        let question = of.exchange.question(member.id, of.merger.seen(), of.now);
        crdt_merging::answer(&member.engine, member.id.0, &question).expect("memory works")
    };
    assert!(matches!(answer(&one, &three), crdt_leaderless::Answer::Trimmed { .. }));
    three.exchange.on_answer(one.id, answer(&one, &three), 0, three.now);
    three.pass(Duration::from_secs(3));
    assert!(matches!(answer(&one, &three), crdt_leaderless::Answer::State { .. }));
    three.learn(&one);
    exchange(&mut one, &mut three);
    two.learn(&one);
    for member in [&mut one, &mut two, &mut three] {
        member.expect(&[
            ("exists a z", "0"),
            ("get b", "3"),
            ("hgetall h", "{g 2, new 3}"),
            ("hlen h", "2"),
            ("dbsize", "3"),
        ]);
    }
}

#[test]
fn nothing_is_left_of_what_was_deleted() {
    let (mut one, mut other) = (Member::new(1), Member::new(2));
    let records = |member: &Member| {
        let snapshot = member.engine.snapshot();
        snapshot.scan(std::ops::Bound::Unbounded, std::ops::Bound::Unbounded).count()
    };
    let tidy = |member: &mut Member, of: &Member| {
        let (members, has) = ((1..3).map(NodeId).collect(), of.merger.seen().clone());
        member.merger.tidy(&members, Some(&[&has]), member.date).expect("memory works");
        member.publish();
    };
    let settle = |one: &mut Member, other: &mut Member| {
        for _ in 0..4 {
            exchange(one, other);
            tidy(one, other);
            tidy(other, one);
        }
    };
    one.expect(&[("incr a", "1")]);
    other.expect(&[("incr a", "1")]);
    settle(&mut one, &mut other);
    one.expect(&[("del a", "1")]);
    settle(&mut one, &mut other);
    let before = [records(&one), records(&other)];
    for number in 0..300 {
        let lines = [
            format!("incr n{number}"),
            format!("hset h{number} f 1"),
            format!("sadd s {number}"),
            format!("zadd z {number} m{number}"),
            format!("set t{number} 1 ex 100"),
        ];
        one.run(lines.iter().map(|line| call(line)).collect());
    }
    exchange(&mut one, &mut other);
    for number in 0..300 {
        other.run(vec![call(&format!("incr n{number}")), call(&format!("expire h{number} 100"))]);
    }
    exchange(&mut one, &mut other);
    other.expect(&[("dbsize", "902"), ("flushdb", "OK")]);
    settle(&mut one, &mut other);
    assert_eq!([records(&one), records(&other)], before);
}
