//! Long strings in pieces answer as whole ones do, and small changes of them log little.

use super::{Answer, Call, Program, Server, call};
use proptest::prelude::*;
use std::sync::Arc;
use store::MemEngine;

const LONG: usize = 300_000;

fn with_bytes(line: &str, count: usize) -> Call {
    let mut call = call(line);
    call.arguments.push((0..count).map(|at| (at % 251) as u8).collect::<Vec<_>>().into());
    call
}

/// The answer, and the bytes that were logged.
fn run(server: &mut Server, call: &Call) -> (Answer, usize) {
    server.decide(Program::encode(1_000_000, &[], std::slice::from_ref(call)));
    let logged = server.logged.iter().map(|entry| entry.len()).sum();
    let Some(structures::Outcome::Done(ending)) = server.apply() else { panic!("nothing is lost") };
    match redis_commands::Ending::decode(ending).expect("it was encoded") {
        redis_commands::Ending::Done(mut answers) => (answers.remove(0), logged),
        other => panic!("{other:?}"),
    }
}

#[test]
fn small_changes_of_a_long_string_log_little() {
    for line in ["append s x", "setbit s 7 1", "setrange s 9 x", "bitfield s incrby u8 80 1"] {
        let mut server = Server::new();
        run(&mut server, &with_bytes("set s", LONG));
        assert!(run(&mut server, &call(line)).1 < LONG + 10_000, "{line} logs it once");
        assert!(run(&mut server, &call(line)).1 < 10_000, "{line}");
    }
    let mut server = Server::new();
    run(&mut server, &with_bytes("setex s 50", LONG));
    server.expect(&[("expire s 60", "1")]);
    assert!(run(&mut server, &call("expire s 70")).1 < 1000);
    assert!(run(&mut server, &call("setbit sparse 100000000 1")).1 < 10_000);
    server.expect(&[("ttl s", "70"), ("strlen sparse", "12500001"), ("bitcount sparse", "1")]);
}

#[test]
fn members_of_level_4_get_no_pieces() {
    let mut server = Server::on(Arc::new(MemEngine::new()), redis_commands::decider, 4);
    run(&mut server, &with_bytes("append s", LONG));
    assert!(run(&mut server, &call("append s x")).1 > LONG);
}

fn any_call() -> impl Strategy<Value = Call> {
    let place =
        || prop_oneof![0..LONG, (1..36_usize, 0..4_usize).prop_map(|(n, d)| n * 8192 + d - 2)];
    let count = || prop_oneof![0..5_usize, 0..20_000_usize];
    let others = [
        "get s",
        "mget s none",
        "strlen s",
        "type s",
        "object encoding s",
        "dump s",
        "bitcount s",
        "bitpos s 1 -900",
        "expire s 100",
        "getex s ex 200",
        "getex s persist",
        "persist s",
        "ttl s",
        "copy s t replace",
        "rename t s",
        "bitop not t s",
        "get t",
        "lpush s x",
        "incr s",
        "sort list by nosort get *",
        "set s short keepttl",
        "getdel s",
        "getex s exat 1",
        "dbsize",
    ];
    prop_oneof![
        1 => place().prop_map(|count| with_bytes("set s", count)),
        2 => count().prop_map(|count| with_bytes("append s", count)),
        3 => (place(), count()).prop_map(|(at, n)| with_bytes(&format!("setrange s {at}"), n)),
        2 => (place(), count()).prop_map(|(at, n)| call(&format!("getrange s {at} {}", at + n))),
        2 => (place(), 0..2).prop_map(|(at, bit)| call(&format!("setbit s {} {bit}", at * 8 + 3))),
        1 => place().prop_map(|at| call(&format!("getbit s {}", at * 8 + 3))),
        2 => place().prop_map(|at| {
            call(&format!("bitfield s incrby i33 {0} 77 get u16 {0} set u5 3 9", at * 8 + 5))
        }),
        8 => proptest::sample::select(others.to_vec()).prop_map(call),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]
    #[test]
    fn pieces_answer_as_whole_strings_do(calls in proptest::collection::vec(any_call(), 60)) {
        let whole = Server::on(Arc::new(MemEngine::new()), redis_commands::decider, 4);
        let mut servers = [whole, Server::new()];
        for call in [call("rpush list s")].iter().chain(&calls).chain([&call("get s")]) {
            let [whole, pieces] = servers.each_mut().map(|server| run(server, call).0);
            prop_assert!(whole == pieces, "{:?}", &call.arguments[..2.min(call.arguments.len())]);
        }
    }
}
