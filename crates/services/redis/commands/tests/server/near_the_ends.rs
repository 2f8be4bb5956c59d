//! A command that needs little of a large structure reads little.

use super::{Server, call, text};
use proptest::prelude::*;
use std::sync::Arc;
use std::time::Duration;
use store::CountingEngine;

const LENGTH: usize = 5000;

pub(super) fn fill(server: &mut Server, start: &str, count: usize, each: impl Fn(usize) -> String) {
    let elements: Vec<String> = (0..count).map(each).collect();
    server.call(&format!("{start} {}", elements.join(" ")));
}

/// Each line gets its answer after few looks into the engine.
fn are_cheap(prepare: impl Fn(&mut Server), said: &[(&str, &str)]) {
    take_fewer_looks(150, prepare, said);
}

pub(super) fn take_fewer_looks(most: usize, prepare: impl Fn(&mut Server), said: &[(&str, &str)]) {
    let engine = Arc::new(CountingEngine::new(None));
    let mut server = Server::on(Arc::clone(&engine) as _, redis_commands::decider, 5);
    prepare(&mut server);
    while server.machine.background_step(1000).expect("the engine works") {}
    for (line, answer) in said {
        engine.take_looks();
        let found = match call(line).only_reads() {
            true => server.read(line),
            false => text(&server.call(line)),
        };
        assert_eq!(found, *answer, "{line}");
        let looks = engine.take_looks().entries;
        assert!(looks < most, "{line}: {looks} looks");
    }
}

#[test]
fn lists_are_searched_up_to_the_match() {
    are_cheap(
        |server| fill(server, "rpush l", LENGTH, |at| format!("e{at}")),
        &[
            ("lpos l e3", "3"),
            ("lpos l e4998 rank -1", "4998"),
            ("lpos l e4998 maxlen 10", "nil"),
            ("lrem l 1 e2", "1"),
            ("lrem l -1 e4997", "1"),
            ("linsert l after e0 new", "4999"),
            ("lrange l 0 3", "[e0 new e1 e3]"),
            ("lrange l -3 -1", "[e4996 e4998 e4999]"),
        ],
    );
}

#[test]
fn ranks_are_counted_from_the_nearer_end() {
    are_cheap(
        |server| fill(server, "zadd z", LENGTH, |at| format!("{at} m{at}")),
        &[
            ("zcount z -inf +inf", "5000"),
            ("zcount z 3 (4990", "4987"),
            ("zcount z 2000 2009", "10"),
            ("zrevrank z m4999", "0"),
            ("zrank z m4990", "4990"),
            ("zrevrank z m2", "4997"),
            ("zrange z -2 -1", "[m4998 m4999]"),
            ("zrevrange z -2 -1", "[m1 m0]"),
            ("zremrangebyrank z -2 -1", "2"),
            ("zrevrange z 0 0", "[m4997]"),
        ],
    );
}

#[test]
fn idle_entries_are_read_until_there_are_enough() {
    let prepare = |server: &mut Server| {
        (1..=400).for_each(|id| drop(server.call(&format!("xadd s {id} f v"))));
        server.call("xgroup create s g 0");
        server.call("xreadgroup group g c streams s >");
        server.pass(Duration::from_secs(5));
        server.call("xclaim s g c 0 1 2 3 4 6 justid");
    };
    let idle = "[[5-0 c 5000 1] [7-0 c 5000 1]]";
    let said = [
        ("xpending s g idle 10 - + 2", idle),
        ("xpending s g idle 10 - + 2 c", idle),
        ("xpending s g idle 10 - 6 2 c", "[[5-0 c 5000 1]]"),
    ];
    are_cheap(prepare, &said);
}

#[test]
fn an_intersection_is_counted_up_to_the_limit() {
    let prepare = |server: &mut Server| {
        fill(server, "sadd a", LENGTH, |at| at.to_string());
        fill(server, "sadd b", LENGTH, |at| (at + 100).to_string());
        fill(server, "sadd c", LENGTH, |at| (at + LENGTH - 3).to_string());
        assert_eq!(server.read("sintercard 2 a c limit 5"), "3");
    };
    are_cheap(prepare, &[("sintercard 2 a b limit 5", "5")]);
}

#[test]
fn a_drained_set_leaves_its_removed_members_behind() {
    let prepare = |server: &mut Server| {
        fill(server, "sadd s", LENGTH, |at| at.to_string());
        server.call("expire s 100");
        fill(server, "srem s", LENGTH - 3, |at| (at + 3).to_string());
    };
    let said = [("smismember s 0 1 2 3", "[1 1 1 0]"), ("sintercard 1 s", "3"), ("ttl s", "100")];
    are_cheap(prepare, &said);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn counts_agree_with_ranges(length in 1..150_usize, least in -2..80_i32, more in -2..80_i32) {
        let mut server = Server::new();
        fill(&mut server, "zadd z", length, |at| format!("{} m{at:03}", at / 2));
        let scores = least..=least + more;
        let count = (0..length).filter(|at| scores.contains(&(*at as i32 / 2))).count();
        let counted = server.read(&format!("zcount z {least} {}", least + more));
        prop_assert_eq!(counted, count.to_string());
        for at in 0..length {
            prop_assert_eq!(server.read(&format!("zrank z m{at:03}")), at.to_string());
            prop_assert_eq!(server.read(&format!("zrange z {at} {at}")), format!("[m{at:03}]"));
        }
    }
}
