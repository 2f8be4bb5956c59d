//! Keepers that start again: when they go on in their last origin, and what grows if they do not.

use bytes::Bytes;
use clocks::{LogIndex, Monotonic, NodeId, WallTime};
use crdt_available::{Electorate, Host, Input, Keeper, KeyChanges, Limits, Salvage, Urgent};
use crdt_leaderless::{Origin, Question};
use crdt_merging::{Start, inspection};
use redis_commands::{Answer, AvailableProgram, Call};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use store::{Engine, MemEngine, StoreFailure};

/// A host whose engine loses nothing.
#[derive(Default)]
struct QuietHost(Monotonic);

impl Host for QuietHost {
    type Reply<T> = Sender<T>;

    fn reply<T>(to: Sender<T>, answer: T) {
        drop(to.send(answer));
    }

    fn has_left<T>(_: &Sender<T>) -> bool {
        false
    }

    fn now(&self) -> Monotonic {
        self.0
    }

    fn wall(&self) -> WallTime {
        WallTime(1)
    }

    fn sync(&mut self, _: &Bytes) -> Result<(), StoreFailure> {
        Ok(())
    }

    fn has_listeners(&self) -> bool {
        false
    }

    fn published(&mut self, _: u64, _: Option<KeyChanges>) -> Result<(), StoreFailure> {
        Ok(())
    }

    fn ask(&mut self, _: Urgent) {}

    fn settled(&mut self, _: LogIndex, _: &BTreeSet<NodeId>) {}

    fn allow_member_changes(&mut self) {}

    fn set_mending(&mut self, _: bool) {}

    fn end_copying(&mut self) -> bool {
        true
    }

    fn end_salvage(&mut self) {}

    fn title_of(&self, member: NodeId) -> String {
        member.to_string()
    }
}

struct Member {
    id: NodeId,
    /// Names its origin and its log.
    start: u64,
    disk: MemEngine,
    keeper: Keeper<QuietHost>,
}

impl Member {
    fn start(id: NodeId, start: u64, disk: MemEngine) -> Member {
        Member::start_within(id, start, disk, Limits::default())
    }

    fn start_within(id: NodeId, start: u64, disk: MemEngine, limits: Limits) -> Member {
        let members: BTreeSet<NodeId> = [1, 2].map(NodeId).into();
        let electorate = Electorate { voters: members.clone(), members, ..Electorate::default() };
        let first = Start { member: id, origin: Origin(start), is_founder: true };
        let (host, engine, salvage) =
            (QuietHost::default(), Arc::new(disk.clone()), Salvage::default());
        let keeper = Keeper::open(host, engine, first, salvage, electorate, limits);
        let mut member = Member { id, start, disk, keeper: keeper.expect("memory works") };
        member.take(Input::Tick);
        member
    }

    fn restart(&mut self) {
        *self = Member::start(self.id, self.start + 2, self.disk.clone());
    }

    fn take(&mut self, input: Input<QuietHost>) {
        self.keeper.take(input).expect("memory works");
        while self.keeper.end_batch().expect("memory works") {}
    }

    fn increment(&mut self) -> Receiver<Result<crdt_available::Ran, String>> {
        self.increment_of("visits")
    }

    fn increment_of(&mut self, key: &'static str) -> Receiver<Result<crdt_available::Ran, String>> {
        let call = Call { database: 8, arguments: vec!["incr".into(), key.into()] };
        let (done, ran) = channel();
        self.take(Input::Run { program: AvailableProgram::new(vec![call]), copies: 1, done });
        ran
    }

    /// Takes an answer of the other member, and returns the next question.
    fn gossip(&mut self, member: NodeId, answer: Option<Bytes>) -> Question {
        let (next, question) = channel();
        self.take(Input::Gossip { member, answer, next });
        question.try_recv().expect("no comparison is under way")
    }

    /// Takes an answer of at most so many bytes, and returns the next question.
    fn ask(&mut self, other: &Member, question: &Question, bytes: usize) -> Question {
        let engine = Arc::new(other.disk.clone()) as _;
        let answer = crdt_merging::answer_within(&engine, other.start, question, bytes);
        self.gossip(other.id, Some(answer.expect("memory works").encode()))
    }

    /// Returns the bytes of its next question.
    fn learn(&mut self, other: &Member) -> usize {
        let first = self.gossip(other.id, None);
        let mut next = self.ask(other, &first, usize::MAX);
        if matches!(next, Question::Ends { .. }) {
            next = self.ask(other, &next, usize::MAX);
        }
        next.encode().len()
    }

    fn counter_bytes(&self) -> usize {
        let inventory = inspection::inventory(&*self.disk.snapshot()).expect("memory works");
        inventory.elements.iter().map(|(_, record)| record.len()).sum()
    }

    fn origins(&self) -> usize {
        self.keeper.seen().dots().count()
    }
}

fn pair() -> [Member; 2] {
    [1, 2].map(|id| Member::start(NodeId(id), id, MemEngine::new()))
}

fn sum(ran: &Receiver<Result<crdt_available::Ran, String>>) -> Option<i64> {
    match ran.try_recv().ok()?.expect("it is not refused").answers[..] {
        [Answer::Integer(sum)] => Some(sum),
        ref other => panic!("{other:?}"),
    }
}

#[test]
#[ignore = "processes"]
fn ten_thousand_restarts_grow_neither_a_question_nor_a_counter() {
    let ([mut one, mut other], mut after_ten) = (pair(), None);
    for count in 1..=10_000 {
        one.restart();
        // A client is there before the other member has answered.
        let ran = one.increment();
        one.learn(&other);
        assert_eq!(sum(&ran), Some(count));
        let sizes = (other.learn(&one), other.counter_bytes());
        if count >= 10 {
            assert_eq!(sizes, *after_ten.get_or_insert(sizes), "after {count} restarts");
        }
        // It trims its log.
        other.take(Input::Tick);
        one.disk.flush().expect("memory works");
        std::mem::swap(&mut one, &mut other);
    }
}

#[test]
fn a_member_that_starts_alone_writes_soon_and_in_a_new_origin() {
    let [mut one, mut other] = pair();
    assert_eq!(sum(&one.increment()), Some(1));
    one.restart();
    let ran = one.increment();
    assert_eq!(sum(&ran), None);
    one.keeper.host().0 = Monotonic::default().after(Duration::from_millis(500));
    one.take(Input::Tick);
    assert_eq!((sum(&ran), one.origins()), (Some(2), 2));
    other.learn(&one);
    one.restart();
    one.learn(&other);
    assert_eq!((sum(&one.increment()), one.origins()), (Some(3), 2), "it goes on in that one");
}

#[test]
fn a_member_on_an_older_disk_takes_a_new_origin() {
    let [mut one, mut other] = pair();
    one.increment();
    one.disk.flush().expect("memory works");
    let older = one.disk.crash(0);
    one.increment();
    other.learn(&one);
    let mut one = Member::start(one.id, 11, older);
    let ran = one.increment();
    one.learn(&other);
    assert_eq!((sum(&ran), one.origins()), (Some(3), 2));
}

/// Trap: the other member's vector leaves out what its comparison has brought.
#[test]
fn a_member_on_an_older_disk_takes_a_new_origin_while_another_one_compares() {
    let short_log = Limits { log_bytes: 0, ..Limits::default() };
    let mut one = Member::start_within(NodeId(1), 1, MemEngine::new(), short_log);
    let mut other = Member::start(NodeId(2), 2, MemEngine::new());
    one.increment_of("a");
    other.learn(&one);
    one.disk.flush().expect("memory works");
    let older = one.disk.crash(0);
    for key in ["a", "b", "c"] {
        one.increment_of(key);
    }
    one.take(Input::Tick);
    other.learn(&one);
    other.keeper.host().0 = Monotonic::default().after(Duration::from_secs(2));
    let question = other.gossip(one.id, None);
    let next = other.ask(&one, &question, 1);
    assert!(matches!(next, Question::State { .. }), "it has compared one page: {next:?}");

    let mut one = Member::start(one.id, 11, older);
    let ran = one.increment_of("a");
    one.learn(&other);
    assert_eq!((sum(&ran), one.origins()), (Some(2), 2));
}
