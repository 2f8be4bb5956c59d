//! A keyspace without a log. The test chooses the entries.

use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, NodeId, Term};
use keyspace::command::{Command, DeleteRange, Put};
use keyspace::range::{KeyRange, KeyValue, Range, Revision};
use keyspace::reply::{KeyspaceError, Outcome, RangeReply};
use keyspace::{
    Accounts, Keyspace, KeyspaceEvent, KeyspaceLimits, LeaseStatus, Reader, RevisionEvents,
};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use store::{
    Answered, Content, Envelope, FrameCommand, MemEngine, Proposable, SessionId, SnapshotWrite,
    StateMachine, StoreFailure, StoreLimits, ToApply,
};

pub(crate) const SESSION: SessionId = SessionId { member: NodeId(1), incarnation: 1 };

/// How it is written here that a session was opened.
pub(crate) const OPENED: Outcome = Outcome::Compacted { revision: 0 };

/// What an entry may ask of a keyspace.
pub(crate) trait Entry {
    fn to_bytes(&self) -> Bytes;
}

impl Entry for Command {
    fn to_bytes(&self) -> Bytes {
        Proposable::to_bytes(self)
    }
}

impl Entry for FrameCommand {
    fn to_bytes(&self) -> Bytes {
        self.encode()
    }
}

impl Entry for &dyn Entry {
    fn to_bytes(&self) -> Bytes {
        (**self).to_bytes()
    }
}

/// A state machine that holds a keyspace.
pub(crate) struct Machine(pub(crate) StateMachine);

impl Deref for Machine {
    type Target = StateMachine;

    fn deref(&self) -> &StateMachine {
        &self.0
    }
}

impl DerefMut for Machine {
    fn deref_mut(&mut self) -> &mut StateMachine {
        &mut self.0
    }
}

impl Machine {
    pub(crate) fn revision(&self) -> Revision {
        Keyspace::of(self).revision()
    }

    pub(crate) fn accounts(&self) -> &Arc<Accounts> {
        Keyspace::of(self).accounts()
    }

    pub(crate) fn lease_status(&self) -> LeaseStatus {
        Keyspace::of(self).lease_status()
    }

    pub(crate) fn reader(&self) -> Reader {
        Reader::of(self.view()).expect("the state is readable")
    }

    pub(crate) fn compact_step(&mut self, budget: usize) -> Result<bool, StoreFailure> {
        self.background_step(budget)
    }
}

/// What applying entries did.
#[derive(Debug, Default)]
pub(crate) struct Applied {
    pub(crate) revision: Revision,
    pub(crate) events: Vec<RevisionEvents>,
    /// Watchers have to read the history.
    pub(crate) left_events_out: bool,
    pub(crate) outcomes: Vec<(SessionId, u64, Result<Outcome, KeyspaceError>)>,
    pub(crate) hashes: Vec<(LogIndex, u64)>,
    pub(crate) rest: Vec<ToApply>,
}

impl Applied {
    fn of(applied: store::Applied, revision: Revision) -> Applied {
        let (hashes, rest) = (applied.hashes, applied.rest);
        let mut told = Applied { revision, hashes, rest, ..Applied::default() };
        for event in &applied.events {
            match event.open() {
                Some(KeyspaceEvent::Changed { events, .. }) => {
                    told.events.extend(events.iter().cloned())
                }
                Some(KeyspaceEvent::Replaced { .. }) => told.left_events_out = true,
                _ => {}
            }
        }
        let outcome = |answered: Answered| {
            let outcome = match answered.outcome {
                store::Outcome::SessionOpened => Ok(OPENED),
                store::Outcome::Refused(refusal) => Err(refusal.into()),
                store::Outcome::Done(answer) => Ok(answer.unpack().expect("a keyspace answers")),
            };
            (answered.session, answered.sequence, outcome)
        };
        told.outcomes = applied.answers.into_iter().map(outcome).collect();
        told
    }
}

/// One member's group, and the log that it has applied.
pub(crate) struct Group {
    pub(crate) engine: MemEngine,
    pub(crate) machine: Machine,
    pub(crate) events: Vec<RevisionEvents>,
    sequence: u64,
}

impl Group {
    /// A keyspace that has applied the opening of a session.
    pub(crate) fn keyspace() -> Group {
        let mut group = Group::unopened(MemEngine::new());
        group.enter(FrameCommand::OpenSession).expect("a first session opens");
        group
    }

    /// A keyspace with bounds of its own.
    pub(crate) fn limited(limits: KeyspaceLimits, frame: StoreLimits) -> Group {
        let (kind, engine) = (keyspace::kind_within(limits), Arc::new(MemEngine::new()));
        let machine = StateMachine::open(engine, GroupId::KEYSPACE, kind, frame);
        let mut group = Group::of(machine.expect("the state is readable"));
        group.enter(FrameCommand::OpenSession).expect("a first session opens");
        group
    }

    /// A keyspace on an engine, as after a restart.
    pub(crate) fn unopened(engine: MemEngine) -> Group {
        let machine = StateMachine::open(
            Arc::new(engine.clone()),
            GroupId::KEYSPACE,
            keyspace::kind(),
            StoreLimits { snapshot_chunk_bytes: 256, ..StoreLimits::default() },
        );
        let machine = Machine(machine.expect("the state is readable"));
        Group { engine, machine, events: Vec::new(), sequence: 0 }
    }

    /// A machine whose engine the test does not look at.
    pub(crate) fn of(machine: StateMachine) -> Group {
        let (engine, machine) = (MemEngine::new(), Machine(machine));
        Group { engine, machine, events: Vec::new(), sequence: 0 }
    }

    /// Applies entries directly behind what was applied.
    pub(crate) fn apply(&mut self, contents: Vec<Content>) -> Applied {
        let first = self.machine.applied().index + 1;
        let entries = (first..).zip(contents);
        let entries = entries.map(|(index, content)| ToApply { position: at(index), content });
        let applied = self.machine.apply(entries.collect()).expect("memory does not fail");
        let applied = Applied::of(applied, self.machine.revision());
        self.events.extend(applied.events.iter().cloned());
        applied
    }

    pub(crate) fn envelope(&mut self, command: impl Entry) -> Content {
        self.sequence += 1;
        let sequence = self.sequence;
        envelope(SESSION, sequence, sequence.saturating_sub(4), command)
    }

    /// Applies one command.
    pub(crate) fn enter(&mut self, command: impl Entry) -> Result<Outcome, KeyspaceError> {
        let content = self.envelope(command);
        let mut applied = self.apply(vec![content]);
        applied.outcomes.pop().expect("a fresh request is answered").2
    }

    /// Sets a key; returns its revision.
    pub(crate) fn put(&mut self, key: &str, value: &str) -> Revision {
        match self.enter(Command::Put(put(key, value))) {
            Ok(Outcome::Put { revision, .. }) => revision,
            other => panic!("put: {other:?}"),
        }
    }

    /// Deletes the keys of a span; returns the revision.
    pub(crate) fn delete(&mut self, keys: KeyRange) -> Revision {
        match self.enter(Command::DeleteRange(DeleteRange { keys, prev_kv: false })) {
            Ok(Outcome::DeleteRange { revision, .. }) => revision,
            other => panic!("delete: {other:?}"),
        }
    }

    pub(crate) fn compact(&mut self, revision: Revision) {
        let outcome = self.enter(Command::Compact { revision });
        assert!(matches!(outcome, Ok(Outcome::Compacted { .. })), "compact: {outcome:?}");
    }

    /// Does all of the physical compaction.
    pub(crate) fn sweep(&mut self) {
        while self.machine.compact_step(3).expect("memory does not fail") {}
    }

    pub(crate) fn range(&self, range: &Range) -> Result<RangeReply, KeyspaceError> {
        self.machine.reader().range(range).expect("memory does not fail")
    }

    /// Every pair as of a revision.
    pub(crate) fn all_at(&self, revision: Revision) -> Result<Vec<KeyValue>, KeyspaceError> {
        let range = Range { revision, ..Range::of(KeyRange::From(Bytes::new())) };
        self.range(&range).map(|reply| reply.pairs)
    }

    /// The group as a crash leaves it: `kept` of the batches not flushed were written.
    pub(crate) fn crashed(&self, kept: usize) -> Group {
        let mut group = Group::unopened(self.engine.crash(kept));
        group.sequence = self.sequence;
        group
    }

    /// The chunks of a snapshot of the state.
    pub(crate) fn snapshot(&self) -> Vec<Bytes> {
        let mut reader = self.machine.open_snapshot().expect("memory does not fail");
        let mut chunks = Vec::new();
        loop {
            let number = chunks.len() as u64;
            let chunk = reader.chunk(number).expect("memory does not fail");
            let chunk = chunk.expect("the next chunk is there");
            chunks.push(chunk.data);
            if chunk.done {
                return chunks;
            }
        }
    }

    pub(crate) fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Goes on numbering requests where another member's log does.
    pub(crate) fn follow(&mut self, sequence: u64) {
        self.sequence = sequence;
    }

    /// Takes over another member's state.
    pub(crate) fn install(&mut self, from: &Group) -> SnapshotWrite {
        let chunks = from.snapshot();
        let mut last = SnapshotWrite::Written;
        for (number, chunk) in chunks.iter().enumerate() {
            let done = number + 1 == chunks.len();
            let position = from.machine.applied();
            let written = self.machine.write_snapshot_chunk(position, number as u64, chunk, done);
            last = written.expect("memory does not fail");
        }
        last
    }
}

pub(crate) fn at(index: u64) -> LogPosition {
    LogPosition::new(Term(1), index)
}

pub(crate) fn envelope(
    session: SessionId,
    sequence: u64,
    answered_below: u64,
    command: impl Entry,
) -> Content {
    let command = command.to_bytes();
    let envelope =
        Envelope { session, sequence, answered_below, advisory_time_ms: 0, caller: None, command };
    Content::Command(envelope.encode())
}

pub(crate) fn put(key: &str, value: &str) -> Put {
    Put { key: bytes(key), value: bytes(value), ..Put::default() }
}

pub(crate) fn key(key: &str) -> KeyRange {
    KeyRange::Key(bytes(key))
}

pub(crate) fn span(start: &str, end: &str) -> KeyRange {
    KeyRange::Span { start: bytes(start), end: bytes(end) }
}

pub(crate) fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}
