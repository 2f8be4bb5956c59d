//! The state machine of one group. It keeps the applied position, the sessions, the chain hash and
//! the membership, and passes commands to the [`Machine`] of the group's kind.
//!
//! Invariant: all changes of a batch of entries, including the applied position, reach the engine
//! in one atomic batch. So after a crash the state is exactly that of some applied position, and
//! the node continues with the next entry.

mod deciding;

use crate::chain_hash::{ChainHash, Effect};
use crate::changes::Changes;
use crate::codec::DecodeError;
use crate::decider::Decider;
use crate::envelope::{Envelope, FrameCommand, SessionId};
use crate::failure::{Stop, StoreFailure};
use crate::idempotent_receiver::{Admission, IdempotentReceiver};
use crate::key_layout::{
    GenerationRecord, Layout, META_MEMBERSHIP, META_STATE, SESSIONS, StateRecord, as_slices,
    generation_bounds, generation_of,
};
use crate::limits::{HASH_INTERVAL, STATE_FORMAT, StoreLimits};
use crate::machine::{Batch, Kind, Machine};
use crate::overlay::Overlay;
use crate::parcel::Parcel;
use crate::refusal::Refusal;
use crate::snapshot::{SnapshotReader, SnapshotRefusal, SnapshotWrite, Staged, Staging};
use crate::state_view::{StateView, live_layout};
use crate::{Allowance, Engine, Shortage, WriteBatch};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, NodeId, Term};
use mutants::{Bug, planted};
use std::any::Any;
use std::ops::Bound;
use std::sync::Arc;

/// A committed entry to apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToApply {
    /// Directly after the last applied entry.
    pub position: LogPosition,
    pub content: Content,
}

/// The content of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    Barrier,
    /// An encoded [`Envelope`].
    Command(Bytes),
    /// An encoded membership. It is opaque here, stored with the state and part of snapshots.
    Membership(Bytes),
}

/// The outcome of a request.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The request opened its session.
    SessionOpened,
    /// The command was applied. The parcel holds the machine's answer.
    Done(Parcel),
    /// The command was refused, on every member.
    Refused(Refusal),
}

/// The outcome of the request in one entry.
#[derive(Clone, Debug)]
pub struct Answered {
    pub session: SessionId,
    pub sequence: u64,
    pub index: LogIndex,
    pub outcome: Outcome,
}

/// The result of applying a batch of entries.
#[derive(Clone, Debug, Default)]
pub struct Applied {
    /// The outcomes, in the order of the entries. A repeated request has none.
    pub answers: Vec<Answered>,
    /// Events from the machine to the host.
    pub events: Vec<Parcel>,
    /// Events from the machine to its leader's side.
    pub for_leader: Option<Parcel>,
    /// The chain hash at each multiple of [`HASH_INTERVAL`] in the batch.
    pub hashes: Vec<(LogIndex, u64)>,
    /// Entries that were not applied because the batch already took too much memory. They go into
    /// the next batch.
    pub rest: Vec<ToApply>,
}

/// The state of one group. Only the state machine writes the group's keys.
pub struct StateMachine {
    engine: Arc<dyn Engine>,
    layout: Layout,
    kind: Kind,
    limits: StoreLimits,
    applied: LogPosition,
    hash: ChainHash,
    changes: Changes,
    feature_level: u32,
    membership: Option<Bytes>,
    receiver: IdempotentReceiver,
    machine: Box<dyn Machine>,
    /// What decides requests at the leader, and the term in which this member led then.
    deciding: Option<(Term, Box<dyn Decider>)>,
    allowance: Allowance,
    staging: Option<Staging>,
    /// Keys of old generations may exist from this key on; `None` if there are none. Deletion
    /// continues here, because scanning a deleted range again would be slow.
    garbage: Option<Bytes>,
    /// Set after a failure, when memory and engine may differ.
    failed: bool,
}

impl StateMachine {
    /// Opens the group's state, or creates it.
    ///
    /// # Errors
    /// If the engine fails or this version cannot read the state.
    pub fn open(
        engine: Arc<dyn Engine>,
        group: GroupId,
        kind: Kind,
        limits: StoreLimits,
    ) -> Result<StateMachine, StoreFailure> {
        if live_layout(&*engine.snapshot(), group)?.is_none() {
            create(&engine, Layout { group, generation: 1 }, &kind)?;
        }
        let view = StateView::open(&engine, group)?;
        let (layout, record) = (view.layout, view.record.clone());
        let machine = StateMachine {
            membership: view.membership()?,
            receiver: IdempotentReceiver::load(&*view.snapshot, layout, limits)?,
            machine: kind.open(&view)?,
            deciding: None,
            allowance: Allowance::default(),
            engine,
            layout,
            kind,
            limits,
            applied: record.applied,
            hash: ChainHash(record.chain_hash),
            changes: Changes::default().restarted(record.applied.index),
            feature_level: record.feature_level,
            staging: None,
            garbage: Some(Bytes::new()),
            failed: false,
        };
        machine.check_rules(record.feature_level)?;
        if let Some(checkpoint) = machine.machine.checkpoint() {
            machine.engine.checkpoint_by(group, checkpoint);
        }
        Ok(machine)
    }

    /// The last entry applied.
    #[must_use]
    pub fn applied(&self) -> LogPosition {
        self.applied
    }

    #[must_use]
    pub fn kind(&self) -> &Kind {
        &self.kind
    }

    /// The membership last applied.
    #[must_use]
    pub fn membership(&self) -> Option<Bytes> {
        self.membership.clone()
    }

    /// The hash of all logical changes so far.
    #[must_use]
    pub fn chain_hash(&self) -> u64 {
        self.hash.0
    }

    /// What the last batch has changed.
    #[must_use]
    pub fn changes(&self) -> &Changes {
        &self.changes
    }

    /// See [`StateView::feature_level`].
    #[must_use]
    pub fn feature_level(&self) -> u32 {
        self.feature_level
    }

    /// See [`crate::MachineKind::gives_way_at`].
    #[must_use]
    pub fn gives_way_at(&self) -> Option<Shortage> {
        self.kind.gives_way_at()
    }

    /// Sets what [`Decider::allow`] gets from now on.
    pub fn allow(&mut self, allowance: Allowance) {
        self.allowance = allowance;
    }

    /// The group's machine, if it has type `M`.
    #[must_use]
    pub fn machine<M: Machine>(&self) -> Option<&M> {
        let machine: &dyn Any = &*self.machine;
        machine.downcast_ref()
    }

    /// Whether the request was applied. `None` if its session is not open (see
    /// `session_has_ended`).
    #[must_use]
    pub fn session_applied(&self, session: SessionId, sequence: u64) -> Option<bool> {
        self.receiver.was_applied(session, sequence)
    }

    /// Whether the session was open once and has expired. Its requests may have been applied.
    #[must_use]
    pub fn session_has_ended(&self, session: SessionId) -> bool {
        self.receiver.has_ended(session)
    }

    /// The highest incarnation of a session that each member ever opened.
    pub fn incarnations(&self) -> impl Iterator<Item = (NodeId, u64)> + '_ {
        self.receiver.incarnations()
    }

    /// A view of the current state, for reading on any thread.
    #[must_use]
    pub fn view(&self) -> StateView {
        let (snapshot, layout) = (self.engine.snapshot(), self.layout);
        StateView { snapshot: snapshot.into(), layout, record: self.record() }
    }

    fn record(&self) -> StateRecord {
        StateRecord {
            applied: self.applied,
            chain_hash: self.hash.0,
            own: self.machine.record(),
            feature_level: self.feature_level,
        }
    }

    /// Applies entries and writes their changes to the engine in one batch. May leave some for the
    /// next call (`Applied::rest`).
    ///
    /// # Errors
    /// If the engine fails or an entry cannot be decoded. The machine must not be used afterwards.
    ///
    /// # Panics
    /// If the entries do not directly follow `applied`.
    pub fn apply(&mut self, entries: Vec<ToApply>) -> Result<Applied, StoreFailure> {
        if entries.is_empty() {
            return Ok(Applied::default());
        }
        self.writing(|machine| machine.apply_entries(entries))
    }

    /// Refuses a feature level that this build does not know. If it applied entries by other rules
    /// than the other members, its state would differ for ever.
    fn check_rules(&self, level: u32) -> Result<(), StoreFailure> {
        let known = self.limits.feature_level;
        if level > known { Err(StoreFailure::NewerRules { level, known }) } else { Ok(()) }
    }

    fn begin(&mut self) -> Batch {
        Batch {
            overlay: Overlay::new(self.engine.snapshot()),
            layout: self.layout,
            hash: self.hash,
            changes: std::mem::take(&mut self.changes).restarted(self.applied.index),
            position: self.applied,
            proposed_ms: 0,
            feature_level: self.feature_level,
            bytes: 0,
        }
    }

    /// Writes a batch, together with the common part of the state.
    fn commit(&mut self, mut batch: Batch) -> Result<(), StoreFailure> {
        self.applied = batch.position;
        self.hash = batch.hash;
        self.changes = batch.changes;
        self.feature_level = batch.feature_level;
        self.receiver.write_changes(self.layout, &mut batch.overlay);
        let record = self.record().encode();
        batch.overlay.put(self.layout.meta(META_STATE), record.clone());
        if planted(Bug::AppliedApart) {
            let mut apart = WriteBatch::default();
            apart.put(self.layout.meta(META_STATE), record);
            self.engine.write(apart)?;
        }
        Ok(self.engine.write(batch.overlay.into_batch())?)
    }

    fn apply_entries(&mut self, entries: Vec<ToApply>) -> Result<Applied, StoreFailure> {
        let mut batch = self.begin();
        let mut applied = Applied::default();
        let mut entries = entries.into_iter();
        while batch.bytes < self.limits.batch_bytes
            && let Some(entry) = entries.next()
        {
            let position = entry.position;
            assert_eq!(position.index, batch.position.index + 1, "entries apply in log order");
            assert!(position.term >= batch.position.term, "terms do not regress in a log");
            batch.position = position;
            self.apply_entry(&mut batch, entry, &mut applied)?;
            if position.index.is_multiple_of(HASH_INTERVAL) {
                applied.hashes.push((position.index, batch.hash.0));
            }
        }
        applied.rest = entries.collect();
        self.commit(batch)?;
        applied.events = self.machine.events();
        applied.for_leader = self.machine.events_for_leader();
        // The live state is now newer than the unfinished snapshot, so that is dropped.
        let reached = self.applied.index;
        let superseded = self.staging.take_if(|staging| staging.position().index <= reached);
        if superseded.is_some() {
            self.garbage = Some(Bytes::new());
        }
        Ok(applied)
    }

    fn apply_entry(
        &mut self,
        batch: &mut Batch,
        entry: ToApply,
        applied: &mut Applied,
    ) -> Result<(), StoreFailure> {
        let index = entry.position.index;
        let bytes = match entry.content {
            Content::Barrier => {
                if planted(Bug::DuplicatesForgotten) {
                    self.receiver.forget_requests();
                }
                batch.hash.entry(index, Effect::Done);
                return Ok(());
            }
            Content::Membership(membership) => {
                batch.hash.entry(index, Effect::Membership(&membership));
                batch.overlay.put(self.layout.meta(META_MEMBERSHIP), membership.clone());
                self.membership = Some(membership);
                return Ok(());
            }
            Content::Command(bytes) => bytes,
        };
        let undecodable = |error: DecodeError| StoreFailure::UndecodableEntry {
            position: entry.position,
            reason: error.0,
        };
        let envelope = Envelope::decode(bytes).map_err(undecodable)?;
        let of_frame = FrameCommand::decode(&envelope.command).map_err(undecodable)?;
        let (session, sequence) = (envelope.session, envelope.sequence);
        batch.proposed_ms = envelope.advisory_time_ms;
        let admission = match of_frame {
            Some(FrameCommand::OpenSession) => self.receiver.open(session, index),
            // Commands of the leader are never sent again, so they need no check for repetitions.
            _ if session == SessionId::LEADER => Admission::Fresh,
            _ => self.receiver.admit(session, sequence, envelope.answered_below, index),
        };
        let outcome = match admission {
            Admission::Fresh => self.run(batch, envelope, of_frame)?,
            Admission::Refused(refusal) => Outcome::Refused(refusal),
            Admission::Duplicate => {
                batch.hash.entry(index, Effect::Duplicate);
                return Ok(());
            }
        };
        match &outcome {
            Outcome::SessionOpened | Outcome::Done(_) => batch.hash.entry(index, Effect::Done),
            Outcome::Refused(refusal) => batch.hash.entry(index, Effect::Refused(*refusal)),
        }
        if session != SessionId::LEADER {
            applied.answers.push(Answered { session, sequence, index, outcome });
        }
        Ok(())
    }

    fn run(
        &mut self,
        batch: &mut Batch,
        envelope: Envelope,
        of_frame: Option<FrameCommand>,
    ) -> Result<Outcome, StoreFailure> {
        match of_frame {
            Some(FrameCommand::OpenSession) => return Ok(Outcome::SessionOpened),
            Some(FrameCommand::RaiseRules { level }) => {
                self.check_rules(level)?;
                batch.feature_level = batch.feature_level.max(level);
                batch.hash.note("rules", &batch.feature_level.to_be_bytes());
                return Ok(Outcome::Done(Parcel::new(())));
            }
            None => {}
        }
        match self.machine.apply(batch, envelope.caller.as_ref(), envelope.command) {
            Ok(answer) => Ok(Outcome::Done(answer)),
            Err(Stop::Refused(refusal)) => Ok(Outcome::Refused(refusal)),
            Err(Stop::Failed(failure)) => Err(failure),
            Err(Stop::Undecodable(DecodeError(reason))) => {
                Err(StoreFailure::UndecodableEntry { position: batch.position, reason })
            }
        }
    }

    /// Does a step of the machine's background work, on about `budget` records. Returns whether
    /// there is more.
    ///
    /// # Errors
    /// If the engine fails. The machine must not be used afterwards.
    pub fn background_step(&mut self, budget: usize) -> Result<bool, StoreFailure> {
        if !self.machine.has_background_work() {
            return Ok(false);
        }
        self.writing(|machine| {
            let snapshot = machine.engine.snapshot();
            let done = machine.machine.background_step(&*snapshot, machine.layout, budget)?;
            if let Some(mut batch) = done {
                batch.put(machine.layout.meta(META_STATE), machine.record().encode());
                machine.engine.write(batch)?;
            }
            Ok(machine.machine.has_background_work())
        })
    }

    /// Events from the machine to the host since the last call.
    pub fn events(&mut self) -> Vec<Parcel> {
        self.machine.events()
    }

    /// Events after a snapshot was installed: for the host, and for the leader's side.
    pub fn events_after_snapshot(&mut self) -> (Vec<Parcel>, Option<Parcel>) {
        (self.machine.events_after_snapshot(), self.machine.events_for_leader())
    }

    /// Opens a snapshot of the current state.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn open_snapshot(&self) -> Result<SnapshotReader, StoreFailure> {
        SnapshotReader::of(self.view(), &self.kind, self.limits)
    }

    /// Stores a chunk of another member's snapshot beside the live state. Chunk 0 discards every
    /// unfinished snapshot. After the last chunk, the snapshot has durably replaced the live state.
    ///
    /// # Errors
    /// If the engine fails. The machine must not be used afterwards.
    pub fn write_snapshot_chunk(
        &mut self,
        position: LogPosition,
        chunk: u64,
        data: &[u8],
        done: bool,
    ) -> Result<SnapshotWrite, StoreFailure> {
        let applied = self.applied;
        if position.index <= applied.index {
            return Ok(SnapshotWrite::Refused(SnapshotRefusal::Stale { applied }));
        }
        self.writing(|machine| machine.take_chunk(position, chunk, data, done))
    }

    fn take_chunk(
        &mut self,
        position: LogPosition,
        chunk: u64,
        data: &[u8],
        done: bool,
    ) -> Result<SnapshotWrite, StoreFailure> {
        if chunk == 0 {
            let generation = self.unused_generation()?;
            let layout = Layout { generation, ..self.layout };
            // The records of an unfinished snapshot are deleted in the background.
            let staging = Staging::new(position, layout, Arc::clone(&self.kind));
            if self.staging.replace(staging).is_some() {
                self.garbage = Some(Bytes::new());
            }
        }
        let staging = match &mut self.staging {
            Some(staging) if staging.position() == position => staging,
            _ => return Ok(SnapshotWrite::Refused(SnapshotRefusal::Unexpected { next: 0 })),
        };
        match staging.take(chunk, data, done) {
            Staged::Answer(answer) => {
                if matches!(answer, SnapshotWrite::Refused(SnapshotRefusal::Foreign(_))) {
                    // The snapshot cannot be continued, so its records are deleted.
                    (self.staging, self.garbage) = (None, Some(Bytes::new()));
                }
                Ok(answer)
            }
            Staged::Store(batch) => {
                self.engine.write(batch)?;
                Ok(SnapshotWrite::Written)
            }
            Staged::Switch(batch) => {
                // The last chunk must be durable at once. On a full disk the transfer starts over.
                if !self.engine.can_flush(data.len() as u64) {
                    self.drop_snapshot();
                    return Ok(SnapshotWrite::Refused(SnapshotRefusal::Unexpected { next: 0 }));
                }
                self.engine.write(batch)?;
                self.engine.flush()?;
                self.reload()?;
                Ok(SnapshotWrite::Installed)
            }
        }
    }

    /// Deletes the chunks of an unfinished snapshot, in the background.
    pub fn drop_snapshot(&mut self) {
        if self.staging.take().is_some() {
            self.garbage = Some(Bytes::new());
        }
    }

    fn reload(&mut self) -> Result<(), StoreFailure> {
        let (engine, kind) = (Arc::clone(&self.engine), Arc::clone(&self.kind));
        *self = StateMachine::open(engine, self.layout.group, kind, self.limits)?;
        Ok(())
    }

    /// A generation that is greater than that of any key in the engine.
    fn unused_generation(&self) -> Result<u32, StoreFailure> {
        let bounds = generation_bounds(self.layout.group, 0, u32::MAX);
        let (from, to) = as_slices(&bounds);
        let last = self.engine.snapshot().scan_back(from, to).next().transpose()?;
        let last = last.and_then(|(key, _)| generation_of(&key)).unwrap_or(0);
        let used = last.max(self.layout.generation);
        Ok(used.checked_add(1).expect("generations are never exhausted"))
    }

    /// Deletes up to `budget` keys of old generations. Returns whether there may be more.
    ///
    /// # Errors
    /// If the engine fails. The machine must not be used afterwards.
    pub fn delete_step(&mut self, budget: usize) -> Result<bool, StoreFailure> {
        let Some(start) = self.garbage.clone() else { return Ok(false) };
        self.writing(|machine| machine.delete_garbage(&start, budget.max(1)))
    }

    fn delete_garbage(&mut self, start: &[u8], budget: usize) -> Result<bool, StoreFailure> {
        let live = self.layout.generation;
        let staged = self.staging.as_ref().map_or(u32::MAX, Staging::generation);
        // Generation 0 holds the record that names the live generation.
        let spans = [(1, live - 1), (live + 1, staged - 1)];
        let mut batch = WriteBatch::default();
        let snapshot = self.engine.snapshot();
        for (from, to) in spans.into_iter().filter(|(from, to)| from <= to) {
            let bounds = generation_bounds(self.layout.group, from, to);
            let (from, to) = as_slices(&bounds);
            let (Bound::Included(from), Bound::Excluded(end)) = (from, to) else {
                unreachable!("the last generation is never deleted")
            };
            let from = from.max(start);
            if from >= end {
                continue;
            }
            let pairs = snapshot.scan(Bound::Included(from), to);
            for pair in pairs.take(budget - batch.changes.len()) {
                batch.delete(pair?.0);
            }
        }
        let last = batch.changes.last().map(|(key, _)| key.clone());
        self.garbage = last.filter(|_| batch.changes.len() == budget);
        if !batch.changes.is_empty() {
            self.engine.write(batch)?;
        }
        Ok(self.garbage.is_some())
    }

    /// Turns the state into the initial state of a new cluster, durably and in one step.
    ///
    /// Deletes the old cluster's membership and sessions. `how` tells the machine how to convert
    /// its own state. Members that convert the same state in the same way get equal states.
    ///
    /// # Errors
    /// If the engine fails. The machine must not be used afterwards.
    pub fn refound(&mut self, how: &Parcel) -> Result<(), StoreFailure> {
        self.writing(|state| {
            let mut batch = state.begin();
            state.machine.refound(&mut batch, how)?;
            batch.overlay.delete(state.layout.meta(META_MEMBERSHIP));
            let sessions = state.layout.space_bounds(SESSIONS);
            let (from, to) = as_slices(&sessions);
            // Their number is bounded (`StoreLimits`).
            for pair in state.engine.snapshot().scan(from, to) {
                batch.overlay.delete(pair?.0);
            }
            state.commit(batch)?;
            state.engine.flush()?;
            state.reload()
        })
    }

    /// Gives up the whole state, since this member keeps no copy of the group any more. Its records
    /// are deleted in the background.
    ///
    /// # Errors
    /// If the engine fails. The machine must not be used afterwards.
    pub fn clear(&mut self) -> Result<(), StoreFailure> {
        self.writing(|state| {
            let layout = Layout { generation: state.unused_generation()?, ..state.layout };
            create(&state.engine, layout, &state.kind)?;
            state.reload()
        })
    }

    fn writing<T>(
        &mut self,
        write: impl FnOnce(&mut StateMachine) -> Result<T, StoreFailure>,
    ) -> Result<T, StoreFailure> {
        assert!(!self.failed, "a state machine is not used after a failure");
        let result = write(self);
        self.failed = result.is_err();
        result
    }
}

/// Writes the initial state of a group that has applied nothing, as this generation.
fn create(engine: &Arc<dyn Engine>, layout: Layout, kind: &Kind) -> Result<(), StoreFailure> {
    let (snapshot, record) = (engine.snapshot().into(), StateRecord::default());
    let own = kind.open(&StateView { snapshot, layout, record })?.record();
    let mut batch = WriteBatch::default();
    let live = GenerationRecord { format: STATE_FORMAT, live: layout.generation };
    batch.put(GenerationRecord::key(layout.group), live.encode());
    let record = StateRecord { own, ..StateRecord::default() };
    batch.put(layout.meta(META_STATE), record.encode());
    Ok(engine.write(batch)?)
}

/// Deletes a group's state, durably and in one step. `keep` becomes the new state, if given.
///
/// A kept state gets the position of a first entry. Members that join later then receive it as a
/// snapshot, since no log contains it.
///
/// # Errors
/// If the engine fails.
pub fn reset_state(
    engine: &Arc<dyn Engine>,
    group: GroupId,
    keep: Option<KeptState>,
) -> Result<(), StoreFailure> {
    let mut kept = Vec::new();
    if let Some(KeptState { own, feature_level }) = keep {
        // The state is in no log, so it pretends to be the result of a first entry.
        let applied = LogPosition::new(clocks::Term(1), 1);
        let state = StateRecord { applied, chain_hash: 0, own, feature_level };
        let layout = Layout { group, generation: 1 };
        let live = GenerationRecord { format: STATE_FORMAT, live: layout.generation };
        kept.push((GenerationRecord::key(group), live.encode()));
        kept.push((layout.meta(META_STATE), state.encode()));
    }
    let bounds = generation_bounds(group, 0, u32::MAX);
    let (from, to) = as_slices(&bounds);
    let mut batch = WriteBatch::default();
    for pair in engine.snapshot().scan(from, to) {
        let (key, _) = pair?;
        if kept.iter().all(|(written, _)| *written != key) {
            batch.delete(key);
        }
    }
    for (key, value) in kept {
        batch.put(key, value);
    }
    engine.write(batch)?;
    Ok(engine.flush()?)
}

/// The state that [`reset_state`] keeps, in generation 1.
pub struct KeptState {
    /// The machine's own record.
    pub own: Bytes,
    /// See [`StateView::feature_level`].
    pub feature_level: u32,
}
