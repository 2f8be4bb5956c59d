//! A range of slots in two groups, with the steps of its move taken one by one.

use super::eviction::budget;
use super::sizes::{count_some, random_line};
use super::{GROUP, Server, call, text};
use bytes::Bytes;
use clocks::{GroupId, NodeId};
use proptest::prelude::*;
use redis_commands::ranges::{
    self, Attempt, Copied, Order, Pass, Phase, RangeRecord, SlotCall, SlotProgram, Step, Stepped,
};
use redis_commands::{
    Answer, Ending, Layout, MessageKind, find_miscount, messages_from, next_message, usage,
};
use std::sync::Arc;
use std::time::Duration;
use structures::{Outcome, Reader, Space};

const TARGET: GroupId = GroupId(17);
const DAY: Duration = Duration::from_secs(86_400);

/// All keys have the tag `{t}`.
fn slot() -> u16 {
    ranges::slot(b"t")
}

struct Group(Server);

impl Group {
    fn new() -> Group {
        Group(Server::with(|| redis_commands::range_decider(None)))
    }

    fn with_range() -> Group {
        let mut group = Group::new();
        group.take(Step::Seal { number: 1 });
        group.take(Step::Reopen { number: 1 });
        group
    }

    fn order(&mut self, order: Order) -> Answer {
        self.0.decide(order.encode());
        let Some(Outcome::Done(ending)) = self.0.apply() else { panic!("nothing was lost") };
        match Ending::decode(ending).expect("it was encoded") {
            Ending::Done(mut answers) => answers.remove(0),
            other => panic!("{other:?}"),
        }
    }

    fn answer(&mut self, line: &str) -> Answer {
        let calls = vec![SlotCall { slot: Some(slot()), call: call(line) }];
        self.order(Order::Run(SlotProgram { wall_ms: 1_000_000, calls, ..SlotProgram::default() }))
    }

    fn say(&mut self, line: &str) -> String {
        text(&self.answer(line))
    }

    fn step(&mut self, step: Step) -> Stepped {
        let answer = self.order(Order::Steps(vec![(ranges::range_of(slot()), step)]));
        Stepped::of(&answer).expect("a step is answered as one")
    }

    fn take(&mut self, step: Step) -> RangeRecord {
        let stepped = self.step(step.clone());
        assert!(stepped.is_taken, "{step:?} in {:?}", stepped.record);
        stepped.record
    }

    /// Lets time pass, and has the leader delete what has expired.
    fn pass(&mut self, time: Duration) {
        self.0.pass(time);
        self.0.decide(Bytes::new());
        self.0.apply();
    }

    fn reader(&self) -> Reader {
        Reader::open(&self.0.engine, GROUP).expect("it is readable")
    }
}

/// A move that has begun.
struct Move {
    attempt: Attempt,
    copied: Option<Copied>,
}

impl Move {
    fn begin(number: u64, source: &mut Group, target: &mut Group) -> Move {
        let attempt = source.take(Step::Leave { number, to: TARGET }).attempt;
        target.take(Step::Expect { attempt });
        Move { attempt, copied: None }
    }

    fn pass(&mut self, source: &Group, target: &mut Group) -> Copied {
        let (attempt, after) = (self.attempt, self.copied.map(|copied| copied.through));
        let pass = Pass::open(source.reader(), ranges::range_of(slot()), attempt, after);
        let mut pass = pass.expect("it is readable").expect("the attempt goes on");
        let mut parts = self.copied.map_or(0, |copied| copied.parts);
        loop {
            let changes = pass.next_part(300).expect("it is readable");
            if changes.is_empty() {
                return *self.copied.insert(Copied { parts, through: pass.through() });
            }
            target.take(Step::Part { attempt, part: parts, changes });
            parts += 1;
        }
    }

    fn end(mut self, source: &mut Group, target: &mut Group) {
        let attempt = self.attempt;
        let copied = self.copied.unwrap_or_else(|| self.pass(source, target));
        let Phase::Fenced { handover, .. } = source.take(Step::Fence { attempt, copied }).phase
        else {
            panic!("the fence was taken")
        };
        assert_eq!(source.answer("get {t}a"), Answer::Moved(Some(TARGET)));
        assert_eq!(target.answer("get {t}a"), Answer::Moved(None));
        let parts = self.pass(source, target).parts;
        target.take(Step::Own { attempt, parts, handover });
        source.take(Step::Drop { number: attempt.number, to: TARGET });
    }
}

#[test]
fn a_limiter_and_a_lock_move_between_clocks_that_differ_by_a_day() {
    for [source_age, target_age] in [[DAY, Duration::ZERO], [Duration::ZERO, DAY]] {
        let (mut source, mut target) = (Group::with_range(), Group::new());
        target.take(Step::Look);
        source.pass(source_age);
        target.pass(target_age);
        assert_eq!(source.say("set {t}lock me nx px 30000"), "OK");
        assert_eq!(source.say("cl.throttle {t}limit 9 1 10 10"), "[0 10 0 -1 100]");
        source.pass(Duration::from_secs(5));
        Move::begin(2, &mut source, &mut target).end(&mut source, &mut target);
        assert_eq!(target.say("pttl {t}lock"), "25000");
        assert_eq!(target.say("cl.throttle {t}limit 9 1 10"), "[1 10 0 5 95]");
        target.pass(Duration::from_millis(24_999));
        assert_eq!(target.say("dbsize"), "2");
        target.pass(Duration::from_millis(1));
        assert_eq!(target.say("dbsize"), "1", "the leader has deleted the lock");
        assert_eq!(target.say("cl.throttle {t}limit 9 1 10 3"), "[0 10 0 -1 100]");
    }
}

#[test]
fn steps_of_an_earlier_attempt_change_nothing() {
    let (mut source, mut target) = (Group::with_range(), Group::new());
    source.say("set {t}a old");
    let mut late = Move::begin(2, &mut source, &mut target);
    let (attempt, copied) = (late.attempt, late.pass(&source, &mut target));
    source.say("del {t}a");
    let next = Move::begin(2, &mut source, &mut target);
    assert!(!source.step(Step::Fence { attempt, copied }).is_taken);
    assert!(!target.step(Step::Expect { attempt }).is_taken);
    assert!(!target.step(Step::Part { attempt, part: 0, changes: Vec::new() }).is_taken);
    next.end(&mut source, &mut target);
    assert_eq!(target.say("keys *"), "[]");
    Move::begin(3, &mut target, &mut source).end(&mut target, &mut source);
    assert!(!source.step(Step::Drop { number: 2, to: TARGET }).is_taken, "it has come back");
    assert!(!source.step(Step::Leave { number: 2, to: TARGET }).is_taken);
}

#[test]
#[ignore = "slow"]
fn emptying_a_range_or_changing_too_much_of_it_ends_the_attempt() {
    let long = format!("set {{t}}{} 1", "k".repeat(59_000));
    for (line, times) in [("flushdb", 1), (&*long, (64 << 20) / 59_000 + 1)] {
        let (mut source, mut target) = (Group::with_range(), Group::new());
        source.say("set {t}a 1");
        let mut begun = Move::begin(2, &mut source, &mut target);
        let (attempt, copied) = (begun.attempt, begun.pass(&source, &mut target));
        (0..times).for_each(|_| assert_eq!(source.say(line), "OK"));
        let fenced = source.step(Step::Fence { attempt, copied });
        assert_eq!((fenced.is_taken, fenced.record.phase), (false, Phase::Owned));
    }
}

/// Both groups after so many steps of a move, and the sum that clients were told by then.
fn groups_after(steps: usize) -> ([Group; 2], i64) {
    let (mut source, mut target) = (Group::with_range(), Group::new());
    source.say("hset {t}old field value");
    let mut moving = Move { attempt: Attempt::default(), copied: None };
    let mut sum = 0;
    for step in 0..=steps {
        let (attempt, copied) = (moving.attempt, moving.copied.unwrap_or_default());
        match step {
            0 => {}
            1 => moving.attempt = source.take(Step::Leave { number: 2, to: TARGET }).attempt,
            2 => _ = target.take(Step::Expect { attempt }),
            3 | 4 | 6 => _ = moving.pass(&source, &mut target),
            5 => _ = source.take(Step::Fence { attempt, copied }),
            7 => {
                let records = ranges::records(&source.reader()).expect("it is readable");
                let Phase::Fenced { handover, .. } = records[&ranges::range_of(slot())].phase
                else {
                    panic!("the fence was taken")
                };
                target.take(Step::Own { attempt, parts: copied.parts, handover });
            }
            _ => _ = source.take(Step::Drop { number: 2, to: TARGET }),
        }
        for group in [&mut source, &mut target] {
            if let Answer::Integer(told) = group.answer("incr {t}sum") {
                sum = told;
            }
        }
    }
    ([source, target], sum)
}

/// A backup takes the two snapshots at different moments. It begins again if neither is complete.
#[test]
fn snapshots_from_any_two_steps_of_a_move_restore_every_key() {
    for (first, second) in (0..=8).flat_map(|first| (0..=8).map(move |second| (first, second))) {
        let (([source, _], one), ([_, target], other)) =
            (groups_after(first), groups_after(second));
        let sealed = [source, target].map(|mut it| (it.take(Step::Seal { number: 3 }), it));
        let complete = sealed.into_iter().filter(|(record, _)| record.is_complete());
        let Some((_, mut best)) = complete.max_by_key(|(record, _)| record.since) else {
            assert!(first == 8 && second < 7, "none is complete after {first} and {second} steps");
            continue;
        };
        best.take(Step::Reopen { number: 3 });
        assert_eq!(best.answer("hget {t}old field"), Answer::Text("value".into()));
        let sum: i64 = best.say("incrby {t}sum 0").parse().expect("it is a number");
        assert!(sum >= one.min(other), "{sum} after {first} and {second} steps");
    }
}

#[test]
fn the_last_pass_needs_a_snapshot_with_the_fence() {
    let (mut source, mut target) = (Group::with_range(), Group::new());
    let mut begun = Move::begin(2, &mut source, &mut target);
    let (attempt, copied) = (begun.attempt, begun.pass(&source, &mut target));
    let opens = |reader| {
        let pass = Pass::open_last(reader, ranges::range_of(slot()), attempt, Some(copied.through));
        pass.expect("it is readable").is_some()
    };
    let behind = source.reader();
    source.take(Step::Fence { attempt, copied });
    assert_eq!((opens(behind), opens(source.reader())), (false, true));
}

#[test]
fn a_part_with_a_foreign_name_is_refused() {
    let (mut source, mut target) = (Group::with_range(), Group::new());
    let attempt = Move::begin(2, &mut source, &mut target).attempt;
    for name in [&[][..], &[2, 0], &[7, 0, 0, 0, 16], &[8, 240, 0, 0, 0]] {
        let changes = vec![(Bytes::copy_from_slice(name), Some(Bytes::new()))];
        assert!(!target.step(Step::Part { attempt, part: 0, changes }).is_taken, "{name:?}");
    }
}

const WRITES: &[&str] = &[
    "set {t}a 1 px 700",
    "incr {t}a",
    "rename {t}a {t}b",
    "rpush {t}l a b c d e f g h i j k l m n o p q r",
    "lpop {t}l 5",
    "del {t}l",
    "copy {t}l {t}b replace",
    "hset {t}h f 1 g 2",
    "hpexpire {t}h 400 fields 1 f",
    "pexpire {t}h 900",
    "zincrby {t}z 1 m",
    "xadd {t}s * f v",
    "xgroup create {t}s g 0",
    "xreadgroup group g c streams {t}s >",
    "xgroup destroy {t}s g",
];

const READS: &[&str] = &[
    "dbsize",
    "pttl {t}a",
    "dump {t}b",
    "lrange {t}l 0 -1",
    "hgetall {t}h",
    "hpttl {t}h fields 2 f g",
    "zrange {t}z 0 -1 withscores",
    "xpending {t}s g - + 100",
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// A move goes on, or restarts, between any two commands.
    #[test]
    #[ignore = "slow"]
    fn a_range_that_keeps_moving_answers_as_a_database_does(
        course in proptest::collection::vec((0..WRITES.len(), 0..8_u8, 0..200_u64), 40),
    ) {
        let mut plain = Server::new();
        let (mut source, mut target) = (Group::with_range(), Group::new());
        plain.call("dbsize");
        let (mut number, mut moving) = (2, None::<Move>);
        for (write, step, pause_ms) in course {
            prop_assert_eq!(source.answer(WRITES[write]), plain.call(WRITES[write]));
            match (step, moving.take()) {
                (0, _) | (_, None) => moving = Some(Move::begin(number, &mut source, &mut target)),
                (1 | 2, Some(begun)) => {
                    begun.end(&mut source, &mut target);
                    std::mem::swap(&mut source, &mut target);
                    number += 1;
                }
                (3 | 4, Some(mut begun)) => {
                    begun.pass(&source, &mut target);
                    moving = Some(begun);
                }
                (_, begun) => moving = begun,
            }
            source.pass(Duration::from_millis(pause_ms));
            plain.pass(Duration::from_millis(pause_ms));
            plain.decide(Bytes::new());
            plain.apply();
            for line in READS {
                prop_assert_eq!(source.answer(line), plain.call(line), "{}", line);
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn bytes_move_with_a_range_that_is_being_counted_and_evicts() {
    let mut evicted = 0;
    for (seed, policy) in (0..).zip(store::EvictionPolicy::ALL) {
        let mut rng = determinism::Seed(seed).stream("commands", 0);
        let mut work = |group: &mut Group| {
            for _ in 0..40 {
                group.answer(&random_line(&mut rng));
                group.pass(Duration::from_millis(10));
                count_some(&mut group.0, 1 + 400 * (seed as u32 % 2));
                assert_eq!(find_miscount(&group.reader(), Layout::Ranges), Ok(None), "{seed}");
            }
        };
        let (mut source, mut target) = (Group::with_range(), Group::new());
        (0..100).for_each(|key| drop(source.say(&format!("set {{t}}{key} old ex 999"))));
        work(&mut source);
        [&mut source, &mut target].into_iter().for_each(|group| group.0.raise_level(6));
        source.0.limit(&[budget(redis_commands::CLUSTER_PORT_BUDGET, 3000, policy)]);
        let mut moving = Move::begin(2, &mut source, &mut target);
        for _ in 0..2 {
            moving.pass(&source, &mut target);
            work(&mut source);
        }
        let of = |group: &Group| usage(&group.reader(), Layout::Ranges).expect("it is readable");
        let (before, keys) = (of(&source), source.say("keys *"));
        moving.end(&mut source, &mut target);
        assert_eq!([of(&source).bytes, of(&target).bytes], [0, before.bytes]);
        assert_eq!(target.say("keys *"), keys, "no evicted key comes back");
        while count_some(&mut target.0, 500) {}
        work(&mut target);
        evicted += usize::from(before.evicted.values().any(|keys| *keys > 0));
    }
    assert_eq!(evicted, 7, "all policies but one");
}

#[test]
fn tombstones_move_with_their_range_and_are_swept_there() {
    let _shrunk = super::removals::tiny_thresholds();
    let (mut source, mut target) = (Group::with_range(), Group::new());
    source.0.raise_level(6);
    target.0.raise_level(6);
    source.say("rpush {t}l a x x b x x c x x d x x e");
    let mut begun = Move::begin(2, &mut source, &mut target);
    begun.pass(&source, &mut target);
    assert_eq!(source.say("lrem {t}l 0 x"), "8");
    source.0.sweep_once();
    begun.end(&mut source, &mut target);
    assert_eq!(target.say("lrange {t}l 0 -1"), "[a b c d e]");
    assert_eq!(target.0.stored(Space::Elements), 11);
    target.0.sweep_all();
    assert_eq!(target.say("lrange {t}l 0 -1"), "[a b c d e]");
    assert_eq!(target.0.stored(Space::Elements), 5);
}

#[test]
fn keyspace_events_are_for_the_leader_s_subscribers_unless_an_earlier_release_enabled_them() {
    let at_node_7 = || redis_commands::range_decider_at(Arc::new(NodeId(7).into()), None);
    let kind_of_next_event = |group: &mut Group| {
        let next = next_message(&group.reader()).unwrap();
        group.say("set {t}k 1");
        messages_from(&group.reader(), next).unwrap().1[0].kind
    };
    let configure = |group: &mut Group, line: &str| {
        let calls = vec![SlotCall { slot: None, call: call(line) }];
        text(&group.order(Order::Run(SlotProgram { calls, ..SlotProgram::default() })))
    };
    for (level, kind) in [(7, MessageKind::Plain), (8, MessageKind::AtNode(NodeId(7)))] {
        let mut group = Group(Server::with(at_node_7));
        group.take(Step::Seal { number: 1 });
        group.take(Step::Reopen { number: 1 });
        for level in [level, 8] {
            group.0.raise_level(level);
            assert_eq!(configure(&mut group, "config set notify-keyspace-events K$"), "OK");
            assert_eq!(kind_of_next_event(&mut group), kind);
        }
        for (scope, kind) in
            [("cluster", MessageKind::Plain), ("node", MessageKind::AtNode(NodeId(7)))]
        {
            configure(&mut group, &format!("config set notify-keyspace-scope {scope}"));
            assert_eq!(kind_of_next_event(&mut group), kind);
        }
    }
}
