//! Removals of any size: range tombstones, their sweep, and lists with gaps.
//!
//! Seeded runs with tiny thresholds compare lists with a `Vec`. They compare other types with a
//! server of feature level 5, which deletes every record at once.

use super::near_the_ends::fill;
use super::sizes::count_some;
use super::{Answer, Bytes, Call, Ending, GROUP, Program, Server, call, text};
use determinism::{Rng, Seed};
use mutants::Threshold::{DeletedElements, NodeParts, ShiftedElements, SpanElements, SweptRecords};
use mutants::{ShrunkThresholds, Threshold};
use redis_commands::{Layout, find_miscount};
use std::sync::Arc;
use std::time::Duration;
use store::MemEngine;
use structures::{Reader, Space};

const SEEDS: u64 = 8;
const TURNS: usize = 150;

/// One of the lines, with a random digit for each `#`.
fn one_of(rng: &mut Rng, lines: &[&str]) -> String {
    let line = rng.pick(lines);
    let digit = |sign| if sign == '#' { char::from(b'0' + rng.below(10) as u8) } else { sign };
    line.chars().map(digit).collect()
}

pub(super) fn tiny_thresholds() -> ShrunkThresholds {
    let tiny = [
        (DeletedElements, 2),
        (SweptRecords, 3),
        (ShiftedElements, 3),
        (SpanElements, 4),
        (NodeParts, 4),
    ];
    ShrunkThresholds::new(&tiny.into())
}

fn for_each_seed(crossed: &[Threshold], run: impl Fn(&mut Rng)) {
    let shrunk = tiny_thresholds();
    for seed in 0..SEEDS {
        println!("seed {seed}");
        run(&mut Seed(seed).stream("commands", 0));
    }
    let crossings = shrunk.crossings();
    assert!(crossed.iter().all(|one| crossings.contains_key(one)), "{crossings:?}");
}

impl Server {
    fn with_tombstones() -> Server {
        let mut server = Server::on(Arc::new(MemEngine::new()), redis_commands::decider, 6);
        while count_some(&mut server, 1 << 20) {}
        server
    }

    /// The records in a space, without those of the unused structure 0, counts and ends of lists.
    pub(super) fn stored(&self, space: Space) -> usize {
        let reader = Reader::open(&self.engine, GROUP).expect("it is readable");
        let found = reader.scan(&[space as u8], &[space as u8 + 1]);
        let names = found.map(|pair| pair.expect("it is readable").0);
        let is_maintenance = |name: &Bytes| match name[13..] {
            [255, 255, 1..=3 | 5, ..] if space == Space::Order => true,
            _ => name[5..13] == [0; 8],
        };
        names.filter(|name| !is_maintenance(name)).count()
    }

    pub(super) fn sweep_once(&mut self) {
        self.pass(Duration::from_millis(1));
        self.decide(Bytes::new());
        self.apply();
    }

    fn check_bytes(&self) {
        let reader = Reader::open(&self.engine, GROUP).expect("it is readable");
        assert_eq!(find_miscount(&reader, Layout::Databases), Ok(None));
    }

    pub(super) fn sweep_all(&mut self) {
        for steps in 0.. {
            assert!(steps < 10_000, "the sweep does not end");
            if self.stored(Space::Deadlines) == 0 {
                break;
            }
            self.sweep_once();
        }
        while self.machine.background_step(1000).expect("the engine works") {}
    }

    fn transaction(&mut self, calls: Vec<Call>) -> Vec<String> {
        match self.run(&Program { wall_ms: 1_000_000, watched: vec![], calls }) {
            Ending::Done(answers) => answers.iter().map(text).collect(),
            other => panic!("{other:?}"),
        }
    }
}

fn shown<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    format!("[{}]", Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(" "))
}

/// Changes or reads the model. Returns the command that does the same, and its answer.
fn list_command(rng: &mut Rng, list: &mut Vec<String>) -> (String, String) {
    const VALUES: [&str; 4] =
        ["a", "#", "##", "longer-than-the-names-of-three-elements-so-three-are-deleted-by-name"];
    let (length, at, count) = (list.len(), rng.index(list.len().max(1)), rng.index(8));
    let (old, new) = (list.get(at).cloned().unwrap_or_default(), one_of(rng, &VALUES));
    let equal: Vec<usize> = (0..length).filter(|at| list[*at] == old).collect();
    let is_left = rng.index(2) == 0;
    let (side, sign) = if is_left { ("l", "") } else { ("r", "-") };
    let from_side = |mut offsets: Vec<usize>, most: usize| {
        offsets.sort_by_key(|at| if is_left { *at } else { length - at });
        offsets.truncate(if most == 0 { length } else { most });
        offsets
    };
    match rng.index(if length == 0 { 1 } else { 12 }) {
        0..=2 => {
            let values: Vec<String> = (0..=2 * count).map(|_| one_of(rng, &VALUES)).collect();
            for value in &values {
                list.insert(if is_left { 0 } else { list.len() }, value.clone());
            }
            (format!("{side}push l {}", values.join(" ")), list.len().to_string())
        }
        3 => {
            let pop = |_| list.remove(if is_left { 0 } else { list.len() - 1 });
            (format!("{side}pop l {count}"), shown((0..count.min(length)).map(pop)))
        }
        4 | 5 => {
            let mut removed = from_side(equal, count);
            removed.sort_unstable();
            removed.iter().rev().for_each(|at| drop(list.remove(*at)));
            let sign = if count == 0 { "" } else { sign };
            (format!("lrem l {sign}{count} {old}"), removed.len().to_string())
        }
        6 | 7 => {
            list.insert(equal[0] + usize::from(!is_left), new.clone());
            let place = if is_left { "before" } else { "after" };
            (format!("linsert l {place} {old} {new}"), list.len().to_string())
        }
        8 => {
            let first = if rng.index(8) == 0 { at } else { at % 6 };
            list.truncate(length.saturating_sub(count));
            list.drain(..first.min(list.len()));
            (format!("ltrim l {first} -{}", count + 1), "OK".to_owned())
        }
        9 => {
            list[at].clone_from(&new);
            (format!("lset l {at} {new}"), "OK".to_owned())
        }
        10 => (format!("lpos l {old} rank {sign}1 count {count}"), shown(from_side(equal, count))),
        _ if is_left => (format!("lindex l {at}"), old),
        _ => (format!("lrange l {at} {}", at + count), shown(list[at..].iter().take(count + 1))),
    }
}

#[test]
#[ignore = "slow"]
fn lists_behave_like_a_vector_and_leave_no_record_behind() {
    for_each_seed(
        &[DeletedElements, SweptRecords, ShiftedElements, SpanElements, NodeParts],
        |rng| {
            let (mut server, mut list, pace) = (Server::new(), Vec::new(), 1 + rng.index(8));
            for turn in 0..TURNS {
                if turn == 10 {
                    server.raise_level(6);
                    while count_some(&mut server, 1 << 20) {}
                }
                let (lines, answers): (Vec<_>, Vec<_>) =
                    (0..=rng.index(3)).map(|_| list_command(rng, &mut list)).unzip();
                let calls = lines.iter().map(|line| call(line)).collect();
                assert_eq!(server.transaction(calls), answers, "{lines:?}");
                if rng.index(pace) == 0 {
                    server.sweep_once();
                    server.check_bytes();
                }
                assert_eq!(server.read("lrange l 0 -1"), shown(&list), "after {lines:?}");
            }
            server.transaction(vec![call("copy l copy"), call("rename l renamed")]);
            server.sweep_all();
            server.expect(&[
                ("lrange copy 0 -1", &shown(&list)),
                ("lrange renamed 0 -1", &shown(&list)),
            ]);
            assert_eq!(
                [Space::Elements, Space::Order].map(|one| server.stored(one)),
                [2 * list.len(), 0]
            );
        },
    );
}

/// Commands that `;` separates run as one transaction.
fn agree_with_plain_deletions(first: &str, lines: &[&str]) {
    for_each_seed(&[DeletedElements, SweptRecords], |rng| {
        let mut servers = [Server::with_tombstones(), Server::new()];
        let pace = 1 + rng.index(8);
        for turn in 0..TURNS {
            let line = if turn == 0 { first.to_owned() } else { one_of(rng, lines) };
            let line = format!("{line};{}", one_of(rng, lines));
            let calls = || line.split(';').map(call).collect();
            let [lazy, plain] = servers.each_mut().map(|server| server.transaction(calls()));
            assert_eq!(lazy, plain, "{line}");
            if rng.index(pace) == 0 {
                servers.iter_mut().for_each(Server::sweep_once);
                servers[0].check_bytes();
            }
        }
        servers.iter_mut().for_each(Server::sweep_all);
        for space in [Space::Elements, Space::Order] {
            assert_eq!(servers[0].stored(space), servers[1].stored(space), "{space:?}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn sorted_sets_hide_removed_members_from_every_command() {
    let (add, add_equal) =
        (format!("zadd z{}", " 1## m##".repeat(20)), format!("zadd y{}", " 0 m##".repeat(20)));
    agree_with_plain_deletions(
        "sadd s m11 m55",
        &[
            &add,
            &add,
            &add,
            &add_equal,
            "zremrangebyscore z 1## (1##",
            "zremrangebyrank z # 1#",
            "zremrangebyrank z -1# -1",
            "zremrangebylex y [m## (m##;zrevrangebylex y + -;zlexcount y [m# +",
            "zpopmin z #;zpopmax z #",
            "zrem z m## m## m##;zincrby z # m##",
            "zrange z 0 -1 withscores;zrevrange z # 1#;zcard z;zscan z 0 count 1000",
            "zmscore z m## m## m## m##;zrank z m##;zcount z 1## 1##",
            "zinter 2 s z withscores;zunion 2 y z withscores;zdiff 2 y z",
            "eval return_redis.call('zrank','z',redis.call('zrandmember','z')or'')and_1 0",
            "copy z c replace;rename c d;zrange d 0 -1",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn streams_hide_trimmed_entries_and_those_of_deleted_consumers() {
    let add = ["xadd s 1-* f #"; 8].join(";");
    agree_with_plain_deletions(
        "xgroup create s g 0 mkstream",
        &[
            &add,
            &add,
            "xtrim s maxlen 1#",
            "xtrim s minid 1-1##;xtrim s maxlen ~ 2# limit 0",
            "xadd s maxlen 2# 1-* f #",
            "xdel s 1-## 1-1## 1-2##;xack s g 1-## 1-1## 1-2##",
            "xreadgroup group g ann count 1# streams s >",
            "xreadgroup group g bob count 1# streams s >;xreadgroup group g ann streams s 0",
            "xgroup delconsumer s g ann",
            "xgroup delconsumer s g bob;xgroup setid s g 0",
            "xautoclaim s g ann 0 0 count 5;xclaim s g bob 0 1-## 1-50 1-50 force",
            "xrange s - +;xrevrange s + -;xlen s;xinfo stream s full",
            "xpending s g;xpending s g - + 1#",
            "copy s c replace;rename c d;xpending d g - + 99",
        ],
    );
}

#[test]
fn a_sweep_keeps_new_entries_with_trimmed_ids_and_does_not_abort_a_transaction() {
    let (_shrunk, mut server) = (tiny_thresholds(), Server::with_tombstones());
    server.transaction(vec![call("xadd s 1-* f old"); 9]);
    server.expect(&[
        ("xtrim s maxlen ~ 0 limit 20000", "9"),
        ("xsetid s 1-2", "OK"),
        ("xadd s 1-4 f new", "1-4"),
    ]);
    assert_eq!(server.stored(Space::Elements), 9);
    let reader = Reader::open(&server.engine, GROUP).expect("it is readable");
    let watched = redis_commands::stamps(&reader, 0, &["s".into()]).expect("it is readable");
    server.sweep_all();
    let found = server.answer(&Program { wall_ms: 0, watched, calls: vec![call("xrange s - +")] });
    assert_eq!((&*text(&found), server.stored(Space::Elements)), ("[[1-4 [f new]]]", 1));
}

/// Runs a line with each number for `#`, and with a value of 1 MiB at its end.
fn add_large(server: &mut Server, line: &str, count: usize) {
    for number in 0..count {
        let mut call = call(&line.replace('#', &number.to_string()));
        call.arguments.push(vec![b'x'; 1 << 20].into());
        server.transaction(vec![call]);
    }
}

#[test]
fn a_list_beyond_the_limits_of_a_write_is_searched_and_changed_in_its_middle() {
    let mut server = Server::with_tombstones();
    add_large(&mut server, "rpush l job#", 70);
    server.expect(&[
        ("lrem l 0 none", "0"),
        ("lrem l 1 job35", "1"),
        ("linsert l before job36 new", "140"),
        ("eval return(redis.call('lrem','l',0,'job30')) 0", "1"),
        ("lpos l job69", "137"),
        ("lindex l 70", "new"),
    ]);
}

#[test]
#[ignore = "slow"]
fn large_values_are_scanned_trimmed_and_deleted() {
    let names: String = (0..70).map(|number| format!(" k{number}")).collect();
    let (delete, delete_fields) = (format!("del{names}"), format!("hdel h{names}"));
    for (line, count, scan, removal) in [
        ("set k#", 70, Some("scan 0 count 1000"), &*delete),
        ("hset h k#", 70, Some("hscan h 0 count 1000"), &delete_fields),
        ("xadd s 1-# f", 80, None, "xtrim s minid 1-70"),
    ] {
        let mut server = Server::with_tombstones();
        add_large(&mut server, line, count);
        if let Some(scan) = scan {
            assert!(matches!(server.call(scan), Answer::List(step) if text(&step[0]) != "0"));
        }
        server.expect(&[("keys none*", "[]"), (removal, "70")]);
    }
}

#[test]
fn a_removal_whose_names_exceed_a_log_entry_logs_little() {
    let (mut server, long) = (Server::with_tombstones(), "m".repeat(50_000));
    for part in 1..=4 {
        fill(&mut server, "zadd z", 60, |at| format!("{part} {part}-{at}{long}"));
    }
    server.decide(Program::encode(0, &[], &[call("zremrangebyscore z 1 3")]));
    assert!(server.logged[0].len() < 1000, "{} bytes", server.logged[0].len());
    server.apply();
    server.expect(&[("zcard z", "60"), ("zcount z 0 3", "0")]);
    server.sweep_all();
    assert_eq!([Space::Elements, Space::Order].map(|space| server.stored(space)), [60, 60]);
}
