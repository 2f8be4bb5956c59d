//! What common commands cost on a group with one member, compared with `table.txt`.
//!
//! A write is decided and applied. A read uses the reader that its front end keeps until the next
//! entry. Not here: the protocol, which `cargo xtask deep instructions` counts too.

use bytes::Bytes;
use clocks::{GroupId, LogPosition, Monotonic, NodeId, Term};
use costs::{MeteredAllocator, MeteredEngine, check_table, count_entry, measure};
use redis_commands::{Answer, Call, Ending, KeyReader, ProgramWriter, Surroundings};
use std::sync::Arc;
use store::{
    Content, Engine, Envelope, FrameCommand, Outcome, Proposable, SessionId, StateMachine,
    StoreLimits, ToApply,
};
use structures::{Outcome as Decided, Reader, Request};

#[global_allocator]
static ALLOCATOR: MeteredAllocator = MeteredAllocator;

const GROUP: GroupId = GroupId(16);
const TERM: Term = Term(1);
const SESSION: SessionId = SessionId { member: NodeId(1), incarnation: 1 };

struct Member {
    engine: Arc<dyn Engine>,
    machine: StateMachine,
    sequence: u64,
}

impl Member {
    fn new() -> Member {
        let engine: Arc<dyn Engine> = Arc::new(MeteredEngine::default());
        let kind = structures::kind(redis_commands::decider);
        let machine = StateMachine::open(Arc::clone(&engine), GROUP, kind, StoreLimits::default());
        let mut member = Member { engine, machine: machine.expect("it is empty"), sequence: 0 };
        let rules = FrameCommand::RaiseRules { level: 6 };
        for (session, command) in [(SessionId::LEADER, rules), (SESSION, FrameCommand::OpenSession)]
        {
            let command = command.encode();
            member.apply(Envelope { session, command, ..Envelope::default() }.encode());
        }
        member
    }

    fn apply(&mut self, command: Bytes) -> Option<Decided> {
        count_entry(command.len());
        let position = LogPosition::new(TERM, self.machine.applied().index + 1);
        let applied =
            self.machine.apply(vec![ToApply { position, content: Content::Command(command) }]);
        match &applied.expect("the engine works").answers.last()?.outcome {
            Outcome::Done(answer) => answer.open::<Decided>().cloned(),
            _ => None,
        }
    }

    fn write(&mut self, calls: &[Call]) {
        let mut program = ProgramWriter::default();
        program.add(calls);
        let command = Request { takes_space: true, body: program.finish(0) }.to_bytes();
        self.sequence += 1;
        let (session, sequence, answered_below) = (SESSION, self.sequence, self.sequence);
        let request =
            Envelope { session, sequence, answered_below, command, ..Envelope::default() };
        let decided = self.machine.decide(TERM, vec![request.encode()], Monotonic(0));
        let decision = decided.expect("the engine works").pop().expect("it is decided");
        let Some(Decided::Done(ending)) = self.apply(decision) else { panic!("it was lost") };
        assert_succeeded(Ending::decode(ending).expect("it was encoded"));
    }

    fn reader(&self) -> KeyReader {
        KeyReader::new(&Reader::open(&self.engine, GROUP).expect("it is readable"))
    }
}

fn read(reader: &KeyReader, calls: &[Call]) {
    assert_succeeded(reader.read(calls, &Surroundings::default()).expect("the engine works"));
}

fn assert_succeeded(ending: Ending) {
    let Ending::Done(answers) = ending else { panic!("{ending:?}") };
    let has_failed = |answer: &Answer| matches!(answer, Answer::Error(_) | Answer::Null);
    assert!(!answers.iter().any(has_failed), "{answers:?}");
}

/// One call for each of 16 keys, which stand for `*`.
fn calls(line: &str) -> Vec<Call> {
    let call = |key: u32| {
        let line = line.replace('*', &format!("key:{key:012}"));
        Call {
            database: 0,
            arguments: line.split(' ').map(|word| word.to_owned().into()).collect(),
        }
    };
    (0..16).map(call).collect()
}

#[test]
fn commands_cost_what_the_table_says() {
    let mut member = Member::new();
    let [sets, gets, increments, fields] =
        ["set * 100", "get *", "incr *", "hset h* f 1"].map(calls);
    member.write(&sets);
    let reader = member.reader();
    let loads = [
        ("get", measure(|_| read(&reader, &gets[..1]))),
        ("get-after-a-write", measure(|_| read(&member.reader(), &gets[..1]))),
        ("16-gets", measure(|_| read(&reader, &gets))),
        ("set", measure(|_| member.write(&sets[..1]))),
        ("16-sets", measure(|_| member.write(&sets))),
        ("incr", measure(|_| member.write(&increments[..1]))),
        ("hset", measure(|_| member.write(&fields[..1]))),
    ];
    check_table(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/costs/table.txt"), &loads);
}
