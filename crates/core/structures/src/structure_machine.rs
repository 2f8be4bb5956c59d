//! The machine of a group of data structures. It writes the records that the leader has decided on.

use crate::background_deletion::{BackgroundDeletion, remove_if_small};
use crate::command::{Command, Decision, Outcome, Repetition, Request};
use crate::deadline_watch::{DeadlineWatch, NextDeadline};
use crate::deletions::Deletions;
use crate::first_deadlines::FirstDeadlines;
use crate::limits::{REMOVAL_FEATURE_LEVEL, TIME_INTERVAL, TRIED_AT_APPLY};
use crate::progress::Progress;
use crate::restored_clock::{RestoredFrom, date_in};
use crate::snapshot::RECORDS;
use crate::space::Space;
use crate::subjects;
use bytes::{Bytes, BytesMut};
use std::fmt;
use std::sync::Arc;
use store::{
    Batch, Caller, Decider, DecodeError, EngineError, EngineSnapshot, Kind, Layout, LeaderSide,
    Machine, MachineKind, Needs, PREFIX_LENGTH, Parcel, Proposal, Shortage, SnapshotParts,
    SnapshotSink, StateView, Stop, StoreFailure, WriteBatch,
};

/// The number of this kind (`store::MachineKind::code`).
pub const CODE: u8 = 5;

/// Creates what decides requests at the leader.
pub type NewDecider = fn() -> Box<dyn Decider>;

/// The kind of groups that hold data structures.
#[must_use]
pub fn kind(decider: NewDecider) -> Kind {
    watched_kind(CODE, None, decider)
}

/// A kind of groups whose keys clients can watch and wait for. Their leaders should serve the
/// protocol `face`.
#[must_use]
pub fn watched_kind(
    code: u8,
    face: Option<&'static str>,
    decider: impl Fn() -> Box<dyn Decider> + Send + Sync + 'static,
) -> Kind {
    let (gives_way_at, decider) = (Shortage::Streams, Box::new(decider));
    Arc::new(StructureKind { code, gives_way_at, decider, is_watched: true, face })
}

/// Another kind of groups whose records a leader changes. They give way at this shortage of space.
#[must_use]
pub fn kind_with(code: u8, gives_way_at: Shortage, decider: NewDecider) -> Kind {
    let decider = Box::new(decider);
    Arc::new(StructureKind { code, gives_way_at, decider, is_watched: false, face: None })
}

struct StructureKind {
    code: u8,
    gives_way_at: Shortage,
    decider: Box<dyn Fn() -> Box<dyn Decider> + Send + Sync>,
    is_watched: bool,
    face: Option<&'static str>,
}

impl fmt::Debug for StructureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StructureKind")
    }
}

impl MachineKind for StructureKind {
    fn code(&self) -> u8 {
        self.code
    }

    fn open(&self, view: &StateView) -> Result<Box<dyn Machine>, StoreFailure> {
        let progress = Progress::decode(view.own_record().clone());
        let progress = progress.map_err(|_| view.corrupt("the progress of its decisions"))?;
        let deadlines = FirstDeadlines::open(view.snapshot(), view.layout())?;
        let deletion = BackgroundDeletion::open(view)?;
        let (told, has_changed) = (None, false);
        let deleted = self.is_watched.then(|| Deletions::since(progress.number));
        let is_restored = date_in(view.snapshot(), view.layout(), progress)?.is_some();
        Ok(Box::new(StructureMachine {
            progress,
            is_restored,
            deadlines,
            told,
            has_changed,
            deletion,
            deleted,
        }))
    }

    fn takes(&self, command: &Proposal) -> bool {
        command.of::<Request>().is_some()
    }

    fn needs(&self, command: &Bytes) -> Result<Needs, DecodeError> {
        Command::decode(command.clone()).map(|command| command.needs())
    }

    fn encode_answer(&self, answer: &Parcel) -> Option<Bytes> {
        answer.open::<Outcome>().map(Outcome::encode)
    }

    fn decode_answer(&self, answer: Bytes) -> Result<Parcel, DecodeError> {
        Outcome::decode(answer).map(Parcel::new)
    }

    fn gives_way_at(&self) -> Option<Shortage> {
        Some(self.gives_way_at)
    }

    fn face(&self, _: u32) -> Option<&'static str> {
        self.face
    }

    fn follows_writers(&self) -> bool {
        self.face.is_none()
    }

    fn decider(&self) -> Option<Box<dyn Decider>> {
        Some((self.decider)())
    }

    fn repetition(&self, request: &Proposal) -> Option<Proposal> {
        let marked = || request.of::<Repetition>().map(|repetition| &repetition.0);
        let request = request.of::<Request>().or_else(marked)?;
        Some(Repetition(request.clone()).into())
    }

    fn leader_side(&self) -> Box<dyn LeaderSide> {
        Box::new(DeadlineWatch::default())
    }

    fn snapshot_parts(&self) -> Box<dyn SnapshotParts> {
        Box::new(RECORDS)
    }

    fn snapshot_sink(
        &self,
        layout: Layout,
        own: &Bytes,
    ) -> Result<Box<dyn SnapshotSink>, DecodeError> {
        Progress::decode(own.clone())?;
        Ok(RECORDS.sink(layout))
    }
}

struct StructureMachine {
    progress: Progress,
    /// Whether the time still has to advance by the age of a backup.
    is_restored: bool,
    deadlines: FirstDeadlines,
    /// What the leader's side was told last.
    told: Option<NextDeadline>,
    /// Whether a decision has changed anything since then.
    has_changed: bool,
    deletion: BackgroundDeletion,
    deleted: Option<Deletions>,
}

impl StructureMachine {
    fn carry_out(&mut self, batch: &mut Batch, decision: Decision) -> Result<Outcome, EngineError> {
        let Decision { round, number, time_ms, changes, answer } = decision;
        if !self.progress.admits(round, number) {
            self.progress.lost = self.progress.lost.max(round);
            batch.hash.note("lost", &round.to_be_bytes());
            return Ok(Outcome::Lost);
        }
        let time_ms = time_ms.max(self.progress.time_ms);
        self.progress = Progress { round, number, time_ms, ..self.progress };
        self.is_restored = false;
        batch.hash.note("time", &time_ms.to_be_bytes());
        self.has_changed |= !changes.is_empty();
        if let Some(deleted) = &mut self.deleted {
            deleted.note(number, &changes);
            subjects::note(&mut batch.changes, &changes);
        }
        let mut tried = 0;
        // One buffer for all keys. The last byte of a prefix is the space, which names begin with.
        let key_bytes = changes.iter().map(|(name, _)| PREFIX_LENGTH - 1 + name.len()).sum();
        let (mut keys, prefix) = (BytesMut::with_capacity(key_bytes), batch.layout.prefix(0, 0));
        for (name, value) in changes {
            keys.extend_from_slice(&prefix[..PREFIX_LENGTH - 1]);
            keys.extend_from_slice(&name);
            let key = keys.split().freeze();
            if name[0] == Space::Deadlines as u8 {
                match value {
                    Some(_) => self.deadlines.add(&name.slice(1..)),
                    None => self.deadlines.remove(&name.slice(1..)),
                }
            }
            let mut is_stored = true;
            if name[0] == Space::Deleted as u8 {
                tried += 1;
                is_stored = tried > TRIED_AT_APPLY
                    || batch.feature_level < REMOVAL_FEATURE_LEVEL
                    || !remove_if_small(batch, &name[1..])?;
                if is_stored {
                    self.deletion.add(name.slice(1..));
                }
            }
            batch.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
            match value {
                Some(value) => {
                    batch.hash.note("put", &name);
                    batch.hash.absorb_bytes(&value);
                    if is_stored {
                        batch.overlay.put(key, value);
                    }
                }
                None => {
                    batch.hash.note("delete", &name);
                    batch.overlay.delete(key);
                }
            }
        }
        self.deadlines.find(&batch.overlay, batch.layout)?;
        Ok(Outcome::Done(answer))
    }
}

impl Machine for StructureMachine {
    fn apply(
        &mut self,
        batch: &mut Batch,
        _: Option<&Caller>,
        command: Bytes,
    ) -> Result<Parcel, Stop> {
        let outcome = match Command::decode(command)? {
            Command::Decision(decision) => self.carry_out(batch, decision)?,
            // Leaders log decisions only, and repeated requests, which are not applied.
            Command::Request(_) => Outcome::Lost,
        };
        Ok(Parcel::new(outcome))
    }

    fn record(&self) -> Bytes {
        self.progress.encode()
    }

    fn legacy(&self) -> Option<Parcel> {
        self.deleted.clone().map(Parcel::new)
    }

    fn events_for_leader(&mut self) -> Option<Parcel> {
        let NextDeadline { deadline_ms, time_ms } =
            self.told.unwrap_or(NextDeadline { deadline_ms: None, time_ms: 0 });
        let is_old = self.progress.time_ms - time_ms >= TIME_INTERVAL.as_millis() as u64 / 2;
        let first_ms = if self.is_restored { Some(0) } else { self.deadlines.first_ms() };
        // If nothing came of the last one, the leader cannot handle it yet, and asks again later.
        let is_due =
            self.has_changed && first_ms.is_some_and(|deadline| deadline <= self.progress.time_ms);
        if first_ms == deadline_ms && !is_due && (deadline_ms.is_none() || !is_old) {
            return None;
        }
        let next = NextDeadline { deadline_ms: first_ms, time_ms: self.progress.time_ms };
        (self.told, self.has_changed) = (Some(next), false);
        Some(Parcel::new(next))
    }

    fn background_step(
        &mut self,
        state: &dyn EngineSnapshot,
        layout: Layout,
        budget: usize,
    ) -> Result<Option<WriteBatch>, StoreFailure> {
        Ok(self.deletion.step(state, layout, budget)?)
    }

    fn has_background_work(&self) -> bool {
        self.deletion.is_under_way()
    }

    fn refound(&mut self, batch: &mut Batch, how: &Parcel) -> Result<(), StoreFailure> {
        match how.open::<RestoredFrom>() {
            Some(restored) => Ok(restored.store(batch, &mut self.progress)?),
            None => Ok(()),
        }
    }
}
