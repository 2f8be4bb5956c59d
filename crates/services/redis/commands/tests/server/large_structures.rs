//! Structures that are larger than what one command may read or log.

use super::near_the_ends::{fill, take_fewer_looks};
use super::{Answer, Bytes, Call, Program, Server, call};
use proptest::prelude::*;
use std::collections::BTreeSet;

impl Server {
    /// Runs a call several times, so many in a program.
    fn repeat(&mut self, (programs, calls): (usize, usize), call: &Call) {
        for _ in 0..programs {
            let calls = vec![call.clone(); calls];
            self.run(&Program { wall_ms: 1_000_000, watched: vec![], calls });
        }
    }
}

/// A call with a value of so many bytes at its end.
fn with_value(line: &str, bytes: usize) -> Call {
    let mut call = call(line);
    call.arguments.push(Bytes::from(vec![b'x'; bytes]));
    call
}

#[test]
fn entries_are_found_after_the_last_id_was_lowered() {
    Server::new().expect(&[
        ("xadd s 7-0 a 1", "7-0"),
        ("xtrim s maxlen 0", "1"),
        ("xsetid s 3-0", "OK"),
        ("xadd s 4-0 a 2", "4-0"),
        ("xrange s - +", "[[4-0 [a 2]]]"),
        ("xread streams s 0", "[s [[4-0 [a 2]]]]"),
    ]);
}

#[test]
fn a_stored_sorted_set_is_whole_and_can_be_changed_in_the_same_program() {
    let mut server = Server::new();
    let members: Vec<String> = (0..600).map(|at| format!("{} m{at}", at / 2)).collect();
    server.expect(&[(format!("zadd from {}", members.join(" ")).as_str(), "600")]);
    let calls = ["zunionstore to 1 from", "zrem to m0", "copy to other"].map(call).to_vec();
    server.run(&Program { wall_ms: 1_000_000, watched: vec![], calls });
    server.expect(&[
        ("zcard other", "599"),
        ("zrange other 0 2", "[m1 m2 m3]"),
        ("zrank other m599", "598"),
        ("zintercard 2 from other", "599"),
    ]);
}

#[test]
fn lists_are_cut_without_being_read() {
    let mut server = Server::new();
    server.repeat((80, 1), &with_value("rpush large", 1 << 20));
    server.expect(&[
        ("rpush large a b", "82"),
        ("ltrim large -2 -1", "OK"),
        ("lrange large 0 -1", "[a b]"),
    ]);
}

#[test]
fn what_is_left_of_a_long_list_moves() {
    let mut server = Server::new();
    server.expect(&[("rpush long a b c", "3"), ("expire long 100", "1")]);
    server.repeat((13, 1000), &call("rpush long x"));
    server.expect(&[
        ("ltrim long 1 2", "OK"),
        ("lrange long 0 -1", "[b c]"),
        ("ttl long", "100"),
        ("lpush long a", "3"),
        ("rpush long d", "4"),
        ("lrange long 0 -1", "[a b c d]"),
        ("lpop long 4", "[a b c d]"),
        ("exists long", "0"),
    ]);
    // What is large stays where it is.
    server.repeat((13, 1000), &call("rpush long x"));
    server.repeat((10, 1), &with_value("lpush long", 1 << 20));
    server.expect(&[("ltrim long 0 9", "OK"), ("llen long", "10"), ("lindex long 10", "nil")]);
}

#[test]
fn a_large_stream_takes_entries_while_it_is_cut() {
    let mut server = Server::new();
    server.repeat((80, 1), &with_value("xadd s * f", 1 << 20));
    server.expect(&[("xlen s", "80"), ("xadd s maxlen ~ 5 9999999-1 a 1", "9999999-1")]);
    let left = server.read("xlen s").parse::<u64>().expect("it is a number");
    assert!((6..75).contains(&left), "{left} entries are left");
    server.expect(&[
        ("xadd s maxlen 60 9999999-2 a 2", "9999999-2"),
        ("xadd s maxlen 5 9999999-3 a 3", "9999999-3"),
        ("xlen s", "5"),
        ("xrange s 9999999 +", "[[9999999-1 [a 1]] [9999999-2 [a 2]] [9999999-3 [a 3]]]"),
    ]);
}

#[test]
#[ignore = "slow"]
fn what_is_left_of_a_long_stream_moves_with_its_groups() {
    let mut server = Server::new();
    let long = "[[9999999-2 [a 2]] [9999999-3 [a 3]]]";
    for cut in ["xtrim s maxlen 2", "xtrim s minid 9999999-2", "xtrim s minid ~ 9999999-2 limit 0"]
    {
        server.expect(&[("xgroup create s g 0 mkstream", "OK")]);
        server.repeat((13, 1000), &call("xadd s * f x"));
        server.expect(&[
            ("xadd s 9999999-1 a 1", "9999999-1"),
            ("xadd s 9999999-2 a 2", "9999999-2"),
            ("xgroup setid s g 9999999-0", "OK"),
            (
                "xreadgroup group g ann count 2 streams s >",
                "[s [[9999999-1 [a 1]] [9999999-2 [a 2]]]]",
            ),
            ("xadd s 9999999-3 a 3", "9999999-3"),
            (cut, "13001"),
            ("xlen s", "2"),
            ("xrange s - +", long),
            ("xpending s g - + 10 ann", "[[9999999-1 ann 0 1] [9999999-2 ann 0 1]]"),
            ("xreadgroup group g bob streams s >", "[s [[9999999-3 [a 3]]]]"),
            ("xack s g 9999999-1 9999999-2 9999999-3", "3"),
            ("xadd s 9999999-3 a 3", "-ERR"),
            ("xpending s g - + 10", "[]"),
            ("xtrim s maxlen 0", "2"),
            ("del s", "1"),
        ]);
    }
    server.repeat((13, 1000), &call("xadd s * f x"));
    server.expect(&[("xtrim s maxlen ~ 5", "10000"), ("xtrim s maxlen ~ 5", "2995")]);
}

/// How many entries a consumer gets, or claims.
fn entries(answer: &Answer) -> usize {
    match answer {
        Answer::Table(streams) => match &streams[1] {
            Answer::List(entries) => entries.len(),
            other => panic!("{other:?}"),
        },
        Answer::List(parts) => match &parts[1] {
            Answer::List(entries) => entries.len(),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

#[test]
fn consumers_get_a_large_backlog_in_parts() {
    let mut server = Server::new();
    server.expect(&[("xgroup create s g 0 mkstream", "OK")]);
    server.repeat((20, 1), &with_value("xadd s * f", 1 << 20));
    server.call("xadd t * a 1");
    server.expect(&[("xgroup create t g 0", "OK")]);
    for expected in [7, 7, 6] {
        let got = server.call("xreadgroup group g ann streams s >");
        assert_eq!(entries(&got), expected);
    }
    server.expect(&[("xpending s g + - 1", "[]")]);
    assert_eq!(entries(&server.call("xreadgroup group g ann streams s 0")), 7);
    // Nothing would mean that nothing is pending.
    server.call("xreadgroup group g ann streams t >");
    let Answer::Table(both) = server.call("xreadgroup group g ann streams s t 0 0") else {
        panic!("there are entries in both")
    };
    assert!(matches!(&both[3], Answer::List(entries) if entries.len() == 1));
    let (mut from, mut claimed) = ("0".to_owned(), Vec::new());
    while from != "0-0" {
        let answer = server.call(&format!("xautoclaim s g bob 0 {from}"));
        claimed.push(entries(&answer));
        let Answer::List(parts) = &answer else { panic!("{answer:?}") };
        from = super::text(&parts[0]);
    }
    assert_eq!(claimed, [7, 7, 6]);
}

#[test]
#[ignore = "slow"]
fn what_is_left_of_a_large_sorted_set_moves() {
    let mut server = Server::new();
    let large = |server: &mut Server| {
        for first in (0..200_000).step_by(10_000) {
            let member = |number| format!(" {number} member-{number:013}");
            let members: String = (first..first + 10_000).map(member).collect();
            server.expect(&[(&format!("zadd z{members}"), "10000")]);
        }
    };
    large(&mut server);
    server.expect(&[
        ("zadd z 1.5 b 199999.5 y", "2"),
        ("expire z 100", "1"),
        ("zremrangebyscore z 1 1", "1"),
        ("zremrangebyscore z 2 199999", "199998"),
        ("zrange z 0 -1", "[member-0000000000000 b y]"),
        ("zcard z", "3"),
        ("ttl z", "100"),
        ("zrem z member-0000000000000", "1"),
        ("zpopmax z 1", "[y 199999.5]"),
        ("zremrangebyrank z 0 -1", "1"),
        ("exists z", "0"),
    ]);
    large(&mut server);
    server.expect(&[
        ("zremrangebyrank z 0 -2", "199999"),
        ("zrange z 0 -1", "[member-0000000199999]"),
    ]);
}

#[test]
fn a_few_elements_are_drawn_without_reading_all() {
    let mut server = Server::new();
    let value = Bytes::from(vec![b'x'; 50_000]);
    for first in (0..1500).step_by(100) {
        let mut fields = call("hset h");
        let pairs =
            (first..first + 100).flat_map(|field: u32| [field.to_string().into(), value.clone()]);
        fields.arguments.extend(pairs);
        server.repeat((1, 1), &fields);
    }
    let Answer::List(drawn) = server.call("hrandfield h 20") else { panic!("there are many") };
    let different: BTreeSet<String> = drawn.iter().map(super::text).collect();
    assert_eq!(different.len(), 20);
    assert!(different.iter().all(|field| field.parse::<u32>().is_ok_and(|field| field < 1500)));
    let members: String = (0..1500).map(|member| format!(" {member}")).collect();
    server.expect(&[(&format!("sadd s{members}"), "1500")]);
    let Answer::List(drawn) = server.call("srandmember s 20") else { panic!("there are many") };
    assert_eq!(drawn.iter().map(super::text).collect::<BTreeSet<_>>().len(), 20);
}

#[test]
fn a_stored_sorted_set_reads_only_its_sources() {
    take_fewer_looks(
        5000 + 500,
        |server| fill(server, "zadd z", 5000, |at| format!("{at} m{at}")),
        &[
            ("zunionstore union 1 z", "5000"),
            ("zrangestore range z 0 -1", "5000"),
            ("zrank union m2500", "2500"),
        ],
    );
}

#[test]
fn a_member_that_a_dump_names_twice_is_stored_once() {
    // The member `a` with the scores 0 and 2, then version and checksum.
    let dump = b"\x05\x02\x01a\0\0\0\0\0\0\0\0\x01a\0\0\0\0\0\0\0\x40\
                 \x09\0\xa2\x2b\xe6\x2c\x7f\x57\xc7\xe0";
    let (mut server, mut restore) = (Server::new(), call("restore z 0"));
    restore.arguments.push(Bytes::from_static(dump));
    server.repeat((1, 1), &restore);
    server.expect(&[("zcard z", "1"), ("zrange z 0 -1", "[a]"), ("zcount z 2 2", "1")]);
}

/// How many elements are cut off: on both sides of the limit above which a cut goes in steps
/// or moves the others, and well above it.
const CUTS: [usize; 3] = [10_000, 10_001, 10_700];

/// Sizes of the elements that are left. Those that are cut off repeat them, a tenth as large.
fn sizes() -> impl Strategy<Value = Vec<usize>> {
    prop::collection::vec(prop_oneof![4 => 0..10_usize, 1 => 0..3_000_usize], 2..40)
}

fn elements(cut: usize, sizes: &[usize]) -> Vec<String> {
    let all = sizes.iter().cycle().take(cut).map(|size| size / 10).chain(sizes.iter().copied());
    all.enumerate().map(|(place, size)| format!("{place}{}", "x".repeat(size))).collect()
}

fn list_of(items: &[String]) -> String {
    format!("[{}]", items.join(" "))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1))]

    #[test]
    #[ignore = "slow"]
    fn lists_and_sorted_sets_keep_the_rest(sizes in sizes(), front in 0..10_000_usize) {
        for cut in CUTS {
            let (mut server, all) = (Server::new(), elements(cut, &sizes));
            // What is left of the list lies in its middle, and of the sorted set at its ends.
            let (before, left) = all.split_at(cut);
            let list = [&before[..front], left, &before[front..]].concat();
            fill(&mut server, "rpush l", list.len(), |at| list[at].clone());
            server.call(&format!("ltrim l {front} {}", front + left.len() - 1));
            prop_assert_eq!(server.read("lrange l 0 -1"), list_of(left));

            let (low, high) = left.split_at(1 + front % (left.len() - 1));
            let set = [low, before, high].concat();
            fill(&mut server, "zadd z", set.len(), |at| format!("{at} {}", set[at]));
            let removal = format!("zremrangebyrank z {} {}", low.len(), low.len() + cut - 1);
            server.expect(&[(&removal, &cut.to_string()), ("zrange z 0 -1", &list_of(left))]);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn streams_keep_their_last_entries(sizes in sizes()) {
        let by_length = format!("xtrim s maxlen {}", sizes.len());
        let in_steps = format!("xtrim s maxlen ~ {} limit 20000", sizes.len());
        for (cut, trim) in CUTS.into_iter().zip([&by_length, &by_length, &in_steps]) {
            let (mut server, all) = (Server::new(), elements(cut, &sizes));
            let add = |(id, value)| call(&format!("xadd s {id}-0 f {value}"));
            for calls in Vec::from_iter((1..).zip(&all).map(add)).chunks(1000) {
                server.run(&Program { wall_ms: 1_000_000, watched: vec![], calls: calls.to_vec() });
            }
            let entry = |(id, value)| format!("[{id}-0 [f {value}]]");
            let left = Vec::from_iter((1..).zip(&all).skip(cut).map(entry));
            server.expect(&[(trim, &cut.to_string()), ("xrange s - +", &list_of(&left))]);
        }
    }
}
