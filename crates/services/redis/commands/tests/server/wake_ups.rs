//! Whenever a waiting client's look finds something else, the batch has named one of its subjects.

use super::{GROUP, Server, call};
use bytes::Bytes;
use determinism::{Rng, Seed};
use mutants::{Assertions, Bug, plant};
use redis_commands::{Call, Found, Program, database_number, database_subject, found};
use std::time::Duration;
use structures::Reader;

const WAITING: [&str; 4] = [
    "blpop a b 0",
    "bzpopmin a b 0",
    "xread block 0 streams a b 0-1 0-1",
    "xreadgroup group g c block 0 streams a b > >",
];

const CHANGING: &str = "rpush K x;lpop K;lmove K K left left;zadd K 1 x;zunionstore K 1 K;\
    xadd K * f v;xgroup create K g 0 mkstream;xgroup setid K g 0;xgroup setid K g $;\
    xgroup destroy K g;xreadgroup group g c streams K >;xtrim K maxlen 0;del K;set K x;rename K K;\
    copy K K replace;sort K alpha store K;pexpire K 1;move K 1;move K 0;swapdb 0 1;flushdb";

fn random_call(rng: &mut Rng) -> Call {
    let all: Vec<&str> = CHANGING.split(';').collect();
    let template = all[rng.between(1, all.len() as u64) as usize - 1];
    let key = |letter| if letter == 'K' { ['a', 'b'][usize::from(rng.flip())] } else { letter };
    let line: String = template.chars().map(key).collect();
    Call { database: u8::from(rng.between(0, 3) == 0), ..call(&line) }
}

/// What each look finds, and the number of their database.
fn look_at(server: &Server, looks: &[Call]) -> (Vec<Found>, u32) {
    let reader = Reader::open(&server.engine, GROUP).expect("it is readable");
    let all = looks.iter().map(|look| found(&reader, look).expect("it is readable"));
    (all.collect(), database_number(&reader, 0).expect("it is readable"))
}

/// The first look whose client would sleep on.
fn missed_wake_up() -> Option<String> {
    let (mut server, rng) = (Server::counting(), &mut Seed(1).stream("commands", 0));
    let looks: Vec<Call> = WAITING.iter().flat_map(|line| call(line).looks()).collect();
    let (mut before, mut database) = look_at(&server, &looks);
    for round in 0..1000 {
        let calls: Vec<Call> = (0..rng.between(0, 3)).map(|_| random_call(rng)).collect();
        // Without calls, the leader deletes what has expired. Only then does time pass.
        if calls.is_empty() {
            server.pass(Duration::from_millis(2));
        }
        server.decide(if calls.is_empty() {
            Bytes::new()
        } else {
            Program::encode(1, &[], &calls)
        });
        let seen = server.machine.applied().index;
        server.apply();
        let named = server.machine.changes().after(seen);
        let is_named = |subject| named.is_none_or(|named| named.contains(&subject));
        let (after, number) = look_at(&server, &looks);
        let is_swapped = number != database && is_named(database_subject(0));
        for ((look, before), after) in looks.iter().zip(&before).zip(&after) {
            let is_same = (before.clients, &before.subjects) == (after.clients, &after.subjects);
            if !is_same && !is_swapped && !before.subjects.iter().copied().any(is_named) {
                return Some(format!("round {round}: {look:?} after {calls:?}"));
            }
        }
        (before, database) = (after, number);
    }
    None
}

#[test]
fn no_wake_up_is_missed() {
    assert_eq!(missed_wake_up(), None);
}

#[test]
fn a_missed_wake_up_is_found() {
    let _planted = plant(Some(Bug::WakeUpMissed), Assertions::On);
    assert!(missed_wake_up().is_some());
}

#[test]
fn a_write_of_another_key_names_no_subject_of_a_look() {
    let mut server = Server::counting();
    server.call("xgroup create a g 0 mkstream");
    let looks: Vec<Call> = WAITING.iter().flat_map(|line| call(line).looks()).collect();
    let (all, _) = look_at(&server, &looks);
    for line in ["set c 1", "del c", "xgroup create c g 0 mkstream", "zadd d 1 a", "publish a b"] {
        let seen = server.machine.applied().index;
        server.call(line);
        let named = server.machine.changes().after(seen).expect("it names them");
        assert!(!all.iter().flat_map(|one| &one.subjects).any(|one| named.contains(one)), "{line}");
    }
}
