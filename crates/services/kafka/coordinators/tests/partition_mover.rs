//! A partition moves between two real groups, without a log, while producers write to it. Each
//! mover may die after any of its steps, and may still be at work when the next one has begun.

use bytes::Bytes;
use clocks::{GroupId, LogPosition, Monotonic, NodeId, Term};
use kafka_coordinators::{MoveAction, PartitionMover, Seat};
use std::sync::Arc;
use std::time::Duration;
use store::{
    Content, Engine, Envelope, FrameCommand, MemEngine, Proposable, SessionId, StateMachine,
    StoreLimits, ToApply,
};
use topics::{Append, BatchHeader, Command, Compaction, Marker, NewRecord, Outcome, Producer};
use topics::{Reader, Refusal, new_batch};

const OLD: Seat = Seat { group: GroupId(16), partition: 1 };
const NEW: Seat = Seat { group: GroupId(17), partition: 9 };
const TERM: Term = Term(3);
const PRODUCERS: i64 = 3;

struct Group {
    id: GroupId,
    engine: Arc<dyn Engine>,
    machine: StateMachine,
    sequence: u64,
}

impl Group {
    fn new(id: GroupId) -> Group {
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let limits = StoreLimits::default();
        let machine = StateMachine::open(engine.clone(), id, topics::kind(), limits);
        let mut group = Group { id, engine, machine: machine.expect("it is empty"), sequence: 0 };
        group.apply(FrameCommand::OpenSession.encode());
        group
    }

    fn apply(&mut self, command: Bytes) -> store::Outcome {
        self.sequence += 1;
        let envelope = Envelope {
            session: SessionId { member: NodeId(1), incarnation: 1 },
            sequence: self.sequence,
            answered_below: self.sequence.saturating_sub(4),
            advisory_time_ms: 0,
            caller: None,
            command,
        };
        let position = LogPosition::new(TERM, self.machine.applied().index + 1);
        let entry = ToApply { position, content: Content::Command(envelope.encode()) };
        let mut applied = self.machine.apply(vec![entry]).expect("memory does not fail");
        applied.answers.pop().expect("a fresh request is answered").outcome
    }

    fn enter(&mut self, command: &Command) -> Outcome {
        assert_eq!(Command::decode(command.to_bytes()).as_ref(), Ok(command));
        match self.apply(command.to_bytes()) {
            store::Outcome::Done(answer) => answer.unpack().expect("the group answers"),
            other => panic!("the group refuses nothing: {other:?}"),
        }
    }

    fn reader(&self) -> Reader {
        Reader::open(&self.engine, self.id).expect("memory does not fail")
    }
}

struct World {
    old: Group,
    new: Group,
    /// Whether clients know the new place.
    has_moved: bool,
    /// The producer and number of each acknowledged batch, by its offset.
    acknowledged: Vec<(u64, i64, i16)>,
    /// What each producer has to send next.
    next: [i16; PRODUCERS as usize],
    now_ms: u64,
}

impl World {
    fn new() -> World {
        World {
            old: Group::new(OLD.group),
            new: Group::new(NEW.group),
            has_moved: false,
            acknowledged: Vec::new(),
            next: [1; PRODUCERS as usize],
            now_ms: 0,
        }
    }

    fn seat(&mut self) -> (&mut Group, u64) {
        if self.has_moved { (&mut self.new, NEW.partition) } else { (&mut self.old, OLD.partition) }
    }

    fn send(&mut self, id: i64, epoch: i16) -> Result<u64, Refusal> {
        let record = NewRecord { key: None, value: None, headers: Vec::new(), timestamp_ms: 5 };
        let batch = new_batch(Producer { id, epoch }, &[record]);
        let (group, partition) = self.seat();
        let appends = vec![Append { partition, batch }];
        match group.enter(&Command::Append { appends, at_ms: 5 }) {
            Outcome::Appended(answers) => answers[0].map(|appended| appended.offset),
            other => panic!("one answer for each batch: {other:?}"),
        }
    }

    /// A producer sends its next batch, or the last one again.
    fn produce(&mut self, id: i64) {
        let next = self.next[id as usize];
        match self.send(id, next) {
            Ok(offset) => {
                self.acknowledged.push((offset, id, next));
                self.next[id as usize] += 1;
                assert_eq!(self.send(id, next), Ok(offset), "it is known when it comes again");
            }
            Err(refusal) => assert_eq!(refusal, Refusal::Moved, "producer {id}, batch {next}"),
        }
    }

    /// The wall clock is set back all the time.
    fn now(&self) -> (Monotonic, i64) {
        let now = Monotonic(0).after(Duration::from_millis(self.now_ms));
        (now, 1_000_000 - self.now_ms.cast_signed())
    }

    /// One step of a mover. False: it is done.
    fn step(&mut self, mover: &mut PartitionMover) -> bool {
        match mover.next(&self.old.reader(), TERM, self.now()).expect("memory does not fail") {
            MoveAction::Send(group, command) => {
                let group = if group == OLD.group { &mut self.old } else { &mut self.new };
                mover.on_answer(Some(&group.enter(&command)));
                true
            }
            MoveAction::Wait => true,
            MoveAction::Done { epochs_before } => {
                assert!(epochs_before > 0);
                self.has_moved = true;
                false
            }
            action => panic!("nothing was deleted: {action:?}"),
        }
    }

    fn check(&mut self) {
        for id in 0..PRODUCERS {
            self.produce(id);
        }
        let reader = self.new.reader();
        let partition = reader.partition(NEW.partition).expect("memory does not fail");
        let batches = reader.fetch(NEW.partition, 0, u64::MAX, usize::MAX);
        let batches = batches.expect("memory does not fail").batches;
        let headers = batches.iter().map(|batch| BatchHeader::read(batch).expect("it is whole"));
        let headers: Vec<BatchHeader> = headers.collect();
        let records = headers.iter().filter(|header| !header.is_control());
        let found = records.map(|one| (one.base_offset, one.producer_id, one.producer_epoch));
        assert_eq!(found.collect::<Vec<_>>(), self.acknowledged);
        assert!(headers.is_sorted_by_key(|header| header.leader_epoch));
        assert_eq!(partition.end, headers.last().expect("it has some").last_offset() + 1);
    }
}

fn mover() -> PartitionMover {
    PartitionMover::new(OLD, NEW)
}

#[test]
fn no_batch_is_lost_or_doubled_wherever_movers_die() {
    for dies_after in 0..12 {
        for quick in [1, 3] {
            let mut world = World::new();
            (0..20).for_each(|number| world.produce(number % PRODUCERS));
            let (mut first, mut second) = (mover(), mover());
            for _ in 0..dies_after {
                world.step(&mut first);
                world.produce(0);
            }
            // The first one is still at work.
            let mut steps = 0;
            while world.step(&mut second) {
                steps += 1;
                world.produce(steps % PRODUCERS);
                if steps % quick == 0 && !world.has_moved {
                    world.step(&mut first);
                }
                assert!(steps < 100, "it never ends");
            }
            world.check();
            world.step(&mut first);
            world.check();
        }
    }
}

#[test]
fn a_partition_leaves_once_its_transactions_have_ended() {
    let mut world = World::new();
    (0..5).for_each(|number| world.produce(number % PRODUCERS));
    let begin = |id| Command::BeginTransaction {
        producer: Producer { id, epoch: 0 },
        term: TERM,
        partitions: vec![OLD.partition],
    };
    let end = |id| {
        Command::EndTransaction(Marker {
            producer: Producer { id, epoch: 0 },
            is_commit: false,
            coordinator_epoch: 1,
            term: TERM,
            partitions: vec![OLD.partition],
            groups: Vec::new(),
            at_ms: 5,
        })
    };
    assert_eq!(world.old.enter(&begin(70)), Outcome::Done);
    let mut mover = mover();
    for _ in 0..20 {
        assert!(world.step(&mut mover));
    }
    world.produce(1);
    assert_eq!(world.old.enter(&begin(71)), Outcome::Busy, "it has to go to the new place");
    assert_eq!(world.old.enter(&begin(70)), Outcome::Done, "it was repeated");
    // The open one may wait for something that the other one holds.
    world.now_ms = 3_000;
    (0..5).for_each(|_| assert!(world.step(&mut mover)));
    assert_eq!(world.old.enter(&begin(71)), Outcome::Done);
    assert_eq!(world.old.enter(&end(71)), Outcome::Done);
    world.now_ms = 6_000;
    (0..5).for_each(|_| assert!(world.step(&mut mover)));
    assert_eq!(world.old.enter(&begin(71)), Outcome::Busy, "it is closed again");
    assert_eq!(world.old.enter(&end(70)), Outcome::Done);
    while world.step(&mut mover) {}
    let (old, new) = (world.old.reader(), world.new.reader());
    let aborted = |reader: &Reader, id| reader.aborted(id, 0, u64::MAX).expect("memory");
    assert_eq!(aborted(&new, NEW.partition), aborted(&old, OLD.partition));
    assert_eq!(aborted(&new, NEW.partition).len(), 2);
    world.check();
}

#[test]
fn a_partition_that_moves_is_not_compacted() {
    let mut world = World::new();
    (0..5).for_each(|number| world.produce(number % PRODUCERS));
    let mut mover = mover();
    world.step(&mut mover);
    world.step(&mut mover);
    let compaction = Compaction { partition: OLD.partition, until: 3, delete_retention_ms: 0 };
    let compact = Command::Compact { compactions: vec![compaction], at_ms: 9 };
    world.old.enter(&compact);
    assert!(!world.old.reader().is_compacting(OLD.partition).expect("memory does not fail"));
    while world.step(&mut mover) {}
    world.check();
}

#[test]
fn a_deleted_partition_does_not_arrive() {
    let mut world = World::new();
    world.produce(1);
    let mut mover = mover();
    world.step(&mut mover);
    world.new.enter(&Command::Drop(vec![NEW.partition]));
    world.step(&mut mover);
    let next = loop {
        let next =
            mover.next(&world.old.reader(), TERM, world.now()).expect("memory does not fail");
        let MoveAction::Send(group, command) = next else { break next };
        let group = if group == OLD.group { &mut world.old } else { &mut world.new };
        mover.on_answer(Some(&group.enter(&command)));
    };
    assert_eq!(next, MoveAction::Deleted);
}
