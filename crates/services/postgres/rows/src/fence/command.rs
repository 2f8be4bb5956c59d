//! The commands of a repair.

use crate::command::{get_list, get_timestamp, get_writes, put_list, put_timestamp, put_writes};
use crate::commit::{Timestamp, Write};
use crate::shards::shard_command::{
    StorageCount, get_count, get_span, put_span, put_storage_count,
};
use crate::span::Span;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use store::DecodeError;
use store::codec::{get_bytes, get_u8, get_u32, get_u64, get_u128, put_bytes};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairCommand {
    /// The first entry after the end of a revived group's log. It sets a new fence.
    Revived,
    /// Sets a fence, unless there is one.
    Fence,
    /// Replaces the stored plan, if that is still `before`.
    SavePlan { before: Bytes, plan: Bytes },
    /// Counts only behind this fence. `at` is later than all timestamps from before the repair.
    Step { fence: u128, at: Timestamp, step: RepairStep },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairStep {
    /// Commits a prepared part at a timestamp, or drops it.
    Resolve { transaction: u128, commit: Option<Timestamp> },
    /// Discards the stages that are open.
    DiscardStages,
    /// Removes an incomplete copy of rows that are not assigned yet.
    Clear(Span),
    /// Names the group that has these rows. The owner adds the counts, and others subtract them.
    Assign { span: Span, owner: GroupId, counts: Vec<StorageCount> },
    /// Writes old values as new versions.
    Restore(Vec<Write>),
    /// Ends the fence. `groups` are those in use, the first one first. They continue at `clock`.
    Open { clock: Timestamp, groups: Vec<GroupId> },
}

const REVIVED: u8 = 0;
const FENCE: u8 = 1;
const SAVE_PLAN: u8 = 2;
const STEP: u8 = 3;

const RESOLVE: u8 = 0;
const DISCARD_STAGES: u8 = 1;
const CLEAR: u8 = 2;
const ASSIGN: u8 = 3;
const RESTORE: u8 = 4;
const OPEN: u8 = 5;

impl RepairCommand {
    pub(crate) const CODE: u8 = 109;

    pub(crate) fn decode(input: &mut Bytes) -> Result<RepairCommand, DecodeError> {
        Ok(match get_u8(input)? {
            REVIVED => RepairCommand::Revived,
            FENCE => RepairCommand::Fence,
            SAVE_PLAN => {
                RepairCommand::SavePlan { before: get_bytes(input)?, plan: get_bytes(input)? }
            }
            STEP => RepairCommand::Step {
                fence: get_u128(input)?,
                at: Timestamp(get_u64(input)?),
                step: RepairStep::decode(input)?,
            },
            _ => return Err(DecodeError("the command of a repair is unknown")),
        })
    }

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        out.put_u8(RepairCommand::CODE);
        match self {
            RepairCommand::Revived => out.put_u8(REVIVED),
            RepairCommand::Fence => out.put_u8(FENCE),
            RepairCommand::SavePlan { before, plan } => {
                out.put_u8(SAVE_PLAN);
                put_bytes(out, before);
                put_bytes(out, plan);
            }
            RepairCommand::Step { fence, at, step } => {
                out.put_u8(STEP);
                out.put_u128(*fence);
                out.put_u64(at.0);
                step.encode(out);
            }
        }
    }

    pub(crate) fn weight(&self) -> usize {
        let mut out = BytesMut::new();
        self.encode(&mut out);
        out.len()
    }
}

impl RepairStep {
    fn decode(input: &mut Bytes) -> Result<RepairStep, DecodeError> {
        let group = |input: &mut Bytes| get_u32(input).map(GroupId);
        Ok(match get_u8(input)? {
            RESOLVE => {
                RepairStep::Resolve { transaction: get_u128(input)?, commit: get_timestamp(input)? }
            }
            DISCARD_STAGES => RepairStep::DiscardStages,
            CLEAR => RepairStep::Clear(get_span(input)?),
            ASSIGN => RepairStep::Assign {
                span: get_span(input)?,
                owner: group(input)?,
                counts: get_list(input, get_count)?,
            },
            RESTORE => RepairStep::Restore(get_writes(input)?),
            OPEN => RepairStep::Open {
                clock: Timestamp(get_u64(input)?),
                groups: get_list(input, group)?,
            },
            _ => return Err(DecodeError("the step of a repair is unknown")),
        })
    }

    fn encode(&self, out: &mut BytesMut) {
        match self {
            RepairStep::Resolve { transaction, commit } => {
                out.put_u8(RESOLVE);
                out.put_u128(*transaction);
                put_timestamp(out, *commit);
            }
            RepairStep::DiscardStages => out.put_u8(DISCARD_STAGES),
            RepairStep::Clear(span) => {
                out.put_u8(CLEAR);
                put_span(out, span);
            }
            RepairStep::Assign { span, owner, counts } => {
                out.put_u8(ASSIGN);
                put_span(out, span);
                out.put_u32(owner.0);
                put_list(out, counts, put_storage_count);
            }
            RepairStep::Restore(writes) => {
                out.put_u8(RESTORE);
                put_writes(out, writes);
            }
            RepairStep::Open { clock, groups } => {
                out.put_u8(OPEN);
                out.put_u64(clock.0);
                put_list(out, groups, |out, group| out.put_u32(group.0));
            }
        }
    }
}
