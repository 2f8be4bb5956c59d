//! Operations on several sets, compared with the standard library's sets.

use super::{Bytes, Call, Ending, GROUP, Program, Server, call, text};
use proptest::prelude::*;
use redis_commands::Surroundings;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use structures::Reader;

type Set = BTreeSet<u16>;

fn fill(server: &mut Server, key: &str, members: &Set) {
    let mut arguments: Vec<Bytes> = vec!["sadd".into(), Bytes::from(key.to_owned())];
    arguments.extend(members.iter().map(|member| Bytes::from(member.to_string())));
    if !members.is_empty() {
        let calls = vec![Call { database: 0, arguments }];
        server.run(&Program { wall_ms: 0, watched: vec![], calls });
    }
}

fn shown(members: &Set) -> String {
    let mut members: Vec<String> = members.iter().map(u16::to_string).collect();
    members.sort();
    format!("{{{}}}", members.join(" "))
}

/// Small sets are looked up in large ones, which are read otherwise.
fn set() -> impl Strategy<Value = Set> {
    prop_oneof![
        prop::collection::btree_set(0..200_u16, 0..8),
        prop::collection::btree_set(0..200_u16, 0..150),
    ]
}

proptest! {
    #[test]
    #[ignore = "slow"]
    fn sets_combine_as_in_the_standard_library(one in set(), two in set(), three in set()) {
        let mut server = Server::new();
        for (key, members) in [("a", &one), ("b", &two), ("c", &three)] {
            fill(&mut server, key, members);
        }
        let both: Set = one.intersection(&two).copied().collect();
        let all: Set = both.intersection(&three).copied().collect();
        let less: Set = one.difference(&two).copied().collect();
        let least: Set = less.difference(&three).copied().collect();
        let any: Set = one.union(&two).copied().chain(three.iter().copied()).collect();
        for (names, expected) in [
            ("sinter a b c", &all),
            ("sinter b a b", &both),
            ("sdiff a b c", &least),
            ("sdiff a b b", &less),
            ("sunion a b c a", &any),
        ] {
            prop_assert_eq!(text(&server.call(names)), shown(expected), "{}", names);
            let stored = names.replacen(' ', "store c ", 1);
            let count = text(&server.call(&stored));
            prop_assert_eq!(count, expected.len().to_string(), "{}", stored);
            prop_assert_eq!(text(&server.call("smembers c")), shown(expected), "{}", stored);
            prop_assert_eq!(text(&server.call("scard c")), expected.len().to_string());
            server.call("del c");
            fill(&mut server, "c", &three);
        }
    }
}

#[test]
#[ignore = "slow"]
fn what_would_read_too_many_members_is_refused_at_once() {
    let mut server = Server::new();
    for part in 0..6 {
        let mut arguments: Vec<Bytes> = vec!["sadd".into(), "large".into()];
        arguments
            .extend((0..100_000).map(|member| Bytes::from(format!("{}", part * 100_000 + member))));
        server.run(&Program {
            wall_ms: 0,
            watched: vec![],
            calls: vec![Call { database: 0, arguments }],
        });
    }
    server.expect(&[
        ("scard large", "600000"),
        ("sadd small 5 600000", "2"),
        ("sinterstore d large small", "1"),
        ("sunionstore d large small", "-ERR"),
        ("smembers d", "{5}"),
    ]);
}

#[test]
fn a_read_whose_client_has_left_ends() {
    let mut server = Server::new();
    server.expect(&[("sadd a 1 2 3", "3")]);
    let reader = Reader::open(&server.engine, GROUP).expect("it is readable");
    let stop = Arc::new(AtomicBool::new(false));
    let beside = Surroundings { stop: Some(&stop), ..Surroundings::default() };
    let read = || redis_commands::read(&reader, &[call("smembers a")], &beside).expect("it works");
    assert!(matches!(read(), Ending::Done(_)));
    stop.store(true, std::sync::atomic::Ordering::Relaxed);
    assert_eq!(read(), Ending::TooLarge);
}
