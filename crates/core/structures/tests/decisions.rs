//! The rules for decisions, with members that apply the same log.

use bytes::Bytes;
use clocks::{GroupId, LogPosition, Monotonic, NodeId, Term, WallTime};
use std::sync::Arc;
use store::{
    Content, Decider, Engine, Envelope, FrameCommand, KEY_BYTES_MAX, MemEngine, Outcome as Fate,
    PREFIX_LENGTH, Parcel, Proposable, SessionId, SnapshotWrite, StateMachine, StateView,
    StoreFailure, StoreLimits, ToApply,
};
use structures::{
    Change, Command, Decision, Outcome, Progress, Reader, Request, RestoredClock, RestoredFrom,
    Space,
};

const GROUP: GroupId = GroupId(16);

/// The tests say themselves what was decided.
struct Unused;

impl Decider for Unused {
    fn decide(&mut self, _: &StateView, _: Bytes, _: Monotonic) -> Result<Bytes, StoreFailure> {
        panic!("no request is sent")
    }
}

struct Member {
    engine: Arc<dyn Engine>,
    machine: StateMachine,
    /// Whether the last entries had events for the leader, which then looks after deadlines.
    has_told: bool,
}

impl Member {
    fn new() -> Member {
        Member::on(Arc::new(MemEngine::new()))
    }

    /// Starts with what an engine holds.
    fn on(engine: Arc<dyn Engine>) -> Member {
        let kind = structures::kind(|| Box::new(Unused));
        let opened = StateMachine::open(Arc::clone(&engine), GROUP, kind, StoreLimits::default());
        Member { machine: opened.expect("the state is readable"), engine, has_told: false }
    }

    fn apply(&mut self, decision: &Decision) -> Outcome {
        let index = self.machine.applied().index + 1;
        let session = SessionId { member: NodeId(1), incarnation: index };
        let entry = |index, sequence, command| {
            let envelope = Envelope { session, sequence, command, ..Envelope::default() };
            let position = LogPosition::new(Term(1), index);
            ToApply { position, content: Content::Command(envelope.encode()) }
        };
        let opening = entry(index, 0, FrameCommand::OpenSession.encode());
        let entries = vec![opening, entry(index + 1, 1, decision.encode())];
        let applied = self.machine.apply(entries).expect("memory does not fail");
        self.has_told = applied.for_leader.is_some();
        match &applied.answers.last().expect("it is answered").outcome {
            Fate::Done(answer) => answer.open::<Outcome>().expect("it is an outcome").clone(),
            other => panic!("{other:?}"),
        }
    }

    fn reader(&self) -> Reader {
        Reader::open(&self.engine, GROUP).expect("the state is readable")
    }

    fn progress(&self) -> Progress {
        self.reader().progress()
    }

    fn value(&self, key: &str) -> Option<Bytes> {
        self.reader().get(&name(key)).expect("memory does not fail")
    }

    /// Runs the work that needs no entry, in small steps. Returns how many records are left.
    fn tidy(&mut self) -> usize {
        while self.machine.background_step(3).expect("memory does not fail") {}
        let reader = self.reader();
        let spaces = [Space::Keys, Space::Elements, Space::Order, Space::Deleted];
        let count = |space| reader.scan(&[space as u8], &[space as u8 + 1]).count();
        spaces.into_iter().map(count).sum()
    }

    /// Takes over the state of another member.
    fn copy(&mut self, from: &Member) {
        let mut snapshot = from.machine.open_snapshot().expect("memory does not fail");
        let position = snapshot.position();
        for number in 0.. {
            let chunk = snapshot.chunk(number).expect("memory does not fail").expect("it is there");
            let written =
                self.machine.write_snapshot_chunk(position, number, &chunk.data, chunk.done);
            match written.expect("memory does not fail") {
                SnapshotWrite::Installed => return,
                SnapshotWrite::Written => {}
                other => panic!("{other:?}"),
            }
        }
    }
}

/// The record of a key in database 7.
fn name(key: &str) -> Bytes {
    [&[Space::Keys as u8, 0, 0, 0, 7], key.as_bytes()].concat().into()
}

fn put(key: &str, value: &str) -> Change {
    (name(key), Some(Bytes::copy_from_slice(value.as_bytes())))
}

fn decision(round: u64, number: u64, changes: Vec<Change>) -> Decision {
    let answer = Bytes::from(format!("answer {number}"));
    Decision { round, number, time_ms: number * 10, changes, answer }
}

fn done(number: u64) -> Outcome {
    Outcome::Done(Bytes::from(format!("answer {number}")))
}

#[test]
fn decisions_change_records_one_after_the_other() {
    let mut member = Member::new();
    assert_eq!(member.progress(), Progress::default());
    assert_eq!(member.apply(&decision(1, 1, vec![put("a", "1"), put("b", "1")])), done(1));
    assert_eq!(member.apply(&decision(1, 2, vec![put("a", "2"), (name("b"), None)])), done(2));
    assert_eq!((member.value("a"), member.value("b")), (Some("2".into()), None));
    assert_eq!(member.progress(), Progress { round: 1, number: 2, lost: 0, time_ms: 20 });
}

#[test]
fn a_due_deadline_that_nothing_comes_of_is_not_told_again_at_once() {
    let mut member = Member::new();
    let due = [&[Space::Deadlines as u8][..], &5_u64.to_be_bytes(), &[0, 0, 0, 7], b"a"].concat();
    member.apply(&decision(1, 1, vec![(due.into(), Some(Bytes::new()))]));
    assert!(member.has_told);
    member.apply(&decision(1, 2, Vec::new()));
    assert!(!member.has_told, "the leader would ask without a pause");
    member.apply(&decision(1, 3, vec![put("a", "1")]));
    assert!(member.has_told);
}

#[test]
fn what_depends_on_a_lost_decision_has_no_effect() {
    let mut member = Member::new();
    member.apply(&decision(1, 1, vec![put("a", "1")]));
    // The second decision did not reach the log.
    assert_eq!(member.apply(&decision(1, 3, vec![put("a", "3")])), Outcome::Lost);
    assert_eq!(member.apply(&decision(1, 4, vec![put("a", "4")])), Outcome::Lost);
    // Not even one with the right number: it was decided in the belief that others had come first.
    assert_eq!(member.apply(&decision(1, 2, vec![put("a", "2")])), Outcome::Lost);
    assert_eq!(member.value("a"), Some("1".into()));
    assert_eq!(member.progress(), Progress { round: 1, number: 1, lost: 1, time_ms: 10 });
    // The leader begins another round from the applied state.
    assert_eq!(member.apply(&decision(2, 2, vec![put("a", "again")])), done(2));
    assert_eq!(member.value("a"), Some("again".into()));
}

#[test]
fn a_deposed_leader_decides_nothing_more() {
    let mut member = Member::new();
    member.apply(&decision(1, 1, vec![put("a", "old")]));
    member.apply(&decision(5, 2, vec![put("a", "new")]));
    assert_eq!(member.apply(&decision(1, 3, vec![put("a", "late")])), Outcome::Lost);
    assert_eq!(member.apply(&decision(5, 3, vec![put("b", "1")])), done(3));
    assert_eq!(member.value("a"), Some("new".into()));
    // The loss of an old round does not end the new one.
    assert_eq!(member.progress().lost, 1);
}

#[test]
fn a_repeated_decision_has_no_effect() {
    let mut member = Member::new();
    let first = decision(1, 1, vec![put("a", "1")]);
    assert_eq!(member.apply(&first), done(1));
    assert_eq!(member.apply(&first), Outcome::Lost);
    assert_eq!(member.progress().number, 1);
}

#[test]
fn the_group_s_time_never_goes_back() {
    let mut member = Member::new();
    for (number, time_ms, expected) in [(1, 500, 500), (2, 100, 500), (3, 501, 501)] {
        member.apply(&Decision { time_ms, ..decision(1, number, Vec::new()) });
        assert_eq!(member.progress().time_ms, expected);
    }
}

#[test]
fn a_restart_and_a_snapshot_keep_all_records_and_the_progress() {
    let mut member = Member::new();
    let deadline = [&[Space::Deadlines as u8][..], &99_u64.to_be_bytes(), b"\0\0\0\x07a"].concat();
    let counter = vec![Space::Counters as u8];
    let others = [&deadline, &counter].map(|name| (name.clone().into(), Some("9".into())));
    member.apply(&decision(3, 1, (0..500).map(|key| put(&key.to_string(), "v")).collect()));
    member.apply(&decision(3, 2, others.to_vec()));
    assert_eq!(member.apply(&decision(3, 9, Vec::new())), Outcome::Lost);
    let mut copy = Member::new();
    copy.apply(&decision(1, 1, vec![put("of its own", "1")]));
    copy.copy(&member);
    for mut member in [Member::on(member.engine), copy] {
        assert_eq!(member.value("499"), Some("v".into()));
        assert_eq!(member.value("of its own"), None);
        for record in [&deadline, &counter] {
            let found = member.reader().get(record).expect("memory does not fail");
            assert_eq!(found, Some("9".into()));
        }
        // The loss is remembered, too.
        assert_eq!(member.apply(&decision(3, 3, Vec::new())), Outcome::Lost);
        assert_eq!(member.apply(&decision(4, 3, Vec::new())), done(3));
    }
}

#[test]
fn members_that_apply_the_same_decisions_have_the_same_hash() {
    let (mut one, mut other) = (Member::new(), Member::new());
    let log = [decision(1, 1, vec![put("a", "1")]), decision(1, 3, vec![]), decision(2, 2, vec![])];
    log.iter().for_each(|decision| assert_eq!(one.apply(decision), other.apply(decision)));
    assert_eq!(one.machine.chain_hash(), other.machine.chain_hash());
    one.apply(&decision(2, 3, vec![put("a", "2")]));
    other.apply(&decision(2, 3, vec![put("a", "3")]));
    assert_ne!(one.machine.chain_hash(), other.machine.chain_hash());
}

#[test]
fn the_elements_of_a_deleted_structure_go_in_the_background() {
    let mut member = Member::new();
    let record = |space: Space, structure: u64, element: &str| {
        let name = [&[space as u8, 0, 0, 0, 7][..], &structure.to_be_bytes(), element.as_bytes()];
        (Bytes::from(name.concat()), Some(Bytes::new()))
    };
    let elements = |structure| {
        let element = |at: i32| record(Space::Elements, structure, &at.to_string());
        (0..10).map(element).chain([record(Space::Order, structure, "x")]).collect()
    };
    member.apply(&decision(1, 1, elements(1)));
    member.apply(&decision(1, 2, elements(2)));
    assert_eq!(member.tidy(), 22, "none is deleted");
    member.apply(&decision(1, 3, vec![record(Space::Deleted, 1, "")]));
    // The work goes on after a restart.
    let mut member = Member::on(member.engine);
    assert_eq!(member.tidy(), 11, "the other structure stays");
    let whole = Bytes::from(vec![Space::Deleted as u8, 0, 0, 0, 7]);
    member.apply(&decision(1, 4, vec![(whole, Some(Bytes::new()))]));
    assert_eq!(member.tidy(), 0);
}

/// Trap: the storage engine takes no longer keys, and must not be asked for them.
#[test]
fn names_that_are_too_long_for_the_engine_are_not_there() {
    let mut member = Member::new();
    let longest = "k".repeat(KEY_BYTES_MAX - name("").len() - PREFIX_LENGTH + 1);
    let put = |key: &str| Decision {
        round: 1,
        number: 1,
        changes: vec![(name(key), Some(Bytes::new()))],
        ..Decision::default()
    };
    let (short, long) = (put(&longest), put(&format!("{longest}k")));
    assert_eq!((short.fits(), long.fits()), (true, false));
    member.apply(&short);
    assert_eq!(member.value(&longest), Some(Bytes::new()));
    assert_eq!(member.value(&format!("{longest}k")), None);
    let (reader, [before, behind]) = (member.reader(), ["k", "l"].map(name));
    let long = name(&format!("{longest}k"));
    assert_eq!(reader.scan(&before, &long).count(), 1);
    assert_eq!(reader.scan(&long, &behind).count(), 0);
    assert_eq!(reader.scan_back(&long, &name(&format!("{longest}l"))).count(), 0);
}

/// A member with the time 10, restored from a backup of the date 1,000.
fn restored() -> Member {
    let mut member = Member::new();
    member.apply(&decision(1, 1, vec![put("a", "1")]));
    restore(&mut member, 1000);
    member
}

fn restore(member: &mut Member, date: u64) {
    let how = Parcel::new(RestoredFrom(WallTime(date)));
    member.machine.refound(&how).expect("memory does not fail");
}

/// What a leader decides at the date 6,000.
fn decide_later(leader: &Member, body: &'static str) -> Decision {
    decide_at(leader, body, || Some(WallTime(6000)))
}

fn decide_at(leader: &Member, body: &'static str, date: fn() -> Option<WallTime>) -> Decision {
    let other_clocks = |_: &Reader, age_ms: u64| Ok(vec![put("age", &age_ms.to_string())]);
    let mut decider = RestoredClock::before(Box::new(Unused), date, other_clocks);
    let request = Request { takes_space: false, body: body.into() }.to_bytes();
    let decided = decider.decide(&leader.machine.view(), request, Monotonic(0));
    match Command::decode(decided.expect("memory does not fail")) {
        Ok(Command::Decision(decision)) => decision,
        other => panic!("{other:?}"),
    }
}

fn time_read_later(member: &Member) -> u64 {
    member.reader().advanced_if_restored(|| WallTime(6000)).progress().time_ms
}

#[test]
fn a_restored_group_keeps_its_time_until_the_leader_knows_the_date() {
    let mut member = restored();
    assert_eq!(member.apply(&decide_at(&member, "", || None)), Outcome::Lost);
    assert!(member.has_told, "the leader asks again");
    assert_eq!(member.apply(&decide_later(&member, "")), Outcome::Done(Bytes::new()));
    assert_eq!(member.progress().time_ms, 5010);
}

#[test]
fn the_first_leader_of_a_restored_group_advances_the_time_of_all_members_once() {
    let mut members = [restored(), restored()];
    assert_eq!((members[0].progress().time_ms, time_read_later(&members[0])), (10, 5010));
    let [early, timer] = ["set", ""].map(|body| decide_later(&members[0], body));
    for member in &mut members {
        assert_eq!(member.apply(&early), Outcome::Lost, "no client sees the old time");
        assert!(member.has_told, "the leader asks although no key has a deadline");
        assert_eq!(member.apply(&timer), Outcome::Done(Bytes::new()));
        assert_eq!(member.apply(&timer), Outcome::Lost);
        assert_eq!((member.progress().time_ms, time_read_later(member)), (5010, 5010));
        assert_eq!(member.value("age"), Some("5000".into()));
    }
    assert_eq!(members[0].machine.chain_hash(), members[1].machine.chain_hash());
}

#[test]
fn the_date_of_a_backup_counts_until_the_next_decision() {
    let mut member = restored();
    restore(&mut member, 4000);
    assert_eq!(time_read_later(&member), 5010, "the time is still that of the first backup");
    // As an older release decides.
    member.apply(&decision(2, 2, Vec::new()));
    assert_eq!(time_read_later(&member), 20);
    restore(&mut member, 4000);
    assert_eq!(time_read_later(&member), 2020);
    restore(&mut member, 9000);
    member.apply(&decision(3, 3, Vec::new()));
    restore(&mut member, 9000);
    assert_eq!(time_read_later(&member), 30, "a date in the future sets nothing back");
}
