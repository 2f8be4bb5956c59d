//! Participant: a group's part in transactions over several groups (two-phase commit, Gray 1978).
//!
//! 1. Every group that the transaction has read or written *prepares* its part. It holds the rows,
//!    and names the earliest timestamp at which it can commit.
//! 2. One of them *decides*, at the greatest of these timestamps. That entry of its log is the
//!    truth. A coordinator that dies leaves nothing undecided: any other transaction that meets a
//!    held part can ask this group, and what was not committed by then is aborted.
//! 3. The others are told, and write their part at the same timestamp.
//!
//! Invariants: a decision never changes. A committed one is known until all participants have been
//! told. An aborted one is known until the horizon has passed the transaction's start, because an
//! old request to prepare could still arrive, and is too old by then.

use crate::command::{Outcome, get_list, put_list};
use crate::commit::{Commit, Holder, Timestamp};
use crate::key_layout;
use crate::row_machine::{RowMachine, drop_parts};
use crate::stages::StageState;
use crate::two_phase::held_transactions::Held;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use mutants::{Bug, planted};
use store::codec::{get_flags, get_u32, get_u64};
use store::{Batch, DecodeError, EngineSnapshot, Stop};

/// What a group has decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// These groups may not know it yet.
    Committed { at: Timestamp, participants: Vec<GroupId> },
    /// The transaction had read at `start`, or this was the last commit.
    Aborted { start: Timestamp },
}

impl Decision {
    fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            Decision::Committed { at, participants } => {
                out.put_u8(1);
                out.put_u64(at.0);
                put_list(&mut out, participants, |out, group| out.put_u32(group.0));
            }
            Decision::Aborted { start } => {
                out.put_u8(0);
                out.put_u64(start.0);
            }
        }
        out.freeze()
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<Decision, DecodeError> {
        let input = &mut record;
        let decision = match get_flags(input, 1)? {
            0 => Decision::Aborted { start: Timestamp(get_u64(input)?) },
            _ => Decision::Committed {
                at: Timestamp(get_u64(input)?),
                participants: get_list(input, |input| get_u32(input).map(GroupId))?,
            },
        };
        if record.is_empty() { Ok(decision) } else { Err(DecodeError("a decision is too long")) }
    }

    /// Whether the transaction was aborted, and is too old to be prepared again.
    pub(crate) fn is_old(&self, horizon: Timestamp) -> bool {
        matches!(self, Decision::Aborted { start } if *start < horizon)
    }

    fn outcome(&self) -> Outcome {
        match self {
            Decision::Committed { at, .. } => Outcome::Committed(*at),
            Decision::Aborted { .. } => Outcome::Aborted,
        }
    }
}

impl RowMachine {
    pub(crate) fn prepare(
        &mut self,
        batch: &mut Batch,
        names: (u128, GroupId),
        participants: Vec<GroupId>,
        commit: Commit,
    ) -> Result<Outcome, Stop> {
        let parts = commit.parts;
        let outcome = self.hold(batch, names, participants, commit)?;
        // A coordinator that meets a holder may wait for it, and ask again.
        if !matches!(outcome, Outcome::Prepared(_) | Outcome::Held(_)) {
            drop_parts(batch, parts);
        }
        Ok(outcome)
    }

    /// Checks and holds a part, unless that has happened before.
    fn hold(
        &mut self,
        batch: &mut Batch,
        (transaction, decided_in): (u128, GroupId),
        participants: Vec<GroupId>,
        commit: Commit,
    ) -> Result<Outcome, Stop> {
        if let Some(held) = self.held.get(transaction) {
            return Ok(Outcome::Prepared(held.prepared));
        }
        if commit.start() < self.main.horizon {
            return Ok(Outcome::TooOld);
        }
        if batch.overlay.get(&key_layout::decision(batch.layout, transaction))?.is_some() {
            return Ok(Outcome::Aborted);
        }
        let reads = commit.reads.iter().map(|read| read.span.clone()).collect();
        let (start, stage) = (commit.start(), commit.stage);
        let writes = match self.check(batch, commit, &participants)? {
            Ok(writes) => writes,
            Err(refused) => return Ok(refused),
        };
        let prepared = self.next_timestamp(start);
        let holder = Holder { transaction, start, decided_in };
        let lists = writes.len() as u32;
        let held = Held { holder, prepared, participants, reads, lists };
        self.held.hold(batch, held, &writes);
        if let Some(stage) = stage {
            self.stages.set_state(batch, stage.transaction, StageState::Prepared(holder, prepared));
        }
        Ok(Outcome::Prepared(prepared))
    }

    /// Decides a transaction, unless it is decided already.
    pub(crate) fn decide(
        &mut self,
        batch: &mut Batch,
        transaction: u128,
        start: Timestamp,
        at: Option<Timestamp>,
    ) -> Result<Outcome, Stop> {
        let key = key_layout::decision(batch.layout, transaction);
        let decided = batch.overlay.get(&key)?.map(Decision::decode).transpose()?;
        // Members remove old ones in their own time.
        if let Some(decided) = decided.filter(|decided| !decided.is_old(self.main.horizon)) {
            return Ok(decided.outcome());
        }
        // Without a prepared part, it was aborted before, or this group never heard of it.
        let held = self.held.get(transaction).map(|held| held.participants.clone());
        let decision = match (at, held) {
            (Some(at), Some(participants)) => Decision::Committed { at, participants },
            _ => Decision::Aborted { start: start.max(self.main.clock) },
        };
        let record = decision.encode();
        batch.hash.note("decision", &record);
        let is_kept = match &decision {
            Decision::Committed { .. } => true,
            Decision::Aborted { .. } => !planted(Bug::AbortForgotten),
        };
        if is_kept {
            batch.overlay.put(key, record);
        }
        let at = at.filter(|_| matches!(decision, Decision::Committed { .. }));
        self.resolve(batch, transaction, at)?;
        Ok(decision.outcome())
    }

    /// Writes the prepared part at its timestamp, or drops it. Repeating it changes nothing.
    pub(crate) fn resolve(
        &mut self,
        batch: &mut Batch,
        transaction: u128,
        at: Option<Timestamp>,
    ) -> Result<(), Stop> {
        let decided_in = self.held.get(transaction).map(|held| held.holder.decided_in);
        let Some(lists) = self.held.release(batch, transaction)? else { return Ok(()) };
        batch.hash.note("resolved", &transaction.to_be_bytes());
        match (self.stages.prepared_by(transaction), at) {
            (Some(stage), Some(at)) => self.commit_stage(batch, stage, at)?,
            // It has held its keys throughout, so another attempt can use it.
            (Some(stage), None) => self.stages.set_state(batch, stage, StageState::Open),
            (None, _) => {}
        }
        let Some(at) = at else { return Ok(()) };
        if !planted(Bug::ResolvedWithoutClock) {
            // Also where it has only read: who writes these rows now comes after it.
            self.main.clock = self.main.clock.max(at);
        }
        if let Some(group) = decided_in {
            let last = self.main.decided.entry(group).or_default();
            *last = at.max(*last);
        }
        if at <= self.main.horizon {
            self.collection.begin();
        }
        // A transaction of this group alone may have the same timestamp.
        let part = self.next_part(batch, at)?;
        self.write(batch, (at, part), lists)
    }

    pub(crate) fn forget(&mut self, batch: &mut Batch, transactions: &[u128]) -> Result<(), Stop> {
        for transaction in transactions {
            let key = key_layout::decision(batch.layout, *transaction);
            let Some(record) = batch.overlay.get(&key)? else { continue };
            if let Decision::Committed { at, participants } = Decision::decode(record)? {
                for participant in participants {
                    let last = self.main.forgotten.entry(participant).or_default();
                    *last = at.max(*last);
                }
                batch.hash.note("forgotten", &transaction.to_be_bytes());
                batch.overlay.delete(key);
            }
        }
        Ok(())
    }
}
