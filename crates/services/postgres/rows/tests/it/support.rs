//! A group of rows without a log. The test chooses the entries.

use crate::metered_engine::MeteredEngine;
use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId, Term};
use sql_rows::{Command, Commit, Outcome, Read, Reader, Span, Timestamp, Write};
use std::sync::Arc;
use store::{
    Content, Engine, Envelope, FrameCommand, Parcel, Proposable, SessionId, StateMachine,
    StoreLimits, ToApply,
};

const GROUP: GroupId = GroupId(16);
const SESSION: SessionId = SessionId { member: NodeId(1), incarnation: 1 };

pub(crate) struct Group {
    pub(crate) engine: MeteredEngine,
    machine: StateMachine,
    sequence: u64,
    /// When its next entries are proposed.
    pub(crate) wall_ms: u64,
}

pub(crate) fn key(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

pub(crate) fn write(key: &Bytes, value: Option<u8>) -> Write {
    Write { key: key.clone(), value: value.map(|value| vec![value; 1 + value as usize % 3].into()) }
}

pub(crate) fn read(span: Span, since: u64) -> Read {
    Read { span, since: Timestamp(since) }
}

impl Group {
    /// A group that follows the rules of the newest feature level.
    pub(crate) fn new() -> Group {
        Group::of_level(5)
    }

    /// A group that follows the rules of this feature level.
    pub(crate) fn of_level(level: u32) -> Group {
        let mut group = Group::on(MeteredEngine::default());
        group.apply(FrameCommand::OpenSession.encode());
        group.raise_to(level);
        group
    }

    pub(crate) fn raise_to(&mut self, level: u32) {
        self.apply(FrameCommand::RaiseRules { level }.encode());
    }

    fn on(engine: MeteredEngine) -> Group {
        let limits = StoreLimits { snapshot_chunk_bytes: 256, ..StoreLimits::default() };
        let machine = StateMachine::open(Arc::new(engine.clone()), GROUP, sql_rows::kind(), limits);
        Group { engine, machine: machine.expect("the state is readable"), sequence: 0, wall_ms: 0 }
    }

    fn apply(&mut self, command: Bytes) -> store::Outcome {
        self.sequence += 1;
        let envelope = Envelope {
            session: SESSION,
            sequence: self.sequence,
            answered_below: self.sequence.saturating_sub(4),
            advisory_time_ms: self.wall_ms,
            caller: None,
            command,
        };
        let position = LogPosition::new(Term(3), self.machine.applied().index + 1);
        let entry = ToApply { position, content: Content::Command(envelope.encode()) };
        let mut applied = self.machine.apply(vec![entry]).expect("memory does not fail");
        applied.answers.pop().expect("a fresh request is answered").outcome
    }

    pub(crate) fn enter(&mut self, command: &Command) -> Outcome {
        assert_eq!(Command::decode(command.to_bytes()).as_ref(), Ok(command));
        match self.apply(command.to_bytes()) {
            store::Outcome::Done(answer) => answer.unpack().expect("the group answers"),
            other => panic!("the group refuses nothing: {other:?}"),
        }
    }

    pub(crate) fn commit(&mut self, reads: Vec<Read>, writes: Vec<Write>) -> Outcome {
        self.enter(&Command::Commit(Commit { reads, writes, ..Commit::default() }))
    }

    pub(crate) fn reader(&self) -> Reader {
        let engine: Arc<dyn Engine> = Arc::new(self.engine.clone());
        Reader::open(&engine, GROUP).expect("the state is readable")
    }

    /// Makes it a group of a new cluster.
    pub(crate) fn refound(&mut self, how: sql_rows::Refounding) {
        self.machine.refound(&Parcel::new(how)).expect("memory does not fail");
        self.apply(FrameCommand::OpenSession.encode());
    }

    pub(crate) fn collect(&mut self) {
        while self.machine.background_step(3).expect("memory does not fail") {}
    }

    /// Does a part of the background work, and returns how many records that has removed.
    pub(crate) fn collect_some(&mut self, budget: usize) -> usize {
        let before = self.records();
        self.machine.background_step(budget).expect("memory does not fail");
        before - self.records()
    }

    pub(crate) fn chain_hash(&self) -> u64 {
        self.machine.chain_hash()
    }

    /// Number of records in the engine.
    pub(crate) fn records(&self) -> usize {
        self.engine.contents().len()
    }

    pub(crate) fn records_longest_key(&self) -> usize {
        self.engine.contents().iter().map(|(key, _)| key.len()).max().unwrap_or(0)
    }

    pub(crate) fn restarted(&self) -> Group {
        Group { sequence: self.sequence, ..Group::on(self.engine.crash(usize::MAX)) }
    }

    /// Another member that receives this one's state.
    pub(crate) fn copied(&self) -> Group {
        let mut copy = Group::on(MeteredEngine::default());
        let mut reader = self.machine.open_snapshot().expect("memory does not fail");
        for number in 0.. {
            let chunk = reader.chunk(number).expect("memory does not fail").expect("the next one");
            let position = reader.position();
            let written =
                copy.machine.write_snapshot_chunk(position, number, &chunk.data, chunk.done);
            written.expect("memory does not fail");
            if chunk.done {
                break;
            }
        }
        copy.sequence = self.sequence;
        assert_eq!(copy.machine.chain_hash(), self.machine.chain_hash());
        copy
    }
}
