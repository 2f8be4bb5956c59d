//! Ranks in large sorted sets agree with a sorted list, and take few looks.

use super::near_the_ends::{fill, take_fewer_looks};
use super::{Ending, Program, Server, call, text};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::{CountingEngine, MemEngine};

#[test]
fn ranks_in_the_middle_take_few_looks() {
    take_fewer_looks(
        400,
        |server| fill(server, "zadd z", 20_000, |at| format!("{at} m{at}")),
        &[
            ("zrank z m9000", "9000"),
            ("zrevrank z m11000", "8999"),
            ("zcount z 5000 (15000", "10000"),
            ("zrange z 10000 10001", "[m10000 m10001]"),
            ("zrevrange z 9000 9001", "[m10999 m10998]"),
            ("zrangebyscore z 100 +inf limit 9000 1", "[m9100]"),
            ("zrevrangebyscore z 15000 0 limit 9000 1", "[m6000]"),
            ("zrangebyscore z 100 200 limit 9000 1", "[]"),
            ("zincrby z 7000.5 m1", "7001.5"),
            ("zremrangebyrank z 7000 7001", "2"),
            ("zrange z 6999 7000", "[m7000 m7002]"),
        ],
    );
}

#[test]
#[ignore = "slow"]
fn writes_give_an_older_set_its_counts_bit_by_bit() {
    let engine = Arc::new(CountingEngine::new(None));
    let mut server = Server::on(Arc::clone(&engine) as _, redis_commands::decider, 4);
    fill(&mut server, "zadd z", 30_000, |at| format!("{at} m{at}"));
    let looks = |server: &Server| {
        engine.take_looks();
        assert_eq!(server.read("zrank z m20000"), "20000");
        engine.take_looks().entries
    };
    assert!(looks(&server) > 10_000, "members of level 4 keep no counts");
    server.raise_level(5);
    for _ in 0..4 {
        engine.take_looks();
        server.call("zincrby z 1 m29999");
        assert!(engine.take_looks().entries < 15_000);
        looks(&server);
    }
    assert!(looks(&server) < 400);
}

#[test]
fn a_small_set_leaves_its_old_scores_behind() {
    let prepare = |server: &mut Server| {
        fill(server, "zadd z", 20, |at| format!("0 m{at}"));
        server.call("expire z 100");
        (1..300).for_each(|round| fill(server, "zadd z", 20, |at| format!("{} m{at}", round * at)));
    };
    let said = [("zrevrank z m5", "14"), ("zcard z", "20"), ("ttl z", "100")];
    take_fewer_looks(600, prepare, &said);
}

#[test]
#[ignore = "slow"]
fn counts_take_little_of_what_a_transaction_may_change() {
    let mut server = Server::new();
    fill(&mut server, "zadd z", 3000, |at| format!("{at} m{at}"));
    let add = |at| call(&format!("zadd z {at} m{}", at % 3000));
    let calls = (3000..63_000).map(add).collect();
    let ending = server.run(&Program { wall_ms: 1_000_000, watched: vec![], calls });
    let Ending::Done(answers) = ending else { panic!("{ending:?}") };
    assert_eq!(answers.last().map(text).as_deref(), Some("0"));
    server.expect(&[("zrank z m1500", "1500")]);
}

#[test]
fn members_that_differ_late_are_counted() {
    let (mut server, start) = (Server::new(), "m".repeat(1100));
    fill(&mut server, "zadd z", 700, |at| format!("0 {start}{at:03}"));
    assert_eq!(server.read(&format!("zrank z {start}345")), "345");
    assert_eq!(server.read("zrange z 300 300"), format!("[{start}300]"));
}

/// Members, of which so many are added, moved or removed.
#[derive(Clone, Debug)]
enum Change {
    Add { first: usize, count: usize, score: i64, spread: i64 },
    Remove { first: usize, count: usize },
    RemoveRanks { first: usize, count: usize },
    Copy,
}

fn change() -> impl Strategy<Value = Change> {
    let count = || prop_oneof![1..5_usize, 1..4000_usize];
    let add = (0..9000_usize, count(), -50..50_i64, prop_oneof![Just(1), 1..5000_i64]);
    let add =
        add.prop_map(|(first, count, score, spread)| Change::Add { first, count, score, spread });
    let ranks = (0..3000_usize, count());
    prop_oneof![
        4 => add,
        1 => (0..9000_usize, count()).prop_map(|(first, count)| Change::Remove { first, count }),
        2 => ranks.prop_map(|(first, count)| Change::RemoveRanks { first, count }),
        1 => Just(Change::Copy),
    ]
}

fn in_order(scores: &BTreeMap<String, i64>) -> Vec<(i64, String)> {
    let mut order: Vec<_> = scores.iter().map(|(member, score)| (*score, member.clone())).collect();
    order.sort();
    order
}

fn apply(server: &mut Server, scores: &mut BTreeMap<String, i64>, change: &Change) {
    match *change {
        Change::Add { first, count, score, spread } => {
            let scored =
                |at: usize| (format!("m{}", first + at), score + at as i64 * 7919 % spread);
            fill(server, "zadd z", count, |at| format!("{} {}", scored(at).1, scored(at).0));
            scores.extend((0..count).map(scored));
        }
        Change::Remove { first, count } => {
            fill(server, "zrem z", count, |at| format!("m{}", first + at));
            (first..first + count).for_each(|at| _ = scores.remove(&format!("m{at}")));
        }
        Change::RemoveRanks { first, count } => {
            server.call(&format!("zremrangebyrank z {first} {}", first + count - 1));
            let removed = in_order(scores).into_iter().skip(first).take(count);
            removed.for_each(|(_, member)| _ = scores.remove(&member));
        }
        Change::Copy => {
            server.call("copy z other");
            server.call("rename other z");
        }
    }
}

fn check(server: &Server, order: &[(i64, String)], at: usize) {
    let list = |members: &mut dyn Iterator<Item = &(i64, String)>| {
        let members: Vec<&str> = members.take(2).map(|(_, member)| member.as_str()).collect();
        format!("[{}]", members.join(" "))
    };
    let ((score, member), skipped) = (&order[at], at / 2);
    let (up_to, from) = (|it: &&(i64, _)| it.0 <= *score, |it: &&(i64, _)| it.0 >= *score);
    let said = [
        (format!("zrank z {member}"), at.to_string()),
        (format!("zrange z {at} {}", at + 1), list(&mut order.iter().skip(at))),
        (format!("zrevrange z {at} {}", at + 1), list(&mut order.iter().rev().skip(at))),
        (format!("zcount z {score} +inf"), order.iter().filter(from).count().to_string()),
        (
            format!("zrangebyscore z {score} +inf limit {skipped} 2"),
            list(&mut order.iter().filter(from).skip(skipped)),
        ),
        (
            format!("zrevrangebyscore z {score} -inf limit {at} 2"),
            list(&mut order.iter().rev().filter(up_to).skip(at)),
        ),
    ];
    said.iter().for_each(|(line, answer)| assert_eq!(server.read(line), *answer, "{line}"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(6))]
    #[test]
    #[ignore = "slow"]
    fn ranks_agree_with_a_sorted_list(
        course in proptest::collection::vec((change(), any::<[usize; 3]>()), 14),
        older in 0..4_usize,
    ) {
        let mut server = Server::on(Arc::new(MemEngine::new()), redis_commands::decider, 4);
        let mut scores = BTreeMap::new();
        for (step, (change, places)) in course.iter().enumerate() {
            if step == older {
                server.raise_level(5);
            }
            apply(&mut server, &mut scores, change);
            let order = in_order(&scores);
            prop_assert_eq!(text(&server.call("zcount z -inf +inf")), order.len().to_string());
            let Some(last) = order.len().checked_sub(1) else { continue };
            let places = places.iter().map(|place| place % order.len()).chain([0, last]);
            places.for_each(|at| check(&server, &order, at));
        }
    }
}
