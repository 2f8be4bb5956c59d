//! Fence: stops a group while the groups are compared and repaired after `quorate revive`.
//!
//! A revived group logs its fence before any other command, so its clock still shows where its log
//! has ended. Invariant: behind a fence, only steps that name this fence change rows, places, the
//! clock or the horizon. Each step can be repeated. Not here: which steps are needed
//! (`table_tasks::repair`).

mod command;
mod history;

pub use command::{RepairCommand, RepairStep};
pub use history::{ChangeList, Rollback};

use crate::command::{Command, Outcome};
use crate::commit::Timestamp;
use crate::conflict_check::RecentChanges;
use crate::row_machine::RowMachine;
use crate::shards::shard_command::StorageCount;
use crate::shards::shard_move::remove_versions;
use crate::shards::shard_table::Place;
use crate::span::Span;
use crate::stages::StageCommand;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use store::codec::{get_bytes, get_flags, get_u128, put_bytes};
use store::{Batch, DecodeError, Refusal, Stop};

/// The answer of a fenced group to other commands.
pub const FENCED: Refusal = Refusal { code: 80, detail: 0 };

/// More changes of places than the lost end of a log has. Members cache routes by that count.
const PLACES_SKIPPED: u32 = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fence {
    /// Term and index of the entry that has set it.
    pub id: u128,
    /// The group may lack the end of its log.
    pub is_revived: bool,
}

/// The part of the main record that exists only during a repair.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RepairState {
    pub(crate) fence: Option<Fence>,
    /// In the first group: the coordinator's plan, until the operator has its report.
    pub(crate) plan: Bytes,
}

const IS_FENCED: u8 = 1;
const IS_REVIVED: u8 = 2;

impl RepairState {
    pub(crate) fn is_empty(&self) -> bool {
        self.fence.is_none() && self.plan.is_empty()
    }

    pub(crate) fn decode(input: &mut Bytes) -> Result<RepairState, DecodeError> {
        let flags = get_flags(input, IS_FENCED | IS_REVIVED)?;
        let fence = Fence { id: get_u128(input)?, is_revived: flags & IS_REVIVED != 0 };
        Ok(RepairState { fence: (flags != 0).then_some(fence), plan: get_bytes(input)? })
    }

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        let flags = |fence: Fence| IS_FENCED | if fence.is_revived { IS_REVIVED } else { 0 };
        out.put_u8(self.fence.map_or(0, flags));
        out.put_u128(self.fence.map_or(0, |fence| fence.id));
        put_bytes(out, &self.plan);
    }

    /// Folding passes, since it changes nothing that a reader sees.
    pub(crate) fn admits(&self, command: &Command) -> bool {
        self.fence.is_none()
            || matches!(command, Command::Repair(_) | Command::Stage(StageCommand::Fold { .. }))
    }
}

impl RowMachine {
    /// Answers `Changed` to a coordinator that another one has superseded.
    pub(crate) fn repair(
        &mut self,
        batch: &mut Batch,
        command: RepairCommand,
    ) -> Result<Outcome, Stop> {
        let id = u128::from(batch.position.term.0) << 64 | u128::from(batch.position.index);
        let state = &mut self.main.repair;
        match command {
            RepairCommand::Revived => state.fence = Some(Fence { id, is_revived: true }),
            RepairCommand::Fence => _ = state.fence.get_or_insert(Fence { id, is_revived: false }),
            RepairCommand::SavePlan { before, plan } if before == state.plan => {
                batch.hash.note("plan", &plan);
                state.plan = plan;
            }
            RepairCommand::Step { fence, at, step }
                if state.fence.is_some_and(|own| own.id == fence) =>
            {
                self.repair_step(batch, at, step)?;
            }
            RepairCommand::SavePlan { .. } | RepairCommand::Step { .. } => {
                return Ok(Outcome::Changed);
            }
        }
        let fence = self.main.repair.fence.map_or(0, |fence| fence.id);
        batch.hash.note("fence", &fence.to_be_bytes());
        Ok(Outcome::Done)
    }

    fn repair_step(
        &mut self,
        batch: &mut Batch,
        at: Timestamp,
        step: RepairStep,
    ) -> Result<(), Stop> {
        match step {
            RepairStep::Resolve { transaction, commit } => {
                self.resolve(batch, transaction, commit)?;
            }
            RepairStep::DiscardStages => self.stages.discard_after(batch, None),
            RepairStep::Clear(span) | RepairStep::Assign { span, .. }
                if self.is_assigned(&span, at) => {}
            RepairStep::Clear(span) => remove_versions(batch, &span)?,
            RepairStep::Assign { span, owner, counts } => {
                self.assign(batch, &span, owner, at, counts);
            }
            RepairStep::Restore(writes) => {
                let next = self.next_timestamp(at);
                self.write(batch, (next, 0), vec![writes])?;
            }
            RepairStep::Open { clock, groups } => {
                self.main.count_restore(batch.feature_level);
                self.lift_fence(batch, clock, &groups);
            }
        }
        Ok(())
    }

    fn is_assigned(&self, span: &Span, at: Timestamp) -> bool {
        self.shards.pieces(span).iter().all(|(_, place)| {
            matches!(place, Some(Place::Here { since } | Place::Away { since, .. }) if *since >= at)
        })
    }

    fn assign(
        &mut self,
        batch: &mut Batch,
        span: &Span,
        owner: GroupId,
        since: Timestamp,
        counts: Vec<StorageCount>,
    ) {
        let is_own = owner == batch.layout.group;
        let away = Place::Away { to: owner, since, has_arrived: true };
        self.shards.set(batch, span, if is_own { Place::Here { since } } else { away });
        self.main.clock = self.main.clock.max(since);
        for (storage, count) in counts {
            match is_own {
                true => self.counts.add(storage, count),
                false => self.counts.take(storage, count),
            }
            self.counts.write(batch, storage);
        }
    }

    /// The horizon passes the repair, so nothing that was read before it can be committed.
    fn lift_fence(&mut self, batch: &mut Batch, clock: Timestamp, groups: &[GroupId]) {
        let (main, own) = (&mut self.main, batch.layout.group);
        main.repair.fence = None;
        if !groups.contains(&own) {
            return;
        }
        if groups[0] == own {
            main.groups = groups[1..].to_vec();
        }
        main.clock = main.clock.max(clock);
        (main.horizon, main.shared) = (main.clock, main.clock);
        // The first group may have lost the counter's last blocks.
        main.stamps.known = Timestamp(0);
        // A replica that has missed the repair counts as torn if it is revived later.
        main.forgotten.extend(groups.iter().map(|group| (*group, clock)));
        main.places = main.places.wrapping_add(PLACES_SKIPPED);
        self.recent = RecentChanges::from(main.clock);
        batch.hash.note("opened", &main.clock.0.to_be_bytes());
        self.holds.end_all(batch);
        self.reservations.end_until(batch, clock);
        self.collection.begin();
    }
}
