//! A consistent core without a log. The test chooses the entries.

use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId, Term};
use cluster::{ClusterError, Command, Outcome, Reader};
use std::sync::Arc;
use store::{
    Content, Envelope, FrameCommand, MemEngine, Proposable, SessionId, SnapshotWrite, StateMachine,
    StoreLimits, ToApply,
};

pub(crate) const SESSION: SessionId = SessionId { member: NodeId(1), incarnation: 1 };

/// The consistent core of one member, and the number of requests that it has applied.
pub(crate) struct Core {
    pub(crate) engine: MemEngine,
    pub(crate) machine: StateMachine,
    sequence: u64,
}

impl Core {
    /// A new core with an open session.
    pub(crate) fn new() -> Core {
        let mut core = Core::unopened(MemEngine::new());
        core.open_session();
        core
    }

    pub(crate) fn open_session(&mut self) {
        self.sequence = 0;
        let opened = self.apply(FrameCommand::OpenSession.encode());
        assert!(matches!(opened, store::Outcome::SessionOpened));
    }

    /// A core on an existing engine, as after a restart.
    pub(crate) fn unopened(engine: MemEngine) -> Core {
        let limits = StoreLimits { snapshot_chunk_bytes: 256, ..StoreLimits::default() };
        let (group, kind) = (GroupId::CONSISTENT_CORE, cluster::kind());
        let machine = StateMachine::open(Arc::new(engine.clone()), group, kind, limits);
        Core { engine, machine: machine.expect("the state is readable"), sequence: 0 }
    }

    pub(crate) fn apply(&mut self, command: Bytes) -> store::Outcome {
        self.sequence += 1;
        let envelope = Envelope {
            session: SESSION,
            sequence: self.sequence,
            answered_below: self.sequence.saturating_sub(4),
            advisory_time_ms: 0,
            caller: None,
            command,
        };
        let position = LogPosition::new(Term(1), self.machine.applied().index + 1);
        let entry = ToApply { position, content: Content::Command(envelope.encode()) };
        let mut applied = self.machine.apply(vec![entry]).expect("memory does not fail");
        applied.answers.pop().expect("a fresh request is answered").outcome
    }

    /// Applies one command.
    pub(crate) fn enter(&mut self, command: &Command) -> Result<Outcome, ClusterError> {
        match self.apply(command.to_bytes()) {
            store::Outcome::Done(answer) => Ok(answer.unpack().expect("the core answers")),
            store::Outcome::Refused(refusal) => {
                Err(ClusterError::of(refusal).expect("the core has a word for it"))
            }
            store::Outcome::SessionOpened => unreachable!("no command opens one"),
        }
    }

    /// The state as of now.
    pub(crate) fn reader(&self) -> Reader {
        self.machine.view().into()
    }

    /// The core after a crash that lost nothing.
    pub(crate) fn restarted(&self) -> Core {
        Core { sequence: self.sequence, ..Core::unopened(self.engine.crash(usize::MAX)) }
    }

    /// Installs another member's state chunk by chunk. Returns the length and the result of each
    /// chunk.
    pub(crate) fn install(&mut self, from: &Core) -> Vec<(usize, SnapshotWrite)> {
        let mut reader = from.machine.open_snapshot().expect("memory does not fail");
        let mut written = Vec::new();
        loop {
            let number = written.len() as u64;
            let chunk = reader.chunk(number).expect("memory does not fail").expect("the next one");
            let (position, data) = (reader.position(), &chunk.data);
            let fate = self.machine.write_snapshot_chunk(position, number, data, chunk.done);
            written.push((data.len(), fate.expect("memory does not fail")));
            if chunk.done {
                self.sequence = from.sequence;
                return written;
            }
        }
    }
}
