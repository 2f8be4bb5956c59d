//! A group of partitions without a log, and batches in the format of Kafka clients. The test
//! chooses the entries.

use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, LogPosition, NodeId, Term};
use std::sync::Arc;
use store::{
    Content, Engine, Envelope, FrameCommand, MemEngine, Proposable, SessionId, StateMachine,
    StoreLimits, ToApply,
};
use topics::{Append, Appended, Command, Outcome, Reader, Refounding, Refusal};

const GROUP: GroupId = GroupId(16);
pub(crate) const TERM: Term = Term(3);
const SESSION: SessionId = SessionId { member: NodeId(1), incarnation: 1 };

pub(crate) struct Group {
    pub(crate) engine: MemEngine,
    pub(crate) machine: StateMachine,
    sequence: u64,
}

/// A batch of `records` empty records.
#[derive(Clone, Copy)]
pub(crate) struct Records {
    pub(crate) records: u32,
    pub(crate) producer: (i64, i16),
    pub(crate) sequence: i32,
    pub(crate) is_transactional: bool,
    pub(crate) timestamp: i64,
    /// Bytes of padding.
    pub(crate) padding: usize,
}

pub(crate) const PLAIN: Records = Records {
    records: 1,
    producer: (-1, -1),
    sequence: -1,
    is_transactional: false,
    timestamp: 0,
    padding: 0,
};

impl Records {
    pub(crate) fn encode(self) -> Bytes {
        let mut body = BytesMut::new();
        body.put_i16(if self.is_transactional { 16 } else { 0 });
        body.put_u32(self.records - 1);
        body.put_i64(self.timestamp);
        body.put_i64(self.timestamp);
        body.put_i64(self.producer.0);
        body.put_i16(self.producer.1);
        body.put_i32(self.sequence);
        body.put_u32(self.records);
        body.put_bytes(7, self.padding);
        let mut batch = BytesMut::new();
        batch.put_i64(0);
        batch.put_i32(9 + body.len() as i32);
        batch.put_i32(-1);
        batch.put_u8(2);
        batch.put_u32(crc32c::crc32c(&body));
        batch.put_slice(&body);
        let batch = batch.freeze();
        assert!(topics::check_batch(&batch).is_ok());
        batch
    }
}

impl Group {
    pub(crate) fn new() -> Group {
        Group::at_level(4)
    }

    /// A group that follows the rules of a feature level.
    pub(crate) fn at_level(level: u32) -> Group {
        let mut group = Group::on(MemEngine::new());
        group.apply(FrameCommand::OpenSession.encode());
        group.apply(FrameCommand::RaiseRules { level }.encode());
        group
    }

    pub(crate) fn on(engine: MemEngine) -> Group {
        let limits = StoreLimits { snapshot_chunk_bytes: 256, ..StoreLimits::default() };
        let machine = StateMachine::open(Arc::new(engine.clone()), GROUP, topics::kind(), limits);
        Group { engine, machine: machine.expect("the state is readable"), sequence: 0 }
    }

    fn apply(&mut self, command: Bytes) -> store::Outcome {
        self.sequence += 1;
        let envelope = Envelope {
            session: SESSION,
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

    pub(crate) fn enter(&mut self, command: &Command) -> Outcome {
        assert_eq!(Command::decode(command.to_bytes()).as_ref(), Ok(command));
        match self.apply(command.to_bytes()) {
            store::Outcome::Done(answer) => answer.unpack().expect("the group answers"),
            other => panic!("the group refuses nothing: {other:?}"),
        }
    }

    /// Appends one batch; its offset.
    pub(crate) fn append(&mut self, partition: u64, records: Records) -> Result<u64, Refusal> {
        let appends = vec![Append { partition, batch: records.encode() }];
        match self.enter(&Command::Append { appends, at_ms: 1000 }) {
            Outcome::Appended(appended) => appended[0].map(|Appended { offset, .. }| offset),
            other => panic!("one answer for each batch: {other:?}"),
        }
    }

    pub(crate) fn reader(&self) -> Reader {
        let engine: Arc<dyn Engine> = Arc::new(self.engine.clone());
        Reader::open(&engine, GROUP).expect("the state is readable")
    }

    /// Returns after how many steps there was more to do.
    pub(crate) fn clean(&mut self) -> usize {
        let mut step = || self.machine.background_step(2).expect("memory does not fail");
        std::iter::from_fn(|| step().then_some(())).count()
    }

    /// Makes the state that of a new cluster.
    pub(crate) fn refound(&mut self) {
        self.refound_as(Refounding::default());
    }

    pub(crate) fn refound_as(&mut self, how: Refounding) {
        self.machine.refound(&store::Parcel::new(how)).expect("memory does not fail");
        self.apply(FrameCommand::OpenSession.encode());
    }

    pub(crate) fn restarted(&self) -> Group {
        Group { sequence: self.sequence, ..Group::on(self.engine.crash(usize::MAX)) }
    }

    /// Another member that receives this one's state.
    pub(crate) fn copied(&self) -> Group {
        let mut copy = Group::on(MemEngine::new());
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
