//! What transactions do outside the tables, while the leaders that deliver it stop.

use crate::client::{Client, addition, row};
use crate::cluster::{Cluster, FIRST, Fate, SECOND};
use crate::slot::Slot;
use bytes::Bytes;
use clocks::GroupId;
use cluster::{Command, TopicCommand};
use outbox::{Effect, Lane};
use replica::Ask;
use std::collections::BTreeMap;
use std::future::{pending, poll_fn};
use std::sync::Arc;
use std::task::Poll;
use table_tasks::{Ending, leader_tasks};

const TOPIC: u128 = 1 << 100;
const PARTITIONS: u32 = 3;
const TRANSACTIONS: u64 = 12;
/// Each record begins with this, and ends with the number of its transaction.
const MARKER: &[u8; 8] = b"!record!";

fn key(number: u64) -> Bytes {
    format!("effect {number}").into()
}

/// A group for rows, and two with the partitions of a topic.
fn with_topic() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.run(Client::of(&cluster, 0).add(&[row(20, 1)]));
    for wanted in [1, 2] {
        let found = Command::FoundGroup { kind: topics::CODE, wanted, since: 3 };
        cluster.enter(GroupId::CONSISTENT_CORE, found);
    }
    let create = TopicCommand::Create {
        name: "effects".to_owned(),
        id: TOPIC,
        partitions: PARTITIONS,
        kind: topics::CODE,
        settings: BTreeMap::new(),
    };
    cluster.enter(GroupId::CONSISTENT_CORE, Command::Topics(create));
    cluster
}

/// Commits a transaction that sends a record and writes a key.
async fn commit(client: &Client, number: u64, is_outdated: bool) {
    let rows = [row(20, 1)];
    let numbers = client.read(&rows).await;
    if is_outdated {
        client.add(&rows).await;
    }
    let mut commit = addition(&rows, &numbers);
    let value = [&MARKER[..], &number.to_be_bytes()].concat();
    let send = Effect::Send {
        topic: TOPIC,
        key: Some(key(number % 5)),
        value: Some(value.into()),
        timestamp_ms: 1,
    };
    let put = Effect::Put { key: key(number), value: key(number) };
    for (place, effect) in (0..).zip([send, put]) {
        let (key, value) = effect.row(number, place);
        commit.writes.push(sql_rows::Write { key, value: Some(value) });
    }
    commit.writes.sort_by(|one, other| one.key.cmp(&other.key));
    let ending = client.commit(commit).await;
    assert_eq!(matches!(ending, Ending::Committed(_)), !is_outdated, "{ending:?}");
}

/// The numbers in each partition, in the order of its records.
fn records(cluster: &mut Cluster) -> Vec<Vec<u64>> {
    let core = cluster::Reader::open(&cluster.engine(GroupId::CONSISTENT_CORE));
    let topic = core.and_then(|core| core.topic(TOPIC)).expect("memory does not fail");
    let partitions = topic.expect("it was created").partitions;
    let numbers = partitions.into_iter().map(|place| {
        let reader = topics::Reader::open(&cluster.engine(place.group), place.group);
        let fetched = reader.and_then(|reader| reader.fetch(place.id, 0, u64::MAX, usize::MAX));
        let bytes = fetched.expect("memory does not fail").batches.concat();
        let found = bytes.windows(16).filter(|window| window.starts_with(MARKER));
        found.map(|found| u64::from_be_bytes(found[8..].try_into().expect("8 bytes"))).collect()
    });
    numbers.collect()
}

/// How often each key was written.
fn puts(cluster: &mut Cluster) -> Vec<i64> {
    let reader = keyspace::Reader::open(&cluster.engine(GroupId::KEYSPACE), GroupId::KEYSPACE);
    let reader = reader.expect("memory does not fail");
    let times = |number| reader.get(&key(number)).expect("memory does not fail");
    (0..TRANSACTIONS).map(|number| times(number).map_or(0, |found| found.version)).collect()
}

fn begin_leading(cluster: &mut Cluster, member: usize) {
    cluster.lead(member);
    for task in leader_tasks(&cluster.host(member), &Arc::default(), |_| None, None) {
        drop(cluster.begin(task));
    }
}

fn assert_delivered_once(cluster: &mut Cluster, context: &str) {
    let found = records(cluster);
    assert!(found.iter().all(|numbers| numbers.is_sorted()), "{found:?}, {context}");
    let mut all = found.concat();
    all.sort_unstable();
    assert_eq!(all, Vec::from_iter(0..TRANSACTIONS), "{context}");
    assert_eq!(puts(cluster), [1; TRANSACTIONS as usize], "{context}");
}

fn begin_committing(cluster: &mut Cluster) -> Slot<()> {
    let client = Client::of(cluster, 2);
    cluster.begin(async move {
        for number in 0..TRANSACTIONS {
            commit(&client, number, false).await;
        }
    })
}

/// Member 0 leads for so many events, and then stops.
fn lead_for(cluster: &mut Cluster, events: usize) {
    let mut tasks = leader_tasks(&cluster.host(0), &Arc::default(), |_| None, None);
    cluster.run_for(
        events,
        poll_fn(|context| {
            tasks.iter_mut().for_each(|task| assert!(task.as_mut().poll(context).is_pending()));
            Poll::<()>::Pending
        }),
    );
}

#[test]
fn idle_relays_read_nothing_until_an_effect_commits() {
    let mut cluster = with_topic();
    let client = Client::of(&cluster, 2);
    begin_leading(&mut cluster, 0);
    // The leader commits once, when it finds the members of this test silent.
    cluster.pass(5 * SECOND);
    for number in 0..2 {
        cluster.pass(SECOND);
        let jobs = cluster.jobs();
        cluster.pass(4 * SECOND);
        assert_eq!(cluster.jobs(), jobs);
        cluster.run(commit(&client, number, false));
        cluster.pass(SECOND / 40);
        assert_eq!(records(&mut cluster).concat().len() as u64, number + 1);
    }
}

#[test]
fn relays_let_other_commits_pass_and_still_deliver_soon() {
    let mut cluster = with_topic();
    let client = Client::of(&cluster, 2);
    begin_leading(&mut cluster, 0);
    cluster.pass(SECOND);
    for number in 0..4 {
        let (jobs, until) = (cluster.jobs(), cluster.now().after(SECOND / 5));
        while cluster.now() < until {
            cluster.run(client.add(&[row(20, 1)]));
        }
        let jobs = cluster.jobs() - jobs;
        assert!(jobs <= Lane::ALL.len(), "each relay looks twice a second: {jobs} jobs");
        cluster.run(commit(&client, number, false));
        cluster.pass(SECOND / 40);
        assert_eq!(puts(&mut cluster).iter().sum::<i64>(), number as i64 + 1);
        assert_eq!(records(&mut cluster).concat().len() as u64, number + 1);
    }
}

#[test]
#[ignore = "slow"]
fn effects_take_place_once_wherever_the_leader_stops() {
    // What the old leader has sent last arrives, or is lost, or arrives after the next leader's.
    for (is_lost, is_late) in [(false, false), (true, false), (false, true)] {
        for events in (0..).step_by(3) {
            let mut cluster = with_topic();
            let committing = begin_committing(&mut cluster);
            cluster.lose_orphans(is_lost);
            let mut sent = 0;
            cluster.decide(move |group, ask| {
                let is_delivery = group != FIRST && matches!(ask, Ask::Write(_));
                sent += u32::from(is_delivery);
                match is_late && is_delivery && sent % 3 == 2 {
                    true => Fate::Late(SECOND / 2),
                    false => Fate::Answered,
                }
            });
            lead_for(&mut cluster, events);
            let is_over = records(&mut cluster).concat().len() == TRANSACTIONS as usize
                && puts(&mut cluster) == [1; TRANSACTIONS as usize];
            begin_leading(&mut cluster, 1);
            cluster.run(committing);
            cluster.pass(3 * SECOND);
            let context = format!("lost: {is_lost}, late: {is_late}, stopped after {events}");
            assert_delivered_once(&mut cluster, &context);
            if is_over {
                assert!(events > 50, "a delivery has several steps");
                break;
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn two_leaders_at_once_deliver_effects_once() {
    for ahead in 0..40 {
        let mut cluster = with_topic();
        let committing = begin_committing(&mut cluster);
        begin_leading(&mut cluster, 0);
        cluster.run_for(ahead, pending::<()>());
        begin_leading(&mut cluster, 1);
        cluster.run(committing);
        cluster.pass(3 * SECOND);
        assert_delivered_once(&mut cluster, &format!("{ahead} events ahead"));
    }
}

#[test]
fn a_transaction_that_does_not_commit_has_no_effects() {
    let mut cluster = with_topic();
    let client = Client::of(&cluster, 2);
    begin_leading(&mut cluster, 0);
    cluster.run(commit(&client, 0, true));
    cluster.pass(SECOND);
    assert!(records(&mut cluster).concat().is_empty());
    assert_eq!(puts(&mut cluster), [0; TRANSACTIONS as usize]);
    cluster.run(commit(&client, 1, false));
    cluster.pass(SECOND);
    assert_eq!(records(&mut cluster).concat(), [1]);
}

/// Neither lane waits for the other one.
#[test]
fn keys_are_written_while_topics_are_silent() {
    let mut cluster = with_topic();
    let silent = [1, 2].map(|number| GroupId(FIRST.0 + number));
    silent.iter().for_each(|group| cluster.silence(*group));
    // A request that was given up never arrives.
    cluster.lose_orphans(true);
    begin_leading(&mut cluster, 0);
    let committing = begin_committing(&mut cluster);
    cluster.run(committing);
    cluster.pass(SECOND);
    assert_eq!(puts(&mut cluster), [1; TRANSACTIONS as usize]);
    cluster.pass(30 * SECOND);
    silent.iter().for_each(|group| cluster.hear(*group));
    cluster.pass(SECOND);
    assert_delivered_once(&mut cluster, "after a while");
}

/// The rows of a restored cluster may be older than its topics and keys.
#[test]
#[ignore = "slow"]
fn a_restored_cluster_loses_no_effect_that_its_receivers_cannot_know() {
    const BEFORE: u64 = TRANSACTIONS / 2;
    for lacking in 0.. {
        let mut cluster = with_topic();
        let committed = |cluster: &mut Cluster, numbers: std::ops::Range<u64>| {
            begin_leading(cluster, 0);
            for number in numbers {
                let client = Client::of(cluster, 2);
                cluster.run(commit(&client, number, false));
                cluster.pass(SECOND);
            }
        };
        let begun = cluster.entries(FIRST);
        committed(&mut cluster, 0..BEFORE);
        let entries = cluster.entries(FIRST) - lacking;
        if entries < begun {
            break;
        }
        cluster.restore(FIRST, entries);
        committed(&mut cluster, BEFORE..TRANSACTIONS);
        let found = records(&mut cluster).concat();
        let times = |number| found.iter().filter(|found| **found == number).count();
        assert!((0..BEFORE).all(|number| times(number) >= 1), "{found:?} without {lacking}");
        assert!((BEFORE..TRANSACTIONS).all(|number| times(number) == 1), "{found:?}, {lacking}");
        let puts = puts(&mut cluster);
        assert!(puts.iter().all(|times| *times >= 1), "{puts:?} without {lacking}");
        if lacking == 0 {
            assert_delivered_once(&mut cluster, "a state in which nothing is missing");
        }
    }
}
