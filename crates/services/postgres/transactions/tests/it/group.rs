//! A group of rows without a log: the test chooses the entries, and each reaches all members.
//!
//! Invariant: the members give the same answers and have the same state, although they restart and
//! remove old versions at different times.

use std::sync::Arc;

use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, NodeId, Term};
use sql_rows::{Command, Outcome, Reader};
use store::{
    Content, Engine, Envelope, FrameCommand, Proposable, SessionId, StateMachine, StoreLimits,
    ToApply,
};

use crate::metered_engine::MeteredEngine;

pub(crate) const MEMBERS: usize = 3;
/// Records that a member removes in one step, about.
const COLLECTED_AT_ONCE: usize = 3;
const SESSION: SessionId = SessionId { member: NodeId(1), incarnation: 1 };

struct Member {
    engine: Arc<MeteredEngine>,
    machine: StateMachine,
}

pub(crate) struct Group {
    pub(crate) id: GroupId,
    members: [Member; MEMBERS],
    /// The number of the last request.
    sequence: u64,
}

fn open(engine: &Arc<MeteredEngine>, group: GroupId) -> StateMachine {
    let engine = Arc::clone(engine);
    let machine = StateMachine::open(engine, group, sql_rows::kind(), StoreLimits::default());
    machine.expect("the state is readable")
}

impl Group {
    /// It follows the rules of this feature level.
    pub(crate) fn of_level(id: GroupId, level: u32) -> Group {
        let members = [(); MEMBERS].map(|()| {
            let engine = Arc::new(MeteredEngine::default());
            Member { machine: open(&engine, id), engine }
        });
        let mut group = Group { id, members, sequence: 0 };
        group.apply(&FrameCommand::OpenSession.encode());
        group.apply(&FrameCommand::RaiseRules { level }.encode());
        group
    }

    /// The answers of all members.
    fn apply(&mut self, command: &Bytes) -> [store::Outcome; MEMBERS] {
        self.sequence += 1;
        let envelope = Envelope {
            session: SESSION,
            sequence: self.sequence,
            answered_below: self.sequence,
            advisory_time_ms: 0,
            caller: None,
            command: command.clone(),
        };
        let position = LogPosition::new(Term(1), self.applied() + 1);
        let content = Content::Command(envelope.encode());
        self.members.each_mut().map(|member| {
            let entry = ToApply { position, content: content.clone() };
            let mut applied = member.machine.apply(vec![entry]).expect("memory does not fail");
            applied.answers.pop().expect("a fresh request is answered").outcome
        })
    }

    pub(crate) fn enter(&mut self, command: &Command) -> Outcome {
        let answers: [Outcome; MEMBERS] =
            self.apply(&command.to_bytes()).map(|answer| match answer {
                store::Outcome::Done(answer) => answer.unpack().expect("the group answers"),
                other => panic!("the group refuses nothing: {other:?}"),
            });
        assert_eq!(answers, [answers[0]; MEMBERS], "members of {} answer differently", self.id);
        let states = self.members.each_ref().map(|member| member.machine.chain_hash());
        assert_eq!(states, [states[0]; MEMBERS], "members of {} have different states", self.id);
        answers[0]
    }

    /// The index of the last entry.
    pub(crate) fn applied(&self) -> LogIndex {
        self.members[0].machine.applied().index
    }

    pub(crate) fn reader(&self, member: usize) -> Reader {
        let engine: Arc<dyn Engine> = Arc::clone(&self.members[member].engine) as _;
        Reader::open(&engine, self.id).expect("the state is readable")
    }

    /// The number of records that the last entry has changed at a member.
    pub(crate) fn records_written(&self, member: usize) -> usize {
        self.members[member].engine.last_written()
    }

    /// The number of records that were read at a member so far.
    pub(crate) fn records_read(&self, member: usize) -> usize {
        self.members[member].engine.read()
    }

    pub(crate) fn restart(&mut self, member: usize) {
        let member = &mut self.members[member];
        member.machine = open(&member.engine, self.id);
    }

    /// Has a member remove some old versions. Returns whether there are more.
    pub(crate) fn collect(&mut self, member: usize) -> bool {
        let machine = &mut self.members[member].machine;
        machine.background_step(COLLECTED_AT_ONCE).expect("memory does not fail")
    }
}
