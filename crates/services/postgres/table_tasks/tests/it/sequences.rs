//! Sequences that count in memory at the leader.

use crate::client::{Client, row};
use crate::cluster::{Cluster, FIRST, Fate, SECOND};
use mutants::{Assertions, Bug, plant};
use replica::Ask;
use sql_rows::{Commit, Timestamp, Write};
use sql_transactions::{
    COUNTERS_LEVEL, NumberBlock, SequenceAction, SequenceAnswer, SequenceDefinition,
    SequenceRequest, SequenceRow, SequenceState, SequenceSteps,
};
use std::time::Duration;
use table_tasks::limits::COUNTERS_MAX;
use tasks::join::all;

const SEQUENCE: u32 = 20_000;
const MILLISECOND: Duration = Duration::from_millis(1);

struct Members {
    cluster: Cluster,
    clients: Vec<Client>,
}

fn taking(sequence: u32, count: u32) -> SequenceRequest {
    let steps = SequenceSteps { increment: 1, least: 1, greatest: i64::MAX, cycle: false };
    let definition =
        SequenceDefinition { start: 1, steps, key: row(1, sequence), seen: Timestamp(0) };
    SequenceRequest { sequence, action: SequenceAction::Take { count, definition } }
}

async fn ask(client: &Client, request: SequenceRequest) -> SequenceAnswer {
    client.tables.count(&client.host, &[request]).await[0]
}

fn block(answer: SequenceAnswer) -> NumberBlock {
    let SequenceAnswer::Taken(block) = answer else { panic!("there are numbers: {answer:?}") };
    block
}

fn reached(last: i64) -> SequenceState {
    SequenceState { last, called: true }
}

impl Members {
    /// Three members at work. The first one leads.
    fn new() -> Members {
        let mut cluster = Cluster::of_level(3, COUNTERS_LEVEL);
        let clients: Vec<Client> = (0..3).map(|member| Client::of(&cluster, member)).collect();
        for (member, client) in clients.iter().enumerate() {
            cluster.run(client.snapshot());
            cluster.begin_member(client, member);
        }
        // Each relay has begun its term.
        cluster.pass(SECOND / 2);
        Members { cluster, clients }
    }

    fn ask(&mut self, member: usize, action: SequenceAction) -> SequenceAnswer {
        self.cluster.run(ask(&self.clients[member], SequenceRequest { sequence: SEQUENCE, action }))
    }

    fn take(&mut self, member: usize, count: u32) -> SequenceAnswer {
        self.ask(member, taking(SEQUENCE, count).action)
    }

    fn next(&mut self, member: usize) -> i64 {
        block(self.take(member, 1)).end().state.last
    }

    fn stored(&mut self) -> Option<i64> {
        let reader = self.cluster.reader(FIRST);
        let value = reader.get(&SequenceRow::key(SEQUENCE), reader.clock()).unwrap();
        value.map(|value| SequenceRow::decode(value).unwrap().state.last)
    }

    fn write(&mut self, write: Write) {
        self.cluster
            .run(self.clients[1].commit(Commit { writes: vec![write], ..Commit::default() }));
    }

    fn treat_writes(&mut self, fate: Fate) {
        self.cluster
            .decide(move |_, ask| if matches!(ask, Ask::Write(_)) { fate } else { Fate::Answered });
    }
}

/// The scenario keeps its promise, and breaks it with this bug.
fn catches(bug: Bug, scenario: fn(&mut Members) -> bool) {
    assert!(scenario(&mut Members::new()));
    let _planting = plant(Some(bug), Assertions::On);
    assert!(!scenario(&mut Members::new()), "{bug:?} is not caught");
}

#[test]
fn all_members_get_numbers_in_one_order_with_few_entries() {
    let mut members = Members::new();
    let before = members.cluster.entries(FIRST);
    assert!((1..=200).all(|number| members.next(number as usize % 3) == number));
    assert_eq!(members.cluster.entries(FIRST) - before, 4);
    let last = members.ask(1, SequenceAction::Read);
    assert_eq!(last, SequenceAnswer::Reached(Some(reached(200))));
}

#[test]
fn waiting_sessions_share_a_call_and_each_gets_its_own_answer() {
    let mut members = Members::new();
    members.next(0);
    let (client, began) = (&members.clients[1], members.cluster.now());
    // Only the first request waits for a mark.
    let take = async |count| {
        let sequence = if count == 1 { SEQUENCE + 1 } else { SEQUENCE };
        (count, block(ask(client, taking(sequence, count)).await))
    };
    let blocks = members.cluster.run(all((1..=5).map(take)));
    assert!(blocks.iter().all(|(count, block)| block.count == *count));
    assert_eq!(members.cluster.now().since(began), 3 * MILLISECOND, "a call, a barrier, a mark");
    assert_eq!(members.next(2), 16);
}

#[test]
fn the_next_mark_is_committed_before_a_session_needs_it() {
    let mut members = Members::new();
    members.next(0);
    let began = members.cluster.now();
    (0..100).for_each(|_| _ = members.next(0));
    assert_eq!(members.cluster.now().since(began), 100 * MILLISECOND, "a barrier each");
}

#[test]
fn no_number_is_given_before_its_mark_is_committed() {
    catches(Bug::NumberBeforeMark, |members| {
        members.next(0);
        members.treat_writes(Fate::Lost);
        let client = members.clients[0].clone();
        let mut greatest = 0;
        let take_all = async {
            loop {
                greatest = block(ask(&client, taking(SEQUENCE, 1)).await).end().state.last;
            }
        };
        members.cluster.run_until::<()>(members.cluster.now().after(50 * MILLISECOND), take_all);
        members.treat_writes(Fate::Answered);
        members.cluster.hand_over(1);
        members.next(1) > greatest
    });
}

#[test]
fn a_write_of_the_row_voids_the_counter() {
    catches(Bug::CounterSurvivesSetval, |members| {
        members.next(0);
        let value = SequenceRow { state: reached(500), epoch: 0 }.encode();
        members.write(Write { key: SequenceRow::key(SEQUENCE), value: Some(value) });
        members.next(2) == 501
    });
}

#[test]
fn a_deposed_leader_gives_no_number_below_those_of_the_new_one() {
    catches(Bug::DeposedCounterCounts, |members| {
        members.next(0);
        // The first member has not noticed.
        members.cluster.lead(1);
        let new = members.next(1);
        members.next(0) > new
    });
}

#[test]
fn no_number_is_given_during_a_write_back() {
    catches(Bug::NumberDuringWriteBack, |members| {
        members.next(0);
        members.treat_writes(Fate::Late(100 * MILLISECOND));
        let client = members.clients[0].clone();
        let request = SequenceRequest { sequence: SEQUENCE, action: SequenceAction::WriteBack };
        let _written = members.cluster.begin(async move { ask(&client, request).await });
        members.cluster.pass(10 * MILLISECOND);
        members.treat_writes(Fate::Answered);
        let during = members.next(1);
        members.cluster.pass(200 * MILLISECOND);
        members.next(1) > during
    });
}

#[test]
fn a_write_back_without_an_answer_cannot_set_the_sequence_back() {
    let mut members = Members::new();
    members.next(0);
    members.treat_writes(Fate::Late(40 * SECOND));
    members.cluster.pass(3 * SECOND);
    members.treat_writes(Fate::Answered);
    members.cluster.pass(32 * SECOND);
    assert_eq!(members.next(1), 34);
    members.cluster.pass(10 * SECOND);
    assert_eq!(members.next(1), 35);
}

#[test]
fn an_idle_counter_and_a_member_that_stops_write_the_exact_value_back() {
    let mut members = Members::new();
    assert_eq!((members.next(1), members.stored()), (1, Some(33)));
    members.cluster.pass(3 * SECOND);
    assert_eq!((members.stored(), members.next(1)), (Some(1), 2));
    let Client { host, tables } = &members.clients[0];
    members.cluster.run(tables.close_counters(host));
    assert_eq!((members.stored(), members.take(1, 1)), (Some(2), SequenceAnswer::UseRow));
    members.cluster.hand_over(2);
    assert_eq!(members.next(0), 3);
}

#[test]
fn a_leader_that_has_handed_over_leaves_no_gap_in_an_idle_sequence() {
    let mut members = Members::new();
    members.next(0);
    members.cluster.hand_over(1);
    members.cluster.pass(3 * SECOND);
    assert_eq!(members.next(0), 2);
}

#[test]
fn unused_numbers_go_back_without_an_entry_and_are_never_sent_twice() {
    let mut members = Members::new();
    let unused = block(members.take(1, 8)).unused_end([8, 7, 6, 2].into_iter()).unwrap();
    let before = members.cluster.entries(FIRST);
    assert_eq!(members.ask(1, SequenceAction::GiveBack(unused)), SequenceAnswer::Done);
    assert_eq!((members.next(2), members.cluster.entries(FIRST)), (6, before));
    members.cluster.cut_off(1, true);
    assert_eq!(members.ask(1, SequenceAction::GiveBack(unused)), SequenceAnswer::Done);
    assert_eq!(members.take(1, 1), SequenceAnswer::UseRow);
}

#[test]
fn no_counter_begins_with_an_outdated_definition_or_on_a_full_disk() {
    let mut members = Members::new();
    members.write(Write { key: row(1, SEQUENCE), value: Some("altered".into()) });
    assert_eq!((members.take(1, 1), members.stored()), (SequenceAnswer::UseRow, None));
    let mut members = Members::new();
    members.cluster.fill_disks();
    assert_eq!(members.take(1, 1), SequenceAnswer::UseRow);
    assert_eq!(members.ask(1, SequenceAction::Read), SequenceAnswer::Reached(None));
}

#[test]
#[ignore = "processes"]
fn sequences_beyond_the_limit_of_counters_use_their_rows() {
    let mut cluster = Cluster::of_level(1, COUNTERS_LEVEL);
    let client = Client::of(&cluster, 0);
    cluster.run(client.snapshot());
    let requests: Vec<_> = (0..=COUNTERS_MAX as u32).map(|place| taking(place, 1)).collect();
    let answers = cluster.run(client.tables.count(&client.host, &requests));
    let unserved = answers.iter().position(|answer| *answer == SequenceAnswer::UseRow);
    assert_eq!(unserved, Some(COUNTERS_MAX));
}
