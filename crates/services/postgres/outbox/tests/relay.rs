//! Relays between real groups of rows, of partitions and of keys, without a log. Each relay may die
//! after any of its steps, and may still be at work when the next one has begun.

mod dead_letters;
mod packs;
mod revisions;
mod world;

use clocks::{GroupId, Monotonic};
use mutants::{ShrunkThresholds, Threshold};
use outbox::limits::{BACKLOGS_MAX, ENVELOPE_LEVEL, NOTED_ROWS_MAX, ROUND_EFFECTS};
use outbox::{
    Action, Effect, Envelope, Lane, LaneWatch, Message, Partitioning, RecordOptions, Shipment,
    Topic,
};
use std::time::Duration;
use world::{GROUPS, Group, ROWS, TOPICS, Worker, Workers, World};

#[test]
#[ignore = "slow"]
fn a_relay_may_die_after_each_of_its_steps() {
    for steps in 0..40 {
        for (is_late, level) in [false, true].into_iter().flat_map(|late| [(late, 4), (late, 6)]) {
            let mut world = World::of_level(level);
            (0..3).for_each(|_| world.commit());
            let mut first = Workers::new();
            for step in 0..steps {
                world.step(&mut first);
                if step % 3 == 1 {
                    world.commit();
                }
            }
            // The last actions of the first relays are still on their way.
            let actions = first.0.each_mut().map(|worker| world.next(worker));
            let mut second = Workers::new();
            for _ in 0..if is_late { 9 } else { 1 } {
                world.step(&mut second);
            }
            world.commit();
            for (worker, action) in first.0.iter_mut().zip(actions) {
                world.perform(worker, action);
            }
            for _ in 0..4 {
                world.step(&mut second);
                world.step(&mut first);
            }
            world.finish(&mut second);
            world.check(&format!("after {steps} steps, late: {is_late}"));
            world.finish(&mut first);
            world.commit();
            world.finish(&mut first);
            world.finish(&mut second);
            world.check(&format!("after {steps} steps, late: {is_late}, and another commit"));
        }
    }
}

#[test]
fn records_for_a_partition_that_moves_are_sent_again() {
    let mut world = World::new();
    world.commit();
    let mut workers = Workers::new();
    let mut refused = 0;
    while refused < 3 {
        let worker = &mut workers.0[0];
        match world.next(worker) {
            Action::Deliver(shipments) => {
                refused += 1;
                for shipment in shipments {
                    let answer = world.append(&shipment, |_| false);
                    assert!(Shipment::has_missed(&answer));
                    worker.relay.on_answer(&shipment, &answer);
                }
            }
            action => assert!(world.perform(worker, action)),
        }
    }
    world.finish(&mut workers);
    world.check("after a move");
}

#[test]
fn effects_wait_for_longer_than_the_horizon() {
    let mut world = World::new();
    let mut workers = Workers::new();
    for _ in 0..3 {
        world.commit();
        world.step(&mut workers);
        let reader = sql_rows::Reader::open(&world.rows.engine, ROWS).expect("it is readable");
        world.rows.enter(&sql_rows::Command::MoveHorizon(reader.clock()));
        while world.rows.machine.background_step(100).expect("memory does not fail") {}
    }
    world.finish(&mut workers);
    world.check("behind the horizon");
}

/// Partitions know rounds that the rows have not begun, if only these come from an older backup.
#[test]
fn a_relay_goes_on_behind_rounds_that_the_rows_do_not_know() {
    for level in [3, 4] {
        let mut world = World::of_level(level);
        for _ in 0..5 {
            world.commit();
            world.finish(&mut Workers::new());
        }
        world.rows = Group::new(ROWS, sql_rows::kind(), level);
        let mut workers = Workers::new();
        for _ in 0..5 {
            world.commit();
            world.finish(&mut workers);
        }
        world.check("with older rows");
    }
}

#[test]
fn a_relay_may_die_while_it_finds_rounds_that_the_rows_do_not_know() {
    for steps in 0..30 {
        let mut world = World::new();
        for _ in 0..5 {
            world.commit();
            world.finish(&mut Workers::new());
        }
        world.rows = Group::new(ROWS, sql_rows::kind(), 4);
        world.commit();
        let mut workers = Workers::new();
        for _ in 0..steps {
            world.step(&mut workers);
        }
        world.finish(&mut Workers::new());
        world.check(&format!("after {steps} steps"));
    }
}

const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

#[test]
fn a_group_that_does_not_answer_delays_only_its_own_partitions() {
    let mut world = World::new();
    let mut workers = Workers::new();
    world.silent.insert(GROUPS[1]);
    for round in 0..5 {
        KEYS.iter().for_each(|key| world.commit_one(TOPICS[round % 2], Some(key)));
        world.commit_one(TOPICS[0], None);
        world.finish(&mut workers);
    }
    let keyed = |world: &World| -> Vec<usize> {
        let received = world.received();
        let values = |key: &&'static str| received.get(&(TOPICS[0], Some((*key).into())));
        KEYS.iter().map(|key| values(key).map_or(0, Vec::len)).collect()
    };
    assert_eq!(keyed(&world), [0, 3, 0, 3, 3, 3], "those of the second group wait");
    let received = world.received();
    assert!(received[&(TOPICS[0], None)].len() >= 4, "all but the first one go elsewhere");
    // Another relay finds what waits.
    let mut other = Workers::new();
    world.finish(&mut other);
    world.silent.clear();
    world.finish(&mut other);
    world.check("once the group answers");
    world.finish(&mut workers);
    world.check("after both relays");
}

/// The record of a round has the old form there, in which no effects can be left behind.
#[test]
fn below_feature_level_4_rounds_wait_for_all_partitions() {
    let mut world = World::of_level(3);
    let mut workers = Workers::new();
    world.silent.insert(GROUPS[1]);
    KEYS.iter().for_each(|key| world.commit_one(TOPICS[0], Some(key)));
    world.finish(&mut workers);
    KEYS.iter().for_each(|key| world.commit_one(TOPICS[1], Some(key)));
    world.finish(&mut workers);
    assert_eq!(world.waiting(), 12);
    assert!(world.received().keys().all(|(topic, _)| *topic == TOPICS[0]));
    world.silent.clear();
    world.finish(&mut workers);
    world.check("once the group answers");
}

#[test]
fn what_piles_up_for_a_partition_makes_no_work_for_others() {
    let mut world = World::new();
    let mut workers = Workers::new();
    world.silent.insert(GROUPS[1]);
    let pile = 2 * ROUND_EFFECTS + 10;
    world.commit_many(TOPICS[0], Some("a"), pile);
    world.finish(&mut workers);
    assert_eq!(world.waiting(), pile as u64);
    let mut later = Workers::new();
    for workers in [&mut workers, &mut later] {
        world.most_changes = 0;
        world.commit_one(TOPICS[0], Some("b"));
        world.finish(workers);
        assert!(world.most_changes < 4, "a round changes {} rows", world.most_changes);
        assert_eq!(world.waiting(), pile as u64);
    }
    world.silent.clear();
    world.finish(&mut later);
    world.check("once the group answers");
    assert!(world.most_changes <= 3 * ROUND_EFFECTS);
}

#[test]
#[ignore = "slow"]
fn partitions_with_a_backlog_take_turns() {
    const PILE: usize = 3 * ROUND_EFFECTS;
    let mut world = World::new();
    let mut workers = Workers::new();
    world.silent.extend(GROUPS);
    // Each goes to another partition.
    ["a", "b", "f"].iter().for_each(|key| world.commit_many(TOPICS[0], Some(key), PILE));
    (0..3).for_each(|_| world.finish(&mut workers));
    world.silent.clear();
    let worker = &mut workers.0[0];
    while !world.record_counts().contains(&PILE) {
        // All groups answer before the next round.
        for shipment in std::mem::take(&mut worker.under_way) {
            let answer = world.append(&shipment, |_| true);
            worker.relay.on_answer(&shipment, &answer);
        }
        let action = world.next(worker);
        world.perform(worker, action);
    }
    let counts = world.record_counts();
    assert!(counts.iter().all(|count| *count >= PILE - ROUND_EFFECTS), "{counts:?}");
    world.finish(&mut workers);
    world.check("at the end");
}

#[test]
fn below_feature_level_6_what_waits_for_a_topic_is_dropped_with_it() {
    let mut world = World::of_level(5);
    let mut workers = Workers::new();
    world.silent.insert(GROUPS[1]);
    for _ in 0..5 {
        world.commit_one(TOPICS[0], Some("a"));
        world.finish(&mut workers);
    }
    assert_eq!(world.waiting(), 5);
    let worker = &mut Workers::new().0[0];
    for _ in 0..20 {
        match world.next(worker) {
            Action::Describe(topics) => {
                topics.into_iter().for_each(|id| worker.relay.describe(id, Topic::default()));
            }
            action => drop(world.perform(worker, action)),
        }
    }
    assert_eq!((world.waiting(), world.dropped, world.dead_letters()), (0, 5, Vec::new()));
}

/// A record of this size for a partition of the first topic. Its key is its number.
fn addressed(number: u8, partition: u32, bytes: usize) -> Message {
    let (key, value) = (Some(vec![number].into()), Some(vec![0; bytes].into()));
    let options =
        RecordOptions { headers: Vec::new(), partitioning: Partitioning::Fixed(partition) };
    let envelope = Envelope { topic: "t".to_owned(), options, ..Envelope::default() };
    let effect = Effect::Send { topic: TOPICS[0], key, value, timestamp_ms: 9 };
    Message { effect, envelope: Some(envelope) }
}

/// Records are in backlogs, in the round and behind it when their topic is deleted.
#[test]
#[ignore = "slow"]
fn what_waits_for_a_deleted_topic_becomes_dead_letters_once_wherever_the_relay_dies() {
    let sizes = [900_000, 0, 300_000, 7];
    let sent =
        Vec::from_iter((0..12).map(|n| addressed(n, u32::from(n % 3), sizes[n as usize % 4])));
    for steps in 0..30 {
        let (mut world, mut first) = (World::of_level(ENVELOPE_LEVEL), Workers::new());
        world.silent.extend(GROUPS);
        for message in sent[..9].iter().filter(|one| one.envelope != sent[2].envelope) {
            world.commit_message(message);
            world.finish(&mut first);
        }
        sent[..9].iter().skip(2).step_by(3).for_each(|message| world.commit_message(message));
        (0..2).for_each(|_| _ = world.step(&mut first));
        sent[9..].iter().for_each(|message| world.commit_message(message));
        world.deleted.insert(TOPICS[0]);
        let mut second = Workers::new();
        (0..steps).for_each(|_| _ = world.step(&mut second));
        // Its last action arrives after another relay has begun.
        let action = world.next(&mut second.0[0]);
        let mut third = Workers::new();
        (0..steps % 7).for_each(|_| _ = world.step(&mut third));
        world.perform(&mut second.0[0], action);
        world.finish(&mut third);
        world.finish(&mut second);

        let mut found = world.dead_letters();
        assert!(found.iter().all(|letter| letter.reason == "topic \"t\" was deleted"));
        let partition =
            |message: &Message| sent.iter().position(|one| one.envelope == message.envelope);
        let mut expected = Vec::from_iter(&sent);
        expected.sort_by_key(|message| partition(message));
        found.sort_by_key(|letter| partition(&letter.message));
        assert!(found.iter().map(|letter| &letter.message).eq(expected), "after {steps} steps");
        assert_eq!((world.waiting(), world.dropped), (0, 0));
    }
}

/// Trap: the sender's member may know more partitions than the relay's.
#[test]
fn only_a_partition_that_no_member_knows_is_missing() {
    let mut world = World::of_level(ENVELOPE_LEVEL);
    world.known_partitions = 1;
    (1..4).for_each(|partition| world.commit_message(&addressed(0, partition, 2)));
    world.finish(&mut Workers::new());
    assert_eq!((world.record_counts(), world.waiting()), ([0, 1, 1], 0));
    let found = Vec::from_iter(world.dead_letters().into_iter().map(|letter| letter.reason));
    assert_eq!(found, ["topic \"t\" has no partition 3"]);
}

/// Trap: a member that does not know a new partition yet took it for a deleted one.
#[test]
fn effects_wait_until_the_member_knows_their_partition() {
    let mut world = World::new();
    let mut workers = Workers::new();
    KEYS.iter().for_each(|key| world.commit_one(TOPICS[0], Some(key)));
    while workers.0[0].under_way.is_empty() {
        world.step(&mut workers);
    }
    let mut later = Workers::new();
    let worker = &mut later.0[0];
    for _ in 0..20 {
        match world.next(worker) {
            Action::Describe(topics) => {
                let mut known = world.topic(TOPICS[0]);
                known.partitions.truncate(1);
                topics.into_iter().for_each(|id| worker.relay.describe(id, known.clone()));
            }
            action => drop(world.perform(worker, action)),
        }
    }
    assert!(world.waiting() > 0);
    world.finish(&mut later);
    world.check("once it knows them");
}

/// Topics of one partition, each in a group of its own.
struct ManyGroups {
    world: World,
    worker: Worker,
}

impl ManyGroups {
    /// Commits a record for each of these topics. Returns how many are sent, while no group
    /// answers.
    fn write(&mut self, topics: std::ops::Range<u64>) -> usize {
        let write = |topic| {
            let topic_id = u128::from(topic) + 100;
            let effect = Effect::Send { topic: topic_id, key: None, value: None, timestamp_ms: 0 };
            let (key, value) = effect.row(1, topic);
            sql_rows::Write { key, value: Some(value) }
        };
        let writes = topics.map(write).collect();
        self.world
            .rows
            .enter(&sql_rows::Command::Commit(sql_rows::Commit { writes, ..Default::default() }));
        self.go_on()
    }

    fn go_on(&mut self) -> usize {
        let sent_before = self.worker.under_way.len();
        for _ in 0..100 {
            match self.world.next(&mut self.worker) {
                Action::Describe(topics) => topics.into_iter().for_each(|id| {
                    let partitions = vec![(GroupId(id as u32), 1)];
                    self.worker.relay.describe(id, Topic { partitions, keeps_append_time: false });
                }),
                Action::Deliver(shipments) => self.worker.under_way.extend(shipments),
                Action::Record(command) => drop(self.world.rows.enter(&command)),
                _ => self.worker.relay.on_silence(),
            }
        }
        self.worker.under_way.len() - sent_before
    }
}

#[test]
#[ignore = "slow"]
fn all_effects_wait_behind_too_many_partitions_that_do_not_answer() {
    let mut many = ManyGroups { world: World::new(), worker: new_worker() };
    let most = BACKLOGS_MAX as u64;
    assert_eq!(many.write(0..most), BACKLOGS_MAX);
    assert_eq!(many.write(most..most + 1), 1, "it is the last one that is sent");
    assert_eq!(many.write(most + 1..most + 2), 0);
    // All but the last one answer.
    let last = many.worker.under_way.pop().expect("it was sent");
    for shipment in std::mem::take(&mut many.worker.under_way) {
        let appended = Ok(topics::Appended { offset: 0, start: 0 });
        many.worker.relay.on_answer(&shipment, &topics::Outcome::Appended(vec![appended]));
    }
    many.worker.under_way.push(last);
    assert_eq!(many.go_on(), 1, "others do not wait for it");
}

/// Relays of the same rows, which die and are replaced while groups do not answer, topics get more
/// partitions and the cluster is upgraded, and shipments that arrive late or twice.
struct Chaos {
    random: Random,
    world: World,
    workers: [Worker; 2],
    actions: [Option<Action>; 2],
    /// Shipments of dead relays.
    late: Vec<Shipment>,
}

impl Chaos {
    fn new(seed: u64, level: u32) -> Chaos {
        Chaos {
            random: Random(seed),
            world: World::of_level(level),
            workers: [(); 2].map(|()| new_worker()),
            actions: [None, None],
            late: Vec::new(),
        }
    }

    fn run(seed: u64) {
        let mut chaos = Chaos::new(seed, if seed.is_multiple_of(4) { 3 } else { 4 });
        chaos.world.partitions = 1 + chaos.random.below(3) as usize;
        for _ in 0..600 {
            chaos.step();
        }
        chaos.world.silent.clear();
        let mut workers = Workers::new();
        chaos.world.finish(&mut workers);
        chaos.world.check(&format!("seed {seed}"));
        for shipment in std::mem::take(&mut chaos.late) {
            chaos.world.append(&shipment, |_| true);
        }
        chaos.world.check(&format!("seed {seed}, after late shipments"));
    }

    fn step(&mut self) {
        let which = self.random.below(2) as usize;
        match self.random.below(20) {
            0..=3 => {
                let key = self.random.below(7) as usize;
                let topic = TOPICS[self.random.below(2) as usize];
                self.world.commit_one(topic, KEYS.get(key).copied());
            }
            5 if self.random.one_in(10) => self.world.partitions = GROUPS.len(),
            5 if self.random.one_in(20) => self.world.rows.raise_rules(4),
            choice => self.act(which, choice),
        }
    }

    /// A fault, or a step of a relay. `choice` is in `4..20`.
    fn act(&mut self, which: usize, choice: u64) {
        match choice {
            4 => {
                let group = GROUPS[self.random.below(3) as usize];
                if !self.world.silent.remove(&group) {
                    self.world.silent.insert(group);
                }
            }
            5 => self.workers[which].relay.on_silence(),
            6 if self.random.one_in(3) => self.replace(which),
            7 if !self.late.is_empty() => {
                let at = self.random.below(self.late.len() as u64) as usize;
                let shipment = self.late[at].clone();
                self.append(&shipment);
            }
            8..13 => self.answer(which),
            _ => self.work(which),
        }
    }

    fn replace(&mut self, which: usize) {
        let dead = std::mem::replace(&mut self.workers[which], new_worker());
        self.late.extend(dead.under_way);
        self.actions[which] = None;
    }

    /// Some partitions are on their way to another group.
    fn append(&mut self, shipment: &Shipment) -> topics::Outcome {
        let random = &mut self.random;
        self.world.append(shipment, |_| !random.one_in(8))
    }

    fn answer(&mut self, which: usize) {
        let under_way = &self.workers[which].under_way;
        let answers = |shipment: &&Shipment| !self.world.silent.contains(&shipment.group);
        let Some(shipment) = under_way.iter().find(answers).cloned() else { return };
        let answer = self.append(&shipment);
        // Without its answer, it is sent again.
        if !self.random.one_in(4) {
            let worker = &mut self.workers[which];
            worker.under_way.retain(|other| *other != shipment);
            worker.relay.on_answer(&shipment, &answer);
        }
    }

    /// Chooses an action or performs it; in between, everything may change.
    fn work(&mut self, which: usize) {
        match self.actions[which].take() {
            None => self.actions[which] = Some(self.world.next(&mut self.workers[which])),
            Some(Action::Await | Action::Rest) => {}
            Some(Action::Record(command)) if self.random.one_in(6) => {
                if self.random.one_in(2) {
                    self.world.rows.enter(&command);
                }
                self.replace(which);
            }
            Some(action) => drop(self.world.perform(&mut self.workers[which], action)),
        }
    }
}

fn new_worker() -> Worker {
    let [worker, ..] = Workers::new().0;
    worker
}

/// SplitMix64 (Steele, Lea & Flood 2014).
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) % bound
    }

    fn one_in(&mut self, chances: u64) -> bool {
        self.below(chances) == 0
    }
}

#[test]
#[ignore = "slow"]
fn effects_take_place_once_whatever_happens_to_relays_and_groups() {
    (0..100).for_each(Chaos::run);
}

/// Shrinks all thresholds of the outbox.
fn tiny_rounds(seed: u64) -> ShrunkThresholds {
    let mut random = Random(!seed);
    let ranges = [
        (Threshold::RoundEffects, 1, 6),
        (Threshold::RoundBytes, 1, 600),
        (Threshold::ShipmentBytes, 1, 300),
        (Threshold::Backlogs, 0, 5),
        (Threshold::FeedBytes, 1, 2000),
    ];
    let draw = |(one, least, most)| (one, (least + random.below(most - least + 1)) as usize);
    ShrunkThresholds::new(&ranges.map(draw).into())
}

#[test]
#[ignore = "slow"]
fn effects_take_place_once_in_tiny_rounds() {
    for seed in 0..30 {
        let _shrunk = tiny_rounds(seed);
        Chaos::run(seed);
    }
}

#[test]
fn the_age_of_effects_grows_only_while_one_of_them_stays() {
    let (mut world, mut workers) = (World::new(), Workers::new());
    let mut watch = LaneWatch::new(Lane::Topics);
    let mut look = |world: &World, second: usize| {
        let reader =
            sql_rows::Reader::open(&world.rows.engine, ROWS).expect("the state is readable");
        let now = Monotonic(0).after(Duration::from_secs(second as u64));
        let waiting = watch.look(&reader, now).expect("memory does not fail");
        (waiting.count as usize, waiting.oldest.as_secs() as usize)
    };
    for second in 0..3 {
        world.commit_one(TOPICS[0], Some("a"));
        assert_eq!(look(&world, second), (1, 0), "each look meets another one");
        world.finish(&mut workers);
    }
    world.silent.insert(GROUPS[1]);
    world.commit_one(TOPICS[0], Some("a"));
    world.commit_one(TOPICS[0], Some("b"));
    world.finish(&mut workers);
    assert_eq!(look(&world, 10), (1, 0), "it is in a backlog");
    for later in 1..NOTED_ROWS_MAX + 10 {
        world.commit_one(TOPICS[0], Some("a"));
        assert_eq!(look(&world, 10 + later), (1 + later, later));
    }
    world.silent.clear();
    world.finish(&mut workers);
    assert_eq!(look(&world, 1000), (0, 0));
}

/// Trap: both lanes number their rounds and their backlogs from the same start.
#[test]
fn changefeeds_and_other_records_share_a_partition_that_does_not_answer() {
    let (mut world, mut workers) = (World::of_level(ENVELOPE_LEVEL), Workers::new());
    let waiting = |world: &World| {
        let reader =
            sql_rows::Reader::open(&world.rows.engine, ROWS).expect("the state is readable");
        [Lane::Topics, Lane::Feeds].map(|lane| outbox::waiting_count(&reader, lane).unwrap())
    };
    world.partitions = 1;
    world.silent.extend(GROUPS);
    for _ in 0..2 {
        world.commit_one(TOPICS[0], Some("a"));
        world.commit_changes(TOPICS[0], "b", 3);
        world.finish(&mut workers);
    }
    assert_eq!(waiting(&world), [2, 6]);
    world.silent.clear();
    world.finish(&mut Workers::new());
    world.check("after the partition has answered");
}

#[test]
fn the_age_of_effects_grows_while_the_relay_is_gone_or_behind() {
    let (mut world, mut workers) = (World::new(), Workers::new());
    let mut watch = LaneWatch::new(Lane::Topics);
    let mut age = |world: &World, second: u64| {
        let reader =
            sql_rows::Reader::open(&world.rows.engine, ROWS).expect("the state is readable");
        let now = Monotonic(0).after(Duration::from_secs(second));
        watch.look(&reader, now).expect("memory does not fail").oldest.as_secs()
    };
    world.commit_many(TOPICS[0], Some("a"), 3 * ROUND_EFFECTS);
    assert_eq!([age(&world, 0), age(&world, 5)], [0, 5]);
    while world.waiting() > 2 * ROUND_EFFECTS as u64 {
        world.step(&mut workers);
    }
    assert_eq!(age(&world, 9), 9);
}

#[test]
fn a_changefeeds_backlog_ends_before_further_records_join_it() {
    let (mut world, mut workers) = (World::of_level(ENVELOPE_LEVEL), Workers::new());
    world.partitions = 1;
    world.silent.extend(GROUPS);
    world.commit_changes(TOPICS[0], "a", 1);
    world.finish(&mut workers);
    world.silent.clear();
    world.commit_changes(TOPICS[0], "a", ROUND_EFFECTS);
    world.most_changes = 0;
    world.finish(&mut Workers::new());
    world.check("after the backlog");
    assert_eq!(world.most_changes, 1 + ROUND_EFFECTS, "no record was written again");
}
